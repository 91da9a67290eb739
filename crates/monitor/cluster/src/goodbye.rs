//! Distinguishes a monitor that its operator stopped from one that failed.

use std::time::Duration;

use tokio::{sync::watch, time::timeout};

use super::members::Members;

/// How long after the end of a monitor's stream its goodbye may arrive, which travels by gossip.
const GOODBYE_DELAY: Duration = Duration::from_secs(1);

/// Returns whether a monitor has said goodbye. If its stream has just closed, the goodbye may be under way and is waited for.
pub async fn was_stopped(
    mut members: watch::Receiver<Members>,
    member: usize,
    just_closed: bool,
) -> bool {
    let has_left = |members: &Members| members[member].has_left();
    if just_closed {
        let goodbye = timeout(GOODBYE_DELAY, members.wait_for(has_left)).await;
        matches!(goodbye, Ok(Ok(_)))
    } else {
        has_left(&members.borrow())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{gossip::Presence, members::MemberStatus};

    fn only(presence: Presence) -> Members {
        let mut member = MemberStatus::default();
        member.set_presence(presence);
        [member].into()
    }

    #[tokio::test]
    async fn goodbye_after_the_end_of_the_stream_counts() {
        let (sender, members) = watch::channel(only(Presence::Live));
        let goodbye = async { sender.send_replace(only(Presence::Left)) };
        let (has_left, _) = tokio::join!(biased; was_stopped(members, 0, true), goodbye);
        assert!(has_left);
    }

    #[tokio::test]
    async fn monitor_without_a_goodbye_has_failed() {
        let (_sender, members) = watch::channel(only(Presence::Missing));
        for just_closed in [false, true] {
            assert!(!was_stopped(members.clone(), 0, just_closed).await);
        }
    }
}
