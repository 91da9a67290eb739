//! What the pipeline does for older releases: as peers, and as readers of the storage folder.

use heartprobe_cluster::members::MemberStatus;

/// Returns whether a monitor of release 0.4.0 or earlier is heard.
pub fn has_older_peer(members: &[MemberStatus]) -> bool {
    (members.iter()).any(|member| member.is_heard() && !member.confirms_up)
}
