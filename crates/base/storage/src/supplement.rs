//! State that changes every few seconds, and so would wear out a flash disk.
//!
//! To replace even a tiny file, ext4 writes about 50 kB: an inode, bitmaps, the folder, and all of
//! these again in its journal. To overwrite one takes little more than its own blocks. So such
//! state is a supplement to a file that is rarely replaced, its base.
//!
//! A supplement has two files, which are overwritten in turn. A kill, a power cut or a backup can
//! tear one, and then its checksum is wrong and the other one counts. Each names the version of
//! its base, so a new base outdates both.

use std::{
    cmp::Reverse,
    fs::{self, File},
    io::{self, Read as _, Write},
    os::unix::fs::{MetadataExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
};

use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use heartprobe_os::simulation;

use crate::{
    file::{self, SavedFile, StateFile},
    unusable,
};

/// Follows a complete content.
const END: &[u8] = b"\0the end";

/// Describes a supplement in the storage folder.
#[derive(Debug)]
pub struct Supplement {
    /// The file names, without their endings `.0` and `.1`.
    pub name: &'static str,
    /// Its base, which also limits its size.
    pub base: &'static SavedFile,
}

/// Writes the supplement of one version of its base.
#[derive(Debug)]
pub struct SupplementWriter {
    paths: [PathBuf; 2],
    base: u64,
    /// The number of successful writes.
    count: u64,
}

impl Supplement {
    /// Returns both files.
    pub fn paths(&self, folder: &Path) -> [PathBuf; 2] {
        [0, 1].map(|number| folder.join(format!("{}.{number}", self.name)))
    }

    /// Returns the newest intact content for this version of the base.
    pub fn read(&self, folder: &Path, base: u64) -> Option<Vec<u8>> {
        let state = StateFile { loss: "their latest changes may be lost", ..self.base.state() };
        let open = |path: PathBuf| {
            let mut file = GzDecoder::new(io::Cursor::new(state.read(&path)?));
            let mut header = [[0; 8]; 2];
            file.read_exact(header.as_flattened_mut()).ok()?;
            let [version, count] = header.map(u64::from_le_bytes);
            (version == base).then_some((count, file))
        };
        let mut files: Vec<_> = self.paths(folder).into_iter().filter_map(open).collect();
        files.sort_by_key(|&(count, _)| Reverse(count));
        files.into_iter().find_map(|(_, file)| {
            let mut content = Vec::new();
            file.take(self.base.most_bytes).read_to_end(&mut content).ok()?;
            content.truncate(content.strip_suffix(END)?.len());
            Some(content)
        })
    }

    /// Returns the writer for a `base` that has just been saved. No earlier version of the base may
    /// have had that number.
    pub fn writer(&self, folder: &Path, base: u64) -> SupplementWriter {
        SupplementWriter { paths: self.paths(folder), base, count: 0 }
    }

    /// Removes both files after the last base of a run. If they stay, they are ignored.
    pub fn remove(&self, folder: &Path) {
        for path in self.paths(folder) {
            let _ = file::remove(&path);
        }
    }
}

impl SupplementWriter {
    /// Overwrites the older file with the output of `write`, and waits until the disk has it.
    ///
    /// # Errors
    /// If the file cannot be written. The other file stays valid.
    pub fn write(&mut self, write: &dyn Fn(&mut dyn Write) -> io::Result<()>) -> io::Result<()> {
        let path = &self.paths[(self.count % 2) as usize];
        unusable::check(path)?;
        // A restored backup may have left a link, or a file that others can read.
        let is_foreign = |found: fs::Metadata| !found.is_file() || found.mode() & 0o777 != 0o600;
        if self.count < 2 && fs::symlink_metadata(path).is_ok_and(is_foreign) {
            file::remove(path)?;
        }
        // The reader ignores what a longer content has left at the end.
        let mut options = File::options();
        options.write(true).create(true).truncate(false).mode(0o600);
        let file = options.open(path)?;
        let simulated = simulation::os();
        if self.count < 2
            && simulated.is_none()
            && let Some(folder) = path.parent()
        {
            // Otherwise a power cut could undo the creation of this file, or bring back an earlier
            // base whose supplement is about to be overwritten.
            File::open(folder)?.sync_all()?;
        }
        let mut packed = GzEncoder::new(&file, Compression::fast());
        packed.write_all([self.base, self.count].map(u64::to_le_bytes).as_flattened())?;
        write(&mut packed)?;
        // An encoder that is dropped after an error gives half of the content a valid checksum.
        packed.write_all(END)?;
        packed.finish()?;
        simulated.map_or_else(|| file.sync_data(), |os| os.sync_file())?;
        self.count += 1;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BASE: SavedFile =
        SavedFile { name: "base", content: "notes", loss: "", format: 1, most_bytes: 100 };
    const NOTES: Supplement = Supplement { name: "notes", base: &BASE };

    fn write(writer: &mut SupplementWriter, text: &str) -> io::Result<()> {
        writer.write(&|file| file.write_all(text.as_bytes()))
    }

    fn read(folder: &Path, base: u64) -> Option<String> {
        String::from_utf8(NOTES.read(folder, base)?).ok()
    }

    #[test]
    fn unreadable_file_is_set_aside_and_a_link_is_not_followed() {
        let storage = tempfile::tempdir().unwrap();
        let folder = storage.path();
        let other = storage.path().join("other");
        let [first, second] = NOTES.paths(folder);
        fs::create_dir(&first).unwrap();
        fs::write(&other, "kept").unwrap();
        std::os::unix::fs::symlink(&other, second).unwrap();
        assert_eq!(read(folder, 1), None);
        assert!(!first.exists());
        let mut writer = NOTES.writer(folder, 1);
        for text in ["a", "b"] {
            write(&mut writer, text).unwrap();
        }
        assert_eq!(read(folder, 1).unwrap(), "b");
        assert_eq!(fs::read_to_string(other).unwrap(), "kept");
    }

    #[test]
    fn newest_content_of_the_base_is_read_and_no_file_is_replaced() {
        let storage = tempfile::tempdir().unwrap();
        let folder = storage.path();
        let mut writer = NOTES.writer(folder, 7);
        for text in ["a rather long first text", "second"] {
            write(&mut writer, text).unwrap();
        }
        let files = NOTES.paths(folder).map(|path| File::open(path).unwrap());
        for text in ["third", "fourth", "fifth"] {
            write(&mut writer, text).unwrap();
            assert_eq!(read(folder, 7).unwrap(), text);
        }
        for about in files.map(|file| file.metadata().unwrap()) {
            assert_eq!((about.nlink(), about.mode() & 0o777), (1, 0o600));
        }
        assert_eq!(read(folder, 8), None);
        write(&mut NOTES.writer(folder, 8), "new base").unwrap();
        assert_eq!(read(folder, 8).unwrap(), "new base");
    }

    #[test]
    fn write_that_is_torn_at_any_byte_leaves_the_one_before() {
        let storage = tempfile::tempdir().unwrap();
        let folder = storage.path();
        let [path, _] = NOTES.paths(storage.path());
        let mut writer = NOTES.writer(folder, 7);
        write(&mut writer, "first").unwrap();
        let old = fs::read(&path).unwrap();
        write(&mut writer, "second").unwrap();
        write(&mut writer, "third").unwrap();
        let new = fs::read(&path).unwrap();
        for at in 0..new.len() {
            for [start, end] in [[&new, &old], [&old, &new]] {
                let [start, end] = [start.get(..at), end.get(at..)].map(Option::unwrap_or_default);
                let torn = [start, end].concat();
                fs::write(&path, &torn).unwrap();
                let expected = if torn == new { "third" } else { "second" };
                assert_eq!(read(folder, 7).unwrap(), expected, "at byte {at}");
            }
        }
    }

    #[test]
    fn failed_writes_never_touch_the_last_good_file() {
        let storage = tempfile::tempdir().unwrap();
        let mut writer = NOTES.writer(storage.path(), 7);
        write(&mut writer, "good").unwrap();
        for _ in 0..2 {
            let full = writer.write(&|_| Err(io::ErrorKind::StorageFull.into()));
            assert!(full.is_err());
        }
        assert_eq!(read(storage.path(), 7).unwrap(), "good");
    }
}
