//! How fast one receiver gets requests. Pure.
//!
//! A service with a known limit has a [`Quota`] from the first request. Any receiver can also report overload. Then requests are
//! spaced out, and each success shortens the gap.
//!
//! After an overload, requests resume 1 to 10 s apart. After a 502 or 504 without `Retry-After`, a
//! page shows as failed, and other monitors of a cluster try to send it.
//!
//! | format | burst | pause after that | incidents in one message |
//! | --- | --- | --- | --- |
//! | `slack` | 1 | 1 s | as many as fit in 4,000 bytes |
//! | `teams` | 5 | 15 s | as many as fit in 12,000 bytes |
//! | `discord` | 3 | 2 s | as many as fit in 2,000 bytes |
//! | `ntfy` | 10 | 10 s | as many as fit in 4,000 bytes |
//! | `pagerduty` | 20 | 0.6 s | one |
//! | `alertmanager` | no limit | | 64 |

use std::time::Duration;

use heartprobe_time::Moment;

use crate::orders::delivery::FailureKind;

/// The gap after the first sign of overload: chat services accept about one message a second.
const FIRST_GAP: Duration = Duration::from_secs(1);

const MAX_GAP: Duration = Duration::from_secs(10);

/// Below this gap, pacing ends.
const MIN_GAP: Duration = Duration::from_millis(100);

/// Pacing also ends after this time without a request.
const IDLE: Duration = Duration::from_mins(1);

/// Bounds `Retry-After` and the effect of 410, so that one wrong response cannot silence a rule for good.
const MAX_PAUSE: Duration = Duration::from_hours(1);

/// A token bucket. Its burst is small, because an outage right after a burst has to wait for the next token.
#[derive(Clone, Copy, Debug)]
pub struct Quota {
    /// How many requests may follow each other without a wait.
    pub burst: u32,
    /// The time in which one more is allowed.
    pub interval: Duration,
}

/// The rate limit of one receiver, shared by all rules that send to it.
#[derive(Debug, Default)]
pub struct Pace {
    /// Time between two requests; zero: no limit.
    gap: Duration,
    /// The earliest time of the next request.
    next: Moment,
    /// The end of the last pause. Requests that were in flight together double the gap only once.
    paused_until: Moment,
    gone_until: Moment,
    /// When the bucket of the quota is full again.
    refilled: Moment,
}

impl Pace {
    /// Returns how many requests a quota allows at `now`.
    pub fn tokens(&self, quota: Option<Quota>, now: Moment) -> usize {
        quota.map_or(usize::MAX, |Quota { burst, interval }| {
            let used = self.refilled.since(now).div_ceil(interval.as_nanos() as u64);
            u64::from(burst).saturating_sub(used) as usize
        })
    }

    /// Returns how many requests the responses so far allow at `now`.
    pub fn allowance(&self, now: Moment) -> usize {
        if now < self.next {
            0
        } else if self.gap.is_zero() {
            usize::MAX
        } else {
            1
        }
    }

    /// Returns whether orders are dropped without a request, because the receiver answered 410.
    pub fn is_gone(&self, now: Moment) -> bool {
        now < self.gone_until
    }

    /// Sends to a receiver again that answered 410.
    pub const fn revive(&mut self) {
        self.gone_until = Moment(0);
    }

    /// Records that a request started at `now`.
    pub fn start(&mut self, quota: Option<Quota>, now: Moment) {
        if let Some(quota) = quota {
            self.refilled = after(self.refilled.max(now), quota.interval);
        }
        if now > after(self.next, IDLE) {
            self.gap = Duration::ZERO;
        }
        self.next = self.next.max(after(now, self.gap));
    }

    /// Records the result of a request at `now`.
    pub fn finish(&mut self, result: Result<(), FailureKind>, now: Moment) {
        match result {
            Ok(()) if self.gap < MIN_GAP => self.gap = Duration::ZERO,
            Ok(()) => self.gap = self.gap * 9 / 10,
            Err(FailureKind::Throttled(wait)) => {
                if now >= self.paused_until {
                    self.gap = (self.gap * 2).clamp(FIRST_GAP, MAX_GAP);
                }
                let pause = wait.unwrap_or_default().clamp(self.gap, MAX_PAUSE);
                self.next = self.next.max(after(now, pause));
                self.paused_until = self.next;
            }
            Err(FailureKind::Gateway) => self.finish(Err(FailureKind::Throttled(None)), now),
            Err(FailureKind::Gone) => self.gone_until = after(now, MAX_PAUSE),
            Err(FailureKind::Transient | FailureKind::Refused | FailureKind::Partial) => {}
        }
    }
}

fn after(moment: Moment, wait: Duration) -> Moment {
    moment + wait.as_nanos() as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MessageFormat, RoutingKey};

    fn at(seconds: u64) -> Moment {
        Moment(seconds * 1_000_000_000)
    }

    #[test]
    fn overload_pauses_requests_and_spaces_them_out() {
        let mut pace = Pace::default();
        pace.start(None, at(0));
        assert_eq!(pace.allowance(at(0)), usize::MAX);
        for _ in 0..8 {
            pace.finish(Err(FailureKind::Throttled(Some(Duration::from_secs(30)))), at(0));
        }
        assert_eq!([29, 30].map(|now| pace.allowance(at(now))), [0, 1]);
        pace.start(None, at(30));
        assert_eq!([30, 31].map(|now| pace.allowance(at(now))), [0, 1]);
        pace.finish(Err(FailureKind::Throttled(None)), at(30));
        assert_eq!([31, 32].map(|now| pace.allowance(at(now))), [0, 1]);
        for _ in 0..40 {
            pace.finish(Ok(()), at(32));
        }
        assert_eq!(pace.allowance(at(32)), usize::MAX);
    }

    #[test]
    fn gateway_error_pauses_requests() {
        let mut pace = Pace::default();
        pace.finish(Err(FailureKind::Gateway), at(0));
        assert_eq!([0, 1].map(|now| pace.allowance(at(now))), [0, 1]);
    }

    #[test]
    fn no_response_silences_a_receiver_for_more_than_an_hour() {
        let mut pace = Pace::default();
        pace.finish(Err(FailureKind::Throttled(Some(Duration::MAX))), at(0));
        pace.finish(Err(FailureKind::Gone), at(0));
        let state = |now| (pace.allowance(at(now)), pace.is_gone(at(now)));
        assert_eq!([3599, 3600].map(state), [(0, true), (1, false)]);
    }

    #[test]
    fn no_service_gets_more_than_its_limit_and_no_message_waits_long() {
        for (format, most, seconds) in [
            (MessageFormat::Slack, 1, 1),
            (MessageFormat::Teams, 25, 300),
            (MessageFormat::Discord, 5, 2),
            (MessageFormat::Ntfy, 60 + 90, 900),
            (MessageFormat::PagerDuty(RoutingKey("k".into())), 120, 60),
        ] {
            let mut pace = Pace::default();
            let mut sent = Vec::new();
            for now in (0..20_000).map(|tenths| Moment(tenths * 100_000_000)) {
                for _ in 0..pace.tokens(format.quota(), now).min(1_000) {
                    pace.start(format.quota(), now);
                    sent.push(now);
                }
            }
            let span = |times: &[Moment]| times[times.len() - 1].since(times[0]);
            let shortest = sent.windows(most + 1).map(span).min().unwrap();
            assert!(shortest >= at(seconds).0, "{format:?}");
            let longest = sent.windows(2).map(span).max().unwrap();
            assert!(longest <= at(15).0, "{format:?}");
        }
    }
}
