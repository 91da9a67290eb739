//! The thresholds of incidents about hosts. None is learned.

use std::time::Duration;

// The paging contract.

/// So many pages for a group within [`MEMORY`] start its backoff.
pub const BACKOFF_PAGES: usize = 3;
/// The backoff ends when no host of the group has died for this long.
pub const BACKOFF_QUIET: Duration = Duration::from_mins(10);
/// How long pages count towards a backoff or a spreading outage, and removed hosts for rule 3.
pub const MEMORY: Duration = Duration::from_mins(30);
/// The fewest hosts that are an emergency in a group, and in any other failure domain.
pub const MIN_GROUP_HOSTS: u32 = 2;
pub const MIN_SHARED_HOSTS: u32 = 3;
/// So many hosts are an emergency if they are a tenth of their domain.
pub const MANY_HOSTS: u32 = 100;
/// After so many zones of a wider zone have paged, further ones page as the wider zone.
pub const SPREADING_ZONES: usize = 3;
/// Hosts that die within this many intervals can belong to one outage.
pub const OUTAGE_INTERVALS: u32 = 12;
/// A page for so many hosts also covers those that fail within one interval.
pub const LARGE_OUTAGE: u32 = 1_000;
/// A group pages when it has had no host up for this long.
pub const NONE_UP: Duration = Duration::from_mins(5);
/// The allowance of a host that is unreachable or unresolved.
pub const UNWATCHED: Duration = Duration::from_mins(1);
/// A host counts as unreachable once it was removed this often in a row before any verdict.
pub const MAX_UNJUDGED_LISTINGS: u8 = 3;
/// Services that die this soon after their host's reflector or port belong to its page.
pub const PROBE_AFTERMATH: Duration = Duration::from_mins(2);
/// A host that answers again is released after this time, even if a service has no verdict.
pub const STARTING: Duration = Duration::from_mins(1);
/// A released host whose verdict precedes a relapse by more than this has failed by itself.
pub const RELAPSE_SPREAD: Duration = Duration::from_secs(20);

// Gathering the verdicts of one outage.

/// An outage is complete when no host has joined it for this long.
pub const GATHER_QUIET: Duration = Duration::from_millis(750);
/// The longest wait for an outage that keeps growing.
pub const MAX_GATHER: Duration = Duration::from_secs(4);
/// The shortest wait of a group, so that the groups of one outage share a page.
pub const GROUP_GATHER: Duration = Duration::from_secs(6);
/// The longest wait for the verdicts on silent hosts that share no scope.
pub const MAX_VERDICT_WAIT: Duration = Duration::from_secs(11);
/// The longest wait for a monitor's own pings after it has joined its cluster.
pub const MAX_REJOIN_WAIT: Duration = Duration::from_secs(20);

// What an incident says.

/// So many machines that fail within two intervals have one cause. Each 100,000 hosts add one.
pub const MIN_SIMULTANEOUS: usize = 4;
/// So many scopes that partly fail at once have one cause.
pub const MIN_PARTIAL_SCOPES: usize = 3;
/// How many hosts a page names.
pub const MAX_NAMES: usize = 8;
/// Hosts that stay degraded get at most this many incidents. Otherwise their incident stays open.
pub const MAX_SUCCESSORS: usize = 2;
/// Up to this many new configured hosts that do not answer alert by name, as probable typos.
pub const MAX_TYPOS: usize = 2;
/// For how long the trace of a member may still arrive, and how many members are asked for one.
pub const TRACE_TIME: Duration = Duration::from_mins(3);
pub const MAX_TRACED: usize = 2_000;

// Degraded hosts.

/// More unrelated hosts than this share the incident `other`, whatever `max_open` allows.
pub const FLOOD_HOSTS: usize = 100;
/// Up to this many lossy or slow sites get one incident each.
pub const MAX_SEPARATE_SITES: usize = 3;
/// More sites than this that turn lossy at once share a page, although it lacks their labels.
pub const MAX_SITE_PAGES: usize = 10;
/// A host counts as flapping for at most 20 minutes after its last outage.
pub const FLAP_DECAY: Duration = Duration::from_mins(25);
/// One loss rate has another cause than a second if it is this many times as high.
pub const LOSS_FACTOR: u32 = 3;
/// A site loses more than the others if it is this many standard errors above them.
pub const MIN_STANDARD_ERRORS: f64 = 3.5;
/// Such a site leaves its warning after this many intervals.
pub const UNEVEN_INTERVALS: u32 = 5;

// Bounds.

/// By how much the clocks of two monitors, or the refreshes of two lists, may differ.
pub const MAX_SKEW: Duration = Duration::from_mins(1);
/// How many removed hosts count for rule 3.
pub const MAX_REMOVED: usize = 10_000;

/// The loss or delay of an incident with more hosts than this is measured less than once a second.
pub const MEASURED_PER_SECOND: u64 = 2_000;
/// The sites of an incident share a sample of this many hosts, but each gets the minimum.
pub const SAMPLE_OF_SITES: usize = 2_000;
pub const MIN_SAMPLE_OF_SITE: usize = 32;

// Clusters.

/// How much longer than the leader a follower waits before it opens an incident.
pub const FOLLOWER_DELAY: Duration = Duration::from_secs(2);

/// How long a monitor that was paused or could not judge listens to the others before it opens an
/// incident.
pub const CATCH_UP: Duration = Duration::from_secs(3);
