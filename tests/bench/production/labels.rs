//! The production fleet with one more label that is unique to each host, as in cloud inventories.

use std::thread;

use heartprobe_rig::usage;
use heartprobe_tests::daemon::folder;

use super::{INTERVAL, hosts::Hosts, inventory::Inventory, setup};
use crate::{
    Plan,
    aims::{Aims, at_most},
    fleet::Fleet,
    progress,
    table::megabytes,
};

/// Measures and prints the monitor's peak memory.
pub fn run(plan: &Plan) {
    let inventory = Inventory { has_unique_label: true, ..Inventory::of(plan) };
    progress("unique labels", inventory.hosts);
    let fleet = Fleet::without_reflector();
    let lists = folder();
    Hosts::attach(&fleet.net, inventory).with_faults(&fleet.net, |hosts| {
        let daemon = setup::start_monitor(&fleet.net, inventory, lists.path());
        let peak = |when: &str| {
            daemon.metrics();
            let bytes = usage::memory(daemon.id(), "VmHWM:") as f64;
            at_most(&format!("peak memory with a unique label, {when}"), bytes, 1e9, megabytes)
        };
        let started = peak("after the start");
        setup::replace_host(&daemon, hosts, lists.path(), 0);
        // The readers of the fleet follow after the probers.
        thread::sleep(2 * INTERVAL);
        let changed = peak("after a list has changed");
        setup::add_group(&daemon, lists.path());
        thread::sleep(4 * INTERVAL);
        println!("{}", Aims(vec![started, changed, peak("after a reload")]));
    });
}
