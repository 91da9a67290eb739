//! How long the API takes to answer about a million targets.

use std::time::{Duration, Instant};

use heartprobe_tests::net::Net;

use crate::{
    million::run_million,
    table::{self, digits, median, time},
};

/// What is asked, and for which path.
const QUESTIONS: [(&str, &str); 8] = [
    ("100 targets", "targets"),
    (
        "100 targets that do not answer, the worst first",
        "targets?state=dead,critical&order=worst",
    ),
    ("the last 100 changes", "targets?order=newest"),
    (
        "targets by a part of their address",
        "targets?text=10.15.255.",
    ),
    ("one target", "targets/fleet/10.15.255.7"),
    ("the state of every target", "states"),
    ("the groups", "groups"),
    ("the summary", "summary"),
];

/// Each question is asked so often.
const TIMES: usize = 11;

/// Measures and prints.
pub fn run() {
    let net = Net::new();
    // The million is pinged once an hour, so it has no verdicts yet.
    let silent = "- {name: silent, interval: 200ms, timeout: 100ms, targets: [198.18.64.0/24]}\n";
    let daemon = run_million(&net, silent);
    daemon.until(
        "the silent hosts are dead",
        Duration::from_mins(1),
        |scrape| scrape.targets("dead") >= 254,
    );
    let mut answers = table::new(&["", "time", "at the most", "size"]);
    for (what, path) in QUESTIONS {
        let path = format!("/api/v1/{path}");
        let mut size = 0;
        let times: Vec<f64> = (0..TIMES)
            .map(|_| {
                let begin = Instant::now();
                let answer = daemon.get(&path).expect("it answers");
                let took = begin.elapsed().as_secs_f64();
                assert_eq!(answer.status, 200, "{path}: {}", answer.body);
                size = answer.body.len();
                assert!(!answer.body.contains("\"targets\":[]"), "{path} is empty");
                took
            })
            .collect();
        let longest = times.iter().copied().fold(0.0, f64::max);
        answers.add_row([
            what.to_owned(),
            time(median(times)),
            time(longest),
            format!("{} kB", digits(size as f64 / 1e3)),
        ]);
    }
    println!("The API with a million targets\n\n{answers}\n");
    println!(
        "Medians of {TIMES}. Aims: 100 targets under 50 ms, the state of every target under 200 ms.\n"
    );
}
