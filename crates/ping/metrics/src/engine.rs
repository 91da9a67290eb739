//! The engines of an interface.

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
        }
    }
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
