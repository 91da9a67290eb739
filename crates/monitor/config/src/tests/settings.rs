//! The settings of groups and overrides.

use heartprobe_verdicts::{verdict::Overload, witness::WITNESSES};

use super::*;

#[test]
fn durations_are_read_or_refused() {
    assert_eq!(
        says(
            "defaults:\n  interval: 5\n  timeout: 1sex\n  late_after: 9m\ngroups: [{name: a, targets: []}]"
        ),
        "hp.yml:2:13: defaults.interval: missing unit in \"5\": write 5s or 5ms\n\
         hp.yml:3:12: defaults.timeout: unknown unit \"sex\" in \"1sex\"; did you mean sec?\n\
         hp.yml:4:15: defaults.late_after: 9m is out of range: expected 1us to 1m"
    );
}

#[test]
fn interval_must_exceed_the_timeout() {
    assert_eq!(
        says("groups:\n- name: a\n  interval: 500ms\n  targets: [192.0.2.1]"),
        "hp.yml:3:13: groups[0].interval: interval 500ms is shorter than timeout 1s; make the timeout 500ms or less, or the interval longer"
    );
    // The more special section is to blame, be it an override that comes to no target alone.
    assert_eq!(
        says(
            "groups:\n- name: a\n  interval: 2s\n  targets: [192.0.2.1]\n  overrides: [{match: 192.0.2.0/24, timeout: 3s}]"
        ),
        "hp.yml:5:46: groups[0].overrides[0].timeout: interval 2s is shorter than timeout 3s; make the timeout 2s or less, or the interval longer"
    );
}

#[test]
fn requests_get_the_interval_as_their_timeout() {
    for (keys, expected) in [
        ("probe: http", [5_000, 2_500]),
        ("probe: tls, interval: 1m", [10_000, 5_000]),
        ("probe: http, interval: 400ms", [400, 200]),
        ("probe: http, timeout: 2s", [2_000, 1_000]),
        ("probe: tls, late_after: 1s", [5_000, 1_000]),
        ("probe: tcp", [1_000, 250]),
    ] {
        let text = format!("groups: [{{name: a, {keys}, port: 443, targets: [192.0.2.1]}}]");
        let class = &read(&text).unwrap().classes[0];
        let times = [class.timeout, class.late_after].map(|time| time.as_millis());
        assert_eq!(times, expected, "{keys}");
    }
}

#[test]
fn late_after_follows_a_short_timeout_unless_set() {
    let config = read("groups: [{name: a, timeout: 100ms, targets: [192.0.2.1]}]").unwrap();
    assert_eq!(config.classes[0].late_after, Duration::from_millis(50));
    assert_eq!(
        says(
            "defaults: {late_after: 250ms}\ngroups: [{name: a, timeout: 100ms, targets: [192.0.2.1]}]"
        ),
        "hp.yml:2:29: groups[0].timeout: late_after 250ms is longer than timeout 100ms: nothing would ever be late; make late_after 100ms or less"
    );
}

#[test]
fn counts_are_read_or_refused() {
    assert_eq!(
        says(
            "defaults: {critical_after: 1, up_after: 0, port: 70000, dead_after: -3}\ngroups: [{name: a, targets: []}]"
        ),
        "hp.yml:1:28: defaults.critical_after: 1 is out of range: expected 2 to 100, since one missed ping never changes a verdict\n\
         hp.yml:1:41: defaults.up_after: 0 is out of range: expected 1 to 100\n\
         hp.yml:1:50: defaults.port: invalid port 70000: expected 1 to 65535\n\
         hp.yml:1:69: defaults.dead_after: invalid number \"-3\": expected digits only"
    );
    assert_eq!(
        says("groups: [{name: a, critical_after: 5, targets: []}]"),
        "hp.yml:1:36: groups[0].critical_after: dead_after 3 is less than critical_after 5; make dead_after 5 or more"
    );
}

#[test]
fn overload_thresholds_are_read_or_refused() {
    let overload = |text: &str| {
        let config = read(&format!("groups: [{{name: a, {text}, targets: [192.0.2.1]}}]"));
        let Overload { cpu, memory } = config.unwrap().classes[0].policy.overload;
        (cpu, memory)
    };
    assert_eq!(overload("port: 1"), (u16::MAX, u16::MAX));
    assert_eq!(overload("overload_cpu: 90%, overload_memory: 95.5%"), (9_000, 9_550));
    assert_eq!(
        says(
            "defaults: {overload_cpu: 90, overload_memory: 101%}\ngroups: [{name: a, overload_cpu: -1%, targets: []}]"
        ),
        "hp.yml:1:26: defaults.overload_cpu: invalid percentage \"90\": expected 0% to 100%\n\
         hp.yml:1:47: defaults.overload_memory: invalid percentage \"101%\": expected 0% to 100%\n\
         hp.yml:2:34: groups[0].overload_cpu: invalid percentage \"-1%\": expected 0% to 100%"
    );
}

#[test]
fn witnesses_are_read_or_refused() {
    let config = read(
        "groups: [{name: a, targets: [192.0.2.1]}, {name: b, witnesses: 5, targets: [192.0.2.1]}]",
    );
    let classes = config.unwrap().classes;
    let witnesses: Vec<_> = classes.iter().map(|class| class.witnesses).collect();
    assert_eq!(witnesses, [WITNESSES, 5]);
    assert_eq!(
        says(
            "groups: [{name: a, witnesses: 11, targets: []}, {name: b, witnesses: some, targets: []}]"
        ),
        "hp.yml:1:31: groups[0].witnesses: 11 is out of range: expected 1 to 10\n\
         hp.yml:1:70: groups[1].witnesses: invalid number \"some\": expected digits only"
    );
}

#[test]
fn confirm_interval_is_read_or_refused() {
    let config = read(
        "defaults: {confirm_interval: 500ms}\n\
         groups:\n\
         - {name: a, targets: [192.0.2.1, 192.0.2.2], overrides: [{match: 192.0.2.2, confirm_interval: off}]}\n\
         - {name: b, dead_after: 4, interval: 1s, targets: [192.0.2.3]}",
    )
    .unwrap();
    let [on, off, short] = &config.classes[..] else {
        panic!("{:?}", config.classes);
    };
    assert_eq!(on.time_to_miss(3), Duration::from_millis(6_750));
    assert_eq!(on.time_to_miss(2), Duration::from_millis(6_250));
    assert_eq!(off.time_to_miss(3), Duration::from_secs(16));
    assert_eq!(off.confirmation(), None);
    assert_eq!(short.time_to_miss(4), Duration::from_millis(3_250));
    assert_eq!(short.confirmation().map(|plan| plan.most), Some(3));
    assert_eq!((on.most_confirming(), short.most_confirming()), (0.4, 2.0));

    assert_eq!(
        says(
            "groups:\n\
             - {name: a, confirm_interval: 6s, targets: []}\n\
             - {name: b, confirm_interval: 10ms, dead_after: 100, targets: []}\n\
             - {name: c, confirm_interval: 5ms, targets: []}\n\
             - {name: d, confirm_interval: no, targets: []}"
        ),
        "hp.yml:2:31: groups[0].confirm_interval: confirm_interval 6s is longer than interval 5s: nothing would be known sooner; make it 5s or less\n\
         hp.yml:3:31: groups[1].confirm_interval: confirm_interval 10ms is too short for timeout 1s: more than 32 pings of a target would be out; make it 31ms250us or longer\n\
         hp.yml:4:31: groups[2].confirm_interval: 5ms is out of range: expected 10ms to 1h\n\
         hp.yml:5:31: groups[3].confirm_interval: invalid duration \"no\": expected one like 5s, 250ms or 1m30s"
    );
}

#[test]
fn settings_of_loss_and_mtu_are_read() {
    let config = read(
        "incidents: {loss_threshold: 4%, slow_factor: 1.5, slow_margin: 0s, slow_after: 1m}\n\
         defaults: {mtu: 9000}\n\
         groups:\n\
         - {name: a, retries: off, loss_threshold: 30%, history: on, targets: [192.0.2.1]}\n\
         - {name: b, probe: stamp, targets: [192.0.2.2]}",
    )
    .unwrap();
    let [a, b] = [0, 1].map(|at| &config.classes[config.targets[at].class.get()]);
    assert_eq!(
        (a.retries, a.loss.threshold, a.loss.recovery, a.mtu, a.history),
        (false, 30, 10, Some(9_000), Some(true))
    );
    assert_eq!((b.retries, b.mtu, b.history), (true, None, None));
    let slow = config.incidents.slow;
    assert_eq!(
        (config.incidents.loss_threshold, slow.factor, slow.margin.as_secs(), slow.after.as_secs()),
        (4.0, 1.5, 0, 60)
    );
}

#[test]
fn wrong_settings_of_loss_and_mtu_are_refused() {
    for (top, group, expected) in [
        ("", "loss_recovery: 20%", "loss_recovery 20% is above loss_threshold 10%"),
        ("", "loss_threshold: 0.1", "expected 1% to 100%"),
        ("", "mtu: 70000", "expected 576 to 9216"),
        ("", "probe: stamp, mtu: 1500", "needs probe: heartprobe or icmp"),
        ("incidents: {slow_factor: NaN}\n", "mtu: off", "expected 1.1 to 1000"),
    ] {
        let said = says(&format!("{top}groups: [{{name: a, {group}, targets: [192.0.2.1]}}]"));
        assert!(said.contains(expected) && said.lines().count() == 1, "{said}");
    }
}

#[test]
fn slow_rise_and_fractional_loss_threshold_are_read() {
    let text = |keys| format!("incidents: {{{keys}}}\ngroups: [{{name: a, targets: [192.0.2.1]}}]");
    for (keys, expected) in [
        ("slow_rise: 20ms, loss_threshold: 0.5%", (Some(20), 0.5)),
        ("slow_rise: off", (None, 2.0)),
    ] {
        let settings = read(&text(keys)).unwrap().incidents;
        let rise = settings.slow.rise.map(|rise| rise.as_millis());
        assert_eq!((rise, settings.loss_threshold), expected);
    }
    for keys in ["loss_threshold: 0.5", "loss_threshold: NaN%", "loss_threshold: 0%"] {
        assert!(says(&text(keys)).contains("expected 0.1% to 100%"), "{keys}");
    }
    assert!(says(&text("slow_rise: 0s")).contains("incidents.slow_rise"));
}
