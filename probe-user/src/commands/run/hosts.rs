//! `heartprobe run HOST...`: turns the arguments into a configuration file.

use std::{
    collections::BTreeSet,
    fmt::Write as _,
    io,
    path::{self, Path, PathBuf},
    time::Duration,
};

use anyhow::{Context as _, anyhow, bail, ensure};
use heartprobe_config::{Config, Errors};
use heartprobe_fleet::Class;
use heartprobe_http::redact;
use heartprobe_import::run_list::{self, HostNames, RunList};
use heartprobe_net::udp::{ICMP_NEEDS, Socket, SocketOptions};
use heartprobe_values::{
    address::{self, AddressKind},
    duration,
    egress::AddressFamily,
    url::UrlError,
};
use heartprobe_yaml::problem::Problems;
use serde_json::{Value, json};

use crate::{
    commands::{probe_flags::ProbeFlags, words::counted},
    features,
};

/// No top-level domain has one of these names.
const FILE_EXTENSIONS: [&str; 8] = ["cfg", "conf", "csv", "ini", "json", "txt", "yaml", "yml"];

/// On a screen, up to this many hosts are pinged every second. More keep the usual interval,
/// because each unused address on the link would cause an ARP broadcast a second.
const MAX_FAST_HOSTS: u128 = 16;

/// With `--count`, the interval grows by a second for each this many hosts, up to the usual one.
/// Such a run is short, and so are its ARP broadcasts.
const COUNTED_HOSTS_PER_SECOND: u128 = 256;

/// The longest timeout that every probe allows.
const MAX_TIMEOUT: Duration = Duration::from_secs(4);

/// All hosts of a long list can have the same mistake.
const MAX_ERRORS: usize = 10;

#[derive(Debug, clap::Args)]
pub struct HostArgs {
    /// Names, addresses or networks to ping by ICMP, and URLs to request, without a configuration file
    #[arg(value_name = "HOST", conflicts_with = "config", value_parser = refuse_file)]
    hosts: Vec<String>,

    /// Read a HOST from each line of this file, as fping does; - is standard input
    #[arg(short, long, value_name = "FILE", conflicts_with = "config")]
    file: Option<PathBuf>,

    /// Time between two pings to a HOST, 10ms to 1h; it is also the timeout, up to 4s [default: 5s,
    /// or 1s for up to 16 hosts on a terminal; with -c, 1s per 256 hosts, up to 5s; the timeout is then 1s.
    /// URLs get 5s on a terminal too, and the interval as their timeout]
    #[arg(short, long, value_name = "DURATION", conflicts_with = "config", value_parser = parse_interval)]
    interval: Option<Duration>,

    /// End after N pings to each HOST, print the summary, and exit with 1 if a host never replied or was skipped
    #[arg(short, long, value_name = "N", conflicts_with = "config", value_parser = clap::value_parser!(u32).range(1..))]
    pub count: Option<u32>,

    #[command(flatten)]
    flags: ProbeFlags,

    /// Ping each HOST by signed UDP instead, with the key in this file; the hosts must run the agent
    #[arg(long, value_name = "FILE", group = "probe", conflicts_with = "config")]
    key: Option<PathBuf>,
}

/// The arguments, by the group that they form.
#[derive(Default)]
struct Groups<'a> {
    hosts: Vec<&'a str>,
    urls: Vec<&'a str>,
    names: HostNames,
    /// The number of targets, with every address of a network.
    size: u128,
    /// How many listed hosts do not suit the flags.
    skipped: usize,
}

/// The configuration that the arguments stand for.
#[derive(Debug)]
pub struct HostConfig {
    pub config: Config,
    pub text: String,
    /// How many lines of the list have a host that is left out.
    pub skipped: usize,
}

impl HostArgs {
    pub fn is_empty(&self) -> bool {
        self.hosts.is_empty() && self.file.is_none()
    }

    pub const fn is_list(&self) -> bool {
        self.file.is_some()
    }

    pub fn reads_stdin(&self) -> bool {
        self.file.as_deref().is_some_and(run_list::is_stdin)
    }

    /// Refuses flags that a run with a configuration file would ignore.
    pub fn refuse_flags(&self) -> Result<(), Errors> {
        if self.flags == ProbeFlags::default()
            && self.interval.is_none()
            && self.key.is_none()
            && self.count.is_none()
        {
            return Ok(());
        }
        let error = "heartprobe: -c, -i, -4, -6, --tcp, --http and --key do not apply to a configuration \
                     file; remove them, or give <HOST>... or --file <FILE> in its place";
        Err(Errors(vec![error.to_owned()]))
    }

    /// Returns a configuration and its text. `is_interactive`: only the screen shows the results.
    ///
    /// # Errors
    /// If an argument is invalid, or this process may not ping.
    pub fn config(&self, is_interactive: bool) -> anyhow::Result<HostConfig> {
        let list = match &self.file {
            Some(file) => run_list::read(file, &self.hosts)?,
            None => RunList::default(),
        };
        let mut groups = self.groups(&list.addresses)?;
        // Queries, API clients and stored history know a listed host by its address.
        if self.is_awaited(is_interactive) {
            groups.names = list.names;
        }
        let text = self.render(&groups, is_interactive)?;
        let mut config = parse_config(&text, &groups)?;
        if self.count.is_some() {
            // Any free port: the usual one belongs to this machine's real monitor.
            config.beats.port = 0;
        }
        if self.probe() == "icmp"
            && !groups.hosts.is_empty()
            && let Err(error) = Socket::open_icmp(false, 0..=0, &SocketOptions::default())
            && error.kind() == io::ErrorKind::PermissionDenied
        {
            bail!("this process may not ping by ICMP; run it with sudo, {ICMP_NEEDS}");
        }
        // Overdue replies are not always seen: a connection is closed at its timeout.
        if let Some(short) = self.interval.filter(|&interval| interval < Class::default().timeout)
            && (self.count.is_none() || self.flags.is_connection() || !groups.urls.is_empty())
        {
            let short = duration::show(short);
            tracing::warn!(
                "hosts that take over {short} to reply count as dead; raise -i for them"
            );
        }
        let skipped = list.skipped_hosts + groups.skipped;
        Ok(HostConfig { config, text, skipped })
    }

    /// Returns whether the run is for its screen or summary, as opposed to a lasting monitor.
    const fn is_awaited(&self, is_interactive: bool) -> bool {
        is_interactive || self.count.is_some()
    }

    const fn probe(&self) -> &'static str {
        match (self.flags.tcp, self.flags.http, &self.key) {
            (true, ..) => "tcp",
            (_, true, _) => "http",
            (.., Some(_)) => "heartprobe",
            _ => "icmp",
        }
    }

    /// Sorts the arguments and the `listed` hosts into groups. The list has each host only once.
    fn groups<'a>(&'a self, listed: &'a [String]) -> Result<Groups<'a>, Errors> {
        let mut groups = Groups::default();
        let mut given = BTreeSet::new();
        let mut add = |host: &'a String| {
            let error = self.add(host, &mut groups).err()?;
            Some(format!("{}: {error}", quoted(host)))
        };
        let arguments = self.hosts.iter().filter(|&host| given.insert(host));
        let mut errors: Vec<_> = arguments.filter_map(&mut add).collect();
        let listed = listed.iter().filter(|&host| !given.contains(host));
        let mut skipped: Vec<_> = listed.filter_map(add).collect();
        if groups.size == 0 {
            errors.append(&mut skipped);
        }
        if !errors.is_empty() {
            let errors = errors.iter().take(MAX_ERRORS);
            return Err(Errors(errors.map(|error| format!("heartprobe: {error}")).collect()));
        }
        if let Some(first) = skipped.first() {
            tracing::warn!("ignored {} of the list, first {first}", counted(skipped.len(), "host"));
        }
        groups.skipped = skipped.len();
        Ok(groups)
    }

    /// Adds a host. It catches the mistakes for which the configuration's advice would name keys.
    fn add<'a>(&self, host: &'a str, groups: &mut Groups<'a>) -> anyhow::Result<()> {
        let parsed = self.flags.parse_host(host, true);
        let (address, url) = parsed.map_err(|error| match error.downcast_ref() {
            Some(UrlError::UserName) => anyhow!("{error} in a configuration file, or remove it"),
            _ => error,
        })?;
        ensure!(
            url.is_some() || address.port.is_none() || self.probe() != "icmp",
            "ICMP has no ports; remove the port, or add --tcp and give every host one"
        );
        let (ip, count) = match address.kind {
            AddressKind::Ip(ip, _) => (Some(ip), 1),
            AddressKind::Network(net) => (Some(net.addr()), address::host_count(net)),
            AddressKind::Name(_) => (None, 1),
        };
        if let Some((ip, family)) = ip.zip(self.flags.family()) {
            let version = if ip.is_ipv4() { 6 } else { 4 };
            ensure!(
                family.admits(ip),
                "not an IPv{version} address; remove the host, or omit -{version}"
            );
        }
        groups.size = groups.size.saturating_add(count);
        match url {
            Some(_) => groups.urls.push(host),
            None => groups.hosts.push(host),
        }
        Ok(())
    }

    fn defaults(&self, size: u128, is_interactive: bool) -> Value {
        let usual = Class::default();
        let fast = if self.count.is_some() {
            let seconds = u64::try_from(size.div_ceil(COUNTED_HOSTS_PER_SECOND)).ok();
            seconds.map(|seconds| Duration::from_secs(seconds.max(1)).min(usual.interval))
        } else {
            (is_interactive && size <= MAX_FAST_HOSTS).then_some(Duration::from_secs(1))
        };
        let interval = self.interval.or(fast).unwrap_or(usual.interval);
        let family = match self.flags.family() {
            Some(AddressFamily::Ipv4) => "ipv4",
            Some(_) => "ipv6",
            None => "any",
        };
        let mut defaults = json!({
            "interval": duration::show(interval),
            "address_family": family,
            "retries": self.count.is_none(),
        });
        if self.interval.is_some() {
            defaults["timeout"] = json!(duration::show(interval.min(MAX_TIMEOUT)));
        }
        if interval < usual.late_after {
            defaults["late_after"] = json!(duration::show(interval));
        }
        defaults
    }

    /// Writes the configuration. The first line is that of the key, and each host has a line.
    fn render(&self, groups: &Groups<'_>, is_interactive: bool) -> anyhow::Result<String> {
        let mut text = String::new();
        if let Some(key) = &self.key {
            let key = path::absolute(key).context("--key")?;
            write!(text, "keys: {{current: {}}}", json!(key.to_string_lossy()))?;
        }
        let defaults = self.defaults(groups.size, is_interactive);
        // A host gets exactly the pings that are counted.
        let trace = self.count.is_none();
        writeln!(text, "\ndefaults: {defaults}\ntrace: {trace}\ngroups:")?;
        for (name, probe, hosts) in
            [("hosts", self.probe(), &groups.hosts), ("urls", "http", &groups.urls)]
        {
            if !hosts.is_empty() {
                // The interval limits the timeout, and a server can need more than a second.
                let is_unhurried =
                    probe == "http" && self.interval.is_none() && self.count.is_none();
                let usual = duration::show(Class::default().interval);
                let interval =
                    if is_unhurried { format!("  interval: {usual}\n") } else { String::new() };
                writeln!(text, "- name: {name}\n  probe: {probe}\n{interval}  targets:")?;
                groups.names.write_targets(hosts, &mut text)?;
            }
        }
        Ok(text)
    }
}

/// Reads a rendered configuration. Errors name the argument, as the user never sees the file.
fn parse_config(text: &str, groups: &Groups<'_>) -> Result<Config, Errors> {
    let mut problems = Problems::new(Path::new("HOST"));
    let sections = features::all().sections();
    let config =
        heartprobe_config::parse(text.as_bytes(), Path::new("/"), &sections, &mut problems);
    if let Some(config) = config
        && problems.len() == 0
    {
        return Ok(config);
    }
    let mut hosts = groups.hosts.iter().chain(&groups.urls);
    let host_of_line: Vec<_> =
        text.lines().map(|line| line.strip_prefix("  - ").and_then(|_| hosts.next())).collect();
    let errors = problems.iter().map(|(place, problem)| {
        let argument = match host_of_line.get((place.line as usize).saturating_sub(1)) {
            Some(Some(host)) => quoted(host),
            _ if place.line == 1 => "--key".to_owned(),
            _ => "HOST".to_owned(),
        };
        let advice = if problem.is_duplicate { "; list each host once" } else { "" };
        format!("heartprobe: {argument}: {}{advice}", problem.what)
    });
    Err(Errors(errors.take(MAX_ERRORS).collect()))
}

/// Quotes an argument for a message, without the password or the query of a URL.
fn quoted(host: &str) -> String {
    let host = if host.contains('?') { &redact(host) } else { host };
    json!(host.rsplit('@').next()).to_string()
}

fn parse_interval(text: &str) -> Result<Duration, String> {
    let interval = duration::parse(text)?;
    let is_valid = (Duration::from_millis(10)..=Duration::from_hours(1)).contains(&interval);
    is_valid.then_some(interval).ok_or_else(|| "must be 10ms to 1h".to_owned())
}

/// Refuses a file's name. As a host name it would start a monitor that watches nothing.
fn refuse_file(text: &str) -> Result<String, &'static str> {
    let has_extension =
        text.rsplit_once('.').is_some_and(|(_, extension)| FILE_EXTENSIONS.contains(&extension));
    let is_path = text == "-"
        || text.starts_with(['/', '.'])
        || address::parse(text).is_err() && Path::new(text).is_file();
    if is_path || has_extension && !text.contains("://") {
        return Err(
            "this looks like a file; write --config.file FILE for a configuration, or --file FILE \
             for a list of hosts",
        );
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use heartprobe_fleet::Probe;

    use super::*;
    use crate::commands::run::RunArgs;

    fn classes(arguments: &str, has_screen: bool) -> Vec<Class> {
        let run = RunArgs::from_words(arguments.split(' ')).unwrap();
        let args = &run.hosts;
        let is_interactive = has_screen && !run.has_other_readers();
        let groups = args.groups(&[]).unwrap();
        let text = args.render(&groups, is_interactive).unwrap();
        parse_config(&text, &groups).unwrap().classes
    }

    #[test]
    fn configuration_errors_name_their_argument() {
        let words = ["http://a/", "10.0.0.0/30", "10.0.0.1", "b"];
        let args = RunArgs::from_words(words).unwrap().hosts;
        assert_eq!(
            args.config(false).unwrap_err().to_string(),
            r#"heartprobe: "10.0.0.1": duplicate target 10.0.0.1; list each host once"#
        );
    }

    #[test]
    fn only_few_hosts_on_a_screen_are_pinged_faster_by_default() {
        for (arguments, has_screen, expected) in [
            ("10.0.0.0/28", true, [1_000, 1_000]),
            ("10.0.0.0/24", true, [5_000, 1_000]),
            ("10.0.0.1", false, [5_000, 1_000]),
            ("-i 10ms 10.0.0.1", false, [10, 10]),
            ("-i 1h 10.0.0.1", true, [3_600_000, 4_000]),
            ("-i 2s a", true, [2_000, 2_000]),
            ("http://a/", true, [5_000, 5_000]),
            ("-i 2s http://a/", true, [2_000, 2_000]),
            ("--web.listen-address 127.0.0.1:9862 a", true, [5_000, 1_000]),
            ("--web.enable-lifecycle a", true, [5_000, 1_000]),
            ("--storage.path state a", true, [5_000, 1_000]),
            ("--storage.latency.size 1GB a", true, [5_000, 1_000]),
        ] {
            let class = &classes(arguments, has_screen)[0];
            let times = [class.interval, class.timeout].map(|time| time.as_millis());
            assert_eq!((times, class.retries), (expected, true), "{arguments}");
        }
    }

    #[test]
    fn interval_of_a_counted_run_grows_with_its_hosts() {
        for (prefix, seconds) in [(27, 1), (24, 1), (23, 2), (20, 5)] {
            let class = &classes(&format!("-c5 10.0.0.0/{prefix}"), false)[0];
            assert_eq!(class.interval.as_secs(), seconds, "/{prefix}");
        }
    }

    #[test]
    fn monitor_that_may_be_scraped_labels_listed_hosts_by_address() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "name,address\nweb-1,192.0.2.1:22\n").unwrap();
        for (flag, is_interactive, is_named) in
            [("-4", false, false), ("-4", true, true), ("-c1", false, true)]
        {
            let words = ["--tcp", flag, "-f", file.path().to_str().unwrap()];
            let args = RunArgs::from_words(words).unwrap().hosts;
            let text = args.config(is_interactive).unwrap().text;
            assert_eq!(text.contains("web-1"), is_named, "{text}");
        }
    }

    #[test]
    fn unsuitable_hosts_of_a_list_are_skipped_unless_none_is_left() {
        let args = RunArgs::from_words(["-4", "-f", "-"]).unwrap().hosts;
        let listed = ["::1", "a:22", "b"].map(str::to_owned);
        assert_eq!(args.groups(&listed).unwrap().hosts, ["b"]);
        assert!(args.groups(&listed[..2]).is_err());
    }

    #[test]
    fn flags_choose_probe_and_family_and_urls_are_always_requested() {
        for (arguments, probe, family) in [
            ("a", Probe::Icmp, AddressFamily::Any),
            ("-4 --tcp a:22", Probe::Tcp, AddressFamily::Ipv4),
            ("-6 --http a", Probe::Http, AddressFamily::Ipv6),
        ] {
            let classes = classes(&format!("{arguments} http://a/health.json"), true);
            let found: Vec<_> = classes.iter().map(|class| (class.probe, class.family)).collect();
            assert_eq!(found, [(probe, family), (Probe::Http, family)]);
        }
    }
}
