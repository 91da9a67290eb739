//! The loop of the daemon: waits for changes, and applies those that are ready. It never waits for DNS, a disk, a client, or the
//! plan of a large fleet.

use std::{sync::Arc, time::Duration};

use heartprobe_pipeline::Supervision;
use heartprobe_web::ReloadRequest;
use tokio::{signal::unix::Signal, sync::mpsc, time::interval};

use super::{Daemon, changes::Progress, link_check, loading, moved_hosts, reload::PendingReload};

/// How often the daemon checks that probers and publisher run, and whether interfaces have lost frames.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// How often interfaces are checked: their driver may have been set up again, or may now support an engine.
const INTERFACE_INTERVAL: Duration = Duration::from_secs(2);

/// How often new services are adopted, all at once, because a new fleet takes some time.
const ADOPTION_INTERVAL: Duration = Duration::from_secs(1);

impl Daemon {
    /// Applies changes until a prober or the publisher ends, which happens only after an error.
    pub async fn follow(
        &mut self,
        reloads: &mut mpsc::Receiver<ReloadRequest>,
        mut hangup: Option<&mut Signal>,
    ) -> anyhow::Result<()> {
        let mut reading = None;
        let reads = Arc::new(tokio::sync::Semaphore::new(super::reload::MAX_READS));
        let mut link_checks = link_check::start(self.monitor.live.clone());
        let mut supervision = Supervision::default();
        let mut events = self.monitor.live.events.subscribe();
        let mut look = interval(CHECK_INTERVAL);
        let mut again = interval(INTERFACE_INTERVAL);
        let mut adopt = interval(ADOPTION_INTERVAL);
        loop {
            self.plan();
            if self.router.hops_due && !self.router.hops.is_busy() {
                self.router.find_hops(&self.monitor, self.fleet.clone());
            }
            let version = self.fleet.version;
            let is_idle = matches!(self.progress, Progress::Idle);
            let awaits_fleet = match self.progress {
                Progress::Ready(..) => !self.router.hops.is_busy(),
                Progress::Settling(..) => true,
                Progress::Idle | Progress::Planning(_) | Progress::Routing(..) => false,
            };
            // One reload at a time: otherwise the success of one could be reported after the failure of the next.
            let may_read =
                reading.is_none() && self.due.config.is_none() && !self.progress.is_reload();
            tokio::select! {
                _ = look.tick() => {
                    anyhow::ensure!(!self.monitor.has_ended(), "a prober or the publisher has ended");
                    anyhow::ensure!(!self.features.has_failed(), "the thread of a feature has ended");
                    supervision.check(&self.monitor.live, &self.monitor.metrics)?;
                    self.router.poll_frame_losses(&mut self.monitor);
                    moved_hosts::recheck(&mut events, &self.fleet, &self.names);
                }
                Ok(()) = self.router.network.changed() => self.router.update_network(&mut self.monitor),
                Some(check) = link_checks.recv() => self.router.use_link_check(&mut self.monitor, &check),
                routes = self.router.hops.ready() => self.use_routes(routes?).await?,
                Ok(()) = self.names.changed() => {
                    self.due.names = true;
                    self.monitor.set_vanished_names(self.names.vanished());
                }
                Ok(()) = self.discovery.files.changed() => self.due.lists = true,
                Ok(()) = self.share.changed() => self.due.share = true,
                plan = self.planner.ready() => self.finish_plan(plan?),
                () = self.monitor.live.observed.probers.until_settled(version), if awaits_fleet => self.settled(),
                loaded = loading::loaded(&mut self.loading) => self.router.use_programs(&mut self.monitor, loaded).await?,
                _ = again.tick() => {
                    self.router.update_engines(&mut self.monitor).await;
                    self.scale().await?;
                    // The state is saved from the fleet that readers see.
                    if self.monitor.live.observed.probers.is_ready() && self.monitor.live.fleet.load().unread.is_empty() {
                        self.earlier = None;
                    }
                }
                // Others wait for the next time.
                _ = adopt.tick(), if is_idle => self.due.sources |= self.adoption.update(|| self.capacity.left(&self.fleet)),
                Some(()) = async { hangup.as_mut()?.recv().await }, if may_read => reading = Some(PendingReload::start(&reads, &self.path, self.features.sections(), None)),
                Some(answer) = reloads.recv(), if may_read => {
                    reading = Some(PendingReload::start(&reads, &self.path, self.features.sections(), Some(answer)));
                }
                Some((config, answer)) = PendingReload::end(&mut reading) => {
                    match config {
                        Ok(config) => self.due.config = Some((Box::new(config), answer)),
                        Err(error) => self.reloaded(Err(error), answer),
                    }
                }
            }
        }
    }
}
