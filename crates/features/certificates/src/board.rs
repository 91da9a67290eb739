//! What the threads of this feature share.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use arc_swap::ArcSwap;
use heartprobe_time::Moment;

use crate::{
    inventory::{ServedCertificate, Sightings},
    settings::CertificateSettings,
};

#[derive(Debug, Default)]
pub struct CertificateBoard {
    pub settings: ArcSwap<CertificateSettings>,
    /// The certificates of the whole fleet, in the order of their expiry.
    pub list: ArcSwap<Vec<ServedCertificate>>,
    /// What this monitor sees. It is replaced only when it changes.
    pub own: ArcSwap<Sightings>,
    /// What the other monitors see, by their numbers.
    peers: Mutex<HashMap<usize, Peer>>,
}

#[derive(Debug, Default)]
pub struct Peer {
    pub sightings: Arc<Sightings>,
    pub heard_until: Moment,
}

impl CertificateBoard {
    pub fn peers(&self) -> MutexGuard<'_, HashMap<usize, Peer>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns what this monitor sees, and the monitors that it hears at `now`.
    pub fn sightings(&self, now: Moment) -> Vec<Arc<Sightings>> {
        let peers = self.peers();
        let heard = peers.values().filter(|peer| now < peer.heard_until);
        heard.map(|peer| peer.sightings.clone()).chain([self.own.load_full()]).collect()
    }
}
