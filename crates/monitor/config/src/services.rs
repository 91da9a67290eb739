//! Services: which beats are expected for each target, and how the monitor receives them.

use std::{collections::HashMap, ops::RangeInclusive, sync::Arc, time::Duration};

use heartprobe_fleet::ExpectedService;
use heartprobe_values::{duration::show, is_invisible, length};
use heartprobe_verdicts::session::SessionPolicy;
use heartprobe_yaml::{
    Field, keys,
    problem::{INVISIBLE, Path, Place, Problems},
};
use probe_common::wire::BEAT_PORT;

/// The range of `session_timeout`.
pub(super) const TIMEOUTS: RangeInclusive<Duration> =
    Duration::from_millis(100)..=Duration::from_hours(7 * 24);
/// The range of `beat_interval`.
pub(super) const INTERVALS: RangeInclusive<Duration> =
    Duration::from_millis(10)..=Duration::from_hours(7 * 24);

keys!(BeatKeys: port, auto, auto_most);
keys!(ServiceKeys: name, session_timeout, beat_interval);

/// The default of `auto_most`.
const DEFAULT_ADOPTED: u32 = 1000;
/// The range of `auto_most`. Each adopted service needs a row, and all rows are allocated at the start.
const ADOPTED: RangeInclusive<u32> = 1..=1_000_000;

/// How beats are received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Beats {
    /// The UDP port that they come to.
    pub port: u16,
    /// The maximum number of unknown services that the monitor adopts.
    pub adopt: u32,
}

impl Default for Beats {
    fn default() -> Self {
        Self { port: BEAT_PORT, adopt: 0 }
    }
}

impl Beats {
    /// Reads `services` at the top of the file.
    pub(super) fn read(field: &Field<'_>) -> Option<Self> {
        let keys = BeatKeys::read(field)?;
        let limit = keys.auto_most.number_in(ADOPTED).unwrap_or(DEFAULT_ADOPTED);
        let adopts = keys.auto.switch().unwrap_or(false);
        Some(Self {
            port: keys.port.port().unwrap_or(BEAT_PORT),
            adopt: if adopts { limit } else { 0 },
        })
    }
}

/// An item of a `services` list, with the times that it sets itself.
#[derive(Clone, Debug)]
pub(super) struct ConfiguredService {
    name: Arc<str>,
    place: Place,
    timeout: Option<Duration>,
    interval: Option<Duration>,
}

/// Reads a list of services. Each item is a name or a mapping.
pub(super) fn read_list(field: &Field<'_>) -> Arc<[ConfiguredService]> {
    let mut known = HashMap::new();
    let services = field.list(|item| {
        let service = read_service(item)?;
        let name = &service.name;
        if name.trim().is_empty() {
            item.refuse("empty; a service needs a name")
        } else if name.contains(is_invisible) {
            item.refuse(INVISIBLE)
        } else if let Err(error) = length::check(name) {
            item.refuse(error)
        } else if let Some(&first) = known.get(name) {
            let first = item.problems.name(first);
            item.refuse(format!("duplicate service {name:?}: already defined at {first}"))
        } else {
            known.insert(name.clone(), item.place);
            Some(service)
        }
    });
    services.into()
}

fn read_service(item: &Field<'_>) -> Option<ConfiguredService> {
    let keys = ServiceKeys::of(item);
    let name = if item.is_mapping() {
        item.mapping(ServiceKeys::NAMES);
        keys.name.required("a service needs a name")
    } else {
        Some(item)
    };
    Some(ConfiguredService {
        place: item.place,
        timeout: keys.session_timeout.duration(&TIMEOUTS),
        interval: keys.beat_interval.duration(&INTERVALS),
        name: name?.text()?.into(),
    })
}

impl ConfiguredService {
    /// Returns the service with its policy. `timeout` and `interval` are inherited from the enclosing sections.
    pub(super) fn expected(
        &self,
        timeout: Option<Duration>,
        interval: Option<Duration>,
        critical_after: u8,
        problems: &Problems,
    ) -> ExpectedService {
        let timeout = self.timeout.or(timeout);
        // A timeout alone implies a matching beat interval.
        let interval = self.interval.or(interval.filter(|_| self.timeout.is_none()));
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
