//! Cuts a period out of one monitor's record, and splices such periods into another monitor's record. Times are in ms.
//!
//! For each period, the cluster uses the record of the monitor that heard the most peers. A monitor
//! that was isolated therefore takes the majority's record. The other monitors store a copy of that
//! record in `copies/`, which hides their own record of the period. A copy has the events, the
//! maintenance, and the hosts that were added, removed or relabelled.

use std::{
    collections::{HashMap, VecDeque},
    ops::Range,
};

use heartprobe_live::events::Subject;
use heartprobe_verdicts::verdict::State;

use super::{
    parents::is_explanation,
    ranks::Runs,
    record::{PastEvent, is_unwell},
};

/// The last event of each target and service that is neither up nor pending.
#[derive(Debug, Default)]
struct OpenProblems(HashMap<Subject, PastEvent>);

impl OpenProblems {
    fn follow(&mut self, event: &PastEvent) {
        if event.to.is_some_and(is_unwell) {
            self.0.insert(event.subject(), event.clone());
        } else {
            self.0.remove(&event.subject());
        }
    }

    /// Every target is `pending` after a gap, so an outage continues only if it is restated as following that state.
    fn restate(&self, time: u64) -> impl Iterator<Item = PastEvent> {
        self.0.values().map(move |event| PastEvent {
            id: 0,
            time,
            from: Some(State::Pending),
            ..event.clone()
        })
    }
}

/// Collects the part of a record that lies in a period. The record must begin by restating its open problems, as each file does.
#[derive(Debug)]
pub(super) struct Cutter {
    time: Range<u64>,
    /// With this many events, the period ends early.
    most: usize,
    /// The latest time so far. Restated events have the earlier time at which their state began.
    position: u64,
    /// When recording last resumed. No later event changes the time before that.
    resumed: u64,
    before: OpenProblems,
    events: Vec<PastEvent>,
}

impl Cutter {
    pub fn new(time: Range<u64>, most: usize) -> Self {
        Self {
            time,
            most,
            position: 0,
            resumed: 0,
            before: OpenProblems::default(),
            events: Vec::new(),
        }
    }

    /// Notes that recording resumed `at` this time, after which the record restates all open problems.
    pub fn resume(&mut self, at: u64) {
        self.position = self.position.max(at);
        self.resumed = at;
        if self.position <= self.time.start {
            self.before = OpenProblems::default();
        }
    }

    pub fn push(&mut self, mut event: PastEvent) {
        if event.is_fleet_change() {
            return;
        }
        if self.events.len() >= self.most && event.time > self.position {
            self.time.end = self.time.end.min(event.time);
        }
        self.position = self.position.max(event.time);
        if self.position < self.time.start {
            self.before.follow(&event);
        } else if self.position < self.time.end
            || event.time.max(self.resumed) < self.time.end && is_explanation(&event)
        {
            if event.time < self.time.start {
                event.id = 0;
                event.time = self.time.start;
                event.from = event.from.map(|_| State::Pending);
            }
            self.events.push(event);
        }
    }

    /// Returns the period, and its record: the open problems at its start, and then its events.
    pub fn finish(self) -> (Range<u64>, Vec<PastEvent>) {
        let events = self.before.restate(self.time.start).chain(self.events);
        (self.time.clone(), events.collect())
    }
}

/// A part of the spliced record.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Entry<C> {
    /// A period without a record, which may be empty. Afterwards, every target is up unless the next events say otherwise.
    Gap(Range<u64>),
    Event(PastEvent),
    /// In this period, the events come from this copy.
    Copy(Range<u64>, C),
}

/// Replaces periods of the monitor's own record with copies, while that record is read in order.
#[derive(Debug)]
pub(super) struct Splice<C> {
    copies: VecDeque<(Range<u64>, C)>,
    /// The end of the current copy, which hides the monitor's own events.
    hidden_until: Option<u64>,
    own: OpenProblems,
    /// The end of the last gap in the monitor's own record.
    own_gap_end: u64,
    /// A gap that is held back, because the next one may continue it.
    gap: Option<Range<u64>>,
    entries: Vec<Entry<C>>,
}

impl<C> Splice<C> {
    pub fn new(copies: Runs<C>) -> Self {
        Self {
            copies: copies.into(),
            hidden_until: None,
            own: OpenProblems::default(),
            own_gap_end: 0,
            gap: None,
            entries: Vec::new(),
        }
    }

    pub fn push_event(&mut self, event: PastEvent) {
        if event.is_fleet_change() {
            return;
        }
        self.advance(event.time);
        if self.hidden_until.is_some() || !self.copies.is_empty() {
            self.own.follow(&event);
        }
        // The peer may get the service only with its own restart, and the roster has no services.
        if self.hidden_until.is_none() || event.is_service_added_at_start() {
            self.emit(Entry::Event(event));
        }
    }

    pub fn push_gap(&mut self, gap: Range<u64>) {
        self.advance(gap.start);
        self.own = OpenProblems::default();
        self.own_gap_end = gap.end;
        if self.hidden_until.is_none() {
            self.emit_own_gap(gap.start);
        }
        self.advance(gap.end);
    }

    /// Ends the monitor's own record.
    pub fn finish(&mut self) {
        self.advance(u64::MAX);
        self.entries.extend(self.gap.take().map(Entry::Gap));
    }

    /// Takes the entries that are ready.
    pub fn drain(&mut self) -> impl Iterator<Item = Entry<C>> {
        self.entries.drain(..)
    }

    /// Enters and leaves copies until `time`.
    fn advance(&mut self, time: u64) {
        loop {
            if let Some(end) = self.hidden_until.take_if(|end| *end <= time) {
                if self.next_copy() > end {
                    self.emit_own_gap(end);
                    let restated: Vec<_> = self.own.restate(end).collect();
                    for event in restated {
                        self.emit(Entry::Event(event));
                    }
                }
            } else if self.hidden_until.is_none()
                && self.next_copy() <= time
                && let Some((period, copy)) = self.copies.pop_front()
            {
                self.hidden_until = Some(period.end);
                self.emit_gap(period.start..period.start);
                self.emit(Entry::Copy(period, copy));
            } else {
                return;
            }
        }
    }

    fn next_copy(&self) -> u64 {
        self.copies.front().map_or(u64::MAX, |(time, _)| time.start)
    }

    /// Emits the part of the monitor's own gap from `start` to the next copy, even if that part is empty.
    fn emit_own_gap(&mut self, start: u64) {
        self.emit_gap(start..self.own_gap_end.min(self.next_copy()).max(start));
    }

    fn emit_gap(&mut self, gap: Range<u64>) {
        match &mut self.gap {
            Some(held) if held.end == gap.start => held.end = gap.end,
            held => self.entries.extend(held.replace(gap).map(Entry::Gap)),
        }
    }

    fn emit(&mut self, entry: Entry<C>) {
        self.entries.extend(self.gap.take().map(Entry::Gap));
        self.entries.push(entry);
    }
}

#[test]
fn copy_does_not_hide_that_a_service_is_new() {
    use heartprobe_fleet::{ServiceId, TargetId};

    let target = TargetId { group: "web".into(), target: "a".into() };
    let service = Subject::Service(ServiceId { target, service: "api".into() });
    let added = PastEvent::with_text(0, 20, &service, [None, Some(State::Pending)], "");
    let mut splice = Splice::new(vec![(10..30, ())]);
    splice.push_gap(10..20);
    splice.push_event(added.clone());
    assert_eq!(splice.drain().last(), Some(Entry::Event(added)));
}

#[test]
fn copy_includes_a_later_explanation_unless_a_gap_precedes_it() {
    use heartprobe_fleet::TargetId;
    use heartprobe_verdicts::cause::Cause;

    let event = |id, time, name: &str, change: [State; 2], cause: Cause| {
        let subject = Subject::Target(TargetId { group: "web".into(), target: name.into() });
        PastEvent::new(id, time, &subject, change.map(Some), &cause)
    };
    let unknown = event(1, 40, "host", [State::Up, State::Unknown], Cause::TooFewJudge(1, 2));
    let death = event(2, 55, "switch", [State::Up, State::Dead], Cause::Missed(3));
    let explanation = event(0, 40, "host", [State::Unknown; 2], Cause::Behind("switch".into()));
    let cut = |time, has_gap| {
        let mut cutter = Cutter::new(time, usize::MAX);
        cutter.push(unknown.clone());
        if has_gap {
            cutter.resume(53);
        }
        cutter.push(death.clone());
        cutter.push(explanation.clone());
        cutter.finish().1
    };
    let both = [unknown.clone(), explanation.clone()];
    assert_eq!(cut(30..50, false), both);
    assert_eq!(cut(30..50, true), both[..1]);
    assert_eq!(cut(30..40, false), []);
}
