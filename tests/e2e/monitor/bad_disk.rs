//! Runs every owner of saved state through a full, a failing, a slow and a damaged disk.
//!
//! The seed chooses the order in which slow files answer, and how each file is damaged.

use std::{fs, net::TcpStream, path::Path, process::Command, thread::sleep, time::Duration};

use heartprobe_tests::{
    daemon::{Daemon, State, folder, heartprobe},
    http,
    net::Net,
    process::{Process, eventually},
    require_root,
};
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng, seq::SliceRandom as _};
use rustix::process::Signal;

use super::stored_site::{
    DEAD, LATER, Mount, Site, SlowFiles, WITHIN, ZOMBIE, files_in, open_ids, replaced_files_in, run,
};
use crate::hosts::jobs::until_job;

const SHOP: &str = "198.19.3.1";

/// What the warning calls the state of each owner, and the file that has it.
const OWNERS: [(&str, &str); 16] = [
    ("certificates", "certificates.json.gz"),
    ("counters", "counters.gz"),
    ("delay history", "latency"),
    ("events", "events"),
    ("hold", "actions/resumed"),
    ("identity", "identity.json"),
    ("incidents", "incidents/open.json.gz"),
    ("maintenance", "maintenance.json"),
    ("name holders", "name-holders.json.gz"),
    ("progress of actions", "actions/fence.json"),
    ("roster", "roster"),
    ("runs of jobs", "jobs.json.gz"),
    ("start times", "starts.json.gz"),
    ("steps of actions", "action-steps.jsonl"),
    ("target lists", "lists"),
    ("verdicts", "verdicts.json.gz"),
];

#[test]
fn every_owner_outlasts_a_full_a_slow_and_a_damaged_disk() {
    require_root!("openssl");
    // The root folder and the configuration take both inodes.
    play(1, "nr_inodes=2", "No space left on device");
}

#[test]
fn every_owner_outlasts_a_failing_a_slow_and_a_damaged_disk() {
    require_root!("openssl");
    play(2, "ro", "Read-only file system");
}

/// `fault` is the mount option with which the monitor starts, and `error` what writes then get.
fn play(seed: u64, fault: &str, error: &str) {
    let mut random = SmallRng::seed_from_u64(seed);
    let net = Net::new();
    let files = folder();
    let _shop = serve_tls(&net, files.path());
    let list = files.path().join("shop.json");
    fs::write(&list, format!(r#"[{{"targets": ["{SHOP}"], "labels": {{"__name": "shop"}}}}]"#))
        .unwrap();
    let group = format!(
        "- {{name: d, probe: tls, port: 443, tls_config: {{insecure_skip_verify: true}}, \
         relabel_configs: [{{source_labels: [__name], target_label: target}}], \
         file_sd_configs: [{{files: ['{}']}}]}}",
        list.display()
    );
    let storage = folder();
    let _disk =
        Mount::new(&["-t", "tmpfs", "-o", "size=8m,nr_inodes=1000", "none"], storage.path());
    let mut program = Command::new("sh");
    let remount = format!("mount -o remount,{fault} {}", storage.path().display());
    program.args(["-c", &format!(r#"{remount} && exec "$0" "$@""#)]);
    program.arg(heartprobe().get_program());

    let (site, daemon) = Site::start_by(program, storage, &net, &group);
    outlast_failed_writes(&site, &daemon, error);
    let daemon = outlast_slow_reads(&site, daemon, &mut random);
    let daemon = outlast_damage(&site, daemon, &mut random);
    outlast_damaged_records_and_lists(&site, daemon, &list);
}

fn serve_tls(net: &Net, folder: &Path) -> Process {
    let openssl = |arguments: &str| {
        let mut command = Command::new("openssl");
        command.current_dir(folder).args(arguments.split(' '));
        command
    };
    run(&mut openssl(
        "req -x509 -nodes -days 365 -subj /CN=shop -keyout key -out cert -newkey ec -pkeyopt ec_paramgen_curve:P-256",
    ));
    let arguments = format!("s_server -www -accept {SHOP}:443 -cert cert -key key");
    let server = Process::start(&net.fleet, &mut openssl(&arguments));
    assert!(eventually(WITHIN, || net.monitor.enter(|| TcpStream::connect((SHOP, 443)).is_ok())));
    server
}

/// Returns the present text of the warning `storage`, if it is open.
fn warning(daemon: &Daemon<'_>) -> Option<String> {
    let incidents = daemon.json("incidents");
    let mut open = incidents["incidents"].as_array()?.iter();
    Some(open.find(|incident| incident["scope"] == "unwatched=storage")?["summary"].to_string())
}

/// The warning names all state that cannot be saved, and lasts until all of it is saved.
fn outlast_failed_writes(site: &Site<'_>, daemon: &Daemon<'_>, error: &str) {
    let answer = site.command(&format!("maintenance add {LATER} --for 1h --reason firmware"));
    assert!(answer.contains("a restart undoes it"), "{answer}");
    let answer = http::delete(&site.net.monitor, Daemon::web(), "/api/v1/actions/hold").unwrap();
    assert!(answer.body.contains("a restart forgets it"), "{}", answer.body);

    let mut unnamed: Vec<_> = OWNERS.iter().map(|(content, _)| *content).collect();
    let are_all_named = eventually(2 * WITHIN, || {
        let text = warning(daemon).unwrap_or_default();
        unnamed.retain(|content| !text.contains(error) || !text.contains(content));
        unnamed.is_empty()
    });
    assert!(are_all_named, "{unnamed:?}: {:?}\n{}", warning(daemon), daemon.log());
    site.until(daemon, "the warning", || site.messages_with("unwatched=storage").len() == 1);

    run(Command::new("mount").args(["-o", "remount,rw,nr_inodes=1000"]).arg(&site.storage));
    site.until(daemon, "its end", || site.messages_with("unwatched=storage").len() == 2);
    for (_, file) in OWNERS {
        // The start times are removed once a run has lasted.
        assert!(site.storage.join(file).exists() || file == "starts.json.gz", "{file}");
    }
    daemon.until_incidents_are_saved();
    daemon.until_action_is_saved("page", r#""action":"end""#);
}

/// Nothing is repeated or forgotten, in whichever order the files are read.
fn outlast_slow_reads<'net>(
    site: &Site<'_>,
    daemon: Daemon<'net>,
    random: &mut SmallRng,
) -> Daemon<'net> {
    let ids = open_ids(&daemon);
    let messages = site.lines("messages");
    let mut slow = SlowFiles::default();
    let daemon = daemon.restart_unready(Signal::KILL, || {
        let mut files = replaced_files_in(&site.storage);
        // Only the time of the hold is read, and a saved list only if its source fails.
        files.retain(|file| {
            !file.ends_with("resumed") && !file.starts_with(site.storage.join("lists"))
        });
        files.shuffle(random);
        slow = SlowFiles::new(files);
    });
    daemon.until("an answer", WITHIN, |scrape| scrape.state(LATER) == Some(State::Up));
    while let Some(file) = slow.take_first() {
        sleep(Duration::from_millis(random.random_range(0..400)));
        file.answer();
    }
    until_job(&daemon, "backup", "failed");
    site.until(&daemon, "the same state", || {
        let scrape = daemon.scrape();
        scrape.state(DEAD) == Some(State::Dead)
            && scrape.state(ZOMBIE) == Some(State::Zombie)
            && open_ids(&daemon) == ids
            && daemon.json("maintenance").to_string().contains("firmware")
    });
    let has_changed = || site.lines("messages") != messages;
    assert!(!eventually(Duration::from_secs(10), has_changed), "{:#?}", site.lines("messages"));
    daemon
}

/// Each damaged file is reported and kept, and nothing counts as recovered.
fn outlast_damage<'net>(
    site: &Site<'_>,
    daemon: Daemon<'net>,
    random: &mut SmallRng,
) -> Daemon<'net> {
    let mut files = Vec::new();
    let daemon = daemon.restart_unready(Signal::TERM, || {
        files = replaced_files_in(&site.storage);
        let is_unread = |file: &Path| {
            ["resumed", "upgraded", "ended.jsonl"].iter().any(|name| file.ends_with(name))
                || file.starts_with(site.storage.join("lists"))
        };
        files.retain(|file| !is_unread(file));
        for file in &files {
            let mut content = fs::read(file).unwrap();
            // A crash can cut the files that are appended to, so a cut does not count as damage.
            let is_appended =
                file.ends_with("hosts.register") || file.ends_with("action-steps.jsonl");
            match random.random_range(0..if is_appended { 1 } else { 4 }) {
                0 => content[..16].fill(random.random_range(1..9)),
                1 => content.truncate(random.random_range(1..16)),
                2 => content.fill(0),
                _ => content.clear(),
            }
            fs::write(file, content).unwrap();
        }
    });
    let count = format!("{} files such as", files.len());
    site.until(&daemon, &format!("the warning about {files:?}"), || {
        warning(&daemon).is_some_and(|text| text.contains(&count))
    });
    for file in files.iter().filter(|file| !file.ends_with("action-steps.jsonl")) {
        assert!(file.with_extension("unusable").exists(), "{}", file.display());
    }
    site.until(&daemon, "the outage pages again", || {
        let pages = site.messages_with("page start");
        pages.iter().filter(|page| page.contains(DEAD)).count() == 2
    });
    assert_eq!(site.messages_with("lost stored").len(), 1);
    assert_eq!(site.messages_with("never answered"), [""; 0]);
    let recoveries = site.messages_with("to=up");
    assert!(recoveries.iter().all(|message| message.contains("=storage")), "{recoveries:?}");
    daemon
}

/// These get a run of their own, because the text of a warning has no room for all state.
fn outlast_damaged_records_and_lists(site: &Site<'_>, daemon: Daemon<'_>, list: &Path) {
    let storage = &site.storage;
    let daemon = daemon.restart_unready(Signal::TERM, || {
        let events = files_in(&storage.join("events")).into_iter().max().unwrap();
        let first_end = fs::read(&events).unwrap().iter().position(|&byte| byte == 0).unwrap();
        let events = fs::File::options().write(true).open(events).unwrap();
        // The disk has lost all blocks after the first record.
        events.set_len(first_end as u64 + 4).unwrap();
        events.set_len(1 << 16).unwrap();
        let mut files = files_in(&storage.join("lists"));
        files.retain(|file| file.extension().is_some_and(|suffix| suffix == "json"));
        files.extend(["roster/members.1", "incidents/ended.jsonl"].map(|name| storage.join(name)));
        for file in files {
            let mut content = fs::read(&file).unwrap();
            content[..16].fill(1);
            fs::write(file, content).unwrap();
        }
        // A saved list is read only if its source fails.
        fs::write(list, "[{").unwrap();
    });
    let parts =
        ["events and outages", "removed hosts", "ended incidents", "target lists", ": 4 files"];
    site.until(&daemon, "the warning about four files", || {
        warning(&daemon).is_some_and(|text| parts.iter().all(|part| text.contains(part)))
    });
}
