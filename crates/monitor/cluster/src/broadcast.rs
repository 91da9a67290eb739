//! What this monitor tells the others: its votes, and for each of the others what is new to it.

use std::collections::BTreeMap;

use heartprobe_verdicts::{heard_beat::HeardBeat, verdict::State};

use super::{
    ballot::{AnnouncedShare, Ballot, Vote},
    by_key::ByKey,
    quorum::HeldState,
};

/// What a monitor has to tell all others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Announcement {
    /// What it observes, if that has changed.
    pub share: Option<AnnouncedShare>,
    /// Its new votes.
    pub votes: Vec<Vote>,
    /// Beats that one of the others has to know, by its number.
    pub beats: Vec<(usize, HeardBeat)>,
}

/// This monitor's votes. Of the votes on a target only the newest is kept, so a receiver that is slow or gone costs no more than
/// the fleet's size.
#[derive(Debug)]
pub struct Broadcast {
    share: AnnouncedShare,
    /// On targets that are not up.
    votes: ByKey<Option<HeldState>>,
    /// What each monitor has yet to be told, by its number; `None` while it is not connected.
    pending: Vec<Option<BTreeMap<u64, Option<HeldState>>>>,
    /// Of each service only the newest beat, likewise.
    beats: Vec<BTreeMap<[u64; 2], HeardBeat>>,
}

impl Broadcast {
    /// To so many monitors, none of which is connected.
    pub fn new(monitors: usize) -> Self {
        Self {
            share: AnnouncedShare::default(),
            votes: ByKey::default(),
            pending: vec![None; monitors],
            beats: vec![BTreeMap::new(); monitors],
        }
    }

    /// Takes in what is to be told, and returns whether there is anything new in it.
    pub fn announce(&mut self, announcement: Announcement) -> bool {
        let mut is_new = false;
        if let Some(share) = announcement.share {
            is_new = self.share != share;
            self.share = share;
        }
        for vote in announcement.votes {
            is_new |= self.vote(vote);
        }
        for (to, beat) in announcement.beats {
            self.beats[to].insert(beat.identity, beat);
            is_new = true;
        }
        is_new
    }

    fn vote(&mut self, Vote { subject, state }: Vote) -> bool {
        let up = Some(State::Up.into());
        let before = if state == up {
            self.votes.remove(&subject)
        } else {
            self.votes.insert(subject, state)
        };
        let is_new = before.unwrap_or(up) != state;
        if is_new {
            for pending in self.pending.iter_mut().flatten() {
                pending.insert(subject, state);
            }
        }
        is_new
    }

    /// Notes that a receiver is connected, and knows nothing yet.
    pub fn connect(&mut self, receiver: usize) {
        let votes = self.votes.iter();
        self.pending[receiver] = Some(votes.map(|(&subject, &state)| (subject, state)).collect());
    }

    /// Notes that a receiver is no longer connected.
    pub fn disconnect(&mut self, receiver: usize) {
        self.pending[receiver] = None;
        self.beats[receiver].clear();
    }

    /// Takes the beats that a receiver has yet to be told.
    pub fn take_beats(&mut self, receiver: usize) -> Vec<HeardBeat> {
        let beats = std::mem::take(&mut self.beats[receiver]);
        beats.into_values().collect()
    }

    /// Returns whether there are votes that are new to a receiver.
    pub fn has_pending(&self, receiver: usize) -> bool {
        let pending = self.pending[receiver].as_ref();
        pending.is_some_and(|pending| !pending.is_empty())
    }

    /// Returns the next ballot for a receiver. Without news it has no votes, and tells that this monitor lives.
    pub fn next(&mut self, receiver: usize) -> Ballot {
        let mut none = BTreeMap::new();
        let pending = self.pending[receiver].as_mut().unwrap_or(&mut none);
        let votes = std::iter::from_fn(|| pending.pop_first()).take(Ballot::MOST_VOTES);
        let votes = votes.map(|(subject, state)| Vote { subject, state });
        Ballot {
            votes: votes.collect(),
            is_complete: pending.is_empty(),
            share: self.share.clone(),
        }
    }
}
