//! The compose files: Compose reads them, and the monitor runs as they say. Prometheus and Grafana
//! would need their images.

use std::{fs, path::Path, process::Command};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::{container::Bundle, printed, until_it_prints, workplace};
use crate::{
    package::{Product, Release},
    setup,
};

/// Tries the files as `heartprobe extract` writes them.
pub fn run(root: &Path, release: &Release, compose: &Path) -> Result<()> {
    let folder = workplace(root, "compose")?;
    let mut extract = Command::new(&release.native(Product::Full)?.standalone);
    printed(extract.arg("extract").arg(folder.join("deploy")))?;
    check_titles(root, &folder)?;
    let bridge = read_model(root, &folder, compose, "compose.yaml")?;
    let host = read_model(root, &folder, compose, "compose.host.yaml")?;
    check_host_model(&host, &bridge)?;

    let monitor = &bridge["services"]["monitor"];
    let mut bundle = unpack(release, &folder.join("bridge"), monitor)?;
    for (name, value) in monitor["sysctls"].as_object().context("no sysctls")? {
        bundle.sysctl(name, value);
    }
    let volume = bundle.files().join("var/lib/heartprobe");
    let container = bundle.start()?;
    let ask = ["heartprobe", "ask", "127.0.0.1"];
    until_it_prints(&mut container.exec(&ask), "127.0.0.1: up")?;
    container.stop()?;

    // The other file takes over the volume. The container's network stands in for the machine's.
    let monitor = &host["services"]["monitor"];
    let mut bundle = unpack(release, &folder.join("host"), monitor)?;
    let user = monitor["user"].as_str().and_then(|ids| ids.split(':').next());
    bundle.privileges(&user.context("no user")?.parse()?, &monitor["cap_add"]);
    bundle.mount(&volume, "/var/lib/heartprobe", "rw");
    let saved = volume.join("verdicts.json.gz");
    fs::remove_file(&saved)?;
    // Replies on loopback are never timed by eBPF, so one target is behind an interface.
    let config = "groups: [{name: hosts, probe: icmp, targets: [127.0.0.1, 192.0.2.10]}]";
    fs::write(folder.join("deploy/compose/config/heartprobe.yml"), config)?;
    let container = bundle.start()?;
    for line in [
        "link add eth0 up type veth peer name switch",
        "link set switch up",
        "address add 192.0.2.1/24 dev eth0",
    ] {
        printed(container.in_network(Path::new("ip"))?.args(line.split(' ')))?;
    }
    until_it_prints(&mut container.exec(&ask), "127.0.0.1: up")?;
    let mut status = container.exec(&["heartprobe", "status"]);
    until_it_prints(&mut status, "timed by eBPF")?;
    container.stop()?;
    ensure!(saved.is_file(), "the monitor cannot write to its volume");
    Ok(())
}

/// Unpacks the image, with the command and the mounts of the monitor's service.
fn unpack(release: &Release, folder: &Path, monitor: &Value) -> Result<Bundle> {
    let mut bundle = Bundle::unpack(release, Product::Full, folder)?;
    bundle.arguments(&monitor["command"]);
    for (source, target) in binds(monitor) {
        bundle.mount(source, target, "ro");
    }
    Ok(bundle)
}

/// Returns a file as Compose understands it, after checking what it mounts.
fn read_model(root: &Path, folder: &Path, compose: &Path, file: &str) -> Result<Value> {
    let mut read = Command::new(compose);
    read.current_dir(folder.join("deploy/compose"));
    read.env("COMPOSE_FILE", file).arg("--profile=archive");
    let model = printed(read.args(["config", "--format", "json"]))?;
    let model: Value = serde_json::from_str(&model)?;
    let services = &model["services"];
    for name in ["monitor", "prometheus", "grafana"] {
        // An engine would create an empty folder in its place.
        for (source, _) in binds(&services[name]) {
            ensure!(source.exists(), "{name} mounts {}", source.display());
        }
    }

    check_webhook(&mut read)?;

    // Its files stand side by side in the container.
    for (source, target) in binds(&services["prometheus"]) {
        let name = Path::new(target).file_name().context("a file")?;
        fs::copy(source, folder.join(name))?;
    }
    let promtool = setup::program(root, "promtool").context("there is no promtool")?;
    let mut check = Command::new(promtool);
    let checked = printed(check.args(["check", "config"]).arg(folder.join("prometheus.yml")))?;
    ensure!(checked.contains("1 rule files found"), "{checked}");
    Ok(model)
}

/// Checks that the host file listens on loopback, and has the images and volumes of the other.
fn check_host_model(host: &Value, bridge: &Value) -> Result<()> {
    for (pointer, expected) in [
        ("/monitor/network_mode", "host"),
        ("/monitor/command/2", "127.0.0.1:9862"),
        ("/prometheus/network_mode", "host"),
        ("/prometheus/command/2", "--web.listen-address=127.0.0.1:9090"),
        ("/grafana/network_mode", "host"),
        ("/grafana/environment/GF_SERVER_HTTP_ADDR", "127.0.0.1"),
        ("/postgres/ports/0/host_ip", "127.0.0.1"),
    ] {
        let found = host["services"].pointer(pointer).and_then(Value::as_str);
        ensure!(found == Some(expected), "{pointer} is {found:?}");
    }
    ensure!(host["volumes"] == bridge["volumes"], "the volumes differ");
    for (name, service) in bridge["services"].as_object().context("no services")? {
        for key in ["image", "volumes"] {
            let twin = host["services"][name][key].to_string();
            let twin: Value = twin.replace(".host.yml", ".yml").parse()?;
            ensure!(twin == service[key], "the files differ in {name}.{key}");
        }
    }
    Ok(())
}

/// Checks that Grafana provisions the webhook if it gets a URL, and only then.
fn check_webhook(read_model: &mut Command) -> Result<()> {
    const VARIABLE: &str = "HEARTPROBE_WEBHOOK_URL";
    for (url, expected) in
        [("", &[""][..]), ("http://192.0.2.1:9080/", &["/heartprobe.json", "/webhook.yml"])]
    {
        let model: Value = serde_json::from_str(&printed(read_model.env(VARIABLE, url))?)?;
        let grafana = &model["services"]["grafana"];
        let mounted: Vec<_> = binds(grafana)
            .filter(|(source, _)| source.exists())
            .filter_map(|(_, target)| target.strip_prefix("/etc/grafana/provisioning/alerting"))
            .collect();
        ensure!(mounted == expected && grafana["environment"][VARIABLE] == url, "{grafana:#}");
    }
    Ok(())
}

/// Renders the titles of Grafana's contact points with Alertmanager, whose templates Grafana uses.
fn check_titles(root: &Path, folder: &Path) -> Result<()> {
    let amtool = setup::program(root, "amtool").context("there is no amtool")?;
    for (name, index) in [("webhook", 0), ("notifications", 0), ("notifications", 1)] {
        let file = folder.join(format!("deploy/grafana/examples/{name}.yml"));
        let file: Value = serde_saphyr::from_str(&fs::read_to_string(file)?)?;
        let title = &file["contactPoints"][index]["receivers"][0]["settings"]["title"];
        let title = title.as_str().context("a contact point has no title")?;
        for (annotations, expected) in [
            (json!({"summary": "ü".repeat(300)}), "ü".repeat(200)),
            // The alerts of one notification have different summaries.
            (json!({}), "Down".to_owned()),
        ] {
            let data = json!({
                "status": "resolved",
                "commonLabels": {"alertname": "Down"},
                "commonAnnotations": annotations,
            });
            fs::write(folder.join("alert.json"), data.to_string())?;
            let mut render = Command::new(&amtool);
            render.current_dir(folder).args(["template", "render"]);
            render.args(["--template.glob=*.tmpl", "--template.data=alert.json"]);
            let rendered = printed(render.args(["--template.text", title]))?;
            ensure!(rendered == format!("[RESOLVED] {expected}"), "{rendered}");
        }
    }
    Ok(())
}

/// Returns the files and folders that a service mounts, and where.
fn binds(service: &Value) -> impl Iterator<Item = (&Path, &str)> {
    let volumes = service["volumes"].as_array().into_iter().flatten();
    volumes.filter(|volume| volume["type"] == "bind").filter_map(|volume| {
        Some((Path::new(volume["source"].as_str()?), volume["target"].as_str()?))
    })
}
