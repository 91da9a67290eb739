//! Keeps what was computed from a fleet until the fleet is replaced.

use std::sync::{Arc, Mutex, PoisonError, Weak};

use heartprobe_fleet::Fleet;

/// A value that depends only on the fleet. It does not keep an old fleet alive.
#[derive(Debug)]
pub struct FleetCache<T>(Mutex<Option<(Weak<Fleet>, Arc<T>)>>);

impl<T> Default for FleetCache<T> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<T> FleetCache<T> {
    /// Returns the value for this fleet, and computes it first if the cached one belongs to another.
    pub fn get(&self, fleet: &Arc<Fleet>, compute: impl FnOnce() -> T) -> Arc<T> {
        let mut cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        cached.take_if(|(of, _)| of.as_ptr() != Arc::as_ptr(fleet));
        let (_, value) = cached.get_or_insert_with(|| (Arc::downgrade(fleet), compute().into()));
        value.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_is_computed_once_for_each_fleet() {
        let cache = FleetCache::default();
        let first = Arc::default();
        assert_eq!([1, 2].map(|value| *cache.get(&first, || value)), [1, 1]);
        drop(first);
        assert_eq!(*cache.get(&Arc::default(), || 3), 3);
    }
}
