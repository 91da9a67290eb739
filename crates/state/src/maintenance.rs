//! Maintenance: people work on these targets. They are judged and shown as always, but nobody is alerted, and actions wait.
//! Operators can also hold the actions for all targets.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    fmt,
    sync::{Arc, Mutex, PoisonError},
    time::{SystemTime, UNIX_EPOCH},
};

use heartprobe_core::{
    fleet::{Fleet, Group, Target},
    parse::selector,
};
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

/// How many there can be at a time.
pub const MOST_WINDOWS: usize = 1_000;

/// The time in which people work on some targets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaintenanceWindow {
    /// Tells it from others, on all monitors of a cluster.
    pub id: String,
    /// The labels that its targets have, `group` and `target` among them.
    pub labels: BTreeMap<String, String>,
    /// Why, for people.
    pub reason: String,
    /// When it began.
    #[serde(with = "rfc3339")]
    pub since: SystemTime,
    /// When it ends by itself.
    #[serde(with = "rfc3339")]
    pub until: SystemTime,
    /// Whether somebody has ended it before.
    #[serde(default)]
    pub ended: bool,
}

/// All windows that are not over. One that was ended early is kept until then, so that no other monitor brings it back.
pub type MaintenanceWindows = Arc<[Arc<MaintenanceWindow>]>;

/// The targets in maintenance, each with the window that ends last.
pub type TargetsInMaintenance = HashMap<TargetIndex, Arc<MaintenanceWindow>>;

/// What an operator decided last about all actions. Of two, the later one counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Hold {
    /// When, ms since the Unix epoch; 0: nobody has decided anything.
    pub at: u64,
    /// Whether they are held.
    pub is_held: bool,
}

impl Hold {
    /// Returns what is decided now. It counts more than this decision, also if that was made by a clock that is ahead.
    pub fn followed_by(self, is_held: bool) -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let now = now.unwrap_or_default().as_millis() as u64;
        let at = now.max(self.at.saturating_add(1));
        Self { at, is_held }
    }
}

/// What operators have told this monitor or another one of its cluster.
#[derive(Debug, Default)]
pub struct Maintenance {
    hold: Mutex<Hold>,
    windows: watch::Sender<MaintenanceWindows>,
    /// The windows that were last written to disk, and why that failed; `None` if nobody writes them.
    saved: watch::Sender<Option<(MaintenanceWindows, Option<String>)>>,
    /// Those of the last two fleets: where monitors share one, readers ask for the whole and for this monitor's part.
    found: Mutex<VecDeque<FoundTargets>>,
}

/// Targets that were found, in which fleet and by which windows.
#[derive(Debug)]
struct FoundTargets {
    fleet: Arc<Fleet>,
    windows: Vec<Arc<MaintenanceWindow>>,
    targets: Arc<TargetsInMaintenance>,
}

impl MaintenanceWindow {
    /// Returns the numbers of its targets.
    pub fn targets(&self, fleet: &Fleet) -> Vec<TargetIndex> {
        let Some(target) = self.labels.get("target") else {
            let targets = fleet.iter().filter(|(_, target)| self.has(fleet, target));
            return targets.map(|(index, _)| index).collect();
        };
        let mut found = fleet.named(target);
        found.retain(|&index| {
            let target = fleet.target(index);
            target.is_some_and(|target| self.has(fleet, target))
        });
        found
    }

    /// Returns whether people call its target so: `TARGET` or `GROUP/TARGET`. They may do so after it was removed, too.
    pub fn is_called(&self, name: &str) -> bool {
        self.labels.get("target").is_some_and(|target| {
            let group = self.labels.get("group");
            name == target || group.is_some_and(|group| name == format!("{group}/{target}"))
        })
    }

    /// Returns whether a target has its labels. Its name has been compared already.
    fn has(&self, fleet: &Fleet, target: &Target) -> bool {
        let group = fleet.group_of(target);
        self.labels.iter().all(|(name, value)| match &**name {
            "target" => true,
            "group" => *group.name == **value,
            _ => {
                let mut labels = fleet.all_labels_of(target);
                labels.any(|label| *label.0 == **name && *label.1 == **value)
            }
        })
    }

    fn lasts(&self, now: SystemTime) -> bool {
        !self.ended && now < self.until
    }
}

/// Shows its targets as [`parse`] reads them.
impl fmt::Display for MaintenanceWindow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = ["group", "target"].map(|name| self.labels.get(name));
        if let ([Some(group), Some(target)], 2) = (names, self.labels.len()) {
            return write!(f, "{group}/{target}");
        }
        let labels = self.labels.iter();
        let labels: Vec<_> = labels
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        f.write_str(&labels.join(","))
    }
}

impl Maintenance {
    /// Returns what was decided about all actions.
    pub fn hold(&self) -> Hold {
        *self.hold.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Holds all actions, or lets them go on, whatever was decided before. Returns the decision.
    pub fn decide(&self, is_held: bool) -> Hold {
        let mut known = self.hold.lock().unwrap_or_else(PoisonError::into_inner);
        *known = known.followed_by(is_held);
        *known
    }

    /// Takes in what somebody has decided about all actions, unless something later is known.
    pub fn set_hold(&self, hold: Hold) {
        let mut known = self.hold.lock().unwrap_or_else(PoisonError::into_inner);
        *known = hold.max(*known);
    }

    /// Takes in a window, or that it was ended early. Returns whether that is new and there was room for it.
    pub fn add(&self, window: MaintenanceWindow) -> bool {
        let now = SystemTime::now();
        let (began, text) = (!window.ended, window.to_string());
        let mut was_known = false;
        let until = humantime::format_rfc3339_seconds(window.until);
        let reason = window.reason.clone();
        let is_new = self.windows.send_if_modified(|windows| {
            let kept = windows.iter().filter(|window| now < window.until);
            let mut kept: Vec<_> = kept.cloned().collect();
            let known = kept.iter_mut().find(|known| known.id == window.id);
            was_known = known.is_some();
            match known {
                Some(known) if window.ended && !known.ended => *known = Arc::new(window),
                None if now < window.until => {
                    if kept.len() >= MOST_WINDOWS {
                        // The oldest one that was ended makes room, but only for one that lasts: else monitors would tell each
                        // other of ended ones for ever.
                        let ended = kept.iter().position(|known| known.ended);
                        let Some(ended) = ended.filter(|_| !window.ended) else {
                            return false;
                        };
                        kept.remove(ended);
                    }
                    kept.push(Arc::new(window));
                }
                _ => return false,
            }
            *windows = kept.into();
            true
        });
        if is_new && began {
            tracing::info!("maintenance of {text} until {until}: {reason}");
        } else if is_new && was_known {
            // Else it ended before this monitor was started.
            tracing::info!("maintenance of {text} has ended: {reason}");
        }
        is_new
    }

    /// Returns all windows, as they are to be kept and told.
    pub fn windows(&self) -> MaintenanceWindows {
        self.windows.borrow().clone()
    }

    /// Follows them.
    pub fn follow(&self) -> watch::Receiver<MaintenanceWindows> {
        self.windows.subscribe()
    }

    /// Notes that these windows are on disk, or why they are not.
    pub fn set_saved(&self, windows: MaintenanceWindows, error: Option<String>) {
        self.saved.send_replace(Some((windows, error)));
    }

    /// Waits until the current windows are on disk, and returns why not if that fails.
    pub async fn save_error(&self) -> Option<String> {
        let mut saved = self.saved.subscribe();
        let is_current = |saved: &Option<(MaintenanceWindows, _)>| {
            saved
                .as_ref()
                .is_none_or(|(windows, _)| Arc::ptr_eq(windows, &self.windows()))
        };
        let saved = saved.wait_for(is_current).await.ok()?;
        saved.as_ref()?.1.clone()
    }

    /// Returns the windows that last.
    pub fn current(&self) -> Vec<Arc<MaintenanceWindow>> {
        let now = SystemTime::now();
        let windows = self.windows.borrow();
        let current = windows.iter().filter(|window| window.lasts(now));
        current.cloned().collect()
    }

    /// Returns the targets of a fleet that are in maintenance now.
    pub fn targets(&self, fleet: &Arc<Fleet>) -> Arc<TargetsInMaintenance> {
        let mut windows = self.current();
        windows.sort_by_key(|window| window.until);
        let mut found = self.found.lock().unwrap_or_else(PoisonError::into_inner);
        if windows.is_empty() {
            // Nor are former fleets kept in memory.
            found.clear();
            return Arc::default();
        }
        let is_same =
            |known: &&FoundTargets| Arc::ptr_eq(&known.fleet, fleet) && known.windows == windows;
        if let Some(known) = found.iter().find(is_same) {
            return known.targets.clone();
        }
        let targets = windows.iter().flat_map(|window| {
            let targets = window.targets(fleet).into_iter();
            targets.map(|target| (target, window.clone()))
        });
        let targets = Arc::new(targets.collect());
        found.truncate(1);
        found.push_front(FoundTargets {
            targets: Arc::clone(&targets),
            fleet: fleet.clone(),
            windows,
        });
        targets
    }
}

/// Reads which targets people mean: by a name as [`Fleet::named`] does, a group, or all with labels such as `rack=r7,dc=ams`. A name
/// that exists comes first, because it can look like labels.
///
/// # Errors
/// If there are none, or the labels are invalid.
pub fn parse(text: &str, fleet: &Fleet) -> Result<BTreeMap<String, String>, String> {
    let labels = |labels: &[(&str, &str)]| {
        let labels = labels.iter();
        labels
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect()
    };
    let named = fleet.named(text).into_iter();
    let named: Vec<_> = named.filter_map(|index| fleet.target(index)).collect();
    match *named {
        [] => {}
        // With its group, however it was called: so it is found again.
        [target] => {
            let id = fleet.id_of(target);
            return Ok(labels(&[("group", &*id.group), ("target", &*id.target)]));
        }
        _ => return Ok(labels(&[("target", text)])),
    }
    let is_meant = |group: &Group| !group.gone && *group.name == *text;
    if fleet.groups.iter().any(is_meant) {
        return Ok(labels(&[("group", text)]));
    }
    if text.contains('=') {
        return parse_labels(text);
    }
    Err(format!(
        "no target and no group is called {text:?}; for labels write NAME=VALUE"
    ))
}

/// Reads a selector that a window can store: one value for each label.
fn parse_labels(text: &str) -> Result<BTreeMap<String, String>, String> {
    let invalid = |_| format!("invalid labels {text:?}: expected NAME=VALUE,NAME=VALUE");
    let conditions = selector::parse(text).map_err(invalid)?;
    if let Some(other) = conditions.iter().find(|one| one.operator != "=") {
        return Err(format!(
            "maintenance cannot select by {}{}: expected NAME=VALUE,NAME=VALUE",
            other.name, other.operator
        ));
    }
    if let Some([first, second]) = selector::contradiction(&conditions) {
        return Err(format!(
            "{} is given twice, but a target has only one value; add one maintenance for {:?} and one for {:?}",
            first.name, first.value, second.value
        ));
    }
    let labels = conditions.into_iter();
    Ok(labels
        .map(|one| (one.name.to_owned(), one.value.into_owned()))
        .collect())
}

/// Times as texts.
mod rfc3339 {
    use std::time::SystemTime;

    use serde::{Deserialize as _, Deserializer, Serializer, de::Error as _};

    pub fn serialize<S: Serializer>(time: &SystemTime, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(&humantime::format_rfc3339_seconds(*time))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<SystemTime, D::Error> {
        let text = String::deserialize(from)?;
        humantime::parse_rfc3339(&text).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests;
