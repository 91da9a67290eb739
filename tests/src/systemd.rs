//! What a program tells systemd (`sd_notify(3)`).

use std::{os::unix::net::UnixDatagram, process::Command, time::Duration};

use tempfile::TempDir;

/// The service manager's end.
#[derive(Debug)]
pub struct Notices {
    socket: UnixDatagram,
    _folder: TempDir,
}

impl Notices {
    /// Has the program take this for its service manager, with a watchdog of 200 ms.
    pub fn of(command: &mut Command) -> Self {
        let folder = crate::daemon::folder();
        let path = folder.path().join("notify");
        let socket = UnixDatagram::bind(&path).expect("a socket in a new folder");
        let patience = Some(Duration::from_secs(30));
        socket.set_read_timeout(patience).expect("a time to wait");
        command.env("NOTIFY_SOCKET", &path).env("WATCHDOG_USEC", "200000");
        Self { socket, _folder: folder }
    }

    /// Waits for the next message; its first line.
    pub fn next(&self) -> String {
        let mut bytes = [0; 256];
        let length = self.socket.recv(&mut bytes).expect("a message in time");
        let message = String::from_utf8_lossy(&bytes[..length]);
        message.lines().next().unwrap_or_default().to_owned()
    }

    /// Asserts that the program says it is ready, and then repeatedly that it lives.
    pub fn until_alive(&self) {
        assert_eq!(self.news(), "READY=1");
        for _ in 0..3 {
            assert_eq!(self.next(), "WATCHDOG=1");
        }
    }

    /// Asserts that the next that it says is that it reloads, and then that it has.
    pub fn until_reloaded(&self) {
        assert_eq!(self.news(), "RELOADING=1");
        assert_eq!(self.news(), "READY=1");
    }

    /// Asserts that the next that it says is that it ends.
    pub fn until_stopping(&self) {
        assert_eq!(self.news(), "STOPPING=1");
    }

    /// Waits for the next message that says more than that it lives.
    fn news(&self) -> String {
        let mut told = std::iter::repeat_with(|| self.next());
        told.find(|told| told != "WATCHDOG=1").expect("no end")
    }
}
