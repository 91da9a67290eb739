//! The part `requests`: how many requests fail behind a load balancer, with the guide's set-up and
//! without heartprobe. Each event has its own shop, and all play at the same time.

use std::{
    thread,
    time::{Duration, Instant},
};

use heartprobe_tests::shop::{Balancer, Shop, ShopEvent};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::{Plan, table};

const BALANCERS: [(Balancer, &str); 5] = [
    (Balancer::Haproxy, "HAProxy by the guide"),
    (Balancer::HaproxyAlone, "HAProxy alone"),
    (Balancer::HaproxyTuned, "HAProxy tuned"),
    (Balancer::Nginx, "nginx by the guide"),
    (Balancer::NginxAlone, "nginx alone"),
];

/// Long enough for a dead host to page.
const LENGTH: Duration = Duration::from_secs(170);

/// When each host tries its cron job, counted from the event's last step.
const JOB_TIME: Duration = Duration::from_secs(20);

/// Keeps the shops' starts from starving each other.
const STAGGER: Duration = Duration::from_secs(2);

pub fn run(_: &Plan) {
    // A deadlocked application keeps its connections open.
    let files = getrlimit(Resource::Nofile);
    let _ = setrlimit(
        Resource::Nofile,
        Rlimit {
            current: files.maximum,
            ..files
        },
    );
    eprintln!("measuring failed requests: about four minutes");
    let outcomes = ["requests each", "drained", "restarts", "pages", "jobs held"];
    let mut table = table::new(&[&["event"][..], &BALANCERS.map(|own| own.1), &outcomes].concat());
    thread::scope(|scope| {
        let plays = ShopEvent::ALL.map(|(event, name)| {
            thread::sleep(STAGGER);
            (name, scope.spawn(move || play(event)))
        });
        for (name, play) in plays {
            let figures = play.join().expect("the event plays");
            let figures = figures.iter().map(ToString::to_string);
            table.add_row([name.to_owned()].into_iter().chain(figures));
        }
    });
    println!("Failed requests, with six hosts and 20 requests a second:\n\n{table}\n");
}

/// Returns the figures of one row.
fn play(event: ShopEvent) -> Vec<usize> {
    let mut shop = Shop::start(&BALANCERS.map(|own| own.0));
    let start = Instant::now();
    thread::sleep(STAGGER);
    event.play(&mut shop);
    thread::sleep(JOB_TIME);
    let held_jobs = shop.hosts.iter().filter(|host| !host.runs_job()).count();
    thread::sleep(LENGTH.saturating_sub(start.elapsed()));
    let counts = shop.count_requests();
    let outcomes = [
        counts[0].sent as usize,
        shop.ever_drained().len(),
        shop.restarted().len(),
        shop.pages().len(),
        held_jobs,
    ];
    counts
        .iter()
        .map(|count| count.failed as usize)
        .chain(outcomes)
        .collect()
}
