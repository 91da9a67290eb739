//! Sequences of events that chance would hardly produce, with random hosts, times and monitors.

use super::{Event, Fault, MinUp, Scenario, Seconds, Settings, dice::Dice};
use crate::fleet::{
    ALL, CACHES, DATABASES, HOSTS, IN_GROUP, IN_RACK, REMOTE, SWITCHES, Set, members, with_label,
};

const STORIES: [fn(&mut Story<'_>); 13] = [
    blips_prolong_a_backoff,
    death_follows_a_small_page,
    one_monitor_votes_alone,
    switch_forwards_late,
    only_reaching_monitor_restarts,
    rack_returns_without_its_database,
    most_short_groups_recover,
    inventory_turns_empty,
    monitor_loses_its_quorum,
    parent_announces_its_restart,
    host_falls_silent_late_in_a_window,
    namesake_appears_in_a_window,
    name_server_answers_in_part,
];

/// Returns the story with this number. They take turns, so that a few seeds tell them all.
pub fn tell(number: u64, dice: &mut Dice) -> Scenario {
    write(STORIES[number as usize % STORIES.len()], dice)
}

pub fn write(plot: impl FnOnce(&mut Story<'_>), dice: &mut Dice) -> Scenario {
    let settings = Settings {
        monitors: dice.pick(&[1, 1, 3]),
        resolve_after: dice.pick(&[30, 90]),
        ..Settings::default()
    };
    let rack = dice.pick(&*IN_RACK);
    let mut story = Story {
        settings,
        events: Vec::new(),
        now: dice.between(40, 60),
        switch: rack & *SWITCHES,
        hosts: rack & !*SWITCHES,
        dice,
    };
    plot(&mut story);
    Scenario { seed: 0, settings: story.settings, events: story.events }
}

pub struct Story<'a> {
    pub dice: &'a mut Dice,
    pub settings: Settings,
    pub events: Vec<Event>,
    pub now: Seconds,
    /// The switch of a random rack, and the hosts behind it.
    pub switch: Set,
    pub hosts: Set,
}

impl Story<'_> {
    /// Begins a fault whose length is within these bounds.
    pub fn add(&mut self, fault: Fault, hosts: Set, (min, max): (Seconds, Seconds)) -> &mut Event {
        let names: Vec<_> = members(hosts).map(|host| &*HOSTS[host].name).collect();
        self.events.push(Event {
            length: self.dice.between(min, max),
            ..Event::new(fault, &names.join("+"), self.now)
        });
        self.events.last_mut().unwrap()
    }

    pub fn wait(&mut self, min: Seconds, max: Seconds) {
        self.now += self.dice.between(min, max);
    }

    pub fn one_of(&mut self, set: Set) -> Set {
        1 << self.dice.member(set)
    }

    /// Makes a cluster of three. Returns one of its monitors, and the two others.
    fn cluster(&mut self) -> (Set, Set) {
        self.settings.monitors = 3;
        let one = self.one_of(0b111);
        (one, 0b111 & !one)
    }

    fn begin_window(&mut self) {
        self.add(Fault::Maintenance, self.switch, (330, 360));
        self.wait(10, 20);
    }
}

fn blips_prolong_a_backoff(story: &mut Story<'_>) {
    let mut web = with_label("group", "web");
    for (length, pause) in [(35, 80), (35, 80), (35, 80), (450, 200), (30, 0)] {
        let host = story.one_of(web);
        web &= !host;
        story.add(Fault::PowerOff, host, (length, length + 15));
        story.wait(pause, pause + 30);
    }
}

fn death_follows_a_small_page(story: &mut Story<'_>) {
    let first = IN_RACK.iter().map(|rack| story.one_of(rack & *DATABASES)).sum();
    story.add(Fault::PowerOff, first, (170, 200));
    story.wait(35, 50);
    let next = story.one_of(*DATABASES & !first);
    story.add(Fault::PowerOff, next, (100, 140));
}

fn one_monitor_votes_alone(story: &mut Story<'_>) {
    let (one, others) = story.cluster();
    story.add(Fault::NoRoute, story.switch, (120, 150)).monitors = others;
    story.wait(15, 30);
    let web = story.hosts & with_label("group", "web");
    story.add(Fault::Blackhole, web, (60, 90)).monitors = one;
}

fn switch_forwards_late(story: &mut Story<'_>) {
    story.now = story.add(Fault::PowerOff, story.switch, (30, 90)).end();
    story.add(Fault::Blackhole, story.hosts, (25, 45));
}

fn only_reaching_monitor_restarts(story: &mut Story<'_>) {
    let (one, others) = story.cluster();
    story.add(Fault::Blackhole, story.hosts & *DATABASES, (140, 170)).monitors = others;
    story.wait(40, 80);
    let fault = story.dice.pick(&[Fault::Stop, Fault::Kill]);
    story.add(fault, 0, (2, 40)).monitors = one;
}

fn rack_returns_without_its_database(story: &mut Story<'_>) {
    story.settings.commands = true;
    story.add(Fault::PowerOff, story.switch, (50, 80));
    story.wait(0, 40);
    let database = story.one_of(story.hosts & *DATABASES);
    let fault = story.dice.pick(&[Fault::PowerOff, Fault::PowerOff, Fault::StopPostgres]);
    story.add(fault, database, (240, 280));
}

fn most_short_groups_recover(story: &mut Story<'_>) {
    // Web, db and cache page separately. With ldap, they share a page.
    let groups = story.dice.pick(&[0b0_1110, 0b1_1110]);
    story.settings.commands = true;
    story.settings.min_up = Some(MinUp { groups, hosts: 2 });
    for group in members(groups).map(|group| IN_GROUP[group]) {
        let length = if group == *DATABASES { (220, 260) } else { (50, 80) };
        let survivor = story.one_of(group);
        story.add(Fault::Unlist, group & !survivor, length);
    }
}

fn inventory_turns_empty(story: &mut Story<'_>) {
    story.settings.commands = true;
    let hosts = story.dice.pick(&[*DATABASES, ALL]);
    story.add(Fault::Unlist, hosts, (350, 380));
}

fn monitor_loses_its_quorum(story: &mut Story<'_>) {
    story.settings.commands = true;
    let (one, _) = story.cluster();
    story.add(Fault::Split, 0, (90, 130)).monitors = one;
}

fn parent_announces_its_restart(story: &mut Story<'_>) {
    story.settings.parent_agents = true;
    story.begin_window();
    story.add(Fault::Shutdown, story.switch, (120, 240));
}

fn host_falls_silent_late_in_a_window(story: &mut Story<'_>) {
    story.begin_window();
    let late = story.one_of(story.hosts);
    let survivor = story.one_of(story.hosts & !late);
    let silent = (story.switch | story.hosts) & !late & !survivor;
    let end = story.add(Fault::Blackhole, silent, (240, 270)).end();
    story.wait(70, 120);
    story.add(Fault::Blackhole, late, (end - story.now, end - story.now));
}

fn namesake_appears_in_a_window(story: &mut Story<'_>) {
    story.begin_window();
    story.add(Fault::Namesake, story.switch, (240, 270));
    story.wait(20, 40);
    story.add(Fault::PowerOff, story.switch, (100, 150));
}

/// A shared outage ends, perhaps with stragglers, and a monitor may restart. Then something in its
/// scope fails while its page is still open.
pub fn fault_follows_a_shared_outage(story: &mut Story<'_>) {
    story.settings.resolve_after = 300;
    story.settings.incident_after = story.dice.pick(&[None, Some(90)]);
    let rack = story.switch | story.hosts;
    let site = if rack & *REMOTE == 0 { ALL & !*REMOTE } else { *REMOTE };
    let (fault, scope) = story.dice.pick(&[
        (Fault::PowerOff, site),
        (Fault::PowerOff, ALL),
        (Fault::StopPostgres, *DATABASES),
    ]);
    let wait = story.settings.incident_after.unwrap_or(0);
    let end = story.add(fault, scope, (40 + wait, 70 + wait)).end();
    let others = scope & !rack & !*SWITCHES;
    let count = story.dice.pick(&[0, 1, if scope == ALL { 12 } else { 2 }]);
    let stragglers = (0..count).fold(0, |all, _| all | story.one_of(others));
    if stragglers != 0 {
        story.add(fault, stragglers, (420 + wait, 440 + wait));
    }
    story.now = end;
    story.wait(25, 40);
    if story.dice.pick(&[false, true]) {
        let fault = story.dice.pick(&[Fault::Stop, Fault::Kill]);
        story.add(fault, 0, (2, 20)).monitors = 1;
        story.wait(50, 60);
    }
    let database = story.one_of(rack & *DATABASES);
    let (fault, hosts) = story.dice.pick(&[
        (Fault::PowerOff, database),
        (Fault::PowerOff, story.switch),
        (Fault::StopPostgres, database),
        (Fault::StopPostgres, rack & *DATABASES),
    ]);
    story.add(fault, hosts, (150, 180));
}

fn name_server_answers_in_part(story: &mut Story<'_>) {
    story.add(Fault::PartialDns, story.hosts & *CACHES, (70, 150));
}
