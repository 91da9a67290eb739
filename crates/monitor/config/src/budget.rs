//! The limits on the size of a fleet. They are checked before networks and services are expanded, so that no file uses up the memory.

use heartprobe_fleet::shares::TargetShare;
use heartprobe_os::memory;

/// The maximum number of targets per monitor.
pub const MOST_TARGETS: usize = 1 << 20;
/// The maximum number of services per monitor, summed over all targets.
const MAX_SERVICES: usize = 1 << 20;

/// The peak memory per target and per service while a configuration is loaded, in bytes; measured, and rounded up.
const TARGET: u64 = 256;
const SERVICE: u64 = 640;

/// Counts the targets and services that were expanded so far.
#[derive(Debug)]
pub(super) struct Budget {
    /// The maximum number of targets.
    most: usize,
    targets: usize,
    services: usize,
    /// Available memory, bytes.
    memory: u64,
}

impl Budget {
    /// Returns a budget for the memory that is available now.
    pub(super) fn new() -> Self {
        Self {
            most: MOST_TARGETS,
            targets: 0,
            services: 0,
            memory: memory::available().unwrap_or(u64::MAX),
        }
    }

    /// Returns a budget for the whole fleet of a monitor with this shard, if it has one.
    pub(super) fn of_shard(share: Option<&TargetShare>) -> Self {
        let mut budget = Self::new();
        if let Some(by) = share.and_then(|share| share.by.last()) {
            budget.share(by.weights(), by.observers.into());
        }
        budget
    }

    /// Returns the targets and the services that were counted.
    pub(super) const fn used(&self) -> (usize, usize) {
        (self.targets, self.services)
    }

    /// Sets the limit for a sharded fleet, so that no monitor exceeds its own limit even when only a majority of the monitors is
    /// left.
    pub(super) fn share(&mut self, mut weights: Vec<usize>, observers: usize) {
        weights.sort_unstable();
        let Some(&largest) = weights.last() else {
            return;
        };
        // The worst majority for the largest monitor is the one with the smallest others.
        let others: usize = weights[..weights.len() / 2].iter().sum();
        let most = MOST_TARGETS * (largest + others) / (largest * observers.max(1));
        self.most = most.max(MOST_TARGETS);
    }

    /// Counts the targets and services that the fleet already has.
    pub(super) fn start_with(&mut self, targets: usize, services: usize) {
        self.targets = targets;
        self.services = services;
    }

    /// Adds so many targets, which the file writes as `text`.
    ///
    /// # Errors
    /// When that is too many.
    pub(super) fn add_targets(&mut self, text: &str, count: u128) -> Result<(), String> {
        if self.targets as u128 + count > self.most as u128 {
            return Err(format!(
                "{text} has {count} target{}; with the {} before it, that exceeds the limit of {} targets{}",
                if count == 1 { "" } else { "s" },
                self.targets,
                self.most,
                if self.most == MOST_TARGETS { " per monitor" } else { " for these monitors" }
            ));
        }
        self.targets += count as usize;
        self.check_services(text)?;
        self.check_memory(text)
    }

    /// Adds the services of one more target, which the file writes as `text` or which is in that network.
    ///
    /// # Errors
    /// When that is too many.
    pub(super) fn add_services(&mut self, text: &str, count: usize) -> Result<(), String> {
        self.services += count;
        self.check_services(text)?;
        self.check_memory(text)
    }

    fn check_services(&self, text: &str) -> Result<(), String> {
        if self.services <= MAX_SERVICES {
            return Ok(());
        }
        Err(format!(
            "{text} exceeds the limit of {MAX_SERVICES} services per monitor; a service counts once for each target that has it"
        ))
    }

    fn check_memory(&self, text: &str) -> Result<(), String> {
        let needed = self.targets as u64 * TARGET + self.services as u64 * SERVICE;
        if needed <= self.memory {
            return Ok(());
        }
        Err(format!(
            "{text} brings the fleet to {} targets and {} services, which need about {} MB of memory; {} MB are available",
            self.targets,
            self.services,
            needed.div_ceil(1 << 20),
            self.memory >> 20
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fleet_that_exceeds_memory_is_refused() {
        let mut budget = Budget { most: MOST_TARGETS, targets: 0, services: 0, memory: 2 << 20 };
        assert_eq!(budget.add_targets("10.0.0.0/20", 4094), Ok(()));
        assert_eq!(budget.add_services("10.0.0.0/20", 1000), Ok(()));
        assert_eq!(
            budget.add_targets("10.0.16.0/20", 4094).unwrap_err(),
            "10.0.16.0/20 brings the fleet to 8188 targets and 1000 services, which need about 3 MB of memory; 2 MB are available"
        );
    }
}
