//! The compose file: Compose reads it, and the monitor runs as it says. Prometheus and Grafana would need their images.

use std::{fs, path::Path, process::Command};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::{container::Bundle, printed, until_it_prints, workplace};
use crate::{
    package::{Product, Release},
    setup,
};

/// Tries the file as `heartprobe extract` writes it.
pub fn run(root: &Path, release: &Release, compose: &Path) -> Result<()> {
    let folder = workplace(root, "compose")?;
    let mut extract = Command::new(&release.native(Product::Full)?.standalone);
    printed(extract.arg("extract").arg(folder.join("deploy")))?;
    let mut read = Command::new(compose);
    read.current_dir(folder.join("deploy/compose"));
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
    check_titles(root, &folder)?;

    // Its files stand side by side in the container.
    for (source, target) in binds(&services["prometheus"]) {
        let name = Path::new(target).file_name().context("a file")?;
        fs::copy(source, folder.join(name))?;
    }
    let promtool = setup::program(root, "promtool").context("there is no promtool")?;
    let mut check = Command::new(promtool);
    let checked = printed(
        check
            .args(["check", "config"])
            .arg(folder.join("prometheus.yml")),
    )?;
    ensure!(checked.contains("1 rule files found"), "{checked}");

    let monitor = &services["monitor"];
    let mut bundle = Bundle::unpack(release, Product::Full, &folder)?;
    bundle.arguments(&monitor["command"]);
    for (source, target) in binds(monitor) {
        bundle.mount(source, target, "ro");
    }
    for (name, value) in monitor["sysctls"].as_object().context("no sysctls")? {
        bundle.sysctl(name, value);
    }
    let container = bundle.start()?;
    let mut ask = container.exec(&["heartprobe", "ask", "127.0.0.1"]);
    until_it_prints(&mut ask, "127.0.0.1: up")
}

/// Checks that Grafana provisions the webhook if it gets a URL, and only then.
fn check_webhook(read_model: &mut Command) -> Result<()> {
    const VARIABLE: &str = "HEARTPROBE_WEBHOOK_URL";
    for (url, expected) in [
        ("", &[""][..]),
        (
            "http://192.0.2.1:9080/",
            &["/heartprobe.json", "/webhook.yml"],
        ),
    ] {
        let model: Value = serde_json::from_str(&printed(read_model.env(VARIABLE, url))?)?;
        let grafana = &model["services"]["grafana"];
        let mounted: Vec<_> = binds(grafana)
            .filter(|(source, _)| source.exists())
            .filter_map(|(_, target)| target.strip_prefix("/etc/grafana/provisioning/alerting"))
            .collect();
        ensure!(
            mounted == expected && grafana["environment"][VARIABLE] == url,
            "{grafana:#}"
        );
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
    volumes
        .filter(|volume| volume["type"] == "bind")
        .filter_map(|volume| {
            Some((
                Path::new(volume["source"].as_str()?),
                volume["target"].as_str()?,
            ))
        })
}
