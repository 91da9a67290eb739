//! Lists of hosts, as `fping -f` reads them: the first word of each line.

use std::net::IpAddr;

use heartprobe_fleet::relabel::Labels;

use super::output::ImportedGroup;

/// First words that head a column. Others, such as `server`, may be hosts.
const HEADINGS: [&str; 6] = ["hostname", "host", "name", "fqdn", "ip", "address"];

/// What people write between the ends of a range.
const RANGE_SIGNS: [&str; 5] = ["-", "–", "—", "..", "to"];

/// Adds the hosts of a list to the group.
pub fn read(text: &str, group: &mut ImportedGroup) {
    for (number, line) in (1_u64..).zip(text.lines()) {
        let words = line.split_whitespace().take_while(|word| !word.starts_with('#'));
        let words: Vec<_> = words.collect();
        let skipped_before = group.skipped_hosts;
        if let Err(what) = read_line(&words, group) {
            if number == 1 && has_title(text) {
                group.skipped_hosts = skipped_before;
            }
            group.note(format!("not imported: line {number}: {what}"));
        }
    }
}

/// Returns whether a list begins with a title above its heading, such as `Network,10.0.0.0/24`.
fn has_title(text: &str) -> bool {
    let second = text.lines().nth(1).unwrap_or_default();
    text.starts_with(char::is_alphabetic) && is_heading(second.trim())
}

/// Returns what is not imported of a line, and why.
fn read_line(words: &[&str], group: &mut ImportedGroup) -> Result<(), String> {
    let line = || words.join(" ");
    let (host, rest) = match words {
        [] => return Ok(()),
        ["-" | "*" | "•", host, rest @ ..] | [host, rest @ ..] => {
            (host.trim_matches('"'), rest.join(" "))
        }
    };
    if is_heading(host) {
        group.count_skipped(host, words.iter().copied());
        return Err(format!("{:?} is a heading", line()));
    }
    if is_range(host, &rest) {
        group.skipped_hosts += 1;
        return Err(format!(
            "{:?} is a range; write a network such as 192.0.2.0/24, or each address",
            line()
        ));
    }
    let added = group.try_add(host, None, &Labels::new());
    added.inspect_err(|_| group.count_skipped(host, words.iter().copied()))?;
    if rest.is_empty() {
        Ok(())
    } else {
        // An address further on is part of a remark, such as `via 192.0.2.9`.
        let second = rest.split([' ', ',', ';']).find(|word| !word.is_empty());
        if let Some(address) = second.filter(|word| is_host_address(word)) {
            group.count_skipped(address, words.iter().copied());
        }
        Err(format!("{rest:?} after the host {host}"))
    }
}

/// Returns whether a word is an IP address other than a netmask.
fn is_host_address(word: &str) -> bool {
    word.parse::<IpAddr>().is_ok() && !word.starts_with("255.")
}

/// Returns whether this word heads a column of hosts.
pub fn is_heading(word: &str) -> bool {
    HEADINGS.iter().any(|heading| word.eq_ignore_ascii_case(heading))
}

/// Returns whether the rest of a line is the end of a range: an address, or its last number.
fn is_range(first: &str, rest: &str) -> bool {
    let is_ip = |word: &str| word.parse::<IpAddr>().is_ok();
    let last =
        RANGE_SIGNS.iter().find_map(|sign| rest.strip_prefix(sign)?.split_whitespace().next());
    last.is_some_and(|last| is_ip(last) || last.parse::<u8>().is_ok()) && is_ip(first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typed_lists_invent_no_hosts() {
        let text = "IP
192.0.2.1 - 192.0.2.20
192.0.2.21 to 29
- 192.0.2.30
192.0.002.040
-----
192.0.2.50 - printer
\"192.0.2.60\" # gateway";
        let mut group = ImportedGroup::new("a");
        read(text, &mut group);
        let expected = r#"  - name: a
    # not imported: line 1: "IP" is a heading
    # not imported: line 2: "192.0.2.1 - 192.0.2.20" is a range; write a network such as 192.0.2.0/24, or each address
    # not imported: line 3: "192.0.2.21 to 29" is a range; write a network such as 192.0.2.0/24, or each address
    # not imported: line 5: invalid IPv4 address "192.0.002.040": some programs read leading zeros as octal; if they are not, write 192.0.2.40
    # not imported: line 6: "-----" is not a host name
    # not imported: line 7: "- printer" after the host 192.0.2.50
    targets:
      - 192.0.2.30
      - 192.0.2.50
      - 192.0.2.60
"#;
        assert_eq!(group.to_string(), expected);
    }
}
