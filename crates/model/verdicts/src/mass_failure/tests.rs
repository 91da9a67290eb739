use std::sync::Arc;

use super::*;

const SECOND: u64 = 1_000_000_000;
const POLICY: MassFailurePolicy = MassFailurePolicy { threshold: 60, window: 11 * SECOND };

/// A fleet in which hosts stop answering and die.
#[derive(Default)]
struct Hosts {
    failures: MassFailures,
    all: Vec<(TargetIndex, Location, Reach)>,
    now: Moment,
}

/// Where a host is: behind the gateway with this last byte, in this group.
fn at(gateway: u8, group: u32) -> Location {
    Location {
        interface: Some(InterfaceIndex(2)),
        gateway: Some([192, 0, 2, gateway].into()),
        group,
        policy: POLICY,
    }
}

fn gateway(last: u8) -> SharedPart {
    SharedPart::Gateway(InterfaceIndex(2), [192, 0, 2, last].into())
}

impl Hosts {
    /// Changes so many hosts of a location, the newest first.
    fn change(&mut self, location: Location, count: u32, [from, to]: [Reach; 2]) {
        if from == Reach::New {
            let first = self.all.len() as u32;
            let new = (first..first + count).map(|number| (TargetIndex(number), location, from));
            self.all.extend(new);
        }
        let all = self.all.iter_mut().rev();
        let alike = all.filter(|(_, at, reach)| (*at, *reach) == (location, from));
        for (host, _, reach) in alike.take(count as usize) {
            *reach = to;
            self.failures.change(*host, location, [from, to], self.now);
        }
    }

    /// Has the hosts counted again that `place` puts somewhere. It gets their numbers.
    fn recount(&mut self, place: impl Fn(u32) -> Option<Location>) {
        let all = self.all.iter();
        let all = all.filter_map(|&(host, _, reach)| Some((host, place(host.0)?, reach)));
        self.failures.recount(all);
    }

    fn answer(&mut self, location: Location, count: u32) {
        self.change(location, count, [Reach::New, Reach::Answers]);
    }

    fn fall_silent(&mut self, location: Location, count: u32) {
        self.change(location, count, [Reach::Answers, Reach::Silent]);
    }

    /// Returns what is suspected when a host has died so many seconds later, with the number of silent hosts and of all.
    fn suspects_after(&mut self, seconds: u64) -> Vec<(SharedPart, u32, u32)> {
        self.now = self.now + seconds * SECOND;
        self.failures.update(true, self.now);
        let suspects = self.failures.suspects().iter();
        suspects
            .map(|suspect| (suspect.part, suspect.silent.values().sum(), suspect.hosts))
            .collect()
    }
}

#[test]
fn suspect_matches_the_silent_hosts_best() {
    // By gateway and group: how many hosts there are, and how many stop answering.
    for (hosts, suspect) in [
        // All behind the first gateway, of both groups.
        ([(1, 0, 50, 50), (1, 1, 50, 44), (2, 0, 50, 0)], gateway(1)),
        ([(1, 0, 50, 50), (1, 1, 50, 0), (2, 0, 50, 48)], SharedPart::Group(0)),
        (
            [(1, 0, 50, 50), (1, 1, 50, 50), (2, 0, 50, 49)],
            SharedPart::Interface(InterfaceIndex(2)),
        ),
    ] {
        let mut fleet = Hosts::default();
        for (gateway, group, count, silent) in hosts {
            fleet.answer(at(gateway, group), count);
            fleet.fall_silent(at(gateway, group), silent);
        }
        let suspects = fleet.suspects_after(5);
        let parts: Vec<_> = suspects.iter().map(|&(part, ..)| part).collect();
        assert_eq!(parts, [suspect], "{hosts:?}");
    }
}

#[test]
fn two_failures_have_two_suspects() {
    let mut fleet = Hosts::default();
    for gateway in 1..=4 {
        fleet.answer(at(gateway, gateway.into()), 50);
    }
    fleet.fall_silent(at(1, 1), 50);
    fleet.fall_silent(at(2, 2), 40);
    assert_eq!(fleet.suspects_after(5), [(gateway(1), 50, 50), (gateway(2), 40, 50)]);
}

#[test]
fn few_slow_or_long_dead_hosts_are_no_mass_failure() {
    let mut fleet = Hosts::default();
    fleet.answer(at(1, 0), 9);
    fleet.fall_silent(at(1, 0), 9);
    assert_eq!(fleet.suspects_after(5), [], "there are only nine");

    let mut fleet = Hosts::default();
    fleet.answer(at(1, 0), 100);
    for _ in 0..4 {
        fleet.fall_silent(at(1, 0), 25);
        assert_eq!(fleet.suspects_after(12), [], "one after the other");
    }

    let mut fleet = Hosts::default();
    fleet.change(at(1, 0), 100, [Reach::New, Reach::Silent]);
    assert_eq!(fleet.suspects_after(5), [], "they never answered");
    fleet.answer(at(1, 0), 20);
    fleet.fall_silent(at(1, 0), 11);
    assert_eq!(fleet.suspects_after(5), [], "11 of 20 are too few");
    fleet.fall_silent(at(1, 0), 1);
    assert_eq!(fleet.suspects_after(1).len(), 1, "12 are enough");
}

#[test]
fn failure_lasts_until_most_hosts_answer_again() {
    let mut fleet = Hosts::default();
    // Some were dead before, and stay so.
    fleet.change(at(1, 0), 50, [Reach::New, Reach::Silent]);
    fleet.answer(at(1, 0), 100);
    fleet.fall_silent(at(1, 0), 100);
    assert_eq!(fleet.suspects_after(5).len(), 1);
    fleet.change(at(1, 0), 70, [Reach::Silent, Reach::Answers]);
    assert_eq!(fleet.suspects_after(60).len(), 1, "30 of 100 are silent");
    fleet.change(at(1, 0), 1, [Reach::Silent, Reach::Answers]);
    assert_eq!(fleet.suspects_after(1), []);
}

#[test]
fn host_that_dies_later_is_not_explained() {
    let mut fleet = Hosts::default();
    fleet.answer(at(1, 0), 20);
    fleet.answer(at(2, 1), 20);
    fleet.fall_silent(at(1, 0), 15);
    assert_eq!(fleet.suspects_after(5).len(), 1);
    assert!(fleet.failures.explain_death(&at(1, 0), fleet.now));
    assert!(!fleet.failures.explain_death(&at(2, 1), fleet.now));
    fleet.fall_silent(at(1, 0), 1);
    assert_eq!(fleet.suspects_after(12).len(), 1, "the failure lasts");
    assert!(!fleet.failures.explain_death(&at(1, 0), fleet.now));
}

#[test]
fn hosts_that_never_answered_or_died_before_are_no_part_of_a_failure() {
    let mut fleet = Hosts::default();
    fleet.change(at(1, 0), 90, [Reach::New, Reach::Silent]);
    fleet.answer(at(1, 0), 20);
    fleet.fall_silent(at(1, 0), 20);
    assert_eq!(fleet.suspects_after(5), [(gateway(1), 110, 110)]);
    fleet.recount(|host| (host >= 90).then_some(at(1, 0)));
    assert_eq!(fleet.suspects_after(60), [(gateway(1), 20, 20)]);

    fleet.change(at(1, 0), 15, [Reach::Silent, Reach::Answers]);
    fleet.change(at(1, 0), 50, [Reach::New, Reach::Silent]);
    assert_eq!(fleet.suspects_after(1), [], "most answer again");
}

#[test]
fn failure_is_judged_again_when_the_fleet_changes() {
    type Place = fn(u32) -> Option<Location>;
    let fleet = || {
        let mut fleet = Hosts::default();
        fleet.answer(at(1, 0), 20);
        fleet.fall_silent(at(1, 0), 15);
        assert_eq!(fleet.suspects_after(5).len(), 1);
        fleet
    };
    // The last 15 are silent.
    let changes: [(&str, Place, usize); 6] = [
        ("nothing", |_| Some(at(1, 0)), 1),
        ("ten are left", |host| (host < 10).then_some(at(1, 0)), 1),
        ("nine are left", |host| (host > 10).then_some(at(1, 0)), 0),
        ("nobody is left", |_| None, 0),
        ("another gateway and group", |_| Some(at(2, 1)), 0),
        ("another group", |_| Some(at(1, 1)), 1),
    ];
    for (change, place, suspects) in changes {
        let mut fleet = fleet();
        fleet.recount(place);
        assert_eq!(fleet.suspects_after(60).len(), suspects, "{change}");
    }
}

#[test]
fn recount_forgets_nobody_who_stopped_answering() {
    let mut fleet = Hosts::default();
    fleet.answer(at(1, 0), 100);
    fleet.fall_silent(at(1, 0), 50);
    fleet.recount(|_| Some(at(2, 0)));
    assert_eq!(fleet.suspects_after(1), [], "half of them are too few");
    for (_, location, _) in &mut fleet.all {
        *location = at(2, 0);
    }
    fleet.fall_silent(at(2, 0), 10);
    assert_eq!(fleet.suspects_after(1), [(gateway(2), 60, 100)]);
}

#[test]
fn verdict_shows_whether_a_host_answers() {
    for (state, cause, reach) in [
        (State::Pending, Cause::NoResult, Reach::New),
        (State::Overloaded, Cause::Late(700), Reach::Answers),
        (State::Zombie, Cause::PortClosed, Reach::Answers),
        (State::Unknown, Cause::PingsUnsent, Reach::Answers),
        (State::Unknown, Cause::MassFailure(Arc::default()), Reach::Silent),
        (State::Critical, Cause::Missed(2), Reach::Silent),
        (State::Critical, Cause::RestartAnnounced, Reach::Answers),
        (State::Critical, Cause::ReachedFrom(Arc::default()), Reach::Answers),
        (State::Dead, Cause::Missed(3), Reach::Silent),
    ] {
        assert_eq!(Reach::of(state, &cause), reach, "{cause}");
    }
}
