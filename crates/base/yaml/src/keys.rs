//! Key files: a fleet's key as 32 hex digits.

use std::{
    io,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use heartprobe_os::{files, random, text, text::MOST_SECRET_BYTES};
use probe_common::siphash::Key;

use crate::{Field, secret::warn_of_readers};

/// Why a key file gives no key.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// It cannot be read.
    #[error("cannot read the key file {}: {cause}{}", path.display(), advice(path, cause))]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The error of the system; not a `source`, because the message contains it already.
        cause: io::Error,
    },
    /// The key itself is in the place of the file's name.
    #[error("this is a key; write the name of a file that holds it")]
    NoFile,
    /// It holds something else.
    #[error("{}: expected a key of 32 hex digits, found {found}; create one with: heartprobe keygen --out FILE", path.display())]
    NoKey {
        /// The file.
        path: PathBuf,
        /// What is there instead.
        found: String,
    },
}

/// Returns what to do about a key file that cannot be read, if that is known.
fn advice(path: &Path, cause: &io::Error) -> String {
    if cause.kind() != io::ErrorKind::PermissionDenied {
        return String::new();
    }
    let path = path.display();
    format!(
        "; use sudo, or let the user of heartprobe's units read it: sudo chown heartprobe: {path}"
    )
}

/// Reads a key file: 32 hex digits, white space around them allowed. Warns of one that others on this machine can read.
pub fn read(path: &Path) -> Result<Key, KeyError> {
    let bytes = files::read(path, MOST_SECRET_BYTES).map_err(|cause| {
        match parse(path.as_os_str().as_bytes()) {
            Ok(_) => KeyError::NoFile,
            Err(_) => KeyError::Unreadable { path: path.to_owned(), cause },
        }
    })?;
    warn_of_readers(path);
    text::decode(&bytes)
        .map_err(|_| format!("{} bytes that are not text", bytes.len()))
        .and_then(|text| parse(text.trim().as_bytes()))
        .map(Key::from_bytes)
        .map_err(|found| KeyError::NoKey { path: path.to_owned(), found })
}

/// Returns the bytes that 32 hex digits spell, or what is there in their place.
fn parse(text: &[u8]) -> Result<[u8; 16], String> {
    let (pairs, rest) = text.as_chunks::<2>();
    let digits = text.iter().filter(|c| c.is_ascii_hexdigit()).count();
    let pairs: &[[u8; 2]; 16] = match pairs.try_into() {
        Ok(pairs) if rest.is_empty() && digits == text.len() => pairs,
        _ if digits == text.len() => return Err(format!("{digits}")),
        _ => {
            return Err(format!("{} characters, {digits} of them hex digits", text.len()));
        }
    };
    let digit = |c: u8| (c as char).to_digit(16).unwrap_or(0) as u8;
    Ok(pairs.map(|[upper, lower]| digit(upper) << 4 | digit(lower)))
}

/// Returns a key as a key file holds it, with a line end.
pub fn format(key: [u8; 16]) -> String {
    format!("{:032x}\n", u128::from_be_bytes(key))
}

/// What a configuration says about the fleet's keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FleetKeys {
    /// The current and the previous key, or the current key twice.
    Set([Key; 2]),
    /// `keys: none`: the fleet has no key on purpose.
    Declined,
    /// The configuration does not mention keys.
    Missing,
}

impl FleetKeys {
    /// Returns the keys, if there are any.
    pub const fn get(self) -> Option<[Key; 2]> {
        match self {
            Self::Set(keys) => Some(keys),
            Self::Declined | Self::Missing => None,
        }
    }
}

crate::keys!(KeyFiles: current, previous);

/// Reads a `keys` mapping. Returns the current and the previous key, or the current key twice.
pub fn read_keys(field: &Field<'_>) -> Option<[Key; 2]> {
    let files = KeyFiles::read(field)?;
    if let Some(first) = field.entries().first() {
        let advice = "messages are signed with the current key";
        files.current.at(first.place).required(advice);
    }
    let read_file = |file: &Field<'_>| file.accept(read(&file.secret_file()?));
    let previous = read_file(&files.previous);
    let current = read_file(&files.current)?;
    Some([current, previous.unwrap_or(current)])
}

/// Reads the fleet's `keys`, which may also be the word `none`.
pub fn read_fleet_keys(field: &Field<'_>) -> FleetKeys {
    if !field.is_text() {
        return read_keys(field).map_or(FleetKeys::Missing, FleetKeys::Set);
    }
    if field.text() != Some("none") {
        // The text is not quoted, because it may be the key itself.
        field.report("expected {current: FILE}, or none for a fleet without a key");
    }
    FleetKeys::Declined
}

/// Returns a new key in the format of key files.
pub fn new_key() -> anyhow::Result<String> {
    let key = random::bytes().context("asking the kernel for random bits")?;
    Ok(format(key))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn invalid_keys_are_refused() {
        assert_eq!(parse(b"00ff"), Err("4".into()));
        assert_eq!(parse(&[b'0'; 33]), Err("33".into()));
        assert_eq!(
            parse(b"-----BEGIN PRIVATE KEY-----"),
            Err("27 characters, 5 of them hex digits".into())
        );
        assert_eq!(parse(b""), Err("0".into()));
    }

    #[test]
    fn missing_file_is_named() {
        let error = read(Path::new("/nonexistent/key")).unwrap_err();
        let told = format!("{:#}", anyhow::Error::from(error));
        assert!(told.contains("/nonexistent/key"), "{told}");
        assert_eq!(told.matches("os error 2").count(), 1, "{told}");
    }

    #[test]
    fn key_in_place_of_a_file_is_not_repeated() {
        let error = read(Path::new("912dad48feff00112233445566778899")).unwrap_err();
        let told = format!("{error} {error:?}");
        assert!(told.contains("name of a file") && !told.contains("912dad"), "{told}");
    }

    #[test]
    fn permission_error_says_what_to_do() {
        let error = KeyError::Unreadable {
            path: "/etc/heartprobe/cluster-key".into(),
            cause: io::ErrorKind::PermissionDenied.into(),
        };
        let told = error.to_string();
        let advice = "sudo chown heartprobe: /etc/heartprobe/cluster-key";
        assert!(told.ends_with(advice), "{told}");
    }

    proptest! {
        #[test]
        fn round_trip(key: [u8; 16]) {
            prop_assert_eq!(parse(format(key).trim().as_bytes()), Ok(key));
            prop_assert_eq!(parse(format(key).trim().to_uppercase().as_bytes()), Ok(key));
        }

        #[test]
        fn any_bytes_are_read_without_panic(text: Vec<u8>) {
            let _ = parse(&text);
        }
    }
}
