//! Applies what a beat with a shared host name means for the services of all those hosts.

use heartprobe_fleet::BeatsFrom;
use heartprobe_rows::{
    engine::Arrival,
    sessions::{Sessions, SharedDetails},
};
use probe_common::{
    beat::{Beat, BeatFate},
    index::ServiceIndex,
    row::Row,
};

use super::{Heartbeats, owners::NamesakeMatch};

impl Heartbeats {
    /// Returns the service for which a beat counts, or its fate if it counts for none here.
    pub(super) fn apply_match(
        &mut self,
        found: &NamesakeMatch,
        (beat, arrival): (&Beat, Arrival),
        rows: &[Row],
        sessions: &Sessions,
    ) -> Result<ServiceIndex, BeatFate> {
        match *found {
            NamesakeMatch::Listed(listed) => {
                self.correct_senders(listed, beat, rows, sessions);
                if listed.is_none() {
                    self.note_stray(beat, true, arrival.at, rows, sessions);
                }
                listed.ok_or(BeatFate::Ok)
            }
            NamesakeMatch::Uncontested(number) => Ok(number),
            NamesakeMatch::Uncertain { guess, first, is_other_namesake, is_continued } => {
                // An identity is adopted only once, so the service of this namesake stays unwatched.
                let is_unadopted = self.unknown.are_adopted();
                if let Some(known) = self.get(first)
                    && (guess.is_some() || !is_other_namesake || is_unadopted)
                {
                    let timeout = known.policy_limits(beat.message().session).timeout;
                    sessions.set_ambiguous(guess.unwrap_or(first), arrival.at + 2 * timeout);
                }
                if !is_continued {
                    self.note_stray(beat, is_other_namesake, arrival.at, rows, sessions);
                }
                guess.ok_or(BeatFate::Rival)
            }
        }
    }

    /// Undoes the guesses that a beat from the address of the `listed` service proves wrong.
    fn correct_senders(
        &mut self,
        listed: Option<ServiceIndex>,
        beat: &Beat,
        rows: &[Row],
        sessions: &Sessions,
    ) {
        let message = beat.message();
        let mut is_first_beat = false;
        if let Some(number) = listed
            && let Some(known) = self.get(number)
        {
            if known.epoch == message.epoch || message.seq == 0 || message.announces_restart() {
                return;
            }
            is_first_beat = known.epoch == 0;
            if !known.sends_from_own_address() {
                // Otherwise the host would be refused as a clone of its namesake.
                sessions.row(rows, number).close_session();
            }
        }
        let others = self.owners.namesakes(beat.identity());
        for number in others.filter(|&number| Some(number) != listed) {
            let Some(known) = self.known.get_mut(number) else {
                continue;
            };
            let row = sessions.row(rows, number);
            // Containers share the boot of their machine, so it is only weak evidence.
            let is_same_boot =
                is_first_beat && row.boot() == message.boot && !known.sends_from_own_address();
            let may_be_wrong = known.is_contested() && known.beats_from == BeatsFrom::Any;
            if may_be_wrong && (known.epoch == message.epoch || is_same_boot) {
                known.epoch = 0;
                known.details = SharedDetails::default();
                known.set_arrival(None);
                sessions.forget_sender(number);
                row.close_session();
            }
        }
    }
}
