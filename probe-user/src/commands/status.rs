//! `heartprobe status`.

mod actions;
mod clusters;
mod headlines;
mod previous_key;

use std::{collections::BTreeMap, env, fmt, process::ExitCode};

use heartprobe_incidents::{IncidentKind, Severity};
use heartprobe_os::program::{refuse, runtime};
use heartprobe_values::table::{Alignment, write_table};
use heartprobe_verdicts::verdict::State;
use heartprobe_web::api::summary::{FleetSummary, GroupSummary};
use hyper::{Method, body::Bytes};

use super::{
    api::{ApiArgs, options, query, read},
    verdict_output,
};

/// The states of targets that somebody should look at, the worst first.
const TROUBLE: [State; 4] = [State::Dead, State::Zombie, State::Critical, State::Unknown];

/// What is said if no target is selected.
const NOBODY: &str = "no such targets";

/// An outage of a site can be a mass failure in each of thousands of groups.
const MAX_MASS_FAILURES: usize = 3;

/// How many warnings about the configuration are shown.
const MAX_WARNINGS: usize = 5;

/// How many there are by the names of their states.
type StateCounts = BTreeMap<String, u64>;

/// Summarise the state of each group
///
/// The exit status is that of a Nagios plugin: 0 if all are well, 1 if some are critical, 2 if some are dead or zombies, and 3 if
/// some are unknown, if the monitor cannot judge or read a list of targets, or if there is no
/// answer. Those in maintenance and silenced incidents do not count. A job, or a group with too few
/// working hosts, counts by the severity of its incident.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe status
  heartprobe status --group web --url http://monitor.example.org:9862
  heartprobe status --label rack=r7 --nagios")]
pub struct StatusArgs {
    /// Only targets of this group
    #[arg(long)]
    group: Option<String>,

    /// Only targets with this label
    #[arg(long, value_name = "NAME=VALUE")]
    label: Option<String>,

    /// Print one line with performance data, as Nagios and its relatives read it
    #[arg(long, conflicts_with = "output")]
    nagios: bool,

    /// Show every cluster of the archive, see docs/reference/archive.md
    #[arg(long, conflicts_with_all = ["group", "label", "nagios"])]
    all_clusters: bool,

    #[command(flatten)]
    api: ApiArgs,
}

/// The exit status of a plugin for Nagios.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PluginStatus {
    Ok = 0,
    Warning = 1,
    Critical = 2,
    Unknown = 3,
}

impl StatusArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        if self.all_clusters {
            return clusters::run(&self.api);
        }
        let selected = options([("--group", self.group.clone()), ("--label", self.label.clone())]);
        let filters = query([("group", self.group), ("label", self.label)]);
        let path = format!("summary?{filters}");
        let answer = async {
            let api = self.api.client()?;
            let body = api.ask(Method::GET, &path, Bytes::new()).await?;
            anyhow::Ok((read::<FleetSummary>(&body)?, body, api.options))
        };
        let (fleet, body, monitor) = match runtime()?.block_on(answer) {
            Ok(answer) => answer,
            Err(error) => {
                if self.nagios {
                    return tell_unknown(&format!("{error:#}"));
                }
                let _ = refuse(&error);
                return Ok(ExitCode::from(PluginStatus::Unknown as u8));
            }
        };
        let status = PluginStatus::of(&fleet);
        if self.nagios {
            verdict_output::print(format_args!("{}\n", plugin_output(status, &fleet, &monitor)))?;
        } else if self.api.is_json() {
            verdict_output::print(String::from_utf8_lossy(&body))?;
        } else {
            verdict_output::print(text(&fleet, &selected, &monitor))?;
        }
        Ok(ExitCode::from(status as u8))
    }
}

impl PluginStatus {
    fn of(fleet: &FleetSummary) -> Self {
        let has = |state| {
            let mut groups = fleet.groups.iter();
            groups.any(|group| group.unexcused(state) != [0; 2])
        };
        // Discovery may have dropped the dead hosts of a page.
        let may_have_lost_hosts = fleet
            .groups
            .iter()
            .any(|group| group.targets.keys().all(|state| state == State::Pending.name()));
        // No verdict of a host shows these.
        let has_incident = |severity| {
            fleet.incidents.iter().any(|one| {
                let is_path = one.mesh.is_some() || one.kind == IncidentKind::Partition;
                let is_remote = is_path
                    || matches!(
                        one.kind,
                        IncidentKind::Cluster | IncidentKind::Unwatched | IncidentKind::Unknown
                    );
                let is_shortage = match &*one.rule {
                    "min_up" | "none_up" => true,
                    "restarts" | "never_answered" => false,
                    _ => one.kind == IncidentKind::Down && may_have_lost_hosts,
                };
                (matches!(one.kind, IncidentKind::Job | IncidentKind::Certificate)
                    || (is_remote || is_shortage) && one.until.is_none())
                    && one.severity == severity
                    && one.silenced.is_none()
            })
        };
        let is_empty =
            jobs(fleet).is_empty() && fleet.groups.iter().all(|group| group.targets.is_empty());
        let is_blind = !fleet.fit || fleet.quorum == Some(false) || !fleet.failed_lists.is_empty();
        if has(State::Dead) || has(State::Zombie) || has_incident(Severity::Critical) {
            Self::Critical
        } else if has(State::Critical) || has_incident(Severity::Warning) {
            Self::Warning
        } else if has(State::Unknown) || is_blind || is_empty {
            Self::Unknown
        } else {
            Self::Ok
        }
    }
}

/// Refuses the arguments of this process as Nagios understands it, if `--nagios` is among them: exit code 2 would mean that hosts
/// are dead.
pub fn refuse_arguments(error: &clap::Error) -> Option<ExitCode> {
    let is_plugin = env::args_os().any(|argument| argument == "--nagios");
    if !is_plugin || !error.use_stderr() {
        return None;
    }
    let error = error.to_string();
    let what = error.lines().next().unwrap_or_default();
    tell_unknown(what.trim_start_matches("error: ")).ok()
}

/// Tells Nagios on one line why nothing is known. It shows the standard output only, and takes what follows a `|` for numbers.
fn tell_unknown(why: &str) -> anyhow::Result<ExitCode> {
    let why = why.replace('|', "/").replace('\n', "; ");
    verdict_output::print(format_args!("HEARTPROBE UNKNOWN: {why}\n"))?;
    Ok(ExitCode::from(PluginStatus::Unknown as u8))
}

/// Returns how many there are in each state, and how many of these are in maintenance or silenced.
/// The number `behind` a dead parent counts as down, and not as `unknown`.
fn show([all, in_maintenance, silenced]: [&StateCounts; 3], behind: u64) -> String {
    let counts = State::ALL.into_iter().filter_map(|state| {
        let mut count = *all.get(state.name())?;
        if state == State::Unknown {
            count = count.checked_sub(behind).filter(|&count| count > 0)?;
        }
        let excuses = [(in_maintenance, "in maintenance"), (silenced, "silenced")].into_iter();
        let excused = excuses.filter_map(|(counts, excuse)| {
            Some(format!(" ({} {excuse})", counts.get(state.name())?))
        });
        Some(format!("{count} {}{}", state.name(), excused.collect::<String>()))
    });
    let behind = (behind > 0).then(|| format!("{behind} down behind a dead parent"));
    counts.chain(behind).collect::<Vec<_>>().join(", ")
}

/// Returns how many jobs are in each state; empty if there are none.
fn jobs(fleet: &FleetSummary) -> String {
    let by_state = fleet.features.get("jobs").and_then(|jobs| jobs.as_object());
    let counts = by_state.into_iter().flatten().map(|(state, count)| format!("{count} {state}"));
    counts.collect::<Vec<_>>().join(", ")
}

/// Returns the line that Nagios shows, and after `|` the numbers of which it draws graphs. Commands in it have the options `monitor`.
fn plugin_output(status: PluginStatus, fleet: &FleetSummary, monitor: &str) -> String {
    let sum = |of: fn(&GroupSummary) -> &StateCounts| {
        let mut sum = StateCounts::new();
        for (state, count) in fleet.groups.iter().flat_map(of) {
            let known = sum.entry(state.clone()).or_default();
            *known = count.saturating_add(*known);
        }
        sum
    };
    let targets = sum(|group| &group.targets);
    let all = targets.values().fold(0_u64, |all, count| all.saturating_add(*count));
    let text = match all {
        0 if jobs(fleet).is_empty() => NOBODY.to_owned(),
        0 => format!("jobs: {}", jobs(fleet)),
        _ => format!(
            "targets: {}",
            show(
                [&targets, &sum(|group| &group.maintenance), &sum(|group| &group.silenced)],
                fleet.sum(|group| group.behind)
            )
        ),
    };
    let texts = [text].into_iter().chain(notes(fleet, monitor));
    let text = texts.collect::<Vec<_>>().join("; ").replace('|', "/");
    let numbers = State::ALL.map(|state| {
        let count = targets.get(state.name()).unwrap_or(&0);
        format!("{}={count};;;0;{all}", state.name())
    });
    let status = format!("{status:?}").to_uppercase();
    format!("HEARTPROBE {status}: {text} | {}", numbers.join(" "))
}

/// Returns the open incidents, how many targets and services of each group are in which state, and the command that tells why. It
/// has the options that have `selected` these targets, and those that lead to the same `monitor`.
pub fn text(fleet: &FleetSummary, selected: &str, monitor: &str) -> String {
    let mut rows = Vec::new();
    for group in &fleet.groups {
        if group.targets.is_empty() {
            rows.push([&group.group, "targets", "none"].map(str::to_owned));
        }
        for (what, counts, behind) in [
            ("targets", [&group.targets, &group.maintenance, &group.silenced], group.behind),
            ("services", [&group.services, &group.service_maintenance, &group.service_silenced], 0),
        ] {
            if !counts[0].is_empty() {
                let mut counts = show(counts, behind);
                if what == "targets" && group.lossy > 0 {
                    counts = format!("{counts}; {} lossy", group.lossy);
                }
                rows.push([group.group.clone(), what.to_owned(), counts]);
            }
        }
    }
    if !jobs(fleet).is_empty() {
        rows.push(["all".to_owned(), "jobs".to_owned(), jobs(fleet)]);
    }
    let mut text = headlines::down(fleet).map_or_default(|line| line + "\n");
    text += &headlines::text(fleet, monitor);
    let table = match &*rows {
        [] => format!("{NOBODY}\n"),
        rows => fmt::from_fn(|f| write_table(f, rows, Alignment::Left)).to_string(),
    };
    text += &table;
    text.extend(fleet.failed_checks.iter().map(|hosts| format!("{hosts}\n")));
    text.extend(other_notes(fleet, monitor).map(|note| format!("{note}\n")));
    text.extend(previous_key::line(fleet));
    let is_present = |state: &State| {
        let mut groups = fleet.groups.iter();
        groups.any(|group| group.unexcused(*state)[0] > 0)
    };
    let states = TROUBLE.into_iter().filter(is_present).map(State::name);
    let lossy = fleet.groups.iter().any(|group| group.lossy > 0).then_some("lossy");
    let states = states.chain(lossy).collect::<Vec<_>>().join(",");
    if !states.is_empty() {
        let why = "why: heartprobe targets --state ";
        text.extend([why, &states, selected, monitor, "\n"]);
    }
    if let Some(timing) = fleet.timing.as_ref().filter(|_| !rows.is_empty()) {
        text.extend(["replies are ", timing, "\n"]);
    }
    text
}

/// Returns what else matters at once, a sentence each: incidents, mass failures, and what is wrong with the monitor and its lists of targets.
/// Commands in it have the options `monitor`, which lead to it.
pub fn notes(fleet: &FleetSummary, monitor: &str) -> Vec<String> {
    let incidents = headlines::short(fleet, monitor);
    incidents.chain(other_notes(fleet, monitor)).collect()
}

/// Returns these notes without the incidents.
fn other_notes(fleet: &FleetSummary, monitor: &str) -> impl Iterator<Item = String> {
    let known_dead = fleet.sum(|group| group.known_dead);
    let notes = [
        (
            !fleet.fit,
            "the monitor cannot judge all of them: see heartprobe_monitor_unfit".to_owned(),
        ),
        (
            fleet.quorum == Some(false),
            format!(
                "the monitor does not hear most of its cluster, so no host can be dead here: see heartprobe cluster status{monitor}"
            ),
        ),
        (
            fleet.actions_held,
            "all actions are held, except pagers; continue on the monitor with: heartprobe actions resume"
                .to_owned(),
        ),
        (
            known_dead > 0,
            format!(
                "{known_dead} known dead, in maintenance until up: heartprobe maintenance list{monitor}"
            ),
        ),
    ];
    let notes = notes.into_iter().filter(|(holds, _)| *holds);
    let notes = notes.map(|(_, note)| note);
    let lists = match &*fleet.failed_lists {
        [] => None,
        [list] => Some(list.clone()),
        // Those of one server usually fail together.
        [first, ..] => {
            let count = fleet.failed_lists.len();
            Some(format!("{count} lists of targets failed; {first}"))
        }
    };
    let total = fleet.mass_failures.len();
    let omitted = (total > MAX_MASS_FAILURES)
        .then(|| format!("{MAX_MASS_FAILURES} of {total} mass failures are shown"));
    let failures = fleet.mass_failures.iter().take(MAX_MASS_FAILURES).cloned().chain(omitted);
    let archive = clusters::archive_problem(fleet);
    let warnings = fleet.config_warnings.iter().take(MAX_WARNINGS);
    let warnings = warnings.map(|warning| format!("warning: {warning}"));
    let further = fleet.config_warnings.len().saturating_sub(MAX_WARNINGS);
    let further = (further > 0).then(|| format!("heartprobe check-config lists {further} more"));
    failures
        .chain(lists)
        .chain(warnings)
        .chain(further)
        .chain(fleet.unwatched_services.iter().cloned())
        .chain(fleet.excused_pings.iter().cloned())
        .chain(actions::notes(fleet))
        .chain(notes)
        .chain(archive)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::commands::samples::{fleet_summary, group_summary};

    fn fleet(monitor: &str, states: &str) -> FleetSummary {
        let object = |fields| serde_json::from_str::<Value>(&format!("{{{fields}}}")).unwrap();
        let groups = vec![group_summary(json!({"targets": object(states)}))];
        FleetSummary { groups, ..fleet_summary(object(monitor)) }
    }

    #[test]
    fn worst_state_decides_the_exit_status() {
        let fit = r#""fit": true"#;
        for (monitor, states, status) in [
            (fit, r#""up": 3, "overloaded": 1, "pending": 1"#, PluginStatus::Ok),
            (fit, r#""up": 3, "critical": 1, "unknown": 1"#, PluginStatus::Warning),
            (fit, r#""critical": 3, "dead": 1"#, PluginStatus::Critical),
            (fit, r#""up": 3, "zombie": 1"#, PluginStatus::Critical),
            (fit, r#""up": 1, "unknown": 2"#, PluginStatus::Unknown),
            (fit, "", PluginStatus::Unknown),
            (r#""fit": false"#, r#""up": 3"#, PluginStatus::Unknown),
            (r#""fit": true, "quorum": false"#, r#""up": 3"#, PluginStatus::Unknown),
            (
                r#""fit": true, "failed_lists": ["targets of group web: gone"]"#,
                r#""up": 3"#,
                PluginStatus::Unknown,
            ),
        ] {
            let fleet = fleet(monitor, states);
            assert_eq!(PluginStatus::of(&fleet), status, "{monitor} {states}");
        }
    }

    #[test]
    fn those_in_maintenance_are_told_but_raise_no_alarm() {
        let group = |in_maintenance| {
            let group = group_summary(json!({
                "targets": {"up": 3, "zombie": 2}, "services": {"dead": 2},
                "maintenance": {"zombie": in_maintenance},
                "service_maintenance": {"dead": in_maintenance},
            }));
            fleet_summary(json!({"groups": [group]}))
        };
        let all: FleetSummary = group(2);
        let some: FleetSummary = group(1);
        assert_eq!(PluginStatus::of(&all), PluginStatus::Ok);
        assert_eq!(PluginStatus::of(&some), PluginStatus::Critical);
        assert_eq!(
            text(&all, "", ""),
            "web  targets   3 up, 2 zombie (2 in maintenance)\nweb  services  2 dead (2 in maintenance)\n"
        );
        let line = plugin_output(PluginStatus::Ok, &all, "");
        let expected = "HEARTPROBE OK: targets: 3 up, 2 zombie (2 in maintenance) | ";
        assert!(line.starts_with(expected), "{line}");
        assert!(text(&some, "", "").contains("--state zombie\n"));
    }

    #[test]
    fn silenced_faults_are_shown_but_raise_no_alarm() {
        let group =
            group_summary(json!({"targets": {"up": 3, "dead": 2}, "silenced": {"dead": 2}}));
        let mut fleet = fleet_summary(json!({"groups": [group]}));
        let mut job = heartprobe_live::testing::incident("a");
        job.headline.kind = IncidentKind::Job;
        job.summary = "backup failed".to_owned();
        fleet.incidents.push((&job).into());
        assert_eq!(PluginStatus::of(&fleet), PluginStatus::Critical);
        let silence = json!({"author": "ann", "reason": "no tape", "since": ""});
        fleet.incidents[0].silenced = serde_json::from_value(silence).unwrap();
        assert_eq!(PluginStatus::of(&fleet), PluginStatus::Ok);
        assert_eq!(
            text(&fleet, "", ""),
            "[silenced by ann: no tape] backup failed\nfirst step: heartprobe incidents a\n\n\
             web  targets  3 up, 2 dead (2 silenced)\n"
        );
    }

    #[test]
    fn text_names_what_to_look_at() {
        let monitor = " --url http://192.0.2.9:9862 --http.config.file 'my client.yml'";
        let text = |is, states| text(&fleet(is, states), " --group web", monitor);
        let well = text(r#""fit": true"#, r#""up": 3"#);
        assert_eq!(well, "web  targets  3 up\n");
        let down = text(r#""fit": true"#, r#""up": 1, "unknown": 2, "dead": 1"#);
        let command = format!("heartprobe targets --state dead,unknown --group web{monitor}\n");
        assert!(down.ends_with(&command), "{down}");
        let lists = r#""fit": true, "failed_lists": ["targets of group db: gone", ""]"#;
        assert_eq!(
            text(lists, ""),
            "web  targets  none\n2 lists of targets failed; targets of group db: gone\n"
        );
        let lost = text(r#""fit": true, "quorum": false"#, r#""up": 3"#);
        let command = format!("heartprobe cluster status{monitor}\n");
        assert!(lost.ends_with(&command), "{lost}");
        let held = text(r#""fit": true, "actions_held": true"#, r#""up": 3"#);
        assert!(held.contains("actions resume"), "{held}");
    }

    #[test]
    fn hosts_behind_a_dead_parent_and_known_dead_hosts_are_counted() {
        let mut fleet = fleet(r#""fit": true"#, r#""dead": 3, "unknown": 82"#);
        let group = &mut fleet.groups[0];
        group.behind = 80;
        group.known_dead = 2;
        group.maintenance.insert("dead".to_owned(), 2);
        assert_eq!(
            text(&fleet, "", ""),
            "web  targets  3 dead (2 in maintenance), 2 unknown, 80 down behind a dead parent\n\
             2 known dead, in maintenance until up: heartprobe maintenance list\n\
             why: heartprobe targets --state dead,unknown\n"
        );
        let line = plugin_output(PluginStatus::of(&fleet), &fleet, "");
        assert!(line.contains("80 down") && line.contains(" unknown=82;"), "{line}");
    }

    #[test]
    fn partition_counts_without_a_mesh() {
        let mut fleet = fleet(r#""fit": true"#, r#""up": 3"#);
        let mut partition = heartprobe_live::testing::incident("a");
        partition.headline.kind = IncidentKind::Partition;
        fleet.incidents.push((&partition).into());
        assert_eq!(PluginStatus::of(&fleet), PluginStatus::Critical);
    }

    #[test]
    fn only_the_first_mass_failures_are_listed() {
        let mut fleet = fleet(r#""fit": true"#, r#""up": 3"#);
        fleet.mass_failures = (0..500).map(|group| format!("g{group}")).collect();
        assert_eq!(notes(&fleet, ""), ["g0", "g1", "g2", "3 of 500 mass failures are shown"]);
        fleet.mass_failures.truncate(3);
        assert_eq!(notes(&fleet, ""), ["g0", "g1", "g2"]);
    }

    #[test]
    fn impossible_numbers_do_no_harm() {
        let fleet = fleet(r#""fit": true"#, r#""up": 18446744073709551615, "dead": 1"#);
        let line = plugin_output(PluginStatus::of(&fleet), &fleet, "");
        assert!(line.contains("dead=1;;;0;18446744073709551615"), "{line}");
    }

    #[test]
    fn nagios_gets_one_line_with_performance_data() {
        let monitor = r#""fit": true, "mass_failures": ["most hosts of group a|b are silent"]"#;
        let fleet = fleet(monitor, r#""up": 3, "dead": 1"#);
        assert_eq!(
            plugin_output(PluginStatus::of(&fleet), &fleet, ""),
            "HEARTPROBE CRITICAL: targets: 3 up, 1 dead; most hosts of group a/b are silent | \
             pending=0;;;0;4 up=3;;;0;4 overloaded=0;;;0;4 critical=0;;;0;4 dead=1;;;0;4 zombie=0;;;0;4 unknown=0;;;0;4"
        );
        let nobody = plugin_output(PluginStatus::Unknown, &self::fleet(r#""fit": true"#, ""), "");
        assert!(nobody.starts_with("HEARTPROBE UNKNOWN: no such targets | "), "{nobody}");
    }
}
