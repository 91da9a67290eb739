//! What a test needs of the machine. `cargo xtask test` counts a test that lacks it as skipped.
//! Other runners could only count it as passed, so there it fails, as it does in CI (`CI=true`).

use std::env;

use rustix::thread::{CapabilitySet, capabilities};

use crate::daemon::heartprobe;

/// Ends the test as skipped if a check of this module returns a reason.
#[macro_export]
macro_rules! require {
    ($check:expr) => {
        if let Err(reason) = $check {
            $crate::privilege::skip(&reason);
            return;
        }
    };
}

/// Ends the test as skipped unless all these programs are installed.
#[macro_export]
macro_rules! require_programs {
    ($($program:literal),*) => {
        $crate::require!($crate::privilege::check_programs(&[$($program),*]))
    };
}

/// Ends the test as skipped unless it can make networks and all these programs are installed.
///
/// ```no_run
/// # use heartprobe_tests::require_root;
/// require_root!();
/// require_root!("prometheus", "promtool");
/// ```
#[macro_export]
macro_rules! require_root {
    ($($program:literal),*) => {
        $crate::require!($crate::privilege::check(&["ip", "ethtool", $($program),*]))
    };
}

/// Ends the test as skipped unless this kernel runs live frames.
///
/// `cargo xtask test --only kernels` runs the test on a kernel that does.
#[macro_export]
macro_rules! require_live_frames {
    () => {
        if !$crate::privilege::has_live_frames() {
            // Also in CI, which goes on to run the test in an emulator.
            $crate::privilege::report("needs a kernel with live frames");
            return;
        }
    };
}

/// Returns whether this kernel runs live frames.
pub fn has_live_frames() -> bool {
    let output = heartprobe().arg("check-kernel").output();
    let output = output.expect("heartprobe runs");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("live frames: "), "{output:?}");
    printed.contains("live frames: yes")
}

/// Fails with the reason unless this process can make namespaces and has these programs.
pub fn check(programs: &[&str]) -> Result<(), String> {
    // Root in a container usually lacks this capability.
    let is_admin =
        capabilities(None).is_ok_and(|sets| sets.effective.contains(CapabilitySet::SYS_ADMIN));
    if !rustix::process::geteuid().is_root() || !is_admin {
        return Err("needs root".into());
    }
    check_programs(programs)
}

/// Fails with the reason unless all these programs are installed.
pub fn check_programs(programs: &[&str]) -> Result<(), String> {
    match programs.iter().find(|program| !is_installed(program)) {
        Some(missing) => Err(format!("needs {missing}")),
        None => Ok(()),
    }
}

/// Reports the calling test as skipped. Panics in CI, which must have all that tests need.
pub fn skip(reason: &str) {
    assert!(env::var("CI").as_deref() != Ok("true"), "{reason}");
    report(reason);
}

/// Reports the calling test as skipped, even in CI.
pub fn report(reason: &str) {
    assert!(
        env::var_os("HEARTPROBE_TEST_COUNTS_SKIPS").is_some(),
        "this test {reason}; `cargo xtask test` installs what it can, and skips the rest"
    );
    eprintln!("skipped: {reason}");
}

fn is_installed(program: &str) -> bool {
    let path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&path)
        .chain(["/usr/sbin", "/sbin"].map(Into::into))
        .any(|folder| folder.join(program).is_file())
}
