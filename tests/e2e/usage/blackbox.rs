//! What `import blackbox` writes gives the results of the real blackbox_exporter.

use std::{
    fmt::Write as _,
    fs,
    io::{Read as _, Write as _},
    time::Duration,
};

use heartprobe_tests::{
    daemon::{Daemon, State, heartprobe},
    dns::Dns,
    http, mail,
    metrics::Scrape,
    net::Net,
    process::{Process, eventually},
    require_root,
    server::VALID,
};
use serde_json::json;

use self::Expected::{Down, Explained, Up};
use crate::probing::{nginx::Nginx, queries::name_server};

const WITHIN: Duration = Duration::from_mins(1);
const EXPORTER: &str = "127.0.0.1:9115";

const SERVERS: &str = r#"
server {
  listen 80 default_server;
  absolute_redirect off;
  location = / { return 200 "all is well"; }
  location = /sorry { return 200 "maintenance"; }
  location = /empty { return 204; }
  location = /same { return 304; }
  location = /broken { return 503 "all is well"; }
  location = /private { if ($http_authorization != "Bearer sesame") { return 401; } return 200; }
  location = /to-root { return 301 /; }
  location = /to-broken { return 302 broken; }
  location = /to-private { return 307 /private; }
  location = /to-closed { return 302 http://198.19.0.2:81/; }
  location = /to-silent { return 302 http://198.18.64.1/; }
  location = /to-name { return 308 http://blog.test/; }
  location = /to-several { return 302 http://several.test:83/; }
  location = /to-nowhere { return 302 http://nowhere.test/; }
  location = /to-https { return 301 https://shop.test/; }
  location = /to-ftp { return 302 ftp://shop.test/; }
  location ~ ^/hops/x(x*)$ { return 302 /hops/$1; }
  location = /hops/ { return 200; }
  location = /posted { set $sent $request_method$content_length; if ($sent != "POST2") { return 405; } return 200; }
  location = /see-posted { return 302 /posted; }
  location = /repeat-posted { return 307 /posted; }
  location = /chunked { ssi on; ssi_types *; try_files /early =404; }
}
server { listen 80; server_name shop.test; return 301 https://shop.test/; }
server { listen 80; server_name blog.test; if ($http_authorization) { return 400; } return 200; }
server { listen 198.19.0.5:83; return 200; }
server { listen 80; server_name wiki.test; return 502; }
"#;

const MODULES: &str = "modules:
  http_2xx: {prober: http, timeout: 3s}
  login: {prober: http, http: {valid_status_codes: [401]}}
  only_200: {prober: http, http: {valid_status_codes: [200]}}
  stay: {prober: http, http: {follow_redirects: false}}
  moved: {prober: http, http: {no_follow_redirects: true, valid_status_codes: [301]}}
  body: {prober: http, http: {fail_if_body_not_matches_regexp: ['(?i)ALL\\s\\w+ well']}}
  title: {prober: http, http: {fail_if_body_not_matches_regexp: ['<title>.{1,60}</title>']}}
  not_body: {prober: http, http: {fail_if_body_matches_regexp: [maintenance]}}
  token: {prober: http, http: {bearer_token: sesame}}
  post: {prober: http, http: {method: POST, body: '{}'}}
  head: {prober: http, http: {method: HEAD}}
  proxied: {prober: http, http: {proxy_url: 'http://198.19.0.1'}}
  trusting: {prober: http, http: {tls_config: {ca_file: ROOT}}}
  careless: {prober: http, http: {tls_config: {insecure_skip_verify: true}}}
  tcp: {prober: tcp}
  smtp: {prober: tcp, timeout: 1s, tcp: {tls_config: {insecure_skip_verify: true}, query_response: [
    {expect: '^220 (.+) ESMTP$'}, {send: 'EHLO prober'}, {expect: '^250 (START.*)', send: '${1}'}, {expect: ^220},
    {starttls: true}, {send: AUTH sesame}, {expect: ^235}, {send: QUIT}]}}
  strict_smtp: {prober: tcp, tcp: {query_response: [{expect: ^220, send: STARTTLS}, {expect: ^220, starttls: yes}]}}
  bytes: {prober: tcp, tcp: {query_response: [{expect: ^220}, {send: !!binary QVVUSCBzZXNhbWU=}, {expect: ^235}]}}
  request: {prober: tcp, tcp: {tls: true, tls_config: {insecure_skip_verify: true}, query_response: [
    {send: GET / HTTP/1.0}, {send: \"\\r\"}, {expect: ' 200 OK$'}]}}
  dns: {prober: dns, timeout: 1s, dns: {query_name: shop.test}}
  dns_tcp: {prober: dns, dns: {query_name: shop.test, query_type: A, transport_protocol: tcp}}
  dns_missing: {prober: dns, dns: {query_name: blog.test, query_type: A}}
  dns_absent: {prober: dns, dns: {query_name: blog.test, query_type: A, valid_rcodes: [NXDOMAIN]}}
  dns_record: {prober: dns, dns: {query_name: shop.test, query_type: A, validate_answer_rrs: {
    fail_if_none_matches_regexp: ['^shop.test.\\t0\\tIN\\tA\\t192.0.2.7$']}}}
  dns_other: {prober: dns, dns: {query_name: shop.test, query_type: A, validate_answer_rrs: {
    fail_if_not_matches_regexp: [192.0.2.8]}}}
  tls: {prober: tcp, tcp: {tls: true, tls_config: {ca_file: ROOT}}}
  named_tls: {prober: tcp, tcp: {tls: true, tls_config: {ca_file: ROOT, server_name: shop.test}}}
  public_tls: {prober: tcp, tcp: {tls: true}}
  careless_tls: {prober: tcp, tcp: {tls: true, tls_config: {insecure_skip_verify: true}}}";

enum Expected {
    Up,
    /// With a part of heartprobe's cause.
    Down(&'static str),
    /// The results differ, and a comment of the import has this text.
    Explained(&'static str),
}

/// Module, target and virtual host. A target that begins with `/` or `:` is at 198.19.0.1.
#[rustfmt::skip]
const PAIRS: &[(&str, &str, &str, Expected)] = &[
    ("http_2xx", "/", "", Up),
    ("http_2xx", "/empty", "", Up),
    ("http_2xx", "/same", "", Down("status 304")),
    ("http_2xx", "/private", "", Down("status 401")),
    ("http_2xx", ":81", "", Down("refused")),
    ("http_2xx", "/to-root", "", Up),
    ("http_2xx", "/to-broken", "", Down("status 503")),
    ("http_2xx", "/to-closed", "", Down("no connection; the last redirect led to http://198.19.0.2:81")),
    ("http_2xx", "/to-silent", "", Down("no connection; the last redirect led to http://198.18.64.1")),
    ("http_2xx", "/to-name", "", Up),
    ("http_2xx", "/to-several", "", Up),
    ("http_2xx", "/to-nowhere", "", Down("a name that has no address")),
    ("http_2xx", "/to-https", "", Down("unknown authority")),
    ("http_2xx", "/to-ftp", "", Down("an invalid URL")),
    ("http_2xx", "/hops/xxxxxxxxxx", "", Up),
    ("http_2xx", "/hops/xxxxxxxxxxx", "", Down("more than 10 redirects")),
    ("http_2xx", "/", "blog.test", Up),
    ("http_2xx", "/", "wiki.test", Down("status 502")),
    ("login", "/private", "", Up),
    ("login", "/to-private", "", Up),
    ("login", "/", "", Down("status 200")),
    ("only_200", "/to-root", "", Up),
    ("only_200", "/empty", "", Down("status 204")),
    ("stay", "/", "", Up),
    ("stay", "/to-root", "", Down("status 301")),
    ("moved", "/to-root", "", Up),
    ("moved", "/to-broken", "", Down("status 302")),
    ("body", "/", "", Up),
    ("body", "/to-root", "", Up),
    ("body", "/early", "", Up),
    ("body", "/chunked", "", Up),
    ("body", "https://shop.test/", "", Down("unknown authority")),
    ("body", "/sorry", "", Down("does not match")),
    ("body", "/empty", "", Down("does not match")),
    ("body", "/broken", "", Down("status 503")),
    ("body", ":82", "", Down("breaks off")),
    ("body", "/late", "", Explained("after the first 128 KiB")),
    ("title", "/latin-1", "", Up),
    ("title", "/", "", Down("does not match")),
    ("not_body", "/", "", Up),
    ("not_body", "/sorry", "", Down("matches body_not_matches")),
    ("post", "/posted", "", Up),
    ("post", "/repeat-posted", "", Up),
    ("post", "/see-posted", "", Down("status 405")),
    ("head", "/to-root", "", Up),
    ("head", "/posted", "", Down("status 405")),
    ("proxied", "/", "", Explained("needs proxy_url")),
    ("smtp", ":25", "", Up),
    ("smtp", ":80", "", Down("step 1 of query_response got nothing")),
    ("smtp", ":81", "", Down("refused")),
    ("strict_smtp", ":26", "", Down("step 2 of query_response starts TLS")),
    ("bytes", ":27", "", Up),
    ("request", ":443", "", Up),
    ("dns", "198.18.0.2", "", Up),
    ("dns_tcp", "198.18.0.2:53", "", Up),
    ("dns_tcp", "198.18.0.2:54", "", Down("refused")),
    ("dns_missing", "198.18.0.2", "", Down("got NXDOMAIN")),
    ("dns_absent", "198.18.0.2", "", Up),
    ("dns_record", "198.18.0.2", "", Up),
    ("dns_other", "198.18.0.2", "", Down("got A 192.0.2.7")),
    ("http_2xx", "http://nowhere.test/", "", Down("no such name")),
    ("token", "/private", "", Up),
    ("token", "/to-private", "", Up),
    ("trusting", "https://shop.test/", "", Up),
    ("trusting", "/to-https", "", Up),
    ("trusting", "/", "shop.test", Up),
    ("trusting", "https://198.19.0.1/", "shop.test", Up),
    ("trusting", "https://198.19.0.1/", "blog.test", Down("another name")),
    ("careless", "https://198.19.0.1/", "", Up),
    ("careless", "https://198.19.0.1:80/", "", Down("not TLS")),
    ("tcp", ":80", "", Up),
    ("tcp", ":81", "", Down("refused")),
    ("tls", "shop.test:443", "", Up),
    ("tls", ":443", "", Down("another name")),
    ("tls", ":80", "", Down("not TLS")),
    ("tls", ":81", "", Down("refused")),
    ("named_tls", ":443", "", Up),
    ("public_tls", "shop.test:443", "", Down("unknown authority")),
    ("careless_tls", ":443", "", Up),
];

fn address(target: &str) -> String {
    let host = if target.starts_with(['/', ':']) { "198.19.0.1" } else { "" };
    format!("{host}{target}")
}

fn start_servers(net: &Net) -> (Nginx, Dns) {
    let mut nginx = Nginx::new();
    nginx.install("any", "root", 90);
    for (page, before) in [("early", 120), ("late", 130)] {
        let text = ".".repeat(before << 10) + "all is well" + &".".repeat(20_000);
        fs::write(nginx.file(page), text).unwrap();
    }
    fs::write(nginx.file("latin-1"), b"<title>Gr\xfc\xdfe</title>").unwrap();
    nginx.start(net, &[], SERVERS);
    let dns = Dns::start(&net.monitor);
    dns.set("shop.test", "198.19.0.1");
    dns.set("blog.test", "198.19.0.3");
    dns.write("hosts", "198.19.0.4 several.test\n198.19.0.5 several.test\n");
    (nginx, dns)
}

/// Imports a job with all pairs, which are named by their numbers. Every other one is in a list.
fn import(nginx: &Nginx) -> String {
    let sets = PAIRS.iter().enumerate().map(|(number, (module, target, host, _))| {
        let labels = json!({"__param_module": module, "__param_hostname": host, "name": format!("pair-{number}")});
        json!({"targets": [address(target)], "labels": labels})
    });
    let half = |first| json!(sets.clone().skip(first).step_by(2).collect::<Vec<_>>());
    let job = json!({
        "job_name": "sites", "metrics_path": "/probe", "scrape_interval": "2s", "static_configs": half(0),
        "file_sd_configs": [{"files": ["list.json"]}],
        "relabel_configs": [
            {"source_labels": ["__address__"], "target_label": "__param_target"},
            {"source_labels": ["name"], "target_label": "instance"},
            {"target_label": "__address__", "replacement": EXPORTER},
        ],
    });
    let modules = MODULES.replace("ROOT", nginx.file("root.pem").to_str().unwrap());
    fs::write(nginx.file("blackbox.yml"), modules).unwrap();
    fs::write(nginx.file("list.json"), half(1).to_string()).unwrap();
    fs::write(nginx.file("prometheus.yml"), json!({"scrape_configs": [job]}).to_string()).unwrap();
    let files = ["prometheus.yml", "blackbox.yml"].map(|file| nginx.file(file));
    let output = heartprobe().args(["import", "blackbox"]).args(files).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn imported_modules_give_the_results_of_blackbox_exporter() {
    require_root!("prometheus-blackbox-exporter", "dnsmasq", "nginx", "openssl");
    let net = Net::new();
    let _name_server = name_server(&net, "192.0.2.7");
    let _mail =
        [25, 26, 27].map(|port| mail::serve(&net.fleet, &format!("198.19.0.1:{port}"), VALID));
    let (nginx, dns) = start_servers(&net);
    let _breaks_off = http::serve(&net.fleet, "198.19.0.1:82".parse().unwrap(), |mut stream| {
        let answer = b"HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\nall is well";
        let _ = stream.read(&mut [0; 1000]).and_then(|_| stream.write_all(answer));
    });
    let config = import(&nginx);
    let daemon = Daemon::run_by(dns.heartprobe(), &net.monitor, &config);
    let mut command = dns.program("prometheus-blackbox-exporter");
    command
        .args(["--web.listen-address", EXPORTER, "--config.file"])
        .arg(nginx.file("blackbox.yml"));
    let exporter = Process::start(&net.monitor, &mut command);
    let ask = |path: &str| http::get(&net.monitor, EXPORTER.parse().unwrap(), path);
    assert!(eventually(WITHIN, || ask("/").is_ok()), "{}", exporter.stderr());
    let of_exporter = PAIRS.iter().map(|(module, target, host, _)| {
        let page =
            ask(&format!("/probe?module={module}&hostname={host}&target={}", address(target)));
        Scrape::parse(&page.unwrap().body).count("probe_success", &[]).unwrap() == 1
    });
    let of_exporter: Vec<_> = of_exporter.collect();

    let is_judged =
        |scrape: &Scrape| scrape.targets("up") + scrape.targets("zombie") + 1 == PAIRS.len() as u64;
    daemon.until("all but the proxied one have a verdict", WITHIN, is_judged);
    let targets = daemon.json("targets");
    let mut wrong = String::new();
    for (number, ((module, target, host, expected), is_up)) in
        PAIRS.iter().zip(of_exporter).enumerate()
    {
        let mut all = targets["targets"].as_array().unwrap().iter();
        let listed = all.find(|listed| listed["target"] == format!("pair-{number}"));
        let agrees = listed.is_some_and(|listed| (listed["state"] == "up") == is_up);
        let is_right = match expected {
            Up => agrees && is_up,
            Down(cause) => {
                agrees && !is_up && listed.unwrap()["cause"].as_str().unwrap().contains(cause)
            }
            Explained(why) => {
                !agrees
                    && config
                        .lines()
                        .any(|line| line.contains("not imported") && line.contains(why))
            }
        };
        if !is_right {
            writeln!(wrong, "{module} {target} {host}: probe_success is {is_up}: {listed:?}")
                .unwrap();
        }
    }
    assert!(wrong.is_empty(), "{wrong}{config}");
}

#[test]
fn redirect_to_another_host_carries_no_token_and_silent_dns_delays_no_other_probe() {
    const REDIRECTED: &str = "http://198.19.0.1/to-name";
    const OTHER: &str = "http://198.19.0.1/to-private";
    require_root!("nginx", "openssl");
    let net = Net::new();
    let (_nginx, dns) = start_servers(&net);
    dns.silence(true);
    let keys = "probe: http, http: {follow_redirects: true, valid_status_codes: [200], bearer_token: sesame}";
    let config = format!(
        "groups: [{{name: test, interval: 1s, late_after: 1s, {keys}, targets: ['{REDIRECTED}', '{OTHER}']}}]"
    );
    let daemon = Daemon::run_by(dns.heartprobe(), &net.monitor, &config);
    let until = |states: [State; 2]| {
        let are_there = |scrape: &Scrape| {
            [REDIRECTED, OTHER].map(|target| scrape.state(target)) == states.map(Some)
        };
        daemon.until(&format!("{states:?}"), WITHIN, are_there)
    };
    until([State::Unknown, State::Up]);
    daemon.until_logged_times("cannot resolve blog.test", 1, WITHIN);
    dns.silence(false);
    let scrape = until([State::Up; 2]);
    assert_eq!(scrape.changes_to("zombie") + scrape.changes_to("dead"), 0);
}
