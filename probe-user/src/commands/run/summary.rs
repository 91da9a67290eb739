//! The summary with which `heartprobe run HOST...` ends on a terminal.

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

pub struct HostResult {
    pub name: String,
    pub sent: u32,
    pub received: u32,
    pub times: RttStats,
    pub cause: Cause,
}

impl HostResult {
    fn loss(&self) -> Option<f64> {
        (self.sent > 0).then(|| 1.0 - f64::from(self.received) / f64::from(self.sent))
    }

    fn row(&self) -> [String; 8] {
        let figures = self.times.figures();
        let [min, mean, max, deviation] =
            [0, 1, 2, 3].map(|at| words::millis(figures.map(|millis| millis[at] / 1e3)));
        let (sent, received) = (self.sent.to_string(), self.received.to_string());
        [
            self.name.clone(),
            sent,
            received,
            words::loss(self.loss()),
            min,
            mean,
            max,
            deviation,
        ]
    }

    /// Orders by loss, and then by the mean round-trip time.
    fn badness(&self) -> i128 {
        let mean = self.times.figures().map_or(0.0, |[_, mean, ..]| mean);
        (((self.loss().unwrap_or(0.0) * 1e9) as i128) << 64) + (mean * 1e6) as i128
    }
}

/// Returns a row for each living host, then the silent hosts, and the totals last, where they stay
/// in sight.
pub fn text(hosts: Vec<HostResult>, elapsed: Duration) -> String {
    let all = counted(hosts.len(), "host");
    let (mut living, silent): (Vec<_>, Vec<_>) =
        hosts.into_iter().partition(|host| host.times.count() > 0);
    let replied = living.len();
    if replied > MAX_ROWS {
        sort_by_rank(&mut living, |host| -host.badness());
        living.truncate(FEW);
    }
    let head = [
        "host", "sent", "received", "loss", "min ms", "avg ms", "max ms", "mdev",
    ];
    let mut rows = vec![head.map(str::to_owned)];
    rows.extend(living.iter().map(HostResult::row));
    let text = fmt::from_fn(|f| {
        writeln!(f, "--- heartprobe statistics ---")?;
        if replied > 0 {
            write_table(f, &rows, Alignment::Right)?;
        }
        if replied > MAX_ROWS {
            writeln!(
                f,
                "and {} more, with no higher loss",
                number((replied - FEW) as u32)
            )?;
        }
        let (overdue, silent): (Vec<_>, Vec<_>) = silent
            .iter()
            .partition(|host| matches!(host.cause, Cause::RepliesOverdue(_)));
        let (pinged, others): (Vec<_>, Vec<_>) = silent.into_iter().partition(|host| host.sent > 0);
        write_silent(f, "no reply from", &pinged)?;
        write_silent(f, "no result for", &others)?;
        if !overdue.is_empty() {
            write_ranges(f, "no reply in time from", &overdue)?;
            writeln!(f, "  {OVERDUE_ADVICE}")?;
        }
        let elapsed = duration::rounded(elapsed.as_millis() as u64);
        writeln!(
            f,
            "{} of {all} replied in {elapsed}",
            number(replied as u32)
        )
    });
    text.to_string()
}

/// Gives a few hosts a line each, unless that would only repeat one cause.
fn write_silent(f: &mut fmt::Formatter<'_>, title: &str, hosts: &[&HostResult]) -> fmt::Result {
    if hosts.len() > FEW {
        return write_ranges(f, title, hosts);
    }
    if hosts.len() > MAX_REPEATS && hosts.iter().all(|host| host.cause == hosts[0].cause) {
        write_ranges(f, title, hosts)?;
        return writeln!(f, "  {}", hosts[0].cause);
    }
    for host in hosts {
        writeln!(
            f,
            "{}: {} sent, 0 received: {}",
            host.name, host.sent, host.cause
        )?;
    }
    Ok(())
}

/// Lists hosts. Consecutive IPv4 addresses form a range.
fn write_ranges(f: &mut fmt::Formatter<'_>, title: &str, hosts: &[&HostResult]) -> fmt::Result {
    let bits = |host: &HostResult| host.name.parse().ok().map(Ipv4Addr::to_bits);
    let mut ranges = hosts
        .chunk_by(|one, next| bits(one).is_some_and(|one| bits(next) == Some(one.wrapping_add(1))));
    let names = ranges.by_ref().take(FEW).map(|range| match range {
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
        let hosts = (1..=count).map(|host| HostResult {
            name: Ipv4Addr::from_bits((10 << 24) + host).to_string(),
            sent: 4,
            received: replies(host).len() as u32,
            times: replies(host)
                .iter()
                .map(|millis| millis * 1_000_000)
                .collect(),
            cause: Cause::PortClosed,
        });
        text(hosts.collect(), Duration::from_secs(4))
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
    fn shared_cause_of_silent_hosts_is_written_once() {
        let text = summary(11, |_| &[]);
        assert!(text.contains("11 hosts:  10.0.0.1-10.0.0.11\n"), "{text}");
        assert_eq!(text.matches(&Cause::PortClosed.to_string()).count(), 1);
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
        assert!(
            lines.len() < 24 && lines.iter().all(|line| line.len() < 80),
            "{text}"
        );
        assert!(
            lines[2].starts_with("10.0.0.201 ") && lines[3].starts_with("10.0.0.101 "),
            "{text}"
        );
        assert_eq!(text.matches("and 4,988 more").count(), 2, "{text}");
    }
}
