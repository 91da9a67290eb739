//! Reads a list or a table of hosts, for `heartprobe import` and `heartprobe run --file`.

use std::{net::Ipv4Addr, path::Path};

use foldhash::HashSet;
use heartprobe_yaml::problem::Errors;

use crate::{
    encoding, foreign, fping,
    inventory::{self, Expected},
    output::ImportedGroup,
    secrets,
};

/// A line or a row of a list.
#[derive(Debug, PartialEq, Eq)]
pub struct ListedHost {
    /// A DNS name, address, network or URL, as it is written.
    pub address: String,
    /// What a table calls the host.
    pub name: Option<String>,
}

/// The hosts of a file.
#[derive(Debug)]
#[non_exhaustive]
pub struct HostList {
    /// The hosts, each once.
    pub hosts: Vec<ListedHost>,
    /// What was skipped, and why.
    pub skipped: Vec<String>,
    /// How many skipped lines seem to have a host, as opposed to a title, remark or duplicate.
    pub skipped_hosts: usize,
}

impl HostList {
    /// Reads a file's content as `heartprobe import fping` does, but keeps ports and URLs.
    ///
    /// # Errors
    /// If it is neither a list nor a table of hosts.
    pub fn parse(bytes: &[u8], file: &Path) -> Result<Self, Errors> {
        if let Some(hosts) = plain_addresses(bytes) {
            let skipped = Vec::new();
            return Ok(Self { hosts, skipped, skipped_hosts: 0 });
        }
        let mut group = ImportedGroup::default();
        group.is_verbatim = true;
        encoding::decode(bytes)
            .and_then(|text| read(&text, Expected::ListOrTable, &mut group))
            .map_err(|what| Errors(vec![format!("{}: {what}", file.display())]))?;
        let hosts = group.addresses().map(|(address, name)| ListedHost {
            address: address.to_owned(),
            name: name.map(str::to_owned),
        });
        let hosts = hosts.collect();
        let skipped_hosts = group.skipped_hosts;
        let notes = group.into_notes();
        let skipped = notes.iter().filter_map(|note| note.strip_prefix("not imported: "));
        Ok(Self { hosts, skipped: skipped.map(secrets::hide).collect(), skipped_hosts })
    }
}

/// Reads a list with nothing but an IPv4 address on each line. The longest lists are of this kind,
/// and the search for headings, columns and other formats would take seconds.
fn plain_addresses(bytes: &[u8]) -> Option<Vec<ListedHost>> {
    let mut hosts = Vec::new();
    let mut seen = HashSet::default();
    for line in str::from_utf8(bytes).ok()?.trim_ascii().lines() {
        if seen.insert(line.parse::<Ipv4Addr>().ok()?) {
            hosts.push(ListedHost { address: line.to_owned(), name: None });
        }
    }
    (!hosts.is_empty()).then_some(hosts)
}

/// Adds the hosts of a list or a table to the group.
pub fn read(text: &str, expected: Expected<'_>, group: &mut ImportedGroup) -> Result<(), String> {
    match (inventory::read(text, expected, group), foreign::refusal(text)) {
        // The cells of a table can have any text.
        (Ok(true), _) if matches!(expected, Expected::Table(_)) => {}
        (_, Some(what)) | (Err(what), None) => return Err(what),
        (Ok(true), None) => {}
        (Ok(false), None) => fping::read(text, group),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> HostList {
        HostList::parse(text.as_bytes(), Path::new("hosts")).unwrap()
    }

    fn hosts(list: &HostList) -> Vec<String> {
        let text = |ListedHost { address, name }: &ListedHost| match name {
            Some(name) => format!("{name}={address}"),
            None => address.clone(),
        };
        list.hosts.iter().map(text).collect()
    }

    #[test]
    fn ports_and_urls_are_kept() {
        let list = parse(
            "\u{feff}# a, b\r\ndb:22\r\nDB:22\r\ndb:23\r\nhttp://a/x\r\nhttp://a/X\r\nhttp://u:hunter2@a/\r\n",
        );
        assert_eq!(hosts(&list), ["db:22", "db:23", "http://a/x", "http://a/X"]);
        let skipped = list.skipped.concat();
        assert!(skipped.starts_with("line 7: ") && !skipped.contains("hunter2"), "{skipped}");
    }

    #[test]
    fn table_gives_its_addresses_and_names() {
        for text in [
            "SHOP NAME,SHOP IP\nweb,192.0.2.1\ndatabase,192.0.2.2\n",
            "name;ip\nweb;192.0.2.1\ndatabase;192.0.2.2\n",
            "web\t\t192.0.2.1\ndatabase\t192.0.2.2\n",
            "web\t\t192.0.2.1\told\ndatabase\t192.0.2.2\n",
            "Name\t\tIP\nweb\t192.0.2.1\ndatabase\t192.0.2.2\n",
            "Site\tName\tIP\n\tweb\t192.0.2.1\nfra\tdatabase\t192.0.2.2\n",
            "Name,IP,Note\nweb,192.0.2.1/24,\"a \"\"b\"\"\n- owner: ops\"\ndatabase,192.0.2.2/24,\n",
        ] {
            let list = parse(text);
            assert_eq!(hosts(&list), ["web=192.0.2.1", "database=192.0.2.2"], "{text}");
            assert!(list.skipped.is_empty(), "{text}");
        }
        let sites = parse("fra,192.0.2.1\nfra,192.0.2.2\n");
        assert_eq!(hosts(&sites), ["192.0.2.1", "192.0.2.2"]);
    }

    #[test]
    fn skipped_hosts_are_counted_but_not_titles_remarks_and_duplicates() {
        for (text, expected) in [
            ("192.0.2.7/24\n192.0.2.008\n192.0.2.10-192.0.2.19\n", 3),
            ("192.0.2.1 - 192.0.2.9\nshop: 192.0.2.20\nweb[1-3]\n", 3),
            ("IP\n-----\nShops:\n[web]\n192.0.2.1 via 192.0.2.9\n192.0.2.1\n", 0),
            ("Name,IP\na,192.0.2.1\nb,192.0.2.300\nc,d,192.0.2.3\n", 2),
            ("192.0.2.1 192.0.2.2\n192.0.2.3 255.255.255.0\n", 1),
            ("Name,IP\na,192.0.2.1\nName,IP,Console\nb,,192.0.2.2\nc,DHCP,\n", 1),
            ("Name,IP\na,192.0.2.1\nb,\"DHCP, ask Bob\"\n", 0),
            ("Name,IP\na,192.0.2.1\nb,\"192.0.2.2, 192.0.2.3\"\n", 1),
            ("Name,IP\na,192.0.2.1\nb,n.a.\n", 0),
            ("Name,IP\na,192.0.2.1\n192.0.2.2,\n", 1),
            ("Name,IP,Gateway\na,192.0.2.1,192.0.2.9\nspare,,192.0.2.9\n", 0),
            ("Network,10.0.0.0/24\nIP\n10.0.0.1\n", 0),
            ("As of 1.2.2026\nIP,Name\n192.0.2.1,a\n192.0.2.1/24,b\nn/a,c\n#192.0.2.4,d\n", 0),
        ] {
            assert_eq!(parse(text).skipped_hosts, expected, "{text}");
        }
    }

    #[test]
    fn gateway_does_not_fill_an_empty_address() {
        let list =
            parse("Name\tIP\tGateway\tNote\na\t192.0.2.2\t192.0.2.1\nb\t\t192.0.2.9\tspare\n");
        assert_eq!(hosts(&list), ["a=192.0.2.2"]);
    }

    #[test]
    fn short_names_with_remarks_are_a_list() {
        for text in ["nas ; a remark\n", "nas | cellar\ntv | hall\n"] {
            assert_eq!(hosts(&parse(text))[0], "nas", "{text}");
        }
    }

    #[test]
    fn words_of_other_files_do_not_become_hosts() {
        for (text, cause) in [
            ("Name,Role\nAP 1,AP\nnode4,Server\n", "no column of addresses"),
            ("Name\tRole\nAP 1\tAP\nnode4\tServer\n", "no column of addresses"),
            ("Rechner;Ort\nAP 1;Bonn\n", "no column of addresses"),
            ("Nmap scan report for 192.0.2.1\nHost is up.\n", "Nmap"),
            ("Host: 192.0.2.1 ()\tStatus: Up\n", "Nmap"),
        ] {
            let Errors(errors) = HostList::parse(text.as_bytes(), Path::new("hosts")).unwrap_err();
            assert!(errors[0].contains(cause), "{errors:?}");
        }
    }

    #[test]
    fn plain_list_reads_as_it_does_with_a_comment() {
        let plain = "192.0.2.9\r\n192.0.2.1\n192.0.2.9\n\n";
        let commented = format!("{plain}# end\n");
        assert_eq!(plain_addresses(commented.as_bytes()), None);
        let list = HostList::parse(commented.as_bytes(), Path::new("list")).unwrap();
        assert!(list.skipped.is_empty());
        assert_eq!(plain_addresses(plain.as_bytes()), Some(list.hosts));
    }
}
