//! heartprobe and its peers under the same faults at the same time: who raises false alarms, and how soon a dead host is known.
//! All of them ping the same hosts by ICMP, and a real Prometheus evaluates their alert rules.

mod policer;

use std::{
    collections::BTreeSet,
    fmt::Write as _,
    fs,
    net::Ipv4Addr,
    path::Path,
    process::Command,
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread::{self, sleep},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use comfy_table::CellAlignment;
use heartprobe_tests::{
    daemon::Daemon,
    icmp::{EchoHosts, IcmpMessage},
    net::WIRE,
    privilege,
    process::Process,
    prometheus::Prometheus,
    repository,
    worker::locked,
};
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};
use rustix::process::{Pid, Signal, kill_process};

use self::policer::Policer;
use crate::{
    fleet::{self, Fleet},
    peers::{blackbox, exporter::Exporter, smokeping},
    table,
};

/// How many hosts there are.
const HOSTS: u32 = 50;

/// Each fault has so much time, with what follows from it: the slowest rule looks at a minute.
const WINDOW: Duration = Duration::from_mins(2);

/// Until every rule knows the hosts.
const WARM_UP: Duration = Duration::from_secs(75);

/// How often Prometheus scrapes, and `fping` runs: as often as heartprobe pings by default.
const EACH: Duration = Duration::from_secs(5);

/// A fault by its name, and what makes it.
type Fault = (&'static str, fn(&Scene<'_>));

/// What happens, in this order. In the last one a host dies.
const FAULTS: [Fault; 6] =
    [
        ("monitor paused for 10 s", |scene| {
            scene.signal(Signal::STOP);
            sleep(Duration::from_secs(10));
            scene.signal(Signal::CONT);
        }),
        ("a tenth of the CPU for 30 s", |scene| {
            for _ in 0..100 {
                scene.signal(Signal::STOP);
                sleep(Duration::from_millis(270));
                scene.signal(Signal::CONT);
                sleep(Duration::from_millis(30));
            }
        }),
        ("1 % loss", |scene| {
            let rng = Mutex::new(SmallRng::seed_from_u64(1));
            scene.hosts.now(move |request| {
                let mut rng = locked(&rng);
                if rng.random_bool(0.01) { vec![] } else { vec![request.reply()] }
            });
            sleep(WINDOW);
            scene.hosts.now(answer);
        }),
        ("link down 3 times for 6 s", |scene| {
            let link = |state| scene.fleet.net.fleet.ip(&format!("link set {WIRE} {state}"));
            for _ in 0..3 {
                link("down");
                sleep(Duration::from_secs(6));
                link("up");
                sleep(Duration::from_secs(4));
            }
        }),
        ("a policer passes 70 %", |scene| {
            let policer = Mutex::new(Policer::default());
            let start = Instant::now();
            scene.hosts.now(move |request| {
                if locked(&policer).passes(request.bytes.len(), start.elapsed()) {
                    vec![request.reply()]
                } else {
                    vec![]
                }
            });
            sleep(policer::MEASURING + Duration::from_secs(90));
            scene.hosts.now(answer);
        }),
        ("a host dies", |scene| {
            let dead = scene.dead;
            scene.hosts.now(move |request| {
                if request.destination == dead { vec![] } else { vec![request.reply()] }
            });
        }),
    ];

/// A rule, and the query that tells when it is true.
struct Rule {
    monitor: &'static str,
    condition: &'static str,
    query: &'static str,
}

const RULES: [Rule; 5] = [
    Rule {
        monitor: "heartprobe",
        condition: "its own",
        query: "ALERTS{kind!=\"\", alertstate=\"firing\"}",
    },
    Rule {
        monitor: "heartprobe",
        condition: "its own, except those that report loss",
        query: "ALERTS{kind!=\"\", kind!=\"loss\", alertstate=\"firing\"}",
    },
    Rule {
        monitor: "blackbox_exporter",
        condition: "no success, as soon as true",
        query: "max without (alertstate) (ALERTS{alertname=\"ProbeFailed\"})",
    },
    Rule {
        monitor: "blackbox_exporter",
        condition: "no success for 1 min",
        query: "ALERTS{alertname=\"ProbeFailed\", alertstate=\"firing\"}",
    },
    Rule {
        monitor: "smokeping_prober",
        condition: "half lost within 1 min",
        query: "ALERTS{alertname=\"HalfLost\", alertstate=\"firing\"}",
    },
];

/// The rules of the exporters.
const PEER_RULES: &str = "\
groups:
- name: peers
  rules:
  - alert: ProbeFailed
    expr: probe_success == 0
    for: 1m
  - record: instance:smokeping_probe_success:ratio1m
    expr: increase(smokeping_response_duration_seconds_count[1m]) / increase(smokeping_requests_total[1m])
  - alert: HalfLost
    expr: instance:smokeping_probe_success:ratio1m < 0.5
";

const NOTE: &str = "\
- False alarms are alerts about hosts that answered. An alert for a whole group counts once.
- All of them had 50 hosts, at the same time and through the same link. What pauses or slows a monitor does so to all four, but not
  to Prometheus.
- heartprobe has its defaults, with `probe: icmp`, and its own rules, deploy/prometheus/heartprobe.rules.yml.
- blackbox_exporter has its defaults. Its documents name `probe_success`, but no time: so both are shown.
- smokeping_prober has its defaults, a ping a second. Its example-rules.yml records the share of pings that were answered within a
  minute; the threshold of a half is ours.
- fping has its defaults, three retries, and runs every 5 s. A host that it lists as unreachable is an alarm.
- For 90 s, each tool has its own policer, which passes 70 % of its usual rate and bursts of 50.
- Prometheus scrapes and evaluates every 5 s.";

/// An alarm: about whom, and when it began, s since the Unix epoch.
type Alarm = (String, f64);

/// What faults are made in.
struct Scene<'a> {
    fleet: &'a Fleet,
    hosts: &'a EchoHosts,
    /// Who dies in the end.
    dead: Ipv4Addr,
    /// Those that run all the time.
    monitors: Vec<u32>,
    fping: &'a Fping,
}

/// `fping`, repeatedly.
#[derive(Default)]
struct Fping {
    running: Mutex<Option<u32>>,
    paused: AtomicBool,
    stop: AtomicBool,
}

/// Makes all faults and prints the table.
pub fn run() -> Result<(), String> {
    privilege::check(&["prometheus", blackbox::PROGRAM, smokeping::PROGRAM])?;
    let fleet = Fleet::without_reflector();
    let addresses: Vec<_> = fleet::addresses(HOSTS).collect();
    let hosts = EchoHosts::start(&fleet.net.fleet, answer);
    let folder = tempfile::tempdir().map_err(|error| error.to_string())?;
    let file = |name: &str, text: &str| {
        let path = folder.path().join(name);
        fs::write(&path, text).map_err(|error| error.to_string())?;
        Ok::<_, String>(path)
    };
    let list = |indent: &str| {
        addresses.iter().fold(String::new(), |mut list, address| {
            let _ = writeln!(list, "{indent}- {address}");
            list
        })
    };
    let config =
        format!("defaults: {{probe: icmp}}\ngroups:\n- name: fleet\n  targets:\n{}", list("  "));
    let daemon = Daemon::run(&fleet.net.monitor, &config);
    let config = "modules: {icmp: {prober: icmp}}\n";
    let blackbox = Exporter::start(&fleet, blackbox::PROGRAM, config, 9115)?;
    let config = format!("targets:\n- hosts:\n{}", list("  "));
    let smokeping = Exporter::start(&fleet, smokeping::PROGRAM, &config, 9374)?;
    let rules = file("peers.yml", PEER_RULES)?;
    let prometheus = Prometheus::start_with_config(
        &fleet.net.monitor,
        &prometheus_config(
            &rules,
            &list("    "),
            &[blackbox.at, smokeping.at].map(|at| at.to_string()),
        ),
    );
    let targets = file("hosts", &list("").replace("- ", ""))?;

    let fping = Fping::default();
    let dead = addresses[addresses.len() / 2];
    let (begins, listed) = thread::scope(|scope| {
        let running = scope.spawn(|| fping.run(&fleet, &targets));
        let scene = Scene {
            fleet: &fleet,
            hosts: &hosts,
            dead,
            monitors: vec![daemon.id(), blackbox.id(), smokeping.id()],
            fping: &fping,
        };
        sleep(WARM_UP);
        let mut begins = Vec::new();
        for (name, inject) in FAULTS {
            eprintln!("{name}");
            let begin = now();
            begins.push(begin);
            inject(&scene);
            sleep(Duration::from_secs_f64((begin + WINDOW.as_secs_f64() - now()).max(0.0)));
        }
        fping.stop.store(true, Relaxed);
        (begins, running.join().unwrap_or_default())
    });

    let mut rows = Vec::new();
    let since = Duration::from_secs_f64(now() - begins[0]);
    for Rule { monitor, condition, query } in RULES {
        let series = prometheus.ask_since(since, query)?;
        rows.push((monitor, condition, series.iter().flat_map(starts).collect()));
    }
    rows.push(("fping", "unreachable", listed));
    print(&rows, &begins, &dead.to_string());
    Ok(())
}

fn print(rows: &[(&str, &str, Vec<Alarm>)], begins: &[f64], dead: &str) {
    let head = ["", "rule"].into_iter().chain(FAULTS.map(|(name, _)| name));
    let mut table = table::new(&head.chain(["found after"]).collect::<Vec<_>>());
    if let Some(rules) = table.column_mut(1) {
        rules.set_cell_alignment(CellAlignment::Left);
    }
    for (monitor, rule, alarms) in rows {
        let mut row = vec![(*monitor).to_owned(), (*rule).to_owned()];
        for (place, &begin) in begins.iter().enumerate() {
            let end = begins.get(place + 1).copied().unwrap_or(f64::MAX);
            let is_false = |(host, at): &&Alarm| {
                let is_dead = place + 1 == begins.len() && host == dead;
                (begin..end).contains(at) && !is_dead
            };
            row.push(alarms.iter().filter(is_false).count().to_string());
        }
        let death = begins.last().copied().unwrap_or_default();
        let found = alarms.iter().find(|(host, at)| host == dead && *at >= death);
        row.push(found.map_or("not found".into(), |(_, at)| format!("{:.0} s", at - death)));
        table.add_row(row);
    }
    println!("False alarms, and how long it takes to find a dead host\n\n{table}\n\n{NOTE}");
}

fn answer(request: &IcmpMessage) -> Vec<IcmpMessage> {
    vec![request.reply()]
}

/// Seconds since the Unix epoch.
fn now() -> f64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.unwrap_or_default().as_secs_f64()
}

fn prometheus_config(rules: &Path, hosts: &str, [blackbox, smokeping]: &[String; 2]) -> String {
    let each = EACH.as_secs();
    let rules = rules.display();
    let own = repository("deploy/prometheus/heartprobe.rules.yml");
    format!(
        "global: {{scrape_interval: {each}s, scrape_timeout: {each}s, evaluation_interval: {each}s}}
rule_files: ['{}', '{rules}']
scrape_configs:
- {{job_name: heartprobe, static_configs: [{{targets: ['{}']}}]}}
- {{job_name: smokeping, static_configs: [{{targets: ['{smokeping}']}}]}}
- job_name: blackbox
  metrics_path: /probe
  params: {{module: [icmp]}}
  static_configs:
  - targets:
{hosts}
  relabel_configs:
  - {{source_labels: [__address__], target_label: __param_target}}
  - {{source_labels: [__param_target], target_label: instance}}
  - {{target_label: __address__, replacement: '{blackbox}'}}
",
        own.display(),
        Daemon::web(),
    )
}

/// Returns when a series of alerts began, with the host that it is about, if it is about one.
fn starts(series: &serde_json::Value) -> Vec<Alarm> {
    let labels = &series["metric"];
    let host = ["target", "host", "instance"].iter().find_map(|label| labels[label].as_str());
    let host = host.unwrap_or_default();
    let values = series["values"].as_array().into_iter().flatten();
    let times = values.filter_map(|value| value[0].as_f64());
    let mut last = f64::MIN;
    let mut starts = Vec::new();
    for time in times {
        if time - last > 2.0 {
            starts.push((host.to_owned(), time));
        }
        last = time;
    }
    starts
}

impl Scene<'_> {
    /// Sends a signal to all monitors.
    fn signal(&self, signal: Signal) {
        self.fping.paused.store(signal == Signal::STOP, Relaxed);
        let fping = locked(&self.fping.running);
        for id in self.monitors.iter().copied().chain(*fping) {
            let id = Pid::from_raw(id as i32).expect("a process id");
            kill_process(id, signal).expect("it has not been waited for");
        }
    }
}

impl Fping {
    /// Runs it every few seconds, and returns when each host was first listed as unreachable after a run without it.
    fn run(&self, fleet: &Fleet, hosts: &Path) -> Vec<Alarm> {
        let mut alarms = Vec::new();
        let mut known = BTreeSet::new();
        while !self.stop.load(Relaxed) {
            let begin = now();
            while self.paused.load(Relaxed) {
                sleep(Duration::from_millis(5));
            }
            let mut command = Command::new("fping");
            // The size tells the policer that these are not the requests of smokeping_prober.
            command.args(["-b", "60", "-u", "-f"]).arg(hosts);
            let mut process = {
                let mut running = locked(&self.running);
                let process = Process::start(&fleet.net.monitor, &mut command);
                *running = Some(process.id());
                process
            };
            loop {
                let mut running = locked(&self.running);
                if process.ended().is_some() {
                    *running = None;
                    break;
                }
                drop(running);
                sleep(Duration::from_millis(20));
            }
            let listed: BTreeSet<_> = process.stdout().lines().map(str::to_owned).collect();
            alarms.extend(listed.difference(&known).map(|host| (host.clone(), now())));
            known = listed;
            sleep(Duration::from_secs_f64((begin + EACH.as_secs_f64() - now()).max(0.0)));
        }
        alarms
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn alarm_begins_after_a_gap() {
        let series = serde_json::json!({
            "metric": {"instance": "198.19.0.1"},
            "values": [[10, "1"], [11, "1"], [20, "1"]],
        });
        let starts = super::starts(&series);
        let at = |time| ("198.19.0.1".to_owned(), time);
        assert_eq!(starts, [at(10.0), at(20.0)]);
    }
}
