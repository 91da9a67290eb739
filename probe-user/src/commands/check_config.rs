//! `heartprobe check-config`.

mod calendar;
mod cluster;
mod false_deaths;
mod incidents;
mod limits;
mod names;
mod network_cost;
mod paging;
mod probe_cost;
mod series;
mod service_cost;
mod targets;
mod traffic;

use std::{
    collections::{BTreeSet, HashMap},
    fmt,
    net::IpAddr,
    path::PathBuf,
    process::ExitCode,
    time::Duration,
};

use heartprobe_config::{self as config, Config, ReadList, TargetHost, fit::FleetChecks};
use heartprobe_fleet::{Class, Fleet, HttpQuery, Probe, Query};
use heartprobe_live::exposition::SERIES_PER_HISTOGRAM;
use heartprobe_os::{clock, program::refuse, stdout};
use heartprobe_rows::histograms::RttHistograms;
use heartprobe_values::{
    duration::show,
    table::{Alignment, write_table},
};
use heartprobe_verdicts::{host::AGENT, mass_failure::MassFailureMode};
use probe_common::wire;

use self::{
    network_cost::NetworkCost,
    targets::{ListTable, TargetTable},
    traffic::Traffic,
};
use super::words::counted;

/// A session that is too short for this many beats causes a warning.
const BEATS_A_SESSION: u64 = 3;

/// Check a configuration file and print what it would do
///
/// Prints how soon each group's dead hosts are detected, how many false deaths loss would cause, and how much traffic and how many series that takes. Lists of targets
/// are checked too. Errors are printed one per line, with their place in the file, and the exit code is 2. It is also 2 if
/// the monitor would skip an entry of a list.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe check-config
  heartprobe check-config --no-dns --config.file new.yml
  heartprobe check-config --targets | grep web-")]
pub struct CheckConfigArgs {
    /// The configuration
    #[arg(
        long = "config.file",
        value_name = "FILE",
        default_value = config::DEFAULT_FILE
    )]
    config_file: PathBuf,

    /// Also check this web configuration
    #[arg(long = "web.config.file", value_name = "FILE")]
    web_config: Option<PathBuf>,

    /// Do not ask DNS: neither whether the names of targets resolve, nor for dns_sd_configs
    #[arg(long)]
    no_dns: bool,

    /// Do not read lists of targets, so that only what keeps the monitor from starting is an error
    #[arg(long)]
    no_lists: bool,

    /// Print all targets with their labels instead, as they are after relabelling
    #[arg(long)]
    targets: bool,
}

impl CheckConfigArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let mut config = crate::features::load_config(&self.config_file)?;
        if let Some(file) = self.web_config.clone() {
            heartprobe_http::server_config::check(file)?;
        }
        for source in &config.sources {
            // Before the lists are read, because their errors have only the public name.
            let name = source.lists.to_string();
            if let Some(url) = source.private_url().filter(|url| *url != name) {
                tracing::info!("group {}: {name} stands for {url}", source.group());
            }
        }
        let lists = if self.no_lists { Vec::new() } else { config.read_lists(!self.no_dns)? };
        if !self.no_dns {
            names::check(&config, &self.config_file, &lists)?;
        }
        let printed = self.print(config, &lists);
        let skipped: usize = lists.iter().map(|list| list.skipped).sum();
        // Before a failure to print: a reader that leaves early must not turn this into a success.
        if skipped > 0 {
            return Ok(refuse(&anyhow::anyhow!(
                "invalid entries in lists of targets: {skipped}; the monitor skips them and probes the rest. Correct or remove them"
            )));
        }
        printed.map(|()| ExitCode::SUCCESS)
    }

    fn print(&self, mut config: Config, lists: &[ReadList]) -> anyhow::Result<()> {
        let fleet = config.fleet(lists);
        if self.targets {
            stdout::print(TargetTable(&fleet))?;
            return Ok(());
        }
        config.add(lists);
        stdout::print(ConfigReport(&config))?;
        let incidents = config.incidents.clone();
        stdout::print(ListTable(lists))?;
        let fleet = fleet.succeed(&Fleet::default(), &[]);
        let load = limits::load(&fleet, &config.transmit)?;
        stdout::print(NetworkCost::of(&fleet, config.transmit.paths, load.on_link()))?;
        for warning in incidents::warnings(&incidents, &fleet) {
            stdout::line(format_args!("warning: {warning}"))?;
        }
        for name in fleet.ambiguous_names_since(&Fleet::default()) {
            stdout::line(format_args!("warning: {name}"))?;
        }
        for warning in fleet.shared_name_warnings() {
            stdout::line(format_args!("warning: {warning}"))?;
        }
        for service in fleet.unwatched_services() {
            stdout::line(format_args!("warning: {service}"))?;
        }
        for warning in limits::warnings(&fleet, &load) {
            stdout::line(format_args!("warning: {warning}"))?;
        }
        stdout::print(fmt::from_fn(|f| calendar::write(f, &config, &fleet, clock::unix_millis())))?;
        for feature in &config.features.0 {
            stdout::print(fmt::from_fn(|f| feature.describe(&fleet, f)))?;
        }
        for warning in FleetChecks::of(&config).warnings(&fleet) {
            stdout::line(format_args!("warning: {warning}"))?;
        }
        Ok(())
    }
}

/// Prints what a configuration does.
struct ConfigReport<'a>(&'a Config);

impl fmt::Display for ConfigReport<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(config) = self;
        let mut hosts = vec![[0_u64; 2]; config.classes.len()];
        let mut names = 0_usize;
        // Classes that differ only in their parents, paths or headers, as those of each rack or URL do, share a line.
        let mut firsts = HashMap::new();
        let classes = config.classes.iter().enumerate();
        let lines: Vec<usize> = classes
            .map(|(number, class)| {
                *firsts
                    .entry(Class {
                        parents: [].into(),
                        query: class.query.clone().map(without_page),
                        ..class.clone()
                    })
                    .or_insert(number)
            })
            .collect();
        for target in &config.targets {
            let v6 = matches!(target.host, TargetHost::Ip(IpAddr::V6(_)));
            hosts[lines[target.class.get()]][usize::from(v6)] += 1;
            names += usize::from(matches!(target.host, TargetHost::Name(_)));
        }
        self.detection(f, &hosts)?;
        false_deaths::write(f, config, &hosts)?;
        self.services(f, &hosts)?;
        paging::write(f, config)?;
        self.agents_by_icmp(f, &hosts)?;
        writeln!(f)?;
        let targets = counted(config.targets.len(), "target");
        match names {
            0 => writeln!(f, "{targets}")?,
            _ => writeln!(f, "{targets}, including {}", counted(names, "DNS name"))?,
        }
        self.traffic(f, &hosts, names > 0)?;
        series::write(f, config)?;
        self.histograms(f, &hosts)?;
        if let Some(cluster) = &config.cluster {
            cluster::write(f, cluster, config.targets.len())?;
        }
        self.mass_failures(f)?;
        let keyed = if config.keyed {
            "key: set, so only hosts with the fleet's key are trusted"
        } else if !config.lacks_key() {
            "key: none, and these probes need none"
        } else {
            "key: none, so anyone can answer for a host; create one with: heartprobe keygen --out key, and add here: keys: {current: key}"
        };
        writeln!(f, "{keyed}")
    }
}

impl ConfigReport<'_> {
    /// Warns of groups whose deaths cannot be held back.
    fn mass_failures(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(config) = self;
        let classes = config.classes.iter();
        let mut holding = classes.filter(|class| class.mass_failure == MassFailureMode::Hold);
        if config.cluster.is_some() {
            return match holding.next() {
                None => Ok(()),
                Some(_) => writeln!(
                    f,
                    "warning: mass_failure: hold is the same as tell in a cluster, where the votes decide"
                ),
            };
        }
        let is_too_fast = |class: &&Class| {
            class.confirm_interval.is_some()
                || class.policy.dead_after <= class.policy.critical_after.into()
        };
        let Some(class) = holding.find(is_too_fast) else {
            return Ok(());
        };
        let group = &config.groups[class.group as usize].name;
        writeln!(
            f,
            "warning: group {group}: mass_failure: hold comes too late for the first deaths; remove confirm_interval, and set dead_after \
             above critical_after"
        )
    }

    /// Writes how soon a death is detected, by class. `hosts` has the number of IPv4 and IPv6 hosts of each class.
    fn detection(&self, f: &mut fmt::Formatter<'_>, hosts: &[[u64; 2]]) -> fmt::Result {
        let Self(config) = self;
        let headings = [
            "group",
            "targets",
            "probe",
            "interval",
            "timeout",
            "confirm",
            "critical within",
            "dead within",
            "pings/s",
            "monthly traffic per host",
        ];
        let mut rows = vec![headings.map(str::to_owned)];
        for (class, &[v4, v6]) in
            config.classes.iter().zip(hosts).filter(|(_, hosts)| **hosts != [0, 0])
        {
            let pings = pings(class, [v4, v6]);
            let beats = beats(class, [v4, v6]);
            let of_pings = |text: String| {
                if class.pinged { text } else { "-".to_owned() }
            };
            rows.push([
                config.groups[class.group as usize].name.to_string(),
                (v4 + v6).to_string(),
                of_pings(class.probe.name().to_owned()),
                of_pings(show(class.interval)),
                of_pings(show(class.timeout)),
                class.confirm_interval.map_or_else(|| "off".to_owned(), show),
                of_pings(show(class.time_to_miss(class.policy.critical_after.into()))),
                of_pings(show(class.time_to_miss(class.policy.dead_after))),
                format!("{:.1}", pings.packets),
                // Each ping has a pong of the same size.
                [pings * 2.0, beats].into_iter().sum::<Traffic>().month(v4 + v6),
            ]);
        }
        write_table(f, &rows, Alignment::Right)
    }

    /// Writes how soon the end of a service is detected, by class and service; nothing without services.
    fn services(&self, f: &mut fmt::Formatter<'_>, hosts: &[[u64; 2]]) -> fmt::Result {
        let Self(config) = self;
        let headings =
            ["group", "service", "hosts", "heartbeat every", "critical within", "dead within"];
        let mut rows = vec![headings.map(str::to_owned)];
        let mut tight = Vec::new();
        for (class, &[v4, v6]) in
            config.classes.iter().zip(hosts).filter(|(_, hosts)| **hosts != [0, 0])
        {
            for expected in class.services.iter() {
                let limits = expected.policy.limits(0);
                let time = |nanos| show(Duration::from_nanos(nanos));
                let asked =
                    if expected.policy.timeout == 0 { ", or as its sender asks" } else { "" };
                let group = &config.groups[class.group as usize].name;
                // A long session has one beat per timeout by design.
                if !limits.is_long_session() && limits.interval * BEATS_A_SESSION > limits.timeout {
                    tight.push(format!("{group} {}", expected.name));
                }
                rows.push([
                    group.to_string(),
                    expected.name.to_string(),
                    (v4 + v6).to_string(),
                    time(limits.interval),
                    time(limits.overdue),
                    time(limits.timeout) + asked,
                ]);
            }
        }
        if rows.len() > 1 {
            writeln!(f)?;
            write_table(f, &rows, Alignment::Right)?;
        }
        if !tight.is_empty() {
            writeln!(
                f,
                "warning: one lost heartbeat can make these services dead, because session_timeout is shorter than \
                 {BEATS_A_SESSION} heartbeats: {}; raise session_timeout, or send the heartbeats with --ack",
                tight.join(", ")
            )?;
        }
        Ok(())
    }

    /// Notes the groups whose hosts run the agent, but get no signed pings.
    fn agents_by_icmp(&self, f: &mut fmt::Formatter<'_>, hosts: &[[u64; 2]]) -> fmt::Result {
        let Self(config) = self;
        let mut groups = BTreeSet::new();
        for (class, hosts) in config.classes.iter().zip(hosts) {
            let has_agent = class.services.iter().any(|service| *service.name == *AGENT);
            if has_agent && class.pinged && class.probe == Probe::Icmp && *hosts != [0, 0] {
                groups.insert(&config.groups[class.group as usize].name);
            }
        }
        for group in groups {
            writeln!(
                f,
                "note: group {group} has the service {AGENT} but is probed by ICMP, so its hosts report no CPU load or memory; \
                 set probe: heartprobe"
            )?;
        }
        Ok(())
    }

    /// Writes the traffic: a line for each kind of message.
    fn traffic(&self, f: &mut fmt::Formatter<'_>, hosts: &[[u64; 2]], names: bool) -> fmt::Result {
        let Self(config) = self;
        let classes = || config.classes.iter().zip(hosts.iter().copied());
        let pings: Traffic = classes().map(|(class, hosts)| pings(class, hosts)).sum();
        writeln!(
            f,
            "pings and replies: {}, counting {} bytes each plus UDP, IP and Ethernet overhead{}",
            pings * 2.0,
            wire::LEN,
            if names { " (IPv4 for DNS names)" } else { "" },
        )?;
        if classes().any(|(class, _)| class.probe.is_connection()) {
            writeln!(
                f,
                "connections: included above; a TCP or DNS probe counts as one ping and reply, a request as 1 kB, and with TLS as 6 kB"
            )?;
            let rates = classes().map(|(class, hosts)| (class, self::pings(class, hosts).packets));
            writeln!(f, "{}", probe_cost::describe(rates))?;
        }
        if classes().any(|(class, _)| class.confirm_interval.is_some()) {
            let most: Traffic = classes()
                .map(|(class, [v4, v6])| Traffic::of_each(v4, v6) * class.most_confirming())
                .sum();
            writeln!(
                f,
                "confirmation: up to {most} more, if all hosts with confirm_interval fall silent at once"
            )?;
        }
        let retries = classes()
            .filter(|(class, _)| class.pinged)
            .map(|(class, _)| class.retry_plan(0.0).count);
        if let Some(retries @ 1..) = retries.max() {
            writeln!(
                f,
                "retries: a host that falls silent gets up to {retries} extra pings, or more if it is lossy"
            )?;
        }
        let large: Traffic = classes()
            .filter_map(|(class, hosts)| {
                let packets = 2.0 * self::pings(class, hosts).packets / f64::from(class.mtu_every);
                Some(Traffic::of_size(class.mtu?) * packets)
            })
            .sum();
        if large.packets > 0.0 {
            writeln!(f, "mtu: {large} more, for large pings and their replies")?;
        }
        let witnesses = classes().filter(|(class, _)| class.pinged);
        let witnesses = witnesses.map(|(class, _)| class.witnesses).max();
        if let Some(witnesses @ 1..) = witnesses {
            writeln!(
                f,
                "witnesses: after a missed ping, the monitor asks up to {} to ping the silent host",
                counted(witnesses.into(), "other host")
            )?;
        }
        let beats: Traffic = classes().map(|(class, hosts)| beats(class, hosts)).sum();
        if beats.packets > 0.0 {
            writeln!(
                f,
                "heartbeats: {beats} to each monitor, and as much in return if the senders ask for acks"
            )?;
        }
        if let Some(cost) = service_cost::describe(config.services(), beats.packets) {
            writeln!(f, "{cost}")?;
        }
        Ok(())
    }

    /// Writes what targets with their own histograms take, if there are any.
    fn histograms(&self, f: &mut fmt::Formatter<'_>, hosts: &[[u64; 2]]) -> fmt::Result {
        let Self(config) = self;
        let classes = config.classes.iter().zip(hosts);
        let with_own = classes.filter(|(class, _)| class.own_histogram && class.pinged);
        let targets: u64 = with_own.map(|(_, [v4, v6])| v4 + v6).sum();
        if targets == 0 {
            return Ok(());
        }
        let series = SERIES_PER_HISTOGRAM as u64 * targets;
        let memory = RttHistograms::BYTES_EACH as u64 * targets;
        writeln!(
            f,
            "rtt_histogram: {series} more series for {}, and {:.1} MB of memory",
            counted(targets as usize, "target"),
            memory as f64 / 1e6
        )
    }
}

fn without_page(query: Query) -> Query {
    match query {
        Query::Http(query) => {
            Query::Http(HttpQuery { path: "/".into(), is_url: false, headers: [].into(), ..query })
        }
        query => query.with_host(""),
    }
}

/// Returns the pings to the IPv4 and IPv6 hosts of a class.
fn pings(class: &Class, [v4, v6]: [u64; 2]) -> Traffic {
    if !class.pinged {
        return Traffic::default();
    }
    let pings = Traffic::of_each(v4, v6) * (1.0 / class.interval.as_secs_f64());
    // A TCP probe is as large as a ping and its pong. A short HTTP answer takes 1 kB with its connection, and 6 kB with certificates.
    let times = match &class.query {
        None | Some(Query::Dns(_)) => 1.0,
        Some(query) if query.uses_tls() => 27.0,
        Some(_) => 5.0,
    };
    Traffic { bits: pings.bits * times, ..pings }
}

/// Returns the beats of the IPv4 and IPv6 hosts of a class.
fn beats(class: &Class, [v4, v6]: [u64; 2]) -> Traffic {
    Traffic::of_each(v4, v6) * class.beat_rate()
}
