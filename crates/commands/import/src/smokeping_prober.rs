//! The configuration of smokeping_prober (<https://github.com/SuperQ/smokeping_prober>).

use std::{ops::RangeInclusive, path::Path, time::Duration};

use heartprobe_fleet::relabel::Labels;
use heartprobe_values::duration::{self, show};
use heartprobe_yaml::{Entry, Field, keys, problem::Problems};

use super::{
    document,
    output::{ImportedGroup, LONGEST_INTERVAL, TIMEOUT, on_one_line, read_tos, texts},
};

keys!(TopKeys: targets);

/// The keys of an item of `targets`. They are converted in the order of the file.
const KEYS: [&str; 9] =
    ["hosts", "host", "interval", "network", "protocol", "size", "source", "tos", "labels"];

/// The intervals that are imported. smokeping_prober waits for answers while it sends further pings. Here, the timeout is part of
/// the interval, so a shorter one would make distant hosts dead.
const INTERVALS: RangeInclusive<Duration> = Duration::from_secs(1)..=LONGEST_INTERVAL;

/// Reads the file. Each item of `targets` becomes a group.
pub fn read(source: &str, _: &Path, problems: &Problems) -> Option<Vec<ImportedGroup>> {
    let top = document::parse(source, problems)?;
    let top = Field::top(&top, Path::new(""), problems);
    let targets = TopKeys::read(&top)?.targets;
    let items = targets.items().enumerate();
    items.map(|(index, item)| read_group(&item, index)).collect()
}

fn read_group(item: &Field<'_>, index: usize) -> Option<ImportedGroup> {
    let entries = item.mapping(&KEYS)?.entries();
    let mut group = ImportedGroup::new(&format!("smokeping-{}", index + 1));
    let written = match item.key("interval").given() {
        Some(interval) => interval.parse(duration::parse)?,
        None => Duration::from_secs(1),
    };
    let interval = written.clamp(*INTERVALS.start(), *INTERVALS.end());
    if interval != written {
        let limit = if interval > written {
            "at least 1s, so that distant hosts have time to answer"
        } else {
            "at most 1h"
        };
        let written = show(written);
        group.note(format!("not imported: interval: {written}: {limit}"));
    }
    group.settings.push(("interval", show(interval)));
    // Histograms are exact if each ping is judged before the next one is answered.
    let timeout = TIMEOUT.min(interval * 9 / 10);
    group.note(format!("not imported: answers after {}", show(timeout)));
    group.accept_answers_within(timeout, TIMEOUT);
    for Entry { key, node, .. } in entries {
        let field = item.key(key);
        match key.as_str() {
            "host" => group.add(field.text()?, None, &Labels::new()),
            "hosts" => {
                for host in field.unnumbered_items() {
                    group.add(host.text()?, None, &Labels::new());
                }
            }
            "labels" => {
                let labels = texts(&field)?;
                let labels = group.labels(&labels);
                group.settings.extend(labels.map(|labels| ("labels", labels)));
            }
            // Both of its protocols send echo requests.
            "interval" | "protocol" => {}
            "tos" if let Some(tos) = read_tos(field.text()?) => {
                group.dscp = tos >> 2;
            }
            _ if is_usual(key, field.text()?) => {}
            "source" => group.settings.push(("source_address", on_one_line(node))),
            "network" if let Some(version @ ("4" | "6")) = field.text()?.strip_prefix("ip") => {
                group.settings.push(("address_family", format!("ipv{version}")));
            }
            _ => group.note(format!("not imported: {key}: {}", on_one_line(node))),
        }
    }
    Some(group)
}

/// Returns whether smokeping_prober does the same without this key.
fn is_usual(key: &str, value: &str) -> bool {
    match key {
        "network" => value == "ip",
        "size" => value == "56",
        _ => value.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use super::{super::output::ImportedConfig, *};

    #[test]
    fn intervals_are_those_that_a_configuration_can_have() {
        let file = Path::new("smokeping_prober.yml");
        for (written, settings) in [
            ("200ms", "    interval: 1s\n    timeout: 900ms\n    late_after: 900ms\n    targets:"),
            ("90m", "    interval: 1h\n    targets:"),
        ] {
            let text = format!("targets: [{{host: 192.0.2.1, interval: {written}}}]");
            let groups = read(&text, file, &Problems::new(file));
            let config = ImportedConfig::new(groups.unwrap(), true);
            let config = config.to_string();
            assert!(config.contains(settings), "{config}");
        }
    }

    #[test]
    fn tos_becomes_the_dscp_of_all_groups_or_of_its_own() {
        let file = Path::new("smokeping_prober.yml");
        let import = |first: &str, second: &str| {
            let text = format!(
                "targets: [{{host: 192.0.2.1, tos: {first}}}, {{host: 192.0.2.2, tos: {second}}}]"
            );
            let groups = read(&text, file, &Problems::new(file));
            ImportedConfig::new(groups.unwrap(), true).to_string()
        };
        let same = import("184", "0xb8");
        assert!(same.starts_with("dscp: 46\n") && !same.contains("    dscp"), "{same}");
        let different = import("0b0", "184");
        assert!(different.starts_with("# Warn when hosts stay"), "{different}");
        assert!(
            different.matches("    dscp: ").count() == 1 && different.contains("    dscp: 46\n"),
            "{different}"
        );
    }
}
