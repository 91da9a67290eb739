//! What the person on call reads from a summary: its services, its reason, and what was done.

use crate::{
    fleet::{CHECKS, POSTGRES, SERVICES, Set, filter},
    messages::Notice,
};

/// A bit for each of [`SERVICES`].
pub const ALL_SERVICES: Set = (1 << SERVICES.len()) - 1;

/// Why a check fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The check of this service exits with its status.
    Exit(usize),
    /// Only postgres can hang.
    Timeout,
}

impl Reason {
    pub const fn service(self) -> usize {
        match self {
            Self::Exit(service) => service,
            Self::Timeout => POSTGRES,
        }
    }

    fn find(text: &str) -> Option<Self> {
        let exit = CHECKS.iter().position(|check| {
            check.is_some_and(|(program, status)| {
                text.contains(&format!("{program} exited with {status}"))
            })
        });
        exit.map(Self::Exit).or(text.contains("timed out after").then_some(Self::Timeout))
    }
}

/// Who restarts something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Restarter {
    /// The rule `restart`, for dead hosts.
    HostRule,
    /// The rule `revive`, for postgres.
    ServiceRule,
    /// `on_failure` of this service.
    Agent(usize),
}

impl Restarter {
    pub fn all() -> impl Iterator<Item = Self> {
        let agents = (0..SERVICES.len()).map(Self::Agent);
        [Self::HostRule, Self::ServiceRule].into_iter().chain(agents)
    }

    pub const fn service(self) -> Option<usize> {
        match self {
            Self::HostRule => None,
            Self::ServiceRule => Some(POSTGRES),
            Self::Agent(service) => Some(service),
        }
    }

    /// Returns the words that precede its count.
    pub fn words(self) -> String {
        match self {
            Self::HostRule => "rule restart ran".into(),
            Self::ServiceRule => "rule revive ran".into(),
            Self::Agent(service) => format!("the agent restarted {}", SERVICES[service]),
        }
    }
}

fn first_number(text: &str) -> Option<u32> {
    text.split(' ').find_map(|word| word.parse().ok())
}

impl Notice {
    /// Returns the clauses of the summary before those about actions.
    fn clauses(&self) -> impl Iterator<Item = &str> {
        let tried = self.tried.as_ref();
        let parts = tried.and_then(|tried| self.summary.rsplit_once(&tried.text));
        parts.map_or(&*self.summary, |parts| parts.0).split("; ")
    }

    fn actions(&self) -> impl Iterator<Item = &str> {
        self.tried.iter().flat_map(|tried| tried.text.split("; "))
    }

    pub fn is_about_services(&self) -> bool {
        matches!(&*self.kind, "service" | "zombie")
    }

    /// Returns the services that it calls down. A page for several zombies names none.
    pub fn services(&self) -> Set {
        let clauses = self.clauses().filter(|clause| {
            self.is_about_services() && Reason::find(clause).is_none() && !clause.contains("follow")
        });
        let words = clauses.flat_map(|clause| clause.split([' ', ',', ':']));
        words.fold(0, |all, word| all | filter(ALL_SERVICES, |service| SERVICES[service] == word))
    }

    pub fn reason(&self) -> Option<Reason> {
        self.clauses().find_map(Reason::find)
    }

    /// Returns the two numbers of a total such as "now 70 of 741 down".
    pub fn totals(&self) -> Option<(u32, u32)> {
        let mut numbers = self.tally.split(' ').filter_map(|word| word.parse().ok());
        numbers.next().zip(numbers.next())
    }

    /// Returns the number in "3 more already down".
    pub fn already_down(&self) -> u32 {
        let clause = self.clauses().find(|text| text.ends_with("already down"));
        clause.and_then(first_number).unwrap_or(0)
    }

    /// Returns how many hosts it calls drained.
    pub fn drained(&self) -> u32 {
        let counts = self.actions().filter_map(|clause| {
            let (subject, _) = clause.split_once("drained")?;
            first_number(subject).or(subject.is_empty().then_some(1))
        });
        counts.sum()
    }

    /// Returns how many restarts it reports, and on how many hosts.
    pub fn restarts(&self, by: Restarter) -> (u32, u32) {
        let words = by.words();
        let Some(rest) = self.actions().find_map(|text| text.strip_prefix(&words)) else {
            return (0, 0);
        };
        let (times, hosts) = rest.split_once(" on ").unwrap_or((rest, "1"));
        let times = match times.trim() {
            "once" => Some(1),
            "twice" => Some(2),
            times => first_number(times),
        };
        times.zip(first_number(hosts)).unwrap_or_else(|| panic!("no counts in {rest:?}"))
    }
}
