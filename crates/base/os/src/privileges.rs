//! Drops privileges, so that an attacker who takes over the process gains little. Each protection is skipped where the system lacks
//! it, so nothing here fails.

use std::path::PathBuf;

use landlock::{
    ABI, Access as _, AccessFs, AccessNet, Ruleset, RulesetAttr as _, RulesetCreatedAttr as _,
    RulesetError, RulesetStatus, Scope, path_beneath_rules,
};
use rustix::{
    process::{DumpableBehavior, set_dumpable_behavior},
    thread::{CapabilitySet, CapabilitySets, set_capabilities},
};

/// The newest Landlock ABI in use (Linux 6.12). Older kernels enforce the rules that they support.
const LANDLOCK: ABI = ABI::V6;

/// Keeps this process's memory, with its keys, out of core dumps and from other processes of the same user (`PR_SET_DUMPABLE`,
/// prctl(2)). Programs that it starts can be dumped and traced as usual.
pub fn hide_memory() {
    let _ = set_dumpable_behavior(DumpableBehavior::NotDumpable);
}

/// Confines the calling thread and its future threads. They can read `/proc`, `/sys` and `readable`, but cannot write files, run
/// programs or use TCP. Open descriptors keep working.
pub fn confine(readable: &[PathBuf]) {
    let _ = restrict(readable);
}

fn restrict(readable: &[PathBuf]) -> Result<RulesetStatus, RulesetError> {
    // Landlock has no rules for pipes: they are always readable.
    let files = readable.iter().filter(|path| path.is_file());
    let reads = AccessFs::ReadFile | AccessFs::ReadDir;
    let rules = Ruleset::default()
        .handle_access(AccessFs::from_all(LANDLOCK))?
        .handle_access(AccessNet::from_all(LANDLOCK))?
        .scope(Scope::from_all(LANDLOCK))?
        .create()?
        .add_rules(path_beneath_rules(["/proc", "/sys"], reads))?
        .add_rules(path_beneath_rules(files, reads))?;
    Ok(rules.restrict_self()?.ruleset)
}

/// Gives up all capabilities of the calling thread.
pub fn drop_capabilities() {
    let none = CapabilitySet::empty();
    let sets = CapabilitySets { effective: none, permitted: none, inheritable: none };
    let _ = set_capabilities(None, sets);
}

#[cfg(test)]
mod tests {
    use std::{fs, io::ErrorKind, process::Command, thread};

    use super::*;

    #[test]
    fn confined_thread_reads_only_what_it_needs() {
        let folder = tempfile::tempdir().unwrap();
        let [key, other] = ["key", "other"].map(|name| folder.path().join(name));
        fs::write(&key, "secret").unwrap();
        fs::write(&other, "private").unwrap();
        let confined = || {
            if restrict(&[key.clone(), "/missing".into()]).unwrap() == RulesetStatus::NotEnforced {
                eprintln!("skipped: this kernel has no Landlock");
                return;
            }
            assert_eq!(fs::read(&key).unwrap(), b"secret");
            fs::read("/proc/meminfo").unwrap();
            let denied = [
                fs::read(&other).map(drop),
                fs::write(&key, "another"),
                fs::write(folder.path().join("new"), ""),
                Command::new("/bin/true").status().map(drop),
            ];
            for result in denied {
                let error = result.unwrap_err();
                assert_eq!(error.kind(), ErrorKind::PermissionDenied, "{error}");
            }
        };
        thread::scope(|scope| scope.spawn(confined).join().unwrap());
        fs::read(&other).expect("it concerns only that thread");
    }
}
