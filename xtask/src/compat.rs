//! The earlier releases, and what they have left with users.

/// Rules of earlier releases. Grafana keeps a provisioned rule until a file deletes it.
pub const DELETED_RULES: [&str; 8] = [
    "HeartprobeFleetDown",
    "HeartprobeGroupDegraded",
    "HeartprobeGroupDown",
    "HeartprobeGroupFlapping",
    "HeartprobeGroupImpaired",
    "HeartprobeMassFailure",
    "HeartprobeMonitorsDisagree",
    "HeartprobeTargetCritical",
];
