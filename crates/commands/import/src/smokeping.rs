//! SmokePing's configuration, of which only the sections `Probes` and `Targets` count
//! (<https://oss.oetiker.ch/smokeping/doc/smokeping_config.en.html>).

mod probes;

use std::{fs::File, io::Read as _, mem, path::Path};

use heartprobe_fleet::relabel::Labels;
use heartprobe_os::text::Encoding;
use heartprobe_yaml::problem::{self, Place, Problems};

use self::probes::{Ping, Probes};
use super::{encoding::decode_as, output::ImportedGroup};

/// What only changes how its pages look.
const DISPLAY_KEYS: [&str; 7] =
    ["menu", "title", "remark", "menuextra", "hide", "parents", "email"];

/// How deep files can include others. One that includes itself would never end.
const MAX_INCLUDES: usize = 8;

/// The most bytes of all included files together. A file counts each time it is included.
const MAX_INCLUDED_BYTES: usize = 64 << 20;

/// The longest line with what `@define` puts into it, bytes. Definitions that contain each other would make it endless.
const MAX_LINE: usize = 1 << 16;

/// The file while it is read.
struct SmokepingFile {
    /// For the included files.
    encoding: &'static Encoding,
    /// Texts that stand for others.
    defined: Vec<(String, String)>,
    included_bytes: usize,
    /// The last title between `***`. A file without one has only targets.
    title: Option<String>,
    probes: Probes,
    /// The section of the lines, after those that it is in. The first one has no name.
    sections: Vec<SmokepingSection>,
    groups: Vec<ImportedGroup>,
}

#[derive(Default)]
struct SmokepingSection {
    name: String,
    host: Option<String>,
    probe: Option<String>,
    others: Vec<String>,
}

/// Reads a file. Hosts that are in the same section become a group.
pub fn read(
    text: &str,
    file: &Path,
    encoding: &'static Encoding,
    problems: &Problems,
) -> Vec<ImportedGroup> {
    let mut read = SmokepingFile {
        encoding,
        defined: Vec::new(),
        included_bytes: 0,
        title: None,
        probes: Probes::default(),
        sections: vec![SmokepingSection::default()],
        groups: Vec::new(),
    };
    if let Err((line, what)) = read.read(text, file, MAX_INCLUDES) {
        problems.add(Place { line, column: 1 }, problem::Path::Top, what);
    }
    read.end_section();
    read.groups.push(read.probes.left_out);
    read.groups
}

impl SmokepingFile {
    /// Reads up to the first error, which it returns with its line.
    fn read(&mut self, text: &str, file: &Path, includes: usize) -> Result<(), (u32, String)> {
        let mut lines = (1..).zip(text.lines());
        while let Some((number, line)) = lines.next() {
            let line = line.split('#').next().unwrap_or_default();
            let mut line = line.trim().to_owned();
            while line.ends_with('\\') {
                line.pop();
                let next = lines.next().map_or("", |(_, next)| next.trim());
                line.extend([" ", next]);
            }
            if let Some(included) = line.strip_prefix("@include") {
                let included = included.trim().trim_matches(['"', '\'']);
                let included = file.with_file_name("").join(included);
                self.include(&included, includes).map_err(|what| (number, what))?;
            } else if let Some(definition) = line.strip_prefix("@define") {
                let definition = definition.trim().split_once(char::is_whitespace);
                let definition = definition.map(|(text, other)| (text.into(), other.trim().into()));
                self.defined.extend(definition);
            } else {
                for (text, other) in &self.defined {
                    let longer = line.matches(&**text).count() * other.len();
                    if longer > 0 && line.len() + longer > MAX_LINE {
                        return Err((number, format!("@define {text} makes this line too long")));
                    }
                    line = line.replace(text, other);
                }
                self.read_line(&line);
            }
        }
        Ok(())
    }

    fn include(&mut self, file: &Path, includes: usize) -> Result<(), String> {
        let name = file.display();
        let refusal = |why| format!("cannot read {name}: {why}");
        let Some(includes) = includes.checked_sub(1) else {
            return Err(refusal(format!("more than {MAX_INCLUDES} files include each other")));
        };
        let left = MAX_INCLUDED_BYTES - self.included_bytes;
        let mut bytes = Vec::new();
        File::open(file)
            .and_then(|file| file.take(left as u64 + 1).read_to_end(&mut bytes))
            .map_err(|error| refusal(error.to_string()))?;
        if bytes.len() > left {
            let most = MAX_INCLUDED_BYTES >> 20;
            return Err(refusal(format!("the included files are larger than {most} MiB together")));
        }
        self.included_bytes += bytes.len();
        let text = decode_as(&bytes, self.encoding).map_err(refusal)?;
        self.read(&text, file, includes).map_err(|(line, what)| format!("{name}:{line}: {what}"))
    }

    fn read_line(&mut self, line: &str) {
        if let Some(title) = line.strip_prefix("***") {
            self.end_section();
            self.sections.truncate(1);
            self.title = Some(title.trim_end_matches('*').trim().to_owned());
            return;
        }
        match self.title.as_deref() {
            None | Some("Targets") => {}
            Some("Probes") => return self.probes.read_line(line),
            Some(_) => return,
        }
        if line.starts_with('+') {
            self.end_section();
            let name = line.trim_start_matches('+');
            self.sections.truncate(line.len() - name.len());
            self.sections.push(SmokepingSection {
                name: name.trim().to_owned(),
                ..SmokepingSection::default()
            });
        } else if let Some((key, value)) = line.split_once('=')
            && let Some(section) = self.sections.last_mut()
        {
            let key = key.trim();
            let value = value.trim();
            match key {
                "host" => {
                    let replaced = section.host.replace(value.to_owned());
                    let name = &section.name;
                    let lost = |host| format!("{name}: host = {host}: a later line replaces it");
                    section.others.extend(replaced.map(lost));
                }
                "probe" => section.probe = Some(value.to_owned()),
                _ if DISPLAY_KEYS.contains(&key) => {}
                _ => section.others.push(format!("{key} = {value}")),
            }
        } else if !line.is_empty()
            && let Some(section) = self.sections.last_mut()
        {
            section.others.push(line.to_owned());
        }
    }

    /// Adds the host of the last section, if it has one. Sections in it may follow.
    fn end_section(&mut self) {
        let mut sections = self.sections.iter().rev();
        let probe = sections.find_map(|section| section.probe.clone());
        let ping_of = |probe: Option<&String>| {
            probe.map_or(Some(Ping::default()), |name| self.probes.get(name))
        };
        let ping = ping_of(probe.as_ref());
        let usual =
            ping_of(self.sections.first().and_then(|top| top.probe.as_ref())).unwrap_or_default();
        let names = self.sections.iter().skip(1);
        let mut path: Vec<_> = names.map(|section| section.name.clone()).collect();
        let Some(section) = self.sections.last_mut() else {
            return;
        };
        let host = section.host.take();
        let others = mem::take(&mut section.others);
        if host.is_none() && others.is_empty() {
            return;
        }
        let name = host.as_ref().and_then(|_| path.pop()).unwrap_or_default();
        let mut group_name = if path.is_empty() { "smokeping".to_owned() } else { path.join(".") };
        // One host can be pinged in several ways, each in a group of its own.
        if let Some(probe) =
            probe.as_ref().filter(|_| ping.as_ref().is_some_and(|ping| *ping != usual))
        {
            group_name = format!("{group_name}-{probe}");
        }
        let group = self.group(&group_name, ping.as_ref().unwrap_or(&usual));
        for other in others {
            group.note(format!("not imported: {other}"));
        }
        let Some(host) = host else {
            return;
        };
        let added = match probe {
            Some(probe) if ping.is_none() => Err(format!("probe = {probe} does not ping")),
            _ if host.starts_with("DYNAMIC") => Err("it reports its address itself".to_owned()),
            _ if host.starts_with('/') => Err("it is a graph of other hosts".to_owned()),
            _ => group.try_add(&host, Some(&name), &Labels::new()),
        };
        if let Err(what) = added {
            group.note(format!("not imported: {name}: host = {host}: {what}"));
        }
    }

    /// Returns the group with this name, whose hosts are pinged in this way.
    fn group(&mut self, name: &str, ping: &Ping) -> &mut ImportedGroup {
        let known = self.groups.iter().position(|group| group.name == name);
        let number = known.unwrap_or_else(|| {
            let mut group = ImportedGroup::new(name);
            group.settings = ping.settings();
            group.dscp = ping.dscp;
            self.groups.push(group);
            self.groups.len() - 1
        });
        &mut self.groups[number]
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use heartprobe_os::text::UTF_8;

    use super::*;

    #[test]
    fn definitions_cannot_grow_without_end() {
        let file = Path::new("Targets");
        let problems = Problems::new(file);
        let text = "@define a aa\n".repeat(34) + "+ a\nhost = a\n";
        read(&text, file, UTF_8, &problems);
        assert_eq!(problems.len(), 1);
    }

    #[test]
    fn includes_are_limited_in_size_and_depth() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("Targets");
        let looping = "@include loop\n".repeat(20);
        std::fs::write(folder.path().join("loop"), &looping).unwrap();
        for (text, said) in [
            (
                "\n@include /dev/zero",
                "Targets:2:1: cannot read /dev/zero: the included files are larger than 64 MiB",
            ),
            (&looping, "more than 8 files include each other"),
        ] {
            let problems = Problems::new(&file);
            read(text, &file, UTF_8, &problems);
            let errors = problems.into_errors().to_string();
            assert!(errors.contains(said), "{errors}");
        }
    }

    #[test]
    fn probes_are_known_by_their_definition() {
        let text = "*** Probes ***
+ FPing
++ Large
++ Six
protocol = 6
sourceaddress = 2001:db8::9
+ Curl
++ FPingOfWeb
*** Targets ***
+ A
probe = Large
host = a.example.org
+ B
probe = Six
host = a.example.org
+ C
probe = FPingOfWeb
host = c.example.org
+ D
host d.example.org";
        let file = Path::new("config");
        let groups = read(text, file, UTF_8, &Problems::new(file));
        let written: String = groups.iter().map(ToString::to_string).collect();
        let expected = "  - name: smokeping
    # not imported: C: host = c.example.org: probe = FPingOfWeb does not ping
    targets:
      - {name: A, address: a.example.org}
  - name: smokeping-Six
    address_family: ipv6
    source_address: '2001:db8::9'
    targets:
      - {name: B, address: a.example.org}
  # D: not imported: host d.example.org
";
        assert_eq!(written, expected);
    }

    proptest! {
        #[test]
        fn any_text_is_read_without_panic(
            text in r"(\+{0,3}|\*\*\* ?|Targets|host ?=|probe=|@define |@include |[a-z/ #]|\\|\n){0,40}"
        ) {
            let file = Path::new("/nonexistent/Targets");
            let problems = Problems::new(file);
            read(&text, file, UTF_8, &problems);
        }
    }
}
