//! What happens to the hosts, and how many restarts and pages that may cost.

use std::ops::RangeInclusive;

use super::set_up::SetUp;

/// Events on one host, one after the other.
pub struct Play {
    pub set_up: SetUp,
    pub events: &'static [Event],
}

pub struct Event {
    pub name: &'static str,
    pub fault: Fault,
    /// How many restarts the agent or the monitor begins. Those of systemd do not count.
    pub restarts: u32,
    pub pages: RangeInclusive<u32>,
}

/// What is done to the host. Scripts can use the functions of `steps.sh`.
#[derive(Clone, Copy)]
pub enum Fault {
    Script(&'static str),
    /// An operator repairs it after the page.
    UntilPaged {
        cause: &'static str,
        repair: &'static str,
    },
    /// A clean reboot, after which the service needs 15 s longer than the agent.
    Reboot,
}

const fn play(set_up: SetUp, events: &'static [Event]) -> Play {
    Play { set_up, events }
}

const fn event(name: &'static str, script: &'static str, restarts: u32, pages: u32) -> Event {
    Event { name, fault: Fault::Script(script), restarts, pages: pages..=pages }
}

/// The outage ends within seconds of the time at which it would page.
const fn close_call(name: &'static str, script: &'static str) -> Event {
    Event { pages: 0..=1, ..event(name, script, 1, 0) }
}

const REBOOT: Event = Event { name: "reboot", fault: Fault::Reboot, restarts: 0, pages: 0..=0 };
const UNATTENDED_CRASH: Event = Event {
    name: "crash",
    fault: Fault::UntilPaged {
        cause: "guard_exits_with 0; crash",
        repair: "guard_exits_with 75; start",
    },
    restarts: 0,
    pages: 1..=1,
};
const HANG: Event = event("hang", "hang", 1, 0);
const STOP: Event = event("systemctl stop", "stop", 1, 0);
/// An agent leaves the unit stopped.
const LASTING_STOP: Event = Event {
    fault: Fault::UntilPaged { cause: "stop", repair: "start" },
    restarts: 0,
    pages: 1..=1,
    ..STOP
};
const REEXEC: Event = event("daemon-reexec", "reexec", 0, 0);
const SLOW_START: &str = "delay_start 40; crash";

/// systemd restarts the application after a crash.
const SHORT_OUTAGES: &[Event] =
    &[event("crash", "crash", 0, 0), event("start of 40 s", SLOW_START, 0, 0), REEXEC, REBOOT];

/// Downtimes add up, and a relapse joins the open incident. So most long outages have their own play.
pub const PLAYS: &[Play] = &[
    play(SetUp::ShopByDefaults, &[HANG, event("second hang", "hang", 1, 1)]),
    play(SetUp::ShopBySsh, SHORT_OUTAGES),
    play(SetUp::ShopByAgent, SHORT_OUTAGES),
    play(SetUp::RestartedDatabase, &[event("start of 40 s", SLOW_START, 1, 0), REEXEC, REBOOT]),
    play(
        SetUp::Database,
        &[
            event("--check as root", "check_as_root", 0, 0),
            event("temporary files", "write_temporary_files", 0, 0),
            UNATTENDED_CRASH,
            REBOOT,
        ],
    ),
    play(
        SetUp::DatabaseUnit,
        &[
            REEXEC,
            event("D-Bus away for 5 s", "pause_dbus", 0, 0),
            REBOOT,
            close_call("crash", "crash"),
        ],
    ),
    play(SetUp::RestartedDatabase, &[HANG]),
    play(SetUp::ShopBySsh, &[HANG]),
    play(SetUp::ShopByAgent, &[HANG]),
    play(SetUp::RestartedDatabase, &[LASTING_STOP]),
    play(SetUp::ShopBySsh, &[STOP]),
    play(SetUp::ShopByAgent, &[LASTING_STOP]),
    play(SetUp::RestartedDatabase, &[event("crash", "crash", 1, 0)]),
    play(SetUp::DatabaseByDefaults, &[close_call("start of 40 s", SLOW_START)]),
];
