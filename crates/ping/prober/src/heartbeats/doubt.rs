//! The silence of a service proves nothing while beats arrive that may be its own, but that count
//! for a namesake or for nobody.
//!
//! Such a service is `unknown` and not `dead` until they stop, because one healthy host may have
//! several addresses. If the service has never been heard, that is any heartbeat with its names,
//! unless it comes from a namesake's address, and the host's own pongs carry another boot.
//!
//! Otherwise it is one from a new sender of the same boot, or one from an unlisted address, unless
//! that machine was already running under another boot. Heartbeats from a sender that was already
//! active while the service worked are ignored. Once the service is `dead`, only a sender from the
//! same boot makes it `unknown` again. With `beats_from: target`, this rule does not apply to the
//! first host.

use heartprobe_fleet::{BeatsFrom, Claim};
use heartprobe_rows::sessions::Sessions;
use heartprobe_time::Moment;
use heartprobe_verdicts::{session::PlannedRestart, verdict::State};
use probe_common::{
    beat::Beat,
    index::ServiceIndex,
    row::{Row, session::sender_nanos},
};

use super::{Heartbeats, ServiceSession};

/// A sender whose beats have the identity of a service, and do not count for that service.
#[derive(Clone, Copy)]
struct OtherSender {
    /// Whether it sends from the address of a namesake.
    is_listed: bool,
    /// The boot in its newest beat; 0 if that is not known, or may be outdated.
    boot: u32,
    /// Whether it has had the boot of the service's last beat.
    shares_boot: bool,
    /// When its machine booted, if that is known.
    booted: Option<Moment>,
}

impl OtherSender {
    fn may_belong_to(self, known: &ServiceSession, row: &Row, rows: &[Row], state: State) -> bool {
        if known.epoch == 0 {
            // The row of a host without pings has the boot of a beat, which may be a wrong guess.
            let host = &rows[known.target];
            let knows_boots = host.received() > 0 && host.boot() != 0 && self.boot != 0;
            return !(self.is_listed && knows_boots && host.boot() != self.boot);
        }
        let last = Moment(row.newest_beat().at);
        // A machine that was running under another boot at the last beat is another host. Only
        // the same boot ends an outage, because a namesake may reboot at any time.
        let is_other_host = self.is_listed
            || state == State::Dead
            || known.beats_from == BeatsFrom::Target
            || row.boot() != 0 && self.booted.is_some_and(|booted| booted < last);
        row.boot() != 0 && self.shares_boot || !is_other_host
    }
}

fn boot_time(boot: u32, uptime: u64, at: Moment) -> Option<Moment> {
    (boot != 0).then_some(Moment(at.0.saturating_sub(uptime)))
}

impl Heartbeats {
    /// Notes a beat that no service on this monitor is sure to own.
    pub(super) fn note_stray(
        &mut self,
        beat: &Beat,
        is_listed: bool,
        at: Moment,
        rows: &[Row],
        sessions: &Sessions,
    ) {
        let message = beat.message();
        if message.seq == 0 || message.reports_failure() {
            return;
        }
        let mut restart = PlannedRestart::default();
        if message.announces_restart() {
            restart.announce(message.target, message.seq, at);
        }
        for number in self.owners.namesakes(beat.identity()) {
            let Some(known) = self.known.get_mut(number) else {
                continue;
            };
            let row = sessions.row(rows, number);
            let sender = OtherSender {
                is_listed,
                boot: message.boot,
                shares_boot: row.boot() == message.boot,
                booted: boot_time(message.boot, message.time, at),
            };
            if sender.may_belong_to(known, row, rows, sessions.state(number)) {
                let expiry = at + known.policy_limits(message.session).timeout;
                let rare = known.rare.edit();
                if rare.stray_until <= at {
                    rare.first_stray_expiry = expiry;
                }
                rare.stray_epoch = message.epoch;
                rare.stray_until = rare.stray_until.max(expiry).max(restart.until(message.seq));
            }
        }
    }

    /// Returns whether a namesake has sent beats of this service, and is no longer up.
    pub(super) fn has_stopped_namesake(&self, number: ServiceIndex, sessions: &Sessions) -> bool {
        self.get(number).is_some_and(|known| {
            self.owners.namesakes(known.name).any(|other| {
                other != number
                    && matches!(sessions.state(other), State::Critical | State::Dead)
                    && sessions.is_heard(other)
            })
        })
    }

    /// Returns whether beats are arriving at `now` that may be this service's own.
    pub(crate) fn is_in_doubt(
        &self,
        number: ServiceIndex,
        now: Moment,
        rows: &[Row],
        sessions: &Sessions,
    ) -> bool {
        let Some(known) = self.get(number).filter(|known| known.claim().is_some()) else {
            return false;
        };
        let row = sessions.row(rows, number);
        let last = row.newest_beat();
        let is_unheard = known.epoch == 0;
        let is_bound = known.beats_from == BeatsFrom::Target && known.claim() != Some(Claim::Later);
        if is_bound || !is_unheard && !known.is_late(last, now) {
            return false;
        }
        let may_have_its_beats = |namesake: ServiceIndex| {
            let Some(other) = self.get(namesake).filter(|other| other.epoch != 0) else {
                return false;
            };
            let other_row = sessions.row(rows, namesake);
            let newest = other_row.newest_beat();
            let boot = other_row.boot();
            let at = Moment(newest.at);
            let timeout = other.policy_limits(newest.session).timeout;
            let is_restarting = now < other.details.restart.until(newest.seq);
            let is_beating = is_restarting || now < at + timeout;
            // After a planned reboot, pongs carry the new boot before the service has started.
            let may_have_rebooted = is_restarting && sessions.state(number) != State::Dead;
            // Containers share a boot, but their senders run side by side.
            let has_overlapped = !is_unheard && other.sender_since() + timeout < Moment(last.at);
            let sender = OtherSender {
                is_listed: other.sends_from_own_address(),
                boot: if may_have_rebooted { 0 } else { boot },
                shares_boot: boot == row.boot() || other.details.senders.latest(row.boot()) != 0,
                booted: boot_time(boot, sender_nanos(newest.time), at),
            };
            is_beating
                && !has_overlapped
                && sender.may_belong_to(known, row, rows, sessions.state(number))
        };
        // Strays that arrived beside the service's own beats have another sender.
        let has_strays = now < known.rare.stray_until
            && (is_unheard || Moment(last.at) <= known.rare.first_stray_expiry);
        let namesakes = self.owners.namesakes(known.name);
        has_strays || namesakes.filter(|&other| other != number).any(may_have_its_beats)
    }
}
