//! Sizes as people write them: `100MB`. As with Prometheus, the units are powers of 1,024.

const UNITS: [(&str, u64); 4] =
    [("KB", 1 << 10), ("MB", 1 << 20), ("GB", 1 << 30), ("TB", 1 << 40)];

/// A text that is not a valid size.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid size {0:?}: expected one like 100MB or 2GB")]
pub struct SizeError(String);

/// Parses a size, and returns it in bytes.
pub fn parse(text: &str) -> Result<u64, SizeError> {
    let size = UNITS.iter().find_map(|(unit, bytes)| {
        let number: u64 = text.strip_suffix(unit)?.trim_end().parse().ok()?;
        number.checked_mul(*bytes)
    });
    size.ok_or_else(|| SizeError(text.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_sizes_are_parsed() {
        assert_eq!(parse("100MB"), Ok(104_857_600));
        assert_eq!(parse("2 GB"), Ok(2_147_483_648));
        for wrong in ["", "100", "MB", "-1MB", "1.5GB", "99999999999TB", "10mb"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
