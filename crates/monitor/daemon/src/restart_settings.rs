//! Keys that a reload cannot change: they require a restart. Their first values stay, with a warning.

use std::fmt::Debug;

use heartprobe_config::{ClusterConfig, Config};

/// The keys that require a restart, with their current values.
#[derive(Debug, PartialEq, Eq)]
pub struct RestartSettings {
    /// Keys whose values can be logged.
    values: [(&'static str, String); 8],
    cluster: Option<ClusterConfig>,
}

impl RestartSettings {
    /// Returns the values of a configuration.
    pub fn of(config: &Config) -> Self {
        let transmit = &config.transmit;
        let word = |value: &dyn Debug| format!("{value:?}").to_lowercase();
        let any = || "any".to_owned();
        let values = [
            ("engine", transmit.engine.name().to_owned()),
            (
                "probers",
                transmit.probers.map_or_else(|| "auto".to_owned(), |probers| word(&probers)),
            ),
            ("pumps", word(&transmit.pumps)),
            ("source_ports", word(&transmit.paths)),
            ("source_port", transmit.first_port.map_or_else(any, |port| word(&port))),
            ("xdp", config.xdp.map_or_else(|| "off".to_owned(), |want| word(&want))),
            ("interfaces", config.interfaces.as_ref().map_or_else(any, |only| only.join(", "))),
            ("services.port", word(&config.beats.port)),
        ];
        Self { values, cluster: config.cluster.as_ref().map(ClusterConfig::without_keys) }
    }

    /// Logs and returns a warning for each key with another value in the new configuration.
    pub fn warn_of_changes(&self, new: &Self) -> Vec<String> {
        let mut warnings = Vec::new();
        for (key, value) in self.changed(new) {
            let warning = format!("changing {key} requires a restart; keeping {value}");
            tracing::warn!(%key, "{warning}");
            warnings.push(warning);
        }
        if self.cluster != new.cluster {
            let warning =
                "changing cluster requires a restart, except for its keys; keeping its old values";
            tracing::warn!("{warning}");
            warnings.push(warning.to_owned());
        }
        warnings
    }

    fn changed<'a>(&'a self, new: &'a Self) -> impl Iterator<Item = &'a (&'static str, String)> {
        let pairs = self.values.iter().zip(&new.values);
        pairs.filter(|(old, new)| old != new).map(|(old, _)| old)
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_config as config;

    use super::*;

    /// Returns the values of a configuration with these keys; the file `key` contains this digit 32 times.
    fn settings_with(keys: &str, digit: &str) -> RestartSettings {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("heartprobe.yml");
        std::fs::write(folder.path().join("key"), digit.repeat(32)).unwrap();
        let groups = "groups: [{name: a, targets: [192.0.2.1]}]";
        std::fs::write(&file, format!("{keys}\n{groups}")).unwrap();
        RestartSettings::of(&config::load(&file, &[]).unwrap())
    }

    #[test]
    fn all_cluster_settings_but_keys_are_compared() {
        let cluster = |second, digit| {
            let monitors = format!("{{a: 192.0.2.1, b: {second}}}");
            let cluster = format!("cluster: {{monitors: {monitors}, keys: {{current: key}}}}");
            settings_with(&cluster, digit)
        };
        let old = cluster("192.0.2.2", "1");
        assert_eq!(old, cluster("192.0.2.2", "1"));
        assert_ne!(old, cluster("192.0.2.3", "1"), "an address");
        assert_eq!(old, cluster("192.0.2.2", "2"), "a key");
    }

    #[test]
    fn each_key_is_compared() {
        let settings = |keys| settings_with(keys, "1");
        let old = settings("dscp: 1");
        assert_eq!(old.changed(&settings("dscp: 2")).count(), 0);
        let new = settings(
            "engine: socket\npumps: [1]\nsource_ports: 2\nsource_port: 9\nxdp: off\ninterfaces: [eth0]\nservices: {port: 9}",
        );
        let changed: Vec<_> = old.changed(&new).cloned().collect();
        assert_eq!(changed, old.values);
        assert_eq!(changed[5], ("xdp", "auto".to_owned()));
    }
}
