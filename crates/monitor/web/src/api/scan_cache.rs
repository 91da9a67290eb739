//! Shares the results of passes over the whole fleet, so that their cost does not grow with the
//! number of open pages.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use heartprobe_fleet::Fleet;
use heartprobe_live::fleet_cache::FleetCache;

/// How long a result is shared, for each target: 10 s at a million. Passes thus take the same small
/// fraction of a core in any fleet.
const LIFETIME_PER_TARGET: Duration = Duration::from_micros(10);

/// Recent results for the current fleet.
pub struct ScanCache<K, V>(FleetCache<Mutex<Vec<Entry<K, V>>>>);

struct Entry<K, V> {
    key: K,
    value: Arc<V>,
    created: Instant,
}

impl<K, V> Default for ScanCache<K, V> {
    fn default() -> Self {
        Self(FleetCache::default())
    }
}

impl<K: PartialEq, V> ScanCache<K, V> {
    /// Returns a recent result for `key`, or the result of `scan`. Errors are not kept.
    pub(super) fn get<E>(
        &self,
        fleet: &Arc<Fleet>,
        key: K,
        now: Instant,
        scan: impl FnOnce() -> Result<V, E>,
    ) -> Result<Arc<V>, E> {
        let lifetime = LIFETIME_PER_TARGET * fleet.targets.len() as u32;
        let entries = self.0.get(fleet, Mutex::default);
        let mut entries = entries.lock().unwrap_or_else(PoisonError::into_inner);
        entries.retain(|entry| now < entry.created + lifetime);
        if let Some(entry) = entries.iter().find(|entry| entry.key == key) {
            return Ok(entry.value.clone());
        }
        let value = Arc::new(scan()?);
        entries.push(Entry { key, value: value.clone(), created: now });
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn result_is_shared_until_it_expires_or_the_fleet_changes() {
        let [first, second] =
            [(); 2].map(|()| heartprobe_live::testing::sample().live.whole_fleet());
        let cache = ScanCache::default();
        let start = Instant::now();
        let get = |fleet, key, micros, result: Result<u8, ()>| {
            let now = start + Duration::from_micros(micros);
            cache.get(fleet, key, now, || result).map(|value| *value)
        };
        assert_eq!(get(&first, 'a', 0, Err(())), Err(()));
        assert_eq!(get(&first, 'a', 0, Ok(1)), Ok(1));
        assert_eq!(get(&first, 'a', 49, Ok(2)), Ok(1));
        assert_eq!(get(&first, 'b', 49, Ok(3)), Ok(3));
        assert_eq!(get(&first, 'a', 50, Ok(4)), Ok(4));
        assert_eq!(get(&second, 'a', 50, Ok(5)), Ok(5));
    }
}
