//! A thread that makes connections for a prober, and records their answers.

use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc,
        mpsc::{self, TryRecvError},
    },
    time::Duration,
};

use heartprobe_fleet::{Fleet, Target};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_net::{network::Conntrack, udp::Waker};
use heartprobe_os::{
    clock,
    log_limit::LogLimit,
    supervisor::{self, Duty},
    threads,
};
use heartprobe_rows::{Observed, engine::EndedConnection, received::ReceiveCounters};
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::{
    connection::{CertificateChain, ChainOwner, ConnectionResult, Failure, FailureDetail},
    verdict::{PingState, State},
};
use probe_common::{
    index::{ClassIndex, TargetIndex},
    maps::Fate,
};

use super::{
    ConnectionRequest, Dialer, ProbeOutcome,
    dialer::Priority,
    lane::Lane,
    load::{Load, LoadMeter},
};
use crate::socket::log::log_connect_error;

/// Ended connections are batched for this long, because each report wakes the prober.
const REPORT_DELAY: Duration = Duration::from_millis(25);

/// After reading answers to TCP probes, the thread sleeps this long. The kernel timestamps the answers, and reading many at once is
/// cheaper than waking for each.
const NAP: Duration = Duration::from_millis(4);

/// Answers are read after every this many new requests, because their timeouts are running. TCP probes do the same while
/// descriptors are short, so that none is aborted with an unread answer.
const BURST: usize = 8;

/// How long a full conntrack table excuses silence, and how often the table is checked.
const CONNTRACK_EXCUSE: Duration = Duration::from_secs(5);
const CONNTRACK_INTERVAL: Duration = Duration::from_millis(250);

/// A probe that is due.
#[derive(Clone, Copy, Debug)]
pub(super) struct DueProbe {
    pub(super) target: TargetIndex,
    pub(super) seq: u32,
    pub(super) at: Moment,
    /// `None` only if it lacks its name.
    pub(super) to: Option<SocketAddr>,
    /// Whether it fails because the name of its URL does not exist. A TCP handshake with the last
    /// address still tells whether the host lives, so that a dead one stays dead.
    pub(super) lacks_name: bool,
    pub(super) class: ClassIndex,
}

/// The settings of a probe's class that are needed to record its answer.
struct AnswerPolicy {
    late_after_ns: u64,
    group: u32,
}

/// The probes that are due together.
pub(super) struct Batch {
    pub(super) fleet: Arc<Fleet>,
    pub(super) traffic_class: u8,
    pub(super) probes: Vec<DueProbe>,
}

/// Where results are written.
#[derive(Clone)]
pub(super) struct Recorder {
    pub(super) observed: Arc<Observed>,
    pub(super) metrics: Arc<MonitorMetrics>,
    pub(super) counters: Arc<ReceiveCounters>,
}

/// The running thread. It ends when this is dropped.
pub(super) struct Worker {
    batches: Option<mpsc::Sender<Batch>>,
    reports: mpsc::Receiver<io::Result<Vec<EndedConnection>>>,
    waker: Waker,
    load: Arc<Load>,
}

/// What the thread owns.
struct WorkerThread {
    lane: Lane,
    dialer: Dialer<(DueProbe, AnswerPolicy)>,
    recorder: Recorder,
    ended: Vec<EndedConnection>,
    /// When to look at the conntrack table again, and until when it excuses silence.
    conntrack: (Moment, Moment),
    log_limit: LogLimit<i32>,
}

impl Worker {
    pub(super) fn start(lane: Lane, recorder: Recorder, prober: Option<Waker>) -> io::Result<Self> {
        let (batches, inbox) = mpsc::channel();
        let (outbox, reports) = mpsc::channel();
        let waker = Waker::new()?;
        let mut worker = WorkerThread {
            lane,
            dialer: Dialer::new()?,
            recorder,
            ended: Vec::new(),
            conntrack: (Moment(0), Moment(0)),
            log_limit: LogLimit::default(),
        };
        let load = Arc::<Load>::default();
        let measured = load.clone();
        let woken = waker.clone();
        supervisor::spawn(lane.name(), Duty::Vital, move || {
            // The prober may be bound to one CPU. If this fails, they share it.
            let _ = threads::unbind();
            if lane == Lane::Http {
                // Handshakes can occupy all cores.
                threads::yield_to_probers();
            }
            let meter = LoadMeter::new(&measured, clock::monotonic());
            let report = |ended| {
                // The prober may have ended.
                let _ = outbox.send(ended);
                prober.iter().for_each(Waker::wake);
            };
            if let Err(error) = worker.run(&inbox, &woken, meter, |ended| report(Ok(ended))) {
                report(Err(error));
            }
        })?;
        Ok(Self { batches: Some(batches), reports, waker, load })
    }

    pub(super) fn load(&self) -> &Load {
        &self.load
    }

    pub(super) fn submit(&self, batch: Batch) {
        // `collect` notices that the thread has ended.
        if self.batches.as_ref().is_some_and(|batches| batches.send(batch).is_ok()) {
            self.waker.wake();
        }
    }

    /// Adds what the thread has reported.
    pub(super) fn collect(&self, ended: &mut Vec<EndedConnection>) -> io::Result<()> {
        loop {
            match self.reports.try_recv() {
                Ok(report) => ended.extend(report?),
                Err(TryRecvError::Empty) => return Ok(()),
                Err(TryRecvError::Disconnected) => {
                    return Err(io::Error::other("a thread for probes that connect has ended"));
                }
            }
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.batches = None;
        self.waker.wake();
    }
}

impl WorkerThread {
    fn run(
        &mut self,
        batches: &mpsc::Receiver<Batch>,
        waker: &Waker,
        mut meter: LoadMeter<'_>,
        report: impl Fn(Vec<EndedConnection>),
    ) -> io::Result<()> {
        loop {
            supervisor::progress();
            let is_busy = match batches.try_recv() {
                Ok(batch) => self.begin(&batch).map(|()| true)?,
                Err(TryRecvError::Empty) => false,
                Err(TryRecvError::Disconnected) => return Ok(()),
            };
            let has_answers = self.advance()?;
            let now = clock::monotonic();
            if self.next_report().is_some_and(|next| next <= now) {
                self.end(now);
            }
            if !self.ended.is_empty() {
                report(std::mem::take(&mut self.ended));
            }
            let until = self.next_report().unwrap_or(now + u64::from(u32::MAX));
            meter.update(now);
            if is_busy {
                continue;
            }
            if has_answers && self.lane == Lane::Tcp {
                self.dialer.nap(waker, until.min(now + NAP))?;
            } else {
                self.dialer.wait(waker, until.min(now + supervisor::MAX_WAIT))?;
            }
            meter.add_sleep(clock::monotonic().since(now));
        }
    }

    fn next_report(&self) -> Option<Moment> {
        Some(self.dialer.next_end()? + REPORT_DELAY)
    }

    fn begin(&mut self, batch: &Batch) -> io::Result<()> {
        let mut reads_often = self.lane != Lane::Tcp;
        for (number, due) in (1_usize..).zip(&batch.probes) {
            let class = &batch.fleet.classes[due.class.get()];
            let policy =
                AnswerPolicy { late_after_ns: nanos(class.late_after), group: class.group };
            let Some(to) = due.to else {
                let result = ConnectionResult::Failed(Failure::NoSuchName);
                self.dialer.add_known((*due, policy), class.timeout, result);
                self.recorder.count(due);
                continue;
            };
            let request = ConnectionRequest {
                to,
                name: batch.fleet.target(due.target).and_then(Target::host_name),
                query: class.query.as_ref().filter(|_| !due.lacks_name),
                egress: &class.egress,
                traffic_class: batch.traffic_class,
                timeout: class.timeout,
            };
            // A thread that cannot keep up skips probes, so that its backlog is bounded.
            let waited = clock::monotonic().since(due.at);
            let begun = if u128::from(waited) > class.timeout.as_nanos() {
                Err(io::Error::from_raw_os_error(libc::ETIME))
            } else {
                let state = self.recorder.observed.target_states.get(due.target);
                self.dialer.begin_with(priority(state), (*due, policy), &request)
            };
            match begun {
                Ok(()) => self.recorder.count(due),
                Err(error) => {
                    self.note_error(&error, to);
                    self.ended.push(due.ended(ConnectionResult::Unsent, None));
                }
            }
            for _ in 0..self.dialer.take_cut_short() {
                self.note_error(&io::Error::from_raw_os_error(libc::EMFILE), to);
                reads_often = true;
            }
            if reads_often && number.is_multiple_of(BURST) {
                self.advance()?;
            }
        }
        Ok(())
    }

    fn advance(&mut self) -> io::Result<bool> {
        let recorder = &self.recorder;
        self.dialer.advance(|(due, policy), finding| recorder.record(due, policy, finding))
    }

    /// Takes the connections whose timeout has ended.
    fn end(&mut self, now: Moment) {
        while let Some(((due, _), finding)) = self.dialer.pop_ended() {
            self.recorder.record_chains(&due, finding.chains);
            let mut result = finding.result;
            if due.lacks_name
                && matches!(result, ConnectionResult::Answered { .. } | ConnectionResult::Failed(_))
            {
                result = ConnectionResult::Failed(Failure::NoSuchName);
            }
            if result == ConnectionResult::Silent
                && let Some(to) = due.to
                && self.is_conntrack_full(now)
            {
                self.note_error(&io::Error::from_raw_os_error(libc::EPERM), to);
                result = ConnectionResult::Unsent;
            }
            self.ended.push(due.ended(result, finding.detail));
        }
    }

    /// Returns whether this machine may have dropped SYNs lately. Unlike `sendmsg`, `connect` does not report that.
    fn is_conntrack_full(&mut self, now: Moment) -> bool {
        let (next_look, excused_until) = &mut self.conntrack;
        if now >= *next_look {
            *next_look = now + CONNTRACK_INTERVAL;
            if Conntrack::read().is_some_and(Conntrack::is_full) {
                *excused_until = now + CONNTRACK_EXCUSE;
            }
        }
        now < *excused_until
    }

    fn note_error(&mut self, error: &io::Error, to: SocketAddr) {
        let errno = error.raw_os_error().unwrap_or(0);
        self.recorder.metrics.pings.send_error(errno);
        if let Some(times) = self.log_limit.count(errno, clock::monotonic()) {
            log_connect_error(errno, error, to, times);
        }
    }
}

/// Returns how much a target's verdict depends on a probe that waits for its whole timeout.
fn priority(pings: PingState) -> Priority {
    match pings.state {
        State::Dead => Priority::Low,
        _ if pings.is_blind() => Priority::Normal,
        _ if pings.missed > 0 => Priority::High,
        State::Up | State::Overloaded => Priority::Highest,
        _ => Priority::Normal,
    }
}

impl DueProbe {
    const fn ended(
        &self,
        result: ConnectionResult,
        detail: Option<FailureDetail>,
    ) -> EndedConnection {
        EndedConnection { target: self.target, seq: self.seq, at: self.at, result, detail }
    }
}

impl Recorder {
    /// Returns whether the number of a probe's target has not been reused meanwhile.
    fn is_current(&self, due: &DueProbe) -> bool {
        let row = &self.observed.table.rows()[due.target];
        row.is_open(due.seq) && (row.address().is_some() || due.to.is_none())
    }

    fn count(&self, due: &DueProbe) {
        if self.is_current(due) {
            self.observed.target_states.count_ping(due.target);
        }
    }

    fn record_chains(&self, due: &DueProbe, chains: [Option<CertificateChain>; 2]) {
        for (owner, chain) in ChainOwner::ALL.into_iter().zip(chains) {
            if let Some(chain) = chain.filter(|_| self.is_current(due)) {
                self.observed.connections.set_chain(due.target, owner, chain);
            }
        }
    }

    /// Records a result as soon as it is known, as the receivers of pongs do.
    fn record(&self, due: &DueProbe, policy: &AnswerPolicy, finding: ProbeOutcome) {
        if !self.is_current(due) {
            return;
        }
        self.record_chains(due, finding.chains);
        match finding.result {
            ConnectionResult::Answered { rtt, .. } if !due.lacks_name => {
                let is_late = rtt > policy.late_after_ns;
                self.observed.record_connection(due.target, due.seq, rtt, is_late);
                self.counters.count(if is_late { Fate::Late } else { Fate::Ok });
                self.counters.observe(policy.group, rtt);
            }
            ConnectionResult::Rejected(reason, _) => self.metrics.pings.rejected(reason),
            _ => {}
        }
    }
}
