//! A web server and a name server that answer for every address of the fleet.

use std::{fs, net::TcpStream, path::PathBuf, process::Command, time::Duration};

use heartprobe_tests::{
    daemon::folder,
    net::{Net, WIRE},
    process::{Process, eventually},
};
use tempfile::TempDir;

/// The name of the certificates, which is also the one that DNS knows.
pub const NAME: &str = "shop.test";

/// The keys of the root, the intermediate and the server, as Let's Encrypt has them.
const CHAINS: [(u16, [&str; 3]); 2] = [
    (
        443,
        [
            "ec -pkeyopt ec_paramgen_curve:P-384",
            "ec -pkeyopt ec_paramgen_curve:P-384",
            "ec -pkeyopt ec_paramgen_curve:P-256",
        ],
    ),
    (444, ["rsa:4096", "rsa:2048", "rsa:2048"]),
];

pub struct Servers {
    processes: Vec<Process>,
    files: TempDir,
}

impl Servers {
    pub fn start(net: &Net) -> Self {
        let mut servers = Self { processes: Vec::new(), files: folder() };
        let https = CHAINS.map(|(port, keys)| servers.make_chain(port, keys)).concat();
        servers.join("authorities.pem", &CHAINS.map(|(port, _)| format!("root-{port}")));
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|kind| format!("{kind}_temp_path tmp;"))
            .concat();
        let config = format!(
            "daemon off; user root; pid pid; worker_processes auto; worker_rlimit_nofile 16384;
             events {{ worker_connections 8192; }}
             http {{ access_log off; ssl_protocols TLSv1.3; ssl_ecdh_curve X25519; {temporary}
             server {{ listen 80 backlog=4096; return 200 ok; }} {https} }}"
        );
        fs::write(servers.files.path().join("nginx.conf"), config).expect("the folder is ours");
        let mut nginx = Command::new("nginx");
        nginx.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(servers.files.path());
        let mut dnsmasq = Command::new("dnsmasq");
        dnsmasq
            .args(["--keep-in-foreground", "--conf-file=/dev/null", "--pid-file", "--user=root"])
            .args(["--no-hosts", "--no-resolv", &format!("--interface={WIRE}")])
            .arg(format!("--host-record={NAME},192.0.2.7"));
        for (command, port) in [(&mut nginx, 80), (&mut dnsmasq, 53)] {
            let process = Process::start(&net.fleet, command).with_children();
            let accepts = || net.monitor.enter(|| TcpStream::connect(("198.18.0.2", port)).is_ok());
            assert!(eventually(Duration::from_secs(30), accepts), "{}", process.stderr());
            servers.processes.push(process);
        }
        servers
    }

    /// Returns the file with the roots of both chains.
    pub fn authorities(&self) -> PathBuf {
        self.files.path().join("authorities.pem")
    }

    /// Returns the block of nginx that serves the new chain.
    fn make_chain(&self, port: u16, keys: [&str; 3]) -> String {
        let [root, issuer, own] = ["root", "issuer", "own"].map(|name| format!("{name}-{port}"));
        let signed_by = |name: &str| format!("-CA {name}.pem -CAkey {name}.key");
        let usage = format!("-addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:{NAME}");
        self.certify(&root, keys[0], "");
        self.certify(&issuer, keys[1], &signed_by(&root));
        self.certify(&own, keys[2], &format!("{usage} {}", signed_by(&issuer)));
        self.join(&format!("{port}.pem"), &[own.clone(), issuer]);
        format!(
            "server {{ listen {port} ssl backlog=4096; ssl_certificate {port}.pem; \
             ssl_certificate_key {own}.key; return 200 ok; }}"
        )
    }

    fn certify(&self, name: &str, key: &str, options: &str) {
        let arguments = format!(
            "req -x509 -nodes -sha384 -days 90 -newkey {key} -subj /CN={name} -keyout {name}.key \
             -out {name}.pem {options}"
        );
        let mut command = Command::new("openssl");
        command.current_dir(self.files.path()).args(arguments.split_whitespace());
        let output = command.output().expect("openssl runs");
        assert!(output.status.success(), "{arguments}: {output:?}");
    }

    fn join(&self, file: &str, certificates: &[String]) {
        let read = |name| fs::read_to_string(self.files.path().join(format!("{name}.pem")));
        let text: String =
            certificates.iter().map(|name| read(name).expect("it was made")).collect();
        fs::write(self.files.path().join(file), text).expect("the folder is ours");
    }
}
