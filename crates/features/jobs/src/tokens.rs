//! The secret part of the URLs at which jobs and services report by HTTP.
//!
//! A derived token holds the identities of its subject and their signature, so a million services need no table, and all monitors
//! with the secret know it.

use std::{collections::HashMap, fmt};

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use ring::{
    digest::{SHA256, digest},
    hmac,
};

/// The identities of a host, or 0, and of a job or service.
type TokenSubject = [u64; 2];

/// Makes and checks tokens.
#[derive(Clone, Default)]
pub struct BeatTokens {
    key: Option<hmac::Key>,
    /// Tokens that users have chosen, by digest: the time of a lookup then reveals nothing about them.
    chosen: HashMap<Vec<u8>, TokenSubject>,
    by_subject: HashMap<TokenSubject, String>,
}

impl fmt::Debug for BeatTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BeatTokens").finish_non_exhaustive()
    }
}

fn digest_of(token: &str) -> Vec<u8> {
    digest(&SHA256, token.as_bytes()).as_ref().to_vec()
}

impl BeatTokens {
    pub(super) fn new(secret: Option<&str>) -> Self {
        Self {
            key: secret.map(|secret| hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes())),
            ..Self::default()
        }
    }

    /// Has a subject use this token, and no derived one.
    pub(super) fn add(&mut self, token: String, subject: TokenSubject) -> Result<(), &'static str> {
        if !token.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) {
            return Err(
                "a token consists of letters, digits, - and _; of a URL, write only the last part",
            );
        }
        if self.chosen.insert(digest_of(&token), subject).is_some() {
            return Err("another job has the same token; each needs its own");
        }
        self.by_subject.insert(subject, token);
        Ok(())
    }

    /// Returns whether there are no tokens.
    pub fn is_empty(&self) -> bool {
        self.key.is_none() && self.chosen.is_empty()
    }

    /// Returns the token of a subject, if it has one.
    pub fn token(&self, subject: TokenSubject) -> Option<String> {
        let derived = || {
            let names = subject.map(u64::to_be_bytes).concat();
            let tag = hmac::sign(self.key.as_ref()?, &names);
            Some(BASE64_URL_SAFE_NO_PAD.encode([&names, &tag.as_ref()[..17]].concat()))
        };
        self.by_subject.get(&subject).cloned().or_else(derived)
    }

    /// Returns the subject of a token, if it is valid.
    pub fn subject(&self, token: &str) -> Option<TokenSubject> {
        let given = digest_of(token);
        let derived = || {
            let bytes = BASE64_URL_SAFE_NO_PAD.decode(token).ok()?;
            let subject = bytes.as_chunks().0.first_chunk::<2>()?.map(u64::from_be_bytes);
            (digest_of(&self.token(subject)?) == given).then_some(subject)
        };
        self.chosen.get(&given).copied().or_else(derived)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_stands_for_one_subject_under_one_secret() {
        let mut tokens = BeatTokens::new(Some("one"));
        let token = tokens.token([1, 2]).unwrap();
        assert_eq!(tokens.subject(&token), Some([1, 2]));
        assert_eq!(BeatTokens::new(Some("two")).subject(&token), None);
        assert_eq!(BeatTokens::default().subject(&token), None);
        for at in 0..token.len() {
            let other = if token[at..].starts_with('A') { "B" } else { "A" };
            assert_eq!(
                tokens.subject(&format!("{}{other}{}", &token[..at], &token[at + 1..])),
                None
            );
            assert_eq!(tokens.subject(&token[..at]), None);
        }
        tokens.add("chosen".into(), [1, 2]).unwrap();
        assert_eq!([tokens.subject("chosen"), tokens.subject(&token)], [Some([1, 2]), None]);
        assert!(!format!("{tokens:?}").contains("chosen"));
    }
}
