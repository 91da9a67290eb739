//! HTTPS probes of OpenSSL's server, with the certificates and algorithms of management boards and switches.

use std::{fs, net::TcpStream, process::Command, time::Duration};

use heartprobe_tests::{
    config::{after, fleet},
    daemon::{Daemon, State, folder, heartprobe},
    net::Net,
    process::{Process, poll},
    require_root,
};
use tempfile::TempDir;

const SERVER: &str = "198.19.0.1:443";
const URL: &str = "https://198.19.0.1/";

const P256: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256";
const NAME: &str = "-addext subjectAltName=IP:198.19.0.1";

const ANYONE: &str = "insecure_skip_verify: true";
const UP: &str = "certificate_expiry=";

/// A network, and a folder for keys and certificates.
struct Site {
    net: Net,
    files: TempDir,
}

impl Site {
    fn new() -> Self {
        Self { net: Net::new(), files: folder() }
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new("openssl");
        command.current_dir(self.files.path()).args(arguments.split_whitespace());
        command
    }

    fn openssl(&self, arguments: &str) -> String {
        let output = self.command(arguments).output().expect("openssl runs");
        assert!(output.status.success(), "{arguments}: {output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Makes `NAME.key` and `NAME.pem`, which is self-signed unless the options name an issuer.
    fn certify(&self, name: &str, options: &str) {
        self.openssl(&format!(
            "req -x509 -nodes -subj /CN={name} -keyout {name}.key -out {name}.pem {options}"
        ));
    }

    fn concatenate(&self, file: &str, names: &[&str]) {
        let read = |name| {
            fs::read_to_string(self.files.path().join(format!("{name}.pem"))).expect("it was made")
        };
        let text: String = names.iter().map(read).collect();
        fs::write(self.files.path().join(file), text).expect("the folder is ours");
    }

    fn serve(&self, name: &str, options: &str) -> Process {
        let arguments = format!(
            "s_server -www -accept {SERVER} -cipher ALL:@SECLEVEL=0 -cert {name}.pem -key {name}.key {options}"
        );
        let server = Process::start(&self.net.fleet, &mut self.command(&arguments));
        let connect = || self.net.monitor.enter(|| TcpStream::connect(SERVER).ok());
        assert!(poll(after(20), connect).is_some(), "{}", server.stderr());
        server
    }

    /// Probes the server with these keys of `tls_config`, and checks the output.
    #[track_caller]
    fn expect(&self, tls: &str, expected: &str) {
        let file = self.files.path().join("http.yml");
        fs::write(&file, format!("tls_config: {{{tls}}}")).expect("the folder is ours");
        let mut command = heartprobe();
        command.args(["ping", "-c1", "-t4s", "--http", URL, "--http.config.file"]).arg(file);
        let mut ping = Process::start(&self.net.monitor, &mut command);
        let is_up = ping.exit(after(40)).success();
        let printed = ping.stdout() + &ping.stderr();
        assert!(printed.contains(expected), "{tls}: {expected}: {printed}");
        assert_eq!(is_up, expected.starts_with(UP), "{tls}: {printed}");
    }

    /// Returns the output for a healthy server that expires with this certificate.
    fn up_until(&self, name: &str) -> String {
        let end = self.openssl(&format!("x509 -noout -enddate -dateopt iso_8601 -in {name}.pem"));
        end.trim().replace("notAfter=", UP).replace(' ', "T")
    }
}

#[test]
fn old_certificates_are_accepted_only_without_verification() {
    require_root!("openssl");
    let site = Site::new();
    site.openssl(&format!("req -new -nodes {P256} -subj /CN=v1 -keyout v1.key -out v1.csr"));
    site.openssl("x509 -req -in v1.csr -signkey v1.key -out v1.pem");
    site.certify("short", &format!("-newkey rsa:1024 {NAME}"));
    site.certify("p521", &format!("-newkey ec -pkeyopt ec_paramgen_curve:P-521 {NAME}"));
    // Newer versions of OpenSSL make no certificates of version 1 in this way.
    let is_version_1 = site.openssl("x509 -noout -text -in v1.pem").contains("Version: 1");
    let v1 = if is_version_1 { "set insecure_skip_verify" } else { "no subject alternative name" };
    for (name, options, verified) in [
        ("v1", "-tls1_3", v1),
        ("v1", "-tls1_2", v1),
        ("short", "-tls1_3", "set insecure_skip_verify"),
        ("short", "-tls1_2", "set insecure_skip_verify"),
        ("short", "-tls1_2 -sigalgs RSA+SHA1", "use probe: tcp"),
        ("p521", "-tls1_3", "P-521, use probe: tcp"),
    ] {
        let _server = site.serve(name, options);
        site.expect(ANYONE, &site.up_until(name));
        site.expect(&format!("ca_file: {name}.pem"), verified);
    }
}

#[test]
fn server_without_common_algorithms_gets_a_reason_and_a_remedy() {
    require_root!("openssl");
    let site = Site::new();
    site.certify("rsa", "-newkey rsa:2048");
    let no_algorithm = "if it needs CBC, RSA key exchange or P-521, use probe: tcp";
    for (options, cause) in [
        ("-tls1_2 -cipher ECDHE-RSA-AES128-SHA", no_algorithm),
        ("-tls1_2 -cipher AES128-GCM-SHA256", no_algorithm),
        ("-groups P-521", no_algorithm),
        ("-tls1", "neither TLS 1.2 nor 1.3: use probe: tcp"),
        // The same alert, later in the handshake.
        ("-tls1_2 -Verify 1", "the TLS handshake failed"),
    ] {
        let _server = site.serve("rsa", options);
        site.expect(ANYONE, cause);
    }
}

#[test]
fn self_signed_certificate_is_verified_by_its_own_file() {
    require_root!("openssl");
    let site = Site::new();
    site.certify("own", &format!("{P256} {NAME}"));
    site.concatenate("replaced.pem", &["own"]);
    site.certify("own", &format!("{P256} {NAME}"));
    site.certify("client", &format!("{P256} {NAME} -addext extendedKeyUsage=clientAuth"));
    site.openssl("x509 -in own.pem -signkey own.key -days -1 -out expired.pem");
    for (name, options, tls, expected) in [
        ("own", "", "ca_file: own.pem", UP),
        ("own", "-tls1_2", "ca_file: own.pem", UP),
        ("own", "", "ca_file: own.pem, server_name: other.test", "for another name"),
        ("own", "", "ca_file: replaced.pem", "unknown authority"),
        ("own", "", "server_name: 198.19.0.1", "unknown authority"),
        ("own", "-cert expired.pem", "ca_file: expired.pem", "has expired"),
        ("client", "", "ca_file: client.pem", "is invalid"),
    ] {
        let _server = site.serve(name, options);
        site.expect(tls, expected);
    }
}

#[test]
fn expiry_is_that_of_the_certificates_that_the_chain_needs() {
    require_root!("openssl");
    let site = Site::new();
    site.certify("old", &format!("{P256} -days 90"));
    site.certify("root", &format!("{P256} -days 60"));
    site.certify("namesake", &format!("{P256} -days 90 -subj /CN=root"));
    site.certify("issuer", P256);
    let leaf = "-addext basicConstraints=CA:FALSE -CA issuer.pem -CAkey issuer.key";
    site.certify("leaf", &format!("{P256} {NAME} -days 40 {leaf}"));
    for (name, of, by, days) in [
        ("expired-cross", "root", "old", -1),
        ("cross", "root", "old", 10),
        ("long-issuer", "issuer", "root", 50),
        ("short-issuer", "issuer", "root", 20),
        ("short-root", "root", "root", 30),
        ("expired-root", "root", "root", -1),
    ] {
        site.openssl(&format!(
            "x509 -in {of}.pem -CA {by}.pem -CAkey {by}.key -days {days} -out {name}.pem"
        ));
    }
    for (sent, trusted, first) in [
        (&["long-issuer", "expired-cross"][..], &["root"][..], "leaf"),
        (&["long-issuer", "cross"], &["old", "root"], "leaf"),
        (&["long-issuer", "cross"], &["old"], "cross"),
        (&["long-issuer"], &["short-root"], "short-root"),
        (&["long-issuer"], &["short-root", "root"], "leaf"),
        (&["long-issuer"], &["expired-root", "root"], "leaf"),
        (&["long-issuer"], &["short-root", "namesake"], "short-root"),
        (&["short-issuer", "cross"], &["root"], "short-issuer"),
        (&["long-issuer", "short-root"], &["short-root"], "short-root"),
    ] {
        site.concatenate("chain.pem", sent);
        site.concatenate("ca.pem", trusted);
        let _server = site.serve("leaf", "-cert_chain chain.pem");
        site.expect("ca_file: ca.pem", &site.up_until(first));
    }
    let _server = site.serve("leaf", "-cert_chain long-issuer.pem");
    site.concatenate("ca.pem", &["expired-root", "namesake"]);
    site.expect("ca_file: ca.pem", "the root certificate has expired");
}

#[test]
fn missing_intermediate_and_missing_alternative_name_are_named() {
    require_root!("openssl");
    let site = Site::new();
    site.certify("root", P256);
    site.certify("other", P256);
    site.certify("issuer", &format!("{P256} -CA root.pem -CAkey root.key"));
    let leaf = "-addext basicConstraints=CA:FALSE -CA issuer.pem -CAkey issuer.key";
    site.certify("leaf", &format!("{P256} {NAME} {leaf}"));
    site.certify("198.19.0.1", &format!("{P256} {leaf}"));
    let chain = "-cert_chain issuer.pem";
    for (name, options, trusted, expected) in [
        ("leaf", chain, "root", UP),
        ("leaf", "", "root", "unknown authority; the server may lack its intermediate certificate"),
        ("leaf", "", "issuer", UP),
        ("leaf", chain, "other", "unknown authority\n"),
        ("198.19.0.1", chain, "root", "the certificate has no subject alternative name"),
    ] {
        let _server = site.serve(name, options);
        site.expect(&format!("ca_file: {trusted}.pem"), expected);
    }
}

#[test]
fn chain_that_rustls_cannot_verify_gets_its_true_reason() {
    require_root!("openssl");
    let site = Site::new();
    site.certify("root", "-newkey ec -pkeyopt ec_paramgen_curve:P-384");
    for (options, cause) in [
        ("CA:FALSE -sha384", UP),
        ("CA:FALSE -sha512", "ECDSA with SHA-512"),
        ("CA:FALSE -sha1", "such as SHA-1"),
        ("CA:FALSE -addext certificatePolicies=critical,2.5.29.32.0", "a critical extension"),
        ("CA:TRUE", "has CA:TRUE"),
    ] {
        let issuer = "-CA root.pem -CAkey root.key";
        site.certify("leaf", &format!("{P256} {NAME} {issuer} -addext basicConstraints={options}"));
        let _server = site.serve("leaf", "");
        site.expect("ca_file: root.pem", cause);
    }
}

#[test]
fn renewed_client_certificate_and_ca_file_need_no_reload() {
    require_root!("openssl");
    let site = Site::new();
    site.certify("own", &format!("{P256} {NAME}"));
    site.certify("client", P256);
    site.concatenate("ca.pem", &["client"]);
    let _server = site.serve("own", "-Verify 1 -verify_return_error -CAfile own.pem");
    let at = site.files.path().display();
    let tls =
        format!("ca_file: {at}/ca.pem, cert_file: {at}/client.pem, key_file: {at}/client.key");
    let keys =
        format!("interval: 1s, late_after: 1s, probe: http, http: {{tls_config: {{{tls}}}}}");
    let daemon = Daemon::run(
        &site.net.monitor,
        &format!("groups: [{{name: test, {keys}, targets: ['{URL}']}}]"),
    );
    daemon.until_targets(1, "zombie", Duration::from_mins(1));
    site.certify("client", &format!("{P256} -CA own.pem -CAkey own.key"));
    site.concatenate("ca.pem", &["own"]);
    daemon.until_targets(1, "up", Duration::from_mins(1));
}

#[test]
fn reload_reads_the_authorities_of_the_system() {
    require_root!("openssl");
    let site = Site::new();
    site.certify("other", P256);
    site.certify("own", &format!("{P256} {NAME}"));
    let _server = site.serve("own", "");
    site.concatenate("system.pem", &["other"]);
    let mut program = heartprobe();
    let system = site.files.path().join("system.pem");
    program.env("SSL_CERT_FILE", &system).env_remove("SSL_CERT_DIR");
    let config = fleet(&[URL]).replace("80ms", "200ms") + "    probe: http\n    flapping: off\n";
    let daemon = Daemon::run_by(program, &site.net.monitor, &config);
    daemon.until_state(URL, State::Zombie);

    site.concatenate("system.pem", &["other", "own"]);
    daemon.reload(&config);
    daemon.until_state(URL, State::Up);

    fs::remove_file(system).unwrap();
    daemon.reload(&config);
    daemon.until_logged("keeping the previous ones");
    daemon.holds(URL, State::Up, 4);

    site.concatenate("system.pem", &["other"]);
    daemon.reload(&config);
    daemon.until_state(URL, State::Zombie);
}
