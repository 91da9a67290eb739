//! What users of a released version rely on works in every later build. The files in
//! `compatibility/` come from the builds of commits a0978bf (0.1.0), 3ca598b6 (0.2.0), 013ae201
//! (0.8.0), ad68c7ef (0.9.0) and 67b41946 (0.11.0), and of 0.3.0: add to them, but change nothing
//! that they have.

use std::{
    fs,
    io::{BufRead as _, BufReader},
    net::TcpListener,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, SystemTime},
};

use heartprobe_tests::{
    daemon::{Daemon, State, folder, heartprobe},
    http,
    net::Net,
    process::{Process, poll},
    require_root,
};
use rustix::process::Signal;
use serde_json::Value;

/// Until something is done, on a busy machine.
const WITHIN: Duration = Duration::from_secs(20);

fn released(name: &str) -> PathBuf {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    tests.join("e2e/releases/compatibility").join(name)
}

/// Returns what a command prints; it must succeed.
fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn json(daemon: &Daemon<'_>, path: &str) -> Value {
    let answer = daemon.get(path).unwrap();
    assert_eq!(answer.status, 200, "{path}: {}", answer.body);
    serde_json::from_str(&answer.body).unwrap()
}

fn replace_in(file: &Path, old: &str, new: &str) {
    let text = fs::read_to_string(file).unwrap();
    assert!(text.contains(old), "{old}: {text}");
    fs::write(file, text.replace(old, new)).unwrap();
}

/// Copies the released storage, and moves the times that expire to the present: verdicts count for an hour, and maintenance ends.
/// The history is limited by size alone.
fn copy_storage(to: &Path) {
    const SAVED_AT: u128 = 1_798_250_053_754_715_524;
    const CLOCK_OFFSET: u128 = 1_798_246_434_017_618_503;
    output(Command::new("cp").arg("-RT").arg(released("storage")).arg(to));

    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_nanos();
    let verdicts = to.join("verdicts.json");
    output(Command::new("gzip").arg("-d").arg(to.join("verdicts.json.gz")));
    for time in [SAVED_AT, CLOCK_OFFSET] {
        let moved = time + now - SAVED_AT;
        replace_in(&verdicts, &time.to_string(), &moved.to_string());
    }
    output(Command::new("gzip").arg(verdicts));

    for (old, new) in
        [("2026-12-26T01:54:05Z", "1 minute ago"), ("2026-12-26T03:54:05Z", "2 hours")]
    {
        let new = output(Command::new("date").args(["-u", "+\"%FT%TZ\"", "-d", new]));
        replace_in(&to.join("maintenance.json"), &format!("\"{old}\""), new.trim());
    }
}

/// Waits for a webhook with this id.
fn until_webhook(receiver: &TcpListener, id: &str) -> Option<()> {
    receiver.set_nonblocking(true).unwrap();
    poll(WITHIN, || {
        let (stream, _) = receiver.accept().ok()?;
        stream.set_read_timeout(Some(WITHIN)).unwrap();
        let lines = BufReader::new(stream).lines().map_while(Result::ok);
        let mut head = lines.take_while(|line| !line.is_empty());
        head.any(|line| line.eq_ignore_ascii_case(&format!("webhook-id: {id}"))).then_some(())
    })
}

/// No reflector, sender of beats or list server runs here, so only the storage can be the source of what is asserted.
#[test]
fn released_storage_is_opened_whole() {
    require_root!();
    let net = Net::new();
    let storage = folder();
    copy_storage(storage.path());
    let config = fs::read_to_string(released("storage/heartprobe.yml")).unwrap();
    let receiver = net.monitor.enter(|| TcpListener::bind("127.0.0.1:9080"));
    let receiver = receiver.unwrap();
    let daemon = Daemon::run_in(storage, &net.monitor, &config);

    // Counters go on, and verdicts are not made a second time.
    daemon.until_state("silent", State::Zombie);
    daemon.until_state("127.0.0.4", State::Zombie);
    let scrape = daemon.until_state("worker", State::Dead);
    assert_eq!(scrape.pongs("answers"), Some(32));
    assert_eq!(scrape.fate("ok"), 32);
    assert_eq!(scrape.sum("heartprobe_service_beats_total", &[]), 1);
    for (group, state, count) in [("listed", "zombie", 1), ("jobs", "dead", 2)] {
        let labels = [("group", group), ("state", state)];
        let changes = scrape.count("heartprobe_state_changes_total", &labels);
        assert_eq!(changes, Some(count), "{group}\n{}", daemon.log());
    }

    let listed = json(&daemon, "/api/v1/targets?group=listed");
    assert_eq!(listed["targets"][0]["labels"]["rack"], "r7", "{listed}");

    let windows = json(&daemon, "/api/v1/maintenance");
    assert_eq!(windows[0]["hosts"], "web/repaired", "{windows}");
    assert_eq!(windows[0]["reason"], "a new disk", "{windows}");

    let time = "since=2026-12-26T01:54:05Z&until=2026-12-26T01:54:14Z";
    let history = json(&daemon, &format!("/api/v1/events?{time}"));
    let events = history["events"].as_array().unwrap();
    assert_eq!(events.len(), 14, "{history}");
    let first_cause = "2 missed in a row; 127.0.0.2 says port unreachable";
    assert_eq!(events[13]["cause"], first_cause, "{history}");

    let report = json(&daemon, &format!("/api/v1/report?{time}"));
    let groups = report["groups"].as_array().unwrap().iter();
    let outages: Vec<_> = groups.map(|group| &group["outages"]).collect();
    assert_eq!(outages, [2, 2, 1], "{report:#}");

    let delivered = until_webhook(&receiver, "85344b5f94eef840");
    assert!(delivered.is_some(), "{}", daemon.log());
    for complaint in ["cannot use", "set aside", "too old"] {
        assert_eq!(daemon.lines_with(complaint), [""; 0]);
    }
}

/// Reads a list whose lines are `SUBJECT | NAME NAME ..`.
fn promised(list: &str) -> Vec<(String, Vec<String>)> {
    let text = fs::read_to_string(released(list)).unwrap();
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let rows = lines.map(|line| {
        let (subject, names) = line.split_once(" |").unwrap();
        let names = names.split_whitespace().map(str::to_owned);
        (subject.to_owned(), names.collect())
    });
    rows.collect()
}

fn assert_names(subject: &str, names: &[String], text: &str) {
    let words: Vec<_> = text.split([' ', ',', '=', '[', '\n']).collect();
    for name in names {
        // Help marks a flag that can be repeated with dots.
        let is_there = words.iter().any(|word| word.trim_end_matches('.') == name);
        assert!(is_there, "{subject}: {name} is gone from: {text}");
    }
}

#[test]
fn released_commands_and_flags_exist() {
    for (command, flags) in promised("flags.txt") {
        let help = output(heartprobe().args(command.split(' ').skip(1)).arg("--help"));
        // Descriptions and examples may name a flag that is gone.
        let options = help.lines().filter(|line| !line.starts_with("        "));
        let options = options.map(str::trim).filter(|line| line.starts_with('-'));
        let options: Vec<_> = options.filter_map(|line| line.split("  ").next()).collect();
        assert_names(&command, &flags, &options.join("\n"));
    }
}

/// The error for an unknown key lists the keys that are known in its place.
#[test]
fn released_configuration_keys_exist() {
    let folder = folder();
    let valid = "groups: [{name: a, targets: []}]";
    fs::write(folder.path().join("valid.yml"), valid).unwrap();
    for (subject, keys) in promised("keys.txt") {
        let (kind, text) = subject.split_once(' ').unwrap();
        let arguments = match kind {
            "monitor" => "check-config --no-dns --config.file",
            "agent" => "agent --check --config.file",
            "client" => "targets --url http://127.0.0.1:9 --http.config.file",
            _ => "check-config --no-dns --config.file valid.yml --web.config.file",
        };
        let text = text.replace('?', "zzzzzzzz: 1");
        fs::write(folder.path().join("tried.yml"), text).unwrap();
        let mut check = heartprobe();
        check.args(arguments.split(' ')).arg("tried.yml");
        let checked = check.current_dir(folder.path()).output().unwrap();
        assert_eq!(checked.status.code(), Some(2), "{subject}: {checked:?}");
        let errors = String::from_utf8(checked.stderr).unwrap();
        let known = errors
            .lines()
            .find_map(|line| line.split_once("zzzzzzzz: unknown key; the keys here are "));
        let (_, known) = known.unwrap_or_else(|| panic!("{subject}: {errors}"));
        assert_names(&subject, &keys, known);
    }
}

/// No single scrape has every metric. A unit test holds `metrics.md` against the code.
#[test]
fn released_metrics_are_documented() {
    let monitor = include_str!("../../../docs/reference/metrics.md");
    for (metric, kind) in promised("metrics.txt") {
        let heading = format!("### `{metric}` · {}", kind[0]);
        assert!(monitor.contains(&heading), "{heading} is gone");
    }
    let agent = include_str!("../../../docs/reference/agent.md");
    for (metric, labels) in promised("agent-metrics.txt") {
        let row = agent.split_once(&format!("| `{metric}` |"));
        let (_, row) = row.unwrap_or_else(|| panic!("{metric} is gone"));
        assert_names(&metric, &labels, row.split_once('|').unwrap().0);
    }
}

/// Returns the schema of a field of the object that `schema` describes, or of the objects that it
/// holds as a list or a map.
fn field_schema<'a>(description: &'a Value, schema: &'a Value, name: &str) -> Option<&'a Value> {
    let reference = schema["$ref"].as_str();
    let referenced = reference.and_then(|path| description.pointer(path.trim_start_matches('#')));
    let combined =
        ["allOf", "anyOf", "oneOf"].into_iter().filter_map(|key| schema[key].as_array()).flatten();
    let mut parts = referenced
        .into_iter()
        .chain(schema.get("items"))
        .chain(schema.get("additionalProperties"))
        .chain(combined);
    schema["properties"]
        .get(name)
        .or_else(|| parts.find_map(|part| field_schema(description, part, name)))
}

/// The test `answers_are_as_described` holds `openapi.json` against real answers.
#[test]
fn released_api_fields_are_described() {
    let description: Value =
        serde_json::from_str(include_str!("../../../docs/openapi.json")).unwrap();
    for (subject, fields) in promised("fields.txt") {
        let words: Vec<&str> = subject.split(' ').collect();
        let operation = &description["paths"][words[1]][words[0]];
        let body = match words[2] {
            "request" => &operation["requestBody"],
            status => &operation["responses"][status],
        };
        let mut object = &body["content"]["application/json"]["schema"];
        for parent in &words[3..] {
            object = field_schema(&description, object, parent)
                .unwrap_or_else(|| panic!("{subject}: {parent} is gone"));
        }
        for field in fields {
            let schema = field_schema(&description, object, &field);
            assert!(schema.is_some(), "{subject}: {field} is gone");
        }
    }
}

#[test]
fn released_routes_and_labels_are_served() {
    require_root!();
    let net = Net::new();
    let mut reflect = heartprobe();
    reflect.args(["reflect", "--listen", "127.0.0.1:4862"]);
    let _reflector = Process::start(&net.monitor, &mut reflect);
    let storage = folder();
    copy_storage(storage.path());
    let config = fs::read_to_string(released("storage/heartprobe.yml")).unwrap();
    let config = config + "jobs: [{name: nightly, every: 1day}]\n";
    let daemon = Daemon::run_in(storage, &net.monitor, &config);
    daemon.until_state("answers", State::Up);

    for subject in ["--host worker --service backup", "--job nightly"] {
        let mut beat = heartprobe();
        beat.args(["beat", "--to", "127.0.0.1"]).args(subject.split(' '));
        let mut beat = Process::start(&net.monitor, &mut beat);
        assert!(beat.exit(WITHIN).success());
    }
    for (series, labels) in promised("labels.txt") {
        daemon.until(&format!("{series} has {labels:?}"), WITHIN, |scrape| {
            scrape.all(&series, &[]).any(|sample| {
                let has = |label| sample.labels.iter().any(|(name, _)| name == label);
                labels.iter().all(has)
            })
        });
    }

    let description = json(&daemon, "/api/v1/openapi.json");
    for (route, parameters) in promised("api.txt") {
        let (method, path) = route.split_once(' ').unwrap();
        let operation = &description["paths"][path][method];
        assert!(operation.is_object(), "{route} is gone");
        let known = operation["parameters"].as_array().into_iter().flatten();
        let known: Vec<_> = known.filter_map(|known| known["name"].as_str()).collect();
        assert_names(&route, &parameters, &known.join(" "));
    }
    for (path, methods) in promised("routes.txt") {
        for method in methods {
            let request = || match &*method {
                "POST" => http::post(&net.monitor, Daemon::web(), &path, ""),
                "PUT" => http::put(&net.monitor, Daemon::web(), &path),
                _ => daemon.get(&path),
            };
            let served = poll(WITHIN, || request().ok().filter(|it| it.status == 200));
            assert!(served.is_some(), "{method} {path}: {:?}", request());
        }
    }
}

#[test]
fn second_monitor_without_a_storage_path_runs_without_storage() {
    require_root!("unshare");
    let net = Net::new();
    let [files, var_lib, temporary] = [folder(), folder(), folder()];
    let config = files.path().join("heartprobe.yml");
    fs::write(&config, "xdp: off\ngroups: [{name: a, targets: [127.0.0.1]}]").unwrap();
    let start = |address: &str| {
        // The default folder of this machine stays untouched.
        let mut run = Command::new("unshare");
        run.args(["--mount", "sh", "-c", r#"mount --bind "$0" /var/lib && exec "$@""#]);
        run.arg(var_lib.path()).arg(heartprobe().get_program());
        run.args(["run", "--web.listen-address", address, "--config.file"]);
        run.arg(&config).env("TMPDIR", temporary.path());
        let monitor = Process::start(&net.monitor, &mut run);
        let ready = poll(WITHIN, || {
            let answer = http::get(&net.monitor, address.parse().unwrap(), "/-/ready");
            answer.ok().filter(|answer| answer.status == 200)
        });
        assert!(ready.is_some(), "{}", monitor.stderr());
        monitor
    };
    let first = start("127.0.0.1:9862");
    let mut second = start("127.0.0.1:9863");
    let temporary_folders = || fs::read_dir(temporary.path()).unwrap().count();
    assert_eq!(temporary_folders(), 1);
    second.signal(Signal::TERM);
    assert!(second.exit(WITHIN).success());

    let log = second.stderr();
    assert!(log.contains("running without storage"), "{log}");
    assert!(log.contains(&format!("(process {})", first.id())), "{log}");
    assert!(!first.stderr().contains("without storage"));
    assert_eq!(temporary_folders(), 0);
    assert!(var_lib.path().join("heartprobe/lock").exists());
}
