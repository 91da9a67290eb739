//! Saves the list of certificates. Without it a restart would end their incidents, and the next handshakes would open new ones.

use std::{io, path::Path, sync::Arc, time::Duration};

use heartprobe_storage::{Owner, Reading, Saver, file::SavedFile};
use heartprobe_verdicts::connection::Certificate;
use serde::{Deserialize, Serialize};

use crate::{board::CertificateBoard, inventory::ServedCertificate};

const FILE: SavedFile = SavedFile {
    name: "certificates.json.gz",
    content: "certificates",
    loss: "their incidents are closed, and open again",
    format: 1,
    most_bytes: 512 << 20,
};

#[derive(Serialize, Deserialize)]
struct Content {
    format: u32,
    /// Each with the keys of its targets.
    certificates: Vec<(Certificate, Vec<u64>)>,
}

/// Reads the list of the last run.
pub async fn read(folder: &Path) -> Reading<CertificateFile> {
    Saver::open(FILE.state(), folder, read_list).wait().await
}

fn read_list(folder: &Path) -> Vec<ServedCertificate> {
    let content =
        FILE.read(folder, |content| FILE.parse_json(&content, |content: &Content| content.format));
    let saved = content.into_iter().flat_map(|content| content.certificates);
    let served = saved.map(|(certificate, targets)| ServedCertificate {
        certificate: certificate.into(),
        targets,
        is_confirmed: false,
    });
    served.collect()
}

/// Saves the list of a board.
pub struct CertificateFile {
    board: Arc<CertificateBoard>,
    on_disk: Arc<Vec<ServedCertificate>>,
}

impl CertificateFile {
    /// Creates it for a file that has this list.
    pub const fn new(board: Arc<CertificateBoard>, on_disk: Arc<Vec<ServedCertificate>>) -> Self {
        Self { board, on_disk }
    }
}

impl Owner for CertificateFile {
    type Stored = Vec<ServedCertificate>;

    fn save(&mut self, folder: &Path, _is_last: bool) -> io::Result<()> {
        let list = self.board.list.load_full();
        if !list.iter().map(saved_part).eq(self.on_disk.iter().map(saved_part)) {
            let certificates = list
                .iter()
                .map(saved_part)
                .map(|(certificate, targets)| (certificate.clone(), targets.to_vec()));
            let content = Content { format: FILE.format, certificates: certificates.collect() };
            FILE.replace_json(folder, &content)?;
            self.on_disk = list;
        }
        Ok(())
    }

    /// The watcher wakes the saver after each of its rounds.
    fn pause(&self, _took: Duration) -> Duration {
        Duration::MAX
    }
}

fn saved_part(served: &ServedCertificate) -> (&Certificate, &[u64]) {
    (&served.certificate, &served.targets)
}
