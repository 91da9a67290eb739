//! Adds a prober before the existing ones fall behind.

use std::thread;

use anyhow::Context as _;
use heartprobe_config::TransmitConfig;
use heartprobe_fleet::Fleet;
use heartprobe_os::threads;
use probe_common::ports::MOST_PROBERS;

use super::Daemon;

/// A prober that works more than this share of its time (of 1) will soon fall behind.
const BUSY: f64 = 0.7;

/// Busy checks in a row that add a prober. The first verdicts of a large fleet keep one busy for a
/// few seconds, and two probers take more CPU time for each ping. A saturated check counts thrice.
const BUSY_CHECKS: u32 = 6;
const SATURATED: f64 = 0.9;

/// The pings a second for each prober at the start: what keeps one about that busy with raw frames.
const RATE_OF_ONE: f64 = 300_000.0;

/// The number of probers.
pub struct Scale {
    /// The maximum number of probers; 0 if the number is configured.
    most: usize,
    /// Counts towards [`BUSY_CHECKS`].
    busy_checks: u32,
    /// Whether the log has said that there is no CPU for another one.
    told_no_cpu: bool,
}

impl Scale {
    /// Allows more probers, unless their number is configured.
    pub fn new(transmit: &TransmitConfig) -> Self {
        Self {
            most: transmit.probers.map_or(MOST_PROBERS.into(), |_| 0),
            busy_checks: 0,
            told_no_cpu: false,
        }
    }

    /// Returns whether there may be another prober: at most one for each CPU that affinity and the cgroup's quota allow. Beyond the
    /// quota, the kernel would stop all of them for the rest of each period.
    fn allows_more_than(&mut self, probers: usize) -> bool {
        if probers >= self.most {
            return false;
        }
        let has_cpu = thread::available_parallelism().is_ok_and(|cpus| probers < cpus.get());
        if !has_cpu && !std::mem::replace(&mut self.told_no_cpu, true) {
            tracing::info!(
                "a prober is busy, and this process may use no more CPUs than {probers}, by its affinity or its cgroup's quota"
            );
        }
        has_cpu
    }
}

/// Returns the fleet's pings a second, or 0 if further probers could take less than a tenth of
/// them. The first prober keeps all hosts with services.
fn rate_to_share(fleet: &Fleet) -> f64 {
    let mut all = 0.0;
    let mut movable = 0.0;
    for class in fleet.iter().map(|(_, target)| fleet.class_of(target)) {
        all += class.ping_rate();
        if class.services.is_empty() {
            movable += class.ping_rate();
        }
    }
    if 10.0 * movable < all { 0.0 } else { all }
}

/// Returns how many probers the first fleet gets. A large one would fall behind while they are added one by one.
pub fn first_probers(transmit: &TransmitConfig, fleet: &Fleet) -> u8 {
    transmit.probers.unwrap_or_else(|| {
        let cpus = thread::available_parallelism().map_or(1, usize::from);
        let wanted = (rate_to_share(fleet) / RATE_OF_ONE).ceil() as usize;
        wanted.min(cpus).clamp(1, MOST_PROBERS.into()) as u8
    })
}

/// Checks that this process may use all of these CPUs.
///
/// # Errors
/// With the first CPU that it may not use.
pub fn check_cpus(cpus: &[u32]) -> anyhow::Result<()> {
    if cpus.is_empty() {
        return Ok(());
    }
    let allowed = threads::cpus().context("pumps")?;
    match cpus.iter().find(|cpu| !allowed.contains(cpu)) {
        Some(cpu) => anyhow::bail!(
            "pumps: cannot bind a prober to CPU {cpu}: this process may use {allowed:?}"
        ),
        None => Ok(()),
    }
}

impl Daemon {
    /// Adds a prober if one has been busy for longer than a moment.
    ///
    /// # Errors
    /// If the kernel's programs cannot be updated.
    pub(super) async fn scale(&mut self) -> anyhow::Result<()> {
        let probers = self.monitor.probers();
        let busiest = self.monitor.live.observed.probers.busy().fold(0.0, f64::max);
        self.scale.busy_checks = match busiest {
            SATURATED.. => self.scale.busy_checks + 3,
            BUSY.. => self.scale.busy_checks + 1,
            _ => 0,
        };
        if self.scale.busy_checks < BUSY_CHECKS {
            return Ok(());
        }
        if !self.scale.allows_more_than(probers) {
            return Ok(());
        }
        if rate_to_share(&self.fleet) == 0.0 {
            self.scale.busy_checks = 0;
            return Ok(());
        }
        if let Err(error) = self.monitor.add_prober() {
            tracing::warn!("a prober is busy, and another one cannot be added: {error:#}");
            self.scale.most = probers;
            return Ok(());
        }
        // The receivers must know its ports before the first ping.
        self.router.update_receivers(&mut self.monitor, &self.fleet)?;
        self.router.interfaces.equip(&self.monitor).await?;
        self.router.update_engines(&mut self.monitor).await;
        self.monitor.share(self.fleet.clone());
        tracing::info!(
            "{} probers share the fleet now: one was busy for {:.0} % of its time",
            probers + 1,
            busiest * 100.0
        );
        Ok(())
    }
}
