//! The worked examples of CONTRIBUTING.md: added to a copy of the sources, where the page says, and compiled.

use std::{
    env, fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

/// A copy of the repository, with links to all but the sources that the examples change.
struct Copy(PathBuf);

impl Copy {
    fn new(root: &Path) -> Self {
        // In the same place each time, so that cargo knows again what it has compiled.
        let copy = Path::new(env!("CARGO_TARGET_TMPDIR")).join("contributing");
        let _ = fs::remove_dir_all(&copy);
        fs::create_dir_all(&copy).unwrap();
        for entry in fs::read_dir(root).unwrap() {
            let (name, path) = (entry.as_ref().unwrap().file_name(), entry.unwrap().path());
            if name == "crates" || name == "Cargo.lock" {
                let copied = Command::new("cp").arg("-r").args([&path, &copy]).status();
                assert!(copied.unwrap().success());
            } else if name != "target" && name != ".git" {
                symlink(path, copy.join(name)).unwrap();
            }
        }
        Self(copy)
    }

    fn change(&self, file: &str, change: impl FnOnce(&str) -> String) {
        let path = self.0.join("crates").join(file);
        let text = fs::read_to_string(&path).unwrap();
        fs::write(path, change(&text)).unwrap();
    }

    /// Adds to a file, behind the first place where this stands.
    fn add(&self, file: &str, behind: &str, what: &str) {
        self.change(file, |text| {
            let (before, after) = text
                .split_once(behind)
                .unwrap_or_else(|| panic!("{file}: no {behind}"));
            format!("{before}{behind}\n{what}\n{after}")
        });
    }

    /// Adds an element to an array, `NAME: [TYPE; LENGTH] = [..]`, and 1 to its length.
    fn add_element(&self, file: &str, name: &str, element: &str) {
        self.change(file, |text| {
            let (before, array) = text.split_once(&format!("{name}: [")).unwrap();
            let (kind, array) = array.split_once("; ").unwrap();
            let (length, rest) = array.split_once("] = [").unwrap();
            let length = length.parse::<usize>().unwrap() + 1;
            format!("{before}{name}: [{kind}; {length}] = [{element}\n{rest}")
        });
    }

    fn create(&self, file: &str, text: &str) {
        fs::write(self.0.join("crates").join(file), text).unwrap();
    }
}

#[test]
fn worked_examples_compile() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let page = fs::read_to_string(root.join("CONTRIBUTING.md")).unwrap();
    let blocks = page.split("```rust\n").skip(1);
    let blocks: Vec<_> = blocks
        .map(|block| block.split("```").next().unwrap())
        .collect();
    let [metric, key, source, changed, extend, check, read] = blocks[..] else {
        panic!("another example? Add it below: {blocks:#?}");
    };
    let copy = Copy::new(&root);

    copy.add_element(
        "monitor/live/src/exposition/target_families.rs",
        "PER_TARGET",
        metric,
    );

    copy.add("monitor/config/src/top_keys.rs", "TopKeys:", "max_targets,");
    copy.add(
        "monitor/config/src/lib.rs",
        "duplicates::find_services(&table.targets, &table.classes, problems);",
        key,
    );

    copy.create("monitor/daemon/src/sources/leases.rs", source);
    copy.add(
        "monitor/daemon/src/sources.rs",
        "mod files;",
        "pub mod leases;",
    );
    let leases = "leases: tokio::sync::watch::Receiver<Vec<heartprobe_fleet::Target>>,";
    copy.add("monitor/daemon/src/lib.rs", "pub struct Daemon {", leases);
    let start = "leases: crate::sources::leases::follow(),";
    copy.add(
        "monitor/daemon/src/lib.rs",
        "let mut daemon = Self {",
        start,
    );
    copy.add("monitor/daemon/src/follow.rs", "tokio::select! {", changed);
    let leases = "leases: self.leases.borrow().clone(),";
    copy.add(
        "monitor/daemon/src/changes.rs",
        "let inputs = PlanInputs {",
        leases,
    );
    let leases = "pub leases: Vec<heartprobe_fleet::Target>,";
    copy.add(
        "monitor/daemon/src/planner/inputs.rs",
        "pub struct PlanInputs {",
        leases,
    );
    copy.add(
        "monitor/daemon/src/planner/inputs.rs",
        "let share = self.share.as_deref();",
        extend,
    );

    copy.create("host/agent/src/checks/unix.rs", check);
    copy.add(
        "host/agent/src/checks.rs",
        "mod tcp;",
        "mod unix; pub use unix::UnixCheck;",
    );
    copy.add(
        "host/agent/src/checks.rs",
        "pub enum Check {",
        "/// A socket.\nUnix(UnixCheck),",
    );
    let run = "Self::Unix(check) => Ok(check.run().await?),";
    copy.add("host/agent/src/checks.rs", "match self {", run);
    let show = "Self::Unix(check) => write!(f, \"unix {}\", check.path.display()),";
    copy.add(
        "host/agent/src/checks.rs",
        "write!(f, \"tcp {check}\"),",
        show,
    );
    let kinds = "host/agent/src/config/check.rs";
    copy.add(kinds, "const KINDS: &[(&str, Reader)] = &[", read);
    copy.add(
        kinds,
        "keys!(FileKeys: path, fresh);",
        "use crate::checks::UnixCheck;",
    );

    // These describe the tests' own package. Build scripts watch them, so this build and the next would compile ring and all its users.
    let is_inherited =
        |name: &str| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    let cargo = env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .env_clear()
        .envs(env::vars_os().filter(|(name, _)| !is_inherited(&name.to_string_lossy())))
        .current_dir(&copy.0)
        .args(["check", "--quiet", "--workspace", "--lib"])
        .arg("--offline")
        .arg("--target-dir")
        .arg(root.join("target"))
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
}
