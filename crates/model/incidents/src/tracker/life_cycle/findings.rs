//! Faults that features report, such as a failed job: one incident for each, or one for all hosts
//! with a fault of the same name.

use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use heartprobe_fleet::{Fleet, TargetId};
use probe_common::siphash::identity;

use super::{ledger::Ledger, members, silences, table};
use crate::{
    Finding, Headline, IncidentKind, IncidentScope, Severity,
    text::number,
    tracker::values::{Changes, Clock, FaultId, OpenIncident, Reading, Row, State, Step, Subject},
};

/// A fault on this many hosts has a common cause.
const MIN_HOSTS: usize = 3;

/// A fault that many hosts can have waits for the other hosts until none has failed for this long,
/// and at most `MAX_WAIT`.
const QUIET: Duration = Duration::from_secs(5);
const MAX_WAIT: Duration = Duration::from_secs(30);

/// Hosts report at different times, so failures within this time of each other are one wave.
const WAVE: Duration = Duration::from_mins(10);

/// The least time between two pages of one wave.
const PAGE_INTERVAL: Duration = Duration::from_mins(2);

#[derive(Debug, Default)]
pub struct Findings {
    /// Since when findings have waited for an incident, by their keys.
    waiting: HashMap<u64, Clock>,
    /// Whether the last step had neither a finding nor an open incident of one.
    pub is_idle: bool,
}

/// Returns the key of a finding as a member.
pub fn key(kind: IncidentKind, id: &str) -> u64 {
    identity(&format!("{}\0{id}", kind.name()))
}

fn shared_scope(finding: &Finding) -> IncidentScope {
    IncidentScope::of_finding(finding.kind, format!("*/{}", finding.name))
}

impl Findings {
    pub fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub fn step(&mut self, step: &Step<'_>, ledger: &mut Ledger) {
        let failing = step.view.findings();
        if self.is_idle && failing.is_empty() {
            return;
        }
        let failing: BTreeMap<_, _> =
            failing.iter().map(|finding| (key(finding.kind, &finding.id), finding)).collect();
        let members = review(step, ledger, &failing);
        let has_rows =
            |open: &OpenIncident| open.headline().scope.finding().is_some() && !open.is_over();
        self.is_idle = failing.is_empty() && !ledger.open.iter().any(has_rows);

        let mut by_name: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let before = std::mem::take(&mut self.waiting);
        for (key, &finding) in &failing {
            let is_outgrown =
                |&reported: &Severity| finding.kind.escalates() && finding.severity > reported;
            if !finding.is_explained && members.get(key).is_none_or(is_outgrown) {
                let since = before.get(key).copied().unwrap_or(ledger.clock);
                self.waiting.insert(*key, since);
                // The most urgent first, in case there is no room for all.
                let order = (std::cmp::Reverse(finding.severity), finding.kind, &finding.name);
                by_name.entry(order).or_default().push(finding);
            }
        }
        let mut run = Intake { step, ledger, failing: &failing, waiting: &mut self.waiting };
        for findings in by_name.into_values() {
            run.assign(findings);
        }
        run.page_growth();
    }
}

/// Opens the only incident of a monitor that cannot judge: the loss of its quorum.
pub fn open_unwatched(step: &Step<'_>, ledger: &mut Ledger) -> Changes {
    let scope = IncidentScope::Unwatched(Finding::QUORUM.to_owned());
    let mut lost = step.view.findings();
    lost.retain(|finding| finding.kind == IncidentKind::Unwatched && finding.id == Finding::QUORUM);
    let mut is_open = false;
    for open in ledger.open.iter_mut().filter(|open| open.headline().scope == scope) {
        silences::end_if_removed(step, open, ledger.clock);
        is_open |= !open.has_lost_its_silence();
    }
    if !is_open && let Some(finding) = lost.first() {
        ledger.offers.clear();
        let mut run = Intake {
            step,
            ledger,
            failing: &[(key(finding.kind, &finding.id), finding)].into(),
            waiting: &mut HashMap::new(),
        };
        run.open_new(vec![finding]);
    } else if !silences::begin(step, &mut ledger.open) {
        return Changes::default();
    }
    ledger.publish(step)
}

/// Updates the open incidents of findings. Returns the keys of their members, each with its highest
/// severity.
fn review(step: &Step<'_>, ledger: &mut Ledger, failing: &Failing<'_>) -> HashMap<u64, Severity> {
    // Reports that this monitor missed while it was stopped have not arrived from the others yet.
    let absent = ledger.delay.map_or(Reading::Hidden, |_| Reading::Works);
    let now = (ledger.clock, step.time);
    let mut members = HashMap::new();
    for open in &mut ledger.open {
        if open.headline().scope.finding().is_some() {
            let severity = open.headline().severity;
            let kind = open.headline().kind;
            // A fault in a file that is unread or lost has not recovered.
            let is_unknown = Some(open.headline().opened) < step.view.lacks_findings_before(kind);
            let is_lost = step.view.has_lost_findings(kind) && ledger.delay.is_some();
            table::refresh(
                open,
                now,
                Duration::ZERO,
                |_| Some(now.0),
                |_, _, row| match failing.get(&row.key) {
                    Some(finding) if has_reached(finding, severity) => Reading::Fails,
                    _ if !is_unknown || row.is_failing() => absent,
                    _ if is_lost => Reading::Withdrawn,
                    _ => Reading::Hidden,
                },
            );
            describe(open, failing, step.view.fleet());
            for row in open.rows.values().filter(|row| !row.state.is_owed()) {
                let highest = members.entry(row.key).or_insert(severity);
                *highest = severity.max(*highest);
            }
        }
    }
    members
}

/// Returns whether a finding is urgent enough for an incident of this severity.
fn has_reached(finding: &Finding, severity: Severity) -> bool {
    !finding.kind.escalates() || finding.severity >= severity
}

/// The findings, by their keys.
type Failing<'a> = BTreeMap<u64, &'a Finding>;

fn findings_of<'a>(open: &OpenIncident, failing: &Failing<'a>) -> Vec<&'a Finding> {
    open.members().filter_map(|member| failing.get(&member.key).copied()).collect()
}

/// Sets the text of an incident. That of many hosts keeps its peak, which is the figure for the
/// closing message.
fn describe(open: &mut OpenIncident, failing: &Failing<'_>, fleet: &Fleet) {
    let findings = findings_of(open, failing);
    let reasons = match findings.first() {
        Some(finding) => finding.reasons.or(open.incident.reasons),
        None => open.incident.reasons.and(Some(0)),
    };
    if reasons != open.incident.reasons {
        open.edit().reasons = reasons;
    }
    let detail = match &findings[..] {
        // The closing message is about all hosts of the page, and not about the last to return.
        [] if open.headline().kind == IncidentKind::Unwatched => open.headline().cause.clone(),
        [] => return,
        [finding, ..] if !open.headline().scope.has_waves() => {
            note_targets(open, finding, fleet);
            if finding.facts.time != open.incident.finding_time {
                open.edit().finding_time.clone_from(&finding.facts.time);
            }
            let explanation = finding.facts.explanation.as_ref();
            explanation.unwrap_or(&finding.summary).clone()
        }
        _ => sentence(&findings, open.incident.peak),
    };
    open.is_changed |= detail != open.detail;
    open.detail = detail;
}

/// Makes an incident count and name the targets that share its finding.
fn note_targets(open: &mut OpenIncident, finding: &Finding, fleet: &Fleet) {
    let count = finding.targets.len() as u32;
    if count == 0 || count == open.weight && !open.incident.members.is_empty() {
        return;
    }
    open.weight = count;
    let incident = open.edit();
    for target in finding.targets.iter().filter_map(|&target| fleet.target(target)) {
        let labels = fleet.all_labels_of(target).map(|(name, value)| (&**name, &**value));
        incident.note_labels(Some(&fleet.group_of(target).name), labels);
        incident.name_member(|| fleet.id_of(target));
    }
}

/// Returns `dump failed on 20 of 20 hosts`, with at least `peak` hosts.
fn sentence(findings: &[&Finding], peak: u32) -> String {
    let first = findings[0];
    let count = peak.max(findings.len() as u32);
    let is_alike = findings.iter().all(|finding| finding.fault == first.fault);
    format!(
        "{} {} on {} of {} hosts",
        first.name,
        if is_alike { first.fault } else { "failed" },
        number(count),
        number(first.hosts.max(count))
    )
}

/// Gives findings their incidents, in one step.
struct Intake<'a, 'b> {
    step: &'a Step<'a>,
    ledger: &'a mut Ledger,
    failing: &'a Failing<'b>,
    waiting: &'a mut HashMap<u64, Clock>,
}

impl<'b> Intake<'_, 'b> {
    /// Assigns the waiting findings of one name and severity.
    fn assign(&mut self, mut findings: Vec<&'b Finding>) {
        findings.sort_by_key(|finding| &finding.id);
        let first = findings[0];
        let clock = self.ledger.clock;
        findings.retain(|finding| !self.adopt_single(finding));
        if findings.is_empty() {
            return;
        }
        let scope = shared_scope(first);
        let fits =
            |headline: &Headline| headline.scope == scope && headline.severity >= first.severity;
        let is_live = |open: &OpenIncident| {
            let is_recent = |last: Clock| clock.saturating_sub(last) <= WAVE;
            // Once most have recovered, the page covers only a relapse, until that has lasted.
            let is_most = 2 * (open.count() + findings.len() as u32) > open.incident.peak;
            is_most
                && open.can_grow()
                && open.wave.last_arrival.is_some_and(is_recent)
                && open.rows.values().all(|row| !row.state.is_owed())
        };
        let live = self.ledger.open.iter().rposition(|open| fits(open.headline()) && is_live(open));
        if let Some(at) = self.ledger.adopt(fits).or(live) {
            findings.extend(self.absorbed_by(at));
            return self.join(at, &findings);
        }
        let arrivals =
            || findings.iter().map(|finding| self.waiting[&key(finding.kind, &finding.id)]);
        let oldest = arrivals().min();
        let newest = arrivals().max();
        let due = if first.hosts as usize >= MIN_HOSTS && findings.len() < first.hosts as usize {
            (newest.unwrap_or(clock) + QUIET).min(oldest.unwrap_or(clock) + MAX_WAIT)
        } else {
            oldest.unwrap_or(clock)
        };
        if self.ledger.is_due(due) {
            self.open_new(findings);
        }
    }

    fn adopt_single(&mut self, finding: &Finding) -> bool {
        let fits = |headline: &Headline| {
            headline.kind == finding.kind
                && headline.scope.finding() == Some(&finding.id)
                && has_reached(finding, headline.severity)
        };
        let adopted = self.ledger.adopt(fits);
        adopted.map(|at| self.join(at, &[finding])).is_some()
    }

    /// Returns the findings of the earlier incidents that a new one includes.
    fn absorbed_by(&self, at: usize) -> Vec<&'b Finding> {
        let new = &self.ledger.open[at];
        let earlier = self.ledger.open.iter();
        earlier
            .filter(|open| new.is_new && new.headline().absorbs.contains(&open.headline().id))
            .flat_map(|open| findings_of(open, self.failing))
            .collect()
    }

    fn open_new(&mut self, mut findings: Vec<&'b Finding>) {
        let kind = findings[0].kind;
        let name = &findings[0].name;
        let clock = self.ledger.clock;
        let recent = self.ledger.open.iter().filter(|open| {
            let headline = open.headline();
            headline.kind == kind && !headline.scope.has_waves() && open.is_live(clock, WAVE)
        });
        let (absorbs, earlier): (Vec<_>, Vec<_>) = recent
            .filter_map(|open| {
                Some((open.headline().id.clone(), findings_of(open, self.failing).pop()?))
            })
            .filter(|(_, finding)| finding.name == *name && !kind.escalates())
            .unzip();
        if findings.len() + earlier.len() >= MIN_HOSTS && self.ledger.has_room(self.step, false) {
            findings.extend(earlier);
            return self.create_shared(&findings, absorbs, "");
        }
        for finding in findings {
            // Other incidents must not crowd out the news that hosts are not watched.
            if kind == IncidentKind::Unwatched || self.ledger.has_room(self.step, true) {
                let draft = self
                    .draft(IncidentScope::of_finding(finding.kind, finding.id.clone()), &[finding]);
                let at = self.ledger.create(Headline {
                    total: finding.targets.len().max(1) as u32,
                    cause: finding.summary.clone(),
                    facts: finding.facts.clone(),
                    ..draft
                });
                self.join(at, &[finding]);
            }
        }
    }

    /// Opens successors for the incidents that have grown far beyond their page.
    fn page_growth(&mut self) {
        for at in 0..self.ledger.open.len() {
            let open = &self.ledger.open[at];
            if open.headline().scope.finding().is_none() {
                continue;
            }
            let id = open.headline().id.clone();
            let due = (open.began + PAGE_INTERVAL).max(open.wave.last_arrival.unwrap_or_default());
            let findings = findings_of(open, self.failing);
            let was = number(open.paged);
            let is_due = open.has_outgrown_its_page() && self.ledger.is_due(due);
            if findings.is_empty() {
                continue;
            }
            if let Some(next) = self.ledger.adopt(|offer| offer.absorbs.contains(&id)) {
                let findings = self.absorbed_by(next);
                self.join(next, &findings);
            } else if is_due {
                self.create_shared(&findings, vec![id], &format!(", was {was}"));
            }
        }
    }

    fn create_shared(&mut self, findings: &[&Finding], absorbs: Vec<String>, suffix: &str) {
        let draft = self.draft(shared_scope(findings[0]), findings);
        let at = self.ledger.create(Headline {
            total: findings[0].hosts,
            cause: sentence(findings, 0) + suffix,
            absorbs,
            ..draft
        });
        self.join(at, findings);
    }

    fn draft(&self, scope: IncidentScope, findings: &[&Finding]) -> Headline {
        let first = findings[0];
        let time = self.step.time;
        let since = findings.iter().map(|finding| finding.since).min().unwrap_or(time);
        let severity = findings.iter().map(|finding| finding.severity).max();
        let mut labels = first.labels.clone();
        labels.retain(|name, value| {
            findings.iter().all(|finding| finding.labels.get(name) == Some(value))
        });
        Headline {
            labels,
            count: findings.len() as u32,
            ..Headline::draft(first.kind, scope, severity.unwrap_or(first.severity), since, time)
        }
    }

    fn join(&mut self, at: usize, findings: &[&Finding]) {
        let clock = self.ledger.clock;
        let successor = self.ledger.open[at].incident.clone();
        for finding in findings {
            let id = FaultId::of(Subject::Key(key(finding.kind, &finding.id)));
            for earlier in &mut self.ledger.open {
                if earlier.rows.get(&id).is_some_and(|row| row.state.is_owed()) {
                    members::hand_over(earlier, &id, &successor.headline);
                }
            }
        }
        let open = &mut self.ledger.open[at];
        let mut relapse = open.rows.values().find_map(|row| row.state.excused_until());
        if open.recovered.is_some() {
            relapse.get_or_insert(clock + self.step.settings.resolve_after);
        }
        let state = relapse.map_or(State::Told, |until| State::Excused { until });
        for finding in findings {
            let key = key(finding.kind, &finding.id);
            self.waiting.remove(&key);
            let row = Row { state, ..Row::new(key) };
            let is_new = open.insert(FaultId::of(Subject::Key(key)), row, clock);
            let labels = finding.labels.iter().map(|(name, value)| (&**name, &**value));
            let group = finding.labels.get("group").map(String::as_str);
            let incident = open.edit();
            incident.note_labels(group, labels);
            if let (Some(group), Some(target)) = (group, finding.labels.get("target"))
                && is_new
                && incident.headline.scope.has_waves()
            {
                incident.name_member(|| TargetId {
                    group: group.into(),
                    target: target.as_str().into(),
                });
            }
        }
        open.wave.last_arrival = Some(clock);
        describe(open, self.failing, self.step.view.fleet());
    }
}
