//! Lists the files of `deploy/` and `docs/` for `heartprobe extract`, so that a new dashboard or
//! document needs no line of code.

use std::{
    env,
    error::Error,
    fmt::Write as _,
    fs, io,
    path::{Path, PathBuf},
};

/// The kinds of files that are shipped: not those of the Debian package, nor a key that somebody has put beside them.
const DEPLOY_KINDS: [&str; 10] =
    ["j2", "json", "py", "rules", "service", "sql", "sysusers", "tpl", "yaml", "yml"];

const MANUAL_KINDS: [&str; 4] = ["json", "md", "png", "svg"];

fn main() -> Result<(), Box<dyn Error>> {
    write_list("deploy", &DEPLOY_KINDS, "include_str")?;
    write_list("docs", &MANUAL_KINDS, "include_bytes")
}

/// Writes `FOLDER.rs`: a slice with each file's name, and a call of the macro `include` for it.
fn write_list(folder: &str, kinds: &[&str], include: &str) -> Result<(), Box<dyn Error>> {
    // Read when it runs: a copied target folder holds a script that was compiled elsewhere.
    let source = Path::new(&env::var("CARGO_MANIFEST_DIR")?).with_file_name(folder);
    println!("cargo::rerun-if-changed=../{folder}");
    let mut files = Vec::new();
    collect(&source, kinds, &mut files)?;
    files.sort();
    let mut list = String::new();
    for file in files {
        let name = file.strip_prefix(&source)?.to_string_lossy();
        let path = format!("concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/../{folder}/\", {name:?})");
        writeln!(list, "({name:?}, {include}!({path})),")?;
    }
    let output = Path::new(&env::var("OUT_DIR")?).join(format!("{folder}.rs"));
    Ok(fs::write(output, format!("&[\n{list}]"))?)
}

/// Adds the shipped files below a folder.
fn collect(folder: &Path, kinds: &[&str], files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let kind = path.extension().unwrap_or_default();
        if path.is_dir() {
            collect(&path, kinds, files)?;
        } else if kinds.iter().any(|shipped| kind == *shipped) {
            files.push(path);
        }
    }
    Ok(())
}
