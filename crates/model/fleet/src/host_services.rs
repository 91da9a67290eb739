//! Finds the services of a target without a search.

use probe_common::index::{ServiceIndex, TargetIndex};

/// The numbers of all services, grouped by target.
#[derive(Debug, Default)]
pub struct ServicesByTarget {
    /// For each target, where its services begin. It ends with the last target that has any.
    starts: Vec<u32>,
    services: Vec<ServiceIndex>,
}

impl ServicesByTarget {
    pub(super) fn new(pairs: impl Iterator<Item = (TargetIndex, ServiceIndex)>) -> Self {
        let mut pairs: Vec<_> = pairs.collect();
        pairs.sort_unstable();
        let targets = pairs.last().map_or(0, |(target, _)| target.get() + 1);
        let mut starts = Vec::with_capacity(targets);
        for (start, (target, _)) in (0..).zip(&pairs) {
            starts.resize(target.get() + 1, start);
        }
        let services = pairs.iter().map(|&(_, service)| service).collect();
        Self { starts, services }
    }

    /// Returns the services of a target, in ascending order.
    #[inline]
    pub fn get(&self, target: TargetIndex) -> &[ServiceIndex] {
        let start = |at: usize| self.starts.get(at).map_or(self.services.len(), |&at| at as usize);
        &self.services[start(target.get())..start(target.get() + 1)]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_without_services_have_none_before_between_and_after_others() {
        let pairs = [(4, 0), (1, 3), (4, 2), (1, 1)];
        let pairs = pairs.map(|(target, service)| (TargetIndex(target), ServiceIndex(service)));
        let index = ServicesByTarget::new(pairs.into_iter());
        let numbers =
            |target| -> Vec<_> { index.get(TargetIndex(target)).iter().map(|at| at.0).collect() };
        let expected: [&[u32]; 6] = [&[], &[1, 3], &[], &[], &[0, 2], &[]];
        assert_eq!([0, 1, 2, 3, 4, 5].map(numbers), expected);
    }
}
