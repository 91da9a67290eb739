//! `ping` of iputils: one host.

use std::{process::Command, time::Duration};

use crate::{
    fleet::{Fleet, addresses},
    round_trips::{Load, RoundTrips},
};

/// Pings the first host for about `window`.
pub fn round_trips(fleet: &Fleet, load: Load, window: Duration) -> Result<RoundTrips, String> {
    let pings = load.rounds(window);
    let mut command = Command::new("ping");
    command
        .env("LC_ALL", "C")
        .args(["-n", "-c", &pings.to_string()])
        .args(["-i", &load.interval.as_secs_f64().to_string()])
        .args(addresses(1).map(|host| host.to_string()));
    RoundTrips::of_command(fleet, &mut command, pings, round_trip)
}

/// Returns the time in the line of a reply, s.
fn round_trip(line: &str) -> Option<f64> {
    let time = line.split_once(" time=")?.1.strip_suffix(" ms")?;
    Some(time.parse::<f64>().ok()? / 1e3)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_are_read_from_the_output() {
        let line = "64 bytes from 198.19.0.0: icmp_seq=1 ttl=64 time=1.25 ms";
        assert_eq!(round_trip(line), Some(0.001_25));
        assert_eq!(round_trip("1 received, 0% packet loss, time 0ms"), None);
    }
}
