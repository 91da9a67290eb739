//! How monitors tell each other which certificates they see. With sharding each one probes only some of the targets that share a
//! certificate, and all must agree on when it is gone.
//!
//! If two monitors see different certificates on one target, the one that expires first counts.

use std::{collections::HashMap, sync::Arc};

use heartprobe_cluster::topic::{Announcer, Topic, TopicMessage, encode_fields};
use heartprobe_time::Moment;
use heartprobe_verdicts::connection::Certificate;
use serde::{Deserialize, Serialize};

use crate::{board::CertificateBoard, inventory::Sightings};

/// How many changes of each kind precede one ballot, so that they do not delay votes. Their keys fit into one message.
const MAX_CHANGES: usize = 1_000;

/// A change of the sender's sightings. Targets are given by their keys.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Change {
    /// The first message of a stream: what the sender has said before no longer holds.
    Reset,
    Seen(Option<Certificate>, Vec<u64>),
    Unseen(Vec<u64>),
}

#[derive(Serialize, Deserialize)]
struct CertificateMessage {
    certificates: Change,
}

struct CertificateAnnouncer<'a> {
    board: &'a CertificateBoard,
    /// What the other monitor has been told; `None` before the first message.
    told: Option<Sightings>,
    /// The last sightings that were told in full.
    complete: Arc<Sightings>,
}

impl Announcer for CertificateAnnouncer<'_> {
    fn news(&mut self) -> Vec<Vec<u8>> {
        let mut changes = Vec::from_iter(self.told.is_none().then_some(Change::Reset));
        let own = self.board.own.load_full();
        let told = self.told.get_or_insert_default();
        if !Arc::ptr_eq(&own, &self.complete) {
            let next = tell(&own, told);
            if next.is_empty() {
                self.complete = own;
            }
            changes.extend(next);
        }
        let message = |certificates| encode_fields(&CertificateMessage { certificates });
        changes.into_iter().map(message).collect()
    }
}

/// Returns the next changes that turn `told` into `own`, and applies them to `told`.
fn tell(own: &Sightings, told: &mut Sightings) -> Vec<Change> {
    let gone = told.extract_if(|key, _| !own.contains_key(key));
    let gone: Vec<_> = gone.take(MAX_CHANGES).map(|(key, _)| key).collect();
    let new = own.iter().filter(|&(key, shown)| told.get(key) != Some(shown));
    let mut by_certificate = HashMap::new();
    for (&key, shown) in new.take(MAX_CHANGES).collect::<Vec<_>>() {
        told.insert(key, shown.clone());
        let fingerprint = shown.as_ref().map(|certificate| certificate.fingerprint);
        by_certificate.entry(fingerprint).or_insert((shown, Vec::new())).1.push(key);
    }
    let seen = by_certificate
        .into_values()
        .map(|(shown, keys)| Change::Seen(shown.as_deref().cloned(), keys));
    seen.chain((!gone.is_empty()).then_some(Change::Unseen(gone))).collect()
}

impl Topic for CertificateBoard {
    fn announcer(&self, _to: usize) -> Box<dyn Announcer + '_> {
        Box::new(CertificateAnnouncer { board: self, told: None, complete: Arc::default() })
    }

    fn hear(&self, message: &TopicMessage<'_>) -> Result<bool, serde_json::Error> {
        if let Some(CertificateMessage { certificates }) = message.fields() {
            let mut peers = self.peers();
            let sightings = Arc::make_mut(&mut peers.entry(message.from).or_default().sightings);
            match certificates {
                Change::Reset => sightings.clear(),
                Change::Seen(shown, keys) => {
                    let shown = shown.map(Arc::new);
                    sightings.extend(keys.into_iter().map(|key| (key, shown.clone())));
                }
                Change::Unseen(keys) => {
                    for key in keys {
                        sightings.remove(&key);
                    }
                }
            }
        }
        Ok(false)
    }

    fn set_heard(&self, from: usize, until: Moment) {
        self.peers().entry(from).or_default().heard_until = until;
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use heartprobe_cluster::ballot::Ballot;

    use super::*;
    use crate::inventory::tests::certificate;

    #[test]
    fn other_monitor_learns_all_sightings_and_counts_them_while_it_hears_this_one() {
        let own = CertificateBoard::default();
        let other = CertificateBoard::default();
        let converge = |announcer: &mut dyn Announcer, keys: Range<u64>, kinds: u64| {
            let sighting = |key| (u64::MAX - key, (key != 7).then(|| certificate(key % kinds)));
            own.own.store(Arc::new(keys.map(sighting).collect()));
            let rounds = std::iter::repeat_with(|| announcer.news());
            for bytes in rounds.take_while(|news| !news.is_empty()).flatten() {
                assert!(bytes.len() <= Ballot::MOST_BYTES);
                other.hear(&TopicMessage::parse(1, &bytes).unwrap()).unwrap();
            }
            other.set_heard(1, Moment(10));
            assert_eq!(other.sightings(Moment(9))[0], own.own.load_full());
        };
        let mut announcer = own.announcer(0);
        converge(&mut *announcer, 0..4_000, 1);
        converge(&mut *announcer, 3_000..5_000, 3);
        converge(&mut *own.announcer(0), 0..10, 2);
        assert_eq!(other.sightings(Moment(10)), [Arc::default()]);
    }
}
