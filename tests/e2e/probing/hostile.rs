//! What is not a right pong changes no verdict, in either direction, and is counted as what it is.

use std::net::SocketAddr;

use heartprobe_tests::{
    behaviour::{
        Behaviour, answer, both, echo, from_stranger, replay, signed_lie, silent, tampered,
        wrong_key, wrong_port,
    },
    config::{after, fleet},
    daemon::{Daemon, State},
    junk::{Flood, Junk, PING_PORT},
    net::Net,
    peer::Host,
    require_root,
};

/// The target.
const HOST: &str = "198.19.0.1";

/// One behaviour, made as often as it is needed.
type Hostile = fn() -> Behaviour;

/// Beside right answers the host stays up; in place of them it is dead, and stays so. Each wrong pong is counted.
fn changes_nothing(hostile: Hostile, fate: &str) {
    for xdp in ["auto", "off"] {
        let net = Net::new();
        let host = Host::start(&net.fleet, HOST);
        let config = format!("xdp: {xdp}\n{}", fleet(&[HOST]));
        let daemon = Daemon::run(&net.monitor, &config);
        let before = daemon.until_state(HOST, State::Up);

        host.now(both(answer(), hostile()));
        let counted =
            daemon.until(&format!("three {fate} pongs (xdp: {xdp})"), after(5), |scrape| {
                assert_eq!(scrape.state(HOST), Some(State::Up));
                scrape.fate(fate) >= before.fate(fate) + 3
            });
        daemon.holds(HOST, State::Up, 3);
        // A right pong may be late on a busy machine, so that fate is checked when none is left.
        for other in ["duplicate", "stale", "forged", "malformed"] {
            if other != fate {
                assert_eq!(counted.fate(other), before.fate(other), "{other} in place of {fate}");
            }
        }

        host.now(hostile());
        let died = daemon.until_state(HOST, State::Dead);
        let dead = daemon.holds(HOST, State::Dead, 3);
        assert!(dead.fate(fate) > counted.fate(fate));
        for other in ["ok", "late"] {
            assert_eq!(dead.fate(other), died.fate(other), "{other} in place of {fate}");
        }
        assert_eq!(dead.changes_to("up"), 1, "up again: {}", daemon.log());
    }
}

#[test]
fn pong_with_another_key_is_forged() {
    require_root!();
    changes_nothing(wrong_key, "forged");
}

#[test]
fn pong_with_a_flipped_bit_is_forged() {
    require_root!();
    changes_nothing(|| tampered(|bytes| bytes[12] ^= 1), "forged");
}

#[test]
fn pong_from_another_port_is_forged() {
    require_root!();
    changes_nothing(wrong_port, "forged");
}

#[test]
fn pong_from_another_host_is_forged() {
    require_root!();
    changes_nothing(|| from_stranger(SocketAddr::from(([198, 19, 0, 66], 4862))), "forged");
}

#[test]
fn log_names_the_source_of_forged_pongs() {
    require_root!();
    let stranger = SocketAddr::from(([198, 19, 0, 66], 4862));
    for (hostile, line) in [
        (wrong_key(), "pongs from 198.19.0.1:4862 have an invalid signature".to_owned()),
        (
            from_stranger(stranger),
            format!("{stranger} answers pings that were sent to 198.19.0.1:4862"),
        ),
    ] {
        let net = Net::new();
        let host = Host::start(&net.fleet, HOST);
        host.now(hostile);
        let daemon = Daemon::run(&net.monitor, &fleet(&[HOST]));
        daemon.until_logged(&line);
        daemon.until_state(HOST, State::Dead);
        daemon.holds(HOST, State::Dead, 3);
        daemon.logged_once(&line);
    }
}

#[test]
fn truncated_pong_is_malformed() {
    require_root!();
    changes_nothing(|| tampered(|bytes| bytes.truncate(63)), "malformed");
}

#[test]
fn one_byte_pong_is_malformed() {
    require_root!();
    changes_nothing(|| tampered(|bytes| bytes.truncate(1)), "malformed");
}

#[test]
fn empty_datagram_is_malformed() {
    require_root!();
    changes_nothing(|| tampered(Vec::clear), "malformed");
}

#[test]
fn oversized_pong_is_malformed() {
    require_root!();
    changes_nothing(|| tampered(|bytes| bytes.extend([0; 8])), "malformed");
}

#[test]
fn foreign_protocol_is_malformed() {
    require_root!();
    changes_nothing(|| tampered(|bytes| bytes[..4].copy_from_slice(b"STUN")), "malformed");
}

#[test]
fn returned_ping_is_malformed() {
    require_root!();
    changes_nothing(echo, "malformed");
}

#[test]
fn pong_of_another_epoch_is_stale() {
    require_root!();
    changes_nothing(|| signed_lie(|pong| pong.epoch ^= 1), "stale");
}

#[test]
fn pong_of_an_unsent_ping_is_stale() {
    require_root!();
    // Not the very next number: a retry may have been sent with it before this pong arrives.
    changes_nothing(|| signed_lie(|pong| pong.seq += 1_000), "stale");
}

#[test]
fn pong_of_an_unknown_target_is_stale() {
    require_root!();
    changes_nothing(|| signed_lie(|pong| pong.target = u32::MAX), "stale");
}

#[test]
fn second_pong_of_a_ping_is_a_duplicate() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST]));
    let before = daemon.until_state(HOST, State::Up);
    host.now(both(answer(), answer()));
    let scrape = daemon.until("three duplicates", after(5), |scrape| scrape.fate("duplicate") >= 3);
    assert!(scrape.pongs(HOST) <= scrape.pings(HOST), "a ping is answered once");
    daemon.holds(HOST, State::Up, 3);
    assert_eq!(daemon.scrape().changes(), before.changes());
}

#[test]
fn replayed_pong_does_not_keep_a_host_alive() {
    require_root!();
    let net = Net::new();
    let (host, daemon) = Host::watched(&net, HOST, &fleet(&[HOST]));
    host.now(replay());
    daemon.until_state(HOST, State::Dead);
    let scrape = daemon.holds(HOST, State::Dead, 3);
    assert!(scrape.fate("stale") + scrape.fate("duplicate") >= 3);
}

#[test]
fn host_cannot_answer_for_another() {
    require_root!();
    let net = Net::new();
    let liar = Host::start(&net.fleet, HOST);
    let victim = Host::start(&net.fleet, "198.19.0.2");
    victim.now(silent());
    // It holds the fleet's key and claims every pong for target 0 and target 1: one of them is not itself.
    liar.now(both(signed_lie(|pong| pong.target = 0), signed_lie(|pong| pong.target = 1)));
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST, "198.19.0.2"]));
    daemon.until_state("198.19.0.2", State::Dead);
    let scrape = daemon.holds("198.19.0.2", State::Dead, 3);
    assert!(scrape.fate("forged") >= 3);
    assert_eq!(scrape.state(HOST), Some(State::Up));
}

#[test]
fn flood_of_all_kinds_of_junk_changes_no_verdict() {
    require_root!();
    let net = Net::new();
    let dead = "198.19.0.2";
    let config = format!("source_port: {PING_PORT}\n{}", fleet(&[HOST, dead]));
    let (_host, daemon) = Host::watched(&net, HOST, &config);
    let before = daemon.until_state(dead, State::Dead);
    let flood = Flood::start(&net, &Junk::ALL);
    daemon.until("all fates", after(20), |scrape| {
        let pongs = ["stale", "forged", "malformed"].map(|fate| scrape.fate(fate));
        pongs.iter().all(|&count| count > 5_000) && scrape.beats("forged") > 5_000
    });
    drop(flood);
    daemon.holds(HOST, State::Up, 4);
    let scrape = daemon.holds(dead, State::Dead, 4);
    assert_eq!(scrape.changes(), before.changes(), "{}", daemon.log());
}
