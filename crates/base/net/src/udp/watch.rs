//! Finds sockets with something to read, by one call for all of them (epoll(7)).

use std::{
    io,
    os::fd::{AsFd, BorrowedFd, OwnedFd},
};

use rustix::{
    buffer::spare_capacity,
    event::{Timespec, epoll},
};

use super::Socket;

/// A set of sockets. Its descriptor becomes readable when any of the sockets does.
#[derive(Debug)]
pub struct Watch {
    epoll: OwnedFd,
    sockets: usize,
}

/// A socket with something to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadySocket {
    /// Its position in the set.
    pub position: usize,
    /// Whether it has ICMP errors. This flag saves the system call that would look for them.
    pub has_errors: bool,
}

impl Watch {
    /// Creates the set. Sockets are identified by their position. A closed socket leaves the set.
    pub fn new<'a>(sockets: impl Iterator<Item = &'a Socket>) -> io::Result<Self> {
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        let mut watch = Self { epoll, sockets: 0 };
        for socket in sockets {
            watch.add(socket)?;
        }
        Ok(watch)
    }

    /// Adds a socket at the next position.
    pub fn add(&mut self, socket: &Socket) -> io::Result<()> {
        let place = epoll::EventData::new_u64(self.sockets as u64);
        epoll::add(&self.epoll, socket, place, epoll::EventFlags::IN)?;
        self.sockets += 1;
        Ok(())
    }

    /// Returns the sockets that have a datagram or an ICMP error to read.
    pub fn ready(&self) -> io::Result<impl Iterator<Item = ReadySocket> + use<>> {
        let mut events = Vec::with_capacity(self.sockets);
        epoll::wait(&self.epoll, spare_capacity(&mut events), Some(&Timespec::default()))?;
        let ready = |epoll::Event { flags, data }| ReadySocket {
            position: data.u64() as usize,
            has_errors: flags.contains(epoll::EventFlags::ERR),
        };
        Ok(events.into_iter().map(ready))
    }
}

impl AsFd for Watch {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.epoll.as_fd()
    }
}
