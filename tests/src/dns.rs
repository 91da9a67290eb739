//! A name server in the daemon's namespace, and an `/etc` of the daemon's own that names it.

use std::{
    collections::HashMap,
    ffi::OsStr,
    fs,
    net::{Ipv4Addr, UdpSocket},
    process::Command,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use tempfile::TempDir;

use crate::{
    daemon::{folder, heartprobe},
    net::Namespace,
    worker::{NAP, Worker, locked},
};

/// Seconds for which resolvers may keep what exists.
const TTL: u32 = 1;

/// Seconds for which they may keep that a name does not exist.
const NEGATIVE_TTL: u32 = 3600;

/// A name server that knows only some A records; stops when dropped.
#[derive(Debug)]
pub struct Dns {
    shared: Arc<Shared>,
    _worker: Worker,
    etc: TempDir,
}

#[derive(Debug, Default)]
struct Shared {
    records: Mutex<HashMap<String, Ipv4Addr>>,
    is_silent: AtomicBool,
}

impl Dns {
    /// Returns a server without records.
    pub fn start(namespace: &Namespace) -> Self {
        let socket = namespace
            .enter(|| UdpSocket::bind((Ipv4Addr::LOCALHOST, 53)))
            .expect("nobody else listens in the namespace");
        socket.set_read_timeout(Some(NAP)).expect("it is longer than nothing");
        let shared = Arc::<Shared>::default();
        let thread_shared = shared.clone();
        let dns = Self {
            shared,
            _worker: Worker::repeat(move || serve(&socket, &thread_shared)),
            etc: folder(),
        };
        dns.write("resolv.conf", "nameserver 127.0.0.1\n");
        dns
    }

    /// Gives a name this address.
    pub fn set(&self, name: &str, address: &str) {
        let address = address.parse().expect("an IPv4 address");
        locked(&self.shared.records).insert(name.to_owned(), address);
    }

    /// Removes the address of a name.
    pub fn forget(&self, name: &str) {
        locked(&self.shared.records).remove(name);
    }

    /// Answers no question from now on, or answers again.
    pub fn silence(&self, is_silent: bool) {
        self.shared.is_silent.store(is_silent, Relaxed);
    }

    /// Writes a file of the `/etc` that [`Dns::heartprobe`] sees.
    pub fn write(&self, file: &str, text: &str) {
        fs::write(self.etc.path().join(file), text).expect("the folder is ours");
    }

    /// Removes such a file.
    pub fn remove(&self, file: &str) {
        fs::remove_file(self.etc.path().join(file)).expect("it is there");
    }

    /// Returns heartprobe, with this server and these files for its names.
    pub fn heartprobe(&self) -> Command {
        let mut command = self.program(heartprobe().get_program());
        command.env("NO_COLOR", "1").env_remove("RUST_LOG");
        command
    }

    /// Returns any program likewise.
    pub fn program(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "sh", "-c"])
            .arg("mount --bind \"$0\" /etc && exec \"$@\"")
            .args([self.etc.path().as_os_str(), program.as_ref()]);
        command
    }
}

/// Answers the next question.
fn serve(socket: &UdpSocket, shared: &Shared) {
    let mut buffer = [0; 512];
    if let Ok((length, from)) = socket.recv_from(&mut buffer)
        && !shared.is_silent.load(Relaxed)
        && let Some(answer) = answer(&buffer[..length], &locked(&shared.records))
    {
        // The client may have given up.
        let _ = socket.send_to(&answer, from);
    }
}

/// Returns the answer to a query (RFC 1035 §4), if it is one.
fn answer(query: &[u8], records: &HashMap<String, Ipv4Addr>) -> Option<Vec<u8>> {
    let mut labels = Vec::new();
    let mut at = 12;
    while let length @ 1.. = usize::from(*query.get(at)?) {
        labels.push(str::from_utf8(query.get(at + 1..=at + length)?).ok()?);
        at += 1 + length;
    }
    let question = query.get(12..at + 5)?;
    let is_a = question.ends_with(&[0, 1, 0, 1]);
    let address = records.get(&labels.join(".").to_ascii_lowercase());

    let code = if address.is_some() { 0 } else { 3 };
    let answers = u8::from(address.is_some() && is_a);
    let mut answer = query[..2].to_vec();
    answer.extend([0x81, 0x80 | code, 0, 1, 0, answers, 0, 1 - answers, 0, 0]);
    answer.extend(question);
    // A record of the name in the question.
    let mut record = |kind: u8, ttl: u32, data: &[u8]| {
        answer.extend([0xc0, 12, 0, kind, 0, 1]);
        answer.extend(ttl.to_be_bytes());
        answer.extend([0, data.len() as u8]);
        answer.extend(data);
    };
    match address {
        Some(address) if is_a => record(1, TTL, &address.octets()),
        // The zone's SOA, whose last number is the negative TTL.
        _ => {
            let numbers = [1, 3600, 600, 86400, NEGATIVE_TTL].map(u32::to_be_bytes);
            record(6, NEGATIVE_TTL, &[&[0, 0][..], numbers.as_flattened()].concat());
        }
    }
    Some(answer)
}

/// Returns the command of dnsmasq as a name server for `example.org` at 127.0.0.2, to be given its records.
pub fn dnsmasq() -> Command {
    let mut dnsmasq = Command::new("dnsmasq");
    dnsmasq
        .args(["--keep-in-foreground", "--conf-file=/dev/null", "--pid-file"])
        .args(["--no-hosts", "--no-resolv", "--local=/example.org/"])
        .args(["--user=root", "--bind-interfaces", "--listen-address=127.0.0.2"]);
    dnsmasq
}
