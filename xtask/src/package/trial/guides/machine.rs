//! A container in which Debian's systemd is PID 1. Its network leads only to one other machine.

use std::{
    fs::{self, File},
    io::{BufRead as _, BufReader},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicU32, Ordering},
};

use anyhow::{Context as _, Result};
use serde_json::json;

use super::printed;
use crate::{
    package::trial::{PATIENCE, role, until_it_prints},
    process,
};

const RELEASE: &str = "bookworm";

/// What a machine has beside the packages that every Debian has.
const PACKAGES: &str = "curl,dbus,iproute2,openssh-client,openssh-server,polkitd,postgresql,\
                        python3-minimal,sudo,systemd-sysv";

/// What sshd and the machine's own network need, beside [`role::CAPABILITIES`].
const CAPABILITIES: [&str; 3] = ["CAP_AUDIT_WRITE", "CAP_NET_ADMIN", "CAP_NET_RAW"];

/// Runs the machine, with its changes to the Debian in `$1` kept in the folder `changes`.
const BOOT: &str = r#"set -e
mount -t overlay overlay -o "lowerdir=$1,upperdir=changes,workdir=work" rootfs
exec runc --root state run machine"#;

/// Counts the machines, since each needs a control group of its own.
static MACHINES: AtomicU32 = AtomicU32::new(0);

/// What machines are made from.
pub struct Sources<'a> {
    pub root: &'a Path,
    /// The program `heartprobe`, with `heartprobe-agent` beside it.
    pub daemon: &'a Path,
    pub debian: &'a Path,
}

/// A machine, removed when this is dropped.
pub struct Machine {
    folder: PathBuf,
    debian: PathBuf,
    /// Keeps the network namespace across a reboot, until its standard input is closed.
    network: Child,
    /// The runtime, while the machine is on.
    runtime: Option<Child>,
}

/// Returns the folder with Debian, made once; nothing is ever written to it.
pub fn debian(root: &Path) -> Result<PathBuf> {
    // With other packages it is another folder.
    let name = format!("{RELEASE}-{}", PACKAGES.replace(',', "-"));
    let folder = root.join("target/tools").join(name);
    if !folder.is_dir() {
        println!("installing Debian {RELEASE} to {}", folder.display());
        let partial = folder.with_extension("partial");
        crate::package::files::empty_folder(&partial)?;
        process::run(
            Command::new("mmdebstrap")
                .args(["--quiet", "--variant", "minbase", "--include", PACKAGES])
                .arg(RELEASE)
                .arg(&partial),
        )?;
        fs::rename(partial, &folder)?;
    }
    Ok(folder)
}

impl Machine {
    /// Creates a machine that is off. It has these `files` in `/trial`, and `deploy/` in `/deploy`.
    pub fn new(
        sources: &Sources<'_>,
        folder: &Path,
        name: &str,
        files: &[(&str, String)],
    ) -> Result<Self> {
        for place in ["changes/trial", "work", "rootfs"] {
            fs::create_dir_all(folder.join(place))?;
        }
        let trial = folder.join("changes/trial");
        fs::write(trial.join("steps.sh"), include_str!("steps.sh"))?;
        for (file, text) in files {
            fs::write(trial.join(file), text)?;
        }
        let mut prepare = Command::new("unshare");
        prepare.args(["--net", "sh", "-c", "echo; read -r _"]);
        let network = prepare.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut machine = Self {
            folder: folder.into(),
            debian: sources.debian.into(),
            network: network.spawn().context("run unshare")?,
            runtime: None,
        };
        // Before this line, the process is still in this machine's network.
        let ready = machine.network.stdout.take().context("no pipe")?;
        let line = BufReader::new(ready).lines().next();
        line.context("unshare has made no network")??;
        machine.configure(sources, name)?;
        Ok(machine)
    }

    fn configure(&self, sources: &Sources<'_>, name: &str) -> Result<()> {
        let capabilities = [&role::CAPABILITIES[..], &CAPABILITIES].concat();
        let mut spec = role::specification(&self.folder, &capabilities)?;
        let number = MACHINES.fetch_add(1, Ordering::Relaxed);
        let group = format!("/heartprobe-guides-{}-{number}", std::process::id());
        spec["linux"]["cgroupsPath"] = group.into();
        let namespaces = spec["linux"]["namespaces"].as_array_mut();
        for namespace in namespaces.into_iter().flatten() {
            if namespace["type"] == "network" {
                namespace["path"] = self.namespace().into();
            }
        }
        let agent = sources.daemon.with_file_name("heartprobe-agent");
        let mounts = spec["mounts"].as_array_mut().context("no mounts")?;
        for (source, place) in [
            (sources.daemon, "/usr/bin/heartprobe"),
            (&agent, "/usr/bin/heartprobe-agent"),
            (&sources.root.join("deploy"), "/deploy"),
        ] {
            let options = ["bind", "ro"];
            mounts.push(json!({"source": source, "destination": place, "options": options}));
        }
        let etc = self.folder.join("changes/etc");
        fs::create_dir(&etc)?;
        fs::write(etc.join("hostname"), name)?;
        fs::write(etc.join("resolv.conf"), "nameserver 127.0.0.1\n")?;
        Ok(fs::write(self.folder.join("config.json"), spec.to_string())?)
    }

    fn namespace(&self) -> String {
        format!("/proc/{}/ns/net", self.network.id())
    }

    /// Connects it to another machine, by the interface `eth0` of each.
    pub fn connect(&self, other: &Self) -> Result<()> {
        let peer = other.network.id();
        self.ip(&format!("link add eth0 type veth peer eth0 netns {peer}"))?;
        self.ip("link set eth0 up")?;
        other.ip("link set eth0 up")
    }

    fn ip(&self, arguments: &str) -> Result<()> {
        let mut ip = Command::new("nsenter");
        ip.args([&format!("--net={}", self.namespace()), "ip"]);
        printed(ip.args(arguments.split(' '))).map(drop)
    }

    /// Switches it on, and returns when it takes commands.
    pub fn boot(&mut self) -> Result<()> {
        let log = File::create(self.folder.join("boot.log"))?;
        let mut boot = Command::new("unshare");
        boot.args(["--mount", "sh", "-c", BOOT, "boot"]);
        boot.arg(&self.debian).current_dir(&self.folder);
        boot.stdin(Stdio::null()).stdout(log.try_clone()?);
        self.runtime = Some(boot.stderr(log).spawn().context("run unshare")?);
        until_it_prints(&mut self.shell("systemctl is-active basic.target"), "active")?;
        self.run("add_address").map(drop)
    }

    /// Stops all units as a reboot does, and leaves the machine off.
    pub fn shut_down(&mut self) -> Result<()> {
        // The shutdown may kill this command too.
        let _ = self.run("systemctl reboot");
        let runtime = self.runtime.as_mut().context("the machine is off")?;
        process::wait_within(runtime, "the shutdown", 3 * PATIENCE)?;
        self.runtime = None;
        self.ip("address flush dev eth0")
    }

    /// Runs a script with the functions of `steps.sh`, and returns what it prints.
    pub fn run(&self, script: &str) -> Result<String> {
        printed(&mut self.shell(script))
    }

    fn shell(&self, script: &str) -> Command {
        let mut runc = self.runc();
        runc.args(["exec", "--cwd", "/trial", "machine"]);
        runc.args(["timeout", "--kill-after=5", "10m", "sh", "-ec"]);
        runc.arg(format!(". ./steps.sh; {script}"));
        runc
    }

    fn runc(&self) -> Command {
        let mut runc = Command::new("runc");
        runc.arg("--root").arg(self.folder.join("state"));
        runc
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // These fail where it has ended by itself.
        let _ = printed(self.runc().args(["delete", "--force", "machine"]));
        for process in self.runtime.iter_mut().chain([&mut self.network]) {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}
