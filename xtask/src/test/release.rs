//! The steps that try what users install.

use anyhow::Result;

use super::steps::{StepResult, TestRun};
use crate::{
    package::{self, PackageOptions, trial},
    process, setup,
};

impl TestRun<'_> {
    /// Builds the release, and tries each of its parts.
    pub fn packages(&mut self) {
        let root = self.root;
        self.step("package --deb", |run| {
            if let Some(reason) = setup::missing(root, &["dpkg-shlibdeps"]) {
                return run.cannot(&reason);
            }
            package::run(root, &PackageOptions::only_deb())?;
            Ok(StepResult::Done)
        });
        let mut release = None;
        self.step("packages", |run| {
            if !process::is_root() {
                return run.cannot("containers and installing a Debian need root");
            }
            if let Some(reason) = trial::systemd::missing(root) {
                return run.cannot(&reason);
            }
            trial::ensure_container_tools()?;
            trial::systemd::lint(release.insert(package::run(root, &PackageOptions::default())?))?;
            Ok(StepResult::Done)
        });
        let Some(release) = &release else {
            return;
        };
        let done = |()| StepResult::Done;
        self.step("image", |_| trial::image::run(root, release).map(done));
        self.step("Containerfile", |_| {
            trial::image::compare_containerfile(root, release).map(done)
        });
        self.step("compose file", |run| {
            match setup::from_conda(root, "docker-compose", "docker-compose") {
                Ok(compose) => trial::compose::run(root, release, &compose).map(done),
                Err(error) => run.cannot(&format!("{error:#}")),
            }
        });
        self.step("Helm chart", |run| match setup::from_conda(root, "helm", "kubernetes-helm") {
            Ok(helm) => trial::chart::run(root, release, &helm).map(done),
            Err(error) => run.cannot(&format!("{error:#}")),
        });
        self.step("arm64", |_| trial::arm64::run(root, release).map(done));
        self.step("Ansible role", |_| trial::role::run(root, release).map(done));
        self.step("package under systemd", |_| trial::systemd::run(root, release).map(done));
    }

    pub fn guides(&mut self) -> Result<StepResult> {
        if !process::is_privileged() {
            return self.cannot("containers and installing a Debian need root");
        }
        if let Some(reason) = setup::missing(self.root, &["mmdebstrap", "runc"]) {
            return self.cannot(&reason);
        }
        process::run(self.cargo()?.args(super::BUILD_E2E.split(' ')))?;
        trial::guides::run(self.root, &self.daemon)?;
        Ok(StepResult::Done)
    }

    pub fn kubernetes(&mut self) -> Result<StepResult> {
        if !process::is_root() {
            return self.cannot("its namespace needs root");
        }
        match trial::kubernetes::Programs::find(self.root) {
            Ok(programs) => trial::kubernetes::run(self.root, programs).map(|()| StepResult::Done),
            Err(error) => self.cannot(&format!("{error:#}")),
        }
    }

    pub fn install(&mut self) -> Result<StepResult> {
        if !process::is_root() {
            return self.cannot("its namespaces need root");
        }
        if !self.root.join(".git").exists() {
            return self.cannot("these sources are not in git");
        }
        trial::install::run(self.root)?;
        Ok(StepResult::Done)
    }
}
