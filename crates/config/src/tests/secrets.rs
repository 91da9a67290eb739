//! Messages about a configuration are in the log and in the API: they must not repeat a secret.

use super::*;

/// The beginning of each secret here.
const SECRET: &str = "5ec3e7";

#[test]
fn errors_do_not_repeat_secrets() {
    let key = format!("{SECRET}{}", "0".repeat(26));
    let url = format!("http://ann:{SECRET}@a.example/{SECRET}?token={SECRET}");
    let group = |keys: &str| format!("groups: [{{name: a, {keys}}}]");
    let action = |keys: &str| {
        let groups = group("targets: []");
        format!("{groups}\nactions: [{{name: a, {keys}}}]")
    };
    let leader = |leader: &str| {
        let groups = group("targets: []");
        format!("{groups}\ncluster: {{monitors: {{a: 192.0.2.1}}, leader: {leader}}}")
    };
    let list = |keys: &str| group(&format!("http_sd_configs: [{{{keys}}}]"));
    for (text, field) in [
        (format!("keys: {{current: {key}}}"), "keys.current"),
        (
            format!("cluster: {{keys: {{current: {key}}}}}"),
            "cluster.keys.current",
        ),
        (leader(&url), "cluster.leader"),
        (
            leader(&format!("{{etcd: ['{url}']}}")),
            "cluster.leader.etcd",
        ),
        (
            leader(&format!("{{password_file: {SECRET}}}")),
            "password_file",
        ),
        (leader(&format!("{{key_file: {SECRET}}}")), "key_file"),
        (
            action(&format!(
                "webhook: {{url: 'http://a/', secret: whsec_{SECRET}}}"
            )),
            "webhook.secret",
        ),
        (action(&format!("webhook: {{url: '{url}'}}")), "webhook.url"),
        (
            action(&format!("webhook: {{url: a.example/{SECRET}}}")),
            "webhook.url",
        ),
        (list(&format!("url: '{url}'")), "http_sd_configs[0].url"),
        (
            list(&format!(
                "url: 'http://a/', basic_auth: {{username: a, password_file: {SECRET}}}"
            )),
            "password_file",
        ),
        (
            list(&format!(
                "url: 'http://a/', tls_config: {{cert_file: a, key_file: {SECRET}}}"
            )),
            "key_file",
        ),
        (group(&format!("targets: ['{url}']")), "targets[0]"),
        (
            group(&format!("probe: http, targets: ['{url}']")),
            "targets[0]",
        ),
        (
            group(&format!(
                "probe: http, targets: ['http://a/?{SECRET}', 'http://a/?{SECRET}']"
            )),
            "targets[1]",
        ),
        (
            group(&format!("probe: http, http: {{path: 'a?{SECRET}'}}")),
            "http.path",
        ),
        (
            group(&format!("probe: http, http: {{headers: {{A:{SECRET}}}}}")),
            "http.headers",
        ),
        (
            group(&format!(
                "probe: http, http: {{headers: {{A: \"{SECRET}\\n\"}}}}"
            )),
            "http.headers.A",
        ),
        (
            group(&format!(
                "probe: http, http: {{bearer_token_file: {SECRET}}}"
            )),
            "http.bearer_token_file",
        ),
    ] {
        let said = says(&text);
        assert!(said.contains(&format!("{field}: ")), "{text}: {said}");
        assert!(!said.contains(SECRET), "{text}: {said}");
    }
}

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
    let list = |token| format!("{{url: 'http://a.example/x?token={SECRET}{token}'}}");
    let lists = [list(1), list(2)].join(", ");
    let config = read(&format!(
        "groups: [{{name: a, http_sd_configs: [{lists}]}}]"
    ))
    .unwrap();
    let [one, other] = &config.sources[..] else {
        panic!("{:?}", config.sources);
    };
    assert!(!one.is_same(other));
    let shown = [one, other].map(|source| source.files().unwrap());
    assert_ne!(shown[0], shown[1]);
    let all = format!("{shown:?} {one:?} {}", one.lists);
    assert!(!all.contains(SECRET), "{all}");
}
