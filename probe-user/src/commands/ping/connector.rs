//! The loop of the probes that connect, on the monitor's own engine.

use std::{
    io::{self, Write},
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_engine::{ConnectionRequest, Dialer, ProbeOutcome};
use heartprobe_os::clock;
use heartprobe_time::Moment;
use heartprobe_values::egress::Egress;
use heartprobe_verdicts::connection::{ConnectionResult, FailedProbe};

use super::{
    PingLoop,
    host::PingedHost,
    pinger::{PingPace, PingStopper, after},
};

/// Connects to hosts, and writes the results to `out`.
pub(super) struct Connector<W> {
    pub(super) hosts: Vec<PingedHost>,
    pub(super) egress: Egress,
    pub(super) pace: PingPace,
    pub(super) quiet: bool,
    pub(super) stopper: PingStopper,
    pub(super) out: W,
}

/// The number of a host, the sequence number, and whether the result was printed before the timeout.
type Tag = (usize, u32, std::cell::Cell<bool>);

impl<W: Write> PingLoop for Connector<W> {
    fn stopper(&self) -> PingStopper {
        self.stopper.clone()
    }

    fn run(&mut self) -> io::Result<()> {
        let mut dialer = Dialer::<Tag>::new()?;
        let interval = u64::try_from(self.pace.interval.as_nanos()).unwrap_or(u64::MAX);
        let mut round = 0;
        let mut next = clock::monotonic();
        loop {
            let is_stopped = self.stopper.is_stopped();
            self.receive(&mut dialer)?;
            let more = self.pace.count == 0 || round < self.pace.count;
            if is_stopped || !more && self.hosts.iter().all(|host| host.in_flight() == 0) {
                return Ok(());
            }
            let now = clock::monotonic();
            if more && now >= next {
                round += 1;
                self.send(&mut dialer, round)?;
                next = Moment(after(next.0, interval, now.0));
                continue;
            }
            let until = [more.then_some(next), dialer.next_end()].into_iter().flatten().min();
            dialer.wait(&self.stopper.waker, until.unwrap_or(now))?;
        }
    }

    fn all_answered(&self) -> bool {
        self.hosts.iter().all(|host| !host.times.is_empty())
    }

    fn summary(&mut self) -> io::Result<()> {
        self.hosts.iter().try_for_each(|host| host.summary(&mut self.out))
    }
}

impl<W: Write> Connector<W> {
    fn send(&mut self, dialer: &mut Dialer<Tag>, seq: u32) -> io::Result<()> {
        for number in 0..self.hosts.len() {
            let host = &mut self.hosts[number];
            let request = ConnectionRequest {
                to: host.address,
                name: host.dns_name.as_deref(),
                query: host.query.as_ref(),
                egress: &self.egress,
                traffic_class: 0,
                timeout: self.pace.timeout,
            };
            if let Err(error) = dialer.begin((number, seq, false.into()), &request) {
                host.unsent += 1;
                let line = format!("cannot connect to {}: seq={seq} {error}", host.shown());
                self.print(&line)?;
            } else {
                host.sent += 1;
            }
        }
        Ok(())
    }

    fn receive(&mut self, dialer: &mut Dialer<Tag>) -> io::Result<()> {
        let mut findings = Vec::new();
        dialer.advance(|(number, seq, is_printed), finding| {
            is_printed.set(true);
            findings.push((*number, *seq, finding));
        })?;
        while let Some(((number, seq, is_printed), finding)) = dialer.pop_ended() {
            if !is_printed.get() {
                findings.push((number, seq, finding));
            }
        }
        for (number, seq, finding) in findings {
            let line = count(&mut self.hosts[number], seq, &finding);
            let chains = finding.chains.iter().flatten();
            let expiry = chains.filter_map(|chain| chain.expiry).min().map(|expiry| {
                // The year 9999 is the last that a certificate can have, and that can be printed.
                let time = UNIX_EPOCH + Duration::from_secs(expiry);
                format!(" certificate_expiry={}", humantime::format_rfc3339_seconds(time))
            });
            self.print(&(line + &expiry.unwrap_or_default()))?;
        }
        Ok(())
    }

    fn print(&mut self, line: &str) -> io::Result<()> {
        if self.quiet {
            return Ok(());
        }
        writeln!(self.out, "{line}")
    }
}

/// Counts a result for its host, and returns its line.
fn count(host: &mut PingedHost, seq: u32, finding: &ProbeOutcome) -> String {
    let shown = host.shown();
    let result = finding.result.for_host(host.address.ip());
    match result {
        ConnectionResult::Answered { rtt, .. } => host.times.push(rtt),
        ConnectionResult::Failed(_) => host.failed += 1,
        ConnectionResult::Rejected(..) | ConnectionResult::Silent => host.missed += 1,
        ConnectionResult::Unsent => (host.sent, host.unsent) = (host.sent - 1, host.unsent + 1),
    }
    match result {
        ConnectionResult::Answered { rtt, status } => {
            let what = match (status, &host.query) {
                (Some(status), _) => format!("HTTP status {status} from"),
                (None, Some(_)) => "good answer from".to_owned(),
                (None, None) => "connected to".to_owned(),
            };
            format!("{what} {shown}: seq={seq} rtt={:.3} ms", rtt as f64 / 1e6)
        }
        ConnectionResult::Failed(failure) => {
            let failed = FailedProbe { failure, detail: finding.detail.clone() };
            format!("from {shown}: seq={seq} {failed}")
        }
        ConnectionResult::Rejected(reason, by) => {
            let by = by.map_or_else(|| "this machine".to_owned(), |by| by.to_string());
            format!("no answer from {shown}: seq={seq} {by} says {}", reason.words())
        }
        ConnectionResult::Silent => format!("no answer from {shown}: seq={seq}"),
        ConnectionResult::Unsent => {
            format!("no result for {shown}: seq={seq} this machine was stalled")
        }
    }
}
