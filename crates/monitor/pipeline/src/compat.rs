//! What the pipeline does for older releases: as peers, and as readers of the storage folder.

use std::{
    hash::{DefaultHasher, Hash as _, Hasher as _},
    time::Duration,
};

use heartprobe_fleet::Fleet;
use heartprobe_live::snapshot::Live;
use heartprobe_os::clock;

/// All counters are saved again this long after the first added target, because releases up to
/// 0.3.0 read only the counters, and not the file of added targets.
pub const MAX_AGE_OF_ADDED: Duration = Duration::from_hours(1);

/// The counters and the open incidents are replaced after this time, because releases up to 0.9.0
/// do not read their supplements.
pub const MAX_AGE_OF_BASE: Duration = Duration::from_mins(5);

/// In the file of counters, the silence of a service with this name holds the target's scheduled
/// pings, with the missed ones in the high half. Earlier releases skip an unknown service, but
/// refuse an unknown kind of record.
pub const SCHEDULED_PINGS: &str = "\0";

/// Returns a number that changes when all counters must be saved before [`MAX_AGE_OF_BASE`].
/// After a kill, releases up to 0.9.0 could otherwise declare a working service dead: they would
/// not know of an announced restart, the end of a silence, or a daily heartbeat.
pub fn digest_of_sessions(live: &Live, fleet: &Fleet) -> u64 {
    let sessions = &live.observed.sessions;
    let rows = live.observed.table.rows();
    let mut digest = DefaultHasher::new();
    let now = clock::monotonic();
    for (index, service) in fleet.iter().flat_map(|(host, _)| fleet.services_of(host)) {
        let newest = sessions.row(rows, index).newest_beat();
        let is_long = service.policy.limits(newest.session).is_long_session();
        let is_silent = sessions.silence(rows, index, now).is_some();
        let state = sessions.state(index) as u8;
        let restart = sessions.details(index).restart.until(newest.seq);
        (state, is_silent, restart.0, is_long.then_some(newest.at)).hash(&mut digest);
    }
    digest.finish()
}
