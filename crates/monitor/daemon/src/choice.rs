//! Chooses by need how pings are sent and pongs are received. The cheapest way for a small fleet is the one that disturbs least.
//!
//! Loopback gets no program. It would slow down the whole machine for pongs that never crossed a
//! wire.

use heartprobe_config::{EngineChoice, HookChoice};
use heartprobe_kernel::XdpMode;
use heartprobe_metrics::{EngineReason, Transmit};

/// From this many pings a second on, `engine: auto` sends raw frames. Sockets need about a tenth of a core for them.
pub const RAW_FRAMES_FROM: f64 = 20_000.0;

/// From this many pings a second through one interface on, `xdp: auto` uses native XDP, which is worth a reset of the NIC then.
pub const NATIVE_FROM: f64 = 200_000.0;

/// So many forged or malformed packets a second are a flood, which native XDP drops most cheaply.
pub const FLOOD_FROM: f64 = 50_000.0;

/// What an interface has to carry.
#[derive(Clone, Copy, Debug, Default)]
pub struct Demand {
    /// Pings a second to the whole fleet.
    pub fleet_rate: f64,
    /// Pings a second through this interface.
    pub rate: f64,
    /// Whether it receives a flood.
    pub is_flooded: bool,
}

/// How to receive at an interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReceivePlan {
    /// XDP is tried first, in this mode.
    pub xdp: Option<XdpMode>,
    /// Whether TC ingress is used without XDP.
    pub tc: bool,
    /// Why.
    pub reason: EngineReason,
}

/// Returns whether a fleet with this many pings a second should get raw frames.
pub fn wants_raw_frames(engine: EngineChoice, fleet_rate: f64) -> bool {
    match engine {
        EngineChoice::Auto => fleet_rate >= RAW_FRAMES_FROM,
        EngineChoice::Kernel | EngineChoice::AfXdp => true,
        EngineChoice::Socket => false,
    }
}

/// Returns the engines for raw frames to try in turn, and why. Sockets send whatever these do not.
pub fn transmit(engine: EngineChoice, demand: Demand) -> (&'static [Transmit], EngineReason) {
    use EngineReason::{Configured, HighRate, LowRate};
    match engine {
        EngineChoice::Kernel => (&[Transmit::Kernel], Configured),
        EngineChoice::AfXdp => (&[Transmit::AfXdp], Configured),
        EngineChoice::Socket => (&[], Configured),
        // Live frames are the fastest, but Linux calls them a facility for testing, and they need XDP.
        EngineChoice::Auto if demand.rate >= NATIVE_FROM => {
            (&[Transmit::Kernel, Transmit::AfXdp], HighRate)
        }
        EngineChoice::Auto if wants_raw_frames(engine, demand.fleet_rate) => {
            (&[Transmit::AfXdp], HighRate)
        }
        EngineChoice::Auto => (&[], LowRate),
    }
}

/// Returns how to receive.
pub fn receive(hook: HookChoice, engine: EngineChoice, demand: Demand) -> ReceivePlan {
    use EngineReason::{Configured, Flood, HighRate, LowRate};
    let (xdp, tc, reason) = match hook {
        HookChoice::Native => (Some(XdpMode::Native), false, Configured),
        HookChoice::Generic => (Some(XdpMode::Generic), false, Configured),
        HookChoice::Tc => (None, true, Configured),
        HookChoice::Auto if engine == EngineChoice::Kernel => {
            (Some(XdpMode::Auto), true, Configured)
        }
        // Never generic XDP, which switches off GRO for the whole interface and is no faster than TC.
        HookChoice::Auto if demand.rate >= NATIVE_FROM => (Some(XdpMode::Native), true, HighRate),
        HookChoice::Auto if demand.is_flooded => (Some(XdpMode::Native), true, Flood),
        HookChoice::Auto => (None, true, LowRate),
    };
    ReceivePlan { xdp, tc, reason }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn demand(fleet_rate: f64, rate: f64) -> Demand {
        Demand { fleet_rate, rate, is_flooded: false }
    }

    #[test]
    fn auto_sends_raw_frames_only_at_a_high_rate() {
        let engines = |fleet, own| transmit(EngineChoice::Auto, demand(fleet, own)).0;
        assert_eq!(engines(19_999.0, 19_999.0), []);
        assert_eq!(engines(20_000.0, 1.0), [Transmit::AfXdp]);
        assert_eq!(engines(1e6, 199_999.0), [Transmit::AfXdp]);
        assert_eq!(engines(1e6, 2e5), [Transmit::Kernel, Transmit::AfXdp]);
        assert_eq!(transmit(EngineChoice::Socket, demand(1e6, 1e6)).0, []);
    }

    #[test]
    fn auto_resets_only_a_nic_that_needs_native_xdp() {
        let xdp = |demand| receive(HookChoice::Auto, EngineChoice::Auto, demand).xdp;
        assert_eq!(xdp(demand(1e6, 10.0)), None, "the management interface");
        assert_eq!(xdp(demand(1e6, 2e5)), Some(XdpMode::Native));
        let flood = Demand { is_flooded: true, ..Demand::default() };
        assert_eq!(xdp(flood), Some(XdpMode::Native));
        assert_eq!(receive(HookChoice::Tc, EngineChoice::Auto, flood).xdp, None);
    }
}
