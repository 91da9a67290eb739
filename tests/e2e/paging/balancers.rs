//! Real load balancers in front of real web servers: requests go only where they are served.

use std::{
    fs,
    io::{self, Write as _},
    net::{Ipv4Addr, SocketAddr, UdpSocket},
    os::unix::net::UnixStream,
    path::Path,
    process::Command,
    sync::mpsc::{self, TryRecvError},
    thread,
    time::{Duration, Instant},
};

use heartprobe_tests::{
    balanced::{Client, WEB_PORT, WebServer, until_listening},
    behaviour::{answer, silent},
    config::{after, fleet},
    daemon::{Daemon, State, folder, heartprobe},
    http,
    net::Net,
    peer::Host,
    process::{Process, eventually, poll},
    require_root,
    service::Service,
};
use rustix::process::Signal;
use serde_json::Value;

const HOSTS: [&str; 3] = ["198.19.0.1", "198.19.0.2", "198.19.0.3"];

/// Where the load balancer takes requests.
const FRONT: SocketAddr =
    SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 8000);

/// Until a load balancer has heard of a verdict, and a little more.
const TOLD: Duration = Duration::from_secs(1);

/// The same where a file is written, at most every two seconds.
const WRITTEN: Duration = Duration::from_secs(4);

/// Returns the fleet, whose hosts have a service `web`, with this action.
fn config(action: &str) -> String {
    let hosts = HOSTS.join(", ");
    format!(
        "defaults: {{interval: 250ms, timeout: 200ms, late_after: 80ms}}
groups: [{{name: web, services: [web], session_timeout: 500ms, targets: [{hosts}]}}]
actions: [{{name: drain, {action}}}]
"
    )
}

/// Starts HAProxy in front of all hosts, with these options for each server.
fn haproxy(net: &Net, folder: &Path, options: &str) -> Process {
    let mut config = format!(
        "global
  stats socket {socket} mode 600 level admin
defaults
  mode http
  timeout connect 1s
  timeout client 5s
  timeout server 5s
  retries 0
frontend front
  bind {FRONT}
  default_backend web
backend web
  balance roundrobin
",
        socket = folder.join("haproxy.sock").display()
    );
    let server = |host: &str| {
        let options = options.replace("HOST", host);
        format!("  server {host} {host}:{WEB_PORT} weight 100 {options}\n")
    };
    config.extend(HOSTS.map(server));
    let file = folder.join("haproxy.cfg");
    fs::write(&file, config).unwrap();
    let process =
        Process::start(&net.monitor, Command::new("haproxy").arg("-db").arg("-f").arg(file));
    until_listening(&net.monitor, FRONT, &process);
    process
}

/// A host of the fleet with its web server and the heartbeats of that.
struct Machine {
    host: Host,
    server: Option<WebServer>,
    beats: Option<heartprobe_tests::service::Sender>,
}

impl Machine {
    fn start(net: &Net, address: &str) -> Self {
        Self {
            host: Host::start(&net.fleet, address),
            server: Some(WebServer::start(&net.fleet, address)),
            beats: Some(Service::of(address, "web").start(&net.fleet)),
        }
    }

    fn die(&mut self) {
        self.host.now(silent());
        self.server = None;
        self.beats = None;
    }

    fn recover(&mut self, net: &Net, address: &str) {
        self.host.now(answer());
        self.server = Some(WebServer::start(&net.fleet, address));
        self.beats = Some(Service::of(address, "web").start(&net.fleet));
    }
}

/// Starts nginx with the upstreams of this folder.
fn nginx(net: &Net, folder: &Path) -> Process {
    let of = |name: &str| folder.join(name).display().to_string();
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
    let temporary = temporary.map(|kind| format!("  {kind}_temp_path {};\n", of(kind)));
    let config = format!(
        "user root;
daemon off;
pid {pid};
error_log stderr;
events {{}}
http {{
  access_log off;
{temporary}  include {upstreams};
  server {{
    listen {FRONT};
    location / {{ proxy_pass http://web; proxy_connect_timeout 1s; proxy_next_upstream off; }}
  }}
}}
",
        pid = of("nginx.pid"),
        temporary = temporary.concat(),
        upstreams = of("upstreams.conf"),
    );
    let file = folder.join("nginx.conf");
    fs::write(&file, config).unwrap();
    poll(after(4), || folder.join("upstreams.conf").exists().then_some(())).unwrap();
    let mut command = Command::new("nginx");
    command.arg("-c").arg(file).arg("-p").arg(folder);
    let process = Process::start(&net.monitor, &mut command).with_children();
    until_listening(&net.monitor, FRONT, &process);
    process
}

/// Kills a host, makes another one a zombie, and lets both recover, one after the other. Then the
/// monitor loses all hosts, which still serve.
fn requests_go_only_where_they_are_served(
    action: &str,
    balancer: impl Fn(&Net, &Path) -> Process,
    told: Duration,
) {
    let net = Net::new();
    let mut machines = HOSTS.map(|host| Machine::start(&net, host));
    let folder = folder();
    let path = folder.path().to_owned();
    let action = action.replace("FOLDER", &path.display().to_string());
    let daemon = Daemon::run_in(folder, &net.monitor, &config(&action));
    for host in HOSTS {
        daemon.until_state(host, State::Up);
    }
    let balancer = balancer(&net, &path);
    let client = Client::start(&net.monitor, FRONT);
    client.until_served_by(&HOSTS);

    // Killed: requests to it fail until it is known to be dead, and not for longer.
    machines[0].die();
    let death = Instant::now();
    client.until_served_by(&HOSTS[1..]);
    let failed = client.since(death).into_iter().filter(|answer| answer.page.is_err());
    let last = failed.map(|answer| answer.at - death).max().unwrap_or_default();
    assert!(last < after(3) + told, "{last:?}\n{}", daemon.log());

    machines[0].recover(&net, HOSTS[0]);
    client.until_served_by(&HOSTS);

    // A zombie: its web server still answers, and no request fails while it is drained.
    machines[1].beats = None;
    let fell_silent = Instant::now();
    daemon.until_state(HOSTS[1], State::Zombie);
    client.until_served_by(&[HOSTS[0], HOSTS[2]]);
    let server = machines[1].server.as_ref().unwrap();
    let served = server.served();
    client.until_served_by(&[HOSTS[0], HOSTS[2]]);
    assert_eq!(server.served(), served);

    machines[1].beats = Some(Service::of(HOSTS[1], "web").start(&net.fleet));
    client.until_served_by(&HOSTS);
    let failed: Vec<_> =
        client.since(fell_silent).into_iter().filter(|answer| answer.page.is_err()).collect();
    assert!(failed.is_empty(), "{failed:?}\n{}", balancer.stderr());

    for (machine, serving) in machines.iter_mut().zip([&HOSTS[1..], &HOSTS[1..], &HOSTS]) {
        machine.host.now(silent());
        machine.beats = None;
        client.until_served_by(serving);
    }
}

#[test]
fn haproxy_agent_check_selects_healthy_servers() {
    require_root!("haproxy");
    let options =
        "agent-check agent-addr 127.0.0.1 agent-port 9863 agent-inter 200ms agent-send HOST\\n";
    requests_go_only_where_they_are_served(
        "agent_check: {listen: '127.0.0.1:9863'}",
        |net, folder| haproxy(net, folder, options),
        TOLD,
    );
}

#[test]
fn mistyped_agent_send_is_logged() {
    require_root!("haproxy");
    let net = Net::new();
    let folder = folder();
    let daemon = Daemon::run(&net.monitor, &config("agent_check: {listen: '127.0.0.1:9863'}"));
    daemon.until_logged("listening on 127.0.0.1:9863");
    let check = "agent-check agent-addr 127.0.0.1 agent-port 9863 agent-inter 200ms";
    for (send, name, warning) in [
        (r#""web6\n""#, "web6", "which is no target of the rule"),
        (r"'web5\n'", "web5", "without a line end"),
    ] {
        let _haproxy = haproxy(&net, folder.path(), &format!("{check} agent-send {send}"));
        let line = daemon.until_logged_times(warning, 1, Duration::from_secs(30));
        for text in [name, "127.0.0.1", "agent-send"] {
            assert!(line.contains(text), "{line}");
        }
    }
    assert_eq!(daemon.log().matches("is never drained").count(), 2);
}

#[test]
fn haproxy_runtime_api_selects_healthy_servers() {
    require_root!("haproxy");
    requests_go_only_where_they_are_served(
        "haproxy: {socket: FOLDER/haproxy.sock}",
        |net, folder| haproxy(net, folder, ""),
        TOLD,
    );
}

#[test]
fn haproxy_keeps_the_states_that_an_operator_has_set() {
    require_root!("haproxy");
    let net = Net::new();
    let mut machines = HOSTS.map(|host| Machine::start(&net, host));
    let sockets = folder();
    let socket = sockets.path().join("haproxy.sock");
    let _haproxy = haproxy(&net, sockets.path(), "");
    let ask = |command: &str| {
        let mut stream = UnixStream::connect(&socket).unwrap();
        stream.write_all(format!("{command}\n").as_bytes()).unwrap();
        io::read_to_string(stream).unwrap()
    };
    let set =
        |host: usize, state: &str| ask(&format!("set server web/{} state {state}", HOSTS[host]));
    let action = format!("at_most: 100%, repeat: 1s, haproxy: {{socket: {}}}", socket.display());
    let daemon = Daemon::run(&net.monitor, &config(&action));
    // In `srv_admin_state`, 0 is ready, 1 maint and 8 drain.
    let until = |daemon: &Daemon<'_>, active, expected: [&str; 3]| {
        daemon.until("HAProxy has the states", after(40), |scrape| {
            let count = |name| scrape.count(name, &[("rule", "drain")]);
            let listing = ask("show servers state web");
            let states = listing.lines().skip(2).filter_map(|row| row.split(' ').nth(6));
            count("heartprobe_action_active") == Some(active)
                && count("heartprobe_action_waiting") == Some(0)
                && states.eq(expected)
        });
    };
    for host in HOSTS {
        daemon.until_state(host, State::Up);
    }
    set(0, "maint");
    set(1, "drain");
    machines.iter_mut().for_each(Machine::die);
    until(&daemon, 3, ["1", "1", "1"]);
    let daemon = daemon.restart(Signal::TERM);
    for (machine, host) in machines.iter_mut().zip(HOSTS) {
        machine.recover(&net, host);
    }
    until(&daemon, 0, ["1", "8", "0"]);

    // The operator steps in while the monitor drains a zombie.
    machines[2].beats = None;
    until(&daemon, 1, ["1", "8", "8"]);
    set(2, "maint");
    machines[2].beats = Some(Service::of(HOSTS[2], "web").start(&net.fleet));
    daemon.until_logged("web/198.19.0.3 stays in maint");
    until(&daemon, 0, ["1", "8", "1"]);
}

#[test]
fn nginx_uses_only_healthy_servers() {
    require_root!("nginx");
    let reload = "[nginx, -c, FOLDER/nginx.conf, -s, reload]";
    let file =
        format!("path: FOLDER/upstreams.conf, template: nginx, values: {{port: {WEB_PORT}}}");
    requests_go_only_where_they_are_served(
        &format!("file: {{{file}, reload: {reload}}}"),
        nginx,
        WRITTEN,
    );
}

#[test]
fn removed_rule_leaves_no_host_out_of_its_file() {
    require_root!("nginx");
    let net = Net::new();
    let hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let folder = folder();
    let path = folder.path().to_owned();
    let config = |file: &str| {
        let file = path.join(file).display().to_string();
        let action = format!("file: {{path: {file}, template: nginx, values: {{port: 80}}}}");
        let config = config(&action).replace("services: [web], session_timeout: 500ms, ", "");
        let other = r#"groups: [{name: 'branch "offices" \ {1};', targets: [198.19.0.9]}, "#;
        let empty = "{name: empty, file_sd_configs: [{files: [none-*.json]}]}, ";
        config.replace("groups: [", &format!("{other}{empty}"))
    };
    let daemon = Daemon::run_in(folder, &net.monitor, &config("upstreams.conf"));
    for host in HOSTS {
        daemon.until_state(host, State::Up);
    }
    let until = |file: &str, is_out: bool| {
        let read = || fs::read_to_string(path.join(file)).unwrap_or_default();
        let is_right = || read().contains("server") && read().contains(":80 down;") == is_out;
        poll(after(4) + 4 * WRITTEN, || is_right().then_some(()))
            .unwrap_or_else(|| panic!("{}\n{}", read(), daemon.log()));
    };
    hosts[0].now(silent());
    until("upstreams.conf", true);
    // It understands the names of all groups, and the upstream of an empty one.
    assert!(
        fs::read_to_string(path.join("upstreams.conf")).unwrap().contains("upstream \"empty\"")
    );
    nginx(&net, &path);

    daemon.reload(&config("other.conf"));
    until("upstreams.conf", false);
    until("other.conf", true);
    let config = config("other.conf");
    let (without, _) = config.split_once("actions").unwrap();
    daemon.reload(without);
    until("other.conf", false);
}

#[test]
fn zombie_stays_out_of_the_file_through_a_kill_and_a_rename() {
    require_root!();
    let net = Net::new();
    let folder = folder();
    let file = folder.path().join("up.conf");
    let mut machines = HOSTS.map(|host| Machine::start(&net, host));
    let action =
        format!("file: {{path: {}, template: nginx, values: {{port: 80}}}}", file.display());
    let config = config(&format!("services: [web], {action}")).replace("500ms", "4s");
    let daemon = Daemon::run_in(folder, &net.monitor, &config);
    let has = |text: &str| fs::read_to_string(&file).is_ok_and(|file| file.contains(text));
    let serves = format!("{}:80;", HOSTS[0]);
    let within = Duration::from_secs(30);
    assert!(eventually(within, || has(&serves)), "{}", daemon.log());
    machines[0].beats = None;
    assert!(eventually(within, || !has(&serves)), "{}", daemon.log());

    let returns = || eventually(Duration::from_secs(6), || has(&serves));
    let daemon = daemon.restart(Signal::KILL);
    assert!(!returns(), "{}", daemon.log());
    daemon.reload(&config.replace("name: web", "name: shop"));
    assert!(!returns() && has("shop"), "{}", daemon.log());
    machines[0].beats = Some(Service::of(HOSTS[0], "web").start(&net.fleet));
    assert!(eventually(within, || has(&serves)), "{}", daemon.log());
}

#[test]
fn ask_fails_open_only_on_request() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOSTS[0]);
    let ask = || {
        [None, Some("--fail-open")].map(|flag| {
            let mut command = heartprobe();
            let command = command.args(["ask", HOSTS[0]]).args(flag);
            let output = net.monitor.enter(|| command.output()).unwrap();
            output.status.code().unwrap()
        })
    };
    assert_eq!(ask(), [2, 0], "no monitor runs");
    let daemon = Daemon::run(&net.monitor, &fleet(&HOSTS[..1]));
    daemon.until_state(HOSTS[0], State::Up);
    host.now(silent());
    daemon.until_state(HOSTS[0], State::Dead);
    assert_eq!(ask(), [1, 1]);
}

#[test]
fn consul_clients_see_reloads_and_never_lose_a_whole_group() {
    require_root!();
    let net = Net::new();
    let hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let config = |port: u16| {
        format!(
            "defaults: {{interval: 250ms, timeout: 200ms, late_after: 80ms}}
groups: [{{name: web, labels: {{port: '{port}'}}, targets: [{}]}}]",
            HOSTS.join(", ")
        )
    };
    let daemon = Daemon::run(&net.monitor, &config(80));
    for host in HOSTS {
        daemon.until_state(host, State::Up);
    }
    let get = |path: &str, pointer: &str| {
        let at = SocketAddr::from(([127, 0, 0, 1], 9862));
        let answer = http::get(&net.monitor, at, path).unwrap();
        let mut headers = answer.headers.lines();
        let index = headers.find_map(|line| line.strip_prefix("x-consul-index: "));
        let entries: Vec<Value> = serde_json::from_str(&answer.body).unwrap();
        let values = entries.iter().map(|entry| entry.pointer(pointer).unwrap().clone());
        (index.unwrap().parse::<u64>().unwrap(), values.collect::<Vec<_>>())
    };
    // Traefik reloads only if this list differs.
    let watched = || get("/v1/health/state/any", "/Notes").1[0].clone();
    assert_eq!(watched(), "address 198.19.0.1, port 80");
    let (index, ports) = get("/v1/catalog/service/web", "/ServicePort");
    assert_eq!(ports, [80; 3]);
    let (later, ports) = thread::scope(|scope| {
        let blocked =
            scope.spawn(|| get(&format!("/v1/health/service/web?index={index}"), "/Service/Port"));
        daemon.reload(&config(81));
        blocked.join().unwrap()
    });
    assert!(later > index);
    assert_eq!(ports, [81; 3]);
    assert_eq!(watched(), "address 198.19.0.1, port 81");

    let all_checks = |query: &str| get(&format!("/v1/health/state/{query}"), "/Status");
    let (index, before) = all_checks("any");
    assert_eq!(before, ["passing"; 3]);
    let statuses =
        |query: &str| get(&format!("/v1/health/service/web{query}"), "/Checks/0/Status").1;
    hosts[0].now(silent());
    daemon.until_state(HOSTS[0], State::Dead);
    assert_eq!(statuses("?passing"), ["passing"; 2]);
    let (later, after) = all_checks(&format!("any?index={index}"));
    assert!(later > index);
    assert_eq!(after, ["critical", "passing", "passing"]);
    assert_eq!(all_checks("critical").1, ["critical"]);
    assert_eq!(statuses("?passing=false"), ["critical", "passing", "passing"]);
    hosts[1].now(silent());
    daemon.until_state(HOSTS[1], State::Dead);
    assert_eq!(statuses(""), ["critical", "passing", "passing"], "the first stays out");
    hosts[2].now(silent());
    daemon.until_state(HOSTS[2], State::Dead);
    for query in ["", "?passing=1"] {
        assert_eq!(statuses(query), ["passing"; 3]);
    }
}

/// Asks the name server of the monitor for the hosts of a group.
fn resolve(net: &Net, group: &str) -> Option<Vec<String>> {
    resolve_within(net, group, TOLD)
}

fn resolve_within(net: &Net, group: &str, timeout: Duration) -> Option<Vec<String>> {
    let socket = net.monitor.enter(|| UdpSocket::bind("127.0.0.1:0")).unwrap();
    socket.set_read_timeout(Some(timeout)).unwrap();
    // One question (RFC 1035, section 4.1): a name in labels, type A, class IN.
    let mut question = b"\0\x07\0\0\0\x01\0\0\0\0\0\0".to_vec();
    for label in [group, "hosts", "example", ""] {
        question.push(label.len() as u8);
        question.extend(label.as_bytes());
    }
    question.extend(b"\0\x01\0\x01");
    socket.send_to(&question, "127.0.0.1:9853").unwrap();
    let mut answer = [0; 512];
    let length = socket.recv(&mut answer).ok()?;
    // Each record ends with its address.
    let (records, _) = answer[question.len()..length].as_chunks::<16>();
    let addresses = records.iter().map(|record| <[u8; 4]>::try_from(&record[12..]).unwrap());
    let mut addresses: Vec<_> = addresses.map(|ip| Ipv4Addr::from(ip).to_string()).collect();
    addresses.sort();
    Some(addresses)
}

#[test]
fn dns_answers_with_healthy_hosts_and_never_with_none() {
    require_root!();
    let net = Net::new();
    let mut machines = HOSTS.map(|host| Machine::start(&net, host));
    // A host whose session ends before its pings fail is briefly a zombie, and takes the place.
    let config = config("dns: {listen: '127.0.0.1:9853', zone: hosts.example}");
    let daemon = Daemon::run(&net.monitor, &config.replace("500ms", "4s"));
    let until = |expected: &[&str]| {
        poll(after(8), || (resolve(&net, "web")? == expected).then_some(()))
            .unwrap_or_else(|| panic!("{:?}\n{}", resolve(&net, "web"), daemon.log()));
    };
    until(&HOSTS);
    machines[0].die();
    until(&HOSTS[1..]);
    // Two of three are more than it may leave out.
    machines[1].die();
    daemon.until_logged("at_most 30% of group web is reached");
    daemon.holds(HOSTS[1], State::Dead, 2);
    assert_eq!(resolve(&net, "web").unwrap(), HOSTS[1..], "the first stays out");
    machines[2].die();
    until(&HOSTS);
    machines[1].recover(&net, HOSTS[1]);
    machines[2].recover(&net, HOSTS[2]);
    until(&HOSTS[1..]);
}

#[test]
fn dns_never_lists_a_drained_host_after_a_restart_or_a_changed_rule() {
    require_root!();
    let net = Net::new();
    let folder = folder();
    let storage = folder.path().to_owned();
    let mut machines = HOSTS.map(|host| Machine::start(&net, host));
    let config = |ttl| {
        let action = format!("dns: {{listen: '127.0.0.1:9853', zone: hosts.example, ttl: {ttl}s}}");
        config(&action).replace("500ms", "4s")
    };
    let daemon = Daemon::run_in(folder, &net.monitor, &config(5));
    let until = |expected: &[&str]| {
        let is_answered = || resolve(&net, "web").is_some_and(|hosts| hosts == expected);
        assert!(eventually(Duration::from_secs(30), is_answered));
    };
    daemon.until_state(HOSTS[0], State::Up);
    machines[0].beats = None;
    until(&HOSTS[1..]);
    daemon.until_action_is_saved("drain", HOSTS[0]);
    thread::scope(|scope| {
        let (_running, stopped) = mpsc::channel::<()>();
        let net = &net;
        scope.spawn(move || {
            while stopped.try_recv() == Err(TryRecvError::Empty) {
                let hosts = resolve_within(net, "web", Duration::from_millis(20));
                assert!(!hosts.unwrap_or_default().contains(&HOSTS[0].into()));
                thread::sleep(Duration::from_millis(5));
            }
        });
        let daemon = daemon.restart(Signal::KILL);
        until(&HOSTS[1..]);
        let mut hold = heartprobe();
        hold.args(["actions", "hold", "--storage.path"]);
        assert!(hold.arg(storage).status().unwrap().success());
        let daemon = daemon.restart(Signal::TERM);
        daemon.until_logged("all actions are held");
        until(&HOSTS[1..]);
        daemon.reload(&config(6));
        daemon.until_logged_times("listening on 127.0.0.1:9853", 4, Duration::from_secs(30));
        until(&HOSTS[1..]);
    });
}

#[test]
fn limit_holds_when_a_rack_dies() {
    require_root!("haproxy");
    let net = Net::new();
    let mut machines = HOSTS.map(|host| Machine::start(&net, host));
    let folder = folder();
    let path = folder.path().to_owned();
    let haproxy = haproxy(&net, &path, "");
    let action = format!("haproxy: {{socket: {}/haproxy.sock}}", path.display());
    let daemon = Daemon::run_in(folder, &net.monitor, &config(&action));
    for host in HOSTS {
        daemon.until_state(host, State::Up);
    }
    machines[..2].iter_mut().for_each(Machine::die);
    for host in &HOSTS[..2] {
        daemon.until_state(host, State::Dead);
    }
    daemon.until_logged("at_most 30% of group web is reached; not acting on 1 host");
    let drain = [("rule", "drain")];
    let left_alone = [("rule", "drain"), ("limit", "at_most")];
    let scrape = daemon.until("the order is carried out", after(4), |scrape| {
        scrape.count("heartprobe_action_waiting", &drain) == Some(0)
            && scrape.sum("heartprobe_action_left_alone", &drain) > 0
    });
    assert_eq!(scrape.count("heartprobe_action_active", &drain), Some(1));
    assert_eq!(scrape.count("heartprobe_action_left_alone", &left_alone), Some(1));

    // Held: nothing more happens, not even when all recover.
    let hold = |command: &str| {
        let mut actions = heartprobe();
        let actions = actions.args(["actions", command, "--storage.path"]).arg(&path);
        assert!(actions.status().unwrap().success());
    };
    hold("hold");
    let held = [("reason", "held")];
    daemon.until("actions are held", after(4), |scrape| {
        scrape.count("heartprobe_actions_suspended", &held) == Some(1)
    });
    daemon.until_logged("all actions are held");
    for (machine, host) in machines[..2].iter_mut().zip(HOSTS) {
        machine.recover(&net, host);
        daemon.until_state(host, State::Up);
    }
    let client = Client::start(&net.monitor, FRONT);
    let started = daemon.until_logged("action drain: start web");
    let served: Vec<_> = HOSTS.into_iter().filter(|host| !started.contains(host)).collect();
    client.until_served_by(&served);
    hold("resume");
    client.until_served_by(&HOSTS);
    drop(haproxy);
}
