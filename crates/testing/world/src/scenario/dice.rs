//! The random choices of a scenario.

use rand::{RngExt as _, rngs::SmallRng, seq::IndexedRandom as _};

use super::Seconds;
use crate::fleet::{Set, members};

pub struct Dice(pub SmallRng);

impl Dice {
    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        *choices.choose(&mut self.0).expect("there is a choice")
    }

    pub fn member(&mut self, set: Set) -> usize {
        self.pick(&members(set).collect::<Vec<_>>())
    }

    pub fn between(&mut self, min: Seconds, max: Seconds) -> Seconds {
        self.0.random_range(min..=max)
    }
}
