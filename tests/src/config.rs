//! The daemon's configuration as most tests have it, and the times that follow from it.

use std::{env, time::Duration};

/// Between two pings.
pub const INTERVAL: Duration = Duration::from_millis(250);
/// After which a ping is missed.
pub const TIMEOUT: Duration = Duration::from_millis(200);
/// After which a pong is late.
const LATE_AFTER: Duration = Duration::from_millis(80);
/// A pong between `late_after` and the timeout.
pub const LATE: Duration = Duration::from_millis(130);
/// What a busy machine may add to any bound.
pub const SLACK: Duration = Duration::from_secs(2);

/// The variable with a factor for the times of [`fleet`] and [`after`], which emulated machines set.
const SLOWDOWN: &str = "HEARTPROBE_TEST_SLOWDOWN";

fn stretched(time: Duration) -> Duration {
    let factor = env::var(SLOWDOWN).map_or(Ok(1), |factor| factor.parse::<u32>());
    time * factor.unwrap_or_else(|error| panic!("{SLOWDOWN}: {error}"))
}

/// Returns a configuration with one group, called `test`, of these targets.
pub fn fleet(targets: &[&str]) -> String {
    let targets: Vec<_> = targets.iter().map(|target| format!("\"{target}\"")).collect();
    let [interval, timeout, late_after] =
        [INTERVAL, TIMEOUT, LATE_AFTER].map(|time| stretched(time).as_millis());
    format!(
        "defaults: {{interval: {interval}ms, timeout: {timeout}ms, late_after: {late_after}ms}}\n\
         groups:\n\
         \x20 - name: test\n\
         \x20   targets: [{}]\n",
        targets.join(", ")
    )
}

/// Returns the policy's bound: the time in which `pings` pings are sent and judged, and some slack.
pub fn after(pings: u32) -> Duration {
    stretched(INTERVAL * pings + TIMEOUT) + SLACK
}

/// The variable with the engine for tests that do not ask for one. Without it, their small fleets get sockets.
const ENGINE: &str = "HEARTPROBE_TEST_ENGINE";

/// Returns the engine for tests of raw frames.
pub fn raw_engine() -> String {
    env::var(ENGINE).unwrap_or_else(|_| "af-xdp".into())
}

/// Returns the text of a configuration file: with the engine under test, and with `keys: none`
/// if it has services or jobs but no key, as the hosts of most tests do.
pub(crate) fn complete(config: &str) -> String {
    let has_keys =
        config.lines().any(|line| line.starts_with("keys:")) || config.contains("\"keys\":");
    let takes_reports = config.contains("services") || config.contains("jobs");
    let keys = if takes_reports && !has_keys { "\nkeys: none\n" } else { "" };
    with_engine(config) + keys
}

/// Adds the engine under test to a configuration, unless it names one or raw frames cannot reach its targets.
fn with_engine(config: &str) -> String {
    let is_decided =
        ["engine:", "xdp: off", "127.0.0.", "\"::1\""].iter().any(|text| config.contains(text));
    match env::var(ENGINE) {
        Ok(engine) if !is_decided => format!("{config}\nengine: {engine}\n"),
        _ => config.to_owned(),
    }
}
