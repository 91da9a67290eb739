//! Reads the metrics that a simulation needs, of one monitor or of several that agree.

use std::{
    io::{self, BufRead},
    net::{IpAddr, SocketAddr},
};

use heartprobe_os::clock;
use heartprobe_rig::{
    agents::service_number,
    metrics::{self, Counts},
};
use heartprobe_values::sample::Sample;
use heartprobe_verdicts::verdict::State;
use probe_common::{address::Address, simulation::Simulation};

/// One scrape of all monitors, whose memory is reused.
#[derive(Clone, Debug, Default)]
pub struct Scrape {
    /// When the scrape was requested and when it was read, ns of the monotonic clock. Its values are from the time in between.
    pub between: [u64; 2],
    /// The counters of all monitors together.
    pub counts: Counts,
    /// The retries that all monitors have sent.
    pub retries: u64,
    /// Hosts that are not judged yet, by the monitor with the most. In a large fleet they have no series.
    pub pending: u32,
    /// The utilisation of the busiest prober, from 0 to 1.
    pub busiest_prober: f64,
    /// The engines for pings and pongs.
    pub engine: String,
    /// By number of the host. Hosts without series are up, and while monitors do not agree yet, a host is not.
    pub states: Vec<State>,
    /// Pings sent, by number of the host; 0 without series.
    pub pings: Vec<u32>,
    /// Services that are not judged yet, by all monitors together.
    pub pending_services: u64,
    /// The states of services, host by host. The owner sets its length.
    pub service_states: Vec<State>,
}

impl Scrape {
    /// Begins a scrape of monitors that probe this fleet.
    pub fn begin(&mut self, fleet: &Simulation) {
        let hosts = fleet.hosts as usize;
        self.between = [clock::monotonic().0; 2];
        self.counts = Counts::now();
        self.retries = 0;
        self.pending = 0;
        self.busiest_prober = 0.0;
        self.engine.clear();
        self.states.clear();
        self.states.resize(hosts, State::Up);
        self.pings.clear();
        self.pings.resize(hosts, 0);
        self.pending_services = 0;
        self.service_states.fill(State::Up);
    }

    /// Adds the metrics of a monitor.
    ///
    /// # Errors
    /// Errors of `text`, and lines that are not in the format.
    pub fn read(&mut self, fleet: &Simulation, text: impl BufRead) -> io::Result<()> {
        metrics::read_some(text, &["state", "pings_total"], |sample| self.take(fleet, sample))
    }

    fn take(&mut self, fleet: &Simulation, sample: &Sample<'_>) -> Option<()> {
        let host = || {
            let target = sample.label("target")?;
            // STAMP has another port than the usual one, so it is a part of the name.
            let with_port = target.parse().map(|at: SocketAddr| at.ip());
            let ip: IpAddr = with_port.or_else(|_| target.parse()).ok()?;
            fleet.number(Address::from(ip)).map(|number| number as usize)
        };
        let count = sample.value as u64;
        match sample.name {
            "heartprobe_target_state" => {
                let host = host()?;
                let state = *State::ALL.get(count as usize)?;
                if state != State::Up {
                    self.states[host] = state;
                }
            }
            "heartprobe_service_state" if count != State::Up as u64 => {
                let per_host = self.service_states.len() / self.states.len();
                let service = host()? * per_host + service_number(sample.label("service")?)?;
                *self.service_states.get_mut(service)? = *State::ALL.get(count as usize)?;
            }
            "heartprobe_services" if sample.label("state")? == State::Pending.name() => {
                self.pending_services += count;
            }
            "heartprobe_target_pings_total" => self.pings[host()?] = count as u32,
            "heartprobe_retries_total" => self.retries += count,
            "heartprobe_targets" if sample.label("state")? == State::Pending.name() => {
                self.pending = self.pending.max(count as u32);
            }
            "heartprobe_prober_busy_ratio" => {
                self.busiest_prober = self.busiest_prober.max(sample.value);
            }
            "heartprobe_engine_info" => {
                let [transmit, receive] = ["transmit", "receive"].map(|name| sample.label(name));
                self.engine = format!("transmit {}, receive {}", transmit?, receive?);
            }
            _ => self.counts.add(sample)?,
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};

    use super::*;

    const TEXT: &str = r#"# HELP heartprobe_target_state The verdict.
heartprobe_target_up{group="fleet",target="198.18.0.1"} 0
heartprobe_target_state{group="fleet",target="198.18.0.1"} 4
heartprobe_target_pings_total{group="fleet",target="198.18.0.1:862"} 17
heartprobe_pongs_total{fate="ok"} 5
heartprobe_pongs_total{fate="late"} 2
heartprobe_pongs_total{fate="stale"} 100
heartprobe_ping_lag_seconds_bucket{le="0.001"} 980
heartprobe_ping_lag_seconds_bucket{le="0.01"} 990
heartprobe_ping_lag_seconds_bucket{le="+Inf"} 1000
heartprobe_pings_missed_total 3
heartprobe_retries_total 4
heartprobe_targets{group="fleet",state="pending"} 1
heartprobe_targets{group="fleet",state="up"} 2
heartprobe_prober_busy_ratio{prober="0"} 0.5
heartprobe_prober_busy_ratio{prober="1"} 0.25
heartprobe_engine_info{interface="hp0",transmit="kernel",receive="xdp-native"} 1
heartprobe_pings_unsent_total 1e3
"#;

    fn fleet() -> Simulation {
        Simulation {
            first: Address::from(IpAddr::V4(Ipv4Addr::new(198, 18, 0, 0))),
            hosts: 3,
            ..Simulation::default()
        }
    }

    #[test]
    fn required_metrics_are_read() {
        let mut scrape = Scrape::default();
        // Twice: nothing remains of the first scrape.
        for _ in 0..2 {
            scrape.begin(&fleet());
            scrape.read(&fleet(), TEXT.as_bytes()).unwrap();
        }
        assert_eq!(scrape.states, [State::Up, State::Dead, State::Up]);
        assert_eq!(scrape.pings, [0, 17, 0]);
        assert_eq!(scrape.engine, "transmit kernel, receive xdp-native");
        let counts = scrape.counts;
        assert_eq!((counts.pongs, counts.missed, counts.unsent), (7, 3, 1000));
        assert_eq!(counts.lag.quantile(0.99), Some(0.01));
        assert_eq!(counts.since(&counts).lag.quantile(0.99), None);
    }

    #[test]
    fn host_is_up_if_all_monitors_agree() {
        let mut scrape = Scrape::default();
        scrape.begin(&fleet());
        scrape.read(&fleet(), TEXT.as_bytes()).unwrap();
        let other = TEXT.replace("198.18.0.1\"} 4", "198.18.0.2\"} 3");
        scrape.read(&fleet(), other.as_bytes()).unwrap();
        assert_eq!(scrape.states, [State::Up, State::Dead, State::Critical]);
        let found = (scrape.retries, scrape.pending, scrape.busiest_prober);
        assert_eq!(found, (8, 1, 0.5));
        let counts = scrape.counts;
        assert_eq!((counts.pongs, counts.missed, counts.unsent), (14, 6, 2000));
        assert_eq!(counts.lag.buckets[0], (0.001, 1960));
    }

    #[test]
    fn foreign_metrics_are_an_error() {
        for text in ["nonsense\n", "heartprobe_target_state{target=\"198.18.0.3\"} 1\n"] {
            let mut scrape = Scrape::default();
            scrape.begin(&fleet());
            let read = scrape.read(&fleet(), text.as_bytes());
            assert!(read.is_err(), "{text}");
        }
    }
}
