//! Pauses of the monitor and overflows of its socket for beats, and how much of a service's silence
//! counts between them.
//!
//! Both can recur for hours, so they must not start a session's timeout again. But both can lose
//! beats, even all of them. So only an uninterrupted stretch that is longer than the gap between
//! two beats counts: it stands for one interval of silence for each beat that it must contain.

use std::{collections::VecDeque, time::Duration};

use heartprobe_rows::outages::Port;
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::session::SilenceLimits;

/// How many interruptions are remembered. Silence before the oldest does not count.
const REMEMBERED: usize = 4096;

/// Interruptions that are at most this far apart are remembered as one.
const MERGE_WITHIN: Duration = Duration::from_millis(250);

/// A regular beat may be early or late by one part in this many of its gap, up to [`MAX_JITTER`].
const JITTER: u64 = 50;
const MAX_JITTER: Duration = Duration::from_secs(1);

/// The recent pauses and overflows.
#[derive(Debug, Default)]
pub(crate) struct Interruptions {
    /// Ordered by their ends.
    recent: VecDeque<Interruption>,
    forgotten_until: Moment,
}

#[derive(Clone, Copy, Debug)]
struct Interruption {
    /// The only port that it affects; `None`: it affects all beats.
    port: Option<Port>,
    from: Moment,
    until: Moment,
}

/// How often a sender beats.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BeatRhythm {
    /// The longest time between two of its beats, without jitter, ns.
    gap: u64,
    /// The silence for which one missed beat stands, ns. It is at most the gap.
    interval: u64,
}

impl BeatRhythm {
    /// Returns the rhythm of a sender that has sent `beats` in the `span` (ns) after its first one.
    /// It may beat less often than `limits` expect. A sender that runs once for each beat shows no
    /// mean, so it gets the longest gap that its limits allow. So does one whose timeout is so
    /// tight that one lost beat and one gap above the mean would end its session.
    pub(crate) fn new(limits: SilenceLimits, span: u64, beats: u32) -> Self {
        let gap = match span.checked_div(beats.into()) {
            Some(mean) if span >= limits.interval && limits.timeout > 2 * limits.interval => {
                mean.min(limits.timeout)
            }
            _ if limits.is_long_session() => limits.timeout,
            _ => limits.overdue,
        };
        Self { gap: gap.max(limits.interval), interval: limits.interval }
    }

    /// Returns how many beats any stretch of this length (ns) contains.
    fn beats_in(self, length: u64) -> u64 {
        let jitter = (self.gap / JITTER).min(nanos(MAX_JITTER));
        length.saturating_sub(2 * jitter) / self.gap
    }
}

impl Interruptions {
    /// Records a pause that has ended at `now`.
    pub(crate) fn pause(&mut self, length: Duration, now: Moment) {
        self.add(None, now.saturating_sub(nanos(length)), now);
    }

    /// Records that the socket at `port` lost beats at some time between `from` and `now`.
    pub(crate) fn overflow(&mut self, port: Port, from: Moment, now: Moment) {
        self.add(Some(port), from, now);
    }

    fn add(&mut self, port: Option<Port>, mut from: Moment, until: Moment) {
        let previous = self
            .recent
            .iter()
            .rev()
            .take_while(|earlier| earlier.until + MERGE_WITHIN >= from)
            .position(|earlier| earlier.port == port);
        if let Some(previous) =
            previous.and_then(|age| self.recent.remove(self.recent.len() - 1 - age))
        {
            from = from.min(previous.from);
        }
        self.recent.push_back(Interruption { port, from, until });
        if self.recent.len() > REMEMBERED
            && let Some(oldest) = self.recent.pop_front()
        {
            self.forgotten_until = oldest.until;
        }
    }

    /// Returns how much of the time from `since` to `now` counts as silence of a sender, ns. Its
    /// beats need room in the socket at `port`; `None` if eBPF receives them.
    pub(crate) fn silence(
        &self,
        rhythm: BeatRhythm,
        port: Option<Port>,
        since: Moment,
        now: Moment,
    ) -> u64 {
        let since = since.max(self.forgotten_until);
        let newest_first = self
            .recent
            .iter()
            .rev()
            .take_while(|interruption| interruption.until > since)
            .filter(|interruption| interruption.port.is_none() || interruption.port == port);
        let mut missed = 0;
        let mut end = now;
        for interruption in newest_first {
            missed += rhythm.beats_in(end.since(interruption.until));
            end = end.min(interruption.from);
        }
        (missed + rhythm.beats_in(end.since(since))) * rhythm.interval
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_verdicts::session::SessionPolicy;

    use super::*;

    const SECOND: u64 = 1_000_000_000;
    const HOUR: u64 = 3_600;
    const PORT: Port = Port { is_ipv6: false, number: 4863 };
    const AGENT: BeatRhythm = BeatRhythm { gap: 5 * SECOND, interval: 5 * SECOND };

    const fn at(second: u64) -> Moment {
        Moment(second * SECOND)
    }

    fn limits(timeout: u64) -> SilenceLimits {
        let policy = SessionPolicy { timeout: timeout * SECOND, interval: 0, critical_after: 2 };
        policy.limits(0)
    }

    #[test]
    fn stretch_counts_only_for_the_beats_that_it_must_contain() {
        let mut interruptions = Interruptions::default();
        for second in [5, 14, 25] {
            interruptions.overflow(PORT, at(second), at(second));
        }
        let silence = |now| interruptions.silence(AGENT, Some(PORT), at(0), at(now)) / SECOND;
        assert_eq!([30, 31].map(silence), [15, 20]);
    }

    #[test]
    fn overflow_counts_only_at_its_port_and_a_pause_everywhere() {
        let mut interruptions = Interruptions::default();
        interruptions.pause(Duration::from_secs(2), at(13));
        interruptions.overflow(PORT, at(9), at(13));
        let silence = |port| interruptions.silence(AGENT, port, at(0), at(30)) / SECOND;
        assert_eq!([Some(PORT), None].map(silence), [20, 25]);
    }

    #[test]
    fn forgotten_interruptions_count_as_no_silence() {
        let mut interruptions = Interruptions::default();
        let end = 3 * REMEMBERED as u64;
        for second in 1..=end {
            interruptions.overflow(PORT, at(second), at(second));
        }
        assert_eq!(interruptions.recent.len(), REMEMBERED);
        assert_eq!(interruptions.silence(AGENT, Some(PORT), at(0), at(end)), 0);
    }

    #[test]
    fn gap_is_the_mean_only_if_the_sender_has_run_for_an_interval() {
        let gap = |(span, beats)| BeatRhythm::new(limits(120), span * SECOND, beats).gap / SECOND;
        let senders = [(0, 0), (1, 2), (600, 10), (600, 6), (600, 60)];
        assert_eq!(senders.map(gap), [80, 80, 60, 100, 40]);
    }

    #[test]
    fn daily_job_has_missed_nothing_if_an_overflow_took_its_beat() {
        let job = BeatRhythm::new(limits(26 * HOUR), 0, 0);
        let mut interruptions = Interruptions::default();
        interruptions.overflow(PORT, at(24 * HOUR), at(24 * HOUR + 1));
        let silence = interruptions.silence(job, Some(PORT), at(0), at(49 * HOUR));
        assert_eq!(silence, 0);
    }

    #[test]
    fn lost_beat_of_an_irregular_sender_does_not_end_a_tight_session() {
        let policy =
            SessionPolicy { timeout: 90 * SECOND, interval: 60 * SECOND, critical_after: 2 };
        // The mean gap is 62 s. The beat at 68 s is lost, and the next one comes 68 s later.
        let rhythm = BeatRhythm::new(policy.limits(0), 620 * SECOND, 10);
        let mut interruptions = Interruptions::default();
        interruptions.overflow(PORT, at(68), at(68));
        assert!(interruptions.silence(rhythm, Some(PORT), at(0), at(136)) < policy.timeout);
    }
}
