//! The [`stories`] whose agents run checks.

use super::{
    Event, Fault, Scenario,
    dice::Dice,
    stories::{self, Story},
};
use crate::fleet::{DATABASES, Set};

const STORIES: [fn(&mut Story<'_>); 5] = [
    service_fails_beside_another,
    hosts_die_beside_a_failed_service,
    two_services_follow_a_third,
    check_fails_everywhere,
    service_recovers_while_a_monitor_restarts,
];

const OF_POSTGRES: [Fault; 2] = [Fault::StopPostgres, Fault::HangPostgres];
const OF_SIDECARS: [Fault; 3] = [Fault::StopShipper, Fault::StopExporter, Fault::StopSidecars];

/// Returns the story with this number. They take turns, so that a few seeds tell them all.
pub fn tell(number: u64, dice: &mut Dice) -> Scenario {
    let plot = |story: &mut Story<'_>| {
        story.settings = story.dice.with_checks(story.settings);
        story.settings.incident_after = story.dice.pick(&[None, Some(120)]);
        STORIES[number as usize % STORIES.len()](story);
    };
    stories::write(plot, dice)
}

impl Story<'_> {
    /// Returns one database, those of the story's rack, about half of them, or all.
    fn databases(&mut self) -> Set {
        let rack = self.hosts & *DATABASES;
        let half = (0..8).fold(0, |all, _| all | self.one_of(*DATABASES));
        let one = self.one_of(rack);
        self.dice.pick(&[one, one, rack, half, *DATABASES])
    }

    /// Tells the `later` faults after a failure of services has paged, and while it lasts.
    fn beside(&mut self, lasting: Fault, later: impl FnOnce(&mut Self)) {
        let some = self.databases();
        let hosts = self.dice.pick(&[some, *DATABASES]);
        self.add(lasting, hosts, (1, 1));
        let allowance = self.settings.announced_time();
        self.now += allowance.max(self.settings.incident_after.unwrap_or(0));
        self.wait(45, 90);
        later(self);
        let end = self.events.iter().map(Event::end).max().unwrap_or(0);
        self.events[0].length = end + 40 - self.events[0].start;
    }

    /// Begins faults that end together, either before or after `incident_after`.
    fn fail(&mut self, faults: &[Fault], hosts: Set) {
        let (min, max) = self.dice.pick(&[(50, 90), (190, 230)]);
        let length = self.dice.between(min, max);
        for &fault in faults {
            self.add(fault, hosts, (length, length));
        }
    }
}

fn service_fails_beside_another(story: &mut Story<'_>) {
    let main = story.dice.pick(&OF_POSTGRES);
    let side = story.dice.pick(&OF_SIDECARS);
    let (first, next) = story.dice.pick(&[(side, main), (side, main), (main, side)]);
    story.beside(first, |story| {
        let hosts = story.databases();
        story.fail(&[next], hosts);
    });
}

fn hosts_die_beside_a_failed_service(story: &mut Story<'_>) {
    let lasting = story.dice.pick(&[Fault::StopShipper, Fault::StopSidecars, Fault::StopPostgres]);
    story.beside(lasting, |story| {
        let databases = story.databases();
        let hosts = story.dice.pick(&[databases, databases, story.hosts, story.switch]);
        story.fail(&[Fault::PowerOff], hosts);
    });
}

fn two_services_follow_a_third(story: &mut Story<'_>) {
    let mut faults = [Fault::StopExporter, Fault::StopShipper, story.dice.pick(&OF_POSTGRES)];
    faults.rotate_left(story.dice.pick(&[0, 1, 2]));
    story.beside(faults[0], |story| {
        let hosts = story.databases();
        story.fail(&faults[1..], hosts);
    });
}

fn check_fails_everywhere(story: &mut Story<'_>) {
    let fault = story.dice.pick(&OF_POSTGRES);
    let first = story.databases();
    story.add(fault, first, (100, 200));
    story.wait(0, 20);
    story.add(fault, *DATABASES, (100, 200));
}

fn service_recovers_while_a_monitor_restarts(story: &mut Story<'_>) {
    story.settings.incident_after = None;
    story.settings.on_failure = false;
    let hosts = story.databases();
    story.now = story.add(Fault::StopPostgres, hosts, (70, 100)).end() - 25;
    let fault = story.dice.pick(&[Fault::Stop, Fault::Kill]);
    story.add(fault, 0, (30, 60)).monitors = 1;
}
