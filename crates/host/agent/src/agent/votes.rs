//! Decides from their acks whether a majority of monitors has a service's session open.

use heartprobe_time::BootTime;

/// What the acks of one monitor say about a session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SessionVote {
    /// Until when the monitor's last ack is valid; zero if it has sent none.
    pub until: BootTime,
    /// Whether it leaves the service to other monitors.
    pub abstains: bool,
}

/// Returns until when a majority of monitors has the session open.
///
/// # Errors
/// Without a majority at `now`: the number of monitors that have it open, and the number that vote.
pub fn majority(
    votes: impl Iterator<Item = SessionVote>,
    now: BootTime,
) -> Result<BootTime, (usize, usize)> {
    // An abstention expires with its ack, because that monitor may have taken over the service since.
    let votes = votes.filter(|vote| !vote.abstains || vote.until <= now);
    let mut until: Vec<BootTime> = votes
        .map(|vote| {
            if vote.abstains {
                BootTime::default()
            } else {
                vote.until
            }
        })
        .collect();
    until.sort_unstable_by(|a, b| b.cmp(a));
    match until.get(until.len() / 2) {
        Some(&until) if until > now => Ok(until),
        _ => {
            let open = until.iter().filter(|&&until| until > now).count();
            Err((open, until.len()))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn majority_of_judging_monitors_is_required() {
        let of = |votes: &[(u64, bool)]| {
            let votes = votes.iter().map(|&(until, abstains)| SessionVote {
                until: BootTime(until),
                abstains,
            });
            majority(votes, BootTime(10))
        };
        assert_eq!(of(&[]), Err((0, 0)));
        assert_eq!(of(&[(11, false)]), Ok(BootTime(11)));
        assert_eq!(of(&[(10, false)]), Err((0, 1)), "it has just ended");
        assert_eq!(of(&[(20, false), (0, false)]), Err((1, 2)), "half of them");
        let three = [(15, false), (30, false), (0, false)];
        assert_eq!(of(&three), Ok(BootTime(15)), "as long as the second one");
        let shared = [(15, false), (30, false), (0, false), (20, true), (20, true)];
        assert_eq!(
            of(&shared),
            Ok(BootTime(15)),
            "the others have left it to these"
        );
        let cut_off = [(15, false), (9, false), (0, false), (9, true), (20, true)];
        assert_eq!(of(&cut_off), Err((1, 4)));
        assert_eq!(of(&[(20, true)]), Err((0, 0)), "somebody has to judge it");
    }
}
