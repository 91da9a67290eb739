//! The mesh as other threads see it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, atomic::AtomicU64};

use arc_swap::ArcSwapOption;
use heartprobe_incident_types::MeshFindings;

use crate::{AgentCounts, Mesh, Received, matrix::Matrix};

/// The mesh, and what its thread publishes.
#[derive(Debug, Default)]
pub struct MeshBoard {
    /// `None`: the mesh is off. Reading it takes no lock.
    pub summary: ArcSwapOption<MeshSummary>,
    /// The datagrams to the mesh's port: `[received as usize]`.
    pub reports: [AtomicU64; Received::ALL.len()],
    mesh: Mutex<Option<Mesh>>,
}

/// The mesh after a round.
#[derive(Debug, Default)]
pub struct MeshSummary {
    /// For the tracker of incidents.
    pub findings: Arc<MeshFindings>,
    /// The hosts by what they contribute.
    pub agents: AgentCounts,
    /// The matrix of the coarsest zones, unless there are too many for metrics.
    pub sites: Option<Arc<Matrix>>,
}

impl MeshBoard {
    /// Locks the mesh. That can take a second with a million hosts, so neither a prober nor an event loop may call it.
    pub fn lock(&self) -> MutexGuard<'_, Option<Mesh>> {
        self.mesh.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that the mesh was turned off. Its thread must have ended.
    pub fn clear(&self) {
        self.summary.store(None);
        *self.lock() = None;
    }
}
