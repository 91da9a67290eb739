//! What happens to the shop.

use std::{ops::Range, thread::sleep, time::Duration};

use super::{
    HOSTS, Shop, ShopPlan, WebHost,
    application::{Mode, START_TIME},
    guide,
};
use crate::net::WIRE;

/// How long heartprobe's own faults last.
const FAULT_TIME: Duration = Duration::from_mins(1);

/// A fault, or planned work. A single host is always `web-2`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "`ALL` and `UNDER_LOAD` describe them")]
pub enum ShopEvent {
    Crash,
    Deadlock,
    PowerLoss,
    TwoPowerLosses,
    Shutdown,
    Deploy,
    SlowStart,
    CrashWithoutMonitor,
    DeadlockWithoutMonitor,
    SharedFailure,
    FailureBesideWindow,
    DeadSwitchBesideFlapping,
    PowerLossInSharedFailure,
    DeadlockWithoutLogServer,
    SharedBlips,
    Blips,
    GroupWindow,
    StoppedAgents,
    WrongKey,
    DeafMonitor,
    FailureAfterMonitorRestart,
}

impl ShopEvent {
    /// The events whose effect depends on the capacity of the hosts, each with its load as a
    /// percentage. In the last one, five hosts cannot carry the load.
    pub const UNDER_LOAD: [(Self, &str, u32); 9] = [
        (Self::GroupWindow, "a window for the whole group", 60),
        (Self::StoppedAgents, "all agents stop for a minute", 60),
        (Self::WrongKey, "the monitor has a wrong key for a minute", 60),
        (Self::DeafMonitor, "the monitor hears no host for a minute", 60),
        (Self::FailureAfterMonitorRestart, "the monitor restarts, and a host answers 500", 30),
        (Self::SharedBlips, "a shared check fails three times for 2 s", 60),
        (Self::Blips, "one host's check does", 60),
        (Self::Deadlock, "an application deadlocks", 60),
        (Self::Deadlock, "the same without spare capacity", 85),
    ];

    /// The other events, with their descriptions.
    pub const ALL: [(Self, &str); 14] = [
        (Self::Crash, "the application crashes"),
        (Self::Deadlock, "it deadlocks"),
        (Self::PowerLoss, "a host loses power"),
        (Self::TwoPowerLosses, "two hosts do, 20 s apart"),
        (Self::Shutdown, "a host shuts down cleanly"),
        (Self::Deploy, "a rolling deploy"),
        (Self::SlowStart, "a start takes 45 s, with `on_failure`"),
        (Self::CrashWithoutMonitor, "a crash while the monitor is away"),
        (Self::DeadlockWithoutMonitor, "a deadlock while the monitor is away"),
        (Self::SharedFailure, "a shared check fails on all hosts"),
        (Self::FailureBesideWindow, "of two hosts, one is in a window, and the other answers 500"),
        (Self::DeadSwitchBesideFlapping, "three hosts flap, and the others' switch dies"),
        (
            Self::PowerLossInSharedFailure,
            "a shared check fails, and three hosts in service lose power",
        ),
        (
            Self::DeadlockWithoutLogServer,
            "a log shipper fails everywhere, and then an application hangs",
        ),
    ];

    /// Returns the shop that the event needs.
    pub fn plan(self) -> ShopPlan {
        ShopPlan {
            is_pair: self == Self::FailureBesideWindow,
            load: None,
            ships_logs: self == Self::DeadlockWithoutLogServer,
            has_rack: self == Self::DeadSwitchBesideFlapping,
        }
    }

    /// Causes the event. Its effects outlast the call.
    pub fn play(self, shop: &mut Shop) {
        if matches!(self, Self::CrashWithoutMonitor | Self::DeadlockWithoutMonitor) {
            shop.monitor = None;
        }
        let host = &mut shop.hosts[1];
        match self {
            Self::Crash | Self::CrashWithoutMonitor => host.crash(START_TIME),
            Self::Deadlock | Self::DeadlockWithoutMonitor => host.application.set(Mode::Deadlocked),
            Self::PowerLoss => host.power_off(),
            Self::TwoPowerLosses => {
                host.power_off();
                sleep(Duration::from_secs(20));
                shop.hosts[2].power_off();
            }
            Self::Shutdown => {
                host.stop_agent();
                host.crash(START_TIME);
                sleep(START_TIME / 3);
                host.power_off();
            }
            Self::Deploy => {
                shop.run_on_monitor(&guide::block("services", "--reason deploy"));
            }
            Self::SlowStart => {
                host.stop_agent();
                host.start_agent(&guide::block("services", "on_failure"));
                host.crash(Duration::from_secs(45));
            }
            Self::SharedFailure => set_all(shop, 0..6, Mode::Unhealthy),
            Self::FailureBesideWindow => {
                shop.run_on_monitor("heartprobe maintenance add web-1 --for 2h --reason work");
                sleep(Duration::from_secs(5));
                shop.set(1, Mode::Failing(500));
            }
            Self::DeadSwitchBesideFlapping => {
                blips(shop, 0..3);
                if let Some(switch) = &shop.rack_switch {
                    switch.ip(&format!("link set {WIRE} down"));
                }
                shop.hosts[3..].iter_mut().for_each(WebHost::power_off);
            }
            Self::PowerLossInSharedFailure => {
                set_all(shop, 0..6, Mode::Unhealthy);
                sleep(Duration::from_secs(10));
                for host in in_service(shop).take(3) {
                    shop.hosts[host].power_off();
                }
            }
            Self::DeadlockWithoutLogServer => {
                shop.log_server = None;
                sleep(Duration::from_secs(30));
                let host = in_service(shop).next().expect("a host is in service");
                shop.set(host, Mode::Deadlocked);
            }
            Self::SharedBlips => blips(shop, 0..6),
            Self::Blips => blips(shop, 1..2),
            Self::GroupWindow => {
                shop.run_on_monitor(
                    "heartprobe maintenance add group=web --for 1h --reason patches",
                );
            }
            Self::StoppedAgents => {
                shop.hosts.iter_mut().for_each(WebHost::stop_agent);
                sleep(FAULT_TIME);
                shop.hosts.iter_mut().for_each(|host| host.start_agent(""));
            }
            Self::WrongKey => for_a_while(|is_on| shop.use_wrong_key(is_on)),
            Self::DeafMonitor => for_a_while(|is_on| {
                shop.hosts.iter().for_each(|host| host.block_monitor(is_on));
            }),
            Self::FailureAfterMonitorRestart => {
                shop.restart_monitor();
                sleep(Duration::from_secs(1));
                shop.set(1, Mode::Failing(500));
            }
        }
    }
}

fn for_a_while(set_fault: impl Fn(bool)) {
    set_fault(true);
    sleep(FAULT_TIME);
    set_fault(false);
}

fn set_all(shop: &Shop, hosts: Range<usize>, mode: Mode) {
    hosts.for_each(|host| shop.set(host, mode));
}

/// Lets the checks of these hosts fail three times, so that they flap.
fn blips(shop: &Shop, hosts: Range<usize>) {
    for _ in 0..3 {
        for (mode, seconds) in [(Mode::Unhealthy, 2), (Mode::Serving, 5)] {
            set_all(shop, hosts.clone(), mode);
            sleep(Duration::from_secs(seconds));
        }
    }
}

fn in_service(shop: &Shop) -> impl Iterator<Item = usize> + use<> {
    let drained = shop.drained();
    (0..HOSTS.len()).filter(move |&host| !drained.iter().any(|name| name == HOSTS[host]))
}
