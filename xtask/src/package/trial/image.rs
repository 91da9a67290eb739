//! The image: it runs as it is, and the `Containerfile` builds the same.

use std::{fs, path::Path, process::Command};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::{container::Bundle, printed, until_it_prints, workplace};
use crate::package::{
    Release,
    image::{self, USER},
};

/// Runs the image with its own command and configuration.
pub fn run(root: &Path, release: &Release) -> Result<()> {
    let archive = release.file(".oci.tar")?.display();
    for programs in &release.programs {
        let wanted = programs.architecture.name();
        let config = config(
            &format!("oci-archive:{archive}"),
            &["--override-arch", wanted],
        )?;
        ensure!(config["architecture"] == wanted, "no image for {wanted}");
    }
    // Read as the older store of Docker does.
    let config = config(&format!("docker-archive:{archive}:{}", image::name()), &[])?;
    let check = config["config"]["Healthcheck"]["Test"].as_array();
    let check = check.context("the image has no health check")?.iter();
    let check: Vec<_> = check.skip(1).filter_map(Value::as_str).collect();

    let mut bundle = Bundle::unpack(release, &workplace(root, "image")?)?;
    bundle.allow_ping();
    let storage = bundle.files().join("var/lib/heartprobe");
    let container = bundle.start()?;
    until_it_prints(&mut container.exec(&check), "heartprobe is healthy")?;
    let mut ask = container.exec(&["heartprobe", "ask", "127.0.0.1"]);
    until_it_prints(&mut ask, "127.0.0.1: up")?;
    let report = ["heartprobe", "report", "--time-zone", "Europe/Berlin"];
    printed(container.exec(&report).args(["--since", "1h"]))?;
    let status = container.status()?;
    let is_user = status.contains(&format!("Uid:\t{USER}\t{USER}"));
    ensure!(
        is_user && status.contains("CapEff:\t0000000000000000"),
        "{status}"
    );

    container.signal("STOP")?;
    let hung = container.exec(&check).output()?;
    ensure!(hung.status.code() == Some(1), "a hung monitor: {hung:?}");
    container.signal("CONT")?;
    until_it_prints(&mut container.exec(&check), "heartprobe is healthy")?;
    let ended = container.stop()?;
    ensure!(ended.success(), "the container ended with {ended}");
    let saved = storage.join("verdicts.json.gz");
    ensure!(saved.is_file(), "there is no {}", saved.display());
    Ok(())
}

/// Builds the last stage of the `Containerfile`, and compares the result with the image. The first stage needs Rust's image from a
/// registry, so a folder with what it leaves stands in for it.
pub fn compare_containerfile(root: &Path, release: &Release) -> Result<()> {
    let folder = workplace(root, "containerfile")?;
    image::lay_out(root, &release.programs[0], &folder.join("stage/image"))?;
    fs::create_dir(folder.join("stage/empty"))?;
    let text = fs::read_to_string(root.join("Containerfile"))?;
    let stages: Vec<_> = text.split("\nFROM ").collect();
    let [arguments, _, last] = stages[..] else {
        anyhow::bail!("the Containerfile should have two stages");
    };
    let text = format!("{arguments}\nFROM scratch AS build\nCOPY stage/ /\nFROM {last}");
    fs::write(folder.join("Containerfile"), text)?;
    let tool = |name, line: &str| {
        printed(
            Command::new(name)
                .current_dir(&folder)
                .args(line.split(' ')),
        )
    };
    let buildah = |line| {
        let storage = "--storage-driver vfs --root storage --runroot run";
        tool("buildah", &format!("{storage} {line}"))
    };
    buildah("build --format docker --identity-label=false --pull-never --tag built .")?;
    buildah("push built docker-archive:built.tar")?;
    tool("skopeo", "copy docker-archive:built.tar oci:layout:image")?;
    tool("umoci", "unpack --image layout:image built")?;

    let archive = release.file(".oci.tar")?.display();
    let ours = config(&format!("oci-archive:{archive}"), &[])?;
    let built = format!("docker-archive:{}", folder.join("built.tar").display());
    let built = config(&built, &[])?;
    for (key, value) in ours["config"].as_object().context("no settings")? {
        let built = &built["config"][key];
        ensure!(
            built == value,
            "the Containerfile's {key} is {built}, and the image's {value}"
        );
    }
    Bundle::unpack(release, &folder.join("ours"))?;
    tool(
        "diff",
        "--recursive --no-dereference built/rootfs ours/bundle/rootfs",
    )?;
    for place in ["built", "ours/bundle"] {
        let line = "-mindepth 1 ( -uid +0 -o -perm /002 ) -type d -printf %P:%U:%m\\n";
        let found = tool("find", &format!("{place}/rootfs {line}"))?;
        let mut found: Vec<_> = found.lines().collect();
        found.sort_unstable();
        let writable = [
            "run/heartprobe-agent:65532:755",
            "tmp:0:1777",
            "var/lib/heartprobe:65532:755",
        ];
        ensure!(found == writable, "{place} can write to {found:?}");
    }
    Ok(())
}

/// Returns the configuration of an image, as it is stored.
fn config(image: &str, options: &[&str]) -> Result<Value> {
    let mut skopeo = Command::new("skopeo");
    skopeo
        .args(options)
        .args(["inspect", "--config", "--raw", image]);
    Ok(serde_json::from_str(&printed(&mut skopeo)?)?)
}
