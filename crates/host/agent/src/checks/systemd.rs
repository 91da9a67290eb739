//! Checks that a unit of systemd is active, by `systemctl`, which every version of systemd has.

use std::{path::Path, time::Duration};

use heartprobe_verdicts::check_failure::CheckFailureKind as Kind;
use tokio::time::timeout;

use super::{CommandCheck, Failure, Fault};

/// The exit codes of `systemctl is-active` for a unit that is not active, or does not exist. If it
/// has no answer from systemd, it exits with another code, and prints an error.
const NOT_ACTIVE: [i32; 2] = [3, 4];

/// `CLD_KILLED` and `CLD_DUMPED`, as values of `ExecMainCode`.
const KILLED: [&str; 2] = ["2", "3"];

/// The signals that systemd takes for a clean end: HUP, INT, PIPE and TERM.
const CLEAN_SIGNALS: [&str; 4] = ["1", "2", "13", "15"];

/// How long to wait for a property of a unit.
const PROPERTY_TIMEOUT: Duration = Duration::from_secs(5);

/// A unit.
#[derive(Debug)]
pub struct SystemdCheck {
    /// Its name, such as `nginx.service`.
    pub unit: String,
}

impl SystemdCheck {
    /// Asks systemd.
    pub async fn run(&self) -> Result<(), Failure> {
        let unit = &self.unit;
        let command = CommandCheck::of(&["systemctl", "is-active", "--quiet", "--", unit]);
        let (result, error) = command.run_for_error().await;
        result.map_err(|failure| match failure {
            Failure::Broken(Fault::Exit(code))
                if NOT_ACTIVE.contains(&code) || error.is_empty() =>
            {
                Fault::InactiveUnit(unit.clone(), code).into()
            }
            Failure::Broken(fault) => Failure::unclear(
                Kind::CannotCheck,
                format!("cannot ask systemd about {unit}: systemctl {fault}; {error}"),
            ),
            unclear @ Failure::Unclear(_) => unclear,
        })
    }

    /// Returns whether the unit is active without a process, so that no crash can change its state.
    pub async fn has_no_process(&self) -> bool {
        self.unit.ends_with(".target")
            || unit_property(&self.unit, "SubState").await.as_deref() == Some("exited")
    }
}

/// Returns whether systemd runs, and is starting a unit.
pub async fn is_starting(unit: &str) -> bool {
    const STARTING: [&str; 3] = ["start-pre", "start", "start-post"];
    Path::new("/run/systemd/system").exists()
        && unit_property(unit, "SubState").await.is_some_and(|state| STARTING.contains(&&*state))
}

/// Returns whether a unit was stopped cleanly, or is being stopped; `None` if systemd cannot be
/// asked. To systemd, a program that ends with success looks the same as one that it has stopped.
pub async fn is_stopped(unit: &str) -> Option<bool> {
    let names = "LoadState,ActiveState,Result,ExecMainCode,ExecMainStatus,\
                 InactiveExitTimestampMonotonic,WantedBy";
    shows_clean_stop(&show(unit, names).await?)
}

fn shows_clean_stop(properties: &str) -> Option<bool> {
    let get = |name| property(properties, name).unwrap_or_default();
    // Units such as targets have no result.
    let has_succeeded = matches!(get("Result"), "success" | "");
    let is_stopped = match property(properties, "ActiveState")? {
        // This includes a stop between two automatic restarts, which keeps the crash's result.
        "inactive" => true,
        // systemd also cleans up after a crash in this state.
        "deactivating" => has_succeeded,
        _ => false,
    };
    // With `ExecStart=-`, even a crash counts as a success.
    let has_crashed = has_succeeded
        && KILLED.contains(&get("ExecMainCode"))
        && !CLEAN_SIGNALS.contains(&get("ExecMainStatus"));
    // Its start at boot has failed with a dependency. Only a wanted unit keeps its times.
    let has_never_run = get("InactiveExitTimestampMonotonic") == "0" && !get("WantedBy").is_empty();
    Some(is_stopped && get("LoadState") == "loaded" && !has_crashed && !has_never_run)
}

/// Returns why `systemctl restart` may fail for a unit whatever its state, if systemd shows a reason.
pub async fn restart_problem(unit: &str) -> Option<String> {
    match &*unit_property(unit, "LoadState").await? {
        "loaded" => {}
        "not-found" => return Some(format!("systemd has no unit {unit}")),
        "masked" => return Some(format!("{unit} is masked")),
        state => return Some(format!("systemd cannot load {unit}: {state}")),
    }
    for setting in ["RefuseManualStart", "RefuseManualStop"] {
        if unit_property(unit, setting).await? == "yes" {
            return Some(format!("{unit} has {setting}=yes"));
        }
    }
    let id = unit_property(unit, "Id").await?;
    // systemctl appends this suffix to a name that has none.
    (id != unit && id.strip_suffix(".service") != Some(unit)).then(|| {
        format!("{unit} is an alias, and polkit sees only the name {id}: write that name in on_failure and in the rule for polkit")
    })
}

/// Returns a property of a unit, if systemd can be asked.
pub async fn unit_property(unit: &str, name: &str) -> Option<String> {
    property(&show(unit, name).await?, name).map(str::to_owned)
}

/// Returns a line `NAME=VALUE` for each of the properties, whose names are separated by commas.
async fn show(unit: &str, names: &str) -> Option<String> {
    let command = CommandCheck::of(&["systemctl", "show", "--property", names, "--", unit]);
    timeout(PROPERTY_TIMEOUT, command.output()).await.ok()?
}

fn property<'a>(properties: &'a str, name: &str) -> Option<&'a str> {
    properties.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
}

#[test]
fn clean_stop_is_told_from_a_crash() {
    let enabled = "Result=success LoadState=loaded InactiveExitTimestampMonotonic=7 WantedBy=a";
    for (state, is_stopped) in [
        ("inactive ExecMainCode=1 ExecMainStatus=0", true),
        ("inactive ExecMainCode=2 ExecMainStatus=15", true),
        ("inactive Result=signal ExecMainCode=2 ExecMainStatus=9", true),
        ("inactive InactiveExitTimestampMonotonic=0 WantedBy=", true),
        ("deactivating", true),
        ("deactivating Result=watchdog", false),
        ("failed Result=signal", false),
        ("active", false),
        ("activating Result=exit-code", false),
        ("inactive ExecMainCode=3 ExecMainStatus=11", false),
        ("inactive InactiveExitTimestampMonotonic=0", false),
        ("inactive LoadState=not-found", false),
    ] {
        let properties = format!("ActiveState={state} {enabled}").replace(' ', "\n");
        assert_eq!(shows_clean_stop(&properties), Some(is_stopped), "{state}");
    }
    assert_eq!(shows_clean_stop(""), None);
}
