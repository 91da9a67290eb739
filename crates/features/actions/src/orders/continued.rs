//! The incidents that have no orders, because a command is in effect for an earlier incident of
//! their hosts. Each monitor works that out itself.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError},
};

/// By rule and incident, the id of the earlier incident.
#[derive(Debug, Default)]
pub struct ContinuedIncidents(Mutex<HashMap<Arc<str>, HashMap<String, String>>>);

impl ContinuedIncidents {
    pub fn set(&self, rule: &Arc<str>, continued: HashMap<String, String>) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if continued.is_empty() {
            all.remove(rule);
        } else {
            all.insert(rule.clone(), continued);
        }
    }

    /// Returns the id under which a rule has its orders for an incident.
    pub fn origin(&self, rule: &str, id: &str) -> String {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let earlier = all.get(rule).and_then(|origins| origins.get(id));
        earlier.map_or(id, String::as_str).to_owned()
    }
}
