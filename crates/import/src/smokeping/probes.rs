//! SmokePing's section `Probes`: which probes ping, and by which version of IP.

/// How a probe reaches its hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Probe {
    Ping,
    /// It uses the IPv6 address of a name.
    Ping6,
    Other,
}

impl Probe {
    fn of_module(name: &str) -> Self {
        match name.strip_prefix("FPing") {
            Some(rest) if rest.ends_with('6') => Self::Ping6,
            Some(_) => Self::Ping,
            None => Self::Other,
        }
    }
}

/// The probes that are defined: modules (`+`), each followed by its instances (`++`).
#[derive(Default)]
pub struct Probes {
    defined: Vec<(String, Probe)>,
    /// The index of the last module.
    module: usize,
}

impl Probes {
    /// Reads a line of the section.
    pub fn read_line(&mut self, line: &str) {
        if let Some(instance) = line.strip_prefix("++") {
            let module = self.defined.get(self.module);
            let probe = module.map_or(Probe::Other, |(_, probe)| *probe);
            self.defined.push((instance.trim().to_owned(), probe));
        } else if let Some(module) = line.strip_prefix('+').map(str::trim) {
            self.module = self.defined.len();
            self.defined
                .push((module.to_owned(), Probe::of_module(module)));
        } else if let Some((key, value)) = line.split_once('=')
            && key.trim() == "protocol"
            && let Some((_, probe @ (Probe::Ping | Probe::Ping6))) = self.defined.last_mut()
        {
            *probe = if value.trim() == "6" {
                Probe::Ping6
            } else {
                Probe::Ping
            };
        }
    }

    /// Returns the probe with this name. Without a definition the name decides, as instances are usually named after their module.
    pub fn get(&self, name: &str) -> Probe {
        let defined = self.defined.iter().rfind(|(known, _)| known == name);
        defined.map_or_else(|| Probe::of_module(name), |(_, probe)| *probe)
    }
}
