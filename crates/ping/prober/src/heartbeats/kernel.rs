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
        let table = &context.observed.table;
        let sessions = &context.observed.sessions;
        let index = sessions.row_index(service);
        let row = &table.rows()[index];
        let check = &table.hosts()[index];
        table.clocks()[index].set_beat_source(known.required_source().map(Into::into));
        check.set_beat_key(sessions.key(service).get().map(KeyId::get));
        let source = self.known.view(table.rows(), sessions).certain_source(service);
        let needs_sockets = self.hosts.need_sockets.contains(known.target);
        let may_ack = known.wants_acks && !needs_sockets && source.is_some();
        check.set_ack_permit(may_ack.then(|| known.ack_permit(row)));
    }
}
