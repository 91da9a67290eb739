//! The thread that collects the certificates that the probes have seen.

use std::{
    convert::Infallible,
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

use heartprobe_fleet::{Class, Fleet};
use heartprobe_live::snapshot::Live;
use heartprobe_os::{clock, supervisor, threads};
use heartprobe_storage::{Reading, Saver};
use heartprobe_verdicts::{connection::ChainOwner, verdict::State};
use probe_common::index::TargetIndex;

use crate::{
    board::CertificateBoard,
    inventory::{Intervals, Inventory, Sightings, chain_key},
    storage::CertificateFile,
};

/// The time between two rounds.
const INTERVAL: Duration = Duration::from_secs(1);

/// With very many certificates, the pause is so many times as long as a round.
const PAUSE: u32 = 50;

struct WatchedChain {
    target: TargetIndex,
    owner: ChainOwner,
    key: u64,
    interval: Duration,
}

pub struct Watcher {
    live: Arc<Live>,
    board: Arc<CertificateBoard>,
    saver: Option<Saver>,
    /// The list of the last run, until the disk has returned it.
    reading: Option<Reading<CertificateFile>>,
    inventory: Inventory,
    /// The fleet from which the next two fields are derived.
    fleet: Arc<Fleet>,
    /// The chains of this monitor's targets.
    own: Vec<WatchedChain>,
    /// The chains of all shards.
    all: Intervals,
}

impl Watcher {
    pub fn new(
        live: Arc<Live>,
        board: Arc<CertificateBoard>,
        reading: Option<Reading<CertificateFile>>,
    ) -> Self {
        let mut watcher = Self {
            inventory: Inventory::default(),
            live,
            board,
            saver: None,
            reading,
            fleet: Arc::default(),
            own: Vec::new(),
            all: Intervals::new(),
        };
        watcher.restore();
        watcher
    }

    pub fn run(mut self, stopped: &mpsc::Receiver<Infallible>) {
        threads::yield_to_probers();
        let mut pause = INTERVAL;
        while supervisor::receive(stopped, pause) == Err(mpsc::RecvTimeoutError::Timeout) {
            let began = Instant::now();
            self.restore();
            self.follow_fleet();
            self.collect();
            pause = (began.elapsed() * PAUSE).clamp(INTERVAL, 10 * INTERVAL);
        }
    }

    /// Takes in the list of the last run once it is read, and starts to save.
    fn restore(&mut self) {
        let Some(list) = self.reading.as_mut().and_then(Reading::take) else {
            return;
        };
        let now = clock::monotonic();
        self.inventory.add_earlier(Inventory::restore(&list, now));
        self.board.list.store(self.inventory.list(now).into());
        // The list may have targets that the fleet no longer has.
        self.fleet = Arc::default();
        let file = CertificateFile::new(self.board.clone(), list.into());
        self.saver = self.reading.take().map(|reading| reading.keep(file));
    }

    fn follow_fleet(&mut self) {
        let fleet = self.live.fleet.load_full();
        if Arc::ptr_eq(&fleet, &self.fleet) {
            return;
        }
        self.own = chains(&fleet).collect();
        self.all = chains(fleet.whole()).map(|chain| (chain.key, chain.interval)).collect();
        // A target is not removed merely because the fleet or its list has not been read yet.
        if !fleet.groups.is_empty() && fleet.unread.is_empty() {
            self.inventory.retain(&self.all);
        }
        self.fleet = fleet;
    }

    fn collect(&mut self) {
        let observed = &self.live.observed;
        let settings = self.board.settings.load();
        let time = clock::unix_millis();
        let last = self.board.own.load_full();
        let own = self.own.iter().filter_map(|watched| {
            let chain = observed.connections.chain(watched.target, watched.owner)?;
            // Another monitor may reach it, and see its renewal.
            let is_silent = observed.target_states.opinion(watched.target).state == State::Dead;
            if is_silent || chain.is_refused() {
                return None;
            }
            let certificate = settings.most_urgent(&chain.certificates, time);
            let shown = match last.get(&watched.key) {
                Some(same) if same.as_deref() == certificate => same.clone(),
                _ => certificate.cloned().map(Arc::new),
            };
            Some((watched.key, shown))
        });
        let own: Sightings = own.collect();
        if own != *last {
            self.board.own.store(own.into());
        }
        let now = clock::monotonic();
        self.inventory.update(&self.all, &self.board.sightings(now), now);
        self.board.list.store(self.inventory.list(now).into());
        if let Some(saver) = &self.saver {
            saver.wake();
        }
    }
}

/// Returns the chains that the targets of a class can have.
fn owners(class: &Class) -> &'static [ChainOwner] {
    match class.query.as_ref().filter(|_| class.pinged) {
        Some(query) if query.follows_redirects() => &ChainOwner::ALL,
        Some(query) if query.uses_tls() => &[ChainOwner::Site],
        _ => &[],
    }
}

fn chains(fleet: &Fleet) -> impl Iterator<Item = WatchedChain> {
    let has_any = fleet.classes.iter().any(|class| !owners(class).is_empty());
    let targets = has_any.then(|| fleet.iter()).into_iter().flatten();
    targets.flat_map(move |(index, target)| {
        let class = fleet.class_of(target);
        owners(class).iter().map(move |&owner| WatchedChain {
            target: index,
            owner,
            key: chain_key(fleet.key_of(target), owner),
            interval: class.interval,
        })
    })
}
