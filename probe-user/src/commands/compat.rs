//! Recognises that a monitor refuses a request because its version is older than this program's.

use std::{error::Error, fmt};

use hyper::StatusCode;

/// The monitor lacks a part of the API.
#[derive(Debug)]
pub struct TooOld {
    url: String,
    /// The parameter, state or order that it does not know; `None`: it lacks the whole path.
    unknown: Option<String>,
}

impl TooOld {
    /// Returns it, if that is the meaning of a refusal. Commands send only paths and parameters that their own version has.
    pub fn recognise(url: &str, status: StatusCode, detail: &str) -> Option<Self> {
        let unknown = match status {
            StatusCode::NOT_FOUND if detail == "there is no such path" => None,
            StatusCode::BAD_REQUEST if detail.contains(r#"unknown state "lossy""#) => Some("lossy"),
            StatusCode::BAD_REQUEST => {
                let field = detail.split_once("unknown field `");
                let (_, rest) = field.or_else(|| detail.split_once("order: unknown variant `"))?;
                Some(rest.split_once('`')?.0)
            }
            _ => return None,
        };
        Some(Self { url: url.to_owned(), unknown: unknown.map(str::to_owned) })
    }

    /// Returns whether an error says that the monitor does not know this parameter or state.
    pub fn lacks(error: &anyhow::Error, name: &str) -> bool {
        let too_old = error.downcast_ref::<Self>();
        too_old.is_some_and(|too_old| too_old.unknown.as_deref() == Some(name))
    }
}

impl fmt::Display for TooOld {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the monitor at {} is too old for ", self.url)?;
        match &self.unknown {
            Some(name) => write!(f, "this request: it does not know \"{name}\"")?,
            None => f.write_str("this command")?,
        }
        f.write_str("; upgrade it to the version of this command")
    }
}

impl Error for TooOld {}
