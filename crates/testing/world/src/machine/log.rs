//! Prints the logs of all monitors and agents, with the time of the scenario.

use std::{cell::Cell, fmt::Debug};

use tracing::{Event, Level, Metadata, Subscriber, field::Field, span};

use super::{clock, files::monitor_name};
use crate::scenario::clock_time;

thread_local! {
    static MONITOR: Cell<Option<usize>> = const { Cell::new(None) };
}

/// Sets who writes the next lines. `None` stands for the agents.
pub fn set_monitor(number: Option<usize>) {
    MONITOR.set(number);
}

pub struct Printer;

impl Subscriber for Printer {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() <= Level::INFO
    }

    fn event(&self, event: &Event<'_>) {
        let time = clock_time(clock::seconds());
        let tenths = clock::elapsed().subsec_millis() / 100;
        let mut line = String::new();
        event.record(&mut |field: &Field, value: &dyn Debug| match field.name() {
            "message" => line.insert_str(0, &format!("{value:?}")),
            "incident" => line = format!("[{value:?}] {line}"),
            _ => {}
        });
        let writer = MONITOR.get().map_or("agent".into(), monitor_name);
        eprintln!("{time}.{tenths} {writer}: {line}");
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}
