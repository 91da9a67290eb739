//! Reports services that send beats but are not configured, if they are to be adopted.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
    mpsc::{Receiver, SyncSender, sync_channel},
};

use super::Adopted;

/// Reports unknown services to a reader.
#[derive(Clone, Debug, Default)]
pub struct UnknownServices {
    inbox: Option<SyncSender<Adopted>>,
    adopted: Arc<AtomicBool>,
}

impl UnknownServices {
    /// Returns the sender and its receiver. Up to `most` services can be queued.
    pub fn new(most: usize) -> (Self, Receiver<Adopted>) {
        let (inbox, unknown_services) = sync_channel(most);
        let sender = Self { inbox: Some(inbox), adopted: Arc::default() };
        (sender, unknown_services)
    }

    /// Sets whether unknown services are adopted. At first they are not.
    pub fn adopt(&self, adopt: bool) {
        self.adopted.store(adopt, Relaxed);
    }

    /// Returns whether unknown services are adopted.
    pub fn are_adopted(&self) -> bool {
        self.adopted.load(Relaxed)
    }

    /// Reports a service. If the reader is behind, the next beat reports it again.
    pub fn report(&self, service: Adopted) {
        if let Some(inbox) = &self.inbox {
            let _ = inbox.try_send(service);
        }
    }
}
