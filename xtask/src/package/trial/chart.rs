//! The Helm chart: Helm checks and renders it, and the containers of its pods run as they are rendered, though in no cluster.

use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, chown},
    path::Path,
    process::Command,
};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::{
    container::{Bundle, Container},
    printed, until_it_prints, workplace,
};
use crate::package::{Product, Release, VERSION, image::USER};

/// The least that a user sets.
const VALUES: [&str; 4] = [
    "--set=image=localhost/heartprobe",
    "--set=monitor.config.groups[0].name=hosts",
    "--set=monitor.config.groups[0].probe=icmp",
    "--set=monitor.config.groups[0].targets={127.0.0.1}",
];

/// The other side of each condition in the templates. Without `agent.image`, as in values for 0.2.0, agents use `image`.
const OTHERS: &str = "--set=monitor.replicas=3,monitor.hostNetwork=true,monitor.storage.className=fast,\
    agent.image=localhost/heartprobe-agent,agent.hostAccess=true,agent.config.keys.previous=/etc/heartprobe-key/old-key";

/// The keys in the user's Secret.
const KEYS: [&str; 3] = ["key", "cluster-key", "old-key"];

/// Tries the packed chart.
pub fn run(root: &Path, release: &Release, helm: &Path) -> Result<()> {
    let chart = release.file(&format!("heartprobe-{VERSION}.tgz"))?;
    let helm = |action: &[&str], values: &[&str]| {
        printed(Command::new(helm).args(action).arg(chart).args(values))
    };
    for (values, advice) in [(&VALUES[1..], "set image"), (&VALUES[..1], "list your hosts")] {
        let refusal = helm(&["template"], values).err().map(|error| error.to_string());
        ensure!(refusal.as_ref().is_some_and(|text| text.contains(advice)), "{refusal:?}");
    }
    for (version, has_quota) in [("v1.33.1-gke.100", true), ("v1.33.1", false)] {
        let rendered = helm(&["template", "--kube-version", version, "heartprobe"], &VALUES)?;
        ensure!(
            rendered.contains("kind: ResourceQuota") == has_quota,
            "the quota is wrong for {version}"
        );
    }
    let rules = fs::read_to_string(root.join("deploy/prometheus/heartprobe.rules.yml"))?;
    let rules: Value = serde_saphyr::from_str(&rules)?;
    for (values, on_nodes) in
        [(VALUES.to_vec(), Product::Full), ([&VALUES[..], &[OTHERS]].concat(), Product::Agent)]
    {
        helm(&["lint", "--strict"], &values)?;
        let rendered = helm(&["template", "heartprobe"], &values)?;
        let objects = rendered.split("\n---\n").map(serde_saphyr::from_str);
        let objects = Objects(objects.collect::<Result<_, _>>()?);
        let shipped = objects.get("PrometheusRule", "heartprobe")?["spec"] == rules;
        ensure!(shipped, "the chart's rules are not the shipped ones");

        let service = &objects.get("Service", "heartprobe-0")?["spec"];
        let agents = text(&objects.get("ConfigMap", "heartprobe-agent")?["data"]["agent.yml"]);
        let is_stable =
            service["clusterIP"].is_null() && agents.contains("heartprobe-0.default.svc");
        ensure!(is_stable, "the agents have no stable address for a monitor");

        let folder = workplace(root, "chart")?;
        let monitor = objects.get("StatefulSet", "heartprobe")?;
        let monitor = objects.start(monitor, release, Product::Full, &folder.join("monitor"))?;
        let mut ask = monitor.exec(&["heartprobe", "ask", "127.0.0.1"]);
        until_it_prints(&mut ask, "127.0.0.1: up")?;
        monitor.stop()?;
        let saved = folder.join("monitor/bundle/rootfs/var/lib/heartprobe/verdicts.json.gz");
        ensure!(saved.is_file(), "the monitor cannot write to its volume");

        let agent = objects.get("DaemonSet", "heartprobe-agent")?;
        let agent = objects.start(agent, release, on_nodes, &folder.join("agent"))?;
        let mut ping = agent.in_network(&release.native(Product::Full)?.standalone)?;
        ping.args(["ping", "--key"]).arg(folder.join("agent/key/key"));
        until_it_prints(ping.arg("127.0.0.1"), "127.0.0.1")?;
        let leaked = folder.join("agent/key/cluster-key").exists();
        ensure!(!leaked, "the agent has the cluster's key");
    }
    Ok(())
}

/// What Helm has rendered.
struct Objects(Vec<Value>);

impl Objects {
    fn get(&self, kind: &str, name: &str) -> Result<&Value> {
        let mut all = self.0.iter();
        let found = all.find(|object| object["kind"] == kind && object["metadata"]["name"] == name);
        found.with_context(|| format!("the chart has no {kind} {name}"))
    }

    /// Starts the container of the first pod of a set, with its arguments, its configuration and its keys.
    fn start(
        &self,
        set: &Value,
        release: &Release,
        product: Product,
        folder: &Path,
    ) -> Result<Container> {
        let pod = &set["spec"]["template"]["spec"];
        let container = &pod["containers"][0];
        let image = text(&container["image"]);
        ensure!(image == format!("localhost/{}", product.name()), "{} runs {image}", set["kind"]);
        let mut bundle = Bundle::unpack(release, product, folder)?;
        let arguments = container["args"].to_string().replace("$(POD)", "heartprobe-0");
        bundle.arguments(&serde_json::from_str(&arguments)?);
        if set["spec"]["volumeClaimTemplates"].is_array() {
            // What `fsGroup` does to a volume.
            let storage = bundle.files().join("var/lib/heartprobe");
            fs::set_permissions(storage, fs::Permissions::from_mode(0o2775))?;
        }
        for sysctl in list(&pod["securityContext"]["sysctls"]) {
            bundle.sysctl(text(&sysctl["name"]), &sysctl["value"]);
        }
        if pod["hostNetwork"] == true {
            bundle.privileges(
                &pod["securityContext"]["runAsUser"],
                &container["securityContext"]["capabilities"]["add"],
            );
        }
        for volume in list(&pod["volumes"]) {
            let files = folder.join(text(&volume["name"]));
            self.fill(volume, &files)?;
            let mount =
                list(&container["volumeMounts"]).find(|mount| mount["name"] == volume["name"]);
            let mount = mount.with_context(|| format!("nothing mounts {volume}"))?;
            let mode = if volume["hostPath"].is_null() { "ro" } else { "rw" };
            bundle.mount(&files, text(&mount["mountPath"]), mode);
        }
        bundle.start()
    }

    /// Creates the files of a volume, as a kubelet does.
    fn fill(&self, volume: &Value, folder: &Path) -> Result<()> {
        fs::create_dir(folder)?;
        if let Some(name) = volume["configMap"]["name"].as_str() {
            let data = self.get("ConfigMap", name)?["data"].as_object();
            for (name, content) in data.context("an empty ConfigMap")? {
                fs::write(folder.join(name), text(content))?;
            }
        }
        let secret = &volume["secret"];
        for (number, key) in KEYS.iter().enumerate().filter(|_| secret.is_object()) {
            if secret["items"].is_null() || list(&secret["items"]).any(|item| item["key"] == *key) {
                let file = folder.join(key);
                fs::write(&file, format!("{:032x}", number + 1))?;
                fs::set_permissions(&file, fs::Permissions::from_mode(0o440))?;
                chown(&file, None, Some(USER))?;
            }
        }
        Ok(())
    }
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
