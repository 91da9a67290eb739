//! Who is drained, restarted and paged with the set-up of the guides.

use std::{fs, thread::sleep, time::Duration};

use heartprobe_tests::{
    behaviour::{answer, silent},
    daemon::{Daemon, folder, heartprobe},
    net::Net,
    peer::Host,
    process::eventually,
    require_root,
    shop::{Balancer, HOSTS, Mode, Shop, ShopEvent, ShopPlan, WebHost, guide},
};

const NONE: [&str; 0] = [];

fn play(event: ShopEvent) -> Shop {
    let mut shop = Shop::start(&event.plan(), &[Balancer::Haproxy]);
    event.play(&mut shop);
    shop
}

#[track_caller]
fn until_drained(shop: &Shop, hosts: &[&str]) {
    shop.until(&format!("{hosts:?} are drained"), |shop| shop.drained() == hosts);
}

#[track_caller]
fn until_out_of_service(shop: &Shop, hosts: &[&str]) {
    shop.until(&format!("{hosts:?} are out of service"), |shop| shop.out_of_service() == hosts);
}

#[track_caller]
fn assert_no_restart_or_page(shop: &Shop) {
    assert_eq!(shop.restarted(), NONE, "{}", shop.log());
    assert_eq!(shop.pages(), NONE, "{}", shop.log());
}

#[test]
fn deadlock_is_drained_and_restarted_without_a_page_and_runs_no_job() {
    require_root!("haproxy", "curl");
    let shop = play(ShopEvent::Deadlock);
    until_drained(&shop, &["web-2"]);
    assert!(shop.hosts[0].runs_job() && !shop.hosts[1].runs_job());
    until_drained(&shop, &[]);
    assert!(shop.hosts[1].runs_job());
    assert_eq!(shop.restarted(), ["web-2"]);
    assert_eq!(shop.pages(), NONE);
    let steps =
        ["drained by rule drain", "rule restart runs its command", "has finished (restarted)"];
    shop.until("the history has all steps", |shop| {
        let history = shop.run_on_monitor("heartprobe events --target web-2 --actions");
        steps.iter().all(|step| history.contains(step))
    });
}

#[test]
fn hosts_without_power_leave_and_page() {
    require_root!("haproxy", "curl");
    let shop = play(ShopEvent::TwoPowerLosses);
    until_out_of_service(&shop, &["web-2", "web-3"]);
    shop.until("a page", |shop| shop.pages().concat().contains("web-2"));
    assert!(!shop.log().contains("action restart: start"), "{}", shop.log());
}

#[test]
fn upgrade_of_agents_drains_no_host_but_a_reboot_does() {
    require_root!("haproxy", "curl");
    let mut shop = Shop::start(&ShopPlan::default(), &[Balancer::Haproxy]);
    shop.hosts.iter_mut().for_each(WebHost::stop_agent);
    sleep(Duration::from_secs(5));
    shop.hosts.iter_mut().for_each(|host| host.start_agent(""));
    shop.until("the agents are back", |shop| shop.hosts.iter().all(WebHost::runs_job));
    assert_eq!(shop.ever_drained(), NONE, "{}", shop.log());

    ShopEvent::Shutdown.play(&mut shop);
    until_out_of_service(&shop, &["web-2"]);
    shop.until("nginx loses the host", |shop| !shop.nginx_has_all_hosts());
    shop.hosts[1].boot(Duration::from_secs(15));
    shop.until("nginx has the host", Shop::nginx_has_all_hosts);
    assert!(shop.hosts[1].runs_job(), "it is back before its application");
    until_out_of_service(&shop, &[]);
    assert_no_restart_or_page(&shop);
}

#[test]
fn deploy_drains_each_host_and_loses_no_request() {
    require_root!("haproxy", "nginx", "curl");
    let mut shop = Shop::start(&ShopPlan::default(), &[Balancer::Haproxy, Balancer::Nginx]);
    ShopEvent::Deploy.play(&mut shop);
    until_drained(&shop, &[]);
    for host in HOSTS {
        let command = format!("heartprobe events --maintenance --target {host}");
        shop.until("the window's end", |shop| shop.run_on_monitor(&command).contains("has ended"));
        let events = shop.run_on_monitor(&command);
        let (during, after) = events.split_once("has ended").unwrap();
        assert!(during.contains("zombie -> up") && !after.contains("->"), "{events}");
    }
    assert_eq!(shop.ever_drained(), HOSTS);
    for count in shop.count_requests() {
        assert!(count.sent > 0 && count.failed == 0, "{count:?}");
    }
    assert_no_restart_or_page(&shop);
}

#[test]
fn faults_of_heartprobe_leave_all_hosts_in_service() {
    require_root!("haproxy", "curl");
    let mut shop = Shop::start(&ShopPlan::default(), &[Balancer::Haproxy]);
    let until_all_serve = |shop: &Shop| {
        shop.until("the rule gives up", |shop| {
            let status = shop.status();
            status.contains("action nginx is held back for 6 hosts of web: no host there is up")
        });
        shop.until("nginx has all hosts", Shop::nginx_has_all_hosts);
        until_out_of_service(shop, &[]);
    };
    let until_all_are_up = |shop: &Shop| {
        shop.until("all services are up", |shop| {
            let status = shop.status();
            status.contains("12 up") && !status.contains("held back")
        });
    };
    shop.hosts.iter_mut().for_each(WebHost::stop_agent);
    until_all_serve(&shop);
    shop.hosts.iter_mut().for_each(|host| host.start_agent(""));
    until_all_are_up(&shop);

    shop.use_wrong_key(true);
    until_all_serve(&shop);
    shop.use_wrong_key(false);
    until_all_are_up(&shop);

    shop.hosts.iter().for_each(|host| host.block_monitor(true));
    until_all_serve(&shop);
    // HAProxy still notices a failure.
    shop.set(1, Mode::Failing(500));
    until_out_of_service(&shop, &["web-2"]);
}

#[test]
fn window_for_the_whole_group_drains_only_a_host_that_fails() {
    require_root!("haproxy", "curl");
    let shop = play(ShopEvent::GroupWindow);
    shop.set(3, Mode::Unhealthy);
    until_drained(&shop, &["web-4"]);
    shop.set(3, Mode::Serving);
    until_drained(&shop, &[]);
    shop.until("nginx has all hosts", Shop::nginx_has_all_hosts);
    assert_eq!(shop.ever_drained(), ["web-4"]);
    assert!(!shop.status().contains("held back"), "{}", shop.status());
}

#[test]
fn slow_starter_is_not_killed() {
    require_root!("haproxy", "curl");
    let shop = play(ShopEvent::SlowStart);
    until_drained(&shop, &["web-2"]);
    until_drained(&shop, &[]);
    assert_no_restart_or_page(&shop);
}

#[test]
fn shared_failure_pages_once_drains_no_host_and_restarts_nothing() {
    require_root!("haproxy", "curl");
    let mut shop = play(ShopEvent::SharedFailure);
    shop.until("a page", |shop| !shop.pages().is_empty());
    shop.until("the script skips a host", |shop| {
        let line = "not restarted: the application responds with status 200";
        shop.log().contains(line) && shop.status().contains(&format!("(last output: {line})"))
    });
    assert!(!eventually(Duration::from_secs(3), || !shop.restarted().is_empty()));
    let status = shop.status();
    assert!(
        status.contains("action drain is held back for 6 hosts of web: no host there is up"),
        "{status}"
    );
    let page = shop.pages().concat();
    assert!(!(page + &status).contains(" drained"), "{:?} {status}", shop.pages());
    assert_eq!((shop.drained().len(), shop.pages().len()), (0, 1), "{:?}", shop.pages());
    assert_eq!(shop.count_requests()[0].failed, 0);
}

#[test]
fn host_in_a_window_serves_again_when_the_other_fails() {
    require_root!("haproxy", "curl");
    let shop = play(ShopEvent::FailureBesideWindow);
    until_drained(&shop, &["web-2"]);
    assert_eq!(shop.ever_drained()[0], "web-1");
    let rows = shop.run_on_monitor("heartprobe targets web-1");
    assert!(rows.contains("rule drain held back by at_most"), "{rows}");
    // This is what nginx answers for a dead application.
    shop.set(1, Mode::Failing(502));
    let restart = "HEARTPROBE_ADDRESS=192.0.2.12 restart-app";
    assert_eq!(shop.run_on_monitor(restart).trim(), "restarted");
    assert_eq!(shop.restarted(), ["web-2"]);
    until_drained(&shop, &["web-1"]);
    assert!(shop.status().contains("up but drained: web-1\n"));
}

#[test]
fn failover_runs_only_when_the_primary_dies() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let promoted = files.path().join("promoted");
    let note = format!("sh, -c, 'echo $HEARTPROBE_TARGET >>{}'", promoted.display());
    // Without the wait, a wrong start shows at once.
    let rule = guide::block("actions", "name: failover").replace("for: 1m", "for: 0s");
    let config = rule.replace("/usr/local/bin/promote-standby", &note)
        + "jobs: [{name: backup, host: db-1.example.org, every: 1d}]
groups: [{name: db, interval: 1s, targets: [{name: db-1.example.org, address: 198.19.0.1}, 198.19.0.2]}]";
    let [primary, standby] = ["198.19.0.1", "198.19.0.2"].map(|at| Host::start(&net.fleet, at));
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    let within = Duration::from_mins(1);
    daemon.until_targets(2, "up", within);

    let backup = "beat --to 198.18.0.1 --host db-1.example.org --job backup -- false";
    net.fleet.enter(|| heartprobe().args(backup.split(' ')).output().unwrap());
    standby.now(silent());
    daemon.until("two pages", within, |scrape| {
        scrape.sum("heartprobe_incident_affected", &[("severity", "critical")]) == 2
    });
    assert!(!eventually(Duration::from_secs(3), || promoted.exists()));

    standby.now(answer());
    primary.now(silent());
    let has_run = || fs::read_to_string(&promoted).is_ok_and(|text| text == "db-1.example.org\n");
    assert!(eventually(within, has_run), "{}", daemon.log());
}
