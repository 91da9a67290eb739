//! How long the engines wait for a full queue.

use std::time::Duration;

use heartprobe_os::clock;
use heartprobe_time::Moment;

/// The time between two attempts. The prober sleeps, because emptying the queue may need its CPU.
const PAUSE: Duration = Duration::from_micros(200);

/// The longest wait for one batch.
const LIMIT: Duration = Duration::from_millis(4);

/// After a queue stayed full, the engines wait for no queue for this long: a stuck link must not delay the others.
const BACKOFF: Duration = Duration::from_millis(100);

/// Whether waiting for a queue is worthwhile.
#[derive(Debug, Default)]
pub(super) struct Patience {
    backoff_until: Moment,
}

impl Patience {
    /// Sleeps for a moment and adds it to `waited`. Returns `false` instead if the batch must be given up.
    pub(super) fn wait(&mut self, waited: &mut Duration) -> bool {
        let now = clock::monotonic();
        if *waited >= LIMIT {
            self.backoff_until = now + BACKOFF;
        }
        if now < self.backoff_until {
            return false;
        }
        std::thread::sleep(PAUSE);
        *waited += PAUSE;
        true
    }
}
