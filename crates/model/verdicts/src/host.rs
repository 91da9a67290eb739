//! Combines pings and beats into one verdict for a host. `docs/reference/verdicts.md` has the rules as a table.
//!
//! Pings show whether the host answers, beats whether its services live. If they disagree, the newest sign decides: a service
//! that ended before the host's last pong makes it a zombie; a beat after the first missed ping shows that the host is not dead.
//!
//! To be a zombie, the host must have answered a ping that was sent after the dead service's last
//! heartbeat, unless the service reported its own failure. With a `session_timeout` below
//! `interval` + `timeout`, the verdict therefore waits for the next reply. A zombie stays a zombie
//! when one ping is lost.

use super::verdict::State;

/// The name of the agent's own service. A restart that this service announces applies to the whole host.
pub const AGENT: &str = "agent";

/// The state of all services of a host together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a fact of its own, and all combinations have a meaning"
)]
pub struct ServiceSummary {
    /// At least one is up: its beats arrive.
    pub up: bool,
    /// At least one has overdue beats, and its session continues.
    pub overdue: bool,
    /// At least one session has ended.
    pub ended: bool,
    /// The monitor cannot tell the state of at least one.
    pub unknown: bool,
    /// The beats report that the host is overloaded. Only for hosts that are not pinged.
    pub loaded: bool,
    /// The host answered its latest ping, which was sent after the last beat of an ended service.
    pub outlived: bool,
    /// A beat of a live service arrived after the first missed ping was sent.
    pub arrive: bool,
    /// A restart of the host was announced, and its deadline has not passed.
    pub restarts: bool,
}

impl ServiceSummary {
    /// Adds a service in this state.
    pub fn add(&mut self, state: State) {
        match state {
            State::Up | State::Overloaded => self.up = true,
            State::Critical => self.overdue = true,
            State::Dead | State::Zombie => self.ended = true,
            State::Unknown => self.unknown = true,
            State::Pending => {}
        }
    }
}

/// Combines a host's state by pings (`None` if it is not pinged) with its services. `before` is its previous verdict.
pub fn opinion(pings: Option<State>, services: ServiceSummary, before: State) -> State {
    match pings {
        Some(answers @ (State::Up | State::Overloaded)) => match services {
            ServiceSummary { ended: true, outlived: true, .. } => State::Zombie,
            // The host has already outlived its service, and one lost ping does not change that.
            ServiceSummary { ended: true, .. } if before == State::Zombie => State::Zombie,
            // Host and service may have died together: the next pings decide.
            _ => answers,
        },
        Some(State::Dead) if services.arrive || services.restarts => State::Critical,
        Some(pings) => pings,
        None => of_beats(services),
    }
}

/// Returns the verdict by beats alone.
fn of_beats(services: ServiceSummary) -> State {
    match services {
        ServiceSummary { ended: true, up, overdue, .. } if up || overdue => State::Zombie,
        ServiceSummary { up: true, loaded, .. } if loaded => State::Overloaded,
        ServiceSummary { up: true, .. } => State::Up,
        ServiceSummary { overdue: true, .. } => State::Critical,
        ServiceSummary { unknown: true, .. } => State::Unknown,
        ServiceSummary { ended: true, .. } => State::Dead,
        _ => State::Pending,
    }
}

#[cfg(test)]
mod tests;
