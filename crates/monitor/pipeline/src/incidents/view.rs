//! Translates verdicts into the conditions that the tracker works with.

mod services;

use std::{
    collections::{BTreeMap, HashSet},
    iter,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_cluster::{faults::UNWATCHED_AFTER, outages::OutageBoard};
use heartprobe_fleet::{Class, Fleet};
use heartprobe_incidents::{
    CrashLoop, Domains, Edge, Finding, FlapOutages, FleetView, HostCondition, IncidentKind,
    Measurement, MeshFindings, ServiceFault, ServiceState, SharedMembers, Silence, Symptom, Timing,
};
use heartprobe_live::{
    maintenance::{MaintenanceWindows, window_of_host},
    overview::Overview,
    parent_windows::{ParentWindows, is_cut_off_as_planned, may_be_cut_off_as_planned},
    snapshot::Live,
    verdicts::Verdict,
};
use heartprobe_verdicts::{
    cause::{Cause, CauseFacts},
    check_failure::FailedCheck,
    verdict::State,
};
use probe_common::index::{ClassIndex, TargetIndex};

use super::{
    changes::{ChangeFinder, with_ailing_services},
    gray::{self, GrayFailures},
    obstacles::Obstacles,
    silences,
};
use crate::unwatched::Unwatched;

/// How long after the start old outages and findings wait for the stored maintenance windows.
const MAX_WAIT_FOR_WINDOWS: Duration = Duration::from_mins(2);

/// Added to the detection time before a host that stays `critical` counts as kept alive by other evidence.
const SLACK: Duration = Duration::from_secs(3);

/// The same without such evidence: the verdict may only be waiting for that of a parent.
const UNEXPLAINED_SLACK: Duration = Duration::from_mins(1);

/// The fleet at one step.
pub struct LiveView<'a> {
    overview: Overview<'a>,
    live: &'a Live,
    gray: &'a GrayFailures,
    unwatched: &'a Unwatched,
    outages: Arc<OutageBoard>,
    obstacles: Arc<Obstacles>,
    windows: MaintenanceWindows,
    silences: Option<BTreeMap<String, Silence>>,
    parent_windows: ParentWindows,
    flapping: HashSet<TargetIndex>,
    disputed: HashSet<TargetIndex>,
    /// See [`FleetView::changed`].
    changed: Option<Vec<TargetIndex>>,
    /// Ms since the Unix epoch.
    time: u64,
    /// A restored verdict is older than that, but was not confirmed meanwhile.
    uptime: Duration,
    /// The kinds of findings whose stored file is still being read.
    pub unread_kinds: Vec<IncidentKind>,
    /// The kinds of findings whose stored file was missing or damaged.
    pub absent_kinds: Vec<IncidentKind>,
    /// Whether there was a last run, whose hosts may be unknown.
    pub has_lost_past: bool,
}

impl<'a> LiveView<'a> {
    pub fn new(
        overview: Overview<'a>,
        live: &'a Live,
        gray: &'a GrayFailures,
        unwatched: &'a Unwatched,
        time: u64,
        uptime: Duration,
    ) -> Self {
        Self {
            flapping: overview.flapping_targets(),
            disputed: overview.disputed_targets(),
            changed: None,
            unread_kinds: Vec::new(),
            absent_kinds: Vec::new(),
            has_lost_past: false,
            outages: live.extensions.board(),
            obstacles: live.extensions.board(),
            windows: live.maintenance.current(),
            silences: silences::read(live),
            parent_windows: ParentWindows::of(&overview),
            overview,
            live,
            gray,
            unwatched,
            time,
            uptime,
        }
    }

    /// Finds the hosts that have changed since the last view. The gray failures of `others` have.
    pub fn find_changes(&mut self, finder: &mut ChangeFinder, others: &[TargetIndex]) {
        let excused = self.with_excused_services();
        let others = [others, &excused].concat();
        self.changed = finder.find(&self.overview, [&self.flapping, &self.disputed], &others);
        finder.find_again(&excused);
        // No change of a verdict reports that a ping has confirmed it.
        let mut outdated = self.changed.clone().unwrap_or_else(|| self.overview.not_up());
        // Nor that the stored windows have been read.
        let awaits_windows = self.awaits_windows();
        outdated.retain(|&host| awaits_windows || self.has_outdated_verdict(host));
        finder.find_again(&outdated);
    }

    fn symptom(&self, kind: IncidentKind, verdict: Option<Verdict>) -> Symptom {
        Symptom {
            kind,
            service: None,
            since: verdict.map_or(self.time, |verdict| self.since(verdict)),
        }
    }

    /// Returns the time of a verdict, ms since the Unix epoch.
    fn since(&self, verdict: Verdict) -> u64 {
        let since = self.overview.time(verdict.since()).duration_since(UNIX_EPOCH);
        since.map_or(self.time, |since| since.as_millis() as u64)
    }

    fn age(&self, verdict: Verdict) -> Duration {
        self.overview.own.age(verdict.since()).min(self.uptime)
    }

    fn awaits_windows(&self) -> bool {
        self.live.observed.probers.age() < MAX_WAIT_FOR_WINDOWS && self.live.maintenance.is_unread()
    }

    /// Returns whether a host has been failing since before the start, while the disk has yet to
    /// return the maintenance windows. Newer outages do not wait, or a dead disk would hide them.
    fn may_be_in_unread_window(&self, host: TargetIndex, verdict: Verdict) -> bool {
        let running = self.live.observed.probers.age();
        // The count of pongs would include those of the last run.
        let has_answered = || self.overview.reading(host).is_some_and(|host| host.rtt().is_some());
        self.awaits_windows()
            && (!has_answered()
                || self.overview.own.age(verdict.since()) + Duration::from_secs(1) >= running)
    }

    /// Returns how long the hosts of a class wait before they count as down behind `parent`.
    fn wait_behind(&self, parent: TargetIndex, class: ClassIndex) -> Duration {
        let mut wait = Duration::ZERO;
        if self.overview.verdict(parent).state() != State::Dead {
            // A quick restart that the parent has announced needs no page.
            wait = UNWATCHED_AFTER;
        }
        if is_cut_off_as_planned(&self.overview, class) {
            // The next pings show whether most of the parent's hosts are silent.
            wait = wait.max(self.parent_windows.detection);
        }
        wait
    }

    /// Returns the link of this monitor that hides a host or one of its services.
    fn failed_link(&self, host: TargetIndex) -> Option<Arc<str>> {
        let target = self.overview.reading(host)?.index;
        let services = self.overview.own.fleet.services_of(target);
        let services = services.map(|(service, _)| service);
        self.obstacles.failed_link(&self.live.observed, target, services)
    }

    /// Returns whether a failed link hides a host's heartbeats, but not its pings. Such a host never
    /// becomes unknown itself.
    fn has_lost_only_beats(&self, host: TargetIndex) -> bool {
        let of_pings =
            |target| self.obstacles.failed_link(&self.live.observed, target, iter::empty());
        let reading = self.overview.reading(host);
        reading.is_some_and(|reading| of_pings(reading.index).is_none())
            && self.failed_link(host).is_some()
    }

    fn unwatched(&self, cause: &str, verdict: Verdict) -> HostCondition {
        HostCondition::Symptom(Symptom {
            service: Some(cause.into()),
            ..self.symptom(IncidentKind::Unwatched, Some(verdict))
        })
    }

    /// Returns the condition of a host that answers: its worst symptom, or else what is suspected.
    fn of_responsive(&self, host: TargetIndex, verdict: Verdict) -> HostCondition {
        let local = if self.flapping.contains(&host) {
            Some(self.symptom(IncidentKind::Flapping, None))
        } else if verdict.state() == State::Overloaded {
            Some(self.symptom(IncidentKind::Slow, Some(verdict)))
        } else {
            self.disputed.contains(&host).then(|| self.symptom(IncidentKind::Disputed, None))
        };
        match (self.gray.conditions.get(&host), local) {
            (Some(HostCondition::Symptom(gray)), Some(symptom)) if symptom.kind <= gray.kind => {
                HostCondition::Symptom(symptom)
            }
            (None | Some(HostCondition::Suspect(_)), Some(symptom)) => {
                HostCondition::Symptom(symptom)
            }
            (gray, _) => gray.cloned().unwrap_or(HostCondition::Well),
        }
    }

    fn of_critical(&self, host: TargetIndex, class: &Class, verdict: Verdict) -> HostCondition {
        if self.host_restart_time(host).is_some() {
            return HostCondition::Symptom(self.symptom(IncidentKind::Down, Some(verdict)));
        }
        let cause = verdict.bare_cause();
        let mut services = self
            .overview
            .fleet
            .services_of(host)
            .map(|(number, _)| self.overview.service_verdict(number).bare_cause());
        if cause == Cause::RestartAnnounced
            || services.any(|cause| cause == Cause::RestartAnnounced)
        {
            return HostCondition::Unknown;
        }
        let is_alive = cause.proves_life() || cause == Cause::KnownAlive;
        let slack = if is_alive || matches!(cause, Cause::ReachableFrom(1.., _)) {
            SLACK
        } else {
            UNEXPLAINED_SLACK
        };
        if class.pinged && self.age(verdict) > class.time_to_miss(class.policy.dead_after) + slack {
            // Only the observers of a host know that it has announced a restart.
            if slack == UNEXPLAINED_SLACK
                && self.overview.reading(host).is_none()
                && self
                    .overview
                    .fleet
                    .target(host)
                    .and_then(|target| target.address)
                    .is_some_and(|at| self.outages.is_down(at.ip()))
            {
                return HostCondition::Silent;
            }
            if self.awaits_siblings(host) {
                return HostCondition::Unknown;
            }
            return HostCondition::Symptom(self.symptom(IncidentKind::Disputed, Some(verdict)));
        }
        if is_alive { HostCondition::Unknown } else { HostCondition::Silent }
    }
}

impl FleetView for LiveView<'_> {
    fn fleet(&self) -> &Arc<Fleet> {
        &self.overview.fleet
    }

    fn domains(&self) -> Arc<Domains> {
        self.live.incidents.domains(&self.overview.fleet)
    }

    fn findings(&self) -> Vec<Finding> {
        let unwatched = self.unwatched.findings(self.live, &self.overview, self.time);
        let extensions = self.live.extensions.all();
        let awaits_windows = self.awaits_windows();
        let mut findings = Vec::new();
        for mut finding in
            extensions.iter().flat_map(|extension| extension.findings(self, self.time))
        {
            finding.is_explained |= awaits_windows && finding.kind != IncidentKind::Unwatched;
            findings.push(finding);
        }
        findings.extend(unwatched);
        findings
    }

    fn lacks_findings_before(&self, kind: IncidentKind) -> Option<u64> {
        let started = self.time.saturating_sub(self.uptime.as_millis() as u64);
        let is_lacking = self.unread_kinds.contains(&kind) || self.absent_kinds.contains(&kind);
        is_lacking.then_some(started)
    }

    fn has_lost_findings(&self, kind: IncidentKind) -> bool {
        self.absent_kinds.contains(&kind) && !self.unread_kinds.contains(&kind)
    }

    fn mesh(&self) -> Option<Arc<MeshFindings>> {
        self.live.extensions.all().iter().find_map(|extension| extension.paths())
    }

    fn unwell(&self) -> Vec<TargetIndex> {
        let mut unwell = self.overview.not_up();
        unwell.extend(with_ailing_services(&self.overview));
        unwell.extend(
            self.flapping
                .iter()
                .chain(&self.disputed)
                .chain(self.gray.conditions.keys())
                .chain(self.overview.maintenance.keys()),
        );
        unwell
    }

    fn changed(&self) -> Option<Vec<TargetIndex>> {
        self.changed.clone()
    }

    fn new_hosts(&self) -> Option<Vec<TargetIndex>> {
        match self.live.last_run.new_targets.get() {
            // With shards, the last run knew only its own.
            Some(new) if self.live.shared.get().is_none() => {
                Some(new.iter().filter_map(|id| self.overview.fleet.find(id)).collect())
            }
            // Any host may have answered in the last run.
            _ => self.has_lost_past.then(Vec::new),
        }
    }

    fn has_answered(&self, host: TargetIndex) -> bool {
        // A zombie counts as well if all its dead services are known dead. Its verdict alone
        // proves no answer, because it may be that of the last run.
        let is_zombie = self.overview.verdict(host).state() == State::Zombie;
        self.overview.reading(host).is_none_or(|reading| {
            let opinion = reading.opinion();
            !reading.class.pinged || opinion.is_up() || is_zombie && opinion == State::Zombie
        })
    }

    fn has_ever_answered(&self, host: TargetIndex) -> bool {
        let is_up = self.overview.verdict(host).state().is_up();
        is_up || self.overview.reading(host).is_some_and(|reading| reading.pongs() > 0)
    }

    fn is_unannounced_elsewhere(&self, host: TargetIndex) -> bool {
        let fleet = &self.overview.fleet;
        let board = &self.live.incidents;
        fleet
            .target(host)
            .is_some_and(|target| board.is_unannounced_elsewhere(fleet.key_of(target)))
    }

    fn members_elsewhere(&self, id: &str) -> Vec<Arc<SharedMembers>> {
        self.outages.members(id)
    }

    fn missed_by(&self, host: TargetIndex) -> Option<Arc<str>> {
        let reading = self.overview.reading(host)?;
        self.live.published.disputes.missed_by(reading.index)
    }

    fn lossy_scopes(&self) -> &[Vec<TargetIndex>] {
        &self.gray.lossy_scopes
    }

    fn condition(&self, host: TargetIndex) -> HostCondition {
        let fleet = &self.overview.fleet;
        let Some(target) = fleet
            .target(host)
            .filter(|_| window_of_host(&self.overview.maintenance, host).is_none())
        else {
            return HostCondition::Maintenance;
        };
        let verdict = self.overview.verdict(host);
        if !verdict.state().is_up() && self.parent_windows.cover(&self.overview, host) {
            return HostCondition::Maintenance;
        }
        if !verdict.state().is_up() && self.may_be_in_unread_window(host, verdict) {
            return HostCondition::Unknown;
        }
        let of = |kind, verdict| HostCondition::Symptom(self.symptom(kind, verdict));
        let condition = match verdict.state() {
            State::Dead => of(IncidentKind::Down, Some(verdict)),
            State::Unknown => match (self.overview.cut_off_by(host), verdict.bare_cause()) {
                (Some(parent), _) if self.age(verdict) < self.wait_behind(parent, target.class) => {
                    HostCondition::Silent
                }
                _ if target.address.is_none() && fleet.class_of(target).needs_address() => {
                    self.unwatched(Symptom::UNRESOLVED, verdict)
                }
                (Some(_), _) | (_, Cause::MassFailure(_)) => of(IncidentKind::Down, Some(verdict)),
                // The others know the host by another name, and page for it.
                (_, Cause::TooFewJudge(..))
                    if target.address.is_some_and(|at| self.outages.is_down(at.ip())) =>
                {
                    HostCondition::Unknown
                }
                _ if self.has_namesake_ticket(host) => HostCondition::Well,
                _ => self.unwatched(Symptom::UNREACHABLE, verdict),
            },
            State::Zombie if self.has_outdated_verdict(host) => HostCondition::Unknown,
            State::Zombie if self.awaits_siblings(host) && !self.probe_fails(host) => {
                HostCondition::Unknown
            }
            State::Zombie => self.of_responsive(host, verdict),
            State::Critical => self.of_critical(host, fleet.class_of(target), verdict),
            State::Pending if fleet.judges(host) => HostCondition::Unknown,
            // It becomes a zombie with its next reply.
            State::Up | State::Overloaded if self.last_death(host).is_some() => {
                HostCondition::Unknown
            }
            State::Up | State::Overloaded => match self.hidden_service(host) {
                Some(service) => self.unwatched(Symptom::UNREACHABLE, service),
                None => self.of_responsive(host, verdict),
            },
            State::Pending => HostCondition::Well,
        };
        // A window is about to cover the host, so no page for others may take it along.
        if condition == HostCondition::Silent
            && may_be_cut_off_as_planned(&self.overview, target.class)
        {
            return HostCondition::Unknown;
        }
        condition
    }

    fn restart_time(&self, host: TargetIndex) -> Option<Duration> {
        self.host_restart_time(host)
    }

    fn service_faults(&self, host: TargetIndex) -> Vec<ServiceFault> {
        self.faults_of(host)
    }

    fn is_in_doubt(&self, host: TargetIndex, service: Option<&str>) -> bool {
        match service {
            Some(name) => self.lacks_verdict(host, name),
            None => {
                self.overview.verdict(host).state() == State::Unknown
                    && !self.is_second_address(host)
            }
        }
    }

    fn is_out_in_window(&self, host: TargetIndex, services: &[&str]) -> bool {
        self.overview.verdict(host).state() == State::Dead
            || self.overview.is_behind_dead_parent(host)
            || self.faults_of(host).iter().any(|fault| {
                matches!(fault.state, ServiceState::Dead | ServiceState::KnownDead)
                    && services.contains(&&*fault.name)
            })
    }

    fn works(&self, host: TargetIndex, services: &[&str]) -> bool {
        let all = self.overview.fleet.services_of(host);
        let mut named = all.filter(|(_, service)| services.contains(&&*service.name));
        self.overview.answers(host)
            && named.all(|(index, _)| self.overview.service_verdict(index).state().is_up())
            && !(services.contains(&ServiceFault::PROBE) && self.probe_fails(host))
    }

    fn silences(&self) -> Option<&BTreeMap<String, Silence>> {
        self.silences.as_ref()
    }

    fn obstacle(&self, host: TargetIndex) -> Option<CauseFacts> {
        let target = self.overview.fleet.target(host)?;
        let verdict = self.overview.verdict(host);
        let link = self.failed_link(host).map(|name| format!("{name} is down"));
        let class = self.overview.fleet.class_of(target);
        let on_the_way = link.or_else(|| self.obstacles.of_routes(target, class));
        let on_the_way = on_the_way.as_deref().map(CauseFacts::of_text);
        Some(on_the_way.unwrap_or_else(|| match verdict.state() {
            State::Unknown
                if target.address.is_none()
                    && self.overview.fleet.class_of(target).needs_address() =>
            {
                Cause::NameUnresolved.facts()
            }
            State::Unknown => verdict.bare_cause().facts(),
            State::Pending | State::Critical => {
                CauseFacts::of_text("never listed for long enough to be judged")
            }
            _ => CauseFacts::of_text("the monitor cannot receive all heartbeats"),
        }))
    }

    fn excuses(&self, key: u64, labels: &BTreeMap<String, String>) -> bool {
        self.windows.iter().any(|window| window.service().is_none() && window.covers(key, labels))
    }

    fn is_known_dead(&self, key: u64) -> bool {
        self.windows.iter().any(|window| window.is_until_up() && window.lists(key))
    }

    fn silent_for(&self, host: TargetIndex) -> Duration {
        // The overview can be newer than the step, from whose time the tracker counts back.
        let verdict = self.overview.verdict(host);
        let since = self.since(verdict);
        Duration::from_millis(self.time.saturating_sub(since)).min(self.age(verdict))
    }

    fn measure(&self, kind: IncidentKind, hosts: &[TargetIndex]) -> Option<Measurement> {
        gray::measure(self.gray, &self.overview, kind, hosts)
    }

    fn date(&self, kind: IncidentKind, hosts: &[TargetIndex], edge: Edge) -> Option<Timing> {
        self.gray.date(&self.overview, kind, hosts, edge, self.time)
    }

    fn has_dead_paths(&self, hosts: &[TargetIndex]) -> bool {
        gray::has_dead_paths(&self.overview, hosts)
    }

    fn crash_loop(&self, host: TargetIndex) -> Option<CrashLoop> {
        let (service, outages) = self.overview.crash_loop(host)?;
        Some(CrashLoop {
            service: service.name.to_string(),
            failures: outages.count,
            millis: outages.last.since(outages.first) / 1_000_000,
        })
    }

    fn flap_outages(&self, host: TargetIndex) -> Option<FlapOutages> {
        let outages = self.overview.host_outages(host)?;
        let is_of_services = !self.flaps_by_silence(host);
        let failed = self.overview.fleet.services_of(host).filter(|&(index, _)| {
            is_of_services && self.overview.was_dead_after(index, outages.first)
        });
        Some(FlapOutages {
            count: outages.count,
            millis: outages.last.since(outages.first) / 1_000_000,
            services: failed.map(|(_, service)| service.name.to_string()).collect(),
        })
    }

    fn flaps_by_silence(&self, host: TargetIndex) -> bool {
        self.overview.flaps_as_zombie(host) == Some(false)
    }

    fn cause(&self, host: TargetIndex) -> Option<Cause> {
        Some(self.overview.target(host)?.cause.without_checks())
    }

    fn failed_checks(&self, host: TargetIndex) -> Option<Vec<FailedCheck>> {
        let cause = self.overview.target(host)?.cause;
        let services = self.overview.fleet.services_of(host);
        let answers = self.overview.verdict(host).state() != State::Dead;
        let restarts = services.filter_map(|(service, _)| self.overview.failed_restart(service));
        let checks: Vec<_> = restarts.filter(|_| answers).chain(cause.checks().to_vec()).collect();
        (cause.dead_service().is_some() || !checks.is_empty()).then_some(checks)
    }
}

#[test]
fn silence_is_measured_at_the_step_although_the_overview_is_newer() {
    let sample = heartprobe_live::testing::sample();
    let host = TargetIndex(0);
    let live = &sample.live;
    let gray = GrayFailures::default();
    let unwatched = Unwatched::new(sample.metrics.clone(), None);
    // It dates from the machine's boot, long before the overview.
    let verdict = Verdict::new(State::Critical, &Cause::Missed(2), heartprobe_time::Moment(0));
    live.published.verdicts.set(host, verdict);
    for (step_after_verdict, expected) in [(300, 300), (-300, 0)] {
        let overview = live.overview();
        let since = overview.time(verdict.since()).duration_since(UNIX_EPOCH);
        let time = (since.unwrap().as_millis() as u64).saturating_add_signed(step_after_verdict);
        let view = LiveView::new(overview, live, &gray, &unwatched, time, Duration::MAX);
        assert_eq!(view.silent_for(host), Duration::from_millis(expected));
    }
}
