//! How available targets were, from the events and the [roster](super::roster). Times are in ms since the Unix epoch, and
//! [steady](super::clock) unless they are said to be by the wall clock.
//!
//! Removing a host ends its outage, unless the host is listed again within five minutes, in any
//! group. There are two more exceptions for a group in which no host is up:
//!
//! * A host that is removed before it has ever answered counts as down from its addition. So an
//!   autoscaler that cycles through a broken image causes downtime.
//! * If the group loses its last hosts while they are down or `critical`, they count as down until
//!   the group lists a host again, for at most 30 minutes.
//!
//! Neither applies to hosts in maintenance, or to a group that has since been deleted from the
//! configuration.
//!
//! If a file in the storage folder is damaged, its readable records still count. The monitor logs
//! the file once. The first lines of each affected report name the file and say what may be
//! missing. With `--csv`, this is a warning on standard error.
//!
//! Reports count an `unknown` host as down if the cluster holds all of its parents dead, whichever
//! monitors observe the parents.

pub(super) mod costs;
mod departures;
pub(super) mod outages;
mod scope;
mod service;
mod timelines;

use std::{
    collections::{BTreeMap, HashMap},
    io,
    ops::Range,
    path::Path,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use heartprobe_live::{maintenance::PlannedWork, snapshot::Snapshot};
use heartprobe_os::clock::MIN_STEP_MS;
use heartprobe_storage::damage::Damage;
use heartprobe_time::time_set::TimeSet;
use heartprobe_verdicts::{
    availability::{Availability, BOOT_TIME, HistoryCoverage, StateChange, StateTimeline},
    cause::{CauseFacts, CauseKind},
    check_failure::FailedCheck,
    verdict::State,
};
use probe_common::index::TargetIndex;

pub use self::scope::HistoryScope;
use self::{
    departures::{Departure, LINGER},
    service::ServiceHistory,
    timelines::Timelines,
};
use super::{
    cohorts::{Cohort, LabelFilter, SpanIndex, TargetPeriod, WholeFleet},
    copies::{self, CopyFile},
    cuts,
    epochs::Epochs,
    files::{DatedFile, STALE, dated_files},
    journal::{Journal, Span, SpanKind},
    names::TargetNumbers,
    record::{PastEvent, Record},
    roster::{self, Listing, Membership},
    skim::Skimmed,
    splice::{Entry, Splice},
};

/// A host that is listed again within this time continues its outage, ms.
const REST: u64 = 300_000;

/// The cause of an outage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PastCause {
    /// Its [stored words](CauseFacts::words).
    pub words: Box<str>,
    /// Its facts.
    pub facts: CauseFacts,
}

/// The states of every target that was configured during a window of time.
#[derive(Debug)]
pub struct FleetHistory {
    now: u64,
    /// Until then, [lapses are no downtime](crate::compat::upgrade); 0 once that part is read.
    upgraded: u64,
    epochs: Epochs,
    /// The periods without a record, in order. The first is the time before the history.
    gaps: Vec<Range<u64>>,
    /// The time that has a record, in or outside of the window.
    recorded: TimeSet,
    coverage: HistoryCoverage,
    numbers: TargetNumbers,
    timelines: Timelines,
    /// If it is set, availability is that of this service, and not that of its hosts.
    service: Option<ServiceHistory>,
    /// The timelines of the services of [`HistoryScope::blamed`].
    blamed: HashMap<Box<str>, Timelines>,
    /// If it is set, only the events of the targets with these names are read.
    hosts: Option<Arc<[Box<str>]>>,
    causes: Vec<PastCause>,
    /// By the words and the failed checks, which together are the whole cause.
    cause_numbers: HashMap<(Box<str>, Vec<FailedCheck>), u32>,
    /// For each cause, when the dead parent that it names was in maintenance.
    planned: Vec<TimeSet>,
    /// The spans of membership that have ended, and all maintenance.
    spans: SpanIndex,
    /// When each current target joined. Before the roster began, only events tell which targets existed.
    members: Arc<Membership>,
    damage: Vec<Damage>,
    whole: WholeFleet,
    /// The removals of hosts that were down, by group.
    departures: HashMap<Box<str>, Vec<Departure>>,
    /// The downtime that these removals would hide, by target number.
    hidden: HashMap<u32, TimeSet>,
    /// When hosts were removed during an outage, and its cause, by their names in any group.
    resting: HashMap<Box<str>, (u64, u32)>,
}

impl FleetHistory {
    /// Reads the history in `folder` for a `window` at `now`, both by the wall clock. It covers the whole fleet, which
    /// [`TargetNumbers::fleet`] returns, even if the `snapshot` has only a shard.
    ///
    /// # Errors
    /// If the disk fails, or there is no history.
    pub fn read(
        folder: &Path,
        snapshot: &Snapshot<'_>,
        window: &Range<u64>,
        now: u64,
    ) -> io::Result<Self> {
        Self::read_with_labels(folder, snapshot, window, now, &HistoryScope::default(), |_| true)
    }

    /// Works like [`Self::read`], but past periods have only the labels whose name `is_needed`. A
    /// label that is unique to each host takes more memory than all else that is known of it.
    pub fn read_with_labels(
        folder: &Path,
        snapshot: &Snapshot<'_>,
        window: &Range<u64>,
        now: u64,
        scope: &HistoryScope<'_>,
        is_needed: impl Fn(&str) -> bool + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let labels = LabelFilter(Arc::new(is_needed));
        let history = Self::read_scope(folder, snapshot, window, now, scope, labels.clone())?;
        if !history.needs_other_hosts() {
            return Ok(history);
        }
        drop(history);
        let all_hosts = HistoryScope { host: None, ..scope.clone() };
        Self::read_scope(folder, snapshot, window, now, &all_hosts, labels)
    }

    fn read_scope(
        folder: &Path,
        snapshot: &Snapshot<'_>,
        window: &Range<u64>,
        now: u64,
        scope: &HistoryScope<'_>,
        labels: LabelFilter,
    ) -> io::Result<Self> {
        let board = &snapshot.live.extensions.board::<crate::HistoryBoard>();
        let has_begun = board.has_begun.load(Relaxed);
        let files = dated_files(folder)?;
        let Some(last) = files.last() else {
            return Err(io::Error::new(io::ErrorKind::NotFound, "there is none"));
        };
        // The recorder may not have followed the last step yet.
        let skew = Some(board.clock.read().skew).filter(|&skew| skew >= last.skew + MIN_STEP_MS);
        let skew = skew.unwrap_or(last.skew);
        let whole = WholeFleet::of(snapshot);
        let mut history = Self {
            now: now + skew,
            upgraded: crate::compat::upgrade::time(folder),
            epochs: Epochs::default(),
            gaps: Vec::new(),
            recorded: TimeSet::default(),
            coverage: HistoryCoverage::default(),
            numbers: TargetNumbers::new(whole.fleet.clone()),
            timelines: Timelines::default(),
            service: scope.service.map(|name| ServiceHistory::new(name, &whole, snapshot)),
            blamed: scope.blamed.iter().map(|&name| (name.into(), Timelines::default())).collect(),
            hosts: scope.host_names(&whole.fleet),
            causes: vec![PastCause {
                words: departures::CAUSE.into(),
                facts: CauseFacts::of_text(departures::CAUSE),
            }],
            departures: HashMap::new(),
            hidden: HashMap::new(),
            resting: HashMap::new(),
            cause_numbers: HashMap::new(),
            planned: Vec::new(),
            spans: SpanIndex::new(labels),
            members: board.membership.load_full(),
            damage: Vec::new(),
            whole,
        };
        // Start with the file that was current when the window began, or earlier if a target may still have been booting,
        // or may still count after its removal.
        let since = window.start.saturating_sub(BOOT_TIME + LINGER);
        let files = &files[files.iter().take_while(|file| file.time.end < since).count()..];
        let mut copies = copies::best(folder)?;
        copies.retain(|(time, _)| time.end > since);
        // The splice enters and leaves copies by the events of all hosts.
        let hosts = if copies.is_empty() { history.hosts.clone() } else { None };
        let mut splice = Splice::new(copies);
        history.read_events(files, window, hosts.as_deref(), &mut splice)?;
        let known_until = last.file.known_until()? + last.skew;
        history.epochs.set_skew(known_until, skew);
        // Until this run has recorded its start, the history ends with the last run.
        if !has_begun || known_until + STALE < history.now {
            splice.push_gap(known_until..history.now.max(known_until + 1));
        }
        splice.finish();
        history.take(&mut splice)?;
        history.resting = HashMap::new();
        let complete = history.read_roster(
            &roster::folder(folder),
            snapshot,
            history.roster_since(window.start + files[0].skew),
        )?;
        let gaps: TimeSet =
            history.gaps.iter().cloned().chain(std::iter::once(0..complete)).collect();
        history.recorded = gaps.gaps_within(0..history.now).collect();
        history.coverage = history.epochs.coverage(window, &history.recorded, now);
        if scope.service.is_none() {
            history.hidden = history.hidden_downtime(snapshot);
        }
        Ok(history)
    }

    /// Damage counts only if it affects `window`, by the wall clock.
    fn read_events(
        &mut self,
        files: &[DatedFile],
        window: &Range<u64>,
        hosts: Option<&[Box<str>]>,
        splice: &mut Splice<Arc<CopyFile>>,
    ) -> io::Result<()> {
        let mut is_first = true;
        let mut follows_gap = true;
        let mut taken = Ok(());
        // The modification time of the previous file, and the skew of the previous record.
        let mut written = None;
        let mut skew_before = files[0].skew;
        for &DatedFile { ref file, ref time, skew } in files {
            self.epochs.set_skew(file.begun, skew);
            let damage = file.visit_for(window, hosts, |record| {
                let written = written.take();
                let skew_before = std::mem::replace(&mut skew_before, skew);
                let is_first = std::mem::take(&mut is_first);
                if is_first && !matches!(record, Skimmed::Record(Record::Start { .. })) {
                    splice.push_gap(0..files[0].file.begun);
                }
                match record {
                    Skimmed::Record(Record::Start { at, known_until }) => {
                        // If the file before ended much earlier, the files in between were deleted or set aside.
                        let written = written.filter(|&written| written + STALE < known_until);
                        let start =
                            if is_first { 0 } else { written.unwrap_or(known_until) + skew_before };
                        // The states that are restated now have older times.
                        if at + skew >= self.upgraded {
                            self.upgraded = 0;
                        }
                        follows_gap = is_first || start < at + skew;
                        if follows_gap {
                            splice.push_gap(start..at + skew);
                        }
                    }
                    Skimmed::Record(Record::Event(mut event)) => {
                        // A new file restates the states as if they had followed `pending`.
                        if event.id == 0 && !follows_gap {
                            event.from = event.from.map(|_| State::Up);
                        }
                        event.time += skew;
                        splice.push_event(event);
                    }
                    Skimmed::Other(_) | Skimmed::Damaged => {}
                }
                if taken.is_ok() {
                    taken = self.take(splice);
                }
            })?;
            self.damage.extend(damage.filter(|_| time.start < window.end));
            written = file.known_until().ok();
        }
        if is_first {
            splice.push_gap(0..files[0].file.begun);
        }
        taken
    }

    /// Takes in the entries of the spliced record that are ready.
    fn take(&mut self, splice: &mut Splice<Arc<CopyFile>>) -> io::Result<()> {
        for entry in splice.drain() {
            match entry {
                Entry::Gap(gap) => self.gaps.push(gap),
                Entry::Event(event) => self.add(event),
                Entry::Copy(time, file) => {
                    let Some(excerpt) = file.read(&time)? else {
                        self.gaps.push(time);
                        continue;
                    };
                    for event in excerpt.events {
                        let time = event.time + file.skew;
                        self.add(PastEvent { time, ..event });
                    }
                    self.spans.add_copy(&time, excerpt.spans, file.skew, &mut self.numbers);
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, event: PastEvent) {
        let is_other = self.hosts.as_ref().is_some_and(|hosts| !hosts.contains(&event.target));
        if is_other || event.is_maintenance() {
            return;
        }
        let is_cut_off = event.to == Some(State::Unknown) && event.facts.kind.is_cut_off();
        let to = if is_cut_off { Some(State::Dead) } else { event.to };
        let lapse = if event.time >= self.upgraded { event.lapse() } else { None };
        let mut change = StateChange { at: event.time, from: event.from, to, cause: 0 };
        if let Some(name) = &event.service
            && self.service.as_ref().is_none_or(|service| service.name != *name)
        {
            if let Some(timelines) = self.blamed.get_mut(name) {
                let number = self.numbers.of_event(&event.group, &event.target);
                timelines.change(number, change, lapse, &self.gaps);
            }
            return;
        }
        let number = self.numbers.of_event(&event.group, &event.target);
        let is_discovered = event.facts.kind == CauseKind::Discovered;
        let is_new_service = event.is_service_added_at_start();
        if lapse.is_some() || matches!(to, Some(State::Dead | State::Zombie)) {
            let last = match &mut self.service {
                Some(service) if event.service.is_some() => service.last_cause(number),
                _ => self.timelines.get_mut(number).cause(),
            };
            change.cause = self.number_cause(event.cause, event.facts, last);
        }
        match &mut self.service {
            Some(service) if is_new_service => {
                return service.add_at_start(number, change, &self.gaps);
            }
            Some(service) if event.service.is_some() => {
                return service.change(number, change, lapse, &self.gaps);
            }
            Some(service) if is_discovered => service.discover(number, event.time),
            _ => {}
        }
        let timeline = self.timelines.get_mut(number);
        let left = event.from.is_none().then(|| self.resting.remove(&*event.target)).flatten();
        if to.is_none() && timeline.uncounted_since(event.time, &self.gaps) == Some(event.time) {
            self.resting.insert(event.target, (event.time, timeline.cause()));
        }
        // Discovery may drop a host before its verdict, so a silent one counts too.
        let if_silent = (event.from == Some(State::Critical)).then_some(event.time);
        if to.is_none()
            && let Some(since) = timeline.uncounted_since(event.time, &self.gaps).or(if_silent)
        {
            let departures = self.departures.entry(event.group).or_default();
            departures.push(Departure {
                number,
                since,
                changed: timeline.last_change(),
                at: event.time,
            });
        }
        timeline.change(change, &self.gaps);
        if let Some(kind) = lapse {
            timeline.begin_lapse(kind);
        }
        if let Some((_, cause)) = left.filter(|&(left, _)| event.time <= left + REST) {
            timeline.resume_outage(cause);
        } else if is_discovered {
            timeline.begin_boot();
        }
        if to.is_none() {
            self.timelines.pack(number);
        }
    }

    /// Returns the number of a cause. `last` is the cause of its subject's previous change.
    fn number_cause(&mut self, words: Box<str>, facts: CauseFacts, last: u32) -> u32 {
        // A monitor that has restarted continues a verdict without the reasons of its checks.
        if facts.checks.is_empty() && self.causes[last as usize].words == words {
            return last;
        }
        let key = (words, facts.checks.clone());
        *self.cause_numbers.entry(key).or_insert_with_key(|(words, _)| {
            self.causes.push(PastCause { words: words.clone(), facts });
            self.causes.len() as u32 - 1
        })
    }

    /// Reads the spans that reach beyond `since`. Returns from when on the roster is complete.
    fn read_roster(
        &mut self,
        folder: &Path,
        snapshot: &Snapshot<'_>,
        since: u64,
    ) -> io::Result<u64> {
        let fleet = self.whole.fleet.clone();
        let planned = PlannedWork::default().targets(&snapshot.live.maintenance, &fleet);
        // Read the open spans first: a span that ends meanwhile is then read twice, and not missed.
        let [members, maintenance] = Listing::of(&fleet, &planned);
        let mut latest = Vec::new();
        if !self.members.is_of(&fleet) {
            let members = members.update(members.read(folder, &mut self.damage)?, self.now);
            self.members = Arc::new(members.membership);
            latest = members.ended;
        }
        let update = maintenance.update(maintenance.read(folder, &mut self.damage)?, self.now);
        latest.extend(update.ended.into_iter().chain(maintenance.open_spans(&update.membership)));
        let journal = Journal::visit(folder, since, |span| {
            self.spans.add(span, &mut self.numbers);
        })?;
        self.damage.extend(journal.damage);
        for span in latest {
            self.spans.add(span, &mut self.numbers);
        }
        self.add_removed_before_roster();
        let past_of = |host| self.past_of(host);
        self.planned = cuts::planned(
            self.causes.iter().map(|cause| cause.facts.dead_parent()),
            &self.numbers,
            &self.spans,
            self.now,
            past_of,
        );
        Ok(journal.complete)
    }

    /// Returns when a configured host was added, and when it was down.
    fn past_of(&self, host: TargetIndex) -> (u64, TimeSet) {
        let mut timeline = self.timelines.get(host.0);
        timeline.end(State::Up, self.now, &self.gaps);
        let outages = timeline.outages().map(|(time, _)| time);
        (self.members.since(host), outages.collect())
    }

    /// Returns until when the roster lists a target; `None`: it never does.
    fn member_until(&self, number: u32) -> Option<u64> {
        let current = self.numbers.fleet().target(TargetIndex(number));
        let last = || Some(self.counts_until(number, self.spans.last_member_time(number)?));
        current.map(|_| u64::MAX).or_else(last)
    }

    /// Adds the targets that only events know of.
    fn add_removed_before_roster(&mut self) {
        for number in self.timelines.numbers() {
            if self.member_until(number).is_some() {
                continue;
            }
            let timeline = self.timelines.get(number);
            // Without an event of its removal, it left while the monitor was stopped.
            let mut stops = self.gaps.iter().map(|gap| gap.start);
            let stopped = || stops.find(|&start| start >= timeline.last_change());
            let until = timeline.removed().or_else(stopped).unwrap_or(u64::MAX);
            let id = self.numbers.id(number);
            let span = Span {
                kind: SpanKind::Members,
                since: 0,
                until: until.min(self.members.begun),
                group: id.group.to_string(),
                labels: BTreeMap::new(),
                targets: id.target.to_string(),
            };
            self.spans.add(span, &mut self.numbers);
        }
    }

    /// Returns the timeline of a target whose state is now `state`, and when it was in maintenance. A target that is cut off by a
    /// parent in a timed window is in maintenance, too.
    fn timeline_of(&self, number: u32, state: State) -> (StateTimeline, TimeSet) {
        let mut timeline = if let Some(service) = &self.service {
            service.timeline(number, self.now, &self.gaps)
        } else {
            let mut timeline = self.timelines.get(number);
            timeline.end(state, self.now, &self.gaps);
            timeline
        };
        if let Some(hidden) = self.hidden.get(&number) {
            timeline.count_as_down(hidden, 0);
        }
        let outages = timeline.outages();
        let planned = outages.flat_map(|(time, cause)| self.planned[cause as usize].within(time));
        let maintenance = self.spans.maintenance(number).chain(planned).collect();
        (timeline, maintenance)
    }

    /// Returns from when on the roster knows better than the events what existed. It has no services.
    fn roster_begun(&self) -> u64 {
        if self.service.is_some() { u64::MAX } else { self.members.begun }
    }

    /// Returns the numbering of targets that cohorts use.
    pub const fn numbers(&self) -> &TargetNumbers {
        &self.numbers
    }

    /// Returns the numbering of targets, and frees the rest of the history.
    pub fn into_numbers(self) -> TargetNumbers {
        self.numbers
    }

    /// Returns the times of the wall clock that have a record.
    pub fn observed(&self) -> TimeSet {
        self.epochs.wall_times(&self.recorded)
    }

    /// Returns how much recorded time counts. If the clock was set back, that is more than the window has of [`Self::observed`].
    pub fn counted(&self) -> u64 {
        self.coverage.observed.length_within(&(0..self.now))
    }

    /// Returns the damaged files that may have had a part of the window.
    pub fn damage(&self) -> &[Damage] {
        &self.damage
    }

    /// Returns an [`Availability::cause`].
    pub fn cause(&self, number: u32) -> &PastCause {
        &self.causes[number as usize]
    }

    /// Returns all targets that count in the window. The `snapshot` is the one with which the history was read.
    pub fn cohorts<'a>(&'a self, snapshot: &Snapshot<'_>) -> impl Iterator<Item = Cohort<'a>> {
        self.alike_targets(snapshot).filter_map(|(state, targets)| {
            let periods = self.periods(targets[0], state);
            (!periods.is_empty()).then_some(Cohort { targets, periods })
        })
    }

    /// Returns each set of targets with the same past, and their state now.
    fn alike_targets(&self, snapshot: &Snapshot<'_>) -> impl Iterator<Item = (State, Vec<u32>)> {
        // The hosts without the service are in no cohort.
        let mut has_events = vec![self.service.is_some(); self.numbers.len()];
        for host in self.service.iter().flat_map(ServiceHistory::hosts) {
            has_events[host as usize] = false;
        }
        let eventful = self
            .service
            .as_ref()
            .map_or_else(|| self.timelines.numbers(), ServiceHistory::eventful);
        for &number in &eventful {
            has_events[number as usize] = true;
        }
        let quiet = self.spans.quiet_cohorts(&has_events, &self.members, &self.whole, snapshot);
        let state = |number| {
            let index = TargetIndex(number);
            let target = self.whole.fleet.target(index);
            target.map_or(State::Up, |_| self.whole.state(index, snapshot))
        };
        let eventful = eventful.into_iter().map(move |number| (state(number), vec![number]));
        eventful.chain(quiet)
    }

    fn periods(&self, number: u32, state: State) -> Vec<TargetPeriod<'_>> {
        let (timeline, maintenance) = self.timeline_of(number, state);
        let counter = timeline.counter(&self.coverage, &maintenance, self.roster_begun());
        let mut counted_until = 0;
        let periods = self.spans.periods(number, self.numbers.fleet(), &self.members);
        let periods = periods.into_iter().filter_map(|(time, labels)| {
            let time =
                time.start.max(counted_until)..self.counts_until(number, time.end).min(self.now);
            if time.is_empty() {
                return None;
            }
            counted_until = time.end;
            let availability = counter.count(&time);
            (availability != Availability::default())
                .then_some(TargetPeriod { labels, availability })
        });
        periods.collect()
    }
}

#[cfg(test)]
mod lapse_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod truth_tests;
