//! SmokePing's section `Probes`: which probes ping, and how their pings leave.

use crate::output::{ImportedGroup, quoted, read_tos};

/// A probe that pings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ping {
    is_ipv6: bool,
    source: Option<String>,
    interface: Option<String>,
    pub dscp: u8,
}

impl Ping {
    /// Returns the probe of a module, if that pings.
    fn of_module(name: &str) -> Option<Self> {
        Some(Self { is_ipv6: name.strip_prefix("FPing")?.ends_with('6'), ..Self::default() })
    }

    /// Returns the keys of a group that do the same, with their values in YAML.
    pub fn settings(&self) -> Vec<(&'static str, String)> {
        let settings = [
            ("address_family", self.is_ipv6.then_some("ipv6")),
            ("source_address", self.source.as_deref()),
            ("source_interface", self.interface.as_deref()),
        ];
        settings.into_iter().filter_map(|(key, value)| Some((key, quoted(value?)))).collect()
    }
}

/// The probes that are defined: modules (`+`), each followed by its instances (`++`).
pub struct Probes {
    defined: Vec<(String, Option<Ping>)>,
    /// The index of the last module.
    module: usize,
    /// Has a comment for each key of a ping that is not imported.
    pub left_out: ImportedGroup,
}

impl Default for Probes {
    fn default() -> Self {
        Self { defined: Vec::new(), module: 0, left_out: ImportedGroup::new("Probes") }
    }
}

impl Probes {
    /// Reads a line of the section.
    pub fn read_line(&mut self, line: &str) {
        if let Some(instance) = line.strip_prefix("++") {
            let module = self.defined.get(self.module);
            let ping = module.and_then(|(_, ping)| ping.clone());
            self.defined.push((instance.trim().to_owned(), ping));
        } else if let Some(module) = line.strip_prefix('+').map(str::trim) {
            self.module = self.defined.len();
            self.defined.push((module.to_owned(), Ping::of_module(module)));
        } else if let Some((key, value)) = line.split_once('=')
            && let Some((name, Some(ping))) = self.defined.last_mut()
        {
            let value = value.trim();
            match key.trim() {
                "protocol" => ping.is_ipv6 = value == "6",
                "sourceaddress" => ping.source = Some(value.to_owned()),
                "interface" => ping.interface = Some(value.to_owned()),
                "tos" => ping.dscp = read_tos(value).unwrap_or(0) >> 2,
                "binary" => {}
                key => {
                    let note = format!("not imported: {name}: {key} = {value}");
                    self.left_out.note(note);
                }
            }
        }
    }

    /// Returns the probe with this name, if it pings. Without a definition the name decides, as instances are usually named after
    /// their module.
    pub fn get(&self, name: &str) -> Option<Ping> {
        let defined = self.defined.iter().rfind(|(known, _)| known == name);
        defined.map_or_else(|| Ping::of_module(name), |(_, ping)| ping.clone())
    }
}
