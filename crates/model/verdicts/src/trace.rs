//! Finds where the path to a host ends, like traceroute: pings with rising TTL make each router on the path return an ICMP error.

mod known;

use std::{fmt, net::IpAddr, time::Duration};

use heartprobe_time::Moment;

pub use self::known::KnownPaths;
use super::rejection::RejectionReason;

/// A hop that has not answered after this time is probed repeatedly.
const PATIENCE: Duration = Duration::from_millis(500);

/// A hop counts as silent after this time. Linux sends only one ICMP error per second to an address, and the monitor's other pings can
/// use that one up. So a hop is probed often, and for longer than a second.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The sweep ends after this many silent hops in a row.
const SILENT: usize = 3;

/// The longest path that is followed.
const MAX_HOPS: usize = 32;

/// The routers on the way to a host, in their order; `None`: one that does not answer.
pub type Routers = Vec<Option<IpAddr>>;

/// One traceroute run, which probes the hops one after another.
#[derive(Debug, Default)]
pub struct Sweep {
    routers: Routers,
    /// Since when the next hop has been asked.
    asked: Option<Moment>,
    end: Option<SweepEnd>,
}

/// How a sweep ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SweepEnd {
    /// The host answered.
    Host,
    /// Nothing answers after the last router.
    Silence,
    /// The last router does not forward pings, for this reason.
    Rejected(RejectionReason),
    /// The last router appeared earlier on the path.
    Loop,
}

/// What came back for a ping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HopReply {
    /// Its TTL ended at this router.
    Expired(IpAddr),
    /// This router does not forward it, for this reason.
    Rejected(IpAddr, RejectionReason),
    /// It arrived.
    Arrived,
}

impl Sweep {
    /// Returns the TTL of the next ping, if one is due at `now`. The caller limits the rate at which a silent hop is probed.
    pub fn next_ttl(&mut self, now: Moment) -> Option<u8> {
        if self.asked.is_some_and(|asked| now >= asked + TIMEOUT) {
            self.miss();
        }
        let is_patient = self.asked.is_some_and(|asked| now < asked + PATIENCE);
        if is_patient || self.end.is_some() {
            return None;
        }
        self.asked.get_or_insert(now);
        Some(self.routers.len() as u8 + 1)
    }

    /// Processes the reply to a ping.
    pub fn hear(&mut self, reply: HopReply) {
        if self.asked.is_none() {
            return;
        }
        let last = self.routers.iter().flatten().next_back().copied();
        let is_passed = |router| self.routers.contains(&Some(router));
        match reply {
            // These are late replies to earlier pings.
            HopReply::Expired(router) if last == Some(router) => return,
            HopReply::Rejected(router, _) if last != Some(router) && is_passed(router) => return,
            HopReply::Expired(router) => {
                if is_passed(router) {
                    self.end = Some(SweepEnd::Loop);
                } else if self.routers.len() + 1 == MAX_HOPS {
                    self.end = Some(SweepEnd::Silence);
                }
                self.routers.push(Some(router));
            }
            HopReply::Rejected(router, reason) => {
                // "Host unreachable" arrives late, because the router first tries for some seconds to resolve the neighbour.
                let is_late = reason == RejectionReason::Host;
                if is_late || last == Some(router) {
                    self.drop_silent();
                }
                if last != Some(router) {
                    self.routers.push(Some(router));
                }
                self.end =
                    Some(if is_late { SweepEnd::Silence } else { SweepEnd::Rejected(reason) });
            }
            HopReply::Arrived => self.end = Some(SweepEnd::Host),
        }
        self.asked = None;
    }

    /// Returns the routers that it found, and how it ended; `None` while it goes on.
    pub fn result(&self) -> Option<(&Routers, SweepEnd)> {
        Some((&self.routers, self.end?))
    }

    fn miss(&mut self) {
        self.asked = None;
        self.routers.push(None);
        let silent = self.routers.iter().rev().take_while(|hop| hop.is_none());
        if silent.count() == SILENT || self.routers.len() == MAX_HOPS {
            self.drop_silent();
            self.end = Some(SweepEnd::Silence);
        }
    }

    fn drop_silent(&mut self) {
        while self.routers.last() == Some(&None) {
            self.routers.pop();
        }
    }
}

/// Where the path to a dead host ends, compared with the last working path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathEnd {
    /// No router answers. Holds the first router of the working path.
    Start(IpAddr),
    /// After a router.
    After {
        /// Its address.
        router: IpAddr,
        /// Which hop it is.
        hop: usize,
        /// The length of the working path including the host, and its next router after this one.
        before: Option<(usize, IpAddr)>,
    },
    /// At a router that does not forward pings, for this reason.
    Rejected(IpAddr, RejectionReason),
    /// In a loop.
    Loop {
        /// Its first router.
        router: IpAddr,
        /// Which hop that is.
        hop: usize,
        /// The next router, through which pings come back to the first one.
        through: IpAddr,
    },
    /// At the host: all routers answer, up to this one.
    Host(IpAddr),
}

impl PathEnd {
    /// Compares the routers of a sweep that did not reach the host with those `before`; `None` if there is nothing to say.
    pub fn new(routers: &Routers, end: SweepEnd, before: Option<&Routers>) -> Option<Self> {
        let hop_of = |routers: &Routers, router| {
            let index = routers.iter().position(|hop| *hop == Some(router));
            index.map(|index| index + 1)
        };
        let next_after =
            |routers: &Routers, hop| routers.iter().skip(hop).flatten().next().copied();
        let Some(router) = routers.iter().flatten().next_back().copied() else {
            return next_after(before?, 0).map(Self::Start);
        };
        let hop = hop_of(routers, router)?;
        Some(match end {
            SweepEnd::Host => return None,
            SweepEnd::Rejected(reason) => Self::Rejected(router, reason),
            SweepEnd::Loop => Self::Loop { router, hop, through: next_after(routers, hop)? },
            SweepEnd::Silence => {
                // Prefer the hop number from the working path, because this sweep may have dropped silent routers.
                let hop = before.and_then(|before| hop_of(before, router)).unwrap_or(hop);
                let next = before.and_then(|before| next_after(before, hop));
                match before {
                    Some(before) if next.is_none() && hop <= before.len() => Self::Host(router),
                    _ => Self::After {
                        router,
                        hop,
                        before: before.map(|before| before.len() + 1).zip(next),
                    },
                }
            }
        })
    }
}

impl fmt::Display for PathEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Start(before) => {
                write!(
                    f,
                    "no router on the path answers; when the path worked, the first hop was {before}"
                )
            }
            Self::After { router, hop, before } => {
                write!(f, "the path ends after {router}, hop {hop}")?;
                if let Some((hops, next)) = before {
                    write!(f, " of {hops}; when the path worked, the next hop was {next}")?;
                }
                Ok(())
            }
            Self::Rejected(router, reason) => {
                write!(f, "the path ends at {router}, which says {}", reason.words())
            }
            Self::Loop { router, hop, through } => write!(
                f,
                "the path has a loop: from {router}, hop {hop}, through {through} back to {router}"
            ),
            Self::Host(router) => {
                write!(f, "the path works up to {router}, the last router before it")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn router(hop: usize) -> IpAddr {
        [10, 0, 0, hop as u8].into()
    }

    fn path(hops: &[usize]) -> Routers {
        let hops = hops.iter();
        hops.map(|&hop| (hop > 0).then(|| router(hop))).collect()
    }

    /// Sweeps a network in virtual time, which answers a ping by its TTL and the time, ns. Returns what was found, and how long
    /// it took.
    fn sweep(reply: impl Fn(usize, u64) -> Option<HopReply>) -> (Routers, SweepEnd, u64) {
        const ROUND_TRIP: u64 = 20_000_000;
        let mut sweep = Sweep::default();
        let mut now = 0;
        loop {
            if let Some((routers, end)) = sweep.result() {
                return (routers.clone(), end, now);
            }
            let ttl = sweep.next_ttl(Moment(now)).map(usize::from);
            assert!(ttl.is_none_or(|ttl| ttl <= MAX_HOPS));
            let reply = ttl.and_then(|ttl| reply(ttl, now));
            now += ROUND_TRIP;
            if let Some(reply) = reply {
                sweep.hear(reply);
            }
        }
    }

    #[expect(clippy::unnecessary_wraps, reason = "hops that answer are mixed with silent ones")]
    fn expired(hop: usize) -> Option<HopReply> {
        Some(HopReply::Expired(router(hop)))
    }

    #[test]
    fn sweep_finds_the_routers_before_a_host() {
        let (routers, end, _) = sweep(|ttl, _| match ttl {
            2 | 3 => None,
            5 => Some(HopReply::Arrived),
            _ => expired(ttl),
        });
        assert_eq!((routers, end), (path(&[1, 0, 0, 4]), SweepEnd::Host));
        let (routers, ..) = sweep(|_, _| Some(HopReply::Arrived));
        assert_eq!(routers, []);
        let (routers, ..) = sweep(|ttl, _| expired(ttl));
        assert_eq!(routers.len(), MAX_HOPS);
    }

    #[test]
    fn path_ends_after_the_last_router_that_answers() {
        let no_neighbour = HopReply::Rejected(router(2), RejectionReason::Host);
        for behind in [None, Some(no_neighbour)] {
            let (routers, end, took) = sweep(|ttl, _| if ttl <= 2 { expired(ttl) } else { behind });
            assert_eq!((routers, end), (path(&[1, 2]), SweepEnd::Silence));
            assert!(took < 7 * SECOND, "{took}");
        }
    }

    #[test]
    fn router_is_found_whose_errors_are_mostly_for_others() {
        let (routers, ..) = sweep(|ttl, now| match ttl {
            1 => expired(1),
            2 if (700_000_000..740_000_000).contains(&(now % SECOND)) => expired(2),
            _ => None,
        });
        assert_eq!(routers, path(&[1, 2]));
    }

    #[test]
    fn late_neighbour_error_shows_a_router_that_is_silent_otherwise() {
        let (routers, end, _) = sweep(|ttl, now| match ttl {
            1 => expired(1),
            _ if now > 3 * SECOND => Some(HopReply::Rejected(router(2), RejectionReason::Host)),
            _ => None,
        });
        assert_eq!((routers, end), (path(&[1, 2]), SweepEnd::Silence));
    }

    #[test]
    fn path_ends_at_a_router_that_rejects_pings() {
        for reason in [RejectionReason::Prohibited, RejectionReason::Network] {
            let (routers, end, _) = sweep(|ttl, _| match ttl {
                1 => expired(1),
                2 => None,
                _ => Some(HopReply::Rejected(router(3), reason)),
            });
            assert_eq!(routers, path(&[1, 0, 3]));
            let told = PathEnd::new(&routers, end, Some(&path(&[1, 2, 3]))).unwrap();
            let expected = format!("the path ends at 10.0.0.3, which says {}", reason.words());
            assert_eq!(told.to_string(), expected);
        }
    }

    #[test]
    fn loop_is_told_with_its_first_router() {
        let (routers, end, _) = sweep(|ttl, _| expired(if ttl == 1 { 1 } else { 2 + ttl % 2 }));
        assert_eq!((&routers, end), (&path(&[1, 2, 3, 2]), SweepEnd::Loop));
        assert_eq!(
            PathEnd::new(&routers, end, None).unwrap().to_string(),
            "the path has a loop: from 10.0.0.2, hop 2, through 10.0.0.3 back to 10.0.0.2"
        );
    }

    #[test]
    fn second_answer_of_a_router_is_not_the_next_hop() {
        let mut sweep = Sweep::default();
        for _ in 0..2 {
            sweep.next_ttl(Moment(0));
            sweep.hear(HopReply::Expired(router(1)));
        }
        assert_eq!(sweep.routers, path(&[1]));
    }

    proptest! {
        #[test]
        fn every_sweep_ends(replies in prop::collection::vec(prop::option::of((0..4, 1_usize..40)), 1..50)) {
            let (routers, end, _) = sweep(|ttl, _| {
                let (kind, hop) = (*replies.get(ttl - 1)?)?;
                Some(match kind {
                    0 => HopReply::Rejected(router(hop), RejectionReason::Host),
                    1 => HopReply::Rejected(router(hop), RejectionReason::Prohibited),
                    _ => HopReply::Expired(router(hop)),
                })
            });
            prop_assert!(routers.len() <= MAX_HOPS);
            prop_assert!(routers.last() != Some(&None));
            prop_assert!(routers.is_empty() || PathEnd::new(&routers, end, None).is_some());
        }
    }

    #[test]
    fn path_end_names_the_next_router_from_before() {
        let told = |now: &[usize], before: Option<&[usize]>| {
            let end = PathEnd::new(&path(now), SweepEnd::Silence, before.map(path).as_ref())?;
            Some(end.to_string())
        };
        for (now, before, expected) in [
            (
                &[1][..],
                Some(&[1, 2, 3][..]),
                "the path ends after 10.0.0.1, hop 1 of 4; when the path worked, the next hop was 10.0.0.2",
            ),
            (
                &[1],
                Some(&[1, 0, 3]),
                "the path ends after 10.0.0.1, hop 1 of 4; when the path worked, the next hop was 10.0.0.3",
            ),
            (&[1, 2], Some(&[1, 2]), "the path works up to 10.0.0.2, the last router before it"),
            (&[1], Some(&[1, 0]), "the path works up to 10.0.0.1, the last router before it"),
            (
                &[1, 3],
                Some(&[1, 2, 3, 4]),
                "the path ends after 10.0.0.3, hop 3 of 5; when the path worked, the next hop was 10.0.0.4",
            ),
            (&[1, 0, 3], None, "the path ends after 10.0.0.3, hop 3"),
            (&[1, 2, 3], Some(&[1]), "the path ends after 10.0.0.3, hop 3"),
            (
                &[],
                Some(&[1, 2]),
                "no router on the path answers; when the path worked, the first hop was 10.0.0.1",
            ),
        ] {
            assert_eq!(told(now, before).as_deref(), Some(expected));
        }
        assert_eq!(told(&[], None), None);
        assert_eq!(told(&[], Some(&[])), None, "a host on the monitor's own network");
    }
}
