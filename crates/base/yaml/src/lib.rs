//! Reads the configuration files of monitor and agent, and reports every error with its place. It reads files, and knows no key but
//! those of signing keys.
//!
//! A file becomes a tree of places and texts. The reader of each key decides what its text means: YAML's own guesses would make `off` a
//! boolean and the label `1.10` the number 1.1.
//!
//! Declare the keys of a mapping with [`keys!`], and read their values with the methods of [`Field`].
//!
//! Configuration, target lists, keys and templates can be UTF-8, or UTF-16 with a byte order mark,
//! and have any line endings. In YAML, a no-break space counts as a space, except in quotes or
//! within a word.
//!
//! A target list may have 67 million keys and values, and one of its items 4 million. Anchors may
//! hold 1 million values. Aliases may expand to 1 million values and 64 MiB, plus 4 values and 16
//! bytes for each byte of the file.

#![forbid(unsafe_code)]

pub mod duration;
mod field;
pub mod file;
pub mod interfaces;
mod json;
pub mod keys;
pub mod manual;
mod no_break_spaces;
pub mod problem;
pub mod secret;
pub mod section;
mod syntax;
pub mod variables;

use std::{fmt, ops::Range};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use heartprobe_os::text;
use serde::{
    Deserialize, Deserializer,
    de::{Error as _, MapAccess, SeqAccess, Visitor},
};
use serde_saphyr::{Spanned, Tagged};

pub use crate::field::{Field, key_name};
use crate::problem::{Path, Place, Problems};

/// A value and where it stands.
#[derive(Debug)]
pub struct Node {
    /// Where the value begins.
    pub place: Place,
    /// What it is.
    pub value: Value,
    /// Bytes of the source, for [`Value::Unquoted`].
    source: Range<usize>,
}

/// What a value is made of.
#[derive(Debug)]
pub enum Value {
    /// Nothing, or `null`, or `~`.
    Null,
    /// A scalar.
    Text(String),
    /// A scalar with the tag `!!binary`, decoded.
    Binary(Box<[u8]>),
    /// What YAML takes for a number or a boolean; [`parse`] puts the text of the source in its place.
    Unquoted,
    /// A sequence.
    List(Vec<Node>),
    /// A mapping, in the order of the file.
    Map(Vec<Entry>),
}

/// A key and its value.
#[derive(Debug)]
pub struct Entry {
    /// Where the key begins.
    pub place: Place,
    /// The key.
    pub key: String,
    /// Its value.
    pub node: Node,
}

/// The notation of a file.
#[derive(Clone, Copy, Debug)]
pub enum Format {
    /// YAML 1.2.
    Yaml,
    /// Without quotes only `null` has a meaning there.
    Json,
}

/// The maximum number of values in a configuration, or in one item of a list. It suffices for the maximum number of targets.
const MAX_VALUES: usize = 4 << 20;

/// The maximum number of keys and values in a list of targets. It allows 28 labels on each target.
const MAX_LIST_VALUES: usize = 64 << 20;

/// The tag `!!binary`, and the form that Ruby writes.
const BINARY_TAGS: [&str; 2] = ["tag:yaml.org,2002:binary", "!binary"];

/// Reads a YAML document. A syntax error is the one problem then, since what follows it means nothing.
pub fn parse(text: &[u8], problems: &Problems) -> Option<Node> {
    parse_tree(&decode(text, problems)?, problems)
}

/// Reads a document that is a list, and passes on one item after the other: a tree of a million items would take gigabytes. If
/// it adds a problem, the items are not the whole list.
pub fn parse_list(text: &[u8], format: Format, problems: &Problems, each: &mut dyn FnMut(&Node)) {
    let Some(text) = decode(text, problems) else {
        return;
    };
    if text.trim().is_empty() {
        let what = "empty; a file without targets holds an empty list: []";
        return problems.add(Place::default(), Path::Top, what);
    }
    let no_list = match format {
        Format::Yaml => parse_items(&text, problems, each),
        Format::Json => json::parse_items(&text, problems, each),
    };
    if let Some(top) = no_list {
        let what = match top.value {
            // It may have lost its end, or the program that wrote it its targets.
            Value::Null => "expected a list; a file without targets holds an empty one: []".into(),
            _ => format!("expected a list: [..], found {}", top.kind()),
        };
        problems.add(top.place, Path::Top, what);
    }
}

fn decode(bytes: &[u8], problems: &Problems) -> Option<String> {
    let text = text::decode(bytes).map_err(|error| {
        let place = Place { line: error.line as u32, column: 1 };
        problems.add(place, Path::Top, "this line is not UTF-8; save the file as UTF-8");
    });
    text.ok().map(no_break_spaces::replace)
}

fn parse_tree(text: &str, problems: &Problems) -> Option<Node> {
    let tree = serde_saphyr::from_str_with_options::<Node>(text, options(text, MAX_VALUES));
    let mut tree = tree.map_err(|error| report(&error, problems)).ok()?;
    tree.fill(text);
    Some(tree)
}

/// Passes on the items of a list. Returns the document if it is something else.
fn parse_items(text: &str, problems: &Problems, each: &mut dyn FnMut(&Node)) -> Option<Node> {
    let mut items = Items { text, each, is_list: false };
    let options = options(text, MAX_LIST_VALUES);
    let read = serde_saphyr::with_deserializer_from_str_with_options(text, options, |document| {
        document.deserialize_any(&mut items)
    });
    if !items.is_list {
        return parse_tree(text, problems);
    }
    if let Err(error) = read {
        report(&error, problems);
    }
    None
}

fn options(text: &str, most_values: usize) -> serde_saphyr::Options {
    serde_saphyr::options! {
        // Generators write an alias or a merge key for each target, so only what these expand to is limited.
        budget: serde_saphyr::budget! {
            max_events: usize::MAX,
            max_nodes: most_values,
            max_aliases: most_values,
            max_anchors: most_values,
            max_merge_keys: most_values,
            max_total_scalar_bytes: (64 << 20) + 16 * text.len(),
            enforce_alias_anchor_ratio: false,
        },
        alias_limits: serde_saphyr::alias_limits! {
            max_total_replayed_events: 1_000_000 + 4 * text.len(),
        },
        emit_comments: false,
        non_finite_float_policy: serde_saphyr::options::NonFiniteFloatPolicy::PassThrough,
        with_snippet: false,
        // `Node` decodes such values itself, because they need not be UTF-8.
        ignore_binary_tag_for_string: true,
    }
}

fn report(error: &serde_saphyr::Error, problems: &Problems) {
    let place = error.location().map_or_default(place);
    let message = syntax::explain(error);
    let suffix = format!(" at line {}, column {}", place.line, place.column);
    let message = message.strip_suffix(&suffix).unwrap_or(&message);
    problems.add(place, Path::Top, message);
}

fn place(location: serde_saphyr::Location) -> Place {
    Place { line: location.line() as u32, column: location.column() as u32 }
}

impl Node {
    /// Replaces each value that YAML read as a number or a boolean by its source text.
    fn fill(&mut self, text: &str) {
        match &mut self.value {
            Value::Unquoted => {
                let source = text.get(self.source.clone()).unwrap_or_default();
                self.value = Value::Text(source.trim().to_owned());
            }
            Value::List(items) => items.iter_mut().for_each(|item| item.fill(text)),
            Value::Map(entries) => entries.iter_mut().for_each(|entry| entry.node.fill(text)),
            Value::Null | Value::Text(_) | Value::Binary(_) => {}
        }
    }

    /// Returns how many values it consists of.
    fn count(&self) -> usize {
        1 + match &self.value {
            Value::List(items) => items.iter().map(Self::count).sum(),
            Value::Map(entries) => entries.iter().map(|entry| entry.node.count()).sum(),
            _ => 0,
        }
    }

    /// Describes the type of the value, for messages of the form "expected .., found ..".
    pub fn kind(&self) -> &'static str {
        match self.value {
            Value::Null => "nothing",
            Value::Text(_) => "a single value",
            Value::Binary(_) => "binary data",
            Value::Unquoted => "a number or a boolean; put it in quotes",
            Value::List(_) => "a list",
            Value::Map(_) => "a mapping",
        }
    }
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Spanned { value, referenced, defined } = Spanned::deserialize(deserializer)?;
        let value = match value {
            Tagged(Value::Text(text), Some(tag)) if BINARY_TAGS.contains(&&*tag) => {
                let bytes = BASE64_STANDARD.decode(text.split_whitespace().collect::<String>());
                let bytes = bytes.map_err(|_| D::Error::custom("!!binary needs Base64"))?;
                Value::Binary(bytes.into())
            }
            Tagged(value, _) => value,
        };
        let start = defined.span().byte_offset().unwrap_or_default() as usize;
        let len = defined.span().byte_len().unwrap_or_default() as usize;
        Ok(Self { place: place(referenced), value, source: start..start.saturating_add(len) })
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(AnyValue)
    }
}

/// Passes on the items of a list, and refuses any other value.
struct Items<'a> {
    text: &'a str,
    each: &'a mut dyn FnMut(&Node),
    is_list: bool,
}

impl<'de> Visitor<'de> for &mut Items<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        self.is_list = true;
        while let Some(mut item) = items.next_element::<Node>()? {
            item.fill(self.text);
            (self.each)(&item);
        }
        Ok(())
    }
}

struct AnyValue;

impl<'de> Visitor<'de> for AnyValue {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(Value::Text(text.to_owned()))
    }

    fn visit_string<E>(self, text: String) -> Result<Value, E> {
        Ok(Value::Text(text))
    }

    fn visit_bool<E>(self, _: bool) -> Result<Value, E> {
        Ok(Value::Unquoted)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Value, E> {
        Ok(Value::Unquoted)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Value, E> {
        Ok(Value::Unquoted)
    }

    fn visit_u128<E>(self, _: u128) -> Result<Value, E> {
        Ok(Value::Unquoted)
    }

    fn visit_i128<E>(self, _: i128) -> Result<Value, E> {
        Ok(Value::Unquoted)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Value, E> {
        Ok(Value::Unquoted)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut list = Vec::new();
        let mut count = 0;
        while let Some(item) = items.next_element::<Node>()? {
            count += item.count();
            if count > MAX_VALUES {
                return Err(A::Error::custom(syntax::TOO_MANY_VALUES));
            }
            list.push(item);
        }
        Ok(Value::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut map = Vec::new();
        let mut count = 0;
        while let Some(key) = entries.next_key::<Spanned<String>>()? {
            let node: Node = entries.next_value()?;
            count += node.count();
            if count > MAX_VALUES {
                return Err(A::Error::custom(syntax::TOO_MANY_VALUES));
            }
            map.push(Entry { place: place(key.referenced), key: key.value, node });
        }
        Ok(Value::Map(map))
    }
}
