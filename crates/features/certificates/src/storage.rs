//! Saves the list of certificates. Without it a restart would end their incidents, and the next handshakes would open new ones.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use heartprobe_os::threads;
use heartprobe_storage::{
    failure_log::{FailureLog, Messages},
    file::SavedFile,
    reading::Reading,
};
use heartprobe_verdicts::connection::Certificate;
use serde::{Deserialize, Serialize};

use crate::inventory::ServedCertificate;

const FILE: SavedFile = SavedFile {
    name: "certificates.json.gz",
    content: "certificates",
    loss: "their incidents end, and open again",
    format: 1,
    most_bytes: 512 << 20,
};

const MESSAGES: Messages = Messages {
    failure: "cannot save the certificates in",
    advice: "a restart would repeat their alerts. Free some space, or choose another folder with --storage.path",
    recovery: "the certificates are saved again",
};

#[derive(Serialize, Deserialize)]
struct Content {
    format: u32,
    /// Each with the keys of its targets.
    certificates: Vec<(Certificate, Vec<u64>)>,
}

/// Reads the list of the last run.
pub async fn read(folder: &Path) -> Reading<Vec<ServedCertificate>> {
    let paths = vec![folder.join(FILE.name)];
    let folder = folder.to_owned();
    Reading::start(paths, move || read_list(&folder)).await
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

/// Writes on other threads, so that a disk that hangs delays no warning.
pub struct Saver {
    folder: PathBuf,
    /// The thread that writes holds a second reference.
    log: Arc<FailureLog>,
    last: Arc<Vec<ServedCertificate>>,
}

impl Saver {
    /// Creates it for a folder that has the `last` list.
    pub fn new(folder: PathBuf, last: Arc<Vec<ServedCertificate>>) -> Self {
        Self { folder, log: FailureLog::new(&MESSAGES).into(), last }
    }

    /// Starts to write the list, unless the disk has it or is busy with an earlier one.
    pub fn save(&mut self, list: Arc<Vec<ServedCertificate>>) {
        let is_saved = list.iter().map(saved_part).eq(self.last.iter().map(saved_part));
        if is_saved && !self.log.is_failing() || Arc::strong_count(&self.log) > 1 {
            return;
        }
        let folder = self.folder.clone();
        let log = self.log.clone();
        let owned_list = list.clone();
        let started = threads::start(move || {
            let certificates = owned_list
                .iter()
                .map(saved_part)
                .map(|(certificate, targets)| (certificate.clone(), targets.to_vec()));
            let content = Content { format: FILE.format, certificates: certificates.collect() };
            log.record(&folder.join(FILE.name), &FILE.replace_json(&folder, &content));
        });
        if started.is_ok() {
            self.last = list;
        }
    }
}

fn saved_part(served: &ServedCertificate) -> (&Certificate, &[u64]) {
    (&served.certificate, &served.targets)
}
