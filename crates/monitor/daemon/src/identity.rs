//! Keeps the [identity](heartprobe_live::identity) in the storage folder.
//!
//! The file is `identity.json`, and a monitor with an empty disk learns it from its peers. A
//! monitor discards the stored identity if `/etc/machine-id` has changed, or if its cluster has
//! none of its former peers.

use std::{fs, io, path::Path, sync::Arc, time::Duration};

use heartprobe_cluster::Membership;
use heartprobe_live::identity::{ClusterIdentity, Identity};
use heartprobe_os::{clock, files::remove_unfinished, threads};
use heartprobe_storage::{
    disk::DISK_TIMEOUT,
    failure_log::{FailureLog, Messages},
    file::replace,
    unread::set_aside,
};
use probe_common::siphash;
use serde::{Deserialize, Serialize};
use tokio::{
    sync::oneshot,
    time::{sleep, timeout},
};

const FILE: &str = "identity.json";

const MESSAGES: Messages = Messages {
    failure: "cannot save the cluster identity in",
    advice: "trying again, until then a restart may change it",
    recovery: "the cluster identity is saved again",
};

const RETRY_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Serialize, Deserialize)]
struct Saved {
    identity: Identity,
    owner: Owner,
}

/// Who saved an identity. A cloned machine, or a monitor that has left its cluster, must not keep
/// the identity: if two sites share one, either hides that the other has gone dark.
#[derive(Clone, Serialize, Deserialize)]
struct Owner {
    /// A hash of the machine id. Containers usually have none.
    machine: Option<u64>,
    /// The names of the other monitors of the cluster.
    peers: Vec<String>,
}

impl Owner {
    fn new(membership: Option<&Membership>) -> Self {
        let machine = fs::read_to_string("/etc/machine-id").unwrap_or_default();
        let machine = machine.trim();
        let peers = membership.into_iter().flat_map(|cluster| {
            let members = cluster.members.iter().enumerate();
            members.filter(|(number, _)| *number != cluster.own)
        });
        Self {
            machine: (!machine.is_empty()).then(|| siphash::identity(machine)),
            peers: peers.map(|(_, peer)| peer.name.to_string()).collect(),
        }
    }

    fn may_inherit_from(&self, former: &Self) -> bool {
        let machines = self.machine.zip(former.machine);
        let keeps_a_peer = former.peers.iter().any(|peer| self.peers.contains(peer));
        machines.is_none_or(|(own, former)| own == former)
            && (former.peers.is_empty() || keeps_a_peer)
    }
}

/// Restores the identity from `folder`, and saves every later change there.
pub async fn keep(identity: Arc<ClusterIdentity>, membership: Option<&Membership>, folder: &Path) {
    let (restored, is_restored) = oneshot::channel();
    let owner = Owner::new(membership);
    let file = folder.join(FILE).into();
    tokio::spawn(follow(identity, owner, file, restored));
    // With a slow disk the monitor starts under its provisional identity.
    let _ = timeout(DISK_TIMEOUT, is_restored).await;
}

/// Drops `restored` as soon as the file is read.
async fn follow(
    identity: Arc<ClusterIdentity>,
    owner: Owner,
    file: Arc<Path>,
    restored: oneshot::Sender<()>,
) {
    let path = file.clone();
    let reader = owner.clone();
    let saved = threads::run(move || read(&path, &reader)).await;
    identity.merge(
        saved
            .ok()
            .flatten()
            .unwrap_or_else(|| Identity { created: clock::unix_millis(), ..identity.get() }),
    );
    let mut changes = identity.follow();
    drop((identity, restored));
    let failures = FailureLog::new(&MESSAGES);
    loop {
        let identity = *changes.borrow_and_update();
        let owner = owner.clone();
        let path = file.clone();
        let written = threads::run(move || write(&path, &Saved { identity, owner }));
        failures.record(&file, &written.await.flatten());
        if failures.is_failing() {
            sleep(RETRY_INTERVAL).await;
        } else if changes.changed().await.is_err() {
            return;
        }
    }
}

fn write(file: &Path, saved: &Saved) -> io::Result<()> {
    replace(file, &serde_json::to_vec(saved)?)
}

/// Returns the saved identity, if `owner` may use it. An unusable file is set aside.
fn read(file: &Path, owner: &Owner) -> Option<Identity> {
    remove_unfinished(file);
    let path = file.display();
    match fs::read(file).and_then(|json| Ok(serde_json::from_slice::<Saved>(&json)?)) {
        Ok(saved) if owner.may_inherit_from(&saved.owner) => return Some(saved.identity),
        Ok(_) => {
            tracing::info!(%path, "{path} is from another machine or cluster; taking a new cluster identity");
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => {
            let _ = set_aside(file);
            tracing::warn!(%path, "cannot use {path}: {error}; taking a new cluster identity");
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: Identity = Identity { created: 1, id: 7 };

    fn owner(machine: Option<u64>, peers: &str) -> Owner {
        let peers = peers.split_whitespace().map(str::to_owned).collect();
        Owner { machine, peers }
    }

    #[test]
    fn clone_and_former_member_do_not_keep_the_identity() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(FILE);
        let is_kept = |owner, reader| {
            let identity = OLD;
            write(&file, &Saved { identity, owner }).unwrap();
            read(&file, &reader) == Some(OLD)
        };
        assert!(is_kept(owner(Some(1), ""), owner(Some(1), "b c")));
        assert!(is_kept(owner(Some(1), "b c"), owner(None, "c d")));
        assert!(!is_kept(owner(Some(1), ""), owner(Some(2), "")));
        assert!(!is_kept(owner(None, "b c"), owner(None, "")));
        assert!(!is_kept(owner(None, "b c"), owner(None, "x y")));
    }

    #[tokio::test]
    async fn new_and_adopted_identities_outlive_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(FILE);
        let start = async || {
            let identity = Arc::<ClusterIdentity>::default();
            let (restored, is_restored) = oneshot::channel();
            let owner = owner(None, "");
            let file = file.clone().into();
            let task = tokio::spawn(follow(identity.clone(), owner, file, restored));
            let _ = is_restored.await;
            (identity, task)
        };
        let run = async |heard: Option<Identity>| {
            let (identity, task) = start().await;
            let first = identity.get();
            identity.merge(heard.unwrap_or(first));
            drop(identity);
            task.await.unwrap();
            first
        };
        let created = run(None).await;
        assert_eq!(run(Some(OLD)).await, created);
        assert_eq!(run(None).await, OLD);
        fs::write(&file, "{").unwrap();
        assert!(![OLD.id, created.id].contains(&run(None).await.id));
    }
}
