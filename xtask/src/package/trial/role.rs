//! Upgrades of the Debian packages, and the Ansible role, in a container with Debian 12 and its systemd. In the emulator, Ansible would take a quarter of an hour.

use std::{fs, path::Path, process::Command, time::Duration};

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use super::{printed, systemd, workplace};
use crate::{
    package::{Product, Release},
    process,
};

/// What dpkg and the sandboxes of units need. The kernel's parameters stay read-only.
pub(super) const CAPABILITIES: [&str; 12] = [
    "CAP_CHOWN",
    "CAP_DAC_OVERRIDE",
    "CAP_FOWNER",
    "CAP_FSETID",
    "CAP_KILL",
    "CAP_MKNOD",
    "CAP_NET_BIND_SERVICE",
    "CAP_SETGID",
    "CAP_SETPCAP",
    "CAP_SETUID",
    "CAP_SYS_ADMIN",
    "CAP_SYS_CHROOT",
];

/// Boots a copy of the disk `$1` with the folder `trial`, and runs the script `$2` there.
const BOOT: &str = r#"set -e
mkdir disk new work rootfs
mount -o ro,loop,noload "$1" disk
mount -t overlay overlay -o lowerdir=disk,upperdir=new,workdir=work rootfs
cp -r trial rootfs/
trap 'runc --root state delete --force debian' EXIT
runc --root state run --detach debian </dev/null >boot.log 2>&1 || { cat boot.log; exit 1; }
for _ in $(seq 120); do
  if runc --root state exec debian systemctl is-system-running --wait; then break; fi
  sleep 0.5
done
timeout 600 runc --root state exec --cwd /trial debian sh "$2""#;

/// Upgrades, switches and purges the packages by hand, and then has the role install packages and tarballs.
pub fn run(root: &Path, release: &Release) -> Result<()> {
    boot(root, release, "packages.sh")?;
    boot(root, release, "role.sh")
}

/// Runs a script on a new machine.
fn boot(root: &Path, release: &Release, script: &str) -> Result<()> {
    let folder = workplace(root, "role")?;
    let files = folder.join("trial");
    fs::create_dir(&files)?;
    let mut copy = Command::new("cp");
    copy.current_dir(root.join("xtask/src/package/trial"))
        .args(["-r", script])
        .arg(root.join("deploy/ansible"));
    for product in Product::ALL {
        let architecture = release.native(product)?.architecture;
        copy.arg(release.file(&product.debian_package(architecture, 1))?)
            .arg(release.file(&product.tarball(architecture))?);
    }
    printed(copy.arg(&files))?;
    // The scripts ping with it, because the agent's package has no `ping`.
    let full = &release.native(Product::Full)?.standalone;
    fs::copy(full, files.join("full"))?;
    let spec = specification(&folder, &CAPABILITIES)?;
    fs::write(folder.join("config.json"), spec.to_string())?;
    let mut boot = Command::new("unshare");
    boot.current_dir(&folder).args(["--mount", "sh", "-c", BOOT, "boot"]);
    boot.arg(systemd::disk(root)?).arg(script);
    process::run_within(&mut boot, Duration::from_mins(11))
}

/// Returns the runtime's configuration for a container that boots. Its network has only loopback.
pub(super) fn specification(folder: &Path, capabilities: &[&str]) -> Result<Value> {
    printed(Command::new("runc").arg("spec").current_dir(folder))?;
    let file = folder.join("config.json");
    let mut spec: Value = serde_json::from_slice(&fs::read(&file)?)?;
    spec["process"] = json!({
        "args": ["/sbin/init"],
        "cwd": "/",
        "env": ["PATH=/usr/sbin:/usr/bin", "container=runc"],
        "user": {"uid": 0, "gid": 0},
        "capabilities": {"bounding": capabilities, "effective": capabilities, "permitted": capabilities},
    });
    spec["root"]["readonly"] = false.into();
    spec["linux"]["cgroupsPath"] = format!("/heartprobe-trial-{}", std::process::id()).into();
    let namespaces = spec["linux"]["namespaces"].as_array_mut();
    let namespaces = namespaces.context("no namespaces")?;
    namespaces.retain(|namespace| namespace["type"] != "cgroup");
    namespaces.push(json!({"type": "cgroup"}));
    let mounts = spec["mounts"].as_array_mut().context("no mounts")?;
    for mount in mounts.iter_mut().filter(|mount| mount["type"] == "cgroup") {
        mount["options"] = json!(["nosuid", "noexec", "nodev", "rw"]);
    }
    for place in ["/run", "/run/lock", "/tmp"] {
        mounts.push(json!({"destination": place, "type": "tmpfs", "source": "tmpfs"}));
    }
    Ok(spec)
}
