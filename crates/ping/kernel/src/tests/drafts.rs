//! Random frames: usually with a valid message, and with little that is wrong.

use probe_common::{
    stamp::{STAMP_PORT, StampPacket},
    wire::Message,
};
use proptest::{
    prelude::*,
    sample::{Index, select},
};

use super::*;

/// The targets that messages are about: of each family one for each kind of probe.
pub const TARGETS: u32 = 6;

/// Pings that each of them has got, and the newest beat of the service.
pub const SENT: u32 = 100;

/// The service that beats.
pub const SERVICE: [u64; 2] = [11, 22];

/// The formats that a message can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageFormat {
    Udp,
    Stamp,
    EchoRequest,
    EchoReply,
}

/// Damage to the bytes of a frame.
#[derive(Clone, Debug)]
pub enum Damage {
    Byte(Index, u8),
    /// To one of the headers.
    Header(usize, u8),
    /// The frame ends here.
    End(Index),
    /// More bytes follow than the headers say.
    Longer(usize),
}

/// What a frame is made of: usually a valid message, and little that is wrong.
#[derive(Clone, Debug)]
pub struct Draft {
    /// Its time is how long ago it was sent, ns.
    message: Message,
    /// In place of those that fit.
    kind: Option<Kind>,
    target: Option<u32>,
    key: usize,
    pub format: MessageFormat,
    is_ipv6: bool,
    /// Overrides for this end and for the other one.
    ports: [Option<u16>; 2],
    vlan: Vec<u16>,
    options: u8,
    fragment: Option<u16>,
    protocol: Option<u8>,
    damage: Vec<Damage>,
}

/// Usually the first, and otherwise any.
fn mostly<T>(usual: impl Strategy<Value = T> + 'static) -> BoxedStrategy<T>
where
    T: Arbitrary<Strategy: 'static>,
{
    prop_oneof![29 => usual, 1 => any::<T>()].boxed()
}

fn messages() -> impl Strategy<Value = Message> {
    let times = select(vec![0, 0, 2_500_000_000, 5_000_000_000]);
    let identity = SERVICE.map(|name| mostly(Just(name)));
    let numbers = (mostly(SENT - 70..=SENT + 10), mostly(Just(EPOCH)), mostly(Just(0_u32)));
    let all = (mostly(Just(0_u8)), mostly(times), identity, numbers, any::<[u32; 2]>());
    all.prop_map(|(flags, time, [received, sent], (seq, epoch, session), [health, boot])| Message {
        flags,
        seq,
        epoch,
        health,
        time,
        received,
        sent,
        boot,
        session,
        ..Message::ping(0, 0, 0, 0)
    })
}

fn damages() -> impl Strategy<Value = Damage> {
    prop_oneof![
        (any::<Index>(), 1..=u8::MAX).prop_map(|(at, change)| Damage::Byte(at, change)),
        (0..60_usize, 1..=u8::MAX).prop_map(|(at, change)| Damage::Header(at, change)),
        any::<Index>().prop_map(Damage::End),
        (1..60_usize).prop_map(Damage::Longer),
    ]
}

/// Usually nothing, and otherwise one of these.
fn seldom<T: Clone + std::fmt::Debug + 'static>(
    values: &[T],
) -> impl Strategy<Value = Option<T>> + use<T> {
    prop_oneof![19 => Just(None), 1 => select(values.to_vec()).prop_map(Some)]
}

/// Returns frames for a program that looks at these ports, among others.
pub fn drafts(ports: &[u16]) -> impl Strategy<Value = Draft> {
    let formats = [
        MessageFormat::Udp,
        MessageFormat::Udp,
        MessageFormat::Stamp,
        MessageFormat::EchoRequest,
        MessageFormat::EchoReply,
    ];
    let kinds = [Kind::Ping, Kind::Pong, Kind::Beat, Kind::Ack];
    let vlan = prop::collection::vec(select(vec![0x8100_u16, 0x88a8, 0x0806]), 0..4);
    let wrapping = (
        prop_oneof![9 => Just(Vec::new()), 1 => vlan],
        prop_oneof![9 => Just(0_u8), 1 => 0..=10_u8],
        seldom(&[0_u16, 0x2000, 1, 0x8000]),
        seldom(&[0_u8, 1, 6, 17, 58]),
    );
    let targets: Vec<u32> = (0..TARGETS + 4).chain([u32::MAX]).collect();
    let whom = (
        seldom(&kinds),
        seldom(&targets),
        select(vec![0_usize, 0, 0, 0, 1, 1, 2]),
        prop_oneof![2 => Just(None), 1 => select(ports.to_vec()).prop_map(Some)],
        seldom(&[0_u16, 1]),
    );
    let damage = prop::collection::vec(damages(), 1..3);
    let all = (
        messages(),
        whom,
        select(formats.to_vec()),
        any::<bool>(),
        wrapping,
        prop_oneof![3 => Just(Vec::new()), 1 => damage],
    );
    all.prop_map(
        |(message, (kind, target, key, port, other_port), format, is_ipv6, wrapping, damage)| {
            let (vlan, options, fragment, protocol) = wrapping;
            Draft {
                message,
                kind,
                target,
                key,
                format,
                is_ipv6,
                ports: [port, other_port],
                vlan,
                options,
                fragment,
                protocol,
                damage,
            }
        },
    )
}

impl Draft {
    /// Returns the frame: on its way from the monitor to a host (`to_host`), or back. `at_monitor` is where the program runs.
    pub fn frame(&self, to_host: bool, at_monitor: bool) -> Vec<u8> {
        let (mut monitor, mut host) = ends()[usize::from(self.is_ipv6)];
        if to_host && self.format == MessageFormat::Stamp {
            host.set_port(STAMP_PORT);
        }
        let mut ends = [&mut monitor, &mut host];
        if !at_monitor {
            ends.reverse();
        }
        for (end, port) in ends.into_iter().zip(self.ports) {
            end.set_port(port.unwrap_or(end.port()));
        }
        let packet = self.message(to_host).encode(&self.key());
        let (source, destination) = if to_host { (monitor, host) } else { (host, monitor) };
        let frame = TestFrame::new(source, destination, &packet);
        let ping = StampPacket::ping(&packet);
        let mut frame = match self.format {
            MessageFormat::Udp => frame,
            MessageFormat::EchoRequest => frame.echo(false),
            MessageFormat::EchoReply => frame.echo(true),
            MessageFormat::Stamp if to_host => frame.stamp(&ping),
            MessageFormat::Stamp => frame.stamp(&ping.answer(7, 9, 64).unwrap_or(ping)),
        };
        frame.vlan.clone_from(&self.vlan);
        frame.options = self.options;
        frame.fragment = self.fragment.unwrap_or(frame.fragment);
        frame.protocol = self.protocol.unwrap_or(frame.protocol);
        let mut bytes = frame.bytes();
        for damage in &self.damage {
            let length = bytes.len();
            match damage {
                Damage::Byte(at, change) => bytes[at.index(length)] ^= change,
                Damage::Header(at, change) => bytes[at % length] ^= change,
                // The kernel runs no program over less.
                Damage::End(at) => bytes.truncate(at.index(length).max(14)),
                Damage::Longer(more) => bytes.resize(length + more, 0xa5),
            }
        }
        bytes
    }

    fn key(&self) -> Key {
        [keys()[0], keys()[1], Key::from_bytes([3; 16])][self.key]
    }

    fn message(&self, to_host: bool) -> Message {
        let is_beat = self.ports[0] == Some(BEAT_PORT);
        let (kind, probe) = match self.format {
            MessageFormat::Udp if is_beat => (Kind::Beat, 0),
            MessageFormat::Udp if to_host => (Kind::Ping, 0),
            MessageFormat::Udp => (Kind::Pong, 0),
            MessageFormat::EchoRequest | MessageFormat::EchoReply => (Kind::Ping, 1),
            MessageFormat::Stamp => (Kind::Ping, 2),
        };
        let target = if is_beat { 0 } else { 3 * u32::from(self.is_ipv6) + probe };
        let Message { seq, epoch, .. } = self.message;
        let target = self.target.unwrap_or(target);
        let time = now().wrapping_sub(self.message.time);
        if self.format == MessageFormat::Stamp {
            // It has no room for more.
            return Message::ping(target, seq, epoch, time);
        }
        Message { kind: self.kind.unwrap_or(kind), target, time, ..self.message }
    }
}
