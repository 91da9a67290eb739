//! Checks a request for maintenance, and makes a window of it.

use std::time::{Duration, SystemTime};

use heartprobe_fleet::Fleet;
use heartprobe_live::maintenance::{Hosts, MaintenanceWindow, Repeat};
use heartprobe_os::random;
use heartprobe_time::calendar::{Recurrence, time_zone};
use heartprobe_values::{duration, is_invisible, moment};
use serde::{Deserialize, Serialize};

use super::error::{MAX_TEXT, RequestError};

/// How far ahead a window can begin.
const FURTHEST: Duration = Duration::from_hours(5 * 366 * 24);

/// What is asked for.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MaintenanceRequest {
    /// The targets: by their name, one as `GROUP/TARGET`, a group, a network, or a selector such as `rack=~r7|r8,dc=ams`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub hosts: String,
    /// In place of `hosts`: the id of an open incident. `until_up` silences it, and `for` covers
    /// the hosts that it has now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incident: Option<String>,
    /// How long it lasts.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub r#for: String,
    /// In place of `for`: it covers the hosts that are not up now, each until it is up.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub until_up: bool,
    /// Why, for people.
    pub reason: String,
    /// When it begins: a time, or a duration from now. With `cron`, no occurrence is earlier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<String>,
    /// When it recurs, as a cron expression.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cron: Option<String>,
    /// The zone of `cron`, usually the monitor's, and of a `start` without an offset, usually UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

impl MaintenanceRequest {
    /// Returns whether the hosts are chosen once, and not by a selector that later hosts can match.
    pub(super) const fn is_for_a_list(&self) -> bool {
        self.until_up || self.incident.is_some()
    }

    /// Checks what all kinds of maintenance have in common.
    pub(super) fn check(&self) -> Result<(), RequestError> {
        if self.hosts.is_empty() == self.incident.is_none() {
            return Err(RequestError::HostsOrIncident);
        }
        if self.r#for.is_empty() != self.until_up {
            return Err(RequestError::ForOrUntilUp);
        }
        if self.is_for_a_list() && (self.start.is_some() || self.cron.is_some()) {
            return Err(RequestError::ScheduledList);
        }
        if self.reason.len() + self.cron.as_ref().map_or(0, String::len) > MAX_TEXT {
            let what = if self.cron.is_some() { "reason and cron are" } else { "reason is" };
            return Err(RequestError::TooLong(what));
        }
        for (name, text) in [("hosts", &self.hosts), ("reason", &self.reason)] {
            if text.contains(is_invisible) {
                return Err(RequestError::InvisibleCharacters(name));
            }
        }
        Ok(())
    }

    /// Returns the value of `for`.
    pub(super) fn duration(&self) -> Result<Duration, RequestError> {
        let lasts = duration::parse(&self.r#for).map_err(RequestError::syntax)?;
        if !MaintenanceWindow::DURATIONS.contains(&lasts) {
            return Err(RequestError::DurationOutOfRange(self.r#for.clone()));
        }
        Ok(lasts)
    }

    pub(super) fn window(
        &self,
        fleet: &Fleet,
        now: SystemTime,
    ) -> Result<MaintenanceWindow, RequestError> {
        let lasts = self.duration()?;
        let zone = time_zone(self.time_zone.as_deref()).map_err(RequestError::syntax)?;
        let since = match (&self.start, &self.time_zone) {
            (None, _) => now,
            (Some(start), None) => {
                moment::parse_future(start, now).map_err(RequestError::syntax)?
            }
            (Some(start), Some(zone)) => moment::parse_future(
                &moment::in_zone(start, Some(zone)).map_err(RequestError::syntax)?,
                now,
            )
            .map_err(RequestError::syntax)?,
        };
        if since > now + FURTHEST {
            return Err(RequestError::TooFarAhead);
        }
        let cron = self
            .cron
            .as_deref()
            .map(|cron| Recurrence::parse(cron, zone))
            .transpose()
            .map_err(RequestError::syntax)?;
        let id = new_id()?;
        let reason = self.reason.clone();
        Ok(match (Hosts::parse(&self.hosts, fleet)?, cron) {
            (Hosts::Labels(labels), None) if since <= now => MaintenanceWindow {
                id,
                labels,
                reason,
                since,
                until: since + lasts,
                ended: false,
                plan: None,
                list: None,
                author: None,
            },
            (hosts, cron) => {
                let until = cron.is_none().then(|| since + lasts);
                let mut plan = hosts.plan(cron.map(|cron| Repeat { cron, duration: lasts }))?;
                plan.is_immediate = self.start.is_none();
                MaintenanceWindow::planned(id, plan, reason, since, until)
            }
        })
    }
}

/// Returns the id for a new window.
pub(super) fn new_id() -> Result<String, RequestError> {
    let id: [u8; 4] = random::bytes().map_err(RequestError::Random)?;
    Ok(format!("{:08x}", u32::from_be_bytes(id)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(change: impl Fn(&mut MaintenanceRequest)) -> Result<String, String> {
        let mut request = MaintenanceRequest {
            hosts: "rack=r1".into(),
            r#for: "1h".into(),
            reason: "größer".into(),
            ..Default::default()
        };
        change(&mut request);
        request.check().map_err(|error| error.to_string())?;
        let now = humantime::parse_rfc3339("2026-01-01T12:00:00Z").unwrap();
        let first = request
            .window(&Fleet::default(), now)
            .map_err(|error| error.to_string())?
            .occurrence(now)
            .ok_or("over")?;
        Ok(format!("{} {}", humantime::format_rfc3339(first.since), first.reason))
    }

    #[test]
    fn window_begins_when_it_is_asked_to() {
        for (start, cron, expected) in [
            (None, None, "01T12:00"),
            (Some("2h"), None, "01T14:00"),
            (Some("2026-01-03 22:00"), None, "03T22:00"),
            (None, Some("30 11 * * *"), "02T11:30"),
            (Some("2026-01-05"), Some("0 0 * * *"), "05T00:00"),
        ] {
            let asked = ask(|request| {
                request.start = start.map(Into::into);
                request.cron = cron.map(Into::into);
                request.time_zone = Some("UTC".into());
            });
            assert_eq!(asked, Ok(format!("2026-01-{expected}:00Z größer")));
        }
    }

    #[test]
    fn mistakes_are_named() {
        let refuses = |change: fn(&mut MaintenanceRequest), said: &str| {
            let error = ask(change).unwrap_err();
            assert!(error.contains(said), "{error}");
        };
        refuses(|request| request.reason = "a\nb".into(), "invisible characters");
        refuses(|request| request.hosts = "rack=\x07".into(), "invisible characters");
        refuses(|request| request.start = Some("9999-12-31".into()), "too far ahead");
        refuses(|request| request.hosts.clear(), "`hosts` or `incident`");
        refuses(|request| request.incident = Some("a".into()), "`hosts` or `incident`");
        refuses(|request| request.r#for.clear(), "`for` or `until_up`");
        refuses(|request| request.until_up = true, "`for` or `until_up`");
        refuses(
            |request| {
                request.r#for.clear();
                request.until_up = true;
                request.start = Some("2h".into());
            },
            "begin at once",
        );
        refuses(|request| request.start = Some("2025-12-31".into()), "over");
        refuses(|request| request.cron = Some("nightly".into()), "invalid cron expression");
        refuses(|request| request.time_zone = Some("Mars/Olympus".into()), "unknown time zone");
    }
}
