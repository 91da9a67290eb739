//! The part `requests`: how many requests fail behind a load balancer, with the guide's set-up and
//! without heartprobe. Each event has its own shop, and those of a table play at the same time.

use std::{
    thread,
    time::{Duration, Instant},
};

use heartprobe_tests::shop::{Balancer, Shop, ShopEvent, ShopPlan};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::{Plan, table};

const BALANCERS: [(Balancer, &str); 5] = [
    (Balancer::Haproxy, "HAProxy by the guide"),
    (Balancer::HaproxyAlone, "HAProxy alone"),
    (Balancer::HaproxyTuned, "HAProxy tuned"),
    (Balancer::Nginx, "nginx by the guide"),
    (Balancer::NginxAlone, "nginx alone"),
];

/// Hosts of a limited capacity cannot be shared, so each of these gets its own shop.
const LOADED_BALANCERS: usize = 2;

/// The loads, as percentages of the capacity, each with HAProxy's `maxconn`. A host works off five
/// requests in half of the check's timeout.
const LOADS: [(u32, Option<u32>); 3] = [(60, None), (85, None), (85, Some(5))];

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
    eprintln!("measuring failed requests: about eight minutes");
    without_limit();
    under_load();
}

fn without_limit() {
    let outcomes = ["requests each", "drained", "restarts", "pages", "jobs held"];
    let mut table =
        table::new(&[&["event"][..], &BALANCERS.map(|(_, name)| name), &outcomes].concat());
    let balancers = BALANCERS.map(|(balancer, _)| balancer);
    let rows = play_all(ShopEvent::ALL.map(|(event, _)| (event, event.plan(), &balancers[..])));
    for ((_, name), figures) in ShopEvent::ALL.into_iter().zip(rows) {
        let figures = figures.iter().map(ToString::to_string);
        table.add_row([name.to_owned()].into_iter().chain(figures));
    }
    println!("Failed requests, with 20 requests a second:\n\n{table}\n");
}

fn under_load() {
    let (balancers, names): (Vec<_>, Vec<_>) =
        BALANCERS[..LOADED_BALANCERS].iter().copied().unzip();
    let conditions = ["event", "load", "maxconn"];
    let mut table = table::new(&[&conditions[..], &names, &["requests each"]].concat());
    let rows = ShopEvent::UNDER_LOAD.iter().flat_map(|&(event, name)| {
        LOADS.map(|(load, max_connections)| (event, name, load, max_connections))
    });
    let shops = rows.clone().flat_map(|(event, _, load, max_connections)| {
        let plan = ShopPlan {
            load: Some(load),
            max_connections,
            ..event.plan()
        };
        balancers
            .chunks(1)
            .map(move |balancer| (event, plan, balancer))
    });
    for ((_, name, load, limit), shops) in rows.zip(play_all(shops).chunks(LOADED_BALANCERS)) {
        let figures = shops.iter().map(|figures| figures[0]).chain([shops[0][1]]);
        let limit = limit.map(|limit| limit.to_string()).unwrap_or_default();
        let row = [name.to_owned(), format!("{load} %"), limit].into_iter();
        table.add_row(row.chain(figures.map(|figure| figure.to_string())));
    }
    println!("Failed requests, with hosts that serve ten requests a second:\n\n{table}\n");
}

fn play_all<'a>(
    shops: impl IntoIterator<Item = (ShopEvent, ShopPlan, &'a [Balancer])>,
) -> Vec<Vec<usize>> {
    thread::scope(|scope| {
        let plays = shops.into_iter().map(|(event, plan, balancers)| {
            thread::sleep(STAGGER);
            scope.spawn(move || play(event, &plan, balancers))
        });
        let plays: Vec<_> = plays.collect();
        let figures = plays
            .into_iter()
            .map(|play| play.join().expect("the event plays"));
        figures.collect()
    })
}

/// Returns the failed requests of each balancer, and then the outcomes.
fn play(event: ShopEvent, plan: &ShopPlan, balancers: &[Balancer]) -> Vec<usize> {
    let mut shop = Shop::start(plan, balancers);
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
