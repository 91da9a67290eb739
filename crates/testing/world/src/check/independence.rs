//! Two kinds of faults must not affect later ones, so the later faults are also played alone:
//!
//! * A lasting failure of one service changes nothing that is said or done about a later failure of
//!   another service, or about a later death.
//! * A shared outage that has ended changes no page for a later fault, unless that is a relapse.

use super::{
    DETECTION, Promise, Violation,
    alerts::{self, Alert},
    claims::{Reason, Restarter},
    details::restarts,
};
use crate::{
    fleet::{DATABASES, POSTGRES, Set, has, with_children},
    play::Record,
    scenario::{Event, Fault, Scenario, Seconds, clock_time},
};

/// The two plays draw other random numbers, and a dead service waits for its siblings for up to 5
/// s.
const JITTER: Seconds = 6;
/// After this many pages for a group, rule 2 may delay the next one.
const PAGES_BEFORE_BACKOFF: usize = 3;

/// A scenario that consists of a first fault, and of later faults that it must not affect.
pub struct Comparison {
    first: Event,
    /// The scenario without the first fault.
    pub alone: Scenario,
    /// When the later faults begin.
    start: Seconds,
}

/// What must be equal in the pages of both plays. The kind may differ, because a host with a second
/// dead service is a `zombie`.
#[derive(Debug, PartialEq, Eq)]
struct Content<'a> {
    is_about_services: bool,
    scope: Set,
    rule: &'a str,
    reason: Option<Reason>,
    counts: [u32; 3],
    totals: Option<(u32, u32)>,
}

impl<'a> Content<'a> {
    fn of(page: &Alert<'a>) -> Self {
        let notice = page.notice;
        Self {
            is_about_services: notice.is_about_services(),
            scope: page.scope,
            rule: &notice.rule,
            reason: notice.reason(),
            counts: [notice.affected, notice.total, notice.already_down()],
            totals: notice.totals(),
        }
    }
}

impl Comparison {
    /// Returns `None` unless the first fault lasts or has ended as the promise requires.
    pub fn of(scenario: &Scenario, record: &Record) -> Option<Self> {
        let mut alone = scenario.clone();
        alone.events.sort_by_key(|event| event.start);
        // `min_up` counts the hosts on which every service works.
        if alone.events.is_empty() || scenario.settings.min_up.is_some() || record.panic.is_some() {
            return None;
        }
        let first = alone.events.remove(0);
        let mut later = alone.events.iter();
        let start = later.find(|event| event.start > first.start && event.hosts != 0)?.start;
        let comparison = Self { first, alone, start };
        let mut pages = alerts::collect(scenario, &record.messages);
        pages.retain(|alert| alert.is_page() && alert.is_open(start));
        let is_comparable = comparison.first.times == 1
            && (comparison.follows_lasting_failure(&pages) || comparison.follows_outage(&pages));
        is_comparable.then_some(comparison)
    }

    /// Returns whether the first fault is one of services, has paged before the others begin, and
    /// outlasts them. Before its page, services that are dead together share an incident.
    fn follows_lasting_failure(&self, pages: &[Alert<'_>]) -> bool {
        let Self { first, alone, start } = self;
        let services = first.fault.services();
        let is_unrelated = |event: &Event| match event.fault.services() {
            0 => matches!(event.fault, Fault::PowerOff | Fault::Shutdown),
            others => others & services == 0,
        };
        let paged = pages.iter().fold(0, |all, alert| all | alert.hosts);
        // A death that ends the service on its last hosts is an emergency, whatever else it is.
        let deaths = alone.hosts_with(Fault::PowerOff) | alone.hosts_with(Fault::Shutdown);
        let spared = *DATABASES & !first.hosts;
        services != 0
            && first.hosts & !paged == 0
            && first.end() >= alone.healed()
            && alone.events.iter().all(|event| event.start >= *start && is_unrelated(event))
            && (spared == 0 || spared & !with_children(deaths) != 0)
    }

    /// Returns whether the first fault is a shared outage whose hosts work again before the later
    /// faults begin, which are not a relapse. Stragglers, which failed with it, and restarts of
    /// monitors are in both plays.
    fn follows_outage(&self, pages: &[Alert<'_>]) -> bool {
        let Self { first, alone, start } = self;
        let is_outage = |fault: Fault| fault == Fault::PowerOff || fault.services() != 0;
        let is_allowed = |event: &Event| match event.fault {
            Fault::Stop | Fault::Kill => true,
            fault => is_outage(fault) && (event.start == first.start || event.start >= *start),
        };
        let alike = alone.events.iter().filter(|event| {
            event.fault.services() == first.fault.services()
                || event.fault.services() & first.fault.services() != 0
        });
        let again = alike.fold(0, |all, event| all | with_children(event.hosts));
        let paged = pages.iter().fold(0, |all, alert| all | alert.hosts);
        let is_no_relapse = |page: &Alert<'_>| {
            page.notice.affected > 1
                && 2 * (again & page.hosts).count_ones() <= page.notice.affected
        };
        // Alone, stragglers are a fault of their own, whose page must precede the later faults.
        let has_stragglers = alone.events.iter().any(|event| event.start == first.start);
        let deadline = first.start + DETECTION + alone.settings.incident_after.unwrap_or(0);
        is_outage(first.fault)
            && (!has_stragglers || deadline <= *start)
            && first.end() + DETECTION <= *start
            && with_children(first.hosts) & !paged == 0
            && pages.iter().all(is_no_relapse)
            && alone.events.iter().all(is_allowed)
    }

    fn has_first_ended(&self) -> bool {
        self.first.end() <= self.start
    }

    /// Compares the records of the whole scenario and of [`Self::alone`].
    pub fn check(&self, both: &Record, alone: &Record) -> Option<Violation> {
        if let Some(panic) = &alone.panic {
            return Some(Promise::NoPanic.broken(alone.length, panic.replace('\n', " ")));
        }
        let pages = self.check_pages(both, alone);
        pages.or_else(|| self.check_actions(both, alone))
    }

    /// Returns whether jitter can decide what happens at `time`, because a fault has just ended, or
    /// more than `causes` have just begun.
    fn is_close_call(&self, time: Seconds, causes: usize) -> bool {
        let period = time.saturating_sub(DETECTION + JITTER).max(1)..=time + JITTER;
        let changes = |now: Seconds, from: bool| {
            let mut events = self.alone.events.iter();
            events.any(|event| event.is_active(now - 1) == from && event.is_active(now) != from)
        };
        !self.has_first_ended() && time + JITTER >= self.first.end()
            || period.clone().any(|now| changes(now, true))
            || period.filter(|&now| changes(now, false)).count() > causes
    }

    fn check_pages(&self, both: &Record, alone: &Record) -> Option<Violation> {
        let records = [both, alone];
        let alerts = records.map(|record| alerts::collect(&self.alone, &record.messages));
        let is_of_later_fault = |alert: &&Alert<'_>| {
            let services = alert.notice.services();
            let is_other_fault = if self.has_first_ended() {
                alert.notice.rule != "still_down"
            } else {
                services == 0 || services & !self.first.fault.services() != 0
            };
            alert.is_page() && alert.written >= self.start && is_other_fault
        };
        let [mut with, mut without]: [Vec<_>; 2] =
            [0, 1].map(|play| alerts[play].iter().filter(is_of_later_fault).collect());
        with.retain(|page| {
            let twin = without.iter().position(|other| {
                page.written.abs_diff(other.written) <= JITTER
                    && Content::of(page) == Content::of(other)
                    // A page also reports what was done in the minutes before it.
                    && (self.has_first_ended() || self.report_same_actions([page, other], records))
            });
            twin.map(|twin| without.remove(twin)).is_none()
        });
        // After a first difference, the two plays have other histories.
        let time = with.iter().chain(&without).map(|page| page.written).min()?;
        let earlier = alerts[0].iter().filter(|page| {
            page.written < time
                && (is_of_later_fault(page) || self.has_first_ended() && page.is_page())
        });
        if self.is_close_call(time, 1) || earlier.count() >= PAGES_BEFORE_BACKOFF {
            return None;
        }
        let [with, without] = [with, without].map(|pages| {
            pages.first().map_or("no page".into(), |page| {
                let time = clock_time(page.written);
                let notice = page.notice;
                format!("\"{}\" at {time} by {}", notice.summary, notice.rule)
            })
        });
        let text = format!("after the first fault there is {with}, but alone {without}");
        Some(Promise::Independence.broken(time, text))
    }

    /// Rules without `services` act on the lasting failure too, and are left out. So is an action
    /// that races with the page.
    fn report_same_actions(&self, pages: [&Alert<'_>; 2], records: [&Record; 2]) -> bool {
        let is_near =
            |time: Seconds| pages.iter().any(|page| page.written.abs_diff(time) <= JITTER);
        let [one, other] = pages.map(|page| page.notice);
        let mut restarters = Restarter::all().filter(|by| by.service().is_some());
        let same_restarts = restarters.all(|by| {
            let races = |record| restarts(record, by).iter().any(|run| is_near(run.0));
            one.restarts(by) == other.restarts(by) || records.into_iter().any(races)
        });
        let drain_races = |record: &Record| {
            let mut steps = (1..).zip(record.drained.windows(2));
            steps.any(|(time, pair)| pair[0] != pair[1] && is_near(time))
        };
        // A drain takes a whole host out, so the page for its death mentions a drain that holds.
        let is_still_drained = has(self.first.fault.services(), POSTGRES)
            && one.kind == "down"
            && pages[0].hosts & self.first.hosts != 0;
        let same_drains = self.alone.settings.balancer
            || is_still_drained
            || one.drained() == other.drained()
            || records.into_iter().any(drain_races);
        same_restarts && same_drains
    }

    /// Compares numbers of hosts, because jitter decides which ones get the slots of `at_most`.
    fn check_actions(&self, both: &Record, alone: &Record) -> Option<Violation> {
        if self.has_first_ended() || has(self.first.fault.services(), POSTGRES) {
            return None;
        }
        let plays = [both, alone].map(|record| (record, restarts(record, Restarter::ServiceRule)));
        let done = |now: Seconds| {
            plays.each_ref().map(|(record, restarts)| {
                let drained = record.drained.get(now as usize).copied().unwrap_or(0);
                let restarted = restarts.iter().filter(|run| run.0 <= now).count();
                (drained.count_ones(), restarted)
            })
        };
        let differ = |now| done(now)[0] != done(now)[1];
        let end = self.first.end().min(alone.length);
        let time = (self.start..end.saturating_sub(DETECTION))
            .find(|&time| (time..=time + DETECTION).all(differ))?;
        let [with, without] = done(time + DETECTION);
        (!self.is_close_call(time, 1)).then(|| {
            let text = format!("drains and restarts are {with:?}, but alone {without:?}");
            Promise::Independence.broken(time, text)
        })
    }
}
