//! The open incidents of a monitor: how they open, are shared with other monitors, are limited, and end.

use std::{
    collections::{HashSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use probe_common::index::TargetIndex;

use super::{Changes, Clock, START, Step, open::OpenIncident};
use crate::{Headline, Incident, IncidentScope, text::Locale};

/// Of two incidents for one outage that opened within this time, the first stays. Otherwise the older one is left over from an
/// earlier outage.
const RACE: Duration = Duration::from_secs(30);

/// How many ended incidents are recognised if another monitor still has them open.
const REMEMBERED: usize = 1_000;

/// `max_open` limits the incidents that opened within this time.
const BURST: Duration = Duration::from_mins(5);

/// Bounds the series and the announcements. It holds the standing failures of 100,000 hosts.
const MOST_STANDING: usize = 3_000;

#[derive(Debug)]
pub(super) struct Ledger {
    pub locale: Locale,
    /// The oldest first.
    pub open: Vec<OpenIncident>,
    /// The open incidents of other monitors that this one lacks, the narrowest first.
    pub offers: Vec<Headline>,
    pub clock: Clock,
    /// When the monitor last could not judge, or was paused.
    pub interrupted: Clock,
    /// Since when the monitor has watched the hosts without a gap that could hide a verdict.
    pub watching: Clock,
    /// How much longer than usual new failures wait; `None`: no incident is opened yet.
    pub delay: Option<Duration>,
    /// Whether new incidents yield to a twin of the leader.
    pub yields: bool,
    ended: VecDeque<String>,
    /// The incidents that ended in this step.
    ending: Vec<Arc<Incident>>,
}

impl Ledger {
    pub fn new(locale: Locale, mut open: Vec<OpenIncident>, ended: VecDeque<String>) -> Self {
        open.retain(|open| !ended.contains(&open.headline().id));
        let absorbed = open.iter().flat_map(|open| &open.headline().absorbs);
        let absorbed: HashSet<_> = absorbed.cloned().collect();
        for open in &mut open {
            open.wave.is_absorbed = absorbed.contains(&open.headline().id);
        }
        Self {
            locale,
            open,
            offers: Vec::new(),
            clock: START,
            interrupted: START,
            watching: START,
            delay: None,
            yields: false,
            ended,
            ending: Vec::new(),
        }
    }

    /// Returns whether this monitor may open an incident that the leader would open at `due`.
    pub fn is_due(&self, due: Clock) -> bool {
        self.delay.is_some_and(|delay| self.clock >= due + delay)
    }

    /// Ends the incidents that other monitors have ended or replaced, and collects their offers. Returns the hosts that lost their
    /// incident.
    pub fn hear_peers(&mut self, step: &Step<'_>) -> Vec<TargetIndex> {
        self.offers.clear();
        if step.peers.is_empty() {
            return Vec::new();
        }
        let own = self.open.iter().map(|open| &open.headline().id);
        let known: HashSet<_> = own.chain(&self.ended).collect();
        let (ended, open): (Vec<_>, Vec<_>) =
            step.peers.iter().partition(|peer| peer.ended.is_some());
        // An id that has ended anywhere must never be used again, because one sample of 0 resolves its alert for good.
        let ended: HashSet<_> = ended.into_iter().map(|peer| &peer.id).collect();
        let mut foreign = open;
        foreign.retain(|peer| !known.contains(&peer.id) && !ended.contains(&peer.id));

        let is_superseded = |open: &mut OpenIncident| {
            let own = open.headline();
            ended.contains(&own.id) || foreign.iter().any(|peer| supersedes(peer, own))
        };
        let mut orphans = Vec::new();
        for mut open in self.open.extract_if(.., is_superseded).collect::<Vec<_>>() {
            let twin = foreign.iter().find(|peer| {
                peer.is_of_hosts() && open.count() > 0 && supersedes(peer, open.headline())
            });
            open.edit()
                .successors
                .extend(twin.map(|peer| peer.reference()));
            orphans.extend(open.hosts().map(|(host, _)| host));
            self.end(open, step.time);
        }
        foreign.retain(|peer| !self.open.iter().any(|open| open.headline().is_alike(peer)));
        foreign.sort_by_cached_key(|peer| {
            (
                peer.width(),
                peer.scope_text(),
                peer.is_of_follower,
                peer.opened,
                &peer.id,
            )
        });
        for peer in foreign {
            // Of two monitors that raced, the first wins.
            if !self.offers.iter().any(|offer| offer.is_alike(peer)) {
                self.offers.push(peer.clone());
            }
        }
        orphans
    }

    /// Opens the first offer of another monitor that `fits`, and returns its position.
    pub fn adopt(&mut self, fits: impl Fn(&Headline) -> bool) -> Option<usize> {
        let offer = self.offers.iter().position(fits)?;
        let headline = self.offers.remove(offer);
        let at = self.push(headline);
        self.open[at].is_adopted = true;
        Some(at)
    }

    /// Opens an incident of this monitor's own, and returns its position.
    pub fn create(&mut self, mut draft: Headline) -> usize {
        if draft.scope.has_waves() {
            let earlier = self.open.iter().map(OpenIncident::headline);
            let earlier = earlier.filter(|own| own.kind == draft.kind && own.scope == draft.scope);
            draft.wave = earlier.map(|own| own.wave + 1).max().unwrap_or(0);
        }
        let alike = self.adopt(|offer| offer.is_alike(&draft));
        alike.unwrap_or_else(|| self.push_own(draft))
    }

    /// Opens an incident that no monitor can mistake for a known one, and returns its position.
    pub fn create_distinct(&mut self, mut draft: Headline) -> usize {
        let known = self
            .open
            .iter()
            .map(OpenIncident::headline)
            .chain(&self.offers);
        let earlier = known.filter(|own| {
            (own.kind, &own.scope) == (draft.kind, &draft.scope)
                && (draft.scope.has_waves()
                    || (own.severity, &own.service) == (draft.severity, &draft.service))
        });
        draft.wave = earlier.map(|own| own.wave + 1).max().unwrap_or(0);
        self.push_own(draft)
    }

    /// Returns the incidents that began here within `window` with their positions, the newest first.
    pub fn recent(&self, window: Duration) -> impl Iterator<Item = (usize, &OpenIncident)> {
        let open = self.open.iter().enumerate().rev();
        open.take_while(move |(_, open)| self.clock.saturating_sub(open.began) <= window)
    }

    /// Continues the `clock` of the last run at the first step, and dates the restored incidents.
    pub fn resume(&mut self, clock: Clock, step: &Step<'_>) {
        (self.clock, self.interrupted, self.watching) = (clock, clock, clock);
        for open in &mut self.open {
            let date = |time| clock.saturating_sub(step.age_of(time));
            (open.began, open.opened) = (clock, date(open.headline().opened));
            if open.headline().is_of_hosts() {
                open.wave.last_arrival = Some(date(open.incident.last_growth()));
            }
        }
    }

    fn push_own(&mut self, mut draft: Headline) -> usize {
        draft.is_of_follower = self.yields;
        self.push(self.locale.complete(draft))
    }

    fn push(&mut self, headline: Headline) -> usize {
        if !headline.absorbs.is_empty() {
            for open in &mut self.open {
                open.wave.is_absorbed |= headline.absorbs.contains(&open.headline().id);
            }
        }
        self.open.push(OpenIncident::new(headline, self.clock));
        self.open.len() - 1
    }

    /// Returns whether another incident can be opened. The last tenth of `max_open` is kept for shared scopes, so that a burst of
    /// single hosts does not hide a rack.
    pub fn has_room(&self, step: &Step<'_>, is_single: bool) -> bool {
        let most = step.settings.max_open;
        let reserve = if is_single { most / 10 } else { 0 };
        let recent = self
            .recent(BURST)
            .map(|(_, open)| open.headline())
            .filter(|own| {
                own.scope != IncidentScope::Other
                    && Duration::from_millis(own.opened.abs_diff(step.time)) < BURST
            });
        recent.count() + reserve < most
            && self.open.len() < MOST_STANDING + if is_single { 0 } else { most }
    }

    /// Updates what readers see, and ends the incidents that have no members left.
    pub fn publish(&mut self, time: u64) -> Changes {
        let (mut opened, mut is_any_over) = (Vec::new(), false);
        for open in self.open.iter_mut().filter(|open| open.is_changed) {
            open.publish(self.clock, time, &self.locale);
            is_any_over |= open.is_over();
            if std::mem::take(&mut open.is_new) {
                opened.push(open.incident.clone());
            }
        }
        if is_any_over {
            let over = self.open.extract_if(.., |open| open.is_over());
            for open in over.collect::<Vec<_>>() {
                self.end(open, time);
            }
        }
        Changes {
            opened,
            ended: std::mem::take(&mut self.ending),
        }
    }

    fn end(&mut self, open: OpenIncident, time: u64) {
        self.ended.push_back(open.headline().id.clone());
        self.ended
            .drain(..self.ended.len().saturating_sub(REMEMBERED));
        self.ending.push(open.end(time, &self.locale));
    }
}

/// Returns whether an open incident of another monitor replaces one here.
fn supersedes(peer: &Headline, own: &Headline) -> bool {
    let is_race = Duration::from_millis(peer.opened.abs_diff(own.opened)) <= RACE;
    let rank = |one: &Headline| (one.is_of_follower, one.opened, one.id.clone());
    peer.is_alike(own)
        && if is_race {
            rank(peer) < rank(own)
        } else {
            peer.opened > own.opened
        }
}
