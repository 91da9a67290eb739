//! Tells which direction of a broken path loses packets, from the pings that agents have received.

use heartprobe_mesh_agent::wire::Arrival;

use crate::{evidence::Evidence, hosts::HostId, suspect::Suspect};

/// The minimum number of pings for a conclusion.
const MIN_PINGS: f32 = 20.0;

/// The absence of losses shows something only if so many were expected.
const MIN_EXPECTED: f32 = 6.0;

/// The pings that have crossed a suspect, by side.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OneWay {
    sent: [f32; 2],
    lost: [f32; 2],
}

impl OneWay {
    /// Adds the arrivals at a host.
    pub fn add(
        &mut self,
        suspect: Suspect,
        evidence: &Evidence,
        host: HostId,
        arrivals: &[(u32, Arrival)],
    ) {
        let to = evidence.hosts[host].zone;
        for (from, arrival) in arrivals {
            let side = match suspect {
                Suspect::Host(suspect) => (suspect == host).then_some(1),
                Suspect::Pair(..) | Suspect::Uplink(_) => {
                    suspect.side(&evidence.zones, [*from, to])
                }
                Suspect::Fabric(_) | Suspect::Zone(_) => None,
            };
            if let Some(side) = side {
                self.sent[side] += f32::from(arrival.sent);
                self.lost[side] += f32::from(arrival.lost);
            }
        }
    }

    /// Lets older pings count less.
    pub fn next_period(&mut self) {
        self.sent = self.sent.map(|pings| pings * 0.75);
        self.lost = self.lost.map(|pings| pings * 0.75);
    }

    /// Returns the only side that loses packets, if round trips lose the fraction `loss` and the arrivals show it.
    pub fn broken_side(&self, loss: f32) -> Option<usize> {
        let rates = [0, 1].map(|side| {
            let sent = self.sent[side];
            (sent >= MIN_PINGS && sent * loss >= MIN_EXPECTED)
                .then(|| self.lost[side] / sent / loss)
        });
        match rates.map(|rate| rate.map(|rate| (rate < 0.15, rate > 0.8))) {
            [Some((true, _)), Some((true, _))] => None,
            [Some((true, _)), _] | [None, Some((_, true))] => Some(1),
            [_, Some((true, _))] | [Some((_, true)), None] => Some(0),
            _ => None,
        }
    }
}
