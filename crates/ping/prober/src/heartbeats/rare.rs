//! The parts of a session that few services need. They take memory only once they are written.

use std::{net::IpAddr, ops::Deref, sync::LazyLock};

use heartprobe_fleet::BeatSources;
use heartprobe_time::Moment;
use heartprobe_verdicts::session::CarriedSilence;

/// Reads as the default [`RareState`] until it is [edited](Self::edit).
#[derive(Default)]
pub(super) struct Rare(Option<Box<RareState>>);

#[derive(Default)]
pub(super) struct RareState {
    pub(super) sources: BeatSources,
    /// The source of the last beat at a socket, unless that is the address of the host.
    pub(super) other_source: Option<IpAddr>,
    /// Since when it is configured, if its policy became stricter before any beat had arrived.
    pub(super) begun: Moment,
    /// The silence of earlier runs, and the time of the beat that it followed.
    pub(super) carried: (CarriedSilence, Moment),
    /// Until when a beat that may have been its own excuses its silence.
    pub(super) stray_until: Moment,
    /// When the first of an unbroken series of such beats expired.
    pub(super) first_stray_expiry: Moment,
    /// The sender of the last such beat.
    pub(super) stray_epoch: u32,
    /// A second sender, if there is one.
    pub(super) duplicate: Option<Box<DuplicateSender>>,
}

/// A second sender with the identity of a service. Its beats are refused.
pub(super) struct DuplicateSender {
    pub(super) source: IpAddr,
    /// When its first and its last beat arrived.
    pub(super) since: Moment,
    pub(super) last: Moment,
    /// Whether the log has reported it.
    pub(super) reported: bool,
}

impl Rare {
    pub(super) fn edit(&mut self) -> &mut RareState {
        self.0.get_or_insert_default()
    }

    /// Removes the second sender if it has been silent for `timeout` ns at `now`.
    pub(super) fn take_ended_duplicate(
        &mut self,
        timeout: u64,
        now: Moment,
    ) -> Option<Box<DuplicateSender>> {
        let duplicate = &mut self.0.as_mut()?.duplicate;
        duplicate.take_if(|duplicate| now.since(duplicate.last) >= timeout)
    }
}

impl Deref for Rare {
    type Target = RareState;

    #[inline]
    fn deref(&self) -> &RareState {
        static UNUSED: LazyLock<RareState> = LazyLock::new(RareState::default);
        self.0.as_deref().unwrap_or(&UNUSED)
    }
}
