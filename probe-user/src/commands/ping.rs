//! `heartprobe ping`.

mod connector;
mod host;
mod pinger;

use std::{
    io,
    net::{IpAddr, SocketAddr, ToSocketAddrs as _},
    path::PathBuf,
    process::ExitCode,
    time::Duration,
};

use anyhow::Context;
use heartprobe_fleet::{Probe, Query};
use heartprobe_http::redact;
use heartprobe_net::udp::Via;
use heartprobe_os::program::{refuse, runtime, stop_signal};
use heartprobe_probes::{
    dns,
    settings::{self as probe_config, ProbeFile, QuerySettings},
};
use heartprobe_values::{
    address,
    address::{AddressKind, ParsedAddress},
    duration::parse as parse_duration,
    egress::{AddressFamily, Egress},
};
use heartprobe_yaml::keys;
use probe_common::{siphash::Key, stamp::STAMP_PORT, wire::REFLECTOR_PORT};

use self::{
    connector::Connector,
    host::PingedHost,
    pinger::{MAX_IN_FLIGHT, PingPace, PingStopper, Pinger},
};
use super::probe_flags::ProbeFlags;

/// Faster pings would be a load test.
const MIN_INTERVAL: Duration = Duration::from_millis(1);

/// Ping hosts once and print their answers
///
/// Shows whether the reflector of a host answers, with --icmp the host itself, or with --tcp, --tls, --http and --dns a server. Needs no configuration. Exits with 0 if every
/// host answered at least once, with 1 if one did not, with 2 if a name cannot be resolved or an argument is wrong.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe ping --key /etc/heartprobe/key web-1.example.org
  heartprobe ping --icmp router-1.example.org
  heartprobe ping --tcp db-1.example.org:5432
  heartprobe ping --http https://www.example.org/healthz
  heartprobe ping --dns www.example.org 192.0.2.53
  heartprobe ping --probe.config.file smtp.yml mail.example.org:25
  heartprobe ping --count 0 --interval 200ms 192.0.2.10 '[2001:db8::7]:4862'")]
#[expect(clippy::struct_excessive_bools, reason = "each is an option of its own")]
pub struct PingArgs {
    /// Address or name, with :PORT if it is not the usual one; for --http also a URL
    #[arg(required = true, value_name = "HOST")]
    hosts: Vec<String>,

    /// Pings to send to each host; 0: until interrupted
    #[arg(short, long, default_value_t = 4)]
    count: u32,

    /// Time between two pings to a host, at least 1ms
    #[arg(short, long, value_name = "DURATION", default_value = "1s", value_parser = interval)]
    interval: Duration,

    /// How long to wait for a pong, at most 4s, or 1m for a server [default: 1s, or 5s for a query]
    #[arg(short, long, value_name = "DURATION", value_parser = timeout)]
    timeout: Option<Duration>,

    /// Ping by ICMP, which needs no reflector
    #[arg(long, group = "probe")]
    icmp: bool,

    /// Ping by STAMP, which routers answer at port 862
    #[arg(long, group = "probe")]
    stamp: bool,

    #[command(flatten)]
    flags: ProbeFlags,

    /// Make a TLS handshake with HOST:PORT
    #[arg(long, group = "probe")]
    tls: bool,

    /// Ask the name server HOST for the address of this name
    #[arg(long, group = "probe", value_name = "NAME")]
    dns: Option<String>,

    /// File with a group's probe, and its port, http, dns, query_response or tls_config
    #[arg(long = "probe.config.file", group = "probe", value_name = "FILE")]
    probe_config: Option<PathBuf>,

    /// File with the keys of a group's http, such as headers and tls_config
    #[arg(long = "http.config.file", value_name = "FILE", requires = "http")]
    http_config: Option<PathBuf>,

    /// Send from this address of this machine
    #[arg(long, value_name = "ADDRESS")]
    source_address: Option<IpAddr>,

    /// Send by this interface or VRF
    #[arg(long, value_name = "NAME")]
    source_interface: Option<String>,

    /// Mark the pings with this DSCP, 0 to 63
    #[arg(long, value_parser = clap::value_parser!(u8).range(..64))]
    dscp: Option<u8>,

    /// File with the fleet's key [default: the all-zero key]
    #[arg(short, long, value_name = "FILE")]
    key: Option<PathBuf>,

    /// Print only the summary
    #[arg(short, long)]
    quiet: bool,
}

fn interval(text: &str) -> Result<Duration, String> {
    match parse_duration(text)? {
        short if short < MIN_INTERVAL => Err("must be at least 1ms".into()),
        interval => Ok(interval),
    }
}

fn timeout(text: &str) -> Result<Duration, String> {
    match parse_duration(text)? {
        Duration::ZERO => Err("must be longer than 0".into()),
        timeout => Ok(timeout),
    }
}

impl PingArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let checked =
            self.chosen_probe().and_then(|chosen| Ok((chosen.probe, self.check(&chosen)?)));
        let (probe, (hosts, key, via)) = match checked {
            Ok(checked) => checked,
            Err(error) => return Ok(refuse(&error)),
        };
        let timeout = self.timeout(probe);
        let pace = PingPace { count: self.count, interval: self.interval, timeout };
        let Some(kind) = probe.datagram() else {
            let connector = Connector {
                hosts,
                egress: self.egress(),
                pace,
                quiet: self.quiet,
                stopper: PingStopper::new()?,
                out: io::stdout(),
            };
            return runtime()?.block_on(ping(connector));
        };
        let mut pinger = Pinger::new(hosts, kind, key, pace, self.quiet, io::stdout())?;
        pinger.via = via;
        runtime()?.block_on(ping(pinger))
    }

    /// Returns the timeout. A server that the monitor's defaults call `up` must not fail here.
    fn timeout(&self, probe: Probe) -> Duration {
        let shortest = Duration::from_secs(1);
        let usual = if probe.measures_server() { Duration::from_secs(5) } else { shortest };
        let longest = self.interval.saturating_mul(MAX_IN_FLIGHT).max(shortest);
        self.timeout.unwrap_or(usual.min(longest))
    }

    /// Returns the hosts, the key and how pings leave, if the arguments are valid.
    fn check(&self, chosen: &ProbeFile) -> anyhow::Result<(Vec<PingedHost>, Key, Via)> {
        let timeout = self.timeout(chosen.probe);
        anyhow::ensure!(
            timeout <= chosen.probe.max_timeout(),
            "--timeout must be at most 4s, or 1m with --tcp, --tls, --http and --dns"
        );
        anyhow::ensure!(
            timeout <= self.interval.saturating_mul(MAX_IN_FLIGHT),
            "no more than {MAX_IN_FLIGHT} pings to a host can be in flight: make --interval longer or --timeout shorter"
        );
        let hosts = self.hosts.iter().map(|host| self.resolve(host, chosen));
        let hosts = hosts.collect::<anyhow::Result<_>>()?;
        let key = self.key.as_deref().map(keys::read).transpose()?;
        let via = Via::of(&self.egress())
            .context("cannot use --source-interface (ip link lists the interfaces)")?;
        Ok((hosts, key.unwrap_or_default(), via))
    }

    fn egress(&self) -> Egress {
        Egress {
            source: self.source_address,
            interface: self.source_interface.as_deref().map(Into::into),
            dscp: self.dscp,
        }
    }

    fn family(&self) -> AddressFamily {
        let of_source = self.source_address.map(AddressFamily::of);
        self.flags.family().or(of_source).unwrap_or(AddressFamily::Any)
    }

    /// Returns the probe that the options select.
    fn chosen_probe(&self) -> anyhow::Result<ProbeFile> {
        if let Some(file) = &self.probe_config {
            return Ok(probe_config::load(file)?);
        }
        let flags = [
            (self.icmp, Probe::Icmp),
            (self.stamp, Probe::Stamp),
            (self.flags.tcp, Probe::Tcp),
            (self.tls, Probe::Tls),
            (self.flags.http, Probe::Http),
            (self.dns.is_some(), Probe::Dns),
        ];
        let probe = flags.into_iter().find_map(|(is_set, probe)| is_set.then_some(probe));
        let dns = self.dns.as_deref().map(dns::settings::for_name).transpose();
        let settings = QuerySettings {
            http: self.http_config.as_deref().map(probe_config::load_http).transpose()?,
            dns: dns.map_err(|error| anyhow::anyhow!("--dns: {error}"))?,
            ..QuerySettings::default()
        };
        Ok(ProbeFile { probe: probe.unwrap_or_default(), port: None, settings })
    }

    fn resolve(&self, text: &str, chosen: &ProbeFile) -> anyhow::Result<PingedHost> {
        let probe = chosen.probe;
        let (ParsedAddress { kind, port }, url) =
            self.flags.parse_host(text, probe == Probe::Http)?;
        let query = chosen.settings.query(probe, url.as_ref())?;
        let text = redact(text);
        anyhow::ensure!(
            !self.icmp || port.is_none(),
            "{text} has a port, but ICMP has none; remove it"
        );
        let usual = match probe {
            Probe::Stamp => Some(STAMP_PORT),
            Probe::Heartprobe | Probe::Icmp => Some(REFLECTOR_PORT),
            _ => query.as_ref().and_then(Query::usual_port),
        };
        let port = port.or(chosen.port.filter(|_| url.is_none())).or(usual).with_context(|| {
            format!("{text} has no port, which this probe needs; write HOST:PORT, or [IPV6]:PORT")
        })?;
        let dns_name = match kind {
            AddressKind::Name(name) => Some(name.to_owned()),
            _ => None,
        };
        let found: Vec<SocketAddr> = match kind {
            AddressKind::Ip(ip, _) => vec![(ip, port).into()],
            AddressKind::Name(name) => (name, port)
                .to_socket_addrs()
                .with_context(|| {
                    format!("cannot resolve {name} (check the spelling, or give the address)")
                })?
                .collect(),
            AddressKind::Network(_) => {
                anyhow::bail!("{text} is a network; name the hosts one by one")
            }
        };
        let of_family = |address: &SocketAddr| self.family().admits(address.ip());
        let found: Vec<SocketAddr> = found.into_iter().filter(of_family).collect();
        let usable = found.iter().find(|address| address::usable(address.ip()).is_ok());
        let address = usable.or(found.first()).with_context(|| {
            let family = if self.family() == AddressFamily::Ipv4 { "IPv4" } else { "IPv6" };
            format!("{text} has no {family} address")
        })?;
        address::usable(address.ip())
            .map_err(|reason| anyhow::anyhow!("cannot ping {text}: {reason}"))?;
        anyhow::ensure!(
            self.source_address.is_none_or(|source| source.is_ipv4() == address.is_ipv4()),
            "--source-address and {text} are of different address families"
        );
        let mut host = PingedHost::new(text, *address);
        host.dns_name = dns_name;
        host.query = query;
        Ok(host)
    }
}

/// Pings hosts by datagrams or by connections.
trait PingLoop {
    /// Returns what stops [`Self::run`].
    fn stopper(&self) -> PingStopper;

    /// Pings until everything is sent and decided, or the stopper is used.
    fn run(&mut self) -> io::Result<()>;

    /// Returns whether each host has answered at least once.
    fn all_answered(&self) -> bool;

    /// Writes a summary for each host.
    fn summary(&mut self) -> io::Result<()>;
}

/// Pings until all is done or the user stops it, and prints the summary.
async fn ping(mut pinger: impl PingLoop + Send + 'static) -> anyhow::Result<ExitCode> {
    let mut stop = stop_signal()?;
    let stopper = pinger.stopper();
    let mut pinging = tokio::task::spawn_blocking(move || (pinger.run(), pinger));
    let (result, mut pinger) = loop {
        tokio::select! {
            ended = &mut pinging => break ended?,
            _ = stop.recv() => stopper.stop(),
        }
    };
    match result.and_then(|()| pinger.summary()) {
        // The reader of the output has closed it.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {}
        result => result.context("cannot send pings or write to standard output")?,
    }
    Ok(ExitCode::from(u8::from(!pinger.all_answered())))
}

#[cfg(test)]
mod tests;
