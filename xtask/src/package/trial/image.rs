//! The images: they run as they are, and the `Containerfile` builds the same.

use std::{fs, path::Path, process::Command};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::{
    container::{Bundle, Container},
    printed, until_it_prints, workplace,
};
use crate::package::{
    Product, Release,
    image::{self, USER},
};

/// Runs both images with their own commands.
pub fn run(root: &Path, release: &Release) -> Result<()> {
    for programs in &release.programs {
        let archive = release.file(&programs.product.image_archive())?.display();
        let wanted = programs.architecture.name();
        let config = config(&format!("oci-archive:{archive}"), &["--override-arch", wanted])?;
        ensure!(config["architecture"] == wanted, "no image for {wanted}");
    }
    run_monitor(root, release)?;
    run_agent(root, release)
}

/// The agent answers pings, and sends a heartbeat under the name `heartprobe`.
fn run_agent(root: &Path, release: &Release) -> Result<()> {
    let folder = workplace(root, "agent-image")?;
    let bundle = Bundle::unpack(release, Product::Agent, &folder)?;
    let config = "{host: web-1, monitors: [127.0.0.1]}";
    fs::write(bundle.files().join("etc/heartprobe/agent.yml"), config)?;
    let container = bundle.start()?;
    let mut ping = container.in_network(&release.native(Product::Full)?.standalone)?;
    until_it_prints(ping.args(["ping", "127.0.0.1"]), "127.0.0.1")?;
    let beat = ["heartprobe", "beat", "--to=127.0.0.1", "--service=web"];
    printed(&mut container.exec(&beat))?;
    ensure_unprivileged(&container)?;
    let ended = container.stop()?;
    ensure!(ended.success(), "the agent's container ended with {ended}");
    Ok(())
}

fn ensure_unprivileged(container: &Container) -> Result<()> {
    let status = container.status()?;
    let is_user = status.contains(&format!("Uid:\t{USER}\t{USER}"));
    ensure!(is_user && status.contains("CapEff:\t0000000000000000"), "{status}");
    Ok(())
}

/// The monitor works with the image's configuration, and the health check notices when it hangs.
fn run_monitor(root: &Path, release: &Release) -> Result<()> {
    let product = Product::Full;
    let archive = release.file(&product.image_archive())?.display();
    // Read as the older store of Docker does.
    let config = config(&format!("docker-archive:{archive}:{}", product.image()), &[])?;
    let check = config["config"]["Healthcheck"]["Test"].as_array();
    let check = check.context("the image has no health check")?.iter();
    let check: Vec<_> = check.skip(1).filter_map(Value::as_str).collect();

    let mut bundle = Bundle::unpack(release, product, &workplace(root, "image")?)?;
    bundle.allow_ping();
    let storage = bundle.files().join("var/lib/heartprobe");
    let container = bundle.start()?;
    until_it_prints(&mut container.exec(&check), "heartprobe is healthy")?;
    let mut ask = container.exec(&["heartprobe", "ask", "127.0.0.1"]);
    until_it_prints(&mut ask, "127.0.0.1: up")?;
    let report = ["heartprobe", "report", "--time-zone", "Europe/Berlin"];
    printed(container.exec(&report).args(["--since", "1h"]))?;
    ensure_unprivileged(&container)?;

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

/// Builds the last stages of the `Containerfile`, and compares the results with the images.
pub fn compare_containerfile(root: &Path, release: &Release) -> Result<()> {
    let text = fs::read_to_string(root.join("Containerfile"))?;
    let stages: Vec<_> = text.split("\nFROM ").collect();
    let [arguments, _sources, _, agent, _, full] = stages[..] else {
        anyhow::bail!("the Containerfile should have the sources, and two stages for each image");
    };
    for (product, build, last) in
        [(Product::Agent, "build-agent", agent), (Product::Full, "build", full)]
    {
        // Compiling needs Rust's image from a registry, so a folder with the results stands in for that stage.
        let text = format!("{arguments}\nFROM scratch AS {build}\nCOPY stage/ /\nFROM {last}");
        compare(root, release, product, &text)?;
    }
    Ok(())
}

/// Builds a `Containerfile` with this text, and compares the result with a product's image.
fn compare(root: &Path, release: &Release, product: Product, text: &str) -> Result<()> {
    let folder = workplace(root, "containerfile")?;
    image::lay_out(root, release.native(product)?, &folder.join("stage/image"))?;
    fs::create_dir(folder.join("stage/empty"))?;
    fs::write(folder.join("Containerfile"), text)?;
    let tool =
        |name, line: &str| printed(Command::new(name).current_dir(&folder).args(line.split(' ')));
    let buildah = |line| {
        let storage = "--storage-driver vfs --root storage --runroot run";
        tool("buildah", &format!("{storage} {line}"))
    };
    buildah("build --format docker --identity-label=false --pull-never --tag built .")?;
    buildah("push built docker-archive:built.tar")?;
    tool("skopeo", "copy docker-archive:built.tar oci:layout:image")?;
    tool("umoci", "unpack --image layout:image built")?;

    let archive = release.file(&product.image_archive())?.display();
    let ours = config(&format!("oci-archive:{archive}"), &[])?;
    let built = format!("docker-archive:{}", folder.join("built.tar").display());
    let built = config(&built, &[])?;
    for (key, value) in ours["config"].as_object().context("no settings")? {
        let built = &built["config"][key];
        ensure!(built == value, "the Containerfile's {key} is {built}, and the image's {value}");
    }
    Bundle::unpack(release, product, &folder.join("ours"))?;
    tool("diff", "--recursive --no-dereference built/rootfs ours/bundle/rootfs")?;
    for place in ["built", "ours/bundle"] {
        let line = "-mindepth 1 ( -uid +0 -o -perm /002 ) -type d -printf %P:%U:%m\\n";
        let found = tool("find", &format!("{place}/rootfs {line}"))?;
        let mut found: Vec<_> = found.lines().collect();
        found.sort_unstable();
        let mut writable = vec!["run/heartprobe-agent:65532:755", "tmp:0:1777"];
        if product == Product::Full {
            writable.push("var/lib/heartprobe:65532:755");
        }
        ensure!(found == writable, "{place} can write to {found:?}");
    }
    Ok(())
}

/// Returns the configuration of an image, as it is stored.
fn config(image: &str, options: &[&str]) -> Result<Value> {
    let mut skopeo = Command::new("skopeo");
    skopeo.args(options).args(["inspect", "--config", "--raw", image]);
    Ok(serde_json::from_str(&printed(&mut skopeo)?)?)
}
