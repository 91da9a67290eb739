//! Checks that a unit of systemd is active, by `systemctl`, which every version of systemd has.

mod stops;

use std::{path::Path, time::Duration};

use heartprobe_verdicts::check_failure::CheckFailureKind as Kind;
use tokio::time::timeout;

pub use self::stops::StopWatch;
use super::{CommandCheck, Failure, Fault};

/// The exit codes of `systemctl is-active` for a unit that is not active, or does not exist. If it
/// has no answer from systemd, it exits with another code, and prints an error.
const NOT_ACTIVE: [i32; 2] = [3, 4];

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
