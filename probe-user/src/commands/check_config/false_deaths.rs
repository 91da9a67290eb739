//! What the time to detect buys: the false deaths that loss would cause.

use std::fmt;

use heartprobe_config::Config;
use heartprobe_values::{
    duration::show,
    table::{Alignment, write_table},
};

/// Writes a line for each pinged class. `hosts` has the number of IPv4 and IPv6 hosts of each.
pub fn write(f: &mut fmt::Formatter<'_>, config: &Config, hosts: &[[u64; 2]]) -> fmt::Result {
    let headings =
        ["group", "dead within", "retries", "false deaths a year at 1 % loss", "at 10 % loss"];
    let mut rows = vec![headings.map(str::to_owned)];
    let classes = config.classes.iter().zip(hosts.iter().map(|[v4, v6]| v4 + v6));
    for (class, hosts) in classes.filter(|(class, hosts)| class.pinged && *hosts > 0) {
        let [light, heavy] =
            [0.01, 0.1].map(|loss| rounded(class.false_deaths_a_year(loss) * hosts as f64));
        rows.push([
            config.groups[class.group as usize].name.to_string(),
            show(class.time_to_miss(class.policy.dead_after)),
            class.retry_plan(0.0).count.to_string(),
            light,
            heavy,
        ]);
    }
    if rows.len() == 1 {
        return Ok(());
    }
    writeln!(f)?;
    write_table(f, &rows, Alignment::Right)
}

fn rounded(deaths: f64) -> String {
    match deaths {
        ..0.01 => "<0.01".to_owned(),
        ..10.0 => format!("{deaths:.2}"),
        _ => format!("{deaths:.0}"),
    }
}
