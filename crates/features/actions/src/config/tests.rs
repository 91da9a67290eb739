use heartprobe_config::testing;
use heartprobe_live::events::Subject;

use super::*;
use crate::Action;

const GROUPS: &str = "groups: [{name: web, targets: [192.0.2.1, 192.0.2.2, 192.0.2.3]}]";

fn read(text: &str) -> Result<Arc<ActionSettings>, String> {
    testing::read(text, &[SECTION]).map(|config| config.features.get())
}

#[track_caller]
fn says(text: &str) -> String {
    read(text).expect_err("it should be refused")
}

fn action(keys: &str) -> String {
    format!("{GROUPS}\nactions: [{{{keys}}}]")
}

#[test]
fn rule_has_safe_defaults() {
    let config = read(&action("name: drain, haproxy: {socket: /run/haproxy.sock}")).unwrap();
    let rule = &config.rules[0];
    assert_eq!(rule.states, [State::Dead, State::Zombie].map(Into::into));
    assert_eq!(rule.limits, ActionLimits::default());
    assert_eq!((rule.wait, rule.dry_run), (Duration::ZERO, false));
    assert_eq!(rule.repeat, Some(Duration::from_secs(10)));
    assert!(
        matches!(&rule.action, Action::Haproxy(haproxy) if &*haproxy.socket == "/run/haproxy.sock")
    );
}

/// Returns a configuration with one rule, and the hosts web-1 and web-2 with the service `app`.
fn shop(more_groups: &str, rule: &str) -> String {
    format!(
        "keys: none\ngroups: [{{name: web, labels: {{site: fra}}, services: [app], targets: \
         [{{name: web-1, address: 192.0.2.1}}, {{name: web-2, address: 192.0.2.2}}]}}, \
         {more_groups}]\nactions: [{{name: a, {rule}}}]"
    )
}

fn warnings(text: &str) -> Vec<String> {
    let config = testing::read(text, &[SECTION]).unwrap();
    let fleet = config.fleet(&[]).succeed(&Fleet::default(), &[]);
    config.features.0[0].warnings(&fleet, &config.features)
}

#[test]
fn rule_that_selects_nothing_is_refused_unless_discovery_can_help() {
    let pager = "trigger: incidents, webhook: {url: 'http://a/'}";
    let drain = "agent_check: {listen: '127.0.0.1:9'}";
    let listed = "{name: vm, file_sd_configs: [{files: [vm.json]}]}";
    for (key, value, action, said) in [
        ("labels", "{site: frq}", pager, "did you mean site: fra?"),
        ("labels", "{sitr: fra}", drain, "did you mean site: fra?"),
        ("services", "[ap]", drain, "did you mean app?"),
        ("targets", "[web1, web2]", drain, "no target named web1, web2"),
    ] {
        let rule = format!("{key}: {value}, {action}");
        let error = says(&shop("", &rule));
        assert!(error.contains(&format!("actions[0].{key}: ")) && error.contains(said), "{error}");
        let warnings = warnings(&shop(listed, &rule));
        assert!(matches!(&*warnings, [only] if only.contains(said)), "{warnings:?}");
    }
    assert!(read(&shop(listed, &format!("groups: [web], services: [ap], {drain}"))).is_err());
}

#[test]
fn rule_that_works_in_part_has_a_warning() {
    let drain = "at_most: 100%, agent_check: {listen: '127.0.0.1:9'}";
    for (rule, said) in [
        (&*format!("targets: [WEB-1, web2], {drain}"), "it covers no target named web2;"),
        (&format!("services: [app, sidecar], {drain}"), "has the service sidecar;"),
        ("targets: [web-1], command: {start: ['true']}", "never acts on the last one"),
        ("command: {start: [/no/such/program]}", "there is no program"),
        ("webhook: {url: 'http://a/', body: '{{ cuase }}'}", "did you mean cause?"),
    ] {
        let warnings = warnings(&shop("", rule));
        assert!(matches!(&*warnings, [only] if only.contains(said)), "{warnings:?}");
    }
    let body = "{% for n in range(2) %}{{ labels.rack }}{{ incident.id }}{{ n }}{% endfor %}";
    let rule = format!("labels: {{site: fra}}, webhook: {{url: 'http://a/', body: '{body}'}}");
    assert_eq!(warnings(&shop("", &rule)), [""; 0]);
}

#[test]
fn template_that_cannot_be_rendered_is_refused() {
    for (rule, said) in [
        ("webhook: {url: 'http://a/', body: '{{ cause | shorten }}'}", "webhook.body: invalid"),
        ("haproxy: {socket: /a, server: 'web/{{ target | low }}'}", "haproxy.server: invalid"),
        ("file: {path: a, template: nginx, values: {prot: 80}}", "write values: {port: 8080}"),
        ("file: {path: a, template: nginx, values: {port: 808o}}", "needs the port"),
        ("file: {path: a, template: /dev/null}", "is empty"),
        ("file: {path: a, template: envoy, values: {port: 80}}", "Envoy accepts one cluster"),
    ] {
        let error = says(&shop("{name: db, targets: [db.example.org]}", rule));
        assert!(error.contains(said), "{error}");
    }
}

#[test]
fn every_mistake_is_reported() {
    let agent = "agent_check: {listen: '127.0.0.1:9'}";
    for (keys, said) in [
        ("name: a", "an action needs one of agent_check"),
        (agent, "an action needs a name"),
        (&format!("name: a/b, {agent}"), "invalid name"),
        (&format!("name: a, {agent}, groups: [wbe]"), "did you mean web?"),
        (&format!("name: a, {agent}, states: [unknown]"), "expected one of overloaded"),
        (&format!("name: a, {agent}, states: []"), "at least one state"),
        (&format!("name: a, {agent}, at_most: 0%"), "expected 1% to 100%"),
        (&format!("name: a, {agent}, at_most: 30"), "expected 1% to 100%"),
        (&format!("name: a, {agent}, per_minute: 0"), "would never act"),
        (&format!("name: a, {agent}, haproxy: {{socket: /a}}"), "there is agent_check already"),
        ("name: a, agent_check: {listen: 9864}", "such as 127.0.0.1:9864"),
        ("name: a, dns: {listen: '127.0.0.1:9853', zone: 'a..b'}", "such as hosts.example.org"),
        ("name: a, dns: {zone: a}", "that resolvers ask"),
        ("name: a, haproxy: {socket: a}", "an absolute path or HOST:PORT"),
        ("name: a, haproxy: {socket: /a, server: '{{ target'}", "invalid template"),
        ("name: a, haproxy: {server: a}", "write the path"),
        ("name: a, command: {timeout: 5s}", "write a program"),
        ("name: a, command: {start: reboot now}", "no shell splits this"),
        ("name: a, command: {start: []}", "expected a program"),
        ("name: a, webhook: {url: 'ftp://a/'}", "expected http://HOST"),
        ("name: a, webhook: {url: 'http://a/', secret: /nonexistent}", "there is no such file"),
        ("name: a, webhook: {url: 'http://a/', secret: /dev/null}", "the file is empty"),
        ("name: a, webhook: {url: 'http://a/', secret: /etc/passwd}", "expected whsec_"),
        ("name: a, webhook: {url: 'http://a/', headers: {'a b': c}}", "invalid header"),
        ("name: a, webhook: {body: a}", "write the URL"),
        ("name: a, file: {path: /a}", "write nginx, envoy"),
        ("name: a, file: {path: /a, template: /nonexistent}", "cannot read /nonexistent"),
        ("name: a, file: {template: nginx, values: 8080}", "such as {port: 8080}"),
        ("name: a, file: {template: nginx}", "write the file to be written"),
    ] {
        let all = says(&action(keys));
        assert!(all.contains(said), "{keys}: {all}");
    }
    let twice = format!("{GROUPS}\nactions: [{{name: a, {agent}}}, {{name: a, {agent}}}]");
    assert!(says(&twice).contains("duplicate action a: already defined at hp.yml:2"));
}

#[test]
fn templates_produce_valid_input() {
    let config = |template| {
        let file =
            format!("file: {{path: /nonexistent, template: {template}, values: {{port: 8080}}}}");
        let mut config = testing::read(&action(&format!("name: a, {file}")), &[SECTION]).unwrap();
        let rule = config.features.get::<ActionSettings>().rules[0].clone();
        let fleet = config.take_fleet(|_| None);
        let (_, target) = fleet.iter().next().unwrap();
        let out = crate::kinds::rule_targets::RuleTargets {
            active: imbl::ordset![Subject::Target(fleet.id_of(target))],
            ..Default::default()
        };
        let Action::File(file) = &rule.action else {
            panic!("{rule:?}");
        };
        file.render(&rule, &fleet, &out, |_| State::Up).unwrap()
    };
    let nginx = config("nginx");
    let expected = "upstream \"web\" {
    server 192.0.2.2:8080;
    server 192.0.2.3:8080;
    server 192.0.2.1:8080 down;
}
";
    assert!(nginx.ends_with(expected), "{nginx}");
    let envoy: serde_json::Value = serde_saphyr::from_str(&config("envoy")).unwrap();
    let endpoint = &envoy["resources"][0]["endpoints"][0]["lb_endpoints"][1]["endpoint"];
    assert_eq!(endpoint["address"]["socket_address"]["address"], "192.0.2.3");
    let prometheus: serde_json::Value = serde_json::from_str(&config("prometheus")).unwrap();
    assert_eq!(prometheus[1]["targets"][0], "192.0.2.3:8080");
    assert_eq!(prometheus.as_array().unwrap().len(), 2);
}

#[test]
fn invalid_list_of_urls_is_reported() {
    for (format, urls, said) in [
        ("slack", "'http://a/'", "only format: alertmanager takes a list"),
        ("alertmanager", "", "url: empty"),
        ("alertmanager", "'http://a/', b", "url[1]: invalid URL"),
        ("alertmanager", "'http://a/', 'http://a/'", "url[1]: this URL is listed twice"),
    ] {
        let webhook = format!("webhook: {{format: {format}, url: [{urls}]}}");
        let all = says(&action(&format!("name: a, trigger: incidents, {webhook}")));
        assert!(all.contains(said), "{webhook}: {all}");
    }
}

#[test]
fn errors_do_not_repeat_secrets() {
    const SECRET: &str = "5ec3e7";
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
        (format!("cluster: {{keys: {{current: {key}}}}}"), "cluster.keys.current"),
        (leader(&url), "cluster.leader"),
        (leader(&format!("{{etcd: ['{url}']}}")), "cluster.leader.etcd"),
        (leader(&format!("{{password_file: {SECRET}}}")), "password_file"),
        (leader(&format!("{{key_file: {SECRET}}}")), "key_file"),
        (
            action(&format!("webhook: {{url: 'http://a/', secret: whsec_{SECRET}}}")),
            "webhook.secret",
        ),
        (action(&format!("webhook: {{url: '{url}'}}")), "webhook.url"),
        (action(&format!("webhook: {{url: a.example/{SECRET}}}")), "webhook.url"),
        (list(&format!("url: '{url}'")), "http_sd_configs[0].url"),
        (
            list(&format!(
                "url: 'http://a/', basic_auth: {{username: a, password_file: {SECRET}}}"
            )),
            "password_file",
        ),
        (
            list(&format!("url: 'http://a/', tls_config: {{cert_file: a, key_file: {SECRET}}}")),
            "key_file",
        ),
        (group(&format!("targets: ['{url}']")), "targets[0]"),
        (group(&format!("probe: http, targets: ['{url}']")), "targets[0]"),
        (
            group(&format!("probe: http, targets: ['http://a/?{SECRET}', 'http://a/?{SECRET}']")),
            "targets[1]",
        ),
        (group(&format!("probe: http, http: {{path: 'a?{SECRET}'}}")), "http.path"),
        (group(&format!("probe: http, http: {{headers: {{A:{SECRET}}}}}")), "http.headers"),
        (
            group(&format!("probe: http, http: {{headers: {{A: \"{SECRET}\\n\"}}}}")),
            "http.headers.A",
        ),
        (
            group(&format!("probe: http, http: {{bearer_token_file: {SECRET}}}")),
            "http.bearer_token_file",
        ),
    ] {
        let said = says(&text);
        assert!(said.contains(&format!("{field}: ")), "{text}: {said}");
        assert!(!said.contains(SECRET), "{text}: {said}");
    }
}

#[test]
fn invalid_settings_have_a_place_and_a_remedy() {
    let hook = |rule: &str, webhook: &str| {
        format!("actions: [{{name: a, {rule}webhook: {{url: 'http://127.0.0.1/', {webhook}}}}}]")
    };
    for (text, expected) in [
        ("topology: [site, site]".to_owned(), "topology[1]: site is listed twice"),
        ("topology: [data-centre]".to_owned(), "topology[0]: invalid label name"),
        ("topology: rack".to_owned(), "topology: expected a list"),
        (
            "incidents: {max_open: 0}".to_owned(),
            "incidents.max_open: 0 is out of range: expected 1 to 1000",
        ),
        ("incidents: {resolve_after: 5}".to_owned(), "incidents.resolve_after: missing unit"),
        (
            "incidents: {severities: [{groups: [labs], severity: info}]}".to_owned(),
            "did you mean lab?",
        ),
        (
            "incidents: {severities: [{kinds: [down]}]}".to_owned(),
            "severity: missing; write critical, warning or info",
        ),
        (
            "defaults: {parents: ['tor-{{ rack }}']}".to_owned(),
            "the only placeholder here is {{ labels.NAME }}",
        ),
        ("defaults: {parents: ['tor-{{ labels.rack']}".to_owned(), "the only placeholder here is"),
        (hook("trigger: incidents, severities: [], ", ""), "severities: empty; name at least one"),
        (hook("trigger: incidents, ", "format: pagerduty, routing_key: ''"), "routing_key: empty"),
        (hook("", "format: slack"), "add trigger: incidents"),
        (hook("trigger: incidents, ", "format: slak"), "did you mean slack?"),
        (hook("trigger: incidents, ", "format: pagerduty"), "routing_key_file: missing"),
        (
            hook("trigger: incidents, ", "format: slack, routing_key: k"),
            "only format: pagerduty takes",
        ),
        (hook("trigger: incidents, ", "format: slack, body: x"), "format sets the body already"),
        (
            hook("trigger: incidents, at_most: 10%, ", "format: slack"),
            "at_most: has no effect with trigger: incidents",
        ),
        (
            "actions: [{name: a, trigger: incidents, haproxy: {socket: /s}}]".to_owned(),
            "incidents need webhook or command",
        ),
    ] {
        let error = read(&format!("groups: [{{name: lab, targets: []}}]\n{text}")).unwrap_err();
        assert!(error.starts_with("hp.yml:2:") && error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn watchdog_needs_one_valid_url() {
    let with = |keys: &str| format!("{GROUPS}\nwatchdog: {{{keys}}}");
    let config = read(&with("url: 'https://example.org/token'")).unwrap();
    assert_eq!(config.watchdog.as_ref().unwrap().server(), "example.org");
    for (keys, expected) in [
        ("", "watchdog.url: missing"),
        ("url: example.org", "watchdog.url: "),
        ("url_file: absent", "there is no such file"),
        ("url: 'http://example.org', url_file: a", "remove one of them"),
    ] {
        let said = says(&with(keys));
        assert!(said.contains(expected), "{said}");
    }
}
