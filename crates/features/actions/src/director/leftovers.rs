//! Removes what is kept for rules that are gone.

use std::{collections::HashMap, sync::Arc};

use super::Director;
use crate::{Action, ActionRule};

impl Director {
    /// Forgets rules whose runners were dropped, unless a runner with their name or HAProxy is
    /// left.
    pub(super) fn forget(&mut self, dropped: &[Arc<ActionRule>]) {
        let rules = || self.runners.iter().map(|runner| &runner.rule);
        for gone in dropped {
            if rules().all(|rule| rule.name != gone.name) {
                self.metrics.remove_counters(&gone.name);
                self.shared_orders.continued.set(&gone.name, HashMap::new());
            }
            if let Action::Haproxy(haproxy) = &gone.action {
                let is_used = rules().any(
                    |rule| matches!(&rule.action, Action::Haproxy(other) if other.socket == haproxy.socket),
                );
                if !is_used {
                    self.servers.remove(&haproxy.socket);
                }
            }
        }
    }
}
