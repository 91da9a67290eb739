//! Keeps a file up to date that lists the targets that are in service, in any format, and has a program read it again.
//!
//! Without saved state, the first version waits up to a minute for every target to be up or out of
//! service.

use std::{
    collections::BTreeMap,
    fs,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use heartprobe_fleet::{Fleet, Group, label_texts};
use heartprobe_live::{events::Subject, snapshot::Live};
use heartprobe_os::{clock, files::replace, threads};
use heartprobe_verdicts::verdict::State;
use minijinja::value::Serde;
use probe_common::index::TargetIndex;
use serde::Serialize;
use tokio::time::sleep;

use crate::{
    ActionError, ActionEvent, ActionPhase, ActionRule, RuleCoverage, Template,
    board::ActionBoard,
    decision::announcements::RuleVerdicts,
    history::recorder::RuleRecorder,
    kinds::{
        command,
        kind::{ActionKind, OrderPolicy, ServerContext, Task},
        rule_targets::{LEARNING_TIME, RuleTargets},
    },
};

/// How often the inputs of the file are checked for changes.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The minimum time between two versions of the file, so that an outage does not reload the program for every host.
const WRITE_INTERVAL: Duration = Duration::from_secs(2);

/// How often the file is compared although nothing has changed: somebody else may have written it.
const COMPARE_INTERVAL: Duration = Duration::from_mins(1);

/// The longest time that the program may take to read the file.
const MAX_RELOAD: Duration = Duration::from_secs(30);

/// A file that is made of a template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RenderedFile {
    /// Where it is.
    pub path: PathBuf,
    /// What is in it.
    pub template: Template,
    /// Further values for the template.
    pub values: BTreeMap<String, String>,
    /// Run after each change; empty: nothing is.
    pub reload: Vec<String>,
}

/// What a template gets.
#[derive(Debug, Default, Serialize)]
pub struct FileValues<'a> {
    groups: Vec<GroupValues>,
    /// The targets of all groups.
    targets: Vec<TargetValues>,
    values: Option<&'a BTreeMap<String, String>>,
}

impl<'a> FileValues<'a> {
    /// Returns a group with a target in service and one out of it, so that each loop is entered.
    pub fn sample(values: &'a BTreeMap<String, String>) -> Self {
        let targets = vec![TargetValues::default()];
        let group = GroupValues {
            targets: targets.clone(),
            out: targets.clone(),
            ..GroupValues::new(&Group::named("test"))
        };
        Self { groups: vec![group], targets, values: Some(values) }
    }
}

#[derive(Debug, Serialize)]
struct GroupValues {
    name: String,
    labels: BTreeMap<String, String>,
    /// Those that are in service.
    targets: Vec<TargetValues>,
    /// Those that the rule has taken out.
    out: Vec<TargetValues>,
}

impl GroupValues {
    fn new(group: &Group) -> Self {
        Self {
            name: group.name.to_string(),
            labels: label_texts(group.labels.iter()),
            targets: Vec::new(),
            out: Vec::new(),
        }
    }
}

#[derive(Clone, Debug, Default, Serialize)]
struct TargetValues {
    group: String,
    target: String,
    address: String,
    /// The address as it stands before a port.
    host: String,
    labels: BTreeMap<String, String>,
    state: &'static str,
}

/// The inputs from which the file was last rendered.
struct FileInputs {
    sequence: u64,
    fleet: Arc<Fleet>,
    rule_targets: Arc<RuleTargets>,
    at: Instant,
}

impl FileInputs {
    fn is_same(&self, other: &Self) -> bool {
        self.sequence == other.sequence
            && Arc::ptr_eq(&self.fleet, &other.fleet)
            && Arc::ptr_eq(&self.rule_targets, &other.rule_targets)
    }
}

impl ActionKind for RenderedFile {
    fn policy(&self) -> OrderPolicy {
        OrderPolicy::server("file")
    }

    fn describe(&self, event: &ActionEvent) -> Result<String, ActionError> {
        let with = if event.action == ActionPhase::Start { "without" } else { "with" };
        Ok(format!("{} is written {with} it", self.path.display()))
    }

    fn server(&self, context: ServerContext) -> Option<Task<'static, ()>> {
        Some(Box::pin(self.clone().follow(context)))
    }
}

impl RenderedFile {
    /// Returns the text of the file while the rule acts on these targets. Targets whose names are not resolved are left out.
    ///
    /// # Errors
    /// If the template cannot be filled in.
    pub(crate) fn render(
        &self,
        rule: &ActionRule,
        fleet: &Fleet,
        targets: &RuleTargets,
        state: impl Fn(TargetIndex) -> State,
    ) -> Result<String, ActionError> {
        // A group that discovery has emptied stays in the file: the program's configuration still refers to it.
        let mut groups: BTreeMap<u32, GroupValues> = (0..)
            .zip(&fleet.groups)
            .filter(|(_, group)| !group.gone && rule.scope.has_group(&group.name))
            .map(|(number, group)| (number, GroupValues::new(group)))
            .collect();
        let mut all = Vec::new();
        for index in RuleCoverage::of(rule, fleet).targets {
            let Some(target) = fleet.target(index) else {
                continue;
            };
            let group = fleet.group_of(target);
            let of_group = groups
                .entry(fleet.class_of(target).group)
                .or_insert_with(|| GroupValues::new(group));
            let Some(address) = target.address else {
                continue;
            };
            let id = fleet.id_of(target);
            let ip = address.ip();
            let values = TargetValues {
                group: group.name.to_string(),
                target: id.target.to_string(),
                address: ip.to_string(),
                host: if ip.is_ipv6() { format!("[{ip}]") } else { ip.to_string() },
                labels: label_texts(fleet.all_labels_of(target)),
                state: state(index).name(),
            };
            if targets.excludes(&Subject::Target(id)) {
                of_group.out.push(values);
            } else {
                of_group.targets.push(values.clone());
                all.push(values);
            }
        }
        let values = FileValues {
            groups: groups.into_values().collect(),
            targets: all,
            values: Some(&self.values),
        };
        self.template.render(Serde(values), fleet.len())
    }

    async fn run_reload(&self, rule: &str) -> Result<(), ActionError> {
        command::run(&self.reload, Vec::new(), &[], rule, MAX_RELOAD, None).await
    }

    /// Keeps the file up to date until this is dropped. After its rule was removed, everyone is in service in the last version.
    pub(crate) async fn follow(self, context: ServerContext) {
        let ServerContext { rule, live, targets: rule_targets, metrics, failure, .. } = context;
        let this = Arc::new(self);
        let mut seen: Option<FileInputs> = None;
        let mut needs_reload = false;
        // The targets of the last version that the program has read.
        let mut in_effect = Arc::<RuleTargets>::default();
        // When it last waited for a list.
        let mut last_unread: Option<Instant> = None;
        loop {
            sleep(CHECK_INTERVAL).await;
            let Some(rule_targets) = rule_targets.load_full() else {
                continue;
            };
            // A group that was removed together with the rule stays in the file: other programs may still use it.
            let is_last = rule_targets.is_removed;
            let last = seen.as_ref().filter(|_| is_last);
            let decided = last.map(|last| &last.fleet).or(rule_targets.fleet.as_ref());
            // What is read after this is at least as new.
            let now = FileInputs {
                sequence: live.whole_events().sequence(),
                fleet: decided.map_or_else(|| live.whole_fleet(), Arc::clone),
                rule_targets,
                at: Instant::now(),
            };
            let pause = if needs_reload { WRITE_INTERVAL } else { COMPARE_INTERVAL };
            if seen
                .as_ref()
                .is_some_and(|before| before.is_same(&now) && before.at.elapsed() < pause)
            {
                continue;
            }
            if let Some(list) = rule.scope.unread_list(&now.fleet)
                && seen.is_none()
                && this.exists().await
            {
                if last_unread.replace(Instant::now()).is_none() {
                    tracing::warn!(rule = %rule.name,
                        "action {}: {} stays as it is: {list}",
                        rule.name,
                        this.path.display()
                    );
                }
                continue;
            }
            let learning =
                last_unread.map_or_else(|| live.observed.probers.age(), |since| since.elapsed());
            let is_new = live.last_run.new_targets.get().is_none() && learning < LEARNING_TIME;
            let may_wait = is_new && seen.is_none() && !is_last;
            let file = this.clone();
            let owned_rule = rule.clone();
            let verdicts = live.clone();
            let fleet = now.fleet.clone();
            let rule_targets = now.rule_targets.clone();
            let updated = threads::run(move || {
                let live = &*verdicts;
                let targets = &*rule_targets;
                if may_wait && file.must_keep_old_file(&owned_rule, live, &fleet, targets) {
                    return Ok(None);
                }
                file.update(&owned_rule, live, &fleet, targets).map(Some)
            });
            let updated = updated.await;
            let updated = updated.unwrap_or_else(|error| Err(ActionError::Thread(error)));
            // Rendering a large fleet is slow, so limit it to a tenth of the time.
            sleep(now.at.elapsed() * 9).await;
            let Some(updated) = updated.transpose() else {
                continue;
            };
            let wanted = now.rule_targets.clone();
            seen = Some(now);
            needs_reload |= matches!(updated, Ok(true));
            let mut result = updated.map(drop);
            if needs_reload && result.is_ok() {
                result = this.run_reload(&rule.name).await;
                needs_reload = result.is_err();
                sleep(WRITE_INTERVAL).await;
            }
            let path = this.path.display();
            let error = result.err().map(|error| format!("{path}: {error}"));
            let last_error = failure.swap(error.clone().map(Arc::new));
            if error.is_some() || last_error.is_some() {
                let board = ActionBoard::of(&live);
                let recorder = RuleRecorder::new(&board.log, &rule);
                recorder.file_written(&in_effect, &wanted, error.as_deref());
            }
            match error {
                None if is_last => return,
                None => in_effect = wanted,
                // A rule that has never worked has no drain to undo.
                Some(_) if is_last && in_effect.fleet.is_none() => return,
                Some(error) => {
                    metrics.count(&rule.name, "failed", 1);
                    if last_error.as_deref() != Some(&error) {
                        tracing::warn!(rule = %rule.name, "action {}: {error}", rule.name);
                    }
                }
            }
        }
    }

    /// Returns whether the file exists. If that cannot be checked, it is assumed to exist.
    async fn exists(&self) -> bool {
        let path = self.path.clone();
        threads::run(move || path.exists()).await.unwrap_or(true)
    }

    /// Returns whether the existing file may be more accurate than a new one, because some target is neither up nor taken out by
    /// the rule yet.
    fn must_keep_old_file(
        &self,
        rule: &ActionRule,
        live: &Live,
        fleet: &Fleet,
        targets: &RuleTargets,
    ) -> bool {
        let verdicts = RuleVerdicts { rule, overview: &live.overview(), now: clock::monotonic() };
        let mut covered = fleet.iter().filter(|(_, target)| rule.scope.contains(fleet, target));
        self.path.exists()
            && covered.any(|(index, target)| {
                let is_up =
                    verdicts.of_host(index)[0].state().is_up() && !verdicts.awaits_services(index);
                !is_up && !targets.excludes(&Subject::Target(fleet.id_of(target)))
            })
    }

    /// Writes the file if it differs. Returns whether it did.
    fn update(
        &self,
        rule: &ActionRule,
        live: &Live,
        fleet: &Fleet,
        targets: &RuleTargets,
    ) -> Result<bool, ActionError> {
        let overview = live.overview();
        let state = |index| overview.verdict(index).state();
        let text = self.render(rule, fleet, targets, state)?;
        if fs::read(&self.path).is_ok_and(|before| before == text.as_bytes()) {
            return Ok(false);
        }
        replace(&self.path, text.as_bytes(), 0o644).map_err(ActionError::Write)?;
        tracing::info!(rule = %rule.name, "action {}: wrote {}", rule.name, self.path.display());
        Ok(true)
    }
}

#[cfg(test)]
mod tests;
