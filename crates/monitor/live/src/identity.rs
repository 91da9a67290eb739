//! The identity of a cluster or lone monitor, by which Prometheus and the archive tell sites apart.
//!
//! It is random, because two sites may have the same configuration, keys and host names. In a
//! cluster the oldest identity wins, so a new member or an empty disk does not change it.

use std::{
    hash::{BuildHasher as _, RandomState},
    sync::{Mutex, MutexGuard, PoisonError},
};

use serde::{Deserialize, Serialize};

/// An identity, as it is stored and sent to peers. The older of two compares as less.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Identity {
    /// When it was created, in ms since the Unix epoch.
    pub created: u64,
    /// The random number.
    pub id: u64,
}

/// The identity that this monitor currently has.
#[derive(Debug)]
pub struct ClusterIdentity(Mutex<Identity>);

impl Default for ClusterIdentity {
    /// Creates a provisional identity, which yields to any other whatever the clock says.
    fn default() -> Self {
        Self(Mutex::new(Identity { created: u64::MAX, id: RandomState::new().hash_one(0) }))
    }
}

impl ClusterIdentity {
    /// Returns the value of the label `cluster_identity`: 16 hexadecimal digits.
    pub fn id(&self) -> String {
        format!("{:016x}", self.get().id)
    }

    /// Returns the identity.
    pub fn get(&self) -> Identity {
        *self.current()
    }

    fn current(&self) -> MutexGuard<'_, Identity> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adopts `other` if it is older than the current identity.
    pub fn merge(&self, other: Identity) {
        let mut current = self.current();
        *current = other.min(*current);
    }
}
