//! The series of jobs.

use std::io;

use heartprobe_live::exposition::text::{Text, series};

use crate::{JobState, Run, board::JobReading, job::NAME_LABEL};

pub(super) fn write(text: &mut Text<'_>, jobs: &[JobReading]) -> io::Result<()> {
    let name = "heartprobe_job_state";
    text.family(name, "gauge", "1 for the state that a job is in, 0 for the others.");
    for reading in jobs {
        for state in JobState::ALL {
            let [job, target] = labels(reading);
            text.push(&series(name, [job, target, ("state", state.name())]));
            text.labels(&reading.job.labels);
            text.number(u8::from(state == reading.status.state));
            text.end()?;
        }
    }
    let mut family = |name: &str, help: &str, millis: fn(&JobReading) -> Option<u64>| {
        text.family(name, "gauge", help);
        for (reading, millis) in jobs.iter().filter_map(|reading| Some((reading, millis(reading)?)))
        {
            text.push(&series(name, labels(reading)));
            text.labels(&reading.job.labels);
            text.seconds(millis.saturating_mul(1_000_000));
            text.end()?;
        }
        Ok(())
    };
    family(
        "heartprobe_job_last_duration_seconds",
        "How long the last run of a job took.",
        |reading| reading.record.latest().0.and_then(Run::duration),
    )?;
    family(
        "heartprobe_job_last_success_timestamp_seconds",
        "When a job last succeeded.",
        |reading| reading.record.last_success,
    )
}

fn labels(reading: &JobReading) -> [(&str, &str); 2] {
    [(NAME_LABEL, &reading.job.name), ("target", reading.job.host.as_deref().unwrap_or_default())]
}
