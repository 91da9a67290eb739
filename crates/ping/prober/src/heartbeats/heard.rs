//! Exchanges the newest beats of services with other monitors of the cluster, so that a monitor that missed a beat can catch up.

use heartprobe_rows::sessions::Sessions;
use heartprobe_time::Moment;
use heartprobe_verdicts::heard_beat::HeardBeat;
use probe_common::{
    index::ServiceIndex,
    row::{
        Row,
        session::{sender_nanos, sender_time},
    },
    wire::Message,
};

use super::Heartbeats;

impl Heartbeats {
    /// Returns the newest beat of a service at `now`; `None` if it has sent none.
    pub(crate) fn newest_beat(
        &self,
        number: ServiceIndex,
        rows: &[Row],
        sessions: &Sessions,
        now: Moment,
    ) -> Option<HeardBeat> {
        let known = self.get(number)?;
        let row = sessions.row(rows, number);
        let newest = row.newest_beat();
        (known.epoch != 0).then(|| HeardBeat {
            identity: known.cluster_identity(),
            seq: newest.seq,
            epoch: known.epoch,
            boot: row.boot(),
            time: sender_nanos(newest.time),
            session: newest.session,
            has_failed: known.has_failed(newest),
            age: now.since(Moment(newest.at)),
        })
    }

    /// Compares a service's newest beat with the one that another monitor sent at `now`. If only one of the two reports a failure, the
    /// newer beat counts: this monitor either adopts the other's beat, or returns its own to be sent back.
    pub(crate) fn compare_beat(
        &mut self,
        told: &HeardBeat,
        rows: &[Row],
        sessions: &Sessions,
        now: Moment,
    ) -> Option<HeardBeat> {
        let number = self.owners.find_for_peer(told.identity, self.known.view(rows, sessions))?;
        let own = self.newest_beat(number, rows, sessions, now);
        if own.is_some_and(|newest| newest.has_failed) == told.has_failed {
            return None;
        }
        if let Some(own) = own
            && !told.is_newer_than(&own)
        {
            let senders = &self.get(number)?.details.senders;
            let is_next_boot = own.boot != 0
                && ![0, own.boot].contains(&told.boot)
                && senders.latest(told.boot) == 0;
            if !is_next_boot {
                return own.is_newer_than(told).then_some(own);
            }
        }
        self.take_over(number, told, rows, sessions, now);
        None
    }

    /// Continues as if this beat had arrived here.
    fn take_over(
        &mut self,
        number: ServiceIndex,
        told: &HeardBeat,
        rows: &[Row],
        sessions: &Sessions,
        now: Moment,
    ) {
        let Some(known) = self.get_mut(number) else {
            return;
        };
        let row = sessions.row(rows, number);
        let senders = known.senders(row);
        senders.remember(told.boot, sender_time(told.time));
        let [host, service] = known.name;
        let beat = Message {
            boot: told.boot,
            session: told.session,
            ..Message::beat(host, service, told.seq, told.epoch, told.time)
        };
        let at = Moment(now.0.saturating_sub(told.age).max(1));
        if known.begin(&beat, false, row, at) {
            sessions.count_restart(number);
        }
        if told.has_failed {
            known.details.edit().failed = told.seq;
        }
        known.is_from_peer = true;
        sessions.set_lost(number, known.lost_before);
        known.publish(number, sessions);
        self.opened.push(number);
    }
}
