//! Sends rows to the database so that a bad one holds up no other.

use std::{borrow::Cow, cell::RefCell};

use ring::digest::{SHA256, digest};

use crate::{database::Database, error::ArchiveError};

/// The longest names, bytes. They are a part of indexes, whose entries have at most 2,704 bytes.
pub(super) const MAX_TARGET: usize = 2_000;
pub(super) const MAX_GROUP: usize = 500;

/// Returns a name as the database stores it. A name above `max` bytes is cut, and ends with a hash
/// so that it stays distinct.
pub(super) fn stored_name(name: &str, max: usize) -> Cow<'_, str> {
    if name.contains('\0') {
        return stored_name(&name.replace('\0', "\u{fffd}"), max).into_owned().into();
    }
    if name.len() <= max {
        return name.into();
    }
    let hash = digest(&SHA256, name.as_bytes());
    let hash = u64::from_be_bytes(std::array::from_fn(|at| hash.as_ref()[at]));
    let end = format!("...{hash:016x}");
    [&name[..name.floor_char_boundary(max - end.len())], &end].concat().into()
}

/// A connection that has claimed a cluster.
pub(super) struct Writer<'a> {
    pub database: &'a Database,
    pub cluster: &'a str,
    /// The first row that the database has refused, and why.
    pub refusal: RefCell<Option<String>>,
}

impl Writer<'_> {
    /// Calls `send` for the `items`, at most `size` at a time. A batch that the database refuses
    /// for its content is halved until the bad items are found. These are left out.
    pub async fn in_batches<'i, T>(
        &self,
        items: &'i [T],
        size: usize,
        describe: impl Fn(&T) -> String,
        mut send: impl AsyncFnMut(&'i [T]) -> Result<(), ArchiveError>,
    ) -> Result<(), ArchiveError> {
        let mut batches: Vec<_> = items.chunks(size).rev().collect();
        while let Some(batch) = batches.pop() {
            match (send(batch).await, batch) {
                (Err(error), [item]) if error.is_about_content() => {
                    let refusal = || format!("{:.200}: {error}", describe(item));
                    self.refusal.borrow_mut().get_or_insert_with(refusal);
                }
                (Err(error), _) if error.is_about_content() => {
                    let (first, second) = batch.split_at(batch.len() / 2);
                    batches.extend([second, first]);
                }
                (result, _) => result?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_names_are_cut_and_stay_distinct() {
        let fits = "ä".repeat(MAX_TARGET / 2);
        assert_eq!(stored_name(&fits, MAX_TARGET), fits);
        let [one, other] =
            ["a", "\0"].map(|end| stored_name(&(fits.clone() + end), MAX_TARGET).into_owned());
        assert!(one != other && one.starts_with("ää"));
        assert!(one.len().max(other.len()) <= MAX_TARGET);
    }
}
