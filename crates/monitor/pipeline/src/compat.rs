//! What the pipeline does for older releases: as peers, and as readers of the storage folder.

use std::time::Duration;

use heartprobe_cluster::members::MemberStatus;
use heartprobe_incidents::Release;

/// All counters are saved again this long after the first added target, because releases up to
/// 0.3.0 read only the counters, and not the file of added targets.
pub const MAX_AGE_OF_ADDED: Duration = Duration::from_hours(1);

/// In the file of counters, the silence of a service with this name holds the target's scheduled
/// pings, with the missed ones in the high half. Earlier releases skip an unknown service, but
/// refuse an unknown kind of record.
pub const SCHEDULED_PINGS: &str = "\0";

/// Returns whether a monitor of release 0.4.0 or earlier is heard.
pub fn has_older_peer(members: &[MemberStatus]) -> bool {
    (members.iter()).any(|member| member.is_heard() && !member.confirms_up)
}

/// Returns the release that used the file of open incidents before this one. No one form of an open
/// certificate incident suits both 0.2.0 and 0.3.0. Neither has `stated` its release, but 0.2.0
/// always writes the field `jobs`, and 0.3.0 never does.
pub fn readable_by(stated: Option<Release>, has_jobs: bool) -> Release {
    stated.unwrap_or(if has_jobs {
        Release::V0_2
    } else {
        Release::V0_3
    })
}
