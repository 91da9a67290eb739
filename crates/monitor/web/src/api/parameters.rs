//! Parameters that several paths have. Each type checks its text.

use std::time::SystemTime;

use heartprobe_fleet::matchers::LabelMatchers;
use heartprobe_http::problem::Problem;
use heartprobe_values::{did_you_mean, moment};
use heartprobe_verdicts::verdict::State;
use serde::Deserialize;

/// A selector as it is written.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Selector(String);

impl Selector {
    /// Reads it. That can take long, so not on the event loop.
    pub fn read(&self) -> Result<LabelMatchers, Problem> {
        let read = LabelMatchers::try_from(self.0.clone());
        read.map_err(|error| Problem::bad_request(format!("label: {error}")))
    }
}

/// How many entries an answer has.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "String")]
pub struct PageSize(pub usize);

impl PageSize {
    const MAX: usize = 1_000;
}

impl Default for PageSize {
    fn default() -> Self {
        Self(100)
    }
}

impl TryFrom<String> for PageSize {
    type Error = String;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let size = text.parse().ok();
        let size = size.filter(|size| (1..=Self::MAX).contains(size));
        size.map(Self).ok_or_else(|| format!("expected 1 to {}", Self::MAX))
    }
}

/// A position in a list.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(try_from = "String")]
pub struct Position(pub u32);

impl TryFrom<String> for Position {
    type Error = String;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let position = text.parse::<i32>().ok();
        let position = position.and_then(|position| position.try_into().ok());
        position.map(Self).ok_or_else(|| format!("expected 0 to {}", i32::MAX))
    }
}

/// States with commas between them. `lossy` counts as one, which only targets have.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub struct StateList {
    states: Vec<State>,
    /// Whether it has `lossy`.
    pub has_lossy: bool,
}

impl StateList {
    const LOSSY: &str = "lossy";

    /// Returns whether it has this state.
    pub fn contains(&self, state: State) -> bool {
        self.states.contains(&state)
    }

    fn words() -> Vec<&'static str> {
        State::ALL.map(State::name).into_iter().chain([Self::LOSSY]).collect()
    }
}

impl TryFrom<String> for StateList {
    type Error = String;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let state = |word: &str| {
            State::from_name(word).ok_or_else(|| {
                let advice = match did_you_mean(word, Self::words()) {
                    _ if word == "down" => "hosts that are down are dead, or unknown if they are behind a dead parent; try dead,unknown".to_owned(),
                    Some(close) => format!("did you mean {close}?"),
                    None => format!("the states are {}", Self::words().join(", ")),
                };
                format!("unknown state {word:?}; {advice}")
            })
        };
        let (lossy, words): (Vec<_>, Vec<_>) =
            text.split(',').map(str::trim).partition(|&word| word == Self::LOSSY);
        Ok(Self {
            states: words.into_iter().map(state).collect::<Result<_, _>>()?,
            has_lossy: !lossy.is_empty(),
        })
    }
}

/// A time, ms since the Unix epoch.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "String")]
pub struct TimeParameter(pub u64);

impl From<SystemTime> for TimeParameter {
    fn from(time: SystemTime) -> Self {
        Self(heartprobe_time::unix_millis(time))
    }
}

impl TryFrom<String> for TimeParameter {
    type Error = String;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Ok(moment::parse(&text, SystemTime::now())?.into())
    }
}
