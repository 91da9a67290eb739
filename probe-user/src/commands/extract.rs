//! `heartprobe extract`.

use std::{
    borrow::Cow,
    fs, io,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context as _, bail};
use heartprobe_os::stdout;

/// The files of `deploy/`, as path and text; `build.rs` lists them.
const FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/deploy.rs"));

/// The files of `docs/`, as path and content.
const MANUAL: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/docs.rs"));

/// Files outside `docs/` that readers of the manual need. They are written into its folder.
const APPENDICES: [(&str, &[u8]); 4] = [
    ("CHANGELOG.md", include_bytes!("../../../CHANGELOG.md")),
    ("SECURITY.md", include_bytes!("../../../SECURITY.md")),
    ("examples/beat.py", include_bytes!("../../../examples/beat.py")),
    ("examples/beat.sh", include_bytes!("../../../examples/beat.sh")),
];

/// Paths that the manual links to, and that are of use only with the sources.
const SOURCES: [&str; 3] = ["../CONTRIBUTING.md", "../Containerfile", "../probe-common/"];

/// Where the shipped units expect the program.
const PROGRAM: &str = "/usr/bin/heartprobe";

/// The files that get the program's version.
const COMPOSE: &str = "compose/compose.yaml";
const HOST_COMPOSE: &str = "compose/compose.host.yaml";
const CHART: &str = "helm/heartprobe/Chart.yaml";
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Write out the Prometheus rules, Grafana dashboards, systemd units and the manual
///
/// They are the folder deploy of this version's sources, which also has the compose file, the Helm
/// chart and the Ansible role. The manual goes into FOLDER/docs. If a file exists with other
/// content, nothing is written without --force.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe extract deploy
  heartprobe extract deploy --force --program /usr/local/bin/heartprobe")]
pub struct ExtractArgs {
    /// The folder for the files; it is created
    #[arg(value_name = "FOLDER")]
    folder: PathBuf,

    /// The program that the units start. Their sandbox hides home folders
    #[arg(long, value_name = "PATH", default_value = PROGRAM, value_parser = parse_program)]
    program: String,

    /// Overwrite files that differ, as after an upgrade
    #[arg(long)]
    force: bool,
}

impl ExtractArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        self.write()?;
        let count = FILES.len() + MANUAL.len() + APPENDICES.len();
        let folder = self.folder.display();
        let program = &self.program;
        stdout::print(format_args!(
            "wrote {count} files to {folder}:\n  \
             *.service     systemd units, which start {program}\n  \
             prometheus/   alert rules\n  \
             grafana/      dashboards, data source and alert rules\n  \
             docs/         the manual, whose install.md describes the rest\n"
        ))?;
        Ok(ExitCode::SUCCESS)
    }

    fn write(&self) -> anyhow::Result<()> {
        let deploy = FILES.iter().map(|(name, text)| {
            let content = self.adapt(name, text).into_owned().into_bytes();
            (self.folder.join(name), content)
        });
        let docs = self.folder.join("docs");
        let manual = MANUAL
            .iter()
            .chain(&APPENDICES)
            .map(|(name, content)| (docs.join(name), relink(content)));
        let files: Vec<_> = deploy.chain(manual).collect();
        if !self.force {
            let mut changed = Vec::new();
            for (path, content) in &files {
                if differs(path, content).with_context(|| format!("reading {}", path.display()))? {
                    changed.push(path.display().to_string());
                }
            }
            if !changed.is_empty() {
                bail!(
                    "nothing was written, because these files differ from the shipped ones: {}; choose another folder, or \
                     overwrite them with --force",
                    changed.join(", ")
                );
            }
        }
        for (path, content) in &files {
            let folder = path.parent().unwrap_or(&self.folder);
            fs::create_dir_all(folder).with_context(|| format!("creating {}", folder.display()))?;
            fs::write(path, content).with_context(|| format!("writing {}", path.display()))?;
        }
        Ok(())
    }

    /// Returns the text of a file for this installation.
    fn adapt<'a>(&self, name: &str, text: &'a str) -> Cow<'a, str> {
        match name {
            // There are no sources to build from, so it names the released image.
            COMPOSE | HOST_COMPOSE => text
                .replace("    build: {context: ../.., dockerfile: Containerfile}\n", "")
                .replace("localhost/heartprobe}", &format!("localhost/heartprobe:{VERSION}}}"))
                .into(),
            CHART => text
                .replace("version: 0.0.0", &format!("version: {VERSION}\nappVersion: {VERSION}"))
                .into(),
            _ if name.ends_with(".service") => text.replace(PROGRAM, &self.program).into(),
            _ => text.into(),
        }
    }
}

/// Adapts a document's links to the extracted manual, whose parent folder is `deploy/`.
fn relink(content: &[u8]) -> Vec<u8> {
    let Ok(text) = str::from_utf8(content) else {
        return content.to_vec();
    };
    let mut text = text.replace("../deploy", "..").replace("](docs/", "](");
    for (name, _) in APPENDICES {
        text = text.replace(&format!("../{name}"), name);
    }
    let text: String = text.split_inclusive(')').map(unlink_source).collect();
    text.into_bytes()
}

/// If the text ends with a link to one of [`SOURCES`], replaces that link with plain words.
fn unlink_source(text: &str) -> Cow<'_, str> {
    if let Some((start, target)) = text.rsplit_once("](")
        && SOURCES.iter().any(|source| target.contains(source))
        && let Some((before, label)) = start.rsplit_once('[')
    {
        format!("{before}{label} (in the sources)").into()
    } else {
        text.into()
    }
}

/// Returns whether a file exists with other content.
fn differs(path: &Path, content: &[u8]) -> io::Result<bool> {
    match fs::read(path) {
        Ok(found) => Ok(found != content),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// Reads `--program`: a path that systemd can start as it stands.
fn parse_program(text: &str) -> Result<String, &'static str> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-+".contains(c);
    if !text.starts_with('/') || !text.chars().all(is_plain) {
        return Err("expected an absolute path of letters, digits and / . _ - +");
    }
    if text.starts_with("/home/") || text.starts_with("/root/") {
        return Err("the units cannot see home folders; copy the program to /usr/local/bin");
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn extract(folder: &Path, program: &str, force: bool) -> anyhow::Result<()> {
        let args = ExtractArgs { folder: folder.to_owned(), program: program.to_owned(), force };
        args.write()
    }

    #[test]
    fn extracted_files_are_those_of_the_repository() {
        let folder = tempfile::tempdir().unwrap();
        extract(folder.path(), PROGRAM, false).unwrap();
        let diff = std::process::Command::new("diff")
            .args(["--recursive", "--exclude=debian", "--exclude=copyright"])
            .args(["--exclude=compose*.yaml", "--exclude=Chart.yaml"])
            .arg("--exclude=docs")
            .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy"))
            .arg(folder.path())
            .output()
            .unwrap();
        let differences = String::from_utf8_lossy(&diff.stdout);
        assert!(diff.status.success(), "see build.rs: {differences}");
    }

    #[test]
    fn links_of_the_extracted_manual_lead_to_extracted_files() {
        let folder = tempfile::tempdir().unwrap();
        extract(folder.path(), PROGRAM, false).unwrap();
        for (name, _) in MANUAL.iter().chain(&APPENDICES) {
            let document = folder.path().join("docs").join(name);
            if document.extension().is_none_or(|kind| kind != "md") {
                continue;
            }
            let text = fs::read_to_string(&document).unwrap();
            for rest in text.split("](").skip(1) {
                let link = rest.split([')', '#']).next().unwrap();
                let exists = document.with_file_name(link).exists();
                assert!(exists || link.contains("://"), "{name}: {link}");
            }
        }
    }

    #[test]
    fn compose_file_and_chart_name_this_version_and_need_no_sources() {
        let folder = tempfile::tempdir().unwrap();
        extract(folder.path(), PROGRAM, false).unwrap();
        let [bridge, host, chart] = [COMPOSE, HOST_COMPOSE, CHART]
            .map(|name| fs::read_to_string(folder.path().join(name)).unwrap());
        let image = format!("image: ${{HEARTPROBE_IMAGE:-localhost/heartprobe:{VERSION}}}\n");
        for compose in [bridge, host] {
            assert!(compose.contains(&image) && !compose.contains("build:"), "{compose}");
        }
        assert!(chart.contains(&format!("\nversion: {VERSION}\n")), "{chart}");
    }

    #[test]
    fn edited_file_is_overwritten_only_by_force() {
        let folder = tempfile::tempdir().unwrap();
        let [edited, removed] =
            ["prometheus/heartprobe.rules.yml", "agent.yml"].map(|name| folder.path().join(name));
        extract(folder.path(), PROGRAM, false).unwrap();
        extract(folder.path(), PROGRAM, false).expect("the same files are no conflict");
        fs::write(&edited, "mine").unwrap();
        fs::remove_file(&removed).unwrap();

        let error = extract(folder.path(), PROGRAM, false).unwrap_err();
        assert!(error.to_string().contains("heartprobe.rules.yml; choose"));
        assert_eq!(fs::read(&edited).unwrap(), b"mine");
        assert!(!removed.exists());

        extract(folder.path(), PROGRAM, true).unwrap();
        assert!(fs::read_to_string(&edited).unwrap().contains("alert:"));
    }

    #[test]
    fn units_start_the_named_program() {
        let folder = tempfile::tempdir().unwrap();
        extract(folder.path(), "/opt/heartprobe", false).unwrap();
        let unit = fs::read_to_string(folder.path().join("heartprobe-agent.service")).unwrap();
        assert!(unit.contains("\nExecStart=/opt/heartprobe agent "), "{unit}");
        for bad in ["heartprobe", "/a b", "/a%h", "/home/ann/.cargo/bin/a"] {
            assert!(parse_program(bad).is_err(), "{bad}");
        }
    }
}
