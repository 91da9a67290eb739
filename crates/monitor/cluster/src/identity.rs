//! Spreads the oldest identity through the cluster. Topics precede the first ballot of a stream,
//! so a monitor knows the identity of every peer whose votes it counts.

use heartprobe_live::identity::{ClusterIdentity, Identity};
use serde::{Deserialize, Serialize};

use crate::topic::{Announcer, Topic, TopicMessage, encode_fields};

#[derive(Serialize, Deserialize)]
struct Carried {
    cluster_identity: Identity,
}

struct IdentityAnnouncer<'a> {
    identity: &'a ClusterIdentity,
    announced: Option<Identity>,
}

impl Announcer for IdentityAnnouncer<'_> {
    fn news(&mut self) -> Vec<Vec<u8>> {
        let cluster_identity = self.identity.get();
        if self.announced.replace(cluster_identity) == Some(cluster_identity) {
            return Vec::new();
        }
        vec![encode_fields(&Carried { cluster_identity })]
    }
}

impl Topic for ClusterIdentity {
    fn announcer(&self, _to: usize) -> Box<dyn Announcer + '_> {
        Box::new(IdentityAnnouncer { identity: self, announced: None })
    }

    fn hear(&self, message: &TopicMessage<'_>) -> Result<bool, serde_json::Error> {
        if let Some(Carried { cluster_identity }) = message.fields() {
            self.merge(cluster_identity);
        }
        Ok(false)
    }
}

#[test]
fn oldest_identity_spreads_through_a_peer() {
    let monitors = [(3, 1), (2, 2), (1, u64::MAX - 1)].map(|(created, id)| {
        let identity = ClusterIdentity::default();
        identity.merge(Identity { created, id });
        identity
    });
    let mut streams =
        [(0, 1), (1, 0), (1, 2), (2, 1)].map(|(from, to)| (from, to, monitors[from].announcer(to)));
    let mut exchange = || {
        let mut sent = 0;
        for (from, to, announcer) in &mut streams {
            for message in announcer.news() {
                let message = TopicMessage::parse(*from, &message).unwrap();
                monitors[*to].hear(&message).unwrap();
                sent += 1;
            }
        }
        sent
    };
    assert_eq!([(); 4].map(|()| exchange()), [4, 3, 1, 0]);
    let ids = monitors.each_ref().map(ClusterIdentity::id);
    assert_eq!(ids, ["fffffffffffffffe"; 3]);
}
