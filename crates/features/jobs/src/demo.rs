//! The job of `heartprobe demo`.

use std::{sync::Arc, time::Duration};

use heartprobe_agent::beats::job::Outcome;
use heartprobe_incidents::Severity;
use heartprobe_time::calendar::TimeZone;
use tokio::time::{interval, sleep};

use crate::{
    JobSchedule, Rhythm,
    board::{HttpReport, JobBoard},
    job::Job,
};

const PERIOD: Duration = Duration::from_secs(10);
const DURATION: Duration = Duration::from_secs(2);

/// One run in this many fails: the first of each cycle of the demo, which is over before the rack fails.
const FAILS_ONE_IN: u32 = 9;

const OUTPUT: &str = "dumping table customers\ndumping table orders\nerror: cannot write /backup/shop.dump: No space left on device";

pub(super) fn job() -> Job {
    Job {
        name: "backup".to_owned(),
        host: None,
        schedule: JobSchedule {
            rhythm: Rhythm::Every(PERIOD),
            zone: TimeZone::system(),
            grace: PERIOD,
            max_duration: PERIOD,
            failed_after: 1,
        },
        severity: Severity::Warning,
        labels: [].into(),
        is_post_only: false,
    }
}

/// Reports runs until it is dropped.
pub(super) async fn run(board: Arc<JobBoard>) {
    let (job, mut tick) = (job().identity(), interval(PERIOD));
    for number in 1..u32::MAX {
        tick.tick().await;
        let start = HttpReport {
            name: Some(number),
            ..HttpReport::default()
        };
        board.receive_request(job, start);
        sleep(DURATION).await;
        let has_failed = number % FAILS_ONE_IN == 1;
        let end = HttpReport {
            outcome: Some(Outcome::Exit(has_failed.into())),
            has_output: has_failed,
            ..start
        };
        if let Some((run, _)) = board.receive_request(job, end).filter(|_| has_failed) {
            board.receive_output(job, run, OUTPUT.as_bytes());
        }
    }
}
