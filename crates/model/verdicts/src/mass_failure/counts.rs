//! Counts hosts by whether they answer, and by when they fell silent.

use std::collections::{BTreeMap, btree_map::Entry};

use heartprobe_time::Moment;

use super::{MassFailurePolicy, Reach};

/// Minimum number of hosts that answered before the failure. Among fewer, chance deaths would soon
/// form a majority.
pub const MIN_HOSTS: u32 = 10;

/// When a host fell silent, in steps of 67 ms, so that a million hosts need only a few entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Step(u32);

impl Step {
    pub const fn of(moment: Moment) -> Self {
        Self((moment.0 >> 26) as u32)
    }
}

/// The hosts of one or more locations.
#[derive(Debug, Default)]
pub(super) struct HostCounts {
    locations: u32,
    pub answering: u32,
    pub silent: u32,
    /// The number of hosts that fell silent in each step, without those that never answered.
    stopped: BTreeMap<Step, u32>,
}

impl HostCounts {
    /// Returns the counts of one empty location.
    pub fn of_location() -> Self {
        Self { locations: 1, ..Self::default() }
    }

    pub fn add(&mut self, reach: Reach, stopped: Option<Step>) {
        self.answering += u32::from(reach == Reach::Answers);
        self.silent += u32::from(reach == Reach::Silent);
        if let Some(step) = stopped {
            *self.stopped.entry(step).or_default() += 1;
        }
    }

    /// Removes a host as far as it was counted, and returns what was removed.
    pub fn remove(&mut self, mut reach: Reach, stopped: Option<Step>) -> (Reach, Option<Step>) {
        match reach {
            Reach::Answers if self.answering > 0 => self.answering -= 1,
            Reach::Silent if self.silent > 0 => self.silent -= 1,
            _ => reach = Reach::New,
        }
        (reach, stopped.filter(|&step| self.remove_stopped(step, 1)))
    }

    pub fn add_all(&mut self, other: &Self) {
        self.locations += other.locations;
        self.answering += other.answering;
        self.silent += other.silent;
        for (&step, hosts) in &other.stopped {
            *self.stopped.entry(step).or_default() += hosts;
        }
    }

    /// Undoes [`Self::add_all`].
    pub fn remove_all(&mut self, other: &Self) {
        self.locations -= other.locations;
        self.answering -= other.answering;
        self.silent -= other.silent;
        for (&step, &hosts) in &other.stopped {
            self.remove_stopped(step, hosts);
        }
    }

    /// Returns whether the step had any hosts.
    fn remove_stopped(&mut self, step: Step, hosts: u32) -> bool {
        let Entry::Occupied(mut count) = self.stopped.entry(step) else {
            return false;
        };
        *count.get_mut() -= hosts;
        if *count.get() == 0 {
            count.remove();
        }
        true
    }
}

/// The sums of some locations. Each policy has its own sum, because it has its own window.
#[derive(Debug, Default)]
pub(super) struct CountsByPolicy(Vec<(MassFailurePolicy, HostCounts)>);

impl CountsByPolicy {
    pub fn edit(&mut self, policy: MassFailurePolicy, edit: impl Fn(&mut HostCounts)) {
        #[cfg(test)]
        super::reference_tests::count_work();
        let index = self.0.iter().position(|(known, _)| *known == policy);
        let index = index.unwrap_or_else(|| {
            self.0.reserve_exact(1);
            self.0.push((policy, HostCounts::default()));
            self.0.len() - 1
        });
        edit(&mut self.0[index].1);
        if self.0[index].1.locations == 0 {
            self.0.swap_remove(index);
        }
    }

    /// Returns the total for a failure that is noticed at `since`.
    pub fn total(&self, since: Moment) -> PartCounts {
        #[cfg(test)]
        super::reference_tests::count_work();
        let mut total = PartCounts::default();
        for (policy, counts) in &self.0 {
            let recent = counts.stopped.range(Step::of(since.saturating_sub(policy.window))..);
            total.answering += counts.answering;
            total.silent += counts.silent;
            total.stopped += recent.map(|(_, count)| count).sum::<u32>();
            total.threshold = total.threshold.max(policy.threshold);
        }
        total
    }
}

/// The hosts that share a part.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PartCounts {
    pub answering: u32,
    pub silent: u32,
    /// How many hosts fell silent during or after the failure's window.
    pub stopped: u32,
    threshold: u8,
}

impl PartCounts {
    /// Returns whether there are enough hosts, and the silent ones, multiplied by `weight`, reach
    /// the threshold.
    pub fn have_failed(&self, weight: u32) -> bool {
        let answered = self.answering + self.stopped;
        answered >= MIN_HOSTS
            && u64::from(weight * self.stopped) * 100
                >= u64::from(answered) * u64::from(self.threshold)
    }
}
