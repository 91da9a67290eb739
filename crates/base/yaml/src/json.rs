//! JSON as the same tree as YAML. `serde_json` checks the syntax, but does not tell where a value stands, so the values are
//! then taken from the checked text. The YAML parser could do that too, but is many times slower.

use serde::de::IgnoredAny;

use super::{Entry, MAX_VALUES, Node, Value};
use crate::{
    problem::{Path, Place, Problems},
    syntax::{self, TOO_DEEP, TOO_MANY_VALUES},
};

/// How deep values can be nested; as in YAML.
const MAX_DEPTH: usize = 64;

/// Where the text cannot be read, and why.
type Refusal = (Place, String);

/// Passes on the items of a list. Returns the document if it is something else.
pub fn parse_items(text: &str, problems: &Problems, each: &mut dyn FnMut(&Node)) -> Option<Node> {
    let read = check_syntax(text).and_then(|()| {
        let mut cursor = Cursor { rest: text, place: Place { line: 1, column: 1 }, values: 0 };
        if cursor.peek() != b'[' {
            return cursor.node(0).map(Some);
        }
        cursor.skip_ascii(1);
        while !cursor.closes() {
            cursor.values = 0;
            each(&cursor.node(1)?);
        }
        Ok(None)
    });
    read.unwrap_or_else(|(place, what)| {
        problems.add(place, Path::Top, what);
        None
    })
}

fn check_syntax(text: &str) -> Result<(), Refusal> {
    let checked = serde_json::from_str::<IgnoredAny>(text);
    checked.map(drop).map_err(|error| {
        let place = Place { line: error.line() as u32, column: error.column().max(1) as u32 };
        let message = error.to_string();
        let (message, _) = message.rsplit_once(" at line ").unwrap_or((&message, ""));
        (place, format!("not JSON: {message}"))
    })
}

/// A position in valid JSON.
struct Cursor<'a> {
    rest: &'a str,
    place: Place,
    /// How many values the current item has so far.
    values: usize,
}

impl Cursor<'_> {
    fn skip_ascii(&mut self, bytes: usize) {
        self.rest = &self.rest[bytes..];
        self.place.column += bytes as u32;
    }

    /// Moves to the next value or bracket, and returns its first byte.
    fn peek(&mut self) -> u8 {
        loop {
            match self.rest.as_bytes().first() {
                Some(b' ' | b'\t' | b',' | b':') => self.skip_ascii(1),
                Some(b'\n') => {
                    self.skip_ascii(1);
                    self.place.line += 1;
                    self.place.column = 1;
                }
                Some(&byte) => return byte,
                None => return 0,
            }
        }
    }

    /// Skips a closing bracket if it comes next, and returns whether it did.
    fn closes(&mut self) -> bool {
        let closes = matches!(self.peek(), b']' | b'}');
        self.skip_ascii(closes.into());
        closes
    }

    fn node(&mut self, depth: usize) -> Result<Node, Refusal> {
        let first = self.peek();
        let place = self.place;
        self.values += 1;
        let value = match first {
            _ if self.values > MAX_VALUES => return Err((place, TOO_MANY_VALUES.into())),
            _ if depth > MAX_DEPTH => return Err((place, TOO_DEEP.into())),
            b'"' => Value::Text(self.string()),
            b'[' => Value::List(self.items(depth)?),
            b'{' => Value::Map(self.entries(depth)?),
            _ => {
                let length = self.rest.find([',', ']', '}', '\n']);
                self.skip_ascii(length.unwrap_or(self.rest.len()));
                if first == b'n' { Value::Null } else { Value::Unquoted }
            }
        };
        Ok(Node { place, value, source: 0..0 })
    }

    fn items(&mut self, depth: usize) -> Result<Vec<Node>, Refusal> {
        self.skip_ascii(1);
        let mut items = Vec::new();
        while !self.closes() {
            items.push(self.node(depth + 1)?);
        }
        Ok(items)
    }

    fn entries(&mut self, depth: usize) -> Result<Vec<Entry>, Refusal> {
        self.skip_ascii(1);
        let mut entries = Vec::new();
        while !self.closes() {
            let place = self.place;
            let key = self.string();
            let node = self.node(depth + 1)?;
            entries.push(Entry { place, key, node });
        }
        let mut sorted: Vec<&Entry> = entries.iter().collect();
        sorted.sort_by(|a, b| a.key.cmp(&b.key));
        match sorted.windows(2).find(|pair| pair[0].key == pair[1].key) {
            Some(pair) => Err((pair[1].place, syntax::duplicate_key(&pair[1].key))),
            None => Ok(entries),
        }
    }

    fn string(&mut self) -> String {
        let bytes = self.rest.as_bytes();
        let mut end = 1;
        let mut has_escapes = false;
        while bytes[end] != b'"' {
            let is_escape = bytes[end] == b'\\';
            has_escapes |= is_escape;
            end += 1 + usize::from(is_escape);
        }
        let (quoted, rest) = self.rest.split_at(end + 1);
        self.rest = rest;
        self.place.column += quoted.chars().count() as u32;
        // Half a surrogate pair is valid syntax but no character, and stays as it is written.
        let unescaped = has_escapes.then(|| serde_json::from_str(quoted).ok());
        unescaped.flatten().unwrap_or_else(|| quoted[1..end].to_owned())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value as Json;

    use super::*;

    /// Returns the items, or what is wrong.
    fn items<T>(text: &str, convert: impl Fn(&Node) -> T) -> Result<Vec<T>, String> {
        let problems = Problems::new("a".as_ref());
        let mut items = Vec::new();
        parse_items(text, &problems, &mut |item| items.push(convert(item)));
        match problems.len() {
            0 => Ok(items),
            _ => Err(problems.into_errors().to_string()),
        }
    }

    fn to_json(node: &Node) -> Json {
        match &node.value {
            Value::Null => Json::Null,
            Value::Unquoted | Value::Binary(_) => (-1.5).into(),
            Value::Text(text) => text.as_str().into(),
            Value::List(items) => items.iter().map(to_json).collect(),
            Value::Map(entries) => {
                let entries = entries.iter();
                entries.map(|entry| (entry.key.as_str(), to_json(&entry.node))).collect()
            }
        }
    }

    fn any_json() -> impl Strategy<Value = Json> {
        let text = r#"[\]\[{}",:\\ \n\x01aü🏔]{0,6}"#;
        let single =
            prop_oneof![Just(Json::Null), Just(Json::from(-1.5)), text.prop_map(Json::from)];
        single.prop_recursive(3, 20, 4, move |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Json::from),
                prop::collection::vec((text, inner), 0..4).prop_map(Json::from_iter),
            ]
        })
    }

    proptest! {
        #[test]
        fn values_are_those_of_serde_json(list in prop::collection::vec(any_json(), 0..4)) {
            for text in [serde_json::to_string(&list), serde_json::to_string_pretty(&list)] {
                prop_assert_eq!(items(&text.unwrap(), to_json), Ok(list.clone()));
            }
        }
    }

    #[test]
    fn places_count_characters() {
        let places =
            items("[\"ü\\\"\", true ,\n\t{}]", |item| (item.place.line, item.place.column));
        assert_eq!(places, Ok(vec![(1, 2), (1, 9), (2, 2)]));
    }

    #[test]
    fn duplicate_keys_and_deep_nesting_are_refused() {
        let said = |text: &str| items(text, to_json).unwrap_err();
        assert_eq!(said(r#"[{"a": 1, "b": 2, "a": 3}]"#), "a:1:19: duplicate key a; remove one");
        let nested = ["[".repeat(100_000), "]".repeat(100_000)].concat();
        assert_eq!(said(&nested), format!("a:1:66: {TOO_DEEP}"));
    }
}
