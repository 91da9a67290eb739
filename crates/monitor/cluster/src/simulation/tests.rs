use std::env;

use super::*;

#[test]
fn cluster_finds_every_death_and_reports_no_false_one() {
    let number = |name: &str| env::var(name).ok()?.parse().ok();
    let first: u64 = number("HEARTPROBE_FIRST_SEED").unwrap_or(0);
    let seeds: u64 = number("HEARTPROBE_SEEDS").unwrap_or(25);
    for (monitors, observers) in [(3, 3), (5, 5), (3, 1), (3, 2), (5, 3)] {
        let seeds = first..first + seeds;
        let deaths: u64 =
            seeds.map(|seed| ClusterWorld::new(seed, monitors, observers).run()).sum();
        assert!(deaths > 0, "nobody ever died");
    }
}

#[test]
fn dead_host_stays_dead_while_its_observers_restart() {
    for (monitors, observers) in [(3, 1), (3, 2), (5, 3)] {
        let mut world = ClusterWorld::new(1, monitors, observers);
        let steps = |world: &mut ClusterWorld, ms: u64| (0..ms / STEP).for_each(|_| world.step());
        steps(&mut world, 5_000);
        world.lives = [false; HOSTS];
        steps(&mut world, 10_000);
        for gone in 0..monitors.into() {
            world.restart(gone, 30_000);
            for _ in 0..60_000 / STEP {
                world.step();
                for (number, monitor) in world.monitors.iter().enumerate() {
                    let is_new = number == gone;
                    let mut verdicts = monitor.verdicts.iter().flatten();
                    assert!(
                        is_new || verdicts.all(|&state| state == State::Dead),
                        "{observers} of {monitors}, {gone} died, {} ms: {number} holds {:?}",
                        world.now,
                        monitor.verdicts
                    );
                }
            }
            for host in 0..HOSTS {
                let observing = world.monitors.iter().filter(|monitor| monitor.observes(host));
                assert_eq!(observing.count(), usize::from(observers), "host {host}");
            }
        }
    }
}

#[test]
fn monitor_that_returns_from_isolation_calls_no_live_host_dead() {
    for (isolated, cut) in (0..3).flat_map(|monitor| (40..80).map(move |steps| (monitor, steps))) {
        let mut world = ClusterWorld::new(cut, 3, 1);
        (0..100).for_each(|_| world.step());
        for other in (0..3).filter(|&other| other != isolated) {
            world.wires[isolated][other] = false;
            world.wires[other][isolated] = false;
        }
        world.paths[isolated] = [false; HOSTS];
        (0..cut).for_each(|_| world.step());
        world.mend();
        for _ in 0..100 {
            world.step();
            let verdicts = [0, 1, 2].map(|monitor| world.verdicts(monitor));
            assert!(
                !verdicts.as_flattened().contains(&Some(State::Dead)),
                "monitor {isolated} was isolated for {cut} steps: {verdicts:?}"
            );
        }
        assert_eq!(world.verdicts(isolated), [Some(State::Up); HOSTS]);
    }
}
