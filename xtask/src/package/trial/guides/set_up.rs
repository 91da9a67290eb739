//! The files that a reader of a guide writes, taken from the guide's code blocks.

use std::{fs, path::Path};

use anyhow::{Context as _, Result, bail};
use serde_json::{Value, json};

/// A way to follow a guide.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SetUp {
    /// `agent.md`, as far as it only watches PostgreSQL.
    Database,
    /// All of `agent.md`.
    RestartedDatabase,
    /// The same with the defaults of `on_failure`.
    DatabaseByDefaults,
    /// The same with a check of the kind `systemd`, which reports and restarts at once.
    DatabaseUnit,
    /// `services.md`, where the monitor restarts the application by SSH.
    ShopBySsh,
    /// `services.md`, where the agent restarts the application.
    ShopByAgent,
    /// The same with the defaults of `on_failure` and of systemd, which waits 90 s for a stop.
    ShopByDefaults,
}

impl SetUp {
    pub fn name(self) -> &'static str {
        match self {
            Self::Database => "agent.md",
            Self::RestartedDatabase => "agent.md, on_failure",
            Self::DatabaseByDefaults => "agent.md, defaults",
            Self::DatabaseUnit => "agent.md, check by systemd",
            Self::ShopBySsh => "services.md, by SSH",
            Self::ShopByAgent => "services.md, on_failure",
            Self::ShopByDefaults => "services.md, defaults",
        }
    }

    fn is_database(self) -> bool {
        !matches!(self, Self::ShopBySsh | Self::ShopByAgent | Self::ShopByDefaults)
    }

    /// Returns the name of the guide's first host.
    pub fn host(self) -> &'static str {
        if self.is_database() { "db-1.example.org" } else { "web-1" }
    }

    /// Returns the function of `steps.sh` that sets the host up.
    pub fn host_script(self) -> &'static str {
        if self.is_database() { "start_database_host" } else { "start_web_host" }
    }

    /// Returns the files for `steps.sh`, each with its name.
    pub fn files(self, root: &Path) -> Result<Vec<(&'static str, String)>> {
        let name = if self.is_database() { "agent" } else { "services" };
        let guide = fs::read_to_string(root.join(format!("docs/guides/{name}.md")))?;
        let block = |text| block(&guide, text).with_context(|| format!("in {name}.md"));
        let mut agent = block("monitors:")?;
        if !matches!(self, Self::Database | Self::ShopBySsh) {
            agent += &block("on_failure:")?;
        }
        let mut agent: Value = serde_saphyr::from_str(&agent)?;
        self.vary(&mut agent["services"][0]);
        let monitor = self.monitor(&block("groups:")?)?;
        let mut files =
            vec![("agent.yml", agent.to_string()), ("heartprobe.yml", monitor.to_string())];
        if self.is_database() {
            files.push(("start-agent", block("agent --check")?));
        } else {
            files.push(("restart-app", block("HEARTPROBE_ADDRESS")?));
            let mut unit = block("[Service]")?;
            if self == Self::ShopByDefaults {
                unit += "TimeoutStopSec=90\n";
            }
            files.push(("app.service", unit));
        }
        Ok(files)
    }

    /// Changes the guide's service where this set-up differs from the guide.
    fn vary(self, service: &mut Value) {
        match self {
            Self::DatabaseUnit => {
                service["check"] = json!({"systemd": service["on_failure"]["restart"]});
                service["report"] = "at-once".into();
                service["interval"] = "200ms".into();
                service["on_failure"]["failures"] = 1.into();
            }
            Self::DatabaseByDefaults | Self::ShopByDefaults => {
                service["on_failure"] = json!({"restart": service["on_failure"]["restart"]});
            }
            _ => {}
        }
    }

    /// Returns the guide's monitor for its first host alone, with a pager.
    fn monitor(self, yaml: &str) -> Result<Value> {
        let mut config: Value = serde_saphyr::from_str(yaml)?;
        let mut group = config["groups"][0].take();
        group["targets"] = json!([group["targets"][0]]);
        config["groups"] = json!([group]);
        let mut rules = config["actions"].as_array().cloned().unwrap_or_default();
        rules.retain(|rule| rule["name"] != "restart" || self == Self::ShopBySsh);
        for rule in &mut rules {
            rule["at_most"] = "100%".into();
        }
        let page = r#"echo "$HEARTPROBE_SUMMARY" >>/var/lib/heartprobe/pages"#;
        rules.push(json!({
            "name": "pager",
            "trigger": "incidents",
            "severities": ["critical"],
            "command": {"start": ["sh", "-c", page]},
        }));
        config["actions"] = rules.into();
        Ok(config)
    }
}

/// Returns the only fenced block of a guide that contains `text`.
fn block(guide: &str, text: &str) -> Result<String> {
    let blocks = guide.split("```").skip(1).step_by(2);
    let blocks = blocks.filter_map(|block| Some(block.split_once('\n')?.1));
    match blocks.filter(|block| block.contains(text)).collect::<Vec<_>>()[..] {
        [block] => Ok(block.into()),
        ref found => bail!("{} code blocks contain {text:?}", found.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::{super::PLAYS, *};

    /// CI does not play the guides, so it must notice this way that a block is gone.
    #[test]
    fn guides_have_the_blocks_that_are_played() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        for play in PLAYS {
            play.set_up.files(&root).unwrap();
        }
    }
}
