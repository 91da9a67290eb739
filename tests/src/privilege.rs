//! What a test needs of the machine. Without it the test is skipped, visibly; in CI (`CI=true`) it fails instead.

use std::{
    env,
    io::{self, Write},
    path::Path,
};

use crate::daemon::heartprobe;

/// Ends the test early, as skipped, unless it runs as root and all the programs named are installed.
///
/// Call it in the test's own body, where `.config/list-tests.sh` finds it: then nextest does not start the test without root.
///
/// ```no_run
/// # use heartprobe_tests::require_root;
/// require_root!();
/// require_root!("prometheus", "promtool");
/// ```
#[macro_export]
macro_rules! require_root {
    ($($program:literal),*) => {
        if let Err(reason) = $crate::privilege::check(&["ip", "ethtool", $($program),*]) {
            $crate::privilege::skip(&reason);
            return;
        }
    };
}

/// Ends the test early, as skipped, unless this kernel runs live frames, so that it can send pings by itself.
///
/// Where it does not, `cargo xtask test --only kernels` runs the test on a kernel that does.
#[macro_export]
macro_rules! require_live_frames {
    () => {
        if !$crate::privilege::has_live_frames() {
            return;
        }
    };
}

/// Returns whether this kernel runs live frames; if not, it has been said that the test is skipped.
pub fn has_live_frames() -> bool {
    let output = heartprobe().arg("check-kernel").output();
    let output = output.expect("heartprobe runs");
    let printed = String::from_utf8_lossy(&output.stdout);
    let line = printed
        .lines()
        .find(|line| line.starts_with("live frames: "));
    let line = line.unwrap_or_else(|| panic!("no word of live frames: {output:?}"));
    let has = line.starts_with("live frames: yes");
    if !has && env::var_os(EMULATED).is_some() {
        report(&format!("runs in an emulator: {line}"));
    } else if !has {
        skip(line);
    }
    has
}

/// Set where the tests that this kernel cannot run are also run on another one, so that none is skipped for good.
const EMULATED: &str = "HEARTPROBE_TEST_EMULATED";

/// Returns whether the test can run; if not, why.
pub fn check(programs: &[&str]) -> Result<(), String> {
    if !rustix::process::geteuid().is_root() {
        return Err("needs root to make network namespaces".into());
    }
    match programs.iter().find(|program| !is_installed(program)) {
        Some(missing) => Err(format!("needs {missing} (see `cargo xtask setup`)")),
        None => Ok(()),
    }
}

/// Says that the calling test is skipped; panics in CI, where nothing may be skipped in silence.
pub fn skip(reason: &str) {
    assert!(env::var("CI").as_deref() != Ok("true"), "{reason}");
    assert!(
        rustix::process::geteuid().is_root() || env::var_os("NEXTEST").is_none(),
        "{reason}; nextest skips a test only if `require_root!` stands in its own body"
    );
    report(reason);
}

/// Writes to the stream itself: what the macros print is only shown of tests that fail.
fn report(reason: &str) {
    let test = std::thread::current();
    let test = test.name().unwrap_or("a test");
    let _ = writeln!(io::stderr(), "skipped: {test} {reason}");
}

fn is_installed(program: &str) -> bool {
    let path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&path)
        .chain(["/usr/sbin", "/sbin"].map(|folder| Path::new(folder).to_owned()))
        .any(|folder| folder.join(program).is_file())
}

#[cfg(test)]
mod tests {
    use std::{os::unix::process::CommandExt as _, process::Command};

    use super::*;

    #[test]
    fn tests_that_need_root_are_skipped_without_it_except_in_ci() {
        require_root!();
        let ignored = |user: u32, ci: &str| {
            let mut list = Command::new(crate::repository(".config/list-tests.sh"));
            list.arg(env::current_exe().unwrap()).args([
                "--list",
                "--format",
                "terse",
                "--ignored",
            ]);
            let output = list.uid(user).env("CI", ci).output().unwrap();
            assert!(output.status.success(), "{output:?}");
            String::from_utf8(output.stdout).unwrap()
        };
        let skipped = ignored(65534, "");
        assert!(
            skipped.contains("::tests_that_need_root_are_skipped"),
            "{skipped}"
        );
        assert!(!skipped.contains("metrics::"), "{skipped}");
        assert_eq!([ignored(65534, "true"), ignored(0, "")], ["", ""]);
    }
}
