//! How many series Prometheus will store.

use std::fmt;

use heartprobe_config::Config;
use heartprobe_fleet::Detail;
use heartprobe_live::exposition::{SERIES_PER_GROUP, SERIES_PER_SERVICE, SERIES_PER_TARGET};

use crate::commands::words::counted;

pub fn write(f: &mut fmt::Formatter<'_>, config: &Config) -> fmt::Result {
    let detail = config.detail();
    let total =
        |each: usize, count: usize, noun| format!("{} for {}", each * count, counted(count, noun));
    let mut parts = vec![total(SERIES_PER_GROUP, config.groups.len(), "group")];
    for (each, count, noun) in [
        (SERIES_PER_TARGET, config.targets.len(), "target"),
        (SERIES_PER_SERVICE, config.services(), "service"),
    ] {
        match (detail, count) {
            (Detail::Groups, _) | (_, 0) => {}
            (Detail::All, _) => parts.push(total(each, count, noun)),
            (Detail::Exceptions, _) => parts.push(format!("{each} for each {noun} that is not up")),
        }
    }
    let parts = parts.join(", ");
    let detail = detail.name();
    writeln!(f, "series in Prometheus: {parts} (metrics.detail: {detail})")
}
