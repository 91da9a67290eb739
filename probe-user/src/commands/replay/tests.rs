use std::fmt::Write as _;

use serde_json::{Value, json};

use super::*;

const CONFIG: &str = "
defaults: {probe: icmp, incident_after: 1m}
groups:
  - {name: web, targets: [{name: web-1, address: 192.0.2.1}, {name: twin, address: 192.0.2.2}, 198.18.0.0/24]}
  - {name: lab, targets: [{name: twin, address: 192.0.2.3}, {name: tor, address: 192.0.2.4}, 198.18.1.0/24]}
  - {name: rack, parents: [lab/tor], targets: [198.18.2.1, 198.18.2.2, 198.18.2.3]}
maintenance:
  - {name: patches, hosts: group=web, cron: '0 2 * * *', duration: 30m, time_zone: UTC}
";

/// 2026-01-31 03:00 UTC.
const THREE: u64 = 1_769_828_400_000;

fn configuration() -> (config::Config, Arc<Fleet>) {
    let mut config = config::testing::read(CONFIG, &[]).unwrap();
    let mut fleet = config.take_fleet(|_| None).succeed(&Fleet::default(), &[]);
    fleet.targets[0].as_mut().unwrap().origin = heartprobe_fleet::Origin::Listed;
    (config, fleet.into())
}

/// Returns the start and the end of each outage in a file.
fn read(text: &str) -> Result<Vec<(u64, Option<u64>)>, String> {
    let outages = file::parse(text, &configuration().1).map_err(|error| error.to_string())?;
    Ok(outages.known.iter().map(|one| (one.start, one.end)).collect())
}

fn replay(text: &str) -> (String, Value) {
    let (config, fleet) = configuration();
    let mut outages = file::parse(text, &fleet).unwrap();
    let configured = maintenance::configured(&config.maintenance, &outages, &fleet);
    outages.maintenance.extend(configured);
    let outcome = play(&fleet, (*config.incidents).clone(), &outages, &TimeZone::UTC);
    (outcome.text(&outages, &TimeZone::UTC), outcome.json(&outages, &fleet))
}

/// Returns the time of day and the number of hosts of each notification.
fn notified(text: &str) -> Vec<String> {
    let json = replay(text).1;
    let line = |one: &Value| {
        let time = one["time"].as_str().unwrap();
        let hosts = one["hosts"].as_array().unwrap();
        format!("{} {}", &time[11..16], hosts.len())
    };
    json["notifications"].as_array().unwrap().iter().map(line).collect()
}

/// Returns a file of events. Each has its minute after three, and its further cells.
fn events(rows: &[(u64, &str)]) -> String {
    let mut text = "time,group,target,from,to,cause\n".to_owned();
    for (minute, cells) in rows.iter().rev() {
        writeln!(text, "2026-01-31T03:{minute:02}:00Z,{cells}").unwrap();
    }
    text
}

#[test]
fn spreadsheets_and_scripts_give_the_same_outages() {
    for text in [
        "target,start,end\nweb-1,60,90\nweb-1,120,\nweb-1,,30\n",
        "Outages\n\nEnd;Cause;Target;Start\n1970-01-01T00:01:30Z;\"a;b\"; web/web-1 ;60\n;;;\n;;web-1;120\n30;;web-1;",
        "Host,Start,End\nweb-1,1970/1/1 0:01 UTC,90\nend,start,target\nNULL,120,web-1\n30,\\N,web-1\n",
        "group,target,start,end\nlab,twin,60,90\nweb,web/twin,120,\n,web-1,,30\nlab,web-1,1,2\n",
    ] {
        let expected = [(60_000, Some(90_000)), (120_000, None), (ALWAYS, Some(30_000))];
        assert_eq!(read(text).unwrap(), expected, "{text}");
    }
    let seconds = read("target,start,end\nweb-1,60,46053\n").unwrap();
    assert_eq!(seconds, [(60_000, Some(46_053_000))]);
}

#[test]
fn own_exports_are_read() {
    let view = "cluster,group_name,target,labels,started,ended,planned,cause
fra,web,twin,{},2026-01-31 03:00:00+00,2026-01-31 04:01:00+01,f,
fra,web,twin,{},2026-01-31 05:00:00+00,,t,";
    let events = events(&[(0, "web,twin,critical,dead"), (1, "web,twin,dead,up")]);
    for text in [view, &events] {
        assert_eq!(read(text).unwrap(), [(THREE, Some(THREE + 60_000))]);
    }
}

#[test]
fn errors_name_the_line_and_the_value() {
    for (row, expected) in [
        ("web-1,01/02/2026 10:00,", "line 2: invalid time \"01/02/2026 10:00\""),
        ("web-1,1798000000000,", "line 2: invalid time"),
        ("web-1,46023.5,", "line 2: invalid time"),
        ("web-1,46053,46055", "line 2: 46053 looks like a date"),
        ("web-1,20260110,1798000000", "line 2: 20260110 looks like a date"),
        ("web-1,2h,", "line 2: invalid time"),
        ("web-1,60,#N/A", "line 2: invalid time"),
        ("web-1,90,60", "line 2: the end is before the start"),
        (",60,90", "line 2: the target is missing"),
        ("web-1,60,90,\"disk\nweb-1,120,", "line 2 opens a quote"),
        ("web-1,60,90,\"disk\nweb-1,120,,\"fan\"", "line 2 opens a quote"),
        ("web-1;60;90", "line 2: the delimiter differs"),
        ("target,start,end,start", "line 2: two columns have the heading start"),
    ] {
        let error = read(&format!("target,start,end\n{row}\n")).unwrap_err();
        assert!(error.starts_with(expected), "{error}");
    }
    for text in ["web-1,60,90\n", "web-1,60,90\ntarget,start,end\n"] {
        assert!(read(text).unwrap_err().contains("headings"));
    }
}

/// Returns the first and the last minute of each outage of web-1; `None`: it has never answered.
fn course(changes: &[(u64, &str)]) -> Vec<(Option<u64>, u64)> {
    let text = events(changes).replace("Z,", "Z,web,web-1,");
    let minute = |time: u64| Some(time.checked_sub(THREE)? / 60_000);
    let outages = read(&text).unwrap().into_iter();
    outages.map(|(start, end)| (minute(start), end.and_then(minute).unwrap())).collect()
}

#[test]
fn outage_lasts_from_its_verdict_to_the_next_answer() {
    let changes = [
        (4, "up,unknown"),
        (6, "unknown,up"),
        (7, "up,unknown,\"behind tor, which is dead\""),
        (8, "unknown,dead"),
        (9, "dead,zombie"),
        (10, "zombie,up"),
        (11, "up,zombie,db reported failure"),
    ];
    assert_eq!(course(&changes), [(Some(7), 9), (Some(9), 10)]);
}

#[test]
fn only_a_new_host_has_time_to_boot() {
    let dead = (10, "pending,dead");
    let up = (13, "dead,up");
    let died = (1, "up,dead");
    let added = (10, ",pending,added by discovery");
    assert_eq!(course(&[added, dead, up]), []);
    assert_eq!(course(&[added, dead, (16, "dead,up")]), [(None, 16)]);
    // The monitor has restarted.
    assert_eq!(course(&[died, dead, up]), [(Some(1), 13)]);
    assert_eq!(course(&[dead, up]), [(Some(10), 13)]);
    assert_eq!(course(&[(9, ",pending"), dead, up]), [(Some(10), 13)]);
    // Discovery has lost a dead host for a while.
    assert_eq!(course(&[died, (9, "dead,"), added, dead, up]), [(Some(1), 9), (Some(10), 13)]);
}

#[test]
fn new_host_that_never_answers_is_a_ticket() {
    let (text, _) = replay(&events(&[(0, "web,web-1,,pending"), (0, "web,web-1,pending,dead")]));
    assert!(text.contains("0 pages and 1 ticket "), "{text}");
}

#[test]
fn page_has_its_reason_and_its_hosts() {
    let (text, json) = replay(&events(&[(0, "lab,twin,up,dead"), (30, "web,web-1,up,dead")]));
    let [first, second] = [0, 1].map(|at| &json["notifications"][at]);
    assert_eq!(
        json!([first["severity"], first["scope"], first["rule"], first["hosts"], second["hosts"]]),
        json!(["critical", "target=lab/twin", "deadline", ["lab/twin"], ["web-1"]])
    );
    let [summary, reason] = ["text", "reason"].map(|key| first[key].as_str().unwrap());
    assert!(text.contains(&format!("  page    {summary}  [{reason}]\n")), "{text}");
    let seconds = json["longest_unannounced"]["seconds"].as_f64().unwrap();
    assert!((60.0..70.0).contains(&seconds), "{seconds}");
    assert!(text.lines().last().unwrap().contains("unannounced was 60 s"), "{text}");
}

#[test]
fn host_pages_only_after_its_maintenance() {
    let outages =
        "target,start,end\nweb-1,2026-01-30 02:05Z,2026-01-30 02:20Z\nweb-1,2026-01-31 02:05Z,";
    assert_eq!(notified(outages), ["02:30 1"]);

    let begins = (0, ",web/web-1,,,\"maintenance begins, until 2026-01-31T03:40:00Z: disk\"");
    let dies = (5, "web,web-1,up,dead");
    let ends = (20, ",web/web-1,,,maintenance has ended: disk");
    assert_eq!(notified(&events(&[begins, dies])), ["03:40 1"]);
    assert_eq!(notified(&events(&[begins, dies, ends])), ["03:20 1"]);
    let longer = (1, ",web/web-1,,,\"maintenance begins, until 2026-01-31T03:55:00Z: fan\"");
    assert_eq!(notified(&events(&[begins, longer, dies, ends])), ["03:40 1"]);
    assert_eq!(notified("target,start,end\nweb-1,2026-01-31 01:59:30Z,"), ["02:30 1"]);
}

#[test]
fn timed_window_of_a_parent_covers_its_hosts_but_a_known_dead_parent_covers_none() {
    let with = |until: &str| {
        notified(&events(&[
            (0, "lab,tor,up,dead"),
            (0, &format!(",lab/tor,,,\"maintenance begins, until {until}: fan\"")),
            (10, "rack,198.18.2.1,up,dead"),
            (10, "rack,198.18.2.2,up,dead"),
            (10, "rack,198.18.2.3,up,dead"),
        ]))
    };
    assert_eq!(with("2026-01-31T03:40:00Z"), ["03:40 4"]);
    assert_eq!(with("each host is up"), ["03:10 3"]);
}

#[test]
fn window_of_a_parent_covers_hosts_that_return_late_but_no_lone_death() {
    let window = ",lab/tor,,,\"maintenance begins, until 2026-01-31T03:40:00Z: fan\"";
    let lone = [
        (0, window),
        (1, "lab,tor,up,dead"),
        (10, "rack,198.18.2.1,up,dead"),
        (20, "lab,tor,dead,up"),
        (21, "rack,198.18.2.1,dead,up"),
    ];
    assert_eq!(notified(&events(&lone)), ["03:11 1"]);
    let mut all = lone.to_vec();
    all.extend([
        (10, "rack,198.18.2.2,up,dead"),
        (10, "rack,198.18.2.3,up,dead"),
        (21, "rack,198.18.2.2,dead,up"),
        (21, "rack,198.18.2.3,dead,up"),
    ]);
    all.sort_unstable();
    assert_eq!(notified(&events(&all)), [""; 0]);
}

#[test]
fn file_above_the_limit_is_refused() {
    let large = tempfile::NamedTempFile::new().unwrap();
    large.as_file().set_len((256 << 20) + 1).unwrap();
    let error = file::read(large.path(), &Fleet::default()).err().unwrap();
    assert_eq!(error.to_string(), "it is larger than 256 MiB; replay a shorter period");
}

#[test]
fn file_with_too_many_lines_is_refused() {
    let error = file::parse(&"\n".repeat(3_000_001), &Fleet::default()).err().unwrap();
    assert_eq!(error.to_string(), "it has more than 3000000 lines; replay a shorter period");
}
