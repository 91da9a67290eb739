//! Who leads the cluster, and until when.

use std::sync::Arc;

use heartprobe_time::BootTime;

/// Who leads, as far as this monitor knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The name of the monitor that leads; `None`: nobody, or it is not known.
    pub leader: Option<Arc<str>>,
    /// The term of this monitor, if it is the one that leads.
    own: Option<Term>,
    /// Whether nobody leads, and this monitor is the one to report incidents meanwhile.
    pub stands_in: bool,
    /// How many other monitors send an overdue page before this one does.
    pub backup_place: u32,
}

/// The right of a leader to act.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Term {
    /// The fencing token: larger than that of each leader before, so that a receiver can refuse what a former leader still sends.
    /// `None` if leaders are elected by gossip, which has no such number.
    pub token: Option<u64>,
    /// When the right ends unless it is renewed.
    pub until: BootTime,
}

impl Leadership {
    /// Returns the view of a monitor that follows `leader`.
    pub fn of(leader: Option<Arc<str>>) -> Self {
        Self { leader, own: None, stands_in: false, backup_place: 0 }
    }

    /// Returns the view of the leader itself.
    pub fn own(name: Arc<str>, term: Term) -> Self {
        Self { leader: Some(name), own: Some(term), stands_in: false, backup_place: 0 }
    }

    /// Returns the view of a monitor outside of a cluster, which always leads.
    pub fn alone() -> Self {
        let token = None;
        let until = BootTime(u64::MAX);
        Self { leader: None, own: Some(Term { token, until }), stands_in: false, backup_place: 0 }
    }

    /// Returns whether another monitor leads, as far as this one knows.
    pub fn is_elsewhere(&self) -> bool {
        self.leader.is_some() && self.own.is_none()
    }

    /// Returns this monitor's term if it may act at `now`. Call it right before each action, because the process may have been
    /// suspended since the last check.
    pub fn term(&self, now: BootTime) -> Option<Term> {
        self.own.filter(|term| now < term.until)
    }
}
