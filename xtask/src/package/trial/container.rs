//! An image under an OCI runtime, as strict as the compose file and the chart: read-only and without capabilities. Its network has
//! only loopback.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    sync::atomic::{AtomicU32, Ordering},
};

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use super::{printed, until_it_prints};
use crate::package::{Product, Release, image::USER};

/// An unpacked image that has not been started.
pub struct Bundle {
    folder: PathBuf,
    /// Its `config.json`.
    spec: Value,
}

impl Bundle {
    /// Unpacks an image for this machine into a new folder.
    pub fn unpack(release: &Release, product: Product, folder: &Path) -> Result<Self> {
        fs::create_dir_all(folder)?;
        let archive = release.file(&product.image_archive())?;
        let archive = format!("oci-archive:{}", archive.display());
        let tool = |name, args: &[&str]| printed(Command::new(name).current_dir(folder).args(args));
        tool("skopeo", &["copy", &archive, "oci:layout:image"])?;
        tool("umoci", &["unpack", "--image", "layout:image", "bundle"])?;
        let folder = folder.join("bundle");
        let mut spec: Value = serde_json::from_slice(&fs::read(folder.join("config.json"))?)?;
        spec["process"]["terminal"] = false.into();
        spec["process"]["capabilities"] = json!({});
        spec["root"]["readonly"] = true.into();
        spec["linux"]["resources"] = json!({});
        let number = CONTAINERS.fetch_add(1, Ordering::Relaxed);
        let group = format!("/heartprobe-trial-{}-{number}", std::process::id());
        spec["linux"]["cgroupsPath"] = group.into();
        let mounts = spec["mounts"].as_array_mut().context("no mounts")?;
        let is_left_out = |mount: &Value| {
            mount["destination"] == "/sys/fs/cgroup" || mount["destination"] == STORAGE
        };
        mounts.retain(|mount| !is_left_out(mount));
        let mut bundle = Self { folder, spec };
        // Engines begin a volume with what the image has there, and add a resolver.
        if product == Product::Full {
            bundle.mount(&bundle.files().join(&STORAGE[1..]), STORAGE, "rw");
        }
        let resolver = bundle.folder.join("resolv.conf");
        fs::write(&resolver, "nameserver 127.0.0.1\n")?;
        bundle.mount(&resolver, "/etc/resolv.conf", "ro");
        Ok(bundle)
    }

    /// Returns the folder with the files of the image.
    pub fn files(&self) -> PathBuf {
        self.folder.join("rootfs")
    }

    /// Mounts a file or folder, `ro` or `rw`.
    pub fn mount(&mut self, source: &Path, destination: &str, mode: &str) {
        let mount = json!({"source": source, "destination": destination, "type": "bind", "options": ["bind", mode]});
        if let Some(mounts) = self.spec["mounts"].as_array_mut() {
            mounts.push(mount);
        }
    }

    /// Sets a parameter of the kernel in the container's namespaces.
    pub fn sysctl(&mut self, name: &str, value: &Value) {
        self.spec["linux"]["sysctl"][name] = value.clone();
    }

    /// Lets the image's group send ICMP, as Docker does.
    pub fn allow_ping(&mut self) {
        let groups = format!("{USER} {USER}");
        self.sysctl("net.ipv4.ping_group_range", &groups.into());
    }

    /// Sets the user, and capabilities as Kubernetes names them.
    pub fn privileges(&mut self, user: &Value, capabilities: &Value) {
        let names = capabilities.as_array().into_iter().flatten();
        let names = names.filter_map(|name| Some(format!("CAP_{}", name.as_str()?)));
        let names: Vec<_> = names.collect();
        let process = &mut self.spec["process"];
        process["user"]["uid"] = user.clone();
        process["capabilities"] =
            json!({"bounding": names, "permitted": names, "effective": names});
    }

    /// Replaces what follows the image's entry point.
    pub fn arguments(&mut self, arguments: &Value) {
        if let Some(words) = self.spec["process"]["args"].as_array_mut() {
            words.truncate(1);
            words.extend(arguments.as_array().into_iter().flatten().cloned());
        }
    }

    /// Starts the container.
    pub fn start(self) -> Result<Container> {
        fs::write(self.folder.join("config.json"), self.spec.to_string())?;
        let mut run = runc(&self.folder);
        run.args(["run", "--bundle"]).arg(&self.folder).arg(NAME);
        Ok(Container {
            runtime: run.stdin(Stdio::null()).spawn().context("run runc")?,
            folder: self.folder,
        })
    }
}

/// The volume of the monitor's image.
const STORAGE: &str = "/var/lib/heartprobe";

/// The name of each container. Each has its own folder for the state of the runtime.
const NAME: &str = "heartprobe";

/// Counts the containers, since each needs a control group of its own.
static CONTAINERS: AtomicU32 = AtomicU32::new(0);

/// A running container, removed when this is dropped.
pub struct Container {
    runtime: Child,
    folder: PathBuf,
}

impl Container {
    /// Returns the command that runs this one in the container.
    pub fn exec(&self, words: &[&str]) -> Command {
        let mut command = runc(&self.folder);
        command.args(["exec", NAME]).args(words);
        command
    }

    /// Sends a signal to its first process.
    pub fn signal(&self, signal: &str) -> Result<()> {
        printed(runc(&self.folder).args(["kill", NAME, signal])).map(drop)
    }

    /// Returns the command that runs a program of this machine in the container's network.
    pub fn in_network(&self, program: &Path) -> Result<Command> {
        let mut command = Command::new("nsenter");
        command.args(["--net", "--target", &self.pid()?]).arg(program);
        Ok(command)
    }

    /// Returns what `/proc` says about its first process.
    pub fn status(&self) -> Result<String> {
        Ok(fs::read_to_string(format!("/proc/{}/status", self.pid()?))?)
    }

    /// Returns the id of its first process, outside.
    fn pid(&self) -> Result<String> {
        let mut state = runc(&self.folder);
        until_it_prints(state.args(["state", NAME]), "\"running\"")?;
        let state: Value = serde_json::from_str(&printed(&mut state)?)?;
        Ok(state["pid"].to_string())
    }

    /// Stops it as an engine does.
    pub fn stop(mut self) -> Result<ExitStatus> {
        self.signal("TERM")?;
        crate::process::wait_within(&mut self.runtime, "the container", super::PATIENCE)
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        // These fail where it has ended by itself.
        let _ = printed(runc(&self.folder).args(["delete", "--force", NAME]));
        let _ = self.runtime.kill();
        let _ = self.runtime.wait();
    }
}

/// Returns the runtime for a container. Not crun, which refuses a machine with both versions of control groups.
fn runc(bundle: &Path) -> Command {
    let mut runc = Command::new("runc");
    runc.arg("--root").arg(bundle.join("state"));
    runc
}
