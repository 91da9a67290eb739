//! Installs and upgrades the chart against a real API server and its controllers. No container
//! runs: this trial plays the scheduler and the kubelets of the agents.

use std::{
    fs,
    path::Path,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

pub use super::control_plane::Programs;
use super::{PATIENCE, control_plane::ControlPlane, printed, until_it_prints, workplace};

const NODES: [&str; 4] = ["node-1", "node-2", "node-3", "node-4"];

const VALUES: &str = "\
image: localhost/heartprobe
prometheus: {enabled: false}
monitor:
  replicas: 3
  config: {groups: [{name: nodes, targets: [node-1, node-2, node-3, node-4]}]}
";

/// Where the controller of daemon sets names the node of a pod.
const NODE_OF_POD: &str = "/spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms/0/matchFields/0/values/0";

/// Tries the chart and the plain manifest of the agents.
pub fn run(root: &Path, programs: Programs) -> Result<()> {
    let folder = &workplace(root, "kubernetes")?;
    let plane = &ControlPlane::start(programs, folder)?;
    let nodes = Nodes { plane, folder };
    for name in NODES {
        nodes.create(&json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}}))?;
    }
    fs::write(folder.join("values.yaml"), VALUES)?;
    let helm = |words| printed(plane.helm(words).arg(root.join("deploy/helm/heartprobe")));
    let enforce = |level| {
        let label = format!("pod-security.kubernetes.io/enforce={level}");
        printed(plane.kubectl("label --overwrite namespace default").arg(label))
    };

    // What the manual says about Pod Security.
    enforce("restricted")?;
    helm("install --values=values.yaml heartprobe")?;
    until_it_prints(&mut plane.kubectl("get pods"), "heartprobe-2")?;
    until_it_prints(&mut plane.kubectl("describe daemonset"), "violates PodSecurity")?;
    enforce("privileged")?;
    nodes.until_agents_have("key", &NODES)?;

    // The first step of a key rotation, while a node is dead.
    helm(
        "upgrade --reuse-values --set=agent.config.keys.previous=/etc/heartprobe-key/new heartprobe",
    )?;
    nodes.until_agents_have("new", &NODES[1..])?;

    // The API server refuses an upgrade that changes an immutable field.
    helm(
        "upgrade --reuse-values --set=monitor.hostNetwork=true,monitor.replicas=5,agent.hostAccess=true,agent.maxUnavailable=2 heartprobe",
    )?;
    until_it_prints(&mut plane.kubectl("get pod heartprobe-4 --output=yaml"), "hostNetwork: true")?;
    printed(&mut plane.helm("rollback heartprobe 1"))?;
    printed(&mut plane.helm("uninstall heartprobe"))?;
    let manifest = root.join("deploy/kubernetes/agent.yaml");
    printed(plane.kubectl("apply --filename").arg(manifest)).map(drop)
}

struct Nodes<'a> {
    plane: &'a ControlPlane,
    folder: &'a Path,
}

impl Nodes<'_> {
    fn create(&self, object: &Value) -> Result<()> {
        fs::write(self.folder.join("object.json"), object.to_string())?;
        printed(&mut self.plane.kubectl("create --filename=object.json")).map(drop)
    }

    /// Runs the `live` nodes until each has a ready agent that mounts this key of the Secret.
    fn until_agents_have(&self, key: &str, live: &[&str]) -> Result<()> {
        let deadline = Instant::now() + PATIENCE;
        let mut list = self
            .plane
            .kubectl("get pods --selector=app.kubernetes.io/component=agent --output=json");
        loop {
            let pods: Value = serde_json::from_str(&printed(&mut list)?)?;
            let mut updated = 0;
            for pod in pods["items"].as_array().into_iter().flatten() {
                let has_key =
                    pod["spec"]["volumes"].to_string().contains(&format!(r#""key":"{key}""#));
                updated += usize::from(self.advance(pod, live)? && has_key);
            }
            if updated == live.len() {
                return Ok(());
            }
            ensure!(
                Instant::now() < deadline,
                "only {updated} agents of {live:?} have the key {key:?}"
            );
            thread::sleep(Duration::from_millis(200));
        }
    }

    /// Takes a pod one step further, and returns whether it is ready. On a dead node a pod is not
    /// ready, and never finishes terminating.
    fn advance(&self, pod: &Value, live: &[&str]) -> Result<bool> {
        let text = |pointer| pod.pointer(pointer).and_then(Value::as_str).context(pointer);
        let name = text("/metadata/name")?;
        let node = text(NODE_OF_POD)?;
        let is_live = live.contains(&node);
        let ready = if is_live { "True" } else { "False" };
        let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
        if pod["spec"]["nodeName"].is_null() {
            self.create(&json!({"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name}, "target": {"name": node}}))?;
        } else if is_live && pod["metadata"]["deletionTimestamp"].is_string() {
            printed(self.plane.kubectl("delete pod --force").arg(name))?;
        } else if conditions.any(|is| is["type"] == "Ready" && is["status"] == ready) {
            return Ok(is_live);
        } else {
            // A time in the past saves waiting for minReadySeconds.
            let condition = json!({"type": "Ready", "status": ready, "lastTransitionTime": "2020-01-01T00:00:00Z"});
            let patch = json!({"status": {"phase": "Running", "conditions": [condition]}});
            printed(
                self.plane
                    .kubectl("patch pod --subresource=status --patch")
                    .args([&patch.to_string(), name]),
            )?;
        }
        Ok(false)
    }
}
