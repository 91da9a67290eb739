//! Judges services by their beats: each when its session could have changed, by one look at its row.
//!
//! A sender that asks for no acks cannot know that a heartbeat was lost, so the monitor extends its
//! session instead. The session lasts two `beat_interval`s longer for each lost ping among the
//! host's last 60, and at most ten `beat_interval`s longer. On a lossy path, the death of such a
//! service is therefore found later, by up to 50 s with the defaults. The monitor does not extend
//! sessions of an hour or more, sessions of dead hosts, or any session with `retries: off`.
//!
//! When a session ends, its row is closed, so that the next beat arrives at the sockets and is
//! noticed at once.

use std::{hint::black_box, time::Duration};

use heartprobe_rows::outages::Port;
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::{
    cause::Cause,
    session::{CarriedSilence, Silence, SilenceLimits, judge_polling},
    verdict::{Outcome, State},
};
use probe_common::{
    index::{InterfaceIndex, ServiceIndex, TargetIndex},
    row::{Row, session::NewestBeat},
};

use super::{
    Heartbeats, ServiceSession,
    links::has_link,
    sweep::{Expectation, RegularBeats},
};
use crate::{
    context::{Context, prefetch},
    follow_ups::Parents,
    report::Report,
};

/// How often a dead service is compared with its namesakes.
const NAMESAKE_RECHECK: Duration = Duration::from_secs(2);

/// How long a doubt is reported. It must outlast the time between two checks of a service.
const DOUBT_REPORTED: Duration = Duration::from_secs(15);

/// What is left to do after a service was judged.
pub(crate) struct Judgement {
    /// The service's host, whose opinion may have changed.
    pub(crate) host: TargetIndex,
    pub(crate) report: Option<Report>,
    /// Whether the service would be dead, had the links been checked.
    pub(crate) awaits_link_check: bool,
    /// The interface of its beats, if that cannot receive.
    pub(crate) failed_interface: Option<InterfaceIndex>,
}

impl Heartbeats {
    /// Loads what [`Self::judge`] reads into the CPU's cache. The misses of many services then
    /// overlap, whereas those of one judgement follow each other.
    pub(crate) fn prefetch(&self, context: &Context, services: &[ServiceIndex]) {
        let table = &context.observed.table;
        let sessions = &context.observed.sessions;
        for &service in services {
            let index = sessions.row_index(service);
            black_box((table.rows()[index].class(), table.clocks()[index].get()));
            black_box((table.hosts()[index].ack_permit(), sessions.state(service)));
            black_box(self.sweep.is_regular(service));
            self.get(service).inspect(|known| known.prefetch());
        }
        let hosts = || services.iter().filter_map(|&service| self.host_of(service));
        prefetch(&context.observed, hosts());
        for host in hosts() {
            black_box((
                table.hosts()[host].is_replaced(),
                self.hosts.get(host).map(|times| times.answered),
            ));
        }
        for host in hosts() {
            black_box(self.hosts.services(host).first().copied());
        }
    }

    /// Judges one service. `is_checked`: the links were read after its session had run out.
    pub(crate) fn judge(
        &mut self,
        context: &Context,
        parents: Parents<'_>,
        service: ServiceIndex,
        now: Moment,
        is_checked: bool,
    ) -> Option<Judgement> {
        let observed = &*context.observed;
        let row = observed.sessions.row(observed.table.rows(), service);
        let before = observed.sessions.state(service);
        let newest = row.newest_beat();
        self.get_mut(service)?.extend_hiding(before, now);
        let links = self.link_status(context, service, newest, now)?;
        let known = self.get(service)?;
        let target = known.target;
        let is_new = known.is_unchecked(newest);
        let mut limits = known.limits(newest, before);
        limits.timeout += allowance_for_loss(context, known, limits);
        let has_failed = known.has_failed(newest);
        let lacks_address = known.lacks_address();
        let is_in_doubt = self.is_in_doubt(service, now, observed.table.rows(), &observed.sessions);
        // No beat of its own wakes a dead service whose sender returns at another address.
        let recheck = known.claim().map(|_| nanos(NAMESAKE_RECHECK));
        let is_planned = known.details.restart.until(newest.seq) > now;
        let (mut silence, carried) =
            silence(context, (service, known), links.ok(), newest, limits, now);
        silence.restarts = known.details.restart.is_announced_by(newest.seq);
        let answered = self.hosts.get(target).map_or(Moment(0), |host| host.answered);
        let timeout = parents.fatal_silence(target, answered, silence, limits, now);
        let awaits_first_beat = before == State::Pending && silence.counted < limits.timeout;
        let is_hidden = timeout.is_none() || lacks_address || is_in_doubt && !awaits_first_beat;
        observed.sessions.set_silence(service, carried.filter(|_| !is_hidden), now);
        let (mut after, again) = if has_failed {
            (State::Dead, None)
        } else {
            let outage = silence.outage || is_hidden;
            let timeout = timeout.unwrap_or(limits.timeout);
            judge_polling(
                if is_in_doubt && is_hidden { State::Unknown } else { before },
                Silence { outage, ..silence },
                SilenceLimits { timeout, ..limits },
                self.recheck(),
            )
        };
        if is_in_doubt && after == State::Unknown {
            observed.sessions.set_ambiguous(service, now + DOUBT_REPORTED);
        }
        if after == State::Dead && self.has_stopped_namesake(service, &observed.sessions) {
            observed.sessions.set_died_with_namesake(service);
        }
        let is_silent = after == State::Dead && before != State::Dead && !has_failed;
        if is_silent && !is_checked {
            after = before;
        }
        self.watch(service, row, before, limits, &observed.sessions, now);
        self.restrict_kernel(context, service);
        if is_new {
            set_health(context, target, row.health(), row.boot());
        }
        let is_hidden = is_hidden || silence.outage;
        let is_healthy = after == State::Up && carried.is_none() && !is_hidden;
        let regular = self.regular_beats(context, service, row, newest, now);
        let next = Expectation::after(after, newest, regular.filter(|_| is_healthy));
        self.plan_check(service, next, again.or(recheck).map(|delay| now + delay));
        if after == State::Dead {
            row.close_session();
        }
        // Misses count as loss if the host still replies without its agent, as by ICMP.
        if is_planned && after == State::Critical && answered < Moment(newest.at) + limits.timeout {
            self.note_restart(target, &context.service_name(service));
        }
        let known = self.get_mut(service)?;
        let is_from_peer = std::mem::take(&mut known.is_from_peer);
        known.forget_restart(before == State::Critical && after == State::Up, now);
        known.publish(service, &observed.sessions);
        known.is_hidden = is_hidden;
        known.is_newly_placed = false;
        if is_hidden {
            known.hidden = now;
        }
        let report = (after != before || is_from_peer).then(|| {
            observed.sessions.set_state(service, after);
            let cause = match after {
                State::Critical if is_planned => Cause::RestartAnnounced,
                State::Dead if has_failed => Cause::FailureReported(context.service_name(service)),
                _ => cause_by_beats(context, parents, target, after),
            };
            Report::Opinion { target, service: Some(service), state: after, cause, at: now }
        });
        Some(Judgement {
            host: target,
            report,
            awaits_link_check: is_silent && !is_checked,
            failed_interface: links.err().filter(|interface| interface.is_known()),
        })
    }

    /// Returns what the sweep needs to watch a service; `None` if more than its row can change it.
    fn regular_beats(
        &self,
        context: &Context,
        service: ServiceIndex,
        row: &Row,
        newest: NewestBeat,
        now: Moment,
    ) -> Option<RegularBeats> {
        let known = self.get(service)?;
        let limits = known.policy_limits(newest.session);
        RegularBeats::new(known.target, row, newest, limits, now).filter(|_| {
            known.claim().is_none()
                && has_link(context, service, known)
                && known.rare.duplicate.is_none()
                && known.details.restart.until(newest.seq) == Moment(0)
                && known.missing(row, 0) == known.lost(row)
        })
    }
}

/// Returns how much longer a session lasts because the path from its host loses packets, ns. A sender that asks for acks needs
/// none: it repeats a lost heartbeat.
fn allowance_for_loss(context: &Context, known: &ServiceSession, limits: SilenceLimits) -> u64 {
    let states = &context.observed.target_states;
    let class = context.class(context.row(known.target));
    if known.wants_acks
        || limits.is_long_session()
        || !class.retries
        || !class.pinged
        || states.get(known.target).state == State::Dead
    {
        return 0;
    }
    let interval = Duration::from_nanos(limits.interval);
    states.loss(known.target).session_extension(interval).as_nanos() as u64
}

/// Returns why a service of this target is in a state, if its beats alone decided.
fn cause_by_beats(
    context: &Context,
    parents: Parents<'_>,
    target: TargetIndex,
    state: State,
) -> Cause {
    match state {
        State::Up => Cause::Beats,
        State::Critical => Cause::BeatsOverdue,
        State::Dead => Cause::SessionEnded,
        State::Unknown => {
            let parent = parents.dead_parent(context.row(target).class());
            parent.map_or(Cause::BeatsUnheard, Cause::Behind)
        }
        State::Pending | State::Overloaded | State::Zombie => Cause::NoResult,
    }
}

/// Returns how long a service has been silent at `now`, whose last beat is `newest`, and for how much of that time
/// the monitor could have received a beat. Also returns what the next run has to carry.
fn silence(
    context: &Context,
    (service, known): (ServiceIndex, &ServiceSession),
    links_work_since: Option<Moment>,
    newest: NewestBeat,
    limits: SilenceLimits,
    now: Moment,
) -> (Silence, Option<CarriedSilence>) {
    let last_beat = Moment(newest.at);
    let host = context.row(known.target);
    // eBPF receives later beats, but may leave any that asks for an ack to the socket. During a key
    // rotation, the socket also gets the first beat with the new key.
    let is_rotating = context.observed.sessions.uses_previous_key(service);
    let needs_socket = known.wants_acks
        || is_rotating
        || known.arrival().is_none_or(|arrival| arrival.at >= last_beat);
    let is_ipv6 = match known.arrival() {
        Some(arrival) => arrival.source.is_ipv6(),
        None => host.address().is_some_and(|(ip, _)| ip.v4().is_none()),
    };
    let beats = context.ports.beats.filter(|_| needs_socket);
    let port = beats.map(|beats| Port { is_ipv6, number: beats.get() });
    let uninterrupted = context.outages.uninterrupted_since(port);
    let receives_since = links_work_since.map(|since| since.max(uninterrupted));
    let last = last_beat.max(known.begun());
    let stopped = context.observed.long_stop.get().copied().unwrap_or_default();
    // The limits already contain what earlier terms allowed.
    let first_counted = last.max(known.stricter_since);
    let counts_after = |outage: Option<Moment>| {
        let outage = outage.unwrap_or_default().max(known.hidden);
        let hidden = if last_beat == Moment(0) {
            outage
        } else {
            limits.hidden_until(last, outage, context.outages.last_long().max(stopped))
        };
        hidden.max(first_counted)
    };
    let mut counts_from = counts_after(receives_since);
    // Unlike other outages, pauses and overflows do not start the timeout again.
    let link_works_from = counts_after(links_work_since);
    if link_works_from < counts_from {
        let rhythm = known.rhythm(newest);
        let counted = context.interruptions.silence(rhythm, port, link_works_from, now);
        if counted > 0 {
            counts_from = counts_from.min(now.saturating_sub(counted));
        }
    }
    let hidden = counts_from.since(first_counted);
    // A beat may have waited in a socket while its service was configured.
    let age = (last_beat != Moment(0)).then(|| now.since(last));
    let (carried, after) = known.rare.carried;
    let carried = if after == last_beat { carried } else { CarriedSilence::default() };
    // A beat from before this machine was started has the time 1.
    let (counted, carried) =
        carried.add_to(now.since(last + hidden), age.filter(|_| last_beat > Moment(1)), limits);
    let silence = Silence {
        beat: age.map(|age| age.max(counted)),
        counted,
        outage: receives_since.is_none(),
        restarts: false,
    };
    (silence, carried)
}

/// Stores the health from a beat in the field that pongs would fill, if the host is not pinged.
fn set_health(context: &Context, target: TargetIndex, health: u32, boot: u32) {
    let row = context.row(target);
    let class = context.class(row);
    if class.pinged {
        return;
    }
    row.set_health(health, boot);
    let target_states = &context.observed.target_states;
    target_states.see_boot(target, boot);
    let outcome = if class.policy.overload.shows(health) { Outcome::Loaded } else { Outcome::Good };
    let ping_state = target_states.get(target).after(outcome, class.policy);
    target_states.set(target, ping_state, target_states.opinion(target));
}
