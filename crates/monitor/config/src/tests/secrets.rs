//! Messages about a configuration are in the log and in the API: they must not repeat a secret.

use super::*;

/// The beginning of each secret here.
const SECRET: &str = "5ec3e7";

#[test]
fn mistakes_in_yaml_do_not_show_secrets() {
    for password in [
        ": !5ec3e7",
        ": !!int 5ec3e7",
        ": !!binary 5ec3e7",
        ": *5ec3e7",
        ": @5ec3e7",
        ": 'a' 5ec3e7",
        ": \"\\5ec3e7\"",
        ": [5ec3e7]",
        ": {5ec3e7}",
        ":5ec3e7",
        "=5ec3e7",
        " 5ec3e7",
    ] {
        let list = format!("{{url: 'http://a/', basic_auth: {{username: a, password{password}}}}}");
        let text = format!("groups: [{{name: a, http_sd_configs: [{list}]}}]");
        let said = read(&text).err().unwrap_or_default();
        assert!(!said.contains(SECRET), "{text}: {said}");
    }
}

#[test]
fn lists_are_shown_without_their_token() {
    let list = |token| format!("{{url: 'http://a.example/{SECRET}?token={SECRET}{token}'}}");
    let lists = [list(1), list(2)].join(", ");
    let config = read(&format!("groups: [{{name: a, http_sd_configs: [{lists}]}}]")).unwrap();
    let [one, other] = &config.sources[..] else {
        panic!("{:?}", config.sources);
    };
    assert!(!one.is_same(other));
    let shown = [one, other].map(|source| source.files().unwrap());
    assert_ne!(shown[0], shown[1]);
    let all = format!("{shown:?} {one:?} {}", one.lists);
    assert!(!all.contains(SECRET), "{all}");
}
