//! The key `mesh`.

use std::{fmt, sync::Arc};

use heartprobe_config::section::{FeatureSettings, Section, SectionSettings};
use heartprobe_fleet::{Fleet, matchers::LabelMatchers};
use heartprobe_mesh_agent::{INTERVALS, MOST_PINGS};
use heartprobe_yaml::{Field, keys};

use crate::MeshSettings;

keys!(TopKeys: mesh);
keys!(MeshKeys: peers, interval, hosts, loss_threshold, port);

/// The mesh of a configuration; `None`: it is off.
#[derive(Debug, Default)]
pub struct MeshSection(pub Option<MeshSettings>);

impl SectionSettings for MeshSection {
    fn warnings(&self, fleet: &Fleet, _: &FeatureSettings) -> Vec<String> {
        let is_empty =
            |mesh: &MeshSettings| fleet.iter().all(|(_, one)| !mesh.includes(fleet, one));
        let warning =
            "the mesh has no hosts: it needs targets with probe: heartprobe that match mesh.hosts";
        Vec::from_iter(self.0.as_ref().is_some_and(is_empty).then(|| warning.to_owned()))
    }

    fn describe(&self, fleet: &Fleet, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(mesh) = &self.0 else {
            return Ok(());
        };
        let hosts = fleet.iter().filter(|(_, target)| mesh.includes(fleet, target)).count();
        writeln!(
            f,
            "mesh: {hosts} of {} targets, each of which sends up to {:.1} pings/s to others",
            fleet.len(),
            f64::from(mesh.peers) / mesh.interval.as_secs_f64()
        )
    }
}

pub(super) const SECTION: Section = Section {
    keys: TopKeys::NAMES,
    replaces_groups: None,
    read: |file, problems| {
        let file = file.field(problems);
        let has_keys = file.key("keys").is_given();
        Arc::new(MeshSection(read(&TopKeys::of(&file).mesh, has_keys)))
    },
};

/// Reads the section. Returns `None` if the mesh is off.
fn read(field: &Field<'_>, has_keys: bool) -> Option<MeshSettings> {
    let keys = if field.is_text() {
        field.switch()?.then(|| MeshKeys::of(field))?
    } else {
        MeshKeys::read(field)?
    };
    if !has_keys {
        field.report("needs keys, because agents accept peers only from a monitor that has the fleet's key; create one with: heartprobe keygen --out key");
    }
    let default = MeshSettings::default();
    let settings = MeshSettings {
        peers: keys.peers.number_in(MeshSettings::PEERS).unwrap_or(default.peers),
        interval: keys.interval.duration(&INTERVALS).unwrap_or(default.interval),
        selector: read_selector(&keys.hosts),
        loss_threshold: read_fraction(&keys.loss_threshold).unwrap_or(default.loss_threshold),
        port: keys.port.port().unwrap_or(default.port),
    };
    let rate = f64::from(settings.peers) / settings.interval.as_secs_f64();
    if rate > MOST_PINGS.into() {
        field.report(format!(
            "{rate:.0} pings a second, but an agent sends at most {MOST_PINGS}; lower peers or raise interval"
        ));
    }
    Some(settings)
}

fn read_selector(field: &Field<'_>) -> Option<LabelMatchers> {
    if field.is_mapping() {
        return field.refuse("expected a selector in quotes, such as \"env=prod, rack!=r7\"");
    }
    field.parse(|text| LabelMatchers::try_from(text.to_owned()))
}

/// Reads a percentage, which may have decimals.
fn read_fraction(field: &Field<'_>) -> Option<f32> {
    let text = field.text()?;
    match text.strip_suffix('%').map(|number| number.trim_end().parse()) {
        Some(Ok(percent @ 0.1..=50.0_f32)) => Some(percent / 100.0),
        _ => field.refuse(format!(
            "invalid percentage {text:?}: expected 0.1% to 50%, with the percent sign"
        )),
    }
}

#[cfg(test)]
mod tests;
