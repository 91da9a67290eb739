//! The thread that collects the certificates that the probes have seen.

use std::{
    convert::Infallible,
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

use heartprobe_fleet::{Class, Fleet, HttpQuery};
use heartprobe_live::snapshot::Live;
use heartprobe_os::{clock, supervisor, threads};
use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;

use crate::{
    board::CertificateBoard,
    inventory::{Intervals, Inventory, Sightings},
    storage::Saver,
};

/// The time between two rounds.
const INTERVAL: Duration = Duration::from_secs(1);

/// With very many certificates, the pause is so many times as long as a round.
const PAUSE: u32 = 50;

pub struct Watcher {
    live: Arc<Live>,
    board: Arc<CertificateBoard>,
    saver: Option<Saver>,
    inventory: Inventory,
    /// The fleet from which the next two fields are derived.
    fleet: Arc<Fleet>,
    /// The numbers and keys of this monitor's targets that may use TLS.
    own: Vec<(TargetIndex, u64)>,
    /// Such targets of all shards.
    all: Intervals,
}

impl Watcher {
    pub fn new(live: Arc<Live>, board: Arc<CertificateBoard>, saver: Option<Saver>) -> Self {
        Self {
            inventory: Inventory::restore(&board.list.load(), clock::monotonic()),
            live,
            board,
            saver,
            fleet: Arc::default(),
            own: Vec::new(),
            all: Intervals::new(),
        }
    }

    pub fn run(mut self, stopped: &mpsc::Receiver<Infallible>) {
        threads::lower_priority();
        let mut pause = INTERVAL;
        while supervisor::receive(stopped, pause) == Err(mpsc::RecvTimeoutError::Timeout) {
            let began = Instant::now();
            self.follow_fleet();
            self.collect();
            pause = (began.elapsed() * PAUSE).clamp(INTERVAL, 10 * INTERVAL);
        }
    }

    fn follow_fleet(&mut self) {
        let fleet = self.live.fleet.load_full();
        if Arc::ptr_eq(&fleet, &self.fleet) {
            return;
        }
        self.own = with_tls(&fleet)
            .map(|(index, key, _)| (index, key))
            .collect();
        self.all = with_tls(fleet.whole())
            .map(|(_, key, interval)| (key, interval))
            .collect();
        // A target is not removed merely because the fleet or its list has not been read yet.
        if !fleet.groups.is_empty() && fleet.unread.is_empty() {
            self.inventory.retain(&self.all);
        }
        self.fleet = fleet;
    }

    fn collect(&mut self) {
        let observed = &self.live.observed;
        let own = self.own.iter().filter_map(|&(index, key)| {
            // Another monitor may reach it, and see its renewal.
            let is_silent = observed.target_states.opinion(index).state == State::Dead;
            let certificate = observed.connections.certificate(index);
            let is_known = certificate.is_some() || observed.connections.is_plain(index);
            (is_known && !is_silent).then_some((key, certificate))
        });
        let own: Sightings = own.collect();
        if own != **self.board.own.load() {
            self.board.own.store(own.into());
        }
        let now = clock::monotonic();
        self.inventory
            .update(&self.all, &self.board.sightings(now), now);
        let list = Arc::new(self.inventory.list(now));
        self.board.list.store(list.clone());
        if let Some(saver) = &mut self.saver {
            saver.save(list);
        }
    }
}

/// Returns number, key and interval of the targets that may use TLS.
fn with_tls(fleet: &Fleet) -> impl Iterator<Item = (TargetIndex, u64, Duration)> {
    let may_use_tls =
        |class: &Class| class.pinged && class.http.as_ref().is_some_and(HttpQuery::may_use_tls);
    let targets = fleet.classes.iter().any(may_use_tls).then(|| fleet.iter());
    targets
        .into_iter()
        .flatten()
        .filter_map(move |(index, target)| {
            let class = fleet.class_of(target);
            may_use_tls(class).then(|| (index, fleet.key_of(target), class.interval))
        })
}
