//! The packages on an emulated machine with Debian 12 and its systemd: installed, run, upgraded, switched and purged.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::Result;

use crate::{
    kernels::{DebianKernel, Flavour, Machine, emulator},
    package::{Product, Release, Tree, debian, maintainer},
    process, setup,
};

/// The Debian on the machine, and its kernel.
const RELEASE: &str = "bookworm";
const KERNEL: &str = "6.1";

/// What is on the machine's disk beside the packages that every Debian has.
const PACKAGES: &str = "ansible-core,dbus,iproute2,polkitd,python3-apt,systemd-sysv";

/// The modules that the disk, and the network between monitor and host, need.
const MODULES: [&str; 4] =
    ["drivers/block/virtio_blk", "drivers/net/veth", "drivers/virtio", "net/sched"];

/// The functions of `steps.sh`, in this order.
const STEPS: [(&str, &str); 13] = [
    ("boot", "boot"),
    ("install", "install"),
    ("sandbox", "sandbox"),
    ("monitor and agent", "start"),
    ("reload", "reload"),
    ("restart of a service", "restart_service"),
    ("other engines", "engines"),
    ("watchdog", "watchdog"),
    ("reflector", "reflector"),
    ("upgrade", "upgrade"),
    ("the agent's package", "switch_to_agent"),
    ("status and journal", "look"),
    ("purge", "purge"),
];

/// What lintian says if the maintainer is a build machine's account.
const ABOUT_THE_BUILDER: &str =
    "bogus-mail-host,bogus-mail-host-in-debian-changelog,root-in-contact";

/// How long all of them may take.
const LIMIT: Duration = Duration::from_mins(10);

/// Returns why it cannot run here.
pub fn missing(root: &Path) -> Option<String> {
    let programs = ["busybox", crate::setup::EMULATOR, "lintian", "mmdebstrap", "mke2fs"];
    setup::missing(root, &programs)
}

/// Checks the Debian packages against Debian's policy.
pub fn lint(release: &Release) -> Result<()> {
    for programs in &release.programs {
        let package = programs.product.debian_package(programs.architecture, 1);
        process::run(
            Command::new("lintian")
                .args(["--fail-on", "error", "--allow-root"])
                .args(["--suppress-tags", ABOUT_THE_BUILDER])
                .arg(release.file(&package)?),
        )?;
    }
    Ok(())
}

/// Tries the packages for amd64.
pub fn run(root: &Path, release: &Release) -> Result<()> {
    let disk = disk(root)?;
    let kernel = DebianKernel::get(root, KERNEL, Flavour::Cloud)?;
    let mut machine = Machine::bare(&kernel, &MODULES, include_bytes!("init.sh"))?;
    machine.initramfs.file(Path::new("/steps.sh"), include_bytes!("steps.sh"));
    let native = release.native(Product::Full)?;
    let tree = Tree::new(root, Product::Full, &native.dynamic, &native.dynamic)?;
    tree.add_bills(root)?;
    let upgrade = debian::package(root, &tree, native.architecture, &maintainer::find()?, 2)?;
    let package = |product: Product| release.file(&product.debian_package(native.architecture, 1));
    for file in [package(Product::Full)?, package(Product::Agent)?, &upgrade] {
        let name = file.file_name().unwrap_or_default();
        machine.initramfs.copy(&Path::new("/packages").join(name), file)?;
    }
    // It is no part of the release.
    fs::remove_file(upgrade)?;
    for (title, function) in STEPS {
        machine.step(title, function);
    }
    let drive = format!("file={},format=raw,if=virtio,snapshot=on,cache=unsafe", disk.display());
    let printed =
        machine.run(root, &emulator::find(root)?, &[], &["-drive".into(), drive], LIMIT)?;
    println!("{}", printed[STEPS.len() - 2]);
    Ok(())
}

/// Returns the disk with Debian, made once; nothing is ever written to it.
pub(super) fn disk(root: &Path) -> Result<PathBuf> {
    // With other packages it is another disk.
    let name = format!("{RELEASE}-{}.ext4", PACKAGES.replace(',', "-"));
    let disk = root.join("target/tools").join(name);
    if disk.is_file() {
        return Ok(disk);
    }
    println!("installing Debian {RELEASE} to {}", disk.display());
    let tree = disk.with_extension("tree");
    let partial = disk.with_extension("partial");
    if tree.exists() {
        fs::remove_dir_all(&tree)?;
    }
    process::run(
        Command::new("mmdebstrap")
            .args(["--quiet", "--variant", "minbase", "--include", PACKAGES])
            .arg(RELEASE)
            .arg(&tree),
    )?;
    process::run(
        Command::new("mke2fs")
            .args(["-q", "-F", "-t", "ext4", "-d"])
            .args([&tree, &partial])
            .arg("1G"),
    )?;
    fs::remove_dir_all(&tree)?;
    fs::rename(&partial, &disk)?;
    Ok(disk)
}
