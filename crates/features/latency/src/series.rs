//! The last minute of the history of groups and zones, from which Grafana draws the smoke graph.

use std::io;

use heartprobe_live::exposition::text::Text;

use crate::{PERCENTILES, Summary, board::Series};

const RTT: &str = "heartprobe_scope_rtt_seconds";
const LOSS: &str = "heartprobe_scope_loss_ratio";

pub(super) fn write(text: &mut Text<'_>, scopes: &[(Series, Summary)]) -> io::Result<()> {
    text.family(
        RTT,
        "gauge",
        "Percentiles of the round-trip times of a group or zone in the last full minute.",
    );
    for (series, summary) in scopes {
        for (rtt, percentile) in summary.rtts.into_iter().flatten().zip(PERCENTILES) {
            text.series(RTT, [("scope", series.name()), ("percentile", &percentile.to_string())]);
            text.seconds(rtt.into());
            text.end()?;
        }
    }
    text.family(
        LOSS,
        "gauge",
        "Fraction of pings that the live hosts of a group or zone lost in the last full minute.",
    );
    for (series, summary) in scopes {
        if let Some(loss) = summary.loss {
            text.series(LOSS, [("scope", series.name())]);
            text.ratio(loss);
            text.end()?;
        }
    }
    Ok(())
}
