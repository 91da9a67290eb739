//! Hands the eBPF object to the daemon, and refuses one that was built from other sources.
//!
//! Sets for the crate: `HEARTPROBE_EBPF_OBJECT`, the object's absolute path, for
//! `aya::include_bytes_aligned!(env!("HEARTPROBE_EBPF_OBJECT"))`.

#[path = "../../../probe-ebpf/digest.rs"]
mod digest;

use std::{
    env, io,
    path::{Path, PathBuf},
    process::ExitCode,
};

fn main() -> ExitCode {
    match object() {
        Ok(object) => {
            println!("cargo::rerun-if-changed={}", object.display());
            println!("cargo::rustc-env=HEARTPROBE_EBPF_OBJECT={}", object.display());
            ExitCode::SUCCESS
        }
        Err(message) => {
            println!("cargo::error={message}");
            ExitCode::FAILURE
        }
    }
}

/// The object to embed.
fn object() -> Result<PathBuf, String> {
    // Read when it runs: a copied target folder holds a script that was compiled elsewhere.
    let package = env::var_os("CARGO_MANIFEST_DIR").ok_or("run by cargo alone")?;
    let root =
        Path::new(&package).ancestors().nth(3).ok_or("the package stands in no repository")?;
    for path in digest::SOURCES.iter().chain([&digest::DIGEST]) {
        println!("cargo::rerun-if-changed={}", root.join(path).display());
    }
    let failed = |error: io::Error| format!("digest of the eBPF sources: {error}");
    let sources = digest::of_sources(root).map_err(failed)?;

    let object = root.join(digest::OBJECT);
    if !object.is_file() {
        return Err("there is no eBPF object: run cargo xtask build-ebpf".to_owned());
    }
    if digest::committed(root).map_err(failed)?.as_ref() != Some(&sources) {
        return Err(
            "the committed eBPF object was built from other sources: run cargo xtask build-ebpf"
                .to_owned(),
        );
    }
    Ok(object)
}
