//! The size of a symptom: the loss, delay or MTU of an incident's hosts.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{IncidentScope, MeshScope, Severity};

/// Above this loss a shared scope is critical, in thousandths.
const CRITICAL_LOSS: u32 = 100;

/// A measure of a symptom. It is saved on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Measurement {
    /// Lost pings.
    Loss {
        /// Their fraction, in thousandths.
        permille: u32,
        /// The number of paths to each host, if only one of them loses pings.
        one_path_of: Option<u8>,
        /// The source port of that path, for a single host.
        source_port: Option<u16>,
    },
    /// The median host's round-trip time.
    Slow {
        /// Now, µs.
        micros: u32,
        /// Usually, µs.
        usual_micros: u32,
    },
    /// The sizes of IP packets, bytes.
    Mtu {
        /// The largest that passes.
        passes: u16,
        /// The configured one.
        wanted: u16,
    },
}

/// Returns a fraction in thousandths as `0.4 %` or `19 %`.
fn percent(permille: u32) -> String {
    match permille {
        ..10 => format!("0.{} %", permille.max(1)),
        _ => format!("{} %", (permille + 5) / 10),
    }
}

/// Returns a round-trip time in ms, with about two digits.
fn rounded_millis(micros: u32) -> f64 {
    let step = match micros {
        ..100 => 1,
        100..1_000 => 10,
        1_000..5_000 => 100,
        _ => 1_000,
    };
    f64::from((micros + step / 2) / step * step) / 1e3
}

/// Returns `19 % of pings on only one of 4 paths`.
fn lost_pings(permille: u32, one_path_of: Option<u8>, source_port: Option<u16>) -> String {
    let paths = one_path_of.map(|paths| format!(" on only one of {paths} paths"));
    let port = source_port.map(|port| format!(" (source port {port})"));
    let [paths, port] = [paths, port].map(Option::unwrap_or_default);
    format!("{} of pings{paths}{port}", percent(permille))
}

impl Measurement {
    /// Returns it in words. The label `cause` keeps the wording for pings, because silences and
    /// routes may match that.
    pub fn text(self, is_of_requests: bool) -> String {
        match self {
            Self::Loss { permille, .. } if is_of_requests => {
                format!("fails {} of requests", percent(permille))
            }
            _ => self.to_string(),
        }
    }

    /// Returns the beginning of a summary: what `subject` suffers, or has suffered.
    pub(crate) fn sentence(self, subject: &str, is_of_requests: bool, is_past: bool) -> String {
        let tense = |[present, past]: [&'static str; 2]| if is_past { past } else { present };
        match self {
            Self::Loss { permille, .. } if is_of_requests => {
                let verb = tense(["fails", "failed"]);
                format!("{subject} {verb} {} of requests", percent(permille))
            }
            Self::Loss { permille, one_path_of, source_port } => {
                let pings = lost_pings(permille, one_path_of, source_port);
                format!("{subject} {} {pings}", tense(["loses", "lost"]))
            }
            Self::Slow { micros, usual_micros } => {
                let [now, usual] = [micros, usual_micros].map(rounded_millis);
                let verb = tense(["take", "took"]);
                format!("{subject}: round trips {verb} {now} ms instead of the usual {usual} ms")
            }
            Self::Mtu { passes, wanted } => {
                let verb = tense(["loses", "lost"]);
                let passing = tense(["arrive", "arrived"]);
                format!(
                    "{subject} {verb} packets of {wanted} bytes (packets of up to {passes} bytes {passing})"
                )
            }
        }
    }

    /// Returns a delay as a clause that stays true after the delay has ended.
    pub(crate) fn as_rise(self) -> Option<String> {
        let Self::Slow { micros, usual_micros } = self else {
            return None;
        };
        let [high, usual] = [micros, usual_micros].map(rounded_millis);
        Some(format!("round trips rose to {high} ms from the usual {usual} ms"))
    }

    /// Returns the severity of an incident with this scope, if the measure raises it.
    #[doc(hidden)]
    pub fn severity(self, scope: &IncidentScope) -> Option<Severity> {
        let is_shared = !matches!(
            scope,
            IncidentScope::Target(_)
                | IncidentScope::Other
                | IncidentScope::Mesh(MeshScope::Host(_))
        );
        let is_heavy = matches!(self, Self::Loss { permille, .. } if permille > CRITICAL_LOSS);
        (is_shared && is_heavy).then_some(Severity::Critical)
    }

    /// Returns whether it differs by more than noise from an earlier one.
    #[doc(hidden)]
    pub fn differs_from(self, earlier: Self) -> bool {
        let is_far = |one: u32, other: u32| one.abs_diff(other) > other / 10;
        match (self, earlier) {
            (
                Self::Loss { permille, one_path_of, .. },
                Self::Loss { permille: before, one_path_of: path_before, .. },
            ) => is_far(permille, before) || one_path_of != path_before,
            (Self::Slow { micros, .. }, Self::Slow { micros: before, .. }) => {
                is_far(micros, before)
            }
            _ => self != earlier,
        }
    }
}

impl fmt::Display for Measurement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Loss { permille, one_path_of, source_port } => {
                write!(f, "loses {}", lost_pings(permille, one_path_of, source_port))
            }
            Self::Slow { micros, usual_micros } => {
                let [now, usual] = [micros, usual_micros].map(rounded_millis);
                write!(f, "{now} ms, usually {usual} ms")
            }
            Self::Mtu { passes, wanted } => {
                write!(f, "packets of {wanted} bytes are lost, at most {passes} pass")
            }
        }
    }
}
