//! The engines of an interface.

use std::collections::BTreeMap;

/// How pings are sent and pongs are received by an interface.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InterfaceEngine {
    /// Its name, as `ip link` shows it.
    pub interface: String,
    /// How pings are sent.
    pub transmit: Transmit,
    /// Why this engine sends.
    pub transmit_reason: EngineReason,
    /// How pongs are received.
    pub receive: Receive,
    /// Why this engine receives.
    pub receive_reason: EngineReason,
    /// What rules out a better way to receive, in words.
    pub receive_obstacle: Option<String>,
}

impl InterfaceEngine {
    /// Returns the engines of the loopback interface.
    pub fn loopback() -> Self {
        Self {
            interface: "lo".to_owned(),
            transmit: Transmit::Socket,
            transmit_reason: EngineReason::Loopback,
            receive: Receive::Socket,
            receive_reason: EngineReason::Loopback,
            receive_obstacle: None,
        }
    }
}

/// Says what times the replies on each interface, such as `timed by eBPF (TC) on eth0, eth1`.
pub(crate) fn timing(engines: &[InterfaceEngine]) -> Option<String> {
    // Sockets have a reason, so eBPF sorts first.
    let mut interfaces = BTreeMap::<_, Vec<&str>>::new();
    for engine in engines {
        let obstacle = engine.receive_obstacle.as_deref();
        let reason = obstacle.unwrap_or(engine.receive_reason.text());
        let reason = (engine.receive == Receive::Socket).then_some(reason);
        let names = interfaces.entry((reason, engine.receive.text())).or_default();
        names.push(&engine.interface);
    }
    let parts = interfaces.into_iter().map(|((reason, timer), names)| {
        let names = names.join(", ");
        match reason {
            Some(reason) => format!("by {timer} on {names}: {reason}"),
            None => format!("by {timer} on {names}"),
        }
    });
    let parts: Vec<_> = parts.collect();
    (!parts.is_empty()).then(|| format!("timed {}", parts.join("; ")))
}

/// Why an interface uses an engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EngineReason {
    /// The configuration selects it.
    Configured,
    /// The rate of pings needs no faster one.
    LowRate,
    /// The rate of pings needs it.
    HighRate,
    /// Forged or malformed packets flooded the interface.
    Flood,
    /// The one that was wanted is not available.
    Unavailable,
    /// The targets are on this machine.
    Loopback,
}

impl EngineReason {
    /// Returns the value of the labels `transmit_reason` and `receive_reason`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Configured => "configured",
            Self::LowRate => "low-rate",
            Self::HighRate => "high-rate",
            Self::Flood => "flood",
            Self::Unavailable => "unavailable",
            Self::Loopback => "loopback",
        }
    }

    /// Returns it in words.
    pub const fn text(self) -> &'static str {
        match self {
            Self::Configured => "as configured",
            Self::LowRate => "enough for this rate",
            Self::HighRate => "the rate of pings is high",
            Self::Flood => "the interface was flooded",
            Self::Unavailable => "nothing faster is available",
            Self::Loopback => "the targets are on this machine",
        }
    }
}

/// How pings are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transmit {
    /// By the kernel, as live frames.
    Kernel,
    /// By the daemon, as frames through AF_XDP.
    AfXdp,
    /// By the daemon's sockets.
    Socket,
}

/// How pongs are received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Receive {
    /// By XDP in the driver.
    XdpNative,
    /// By XDP after the driver.
    XdpGeneric,
    /// By eBPF at TC ingress.
    Tc,
    /// By the daemon's sockets, with the kernel's receive time.
    Socket,
}

impl Transmit {
    /// Returns the value of the `transmit` label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Kernel => "kernel",
            Self::AfXdp => "af-xdp",
            Self::Socket => "socket",
        }
    }
}

impl Receive {
    /// Returns the words that follow "timed by".
    pub const fn text(self) -> &'static str {
        match self {
            Self::XdpNative => "eBPF (native XDP)",
            Self::XdpGeneric => "eBPF (generic XDP)",
            Self::Tc => "eBPF (TC)",
            Self::Socket => "sockets",
        }
    }

    /// Returns the value of the `receive` label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::XdpNative => "xdp-native",
            Self::XdpGeneric => "xdp-generic",
            Self::Tc => "tc",
            Self::Socket => "socket",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timing_names_the_hook_or_the_reason_for_sockets() {
        let engine = |name: &str, receive, obstacle: Option<&str>| InterfaceEngine {
            interface: name.to_owned(),
            receive,
            receive_obstacle: obstacle.map(str::to_owned),
            ..InterfaceEngine::loopback()
        };
        let engines = [
            InterfaceEngine::loopback(),
            engine("eth0", Receive::Tc, None),
            engine("eth1", Receive::Socket, Some("not listed")),
            engine("eth2", Receive::Tc, Some("no native XDP")),
        ];
        assert_eq!(
            timing(&engines).unwrap(),
            "timed by eBPF (TC) on eth0, eth2; by sockets on eth1: not listed; \
             by sockets on lo: the targets are on this machine"
        );
        assert_eq!(timing(&[]), None);
    }
}
