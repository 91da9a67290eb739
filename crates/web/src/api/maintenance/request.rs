//! Checks a request for maintenance, and makes a window of it.

use std::time::{Duration, SystemTime};

use heartprobe_core::{
    calendar::{Recurrence, time_zone},
    fleet::Fleet,
    parse::{duration, is_invisible, moment},
};
use heartprobe_state::maintenance::{Hosts, MaintenanceWindow, Repeat};
use heartprobe_sys::random;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The most that the hosts, the reason and the cron expression take, bytes.
const MOST_TEXT: usize = 1_000;

/// How far ahead a window can begin.
const FURTHEST: Duration = Duration::from_hours(5 * 366 * 24);

/// What is asked for.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MaintenanceRequest {
    /// The targets: by their name, one as `GROUP/TARGET`, a group, a network, or a selector such as `rack=~r7|r8,dc=ams`.
    pub hosts: String,
    /// How long it lasts.
    pub r#for: String,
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
    pub(super) fn window(
        &self,
        fleet: &Fleet,
        now: SystemTime,
    ) -> Result<MaintenanceWindow, String> {
        let lasts = duration::parse(&self.r#for)?;
        if !MaintenanceWindow::DURATIONS.contains(&lasts) {
            return Err(format!(
                "invalid duration {:?}: expected 1s to 30days",
                self.r#for
            ));
        }
        if self.hosts.len() + self.reason.len() + self.cron.as_ref().map_or(0, String::len)
            > MOST_TEXT
        {
            return Err(format!(
                "hosts and reason are too long: expected at most {MOST_TEXT} bytes"
            ));
        }
        if [&self.hosts, &self.reason]
            .iter()
            .any(|text| text.contains(is_invisible))
        {
            return Err(
                "hosts and reason must be one line without invisible characters".to_owned(),
            );
        }
        let zone = time_zone(self.time_zone.as_deref())?;
        let since = match (&self.start, &self.time_zone) {
            (None, _) => now,
            (Some(start), None) => moment::parse_future(start, now)?,
            (Some(start), Some(zone)) => {
                moment::parse_future(&moment::in_zone(start, Some(zone))?, now)?
            }
        };
        if since > now + FURTHEST {
            return Err("start is too far ahead: expected at most five years".to_owned());
        }
        let cron = self
            .cron
            .as_deref()
            .map(|cron| Recurrence::parse(cron, zone))
            .transpose()?;
        let id: [u8; 4] = random::bytes().map_err(|error| format!("no random number: {error}"))?;
        let (id, reason) = (
            format!("{:08x}", u32::from_be_bytes(id)),
            self.reason.clone(),
        );
        Ok(match (Hosts::parse(&self.hosts, fleet)?, cron) {
            (Hosts::Labels(labels), None) if since <= now => MaintenanceWindow {
                id,
                labels,
                reason,
                since,
                until: since + lasts,
                ended: false,
                plan: None,
            },
            (hosts, cron) => {
                let until = cron.is_none().then(|| since + lasts);
                let plan = hosts.plan(cron.map(|cron| Repeat {
                    cron,
                    duration: lasts,
                }))?;
                MaintenanceWindow::planned(id, plan, reason, since, until)
            }
        })
    }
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
        let now = humantime::parse_rfc3339("2026-01-01T12:00:00Z").unwrap();
        let first = request
            .window(&Fleet::default(), now)?
            .occurrence(now)
            .ok_or("over")?;
        Ok(format!(
            "{} {}",
            humantime::format_rfc3339(first.since),
            first.reason
        ))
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
                (request.start, request.cron, request.time_zone) = (
                    start.map(Into::into),
                    cron.map(Into::into),
                    Some("UTC".into()),
                );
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
        refuses(
            |request| request.reason = "a\nb".into(),
            "invisible characters",
        );
        refuses(
            |request| request.hosts = "rack=\x07".into(),
            "invisible characters",
        );
        refuses(
            |request| request.start = Some("9999-12-31".into()),
            "too far ahead",
        );
        refuses(|request| request.start = Some("2025-12-31".into()), "over");
        refuses(
            |request| request.cron = Some("nightly".into()),
            "invalid cron expression",
        );
        refuses(
            |request| request.time_zone = Some("Mars/Olympus".into()),
            "unknown time zone",
        );
    }
}
