//! The text of the files that are imported.

use std::path::Path;

use heartprobe_os::text;

/// Decodes a file. Bytes that are not UTF-8 are read as Latin-1, with a warning: old configurations and the CSV files of Excel
/// have them in titles and remarks, which should not keep their hosts from being imported.
pub fn decode(bytes: &[u8], file: &Path) -> Result<String, String> {
    let binary =
        || "this is not a text file; save it as UTF-8 text, or a spreadsheet as CSV".to_owned();
    let error = match text::decode(bytes) {
        Ok(text) if text.contains('\0') => return Err(binary()),
        Ok(text) => return Ok(text),
        Err(error) if bytes.starts_with(b"\xff\xfe") || bytes.starts_with(b"\xfe\xff") => {
            return Err(error.to_string());
        }
        Err(_) if bytes.contains(&0) => return Err(binary()),
        Err(error) => error,
    };
    tracing::warn!(
        "{}: line {} is not UTF-8 and is read as Latin-1; if names look wrong, save the file as UTF-8",
        file.display(),
        error.line
    );
    let mut mended = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        mended.push_str(chunk.valid());
        mended.extend(chunk.invalid().iter().copied().map(char::from));
    }
    text::decode(mended.as_bytes()).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latin_1_is_read_and_binary_files_are_refused() {
        let read = |bytes: &[u8]| decode(bytes, Path::new("hosts"));
        assert_eq!(read(b"Z\xfcrich\r\n").as_deref(), Ok("Zürich\n"));
        for workbook in [&b"PK\x03\x04\x14\0"[..], b"\xd0\xcf\x11\xe0\0"] {
            assert!(read(workbook).unwrap_err().contains("as CSV"));
        }
        assert!(read(b"\xff\xfea\0b").unwrap_err().contains("UTF-16"));
    }
}
