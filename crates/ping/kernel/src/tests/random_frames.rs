//! Random frames: each program is to make of them what [`super::model`] does. `cargo xtask fuzz programs` tries many more.

use std::{cell::Cell, collections::HashMap, fmt::Write as _};

use probe_common::{
    beat::BeatFate,
    index::{ClassIndex, RowIndex},
    maps::{Fate, ProbeKind, Reflection, Reflector},
    row::{PingAnswer, Row},
    stamp::STAMP_PORT,
    wire::{LEN, Message, Packet},
};
use proptest::{
    prelude::*,
    test_runner::{RngAlgorithm, TestRng, TestRunner},
};

use super::{
    drafts::{Draft, MessageFormat, SENT, SERVICE, TARGETS, drafts},
    model::{self, Counter, FrameFate, IpPacket, MonitorModel},
    *,
};
use crate::reflect::ReflectKernel;

/// The first and the last port of each family, and those beside them.
const AROUND: [u16; 8] = {
    let [v4, v6] = FIRST_PORTS;
    let last = ports::PORTS - 1;
    [v4 - 1, v4, v4 + last, v4 + last + 1, v6 - 1, v6, v6 + last, v6 + last + 1]
};

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

/// Tries random frames, as many as `HEARTPROBE_FRAMES` says, drawn from `HEARTPROBE_SEED`. Panics with the simplest one that
/// fails.
fn try_frames(ports: &[u16], check: impl Fn(&Draft) -> Result<(), TestCaseError>) {
    let number = |name: &str| env::var(name).ok()?.parse().ok();
    let seed = number("HEARTPROBE_SEED").unwrap_or_else(now);
    let config = ProptestConfig {
        cases: number("HEARTPROBE_FRAMES").unwrap_or(5_000) as u32,
        failure_persistence: None,
        ..ProptestConfig::default()
    };
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &bytes);
    let tried = TestRunner::new_with_rng(config, rng).run(&drafts(ports), |draft| check(&draft));
    if let Err(error) = tried {
        panic!("HEARTPROBE_SEED={seed}: {error}");
    }
}

/// What readers see of a row, but for times.
fn contents(row: &Row) -> impl PartialEq + std::fmt::Debug + use<> {
    let answered = (0..64).filter(|&seq| row.answer(seq) != PingAnswer::None);
    let (newest, _) = row.pong();
    let answered: Vec<_> = answered.collect();
    (newest, answered, row.sent(), row.received(), row.health(), row.boot())
}

/// Sets all rows to what they are before each frame.
fn reset(rows: &[Row]) {
    rows.iter().for_each(Row::clear);
    let hosts = ends().map(|(_, host)| host);
    for (row, number) in rows.iter().zip(0..TARGETS) {
        let host = hosts[number as usize / 3];
        let class = ClassIndex(number as u16 % 3);
        row.assign(Some((host.ip().into(), host.port())), class);
        for _ in 0..SENT {
            let seq = row.open();
            if seq % 4 == 0 {
                row.record(seq, 1, false, 0, 0);
            }
        }
    }
    let service = &rows[TARGETS as usize];
    service.assign_service(SERVICE);
    let [host, name] = SERVICE;
    let beat = |seq| Message::beat(host, name, seq, EPOCH, 0);
    service.open_session(&beat(SENT), 7);
    for seq in (SENT - 60..SENT).step_by(4) {
        service.record_beat(&beat(seq), 7);
    }
}

#[test]
#[ignore = "needs root"]
fn monitor_receives_random_frames_as_its_sockets_do() {
    let mut kernel = Kernel::load(sizes(TARGETS, 3, 1)).unwrap();
    let settings = settings(TARGETS);
    let classes = ProbeKind::WORDS.map(|(_, probe)| class(0, probe));
    kernel.set_settings(&settings).unwrap();
    kernel.set_classes(&classes).unwrap();
    kernel.pages().insert_service(SERVICE, RowIndex(TARGETS), TargetIndex(0)).unwrap();
    let table = kernel.table();
    let model = MonitorModel {
        settings,
        classes: classes.to_vec(),
        rows: (0..=TARGETS).map(|_| Row::default()).collect(),
        services: HashMap::from([(SERVICE, TARGETS as usize)]),
    };
    let counts = || {
        let received = kernel.counters().fates();
        [&received.fates[..], &received.beats].concat()
    };

    let ports = [&AROUND[..], &[BEAT_PORT; 24]].concat();
    try_frames(&ports, |draft| {
        reset(table.rows());
        reset(&model.rows);
        let frame = draft.frame(false, true);
        let expected = model.receive(&frame, now());
        let mut counted = counts();
        let (action, out) = run(kernel.receive(), &frame).unwrap();
        for (before, after) in counted.iter_mut().zip(counts()) {
            *before = after - *before;
        }
        let place = |fate| match fate {
            Counter::Pong(fate) => fate as usize,
            Counter::Beat(fate) => Fate::ALL.len() + fate as usize,
        };
        let told = format!("{expected:?}, not {action} and {counted:?}: {}", hex(&frame));
        prop_assert!(is_as_expected(expected, action, &counted, place), "{told}");
        if let FrameFate::Limited(fate) = expected {
            let is_limited = self::is_limited(kernel.receive(), &frame, place(fate), counts);
            prop_assert!(is_limited, "of many, not all pass: {told}");
        }
        prop_assert_eq!(hex(&out), hex(&frame), "it writes nothing");
        for (row, expected) in table.rows().iter().zip(&model.rows) {
            prop_assert_eq!(contents(row), contents(expected), "{}", told);
        }
        Ok(())
    });
    let reached = counts();
    let by_daemon =
        [BeatFate::Stranger, BeatFate::Rival].map(|fate| Fate::ALL.len() + fate as usize);
    for (fate, &count) in reached.iter().enumerate() {
        assert_eq!(count > 0, !by_daemon.contains(&fate), "{reached:?}");
    }
}

/// Returns whether a program returned the right action and counted the right fate, which has this place among the counters.
fn is_as_expected<F: Copy>(
    expected: FrameFate<F>,
    action: u32,
    counted: &[u64],
    place: impl Fn(F) -> usize,
) -> bool {
    let is_untouched = action == XDP_PASS && counted.iter().all(|&count| count == 0);
    let is_consumed = |fate| {
        let position = place(fate);
        let mut all = counted.iter().enumerate();
        action == XDP_DROP && all.all(|(i, &count)| count == u64::from(i == position))
    };
    match expected {
        FrameFate::Foreign => is_untouched,
        FrameFate::Consumed(fate) => is_consumed(fate),
        FrameFate::Limited(fate) => is_untouched || is_consumed(fate),
    }
}

/// Returns whether of many such frames one is counted by the counter with this place, and none by another.
fn is_limited(
    program: BorrowedFd<'_>,
    frame: &[u8],
    place: usize,
    counts: impl Fn() -> Vec<u64>,
) -> bool {
    // More than pass at once. On a slow machine some more may pass meanwhile.
    const MANY: u32 = 300;
    const ATTEMPTS: u32 = 100;
    let before = counts();
    let is_counted = (0..ATTEMPTS).any(|_| {
        for _ in 0..MANY {
            run(program, frame).unwrap();
        }
        counts()[place] > before[place]
    });
    let counted = counts().into_iter().zip(before).enumerate();
    is_counted && { counted }.all(|(i, (after, before))| i == place || after == before)
}

#[test]
#[ignore = "needs root"]
fn host_answers_random_frames_as_its_sockets_do() {
    let mut kernel = ReflectKernel::load().unwrap();
    let reflector = Reflector {
        keys: keys(),
        health: 0x1111_2222,
        boot: 77,
        port: NonZeroU16::new(4862),
        stamp_port: NonZeroU16::new(STAMP_PORT),
        ..Reflector::default()
    };
    kernel.set(&reflector).unwrap();
    kernel.set_addresses(everything()).unwrap();
    try_frames(&[4862, STAMP_PORT, 4863], |draft| {
        let frame = draft.frame(true, false);
        let expected = model::reflect(&frame, &reflector);
        let mut counted = kernel.counts();
        let (action, out) = run(kernel.program.as_fd(), &frame).unwrap();
        for (before, after) in counted.iter_mut().zip(kernel.counts()) {
            *before = after - *before;
        }
        let place = |reflection| reflection as usize;
        let limited = FrameFate::Consumed(Reflection::Limited);
        let is_limited = expected.is_stamp && is_as_expected(limited, action, &counted, place);
        let told = format!("{action} and {counted:?}: {}", hex(&frame));
        match expected.answer {
            Ok(mut answer) if !is_limited => {
                prop_assert_eq!((action, counted), (XDP_TX, [1, 0, 0, 0]), "{}", told);
                let [asked, answered] = [&frame, &out].map(|frame| IpPacket::read(frame).unwrap());
                prop_assert_eq!(answered.checked_sum(), 0xffff, "{}", told);
                // A header that arrived damaged leaves damaged.
                prop_assert_eq!(answered.header_sum(), asked.header_sum(), "{}", told);
                for at in answered.checksums() {
                    answer[at..at + 2].copy_from_slice(&out[at..at + 2]);
                }
                prop_assert_eq!(hex(&out), hex(&answer), "{}", told);
            }
            expected => {
                let fate = expected.err().unwrap_or(limited);
                let is_right = is_limited || is_as_expected(fate, action, &counted, place);
                prop_assert!(is_right, "{fate:?}, not {told}");
                if let FrameFate::Limited(fate) = fate {
                    let counts = || kernel.counts().to_vec();
                    let is_limited =
                        self::is_limited(kernel.program.as_fd(), &frame, place(fate), counts);
                    prop_assert!(is_limited, "of many, not all pass: {told}");
                }
                prop_assert_eq!(hex(&out), hex(&frame), "{}", told);
            }
        }
        Ok(())
    });
    let [answered, forged, malformed, _] = kernel.counts();
    assert!(answered > 0 && forged > 0 && malformed > 0);
}

#[test]
#[ignore = "needs root"]
fn random_frames_leave_unchanged_unless_they_are_pings() {
    let mut kernel = Kernel::load(sizes(1, 1, 1)).unwrap();
    let settings = settings(1);
    kernel.set_settings(&settings).unwrap();
    let program = kernel.stamp().try_clone_to_owned().unwrap();
    let stamped = Cell::new(0);
    try_frames(&AROUND, |draft| {
        let frame = draft.frame(true, true);
        // The kernel runs no program over less than a header of IPv6.
        if frame.len() < 14 + 40 {
            return Ok(());
        }
        let (action, out) = run(program.as_fd(), &frame).unwrap();
        let told = hex(&frame);
        prop_assert_eq!(action, u32::MAX, "{}", told);
        let mut expected = frame.clone();
        if let Some(at) = model::leaving_ping(&frame, &settings) {
            stamped.set(stamped.get() + 1);
            let message = Packet::from_bytes(&out[at..at + LEN]).unwrap();
            prop_assert!(message.signed_by(&keys()[0]), "{}", told);
            let [before, after] = [&frame, &out].map(|frame| IpPacket::read(frame).unwrap());
            let checksum = before.checksums()[0];
            let has_none =
                draft.format == MessageFormat::Udp && frame[checksum..checksum + 2] == [0, 0];
            if !has_none {
                prop_assert_eq!(after.checked_sum(), before.checked_sum(), "{}", told);
                expected[checksum..checksum + 2].copy_from_slice(&out[checksum..checksum + 2]);
            }
            // The time and the tag.
            for part in [at + 24..at + 32, at + 56..at + 64] {
                expected[part.clone()].copy_from_slice(&out[part]);
            }
        }
        prop_assert_eq!(hex(&out), hex(&expected), "{}", told);
        Ok(())
    });
    assert!(stamped.get() > 0);
}
