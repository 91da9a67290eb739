//! The earlier releases, and what they have left with users.

/// The version and the commit of each release whose alert rules must keep working, newest first.
/// The test of upgrades runs the programs of the first.
pub const RELEASES: [(&str, &str); 7] = [
    ("0.9.0", "ad68c7ef2e2cf64764e26f7b90e031f9e2f3d3dc"),
    ("0.8.0", "013ae2011f996ba9d06b4f97b78627796642b970"),
    ("0.7.0", "520dc0f01fda13c099ca087329a4df33dd86e367"),
    ("0.6.0", "b2a52771736df1c78173dd69d2c80749bc19ae5a"),
    ("0.5.0", "5eeeb8ec96bf8f017e393333b57970f21d1a6810"),
    ("0.4.0", "46748ecfb34fd8ff634bb97d69f385bfe56284b1"),
    ("0.3.0", "a865505512fe1db0fa2796db0bf5d7076207384f"),
];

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
