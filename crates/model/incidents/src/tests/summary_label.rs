//! The label `summary`. Two values of it for one incident would be two alerts.

use super::{
    fleet::{fleet, rack},
    world::World,
};

/// Returns the label of the only open incident on each monitor.
fn labels(world: &World) -> Vec<String> {
    let open = world.monitors.iter().flat_map(|monitor| monitor.tracker.open());
    open.map(|incident| incident.headline.summary.clone()).collect()
}

#[test]
fn label_outlasts_growth_a_restart_and_a_late_adoption() {
    let world = &mut World::new(fleet(1_000, false), 2);
    world.monitors[1].is_away = true;
    world.kill(rack(1).skip(3));
    world.run(30);
    let first = world.pages[0].summary.clone();
    assert_eq!(labels(world), [&*first]);

    world.kill(rack(1).take(3));
    world.run(30);
    world.restart(0, true);
    world.monitors[1].is_away = false;
    world.run(30);
    assert_ne!(world.monitors[1].tracker.open()[0].summary, first);
    assert_eq!(labels(world), [&*first, &*first]);
}
