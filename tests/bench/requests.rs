//! The part `requests`: how many requests fail behind a load balancer, with the guide's set-up and
//! without heartprobe. Each event has its own shop, and several shops play at the same time.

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

/// Hosts of a limited capacity cannot be shared, so each of these gets its own shop. The pairs play
/// one after the other, which halves the load on the machine.
const LOADED_PAIRS: [[(Balancer, &str); 2]; 2] =
    [[BALANCERS[0], BALANCERS[1]], [BALANCERS[3], BALANCERS[4]]];

/// Long enough for a dead host to page.
const LENGTH: Duration = Duration::from_secs(170);

/// Long enough for a restart to end a deadlock.
const LOADED_LENGTH: Duration = Duration::from_secs(90);

/// When each host tries its cron job, counted from the event's last step.
const JOB_TIME: Duration = Duration::from_secs(20);

/// Keeps the shops' starts from starving each other.
const STAGGER: Duration = Duration::from_secs(2);

pub fn run(_: &Plan) {
    // A deadlocked application keeps its connections open.
    let files = getrlimit(Resource::Nofile);
    let _ = setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files });
    eprintln!("measuring failed requests: about nine minutes");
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
    let names = LOADED_PAIRS.as_flattened().iter().map(|(_, name)| *name);
    let head: Vec<_> = ["event", "load"].into_iter().chain(names).collect();
    let mut table = table::new(&[&head[..], &["requests each"]].concat());
    let [haproxy, nginx] = LOADED_PAIRS.map(|pair| {
        let balancers = pair.map(|(balancer, _)| balancer);
        play_all(ShopEvent::UNDER_LOAD.iter().flat_map(|&(event, _, load)| {
            let plan = ShopPlan { load: Some(load), ..event.plan() };
            balancers.chunks(1).map(move |one| (event, plan, one))
        }))
    });
    let rows = haproxy.chunks(2).zip(nginx.chunks(2));
    for ((_, name, load), (haproxy, nginx)) in ShopEvent::UNDER_LOAD.into_iter().zip(rows) {
        let failed = haproxy.iter().chain(nginx).map(|figures| figures[0]);
        let figures = failed.chain([haproxy[0][1]]);
        let row = [name.to_owned(), format!("{load} %")].into_iter();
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
        let figures = plays.into_iter().map(|play| play.join().expect("the event plays"));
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
    let length = plan.load.map_or(LENGTH, |_| LOADED_LENGTH);
    thread::sleep(length.saturating_sub(start.elapsed()));
    let counts = shop.count_requests();
    let outcomes = [
        counts[0].sent as usize,
        shop.ever_drained().len(),
        shop.restarted().len(),
        shop.pages().len(),
        held_jobs,
    ];
    counts.iter().map(|count| count.failed as usize).chain(outcomes).collect()
}
