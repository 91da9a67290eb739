//! Resolves names in the background, for as long as somebody wants their addresses.
//!
//! A name is resolved again when its TTL expires or its host becomes `critical`, but after 5 s at
//! the earliest and one hour at the latest. Unless the target has `beats_from: target`, its name is
//! resolved at most once per `interval`, or per `confirm_interval` if that is set. Changes to
//! `/etc/hosts` and `/etc/resolv.conf` apply within seconds.

use std::{
    net::IpAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use heartprobe_os::supervisor::{self, Duty};
use tokio::{
    sync::{mpsc, watch},
    time::{MissedTickBehavior, interval, sleep_until},
};

use super::{
    AT_ONCE, Addresses, LookupResult, System, VanishedNames,
    names::{Change, Names, summary},
};

/// How often `/etc/resolv.conf` and `/etc/hosts` are checked for changes.
const CHECK: Duration = Duration::from_secs(5);

/// While lookups are in progress, new addresses are batched for the first duration, and failures for the second.
const COLLECT: Duration = Duration::from_millis(100);
const COLLECT_FAILURES: Duration = Duration::from_secs(5);

/// Minimum time between two deliveries of addresses. Applying one address costs as much as applying all.
const DELIVERY_INTERVAL: Duration = Duration::from_secs(1);

/// Minimum time between two log lines about failures.
const QUIET: Duration = Duration::from_mins(1);

/// Names that are logged one by one when many move together.
const MAX_LOGGED: usize = 3;

/// A task that resolves names. It ends when this is dropped.
#[derive(Debug)]
pub struct NameFollower {
    wanted: watch::Sender<WantedNames>,
    rechecks: mpsc::UnboundedSender<Box<str>>,
    addresses: watch::Receiver<Arc<Addresses>>,
    vanished: watch::Receiver<Arc<VanishedNames>>,
}

/// The names to resolve.
#[derive(Debug, Default)]
struct WantedNames {
    names: Vec<(Box<str>, Duration)>,
    /// Incremented to request an immediate retry of the failed names.
    retries: u64,
}

impl NameFollower {
    /// Starts the task. It has no names yet.
    pub fn start() -> Self {
        let (wanted, names) = watch::channel(WantedNames::default());
        let (found, addresses) = watch::channel(Arc::default());
        let (rechecks, suspects) = mpsc::unbounded_channel();
        let task = LookupTask::new(found);
        let vanished = task.vanished.subscribe();
        tokio::spawn(supervisor::task("names", Duty::Auxiliary, task.run(names, suspects)));
        Self { wanted, rechecks, addresses, vanished }
    }

    /// Returns the names that DNS has no address for. The allocation changes only with the content.
    pub fn vanished(&self) -> Arc<VanishedNames> {
        self.vanished.borrow().clone()
    }

    /// Follows these names from now on, and no others. New names are looked up at once. Each comes
    /// with the time between two uses of its address, which extends a shorter TTL.
    pub fn follow<'a>(&self, names: impl Iterator<Item = (&'a str, Duration)>) {
        let names = names.map(|(name, interval)| (name.into(), interval)).collect();
        self.wanted.send_modify(|wanted| wanted.names = names);
    }

    /// Returns whether it follows any name.
    pub fn has_names(&self) -> bool {
        !self.wanted.borrow().names.is_empty()
    }

    /// Looks a name up again before its TTL ends, because its host may have moved.
    pub fn recheck(&self, name: &str) {
        // The task ends only by a panic, which the supervisor reports.
        let _ = self.rechecks.send(name.into());
    }

    /// Retries the failed names at once.
    pub fn retry_failed(&self) {
        self.wanted.send_modify(|wanted| wanted.retries += 1);
    }

    /// Waits for new addresses, or for a change of the vanished names.
    ///
    /// # Errors
    /// If the task has ended, which only a panic can cause.
    pub async fn changed(&mut self) -> Result<(), watch::error::RecvError> {
        self.addresses.changed().await
    }

    /// Returns the addresses that are known now.
    pub fn addresses(&self) -> Arc<Addresses> {
        self.addresses.borrow().clone()
    }
}

struct LookupTask {
    system: Arc<System>,
    names: Names,
    lookups: FuturesUnordered<BoxFuture<'static, (Arc<str>, LookupResult)>>,
    found: watch::Sender<Arc<Addresses>>,
    vanished: watch::Sender<Arc<VanishedNames>>,
    /// Since when there are addresses that were not published.
    changed: Option<Instant>,
    /// When addresses were last published.
    published: Option<Instant>,
    moved: Vec<(Arc<str>, IpAddr)>,
    /// Since when there are failures that were not logged.
    failed: Option<Instant>,
    /// The last log line about failures, unless all names have been resolved since.
    logged: Option<Instant>,
    /// The last value seen of [`WantedNames::retries`].
    retries: u64,
}

impl LookupTask {
    fn new(found: watch::Sender<Arc<Addresses>>) -> Self {
        Self {
            system: Arc::new(System::read()),
            names: Names::default(),
            lookups: FuturesUnordered::new(),
            found,
            vanished: watch::Sender::default(),
            changed: None,
            published: None,
            moved: Vec::new(),
            failed: None,
            logged: None,
            retries: 0,
        }
    }

    async fn run(
        mut self,
        mut wanted: watch::Receiver<WantedNames>,
        mut suspects: mpsc::UnboundedReceiver<Box<str>>,
    ) {
        let mut check = interval(CHECK);
        check.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let wake = self.turn(Instant::now());
            tokio::select! {
                changed = wanted.changed() => {
                    if changed.is_err() {
                        break;
                    }
                    let wanted = wanted.borrow_and_update();
                    let names = wanted.names.iter().map(|(name, interval)| (&**name, *interval));
                    self.names.set(names, Instant::now());
                    if std::mem::replace(&mut self.retries, wanted.retries) != wanted.retries {
                        self.names.retry(Instant::now());
                        self.logged = None;
                        self.read_system();
                    }
                    self.read_hosts_file();
                }
                _ = check.tick() => {
                    if self.read_system() {
                        self.read_hosts_file();
                    }
                }
                Some(name) = suspects.recv() => self.names.recheck(&name),
                Some((name, answer)) = self.lookups.next() => self.end(&name, answer),
                () = sleep_until(wake.unwrap_or_else(Instant::now).into()), if wake.is_some() => {}
            }
        }
    }

    /// Starts the lookups that are due, and publishes new addresses. Returns when there is something to do again.
    fn turn(&mut self, now: Instant) -> Option<Instant> {
        while self.lookups.len() < AT_ONCE
            && let Some(name) = self.names.begin(now)
        {
            let system = self.system.clone();
            self.lookups.push(Box::pin(async move {
                let answer = system.look_up(&name).await;
                (name, answer)
            }));
        }
        let is_calm = self.lookups.is_empty();
        let wait = |collect| if is_calm { Duration::ZERO } else { collect };
        let paused_until = self.published.map_or(now, |last| last + DELIVERY_INTERVAL);
        let publish = self.changed.map(|since| paused_until.max(since + wait(COLLECT)));
        if publish.is_some_and(|at| at <= now) {
            self.publish();
            self.published = Some(now);
        }
        let quiet_until = self.logged.map_or(now, |last| last + QUIET);
        let log = self.failed.map(|since| quiet_until.max(since + wait(COLLECT_FAILURES)));
        if log.is_some_and(|at| at <= now) {
            self.log_failures(now);
        } else if is_calm && self.logged.is_some() && self.names.failures().next().is_none() {
            tracing::info!("all {} names resolved", self.names.iter().len());
            self.logged = None;
        }
        let due = self.names.next_due().filter(|_| self.lookups.len() < AT_ONCE);
        [due, publish, log].into_iter().flatten().filter(|&at| at > now).min()
    }

    /// Reloads `/etc/resolv.conf` and `/etc/hosts` if they have changed, and then looks up every name again.
    fn read_system(&mut self) -> bool {
        if self.system.is_current() {
            return false;
        }
        self.system = Arc::new(System::read());
        self.lookups.clear();
        self.names.expire(Instant::now());
        true
    }

    /// Resolves the names in `/etc/hosts` at once, so that they do not queue behind DNS lookups.
    fn read_hosts_file(&mut self) {
        let names: Vec<_> = self.names.iter().cloned().collect();
        for name in names {
            if let Some(answer) = self.system.in_hosts(&name) {
                self.end(&name, answer);
            }
        }
    }

    fn end(&mut self, name: &Arc<str>, answer: LookupResult) {
        let now = Instant::now();
        match self.names.end(name, answer, now) {
            Change::None => {}
            Change::Failed => {
                self.failed.get_or_insert(now);
            }
            Change::Resolved => {
                self.changed.get_or_insert(now);
            }
            Change::Moved(address) => {
                self.changed.get_or_insert(now);
                self.moved.push((name.clone(), address));
            }
        }
        if self.names.take_new_sets() {
            self.changed.get_or_insert(now);
        }
    }

    fn publish(&mut self) {
        self.changed = None;
        let moved = std::mem::take(&mut self.moved);
        for (name, address) in moved.iter().take(MAX_LOGGED) {
            tracing::info!(%name, %address, "{name} is now at {address}");
        }
        if moved.len() > MAX_LOGGED {
            let more = moved.len() - MAX_LOGGED;
            tracing::info!(count = more, "{more} more names have new addresses");
        }
        let vanished = self.names.vanished();
        if vanished != **self.vanished.borrow() {
            self.vanished.send_replace(vanished.into());
        }
        self.found.send_replace(Arc::new(self.names.addresses()));
    }

    fn log_failures(&mut self, now: Instant) {
        self.failed = None;
        let failed = self.names.failures().count();
        if failed > 0 {
            let summary = summary(self.names.failures());
            tracing::warn!(
                failed,
                "{failed} of {} names not resolved: {summary}",
                self.names.iter().len()
            );
            self.logged = Some(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn names_are_followed_until_removed() {
        let mut follower = NameFollower::start();
        follower.follow(
            ["LocalHost", "no-such-host.invalid"].into_iter().map(|name| (name, Duration::ZERO)),
        );
        follower.changed().await.unwrap();
        let addresses = follower.addresses();
        assert!(addresses.get("localhost").is_some_and(|ip| ip.is_loopback()));
        assert_eq!(addresses.get("no-such-host.invalid"), None);
    }
}
