//! Today's commands ask a monitor of commit a0978bf. The mock has that version's paths, parameters, fields and refusals.

use std::{
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    thread,
    time::Duration,
};

use heartprobe_tests::{
    daemon::{Daemon, heartprobe},
    net::Net,
    process::{Process, poll},
    require_root,
};
use serde_json::{Value, json};

use crate::views::top::Screen;

const WITHIN: Duration = Duration::from_secs(20);

/// More than one answer holds.
const EVENTS: u64 = 1_500;
const TARGETS: u64 = 1_200;

/// Starts the mock, and returns its address.
fn start() -> String {
    start_at(TcpListener::bind("127.0.0.1:0").unwrap())
}

fn start_at(listener: TcpListener) -> String {
    let url = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            // A client may leave before it has its answer.
            let _ = serve(&client);
        }
    });
    url
}

fn serve(mut client: &TcpStream) -> Option<()> {
    let mut request = BufReader::new(client);
    let lines = request.by_ref().lines().map_while(Result::ok);
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
    request.read_exact(&mut body).ok()?;
    let path = head.first()?.split(' ').nth(1)?.strip_prefix("/api/v1/")?;
    let (status, answer) = match answer(path, &body) {
        Ok(answer) => (200, answer),
        Err((status, detail)) => {
            (status, json!({"title": null, "status": status, "detail": detail}))
        }
    };
    write!(client, "HTTP/1.1 {status} Answer\r\nConnection: close\r\n\r\n{answer}\n").ok()
}

fn answer(path: &str, body: &[u8]) -> Result<Value, (u16, String)> {
    let (path, query) = path.split_once('?').unwrap_or((path, ""));
    let query: Vec<_> = query.split('&').filter_map(|pair| pair.split_once('=')).collect();
    let value = |name| query.iter().find(|pair| pair.0 == name).map(|pair| pair.1);
    let number = |name, usual: u64| value(name).map_or(usual, |text| text.parse().unwrap());
    let accept = |known: &str| match query
        .iter()
        .find(|pair| !known.split(' ').any(|name| name == pair.0))
    {
        Some((name, _)) => {
            Err((400, format!("{name}: unknown field `{name}`, expected one of {known}")))
        }
        None if value("state").is_some_and(|states| states.contains("lossy")) => {
            Err((400, r#"state: unknown state "lossy"; the states are pending, up"#.to_owned()))
        }
        None => Ok(()),
    };
    Ok(match path {
        "events" => {
            accept("since until group target state limit after")?;
            let ids = (1..number("after", EVENTS + 1)).rev();
            let ids: Vec<_> = ids.take(number("limit", 100) as usize).collect();
            let next = ids.last().filter(|&&id| id > 1).map(u64::to_string);
            json!({"events": ids.into_iter().map(event).collect::<Value>(), "next": next, "missing": null})
        }
        "report" => {
            accept("since until group limit")?;
            let groups =
                ["web", "db"].map(|group| times(json!({"group": group, "targets": TARGETS / 2})));
            let targets = (0..number("limit", 100))
                .map(|number| times(json!({"group": "web", "target": format!("web-{number}")})));
            json!({
                "since": "2026-01-01T00:00:00Z", "until": "2026-01-31T00:00:00Z", "missing": null,
                "groups": groups, "targets": targets.collect::<Value>(),
            })
        }
        "targets" => {
            accept("group label state text maintenance order limit skip after")?;
            json!({"fleet": 1, "next": null, "targets": [{
                "group": "web", "target": "listed-host", "address": "192.0.2.1:4862", "labels": {}, "elsewhere": false,
                "state": "dead", "since": "2026-01-31T03:00:00.000Z", "age_seconds": 75.5, "cause": "3 missed in a row",
                "flapping": false, "maintenance": null, "missed": 3, "pings": {"sent": 100, "answered": 97, "late": 0},
                "rtt_seconds": null, "rtt_quantiles": null, "cpu_load": null, "memory_used": null, "worst_path": null, "services": [],
            }]})
        }
        "summary" => {
            accept("group label")?;
            json!({
                "fit": true, "quorum": null, "actions_held": false, "failed_lists": [], "mass_failures": [],
                "groups": [{"group": "web", "targets": {"dead": 1}, "services": {}, "maintenance": {}, "service_maintenance": {}}],
            })
        }
        "states" => json!({"fleet": 1, "groups": [{"group": "web", "states": "4"}]}),
        "maintenance" if body.is_empty() => json!([]),
        "maintenance" => {
            let request: Value = serde_json::from_slice(body).unwrap();
            let mut names = request.as_object().unwrap().keys();
            if let Some(name) =
                names.find(|name| !["hosts", "for", "reason"].contains(&name.as_str()))
            {
                return Err((
                    400,
                    format!(
                        "unknown field `{name}`, expected one of `hosts`, `for`, `reason` at line 1 column 50"
                    ),
                ));
            }
            json!({
                "id": "0badcafe", "hosts": "web/web-1", "targets": 1, "first": [{"group": "web", "target": "web-1"}],
                "since": "2026-01-31T03:00:00Z", "until": "2026-01-31T04:00:00Z", "reason": request["reason"],
            })
        }
        _ => return Err((404, "there is no such path".to_owned())),
    })
}

fn event(id: u64) -> Value {
    json!({
        "id": id, "time": "2026-01-31T03:00:00.000Z", "group": "web", "target": format!("web-{id}"), "service": null,
        "from": "critical", "to": "dead", "cause": "3 missed in a row",
    })
}

fn times(mut row: Value) -> Value {
    let times = json!({
        "availability": 0.75, "outages": 2, "up_seconds": 180.0, "down_seconds": 60.0, "unknown_seconds": 5.0,
        "mean_outage_seconds": 30.0, "longest_outage_seconds": 40.0,
    });
    row.as_object_mut().unwrap().extend(times.as_object().unwrap().clone());
    row
}

/// Runs a command that must end with this exit code, and returns its output and its log.
#[track_caller]
fn run(url: &str, arguments: &str, code: i32) -> [String; 2] {
    let output = heartprobe().args(arguments.split(' ')).args(["--url", url]).output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{arguments}: {output:?}");
    [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap())
}

#[test]
fn events_of_an_old_monitor_are_printed() {
    let url = start();
    for arguments in ["events", "events --output json --since 2026-01-31"] {
        assert!(run(&url, arguments, 0)[0].contains("web-1500"));
    }
    let [csv, _] = run(&url, "events --csv", 0);
    let rows = (1..=EVENTS).rev().map(|id| {
        format!("2026-01-31T03:00:00.000Z,web,web-{id},,critical,dead,3 missed in a row,")
    });
    assert!(csv.starts_with("time,group,target,service,from,to,cause,failed_checks\n"));
    assert!(csv.lines().skip(1).eq(rows), "{csv}");
    assert_eq!(run(&url, "events --csv --limit 5", 0)[0].lines().count(), 6);

    let follower = Process::start_here(heartprobe().args(["events", "--follow", "--url", &url]));
    let shown = poll(WITHIN, || follower.stdout().contains("web-1500").then_some(()));
    assert!(shown.is_some(), "{}", follower.stderr());
}

#[test]
fn report_of_an_old_monitor_has_only_its_figures() {
    let url = start();
    let [csv, log] = run(&url, "report --csv", 0);
    let lines: Vec<_> = csv.lines().collect();
    assert_eq!(
        [lines[0], lines[1], lines[3]],
        [
            "group,target,availability,outages,down_seconds,mean_outage_seconds,longest_outage_seconds,up_seconds,unknown_seconds",
            "web,,0.75,2,60,30,40,180,5",
            "web,web-0,0.75,2,60,30,40,180,5"
        ]
    );
    assert_eq!(lines.len(), 3 + 1_000);
    assert!(log.contains("the 1000 of 1200 targets"), "{log}");
    let [csv, log] = run(&url, "report --csv --limit 5", 0);
    assert_eq!((csv.lines().count(), &*log), (3 + 5, ""));
    let [table, _] = run(&url, "report", 0);
    assert!(table.contains("\nweb ") && !table.contains("\nall "), "{table}");
}

#[test]
fn top_shows_the_hosts_of_an_old_monitor() {
    require_root!();
    let net = Net::new();
    start_at(net.monitor.enter(|| TcpListener::bind(Daemon::web())).unwrap());
    Screen::open(&net).until("listed-host");
}

#[test]
fn new_commands_and_flags_say_that_the_monitor_is_too_old() {
    let url = start();
    for (arguments, lack) in [
        ("incidents", "this command"),
        ("jobs", "this command"),
        ("mesh", "this command"),
        ("events --maintenance", "\"maintenance\""),
        ("events --maintenance --csv", "\"maintenance\""),
        ("report --by site", "\"by\""),
        ("report --objective 99 --csv", "\"objective\""),
        ("targets --state lossy", "\"lossy\""),
        ("maintenance add web-1 --for 1h --reason fan --start 2h", "\"start\""),
    ] {
        let [output, log] = run(&url, arguments, 2);
        assert!(
            output.is_empty()
                && log.contains(&format!("the monitor at {url} is too old"))
                && log.contains(lack),
            "{arguments}: {output}{log}"
        );
    }
    for (arguments, code) in [
        ("status", 2),
        ("targets", 0),
        ("maintenance list", 0),
        ("maintenance add web-1 --for 1h --reason fan", 0),
    ] {
        assert_eq!(run(&url, arguments, code)[1], "", "{arguments}");
    }
}
