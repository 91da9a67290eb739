//! The manifests for Kubernetes: their commands, configuration and probes do what `docs/reference/kubernetes.md` says.

use std::{
    env, fs,
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpListener},
    path::Path,
    thread,
};

use heartprobe_tests::{
    agent::{HOST, MONITOR, RUN, monitor},
    config::after,
    daemon::{State, folder, heartprobe},
    http,
    net::{Namespace, Net},
    process::{Process, poll},
    require_root,
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::hosts::agent_program::heartprobe_agent;

/// Returns the objects of a manifest.
fn objects(name: &str) -> Vec<Value> {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/kubernetes").join(name);
    let text = fs::read_to_string(file).expect("it is in the repository");
    let objects = text.split("\n---\n").map(|text| {
        let object: Value = serde_saphyr::from_str(text).expect("YAML");
        assert!(object["apiVersion"].is_string() && object["metadata"]["name"].is_string());
        object
    });
    objects.collect()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("no text: {value}"))
}

fn texts(value: &Value) -> Vec<&str> {
    let list = value.as_array().expect("a list");
    list.iter().map(text).collect()
}

/// A kubelet that says that it is well.
fn kubelet(node: &Namespace, port: u16) {
    let at = SocketAddr::from(([127, 0, 0, 1], port));
    let listener = node.enter(|| TcpListener::bind(at)).expect("a free port");
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.expect("a connection");
            // The agent may be gone before it has its answer.
            let _ = stream.read(&mut [0; 1024]);
            let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok");
        }
    });
}

#[test]
fn manifests_run_the_agent_and_report_readiness() {
    require_root!();
    let net = Net::new();
    let [config, set] = &objects("agent.yaml")[..] else {
        panic!("a configuration and a set are expected");
    };
    let pod = &set["spec"]["template"]["spec"];
    let container = &pod["containers"][0];
    let mounts = container["volumeMounts"].as_array().expect("a list");
    let mounts: Vec<&str> = mounts.iter().map(|mount| text(&mount["mountPath"])).collect();
    let [etc, key, run] = mounts[..] else {
        panic!("{mounts:?}");
    };
    // Where the node's own programs look for the agent.
    let help = heartprobe().args(["guard", "--help"]).output().expect("it runs");
    let help = String::from_utf8_lossy(&help.stdout).into_owned();
    assert!(help.contains(&format!("[default: {run}/agent.sock]")), "{help}");
    let volumes = pod["volumes"].as_array().expect("a list");
    assert!(volumes.iter().any(|volume| volume["hostPath"]["path"] == run));

    // What is mounted in the container lies in a folder here.
    let files = folder();
    let here = files.path().to_str().expect("a plain path");
    let config = text(&config["data"]["agent.yml"]);
    let config = config.replace(key, here).replace("mon-1.example.org", MONITOR);
    let config = format!("{config}socket: {here}/agent.sock\n");
    fs::write(files.path().join("agent.yml"), config).expect("the folder is ours");
    fs::write(files.path().join("key"), "0".repeat(32)).expect("the folder is ours");
    kubelet(&net.fleet, 10248);
    assert!(text(&container["image"]).contains("/heartprobe-agent:"));
    let mut command = heartprobe_agent();
    for argument in texts(&container["args"]) {
        command.arg(argument.replace(etc, here));
    }
    let agent = Process::start(&net.fleet, &mut command);
    let daemon = monitor(&net, "agent, kubelet");
    daemon.until_service(HOST, "kubelet", State::Up, after(20));
    daemon.until_state(HOST, State::Up);

    let probe = &container["livenessProbe"]["httpGet"];
    let at = format!("{}:{}", text(&probe["host"]), probe["port"]);
    let at = at.parse().expect("an address");
    let page = http::get(&net.fleet, at, text(&probe["path"])).expect("the agent answers");
    assert_eq!(page.status, 200);

    let [deployment] = &objects("readiness.yaml")[..] else {
        panic!("one object is expected");
    };
    let containers = &deployment["spec"]["template"]["spec"]["containers"];
    let command = texts(&containers[1]["readinessProbe"]["exec"]["command"]);
    let program = heartprobe().get_program().to_owned();
    let folder = Path::new(&program).parent().expect("it is in a folder");
    let path = format!("{}:{}", folder.display(), env::var("PATH").unwrap_or_default());
    let is_ready = || {
        let mut probe = std::process::Command::new(command[0]);
        let arguments = command[1..].iter();
        probe.args(arguments.map(|argument| argument.replace("mon-1.example.org", "127.0.0.1")));
        probe.env("PATH", &path).env("NODE", HOST);
        let mut probe = Process::start(&net.monitor, &mut probe);
        probe.exit(RUN).success()
    };
    // The image's health check is about the monitor, not about its hosts.
    let health = || Process::start(&net.monitor, heartprobe().arg("health")).exit(RUN);
    assert!(is_ready());
    drop(agent);
    daemon.until_state(HOST, State::Dead);
    assert!(!is_ready());
    assert_eq!(health().code(), Some(0));
    drop(daemon);
    assert_eq!(health().code(), Some(1));
    assert!(poll(RUN, || is_ready().then_some(())).is_some(), "no monitor is no reason");
}

#[test]
fn idle_container_ends_on_sigterm() {
    require_root!();
    let net = Net::new();
    let deployment = &objects("readiness.yaml")[0];
    let command = texts(&deployment["spec"]["template"]["spec"]["containers"][1]["command"]);
    // As in a container, the command is process 1 of its namespace.
    let mut unshare = std::process::Command::new("unshare");
    unshare.args(["--pid", "--kill-child"]).args(command);
    let mut container = Process::start(&net.monitor, &mut unshare);
    let child = |parent: i32| {
        let mut processes = fs::read_dir("/proc").ok()?.flatten();
        processes.find_map(|process| {
            let pid: i32 = process.file_name().to_str()?.parse().ok()?;
            let status = fs::read_to_string(process.path().join("status")).ok()?;
            status.contains(&format!("PPid:\t{parent}\n")).then_some(pid)
        })
    };
    let waiting = || child(container.id() as i32).filter(|&init| child(init).is_some());
    let init = poll(RUN, waiting).and_then(Pid::from_raw);
    kill_process(init.expect("the shell waits"), Signal::TERM).expect("it runs");
    assert!(container.exit(RUN).success());
}
