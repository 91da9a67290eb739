//! `heartprobe cluster`: what a monitor knows of its cluster.

use std::{fmt, process::ExitCode, time::Duration};

use clap::{Args, Subcommand};
use heartprobe_live::maintenance::with_author;
use heartprobe_values::{
    duration,
    table::{Alignment, write_table},
};
use heartprobe_verdicts::verdict::State;
use heartprobe_web::api::cluster::{ClusterReport, MemberReport, TargetReport};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::api::ApiArgs;

/// Show the members and votes of a cluster
#[derive(Debug, Args)]
pub struct ClusterArgs {
    #[command(subcommand)]
    question: ClusterQuestion,
}

#[derive(Debug, Subcommand)]
enum ClusterQuestion {
    /// Show the monitors of the cluster, their versions, and which one leads
    ///
    /// Exits with 0 if all monitors are connected and fit, with 1 if not, with 2 if there is no answer.
    Status(ApiArgs),
    /// Show the opinion of each monitor on a host
    ///
    /// Exits with 0 if the host is up or overloaded, with 1 if it is in another state, with 2 if there is no answer.
    Votes {
        /// The host, as its label `target` shows it, or GROUP/HOST
        host: String,
        /// The group of the host; without it, the hosts with that name in all groups
        #[arg(long)]
        group: Option<String>,
        #[command(flatten)]
        api: ApiArgs,
    },
}

impl ClusterArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        match self.question {
            ClusterQuestion::Status(api) => api.get("cluster", status),
            ClusterQuestion::Votes { host, group, api } => {
                let encode = |text: &str| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
                let target = format!("target={}", encode(&host));
                let group = group.map(|group| format!("&group={}", encode(&group)));
                let path = format!("cluster/votes?{target}{}", group.unwrap_or_default());
                api.get(&path, |targets: &Vec<TargetReport>| votes(targets))
            }
        }
    }
}

/// Shows a cluster. Returns whether all is well.
fn status(report: &ClusterReport) -> (String, bool) {
    let yes_or_no = |is_so| if is_so { "yes" } else { "no" }.to_owned();
    let titles = ["monitor", "address", "connected", "fit", "clock", "version"];
    let mut rows = vec![titles.map(str::to_owned)];
    for member in &report.members {
        let fit = match member {
            MemberReport { live: false, .. } => "unknown".to_owned(),
            MemberReport { fit: true, .. } => yes_or_no(true),
            member => format!("no: {}", member.unfit_reasons.join(", ")),
        };
        let connected = match member {
            MemberReport { indirect: true, .. } => "only through others".to_owned(),
            MemberReport { live: true, heard: false, .. } => "only by UDP".to_owned(),
            member => yes_or_no(member.live),
        };
        rows.push([
            member.name.clone(),
            member.address.clone(),
            connected,
            fit,
            clock(member.clock_offset_seconds),
            member.version.as_deref().unwrap_or("unknown").to_owned(),
        ]);
    }
    let table = fmt::from_fn(|f| write_table(f, &rows, Alignment::Left));
    let ClusterReport { monitor, targets, .. } = report;
    let quorum = if report.quorum { "yes" } else { "no, so no host can be dead here" };
    let leader = report.leader.as_deref().unwrap_or("none");
    let unheard = report.unheard.as_ref();
    let unheard = unheard.map_or_else(String::new, |unheard| format!("wrong: {unheard}\n"));
    let text = format!(
        "seen by: {monitor}, which observes {targets} targets\n\
         connected with most monitors: {quorum}\n\
         leader: {leader}\n{unheard}\n{table}"
    );
    let mut members = report.members.iter();
    let is_well = |member: &MemberReport| member.live && member.heard && member.fit;
    (text, report.quorum && members.all(is_well))
}

/// Shows the offset of a monitor's clock, given in seconds.
fn clock(offset: Option<i64>) -> String {
    let show = |seconds: i64| duration::show(Duration::from_secs(seconds.unsigned_abs()));
    match offset {
        None => "unknown".to_owned(),
        Some(0) => "in sync".to_owned(),
        Some(seconds @ 1..) => format!("{} ahead", show(seconds)),
        Some(seconds) => format!("{} behind", show(seconds)),
    }
}

/// Shows the votes on targets. Returns whether all of them are good.
fn votes(targets: &[TargetReport]) -> (String, bool) {
    let show = |target: &TargetReport| {
        let TargetReport { id, state, since, .. } = target;
        let mut rows = vec![["monitor", "vote"].map(str::to_owned)];
        rows.extend(target.votes.iter().map(|vote| {
            let state = vote.state.as_deref().unwrap_or("none");
            [vote.monitor.clone(), state.to_owned()]
        }));
        let table = fmt::from_fn(|f| write_table(f, &rows, Alignment::Left));
        let author = target.maintenance_author.as_deref();
        let maintenance = target.maintenance.as_ref().map(|why| with_author(why, author));
        let maintenance =
            maintenance.map_or_else(String::new, |why| format!("in maintenance: {why}\n"));
        format!("{id}: {state} since {since}: {}\n{maintenance}{table}", target.cause)
    };
    let is_good = |target: &TargetReport| {
        let good = [State::Up, State::Overloaded].map(State::name);
        good.contains(&&*target.state)
    };
    let texts: Vec<_> = targets.iter().map(show).collect();
    (texts.join("\n"), targets.iter().all(is_good))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_offset_has_a_direction() {
        let shown = [None, Some(0), Some(90), Some(-3600)].map(clock);
        assert_eq!(shown, ["unknown", "in sync", "1m30s ahead", "1h behind"]);
    }
}
