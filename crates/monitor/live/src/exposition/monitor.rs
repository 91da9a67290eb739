//! The series by which alert rules know whether each cluster has a working monitor.

use std::io;

use heartprobe_metrics::MonitorMetrics;

use super::text::Text;

/// Not `cluster_id`, which many sites already use as a scrape label.
pub(super) const IDENTITY: &str = "cluster_identity";

/// Writes the series for a scrape at `now`, in seconds since the Unix epoch.
pub(super) fn write(
    text: &mut Text<'_>,
    metrics: &MonitorMetrics,
    identity: &str,
    now: u64,
) -> io::Result<()> {
    let name = "heartprobe_monitor_info";
    text.family(name, "gauge", "1; the identity of the cluster or lone monitor.");
    text.sample(name, [(IDENTITY, identity)], 1)?;

    let name = "heartprobe_monitor_working_timestamp_seconds";
    let help = "The current time while the chain from pings to incidents works; else missing.";
    text.family(name, "gauge", help);
    if metrics.fitness.is_working() {
        text.sample(name, [], now)?;
    }

    let name = "heartprobe_monitor_alerting";
    let help = "1 while the whole chain from pings to notifications works.";
    text.family(name, "gauge", help);
    text.sample(name, [], metrics.fitness.is_alerting().into())
}
