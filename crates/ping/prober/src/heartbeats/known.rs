//! The sessions of all services, by number.

use std::net::IpAddr;

use heartprobe_rows::sessions::Sessions;
use probe_common::{index::ServiceIndex, row::Row};

use super::session::ServiceSession;

#[derive(Default)]
pub(super) struct KnownServices(Vec<Option<ServiceSession>>);

impl KnownServices {
    /// Returns a service, if there is one with this number.
    #[inline]
    pub(super) fn get(&self, number: ServiceIndex) -> Option<&ServiceSession> {
        self.0.get(number.get())?.as_ref()
    }

    #[inline]
    pub(super) fn get_mut(&mut self, number: ServiceIndex) -> Option<&mut ServiceSession> {
        self.0.get_mut(number.get())?.as_mut()
    }

    pub(super) fn insert(&mut self, number: ServiceIndex, session: ServiceSession) {
        if self.0.len() <= number.get() {
            self.0.resize_with(number.get() + 1, || None);
        }
        self.0[number.get()] = Some(session);
    }

    pub(super) fn remove(&mut self, number: ServiceIndex) -> Option<ServiceSession> {
        self.0.get_mut(number.get())?.take()
    }

    pub(super) const fn view<'a>(
        &'a self,
        rows: &'a [Row],
        sessions: &'a Sessions,
    ) -> ServicesView<'a> {
        ServicesView { known: self, rows, sessions }
    }
}

/// The three places that hold the state of a service.
#[derive(Clone, Copy)]
pub(super) struct ServicesView<'a> {
    known: &'a KnownServices,
    rows: &'a [Row],
    pub(super) sessions: &'a Sessions,
}

impl<'a> ServicesView<'a> {
    #[inline]
    pub(super) fn get(self, number: ServiceIndex) -> Option<&'a ServiceSession> {
        self.known.get(number)
    }

    #[inline]
    pub(super) fn row(self, number: ServiceIndex) -> &'a Row {
        self.sessions.row(self.rows, number)
    }

    /// Returns whether a service is configured with this identity.
    #[inline]
    pub(super) fn has_name(self, number: ServiceIndex, identity: [u64; 2]) -> bool {
        self.get(number).is_some_and(|known| known.name == identity)
    }

    /// Returns the address of a service's host, if beats from there with the identity in its row
    /// need no attribution. Those of namesakes and of renamed hosts always do.
    pub(super) fn certain_source(self, number: ServiceIndex) -> Option<IpAddr> {
        let known = self.get(number)?;
        let is_renamed =
            self.sessions.is_named(number) && self.row(number).identity() != known.name;
        let source = known.arrival()?.source;
        (known.claim().is_none() && !is_renamed && known.address() == Some(source))
            .then_some(source)
    }
}
