//! A tunnel between the monitor and the fleet, whose packets have no Ethernet header.

use std::{
    fs::File,
    io::{self, Read as _, Write as _},
    mem,
    os::fd::AsRawFd as _,
    thread,
};

use crate::net::{Namespace, Net};

/// Two TUN devices, and threads that carry the packets between them until the devices are removed.
#[derive(Debug)]
pub struct Tunnel<'net>(&'net Net);

impl<'net> Tunnel<'net> {
    /// The name of both ends.
    pub const NAME: &'static str = "tun0";

    /// Creates it, and routes the fleet's addresses through it.
    pub fn start(net: &'net Net) -> Self {
        let ends = [(&net.monitor, 1), (&net.fleet, 2)].map(|(side, host)| {
            let end = open(side).expect("a TUN device");
            side.ip(&format!("link set {} up", Self::NAME));
            side.ip(&format!("addr add 198.18.7.{host}/24 dev {}", Self::NAME));
            side.ip(&format!("addr add 2001:db8:7::{host}/64 dev {} nodad", Self::NAME));
            end
        });
        net.monitor.ip("route replace 198.19.0.0/16 via 198.18.7.2");
        net.monitor.ip("route replace 2001:db8:1::/48 via 2001:db8:7::2");
        for from in [0, 1] {
            let [mut from, mut to] =
                [from, 1 - from].map(|end| ends[end].try_clone().expect("a descriptor"));
            thread::spawn(move || {
                let mut packet = [0; 2048];
                while let Ok(length) = from.read(&mut packet) {
                    let _ = to.write(&packet[..length]);
                }
            });
        }
        Self(net)
    }
}

impl Drop for Tunnel<'_> {
    fn drop(&mut self) {
        for side in [&self.0.monitor, &self.0.fleet] {
            side.ip(&format!("link del {}", Self::NAME));
        }
    }
}

fn open(namespace: &Namespace) -> io::Result<File> {
    let device = namespace.enter(|| File::options().read(true).write(true).open("/dev/net/tun"))?;
    // SAFETY: zeros are a valid `ifreq`. With an empty name, the kernel chooses the first free one.
    let mut request: libc::ifreq = unsafe { mem::zeroed() };
    request.ifr_ifru.ifru_flags = (libc::IFF_TUN | libc::IFF_NO_PI) as libc::c_short;
    // SAFETY: the request lives as long as the call.
    match unsafe { libc::ioctl(device.as_raw_fd(), libc::TUNSETIFF, &raw mut request) } {
        0 => Ok(device),
        _ => Err(io::Error::last_os_error()),
    }
}
