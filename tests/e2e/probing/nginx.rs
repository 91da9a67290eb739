//! A real web server in the fleet's namespace, with certificates of an authority of its own.

use std::{fs, net::TcpStream, path::PathBuf, process::Command, time::Duration};

use heartprobe_tests::{
    daemon::folder,
    net::Net,
    process::{Process, eventually},
};
use rustix::process::Signal;
use tempfile::TempDir;

/// The name that all certificates of servers are for.
pub const NAME: &str = "shop.test";

pub struct Nginx {
    process: Option<Process>,
    files: TempDir,
}

impl Nginx {
    /// Creates the authority `root`, and starts nothing.
    pub fn new() -> Self {
        let nginx = Self { process: None, files: folder() };
        nginx.certify("root", "-days 900");
        nginx
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.files.path().join(name)
    }

    /// Makes `NAME.key` and `NAME.pem`.
    fn certify(&self, name: &str, options: &str) {
        let key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256";
        let arguments = format!(
            "req -x509 -nodes {key} -subj /CN={name} -keyout {name}.key -out {name}.pem {options}"
        );
        let mut command = Command::new("openssl");
        let output =
            command.current_dir(self.files.path()).args(arguments.split(' ')).output().unwrap();
        assert!(output.status.success(), "{arguments}: {output:?}");
    }

    /// Has `root` issue an intermediate certificate.
    pub fn add_authority(&self, name: &str, days: u32) {
        self.certify(name, &format!("-days {days} -CA root.pem -CAkey root.key"));
    }

    /// Issues a new certificate, and has the server load it. `place` is an address, or `any` for all others.
    pub fn install(&self, place: &str, issuer: &str, days: u32) {
        let usage = format!("-addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:{NAME}");
        self.certify(NAME, &format!("-days {days} {usage} -CA {issuer}.pem -CAkey {issuer}.key"));
        let parts = [format!("{NAME}.key"), format!("{NAME}.pem"), format!("{issuer}.pem")];
        let identity = parts.map(|part| fs::read_to_string(self.file(&part)).unwrap()).concat();
        fs::write(self.file(place), identity).unwrap();
        if let Some(process) = &self.process {
            process.signal(Signal::HUP);
        }
    }

    /// Starts it with these `server` blocks, and with HTTPS on port 443. The addresses `own` have certificates of their own.
    pub fn start(&mut self, net: &Net, own: &[&str], servers: &str) {
        let folder = self.files.path().display();
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|kind| format!("{kind}_temp_path tmp;"));
        let https = |address: &str, file: &str| {
            format!(
                "server {{ listen {address}:443 ssl; ssl_certificate {file}; ssl_certificate_key {file}; return 200; }}"
            )
        };
        let own: Vec<_> = own.iter().map(|address| https(address, address)).collect();
        let config = format!(
            "daemon off; user root; pid pid; events {{}}\n\
             http {{ access_log off; ssl_protocols TLSv1.2 TLSv1.3; root {folder}; {}\n{}\n{}\n{servers} }}",
            temporary.concat(),
            https("*", "any"),
            own.concat()
        );
        fs::write(self.file("nginx.conf"), config).unwrap();
        let mut command = Command::new("nginx");
        command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(self.files.path());
        let process = self.process.insert(Process::start(&net.fleet, &mut command).with_children());
        let accepts = || net.monitor.enter(|| TcpStream::connect("198.19.0.1:443").is_ok());
        assert!(eventually(Duration::from_secs(30), accepts), "{}", process.stderr());
    }

    /// Returns a group that makes a TLS handshake with each host of a network.
    pub fn tls_group(&self, network: &str) -> String {
        let authority = self.file("root.pem");
        format!(
            "groups:\n  - name: mail\n    probe: tls\n    port: 443\n    interval: 1s\n    late_after: 1s\n    labels: {{team: post}}\n    \
             tls_config: {{ca_file: {}}}\n    targets: [{{address: {network}, host: {NAME}}}]\n",
            authority.display()
        )
    }
}
