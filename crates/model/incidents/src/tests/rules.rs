//! Random histories. [`World`] checks rules 1 to 3, 5 and 6 at each step; rule 4 is checked here.

use std::{collections::BTreeSet, env, time::Duration};

use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};

use super::{
    fleet::{RACK, ROW, fleet, rack},
    world::World,
};
use crate::IncidentKind;

const HOSTS: u32 = 400;

/// Restarts, crashes or cuts off a monitor, or reloads. Most monitors stay, and one keeps its storage.
fn disturb(world: &mut World, random: &mut SmallRng) {
    let count = world.monitors.len();
    let number = random.random_range(0..count);
    match random.random_range(0..4) {
        0 => world.reload(),
        1 => world.restart(
            number,
            number == count - 1
                || world.monitors.iter().any(|monitor| monitor.is_away)
                || random.random_bool(0.5),
        ),
        2 => world
            .monitors
            .iter_mut()
            .enumerate()
            .for_each(|(other, monitor)| monitor.is_away = other == number),
        _ => world.monitors.iter_mut().for_each(|monitor| monitor.is_away = false),
    }
}

/// Lets everything recover, and expects every incident to end on every monitor.
fn recover(world: &mut World) {
    world.monitors.iter_mut().for_each(|monitor| monitor.is_away = false);
    world.heal(0..HOSTS);
    world.run(80);
    assert!(world.monitors.iter().all(|monitor| monitor.tracker.open().is_empty()));
}

#[test]
fn rules_hold_in_random_histories() {
    let fleets = [false, true].map(|has_switches| fleet(HOSTS, has_switches));
    for seed in 0..env::var("HEARTPROBE_SEEDS").map_or(15, |seeds| seeds.parse().unwrap()) {
        println!("seed {seed}");
        let mut random = SmallRng::seed_from_u64(seed);
        let mut world =
            World::new(fleets[seed as usize % 2].clone(), if seed % 3 == 0 { 3 } else { 1 });
        world.settings.resolve_after = Duration::from_mins(1);
        world.settings.max_open = if seed % 5 == 0 { 4 } else { 100 };
        for _ in 0..30 {
            let host = random.random_range(0..HOSTS);
            let number = random.random_range(0..HOSTS / RACK);
            let row = (number / ROW * ROW..(number / ROW + 1) * ROW).flat_map(rack);
            match random.random_range(0..12) {
                0 | 1 => world.kill([host]),
                2 => world.kill(rack(number)),
                3 => world.kill(row),
                4 => world.harm(rack(number).step_by(2), IncidentKind::ALL[host as usize % 6]),
                5 => world.heal(row),
                6 => world.heal((0..HOSTS).filter(|_| random.random_bool(0.95))),
                7 => {
                    for _ in 0..3 {
                        world.kill(rack(number));
                        world.run(18);
                        world.heal(rack(number));
                        world.run(5);
                    }
                }
                8 => world.hosts.maintenance = rack(number).collect(),
                _ => disturb(&mut world, &mut random),
            }
            world.run(random.random_range(1..45));
        }
        recover(&mut world);
    }
}

#[test]
fn one_cause_is_one_incident_whatever_happens_to_the_monitors() {
    let fleet = fleet(HOSTS, true);
    for seed in 0..40 {
        println!("seed {seed}");
        let mut random = SmallRng::seed_from_u64(seed);
        let mut world = World::new(fleet.clone(), if seed % 4 == 0 { 1 } else { 3 });
        world.settings.resolve_after = Duration::from_mins(1);
        for cause in [rack(3), 205..206, 300..400] {
            world.kill(cause);
            for _ in 0..5 {
                disturb(&mut world, &mut random);
                world.run(random.random_range(4..12));
                world.forget_races();
            }
        }
        world.monitors.iter_mut().for_each(|monitor| monitor.is_away = false);
        world.run(20);
        world.forget_races();
        let mut paged = world.paged();
        paged.sort();
        assert_eq!(paged, ["rack=3", "row=3", "target=all/205"], "seed {seed}");
        let ids: BTreeSet<_> = world.pages.iter().map(|page| page.headline.id.clone()).collect();
        for monitor in &world.monitors {
            assert_eq!(
                monitor
                    .tracker
                    .open()
                    .iter()
                    .map(|open| open.headline.id.clone())
                    .collect::<BTreeSet<_>>(),
                ids,
                "seed {seed}"
            );
        }
        recover(&mut world);
    }
}
