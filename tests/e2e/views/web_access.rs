//! The web server with TLS and users, as its clients see it.

use std::{
    fs,
    io::{self, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    os::unix::{fs::chown, process::CommandExt as _},
    process::{Command, Output},
    thread,
};

use heartprobe_tests::{
    balanced::until_listening,
    browser::Browser,
    config::{after, fleet},
    daemon::{Daemon, State, folder, heartprobe},
    net::Net,
    process::{Process, poll},
    prometheus::Prometheus,
    require_root,
};

const HOST: &str = "198.18.0.2";
const URL: &str = "https://127.0.0.1:9863";

/// A private key and its certificate for 127.0.0.1, valid until 2126.
const IDENTITY: &str = include_str!("../../../crates/base/http/src/tests.pem");

/// Everybody's password is `sesame`.
const WEB: &str = "\
tls_server_config: {cert_file: identity.pem, key_file: identity.pem, min_version: TLS12}
http_server_config: {http2: false, headers: {X-Frame-Options: deny}}
basic_auth_users:
  ann: $2b$04$abcdefghijklmnopqrstuuinwY/tkBVrn3xrxQI/TgnMHhkvl85RW
  prometheus: $2b$04$abcdefghijklmnopqrstuuinwY/tkBVrn3xrxQI/TgnMHhkvl85RW
";

#[test]
fn prometheus_and_people_need_their_password() {
    require_root!("prometheus", "promtool");
    let net = Net::new();
    let folder = folder();
    let write = |name: &str, text: &str| {
        let file = folder.path().join(name);
        fs::write(&file, text).unwrap();
        file
    };
    let identity = write("identity.pem", IDENTITY);
    let web = write("web.yml", WEB);
    let mut promtool = Command::new("promtool");
    let checked = promtool.args(["check", "web-config"]).arg(&web).output();
    let checked = checked.unwrap();
    assert!(checked.status.success(), "Prometheus reads it: {checked:?}");
    write("web.yml", &format!("{WEB}operators: [ann]\n"));

    let mut monitor = heartprobe();
    monitor
        .args(["run", "--web.listen-address", "127.0.0.1:9863"])
        .arg("--web.config.file")
        .arg(&web)
        .arg("--config.file")
        .arg(write("heartprobe.yml", &fleet(&[HOST])))
        .arg("--storage.path")
        .arg(folder.path());
    let monitor = Process::start(&net.monitor, &mut monitor);

    let ca = identity.display();
    let tls = format!("tls_config: {{ca_file: {ca}}}");
    let job = format!(
        "- {{job_name: secure, scheme: https, static_configs: [{{targets: ['127.0.0.1:9863']}}], \
         basic_auth: {{username: prometheus, password: sesame}}, {tls}}}\n"
    );
    let prometheus = Prometheus::start_with_jobs(&net.monitor, &job, "");
    prometheus.until("up{job='secure'}", &["1"]);

    let ask = |user: &str, arguments: &[&str]| -> Output {
        let login = format!("basic_auth: {{username: {user}, password: sesame}}\n{tls}\n");
        let mut command = heartprobe();
        command.args(arguments).args(["--url", URL]);
        command.arg("--http.config.file").arg(write("client.yml", &login));
        net.monitor.enter(|| command.output()).unwrap()
    };
    let seen = poll(after(1), || ask("ann", &["targets"]).status.success().then_some(()));
    assert!(seen.is_some(), "{}", monitor.stderr());
    let stranger = ask("eve", &["targets"]);
    let said = String::from_utf8_lossy(&stranger.stderr);
    assert_eq!(stranger.status.code(), Some(2), "{said}");
    assert!(said.contains("a valid user name and password are required"), "{said}");

    for (url, advice) in
        [(URL, "--http.config.file"), ("http://127.0.0.1:9863", "begin --url with https://")]
    {
        for question in [&["status"][..], &["ask", HOST]] {
            let mut command = heartprobe();
            command.args(question).args(["--url", url]);
            let refused = net.monitor.enter(|| command.output()).unwrap();
            let said = String::from_utf8_lossy(&refused.stderr);
            assert!(said.contains(advice) && !said.contains("running"), "{said}");
        }
    }

    let begin = ["maintenance", "add", HOST, "--for", "1h", "--reason", "test"];
    let refused = ask("prometheus", &begin);
    let said = String::from_utf8_lossy(&refused.stderr);
    assert_eq!(refused.status.code(), Some(2), "{said}");
    assert!(said.contains("prometheus can only read"), "{said}");
    let accepted = ask("ann", &begin);
    assert!(accepted.status.success(), "{accepted:?}");

    for (user, code) in [("eve", 2), ("prometheus", 2), ("ann", 0)] {
        let reloaded = ask(user, &["reload"]);
        assert_eq!(reloaded.status.code(), Some(code), "{reloaded:?}");
    }

    // The variable names ann's file, and the flag overrides it.
    let anonymous = write("anonymous.yml", &tls);
    for (flag, code) in [(None, 0), (Some(anonymous), 2)] {
        let mut command = heartprobe();
        command.env("HEARTPROBE_HTTP_CONFIG_FILE", folder.path().join("client.yml"));
        command.args(["targets", "--url", URL]);
        if let Some(file) = flag {
            command.arg("--http.config.file").arg(file);
        }
        let output = net.monitor.enter(|| command.output()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{output:?}");
    }
}

/// Passes one request for `/heartprobe` or a path below it to the monitor, without that prefix.
fn proxy(mut client: TcpStream) -> io::Result<u64> {
    let mut request = [0; 4096];
    let length = client.read(&mut request)?;
    let request = String::from_utf8_lossy(&request[..length]);
    let path = request.split(' ').nth(1).unwrap_or_default();
    let path = path.strip_prefix("/heartprobe").ok_or(io::ErrorKind::NotFound)?;
    let path = path.trim_start_matches('/');
    let mut monitor = TcpStream::connect("127.0.0.1:9862")?;
    write!(monitor, "GET /{path} HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n")?;
    io::copy(&mut monitor, &mut client)
}

#[test]
fn page_works_below_a_path_without_its_last_slash() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST]));
    daemon.until_state(HOST, State::Dead);
    net.monitor.enter(|| {
        let listener = TcpListener::bind("127.0.0.1:8080").unwrap();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                thread::spawn(|| proxy(client));
            }
        });
    });
    let browser = Browser::start(&net.monitor);
    let open = |path: &str, shown: &str| {
        browser.open(&format!("http://127.0.0.1:8080{path}"));
        browser.until(&format!(
            "location.href.endsWith('{shown}') && document.querySelector('#monitor').textContent"
        ));
    };
    open("/heartprobe/monitor", "/heartprobe/monitor");
    open("/heartprobe?state=dead", "/heartprobe/?state=dead");
    browser.until(&format!("document.body.innerText.includes('{HOST}')"));
}

#[test]
fn monitor_on_loopback_answers_only_for_its_own_names() {
    require_root!("curl");
    let net = Net::new();
    let mut program = Command::new("sh");
    let flags = "--web.enable-lifecycle --web.external-url https://hp.example/hp";
    program.args(["-c", &format!("exec \"$0\" \"$@\" {flags}")]).arg(heartprobe().get_program());
    let _daemon = Daemon::run_by(program, &net.monitor, &fleet(&[HOST]));
    let machine = fs::read_to_string("/proc/sys/kernel/hostname").unwrap();
    for (method, path) in [("GET", "targets"), ("PUT", "actions/hold")] {
        let ask = |name: &str| {
            let host = format!("Host: {name}:9862");
            let origin = format!("Origin: http://{name}:9862");
            let url = format!("http://127.0.0.1:9862/api/v1/{path}");
            let flags = ["-si", "--noproxy", "*", "-X", method, "-H", &host, "-H", &origin, &url];
            net.monitor.run("curl", &flags)
        };
        let refusal = ask("rebound.example");
        assert!(refusal.starts_with("HTTP/1.1 403"), "{refusal}");
        assert!(refusal.contains("--web.external-url"), "{refusal}");
        for name in ["127.0.0.1", "localhost", machine.trim(), "hp.example"] {
            assert!(ask(name).starts_with("HTTP/1.1 200"), "{method} {name}");
        }
    }
}

/// The user and group IDs of accounts in the tests of changes.
const MONITOR_ID: u32 = 998;
const ANN_ID: u32 = 1000;
const NOBODY_ID: u32 = 65534;

/// Sets maintenance as this account, and returns the error if it is refused.
fn change_as(net: &Net, id: u32) -> Result<(), String> {
    let mut command = heartprobe();
    command.args(["maintenance", "add", HOST, "--for", "1h", "--reason", "test"]).uid(id).gid(id);
    let output = net.monitor.enter(|| command.output()).unwrap();
    if output.status.success() {
        return Ok(());
    }
    Err(String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn only_root_the_monitors_user_and_its_group_make_changes() {
    require_root!("unshare", "setpriv");
    let net = Net::new();
    let etc = folder();
    let passwd = format!(
        "heartprobe:x:{MONITOR_ID}:{MONITOR_ID}::/:\nann:x:{ANN_ID}:{ANN_ID}::/:\n\
         nobody:x:{NOBODY_ID}:{NOBODY_ID}::/:\n"
    );
    fs::write(etc.path().join("passwd"), passwd).unwrap();
    let set_members = |members: &str| {
        let group = format!("heartprobe:x:{MONITOR_ID}:{members}\n");
        fs::write(etc.path().join("group"), group).unwrap();
    };
    set_members("");
    // Only the monitor's mount namespace has these accounts.
    let script = format!(
        "mount --bind $0/passwd /etc/passwd && mount --bind $0/group /etc/group && exec setpriv \
         --reuid {MONITOR_ID} --regid {MONITOR_ID} --clear-groups --pdeathsig KILL \"$@\""
    );
    let mut program = Command::new("unshare");
    program.args(["--mount", "sh", "-c", &script]).arg(etc.path()).arg(heartprobe().get_program());
    let files = folder();
    chown(files.path(), Some(MONITOR_ID), None).unwrap();
    let _daemon = Daemon::run_by_in(program, files, &net.monitor, &fleet(&[HOST]));

    let refusal = change_as(&net, ANN_ID).unwrap_err();
    let expected = "only root, the user heartprobe and members of the group heartprobe can make \
                    changes, on the monitor itself, and this request is from the user ann";
    assert!(refusal.contains(expected), "{refusal}");
    set_members("ann");
    for id in [0, MONITOR_ID, ANN_ID] {
        assert_eq!(change_as(&net, id), Ok(()), "{id}");
    }
    assert!(change_as(&net, NOBODY_ID).unwrap_err().contains("from the user nobody"));
}

#[test]
fn browser_of_root_has_the_buttons_after_a_default_installation() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST]));
    let browser = Browser::start(&net.monitor);
    for (width, name) in [(1280, "127.0.0.1"), (390, "localhost")] {
        browser.emulate(width, "light");
        browser.open(&format!("http://{name}:9862/?group=test"));
        begin_maintenance(&browser);
    }
    let windows = daemon.json("maintenance");
    assert_eq!([&windows[0]["author"], &windows[1]["author"]], ["root"; 2]);
}

/// Begins maintenance of the group that the browser shows.
pub fn begin_maintenance(browser: &Browser<'_>) {
    browser.click("#place .change");
    browser.until("document.querySelector('dialog .primary').ariaDisabled === 'false'");
    browser.write("dialog [name=reason]", "work\u{E007}");
    browser.until("document.querySelector('dialog').innerText.includes('In maintenance until')");
}

#[test]
fn accounts_outside_the_monitors_user_namespace_make_no_changes() {
    require_root!("unshare");
    let net = Net::new();
    // The monitor's own ID is the one that the kernel shows for every unmapped account.
    let mut program = Command::new("unshare");
    program.arg(format!("--map-user={NOBODY_ID}")).arg(heartprobe().get_program());
    let _daemon = Daemon::run_by(program, &net.monitor, &fleet(&[HOST]));
    let refusal = change_as(&net, ANN_ID).unwrap_err();
    assert!(refusal.contains("from no known local account"), "{refusal}");
}

#[test]
fn plain_reverse_proxy_passes_on_no_changes() {
    require_root!("nginx", "curl", "chromium", "chromedriver");
    let net = Net::new();
    let _daemon = Daemon::run(&net.monitor, &fleet(&[HOST]));
    let files = folder();
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
    let temporary = temporary.map(|kind| format!("{kind}_temp_path {kind};")).concat();
    let config = format!(
        "user nobody nogroup; daemon off; pid nginx.pid; error_log stderr; events {{}}
         http {{
           access_log off; {temporary}
           server {{ listen 127.0.0.1:8080; location / {{ proxy_pass http://127.0.0.1:9862; }} }}
         }}"
    );
    let file = files.path().join("nginx.conf");
    fs::write(&file, config).unwrap();
    let mut nginx = Command::new("nginx");
    nginx.arg("-c").arg(file).arg("-p").arg(files.path());
    let nginx = Process::start(&net.monitor, &mut nginx).with_children();
    until_listening(&net.monitor, ([127, 0, 0, 1], 8080).into(), &nginx);

    let status = |method: &str, url: &str| {
        let flags = ["-s", "-o", "/dev/null", "-w", "%{http_code}", "--noproxy", "*"];
        net.monitor.run("curl", &[&flags[..], &["-X", method, url]].concat())
    };
    assert_eq!(status("GET", "http://127.0.0.1:8080/api/v1/summary"), "200");
    assert_eq!(status("PUT", "http://127.0.0.1:8080/api/v1/actions/hold"), "403");
    assert_eq!(status("PUT", "http://127.0.0.1:9862/api/v1/actions/hold"), "200");

    let browser = Browser::start(&net.monitor);
    browser.open("http://127.0.0.1:8080/?group=test");
    browser.click("#place .change");
    browser
        .until("/sudo heartprobe.*only root/s.test(document.querySelector('.instead').innerText)");
    browser.until("!document.querySelector('dialog .primary')");
}
