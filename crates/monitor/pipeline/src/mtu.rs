//! Sends the large pings that find MTU black holes, on a thread of its own. [`MtuSearch`] decides on their sizes.
//!
//! All targets of a class begin their searches together, so that a rack's black hole becomes one incident.
//!
//! If a large ping fails eight times while small pings pass, the monitor searches for the largest
//! size that passes, with one ping per `timeout`. It then opens the incident. With the defaults,
//! the next check comes within a minute, and these steps take about 40 s more.
//!
//! The monitor sends at most 2,000 large pings a second, and does not check lossy hosts. Large IPv4
//! pings have the IP identification 0. Behind a filter that drops such packets, the check has no
//! result.

use std::{
    cmp::Reverse,
    collections::{BinaryHeap, HashMap, VecDeque},
    io,
    net::SocketAddr,
    sync::{Arc, mpsc},
    time::Duration,
};

use heartprobe_engine::LargePings;
use heartprobe_feature::worker::Worker;
use heartprobe_fleet::Fleet;
use heartprobe_live::snapshot::Live;
use heartprobe_os::{clock, log_limit::LogLimit, supervisor, threads};
use heartprobe_rows::path_quality::MtuStatus;
use heartprobe_time::Moment;
use heartprobe_verdicts::mtu::{MtuResult, MtuSearch};
use probe_common::{index::TargetIndex, maps::Settings};

/// The maximum number of pings per tick, which makes 2,000 a second.
const PINGS_PER_TICK: usize = 40;
const TICK: Duration = Duration::from_millis(20);
const IDLE: Duration = Duration::from_secs(1);

/// Starts the thread. It signs its pings with the keys in `settings`, until it receives new settings.
pub fn start(live: Arc<Live>, settings: Settings) -> io::Result<Worker<Settings>> {
    Worker::start("mtu", Duration::ZERO, move |inbox| {
        threads::lower_priority();
        Checks::new(live, settings).run(&inbox);
    })
}

/// A search whose ping is in flight.
struct Trial {
    search: MtuSearch,
    /// The target's address and configured MTU. The search is abandoned if either changes.
    subject: (SocketAddr, u16),
    is_answered: bool,
}

struct Checks {
    live: Arc<Live>,
    settings: Settings,
    pings: LargePings,
    /// When the targets of each class are checked next.
    rounds: Vec<Moment>,
    waiting: VecDeque<TargetIndex>,
    trials: HashMap<TargetIndex, Trial>,
    timeouts: BinaryHeap<Reverse<(Moment, TargetIndex)>>,
    log_limit: LogLimit<()>,
}

impl Checks {
    fn new(live: Arc<Live>, settings: Settings) -> Self {
        Self {
            live,
            settings,
            pings: LargePings::new(),
            rounds: Vec::new(),
            waiting: VecDeque::new(),
            trials: HashMap::new(),
            timeouts: BinaryHeap::new(),
            log_limit: LogLimit::default(),
        }
    }

    fn run(mut self, inbox: &mpsc::Receiver<Settings>) {
        loop {
            let is_idle = self.trials.is_empty() && self.waiting.is_empty();
            match supervisor::receive(inbox, if is_idle { IDLE } else { TICK }) {
                Ok(settings) => self.settings = settings,
                Err(mpsc::RecvTimeoutError::Disconnected) => return,
                Err(mpsc::RecvTimeoutError::Timeout) => {
                    self.tick(&self.live.fleet.load_full(), clock::monotonic());
                }
            }
        }
    }

    fn tick(&mut self, fleet: &Fleet, now: Moment) {
        for reply in self.pings.replies(&self.settings) {
            if let Some(trial) = self.trials.get_mut(&reply.target) {
                trial.is_answered |=
                    reply.size == trial.search.size() && reply.source == trial.subject.0.ip();
            }
        }
        if self.waiting.is_empty() {
            self.begin_rounds(fleet, now);
        }
        let mut left = PINGS_PER_TICK;
        while left > 0 {
            let is_due = self.timeouts.peek().is_some_and(|Reverse((end, _))| *end <= now);
            let next = if is_due && let Some(Reverse((_, target))) = self.timeouts.pop() {
                self.advance(fleet, target).map(|trial| (target, trial))
            } else if let Some(target) = self.waiting.pop_front() {
                self.begin(fleet, target).map(|trial| (target, trial))
            } else {
                break;
            };
            if let Some((target, trial)) = next {
                self.send(fleet, target, trial, now);
                left -= 1;
            }
        }
    }

    /// Queues the targets of the classes that are due.
    fn begin_rounds(&mut self, fleet: &Fleet, now: Moment) {
        self.rounds.resize(fleet.classes.len(), Moment(0));
        let classes = fleet.classes.iter().zip(&mut self.rounds);
        let due = classes.map(|(class, next)| {
            let period = (class.interval * class.mtu_every).as_nanos() as u64;
            let is_due = class.mtu.is_some() && (*next <= now || *next > now + period);
            if is_due {
                // The same for all classes with this period: each rack may have its own.
                *next = Moment((now.0 + 1).next_multiple_of(period));
            }
            is_due
        });
        let due: Vec<_> = due.collect();
        if due.contains(&true) {
            let targets = fleet.iter().filter(|(_, target)| due[target.class.get()]);
            self.waiting.extend(targets.map(|(index, _)| index));
        }
    }

    /// Returns a target's address and configured MTU, unless it is down or lossy, which would falsify the check.
    fn subject(&self, fleet: &Fleet, index: TargetIndex) -> Option<(SocketAddr, u16)> {
        let target = fleet.target(index)?;
        let states = &self.live.observed.target_states;
        let class = fleet.class_of(target);
        let answers =
            class.pinged && states.get(index).state.is_up() && !states.loss(index).is_lossy();
        Some((target.address.filter(|_| answers)?.into(), class.mtu?))
    }

    fn begin(&self, fleet: &Fleet, target: TargetIndex) -> Option<Trial> {
        let subject = self.subject(fleet, target).filter(|_| !self.trials.contains_key(&target))?;
        let known = self.live.observed.quality.mtu(target).limit();
        Some(Trial { search: MtuSearch::new(subject.1, known), subject, is_answered: false })
    }

    /// Judges the ping of a target at its timeout. Returns its search if that goes on.
    fn advance(&mut self, fleet: &Fleet, target: TargetIndex) -> Option<Trial> {
        let mut trial = self.trials.remove(&target)?;
        if self.subject(fleet, target) != Some(trial.subject) {
            return None;
        }
        let quality = &self.live.observed.quality;
        let result = trial.search.advance(std::mem::take(&mut trial.is_answered));
        match result {
            Some(MtuResult::Limited(size)) => quality.set_mtu(target, MtuStatus::Limited(size)),
            Some(MtuResult::Passes | MtuResult::Unknown) => {
                quality.set_mtu(target, MtuStatus::Fine);
            }
            None if trial.search.suspects() && quality.mtu(target) == MtuStatus::Fine => {
                quality.set_mtu(target, MtuStatus::Suspect);
            }
            None => {}
        }
        result.is_none().then_some(trial)
    }

    fn send(&mut self, fleet: &Fleet, target: TargetIndex, trial: Trial, now: Moment) {
        let Some(class) = fleet.target(target).map(|target| fleet.class_of(target)) else {
            return;
        };
        let (to, _) = trial.subject;
        let size = trial.search.size();
        let probe = class.probe.datagram().unwrap_or_default();
        match self.pings.send(target, probe, (to, &class.egress), size, &self.settings) {
            Ok(()) => {
                self.timeouts.push(Reverse((now + class.timeout.as_nanos() as u64, target)));
                self.trials.insert(target, trial);
            }
            Err(error) if self.log_limit.count((), now).is_some() => {
                tracing::warn!(address = %to.ip(), size,
                    "cannot send a ping of {size} bytes to {}: {error}; its MTU is not checked. mtu must not exceed that of the monitor's own interface",
                    to.ip()
                );
            }
            Err(_) => {}
        }
    }
}
