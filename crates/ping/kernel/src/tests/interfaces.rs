use std::net::UdpSocket;

use aya::programs::TcAttachType;
use probe_common::{index::ClassIndex, maps::Fate, wire::Message};

use super::{
    network::{in_namespace, ip, is_up, tc, wait_for},
    *,
};
use crate::{
    attach::{Attached, Attachment},
    filter::Filter,
    reflect::ReflectKernel,
};

fn kernel() -> Kernel {
    Kernel::load(sizes(1, 1, 1)).unwrap()
}

#[test]
#[ignore = "needs root"]
fn xdp_is_native_if_the_driver_supports_it() {
    let mut kernel = kernel();
    in_namespace(move || {
        ip("link add probe0 type veth peer name probe1");
        for (interface, want, receive) in [
            ("probe0", XdpMode::Auto, Mode::Native),
            ("probe1", XdpMode::Generic, Mode::Generic),
            ("lo", XdpMode::Auto, Mode::Generic),
        ] {
            let attached = kernel.attach(interface, want).unwrap();
            let stamp = true;
            assert_eq!(attached, Attached { receive: Hook::Xdp(receive), stamp }, "{interface}");
            let again = kernel.attach(interface, want).unwrap();
            assert_eq!(again, attached, "{interface}");
        }
        assert_eq!(kernel.interfaces.len(), 3);
        kernel.detach("lo");
        let refused = kernel.attach("lo", XdpMode::Native);
        assert!(matches!(refused, Err(AttachError::Refused { .. })));
        assert_eq!(kernel.interfaces.len(), 2);
    });
}

#[test]
#[ignore = "needs root"]
fn another_program_is_not_replaced() {
    let mut first = kernel();
    let mut second = kernel();
    in_namespace(move || {
        for want in [XdpMode::Auto, XdpMode::Generic] {
            first.attach("lo", want).unwrap();
            let error = second.attach("lo", XdpMode::Auto).unwrap_err();
            assert_eq!(error.to_string(), "another XDP program is attached to lo");
            first.detach("lo");
        }
        second.attach("lo", XdpMode::Auto).unwrap();
    });
}

#[test]
#[ignore = "needs root"]
fn interface_may_disappear_and_return() {
    let mut kernel = kernel();
    in_namespace(move || {
        let missing = kernel.attach("probe0", XdpMode::Auto);
        assert!(matches!(missing, Err(AttachError::NoInterface(_))));
        for _ in 0..2 {
            ip("link add probe0 type veth peer name probe1");
            kernel.attach("probe0", XdpMode::Auto).unwrap();
            ip("link del probe0");
        }
        assert_eq!(kernel.repair(), []);
        assert_eq!(kernel.interfaces.len(), 0);
    });
}

#[test]
#[ignore = "needs root"]
fn detached_program_is_noticed_and_attached_again() {
    let mut kernel = kernel();
    in_namespace(move || {
        ip("link add probe0 type veth peer name probe1");
        let take_off = |attachment: &Attachment, side| match attachment {
            Attachment::Link(link) => link.detach(),
            Attachment::Filter(_) => drop(tc(&format!("filter del dev probe0 {side}"))),
        };
        let index = index_of("probe0").unwrap();
        for receive in [Hook::Tc, Hook::Xdp(Mode::Native)] {
            let attached = match receive {
                Hook::Tc => kernel.attach_tc("probe0"),
                Hook::Xdp(_) => kernel.attach("probe0", XdpMode::Auto),
            };
            let whole = Some(Attached { receive, stamp: true });
            assert_eq!(attached.ok(), whole);
            assert_eq!(kernel.repair(), []);

            take_off(kernel.interfaces[0].stamp.as_ref().unwrap(), "egress");
            assert_eq!(kernel.repair(), ["probe0".into()]);
            assert_eq!(kernel.attached(index), whole, "the receiver stays");
            assert_eq!(kernel.repair(), []);

            take_off(&kernel.interfaces[0].receive.1, "ingress");
            assert_eq!(kernel.repair(), ["probe0".into()]);
            assert_eq!(kernel.attached(index), None);
        }
    });
}

/// Kernels before 6.6 have nothing else.
#[test]
#[ignore = "needs root"]
fn filter_replaces_the_one_of_a_dead_daemon() {
    let mut kernel = kernel();
    in_namespace(move || {
        ip("link add probe0 type veth peer name probe1");
        let program = kernel.programs.as_mut().unwrap().stamp().unwrap();
        for (direction, side) in
            [(TcAttachType::Egress, "egress"), (TcAttachType::Ingress, "ingress")]
        {
            let Ok(left_behind) = Filter::attach(program, "probe0", direction, 1) else {
                eprintln!("skipped: this kernel has no clsact qdisc or no BPF filters");
                return;
            };
            std::mem::forget(left_behind);
            let filters =
                || tc(&format!("filter show dev probe0 {side}")).matches("direct-action").count();
            let filter = Filter::attach(program, "probe0", direction, 1).unwrap();
            assert!(filter.is_intact(program));
            assert_eq!(filters(), 1);
            let of_another_monitor = Filter::attach(program, "probe0", direction, 2).unwrap();
            assert_eq!(filters(), 2);
            drop(of_another_monitor);
            tc(&format!("filter del dev probe0 {side}"));
            assert!(!filter.is_intact(program));
            drop(filter);
            assert_eq!(filters(), 0);
        }
    });
}

/// Both ends of a veth pair in one namespace: what a socket sends through the one comes in at the other.
fn veth_pair() {
    ip("link add probe0 type veth peer name probe1");
    ip("addr add 198.18.0.1/24 dev probe0");
    ip("addr add fd00::1/64 dev probe0 nodad");
    for end in ["probe0", "probe1"] {
        ip(&format!("link set {end} up"));
    }
    // The kernel brings them up some time later, and drops until then what is sent.
    for end in ["probe0", "probe1"] {
        wait_for(end, || is_up(end));
    }
    for (_, host) in ends() {
        ip(&format!("neigh add {} lladdr 02:00:00:00:00:02 dev probe0", host.ip()));
    }
}

/// Pings over IPv4 and IPv6, from a socket at one end to the program at the other, and back. Without a mode, TC receives.
fn round_trips(want: Option<XdpMode>) {
    let mut monitor = Kernel::load(sizes(2, 1, 1)).unwrap();
    let mut host = ReflectKernel::load().unwrap();
    monitor.set_settings(&settings(2)).unwrap();
    let class =
        ProbePolicy { timeout_ns: u32::MAX, late_after_ns: u32::MAX, ..ProbePolicy::default() };
    monitor.set_classes(&[class]).unwrap();
    host.set(&reflector()).unwrap();
    host.set_addresses(everything()).unwrap();
    let table = monitor.table();
    in_namespace(move || {
        veth_pair();
        let mut attached = monitor.attach_tc("probe0").unwrap();
        let mode = host.attach("probe1", want.unwrap_or(XdpMode::Generic));
        if let Some(want) = want {
            attached = monitor.attach("probe0", want).unwrap();
            assert_eq!(attached.receive, Hook::Xdp(mode.unwrap()));
        }
        for ((number, row), (from, to)) in (0..).zip(table.rows()).zip(ends()) {
            row.assign(Some((to.ip().into(), to.port())), ClassIndex(0));
            // Of a time long ago, so that only a stamped one can come back in time.
            let time = if attached.stamp { 1 } else { now() };
            let ping = Message::ping(number, row.open(), EPOCH, time).encode(&keys()[0]);
            let socket = UdpSocket::bind(from).unwrap();
            socket.send_to(&ping.to_bytes(), to).unwrap();
            wait_for("a pong", || row.received() == 1);
        }
        assert_eq!(host.counts(), [2, 0, 0, 0]);
        assert_eq!(monitor.counters().fates().fates[Fate::Ok as usize], 2);
    });
}

// Between the ends of a veth pair, native XDP sends only to an end that has a native program too.
#[test]
#[ignore = "needs root"]
fn ping_is_stamped_reflected_and_received_natively() {
    round_trips(Some(XdpMode::Native));
}

#[test]
#[ignore = "needs root"]
fn ping_is_stamped_reflected_and_received_generically() {
    round_trips(Some(XdpMode::Generic));
}

#[test]
#[ignore = "needs root"]
fn ping_is_stamped_reflected_and_received_at_tc() {
    round_trips(None);
}
