//! Keeps the [identity](heartprobe_live::identity) in the storage folder.
//!
//! The file is `identity.json`, and a monitor with an empty disk learns it from its peers. A
//! monitor discards the stored identity if `/etc/machine-id` has changed, or if its cluster has
//! none of its former peers.

use std::{fs, io, path::Path, sync::Arc, time::Duration};

use heartprobe_cluster::Membership;
use heartprobe_live::identity::{ClusterIdentity, Identity};
use heartprobe_os::clock;
use heartprobe_storage::{
    Saver,
    file::{StateFile, replace},
};
use probe_common::siphash;
use serde::{Deserialize, Serialize};

const FILE: StateFile =
    StateFile { name: "identity.json", content: "identity", loss: "taking a new cluster identity" };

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

/// Restores the identity from `folder`, and saves every later change there. With a slow disk, the
/// monitor starts under its provisional identity.
pub async fn keep(
    identity: Arc<ClusterIdentity>,
    membership: Option<&Membership>,
    folder: &Path,
) -> Saver {
    let owner = Owner::new(membership);
    let reader = owner.clone();
    let reading = Saver::open(FILE, folder, move |folder| read(&folder.join(FILE.name), &reader));
    reading.wait().await.keep(KeptIdentity { identity, owner, saved: None })
}

struct KeptIdentity {
    identity: Arc<ClusterIdentity>,
    owner: Owner,
    /// What this run has saved last.
    saved: Option<Identity>,
}

impl heartprobe_storage::Owner for KeptIdentity {
    type Stored = Option<Identity>;

    fn restore(&mut self, stored: Option<Identity>) {
        let new = Identity { created: clock::unix_millis(), ..self.identity.get() };
        self.identity.merge(stored.unwrap_or(new));
    }

    fn save(&mut self, folder: &Path, _is_last: bool) -> io::Result<()> {
        let identity = self.identity.get();
        if self.saved != Some(identity) {
            write(&folder.join(FILE.name), &Saved { identity, owner: self.owner.clone() })?;
            self.saved = Some(identity);
        }
        Ok(())
    }

    fn pause(&self, _took: Duration) -> Duration {
        Duration::from_secs(1)
    }
}

fn write(file: &Path, saved: &Saved) -> io::Result<()> {
    replace(file, &serde_json::to_vec(saved)?)
}

/// Returns the saved identity, if `owner` may use it. An unusable file is set aside.
fn read(file: &Path, owner: &Owner) -> Option<Identity> {
    let path = file.display();
    match serde_json::from_slice::<Saved>(&FILE.read(file)?) {
        Ok(saved) if owner.may_inherit_from(&saved.owner) => return Some(saved.identity),
        Ok(_) => {
            tracing::info!(%path, "{path} is from another machine or cluster; taking a new cluster identity");
        }
        Err(error) => FILE.reject(file, &error),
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
        let file = folder.path().join(FILE.name);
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
    async fn same_identity_is_not_rewritten_on_a_mount_with_fixed_modes() {
        use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

        let folder = tempfile::tempdir().unwrap();
        let saver = keep(Arc::default(), None, folder.path()).await;
        assert_eq!(saver.confirm(Duration::from_mins(1)).await, None);
        let file = fs::File::open(folder.path().join(FILE.name)).unwrap();
        file.set_permissions(fs::Permissions::from_mode(0o755)).unwrap();
        saver.close().await;
        assert_eq!(file.metadata().unwrap().nlink(), 1);
    }

    #[tokio::test]
    async fn new_and_adopted_identities_outlive_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(FILE.name);
        let run = async |heard: Option<Identity>| {
            let identity = Arc::<ClusterIdentity>::default();
            let saver = keep(identity.clone(), None, folder.path()).await;
            let first = identity.get();
            identity.merge(heard.unwrap_or(first));
            saver.close().await;
            first
        };
        let created = run(None).await;
        assert_eq!(run(Some(OLD)).await, created);
        assert_eq!(run(None).await, OLD);
        fs::write(&file, "{").unwrap();
        assert!(![OLD.id, created.id].contains(&run(None).await.id));
    }
}
