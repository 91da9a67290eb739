//! The incidents as readers see them. The monitor's tracker publishes them.

pub mod archive;
pub mod report;

use std::{
    collections::HashMap,
    path::PathBuf,
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use heartprobe_core::{fleet::Fleet, time::Moment};
use heartprobe_incidents::{Domains, Headline, Incident, IncidentSettings};
use heartprobe_sys::{clock, network::Network};
use tokio::sync::watch;

/// How many ended incidents stay in memory.
pub const RECENT: usize = 1_000;

/// An ended incident has a series of 0 for this long, and for at least this many scrapes. A Prometheus that missed the 0 would
/// go on alerting.
const ZERO_TIME: Duration = Duration::from_mins(15);
const ZERO_SCRAPES: u64 = 20;

/// How far back the shipped rules look for the last sample of an incident.
const RULE_RANGE: Duration = Duration::from_hours(24);

/// For how long the end of an incident is announced to other monitors.
const END_ANNOUNCED: Duration = Duration::from_mins(1);

/// For how long an announcement of another monitor counts.
const HEARD: Duration = Duration::from_secs(30);

/// Bounds what other monitors can make this one remember.
const MOST_HEARD: usize = 100_000;

/// The incidents, and what their tracker needs from other threads.
#[derive(Debug, Default)]
pub struct IncidentBoard {
    /// The configuration.
    pub settings: ArcSwap<IncidentSettings>,
    /// The routes by which gateways are named.
    pub network: ArcSwap<Network>,
    /// The folder of the [`archive`], if there is one.
    pub folder: OnceLock<PathBuf>,
    current: watch::Sender<Arc<Incidents>>,
    scrapes: AtomicU64,
    heard: Mutex<HashMap<String, (Headline, Moment)>>,
    domains: Mutex<Option<(Arc<Domains>, Arc<Network>)>>,
}

/// The incidents at one moment.
#[derive(Clone, Debug, Default)]
pub struct Incidents {
    /// The most urgent first.
    pub open: Vec<Arc<Incident>>,
    /// The last ones that ended, the oldest first, each with the number of scrapes until then.
    ended: Vec<(Arc<Incident>, u64)>,
}

impl Incidents {
    /// Returns the last incidents that ended, the newest first.
    pub fn ended(&self) -> impl Iterator<Item = &Arc<Incident>> {
        self.ended.iter().rev().map(|(incident, _)| incident)
    }

    /// Returns an open or recent incident.
    pub fn find(&self, id: &str) -> Option<&Arc<Incident>> {
        self.open
            .iter()
            .chain(self.ended())
            .find(|incident| incident.headline.id == id)
    }
}

/// Returns the time since an incident ended.
fn time_since_end(incident: &Incident) -> Duration {
    let now = clock::unix_millis();
    Duration::from_millis(now.saturating_sub(incident.headline.ended.unwrap_or(now)))
}

impl IncidentBoard {
    /// Returns the incidents.
    pub fn current(&self) -> Arc<Incidents> {
        self.current.borrow().clone()
    }

    /// Follows the opening and ending of incidents.
    pub fn follow(&self) -> watch::Receiver<Arc<Incidents>> {
        self.current.subscribe()
    }

    /// Publishes all open incidents, and those that have just ended.
    pub fn publish(&self, mut open: Vec<Arc<Incident>>, ended: Vec<Arc<Incident>>) {
        open.sort_by_key(|incident| {
            std::cmp::Reverse((
                incident.headline.severity,
                incident.affected,
                incident.headline.opened,
            ))
        });
        let scrapes = self.scrapes.load(Relaxed);
        self.current.send_if_modified(|current| {
            let current = Arc::make_mut(current);
            let is_news = !ended.is_empty() || open.len() != current.open.len();
            current.open = open;
            current
                .ended
                .extend(ended.into_iter().map(|incident| (incident, scrapes)));
            current
                .ended
                .drain(..current.ended.len().saturating_sub(RECENT));
            is_news
        });
    }

    /// Counts a scrape, and returns the incidents that have a series in it.
    pub fn scrape(&self) -> Vec<Arc<Incident>> {
        let scrapes = self.scrapes.fetch_add(1, Relaxed);
        let current = self.current();
        let ended = current.ended.iter().filter(|(incident, before)| {
            let age = time_since_end(incident);
            age < ZERO_TIME || age < RULE_RANGE && scrapes < before + ZERO_SCRAPES
        });
        current
            .open
            .iter()
            .chain(ended.map(|(incident, _)| incident))
            .cloned()
            .collect()
    }

    /// Returns what other monitors should know: the open incidents, and the end of those that they may hold open.
    pub fn announcements(&self) -> Vec<Arc<Incident>> {
        let (current, heard) = (self.current(), self.heard());
        let ended = current.ended().filter(|incident| {
            let is_open_elsewhere = heard
                .get(&incident.headline.id)
                .is_some_and(|(headline, _)| headline.ended.is_none());
            is_open_elsewhere || time_since_end(incident) < END_ANNOUNCED
        });
        current.open.iter().chain(ended).cloned().collect()
    }

    /// Notes what another monitor announces at `now`.
    pub fn hear(&self, headline: Headline, now: Moment) {
        let mut heard = self.heard();
        let has_ended = heard
            .get(&headline.id)
            .is_some_and(|(known, _)| known.ended.is_some());
        if (!has_ended || headline.ended.is_some()) && heard.len() < MOST_HEARD {
            heard.insert(headline.id.clone(), (headline, now));
        }
    }

    /// Returns the announcements that still count at `now`.
    pub fn peers(&self, now: Moment) -> Vec<Headline> {
        let mut heard = self.heard();
        heard.retain(|_, (_, at)| u128::from(now.since(*at)) < HEARD.as_nanos());
        heard
            .values()
            .map(|(headline, _)| headline.clone())
            .collect()
    }

    fn heard(&self) -> MutexGuard<'_, HashMap<String, (Headline, Moment)>> {
        self.heard.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the failure domains of a fleet, which are indexed once.
    pub fn domains(&self, fleet: &Arc<Fleet>) -> Arc<Domains> {
        let network = self.network.load_full();
        let mut cached = self.domains.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((domains, routes)) = &*cached
            && Arc::ptr_eq(domains.fleet(), fleet)
            && Arc::ptr_eq(routes, &network)
        {
            return domains.clone();
        }
        let routes = &network.routes;
        let domains = Arc::new(Domains::new(fleet, |ip| {
            routes.path(routes.path_to(ip)?).gateway
        }));
        *cached = Some((domains.clone(), network));
        domains
    }

    /// Frees the index of an earlier fleet.
    pub fn keep_domains_of(&self, fleet: &Arc<Fleet>) {
        if let Ok(mut cached) = self.domains.try_lock() {
            cached.take_if(|(domains, _)| !Arc::ptr_eq(domains.fleet(), fleet));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::testing::incident;

    fn ended(id: &str, ago: Duration) -> Arc<Incident> {
        let mut incident = incident(id);
        incident.headline.ended = Some(clock::unix_millis() - ago.as_millis() as u64);
        incident.into()
    }

    fn ids(incidents: &[Arc<Incident>]) -> Vec<&str> {
        incidents
            .iter()
            .map(|incident| &*incident.headline.id)
            .collect()
    }

    #[test]
    fn end_is_exposed_until_prometheus_could_have_seen_it() {
        let board = IncidentBoard::default();
        let ages = [
            ("old", RULE_RANGE),
            ("unscraped", ZERO_TIME),
            ("new", Duration::ZERO),
        ];
        board.publish(Vec::new(), ages.map(|(id, ago)| ended(id, ago)).into());
        for _ in 0..ZERO_SCRAPES {
            assert_eq!(ids(&board.scrape()), ["unscraped", "new"]);
        }
        assert_eq!(ids(&board.scrape()), ["new"]);
    }

    #[test]
    fn monitor_that_missed_an_end_is_told() {
        let board = IncidentBoard::default();
        board.publish(Vec::new(), vec![ended("a", END_ANNOUNCED)]);
        assert!(board.announcements().is_empty());
        board.hear(incident("a").headline, Moment(0));
        assert_eq!(ids(&board.announcements()), ["a"]);
        assert!(board.peers(Moment(HEARD.as_nanos() as u64)).is_empty());
    }

    #[test]
    fn stale_announcement_does_not_revive_an_incident() {
        let board = IncidentBoard::default();
        board.hear(ended("a", Duration::ZERO).headline.clone(), Moment(0));
        board.hear(incident("a").headline, Moment(1));
        assert!(board.peers(Moment(2))[0].ended.is_some());
    }
}
