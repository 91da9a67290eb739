//! The folder with the guide's scripts, and with stand-ins for `ssh` and `systemctl`.

use std::{
    env, fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::PathBuf,
    process::Command,
};

use tempfile::TempDir;

use super::{guide, manager::MANAGER_PORT};
use crate::{
    balanced::WEB_PORT,
    daemon::{folder, heartprobe},
};

/// The hosts of the guide.
pub const HOSTS: [&str; 6] = ["web-1", "web-2", "web-3", "web-4", "web-5", "web-6"];

pub fn address(host: &str) -> String {
    host.replace("web-", "192.0.2.1")
}

#[derive(Debug)]
pub struct Files(TempDir);

impl Files {
    pub fn new() -> Self {
        let files = Self(folder());
        files.write("key", &"7".repeat(32));
        for name in ["heartprobe", "heartprobe-agent"] {
            symlink(heartprobe().get_program(), files.path(name)).expect("the folder is ours");
        }
        let names = HOSTS.map(|host| {
            [WEB_PORT, MANAGER_PORT]
                .map(|port| format!("resolve = {host}:{port}:{}\n", address(host)))
        });
        files.write(".curlrc", &names.concat().concat());
        let ssh = format!(
            r#"#!/bin/sh
who=deploy
[ $1 = -i ] && who=rule && shift 2
host=${{1#*@}}
shift
if [ "$*" = sh ]; then script=$(cat); else script=$*; fi
curl -sS --noproxy '*' --connect-timeout 5 --data-binary "$script" $host:{MANAGER_PORT}/run/$who
"#
        );
        files.write("ssh", &ssh);
        files.write("sudo", "#!/bin/sh\nexec \"$@\"\n");
        let restart = format!("127.0.0.1:{MANAGER_PORT}/restart/${{WHO:-agent}}");
        files.write(
            "systemctl",
            &format!("#!/bin/sh\n[ $1 = show ] || curl -sS --noproxy '*' {restart}\n"),
        );
        files.write("restart-app", &guide::block("services", "restarter@"));
        files.write("nightly-report", "#!/bin/sh\necho done\n");
        files
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path(name);
        fs::write(&path, self.relocate(text)).expect("the folder is ours");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o700)).expect("the file is ours");
        path
    }

    /// Replaces the system's folders in a text by this one.
    pub fn relocate(&self, text: &str) -> String {
        let folder = self.0.path().to_string_lossy();
        text.replace("/usr/local/bin", &folder).replace("/var/lib/heartprobe", &folder)
    }

    /// Returns a command that finds the stand-ins, and the hosts by their names.
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        let folder = self.0.path();
        let path = format!("{}:{}", folder.display(), env::var("PATH").unwrap_or_default());
        command
            .env("PATH", path)
            .env("CURL_HOME", folder)
            // Nothing listens there, so a script fails if it uses the proxy.
            .env("ALL_PROXY", "http://127.0.0.1:9")
            .current_dir(folder);
        command
    }
}
