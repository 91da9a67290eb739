//! The part of a load balancer's rule that serves the state of all its targets.

use std::sync::Arc;

use arc_swap::ArcSwapOption;
use heartprobe_os::supervisor::{self, Duty};
use tokio::{
    runtime::Handle,
    task::{AbortHandle, JoinHandle},
};

use crate::kinds::{
    kind::Task,
    rule_targets::{LatestRuleTargets, RuleTargets},
};

#[derive(Default)]
pub struct Server {
    /// The targets that the rule acts on; `None` while it is suspended.
    pub targets: Arc<LatestRuleTargets>,
    /// Why the task cannot do its work at the moment.
    pub failure: Arc<ArcSwapOption<String>>,
    /// `None` for an action that takes orders, and in a dry run.
    task: Option<AbortOnDrop>,
}

impl Server {
    /// Runs the task that serves the targets, until this is stopped or dropped.
    pub fn start(&mut self, task: Task<'static, ()>, runtime: &Handle) {
        let task = supervisor::task("action-server", Duty::Auxiliary, task);
        self.task = Some(runtime.spawn(task).into());
    }

    pub fn stop(&mut self) {
        self.task = None;
    }

    pub const fn is_started(&self) -> bool {
        self.task.is_some()
    }

    /// Returns whether the task still has something to do for a rule that was removed.
    pub fn is_running(&self) -> bool {
        self.task.as_ref().is_some_and(|AbortOnDrop(task)| !task.is_finished())
    }

    /// Notifies the task, which outlives the rule, that all actions have ended.
    pub fn release(&self) {
        if self.targets.load().is_none() {
            let released = RuleTargets { is_removed: true, ..RuleTargets::default() };
            self.targets.store(Some(Arc::new(released)));
        }
    }
}

/// A task that ends when this is dropped.
pub struct AbortOnDrop(AbortHandle);

impl From<JoinHandle<()>> for AbortOnDrop {
    fn from(task: JoinHandle<()>) -> Self {
        Self(task.abort_handle())
    }
}

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}
