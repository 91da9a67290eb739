//! The hosts of other shards that only the silence of a peer with other lists would bring up. That
//! peer may simply lack them. Pure.

use std::{collections::HashMap, time::Duration};

use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;

/// The time in which a monitor that lists a small group takes it over from observers that may not.
const CONFIRM_TIME: Duration = Duration::from_secs(10);

/// When each key is judged again.
#[derive(Default)]
pub(super) struct Unconfirmed(HashMap<u64, Moment>);

impl Unconfirmed {
    /// Returns whether a host keeps its `verdict` at `now`. An outage never ends by such silence,
    /// because an observer reports a recovery explicitly while lists differ.
    pub fn keeps(&mut self, key: u64, verdict: State, now: Moment) -> bool {
        let until = self.0.entry(key).or_insert(now + CONFIRM_TIME);
        if matches!(verdict, State::Dead | State::Zombie) {
            *until = now + CONFIRM_TIME;
        }
        now < *until
    }

    pub fn forget(&mut self, key: u64) {
        self.0.remove(&key);
    }

    /// Returns the keys to judge again at `now`.
    pub fn due(&mut self, now: Moment) -> Vec<u64> {
        let due = self.0.iter().filter(|&(_, &until)| now >= until);
        let due = due.map(|(&key, _)| key).collect();
        self.0.retain(|_, until| now < *until + CONFIRM_TIME);
        self.0.shrink_to_fit();
        due
    }
}

#[test]
fn silence_brings_up_a_new_host_but_never_a_dead_one() {
    let mut unconfirmed = Unconfirmed::default();
    let mut now = Moment(0);
    assert!(unconfirmed.keeps(1, State::Pending, now) && unconfirmed.keeps(2, State::Dead, now));
    now = now + CONFIRM_TIME;
    assert!(!unconfirmed.keeps(1, State::Pending, now));
    unconfirmed.forget(1);
    for _ in 0..100 {
        assert_eq!(unconfirmed.due(now), [2]);
        assert!(unconfirmed.keeps(2, State::Dead, now));
        now = now + CONFIRM_TIME;
    }
}
