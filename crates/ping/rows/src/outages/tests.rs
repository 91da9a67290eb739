use proptest::prelude::*;

use super::{links::SETTLE, *};

const SECOND: u64 = 1_000_000_000;

const fn at(second: u64) -> Moment {
    Moment(second * SECOND)
}

const PORT: Port = Port { is_ipv6: false, number: 40_000 };

const OTHER_PORT: Port = Port { is_ipv6: true, ..PORT };

/// Returns an interface whose pongs come up to the sockets.
fn interface(index: u32, works: bool) -> Interface {
    Interface {
        index: InterfaceIndex(index),
        parent: InterfaceIndex(index),
        name: index.to_string().into(),
        has_targets: false,
        works,
        carrier_changes: 0,
        has_xdp: false,
        is_lossy: false,
    }
}

/// Returns a monitor that has heard by these interfaces since second 1.
fn outages(interfaces: &[Interface]) -> LocalOutages {
    let mut outages = LocalOutages::default();
    outages.set_and_hear(interfaces, at(1));
    outages
}

/// Returns the path of a host that has not been heard lately. 0 is an unknown interface.
fn path(outgoing: u32, incoming: u32) -> HostPath {
    HostPath {
        outgoing: InterfaceIndex(outgoing),
        incoming: InterfaceIndex(incoming),
        ..HostPath::default()
    }
}

impl LocalOutages {
    /// Sets the interfaces, each of which brings a reply at once.
    fn set_and_hear(&mut self, interfaces: &[Interface], now: Moment) {
        self.set_interfaces(interfaces, now);
        self.skip_trials();
    }

    fn may_have_lost(&self, path: HostPath, port: Port, sent: Moment) -> bool {
        self.excuse(&path, port, sent).is_some()
    }

    fn receives_since(&self, interface: InterfaceIndex, port: Option<Port>) -> Option<Moment> {
        let works = self.works_since([interface], &path(0, 0)).ok()?;
        let lossless = self.lossless_since([interface], &path(0, 0)).ok()?;
        Some(works.max(lossless).max(self.uninterrupted_since(port)))
    }
}

#[test]
fn link_outage_excuses_what_arrives_by_it() {
    let mut outages = outages(&[interface(3, true), interface(4, true)]);
    let lost = |outages: &LocalOutages, index, second| {
        outages.may_have_lost(path(index, 0), PORT, at(second))
    };
    assert!(!lost(&outages, 3, 2));
    outages.set_and_hear(&[interface(3, false), interface(4, true)], at(5));
    assert!(lost(&outages, 3, 4) && lost(&outages, 3, 6), "before it and in it");
    assert!(!lost(&outages, 4, 4), "the other link worked all the time");
    outages.set_and_hear(&[interface(3, true), interface(4, true)], at(10));
    assert!(lost(&outages, 3, 9));
    assert!(lost(&outages, 3, 11), "the next hop is still to be resolved");
    assert!(!lost(&outages, 3, 13));
}

#[test]
fn link_is_back_when_a_reply_arrives_by_it() {
    let changed = |index| Interface { carrier_changes: 2, ..interface(index, true) };
    let mut outages = outages(&[interface(3, true), interface(4, true)]);
    outages.set_interfaces(&[changed(3), changed(4)], at(10));
    let since = |outages: &LocalOutages| {
        [3, 4].map(|index| outages.receives_since(InterfaceIndex(index), None).unwrap())
    };
    outages.note_reply(InterfaceIndex(3), at(9));
    assert_eq!(since(&outages), [at(70); 2], "that ping left before the change");
    outages.note_reply(InterfaceIndex(3), at(40));
    outages.note_reply(InterfaceIndex(3), at(45));
    assert_eq!(since(&outages), [at(42), at(70)], "all hosts of the other link may be dead");
    let heard = HostPath { heard: at(11), ..path(4, 4) };
    assert!(!outages.may_have_lost(heard, PORT, at(20)));
    outages.set_interfaces(&[interface(3, true), changed(4)], at(100));
    outages.note_reply(InterfaceIndex(3), at(101));
    assert_eq!(since(&outages), [at(102), at(70)]);
}

#[test]
fn start_waits_for_a_reply_by_each_link_but_loopback() {
    let mut outages = LocalOutages::default();
    let interfaces = [LOOPBACK.0, 3, 4].map(|index| interface(index, true));
    outages.set_interfaces(&interfaces, at(10));
    outages.note_reply(LOOPBACK, at(11));
    outages.note_reply(InterfaceIndex(3), at(11));
    let since = interfaces.map(|interface| outages.receives_since(interface.index, None).unwrap());
    assert_eq!(since, [at(10), at(10), at(70)]);
    assert_eq!(outages.excuse(&path(4, 0), PORT, at(20)), Some(Excuse::Settling("4".into())));
}

#[test]
fn short_link_outage_is_noticed() {
    let mut outages = outages(&[interface(3, true)]);
    let changed = Interface { carrier_changes: 2, ..interface(3, true) };
    outages.set_and_hear(&[changed], at(5));
    assert_eq!(outages.receives_since(InterfaceIndex(3), None), Some(at(5) + SETTLE));
}

#[test]
fn lossy_interface_excuses_everything_received_by_it() {
    let mut outages = outages(&[interface(3, true), interface(4, true)]);
    let lossy = Interface { is_lossy: true, ..interface(3, true) };
    let since = |outages: &LocalOutages| {
        [3, 4].map(|index| outages.receives_since(InterfaceIndex(index), None))
    };
    outages.set_and_hear(&[lossy, interface(4, true)], at(5));
    assert_eq!(since(&outages), [None, Some(at(1))]);
    outages.set_and_hear(&[interface(3, true), interface(4, true)], at(7));
    assert_eq!(since(&outages), [Some(at(7) + SETTLE), Some(at(1))]);
}

#[test]
fn removed_interface_excuses_everything_until_it_is_back() {
    let again = |works| Interface { name: "3".into(), ..interface(5, works) };
    let mut outages = outages(&[interface(1, true), interface(3, true)]);
    outages.set_and_hear(&[interface(1, true)], at(5));
    assert_eq!(outages.receives_since(InterfaceIndex(3), None), None);
    assert_eq!(outages.receives_since(InterfaceIndex(1), None), Some(at(1)));
    outages.set_and_hear(&[interface(1, true), again(false)], at(6));
    assert_eq!(outages.receives_since(InterfaceIndex(3), None), None, "it is not up yet");
    outages.set_and_hear(&[interface(1, true), again(true)], at(7));
    assert_eq!(outages.receives_since(InterfaceIndex(3), None), Some(at(7) + SETTLE));
    assert_eq!(
        outages.receives_since(InterfaceIndex(1), None),
        Some(at(1)),
        "containers that come and go hide nothing else"
    );
}

#[test]
fn unrelated_interfaces_do_not_replace_a_tunnel() {
    let uplink = interface(2, true);
    let tunnel = Interface { has_targets: true, ..interface(3, true) };
    let mut outages = outages(&[uplink.clone(), tunnel.clone()]);
    let lost = |outages: &LocalOutages, route, second| {
        outages.may_have_lost(path(route, 3), PORT, at(second))
    };
    outages.set_and_hear(&[uplink.clone(), interface(3, false)], at(4));
    outages.set_and_hear(std::slice::from_ref(&uplink), at(5));
    // More containers than are remembered.
    for container in 4..200 {
        let second = u64::from(container) * 10;
        outages.set_and_hear(&[uplink.clone(), interface(container, true)], at(second));
        assert!(lost(&outages, 2, second + 5), "{container}");
    }
    assert!(!lost(&outages, 199, 2_000), "routed through a new tunnel with another name");
    let again = Interface { name: tunnel.name, ..interface(200, true) };
    outages.set_and_hear(&[uplink, again], at(3_000));
    assert!(lost(&outages, 2, 3_001) && !lost(&outages, 2, 3_003));
}

#[test]
fn any_working_interface_counts_if_the_right_one_is_unknown() {
    assert_eq!(LocalOutages::default().any_works_since(), Some(at(0)));
    let loopback = interface(LOOPBACK.0, true);
    assert_eq!(outages(std::slice::from_ref(&loopback)).any_works_since(), Some(at(0)));
    let mut outages = outages(&[loopback.clone(), interface(3, true), interface(4, false)]);
    assert_eq!(outages.any_works_since(), Some(at(1)));
    outages.set_and_hear(&[loopback, interface(4, false)], at(5));
    assert_eq!(outages.any_works_since(), None, "loopback vouches for nobody");
}

#[test]
fn link_that_is_down_excuses_nothing_for_a_host_that_was_heard_since() {
    let mut outages = outages(&[interface(3, true)]);
    outages.set_and_hear(&[interface(3, false)], at(5));
    let lost = |outages: &LocalOutages, heard| {
        let heard = at(heard);
        outages.may_have_lost(HostPath { heard, ..path(3, 3) }, PORT, at(20))
    };
    assert!(lost(&outages, 4) && !lost(&outages, 6));
    let is_lossy = true;
    outages.set_and_hear(&[Interface { is_lossy, ..interface(3, false) }], at(7));
    assert!(lost(&outages, 8), "a full ring loses only some replies");
    outages.set_and_hear(&[], at(9));
    assert!(lost(&outages, 8) && !lost(&outages, 10), "a new outage");
}

#[test]
fn lost_frames_of_another_interface_excuse_no_pong() {
    let is_lossy = true;
    let outages = outages(&[Interface { is_lossy, ..interface(3, true) }, interface(4, true)]);
    let excuse = |incoming| outages.excuse(&path(3, incoming), PORT, at(2));
    let frames = Some(Excuse::Frames(InterfaceIndex(3)));
    assert_eq!([0, 3, 4].map(excuse), [frames.clone(), frames, None]);
}

#[test]
fn index_that_another_interface_has_taken_still_stands_for_the_removed_one() {
    let mut outages = outages(&[interface(2, true), interface(3, true)]);
    outages.set_and_hear(&[interface(2, true)], at(5));
    let name = "container".into();
    outages.set_and_hear(&[interface(2, true), Interface { name, ..interface(3, true) }], at(6));
    assert_eq!(outages.excuse(&path(2, 3), PORT, at(20)), Some(Excuse::Link("3".into())));
    let heard = at(10);
    assert_eq!(outages.excuse(&HostPath { heard, ..path(2, 3) }, PORT, at(20)), None);
}

#[test]
fn unused_interface_with_the_same_low_bits_excuses_nothing() {
    for (used, idle) in [(2, 65_538), (65_538, 2), (65_538, 131_074)] {
        let uplink = |works| Interface { has_targets: true, ..interface(used, works) };
        let mut outages = outages(&[uplink(true)]);
        for (interfaces, second) in
            [(vec![uplink(true), interface(idle, false)], 5), (vec![uplink(true)], 10)]
        {
            outages.set_and_hear(&interfaces, at(second));
            assert_eq!(outages.excuse(&path(used, 2), PORT, at(second + 1)), None, "{used}");
        }
        outages.set_and_hear(&[uplink(false)], at(15));
        assert!(outages.may_have_lost(path(0, 2), PORT, at(16)), "{used}");
    }
}

#[test]
fn full_buffer_excuses_only_its_port() {
    let by_xdp = Interface { has_xdp: true, ..interface(4, true) };
    let mut outages = outages(&[interface(3, true), by_xdp]);
    outages.overflow(PORT, at(5));
    assert!(outages.may_have_lost(path(3, 0), PORT, at(4)));
    assert!(!outages.may_have_lost(path(3, 0), PORT, at(6)), "sent after");
    assert!(!outages.may_have_lost(path(3, 0), OTHER_PORT, at(4)));
    assert!(!outages.may_have_lost(path(4, 0), PORT, at(4)));
}

#[test]
fn paused_monitor_excuses_everything() {
    let mut outages = outages(&[interface(3, true)]);
    // Suspended, the machine's monotonic clock stands still.
    for (now, boot_time, since) in [(2, 2, 1), (3, 3, 1), (12, 12, 12), (13, 13, 12), (14, 40, 14)]
    {
        outages.turn(at(now), BootTime(boot_time * SECOND));
        assert_eq!(outages.receives_since(InterfaceIndex(3), Some(PORT)), Some(at(since)));
    }
}

#[test]
fn long_outages_are_told_from_short_ones() {
    let mut outages = outages(&[interface(3, true)]);
    let mut link = |works, second| {
        outages.set_and_hear(&[interface(3, works)], at(second));
        outages.last_long()
    };
    assert_eq!([link(false, 1_000), link(true, 1_300)], [at(0); 2]);
    assert_eq!([link(false, 2_000), link(false, 2_200)], [at(0); 2]);
    assert_eq!(link(true, 2_301), at(2_303), "and 2 s to settle");
    // Suspended, the machine's monotonic clock stands still.
    for (now, boot_time, long) in
        [(3_000, 3_000, 2_303), (3_300, 3_300, 2_303), (3_301, 3_601, 3_301)]
    {
        outages.turn(at(now), BootTime(boot_time * SECOND));
        assert_eq!(outages.last_long(), at(long));
    }
}

#[test]
fn lasting_loss_of_frames_and_a_lasting_removal_are_long_outages() {
    let is_lossy = true;
    for during in [vec![Interface { is_lossy, ..interface(3, true) }], Vec::new()] {
        let mut outages = outages(&[interface(3, true)]);
        outages.set_and_hear(&during, at(100));
        outages.set_and_hear(&[interface(3, true)], at(500));
        assert_eq!(outages.last_long(), at(502));
    }
}

#[test]
fn unused_interface_that_is_down_makes_pings_cost_nothing() {
    let mut outages = outages(&[interface(3, true), interface(4, false)]);
    assert!(!outages.has_link_failed());
    outages.keep(InterfaceIndex(4));
    assert!(outages.has_link_failed());
}

#[test]
fn vlan_is_on_each_member_of_its_bond() {
    let bond = interface(4, true);
    let member = Interface { index: InterfaceIndex(2), ..bond.clone() };
    let vlan = Interface { parent: bond.index, ..interface(5, true) };
    let outages = outages(&[member, interface(3, true), bond, vlan]);
    let is_on = |lower| outages.is_on(InterfaceIndex(5), InterfaceIndex(lower));
    assert_eq!([2, 3, 4, 5].map(is_on), [true, false, true, true]);
}

#[test]
fn outage_of_the_return_interface_excuses_pongs() {
    let vlan = Interface { parent: InterfaceIndex(3), ..interface(7, true) };
    let mut interfaces = [interface(3, true), interface(4, true), vlan];
    let mut outages = outages(&interfaces);
    interfaces[1].works = false;
    outages.set_and_hear(&interfaces, at(5));
    let lost = |index, ingress| outages.may_have_lost(path(index, ingress), PORT, at(2));
    assert!(lost(3, 4), "by the one that is down");
    assert!(!lost(3, 3) && !lost(3, 0), "by the same, or not known");
    assert!(!lost(7, 3), "the frames of a VLAN come in by its parent");
    assert!(!lost(3, 9), "nobody has such an index");
    // 68 has the same low bits as 4, and works.
    let others = [interface(3, true), interface(4, false), interface(68, true)];
    outages.set_and_hear(&others, at(6));
    assert!(!outages.may_have_lost(path(3, 68), PORT, at(20)));
    assert!(outages.may_have_lost(path(3, 4), PORT, at(20)));
    outages.set_and_hear(&[interface(3, true)], at(7));
    assert!(outages.may_have_lost(path(3, 4), PORT, at(20)), "it was removed");
}

/// What happens to a monitor with two interfaces, each within a second.
#[derive(Clone, Copy, Debug)]
enum OutageEvent {
    Link(usize),
    Overflow(Port),
    Pause,
}

proptest! {
    /// What was sent is excused exactly if one of the outages that concern it ended later.
    #[test]
    fn ping_is_excused_only_by_its_own_outages(events in proptest::collection::vec((prop_oneof![
        (0..2_usize).prop_map(OutageEvent::Link),
        prop_oneof![Just(PORT), Just(OTHER_PORT)].prop_map(OutageEvent::Overflow),
        Just(OutageEvent::Pause),
    ], 1..20_u64), 0..30), sent in 0..300_u64) {
        let mut interfaces = [interface(3, true), interface(4, true)];
        let mut outages = outages(&interfaces);
        // By interface, for pings from `PORT`.
        let mut ends = [Some(at(1)); 2];
        let mut now = at(1);
        for (event, seconds) in events {
            now = now + seconds * SECOND;
            match event {
                OutageEvent::Link(link) => {
                    interfaces[link].works = !interfaces[link].works;
                    outages.set_and_hear(&interfaces, now);
                    ends[link] = interfaces[link].works.then_some(now + SETTLE);
                }
                OutageEvent::Overflow(port) => {
                    outages.overflow(port, now);
                    if port == PORT {
                        ends = ends.map(|end| end.map(|end| end.max(now)));
                    }
                }
                OutageEvent::Pause => {
                    let before = now.saturating_sub(2 * SECOND);
                    outages.turn(before, BootTime(before.0));
                    outages.turn(now, BootTime(now.0));
                    ends = ends.map(|end| end.map(|end| end.max(now)));
                }
            }
        }
        for (interface, end) in interfaces.iter().zip(ends) {
            let lost = outages.may_have_lost(path(interface.index.0, 0), PORT, at(sent));
            prop_assert_eq!(lost, end.is_none_or(|end| end >= at(sent)));
        }
    }
}
