//! Jobs and recurring maintenance.

use heartprobe_config::{Config, testing};

use super::*;

fn read(text: &str) -> Result<Config, String> {
    testing::read(text, &[SECTION])
}

fn says(text: &str) -> String {
    read(text).expect_err("it should be refused")
}

#[test]
fn jobs_need_no_host_and_can_be_yearly() {
    let config = read("jobs:\n- {name: a, every: 366d, grace: 170h}\n- {name: a, host: db-1, cron: '@monthly', time_zone: UTC}").unwrap();
    let settings = config.features.get::<JobSettings>();
    let jobs = settings.jobs.iter().map(|job| {
        (job.id(), job.schedule.rhythm.to_string(), job.schedule.max_duration.as_secs() / 3_600)
    });
    assert_eq!(
        jobs.collect::<Vec<_>>(),
        [("a".into(), "every 366d".into(), 170), ("db-1/a".into(), "@monthly (UTC)".into(), 1)]
    );
}

#[test]
fn mistakes_in_jobs_and_maintenance_are_named() {
    for (text, said) in [
        ("jobs: [{name: a}]", "exactly one schedule"),
        ("jobs: [{name: a, every: 1h, cron: '@daily'}]", "exactly one schedule"),
        ("jobs: [{every: 1h}]", "jobs[0].name: missing"),
        ("jobs: [{name: a, every: 367d}]", "out of range"),
        ("jobs: [{name: a/b, every: 1h}]", "cannot contain /"),
        ("jobs: [{name: a, every: 1h}, {name: a, every: 2h}]", "duplicate job a"),
        ("jobs: [{name: a, every: 1h, hosts: web}]", "for example group=db"),
        ("jobs: [{name: a, every: 1h, hosts: group=web, host: b}]", "either host or hosts"),
        (
            "jobs: [{name: a, every: 1h, hosts: a=b}, {name: a, every: 2h, hosts: a=b}]",
            "duplicate job a on a=b",
        ),
        ("jobs: [{name: a, every: 1h, failed_after: 0}]", "expected 1 to 10"),
        ("jobs: [{name: a, cron: '0 2 31 2 *'}]", "never matches"),
        ("jobs: [{name: a, every: 1h, time_zone: Berlin}]", "unknown time zone"),
        ("jobs: [{name: a, every: 1h, token_file: sesame}]", "no such file"),
        (
            "maintenance: [{name: a, hosts: web, cron: '@daily', duration: 1h}]",
            "for example group=web",
        ),
        ("maintenance: [{name: a, hosts: group=web, cron: '@daily'}]", "duration: missing"),
    ] {
        let all = says(&format!("groups: [{{name: web, targets: [192.0.2.1]}}]\n{text}"));
        assert!(all.contains(said) && all.lines().count() == 1, "{text}: {all}");
    }
}
