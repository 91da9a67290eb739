//! The documentation, where it can be held against the code.

use std::{
    collections::{HashMap, HashSet},
    fs,
    path::{Path, PathBuf},
};

use heartprobe_tests::daemon::{folder, heartprobe};
use probe_common::{
    siphash::{Key, identity},
    wire::Message,
};

use crate::hosts::agent_program::heartprobe_agent;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Returns the paths of all files of this kind below a folder.
fn files_in(folder: &Path, kind: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    let files =
        paths.flat_map(|path| if path.is_dir() { files_in(&path, kind) } else { vec![path] });
    let is_kind = |path: &PathBuf| path.extension().is_some_and(|extension| extension == kind);
    files.filter(is_kind).collect()
}

/// The names of all tests below this folder.
fn tests_in(folder: &Path, names: &mut HashSet<String>) {
    for path in files_in(folder, "rs") {
        let text = fs::read_to_string(&path).unwrap();
        let name = |rest: &str| {
            let (_, function) = rest.split_once("fn ")?;
            Some(function.split_once('(')?.0.to_owned())
        };
        names.extend(text.split("test]\n").skip(1).filter_map(name));
    }
}

/// Every page with its text: those at the top of the repository, and all of `docs/`.
fn pages() -> Vec<(PathBuf, String)> {
    let top = fs::read_dir(root()).unwrap();
    let top = top.map(|entry| entry.unwrap().path());
    let is_page = |path: &PathBuf| path.extension().is_some_and(|kind| kind == "md");
    let pages = top.filter(is_page).chain(files_in(&root().join("docs"), "md"));
    pages.map(|path| (path.clone(), fs::read_to_string(path).unwrap())).collect()
}

/// Returns the lines of a page, each with whether it is code: in a fence, or indented by four spaces.
fn lines(text: &str) -> impl Iterator<Item = (bool, &str)> {
    let mut in_fence = false;
    text.lines().map(move |line| {
        let is_fence = line.starts_with("```");
        in_fence ^= is_fence;
        (in_fence || is_fence || line.starts_with("    "), line)
    })
}

/// Returns the anchors that a page's headings have on the usual hosts of repositories.
fn anchors(text: &str) -> HashSet<String> {
    let headings = lines(text).filter(|(is_code, line)| !is_code && line.starts_with('#'));
    let anchor = |(_, line): (bool, &str)| {
        let title = line.trim_start_matches('#').trim().to_lowercase();
        let kept = title.chars().filter(|&c| c.is_alphanumeric() || " -_".contains(c));
        kept.map(|c| if c == ' ' { '-' } else { c }).collect()
    };
    headings.map(anchor).collect()
}

#[test]
fn links_lead_to_existing_headings() {
    for (page, text) in pages() {
        let links = text.split("](").skip(1).filter_map(|rest| rest.split_once(')'));
        for (link, _) in links.filter(|(link, _)| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = match file {
                "" => page.clone(),
                file => page.with_file_name(file),
            };
            assert!(target.exists(), "{}: no file {link}", page.display());
            if !anchor.is_empty() {
                let text = fs::read_to_string(target).unwrap();
                let page = page.display();
                assert!(anchors(&text).contains(anchor), "{page}: no heading {link}");
            }
        }
    }
}

#[test]
fn commands_in_pages_exist() {
    let mut helps = HashMap::new();
    for (page, text) in pages() {
        for (_, line) in lines(&text).filter(|(is_code, _)| *is_code) {
            let line = line.split(" # ").next().unwrap_or(line);
            // There, heartprobe is the name of a user.
            let line = line.replace("sudo -u heartprobe ", "");
            let commands = |program: &'static str| {
                let commands = line.split(program).skip(1);
                commands.map(move |command| (program, command))
            };
            for (program, command) in commands("heartprobe ").chain(commands("heartprobe-agent ")) {
                let mut words = command.split([' ', '[', ']', '|', ';']);
                let name = words.next().unwrap_or("");
                let is_command = name.starts_with(|c: char| c.is_ascii_lowercase())
                    && name.bytes().all(|c| c.is_ascii_lowercase() || c == b'-');
                if !is_command {
                    continue;
                }
                let help = helps.entry(format!("{program}{name}")).or_insert_with(|| {
                    let mut program = match program {
                        "heartprobe " => heartprobe(),
                        _ => heartprobe_agent(),
                    };
                    let output = program.args([name, "--help"]).output().unwrap();
                    assert!(output.status.success(), "{}: {line}", page.display());
                    String::from_utf8(output.stdout).unwrap()
                });
                // What follows `--` is another program's.
                let options = words.take_while(|word| *word != "--" && *word != "&&");
                for option in options.filter(|word| word.starts_with("--")) {
                    assert!(help.contains(option), "{}: {option}: {line}", page.display());
                }
            }
        }
    }
    assert!(helps.len() > 8, "{:?}", helps.keys());
}

#[test]
fn configurations_in_pages_are_valid() {
    let mut count = 0;
    for (page, text) in pages() {
        let blocks = text.split("```yaml\n").skip(1);
        let blocks = blocks.filter_map(|rest| Some(rest.split_once("```")?.0));
        for block in blocks.filter(|block| block.contains("groups:\n")) {
            let folder = folder();
            let file = folder.path().join("heartprobe.yml");
            fs::write(folder.path().join("key"), "0".repeat(32)).unwrap();
            fs::write(&file, block).unwrap();
            let mut check = heartprobe();
            let output = check.args(["check-config", "--no-dns", "--config.file"]);
            let output = output.arg(&file).output().unwrap();
            assert!(output.status.success(), "{}: {output:?}", page.display());
            count += 1;
        }
    }
    assert!(count > 1, "{count}");
}

#[test]
fn source_files_named_in_pages_exist() {
    let folders = [
        "",
        "crates/base",
        "crates/model",
        "crates/ping",
        "crates/host",
        "crates/monitor",
        "crates/features",
        "crates/commands",
        "crates/testing",
        "probe-user/src",
        "probe-common/src",
        "tests/e2e",
        "tests/soak",
        "xtask/src",
    ];
    for (page, text) in pages() {
        let is_source = |word: &&str| {
            let is_path = !word.contains([' ', '*', '\n']);
            is_path && Path::new(word).extension().is_some_and(|kind| kind == "rs")
        };
        for source in text.split('`').filter(is_source) {
            let exists = |folder: &&str| root().join(folder).join(source).exists();
            let page = page.display();
            assert!(folders.iter().any(exists), "{page} names {source}");
        }
    }
}

#[test]
fn functions_named_in_pages_exist() {
    let folders = ["crates", "probe-user/src", "probe-common/src"];
    let files = folders.map(|folder| files_in(&root().join(folder), "rs"));
    let files = files.iter().flatten();
    let code: String = files.map(|file| fs::read_to_string(file).unwrap()).collect();
    let is_defined = |kind: &str, name: &str| {
        let definition = format!("{kind} {name}");
        let mut rest = code.split(&definition).skip(1);
        rest.any(|rest| !rest.starts_with(|c: char| c.is_alphanumeric() || c == '_'))
    };
    let mut count = 0;
    for (page, text) in pages() {
        for name in text.split('`').filter(|word| !word.contains([' ', '\n', '('])) {
            let Some((owner, function)) = name.split_once("::") else {
                continue;
            };
            let is_method = owner.starts_with(char::is_uppercase);
            if is_method && function.starts_with(char::is_lowercase) {
                let kinds = ["struct", "enum", "trait"];
                let has_owner = kinds.iter().any(|kind| is_defined(kind, owner));
                let exists = has_owner && is_defined("fn", function);
                assert!(exists, "{}: no {name}", page.display());
                count += 1;
            }
        }
    }
    assert!(count > 20, "{count}");
}

/// Installed alert rules, units and messages name these paths. The packages have the same pages as
/// the extracted manual.
#[test]
fn documents_that_releases_name_keep_their_paths() {
    let names = "getting-started install operating reference/agent runbooks security sizing";
    let folder = folder();
    let output = heartprobe().arg("extract").arg(folder.path()).output();
    assert!(output.unwrap().status.success());
    for name in names.split(' ') {
        let page = folder.path().join(format!("docs/{name}.md"));
        assert!(page.exists(), "{name}");
    }
    let security = fs::read_to_string(root().join("docs/security.md")).unwrap();
    assert!(anchors(&security).contains("the-web-server"));
}

/// The heartbeat's hashes in the document were computed with `openssl mac`.
#[test]
fn test_vectors_of_the_wire_format_hold() {
    let document = fs::read_to_string(root().join("docs/reference/wire.md")).unwrap();
    let document: String = document.split_whitespace().collect();
    let key = Key::from_bytes(0x0001_0203_0405_0607_0809_0a0b_0c0d_0e0f_u128.to_be_bytes());
    let ping = Message::ping(7, 42, 0xdead_beef, 1_234_567_890_123_456_789);
    let [host, service] = ["db-1", "postgres"].map(identity);
    let beat = Message::beat(host, service, 1, 0xdead_beef, 1_000_000_000).with_ack(true);
    for message in [ping, beat] {
        let bytes = message.encode(&key).to_bytes();
        let digits = bytes.map(|byte| format!("{byte:02x}")).concat();
        assert!(document.contains(&digits), "{digits}");
    }
}

/// Returns the first and the last cell of each row in a page's tables of failures.
fn failures(page: &str) -> Vec<(String, String)> {
    let text = fs::read_to_string(root().join(page)).unwrap();
    let tables = text.split("\n| what fails").skip(1);
    let rows =
        tables.flat_map(|table| table.lines().skip(2).map_while(|row| row.strip_prefix('|')));
    rows.map(|row| {
        let mut cells = row.split_terminator('|').map(str::trim);
        let failure = cells.next().unwrap().to_owned();
        (failure, cells.next_back().unwrap().to_owned())
    })
    .collect()
}

#[test]
fn every_reliability_claim_has_a_test() {
    let root = root();
    let mut tests = HashSet::new();
    for folder in ["tests/e2e", "crates", "probe-user/src", "probe-common/src"] {
        tests_in(&root.join(folder), &mut tests);
    }
    let rows = failures("docs/internals/failure-tests.md");
    assert!(rows.len() > 20, "{rows:?}");
    for (row, proofs) in &rows {
        for proof in proofs.split(", ") {
            assert!(tests.contains(proof.trim_matches('`')), "no test {proof}\n{row}");
        }
    }
}
