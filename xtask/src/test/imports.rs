//! Checks that the files of a crate do not import each other in a circle.
//!
//! The check reads paths as text, and compiles nothing. A module may use what the modules around it
//! define or export, as is usual in Rust. Tests are left out.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

use anyhow::{Context as _, Result, ensure};

/// Where the sources are.
const FOLDERS: [&str; 5] =
    ["crates", "probe-common/src", "probe-ebpf/src", "probe-user/src", "xtask/src"];

/// The folder of a crate's sources, followed by the names of modules or items.
type RustPath<'a> = Vec<&'a str>;

/// The files that each file imports.
type Imports<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

/// Fails if there is a circle, and names its files.
pub fn check(root: &Path) -> Result<()> {
    let mut sources = Vec::new();
    for folder in FOLDERS {
        read_sources(root, folder, &mut sources).with_context(|| format!("read {folder}"))?;
    }
    check_sources(&sources)
}

/// Adds the name and the text of each Rust file below a folder.
fn read_sources(root: &Path, folder: &str, sources: &mut Vec<(String, String)>) -> Result<()> {
    for entry in fs::read_dir(root.join(folder))? {
        let entry = entry?;
        let name = format!("{folder}/{}", entry.file_name().display());
        if entry.file_type()?.is_dir() {
            read_sources(root, &name, sources)?;
        } else if entry.path().extension() == Some("rs".as_ref()) {
            sources.push((name, fs::read_to_string(entry.path())?));
        }
    }
    Ok(())
}

fn check_sources(sources: &[(String, String)]) -> Result<()> {
    let imports = imports(sources);
    let mut cleared = BTreeSet::new();
    imports.keys().try_for_each(|file| visit(file, &imports, &mut Vec::new(), &mut cleared))
}

/// Searches depth first. `trail` has the files that lead here, and `cleared` those that lead to no
/// circle.
fn visit<'a>(
    file: &'a str,
    imports: &Imports<'a>,
    trail: &mut Vec<&'a str>,
    cleared: &mut BTreeSet<&'a str>,
) -> Result<()> {
    if cleared.contains(file) {
        return Ok(());
    }
    let circle = trail.iter().copied().skip_while(|&other| other != file);
    let circle: Vec<_> = circle.chain([file]).collect();
    ensure!(
        circle.len() == 1,
        "files import each other in a circle; move what they share into a file of its own:\n{}",
        circle.join("\n  imports ")
    );
    trail.push(file);
    for next in &imports[file] {
        visit(next, imports, trail, cleared)?;
    }
    trail.pop();
    cleared.insert(file);
    Ok(())
}

fn imports(sources: &[(String, String)]) -> Imports<'_> {
    let modules =
        sources.iter().filter_map(|(file, text)| Some((module_of(file)?, (&**file, text))));
    let modules: BTreeMap<_, _> = modules.collect();
    let imports = modules.iter().map(|(module, (file, text))| {
        let imported = paths_in(text, module).into_iter().filter_map(|path| {
            let mut prefixes = (1..=path.len()).rev().map(|length| &path[..length]);
            let (other, (file, _)) = prefixes.find_map(|prefix| modules.get_key_value(prefix))?;
            (!module.starts_with(other)).then_some(*file)
        });
        (*file, imported.collect())
    });
    imports.collect()
}

/// Returns the module in a file; `None` for tests.
fn module_of(file: &str) -> Option<RustPath<'_>> {
    let (folder, names) = file.strip_suffix(".rs")?.split_once("/src/")?;
    let inner = names.split('/').filter(|_| names != "lib" && names != "main");
    let module: Vec<_> = [folder].into_iter().chain(inner).collect();
    (!module.iter().any(|name| name.ends_with("tests"))).then_some(module)
}

/// Returns the paths that the code of a module names, with the braces of `use` multiplied out.
fn paths_in<'a>(text: &'a str, module: &[&'a str]) -> Vec<RustPath<'a>> {
    let code = text.split("\nmod tests {").take(1).flat_map(str::lines);
    let code = code.flat_map(|line| line.split("//").take(1));
    let pieces = code.flat_map(|line| line.split_inclusive(|char| !is_of_name(char)));
    let mut paths = Vec::new();
    let mut path = module.to_vec();
    // The prefixes of the open braces, and whether the last thing read was a `::`.
    let mut prefixes = Vec::<RustPath<'a>>::new();
    let mut continues = false;
    let mut pieces = pieces.peekable();
    while let Some(piece) = pieces.next() {
        let name = piece.trim_end_matches(|char| !is_of_name(char));
        match name {
            "" | "self" => {}
            "crate" => path.truncate(1),
            "super" => _ = path.pop(),
            name => path.push(name),
        }
        let is_prefix = piece.ends_with(':') && pieces.next_if_eq(&":").is_some();
        if piece == "{" && continues {
            prefixes.push(path.clone());
        } else if !is_prefix {
            if continues || !(prefixes.is_empty() || name.is_empty()) {
                paths.push(path);
            }
            prefixes.pop_if(|_| piece.ends_with('}'));
            path = prefixes.last().map_or(module, Vec::as_slice).to_vec();
        }
        continues = is_prefix;
    }
    paths
}

fn is_of_name(char: char) -> bool {
    char.is_alphanumeric() || char == '_'
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the circle among the files of one crate, such as `a b a`.
    fn circle(files: &[(&str, &str)]) -> String {
        let sources = files.iter().map(|&(file, text)| (file.to_owned(), text.to_owned()));
        let error = check_sources(&sources.collect::<Vec<_>>()).err();
        let error = error.map_or_default(|error| error.to_string());
        let files = error.split("x/src/").skip(1);
        let files: Vec<_> = files.flat_map(|rest| rest.split(".rs").take(1)).collect();
        files.join(" ")
    }

    #[test]
    fn circle_is_found_however_its_path_is_written() {
        for text in [
            "use crate::a::A;",
            "use super::super::a::*;",
            "use crate::a;",
            "use crate::{\n    B,\n    d::{self, D},\n    a::{A, Z},\n};",
            "fn f() { crate::a::f(); }",
        ] {
            let files = [
                ("x/src/a.rs", "use crate::{b::B, d};"),
                ("x/src/b.rs", "mod c;\npub use c::B;"),
                ("x/src/b/c.rs", text),
                ("x/src/d.rs", ""),
            ];
            assert_eq!(circle(&files), "a b b/c a", "{text}");
        }
    }

    #[test]
    fn parents_comments_tests_and_other_crates_make_no_circle() {
        for text in [
            "use super::A;",
            "/// See [`crate::b::B`].",
            "#[cfg(test)]\nmod tests {\n    use crate::b::B;\n}",
            "use other::{b::B, c::b};",
            "use crate::b::{d::D, d::E};",
            "fn f(b: u8) { g(b) }",
        ] {
            let files = [
                ("x/src/a.rs", "mod c;\nuse self::c::C;"),
                ("x/src/a/c.rs", text),
                ("x/src/b.rs", "use crate::a::A;"),
                ("x/src/b/d.rs", ""),
                ("y/src/a.rs", "use crate::b::B;"),
            ];
            assert_eq!(circle(&files), "", "{text}");
        }
    }

    #[test]
    fn workspace_has_no_circle() {
        check(&Path::new(env!("CARGO_MANIFEST_DIR")).join("..")).unwrap();
    }
}
