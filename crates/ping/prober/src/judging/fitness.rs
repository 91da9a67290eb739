//! Decides whether the monitor itself can judge.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use heartprobe_metrics::Unfit;
use heartprobe_os::log_limit::LogLimit;
use heartprobe_rows::outages::{Excuse, ExcuseCounts, HostPath, Interface, LocalOutages, Port};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use probe_common::index::{InterfaceIndex, TargetIndex};

use crate::context::Context;

/// How long the monitor stays unfit after a socket or an interface lost messages: long enough for a scrape to see it.
const LOSSY: Duration = Duration::from_secs(15);

/// While a link is down, up to this many targets are sampled at this interval, to see how many the link hides.
const MAX_SAMPLED: usize = 1_000;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);

/// What prevents the monitor from judging.
#[derive(Debug, Default)]
pub(crate) struct Fitness {
    /// Until when lost messages make it unfit.
    lossy_until: Moment,
    /// Interfaces that are down and would receive pongs or beats, whether or not pings leave by them.
    needed: Vec<InterfaceIndex>,
    /// Whether most targets were hidden at the last sample.
    is_mostly_blind: bool,
    next_sample: Moment,
    /// When a link of the targets' routes last worked, and when the newest answered ping left.
    linked: Moment,
    answered: Moment,
    /// The excused pings that the daemon has not been given yet.
    excused: ExcuseCounts,
    log_limit: LogLimit<Lost>,
}

#[derive(Debug, PartialEq)]
enum Lost {
    Beats,
    Pongs,
    Junk,
}

impl Fitness {
    /// Notes that pongs or beats may have been lost until `now`.
    pub(crate) fn lose(&mut self, now: Moment) {
        self.lossy_until = now + LOSSY;
    }

    /// Notes the answer to a ping that was `sent` then.
    pub(crate) fn answer(&mut self, sent: Moment) {
        self.answered = self.answered.max(sent);
    }

    /// Notes that pongs or beats cannot arrive because this interface is down.
    pub(crate) fn need(&mut self, outages: &mut LocalOutages, interface: InterfaceIndex) {
        if !self.needed.contains(&interface) {
            outages.keep(interface);
            self.needed.push(interface);
        }
    }

    /// Notes that a socket has lost messages until `now`, because its buffer was full.
    pub(crate) fn overflow(&mut self, context: &Context, port: Port, now: Moment) {
        let interface = |index| context.outages.interface(index, &HostPath::default());
        let mut links = context.links.iter().map(|link| interface(link.index));
        let lost = if context.ports.is_for_beats(port.number) {
            Lost::Beats
        } else if links.any(|link| link.is_none_or(|link| !link.has_xdp)) {
            Lost::Pongs
        } else {
            Lost::Junk
        };
        if lost != Lost::Junk {
            self.lose(now);
        }
        let what = match lost {
            Lost::Beats => {
                "beats may have been lost, and services whose beats may have been among them are unknown, not dead. Check who \
                     sends to this port, and raise net.core.rmem_max"
            }
            Lost::Pongs => {
                "pongs may have been lost, and pings from this port count as unsent, not as missed. Check who sends to it, and \
                     raise net.core.rmem_max or let eBPF receive the pongs"
            }
            Lost::Junk => "no pong was lost, since XDP receives them. Check who sends to this port",
        };
        if self.log_limit.count(lost, now).is_some() {
            let number = port.number;
            tracing::warn!(
                port = number,
                "UDP port {number} receives more messages than the monitor can read: {what}"
            );
        }
    }

    /// Notes the failed link on a host's path, if there is one.
    pub(crate) fn need_links(&mut self, outages: &mut LocalOutages, path: &HostPath) {
        if let Err(&Interface { index, .. }) = outages.works_since(path.interfaces(), path) {
            self.need(outages, index);
        }
    }

    /// Counts a scheduled ping that left by this interface, and was excused.
    pub(crate) fn count_excuse(&mut self, interface: InterfaceIndex, excuse: Excuse) {
        *self.excused.entry((interface, excuse)).or_default() += 1;
    }

    /// Updates the monitor's fitness at `now`.
    pub(crate) fn check(&mut self, context: &Context, is_behind: bool, now: Moment) {
        // A monitor that sends no pings needs no link for them.
        let has_known_link =
            context.links.iter().any(|link| link.works) || context.schedule.next_due().is_none();
        if has_known_link {
            self.linked = now;
        } else {
            // All targets of this prober may be dead.
            let shared = &context.observed.last_answered;
            let own = self.answered;
            self.answer(Moment(shared.fetch_max(own.0, Relaxed)));
        }
        // Replies prove a link that the routes do not name, as with nexthop objects or policy
        // routing. Its failure shows in pings that cannot be sent.
        let has_link = has_known_link || self.answered > self.linked;
        let all_work = has_known_link && context.links.iter().all(|link| link.works);
        let needed = &mut self.needed;
        let outages = &context.outages;
        needed.retain(|&index| {
            let interface = outages.interface(index, &HostPath::default());
            interface.is_some_and(|interface| !interface.works || interface.is_lossy)
        });
        context.observed.excused.add(std::mem::take(&mut self.excused));
        // A side link hides only the hosts behind it, and the old uplink after a failover hides none.
        if all_work && needed.is_empty() {
            self.is_mostly_blind = false;
        } else if now >= self.next_sample {
            self.next_sample = now + SAMPLE_INTERVAL;
            self.is_mostly_blind = are_most_targets_hidden(context);
        }
        let prober = context.share.prober;
        let metrics = &context.metrics.fitness;
        metrics.set(prober, |reason| match reason {
            Unfit::LinkDown => !has_link || self.is_mostly_blind,
            Unfit::ReceiveOverflow => now < self.lossy_until,
            Unfit::BehindSchedule => is_behind,
            Unfit::Stalled => false,
        });
    }
}

/// Returns whether the monitor can receive nothing from a target; `None` for an unused index.
fn is_hidden(context: &Context, index: usize) -> Option<bool> {
    let index = TargetIndex(index as u32);
    let states = &context.observed.target_states;
    Some(if context.fleet.class_of(context.fleet.target(index)?).pinged {
        states.get(index).is_blind()
    } else {
        states.opinion(index).state == State::Unknown
    })
}

fn are_most_targets_hidden(context: &Context) -> bool {
    let count = context.fleet.targets.len();
    let sample = (0..count).step_by(count / MAX_SAMPLED + 1);
    let mut sampled = 0;
    let mut hidden = 0;
    for is_hidden in sample.filter_map(|index| is_hidden(context, index)) {
        sampled += 1;
        hidden += u32::from(is_hidden);
    }
    2 * hidden > sampled
}
