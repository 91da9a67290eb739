//! The web UI as a team reaches it: with passwords, behind nginx, below a path and over plain HTTP.

mod changes;
mod finding;

use std::{fs, path::Path, process::Command, time::Duration};

use heartprobe_tests::{
    balanced::until_listening,
    browser::Browser,
    daemon::{folder, heartprobe},
    net::Net,
    process::{Process, poll},
};
use serde_json::{Value, json};
use tempfile::TempDir;

const WITHIN: Duration = Duration::from_secs(40);

/// The address is not one of loopback, to which browsers would say more about a request's origin.
const PROXY: &str = "198.18.0.1:8080";

/// Another site, which may show the web UI in a frame.
const INTRANET: &str = "http://198.18.0.1:8081";

/// Ann is an operator, and Bob can only read.
const USERS: &str = "\
basic_auth_users:
  ann: $2b$04$abcdefghijklmnopqrstuuinwY/tkBVrn3xrxQI/TgnMHhkvl85RW
  bob: $2b$04$abcdefghijklmnopqrstuuinwY/tkBVrn3xrxQI/TgnMHhkvl85RW
operators: [ann]
";

const DEFAULTS: &str = "\
keys: none
topology: [rack]
defaults: {interval: 500ms, timeout: 450ms, late_after: 450ms, session_timeout: 3s, witnesses: off}
incidents: {resolve_after: 3s}
";

/// The keys as WebDriver writes them.
const TAB: &str = "\u{E004}";
const ENTER: &str = "\u{E007}";
const ESCAPE: &str = "\u{E00C}";

/// A monitor with users, and nginx in front of it.
struct Site<'net> {
    net: &'net Net,
    monitor: Process,
    _nginx: Process,
    files: TempDir,
}

impl<'net> Site<'net> {
    /// Starts both. `FOLDER` in the configuration stands for the folder of [`Self::read`].
    fn start(net: &'net Net, config: &str) -> Self {
        let files = folder();
        let write = |name: &str, text: &str| {
            let file = files.path().join(name);
            fs::write(&file, text).unwrap();
            file
        };
        let frames = format!("{{Content-Security-Policy: 'frame-ancestors {INTRANET}'}}");
        let web = format!("{USERS}http_server_config: {{headers: {frames}}}\n");
        let config =
            format!("{DEFAULTS}{config}").replace("FOLDER", files.path().to_str().unwrap());
        write("ann.yml", "basic_auth: {username: ann, password: sesame}\n");
        let mut monitor = heartprobe();
        monitor.arg("run").arg("--web.config.file").arg(write("web.yml", &web));
        monitor.arg("--config.file").arg(write("heartprobe.yml", &config));
        monitor.arg("--storage.path").arg(files.path().join("storage"));
        let monitor = Process::start(&net.monitor, &mut monitor);
        let nginx = start_nginx(net, files.path());
        let site = Self { net, monitor, _nginx: nginx, files };
        site.until("the monitor is ready", || site.get("-/ready").contains("is ready"));
        site
    }

    /// Returns the body of a response through nginx.
    fn get(&self, path: &str) -> String {
        let url = format!("http://{PROXY}/hp/{path}");
        self.net.monitor.run("curl", &["-s", "--noproxy", "*", "-u", "bob:sesame", &url])
    }

    fn json(&self, path: &str) -> Value {
        serde_json::from_str(&self.get(&format!("api/v1/{path}"))).unwrap_or_default()
    }

    /// Returns the hosts, the reason and the author of each window.
    fn windows(&self) -> Vec<String> {
        let windows = self.json("maintenance?planned=true");
        let fields = |window: &Value| {
            ["hosts", "reason", "author"].map(|name| window[name].as_str().unwrap()).join(" | ")
        };
        windows.as_array().unwrap().iter().map(fields).collect()
    }

    /// Runs a command line in Ann's shell, through nginx, and returns what it prints.
    fn run(&self, line: &str) -> String {
        self.run_as_given(&format!("{line} --url http://{PROXY}/hp"))
    }

    /// Works like [`Self::run`], but adds only Ann's password, as the web UI tells her to.
    fn run_as_given(&self, line: &str) -> String {
        let arguments = line.strip_prefix("heartprobe ").unwrap();
        let script = format!("\"$0\" {arguments} --http.config.file ann.yml");
        let mut shell = Command::new("sh");
        shell.args(["-c", &script]).arg(heartprobe().get_program()).current_dir(self.files.path());
        let output = self.net.monitor.enter(|| shell.output()).unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.files.path().join(file)).unwrap_or_default()
    }

    #[track_caller]
    fn until(&self, what: &str, is_so: impl Fn() -> bool) {
        let found = poll(WITHIN, || is_so().then_some(()));
        assert!(found.is_some(), "not so: {what}\n{}", self.monitor.stderr());
    }

    fn until_up(&self, count: usize) {
        let up = || self.json("targets?state=up")["targets"].as_array().map(Vec::len);
        self.until("the hosts are up", || up() == Some(count));
    }

    /// Waits for an open incident with this scope, and returns its id.
    fn until_incident(&self, scope: &str) -> String {
        let find = || {
            let open = self.json("incidents");
            let mut open = open["incidents"].as_array()?.iter();
            let found = open.find(|one| one["scope"] == scope && one["until"].is_null())?;
            Some(found["id"].as_str()?.to_owned())
        };
        poll(WITHIN, find).unwrap_or_else(|| panic!("no {scope}: {:#}", self.json("incidents")))
    }

    /// Starts a browser, and logs in as a display without a keyboard does.
    fn browser(&self, user: &str, width: u32) -> Browser<'net> {
        let browser = Browser::start(&self.net.monitor);
        browser.emulate(width, "light");
        browser.open(&format!("http://{user}:sesame@{PROXY}/hp/?wall=on"));
        shows(&browser, "#counts", "\\d");
        browser
    }
}

/// Starts nginx with the usual way to strip a prefix, and with the other site.
fn start_nginx(net: &Net, folder: &Path) -> Process {
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
    let temporary = temporary.map(|kind| format!("{kind}_temp_path {kind};")).concat();
    let config = format!(
        "user nobody nogroup; daemon off; pid nginx.pid; error_log stderr; events {{}}
         http {{
           access_log off; proxy_max_temp_file_size 0; {temporary}
           server {{ listen {PROXY}; location /hp/ {{ proxy_pass http://127.0.0.1:9862/; }} }}
           server {{
             listen 198.18.0.1:8081;
             default_type text/html;
             return 200 '<iframe src=\"http://{PROXY}/hp/?group=web\" width=1000 height=700></iframe>';
           }}
         }}"
    );
    let file = folder.join("nginx.conf");
    fs::write(&file, config).unwrap();
    let mut nginx = Command::new("nginx");
    nginx.arg("-c").arg(file).arg("-p").arg(folder);
    let nginx = Process::start(&net.monitor, &mut nginx).with_children();
    until_listening(&net.monitor, PROXY.parse().unwrap(), &nginx);
    nginx
}

fn open(browser: &Browser<'_>, path: &str) {
    browser.open(&format!("http://{PROXY}/hp/{path}"));
}

/// Waits until the text of an element matches a regular expression.
fn shows(browser: &Browser<'_>, selector: &str, pattern: &str) {
    let text = format!("document.querySelector({}).innerText", json!(selector));
    browser.until(&format!("new RegExp({}, 's').test({text})", json!(pattern)));
}

/// Returns the group `web` of these hosts, of which the first four are in the rack `r1`.
fn racks(hosts: &[&str], settings: &str) -> String {
    let target = |(number, host)| {
        format!("{{name: web-{number}, address: {host}, labels: {{rack: r{}}}}}", 1 + number / 5)
    };
    let targets: Vec<_> = (1..).zip(hosts).map(target).collect();
    format!("groups: [{{name: web, {settings} targets: [{}]}}]\n", targets.join(", "))
}

const HOSTS: [&str; 10] = [
    "198.19.0.1",
    "198.19.0.2",
    "198.19.0.3",
    "198.19.0.4",
    "198.19.0.5",
    "198.19.0.6",
    "198.19.0.7",
    "198.19.0.8",
    "198.19.0.9",
    "198.19.0.10",
];
