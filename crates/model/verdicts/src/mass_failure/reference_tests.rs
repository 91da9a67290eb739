//! Compares the running sums with a search that recounts all hosts for each decision.

use std::cell::Cell;

use proptest::prelude::*;

use super::*;

const SECOND: u64 = 1_000_000_000;
const HOSTS: usize = 240;

thread_local!(static WORK: Cell<u64> = const { Cell::new(0) });

pub(super) fn count_work() {
    WORK.set(WORK.get() + 1);
}

#[derive(Clone, Copy)]
struct Host {
    at: Location,
    reach: Reach,
    stopped: Option<Step>,
}

impl Host {
    fn has(&self, part: SharedPart) -> bool {
        self.at.parts().any(|candidate| candidate == part)
    }
}

/// Returns the answering hosts, the recently stopped ones, and whether they have failed.
fn count<'a>(
    hosts: impl Iterator<Item = &'a Host>,
    since: Moment,
    weight: u32,
) -> (u32, u32, bool) {
    let mut answering = 0;
    let mut stopped = 0;
    let mut threshold = 0;
    for host in hosts {
        let first = Step::of(since.saturating_sub(host.at.policy.window));
        answering += u32::from(host.reach == Reach::Answers);
        stopped += u32::from(host.stopped >= Some(first));
        threshold = threshold.max(u32::from(host.at.policy.threshold));
    }
    let all = answering + stopped;
    (answering, stopped, all >= 10 && weight * stopped * 100 >= all * threshold)
}

fn next_suspect(hosts: &[Host], suspects: &[Suspect], now: Moment) -> Option<SharedPart> {
    let mut hosts = hosts.to_vec();
    hosts.retain(|host| !suspects.iter().any(|suspect| host.has(suspect.part)));
    let (_, all, _) = count(hosts.iter(), now, 1);
    let parts: BTreeSet<_> = hosts.iter().flat_map(|host| host.at.parts()).collect();
    let failed = parts.into_iter().filter_map(|part| {
        let (answering, stopped, has_failed) =
            count(hosts.iter().filter(|host| host.has(part)), now, 1);
        has_failed.then_some((part, f64::from(stopped) / f64::from(all + answering)))
    });
    Some(failed.reduce(|best, new| if new.1 > best.1 { new } else { best })?.0)
}

fn update(hosts: &[Host], suspects: &mut Vec<Suspect>, has_died: bool, now: Moment) {
    while has_died && let Some(part) = next_suspect(hosts, suspects, now) {
        suspects.push(Suspect { part, hosts: 0, silent: BTreeMap::new(), since: now });
    }
    suspects.retain_mut(|suspect| {
        let in_part = hosts.iter().filter(|host| host.has(suspect.part));
        suspect.hosts = in_part.clone().count() as u32;
        suspect.silent.clear();
        for host in in_part.clone().filter(|host| host.reach == Reach::Silent) {
            *suspect.silent.entry(host.at.group).or_default() += 1;
        }
        count(in_part, suspect.since, 2).2
    });
}

fn location(gateway: u8, group: u32, policy: usize) -> Location {
    let (threshold, seconds) = [(60, 11), (30, 4), (90, 30)][policy];
    Location {
        interface: (gateway > 0).then_some(InterfaceIndex(u32::from(gateway / 3))),
        gateway: (gateway > 1).then_some([192, 0, 2, gateway].into()),
        group,
        policy: MassFailurePolicy { threshold, window: seconds * SECOND },
    }
}

fn locations() -> impl Strategy<Value = Location> {
    (0_u8..6, 0_u32..10, 0_usize..3)
        .prop_map(|(gateway, group, policy)| location(gateway, group, policy))
}

proptest! {
    #[test]
    fn decisions_equal_those_of_a_full_search(
        racks in prop::collection::vec(locations(), HOSTS / 12),
        steps in prop::collection::vec(
            (0..8, 0..HOSTS, 0_usize..90, locations(), 0..9 * SECOND, any::<bool>()),
            60,
        ),
    ) {
        let rack = |&at| [Host { at, reach: Reach::Answers, stopped: None }; 12];
        let mut hosts: Vec<_> = racks.iter().flat_map(rack).collect();
        let mut failures = MassFailures::default();
        let mut expected = Vec::new();
        for (turn, (kind, first, length, to, jitter, has_died)) in (0..).zip(steps) {
            // The time also goes back.
            let now = Moment(turn * 2 * SECOND + jitter);
            if turn == 0 || kind == 0 {
                for host in hosts.iter_mut().skip(first).take(length / 4) {
                    host.at = to;
                }
                let all = (0..).map(TargetIndex).zip(&hosts);
                failures.recount(all.map(|(index, host)| (index, host.at, host.reach)));
            }
            let length = if kind <= 2 { length / 4 } else { length };
            for (index, host) in (0..).map(TargetIndex).zip(&mut hosts).skip(first).take(length) {
                let reach = if kind < 5 { Reach::Answers } else { Reach::Silent };
                if kind == 1 {
                    failures.relocate(index, [Some(host.at), Some(to)], host.reach);
                    host.at = to;
                } else if kind == 2 {
                    // A new host takes its number, and may never answer.
                    let reach = if has_died { Reach::Silent } else { Reach::Answers };
                    failures.relocate(index, [Some(host.at), None], host.reach);
                    failures.relocate(index, [None, Some(to)], Reach::New);
                    failures.change(index, to, [Reach::New, reach], now);
                    *host = Host { at: to, reach, stopped: None };
                } else if reach != host.reach {
                    failures.change(index, host.at, [host.reach, reach], now);
                    host.reach = reach;
                    host.stopped = (reach == Reach::Silent).then_some(Step::of(now));
                }
            }
            failures.update(has_died, now);
            update(&hosts, &mut expected, has_died, now);
            let mut found = failures.suspects().to_vec();
            for suspect in &mut found {
                suspect.silent.retain(|_, hosts| *hosts > 0);
            }
            prop_assert_eq!(&found, &expected);
            for host in &hosts {
                let first = expected.iter().position(|suspect| host.has(suspect.part));
                prop_assert_eq!(failures.suspect_at(&host.at), first);
            }
        }
    }
}

/// Returns the work for each group, if a quarter of the groups die and recover host by host.
fn work_per_group(groups: u32) -> u64 {
    let mut failures = MassFailures::default();
    let now = Moment(SECOND);
    let before = WORK.get();
    let hosts =
        |groups| (0..groups * 10).map(|host| (TargetIndex(host), location(2, host / 10, 0)));
    failures.recount(hosts(groups).map(|(host, at)| (host, at, Reach::Answers)));
    for (host, at) in hosts(groups / 4) {
        failures.change(host, at, [Reach::Answers, Reach::Silent], now);
    }
    for _ in hosts(groups / 4) {
        failures.update(true, now);
    }
    assert_eq!(failures.suspects().len() as u32, groups / 4);
    for (host, at) in hosts(groups / 4) {
        failures.change(host, at, [Reach::Silent, Reach::Answers], now);
        if host.0 % 128 == 127 {
            failures.update(false, now);
        }
    }
    assert_eq!(failures.suspects(), []);
    (WORK.get() - before) / u64::from(groups)
}

#[test]
fn work_is_proportional_to_the_groups() {
    assert!(work_per_group(65_536) <= work_per_group(256) + 1);
}

#[test]
fn groups_that_died_long_ago_are_not_checked_again() {
    let mut failures = MassFailures::default();
    for host in 0..10_000 {
        for change in [[Reach::New, Reach::Answers], [Reach::Answers, Reach::Silent]] {
            failures.change(TargetIndex(host), location(2, host / 10, 0), change, Moment(0));
        }
    }
    failures.update(true, Moment(60 * SECOND));
    let before = WORK.get();
    for second in [62, 61, 63] {
        failures.update(true, Moment(second * SECOND));
    }
    assert!(WORK.get() - before < 10);
}
