//! A value of a configuration, together with all that an error message about it needs.
//!
//! Every method that reads a [`Field`] reports an invalid value and returns `None`, so the caller continues with the next key and one
//! run finds all errors. An absent key also gives `None`, without an error.

use std::{
    fmt::Display,
    net::SocketAddr,
    ops::RangeInclusive,
    path::{self, PathBuf},
    str::FromStr,
    time::Duration,
};

use crate::{
    Entry, Node, Value, duration,
    problem::{Path, Place, Problems},
    secret, section,
};

/// Declares the keys of a mapping as a struct with one [`Field`] for each: `keys!(DnsKeys: listen, zone, ttl);`.
///
/// `DnsKeys::read(field)` reports unknown keys and returns the struct. The compiler rejects the use of an undeclared key, and warns of
/// a key that is never read. Error messages list the keys in this order. Write a keyword of Rust as a raw identifier: `r#for`.
#[macro_export]
macro_rules! keys {
    ($vis:vis $name:ident: $($key:ident),+ $(,)?) => {
        $vis struct $name<'a> {
            $($vis $key: $crate::Field<'a>,)+
        }

        #[allow(dead_code, reason = "few mappings need every function")]
        impl<'a> $name<'a> {
            $vis const NAMES: &'static [&'static str] = &[$($crate::key_name(stringify!($key))),+];

            /// Reports unknown keys. Returns `None` if the field is absent or not a mapping.
            $vis fn read(field: &'a $crate::Field<'a>) -> Option<Self> {
                field.mapping(Self::NAMES).map(Self::of)
            }

            /// Like `read`, for a mapping that also has `others`, which other code reads.
            $vis fn read_with(field: &'a $crate::Field<'a>, others: &[&str]) -> Option<Self> {
                field.mapping(&[Self::NAMES, others].concat()).map(Self::of)
            }

            /// Looks the keys up, and ignores all others.
            $vis fn of(field: &'a $crate::Field<'a>) -> Self {
                Self {
                    $($key: field.key(const { $crate::key_name(stringify!($key)) }),)+
                }
            }
        }
    };
}

/// Returns an identifier without its `r#`, for [`keys!`].
#[doc(hidden)]
pub const fn key_name(identifier: &str) -> &str {
    match identifier.as_bytes() {
        [b'r', b'#', ..] => identifier.split_at(2).1,
        _ => identifier,
    }
}

/// The value of a key, an item of a list, or the whole file. The key may be absent.
#[derive(Clone, Copy, Debug)]
pub struct Field<'a> {
    node: Option<&'a Node>,
    /// Where errors are reported: at the value, or at the enclosing mapping if the key is absent.
    pub place: Place,
    /// How messages name it.
    pub path: Path<'a>,
    /// The folder to which file names are relative.
    pub folder: &'a path::Path,
    /// The errors of the whole file.
    pub problems: &'a Problems,
}

impl<'a> Field<'a> {
    /// Returns the field for a whole file.
    pub fn top(node: &'a Node, folder: &'a path::Path, problems: &'a Problems) -> Self {
        Self { node: Some(node), place: node.place, path: Path::Top, folder, problems }
    }

    /// Returns the value of a key of this mapping. Prefer [`keys!`], which also declares the key.
    pub fn key(&'a self, key: &'a str) -> Self {
        let node = section::get(self.entries(), key);
        Self {
            node,
            place: node.map_or(self.place, |node| node.place),
            path: self.path.key(key),
            ..*self
        }
    }

    /// Returns the key that this is the value of.
    pub fn name(&self) -> &'a str {
        match self.path {
            Path::Key(_, key) => key,
            Path::Top | Path::Item(..) => "",
        }
    }

    /// Returns the same field, with its errors reported at another place.
    pub fn at(&self, place: Place) -> Self {
        Self { place, ..*self }
    }

    /// Returns the field as if it were absent, unless its value satisfies `keep`.
    pub fn filter(&self, keep: fn(&Value) -> bool) -> Self {
        let node = self.node.filter(|node| keep(&node.value));
        Self { node, ..*self }
    }

    /// Returns the field as if it were absent, if the key has no value.
    pub fn non_null(&self) -> Self {
        self.filter(|value| !matches!(value, Value::Null))
    }

    /// Returns the node of the value, unless the key is absent.
    pub fn node(&self) -> Option<&'a Node> {
        self.node
    }

    /// Returns the value as it is written.
    pub fn value(&self) -> Option<&'a Value> {
        self.node.map(|node| &node.value)
    }

    /// Returns the entries of a mapping, and none for any other value.
    pub fn entries(&self) -> &'a [Entry] {
        match self.value() {
            Some(Value::Map(entries)) => entries,
            _ => &[],
        }
    }

    /// Returns whether the key is present.
    pub fn is_given(&self) -> bool {
        self.node.is_some()
    }

    /// Returns whether it is a single value.
    pub fn is_text(&self) -> bool {
        matches!(self.value(), Some(Value::Text(_)))
    }

    /// Returns whether it is a mapping.
    pub fn is_mapping(&self) -> bool {
        matches!(self.value(), Some(Value::Map(_)))
    }

    /// Returns whether it is `[]`, or a key without a value.
    pub fn is_empty_list(&self) -> bool {
        match self.value() {
            Some(Value::List(items)) => items.is_empty(),
            value => matches!(value, Some(Value::Null)),
        }
    }

    /// Returns the field if the key is present.
    pub fn given(&self) -> Option<&Self> {
        self.node.map(|_| self)
    }

    /// Returns the field if the key is present, and otherwise reports `missing; ADVICE`.
    pub fn required(&self, advice: &str) -> Option<&Self> {
        self.given().or_else(|| self.refuse(format!("missing; {advice}")))
    }

    /// Reports an error.
    pub fn report(&self, what: impl Display) {
        self.problems.add(self.place, self.path, what);
    }

    /// Reports an error if the key is present.
    pub fn forbid(&self, what: &str) {
        if self.is_given() {
            self.report(what);
        }
    }

    /// Reports an error, and returns `None`.
    pub fn refuse<T>(&self, what: impl Display) -> Option<T> {
        self.report(what);
        None
    }

    /// Returns the value of a result, or reports its error.
    pub fn accept<T>(&self, result: Result<T, impl Display>) -> Option<T> {
        match result {
            Ok(value) => Some(value),
            Err(what) => self.refuse(what),
        }
    }

    /// Returns the field if it is a mapping, and reports each of its keys that is not `known`.
    pub fn mapping(&self, known: &[&str]) -> Option<&Self> {
        section::mapping(self.node?, &self.path, known, self.problems).map(|_| self)
    }

    /// Reads a mapping whose keys the user chooses. Returns the place of each key, and its value.
    pub fn named_values(&'a self, example: &str) -> Option<Vec<(Place, Self)>> {
        let entries = section::named_values(self.node?, &self.path, example, self.problems)?;
        let field = |entry: &'a Entry| self.child(&entry.node, self.path.key(&entry.key));
        let fields = entries.iter().map(|entry| (entry.place, field(entry)));
        Some(fields.collect())
    }

    /// Reads a list like [`Field::items`], but messages name the list and not the index of the item.
    pub fn unnumbered_items(&self) -> impl Iterator<Item = Self> {
        self.nodes().iter().map(|node| self.child(node, self.path))
    }

    /// Reads a list, and returns its items as they are written. An absent key is an empty list.
    pub fn nodes(&self) -> &'a [Node] {
        self.node.map_or(&[], |node| section::list(node, &self.path, self.problems))
    }

    /// Reads a list. An absent key is an empty list.
    pub fn items(&'a self) -> impl ExactSizeIterator<Item = Self> {
        let nodes = self.nodes().iter().enumerate();
        nodes.map(|(index, node)| self.child(node, self.path.item(index)))
    }

    /// Reads each item of a list, and returns the valid ones.
    pub fn list<T>(&'a self, mut read: impl FnMut(&Self) -> Option<T>) -> Vec<T> {
        // A loop generates far less code for each caller than `filter_map` and `collect`.
        let mut values = Vec::new();
        for item in self.items() {
            if let Some(value) = read(&item) {
                values.push(value);
            }
        }
        values
    }

    /// Returns the field, and reports it if it is absent or an empty list.
    pub fn required_list(&self, example: &str) -> &Self {
        if !self.is_given() || self.is_empty_list() {
            self.report(format!("missing; write a list such as [{example}]"));
        }
        self
    }

    fn child(&self, node: &'a Node, path: Path<'a>) -> Self {
        Self { node: Some(node), place: node.place, path, ..*self }
    }

    /// Reads a single value.
    pub fn text(&self) -> Option<&'a str> {
        section::text(self.node?, &self.path, self.problems)
    }

    /// Reads a single value with `parse`.
    pub fn parse<T, E: Display>(&self, parse: impl FnOnce(&'a str) -> Result<T, E>) -> Option<T> {
        self.accept(parse(self.text()?))
    }

    /// Reads one of `words`, in any case.
    pub fn word<T: Copy>(&self, words: &[(&str, T)]) -> Option<T> {
        section::word(self.node?, &self.path, words, self.problems)
    }

    /// Reads `true`, `false`, `on` or `off`.
    pub fn switch(&self) -> Option<bool> {
        section::switch(self.node?, &self.path, self.problems)
    }

    /// Reads a whole number.
    pub fn number<T: FromStr>(&self) -> Option<T> {
        section::number(self.node?, &self.path, self.problems)
    }

    /// Reads a whole number within a range.
    pub fn number_in<T: FromStr + PartialOrd + Display>(
        &self,
        range: RangeInclusive<T>,
    ) -> Option<T> {
        let number = self.number()?;
        if range.contains(&number) {
            return Some(number);
        }
        let (min, max) = range.into_inner();
        self.refuse(format!("{number} is out of range: expected {min} to {max}"))
    }

    /// Reads a whole percentage from `min` to 100.
    pub fn percent(&self, min: u8) -> Option<u8> {
        section::percent(self.node?, &self.path, min, self.problems)
    }

    /// Reads a port.
    pub fn port(&self) -> Option<u16> {
        section::port(self.node?, &self.path, self.problems)
    }

    /// Reads an IP address with a port.
    pub fn socket_address(&self, example: &str) -> Option<SocketAddr> {
        self.parse(|text| {
            text.parse().map_err(|_| {
                format!("invalid address {text:?}: expected one with a port, such as {example}")
            })
        })
    }

    /// Reads a duration within a range.
    pub fn duration(&self, range: &RangeInclusive<Duration>) -> Option<Duration> {
        duration::read_in(self.node?, &self.path, range, self.problems)
    }

    /// Reads text, or a value with the tag `!!binary`.
    pub fn bytes(&self) -> Option<&'a [u8]> {
        match self.value()? {
            Value::Binary(bytes) => Some(bytes),
            _ => self.text().map(str::as_bytes),
        }
    }

    /// Reads a file name.
    pub fn file(&self) -> Option<PathBuf> {
        Some(self.folder.join(self.text()?))
    }

    /// Reads the name of a file with a secret. Errors do not repeat the value, which may be the secret itself.
    pub fn secret_file(&self) -> Option<PathBuf> {
        secret::file(self.node?, &self.path, self.folder, self.problems)
    }

    /// Reads the name of a file, and returns the secret in that file.
    pub fn secret(&self) -> Option<String> {
        secret::read(self.node?, &self.path, self.folder, self.problems)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    keys!(RuleKeys: name, r#for, ports);

    fn errors(text: &str) -> Vec<String> {
        let problems = Problems::new("a.yml".as_ref());
        let node = crate::parse(text.as_bytes(), &problems).unwrap();
        Field::top(&node, "".as_ref(), &problems).list(|rule| {
            let keys = RuleKeys::read(rule)?;
            keys.ports.list(Field::port);
            keys.r#for.number_in(1..=9);
            keys.name.required("write a name")?.text().map(drop)
        });
        problems.into_errors().0
    }

    #[test]
    fn absent_keys_are_no_errors() {
        assert_eq!(errors("- name: a"), [""; 0]);
    }

    #[test]
    fn all_errors_are_reported_with_place_and_path() {
        assert_eq!(
            errors("- {for: 10, ports: [1, 0], zzz: 1}\n- a"),
            [
                "a.yml:1:3: [0].name: missing; write a name",
                "a.yml:1:9: [0].for: 10 is out of range: expected 1 to 9",
                "a.yml:1:24: [0].ports[1]: invalid port 0: expected 1 to 65535",
                "a.yml:1:28: [0].zzz: unknown key; the keys here are name, for, ports",
                "a.yml:2:3: [1]: expected KEY: VALUE, such as name: .., found a single value",
            ]
        );
    }
}
