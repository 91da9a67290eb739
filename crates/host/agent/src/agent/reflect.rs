//! The agent's reflector, which a reload may move to other addresses.

use anyhow::Context as _;
use probe_common::siphash::Key;

use super::Agent;
use crate::reflector::{HostReflector, ReflectorConfig};

impl Agent {
    /// Answers pings at these addresses. If that fails, continues at the old ones.
    pub(super) fn reflect(
        &mut self,
        places: Option<ReflectorConfig>,
        host: &str,
        keys: [Key; 2],
    ) -> anyhow::Result<()> {
        if self.places == places {
            return self
                .reflector
                .as_mut()
                .map_or(Ok(()), |reflector| reflector.set_identity(host, keys));
        }
        // The old reflector ends first, because both may want the same port.
        if let Some(reflector) = self.reflector.take() {
            reflector.stop()?;
        }
        let health = self.host_health.health;
        let start = |places: Option<&ReflectorConfig>, host: &str, keys| {
            let started = places.map(|places| HostReflector::start(places, host, keys, health));
            started.transpose()
        };
        match start(places.as_ref(), host, keys) {
            Ok(reflector) => {
                self.reflector = reflector;
                self.places = places;
                Ok(())
            }
            Err(error) => {
                let before = self.places.take();
                self.reflector = start(before.as_ref(), &self.host, self.socket.keys)?;
                self.places = before;
                Err(error).context(
                    "answering pings (to leave that to another reflector, set reflect: off)",
                )
            }
        }
    }
}
