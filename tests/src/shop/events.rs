//! What happens to the shop.

use std::{thread::sleep, time::Duration};

use super::{
    Shop,
    application::{Mode, START_TIME},
    guide,
};

/// A fault, or planned work. A single host is always `web-2`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "`ALL` describes them")]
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
}

impl ShopEvent {
    /// All events, with their descriptions.
    pub const ALL: [(Self, &str); 10] = [
        (Self::Crash, "the application crashes"),
        (Self::Deadlock, "it deadlocks"),
        (Self::PowerLoss, "a host loses power"),
        (Self::TwoPowerLosses, "two hosts do, 20 s apart"),
        (Self::Shutdown, "a host shuts down cleanly"),
        (Self::Deploy, "a rolling deploy"),
        (Self::SlowStart, "a start takes 45 s, with `on_failure`"),
        (
            Self::CrashWithoutMonitor,
            "a crash while the monitor is away",
        ),
        (
            Self::DeadlockWithoutMonitor,
            "a deadlock while the monitor is away",
        ),
        (Self::SharedFailure, "a shared check fails on all hosts"),
    ];

    /// Causes the event. Its effects outlast the call.
    pub fn play(self, shop: &mut Shop) {
        if matches!(
            self,
            Self::CrashWithoutMonitor | Self::DeadlockWithoutMonitor
        ) {
            shop.monitor = None;
        }
        let [_, host, other, ..] = &mut shop.hosts;
        match self {
            Self::Crash | Self::CrashWithoutMonitor => host.crash(START_TIME),
            Self::Deadlock | Self::DeadlockWithoutMonitor => host.application.set(Mode::Deadlocked),
            Self::PowerLoss => host.power_off(),
            Self::TwoPowerLosses => {
                host.power_off();
                sleep(Duration::from_secs(20));
                other.power_off();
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
            Self::SharedFailure => {
                for host in &shop.hosts {
                    host.application.set(Mode::Unhealthy);
                }
            }
        }
    }
}
