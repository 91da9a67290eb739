//! The commands of the guides, run as they stand on machines: network namespaces with files of
//! their own.
//!
//! A block of `sh` begins with the machine that it is for. It runs once, and must print what the
//! block of `text` behind it shows, where `...` stands for anything. What machines have and
//! namespaces do not is in `tests/machine/`.

use std::{
    fs::{self, File},
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use heartprobe_tests::{
    daemon::heartprobe,
    net::{Namespace, Net, WIRE},
    process::{Process, poll},
    require_root,
    server::Server,
};
use tempfile::TempDir;

use crate::hosts::agent_program::heartprobe_agent;

/// How long a block may take.
const WITHIN: Duration = Duration::from_mins(4);

/// The chat that the pages name, and the address of the server that takes its place.
const SLACK: &str = "https://hooks.slack.com";
const CHAT: &str = "127.0.0.1:9081";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Commands of a page.
struct Block {
    machine: String,
    commands: String,
    /// What they print.
    output: Option<String>,
}

fn blocks(page: &str) -> Vec<Block> {
    let text = fs::read_to_string(root().join(page)).unwrap();
    let blocks = text.split("```sh\n# on the ").skip(1).map(|rest| {
        let (block, after) = rest.split_once("\n```\n").unwrap();
        let (machine, commands) = block.split_once('\n').unwrap();
        let output = after.trim_start().strip_prefix("```text\n");
        Block {
            machine: machine.to_owned(),
            commands: commands.to_owned(),
            output: output.map(|rest| rest.split("\n```").next().unwrap().to_owned()),
        }
    });
    let blocks: Vec<_> = blocks.collect();
    let all = text.matches("```sh\n").count();
    assert_eq!(all, blocks.len(), "{page}: a block for no machine");
    blocks
}

/// Returns whether something was printed like this.
fn is_like(printed: &str, shown: &str) -> bool {
    let mut rest = printed;
    shown.split("...").all(|part| {
        let found = rest.split_once(part.trim());
        rest = found.map_or("", |(_, after)| after);
        found.is_some()
    })
}

/// A machine: what runs there and what is written there is gone when this is dropped.
struct Machine {
    _init: Process,
    /// The id of its first process, outside.
    id: String,
    folder: TempDir,
}

impl Machine {
    fn start(namespace: &Namespace) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let sources = folder.path().join("sources");
        fs::create_dir_all(sources.join("target/release")).unwrap();
        for (name, program) in
            [("heartprobe", heartprobe()), ("heartprobe-agent", heartprobe_agent())]
        {
            symlink(program.get_program(), sources.join("target/release").join(name)).unwrap();
        }

        let mut command = Command::new("unshare");
        command
            .args(["--mount", "--pid", "--fork", "--kill-child", "--mount-proc"])
            .arg(root().join("tests/machine/init"))
            .arg(folder.path());
        let init = Process::start(namespace, &mut command);
        let started = poll(WITHIN, || init.stdout().contains("started").then_some(()));
        assert!(started.is_some(), "{}", init.stderr());
        let children = format!("/proc/{0}/task/{0}/children", init.id());
        let id = fs::read_to_string(children).unwrap().trim().to_owned();
        Self { _init: init, id, folder }
    }

    /// Runs commands: with what they have printed, as an error if one of them failed.
    fn run(&self, commands: &str) -> Result<String, String> {
        let file = self.folder.path().join("printed");
        let printed = File::create(&file).unwrap();
        let status = Command::new("nsenter")
            .args(["--mount", "--net", "--pid", "--target", &self.id])
            .args(["timeout", &WITHIN.as_secs().to_string()])
            .arg(root().join("tests/machine/run"))
            .args([&self.folder.path().join("sources"), Path::new(commands)])
            .stdin(Stdio::null())
            .stderr(printed.try_clone().unwrap())
            .stdout(printed)
            .status();
        let printed = fs::read_to_string(file).unwrap();
        if status.unwrap().success() { Ok(printed) } else { Err(printed) }
    }

    /// Runs commands that must succeed, and returns what they have printed.
    fn succeed(&self, commands: &str) -> String {
        self.run(commands).unwrap_or_else(|printed| {
            let (Ok(logs) | Err(logs)) = self.run("tail -n 20 /run/*.log");
            panic!("{commands}\n{printed}\n{logs}")
        })
    }

    /// Runs a block, and returns what it has printed.
    fn follow(&self, block: &Block, key: &str) -> String {
        let commands = block.commands.replace("echo KEY ", &format!("echo {key} "));
        let printed = self.succeed(&commands.replace(SLACK, &format!("http://{CHAT}")));
        print!("{printed}");
        let shown = block.output.as_deref().unwrap_or_default();
        assert!(is_like(&printed, shown), "expected:\n{shown}");
        printed
    }
}

#[test]
fn getting_started_leads_to_a_message() {
    require_root!("prometheus", "promtool", "prometheus-alertmanager", "python3");
    let net = Net::new();
    net.reject_pings(true);
    net.monitor.ip(&format!("addr add 192.0.2.1/24 dev {WIRE}"));
    for host in [10, 20, 21] {
        net.fleet.ip(&format!("addr add 192.0.2.{host}/24 dev {WIRE}"));
    }
    let chat = Server::start(&net.monitor, CHAT, None);
    let [monitor, host] = [&net.monitor, &net.fleet].map(Machine::start);
    let blocks = blocks("docs/getting-started.md");
    let last_output = blocks.iter().rev().find_map(|block| block.output.as_ref());
    assert!(last_output.unwrap().contains("/pager firing"));
    let own_files = "/etc/prometheus/{prometheus,alertmanager}.yml";
    monitor.succeed(&format!(
        "mkdir -p /etc/prometheus /etc/grafana/provisioning; echo mine | tee {own_files}"
    ));
    host.succeed("copy-agent-tarball");
    let mut key = String::new();
    for block in blocks {
        match block.machine.as_str() {
            "monitor" => {
                let printed = monitor.follow(&block, "");
                // What the monitor's key is has been printed for the host.
                let is_key =
                    |line: &&str| line.len() == 32 && line.bytes().all(|c| c.is_ascii_hexdigit());
                key.extend(printed.lines().find(is_key));
            }
            "host" => drop(host.follow(&block, &key)),
            other => panic!("no machine {other}"),
        }
    }
    assert_eq!(monitor.succeed(&format!("cat {own_files}")), "mine\nmine\n");
    assert!(chat.accepted() >= 2, "the chat gets the sample and the page");

    let seen_by_grafana = monitor.succeed(
        "url=$(sed -n 's/^ *url: //p' /etc/grafana/provisioning/datasources/heartprobe.yml)
        promtool query instant $url heartprobe_monitor_info",
    );
    assert!(seen_by_grafana.contains("=> 1"), "{seen_by_grafana}");
}

#[test]
fn package_takes_over_the_files_of_init() {
    require_root!();
    for umask in ["022", "077"] {
        let net = Net::new();
        Machine::start(&net.monitor).succeed(&format!(
            "(umask {umask}; sudo target/release/heartprobe init)
            cp /etc/heartprobe/key first-key
            sudo apt install './target/package/heartprobe_*.deb'
            sudo systemctl enable --now heartprobe
            cmp /etc/heartprobe/key first-key
            heartprobe reflect --key first-key &
            until heartprobe status | grep '1 up'; do sleep 1; done"
        ));
    }
}

#[test]
fn configuration_is_private_after_an_installation_and_after_an_upgrade() {
    require_root!();
    let net = Net::new();
    let modes = Machine::start(&net.monitor).succeed(
        "umask 022
        config=/etc/heartprobe/heartprobe.yml
        sudo apt install './target/package/heartprobe_*.deb' >/dev/null 2>&1
        stat -c '%a %U %G' $config
        chown root: $config
        chmod 644 $config
        sudo apt install './target/package/heartprobe_*.deb' >/dev/null 2>&1
        stat -c '%a %U %G' $config",
    );
    assert_eq!(modes, "640 root heartprobe\n".repeat(2));
}

#[test]
fn upgrade_leaves_a_unit_running_if_its_configuration_is_refused() {
    require_root!();
    let net = Net::new();
    let machine = Machine::start(&net.monitor);
    machine.succeed(
        "sudo apt install './target/package/heartprobe_*.deb'
        echo 'jobs: [{name: backup, every: 1d}]' > /etc/heartprobe/heartprobe.yml
        mkdir -p /run/systemd/system /run/bin
        echo 'test $1 != show || echo heartprobe' > /run/bin/systemctl
        chmod +x /run/bin/systemctl
        ln -s /bin/echo /run/bin/deb-systemd-invoke",
    );
    let postinst = root().join("deploy/debian/postinst");
    let upgrade = format!(
        "PATH=/run/bin:$PATH DPKG_MAINTSCRIPT_PACKAGE=heartprobe sh '{}' configure 0.10.0-1",
        postinst.display()
    );
    let refused = machine.succeed(&upgrade);
    assert!(refused.contains("add `keys: none`"), "{refused}");
    assert!(refused.contains("try-restart heartprobe-prometheus.service "), "{refused}");

    // The monitor starts with a broken list too.
    machine.succeed(
        "cd /etc/heartprobe
        echo 'keys: none' >> heartprobe.yml
        echo 'groups: [{name: web, file_sd_configs: [{files: [list.yml]}]}]' >> heartprobe.yml
        echo '- targets: [192.0.2.1, 192.0.2.010]' > list.yml",
    );
    let accepted = machine.succeed(&upgrade);
    assert!(accepted.contains("try-restart heartprobe.service "), "{accepted}");

    machine.succeed(
        "cd /etc/heartprobe
        (umask 077; echo http://192.0.2.1/ > pager)
        echo 'watchdog: {url_file: pager}' >> heartprobe.yml
        echo 'monitors: [127.0.0.1]' > agent.yml
        echo 'keys: {current: key}' >> agent.yml",
    );
    let unreadable = machine.succeed(&upgrade);
    assert!(unreadable.contains("heartprobe.service was not restarted"), "{unreadable}");
    assert!(!unreadable.contains("heartprobe-agent.service was not"), "{unreadable}");

    machine.succeed("echo 'session_timeout: 1M' >> /etc/heartprobe/agent.yml");
    let restarts = "try-restart heartprobe-prometheus.service heartprobe-alertmanager.service \
                    heartprobe-reflect.service";
    let of_agent = machine.succeed(&upgrade);
    assert!(of_agent.contains(restarts), "{of_agent}");
}

#[test]
fn alerting_page_leads_to_a_message() {
    /// What the reader has before: a monitor, and a Prometheus that knows no Alertmanager.
    const INSTALLED: &str = "
        apt install './target/package/heartprobe_*.deb' prometheus prometheus-alertmanager
        echo 'global: {evaluation_interval: 15s}' > /etc/prometheus/prometheus.yml
        echo 'groups: [{name: web, probe: icmp, targets: [192.0.2.10]}]' > /etc/heartprobe/heartprobe.yml
        systemctl start heartprobe";
    require_root!("prometheus", "promtool", "prometheus-alertmanager", "python3");
    let net = Net::new();
    net.monitor.ip(&format!("addr add 192.0.2.1/24 dev {WIRE}"));
    net.fleet.ip(&format!("addr add 192.0.2.10/24 dev {WIRE}"));
    let monitor = Machine::start(&net.monitor);
    monitor.succeed(INSTALLED);

    let page = fs::read_to_string(root().join("docs/guides/prometheus.md")).unwrap();
    for rest in page.split("```yaml\n# add to ").skip(1) {
        let (file, lines) = rest.split_once("```").unwrap().0.split_once('\n').unwrap();
        monitor.succeed(&format!("cat >> {file} <<'END'\n{lines}END"));
    }
    for block in blocks("docs/guides/prometheus.md") {
        monitor.follow(&block, "");
    }

    net.fleet.ip(&format!("addr del 192.0.2.10/24 dev {WIRE}"));
    let page = monitor.succeed("python3 /usr/share/heartprobe/alertmanager/webhook.py /pager");
    assert!(is_like(&page, "/pager firing Heartprobe... down since"), "{page}");
}
