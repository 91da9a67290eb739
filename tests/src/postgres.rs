//! A real PostgreSQL server, prepared by the shipped script. It accepts only TLS and a password over the network.

use std::{
    env, fs,
    os::unix::{
        fs::{PermissionsExt as _, chown},
        process::CommandExt as _,
    },
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use rustix::process::Signal;
use tempfile::TempDir;

use crate::{
    net::Namespace,
    process::{Process, poll},
    server::VALID,
};

/// The user `nobody`: the server refuses to run as root.
const NOBODY: u32 = 65534;

/// On a busy machine.
const WITHIN: Duration = Duration::from_mins(1);

/// The server, ended when this is dropped.
#[derive(Debug)]
pub struct Postgres<'net> {
    namespace: &'net Namespace,
    address: &'static str,
    server: Option<Process>,
    folder: TempDir,
}

/// Returns one of its programs, which are beside the file that `postgres` leads to.
fn program(name: &str) -> Command {
    let path = env::var_os("PATH").unwrap_or_default();
    let server =
        env::split_paths(&path).find_map(|folder| folder.join("postgres").canonicalize().ok());
    Command::new(server.expect("cargo xtask setup has linked postgres").with_file_name(name))
}

fn output(command: &mut Command) -> Result<String, String> {
    let output = command.output().expect("PostgreSQL is installed");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end().to_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

impl<'net> Postgres<'net> {
    /// Starts a new server at an address of a namespace.
    pub fn start(namespace: &'net Namespace, address: &'static str) -> Self {
        let folder = tempfile::tempdir().expect("a folder for its data");
        let mut postgres = Self { namespace, address, server: None, folder };
        chown(postgres.folder.path(), Some(NOBODY), Some(NOBODY)).expect("tests run as root");
        let mut create = postgres.as_nobody("initdb");
        output(create.args(["--no-sync", "--locale=C", "--username=postgres", "data"]))
            .expect("initdb works");
        postgres
            .write("data/pg_hba.conf", "local all all trust\nhostssl all all all scram-sha-256\n");
        postgres.write("data/server.crt", VALID);
        postgres.write("data/server.key", VALID);
        postgres.write("password", "sesame\n");
        postgres.run(&[]);
        // A managed database has no superuser.
        let admin = "--command=CREATE ROLE admin LOGIN CREATEROLE CREATEDB";
        output(postgres.psql("postgres", "postgres").arg(admin)).expect("the server runs");
        let mut prepare = postgres.psql("admin", "postgres");
        prepare
            .env("HEARTPROBE_WRITER_PASSWORD", "sesame")
            .env("HEARTPROBE_READER_PASSWORD", "look");
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/postgres/setup.sql");
        output(prepare.arg("--file").arg(script)).expect("the script works");
        postgres
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        let file = self.path(name);
        fs::write(&file, text).expect("the folder is ours");
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).expect("the file is ours");
        chown(file, Some(NOBODY), Some(NOBODY)).expect("tests run as root");
    }

    fn as_nobody(&self, name: &str) -> Command {
        let mut command = program(name);
        command.uid(NOBODY).gid(NOBODY).current_dir(self.folder.path());
        command
    }

    fn psql(&self, user: &str, database: &str) -> Command {
        let mut command = program("psql");
        command.args([
            "--no-psqlrc",
            "--quiet",
            "--no-align",
            "--tuples-only",
            "--port=5432",
            "--host",
        ]);
        command.arg(self.folder.path()).args([database, user]);
        command
    }

    /// Starts the server again, with further settings such as `work_mem=1MB`.
    pub fn run(&mut self, settings: &[&str]) {
        self.stop();
        let mut command = self.as_nobody("postgres");
        command
            .args(["-D", "data", "-p", "5432", "-l", "-h", self.address, "-k"])
            .arg(self.folder.path());
        command.args(settings.iter().flat_map(|setting| ["-c", setting]));
        let server = Process::start(self.namespace, &mut command);
        let ready =
            poll(WITHIN, || server.stderr().contains("ready to accept connections").then_some(()));
        assert!(ready.is_some(), "PostgreSQL is not ready\n{}", server.stderr());
        self.server = Some(server);
    }

    /// Ends the server and its connections at once, as a crash does.
    pub fn stop(&mut self) {
        if let Some(mut server) = self.server.take() {
            server.signal(Signal::QUIT);
            poll(WITHIN, || server.ended());
        }
    }

    /// Returns the line of a monitor's configuration with which it writes as this cluster. `more` are further keys.
    pub fn section(&self, cluster: &str, more: &str) -> String {
        let [password, authority] =
            ["password", "data/server.crt"].map(|name| self.path(name).display().to_string());
        format!(
            "archive: {{url: 'postgres://heartprobe@{}/heartprobe', cluster: {cluster}, password_file: {password}, \
             tls_config: {{ca_file: {authority}, server_name: 127.0.0.1}}, {more}}}\n",
            self.address
        )
    }

    /// Runs statements as the read-only role. Returns a line for each row with `|` between its columns, or the error.
    ///
    /// # Errors
    /// What the server says.
    pub fn read(&self, sql: &str) -> Result<String, String> {
        output(self.psql("heartprobe_reader", "heartprobe").args(["--command", sql]))
    }

    /// Holds the locks of a running `pg_dump` until the returned process is dropped.
    pub fn lock_as_backup(&self) -> Process {
        let lock = "SET client_connection_check_interval = 100; BEGIN;
            LOCK heartprobe_data.clusters, heartprobe_data.outages, heartprobe_data.incidents,
                heartprobe_data.sums IN ACCESS SHARE MODE";
        let mut command = self.psql("heartprobe", "heartprobe");
        for step in [lock, r"\warn locked", "SELECT pg_sleep(600)"] {
            command.args(["--command", step]);
        }
        let backup = Process::start(self.namespace, &mut command);
        let locked = poll(WITHIN, || backup.stderr().contains("locked").then_some(()));
        assert!(locked.is_some(), "{}", backup.stderr());
        backup
    }

    /// Makes a backup of the archive.
    pub fn dump(&self) {
        self.use_backup("pg_dump", &["--format=custom", "--file"]);
    }

    /// Replaces the archive with its backup.
    pub fn restore(&self) {
        self.use_backup("pg_restore", &["--clean"]);
    }

    fn use_backup(&self, tool: &str, options: &[&str]) {
        let mut command = program(tool);
        command.args(["--username=postgres", "--dbname=heartprobe", "--port=5432", "--host"]);
        command.arg(self.folder.path()).args(options).arg(self.path("backup"));
        output(&mut command).unwrap_or_else(|error| panic!("{error}"));
    }

    /// Runs statements as the owner of the archive, and returns the same. Panics if that fails.
    pub fn change(&self, sql: &str) -> String {
        output(self.psql("heartprobe", "heartprobe").args(["--command", sql]))
            .unwrap_or_else(|error| panic!("{error}"))
    }
}

impl Drop for Postgres<'_> {
    fn drop(&mut self) {
        self.stop();
    }
}
