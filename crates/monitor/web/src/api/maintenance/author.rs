//! Names the author of a window.

use heartprobe_http::access::Requester;
use heartprobe_values::is_invisible;
use serde::Deserialize;

/// The longest name of an account on Linux, bytes.
const MAX_NAME: usize = 255;

/// What a request says about its author. It is in the query, which all releases accept.
#[derive(Debug, Deserialize)]
pub(super) struct AuthorQuery {
    /// The account that has run the command through sudo.
    sudo_user: Option<String>,
}

impl AuthorQuery {
    /// Returns the author. Only root, who could become any account, may name another one.
    pub(super) fn author(self, requester: Requester) -> String {
        let is_name =
            |name: &String| (1..=MAX_NAME).contains(&name.len()) && !name.contains(is_invisible);
        match (requester, self.sudo_user.filter(is_name)) {
            (Requester::Account { uid: 0, .. }, Some(caller)) => format!("{caller} via sudo"),
            (Requester::Account { name, .. } | Requester::User(name), _) => name,
            (Requester::Address(address), _) => address.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_root_can_name_another_author() {
        let account = |uid, name: &str| Requester::Account { uid, name: name.to_owned() };
        for (requester, sudo_user, expected) in [
            (account(0, "root"), "ann", "ann via sudo"),
            (account(0, "root"), "", "root"),
            (account(0, "root"), "a\nb", "root"),
            (account(999, "deploy"), "ann", "deploy"),
            (Requester::User("root".to_owned()), "ann", "root"),
            (Requester::Address([192, 0, 2, 1].into()), "ann", "192.0.2.1"),
        ] {
            let query = AuthorQuery { sudo_user: Some(sudo_user.to_owned()) };
            assert_eq!(query.author(requester), expected);
        }
    }
}
