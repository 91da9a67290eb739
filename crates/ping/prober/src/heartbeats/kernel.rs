//! Decides what eBPF may do with the beats of a service. It leaves the others to the sockets.

use std::net::IpAddr;

use heartprobe_rows::key_id::KeyId;
use probe_common::{beat::Beat, index::ServiceIndex};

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
        let may_ack = known.wants_acks && is_certain && is_from_host;
        check.set_ack_permit(may_ack.then(|| known.ack_permit(row)));
    }

    /// Ends eBPF's acks for a sender that its address no longer matches with a service.
    pub(super) fn withdraw_alias(&mut self, beat: &Beat, source: IpAddr) {
        if let Some(&number) = self.aliases.get(&beat.identity())
            && let Some(known) = self.get_mut(number)
            && known.has_address(source)
            && known.arrival.take().is_some()
        {
            self.opened.push(number);
        }
    }
}
