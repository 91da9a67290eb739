//! The manual's commands for the tarballs, on a machine that has an older version.

use std::{fs, process::Command};

use heartprobe_tests::{daemon::folder, repository};

#[test]
fn tarball_replaces_the_program_and_keeps_the_configuration() {
    let page = fs::read_to_string(repository("docs/install.md")).unwrap();
    for (name, alias) in [("heartprobe", "heartprobe-agent"), ("heartprobe-agent", "heartprobe")] {
        let tarball = format!("{name}-VERSION-x86_64.tar.gz");
        let commands =
            page.lines().filter(|line| line.contains(&format!("sudo tar -xf {tarball} -C / ")));
        let commands = commands
            .collect::<Vec<_>>()
            .join("\n")
            .replace("sudo ", "")
            .replace("-C / ", "-C root ");
        let script = format!(
            "mkdir -p new/usr/bin new/etc/heartprobe root/usr/bin root/etc/heartprobe
             echo new | tee new/usr/bin/{name} new/etc/heartprobe/agent.yml > new/etc/heartprobe/added.yml
             ln -s {name} new/usr/bin/{alias}
             echo old | tee root/usr/bin/heartprobe > root/etc/heartprobe/agent.yml
             tar -czf {tarball} new
             {commands}
             cat root/usr/bin/heartprobe root/etc/heartprobe/added.yml root/etc/heartprobe/agent.yml"
        );
        let files = folder();
        let output =
            Command::new("sh").args(["-ec", &script]).current_dir(files.path()).output().unwrap();
        assert_eq!(output.stdout, b"new\nnew\nold\n", "{output:?}");
    }
}
