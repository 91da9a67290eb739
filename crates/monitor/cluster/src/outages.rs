//! Carries the members of outages between monitors. What a peer has said counts while it is heard.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use heartprobe_incident_types::{SharedMembers, SharedOutages};
use heartprobe_os::clock;
use heartprobe_time::Moment;
use serde::{Deserialize, Serialize};

use super::{
    ballot::Ballot,
    topic::{Announcer, Topic, TopicMessage, encode_fields},
};

/// In a large fleet, the hosts that are down change all the time.
const DOWN_INTERVAL: Duration = Duration::from_secs(5);

/// The outages of all monitors. It is a board of the live state.
#[derive(Debug, Default)]
pub struct OutageBoard(Mutex<KnownOutages>);

#[derive(Debug, Default)]
struct KnownOutages {
    own: Arc<SharedOutages>,
    peers: BTreeMap<usize, SharedOutages>,
}

#[derive(Serialize, Deserialize)]
struct Carried {
    outages: Change,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Change {
    Members(String, SharedMembers),
    Withdrawn(String),
    Down(BTreeSet<IpAddr>),
}

impl OutageBoard {
    /// Sets the outages of this monitor.
    pub fn set(&self, outages: SharedOutages) {
        let mut known = self.known();
        if *known.own != outages {
            known.own = outages.into();
        }
    }

    /// Returns the members that other monitors have in an incident.
    pub fn members(&self, id: &str) -> Vec<Arc<SharedMembers>> {
        self.known().peers.values().filter_map(|peer| peer.members.get(id).cloned()).collect()
    }

    /// Returns whether another monitor has a verdict that the host at this address is down.
    pub fn is_down(&self, address: IpAddr) -> bool {
        self.known().peers.values().any(|peer| peer.down.contains(&address))
    }

    fn known(&self) -> MutexGuard<'_, KnownOutages> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What one stream has been told.
struct OutageAnnouncer<'a> {
    board: &'a OutageBoard,
    sent: Arc<SharedOutages>,
    sent_down: BTreeSet<IpAddr>,
    next_down: Moment,
}

impl Announcer for OutageAnnouncer<'_> {
    fn news(&mut self) -> Vec<Vec<u8>> {
        let own = self.board.known().own.clone();
        let now = clock::monotonic();
        let sent = std::mem::replace(&mut self.sent, own.clone());
        let encode = |outages| encode_fields(&Carried { outages });
        let mut news = Vec::new();
        if !Arc::ptr_eq(&sent, &own) {
            let gone = sent.members.keys().filter(|id| !own.members.contains_key(*id));
            news.extend(gone.cloned().map(Change::Withdrawn).map(encode));
            for (id, members) in
                own.members.iter().filter(|&(id, members)| sent.members.get(id) != Some(members))
            {
                let message = encode(Change::Members(id.clone(), (**members).clone()));
                news.push(if message.len() <= Ballot::MOST_BYTES {
                    message
                } else {
                    // Very many labels must not keep the hosts from being sent.
                    encode(Change::Members(
                        id.clone(),
                        SharedMembers {
                            affected: members.affected.clone(),
                            well: members.well.clone(),
                            is_truncated: members.is_truncated,
                            ..SharedMembers::default()
                        },
                    ))
                });
            }
        }
        if now >= self.next_down && self.sent_down != own.down {
            self.sent_down.clone_from(&own.down);
            self.next_down = now + DOWN_INTERVAL;
            news.push(encode(Change::Down(own.down.clone())));
        }
        news
    }
}

impl Topic for OutageBoard {
    fn announcer(&self, _to: usize) -> Box<dyn Announcer + '_> {
        Box::new(OutageAnnouncer {
            board: self,
            sent: Arc::default(),
            sent_down: BTreeSet::new(),
            next_down: Moment(0),
        })
    }

    fn open_stream(&self, from: usize) {
        self.known().peers.remove(&from);
    }

    fn hear(&self, message: &TopicMessage<'_>) -> Result<bool, serde_json::Error> {
        if let Some(Carried { outages }) = message.fields() {
            let mut known = self.known();
            let peer = known.peers.entry(message.from).or_default();
            match outages {
                Change::Members(id, members) => drop(peer.members.insert(id, members.into())),
                Change::Withdrawn(id) => drop(peer.members.remove(&id)),
                Change::Down(down) => peer.down = down,
            }
        }
        Ok(false)
    }

    fn set_heard(&self, from: usize, until: Moment) {
        if until == Moment(0) {
            self.known().peers.remove(&from);
        }
    }
}
