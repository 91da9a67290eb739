//! Services: which beats are expected for each target, and how the monitor receives them.

use std::{collections::HashMap, ops::RangeInclusive, sync::Arc, time::Duration};

use heartprobe_fleet::ExpectedService;
use heartprobe_values::{duration::show, is_invisible};
use heartprobe_verdicts::session::SessionPolicy;
use heartprobe_yaml::{
    Node, Value, duration,
    problem::{INVISIBLE, Path, Place, Problems},
    section::{get, list, mapping, number, port, switch, text},
};
use probe_common::wire::BEAT_PORT;

/// Of session timeouts.
pub(super) const TIMEOUTS: RangeInclusive<Duration> =
    Duration::from_millis(100)..=Duration::from_hours(7 * 24);
/// Between two beats.
pub(super) const INTERVALS: RangeInclusive<Duration> =
    Duration::from_millis(10)..=Duration::from_hours(7 * 24);

/// The keys of `services` at the top of the file.
pub(super) const TOP_KEYS: [&str; 3] = ["port", "auto", "auto_most"];
/// The keys of one service in a list.
pub(super) const KEYS: [&str; 3] = ["name", "session_timeout", "beat_interval"];

/// How many services are adopted at the most unless the configuration says otherwise.
const AUTO_MOST: u32 = 1000;
/// More than these it may not say: each has a row, and room is made for all at the start.
const MOST_AUTO_MOST: u32 = 1_000_000;

/// How beats are received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Beats {
    /// The UDP port that they come to.
    pub port: u16,
    /// How many services that nobody configured are adopted at the most; 0: none.
    pub adopt: u32,
}

impl Default for Beats {
    fn default() -> Self {
        Self {
            port: BEAT_PORT,
            adopt: 0,
        }
    }
}

impl Beats {
    /// Reads `services` at the top of the file.
    pub(super) fn read(node: &Node, problems: &mut Problems) -> Self {
        let path = Path::Top.key("services");
        let mut beats = Self::default();
        let Some(entries) = mapping(node, &path, &TOP_KEYS, problems) else {
            return beats;
        };
        if let Some(node) = get(entries, "port") {
            beats.port = port(node, &path.key("port"), problems).unwrap_or(beats.port);
        }
        let auto = get(entries, "auto")
            .and_then(|node| switch(node, &path.key("auto"), problems))
            .unwrap_or(false);
        let mut most = AUTO_MOST;
        if let Some(node) = get(entries, "auto_most") {
            let path = path.key("auto_most");
            most = number(node, &path, problems).unwrap_or(most);
            if !(1..=MOST_AUTO_MOST).contains(&most) {
                let what = format!("{most} is out of range: expected 1 to {MOST_AUTO_MOST}");
                problems.add(node.place, path, what);
            }
        }
        beats.adopt = if auto { most } else { 0 };
        beats
    }
}

/// A service in a list, with what it sets itself.
#[derive(Clone, Debug)]
pub(super) struct Named {
    name: Arc<str>,
    place: Place,
    timeout: Option<Duration>,
    interval: Option<Duration>,
}

/// Reads a list of services: each a name, or a mapping with more.
pub(super) fn read_list(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Arc<[Named]> {
    let mut services: Vec<Named> = Vec::new();
    let mut known: HashMap<Arc<str>, Place> = HashMap::new();
    for (index, item) in list(node, path, problems).iter().enumerate() {
        let path = path.item(index);
        let Some(named) = read_one(item, &path, problems) else {
            continue;
        };
        if named.name.trim().is_empty() {
            problems.add(item.place, path, "empty; a service needs a name");
        } else if named.name.contains(is_invisible) {
            problems.add(item.place, path, INVISIBLE);
        } else if let Some(&place) = known.get(&named.name) {
            let what = format!(
                "duplicate service {:?}: already defined at {}",
                named.name,
                problems.name(place)
            );
            problems.add(item.place, path, what);
        } else {
            known.insert(named.name.clone(), named.place);
            services.push(named);
        }
    }
    services.into()
}

fn read_one(item: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<Named> {
    let place = item.place;
    if !matches!(item.value, Value::Map(_)) {
        let name = text(item, path, problems)?.into();
        return Some(Named {
            name,
            place,
            timeout: None,
            interval: None,
        });
    }
    let entries = mapping(item, path, &KEYS, problems)?;
    let mut time = |key: &str, range: &RangeInclusive<Duration>| {
        duration::read_in(get(entries, key)?, &path.key(key), range, problems)
    };
    let timeout = time("session_timeout", &TIMEOUTS);
    let interval = time("beat_interval", &INTERVALS);
    let Some(name) = get(entries, "name") else {
        problems.add(place, path.key("name"), "missing; a service needs a name");
        return None;
    };
    let name = text(name, &path.key("name"), problems)?.into();
    Some(Named {
        name,
        place,
        timeout,
        interval,
    })
}

impl Named {
    /// Returns the service where the sections around it set these times, and this many overdue beats make it critical.
    pub(super) fn expected(
        &self,
        timeout: Option<Duration>,
        interval: Option<Duration>,
        critical_after: u8,
        problems: &mut Problems,
    ) -> ExpectedService {
        let timeout = self.timeout.or(timeout);
        // A timeout alone implies a matching beat interval.
        let interval = self
            .interval
            .or(interval.filter(|_| self.timeout.is_none()));
        if let (Some(timeout), Some(interval)) = (timeout, interval)
            && interval > timeout
        {
            let what = format!(
                "beat_interval {} of {} is longer than session_timeout {}: its session would end between two beats",
                show(interval),
                self.name,
                show(timeout)
            );
            problems.add(self.place, Path::Top.key("services"), what);
        }
        let nanos = |time: Option<Duration>| time.map_or(0, |time| time.as_nanos() as u64);
        ExpectedService {
            name: self.name.clone(),
            policy: SessionPolicy {
                timeout: nanos(timeout),
                interval: nanos(interval),
                critical_after,
            },
        }
    }
}
