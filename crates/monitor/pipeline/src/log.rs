//! Changes of state in the log: a reader of the events.

use std::{sync::Arc, time::Duration};

use heartprobe_live::{
    events::{Event, Subject},
    snapshot::Live,
};
use heartprobe_verdicts::verdict::State;
use tokio::sync::broadcast::{Receiver, error::TryRecvError};

/// How often new changes of state are looked for.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// How many changes are logged line by line at a time. Of more, only their number is logged.
const LINES: u64 = 20;

/// Logs every change of state until it is dropped.
pub async fn log_changes(live: Arc<Live>) {
    let mut log = ChangeLog::new(live);
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let (_, more) = log.log_new();
        if more > 0 {
            tracing::warn!("and {more} more changes");
        }
    }
}

/// Returns whether a change is logged. That a new target is up is what everyone expects, and only a reload adds one, removes one
/// or makes it pending.
fn is_logged(from: Option<State>, to: Option<State>) -> bool {
    let (Some(from), Some(to)) = (from, to) else {
        return false;
    };
    to != State::Pending && (from, to) != (State::Pending, State::Up)
}

struct ChangeLog {
    live: Arc<Live>,
    events: Receiver<Arc<Event>>,
    /// How many changes have been logged, one by one or as a number.
    counted: u64,
}

impl ChangeLog {
    fn new(live: Arc<Live>) -> Self {
        Self {
            counted: live.events.count(is_logged),
            events: live.events.subscribe(),
            live,
        }
    }

    /// Tells the first changes since the last look by a line each. Gives how many those were, and how many more there are.
    fn log_new(&mut self) -> (u64, u64) {
        let all = self.live.events.count(is_logged);
        let new = all - std::mem::replace(&mut self.counted, all);
        let mut lines = 0;
        let mut seen = 0;
        while seen < new {
            match self.events.try_recv() {
                Ok(event) if is_logged(event.from, event.to) && !event.is_flapping => {
                    seen += 1;
                    if lines < LINES {
                        lines += 1;
                        log_change(&event);
                    }
                }
                Ok(_) | Err(TryRecvError::Lagged(_)) => {}
                Err(TryRecvError::Empty | TryRecvError::Closed) => break,
            }
        }
        (lines, new - lines)
    }
}

fn log_change(event: &Event) {
    let Event {
        subject,
        from: Some(from),
        to: Some(to),
        cause,
        ..
    } = event
    else {
        return;
    };
    if from == to {
        tracing::warn!("{subject}: still {}: {cause}", to.name());
        return;
    }
    let change = format_args!("{subject}: {} -> {}", from.name(), to.name());
    match subject {
        Subject::Service(_) if to.is_up() => tracing::info!("{change}: {cause}"),
        Subject::Service(_) => tracing::warn!("{change}: {cause}"),
        Subject::Target(_) if to.is_up() => tracing::info!("{change}"),
        Subject::Target(_) => tracing::warn!("{change}: {cause}"),
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_fleet::TargetId;
    use heartprobe_live::events::EventSink;
    use heartprobe_rows::table::Table;
    use heartprobe_time::Moment;
    use heartprobe_verdicts::cause::Cause;

    use super::*;

    /// Reads the count in the middle of a publication, as the log's task may.
    #[derive(Debug)]
    struct EarlyReader(Arc<Live>, u64);

    impl EventSink for EarlyReader {
        fn push(&self, _: &Arc<Event>) {
            assert_eq!(self.0.events.count(is_logged), self.1);
        }
    }

    #[test]
    fn every_change_is_logged_once_alone_or_in_a_summary() {
        let table = Table::in_memory(0).unwrap();
        let live = Arc::new(Live::new(Arc::new(table), 0, 1));
        let mut log = ChangeLog::new(live.clone());
        let publish = |count: usize, from, to| {
            for _ in 0..count {
                live.events.publish(Event {
                    sequence: 0,
                    at: Moment(0),
                    time: 0,
                    subject: Subject::Target(TargetId {
                        group: "web".into(),
                        target: "a".into(),
                    }),
                    labels: Default::default(),
                    from,
                    to: Some(to),
                    cause: Cause::Answers,
                    is_flapping: false,
                    is_restated: false,
                    address: None,
                });
            }
        };
        publish(9_000, None, State::Pending);
        publish(9_000, Some(State::Pending), State::Up);
        assert_eq!(log.log_new(), (0, 0), "a start is no news");
        publish(3, Some(State::Up), State::Dead);
        assert_eq!(log.log_new(), (3, 0));
        publish(100_000, Some(State::Up), State::Dead);
        assert_eq!(log.log_new(), (20, 99_980));
        publish(10, Some(State::Up), State::Dead);
        publish(9_000, Some(State::Pending), State::Up);
        assert_eq!(log.log_new(), (0, 10), "behind the events that are kept");
        assert_eq!(log.log_new(), (0, 0));
        let reader = EarlyReader(live.clone(), log.counted);
        live.events.set_sink(Arc::new(reader));
        publish(1, Some(State::Up), State::Dead);
        assert_eq!(log.log_new(), (1, 0));
    }
}
