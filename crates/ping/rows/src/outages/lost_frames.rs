//! Single frames that this machine dropped on arrival. Each can explain one missing pong.

use std::{collections::VecDeque, time::Duration};

use heartprobe_net::network::FrameLoss;
use heartprobe_time::{Moment, nanos};
use probe_common::index::InterfaceIndex;

/// How long a loss is remembered: longer than any ping is in flight.
const KEPT: Duration = Duration::from_secs(10);

/// The recent losses that no ping has claimed, oldest first.
#[derive(Debug, Default)]
pub(super) struct LostFrames(VecDeque<FrameLoss>);

impl LostFrames {
    pub(super) fn add(&mut self, loss: FrameLoss) {
        self.0.retain(|old| loss.until.since(old.until) < nanos(KEPT));
        self.0.push_back(loss);
    }

    /// Uses up a frame that `interface` lost between `sent` and `end`, and returns whether there was one.
    pub(super) fn claim(&mut self, interface: InterfaceIndex, sent: Moment, end: Moment) -> bool {
        let explains = |loss: &&mut FrameLoss| {
            loss.interface == interface
                && loss.frames > 0
                && loss.since <= end
                && sent <= loss.until
        };
        let loss = self.0.iter_mut().find(explains);
        loss.map(|loss| loss.frames -= 1).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_frame_explains_one_ping_of_its_time_and_interface() {
        let [one, other] = [2, 3].map(InterfaceIndex);
        let mut lost = LostFrames::default();
        lost.add(FrameLoss { interface: one, frames: 2, since: Moment(100), until: Moment(200) });
        assert!(!lost.claim(other, Moment(150), Moment(250)));
        assert!(!lost.claim(one, Moment(0), Moment(99)), "timed out before");
        assert!(!lost.claim(one, Moment(201), Moment(300)), "sent after");
        assert!(lost.claim(one, Moment(0), Moment(100)));
        assert!(lost.claim(one, Moment(200), Moment(300)));
        assert!(!lost.claim(one, Moment(150), Moment(250)), "used up");
    }
}
