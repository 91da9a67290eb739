//! Process trees from procfs (proc(5)): reaps orphans, and finds all descendants of a command.

use std::{
    collections::HashSet,
    fs, io,
    sync::{Mutex, PoisonError},
    thread,
    time::Duration,
};

use rustix::process::{Pid, Signal, WaitOptions, kill_process, kill_process_group, waitpid};
use tokio::process::{Child, Command};

use crate::supervisor::{self, Duty};

/// Time between two checks for orphans that have ended.
const REAP: Duration = Duration::from_secs(1);

/// The children of [`spawn`] that a caller waits for, and that the reaper must therefore skip.
static AWAITED: Mutex<Vec<Pid>> = Mutex::new(Vec::new());

/// Keeps the reaper away from a child until this is dropped.
#[derive(Debug)]
pub struct Awaited(Option<Pid>);

/// Starts a command that the caller will wait for. This is safe even if this process is PID 1, see [`adopt`].
pub fn spawn(command: &mut Command) -> io::Result<(Child, Awaited)> {
    // The lock is held while spawning, so that the reaper cannot collect the child before it is in the list.
    let mut awaited = AWAITED.lock().unwrap_or_else(PoisonError::into_inner);
    let child = command.spawn()?;
    let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    awaited.extend(pid);
    Ok((child, Awaited(pid)))
}

impl Drop for Awaited {
    fn drop(&mut self) {
        let mut awaited = AWAITED.lock().unwrap_or_else(PoisonError::into_inner);
        awaited.retain(|&pid| Some(pid) != self.0);
    }
}

/// Starts a thread that reaps orphans if this process is PID 1, as in a container. Orphans would otherwise stay zombies.
///
/// # Errors
/// If no thread can be started.
pub fn adopt() -> io::Result<()> {
    if std::process::id() != 1 {
        return Ok(());
    }
    let reap_again_and_again = || {
        loop {
            reap(|| children(Pid::INIT));
            supervisor::progress();
            thread::sleep(REAP);
        }
    };
    supervisor::spawn("reaper", Duty::Auxiliary, reap_again_and_again).map(drop)
}

/// Reaps the children that have exited, except for those that a caller of [`spawn`] waits for.
fn reap<T: Iterator<Item = Pid>>(children: impl Fn() -> T) {
    let awaited = AWAITED.lock().unwrap_or_else(PoisonError::into_inner);
    for child in children().filter(|child| !awaited.contains(child)) {
        // A running child is left alone.
        let _ = waitpid(Some(child), WaitOptions::NOHANG);
    }
}

/// Kills a process group and all descendants of its leader, in any session or group. The leader must be a subreaper
/// (`PR_SET_CHILD_SUBREAPER`), or orphaned descendants are not found.
pub fn kill_all(leader: Pid) {
    // Stopped processes cannot fork. The call fails harmlessly if the group has just exited.
    let _ = kill_process_group(leader, Signal::STOP);
    let mut killed = HashSet::new();
    loop {
        // The children of killed processes become the leader's, and are found in the next round.
        let found: Vec<Pid> = descendants(leader).filter(|&pid| killed.insert(pid)).collect();
        if found.is_empty() {
            break;
        }
        for pid in found {
            let _ = kill_process(pid, Signal::KILL);
        }
    }
    let _ = kill_process_group(leader, Signal::KILL);
}

/// Returns all descendants of a process.
fn descendants(ancestor: Pid) -> impl Iterator<Item = Pid> {
    let mut found: Vec<Pid> = children(ancestor).collect();
    let mut next = 0;
    while let Some(&pid) = found.get(next) {
        found.extend(children(pid));
        next += 1;
    }
    found.into_iter()
}

/// Returns the children of a process, including zombies; none if the kernel does not list them (`CONFIG_PROC_CHILDREN`).
fn children(parent: Pid) -> impl Iterator<Item = Pid> {
    let threads = fs::read_dir(format!("/proc/{parent}/task"));
    let lists = threads.into_iter().flatten().flatten();
    let lists = lists.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok());
    let pids: Vec<Pid> = lists
        .flat_map(|list| {
            let pids = list.split_ascii_whitespace();
            let pids = pids.filter_map(|pid| Pid::from_raw(pid.parse().ok()?));
            pids.collect::<Vec<_>>()
        })
        .collect();
    pids.into_iter()
}

#[cfg(test)]
mod tests {
    use std::{iter::once, process, time::Instant};

    use super::*;

    #[test]
    fn awaited_child_is_left_to_its_waiter() {
        let own = Pid::from_raw(process::id().cast_signed()).unwrap();
        let mut forgotten = process::Command::new("true").spawn().unwrap();
        let pid = Pid::from_raw(forgotten.id().cast_signed()).unwrap();
        assert!(children(own).any(|child| child == pid));
        AWAITED.lock().unwrap().push(pid);
        let begun = Instant::now();
        let has_ended = || {
            let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
            stat.contains(") Z ")
        };
        while !has_ended() {
            assert!(begun.elapsed() < Duration::from_secs(10));
            thread::yield_now();
        }
        reap(|| once(pid));
        assert!(has_ended(), "somebody waits for it");
        drop(Awaited(Some(pid)));
        reap(|| once(pid));
        assert!(!children(own).any(|child| child == pid));
        assert!(forgotten.wait().is_err(), "it was waited for");
    }
}
