//! The evidence behind a monitor's votes, which a ballot has no room for. Monitors send it only for
//! the few hosts where it matters.
//!
//! It cannot be a new kind of vote, because older monitors would read that as `unknown`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard, PoisonError},
};

use serde::{Deserialize, Serialize};

use super::{
    Membership,
    members::MemberSet,
    topic::{Announcer, Topic, TopicMessage, encode_fields},
};

/// This many keys fit into a message.
const MAX_KEYS: usize = 2_000;

/// The most changes before one ballot, so that a large outage delays no votes.
const MAX_CHANGES: usize = 10 * MAX_KEYS;

/// What a monitor knows about a target or a service. The first kind is sent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Evidence {
    /// It used its own name before it fell silent, and another host is listed at its address.
    /// The key also covers that address.
    NameMatched,
    /// The monitor gets answers, but nothing signed.
    Unsigned,
    /// The monitor votes `zombie` because of the probe, and not because of a dead service.
    ProbeFails,
    /// The monitor votes `unknown` because the host is silent behind a dead parent.
    BehindDeadParent,
}

/// Evidence, each with the key of its target or service.
pub type EvidenceSet = BTreeSet<(Evidence, u64)>;

/// The evidence of all monitors. That of a lost monitor stays until the monitor returns, for the
/// monitors that take over its shard.
#[derive(Debug, Default)]
pub struct EvidenceBoard(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    own_number: usize,
    own: EvidenceSet,
    peers: BTreeMap<usize, EvidenceSet>,
    /// The changes of `own` that each connected peer still needs.
    unsent: BTreeMap<usize, EvidenceSet>,
    has_new_names: bool,
}

#[derive(Serialize, Deserialize)]
struct Carried {
    evidence: Evidence,
    evidence_applies: bool,
    evidence_keys: Vec<u64>,
}

impl EvidenceBoard {
    /// Adds or withdraws evidence of this monitor.
    pub fn set(&self, evidence: Evidence, key: u64, applies: bool) {
        let mut known = self.known();
        let entry = (evidence, key);
        let has_changed = if applies { known.own.insert(entry) } else { known.own.remove(&entry) };
        if has_changed {
            for unsent in known.unsent.values_mut() {
                unsent.insert(entry);
            }
        }
    }

    /// Returns the monitors that have this evidence, including this monitor.
    pub fn monitors_with(&self, evidence: Evidence, key: u64) -> MemberSet {
        let known = self.known();
        let all = known.peers.iter().chain([(&known.own_number, &known.own)]);
        all.filter(|(_, set)| set.contains(&(evidence, key))).map(|(&monitor, _)| monitor).collect()
    }

    /// Returns whether another monitor has this evidence.
    pub fn has_peer_with(&self, evidence: Evidence, key: u64) -> bool {
        let known = self.known();
        known.peers.values().any(|set| set.contains(&(evidence, key)))
    }

    /// Returns the keys for which a peer has [`Evidence::NameMatched`], some of them repeatedly.
    pub fn matched_names(&self) -> Vec<u64> {
        let known = self.known();
        let last = (Evidence::NameMatched, u64::MAX);
        let matched = known.peers.values().flat_map(|set| set.range(..=last));
        matched.map(|&(_, key)| key).collect()
    }

    /// Returns whether [`Self::matched_names`] has grown since the last call.
    pub fn take_new_names(&self) -> bool {
        std::mem::take(&mut self.known().has_new_names)
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct EvidenceAnnouncer<'a> {
    board: &'a EvidenceBoard,
    to: usize,
}

impl EvidenceAnnouncer<'_> {
    /// Takes the next changed keys, by their evidence and whether it applies.
    fn take_changes(&self) -> BTreeMap<(Evidence, bool), Vec<u64>> {
        let Known { own, unsent, .. } = &mut *self.board.known();
        let unsent = unsent.entry(self.to).or_insert_with(|| own.clone());
        let mut changes = BTreeMap::<_, Vec<_>>::new();
        for (evidence, key) in std::iter::from_fn(|| unsent.pop_first()).take(MAX_CHANGES) {
            let applies = own.contains(&(evidence, key));
            changes.entry((evidence, applies)).or_default().push(key);
        }
        changes
    }
}

impl Announcer for EvidenceAnnouncer<'_> {
    fn news(&mut self) -> Vec<Vec<u8>> {
        let mut news = Vec::new();
        for ((evidence, evidence_applies), keys) in self.take_changes() {
            news.extend(keys.chunks(MAX_KEYS).map(|keys| {
                let carried = Carried { evidence, evidence_applies, evidence_keys: keys.to_vec() };
                encode_fields(&carried)
            }));
        }
        news
    }
}

impl Drop for EvidenceAnnouncer<'_> {
    fn drop(&mut self) {
        self.board.known().unsent.remove(&self.to);
    }
}

impl Topic for EvidenceBoard {
    fn join(&self, membership: &Membership) {
        self.known().own_number = membership.own;
    }

    fn announcer(&self, to: usize) -> Box<dyn Announcer + '_> {
        Box::new(EvidenceAnnouncer { board: self, to })
    }

    fn open_stream(&self, from: usize) {
        self.known().peers.remove(&from);
    }

    fn hear(&self, message: &TopicMessage<'_>) -> Result<bool, serde_json::Error> {
        let Some(carried) = message.fields::<Carried>() else {
            return Ok(false);
        };
        let mut known = self.known();
        let evidence = carried.evidence;
        known.has_new_names |= evidence == Evidence::NameMatched && carried.evidence_applies;
        let set = known.peers.entry(message.from).or_default();
        for key in carried.evidence_keys {
            if carried.evidence_applies {
                set.insert((evidence, key));
            } else {
                set.remove(&(evidence, key));
            }
        }
        Ok(false)
    }
}

#[test]
fn evidence_is_sent_in_portions_withdrawn_and_repeated_on_a_new_stream() {
    let sender = EvidenceBoard::default();
    let receiver = EvidenceBoard::default();
    let deliver = |stream: &mut dyn Announcer| {
        for message in stream.news() {
            let message = TopicMessage::parse(1, &message).unwrap();
            receiver.hear(&message).unwrap();
        }
    };
    let has = |key| receiver.monitors_with(Evidence::Unsigned, key).contains(1);
    let last = MAX_CHANGES as u64;
    (0..=last).for_each(|key| sender.set(Evidence::Unsigned, key, true));
    sender.set(Evidence::NameMatched, u64::MAX, true);
    let mut stream = sender.announcer(0);
    deliver(&mut *stream);
    assert_eq!(receiver.matched_names(), [u64::MAX]);
    assert_eq!([0, last].map(has), [true, false]);
    sender.set(Evidence::Unsigned, 0, false);
    deliver(&mut *stream);
    assert_eq!([0, last].map(has), [false, true]);

    drop(stream);
    receiver.open_stream(1);
    assert!(!has(1), "the peer may run an older release now");
    deliver(&mut *sender.announcer(0));
    assert!(has(1));
}
