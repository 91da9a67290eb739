//! The hosts of one failure domain, counted by their standing.

use crate::tracker::{
    due::standing::{CensusEntry, Standing},
    thresholds::MANY_HOSTS,
};

/// Rule 3, without the minimum of hosts. `size` leaves out announced and excused hosts.
pub const fn is_emergency(unannounced: u32, size: u32) -> bool {
    2 * unannounced >= size || unannounced >= MANY_HOSTS && 10 * unannounced >= size
}

type ByStanding = [u32; Standing::Maintenance as usize + 1];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostTally {
    by_host: ByStanding,
    by_service: ByStanding,
}

fn sum(counts: &ByStanding, standings: &[Standing]) -> u32 {
    let counts = standings.iter().map(|&standing| counts[standing as usize]);
    counts.sum()
}

impl HostTally {
    pub const fn of(&mut self, entry: CensusEntry) -> &mut u32 {
        if entry.is_by_service {
            &mut self.by_service[entry.standing as usize]
        } else {
            &mut self.by_host[entry.standing as usize]
        }
    }

    pub fn count(&self, standings: &[Standing]) -> u32 {
        sum(&self.by_host, standings) + self.count_by_service(standings)
    }

    pub fn count_by_service(&self, standings: &[Standing]) -> u32 {
        sum(&self.by_service, standings)
    }

    /// Returns how many hosts answer, but have dead services.
    pub fn with_dead_services(&self) -> u32 {
        self.by_service.iter().sum()
    }

    pub fn listed(&self) -> u32 {
        self.by_host.iter().sum::<u32>() + self.with_dead_services()
    }

    /// Returns the tally that counts for a death, in which dead services are ignored.
    pub fn without_services(&self) -> Self {
        let mut by_host = self.by_host;
        by_host[Standing::Up as usize] += self.with_dead_services();
        Self { by_host, ..Self::default() }
    }

    /// Returns the unannounced and the healthy hosts for rule 3. The hosts with the `other`
    /// standings count as unannounced too.
    pub fn split(&self, other: &[Standing]) -> (u32, u32) {
        let healthy = [Standing::Up, Standing::Gathering].into_iter();
        let healthy = healthy.filter(|standing| !other.contains(standing));
        (
            self.count(&[Standing::Unannounced]) + self.count(other),
            healthy.map(|standing| self.count(&[standing])).sum(),
        )
    }
}
