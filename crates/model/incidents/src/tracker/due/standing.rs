//! How a host counts in the census.

use probe_common::index::TargetIndex;

use super::waiting::{Need, Phase, Waiting};
use crate::{
    Headline, HostCondition, IncidentKind, Pattern,
    tracker::{
        clocks::{host::HostState, known::KnownHosts},
        values::{Clock, Cover, ServiceClock, Topic},
    },
};

/// What a host means for the contract.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It is not known to be out of service.
    Up,
    /// It is silent, or waits a few seconds for the other verdicts of its outage.
    Gathering,
    Unannounced,
    /// It has never answered, and its time to boot has just ended.
    Unanswered,
    /// It has never answered, and a ticket counts it.
    Stale,
    Announced,
    /// It is out of service, and `min_up` excuses it.
    Elastic,
    /// It has an allowance, or has had no verdict since it was down.
    Pending,
    Maintenance,
}

/// How a host counts, as a whole or for one of its services.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CensusEntry {
    pub standing: Standing,
    /// Whether the host answers, and owes its standing to dead services.
    pub is_by_service: bool,
}

impl CensusEntry {
    pub const UP: Self = Self::of_host(Standing::Up);

    pub const fn of_host(standing: Standing) -> Self {
        Self { standing, is_by_service: false }
    }
}

/// Why a host's standing is derived again.
#[derive(Clone, Copy)]
pub enum Occasion<'a> {
    /// The host was added, and has no symptom yet.
    Listed {
        is_booting: bool,
    },
    /// Its condition has changed, or what the open incidents say about it.
    Changed(Option<Cover>),
    /// Its wait for the other verdicts of its outage is over.
    Gathered,
    Joined(&'a Headline),
}

/// Returns the standing of a host; `None` if it keeps its present one.
pub fn derive(
    known: KnownHosts<'_>,
    waiting: &Waiting,
    host: TargetIndex,
    occasion: Occasion<'_>,
    clock: Clock,
) -> Option<Standing> {
    Some(match occasion {
        Occasion::Listed { is_booting: true } => Standing::Pending,
        Occasion::Listed { is_booting: false } => Standing::Up,
        Occasion::Changed(cover) => {
            let state = known.clocks.get(host);
            let condition = known.clocks.condition(host);
            let may_be_out = Topic::of_condition(condition)
                .is_some_and(|topic| topic.kind.is_outage())
                || known.history(host).is_new()
                || state.is_some_and(|state| state.failed.is_some() || state.is_out());
            match (cover, waiting.get(host)) {
                _ if *condition == HostCondition::Maintenance => Standing::Maintenance,
                _ if !may_be_out => Standing::Up,
                (_, Some(candidate))
                    if candidate.need == Need::Elastic && candidate.phase > Phase::Gathering =>
                {
                    Standing::Elastic
                }
                (Some(Cover::Explained(Pattern::NeverAnswered)), _) => Standing::Stale,
                (Some(Cover::Explained(_) | Cover::StillDown), _) => Standing::Announced,
                (_, Some(candidate)) if candidate.is_unannounced(clock) => match candidate.phase {
                    Phase::Gathering => Standing::Gathering,
                    _ => Standing::Unannounced,
                },
                _ => Standing::Pending,
            }
        }
        Occasion::Gathered => {
            let candidate = waiting.get(host)?;
            match candidate.need {
                Need::Elastic if candidate.topic.kind.is_outage() => Standing::Elastic,
                Need::NeverAnswered if candidate.topic.kind == IncidentKind::Unwatched => {
                    Standing::Stale
                }
                Need::NeverAnswered => Standing::Unanswered,
                _ if candidate.is_unannounced(clock) => Standing::Unannounced,
                _ => return None,
            }
        }
        Occasion::Joined(headline) => match headline.pattern.ticket() {
            Some(_) if known.clocks.get(host).is_some() => Standing::Stale,
            _ if headline.kind.is_outage() => Standing::Announced,
            _ => return None,
        },
    })
}

/// Returns how a host with this standing counts as a whole.
pub fn entry(known: KnownHosts<'_>, host: TargetIndex, standing: Standing) -> CensusEntry {
    use Standing::{Announced, Elastic, Gathering, Unannounced};
    CensusEntry {
        standing,
        is_by_service: matches!(standing, Gathering | Unannounced | Announced | Elastic)
            && known.fleet.services_of(host).next().is_some()
            && known.clocks.get(host).is_some_and(HostState::lacks_only_services),
    }
}

/// Returns how a host counts for one of its services, if it counts like this as a `whole`.
pub fn of_service(state: Option<&HostState>, whole: CensusEntry, service: &str) -> CensusEntry {
    let clock = state.and_then(|state| state.services.get(service));
    if clock.is_some_and(ServiceClock::is_known_dead) {
        return CensusEntry::of_host(Standing::Maintenance);
    }
    let announced = CensusEntry { standing: Standing::Announced, ..whole };
    match (clock.filter(|clock| clock.is_dead()), whole.is_by_service) {
        (None, true) => CensusEntry::UP,
        // A death cannot end a service that had already failed.
        (Some(clock), _) if clock.is_covered() => announced,
        _ => whole,
    }
}
