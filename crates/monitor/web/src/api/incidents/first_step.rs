//! The first step for an incident. It follows the runbooks, and fits the probe and the cause.

use heartprobe_fleet::{Probe, ShownTarget, TargetId};
use heartprobe_incident_types::{Incident, IncidentKind, IncidentScope, Pattern};
use heartprobe_live::incidents::report::IncidentReport;
use heartprobe_verdicts::{cause::Cause, connection::Failure, rejection::RejectionReason};

use super::check_step;

/// Returns the first step for an incident, given the probe and the cause of each member that is not up.
/// `dead_parent` is its parent, unless that is back.
pub(super) fn choose(
    incident: &Incident,
    dead_parent: Option<&ShownTarget>,
    members: impl Iterator<Item = (Probe, Cause)>,
) -> String {
    let headline = &incident.headline;
    let known_dead =
        format!("sudo heartprobe maintenance add --incident {} --until-up", headline.id);
    match headline.pattern {
        Pattern::NeverAnswered => {
            return format!(
                "These hosts have never answered. Check their address, probe and firewall. If they should not exist, \
             remove them from the inventory. To stop their alerts until they first answer, run: {known_dead}"
            );
        }
        Pattern::Restarts => {
            return "If a deployment or a planned reboot is under way, do nothing. Otherwise find out what restarts these \
             hosts. A host that stays down gets its own incident."
                .to_owned();
        }
        Pattern::Outage | Pattern::Monitors => {}
    }
    let of_check = incident.check.as_ref().and_then(|check| check_step::choose(&check.failure));
    let step = match (headline.kind, &headline.scope) {
        _ if headline.facts.wrong_key => {
            "The agent and the monitor probably have different keys. Run this on an affected host and on the \
             monitor, and compare the output: sha256sum /etc/heartprobe/key"
        }
        (IncidentKind::Down, _) if headline.short_group().is_some() => {
            "Check that the inventory lists enough hosts for this group. Then check the hosts that are not up. If \
             the group was made smaller on purpose, lower min_up."
        }
        (IncidentKind::Down, _) => {
            return of_silence(&headline.scope, dead_parent, most_common(members).as_ref());
        }
        (IncidentKind::Zombie | IncidentKind::Service, _) if let Some(step) = of_check => step,
        (IncidentKind::Zombie, _) => of_zombie(most_common(members).as_ref()),
        (IncidentKind::Service, IncidentScope::Target(_)) => {
            "On the affected host, read the log of the heartprobe agent. It says why the service's health check \
             fails."
        }
        (IncidentKind::Service, _) => {
            "The hosts are alive. Check this service's last deployment, and the services that it needs. On one \
             affected host, read the log of the heartprobe agent. It says why the health check fails."
        }
        (IncidentKind::Loss, _) if incident.is_of_requests => {
            "Some requests fail or time out. Read the servers' logs, and check their load, their backends and their last \
             deployment. Suspect the network if pings to the same site are lost too."
        }
        (IncidentKind::Loss, _) => {
            "The hosts are alive. Check the network links to these hosts for errors, dropped packets, congestion \
             and rate limits."
        }
        (IncidentKind::Mtu, _) => {
            "Compare the MTU of each link and tunnel on the path, and check that ICMP errors are not filtered."
        }
        (IncidentKind::Flapping, _) if incident.has_flapping_services() => {
            "The host answers, but the service keeps failing. Read the service's log, and check its last deployment and its memory."
        }
        (IncidentKind::Flapping, _) => "Look for reboots, a loose cable or a duplicate address.",
        (IncidentKind::Slow, _) => {
            "Check for congestion, a changed route, and high CPU or memory load. If a longer route \
             has come to stay, set late_after above the new round-trip time."
        }
        (IncidentKind::Disputed, _) => {
            "The hosts are alive. Check the routes and firewalls between them and the monitors."
        }
        (IncidentKind::Partition, _) if IncidentReport::from(incident).mesh.is_some() => {
            "The hosts are alive, but do not reach each other. Check the links, routes and firewalls between these zones."
        }
        (IncidentKind::Partition, _) => {
            "The monitors cannot reach each other across sites. The hosts there may still be alive. Check the \
             links, routes and firewalls between the sites. To see which monitors are in contact, run: heartprobe \
             cluster status"
        }
        (IncidentKind::Job, IncidentScope::Job(job)) if job.starts_with("*/") => {
            "The job fails on several hosts. Read its log on one of them. Then check what is the same on every \
             host: the script, its credentials and its destination."
        }
        (IncidentKind::Job, _) => {
            "Read the log of the job and of its scheduler. The incident ends with the next successful run."
        }
        (IncidentKind::Certificate, _) => {
            "Replace the certificate on each listed target, and reload the server. If renewal is \
             automatic, read the log of the ACME client. For an intermediate certificate, get the current chain \
             from the certificate authority."
        }
        (IncidentKind::Unwatched, _) => {
            "The monitor cannot check some hosts or jobs, so it might miss their failure. Fix the problem that \
             the summary describes. The monitor's log has the details."
        }
        (IncidentKind::Unknown, _) => {
            "A newer version of heartprobe opened this incident. Upgrade this monitor to see a first step."
        }
        (IncidentKind::Cluster, _) => {
            "Check that the monitors of the silent cluster are running, and can reach the archive's database. To \
             find that cluster's web UI, run: heartprobe status --all-clusters"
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
    dead_parent: Option<&ShownTarget>,
    member: Option<&(Probe, Cause)>,
) -> String {
    if let Some(parent) = dead_parent {
        return format!(
            "Check the power and the uplink of {parent}. The hosts behind it cannot be reached until it is back."
        );
    }
    let shared = match (scope, member) {
        (_, Some((_, Cause::Rejected(_, RejectionReason::Prohibited, _)))) => {
            return "A firewall rejects the probes. Its address is shown next to each affected host. Check that \
             firewall's last change."
                .to_owned();
        }
        (_, Some((_, Cause::Rejected(_, RejectionReason::Network, _)))) => {
            return "A router has no route to this network. The router's address is shown next to each affected host. \
             Check that router's routes."
                .to_owned();
        }
        (_, Some((_, Cause::RepliesOverdue(_)))) => {
            return "When the outage began, replies arrived after the timeout. Check for congestion and high load. If the \
             path is always this slow, increase the setting timeout."
                .to_owned();
        }
        (_, Some((_, Cause::AnotherHost))) => {
            return "A different host of the inventory answers at this address. Check whether the address was given to \
             that host. If so, correct or remove the entry of the host that is down."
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
            "The monitor sends no probes here, and only waits for heartbeats. So also check that the program that \
             sends them is running and can reach the monitor."
        }
        // Without an answer to ARP, no agent or firewall is to blame.
        None | Some((_, Cause::NoNeighbour(_) | Cause::Rejected(_, RejectionReason::Host, _))) => {
            return shared;
        }
        Some((Probe::Heartprobe, _)) => {
            "If plain ping works, check that the heartprobe agent is running, that it has the same key as the \
             monitor, and that no firewall blocks its UDP port."
        }
        Some((Probe::Icmp, _)) => {
            "Try to reach a host in another way, for example with SSH. If that works, a firewall blocks ping \
             (ICMP echo requests)."
        }
        Some((Probe::Stamp, _)) => {
            "If plain ping works, check that the device's STAMP reflector, which answers these probes, is on, and \
             that no firewall blocks its UDP port."
        }
        Some((Probe::Dns, _)) => {
            "If plain ping works, the name server hangs, or a firewall drops the queries."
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
            "Nothing listens on the probed port. On the device, check that the STAMP reflector, which answers \
             these probes, is on and uses that port."
        }
        Some((_, Cause::PortClosed)) => {
            "Nothing listens on the probed port. On the host, check that one of these two services is running: \
             systemctl status heartprobe-agent heartprobe-reflect"
        }
        _ => {
            "Check that the heartprobe agent is running on the host and can reach the monitor. Then check whether \
             the host is out of memory, or its disk hangs."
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
            "The server answers with an unexpected HTTP status. In the probe's settings, check the URL path, the \
             Host header and the credentials."
        }
        Failure::BodyMismatch | Failure::BodyIncomplete => {
            "The server answers, but not with the expected body. Open the URL, and compare the page with body_matches of the probe."
        }
        Failure::BodyForbidden => {
            "The page has a text that body_not_matches of the probe forbids. Open the URL, and read the server's log."
        }
        Failure::StepMismatch => {
            "The server answers, but not as query_response of the probe expects. Its answer is shown next to the host. \
             Read its log."
        }
        Failure::ResponseCode | Failure::RecordMismatch => {
            "The name server answers, but not as expected. Ask it with dig, and check its zones and its forwarders."
        }
        Failure::Truncated => {
            "The answer is too long for UDP. Check that the name server listens by TCP too, and that no firewall blocks it."
        }
        Failure::NoSuchName => {
            "DNS has no address for the name of the URL. Check its record, and that the domain has not expired."
        }
        Failure::TooManyRedirects
        | Failure::RedirectInvalid
        | Failure::RedirectName
        | Failure::RedirectUnreachable => {
            "The server redirects, but the redirects do not end at a working page. Follow them with curl --head \
             --location, and check the server that the last redirect names."
        }
        Failure::NotHttp | Failure::NotTls | Failure::NotDns => {
            "The port speaks another protocol. Check the port of the probe, and whether the server expects TLS."
        }
        Failure::CertificateExpired => {
            "Check the dates of the server's certificate. If it has expired, renew it and reload the server. If \
             the dates are fine, check the monitor's clock."
        }
        Failure::CertificateUntrusted
        | Failure::IntermediateMissing
        | Failure::CertificateName
        | Failure::NoAlternativeName
        | Failure::CertificateInvalid => {
            "The monitor does not accept the server's certificate. Check that the chain leads to an authority in \
             the probe's ca_file, and that the certificate is for the probe's server_name."
        }
        Failure::RootExpired => {
            "Check the dates of the root certificate. If they are fine, check the monitor's clock. If the root \
             has expired, renew it, and install it on all clients and in the probe's ca_file."
        }
        Failure::EcdsaWithSha512
        | Failure::SignatureUnsupported
        | Failure::CriticalExtension
        | Failure::AuthorityAsServer => {
            "The monitor rejects this certificate, but other clients might accept it. Test the server with curl. \
             Then follow the advice that is shown next to the host."
        }
        Failure::ClientCertificate => {
            "Check the monitor's own client certificate: cert_file and key_file in the probe's settings, and the \
             certificate's expiry date."
        }
        _ => {
            "The host is alive, but its probe fails. The reason is shown next to the host. Read the server's log, \
             and check what was last changed on the server."
        }
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_live::testing::incident;
    use heartprobe_verdicts::check_failure::{CheckFailure, CheckFailureKind, FailedCheck};

    use super::*;

    fn step(change: impl Fn(&mut Incident), members: &[(Probe, Cause)]) -> String {
        let mut incident = incident("a1");
        change(&mut incident);
        let parent = parent(&incident).map(|id| ShownTarget { id: id.clone(), ambiguous: true });
        choose(&incident, parent.as_ref(), members.iter().cloned())
    }

    #[test]
    fn reported_reason_decides_the_step_of_a_service() {
        for (reason, number, expected) in [
            (CheckFailureKind::HttpStatus, 503, "last deployment"),
            (CheckFailureKind::Refused, 0, "listens on"),
            (CheckFailureKind::PermissionDenied, 0, "may be healthy"),
            (CheckFailureKind::Other, 0, "heartprobe agent"),
        ] {
            for kind in [IncidentKind::Service, IncidentKind::Zombie] {
                let check = FailedCheck {
                    service: "app".into(),
                    failure: CheckFailure::new(reason, number, b"", b""),
                };
                let step =
                    step(|it| (it.headline.kind, it.check) = (kind, Some(check.clone())), &[]);
                assert!(step.contains(expected), "{step}");
            }
        }
    }

    #[test]
    fn dead_parent_comes_before_any_probe() {
        let router = TargetId { group: "router".into(), target: "fra".into() };
        let step = step(
            |incident| incident.evidence.parent = Some(router.clone()),
            &[(Probe::Heartprobe, Cause::Behind("fra".into()))],
        );
        assert!(step.contains("uplink of router/fra") && !step.contains("agent"), "{step}");
    }

    #[test]
    fn only_hosts_with_an_agent_get_advice_on_agents() {
        let prohibited = Cause::Rejected(3, RejectionReason::Prohibited, None);
        for (kind, probe, cause, expected) in [
            (IncidentKind::Down, Probe::Heartprobe, Cause::Missed(3), "agent is running"),
            (
                IncidentKind::Down,
                Probe::Heartprobe,
                Cause::NoNeighbour(3),
                "hosts of rack=r7 share",
            ),
            (IncidentKind::Down, Probe::Heartprobe, prohibited, "A firewall rejects"),
            (IncidentKind::Down, Probe::Icmp, Cause::Missed(3), "ICMP echo"),
            (IncidentKind::Down, Probe::Stamp, Cause::Missed(3), "STAMP reflector"),
            (IncidentKind::Down, Probe::Http, Cause::Missed(3), "TCP port"),
            (IncidentKind::Zombie, Probe::Heartprobe, Cause::PortClosed, "heartprobe-agent"),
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
                "renew",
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
        let step = step(|_| {}, &members.map(|(probe, missed)| (probe, Cause::Missed(missed))));
        assert!(step.contains("ICMP"), "{step}");
    }

    #[test]
    fn only_hosts_that_are_down_get_the_command_that_silences_them() {
        for (pattern, expected) in
            [(Pattern::NeverAnswered, "inventory"), (Pattern::Restarts, "deployment")]
        {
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
            (IncidentKind::Job, IncidentScope::Job("*/dump".into()), "several hosts"),
            (IncidentKind::Job, IncidentScope::Job("db-1/dump".into()), "its scheduler"),
            (IncidentKind::Partition, IncidentScope::Fleet, "cluster status"),
        ] {
            let step =
                step(|it| (it.headline.kind, it.headline.scope) = (kind, scope.clone()), &[]);
            assert!(step.contains(expected), "{step}");
        }
    }
}
