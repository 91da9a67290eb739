//! Saves the last runs of jobs, and until when the monitor listened for them.

use std::{
    io::{self, Write as _},
    path::Path,
};

use anyhow::Context as _;
use heartprobe_state::{jobs::SavedJobs, metrics::Exporter};
use serde::{Deserialize, Serialize};

use super::{SavedState, file::SavedFile};

const FILE: SavedFile = SavedFile {
    name: "jobs.json.gz",
    content: "jobs",
    loss: "all jobs are pending until their next run is due",
    most_bytes: 256 << 20,
};

/// Increases when older files cannot be understood any more.
const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Content {
    format: u32,
    #[serde(flatten)]
    jobs: SavedJobs,
}

pub(super) async fn read(folder: &Path) -> Option<SavedJobs> {
    let parse = |content: Vec<u8>| {
        let Content { format, jobs } =
            serde_json::from_slice(&content).context("invalid content")?;
        anyhow::ensure!(format == FORMAT, "format {format}, expected {FORMAT}");
        Ok(jobs)
    };
    FILE.read(folder, parse).await
}

pub(super) fn save(exporter: &Exporter, _: Option<&SavedState>, folder: &Path) -> io::Result<()> {
    if exporter.live.jobs.is_empty() && !folder.join(FILE.name).exists() {
        return Ok(());
    }
    let content = serde_json::to_vec(&Content {
        format: FORMAT,
        jobs: exporter.live.jobs.save(),
    })?;
    FILE.replace(folder, |file| file.write_all(&content))
}
