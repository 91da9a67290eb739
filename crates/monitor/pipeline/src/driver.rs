//! The prober's thread. It runs the prober's turns with the real engines and clock, and sleeps in between.

use std::{
    io,
    sync::{Arc, mpsc},
    time::Duration,
};

use heartprobe_engine::BeatSockets;
use heartprobe_kernel::{AckLease, Pages};
use heartprobe_live::snapshot::Live;
use heartprobe_metrics::MonitorMetrics;
use heartprobe_net::udp::{Waker, wait};
use heartprobe_os::{clock, clock::SystemClock, threads};
use heartprobe_prober::{DirectoryChange, Prober};
use heartprobe_rows::engine::EngineError;
use heartprobe_time::Moment;

use super::{engines::ProberEngines, prober_command::ProberCommand, publisher::PublisherMessage};

/// During a shorter sleep, replies do not wake the thread. The kernel timestamps them, and one batched read costs less than a
/// wakeup for each.
const SHORT_WAIT: Duration = Duration::from_millis(5);

/// While many beats arrive, the thread reads them at this interval. Even the default socket buffer
/// holds what one thread can answer in that time.
const BEAT_BATCHING: Duration = Duration::from_millis(1);

/// The period over which the thread's utilisation is measured.
const LOAD_PERIOD: Duration = Duration::from_secs(1);

/// A prober with all that it needs to run.
pub struct Driver {
    /// The prober's number.
    pub number: u8,
    /// The CPU that the thread is bound to; `None`: any.
    pub cpu: Option<u32>,
    /// The prober, before its first turn.
    pub prober: Prober,
    /// What it sends and receives with.
    pub engines: ProberEngines,
    /// The kernel's directory of services, where it takes beats in.
    pub directory: Option<Arc<Pages>>,
    /// The lease under which the kernel acknowledges beats.
    pub ack_lease: Option<AckLease>,
    /// Carries the prober's reports to the publisher.
    pub reports: mpsc::Sender<PublisherMessage>,
    /// Its health is written here.
    pub live: Arc<Live>,
    /// The engines' own health.
    pub metrics: Arc<MonitorMetrics>,
}

/// Gives commands to the thread.
#[derive(Clone, Debug)]
pub struct Commander {
    commands: mpsc::Sender<ProberCommand>,
    waker: Waker,
}

/// The running thread.
#[derive(Debug)]
pub struct Handle {
    /// Gives commands to it.
    pub commander: Commander,
    thread: threads::Thread<Result<(), EngineError>>,
}

impl Commander {
    /// Gives a command, which is carried out before the next turn. Nothing happens if the thread has ended.
    pub fn command(&self, command: ProberCommand) {
        if self.commands.send(command).is_ok() {
            self.waker.wake();
        }
    }
}

impl Handle {
    /// Calls [`Commander::command`].
    pub fn command(&self, command: ProberCommand) {
        self.commander.command(command);
    }

    /// Returns whether the thread has ended, which it does only when told to or when it cannot go on.
    pub fn has_ended(&self) -> bool {
        self.thread.is_finished()
    }

    /// Ends the thread and waits for it.
    ///
    /// # Errors
    /// With what ended it, if it had not been told to.
    pub fn stop(self) -> anyhow::Result<()> {
        self.command(ProberCommand::Stop);
        match self.thread.join() {
            Ok(ended) => Ok(ended?),
            Err(_) => anyhow::bail!("the prober's thread panicked"),
        }
    }
}

impl Driver {
    /// Starts the thread.
    ///
    /// # Errors
    /// When the system gives none.
    pub fn start(self) -> io::Result<Handle> {
        let (commands, inbox) = mpsc::channel();
        let waker = Waker::new()?;
        let woken = waker.clone();
        let name = match self.number {
            0 => "prober".into(),
            number => format!("prober-{number}"),
        };
        let thread = threads::spawn(&name, move || self.run(&inbox, &woken))?;
        Ok(Handle { commander: Commander { commands, waker }, thread })
    }

    fn run(
        mut self,
        commands: &mpsc::Receiver<ProberCommand>,
        waker: &Waker,
    ) -> Result<(), EngineError> {
        if let Some(cpu) = self.cpu {
            threads::bind(cpu).map_err(|error| EngineError::Cpu { cpu, error })?;
        }
        if let Some(engines) = self.engines.real() {
            engines.connections.prober = Some(waker.clone());
        }
        let mut measured = ThreadUsage::since(clock::monotonic());
        loop {
            self.live.observed.probers.turn(self.number);
            loop {
                match commands.try_recv() {
                    Ok(ProberCommand::Stop) | Err(mpsc::TryRecvError::Disconnected) => {
                        return Ok(());
                    }
                    Ok(command) => self.handle(command)?,
                    Err(mpsc::TryRecvError::Empty) => break,
                }
            }
            self.prober.turn(self.engines.as_engine(), &SystemClock)?;
            self.forward_reports();
            let now = clock::monotonic();
            if let Some(lease) = &mut self.ack_lease {
                lease.renew(now);
            }
            if let Some(share) = measured.until(now) {
                self.live.observed.probers.set_busy(self.number, share);
            }
            self.wait(waker)?;
            measured.waited(clock::monotonic());
        }
    }

    fn handle(&mut self, command: ProberCommand) -> Result<(), EngineError> {
        match command {
            ProberCommand::Fleet(fleet, steps) => {
                if let Some(engines) = self.engines.real() {
                    super::engines::set_fleet(engines, &fleet);
                }
                self.prober.set_fleet(fleet, steps);
            }
            ProberCommand::Links(links, interfaces) => {
                if let Some(kernel) =
                    self.engines.real().and_then(|engines| engines.kernel.as_mut())
                {
                    kernel.keep(&links);
                }
                if let Some(engines) = self.engines.real() {
                    engines.sockets.set_links(&links, &interfaces);
                }
                self.prober.set_links(links, interfaces);
            }
            ProberCommand::Interfaces(interfaces, checked) => {
                self.prober.set_links_checked(checked);
                self.prober.set_interfaces(&interfaces, clock::monotonic());
            }
            ProberCommand::FrameLoss(loss) => self.prober.lose_frames(loss),
            ProberCommand::ProberShare(share) => self.prober.set_share(share),
            ProberCommand::TellBeat(to, service) => {
                self.prober.tell_beat(to, service, clock::monotonic());
            }
            ProberCommand::HearBeat(from, beat) => {
                self.prober.hear_beat(from, &beat, clock::monotonic());
            }
            ProberCommand::Engines(command) => self.engines.handle(command, &self.metrics)?,
            ProberCommand::Stop => {}
        }
        Ok(())
    }

    /// Forwards the reports and directory changes of the last turn.
    fn forward_reports(&mut self) {
        let changes = self.prober.take_directory_changes();
        if let Some(directory) = &self.directory {
            for change in changes {
                match change {
                    DirectoryChange::Remove(identity) => directory.remove_service(identity),
                    DirectoryChange::Insert(identity, row) => {
                        if let Some(host) = self.prober.host_of(row) {
                            directory.insert_service(identity, row, host);
                        }
                    }
                }
            }
        }
        if self.prober.take_link_check_request() {
            self.live.observed.probers.link_checks.notify_one();
        }
        let reports = self.prober.take_reports();
        if !reports.is_empty() {
            // Its reader ends after this thread.
            let _ = self.reports.send(PublisherMessage::Reports(reports));
        }
    }

    /// Waits until the next turn is due, or until there is something to do before.
    fn wait(&mut self, waker: &Waker) -> io::Result<()> {
        let now = clock::monotonic();
        let mut next = self.prober.next_turn(now);
        let beats = self.engines.real().and_then(|engines| engines.beats.as_ref());
        if beats.is_some_and(BeatSockets::is_busy) {
            next = next.min(now + BEAT_BATCHING);
        }
        let is_nap = next.since(now) < SHORT_WAIT.as_nanos() as u64;
        let watches = self.engines.real().filter(|_| !is_nap).map(|engines| engines.watches());
        wait(watches.into_iter().flatten(), waker, next)
    }
}

/// Measures how busy the thread is.
struct ThreadUsage {
    /// When the measurement and the last turn began.
    since: Moment,
    turned: Moment,
    /// For how long it has worked since, ns.
    worked: u64,
}

impl ThreadUsage {
    fn since(now: Moment) -> Self {
        Self { since: now, turned: now, worked: 0 }
    }

    /// Ends a turn at `now`. At the end of a measuring period, returns the thread's utilisation from 0 to 1.
    fn until(&mut self, now: Moment) -> Option<f64> {
        self.worked += now - self.turned;
        let passed = now - self.since;
        (passed >= LOAD_PERIOD.as_nanos() as u64).then(|| {
            let share = self.worked as f64 / passed as f64;
            *self = Self::since(now);
            share
        })
    }

    /// The next turn begins at `now`.
    fn waited(&mut self, now: Moment) {
        self.turned = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_time_is_not_busy_time() {
        let period = LOAD_PERIOD.as_nanos() as u64;
        let mut busy = ThreadUsage::since(Moment(0));
        assert_eq!(busy.until(Moment(period / 4)), None);
        busy.waited(Moment(period / 2));
        assert_eq!(busy.until(Moment(period)), Some(0.75));
        busy.waited(Moment(2 * period));
        assert_eq!(busy.until(Moment(2 * period)), Some(0.0));
    }
}
