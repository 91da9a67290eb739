//! Finds the account that owns the other end of a local TCP connection.
//!
//! It reads the kernel's tables in `/proc/net`. `sock_diag` would be faster, but needs a module
//! that a kernel may lack, and only requests for changes come here.

use std::{
    fs::{self, File},
    io::{self, BufRead as _, BufReader},
    net::{IpAddr, SocketAddr},
};

/// An IPv6 socket can reach an IPv4 server, so the address does not tell which table has it. The
/// main thread has opened the server's port. In the demo, other threads are in another namespace.
const TABLES: [&str; 2] = ["/proc/self/net/tcp", "/proc/self/net/tcp6"];

/// A row of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Socket {
    local: SocketAddr,
    remote: SocketAddr,
    uid: u32,
    /// Zero once the program has closed the socket. The kernel may then show root as the owner.
    inode: u64,
}

/// Returns the user ID of the socket at `client` that is connected to `server`. Returns `None` in
/// any doubt: if the socket is closed, or belongs to another network or user namespace.
///
/// # Errors
/// If `/proc` cannot be read.
pub fn find(client: SocketAddr, server: SocketAddr) -> io::Result<Option<u32>> {
    let Some(socket) = open_socket(client, server)? else {
        return Ok(None);
    };
    // The kernel does not write a row atomically. A socket that closes meanwhile can show both
    // its inode and root, so it must still be open afterwards.
    if open_socket(client, server)? != Some(socket) || Some(socket.uid) == unmapped_uid()? {
        return Ok(None);
    }
    Ok(Some(socket.uid))
}

/// Returns the socket with these addresses, if it is open and the only one.
fn open_socket(local: SocketAddr, remote: SocketAddr) -> io::Result<Option<Socket>> {
    let local = canonical(local);
    let remote = canonical(remote);
    let mut found = Vec::new();
    for table in TABLES {
        let file = match File::open(table) {
            // The kernel has no IPv6.
            Err(error) if error.kind() == io::ErrorKind::NotFound && table != TABLES[0] => continue,
            file => file?,
        };
        for line in BufReader::new(file).lines() {
            let socket = parse_row(&line?);
            found.extend(socket.filter(|socket| socket.local == local && socket.remote == remote));
        }
    }
    // A table that changes while it is read can repeat a row.
    found.dedup();
    Ok(match found[..] {
        [socket] if socket.inode != 0 => Some(socket),
        _ => None,
    })
}

/// Returns the ID that the kernel shows for all accounts outside this user namespace, if any are.
fn unmapped_uid() -> io::Result<Option<u32>> {
    let map = match fs::read_to_string("/proc/self/uid_map") {
        // The kernel has no user namespaces.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        map => map?,
    };
    if map.split_whitespace().eq(["0", "0", "4294967295"]) {
        return Ok(None);
    }
    let uid = fs::read_to_string("/proc/sys/kernel/overflowuid")?;
    uid.trim().parse().map(Some).map_err(io::Error::other)
}

fn parse_row(line: &str) -> Option<Socket> {
    let fields: Vec<_> = line.split_whitespace().collect();
    Some(Socket {
        local: parse_address(fields.get(1)?)?,
        remote: parse_address(fields.get(2)?)?,
        uid: fields.get(7)?.parse().ok()?,
        inode: fields.get(9)?.parse().ok()?,
    })
}

/// Parses `ADDRESS:PORT` in hexadecimal. The address has words of 32 bits in the CPU's byte order.
fn parse_address(text: &str) -> Option<SocketAddr> {
    let (address, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for start in (0..address.len()).step_by(8) {
        let word = u32::from_str_radix(address.get(start..start + 8)?, 16).ok()?;
        bytes.extend(word.to_ne_bytes());
    }
    let address = match <[u8; 4]>::try_from(&bytes[..]) {
        Ok(bytes) => IpAddr::from(bytes),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    let port = u16::from_str_radix(port, 16).ok()?;
    Some(canonical(SocketAddr::new(address, port)))
}

/// Unmaps an IPv4 address, and drops the scope, which the tables do not show.
fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use rustix::process::geteuid;

    use super::*;

    #[test]
    fn owner_is_known_only_while_the_socket_is_open() {
        for (listen, connect) in [
            ("127.0.0.1", "127.0.0.1"),
            ("::1", "::1"),
            ("127.0.0.1", "::ffff:127.0.0.1"),
            ("::ffff:127.0.0.1", "127.0.0.1"),
        ] {
            let listener = TcpListener::bind((listen, 0)).unwrap();
            let port = listener.local_addr().unwrap().port();
            let stream = TcpStream::connect((connect, port)).unwrap();
            let (accepted, client) = listener.accept().unwrap();
            let server = accepted.local_addr().unwrap();
            assert_eq!(find(client, server).unwrap(), Some(geteuid().as_raw()), "{connect}");

            let other_server = SocketAddr::new(server.ip(), 1);
            assert_eq!(find(client, other_server).unwrap(), None, "{connect}");

            drop(stream);
            assert_eq!(find(client, server).unwrap(), None, "{connect}");
        }
    }
}
