//! The open incidents of a monitor: how they open, are shared with other monitors, and end.

use std::{
    collections::{HashSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use probe_common::index::TargetIndex;

use super::{remainder, silences, table};
use crate::{
    Headline, Incident, Milestone, Pattern, summary_label,
    text::{self, Locale},
    tracker::{
        grouping::{Placement, limit},
        thresholds::{CATCH_UP, FOLLOWER_DELAY, MAX_VERDICT_WAIT},
        values::{Changes, Clock, OpenIncident, Role, START, Step, Times},
    },
};

/// How many ended incidents are recognised if another monitor still has them open.
const REMEMBERED: usize = 1_000;

#[derive(Debug)]
pub struct Ledger {
    pub locale: Locale,
    /// The oldest first.
    pub open: Vec<OpenIncident>,
    /// The open incidents of other monitors that this one lacks, the narrowest first.
    pub offers: Vec<Headline>,
    pub clock: Clock,
    /// When the monitor last could not judge, or was paused.
    interrupted: Clock,
    /// Since when the monitor has watched the hosts without a gap that could hide a verdict.
    watching: Clock,
    /// How much longer than usual new failures wait; `None`: no incident is opened yet.
    pub delay: Option<Duration>,
    /// Whether new incidents yield to a twin of the leader.
    yields: bool,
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
            // Commands must wait even before the first step.
            open.edit().silenced_faults = open.silenced_faults();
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

    pub fn advance(&mut self, elapsed: Duration) {
        // A pause would use up a follower's delay before it has heard the leader. Slow steps must
        // not extend the catch-up for ever.
        let was_paused = elapsed > FOLLOWER_DELAY && !self.is_catching_up();
        self.clock += elapsed;
        if elapsed > MAX_VERDICT_WAIT {
            self.watching = self.clock;
        }
        if was_paused {
            self.interrupted = self.clock;
        }
    }

    /// Returns whether other monitors may have incidents that this one has not heard of yet.
    fn is_catching_up(&self) -> bool {
        self.clock < self.interrupted + CATCH_UP
    }

    /// Sets how long this monitor leaves new incidents to others.
    pub fn take_role(&mut self, step: &Step<'_>) {
        self.yields = step.role == Role::Follower;
        if step.role == Role::Unable {
            self.interrupted = self.clock;
            self.watching = self.clock;
            return;
        }
        self.delay = match step.role {
            Role::Alone => Some(Duration::ZERO),
            _ if self.is_catching_up() => None,
            Role::Leader => Some(Duration::ZERO),
            Role::Follower | Role::Unable => Some(FOLLOWER_DELAY),
        };
    }

    pub fn times(&self) -> Times {
        Times {
            clock: self.clock,
            now: self.clock.saturating_sub(self.delay.unwrap_or_default()),
            watching: self.watching,
        }
    }

    /// Returns whether this monitor may open an incident that the leader would open at `due`.
    pub fn is_due(&self, due: Clock) -> bool {
        self.delay.is_some_and(|delay| self.clock >= due + delay)
    }

    /// Ends the incidents that other monitors have ended or replaced, and collects their offers.
    /// Returns the hosts that lost their incident.
    pub fn hear_peers(&mut self, step: &Step<'_>) -> Vec<TargetIndex> {
        self.offers.clear();
        if step.peers.is_empty() {
            return Vec::new();
        }
        let own = self.open.iter().map(|open| &open.headline().id);
        let known: HashSet<_> = own.chain(&self.ended).collect();
        let (ended, open): (Vec<_>, Vec<_>) =
            step.peers.iter().partition(|peer| peer.ended.is_some());
        // An id that has ended anywhere must never be used again, because one sample of 0 resolves
        // its alert for good.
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
            open.edit().successors.extend(twin.map(|peer| peer.reference()));
            orphans.extend(open.hosts().map(|(host, _)| host));
            self.end(open, step.time);
        }
        foreign.retain(|peer| !self.open.iter().any(|open| open.headline().is_alike(peer)));
        foreign.sort_by_cached_key(|peer| {
            (peer.width(), peer.scope_text(), peer.is_of_follower, peer.opened, &peer.id)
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
        Some(self.adopt_at(offer))
    }

    fn adopt_at(&mut self, offer: usize) -> usize {
        let headline = self.offers.remove(offer);
        let at = self.push(headline);
        self.open[at].is_adopted = true;
        at
    }

    /// Returns the position of the incident that the grouping has chosen, and opens it if need be.
    pub fn place(&mut self, placement: Placement) -> usize {
        match placement {
            Placement::Join(at) => at,
            Placement::Adopt(offer, pattern) => {
                let at = self.adopt_at(offer);
                self.open[at].edit().headline.pattern = pattern;
                at
            }
            Placement::Open(draft) => self.create_distinct(*draft),
        }
    }

    pub fn has_room(&self, step: &Step<'_>, is_single: bool) -> bool {
        limit::has_room(step, &self.open, self.clock, is_single)
    }

    /// Opens an incident of this monitor's own, and returns its position.
    pub fn create(&mut self, mut draft: Headline) -> usize {
        if draft.scope.has_waves() {
            let earlier = self.open.iter().map(OpenIncident::headline);
            let earlier = earlier
                .filter(|headline| headline.kind == draft.kind && headline.scope == draft.scope);
            draft.wave = earlier.map(|headline| headline.wave + 1).max().unwrap_or(0);
        }
        let alike = self.adopt(|offer| offer.is_alike(&draft));
        alike.unwrap_or_else(|| self.push_own(draft))
    }

    /// Opens an incident that no monitor can mistake for a known one, and returns its position.
    pub fn create_distinct(&mut self, mut draft: Headline) -> usize {
        let known = self.open.iter().map(OpenIncident::headline).chain(&self.offers);
        let earlier = known.filter(|headline| {
            (headline.kind, &headline.scope) == (draft.kind, &draft.scope)
                && (draft.scope.has_waves()
                    || (headline.severity, &headline.service) == (draft.severity, &draft.service))
        });
        draft.wave = earlier.map(|headline| headline.wave + 1).max().unwrap_or(0);
        self.push_own(draft)
    }

    /// Continues the `clock` of the last run at the first step, and dates the restored incidents.
    pub fn resume(&mut self, clock: Clock, step: &Step<'_>) {
        self.clock = clock;
        self.interrupted = clock;
        self.watching = clock;
        for open in &mut self.open {
            let date = |time| clock.saturating_sub(step.age_of(time));
            open.began = clock;
            open.opened = date(open.headline().opened);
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

    /// Updates what readers see, and ends the incidents that have no members left.
    pub fn publish(&mut self, step: &Step<'_>) -> Changes {
        silences::begin(step, &mut self.open);
        let time = step.time;
        let mut opened = Vec::new();
        let mut is_any_over = false;
        for open in &mut self.open {
            if !open.is_changed && !text::lacks_date(&open.incident, time) {
                continue;
            }
            show_changes(open, self.clock, time, &self.locale);
            remainder::name(step, open);
            is_any_over |= open.is_over();
            if std::mem::take(&mut open.is_new) {
                if !open.is_adopted {
                    let incident = Arc::make_mut(&mut open.incident);
                    incident.headline.summary = summary_label::of(&incident.summary);
                }
                opened.push(open.incident.clone());
            }
        }
        if is_any_over {
            let over = self.open.extract_if(.., |open| open.is_over());
            for open in over.collect::<Vec<_>>() {
                self.end(open, time);
            }
        }
        Changes { opened, ended: std::mem::take(&mut self.ending) }
    }

    /// Ends incidents of the last run that this one has never tracked, unless some monitor knows them.
    pub fn end_untracked(&self, mut all: Vec<OpenIncident>, step: &Step<'_>) -> Vec<Arc<Incident>> {
        let open = self.open.iter().map(OpenIncident::headline).chain(step.peers);
        let known: HashSet<_> = open.map(|headline| &headline.id).chain(&self.ended).collect();
        all.retain(|open| !known.contains(&open.headline().id));
        let end = |open: OpenIncident| {
            let affected = open.incident.affected;
            let mut incident = Arc::unwrap_or_clone(open.incident);
            incident.headline.ended = Some(step.time);
            incident.recovered.get_or_insert(step.time.max(incident.headline.opened));
            incident.affected = 0;
            incident.keys = Arc::default();
            if affected > 0 {
                incident.withdrawn = (incident.withdrawn + affected).min(incident.peak);
                incident.summary +=
                    "; no recovery was seen, because the disk was slow at a restart";
            }
            Arc::new(incident)
        };
        all.into_iter().map(end).collect()
    }

    fn end(&mut self, open: OpenIncident, time: u64) {
        self.ended.push_back(open.headline().id.clone());
        self.ended.drain(..self.ended.len().saturating_sub(REMEMBERED));
        self.ending.push(close(open, time, &self.locale));
    }
}

/// Returns whether an open incident of another monitor replaces one here. Of twins, the first
/// stays.
fn supersedes(peer: &Headline, own: &Headline) -> bool {
    let rank = |one: &Headline| (one.is_of_follower, one.opened, one.id.clone());
    if peer.is_twin_of(own) {
        rank(peer) < rank(own)
    } else {
        peer.is_alike(own) && peer.opened > own.opened
    }
}

/// Updates what readers see.
fn show_changes(open: &mut OpenIncident, clock: Clock, time: u64, locale: &Locale) {
    table::note_recovery(open, clock);
    // If the wall clock was set back, it must not recover before it began.
    let affected = open.count();
    let time = time.max(open.headline().opened);
    if open.paged == 0 {
        open.paged = affected;
    }
    let keys = match open.headline().pattern {
        Pattern::Restarts => Arc::default(),
        _ => open.members().filter(|member| member.is_affected).map(|member| member.key).collect(),
    };
    let silenced_faults = open.silenced_faults();
    let incident = Arc::make_mut(&mut open.incident);
    if affected != incident.affected {
        incident.affected = affected;
        incident.peak = incident.peak.max(affected);
        // An older release has not saved which hosts it had counted.
        incident.withdrawn = incident.withdrawn.min(incident.peak - affected);
        // Members that stay down continue elsewhere, and must not prolong this outage.
        let end = incident.eased.filter(|_| !incident.successors.is_empty());
        incident.recovered = (affected == 0).then_some(end.unwrap_or(time));
        // An adopted incident has its first figure since it opened elsewhere.
        let time = if open.is_new { incident.headline.opened } else { time };
        incident.add_milestone(Milestone { time, affected, has_withdrawn: incident.withdrawn > 0 });
    }
    if open.recovered.is_none() || incident.headline.pattern == Pattern::Restarts {
        incident.eased = None;
    }
    incident.keys = keys;
    incident.silenced_faults = silenced_faults;
    locale.describe(incident, &open.detail, time);
    open.is_changed = false;
    open.shared = None;
}

fn close(mut open: OpenIncident, time: u64, locale: &Locale) -> Arc<Incident> {
    let incident = Arc::make_mut(&mut open.incident);
    incident.headline.ended = Some(time);
    let time = time.max(incident.headline.opened);
    incident.affected = 0;
    incident.keys = Arc::default();
    incident.silenced_faults = Arc::default();
    incident.recovered.get_or_insert(time);
    locale.describe(incident, &open.detail, time);
    open.incident
}
