//! Sums up the records of an action: "rule restart ran twice".

use foldhash::HashSet;
use heartprobe_fleet::TargetId;
use heartprobe_incidents::text::{hosts, number};
use heartprobe_live::action_reports::{ActionMethod, ActionStep};

use super::record::ActionRecord;

/// Higher counts are not given exactly, because the log may have dropped the first attempts.
pub(super) const MAX_EXACT: u32 = 100;

/// A host, with the service if the action is about one.
type ActionSubject<'a> = (&'a TargetId, &'a Option<String>);

/// Whether a sentence counts hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HostCount {
    /// It is about one host.
    Omitted,
    Exact,
    /// Some hosts of the incident are no longer known.
    AtLeast,
    /// The hosts took turns, and no more than these were drained at one time.
    UpTo(usize),
}

/// The attempts of one rule, or those of the agents for one service.
#[derive(Debug)]
pub(super) struct Attempts<'a> {
    pub first: &'a ActionRecord,
    hosts: HashSet<&'a TargetId>,
    /// How often it was attempted. A drain counts once, since it is a state.
    pub runs: u32,
    /// The subjects whose action has ended. Later failures are those of its end.
    ended: HashSet<ActionSubject<'a>>,
    failures: u32,
    /// The hosts whose latest attempt has failed.
    failing: HashSet<&'a TargetId>,
    error: Option<&'a str>,
    /// The last line of the run that had this error, or else of the latest run that is over.
    output: Option<&'a str>,
    /// The different last lines of all runs that are over.
    outputs: HashSet<Option<&'a str>>,
    /// When the last attempt began.
    pub last: u64,
}

impl<'a> Attempts<'a> {
    /// Groups records, which are in the order of time. The latest action comes last.
    pub fn of(records: impl Iterator<Item = &'a ActionRecord>) -> Vec<Self> {
        let mut all = Vec::<Self>::new();
        for record in records {
            match all.iter_mut().find(|attempts| attempts.includes(record)) {
                Some(attempts) => attempts.add(record),
                None if matches!(record.step, ActionStep::Started | ActionStep::Repeated) => {
                    all.push(Self::new(record));
                }
                // The log lacks the start.
                None => {}
            }
        }
        all.sort_by_key(|attempts| attempts.last);
        // The text of a successful drain names no rule, so the latest one counts the hosts of all.
        if let Some(latest) = all.iter().rposition(Self::has_drained) {
            let earlier: Vec<_> = all.extract_if(..latest, |one| one.has_drained()).collect();
            let latest = &mut all[latest - earlier.len()];
            latest.hosts.extend(earlier.into_iter().flat_map(|attempts| attempts.hosts));
        }
        all
    }

    fn has_drained(&self) -> bool {
        self.first.method == ActionMethod::Drain && !self.has_failed()
    }

    fn new(first: &'a ActionRecord) -> Self {
        Self {
            first,
            hosts: HashSet::from_iter([&first.target]),
            runs: 1,
            ended: HashSet::default(),
            failures: 0,
            failing: HashSet::default(),
            error: None,
            output: None,
            outputs: HashSet::default(),
            last: first.time,
        }
    }

    fn includes(&self, record: &ActionRecord) -> bool {
        let first = self.first;
        (&first.rule, first.method) == (&record.rule, record.method)
            && (first.method != ActionMethod::AgentRestart || first.service == record.service)
    }

    fn add(&mut self, record: &'a ActionRecord) {
        let subject = (&record.target, &record.service);
        match record.step {
            ActionStep::Started | ActionStep::Repeated => {
                self.ended.remove(&subject);
                self.failing.remove(&record.target);
                self.hosts.insert(&record.target);
                self.runs += u32::from(record.method != ActionMethod::Drain);
                self.last = record.time;
            }
            ActionStep::Failed if !self.ended.contains(&subject) => {
                self.failures += 1;
                self.failing.insert(&record.target);
                self.error = record.error.as_deref();
                self.add_output(record);
            }
            ActionStep::Finished if !self.ended.contains(&subject) => {
                self.add_output(record);
            }
            ActionStep::Ended if record.method != ActionMethod::AgentRestart => {
                self.ended.insert(subject);
            }
            _ => {}
        }
    }

    fn add_output(&mut self, record: &'a ActionRecord) {
        let output = record.output.as_deref();
        if record.step == ActionStep::Failed || self.error.is_none() {
            self.output = output;
        }
        self.outputs.insert(output);
    }

    /// Returns whether a drain has not worked, or any attempt of another action has failed.
    pub fn has_failed(&self) -> bool {
        match self.first.method {
            ActionMethod::Drain => !self.failing.is_empty(),
            _ => self.failures > 0,
        }
    }

    /// Returns how many hosts it has drained.
    pub fn drained(&self) -> usize {
        match self.first.method {
            ActionMethod::Drain => self.hosts.len().saturating_sub(self.failing.len()),
            _ => 0,
        }
    }

    /// Says what was done. Counts above `max_exact` are given as "more than" that, and the text
    /// then stops changing.
    pub fn text(&self, host_count: HostCount, max_exact: u32) -> String {
        let count_hosts = |count: usize| match host_count {
            HostCount::Omitted => String::new(),
            HostCount::Exact => hosts(count as u32),
            HostCount::AtLeast => format!("at least {}", hosts(count as u32)),
            HostCount::UpTo(1) => hosts(1),
            HostCount::UpTo(peak) => format!("up to {}", hosts(count.min(peak) as u32)),
        };
        let on_hosts = |count| match host_count {
            HostCount::Omitted => String::new(),
            _ => format!(" on {}", count_hosts(count)),
        };
        let times = |count| match count {
            1 => "once".to_owned(),
            2 => "twice".to_owned(),
            _ if count > max_exact => format!("more than {max_exact} times"),
            _ => format!("{} times", number(count)),
        };
        // A line with a timestamp changes without end, even if several hosts print it at once.
        let output = self.output.filter(|_| self.runs <= max_exact || self.outputs.len() == 1);
        let details = match (self.error, output) {
            (Some(error), Some(output)) => format!(" ({error}; last output: {output})"),
            (Some(error), None) => format!(" ({error})"),
            (None, Some(output)) => format!(" (last output: {output})"),
            (None, None) => String::new(),
        };
        let rule = &self.first.rule;
        if self.first.method == ActionMethod::Drain {
            let drained = self.drained();
            let done = format!("{} drained", count_hosts(drained));
            let failed = format!("rule {rule} failed{}{details}", on_hosts(self.failing.len()));
            return match (drained, self.has_failed()) {
                (_, false) => done.trim_start().to_owned(),
                (0, true) => failed,
                (_, true) => format!("{done}, but {failed}"),
            };
        }
        let runs = format!("{}{}", times(self.runs), on_hosts(self.hosts.len()));
        let (done, failed) = match self.first.method {
            ActionMethod::AgentRestart => {
                let service = self.first.service.as_deref().unwrap_or_default();
                (
                    format!("the agent restarted {service} {runs}"),
                    format!("the agent's restart of {service} failed {runs}"),
                )
            }
            _ => (format!("rule {rule} ran {runs}"), format!("rule {rule} failed {runs}")),
        };
        match self.failures {
            0 => done + &details,
            failures if failures >= self.runs => format!("{failed}{details}"),
            failures => format!("{done} and failed {}{details}", times(failures)),
        }
    }
}
