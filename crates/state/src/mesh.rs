//! The mesh as other threads see it.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError, atomic::AtomicU64},
};

use arc_swap::ArcSwapOption;
use heartprobe_core::time::Moment;
use heartprobe_incidents::MeshFindings;
use heartprobe_mesh::{AgentCounts, Mesh, Received, matrix::Matrix};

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
    /// For targets that are not `up`, by their keys: when other hosts last reached them, and the name of one.
    pub reaches: HashMap<u64, (Moment, Arc<str>)>,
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
