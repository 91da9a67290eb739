//! The rule for all importers: every host of the input is imported, or counted and named.

use std::{fmt::Write as _, fs};

use heartprobe_config::{Config, ConfiguredTarget, TargetHost};
use heartprobe_os::text::UTF_8;
use proptest::{prelude::*, sample::select};
use serde_json::json;

use super::*;

/// A target as the monitor would probe it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Probed {
    host: String,
    virtual_host: Option<String>,
    interval_seconds: u64,
}

/// The result of an import.
struct Imported {
    text: String,
    probed: Vec<Probed>,
}

impl Imported {
    /// Imports the files whose names do not end with `.json`, and loads the result as the monitor does.
    fn new(from: ImportSource, files: &[(&str, &str)]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in files {
            fs::write(folder.path().join(name), text).unwrap();
        }
        let paths = files.iter().map(|(name, _)| folder.path().join(name));
        let arguments = ImportArgs {
            from,
            files: paths.filter(|file| file.extension().is_none_or(|end| end != "json")).collect(),
            address_column: None,
            encoding: UTF_8,
        };
        let (text, mut problems) = arguments.convert().unwrap().unwrap();
        let config = heartprobe_config::parse(text.as_bytes(), folder.path(), &[], &mut problems);
        assert_eq!(problems.len(), 0, "{text}");
        let mut config = config.unwrap();
        let lists = config.read_lists(false).unwrap();
        let listed = lists.iter().flat_map(|list| &list.targets);
        let targets = config.targets.iter().chain(listed);
        let mut probed: Vec<_> = targets.map(|target| probed(&config, target)).collect();
        probed.sort();
        Self { text, probed }
    }

    fn names(&self, word: &str) -> bool {
        omissions(&self.text).any(|line| line.contains(word))
    }

    #[track_caller]
    fn assert_accounts_for(&self, host: &str) {
        let is_probed = self.probed.iter().any(|probed| probed.host == host);
        assert!(is_probed || self.names(host), "{host}\n{}", self.text);
    }
}

fn probed(config: &Config, target: &ConfiguredTarget) -> Probed {
    let class = &config.classes[target.class.get()];
    let mut headers = class
        .query
        .iter()
        .filter_map(heartprobe_fleet::Query::http)
        .flat_map(|http| http.headers.iter());
    let virtual_host = headers.find(|(name, _)| name == "Host");
    Probed {
        host: match &target.host {
            TargetHost::Ip(ip) => ip.to_string(),
            TargetHost::Name(name) => name.to_string(),
        },
        virtual_host: virtual_host.map(|(_, value)| value.clone()),
        interval_seconds: class.interval.as_secs(),
    }
}

/// Returns an address that is no part of another one.
fn address(number: usize) -> String {
    format!("192.0.2.{}", 100 + number)
}

const MODULES: &str = "modules:
  icmp: {prober: icmp}
  http_2xx: {prober: http, timeout: 3s}
  head: {prober: http, http: {method: HEAD, fail_if_ssl: true}}
  login: {prober: http, http: {valid_status_codes: [401]}}
  proxied: {prober: http, http: {proxy_url: 'http://a'}}
  smtp: {prober: tcp, tcp: {query_response: [{starttls: true}]}}
  dns: {prober: dns}";

/// Returns a job of blackbox_exporter with these further keys.
fn blackbox_job(keys: &str) -> String {
    format!(
        "scrape_configs:
  - {{job_name: always, metrics_path: /probe, params: {{module: [icmp], target: [198.51.100.1]}}, static_configs: [{{targets: [198.51.100.2]}}]}}
  - job_name: sites
    scrape_interval: 10m
    metrics_path: /probe
    {keys}
    relabel_configs:
      - {{source_labels: [env], regex: test, action: drop}}
      - {{source_labels: [vhost], regex: (.+), target_label: __param_hostname}}
      - {{source_labels: [__meta_dns_name], regex: (.+), target_label: __param_hostname}}
      - {{source_labels: [__address__], target_label: __param_target}}
      - {{source_labels: [__param_target], target_label: instance}}
      - {{target_label: __address__, replacement: '127.0.0.1:9115'}}"
    )
}

fn import_blackbox(job: &str, list: &str) -> Imported {
    let files = [("p.yml", job), ("b.yml", MODULES), ("targets.json", list)];
    Imported::new(ImportSource::Blackbox, &files)
}

#[test]
fn several_exporters_are_named() {
    let import = |exporters: [&str; 2], target: &str| {
        let jobs = exporters.map(|exporter| {
            format!(
                "{{job_name: a, metrics_path: /probe, params: {{module: [icmp]}}, static_configs: \
                 [{{targets: [{exporter}], labels: {{__param_target: {target}}}}}]}}"
            )
        });
        import_blackbox(&format!("scrape_configs: [{}]", jobs.join(", ")), "[]")
    };
    let sites = import(["'fra:9115', 'lon:9115'", "'ams:9115'"], "192.0.2.1");
    for exporters in ["from fra:9115 and lon:9115: ", "from ams:9115: "] {
        assert!(sites.names(exporters), "{}", sites.text);
    }
    assert_eq!(sites.text.matches("the mesh").count(), 1);

    let local = import(["'127.0.0.1:9115'", "'lon:9115'"], "localhost");
    assert!(local.names("localhost as seen from lon:9115"));
    assert!(!local.names("localhost as seen from 127"));

    let one = import(["'[::1]:9115'", "'localhost:9116'"], "192.0.2.1");
    assert!(!one.names("probes from"), "{}", one.text);
}

#[test]
fn exporter_of_an_unread_list_is_named() {
    let keys = "params: {module: [icmp]}\n    http_sd_configs: [{url: 'http://127.0.0.1:9/'}]";
    let files = [("p.yml", &*blackbox_job(keys)), ("b.yml", MODULES)];
    let folder = tempfile::tempdir().unwrap();
    let files = files.map(|(name, text)| {
        let file = folder.path().join(name);
        fs::write(&file, text).unwrap();
        file
    });
    let arguments = ImportArgs {
        from: ImportSource::Blackbox,
        files: files.into(),
        address_column: None,
        encoding: UTF_8,
    };
    let (text, _) = arguments.convert().unwrap().unwrap();
    assert!(text.contains("probes from 127.0.0.1:9115: "), "{text}");
}

#[test]
fn comments_name_what_is_lost_and_repeat_no_secret() {
    let job = blackbox_job(
        "params: {module: [head]}
    static_configs: [{targets: ['http://ann:sesame@192.0.2.1/', 'http://192.0.2.2/a b?sesame', 192.0.2.3]}]
    http_sd_configs: [{url: 'http://ann:sesame@127.0.0.1:9/', oauth2: {client_secret: sesame}}]",
    );
    let imported = import_blackbox(&job, "[]");
    assert!(!imported.text.contains("sesame"), "{}", imported.text);
    for lost in ["192.0.2.1/", "192.0.2.2/", "fail_if_ssl", "oauth2"] {
        assert!(imported.names(lost), "{lost}\n{}", imported.text);
    }
}

#[test]
fn hostname_is_the_name_for_starttls() {
    let job = blackbox_job(
        "params: {module: [smtp], hostname: [mail.test]}
    static_configs: [{targets: ['192.0.2.1:25']}]",
    );
    let imported = import_blackbox(&job, "[]");
    assert!(imported.text.contains("host: mail.test"), "{}", imported.text);
}

#[test]
fn dns_name_can_be_the_virtual_host() {
    let job = blackbox_job(
        "params: {module: [http_2xx]}\n    dns_sd_configs: [{names: [shop.example.org], type: A, port: 80}]",
    );
    let job = job.replace(
        "[vhost], regex: (.+), target_label: __param_hostname",
        "[vhost], target_label: a",
    );
    let imported = import_blackbox(&job, "[]");
    for rule in [
        "{source_labels: [__meta_dns_name], regex: '(.+)', target_label: __param_hostname}",
        "{source_labels: [__param_hostname], target_label: __host__}",
    ] {
        assert!(imported.text.contains(rule), "{}", imported.text);
    }
}

#[test]
fn parameter_of_the_job_outlasts_a_rule_that_empties_its_label() {
    let job = blackbox_job(
        "params: {module: [http_2xx], hostname: [shop.test]}
    static_configs: [{targets: [192.0.2.1]}]
    file_sd_configs: [{files: [targets.json]}]",
    );
    let imported = import_blackbox(&job.replace("[vhost], regex: (.+),", "[vhost],"), "[]");
    let text = &imported.text;
    let fallback = "regex: '', replacement: shop.test";
    assert!(text.contains("host: shop.test"), "{text}");
    assert!(text.rfind(fallback) > text.rfind("[vhost]"), "{text}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn every_target_of_blackbox_exporter_is_probed_as_before_or_named(
        params in select(&["", "module: [icmp]", "module: [login]", "module: [http_2xx], hostname: [www.test]"][..]),
        targets in prop::collection::vec((
            0..4_usize,
            select(&["", "icmp", "http_2xx", "head", "login", "proxied", "dns", "missing"][..]),
            select(&["", "shop.test", "my-blog.test"][..]),
            any::<bool>(),
        ), 1..8),
    ) {
        let sets = |listed: bool| {
            let matching = targets.iter().filter(|target| target.3 == listed);
            let set = |&(number, module, vhost, _): &(usize, &str, &str, bool)| {
                json!({"targets": [address(number)], "labels": {"__param_module": module, "vhost": vhost}})
            };
            json!(matching.map(set).collect::<Vec<_>>()).to_string()
        };
        let keys = format!("params: {{{params}}}\n    static_configs: {}\n    file_sd_configs: [{{files: [targets.json]}}]", sets(false));
        let imported = import_blackbox(&blackbox_job(&keys), &sets(true));
        let of_job = ["icmp", "login"].into_iter().find(|module| params.contains(module));
        let mut expected = vec![Probed { host: "198.51.100.1".into(), virtual_host: None, interval_seconds: 60 }];
        for &(number, module, vhost, _) in &targets {
            let module = if module.is_empty() { of_job.unwrap_or("http_2xx") } else { module };
            let vhost = [vhost, "www.test"].into_iter().find(|host| !host.is_empty() && (*host == vhost || params.contains(host)));
            if ["icmp", "http_2xx", "head", "login"].contains(&module) {
                let virtual_host = vhost.filter(|_| module != "icmp").map(str::to_owned);
                expected.push(Probed { host: address(number), virtual_host, interval_seconds: 600 });
            } else {
                let is_named = omissions(&imported.text).any(|line| line.contains(&address(number)) && line.contains(module));
                prop_assert!(is_named, "{} {}\n{}", number, module, imported.text);
            }
        }
        let Imported { text, mut probed } = imported;
        expected.sort();
        expected.dedup();
        probed.dedup();
        prop_assert_eq!(probed, expected, "{}", text);
    }

    #[test]
    fn every_host_of_prometheus_is_imported_or_named(
        labels in prop::collection::vec(select(&["{}", "{env: test}", "{instance: same}", "{__param_target: HOST}", "{__address__: x}"][..]), 1..6),
    ) {
        let mut text = "scrape_configs:\n  - job_name: a\n    relabel_configs: [{source_labels: [env], regex: test, action: drop}]\n    static_configs:\n      - targets: [198.51.100.1]\n".to_owned();
        for (number, labels) in labels.iter().enumerate() {
            let host = address(number);
            writeln!(text, "      - {{targets: ['{host}:9100'], labels: {}}}", labels.replace("HOST", &host)).unwrap();
        }
        let imported = Imported::new(ImportSource::Prometheus, &[("p.yml", &text)]);
        (0..labels.len()).for_each(|number| imported.assert_accounts_for(&address(number)));
    }

    #[test]
    fn every_row_of_a_table_is_imported_or_named(
        header in select(&["", "Asset,Name,IP\n", "Inventory\nAsset,Gerät,Adresse\n"][..]),
        rows in prop::collection::vec(select(&[
            "a1,NAME,HOST", "#N/A,NAME,HOST", "#old,NAME,HOST", "a1,NAME,", "a1,NAME,DHCP", "a1,NAME,HOST/31", "a1,NAME,HOST/24",
            "a1,NAME,HOST,more", "a1,same,HOST", "a1,NAME,198.51.100.1", "IP,Name,Site\nHOST,NAME,fra\nAsset,Name,IP",
        ][..]), 1..6),
    ) {
        let mut text = header.to_owned();
        for (number, row) in rows.iter().enumerate() {
            writeln!(text, "{}", row.replace("NAME", &format!("web-{number}")).replace("HOST", &address(number))).unwrap();
        }
        text += "a1,last-1,198.51.100.2\n";
        let imported = Imported::new(ImportSource::Csv, &[("a.csv", &text)]);
        for (number, row) in rows.iter().enumerate() {
            if row.contains("HOST") {
                imported.assert_accounts_for(&address(number));
            } else if header.is_empty() && row.ends_with("198.51.100.1") {
                // Without a heading, the column of names is left out.
                imported.assert_accounts_for("198.51.100.1");
            } else {
                prop_assert!(imported.text.contains(&format!("web-{number}")), "{}\n{}", text, imported.text);
            }
        }
        prop_assert!(imported.probed.iter().all(|probed| probed.host.starts_with("19")), "{}", imported.text);
    }

    #[test]
    fn every_section_of_smokeping_is_imported_or_named(
        sections in prop::collection::vec(select(&[
            "+ NAME\nhost = HOST", "++ NAME\nhost = HOST", "++ NAME\nhost = 198.51.100.1", "++ NAME\nprobe = Curl\nhost = HOST",
            "++ NAME\nhost = HOST\nhost = 198.51.100.2", "++ NAME\nhost = HOST x", "++ NAME\nhost = DYNAMIC",
        ][..]), 1..6),
    ) {
        let mut text = "+ top\n++ first\nhost = 198.51.100.1\n".to_owned();
        for (number, section) in sections.iter().enumerate() {
            writeln!(text, "{}", section.replace("NAME", &format!("web-{number}")).replace("HOST", &address(number))).unwrap();
        }
        let imported = Imported::new(ImportSource::Smokeping, &[("Targets", &text)]);
        for (number, section) in sections.iter().enumerate() {
            let is_imported = imported.text.contains(&format!("{{name: web-{number},"));
            prop_assert!(is_imported || imported.names(&format!("web-{number}")), "{}", imported.text);
            if section.contains("HOST") {
                imported.assert_accounts_for(&address(number));
            }
        }
    }

    #[test]
    fn every_host_of_a_list_is_imported_or_named(
        lines in prop::collection::vec(select(&["HOST", "- HOST", "HOST # old", "gate HOST", "HOST/24", "HOST - 250", "http://HOST/", "HOST:22", "IP HOST"][..]), 1..6),
    ) {
        let hosts = lines.iter().enumerate().map(|(number, line)| line.replace("HOST", &address(number)));
        let hosts: Vec<_> = hosts.chain(["198.51.100.1".to_owned()]).collect();
        let prober = json!({"targets": [{"hosts": hosts}]}).to_string();
        for (from, text) in [(ImportSource::Fping, hosts.join("\n")), (ImportSource::SmokepingProber, prober)] {
            let imported = Imported::new(from, &[("hosts", &text)]);
            (0..lines.len()).for_each(|number| imported.assert_accounts_for(&address(number)));
        }
    }
}
