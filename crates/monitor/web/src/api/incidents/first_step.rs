//! The first step for an incident. It follows the runbooks, and fits the probe and the cause.

use heartprobe_fleet::{Probe, TargetId};
use heartprobe_incident_types::{Incident, IncidentKind, IncidentScope, Pattern};
use heartprobe_live::incidents::report::IncidentReport;
use heartprobe_verdicts::{cause::Cause, connection::Failure, rejection::RejectionReason};

/// Returns the first step for an incident, given the probe and the cause of each member that is not up.
/// `dead_parent` is its parent, unless that is back.
pub(super) fn choose(
    incident: &Incident,
    dead_parent: Option<&TargetId>,
    members: impl Iterator<Item = (Probe, Cause)>,
) -> String {
    let headline = &incident.headline;
    let known_dead = format!(
        "heartprobe maintenance add --incident {} --until-up",
        headline.id
    );
    match headline.pattern {
        Pattern::NeverAnswered => {
            return format!(
                "These hosts have never answered. Remove them from the inventory, or correct their address, probe or firewall. \
                 To keep them without an alert until they answer, run: {known_dead}"
            );
        }
        Pattern::Restarts => {
            return "If a deployment or a reboot is under way, do nothing: a host that stays down gets its own incident. \
                    Otherwise find out what restarts these hosts."
                .to_owned();
        }
        Pattern::Outage | Pattern::Monitors => {}
    }
    let step = match (headline.kind, &headline.scope) {
        _ if headline.facts.wrong_key => {
            "The agent probably has another key than the monitor. On both machines, compare: sha256sum /etc/heartprobe/key"
        }
        (IncidentKind::Down, _) if headline.short_group().is_some() => {
            "Check that the inventory lists enough hosts for this group, and then the hosts that are not up. If the group \
             has shrunk on purpose, set a lower min_up."
        }
        (IncidentKind::Down, _) => {
            return of_silence(&headline.scope, dead_parent, most_common(members).as_ref());
        }
        (IncidentKind::Zombie, _) => of_zombie(most_common(members).as_ref()),
        (IncidentKind::Service, IncidentScope::Target(_)) => {
            "Check the service. The log of its agent says why its check fails."
        }
        (IncidentKind::Service, _) => {
            "The hosts are alive. Check the last deployment of this service, and what it depends on. The log of an agent says why its check fails."
        }
        (IncidentKind::Loss, _) if incident.is_of_requests => {
            "Some requests fail or time out. Read the servers' logs, and check their load, their backends and their last \
             deployment. Suspect the network if pings to the same site are lost too."
        }
        (IncidentKind::Loss, _) => {
            "The hosts are alive. Check the error and drop counters of the links that lead to them, and whether one is congested or has a rate limit."
        }
        (IncidentKind::Mtu, _) => {
            "Compare the MTU of each link and tunnel on the path, and check that ICMP errors are not filtered."
        }
        (IncidentKind::Flapping, _) if incident.crash_loop.is_some() => {
            "The host answers, but the service keeps failing. Read the service's log, and check its last deployment and its memory."
        }
        (IncidentKind::Flapping, _) => "Look for reboots, a loose cable or a duplicate address.",
        (IncidentKind::Slow, _) => {
            "Check for congestion, a changed route, and CPU and memory load. If the hosts are just distant, raise late_after."
        }
        (IncidentKind::Disputed, _) => {
            "The hosts are alive. Check the routes and firewalls between them and the monitors."
        }
        (IncidentKind::Partition, _) if IncidentReport::from(incident).mesh.is_some() => {
            "The hosts are alive, but do not reach each other. Check the links, routes and firewalls between these zones."
        }
        (IncidentKind::Partition, _) => {
            "The monitors do not reach each other's sites, where the hosts may be alive. Check the links, routes and firewalls \
             between the sites. To see which monitors are heard, run: heartprobe cluster status"
        }
        (IncidentKind::Job, IncidentScope::Job(job)) if job.starts_with("*/") => {
            "The job fails on several hosts. Read its log on one of them, and check what all runs share: the script, its \
             credentials and its destination."
        }
        (IncidentKind::Job, _) => {
            "Read the log of the job and of its scheduler. The incident ends with the next successful run."
        }
        (IncidentKind::Certificate, _) => {
            "Replace the certificate on each target that still has it, and reload the server. If it should renew itself, read the log \
             of its ACME client. For an intermediate certificate, get the current chain from its authority."
        }
        (IncidentKind::Unwatched, _) => {
            "The monitor would not notice an outage here. Remove the cause that the summary names; the monitor's log has the details."
        }
        (IncidentKind::Unknown, _) => "A later version opened this incident. Upgrade this monitor.",
        (IncidentKind::Cluster, _) => {
            "Check whether the monitors of that cluster run, and whether they reach the database. To find its page, run: \
             heartprobe status --all-clusters"
        }
    };
    step.to_owned()
}

/// Returns the parent that was dead when an incident opened.
pub(super) const fn parent(incident: &Incident) -> Option<&TargetId> {
    match &incident.headline.scope {
        IncidentScope::Parent(parent) => Some(parent),
        _ => incident.evidence.parent.as_ref(),
    }
}

/// Returns the probe and the cause that most members have. Figures such as the number of missed pings make no difference.
fn most_common(members: impl Iterator<Item = (Probe, Cause)>) -> Option<(Probe, Cause)> {
    let mut counts: Vec<((Probe, Cause), usize)> = Vec::new();
    for (probe, cause) in members {
        let cause = match cause {
            Cause::Traced(traced) => traced.0.clone(),
            cause => cause,
        };
        let plain = match cause {
            Cause::Missed(_) => Cause::Missed(0),
            Cause::Rejected(_, reason, _) => Cause::Rejected(0, reason, None),
            Cause::NoNeighbour(_) => Cause::NoNeighbour(0),
            Cause::RepliesOverdue(_) => Cause::RepliesOverdue(0),
            cause => cause,
        };
        let member = (probe, plain);
        match counts.iter_mut().find(|(known, _)| *known == member) {
            Some((_, count)) => *count += 1,
            None => counts.push((member, 1)),
        }
    }
    Some(counts.into_iter().max_by_key(|(_, count)| *count)?.0)
}

fn of_silence(
    scope: &IncidentScope,
    dead_parent: Option<&TargetId>,
    member: Option<&(Probe, Cause)>,
) -> String {
    if let Some(TargetId { target, .. }) = dead_parent {
        return format!(
            "Check the power and the uplink of {target}. The hosts behind it cannot be reached until it is back."
        );
    }
    let shared = match (scope, member) {
        (_, Some((_, Cause::Rejected(_, RejectionReason::Prohibited, _)))) => {
            return "A firewall rejects the probes. Check its last change; the cause of each host names the address that rejects them."
                .to_owned();
        }
        (_, Some((_, Cause::Rejected(_, RejectionReason::Network, _)))) => {
            return "A router has no route to this network. Check its routes; the cause of each host names its address."
                .to_owned();
        }
        (_, Some((_, Cause::RepliesOverdue(_)))) => {
            return "At first, replies came after the timeout. Check for congestion and load. If the path is always this slow, raise timeout."
                .to_owned();
        }
        (_, Some((_, Cause::AnotherHost))) => {
            return "Another listed host answers at this address. Check whether the address was reassigned, and correct or remove this target."
                .to_owned();
        }
        (IncidentScope::Gateway(gateway), _) => format!("Check the gateway {gateway} and the links behind it."),
        (IncidentScope::Fleet, _) => {
            "Check the monitor's own network, and then what these hosts share, such as a power feed or a hypervisor.".to_owned()
        }
        (IncidentScope::Labels(_) | IncidentScope::Network(_), _) => {
            format!("Check what the hosts of {scope} share: power, a switch, a hypervisor or a deployment.")
        }
        (IncidentScope::Target(_), _) => "Check the host's power and network.".to_owned(),
        _ => "Check the power and the network of each host.".to_owned(),
    };
    let otherwise = match member {
        Some((_, Cause::HostSilent(_))) => {
            "Only heartbeats are expected, so also check that their sender runs and reaches the monitor."
        }
        // Without an answer to ARP, no agent or firewall is to blame.
        None | Some((_, Cause::NoNeighbour(_) | Cause::Rejected(_, RejectionReason::Host, _))) => {
            return shared;
        }
        Some((Probe::Heartprobe, _)) => {
            "If plain ping works, the agent is down or has another key, or a firewall blocks its UDP port."
        }
        Some((Probe::Icmp, _)) => {
            "If a host can be reached in other ways, a firewall blocks ICMP echo requests."
        }
        Some((Probe::Stamp, _)) => {
            "If plain ping works, the STAMP reflector is off, or a firewall blocks its UDP port."
        }
        Some(_) => {
            "If plain ping works, a firewall drops connections to the TCP port, or the server's listen queue is full."
        }
    };
    format!("{shared} {otherwise}")
}

const fn of_zombie(member: Option<&(Probe, Cause)>) -> &'static str {
    match member {
        Some((_, Cause::Failed(failed))) => of_failure(failed.failure),
        Some((probe, _)) if probe.is_connection() => of_failure(Failure::Elsewhere),
        Some((Probe::Stamp, Cause::PortClosed)) => {
            "Nothing listens on the STAMP port. Check that the device's reflector is on, and uses the configured port."
        }
        Some((_, Cause::PortClosed)) => {
            "Nothing listens on the pinged port. On the host, run: systemctl status heartprobe-agent heartprobe-reflect"
        }
        _ => {
            "Check that the agent runs and reaches the monitor. If it does, suspect memory exhaustion or a hung disk."
        }
    }
}

const fn of_failure(failure: Failure) -> &'static str {
    match failure {
        Failure::Refused => {
            "The connection is refused. Check that the server runs, and listens on this address and port."
        }
        Failure::Closed | Failure::Timeout => {
            "The server accepts connections, but does not answer. Read its log, and check its load and its backends."
        }
        Failure::Status(500..) => {
            "The server answers with an error. Read its log, and check its last deployment and its backends."
        }
        Failure::Status(_) => {
            "The server answers with an unexpected status. Check the path, the Host header and the credentials of the probe."
        }
        Failure::BodyMismatch | Failure::BodyIncomplete => {
            "The server answers, but not with the expected body. Open the URL, and compare the page with body_matches of the probe."
        }
        Failure::TooManyRedirects
        | Failure::RedirectInvalid
        | Failure::RedirectName
        | Failure::RedirectUnreachable => {
            "The server answers with a redirect that leads nowhere. Follow it with curl --head --location, and check the last server."
        }
        Failure::NotHttp | Failure::NotTls => {
            "The port speaks another protocol. Check the port of the probe, and whether the server expects TLS."
        }
        Failure::CertificateExpired => {
            "Renew the certificate, and reload the server. If it is valid, check the monitor's clock."
        }
        Failure::CertificateUntrusted | Failure::CertificateName | Failure::CertificateInvalid => {
            "Check the certificate and the chain that the server sends against ca_file and server_name of the probe."
        }
        Failure::RootExpired => {
            "Renew the root certificate, and install it on all clients and in ca_file of the probe. If it is valid, check the monitor's clock."
        }
        Failure::EcdsaWithSha512
        | Failure::SignatureUnsupported
        | Failure::CriticalExtension
        | Failure::AuthorityAsServer => {
            "Other clients may accept this certificate. Check the server with curl, and then follow the advice in the cause."
        }
        Failure::ClientCertificate => {
            "Check cert_file and key_file of the probe, and whether that certificate has expired."
        }
        _ => {
            "The host is alive, but fails its probe for the reason listed with it. Read the server's log, and check its last change."
        }
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_live::testing::incident;

    use super::*;

    fn step(change: impl Fn(&mut Incident), members: &[(Probe, Cause)]) -> String {
        let mut incident = incident("a1");
        change(&mut incident);
        choose(&incident, parent(&incident), members.iter().cloned())
    }

    #[test]
    fn dead_parent_comes_before_any_probe() {
        let router = TargetId {
            group: "router".into(),
            target: "fra".into(),
        };
        let step = step(
            |incident| incident.evidence.parent = Some(router.clone()),
            &[(Probe::Heartprobe, Cause::Behind("fra".into()))],
        );
        assert!(
            step.contains("uplink of fra") && !step.contains("agent"),
            "{step}"
        );
    }

    #[test]
    fn only_hosts_with_an_agent_get_advice_on_agents() {
        let prohibited = Cause::Rejected(3, RejectionReason::Prohibited, None);
        for (kind, probe, cause, expected) in [
            (
                IncidentKind::Down,
                Probe::Heartprobe,
                Cause::Missed(3),
                "the agent is down",
            ),
            (
                IncidentKind::Down,
                Probe::Heartprobe,
                Cause::NoNeighbour(3),
                "hosts of rack=r7 share",
            ),
            (
                IncidentKind::Down,
                Probe::Heartprobe,
                prohibited,
                "A firewall rejects",
            ),
            (
                IncidentKind::Down,
                Probe::Icmp,
                Cause::Missed(3),
                "ICMP echo",
            ),
            (
                IncidentKind::Down,
                Probe::Stamp,
                Cause::Missed(3),
                "STAMP reflector",
            ),
            (
                IncidentKind::Down,
                Probe::Http,
                Cause::Missed(3),
                "TCP port",
            ),
            (
                IncidentKind::Zombie,
                Probe::Heartprobe,
                Cause::PortClosed,
                "heartprobe-agent",
            ),
            (
                IncidentKind::Zombie,
                Probe::Tcp,
                Cause::Failed(Failure::Refused.into()),
                "listens on this address",
            ),
            (
                IncidentKind::Zombie,
                Probe::Http,
                Cause::Failed(Failure::Status(503).into()),
                "backends",
            ),
            (
                IncidentKind::Zombie,
                Probe::Http,
                Cause::Failed(Failure::CertificateExpired.into()),
                "Renew",
            ),
        ] {
            let step = step(|incident| incident.headline.kind = kind, &[(probe, cause)]);
            assert!(step.contains(expected), "{step}");
            assert_eq!(step.contains("agent"), expected.contains("agent"), "{step}");
        }
    }

    #[test]
    fn failed_requests_point_to_the_servers_and_lost_pings_to_the_links() {
        for (is_of_requests, expected) in [(true, "servers' logs"), (false, "links")] {
            let step = step(
                |it| (it.headline.kind, it.is_of_requests) = (IncidentKind::Loss, is_of_requests),
                &[],
            );
            assert!(step.contains(expected), "{step}");
        }
    }

    #[test]
    fn most_members_decide() {
        let members = [(Probe::Icmp, 3), (Probe::Icmp, 4), (Probe::Heartprobe, 3)];
        let step = step(
            |_| {},
            &members.map(|(probe, missed)| (probe, Cause::Missed(missed))),
        );
        assert!(step.contains("ICMP"), "{step}");
    }

    #[test]
    fn only_hosts_that_are_down_get_the_command_that_silences_them() {
        for (pattern, expected) in [
            (Pattern::NeverAnswered, "inventory"),
            (Pattern::Restarts, "deployment"),
        ] {
            let step = step(|incident| incident.headline.pattern = pattern, &[]);
            assert!(step.contains(expected), "{step}");
            assert_eq!(
                step.ends_with("maintenance add --incident a1 --until-up"),
                pattern == Pattern::NeverAnswered,
                "{step}"
            );
        }
    }

    #[test]
    fn scope_tells_sorts_of_jobs_and_partitions_apart() {
        for (kind, scope, expected) in [
            (
                IncidentKind::Job,
                IncidentScope::Job("*/dump".into()),
                "several hosts",
            ),
            (
                IncidentKind::Job,
                IncidentScope::Job("db-1/dump".into()),
                "its scheduler",
            ),
            (
                IncidentKind::Partition,
                IncidentScope::Fleet,
                "cluster status",
            ),
        ] {
            let step = step(
                |it| (it.headline.kind, it.headline.scope) = (kind, scope.clone()),
                &[],
            );
            assert!(step.contains(expected), "{step}");
        }
    }
}
