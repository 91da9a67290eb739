//! Reads what a later release has stored or sent.

use serde::{Deserialize, Deserializer, de::IgnoredAny};

/// Reads a value, or returns the default for a variant that a later release has added.
pub fn or_default<'de, D, T>(from: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Value<T> {
        Known(T),
        Unknown(IgnoredAny),
    }
    Ok(match Value::deserialize(from)? {
        Value::Known(value) => value,
        Value::Unknown(IgnoredAny) => T::default(),
    })
}
