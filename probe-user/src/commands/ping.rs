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
use heartprobe_fleet::{HttpQuery, Probe};
use heartprobe_http::redact;
use heartprobe_net::udp::Via;
use heartprobe_os::program::{refuse, runtime, stop_signal};
use heartprobe_probes::{settings as probe_config, settings::HttpSettings};
use heartprobe_values::{
    address,
    address::{AddressKind, ParsedAddress},
    duration::parse as parse_duration,
    egress::{AddressFamily, Egress},
};
use heartprobe_yaml::keys;
use probe_common::{maps::ProbeKind, siphash::Key, stamp::STAMP_PORT, wire::REFLECTOR_PORT};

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
/// Shows whether the reflector of a host answers, with --icmp the host itself, or with --tcp and --http a server. Needs no configuration. Exits with 0 if every
/// host answered at least once, with 1 if one did not, with 2 if a name cannot be resolved or an argument is wrong.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe ping --key /etc/heartprobe/key web-1.example.org
  heartprobe ping --icmp router-1.example.org
  heartprobe ping --tcp db-1.example.org:5432
  heartprobe ping --http https://www.example.org/healthz
  heartprobe ping --count 0 --interval 200ms 192.0.2.10 '[2001:db8::7]:4862'")]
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

    /// How long to wait for a pong, at most 4s, or 1m with --tcp and --http [default: 1s, or 5s with --http]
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
        let (hosts, key, via) = match self.check() {
            Ok(checked) => checked,
            Err(error) => return Ok(refuse(&error)),
        };
        let pace = PingPace { count: self.count, interval: self.interval, timeout: self.timeout() };
        if self.flags.is_connection() {
            let connector = Connector {
                hosts,
                egress: self.egress(),
                pace,
                quiet: self.quiet,
                stopper: PingStopper::new()?,
                out: io::stdout(),
            };
            return runtime()?.block_on(ping(connector));
        }
        let mut pinger = Pinger::new(hosts, self.probe(), key, pace, self.quiet, io::stdout())?;
        pinger.via = via;
        runtime()?.block_on(ping(pinger))
    }

    /// Returns the timeout. A server that the monitor's defaults call `up` must not fail here.
    fn timeout(&self) -> Duration {
        let shortest = Duration::from_secs(1);
        let usual = if self.flags.http { Duration::from_secs(5) } else { shortest };
        let longest = self.interval.saturating_mul(MAX_IN_FLIGHT).max(shortest);
        self.timeout.unwrap_or(usual.min(longest))
    }

    /// Returns the hosts, the key and how pings leave, if the arguments are valid.
    fn check(&self) -> anyhow::Result<(Vec<PingedHost>, Key, Via)> {
        let probe = if self.flags.is_connection() { Probe::Tcp } else { Probe::Heartprobe };
        anyhow::ensure!(
            self.timeout() <= probe.max_timeout(),
            "--timeout must be at most 4s, or 1m with --tcp and --http"
        );
        anyhow::ensure!(
            self.timeout() <= self.interval.saturating_mul(MAX_IN_FLIGHT),
            "no more than {MAX_IN_FLIGHT} pings to a host can be in flight: make --interval longer or --timeout shorter"
        );
        let http =
            self.http_config.as_deref().map(probe_config::load).transpose()?.unwrap_or_default();
        let hosts = self.hosts.iter().map(|host| self.resolve(host, &http));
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

    const fn probe(&self) -> ProbeKind {
        if self.icmp {
            ProbeKind::Icmp
        } else if self.stamp {
            ProbeKind::Stamp
        } else {
            ProbeKind::Heartprobe
        }
    }

    fn resolve(&self, text: &str, http: &HttpSettings) -> anyhow::Result<PingedHost> {
        let (ParsedAddress { kind, port }, url) = self.flags.parse_host(text, self.flags.http)?;
        let http = self
            .flags
            .http
            .then(|| http.query(url.as_ref()))
            .transpose()
            .map_err(anyhow::Error::msg)?;
        let text = redact(text);
        anyhow::ensure!(
            !self.icmp || port.is_none(),
            "{text} has a port, but ICMP has none; remove it"
        );
        let usual = if self.stamp { STAMP_PORT } else { REFLECTOR_PORT };
        let port = port.or(http.as_ref().map(HttpQuery::usual_port)).unwrap_or(usual);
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
        host.http = http;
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
