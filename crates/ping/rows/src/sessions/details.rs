//! The details of a session, which take memory only while they are not empty.

use std::{
    ops::Deref,
    sync::{Arc, LazyLock},
};

use heartprobe_verdicts::session::{PlannedRestart, SessionDetails};

/// Details that the prober shares with other threads. An edit never changes another thread's copy.
#[derive(Clone, Debug, Default)]
pub struct SharedDetails(pub(super) Option<Arc<SessionDetails>>);

impl SharedDetails {
    /// Returns them mutably.
    pub fn edit(&mut self) -> &mut SessionDetails {
        Arc::make_mut(self.0.get_or_insert_default())
    }

    /// Forgets the failure and the restart of a session that has ended.
    pub fn keep_only_senders(&mut self) {
        if self.failed != 0 || self.restart != PlannedRestart::default() {
            *self = Self::from(SessionDetails {
                senders: self.senders.clone(),
                ..SessionDetails::default()
            });
        }
    }
}

impl From<SessionDetails> for SharedDetails {
    fn from(details: SessionDetails) -> Self {
        Self((details != SessionDetails::default()).then(|| Arc::new(details)))
    }
}

impl Deref for SharedDetails {
    type Target = SessionDetails;

    #[inline]
    fn deref(&self) -> &SessionDetails {
        static EMPTY: LazyLock<SessionDetails> = LazyLock::new(SessionDetails::default);
        self.0.as_deref().unwrap_or_else(|| &EMPTY)
    }
}
