//! The summary with which `heartprobe run HOST...` ends on a terminal, or with `--count`.

use std::{fmt, net::Ipv4Addr, time::Duration};

use heartprobe_incidents::text::number;
use heartprobe_live::ranking::sort_by_rank;
use heartprobe_values::{
    duration,
    table::{Alignment, write_table},
};
use heartprobe_verdicts::cause::Cause;

use crate::commands::{
    rtt_stats::RttStats,
    top::OVERDUE_ADVICE,
    words::{self, counted},
};

/// Up to this many living hosts each get a row: a full /24.
const MAX_ROWS: usize = 256;

/// The length of a list that is cut short.
const FEW: usize = 12;

/// How many hosts with the same cause still get a line each.
const MAX_REPEATS: usize = 3;

/// The width at which the list of silent hosts wraps.
const WIDTH: usize = 79;

/// What became of a host's scheduled pings.
#[derive(Clone, Copy, Debug, Default)]
pub struct PingCounts {
    /// As in `fping`, this includes the unsent pings, which therefore count as lost.
    pub sent: u32,
    pub unsent: u32,
    /// The replies that came after the timeout. They count as received.
    pub overdue: u32,
    pub times: RttStats,
}

impl PingCounts {
    pub const fn received(&self) -> u32 {
        self.times.count() as u32
    }

    /// Returns how many pings left, and have no reply.
    pub const fn unanswered(&self) -> u32 {
        self.sent - self.unsent - self.received()
    }
}

/// What a summary is of, and who reads it.
#[derive(Clone, Copy, Default)]
pub struct SummaryStyle {
    /// The hosts are from `--file`, so each is expected to reply.
    pub is_list: bool,
    /// A program reads it, so nothing is left out.
    pub is_piped: bool,
}

pub struct HostResult {
    pub name: String,
    pub pings: PingCounts,
    pub cause: Cause,
}

impl HostResult {
    pub const fn has_replied(&self) -> bool {
        self.pings.received() > 0
    }

    /// Returns its cause without the count of missed pings, which depends on when the run ended.
    fn reason(&self) -> Cause {
        match self.cause.clone() {
            Cause::Missed(_) => Cause::Missed(0),
            Cause::NoNeighbour(_) => Cause::NoNeighbour(0),
            Cause::Rejected(_, reason, by) => Cause::Rejected(0, reason, by),
            cause => cause,
        }
    }

    fn loss(&self) -> Option<f64> {
        let sent = self.pings.sent;
        let received = self.pings.received();
        (sent > 0).then(|| 1.0 - f64::from(received) / f64::from(sent))
    }

    fn row(&self) -> [String; 8] {
        let figures = self.pings.times.figures();
        let [min, mean, max, deviation] =
            [0, 1, 2, 3].map(|at| words::millis(figures.map(|millis| millis[at] / 1e3)));
        let sent = self.pings.sent.to_string();
        let received = self.pings.received().to_string();
        [self.name.clone(), sent, received, words::loss(self.loss()), min, mean, max, deviation]
    }

    /// Orders by loss, and then by the mean round-trip time.
    fn badness(&self) -> i128 {
        let mean = self.pings.times.figures().map_or(0.0, |[_, mean, ..]| mean);
        (((self.loss().unwrap_or(0.0) * 1e9) as i128) << 64) + (mean * 1e6) as i128
    }
}

/// Returns a row for each living host, the silent hosts, and the totals last, where they stay in
/// sight.
pub fn text(hosts: Vec<HostResult>, elapsed: Duration, style: SummaryStyle) -> String {
    let all = counted(hosts.len(), "host");
    let (mut living, silent): (Vec<_>, Vec<_>) =
        hosts.into_iter().partition(HostResult::has_replied);
    let replied = living.len();
    if replied > MAX_ROWS && !style.is_piped {
        sort_by_rank(&mut living, |host| -host.badness());
        living.truncate(FEW);
    }
    // On a terminal, a long table would push the silent hosts out of sight.
    let begins_with_silent = style.is_list && (style.is_piped || replied <= FEW);
    let text = fmt::from_fn(|f| {
        writeln!(f, "--- heartprobe statistics ---")?;
        if begins_with_silent {
            write_all_silent(f, &silent, style)?;
        }
        write_living(f, &living, replied - living.len())?;
        if !begins_with_silent {
            write_all_silent(f, &silent, style)?;
        }
        let elapsed = duration::rounded(elapsed.as_millis() as u64);
        writeln!(f, "{} of {all} replied in {elapsed}", number(replied as u32))
    });
    text.to_string()
}

/// Writes the table, and below it what its columns do not show.
fn write_living(f: &mut fmt::Formatter<'_>, hosts: &[HostResult], omitted: usize) -> fmt::Result {
    if hosts.is_empty() {
        return Ok(());
    }
    let head = ["host", "sent", "received", "loss", "min ms", "avg ms", "max ms", "mdev"];
    let mut rows = vec![head.map(str::to_owned)];
    rows.extend(hosts.iter().map(HostResult::row));
    write_table(f, &rows, Alignment::Right)?;
    if omitted > 0 {
        writeln!(f, "and {} more, with no higher loss", number(omitted as u32))?;
    }
    for HostResult { name, pings, .. } in hosts {
        if pings.unsent > 0 {
            writeln!(f, "{name}: {} could not be sent", counted(pings.unsent as usize, "ping"))?;
        }
        if pings.overdue > 0 {
            writeln!(f, "{name}: {}", words::overdue(pings.overdue))?;
        }
        if pings.overdue == pings.received() {
            writeln!(f, "  {OVERDUE_ADVICE}")?;
        }
    }
    Ok(())
}

fn write_all_silent(
    f: &mut fmt::Formatter<'_>,
    hosts: &[HostResult],
    style: SummaryStyle,
) -> fmt::Result {
    let (overdue, silent): (Vec<_>, Vec<_>) =
        hosts.iter().partition(|host| matches!(host.cause, Cause::RepliesOverdue(_)));
    let (pinged, others): (Vec<_>, Vec<_>) =
        silent.into_iter().partition(|host| host.pings.unanswered() > 0);
    write_silent(f, "no reply from", &pinged, style)?;
    write_silent(f, "no result for", &others, style)?;
    if !overdue.is_empty() {
        write_ranges(f, "no reply in time from", &overdue, style)?;
        writeln!(f, "  {OVERDUE_ADVICE}")?;
    }
    Ok(())
}

/// Gives a few hosts a line each, unless that would only repeat one cause.
fn write_silent(
    f: &mut fmt::Formatter<'_>,
    title: &str,
    hosts: &[&HostResult],
    style: SummaryStyle,
) -> fmt::Result {
    if hosts.len() > FEW {
        return write_ranges(f, title, hosts, style);
    }
    let mut rest = hosts.to_vec();
    while let Some(reason) = rest.first().map(|host| host.reason()) {
        let alike: Vec<_> = rest.extract_if(.., |host| host.reason() == reason).collect();
        // The lowest count of missed pings holds for all of them.
        let least = alike.iter().min_by_key(|host| host.cause.facts().number);
        if let Some(least) = least.filter(|_| alike.len() > MAX_REPEATS) {
            write_ranges(f, title, &alike, style)?;
            writeln!(f, "  {}", least.cause)?;
            continue;
        }
        for HostResult { name, pings, cause } in alike {
            writeln!(f, "{name}: {} sent, 0 received: {cause}", pings.sent)?;
        }
    }
    Ok(())
}

/// Lists hosts. Consecutive IPv4 addresses form a range, but those of a list only if they are many.
fn write_ranges(
    f: &mut fmt::Formatter<'_>,
    title: &str,
    hosts: &[&HostResult],
    style: SummaryStyle,
) -> fmt::Result {
    let bits = |host: &HostResult| host.name.parse().ok().map(Ipv4Addr::to_bits);
    let mut ranges = hosts
        .chunk_by(|one, next| bits(one).is_some_and(|one| bits(next) == Some(one.wrapping_add(1))))
        .flat_map(|range| {
            let names_each = style.is_list && range.len() <= MAX_ROWS;
            range.chunks(if names_each { 1 } else { range.len() })
        });
    let shown = if style.is_list || style.is_piped { usize::MAX } else { FEW };
    let names = ranges.by_ref().take(shown).map(|range| match range {
        [first, .., last] => format!("{}-{}", first.name, last.name),
        _ => range[0].name.clone(),
    });
    let mut names: Vec<_> = names.collect();
    let more: usize = ranges.map(<[_]>::len).sum();
    names.extend((more > 0).then(|| format!("and {} more", number(more as u32))));
    let mut line = format!("{title} {}:", counted(hosts.len(), "host"));
    for name in names {
        if line.len() + 2 + name.len() > WIDTH {
            writeln!(f, "{line}")?;
            line.clear();
        }
        line.extend(["  ", &name]);
    }
    writeln!(f, "{line}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the summary of hosts that got four pings each, and replied after these milliseconds.
    fn summary(count: u32, replies: fn(u32) -> &'static [u64]) -> String {
        styled(count, replies, SummaryStyle::default())
    }

    fn styled(count: u32, replies: fn(u32) -> &'static [u64], style: SummaryStyle) -> String {
        let hosts = (1..=count).map(|host| HostResult {
            name: Ipv4Addr::from_bits((10 << 24) + host).to_string(),
            pings: PingCounts {
                sent: 4,
                times: replies(host).iter().map(|millis| millis * 1_000_000).collect(),
                ..PingCounts::default()
            },
            cause: Cause::PortClosed,
        });
        text(hosts.collect(), Duration::from_secs(4), style)
    }

    #[test]
    fn network_has_rows_for_the_living_and_ranges_for_the_rest() {
        let text = summary(254, |host| match host {
            2 => &[1, 3, 1, 3],
            9 => &[20, 10, 60],
            _ => &[],
        });
        let expected = "--- heartprobe statistics ---
host      sent  received   loss  min ms  avg ms  max ms    mdev
10.0.0.2     4         4     0%   1.000   2.000   3.000   1.000
10.0.0.9     4         3  25.0%  10.000  30.000  60.000  21.602
no reply from 252 hosts:  10.0.0.1  10.0.0.3-10.0.0.8  10.0.0.10-10.0.0.254
2 of 254 hosts replied in 4 s
";
        assert_eq!(text, expected);
    }

    #[test]
    fn piped_list_names_every_host_and_the_silent_ones_first() {
        let style = SummaryStyle { is_list: true, is_piped: true };
        let text = styled(600, |host| if host % 6 < 3 { &[] } else { &[1] }, style);
        let (silent, living) = text.split_once("mdev").unwrap();
        assert_eq!([silent, living].map(|part| part.matches("10.0.").count()), [300, 300]);
    }

    #[test]
    fn shared_cause_of_silent_hosts_is_written_once() {
        let text = summary(11, |_| &[]);
        assert!(text.contains("11 hosts:  10.0.0.1-10.0.0.11\n"), "{text}");
        assert_eq!(text.matches(&Cause::PortClosed.to_string()).count(), 1);
    }

    #[test]
    fn silent_hosts_share_a_line_although_their_counts_differ() {
        let host = |host: u32| HostResult {
            name: format!("192.0.2.{host}"),
            pings: PingCounts { sent: 8, ..PingCounts::default() },
            cause: match host {
                9 => Cause::NameUnresolved,
                _ => Cause::Missed(7 + host % 2),
            },
        };
        let hosts = (1..=9).map(host).collect();
        let expected = "--- heartprobe statistics ---
no reply from 8 hosts:  192.0.2.1-192.0.2.8
  no reply to 7 probes in a row
192.0.2.9: 8 sent, 0 received: the host's DNS name does not resolve
0 of 9 hosts replied in 8 s
";
        let style = SummaryStyle::default();
        assert_eq!(text(hosts, Duration::from_secs(8), style), expected);
    }

    #[test]
    fn large_fleet_fits_a_terminal_with_the_worst_hosts_first() {
        let text = summary(10_000, |host| match host {
            201 => &[1],
            101 => &[9; 4],
            _ if host % 2 == 0 => &[],
            _ => &[1; 4],
        });
        let lines: Vec<_> = text.lines().collect();
        assert!(lines.len() < 24 && lines.iter().all(|line| line.len() < 80), "{text}");
        assert!(
            lines[2].starts_with("10.0.0.201 ") && lines[3].starts_with("10.0.0.101 "),
            "{text}"
        );
        assert_eq!(text.matches("and 4,988 more").count(), 2, "{text}");
    }
}
