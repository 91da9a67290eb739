//! Changes of state in the log: a reader of the events.

use std::{sync::Arc, time::Duration};

use heartprobe_live::{
    events::{Event, Subject},
    snapshot::Live,
};
use heartprobe_verdicts::{cause::Cause, verdict::State};
use tokio::sync::broadcast::{Receiver, error::TryRecvError};

/// How often new changes of state are looked for.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// How many changes are logged line by line at a time. Of more, only their number is logged.
const LINES: u64 = 20;

/// Changes between `up` and `unknown` share their [`LINES`] for this many checks, which is a
/// minute. A receive outage causes them for as long as it lasts, and has a warning of its own.
const UNKNOWN_CHECKS: u64 = 300;

/// Logs every change of state until it is dropped.
pub async fn log_changes(live: Arc<Live>) {
    let mut log = ChangeLog::new(live);
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let (_, more) = log.log_new();
        if more > 0 {
            tracing::warn!("and {more} more changes");
        }
        let more = log.unknown.end_check();
        if more > 0 {
            tracing::warn!("and {more} more changes between up and unknown in the last minute");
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

/// Returns whether a change is one of those that an overflow causes without end, or in a start.
fn is_about_unknown(from: Option<State>, to: Option<State>) -> bool {
    matches!(
        (from, to),
        (Some(State::Up | State::Pending), Some(State::Unknown))
            | (Some(State::Unknown), Some(State::Up))
    )
}

fn is_about_health(from: Option<State>, to: Option<State>) -> bool {
    is_logged(from, to) && !is_about_unknown(from, to)
}

/// The changes between `up` and `unknown` since the first of them, for up to [`UNKNOWN_CHECKS`].
#[derive(Default)]
struct UnknownChanges {
    count: u64,
    lines: u64,
    checks: u64,
}

impl UnknownChanges {
    /// Counts a check. After the last one, returns how many changes got no line.
    fn end_check(&mut self) -> u64 {
        self.checks += u64::from(self.count > 0);
        if self.checks < UNKNOWN_CHECKS {
            return 0;
        }
        let Self { count, lines, .. } = std::mem::take(self);
        count.saturating_sub(lines)
    }
}

struct ChangeLog {
    live: Arc<Live>,
    events: Receiver<Arc<Event>>,
    /// How many changes have been logged, one by one or as a number.
    counted: u64,
    /// The same for the changes between `up` and `unknown`, which `counted` does not include.
    counted_unknown: u64,
    unknown: UnknownChanges,
}

impl ChangeLog {
    fn new(live: Arc<Live>) -> Self {
        Self {
            counted: live.events.count(is_about_health),
            counted_unknown: live.events.count(is_about_unknown),
            unknown: UnknownChanges::default(),
            events: live.events.subscribe(),
            live,
        }
    }

    /// Tells the first changes since the last look by a line each. Gives how many those were, and how many more there are.
    fn log_new(&mut self) -> (u64, u64) {
        let all = self.live.events.count(is_about_health);
        let mut new = all - std::mem::replace(&mut self.counted, all);
        let all = self.live.events.count(is_about_unknown);
        let new_unknown = all - std::mem::replace(&mut self.counted_unknown, all);
        self.unknown.count += new_unknown;
        let mut lines = 0;
        let mut seen = 0;
        let changes = new + new_unknown;
        while seen < changes {
            match self.events.try_recv() {
                Ok(event) if is_logged(event.from, event.to) && !event.is_flapping => {
                    seen += 1;
                    let lines = if !is_about_unknown(event.from, event.to) {
                        &mut lines
                    } else if matches!(event.cause, Cause::Behind(_)) {
                        // A dead parent is news, but the counts above know no causes.
                        self.unknown.count = self.unknown.count.saturating_sub(1);
                        new += 1;
                        &mut lines
                    } else {
                        &mut self.unknown.lines
                    };
                    if *lines < LINES {
                        *lines += 1;
                        log_change(&event);
                    }
                }
                Ok(_) | Err(TryRecvError::Lagged(_)) => {}
                Err(TryRecvError::Empty | TryRecvError::Closed) => break,
            }
        }
        (lines, new.saturating_sub(lines))
    }
}

fn log_change(event: &Event) {
    let Event { subject, from: Some(from), to: Some(to), cause, .. } = event else {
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

    use super::*;

    /// Reads the count in the middle of a publication, as the log's task may.
    #[derive(Debug)]
    struct EarlyReader(Arc<Live>, u64);

    impl EventSink for EarlyReader {
        fn push(&self, _: &Arc<Event>) {
            assert_eq!(self.0.events.count(is_logged), self.1);
        }
    }

    fn publish_changes(live: &Live, count: usize, from: Option<State>, to: State) {
        publish_with_cause(live, count, from, to, &Cause::Answers);
    }

    fn publish_with_cause(
        live: &Live,
        count: usize,
        from: Option<State>,
        to: State,
        cause: &Cause,
    ) {
        for _ in 0..count {
            live.events.publish(Event {
                sequence: 0,
                at: Moment(0),
                time: 0,
                subject: Subject::Target(TargetId { group: "web".into(), target: "a".into() }),
                labels: Default::default(),
                from,
                to: Some(to),
                cause: cause.clone(),
                is_flapping: false,
                is_restated: false,
                address: None,
            });
        }
    }

    #[test]
    fn every_change_is_logged_once_alone_or_in_a_summary() {
        let table = Table::in_memory(0).unwrap();
        let live = Arc::new(Live::new(Arc::new(table), 0, 1));
        let mut log = ChangeLog::new(live.clone());
        let publish = |count, from, to| publish_changes(&live, count, from, to);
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

    #[test]
    fn lasting_overflow_gets_few_lines_and_hides_no_death() {
        let table = Table::in_memory(0).unwrap();
        let live = Arc::new(Live::new(Arc::new(table), 0, 1));
        let mut log = ChangeLog::new(live.clone());
        let behind = Cause::Behind("tor".into());
        for check in 1..=UNKNOWN_CHECKS {
            publish_changes(&live, 30, Some(State::Up), State::Unknown);
            publish_changes(&live, 30, Some(State::Unknown), State::Up);
            publish_changes(&live, 1, Some(State::Unknown), State::Dead);
            publish_changes(&live, 1, Some(State::Dead), State::Unknown);
            publish_with_cause(&live, 1, Some(State::Up), State::Unknown, &behind);
            assert_eq!((log.log_new(), log.unknown.lines), ((3, 0), LINES));
            let more = if check == UNKNOWN_CHECKS { 60 * check - LINES } else { 0 };
            assert_eq!(log.unknown.end_check(), more);
        }
        assert_eq!(log.unknown.lines, 0);
    }
}
