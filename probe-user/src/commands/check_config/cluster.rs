//! What a cluster costs each of its monitors.

use std::fmt;

use heartprobe_cluster::ballot;
use heartprobe_config::ClusterConfig;

/// Writes how the monitors divide so many targets, and what their votes take.
pub fn write(f: &mut fmt::Formatter<'_>, cluster: &ClusterConfig, targets: usize) -> fmt::Result {
    let (monitors, observers) = cluster.size();
    let share = if cluster.is_standby() {
        format!("the leader probes all {targets} targets, the others stand by")
    } else {
        let share = match cluster.shares(targets) {
            [least, most] if least == most => format!("{most}"),
            [least, most] => format!("{least} to {most}"),
        };
        format!(
            "each target is probed by {observers} of them, and each of them probes about {share} targets"
        )
    };
    let kilobytes = (targets * ballot::VOTE).div_ceil(1000);
    writeln!(f, "cluster: {monitors} monitors; {share}")?;
    writeln!(
        f,
        "votes: {} bytes for each change, to each other monitor; {kilobytes} kB if all targets fall silent at once",
        ballot::VOTE
    )?;
    if monitors == 2 {
        writeln!(
            f,
            "warning: cluster.monitors: two monitors give no redundancy: if either fails, the other has no majority and reports no outage; add a third"
        )?;
    }
    if let Err(error) = cluster.clone().membership(None) {
        writeln!(f, "warning: {error:#}")?;
    }
    Ok(())
}
