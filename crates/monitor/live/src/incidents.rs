//! The incidents as readers see them. The monitor's tracker publishes them.

pub mod archive;
pub mod report;

use std::{
    collections::HashMap,
    net::IpAddr,
    path::PathBuf,
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use heartprobe_fleet::{Class, Fleet};
use heartprobe_incident_types::{
    Domains, Headline, Incident, IncidentSettings, PagingIndex, text::Locale,
};
use heartprobe_net::network::Network;
use heartprobe_os::clock;
use heartprobe_time::Moment;
use tokio::sync::watch;

use crate::ranking::sort_by_rank;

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

/// How long an announcement of another monitor stays valid.
const HEARD: Duration = Duration::from_secs(30);

/// If another monitor saw an incident end so much earlier, this one was away and does not know the true times.
const LATE_END: Duration = Duration::from_secs(5);

/// The maximum number of announcements that are stored.
const MAX_HEARD: usize = 100_000;

/// The incidents, and what their tracker needs from other threads.
#[derive(Debug, Default)]
pub struct IncidentBoard {
    /// The configuration.
    pub settings: ArcSwap<IncidentSettings>,
    /// Whether each host that is down has paged.
    pub paging: ArcSwap<PagingIndex>,
    /// The routes by which gateways are named.
    pub network: ArcSwap<Network>,
    /// The folder of the [`archive`], if there is one.
    pub folder: OnceLock<PathBuf>,
    /// The size limit of the [`archive`], bytes. Nothing is dropped until it is known.
    pub max_archive_bytes: Arc<OnceLock<u64>>,
    /// The address of the monitor's page, with which the links of incidents begin.
    pub page_url: OnceLock<String>,
    /// Has the time zone of summaries.
    pub locale: OnceLock<Locale>,
    /// The open incidents that are silenced.
    pub(crate) silenced: ArcSwap<Vec<Arc<Incident>>>,
    current: watch::Sender<Arc<Incidents>>,
    scrapes: AtomicU64,
    /// Each announcement, with when it was first and last heard.
    heard: Mutex<HashMap<String, (Headline, [Moment; 2])>>,
    /// The keys of the hosts that other monitors have yet to page for, and when each was heard.
    unannounced: Mutex<HashMap<u64, Moment>>,
    /// Incidents that have ended on other monitors, but not yet here.
    missed: Mutex<HashMap<String, Arc<Incident>>>,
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
        self.open.iter().chain(self.ended()).find(|incident| incident.headline.id == id)
    }

    /// Returns the id of the only open incident that begins with this text, or else the text.
    pub fn complete_id<'a>(&'a self, start: &'a str) -> &'a str {
        let ids = self.open.iter().map(|incident| &*incident.headline.id);
        let mut ids = ids.filter(|id| !start.is_empty() && id.starts_with(start));
        match (ids.next(), ids.next()) {
            (Some(only), None) => only,
            _ => start,
        }
    }

    /// Returns whether an ended incident is missing from the list of ended ones. If the list is full, older incidents do not
    /// count as missing, because they may be in the archive.
    fn lacks_end_of(&self, incident: &Incident) -> bool {
        let oldest = self.ended.first().filter(|_| self.ended.len() >= RECENT);
        let horizon = oldest.and_then(|(oldest, _)| oldest.headline.ended);
        incident.headline.ended > horizon
            && !self.ended().any(|known| known.headline.id == incident.headline.id)
    }
}

fn end_time(incident: &Incident) -> i128 {
    incident.headline.ended.unwrap_or_default().into()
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

    /// Follows the opening and ending of incidents and of their silences.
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
        let silenced = open.iter().filter(|incident| incident.silenced().is_some());
        let silenced: Arc<Vec<_>> = Arc::new(silenced.cloned().collect());
        let before = self.silenced.swap(silenced.clone());
        let scrapes = self.scrapes.load(Relaxed);
        self.current.send_if_modified(|current| {
            let current = Arc::make_mut(current);
            let is_news = !ended.is_empty()
                || open.len() != current.open.len()
                || silenced.len() != before.len();
            current.open = open;
            current.ended.extend(ended.into_iter().map(|incident| (incident, scrapes)));
            // Missed incidents arrive late.
            sort_by_rank(&mut current.ended, |(incident, _)| end_time(incident));
            current.ended.drain(..current.ended.len().saturating_sub(RECENT));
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
        current.open.iter().chain(ended.map(|(incident, _)| incident)).cloned().collect()
    }

    /// Returns what other monitors should know: the open incidents, and the end of those that they may hold open.
    pub fn announcements(&self) -> Vec<Arc<Incident>> {
        let current = self.current();
        let heard = self.heard();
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
        let has_ended = heard.get(&headline.id).is_some_and(|(known, _)| known.ended.is_some());
        if (!has_ended || headline.ended.is_some()) && heard.len() < MAX_HEARD {
            let first = heard.get(&headline.id).map_or(now, |(_, [first, _])| *first);
            heard.insert(headline.id.clone(), (headline, [first, now]));
        }
    }

    /// Notes the hosts that another monitor has yet to page for.
    pub fn hear_unannounced(&self, keys: &[u64], now: Moment) {
        self.unannounced().extend(keys.iter().map(|&key| (key, now)));
    }

    /// Returns whether another monitor has lately said that it has yet to page for a host.
    pub fn is_unannounced_elsewhere(&self, key: u64) -> bool {
        self.unannounced().contains_key(&key)
    }

    fn unannounced(&self) -> MutexGuard<'_, HashMap<u64, Moment>> {
        self.unannounced.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether another monitor has announced the end of an incident.
    pub fn has_ended_elsewhere(&self, id: &str) -> bool {
        let heard = self.heard();
        heard.get(id).is_some_and(|(headline, _)| headline.ended.is_some())
    }

    /// Returns whether another monitor announces an incident as open.
    pub fn is_open_elsewhere(&self, id: &str) -> bool {
        self.heard().get(id).is_some_and(|(headline, _)| headline.ended.is_none())
    }

    /// Returns when another monitor first announced an incident.
    pub fn first_heard(&self, id: &str) -> Option<Moment> {
        self.heard().get(id).map(|(_, [first, _])| *first)
    }

    /// Notes the record of an incident that has ended on another monitor.
    pub fn hear_ended(&self, mut incident: Incident) {
        incident.headline.upgrade();
        let current = self.current();
        let mut missed = self.missed();
        if current.lacks_end_of(&incident) && missed.len() < RECENT {
            missed.insert(incident.headline.id.clone(), incident.into());
        }
    }

    /// Completes the incidents that a step of the tracker has `ended` with those that ended while this monitor was away. One that
    /// is still `open` here waits until the tracker ends it.
    pub fn add_missed(&self, open: &[Arc<Incident>], ended: &mut Vec<Arc<Incident>>) {
        let current = self.current();
        let mut missed = self.missed();
        for incident in ended.iter_mut() {
            let end = incident.headline.ended.unwrap_or_default();
            let late = Some(end.saturating_sub(LATE_END.as_millis() as u64));
            if let Some(theirs) = missed.remove(&incident.headline.id)
                && (theirs.headline.ended < late
                    || theirs.withdrawn > incident.withdrawn
                    || theirs.successors.len() > incident.successors.len())
            {
                *incident = theirs;
            }
        }
        let is_open = |id: &str| open.iter().any(|open| open.headline.id == id);
        let closed = missed.extract_if(|id, _| !is_open(id));
        let closed = closed.map(|(_, incident)| incident);
        ended.extend(closed.filter(|incident| current.lacks_end_of(incident)));
        sort_by_rank(ended, |incident| end_time(incident));
    }

    fn missed(&self) -> MutexGuard<'_, HashMap<String, Arc<Incident>>> {
        self.missed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the announcements that still count at `now`.
    pub fn peers(&self, now: Moment) -> Vec<Headline> {
        let mut heard = self.heard();
        let is_valid = |at: Moment| u128::from(now.since(at)) < HEARD.as_nanos();
        heard.retain(|_, (_, [_, at])| is_valid(*at));
        self.unannounced().retain(|_, at| is_valid(*at));
        heard.values().map(|(headline, _)| headline.clone()).collect()
    }

    fn heard(&self) -> MutexGuard<'_, HashMap<String, (Headline, [Moment; 2])>> {
        self.heard.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the failure domains of a fleet, which are indexed once.
    pub fn domains(&self, fleet: &Arc<Fleet>) -> Arc<Domains> {
        self.keep_domains_of(fleet);
        let network = self.network.load_full();
        let mut cached = self.domains.lock().unwrap_or_else(PoisonError::into_inner);
        cached.take_if(|(domains, routes)| {
            !Arc::ptr_eq(domains.fleet(), fleet) || !Arc::ptr_eq(routes, &network)
        });
        let (domains, _) = cached.get_or_insert_with(|| {
            (Domains::new(fleet, |to| gateway(&network, to)).into(), network)
        });
        domains.clone()
    }

    /// Patches the index of an earlier fleet, or else frees it.
    pub fn keep_domains_of(&self, fleet: &Arc<Fleet>) {
        if let Ok(mut cached) = self.domains.try_lock()
            && let Some((old, network)) =
                cached.take_if(|(old, _)| !Arc::ptr_eq(old.fleet(), fleet))
            && let Some(patched) =
                Arc::unwrap_or_clone(old).patched(fleet, &|to| gateway(&network, to))
        {
            *cached = Some((patched.into(), network));
        }
    }
}

fn gateway(network: &Network, (to, class): (IpAddr, &Class)) -> Option<IpAddr> {
    network.main_path(to, &class.egress)?.gateway
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::incident;

    fn ended(id: &str, ago: Duration) -> Arc<Incident> {
        let mut incident = incident(id);
        incident.headline.ended = Some(clock::unix_millis() - ago.as_millis() as u64);
        incident.into()
    }

    fn ids(incidents: &[Arc<Incident>]) -> Vec<&str> {
        incidents.iter().map(|incident| &*incident.headline.id).collect()
    }

    #[test]
    fn end_is_exposed_until_prometheus_could_have_seen_it() {
        let board = IncidentBoard::default();
        let ages = [("old", RULE_RANGE), ("unscraped", ZERO_TIME), ("new", Duration::ZERO)];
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

    /// Does what the tracker's thread does after a step, and returns what it would archive.
    fn step(
        board: &IncidentBoard,
        open: Vec<Arc<Incident>>,
        mut ended: Vec<Arc<Incident>>,
    ) -> Vec<Arc<Incident>> {
        board.add_missed(&open, &mut ended);
        board.publish(open, ended.clone());
        ended
    }

    #[test]
    fn missed_incidents_are_listed_once_with_their_true_ends() {
        let board = IncidentBoard::default();
        let ago = Duration::from_mins;
        let theirs = [ended("held-open", ago(3)), ended("missed", ago(2))];
        let hear = || {
            for incident in &theirs {
                board.hear_ended((**incident).clone());
            }
        };
        let open = || vec![incident("held-open").into()];
        step(&board, open(), vec![ended("own", ago(1))]);
        hear();
        board.hear_ended(incident("not-ended"));
        assert_eq!(ids(&step(&board, open(), Vec::new())), ["missed"]);
        let late = vec![ended("held-open", Duration::ZERO)];
        assert_eq!(step(&board, Vec::new(), late), theirs[..1]);
        hear();
        assert!(step(&board, Vec::new(), Vec::new()).is_empty());
        let listed: Vec<_> = board.current().ended().cloned().collect();
        assert_eq!(ids(&listed), ["own", "missed", "held-open"]);
    }

    #[test]
    fn incident_that_may_be_in_the_archive_is_not_added_again() {
        let board = IncidentBoard::default();
        let recent = (0..RECENT).map(|id| ended(&id.to_string(), Duration::from_mins(1)));
        board.publish(Vec::new(), recent.collect());
        for (id, minutes) in [("old", 2), ("new", 0)] {
            board.hear_ended((*ended(id, Duration::from_mins(minutes))).clone());
        }
        assert_eq!(ids(&step(&board, Vec::new(), Vec::new())), ["new"]);
    }
}
