//! The election of a leader by etcd: the monitor that creates a certain key leads. The key is bound to a lease, and disappears when its
//! owner stops renewing that.
//!
//! ```text
//!              somebody leads                      lease ended
//!              ┌──────┐              ┌───────────────────────────────┐
//!              ▼      │              ▼                               │
//!     ─────▶ Follow ──┴─ nobody ─▶ Follow ─▶ Candidate ── created ─▶ Lead ◀─┐
//!              ▲                                 │                    └─────┘
//!              └───────── another one was faster ┘                    renewed
//! ```
//!
//! [`Election`] decides, without I/O or clock. `gateway` asks etcd.
//!
//! The leader holds the key `/heartprobe/leader` on a lease of 3 s, which it renews every second.
//! It stops acting before the lease can expire, even if its machine was suspended. When etcd is
//! down, the cluster has no leader after 3 s. If the key is deleted, the leader steps down at its
//! next renewal, and a successor may have been elected by then.

pub mod gateway;

use std::{sync::Arc, time::Duration};

use heartprobe_live::leadership::{Leadership, Term};
use heartprobe_time::BootTime;

/// How long a lease lasts that is not renewed. Etcd grants longer ones if its own elections take longer.
pub const LEASE: Duration = Duration::from_secs(3);

/// A leader stops acting so long before its lease ends: what it has begun should end in time, and no two clocks run at the same
/// speed.
const MARGIN: Duration = Duration::from_millis(300);

/// What etcd is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EtcdQuestion {
    /// Who leads?
    Leader,
    /// A new lease.
    Grant,
    /// Create the leader's key with this lease, unless there is one.
    Create(LeaseId),
    /// Renew this lease, and check that the key is still bound to it.
    Renew(LeaseId),
}

/// What etcd answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EtcdAnswer {
    /// The name of who leads, if anybody does.
    Leader(Option<Arc<str>>),
    /// A lease, and how long it lasts.
    Granted(LeaseId, Duration),
    /// The revision of etcd at which the key was created; `None`: another one was faster.
    Created(Option<u64>),
    /// How long the lease lasts from now on; `None`: it has ended, or has lost the key.
    Renewed(Option<Duration>),
}

/// The number of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseId(pub i64);

/// One monitor's part in the election.
#[derive(Debug)]
pub struct Election {
    name: Arc<str>,
    phase: ElectionPhase,
    /// Whether this monitor may lead.
    is_able: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum ElectionPhase {
    /// This one leads, or nobody.
    Follow(Option<Arc<str>>),
    /// Nobody leads; this monitor tries to.
    Candidate(Option<Lease>),
    /// This monitor leads, with the revision that it was elected at.
    Lead(Lease, u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Lease {
    id: LeaseId,
    /// The time until which it lasts for sure.
    until: BootTime,
}

impl Lease {
    /// One that was asked for at `asked`. Etcd counts from a later moment.
    fn new(id: LeaseId, asked: BootTime, length: Duration) -> Self {
        let until = asked + length.saturating_sub(MARGIN);
        Self { id, until }
    }
}

impl Election {
    /// Begins as the monitor with this name, which follows nobody yet.
    pub fn new(name: Arc<str>) -> Self {
        Self { name, phase: ElectionPhase::Follow(None), is_able: false }
    }

    /// Sets whether this monitor may lead. Returns the lease to be revoked if it led, and may not any more.
    pub fn set_able(&mut self, is_able: bool) -> Option<LeaseId> {
        self.is_able = is_able;
        if is_able { None } else { self.resign() }
    }

    /// Returns what to ask now.
    pub fn question(&self) -> EtcdQuestion {
        match &self.phase {
            ElectionPhase::Follow(_) => EtcdQuestion::Leader,
            ElectionPhase::Candidate(None) => EtcdQuestion::Grant,
            ElectionPhase::Candidate(Some(lease)) => EtcdQuestion::Create(lease.id),
            ElectionPhase::Lead(lease, _) => EtcdQuestion::Renew(lease.id),
        }
    }

    /// Returns whether this monitor is about to lead: a candidate does not wait before its next question.
    pub fn is_candidate(&self) -> bool {
        matches!(self.phase, ElectionPhase::Candidate(_))
    }

    /// Takes in the answer to the present question, which was asked at `asked`.
    pub fn answered(&mut self, answer: EtcdAnswer, asked: BootTime) {
        let follow = ElectionPhase::Follow(None);
        self.phase = match (std::mem::replace(&mut self.phase, follow), answer) {
            (ElectionPhase::Follow(_), EtcdAnswer::Leader(None)) if self.is_able => {
                ElectionPhase::Candidate(None)
            }
            (ElectionPhase::Follow(_), EtcdAnswer::Leader(leader)) => ElectionPhase::Follow(leader),
            (ElectionPhase::Candidate(None), EtcdAnswer::Granted(id, length)) => {
                ElectionPhase::Candidate(Some(Lease::new(id, asked, length)))
            }
            (ElectionPhase::Candidate(Some(lease)), EtcdAnswer::Created(Some(revision))) => {
                ElectionPhase::Lead(lease, revision)
            }
            // The key is still bound to this lease, so nobody else has created it meanwhile.
            (ElectionPhase::Lead(lease, revision), EtcdAnswer::Renewed(Some(length))) => {
                ElectionPhase::Lead(Lease::new(lease.id, asked, length), revision)
            }
            _ => ElectionPhase::Follow(None),
        };
    }

    /// Notes that no answer came. A leader goes on renewing: its term pauses when its lease may have ended, and continues if that
    /// has not.
    pub fn failed(&mut self) {
        if !matches!(self.phase, ElectionPhase::Lead(..)) {
            self.phase = ElectionPhase::Follow(None);
        }
    }

    /// Ends the term of this monitor, and returns the lease to be revoked.
    pub fn resign(&mut self) -> Option<LeaseId> {
        match std::mem::replace(&mut self.phase, ElectionPhase::Follow(None)) {
            ElectionPhase::Lead(lease, _) | ElectionPhase::Candidate(Some(lease)) => Some(lease.id),
            ElectionPhase::Follow(_) | ElectionPhase::Candidate(None) => None,
        }
    }

    /// Returns who leads, as far as this monitor knows at `now`.
    pub fn leadership(&self, now: BootTime) -> Leadership {
        match &self.phase {
            ElectionPhase::Follow(leader) => Leadership::of(leader.clone()),
            ElectionPhase::Lead(lease, revision) if now < lease.until => {
                let term = Term { token: Some(*revision), until: lease.until };
                Leadership::own(self.name.clone(), term)
            }
            ElectionPhase::Candidate(_) | ElectionPhase::Lead(..) => Leadership::default(),
        }
    }
}

#[cfg(test)]
mod tests;
