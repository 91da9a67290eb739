//! A scenario as a timeline that people read and write:
//!
//! ```text
//! seed=7 monitors=3 incident_after=05:00
//! 01:30 no-route rack=r3 on=1,2 for=00:50 times=6 gap=00:15
//! ```

use std::{fmt, str::FromStr};

use anyhow::{Context as _, Result, bail, ensure};

use super::{Event, Fault, MinUp, Report, Scenario, Seconds, Settings};
use crate::fleet::{GROUPS, members, select};

pub fn clock_time(time: Seconds) -> String {
    format!("{:02}:{:02}", time / 60, time % 60)
}

fn seconds(text: &str) -> Result<Seconds> {
    let (minutes, seconds) = text.split_once(':').context("expected MM:SS")?;
    Ok(minutes.parse::<Seconds>()? * 60 + seconds.parse::<Seconds>()?)
}

fn min_up(text: &str) -> Result<MinUp> {
    let (names, hosts) = text.split_once(':').context("expected min_up=GROUP:HOSTS")?;
    let mut groups = 0;
    for name in names.split('+') {
        let group = GROUPS.iter().position(|&group| group == name);
        groups |= 1 << group.with_context(|| format!("there is no group {name:?}"))?;
    }
    Ok(MinUp { groups, hosts: hosts.parse()? })
}

fn report(text: &str) -> Result<Report> {
    let found = Report::ALL.into_iter().find(|report| report.name() == text);
    found.context("expected report=after-timeout or report=at-once")
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let settings = self.settings;
        write!(f, "seed={} monitors={}", self.seed, settings.monitors)?;
        if let Some(observers) = settings.observers {
            write!(f, " observers={observers}")?;
        }
        if let Some(time) = settings.incident_after {
            write!(f, " incident_after={}", clock_time(time))?;
        }
        if settings.resolve_after != Settings::default().resolve_after {
            write!(f, " resolve_after={}", clock_time(settings.resolve_after))?;
        }
        if settings.owners {
            write!(f, " owners=true")?;
        }
        if settings.commands {
            write!(f, " commands=true")?;
        }
        if settings.parent_agents {
            write!(f, " parent_agents=true")?;
        }
        if settings.balancer {
            write!(f, " balancer=true")?;
        }
        if let Some(report) = settings.report {
            write!(f, " report={}", report.name())?;
        }
        if settings.on_failure {
            write!(f, " on_failure=true")?;
        }
        if settings.service_rules {
            write!(f, " service_rules=true")?;
        }
        if settings.lists_late > 0 {
            write!(f, " lists_late={}", clock_time(settings.lists_late))?;
        }
        if let Some(MinUp { groups, hosts }) = settings.min_up {
            let names: Vec<_> = members(groups).map(|group| GROUPS[group]).collect();
            write!(f, " min_up={}:{hosts}", names.join("+"))?;
        }
        self.events.iter().try_for_each(|event| write!(f, "\n{event}"))
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", clock_time(self.start), self.fault.name())?;
        if !self.fault.is_of_monitors() {
            write!(f, " {}", self.selector)?;
        }
        if self.monitors != Self::EVERYWHERE {
            let numbers = members(self.monitors).map(|monitor| (monitor + 1).to_string());
            write!(f, " on={}", numbers.collect::<Vec<_>>().join(","))?;
        }
        write!(f, " for={}", clock_time(self.length))?;
        if self.times > 1 {
            write!(f, " times={} gap={}", self.times, clock_time(self.gap))?;
        }
        Ok(())
    }
}

impl FromStr for Scenario {
    type Err = anyhow::Error;

    /// Skips comments, and the lines with `>` that record what the receivers got.
    fn from_str(text: &str) -> Result<Self> {
        let lines = text.lines().map(str::trim);
        let mut lines = lines.filter(|line| !line.is_empty() && !line.starts_with(['#', '>']));
        let mut scenario = Self::default();
        let settings = &mut scenario.settings;
        for word in lines.next().context("no settings")?.split_whitespace() {
            match word.split_once('=') {
                Some(("seed", value)) => scenario.seed = value.parse()?,
                Some(("monitors", value)) => settings.monitors = value.parse()?,
                Some(("observers", value)) => settings.observers = Some(value.parse()?),
                Some(("incident_after", value)) => settings.incident_after = Some(seconds(value)?),
                Some(("resolve_after", value)) => settings.resolve_after = seconds(value)?,
                Some(("owners", value)) => settings.owners = value.parse()?,
                Some(("commands", value)) => settings.commands = value.parse()?,
                Some(("parent_agents", value)) => settings.parent_agents = value.parse()?,
                Some(("balancer", value)) => settings.balancer = value.parse()?,
                Some(("report", value)) => settings.report = Some(report(value)?),
                Some(("on_failure", value)) => settings.on_failure = value.parse()?,
                Some(("service_rules", value)) => settings.service_rules = value.parse()?,
                Some(("lists_late", value)) => settings.lists_late = seconds(value)?,
                Some(("min_up", value)) => settings.min_up = Some(min_up(value)?),
                _ => bail!("unknown setting {word:?}"),
            }
        }
        ensure!((1..=5).contains(&settings.monitors), "expected 1 to 5 monitors");
        ensure!(
            settings.report.is_some() || !settings.on_failure,
            "on_failure needs the setting report"
        );
        for line in lines {
            let event = event(line, scenario.settings.monitors)
                .with_context(|| format!("in the line {line:?}"))?;
            scenario.events.push(event);
        }
        Ok(scenario)
    }
}

fn event(line: &str, monitors: usize) -> Result<Event> {
    let mut words = line.split_whitespace();
    let start = seconds(words.next().unwrap_or_default())?;
    let fault = words.next().and_then(Fault::named).context("unknown fault")?;
    let mut event = Event::new(fault, "", start);
    if !fault.is_of_monitors() {
        event = event.on_hosts(words.next().unwrap_or_default());
        for part in event.selector.split('+') {
            ensure!(select(part) != 0, "no host matches {part:?}");
        }
        ensure!(event.hosts != 0, "no host that can have this fault is selected");
    }
    for word in words {
        match word.split_once('=') {
            Some(("for", value)) => event.length = seconds(value)?,
            Some(("gap", value)) => event.gap = seconds(value)?,
            Some(("times", value)) => event.times = value.parse()?,
            Some(("on", numbers)) if fault.can_differ_between_monitors() => {
                event.monitors = 0;
                for number in numbers.split(',') {
                    let number: usize = number.parse()?;
                    ensure!((1..=monitors).contains(&number), "there is no monitor {number}");
                    event.monitors |= 1 << (number - 1);
                }
            }
            _ => bail!("unexpected {word:?}"),
        }
    }
    ensure!(event.length > 0 && event.times > 0, "expected for=MM:SS");
    Ok(event)
}
