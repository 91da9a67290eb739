//! Every parser of what comes from outside, as a fuzzer calls it: whatever the bytes are, it reads or refuses them. What it
//! accepts can be written, and read again.
//!
//! `cargo xtask fuzz` looks for bytes that break this. The unit tests change the samples that it has found.

#![expect(clippy::missing_panics_doc, reason = "a panic is what the fuzzer looks for")]

use std::{net::SocketAddr, path::Path, sync::LazyLock};

use heartprobe_agent as host;
use heartprobe_cluster::{ballot::Ballot, gossip::Gossip, members::MemberStatus};
use heartprobe_config as config;
use heartprobe_fleet::Query;
use heartprobe_history::record;
use heartprobe_mesh_agent::{
    agent::{MeshAgent, Route},
    wire as mesh_wire,
};
use heartprobe_net::network;
use heartprobe_pipeline::{SavedCounters, SavedVerdicts};
use heartprobe_probes::{kinds, protocol};
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    agent_note::{AgentNote, HeardNotes, LastHeartbeat},
    session::Senders,
};
use heartprobe_yaml::problem::Problems;
use probe_common::{
    beat::Beat,
    icmp::Echo,
    maps::{ProbeKind, Settings},
    pong::Pong,
    row::Row,
    siphash::{Key, siphash24_bytes},
    wire::{LEN, Packet},
    witness::{self, WitnessRequest},
};

/// A parser.
pub type Parser = fn(&[u8]);

/// Each parser by its name, which is also that of its fuzz target and of the folder with its samples.
pub const PARSERS: [(&str, Parser); 15] = [
    ("wire", wire),
    ("agent_note", agent_note),
    ("mesh", mesh),
    ("answer", answer),
    ("server", server),
    ("config", config),
    ("agent_config", agent_config),
    ("file_sd", file_sd),
    ("saved_verdicts", saved_verdicts),
    ("saved_counters", saved_counters),
    ("history", history),
    ("netlink", netlink),
    ("vote", vote),
    ("gossip", gossip),
    ("member", member),
];

/// Messages between monitors, reflectors and agents.
pub fn wire(bytes: &[u8]) {
    let Ok(packet) = Packet::from_bytes(bytes) else {
        return;
    };
    assert_eq!(packet.to_bytes(), bytes);
    let keys = [Key::from_bytes([1; 16]), Key::from_bytes([2; 16])];
    // No fuzzer finds the right tag.
    let mut signed = packet;
    signed.sign(&keys[0]);
    assert!(signed.signed_by(&keys[0]));
    let _ = Beat::verify(&signed, &keys);
    if let Ok(message) = packet.message() {
        let again = message.encode(&keys[0]);
        assert_eq!(again.message().ok(), Some(message));
        WitnessRequest::read(&message);
        witness::read_report(&message);
    }
}

/// The notes about one service, one after the other, from somebody who has the key.
pub fn agent_note(bytes: &[u8]) {
    let mut notes = HeardNotes::default();
    let beat = LastHeartbeat::default();
    let at = Moment(1);
    let packets = bytes.chunks(LEN).map(Packet::from_bytes);
    for message in packets.filter_map(|packet| packet.ok()?.message().ok()) {
        if let Some(note) = AgentNote::decode(&message) {
            assert_eq!(AgentNote::decode(&note.encode(&message)), Some(note));
        }
        notes.receive(&message, at, beat, &Senders::default());
        let text = notes.failure(beat, at).map(ToString::to_string);
        assert!(!text.is_some_and(|text| text.contains(heartprobe_values::is_invisible)));
    }
}

/// Messages of the mesh, from somebody who has the key.
pub fn mesh(bytes: &[u8]) {
    let key = Key::from_bytes([1; 16]);
    let signed = [bytes, &siphash24_bytes(&key, bytes).to_be_bytes()].concat();
    let Ok((header, body, _)) = mesh_wire::decode(&signed, &[key; 2]) else {
        return;
    };
    let again = mesh_wire::encode(&header, &body, &key);
    assert_eq!(mesh_wire::decode(&again, &[key; 2]), Ok((header, body.clone(), key)));
    let route = Route { socket: 0, monitor: ([192, 0, 2, 1], 1).into(), local: None, key };
    let answer = MeshAgent::new(Some(key)).hear((header, body), route, Moment(1 << 40), |_| true);
    assert!(answer.is_none_or(|answer| answer.len() <= signed.len()));
}

/// Answers to pings, as sockets receive them.
pub fn answer(bytes: &[u8]) {
    let row = Row::default();
    row.open();
    let settings = Settings { rows: 1, ..Settings::default() };
    for (_, probe) in ProbeKind::WORDS {
        let _ = Pong::read(bytes, probe, std::slice::from_ref(&row), &settings, 1 << 40);
    }
    Echo::quoted(bytes);
}

/// What a server sends to each probe that asks it. The result does not depend on how the bytes
/// arrive.
pub fn server(bytes: &[u8]) {
    static QUERIES: LazyLock<Vec<Query>> = LazyLock::new(|| {
        let config = "groups:
          - {name: a, probe: http, targets: [a], http: {body_matches: 'a.b', body_not_matches: c, follow_redirects: on}}
          - {name: b, probe: dns, targets: [a], dns: {query_name: a, answer_matches: 'A.*7$'}}
          - name: c
            probe: tcp
            targets: ['a:1']
            query_response: [{expect: '^2(.*)', send: 'PASS sesame $1'}, {expect_bytes: ab}, {expect: c$}]";
        let classes = read_config(config.as_bytes()).expect("it is valid").classes;
        classes.into_iter().filter_map(|class| class.query).collect()
    });
    let to = SocketAddr::from(([192, 0, 2, 1], 80));
    for query in &*QUERIES {
        let [whole, in_parts] = [bytes.len().max(1), 3].map(|size| {
            let mut probe = kinds::begin(query, None, to);
            protocol::play(&mut *probe, bytes, size)
                .0
                .map(drop)
                .map_err(|failed| failed.to_string())
        });
        assert_eq!(whole.is_ok(), in_parts.is_ok());
        let cause = whole.err().unwrap_or_default();
        assert!(!cause.contains(['\n', '"', '\\']), "{cause}");
        let has_sent_password = cause.contains("; step") && !cause.contains("; step 1");
        assert!(!has_sent_password || !cause.contains("sesame"), "{cause}");
    }
}

/// The monitor's configuration.
pub fn config(bytes: &[u8]) {
    read_config(bytes);
}

fn read_config(bytes: &[u8]) -> Option<config::Config> {
    let mut problems = Problems::new(Path::new("heartprobe.yml"));
    let config = config::parse(
        bytes,
        Path::new("/nowhere"),
        &crate::features::all().sections(),
        &mut problems,
    );
    let is_valid = problems.len() == 0;
    assert!(config.is_some() || !is_valid, "refused without a reason");
    let text = problems.into_errors().to_string();
    assert!(!text.contains('\0'), "{text}");
    config.filter(|_| is_valid)
}

/// The agent's configuration.
pub fn agent_config(bytes: &[u8]) {
    let mut problems = Problems::new(Path::new("agent.yml"));
    let config = host::config::parse(bytes, Path::new("/nowhere"), &mut problems);
    assert!(config.is_some() || problems.len() > 0, "refused without a reason");
}

/// A file of targets, as YAML and as JSON.
pub fn file_sd(bytes: &[u8]) {
    let group = b"groups: [{name: web, file_sd_configs: [{files: [web.yml]}]}]";
    let config = read_config(group);
    let source = config.as_ref().and_then(|config| config.sources.first());
    let source = source.expect("this configuration is valid");
    for file in ["web.yml", "web.json"].map(Path::new) {
        let mut problems = Problems::new(file);
        let listing = source.parse(file, bytes, None, &mut problems);
        assert!(listing.is_some() || problems.len() > 0, "refused without a reason");
    }
}

/// The verdicts that outlive a restart, unpacked.
pub fn saved_verdicts(bytes: &[u8]) {
    let _ = SavedVerdicts::parse(bytes);
}

/// The counters that outlive a restart, unpacked.
pub fn saved_counters(bytes: &[u8]) {
    let _ = SavedCounters::parse(bytes.to_vec());
}

/// The events on disk.
pub fn history(bytes: &[u8]) {
    let (records, _) = record::decode(&mut bytes.to_vec());
    for record in records {
        let mut again = record.encode().expect("memory has room");
        assert_eq!(record::decode(&mut again), (vec![record], 0));
    }
}

/// What the kernel tells about interfaces, routes and neighbours.
pub fn netlink(bytes: &[u8]) {
    network::read(bytes);
}

/// The votes of another monitor.
pub fn vote(bytes: &[u8]) {
    if let Some(ballot) = Ballot::decode(bytes) {
        assert_eq!(Ballot::decode(&ballot.encode()), Some(ballot));
    }
}

/// What a monitor says of itself.
pub fn member(bytes: &[u8]) {
    let mut status = MemberStatus::default();
    if status.update(bytes) {
        let mut again = MemberStatus::default();
        assert!(again.update(&status.encode()));
        // Only an older release writes that it cannot.
        assert_eq!(again, MemberStatus { reads_plain_topics: true, ..status });
    }
}

/// The gossip of another monitor that has the key, but perhaps another version.
pub fn gossip(bytes: &[u8]) {
    let mut gossip = Gossip::new(1, &[2], 7, 1);
    let from = SocketAddr::from(([192, 0, 2, 2], 4864));
    gossip.set_configured(2, vec![from]);
    let now = Moment(1 << 40);
    let _ = gossip.receive(bytes, from, now);
    assert!(gossip.turn(now) > now);
    gossip.take_messages();
}

#[cfg(test)]
mod tests {
    use std::{fs, sync::LazyLock};

    use proptest::{prelude::*, sample::Index};

    use super::*;

    /// The samples of each parser.
    static SAMPLES: LazyLock<Vec<Vec<Vec<u8>>>> = LazyLock::new(|| {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../fuzz/corpus");
        let samples = PARSERS.iter().map(|(name, _)| {
            let files = fs::read_dir(folder.join(name)).unwrap();
            let mut files: Vec<_> = files.map(|file| file.unwrap().path()).collect();
            files.sort();
            files.iter().map(|file| fs::read(file).unwrap()).collect()
        });
        samples.collect()
    });

    #[test]
    fn samples_are_read_or_refused() {
        for ((name, parse), samples) in PARSERS.iter().zip(&*SAMPLES) {
            assert!(!samples.is_empty(), "no samples for {name}");
            for sample in samples {
                parse(sample);
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(10_000))]

        #[test]
        fn changed_samples_are_read_or_refused(
            parser in 0..PARSERS.len(),
            sample: Index,
            changes in prop::collection::vec((any::<Index>(), any::<u8>()), 0..4),
            end: Index,
        ) {
            let mut bytes = sample.get(&SAMPLES[parser]).clone();
            for (at, byte) in changes {
                if !bytes.is_empty() {
                    let at = at.index(bytes.len());
                    bytes[at] = byte;
                }
            }
            // Half of them stay whole.
            bytes.truncate(end.index(2 * bytes.len() + 1));
            PARSERS[parser].1(&bytes);
        }
    }
}
