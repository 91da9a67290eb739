//! Decides what eBPF may do with the beats of a service. It leaves the others to the sockets.

use std::net::IpAddr;

use heartprobe_rows::{key_id::KeyId, sessions::Sessions};
use probe_common::{index::ServiceIndex, row::Row};

use super::Heartbeats;
use crate::context::Context;

impl Heartbeats {
    /// Lets eBPF handle the beats that are like the service's last one at a socket.
    pub(super) fn restrict_kernel(&self, context: &Context, service: ServiceIndex) {
        let Some(known) = self.get(service) else {
            return;
        };
        let (table, sessions) = (&context.observed.table, &context.observed.sessions);
        let index = sessions.row_index(service);
        let (row, check) = (&table.rows()[index], &table.hosts()[index]);
        table.clocks()[index].set_beat_source(known.required_source().map(Into::into));
        check.set_beat_key(sessions.key(service).get().map(KeyId::get));
        let source = self.certain_source(service, row, sessions);
        let needs_sockets = self
            .hosts
            .get(known.target)
            .is_some_and(|host| host.needs_sockets);
        let may_ack = known.wants_acks && !needs_sockets && source.is_some();
        check.set_ack_permit(may_ack.then(|| known.ack_permit(row)));
    }

    /// Returns the address of a service's host, if beats from there with the identity in `row` need
    /// no attribution. Those of namesakes and of renamed hosts always do.
    pub(super) fn certain_source(
        &self,
        service: ServiceIndex,
        row: &Row,
        sessions: &Sessions,
    ) -> Option<IpAddr> {
        let known = self.get(service)?;
        let is_renamed = sessions.is_named(service) && row.identity() != known.name;
        let source = known.arrival?.source;
        (known.claim().is_none() && !is_renamed && known.address == Some(source)).then_some(source)
    }

    /// Leaves the next beats of aliases with this host identity to the sockets, because a target
    /// now has that name.
    pub(super) fn recheck_aliases(&mut self, host: u64) {
        for number in self.aliases.of_host(host) {
            if let Some(Some(known)) = self.known.get_mut(number.get()) {
                known.arrival = None;
                self.opened.push(number);
            }
        }
    }
}
