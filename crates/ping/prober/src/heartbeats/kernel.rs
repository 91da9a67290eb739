//! Decides what eBPF may do with the beats of a service. It leaves the others to the sockets.

use heartprobe_rows::key_id::KeyId;
use probe_common::index::ServiceIndex;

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
        // The beats of namesakes and of renamed hosts are attributed one by one.
        let is_renamed = sessions.is_named(service) && row.identity() != known.name;
        let is_certain = known.claim().is_none() && !is_renamed;
        let source = known.arrival.map(|last| last.source);
        let is_from_host = source.is_some() && source == known.address;
        let needs_sockets = self
            .hosts
            .get(known.target)
            .is_some_and(|host| host.needs_sockets);
        let may_ack = known.wants_acks && !needs_sockets && is_certain && is_from_host;
        check.set_ack_permit(may_ack.then(|| known.ack_permit(row)));
    }

    /// Leaves the next beats of aliases with this host identity to the sockets, because a target
    /// now has that name.
    pub(super) fn recheck_aliases(&mut self, host: u64) {
        for (_, &number) in self.aliases.range([host, 0]..=[host, u64::MAX]) {
            if let Some(Some(known)) = self.known.get_mut(number.get()) {
                known.arrival = None;
                self.opened.push(number);
            }
        }
    }
}
