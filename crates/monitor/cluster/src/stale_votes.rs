//! A dead host stays dead while a monitor cannot ping it. Monitors tell each other of such hosts,
//! because a leader that does not observe a host cannot know whether its verdict is stale.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use heartprobe_time::Moment;
use serde::{Deserialize, Serialize};

use super::{
    Membership,
    topic::{Announcer, Topic, TopicMessage, encode_fields},
};

/// This many keys fit into a message.
const MAX_KEYS: usize = 2_000;

/// The keys of the dead hosts for which monitors lack fresh pings. It is a board of the live state.
#[derive(Debug, Default)]
pub struct StaleVotes(Mutex<KnownVotes>);

#[derive(Debug, Default)]
struct KnownVotes {
    /// How many votes make a verdict; `None` without a cluster.
    quorum: Option<usize>,
    own: Arc<BTreeSet<u64>>,
    peers: BTreeMap<usize, BTreeSet<u64>>,
    /// Those of lost monitors, and until when their votes stand in.
    lost: BTreeMap<usize, (BTreeSet<u64>, Moment)>,
}

impl KnownVotes {
    fn lose(&mut self, peer: usize) {
        if let Some(keys) = self.peers.remove(&peer) {
            self.lost
                .insert(peer, (keys, heartprobe_os::clock::monotonic() + super::votes::STAND_IN));
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Carried {
    dead_hosts: Vec<u64>,
    are_stale: bool,
}

impl StaleVotes {
    /// Sets the hosts of this monitor.
    pub fn set(&self, keys: BTreeSet<u64>) {
        let mut known = self.known();
        if *known.own != keys {
            known.own = keys.into();
        }
    }

    /// Returns whether this monitor is in a cluster.
    pub fn are_shared(&self) -> bool {
        self.known().quorum.is_some()
    }

    /// Returns whether stale votes alone would be enough for the verdict on a host.
    pub fn may_decide(&self, key: u64, now: Moment) -> bool {
        let known = self.known();
        let lost = known.lost.values().filter_map(|(keys, until)| (now < *until).then_some(keys));
        let stale = known
            .peers
            .values()
            .chain(lost)
            .chain([&*known.own])
            .filter(|keys| keys.contains(&key));
        known.quorum.is_some_and(|quorum| stale.count() >= quorum)
    }

    fn known(&self) -> MutexGuard<'_, KnownVotes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What one stream has been told.
struct StaleAnnouncer<'a> {
    votes: &'a StaleVotes,
    sent: Arc<BTreeSet<u64>>,
}

impl Announcer for StaleAnnouncer<'_> {
    fn news(&mut self) -> Vec<Vec<u8>> {
        let own = self.votes.known().own.clone();
        let mut news = Vec::new();
        if Arc::ptr_eq(&own, &self.sent) {
            return news;
        }
        for (keys, are_stale) in
            [(own.difference(&self.sent), true), (self.sent.difference(&own), false)]
        {
            let keys: Vec<_> = keys.copied().collect();
            news.extend(
                keys.chunks(MAX_KEYS)
                    .map(|keys| encode_fields(&Carried { dead_hosts: keys.to_vec(), are_stale })),
            );
        }
        self.sent = own;
        news
    }
}

impl Topic for StaleVotes {
    fn join(&self, Membership { rules, .. }: &Membership) {
        self.known().quorum = Some(rules.quorum.size(rules.observers).into());
    }

    fn announcer(&self, _to: usize) -> Box<dyn Announcer + '_> {
        Box::new(StaleAnnouncer { votes: self, sent: Arc::default() })
    }

    fn open_stream(&self, from: usize) {
        self.known().lose(from);
    }

    fn hear(&self, message: &TopicMessage<'_>) -> Result<bool, serde_json::Error> {
        if let Some(Carried { dead_hosts, are_stale }) = message.fields() {
            let mut known = self.known();
            let keys = known.peers.entry(message.from).or_default();
            for key in dead_hosts {
                if are_stale {
                    keys.insert(key);
                } else {
                    keys.remove(&key);
                }
            }
        }
        Ok(false)
    }

    fn set_heard(&self, from: usize, until: Moment) {
        if until == Moment(0) {
            self.known().lose(from);
        }
    }
}
