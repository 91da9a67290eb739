//! Copies the settings of discovery and of HTTP clients, which heartprobe shares with Prometheus and blackbox_exporter.

use std::path::Path;

use heartprobe_yaml::{Entry, Node, Value};

use super::output::{ImportedGroup, on_one_line, quoted};

/// The keys that mean the same here, at any depth.
const KEYS: [&str; 21] = [
    "files",
    "refresh_interval",
    "url",
    "basic_auth",
    "username",
    "password",
    "password_file",
    "authorization",
    "names",
    "type",
    "port",
    "credentials",
    "credentials_file",
    "tls_config",
    "ca_file",
    "cert_file",
    "key_file",
    "server_name",
    "insecure_skip_verify",
    "bearer_token",
    "bearer_token_file",
];

/// Returns the value of a key in YAML, without keys that do not exist here, and with absolute paths.
pub fn copied(key: &str, node: &Node, folder: &Path, group: &mut ImportedGroup) -> String {
    match &node.value {
        Value::Text(file) if key == "files" || key.ends_with("_file") => {
            quoted(&folder.join(file).to_string_lossy())
        }
        Value::List(items) => {
            let items = items.iter().map(|item| copied(key, item, folder, group));
            format!("[{}]", items.collect::<Vec<_>>().join(", "))
        }
        Value::Map(entries) => {
            let mut written = Vec::new();
            for Entry { key, node, .. } in entries {
                if KEYS.contains(&key.as_str()) {
                    written.push(format!("{key}: {}", copied(key, node, folder, group)));
                } else {
                    group.note(format!("not imported: {key}: {}", on_one_line(node)));
                }
            }
            format!("{{{}}}", written.join(", "))
        }
        _ => on_one_line(node),
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_yaml::{self as yaml, problem::Problems};

    use super::*;

    #[test]
    fn lists_are_copied_with_absolute_paths() {
        let problems = Problems::new(Path::new("prometheus.yml"));
        let list = "{url: 'http://a/', follow_redirects: true, basic_auth: {username: ann, password_file: pw}}";
        let list = yaml::parse(list.as_bytes(), &problems).unwrap();
        let mut group = ImportedGroup::new("a");
        assert_eq!(
            copied("http_sd_configs", &list, Path::new("/etc/prometheus"), &mut group),
            "{url: 'http://a/', basic_auth: {username: ann, password_file: /etc/prometheus/pw}}"
        );
    }
}
