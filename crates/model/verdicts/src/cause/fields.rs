//! The values that a cause can hold, and their places in the facts and in the bits of a verdict.

use std::{net::IpAddr, sync::Arc};

use super::facts::CauseFacts;
use crate::{
    connection::{FailedProbe, Failure, FailureDetail},
    rejection::RejectionReason,
};

/// One of several dead services of a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadService {
    /// Its name.
    pub name: Arc<str>,
    /// Whether it reported a failure, rather than fell silent.
    pub has_failed: bool,
}

/// Names a service of the host: for `true` one whose beats arrive, and otherwise a silent one.
pub(super) type FindService<'a> = &'a mut dyn FnMut(bool) -> Arc<str>;

/// How one value of a cause is kept.
pub(super) trait Field {
    type Value;

    fn write(value: &Self::Value, facts: &mut CauseFacts);

    fn read(facts: &CauseFacts) -> Self::Value;

    /// Returns the value's bits in the figure of a verdict, which is at most `max`.
    fn pack(_value: &Self::Value, _max: u32) -> u32 {
        0
    }

    /// Reverses [`Self::pack`]; `None` if a later release has written the figure.
    fn unpack(_figure: u32, _service: FindService<'_>) -> Option<Self::Value> {
        Some(Self::read(&CauseFacts::default()))
    }

    /// Returns whether [`Self::unpack`] cannot restore the value.
    fn is_lost(_value: &Self::Value) -> bool {
        false
    }
}

/// A number, above the `SHIFT` bits of another value.
pub(super) struct Shifted<const SHIFT: u32>;

/// The only number of a cause.
pub(super) type Number = Shifted<0>;

/// A number beside an [`IcmpError`].
pub(super) type NumberWithError = Shifted<3>;

impl<const SHIFT: u32> Field for Shifted<SHIFT> {
    type Value = u32;

    fn write(number: &u32, facts: &mut CauseFacts) {
        facts.number = Some((*number).into());
    }

    fn read(facts: &CauseFacts) -> u32 {
        facts.number.unwrap_or_default() as u32
    }

    fn pack(number: &u32, max: u32) -> u32 {
        (*number).min(max >> SHIFT) << SHIFT
    }

    fn unpack(figure: u32, _: FindService<'_>) -> Option<u32> {
        Some(figure >> SHIFT)
    }
}

/// A number of monitors, beside their [`Total`].
pub(super) struct Monitors;

impl Field for Monitors {
    type Value = u8;

    fn write(some: &u8, facts: &mut CauseFacts) {
        facts.number = Some((*some).into());
    }

    fn read(facts: &CauseFacts) -> u8 {
        facts.number.unwrap_or_default() as u8
    }

    fn pack(some: &u8, max: u32) -> u32 {
        Shifted::<8>::pack(&(*some).into(), max)
    }

    fn unpack(figure: u32, _: FindService<'_>) -> Option<u8> {
        Some((figure >> 8) as u8)
    }
}

/// The number of all monitors.
pub(super) struct Total;

impl Field for Total {
    type Value = u8;

    fn write(all: &u8, facts: &mut CauseFacts) {
        facts.total = Some(*all);
    }

    fn read(facts: &CauseFacts) -> u8 {
        facts.total.unwrap_or_default()
    }

    fn pack(all: &u8, _: u32) -> u32 {
        (*all).into()
    }

    fn unpack(figure: u32, _: FindService<'_>) -> Option<u8> {
        Some(figure as u8)
    }
}

/// The reason of an ICMP error.
pub(super) struct IcmpError;

impl Field for IcmpError {
    type Value = RejectionReason;

    fn write(error: &RejectionReason, facts: &mut CauseFacts) {
        facts.details.icmp_error = Some(*error);
    }

    fn read(facts: &CauseFacts) -> RejectionReason {
        facts.details.icmp_error.unwrap_or(RejectionReason::Other)
    }

    fn pack(error: &RejectionReason, _: u32) -> u32 {
        *error as u32
    }

    fn unpack(figure: u32, _: FindService<'_>) -> Option<RejectionReason> {
        let error = RejectionReason::ALL.get(figure as usize & 7);
        Some(error.copied().unwrap_or(RejectionReason::Other))
    }
}

/// The sender of an ICMP error.
pub(super) struct Sender;

impl Field for Sender {
    type Value = Option<IpAddr>;

    fn write(sender: &Option<IpAddr>, facts: &mut CauseFacts) {
        facts.details.sender = *sender;
    }

    fn read(facts: &CauseFacts) -> Option<IpAddr> {
        facts.details.sender
    }

    fn is_lost(sender: &Option<IpAddr>) -> bool {
        sender.is_some()
    }
}

/// How a probe that connects has failed.
pub(super) struct Probe;

impl Field for Probe {
    type Value = FailedProbe;

    fn write(probe: &FailedProbe, facts: &mut CauseFacts) {
        match probe.failure {
            Failure::Status(status) => facts.number = Some(status.into()),
            failure => facts.details.failure = Some(failure),
        }
        match &probe.detail {
            Some(FailureDetail::RedirectedTo(server)) => {
                facts.details.redirected_to = Some(Box::from(&**server));
            }
            Some(FailureDetail::Answer(words)) => facts.details.answer = Some(Box::from(&**words)),
            None => {}
        }
    }

    fn read(facts: &CauseFacts) -> FailedProbe {
        let status = Failure::Status(facts.number.unwrap_or_default() as u16);
        let server = facts.details.redirected_to.as_deref().map(Arc::from);
        let words = facts.details.answer.as_deref().map(Arc::from);
        FailedProbe {
            failure: facts.details.failure.unwrap_or(status),
            detail: server.map(FailureDetail::RedirectedTo).or(words.map(FailureDetail::Answer)),
        }
    }

    fn pack(probe: &FailedProbe, max: u32) -> u32 {
        u32::from(probe.failure.to_number()).min(max)
    }

    fn unpack(figure: u32, _: FindService<'_>) -> Option<FailedProbe> {
        Failure::from_number(figure as u16).map(FailedProbe::from)
    }

    fn is_lost(probe: &FailedProbe) -> bool {
        probe.detail.is_some()
    }
}

/// The name of a host; empty if it is not known.
pub(super) struct Name;

impl Field for Name {
    type Value = Arc<str>;

    fn write(name: &Arc<str>, facts: &mut CauseFacts) {
        facts.names = Vec::from_iter((!name.is_empty()).then(|| (**name).into()));
    }

    fn read(facts: &CauseFacts) -> Arc<str> {
        facts.names.first().map_or_else(Arc::default, |name| (**name).into())
    }

    fn is_lost(name: &Arc<str>) -> bool {
        !name.is_empty()
    }
}

/// The name of a service. The reader of a verdict finds it among the services of the host.
pub(super) struct Service<const IS_BEATING: bool>;

pub(super) type BeatingService = Service<true>;

pub(super) type SilentService = Service<false>;

impl<const IS_BEATING: bool> Field for Service<IS_BEATING> {
    type Value = Arc<str>;

    fn write(name: &Arc<str>, facts: &mut CauseFacts) {
        Name::write(name, facts);
    }

    fn read(facts: &CauseFacts) -> Arc<str> {
        Name::read(facts)
    }

    fn unpack(_: u32, service: FindService<'_>) -> Option<Arc<str>> {
        Some(service(IS_BEATING))
    }
}

/// Several dead services. The reader of a verdict finds them too.
pub(super) struct Services;

impl Field for Services {
    type Value = Arc<[DeadService]>;

    fn write(services: &Self::Value, facts: &mut CauseFacts) {
        let name = |service: &DeadService| Box::from(&*service.name);
        facts.names = services.iter().map(name).collect();
        let failed = services.iter().filter(|service| service.has_failed);
        facts.details.failed = failed.map(name).collect();
    }

    fn read(facts: &CauseFacts) -> Self::Value {
        let services = facts.names.iter().map(|name| DeadService {
            name: (**name).into(),
            has_failed: facts.details.failed.contains(name),
        });
        services.collect()
    }
}

/// The names of several hosts.
pub(super) struct Names;

impl Field for Names {
    type Value = Arc<[Arc<str>]>;

    fn write(names: &Self::Value, facts: &mut CauseFacts) {
        facts.names = names.iter().map(|name| (**name).into()).collect();
    }

    fn read(facts: &CauseFacts) -> Self::Value {
        facts.names.iter().map(|name| (**name).into()).collect()
    }

    fn is_lost(names: &Self::Value) -> bool {
        !names.is_empty()
    }
}

/// Free text; empty if it is not known.
pub(super) struct Description;

impl Field for Description {
    type Value = Arc<str>;

    fn write(text: &Arc<str>, facts: &mut CauseFacts) {
        facts.details.description = (!text.is_empty()).then(|| (**text).into());
    }

    fn read(facts: &CauseFacts) -> Arc<str> {
        facts.details.description.as_deref().map_or_else(Arc::default, Arc::from)
    }

    fn is_lost(text: &Arc<str>) -> bool {
        !text.is_empty()
    }
}

/// The planned end of a maintenance window, and its description. No verdict has this value.
pub(super) struct Window;

impl Field for Window {
    type Value = Arc<(Option<u64>, String)>;

    fn write(window: &Self::Value, facts: &mut CauseFacts) {
        facts.number = window.0;
        facts.details.description = Some(window.1.as_str().into());
    }

    fn read(facts: &CauseFacts) -> Self::Value {
        let description = facts.details.description.as_deref().unwrap_or_default();
        Arc::new((facts.number, description.to_owned()))
    }
}
