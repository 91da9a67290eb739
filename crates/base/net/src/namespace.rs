//! Anonymous network namespaces. The kernel removes one when no process or descriptor refers to it, so nothing is left behind however
//! a simulation or test ends.

mod veth;

use std::{
    ffi::OsStr,
    fs::File,
    io,
    os::{
        fd::{AsFd as _, AsRawFd as _},
        unix::process::CommandExt as _,
    },
    process::Command,
    thread,
};

use rustix::{
    process::{Signal, getpid, getppid, set_parent_process_death_signal},
    thread::{LinkNameSpaceType, UnshareFlags, move_into_link_name_space, unshare_unsafe},
};

pub use self::veth::VethPair;

/// A network namespace. It exists until this is dropped and all processes in it have exited.
#[derive(Debug)]
pub struct Namespace(File);

impl Namespace {
    /// Creates a namespace, which has only a loopback interface that is down.
    pub fn new() -> io::Result<Self> {
        on_a_thread(|| {
            // SAFETY: the thread gets another network, and still shares its descriptors.
            unsafe { unshare_unsafe(UnshareFlags::NEWNET) }?;
            File::open("/proc/thread-self/ns/net").map(Self)
        })
    }

    /// Runs `work` on a thread in the namespace. Its sockets stay there.
    pub fn enter<R: Send>(&self, work: impl FnOnce() -> io::Result<R> + Send) -> io::Result<R> {
        on_a_thread(|| {
            move_into_link_name_space(self.0.as_fd(), Some(LinkNameSpaceType::Network))?;
            work()
        })
    }

    /// Returns a command that starts a program in the namespace. It is killed when the thread that started it ends.
    pub fn command(&self, program: impl AsRef<OsStr>) -> io::Result<Command> {
        let inside = self.0.try_clone()?;
        let mut command = Command::new(program);
        let enter = move || {
            Ok(move_into_link_name_space(inside.as_fd(), Some(LinkNameSpaceType::Network))?)
        };
        // SAFETY: between fork and exec it only makes a system call.
        unsafe { command.pre_exec(enter) };
        kill_with_thread(&mut command);
        Ok(command)
    }

    /// Runs `ip` of iproute2 in the namespace, and returns its output. The arguments are separated by white space.
    ///
    /// # Errors
    /// If `ip` is missing or fails, with its message.
    pub fn ip(&self, arguments: &str) -> io::Result<String> {
        let output = self.enter(|| Command::new("ip").args(arguments.split_whitespace()).output());
        let output = output.map_err(|error| {
            io::Error::other(format!(
                "running `ip`, which sets up the network: install iproute2: {error}"
            ))
        })?;
        if !output.status.success() {
            let message = String::from_utf8_lossy(&output.stderr);
            return Err(io::Error::other(format!("ip {arguments}: {}", message.trim())));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Returns a path that `ip` accepts as the name of this namespace, for as long as `self` lives.
    pub fn path(&self) -> String {
        format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd())
    }
}

/// Makes the kernel kill the command when the thread that starts it ends. Otherwise the command would keep its namespace alive.
pub fn kill_with_thread(command: &mut Command) {
    let parent = getpid();
    let arm = move || {
        set_parent_process_death_signal(Some(Signal::KILL))?;
        // If the parent has already ended, there will be no signal.
        if getppid() == Some(parent) { Ok(()) } else { Err(io::ErrorKind::BrokenPipe.into()) }
    };
    // SAFETY: between fork and exec it only makes system calls.
    unsafe { command.pre_exec(arm) };
}

/// Runs work on a new thread, because a thread that has moved to another namespace cannot be used for anything else.
fn on_a_thread<R: Send>(work: impl FnOnce() -> io::Result<R> + Send) -> io::Result<R> {
    thread::scope(|scope| {
        let inside = scope.spawn(work).join();
        inside.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
