//! Decides since when this machine's links could have brought a service's beats.
//!
//! A service needs the links of its host, and the link of its last beat. A link that is down
//! excuses its silence until its host is heard again, and its session then restarts.
//!
//! A pong does not vouch for a link that only beats use, such as a management network. Otherwise,
//! the failure of that link would make the services of all hosts dead.
//!
//! A link that carries only beats is known only once one of them has reached the socket.

use heartprobe_rows::outages::{HostPath, LocalOutages};
use heartprobe_time::Moment;
use probe_common::{
    index::{InterfaceIndex, ServiceIndex, TargetIndex},
    row::session::NewestBeat,
};

use super::{Heartbeats, session::ServiceSession};
use crate::context::Context;

/// Since when a service's beats can arrive, or else the interface that prevents it, if it is known.
pub(super) type LinkStatus = Result<Moment, InterfaceIndex>;

/// Returns the interface and the time of a service's last beat, if this run has received it itself.
pub(super) fn last_beat(context: &Context, service: ServiceIndex) -> (InterfaceIndex, Moment) {
    let observed = &context.observed;
    let row = observed.sessions.row_index(service);
    let interface = observed.table.hosts()[row].interface();
    let at = interface.is_known().then(|| observed.table.rows()[row].newest_beat().at);
    (interface, Moment(at.unwrap_or(0)))
}

/// Stores the interface of a service's newest beat, which arrived `at` that time, unless eBPF has.
fn store_interface(context: &Context, service: ServiceIndex, known: &ServiceSession, at: Moment) {
    let check = &context.observed.table.hosts()[context.observed.sessions.row_index(service)];
    if at == Moment(0) || known.is_from_peer {
        check.set_interface(InterfaceIndex::default());
    } else if let Some(arrival) = known.arrival().filter(|arrival| arrival.at >= at) {
        check.set_interface(arrival.interface);
    }
}

/// Returns whether this run has received a beat of a service, and so knows its link.
pub(super) fn has_link(context: &Context, service: ServiceIndex, known: &ServiceSession) -> bool {
    known.arrival().is_some() || last_beat(context, service).0.is_known()
}

/// Returns the VLAN of the beats that `receiver` gets. eBPF sees only the VLAN's parent, so the
/// last beat at the socket tells, or else the route.
fn vlan_of_beats(
    outages: &LocalOutages,
    known: &ServiceSession,
    host: &HostPath,
    receiver: InterfaceIndex,
) -> Option<InterfaceIndex> {
    let is_vlan = |&link: &_| outages.is_on(link, receiver) && !outages.is_on(receiver, link);
    match known.arrival() {
        Some(arrival) => Some(arrival.interface).filter(is_vlan),
        None => host.interfaces().into_iter().find(is_vlan),
    }
}

/// Returns whether the pongs of a host use a link.
fn has_pongs(outages: &LocalOutages, host: &HostPath, link: InterfaceIndex) -> bool {
    let is_same = |other| link == other || outages.is_on(link, other) && outages.is_on(other, link);
    is_same(host.receiver()) || is_same(host.outgoing) && outages.is_on(link, host.incoming)
}

impl Heartbeats {
    /// Notes that the link of a service has carried its last beat. Call it after the judgement,
    /// which stores that link.
    pub(crate) fn note_beat_link(&self, context: &mut Context, service: ServiceIndex) {
        let (receiver, at) = last_beat(context, service);
        if receiver.is_known()
            && context.outages.awaits_replies(at)
            && let Some(known) = self.get(service)
        {
            let host = context.host_path(known.target);
            let vlan = vlan_of_beats(&context.outages, known, &host, receiver);
            for link in vlan.into_iter().chain([receiver]) {
                context.note_reply_by(link, at);
            }
        }
    }

    /// Returns since when a service's beats can arrive.
    pub(super) fn link_status(
        &mut self,
        context: &Context,
        service: ServiceIndex,
        newest: NewestBeat,
        now: Moment,
    ) -> Option<LinkStatus> {
        let known = self.get(service)?;
        let outages = &context.outages;
        store_interface(context, service, known, Moment(newest.at));
        let target = known.target;
        let host = context.host_path(known.target);
        let (receiver, own_beat) = last_beat(context, service);
        let of_host =
            |heard| self.host_status(outages, known, &HostPath { heard, ..host }, receiver);
        let of_host = of_host(own_beat).or_else(|_| {
            let [pong, beat] = self.host_heard(context, target);
            of_host(pong.max(beat))
        });
        // Without a current link of its own, its next beat is expected where the pongs arrive.
        let is_unclear = !receiver.is_known() || known.is_vouched_for;
        let expected = is_unclear.then(|| host.receiver());
        let lossless = outages.lossless_since(expected.into_iter().chain([receiver]), &host);
        let lossless = lossless.map_err(|interface| interface.index);
        let of_beats = self.beat_link_status(context, service, newest, &host, now)?;
        Some(of_beats.and_then(|since| Ok(since.max(of_host?).max(lossless?))))
    }

    /// Returns since when the link of a service's last beat has worked, or has been vouched for.
    fn beat_link_status(
        &mut self,
        context: &Context,
        service: ServiceIndex,
        newest: NewestBeat,
        host: &HostPath,
        now: Moment,
    ) -> Option<LinkStatus> {
        let known = self.get_mut(service)?;
        let outages = &context.outages;
        let (receiver, own_beat) = last_beat(context, service);
        let vlan = vlan_of_beats(outages, known, host, receiver);
        let link = vlan.unwrap_or(receiver);
        let status = |heard| {
            let path = HostPath { heard, ..HostPath::default() };
            let since = outages.works_since([link], &path);
            since.map_err(|interface| interface.index)
        };
        // eBPF receives on for a while after a VLAN has failed, until the sender's router notices.
        let proof = |beat| if vlan.is_none() { beat } else { Moment::default() };
        let by_own_beat = status(proof(own_beat));
        // Compare the links only while both are in use: a failure may have changed the route since.
        let is_current = now.since(own_beat) < known.policy_limits(newest.session).interval;
        if by_own_beat.is_ok() && is_current && !host.is_rerouted() {
            known.shares_link = has_pongs(outages, host, link);
        }
        known.is_vouched_for &= !known.is_unchecked(newest);
        // After a failover, the old link may go on flapping without hiding the service.
        if known.is_vouched_for && known.shares_link && !has_pongs(outages, host, link) {
            return Some(Ok(Moment(0)));
        }
        if by_own_beat.is_ok() {
            return Some(by_own_beat);
        }
        let target = known.target;
        let shares_link = known.shares_link;
        let [pong, beat] = self.host_heard(context, target);
        let heard = proof(beat).max(if shares_link { pong } else { Moment(0) });
        let known = self.get_mut(service)?;
        let vouched = status(heard);
        if vouched.is_ok() && !std::mem::replace(&mut known.is_vouched_for, true) {
            known.hidden = known.hidden.max(heard);
        }
        Some(vouched)
    }

    /// Returns since when the links of a service's host have worked. `receiver` is the interface of
    /// its last beat.
    fn host_status(
        &self,
        outages: &LocalOutages,
        known: &ServiceSession,
        host: &HostPath,
        receiver: InterfaceIndex,
    ) -> LinkStatus {
        let since = outages.works_since(host.interfaces(), host);
        let since = since.map_err(|interface| interface.index)?;
        if receiver.is_known() || host.incoming.is_known() {
            return Ok(since);
        }
        // Nothing has shown the way from this host, so it may be any link that brings beats.
        let others = self.interfaces.iter().copied();
        let others = outages.works_since(others.filter(|&index| outages.exists(index)), host);
        let since = since.max(others.map_err(|interface| interface.index)?);
        let routed = match known.address() {
            _ if host.outgoing.is_known() || host.heard > Moment(0) => Some(since),
            Some(_) if outages.knows_routes() => None,
            _ => outages.any_works_since(),
        };
        Ok(since.max(routed.ok_or_else(InterfaceIndex::default)?))
    }

    /// Returns when the last answered ping to a host left, and when its last beat arrived.
    fn host_heard(&self, context: &Context, target: TargetIndex) -> [Moment; 2] {
        let pong = self.hosts.get(target).map(|host| host.answered);
        let services = self.hosts.services(target).iter();
        let beat = services.map(|&service| last_beat(context, service).1).max();
        [pong, beat].map(Option::unwrap_or_default)
    }
}
