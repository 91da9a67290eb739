//! Writes an initramfs: a `cpio` archive in the format `newc`, the only one that Linux unpacks at boot.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};

use crate::process;

const FOLDER: u32 = 0o040_755;
const PROGRAM: u32 = 0o100_755;
const LINK: u32 = 0o120_777;

/// An initramfs in the making.
#[derive(Default)]
pub struct Initramfs {
    archive: Vec<u8>,
    /// What is in it.
    paths: BTreeSet<PathBuf>,
}

impl Initramfs {
    /// Adds a folder.
    pub fn folder(&mut self, path: &Path) {
        self.entry(path, FOLDER, &[]);
    }

    /// Adds a file that everybody may read and run.
    pub fn file(&mut self, path: &Path, content: &[u8]) {
        self.entry(path, PROGRAM, content);
    }

    /// Adds a symbolic link.
    pub fn link(&mut self, path: &Path, target: &str) {
        self.entry(path, LINK, target.as_bytes());
    }

    /// Adds a program of this machine as `path`, and the libraries that it needs where they are here.
    pub fn program(&mut self, path: &Path, program: &Path) -> Result<()> {
        self.copy(path, program)?;
        // Of a static program, `ldd` says so and fails.
        let libraries = process::answer(Command::new("ldd").arg(program)).unwrap_or_default();
        for library in libraries.split_whitespace() {
            let library = Path::new(library);
            if library.is_absolute() && !self.paths.contains(library) {
                self.copy(library, library)?;
            }
        }
        Ok(())
    }

    /// Adds a file of this machine as `path`.
    pub fn copy(&mut self, path: &Path, file: &Path) -> Result<()> {
        let content = fs::read(file).with_context(|| format!("read {}", file.display()))?;
        self.file(path, &content);
        Ok(())
    }

    /// Returns the whole archive.
    pub fn finish(mut self) -> Vec<u8> {
        self.entry(Path::new("/TRAILER!!!"), 0, &[]);
        self.archive
    }

    /// A header of hexadecimal numbers, the name and the content, each up to the next multiple of four.
    fn entry(&mut self, path: &Path, mode: u32, content: &[u8]) {
        // Linux does not create the folder of a file by itself.
        if let Some(parent) = path.parent()
            && parent.parent().is_some()
            && !self.paths.contains(parent)
        {
            self.folder(parent);
        }
        self.paths.insert(path.to_owned());
        let path = path.to_string_lossy();
        let name = path.trim_start_matches('/');
        let length = content.len() as u32;
        let name_length = name.len() as u32 + 1;
        // Inode, mode, owner, group, links, time, size, device (two of two), length of the name, checksum.
        let fields =
            [self.paths.len() as u32, mode, 0, 0, 1, 0, length, 0, 0, 0, 0, name_length, 0];
        self.archive.extend(b"070701");
        for field in fields {
            self.archive.extend(format!("{field:08x}").bytes());
        }
        self.archive.extend(name.bytes().chain([0]));
        self.align();
        self.archive.extend(content);
        self.align();
    }

    fn align(&mut self) {
        let aligned = self.archive.len().next_multiple_of(4);
        self.archive.resize(aligned, 0);
    }
}
