//! The problems of each host in the demo: a pure function, so that every run is the same.

use std::{ops::Range, time::Duration};

/// The behaviour of a host at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostBehaviour {
    /// It answers after this time.
    Answers(Duration),
    /// It does not answer.
    Silent,
}

/// A host has at most one problem in this time, at its own moment.
const CYCLE: Duration = Duration::from_secs(90);

/// The number of racks.
pub const RACKS: u32 = 8;

/// The switches, which come after the other hosts. They fail only with their rack.
const SWITCHES: Range<u32> = 320..320 + RACKS;

/// The rack that loses its switch, and when in each cycle.
const OUTAGE: (u32, Range<Duration>) = (2, Duration::from_secs(15)..Duration::from_secs(45));

/// Returns the rack of host `number`.
pub const fn rack(number: u32) -> u32 {
    number % RACKS
}

/// Returns the site of a rack.
pub const fn site(rack: u32) -> &'static str {
    if rack < RACKS / 2 { "fra" } else { "ams" }
}

/// The rack that is cut off from the others but not from the monitor, and when in each cycle.
const PARTITION: (u32, Range<Duration>) = (5, Duration::from_secs(47)..Duration::from_secs(80));

/// Returns the round-trip time between two hosts at this time after the start; `None` if they do not reach each other.
pub fn path(hosts: [u32; 2], at: Duration) -> Option<Duration> {
    let [one, other] = hosts.map(rack);
    let now = Duration::from_millis((at.as_millis() % CYCLE.as_millis()) as u64);
    let is_cut = (one == PARTITION.0) != (other == PARTITION.0) && PARTITION.1.contains(&now);
    let micros = match (one == other, site(one) == site(other)) {
        (true, _) => 80,
        (_, true) => 200,
        _ => 7_000,
    };
    (!is_cut).then(|| Duration::from_micros(micros + mix((one * RACKS + other).into()) % 60))
}

/// The possible problems, how many of a hundred hosts have each, and for how long.
const TROUBLES: [(Fault, u64, Duration); 4] = [
    (Fault::Dies, 6, Duration::from_secs(9)),
    (Fault::Slows, 6, Duration::from_secs(9)),
    (Fault::Stumbles, 10, Duration::from_millis(1300)),
    (Fault::LosesOne, 20, Duration::from_millis(450)),
];

#[derive(Clone, Copy)]
enum Fault {
    Dies,
    Slows,
    /// It misses enough pings to be critical, and returns before it is dead.
    Stumbles,
    /// It loses a single pong, which must change nothing.
    LosesOne,
}

/// Returns the behaviour of host `number` at this time after the start. Slow hosts take `slow`.
pub fn behaviour(number: u32, at: Duration, slow: Duration) -> HostBehaviour {
    let dice = mix(number.into());
    let well = HostBehaviour::Answers(Duration::from_micros(dice % 40 * (dice % 7) * 30));
    // Other hosts fail in each cycle. The same ones would all be flapping after a few minutes.
    let cycle = (at.as_millis() / CYCLE.as_millis()) as u64;
    let dice = mix(u64::from(number) | cycle << 32);
    // The first problems come within seconds, so that new users see some at once.
    let begins = Duration::from_millis(dice / 100 % (CYCLE.as_millis() as u64 - 10_000))
        + Duration::from_secs(3);
    let now = Duration::from_millis((at.as_millis() % CYCLE.as_millis()) as u64);
    if rack(number) == OUTAGE.0 {
        return if OUTAGE.1.contains(&now) {
            HostBehaviour::Silent
        } else {
            well
        };
    }
    if SWITCHES.contains(&number) {
        return well;
    }
    let mut share = dice % 100;
    for (trouble, of_hundred, lasts) in TROUBLES {
        if share < of_hundred {
            return match trouble {
                _ if now < begins || now >= begins + lasts => well,
                Fault::Slows => HostBehaviour::Answers(slow),
                Fault::Dies | Fault::Stumbles | Fault::LosesOne => HostBehaviour::Silent,
            };
        }
        share -= of_hundred;
    }
    well
}

/// How long a service hangs while its host answers.
const HANGS: Duration = Duration::from_secs(15);

/// One in this many services hangs once in each cycle.
const HANGS_ONE_IN: u64 = 4;

/// Returns whether the service on host `number` sends beats at this time after the start.
pub fn beats(number: u32, at: Duration) -> bool {
    let dice = mix(u64::from(number) << 32);
    let last = CYCLE.saturating_sub(HANGS).as_millis() as u64;
    let begins = Duration::from_millis(dice / 100 % last);
    let now = Duration::from_millis((at.as_millis() % CYCLE.as_millis()) as u64);
    !dice.is_multiple_of(HANGS_ONE_IN) || now < begins || now >= begins + HANGS
}

/// Returns the output of SplitMix64 with this number.
const fn mix(seed: u64) -> u64 {
    heartprobe_fleet::mix(seed.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLOW: Duration = Duration::from_millis(150);

    fn share(at: u64, is: impl Fn(HostBehaviour) -> bool) -> usize {
        (0..2000)
            .filter(|&n| rack(n) != OUTAGE.0 && is(behaviour(n, Duration::from_secs(at), SLOW)))
            .count()
    }

    #[test]
    fn trouble_is_visible_within_seconds_and_never_stops() {
        for at in (8..600).step_by(10) {
            assert!(
                (1..100).contains(&share(at, |m| m == HostBehaviour::Silent)),
                "silent at {at} s"
            );
            assert!(
                (1..100).contains(&share(at, |m| m == HostBehaviour::Answers(SLOW))),
                "slow at {at} s"
            );
        }
    }

    #[test]
    fn services_hang_often_and_recover() {
        let hang = |at| {
            (160..220)
                .filter(|&n| !beats(n, Duration::from_secs(at)))
                .count()
        };
        let seen = (5..95).filter(|&at| hang(at) > 0).count();
        assert!(seen > 80, "{seen} of 90 s");
        assert!(hang(5) > 0, "a newcomer should see one at once");
        assert!((0..90).all(|at| hang(at) < 10));
        for host in 160..220 {
            assert!(
                (0..90).any(|at| beats(host, Duration::from_secs(at))),
                "{host}"
            );
        }
    }

    #[test]
    fn few_hosts_die_in_three_cycles_in_a_row() {
        let dies = |host, cycle: u64| {
            let silent =
                |&at: &u64| behaviour(host, Duration::from_secs(at), SLOW) == HostBehaviour::Silent;
            (cycle * 90..cycle * 90 + 90).filter(silent).count() > 5
        };
        let hosts = (0..SWITCHES.start).filter(|&host| rack(host) != OUTAGE.0);
        let flapping = hosts.filter(|&host| (0..3).all(|cycle| dies(host, cycle)));
        assert!(flapping.count() < 2);
    }

    #[test]
    fn all_hosts_start_healthy() {
        assert_eq!(share(0, |m| m == HostBehaviour::Silent), 0);
    }

    #[test]
    fn dead_hosts_recover() {
        let silent = |n, at| behaviour(n, Duration::from_secs(at), SLOW) == HostBehaviour::Silent;
        for host in 0..1000 {
            assert!(
                (0..90).any(|at| !silent(host, at)),
                "host {host} is never well"
            );
        }
    }
}
