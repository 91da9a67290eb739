//! Shields a test from its caller's signals, terminal, umask, locale, time zone and proxies.

#![expect(unsafe_code, reason = "only the child can reset what it has inherited")]

use std::{
    env, mem,
    os::{fd::AsRawFd as _, unix::process::CommandExt as _},
    process::Command,
    ptr,
};

use rustix::fs::{Mode, OFlags};

/// Some tests run as `nobody`, who must read their files and tools.
pub const UMASK: Mode = Mode::from_raw_mode(0o022);

/// The highest signal number of Linux.
const MAX_SIGNAL: i32 = 64;

/// Resets the environment variables, signals, umask and terminal that the command would inherit.
pub fn isolate(command: &mut Command) -> &mut Command {
    for (name, _) in env::vars_os() {
        if is_preference(&name.to_string_lossy()) {
            command.env_remove(name);
        }
    }
    command.envs([("LANG", "C.UTF-8"), ("TZ", "UTC"), ("SHELL", "/bin/sh")]);
    // Otherwise the hangup that the caller ignores would now end the command.
    command.process_group(0);
    let reset = || {
        rustix::process::umask(UMASK);
        reset_signals();
        leave_terminal();
        Ok(())
    };
    // SAFETY: the closure only makes system calls. It neither allocates nor locks.
    unsafe { command.pre_exec(reset) }
}

fn is_preference(variable: &str) -> bool {
    variable.to_lowercase().ends_with("_proxy")
        || variable.starts_with("LC_")
        || variable.contains("COLOR")
        || ["COLUMNS", "LANGUAGE", "LINES", "RUST_LOG", "TERM"].contains(&variable)
}

/// `nohup` ignores SIGHUP, and a script ignores SIGINT in its background jobs. Both survive `exec`.
fn reset_signals() {
    for signal in 1..=MAX_SIGNAL {
        // SAFETY: the default action runs no code. For SIGKILL and the like, the call just fails.
        unsafe { libc::signal(signal, libc::SIG_DFL) };
    }
    // SAFETY: a signal set is a bit mask, and all zeros are the empty set.
    let none: libc::sigset_t = unsafe { mem::zeroed() };
    // SAFETY: `none` outlives the call, and the pointer for the old mask may be null.
    unsafe { libc::sigprocmask(libc::SIG_SETMASK, &raw const none, ptr::null_mut()) };
}

/// `setsid` would also start a new scheduling group, between which nice values have no effect.
fn leave_terminal() {
    if let Ok(terminal) = rustix::fs::open(c"/dev/tty", OFlags::RDONLY, Mode::empty()) {
        // SAFETY: the descriptor is open, and this request takes no argument.
        unsafe { libc::ioctl(terminal.as_raw_fd(), libc::TIOCNOTTY) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process;

    #[test]
    fn child_inherits_nothing_from_an_unusual_caller() {
        if env::var_os("HEARTPROBE_TEST_UNUSUAL").is_some() {
            let script = "umask; date +%Z; echo $LC_ALL$https_proxy$COLUMNS; \
                          sh -c 'kill -HUP $$'; echo $?";
            let printed = process::answer(isolate(Command::new("sh").args(["-c", script])));
            assert_eq!(printed.unwrap(), "0022\nUTC\n\n129");
            return;
        }
        let caller = "trap '' HUP; umask 077; HEARTPROBE_TEST_UNUSUAL=1 TZ=JST-9 LC_ALL=POSIX \
                      https_proxy=http://127.0.0.1:1 COLUMNS=20 \"$0\" unusual_caller";
        let mut shell = Command::new("sh");
        shell.args(["-c", caller]).arg(env::current_exe().unwrap());
        let printed = String::from_utf8(shell.output().unwrap().stdout).unwrap();
        assert!(printed.contains("ok. 1 passed"), "{printed}");
    }
}
