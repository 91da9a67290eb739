//! Witnesses: other hosts that are asked to ping a target that this monitor misses. [`heartprobe_verdicts::witness`] decides what
//! their reports prove.
//!
//! The monitor prefers other groups and gateways, and skips a witness for ten minutes if it fails
//! to report.
//!
//! For a dead target, one witness is asked after every eighth ping. At most 4,000 targets a second
//! get witnesses.

use std::{
    collections::{HashSet, VecDeque},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use foldhash::HashMap;
use heartprobe_rows::{
    engine::WitnessReport, in_flight::PingInFlight, target_bitmap::TargetBitmap,
};
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, verdict::State, witness::WitnessReports};
use probe_common::{
    address::Address,
    index::TargetIndex,
    limit::Limit,
    siphash::{Key, siphash24},
    witness::WitnessRequest,
};

use crate::{context::Context, report::Report};

/// How many candidates are considered per round. In a large fleet, choosing must not take longer than a ping.
const CANDIDATES: usize = 32;

/// The stride between candidates: a prime above any target number, so that no candidate comes up twice.
const STEP: usize = (1 << 31) - 1;

/// Maximum number of targets per second that one prober asks witnesses about.
const RATE: u64 = 4_000;

/// Witnesses are asked about a dead target once in this many missed pings. Its own pongs usually show its recovery.
const DEAD: u32 = 8;

/// How often reports are polled while some are outstanding.
const REPORT_INTERVAL: Duration = Duration::from_millis(20);

/// How long to wait for a report: a little more than twice the longest ping timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// How long to skip a host that answers pings but sent no report.
const PAUSE_AFTER_SILENCE: Duration = Duration::from_mins(10);

/// The capacity that is kept allocated after an outage, in targets.
const KEPT: usize = 64;

/// The silent targets, and the requests about them. It is empty while all targets answer.
#[derive(Debug, Default)]
pub(crate) struct Witnesses {
    missed: HashMap<TargetIndex, WitnessReports>,
    /// At least the targets in `missed`, which spares all other pongs the lookup.
    may_be_missed: TargetBitmap,
    /// Targets that others are to be asked about.
    due: Vec<TargetIndex>,
    /// The number of the first of the requests.
    first: u32,
    /// The requests in order, starting at the oldest one without a report.
    requests: VecDeque<OpenRequest>,
    /// Hosts that did not report, and until when they are skipped.
    resting: HashMap<TargetIndex, Moment>,
    limit: Limit<RATE>,
}

#[derive(Debug)]
struct OpenRequest {
    target: TargetIndex,
    round: u32,
    witness: TargetIndex,
    to: SocketAddr,
    at: Moment,
    is_open: bool,
}

impl Witnesses {
    /// Queues a target, so that witnesses are asked about it in the next turn.
    pub(crate) fn ask_about(&mut self, target: TargetIndex) {
        self.due.push(target);
    }

    fn reports_on(&mut self, target: TargetIndex) -> &mut WitnessReports {
        self.may_be_missed.insert(target);
        self.missed.entry(target).or_default()
    }

    /// Notes at `now` that a target answered ping `seq`.
    pub(crate) fn answer(&mut self, target: TargetIndex, seq: u32, now: Moment) {
        if self.may_be_missed.contains(target)
            && self.missed.get_mut(&target).is_none_or(|known| known.answer(seq, now))
        {
            self.may_be_missed.remove(target);
            self.missed.remove(&target);
            if self.missed.is_empty() {
                self.missed.shrink_to(KEPT);
            }
        }
    }

    /// Forgets a target, because its number was reused or its policy has changed.
    pub(crate) fn forget(&mut self, target: TargetIndex) {
        self.missed.remove(&target);
    }

    /// Returns whether a witness reached the target fewer than `dead_after` missed pings ago.
    pub(crate) fn prove_life(&self, target: TargetIndex, dead_after: u32) -> bool {
        let testimony = self.missed.get(&target);
        testimony.is_some_and(|testimony| testimony.proves_life(dead_after))
    }

    /// Returns the hosts that reached a target last, if any did.
    pub(crate) fn names(&self, target: TargetIndex) -> Option<Arc<[Arc<str>]>> {
        let names = self.missed.get(&target)?.names();
        (!names.is_empty()).then(|| names.into())
    }

    /// Returns when to poll for reports next, if any are outstanding at `now`.
    pub(crate) fn next_turn(&self, now: Moment) -> Option<Moment> {
        if self.due.is_empty() {
            (!self.requests.is_empty()).then_some(now + REPORT_INTERVAL)
        } else {
            Some(now)
        }
    }

    /// Notes a missed ping: witnesses are asked, and what the mesh has seen counts like their reports.
    pub(crate) fn miss(&mut self, context: &Context, flight: PingInFlight) -> Option<Report> {
        let target = flight.target;
        if context.observed.table.hosts()[target].is_replaced() {
            // Witnesses and the mesh ping an address, so they reach the other host.
            self.forget(target);
            return None;
        }
        let class = context.class(context.row(target));
        let sightings = context.observed.sightings.load();
        // A queued target costs the prober another turn at once.
        let before = context.observed.target_states.get(target);
        let is_due = before.state != State::Dead || before.missed % DEAD == DEAD - 1;
        if class.witnesses > 0 && is_due {
            self.ask_about(target);
        }
        if let Some(testimony) = self.missed.get_mut(&target) {
            testimony.miss(flight.seq);
        }
        let sightings = sightings.as_ref()?;
        let testimony = self.reports_on(target);
        let listed = context.fleet.target(target).filter(|_| !sightings.is_empty());
        let was_reached = !testimony.names().is_empty();
        testimony.hear_mesh(
            flight.seq,
            flight.at,
            listed.and_then(|listed| sightings.get(&context.fleet.key_of(listed))),
        );
        if was_reached {
            return None;
        }
        self.announce_reach(context, target, flight.at + class.timeout)
    }

    /// Gives a `critical` target the cause that others reach it, if they do.
    fn announce_reach(&self, context: &Context, target: TargetIndex, at: Moment) -> Option<Report> {
        let cause = Cause::ReachedFrom(self.names(target)?);
        let state = context.observed.target_states.opinion(target).state;
        (state == State::Critical).then_some(Report::Alive { target, cause, at })
    }

    /// Returns the requests about the queued targets, each with the address of its witness.
    pub(crate) fn due_requests(
        &mut self,
        context: &Context,
        are_retries_scarce: bool,
        now: Moment,
    ) -> Vec<(SocketAddr, WitnessRequest)> {
        let mut requests = Vec::new();
        for target in std::mem::take(&mut self.due) {
            self.ask(context, target, are_retries_scarce, now, &mut requests);
        }
        requests
    }

    /// Begins a round of requests about a target, unless one is under way.
    fn ask(
        &mut self,
        context: &Context,
        target: TargetIndex,
        are_retries_scarce: bool,
        now: Moment,
        requests: &mut Vec<(SocketAddr, WitnessRequest)>,
    ) {
        let observed = &*context.observed;
        let row = &observed.table.rows()[target];
        let class = context.class(row);
        let testimony = self.missed.get(&target);
        if testimony.is_some_and(|testimony| !testimony.may_ask(now))
            || observed.table.hosts()[target].is_replaced()
        {
            return;
        }
        let ping_state = observed.target_states.get(target);
        // These requests cross the same policers as retries, so they too wait until they matter.
        if are_retries_scarce
            && class.confirm_interval.is_none()
            && ping_state.missed + 1 < class.policy.dead_after
        {
            return;
        }
        let most = match ping_state.state {
            State::Dead if !ping_state.missed.is_multiple_of(DEAD) => return,
            State::Dead => 1,
            _ => class.witnesses.into(),
        };
        if !self.limit.allows(now.0) {
            return context.metrics.count_witness("unsent");
        }
        let timeout = class.timeout;

        let round = self.first.wrapping_add(self.requests.len() as u32);
        let mut asked = 0;
        for witness in self.choose(context, target, round, most, now) {
            let Some((to, request)) =
                self.request(context, target, witness, timeout.as_millis() as u32, now)
            else {
                continue;
            };
            self.requests.push_back(OpenRequest {
                target,
                round,
                witness,
                to,
                at: now,
                is_open: true,
            });
            requests.push((to, request));
            asked += 1;
        }
        if asked > 0 {
            let end = now + 2 * timeout.as_nanos() as u64;
            let testimony = self.reports_on(target);
            testimony.ask(round, row.sent(), asked, end);
        }
    }

    /// Makes the next request, and returns it with the address of the witness.
    fn request(
        &self,
        context: &Context,
        target: TargetIndex,
        witness: TargetIndex,
        timeout: u32,
        now: Moment,
    ) -> Option<(SocketAddr, WitnessRequest)> {
        let table = &context.observed.table;
        let (address, port) = table.rows()[target].address()?;
        let row = &table.rows()[witness];
        let (ip, witness_port) = row.address()?;
        let request = WitnessRequest {
            number: self.first.wrapping_add(self.requests.len() as u32),
            time: now.0.wrapping_add(table.clocks()[witness].get()?.there),
            boot: row.boot(),
            address,
            port: port.try_into().ok()?,
            timeout: timeout.max(1),
        };
        Some((SocketAddr::new(ip.ip(), witness_port), request))
    }

    /// Chooses up to `count` witnesses for a target. The choice changes with each round, and prefers hosts in another group or behind
    /// another next hop.
    fn choose(
        &self,
        context: &Context,
        target: TargetIndex,
        round: u32,
        count: usize,
        now: Moment,
    ) -> Vec<TargetIndex> {
        let rows = context.observed.table.rows();
        let Some((address, _)) = rows[target].address() else {
            return Vec::new();
        };
        let place = |index: TargetIndex| {
            let row = &rows[index];
            let class = context.fleet.classes.get(row.class().get());
            (class.map(|class| class.group), row.hop())
        };
        let own = place(target);
        let all = context.fleet.targets.len();
        let seed = siphash24(&Key::default(), [target.0.into(), round.into(), 0, 0, 0, 0, 0]);
        let begin = seed as usize % all;
        let candidates =
            (0..all.min(CANDIDATES)).map(|step| TargetIndex(((begin + step * STEP) % all) as u32));
        // The CPU loads these rows side by side. All further checks stop at the last witness.
        let mut candidates: Vec<_> = candidates.map(|index| (place(index) == own, index)).collect();
        candidates.sort_by_key(|&(is_near, _)| is_near);
        // A host can be in several groups, and is still only one witness.
        let mut chosen = HashSet::new();
        let witnesses = candidates.into_iter().map(|(_, index)| index).filter(|&index| {
            self.can_witness(context, index, address, now)
                && rows[index].address().is_some_and(|(at, _)| chosen.insert(at.ip()))
        });
        witnesses.take(count).collect()
    }

    /// Returns whether a host can be a witness for this address: it answers pings, reports its boot and its clock, and is not the
    /// target itself.
    fn can_witness(
        &self,
        context: &Context,
        index: TargetIndex,
        address: Address,
        now: Moment,
    ) -> bool {
        let observed = &context.observed;
        let fleet = &context.fleet;
        let row = &observed.table.rows()[index];
        let is_other = |(other, _): (Address, u16)| {
            let [own, other] = [address, other].map(Address::ip);
            own != other
                && own.is_ipv4() == other.is_ipv4()
                && own.is_loopback() == other.is_loopback()
        };
        let is_pinged = || {
            let target = fleet.target(index);
            target.is_some_and(|target| fleet.class_of(target).pinged)
        };
        let has_clock = || observed.table.clocks()[index].get().is_some();
        let rests = || self.resting.get(&index).is_some_and(|&until| now < until);
        // The row comes first, because each further array is another cache miss.
        row.boot() != 0
            && row.address().is_some_and(is_other)
            && is_pinged()
            && observed.target_states.get(index).is_well()
            && has_clock()
            && !rests()
    }

    /// Records the report of a witness. Returns its target, if that is known to be alive.
    pub(crate) fn take_report(
        &mut self,
        context: &Context,
        report: WitnessReport,
        reports: &mut Vec<Report>,
        now: Moment,
    ) -> Option<TargetIndex> {
        let at = report.number.wrapping_sub(self.first) as usize;
        let request = self.requests.get_mut(at);
        let request = request.filter(|known| known.is_open && known.to == report.witness)?;
        request.is_open = false;
        context.metrics.count_witness(report.result.name());
        let target = request.target;
        let witness = request.witness;
        // A target that has answered since needs no witness.
        let testimony = self.missed.get_mut(&target)?;
        let fleet = &context.fleet;
        let was_reached = !testimony.names().is_empty();
        testimony.report(request.round, report.result, || {
            let witness = fleet.target(witness);
            witness.map_or_else(Arc::default, |witness| witness.label().to_string().into())
        });
        if !was_reached {
            reports.extend(self.announce_reach(context, target, now));
        }
        let dead_after = context.class(context.row(target)).policy.dead_after;
        self.prove_life(target, dead_after).then_some(target)
    }

    /// Gives up requests without a report. A host that answers pings but no requests has an older reflector.
    pub(crate) fn give_up(&mut self, context: &Context, now: Moment) {
        let is_over =
            |request: &mut OpenRequest| !request.is_open || request.at + REQUEST_TIMEOUT <= now;
        while let Some(request) = self.requests.pop_front_if(is_over) {
            self.first = self.first.wrapping_add(1);
            if request.is_open {
                context.metrics.count_witness("unanswered");
                if context.observed.target_states.get(request.witness).is_well() {
                    self.resting.insert(request.witness, now + PAUSE_AFTER_SILENCE);
                }
            }
        }
        if self.requests.is_empty() {
            self.requests.shrink_to(KEPT);
        }
    }
}
