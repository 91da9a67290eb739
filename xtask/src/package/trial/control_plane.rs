//! A Kubernetes control plane without scheduler and kubelets, in a network namespace without routes.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::{self, Child, Command},
};

use anyhow::{Context as _, Result};
use serde_json::json;

use super::{printed, until_it_prints};
use crate::setup;

const API_SERVER: &str = "--etcd-servers=http://127.0.0.1:2379 --cert-dir=certs --token-auth-file=tokens \
    --authorization-mode=RBAC --bind-address=127.0.0.1 --advertise-address=192.0.2.1 \
    --endpoint-reconciler-type=none --service-cluster-ip-range=198.19.0.0/24 \
    --service-account-issuer=https://test --service-account-key-file=accounts.key \
    --service-account-signing-key-file=accounts.key";

const CONTROLLERS: &str = "--kubeconfig=kubeconfig --leader-elect=false --secure-port=0 \
    --controllers=daemonset,statefulset,serviceaccount";

/// The programs of a control plane, and its clients.
pub struct Programs {
    etcd: PathBuf,
    api_server: PathBuf,
    controllers: PathBuf,
    kubectl: PathBuf,
    helm: PathBuf,
}

impl Programs {
    /// Finds the programs, and installs those of Kubernetes if necessary.
    pub fn find(root: &Path) -> Result<Self> {
        Ok(Self {
            etcd: setup::program(root, "etcd")
                .context("there is no etcd; run cargo xtask setup")?,
            api_server: setup::from_conda(root, "kube-apiserver", "kubernetes-server")?,
            controllers: setup::from_conda(root, "kube-controller-manager", "kubernetes-server")?,
            kubectl: setup::from_conda(root, "kubectl", "kubernetes-client")?,
            helm: setup::from_conda(root, "helm", "kubernetes-helm")?,
        })
    }
}

/// A running control plane. Dropping it ends its processes and removes its namespace.
pub struct ControlPlane {
    programs: Programs,
    namespace: String,
    folder: PathBuf,
    servers: Vec<Child>,
}

impl ControlPlane {
    /// Starts one with its files and logs in `folder`, and waits until it admits pods.
    pub fn start(programs: Programs, folder: &Path) -> Result<Self> {
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "users": [{"name": "test", "user": {"token": "test"}}],
            "clusters": [{"name": "test", "cluster": {"server": "https://127.0.0.1:6443", "certificate-authority": "certs/apiserver.crt"}}],
        });
        fs::write(folder.join("kubeconfig"), config.to_string())?;
        fs::write(folder.join("tokens"), "test,admin,1,system:masters\n")?;
        let namespace = format!("heartprobe-kubernetes-{}", process::id());
        printed(Command::new("ip").args(["netns", "add", &namespace]))?;
        let mut plane =
            Self { programs, namespace, folder: folder.to_owned(), servers: Vec::new() };
        printed(&mut plane.command("ip".as_ref(), "link set lo up"))?;
        printed(&mut plane.command("openssl".as_ref(), "genrsa -out accounts.key 2048"))?;
        plane.serve("etcd", plane.command(&plane.programs.etcd, "--unsafe-no-fsync"))?;
        plane.serve("api-server", plane.command(&plane.programs.api_server, API_SERVER))?;
        until_it_prints(&mut plane.kubectl("get --raw /readyz"), "ok")?;
        plane.serve("controllers", plane.command(&plane.programs.controllers, CONTROLLERS))?;
        until_it_prints(&mut plane.kubectl("get serviceaccount default"), "default")?;
        Ok(plane)
    }

    /// Returns a call of kubectl with these words as its first arguments.
    pub fn kubectl(&self, words: &str) -> Command {
        self.command(&self.programs.kubectl, words)
    }

    /// Returns a call of Helm with these words as its first arguments.
    pub fn helm(&self, words: &str) -> Command {
        self.command(&self.programs.helm, words)
    }

    fn command(&self, program: &Path, words: &str) -> Command {
        let mut command = Command::new("ip");
        command
            .args(["netns", "exec", &self.namespace])
            .arg(program)
            .args(words.split_whitespace())
            .current_dir(&self.folder)
            .env("HOME", &self.folder)
            .env("KUBECONFIG", self.folder.join("kubeconfig"));
        command
    }

    fn serve(&mut self, name: &str, mut command: Command) -> Result<()> {
        let log = File::create(self.folder.join(format!("{name}.log")))?;
        let server = command.stdout(log.try_clone()?).stderr(log).spawn();
        self.servers.push(server.with_context(|| format!("start {name}"))?);
        Ok(())
    }
}

impl Drop for ControlPlane {
    fn drop(&mut self) {
        for server in &mut self.servers {
            let _ = server.kill().and_then(|()| server.wait());
        }
        let _ = printed(Command::new("ip").args(["netns", "delete", &self.namespace]));
    }
}
