//! Operators, readers and other sites try to change maintenance.

use heartprobe_tests::{
    behaviour::{answer, silent},
    peer::Host,
    require_root,
    service::Service,
};

use super::*;

const SUBMIT: &str = "dialog .primary";

/// Writes a line for each message to the pager.
const PAGER: &str = "\
actions:
- name: pager
  trigger: incidents
  command:
    start: &write [sh, -c, 'echo $HEARTPROBE_ACTION $HEARTPROBE_SCOPE >> FOLDER/pages']
    end: *write
";

/// Opens the dialog of a button, and waits until it has counted its hosts.
fn open_form(browser: &Browser<'_>, button: &str, extent: &str) {
    browser.click(button);
    shows(browser, "dialog .extent", &format!("^This covers {extent}"));
}

fn submit(browser: &Browser<'_>, result: &str) {
    browser.double_click(SUBMIT);
    shows(browser, "dialog .extent", result);
    browser.click("dialog .close");
    browser.until("!document.querySelector('dialog') && document.activeElement.closest('main')");
}

/// Asserts that these elements are wholly on the screen, without any scrolling.
fn assert_in_sight(browser: &Browser<'_>, selectors: &[&str]) {
    for selector in selectors {
        let script = format!(
            "const {{ top, bottom, left, right, height }} = document.querySelector({}).getBoundingClientRect();
             return height > 0 && top >= 0 && bottom <= innerHeight && left >= 0 && right <= screen.width",
            json!(selector)
        );
        assert_eq!(browser.run(&script), true, "{selector}");
    }
}

#[test]
fn operator_begins_and_ends_maintenance() {
    require_root!("chromium", "chromedriver", "nginx", "curl");
    let net = Net::new();
    let _hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let site = Site::start(&net, &racks(&HOSTS, ""));
    let browser = site.browser("ann", 1280);

    // A refusal keeps what was typed, and so do the updates of the view behind the form.
    open(&browser, "targets/web/web-3");
    browser.until("document.querySelector('#page .change')");
    browser.double_click("#page .change");
    shows(&browser, "dialog .extent", r"^This covers 1 host \(web-3\)");
    assert_eq!(browser.run("return document.querySelectorAll('dialog').length"), 1);
    let reason = "<b>Jörg's</b> disk a/b";
    browser.write("dialog [name=duration]", "x");
    browser.write("dialog [name=reason]", reason);
    browser.click(SUBMIT);
    shows(&browser, "dialog [role=alert]", "^Refused: .*1hx");
    assert_eq!(site.windows(), [""; 0]);
    browser.write("dialog [name=duration]", "\u{E003}");
    submit(&browser, "^In maintenance until .*: 1 host");
    assert_eq!(site.windows(), [format!("web/web-3 | {reason} | ann")]);
    shows(&browser, ".verdict", &format!(r"In maintenance: {reason} \(added by ann\)"));

    // The search leads to a rack, and the keyboard is enough.
    browser.press("/rack=r1");
    shows(&browser, "#hosts", "with “rack=r1”.*web-4");
    browser.press(ENTER);
    shows(&browser, "#place h1", "rack.r1");
    browser.press(&[TAB, TAB, ENTER].concat());
    shows(&browser, "dialog .extent", "^This covers 4 hosts");
    browser.press(ESCAPE);
    browser.until("!document.querySelector('dialog') && document.activeElement.matches('.change')");
    browser.press(ENTER);
    shows(&browser, "dialog .extent", "^This covers 4 hosts");
    browser.press(&format!("{TAB}2d{TAB}power{ENTER}{ENTER}"));
    site.until("the rack has a window", || site.windows().len() > 1);
    let rack = &site.json("maintenance")[1];
    let lasts = format!("return Date.parse({}) - Date.parse({})", rack["until"], rack["since"]);
    assert_eq!(browser.run(&lasts), 2 * 86_400_000);

    browser.emulate(390, "dark");
    open(&browser, "?group=web");
    open_form(&browser, "#place .change", "10 hosts");
    browser.write("dialog [name=reason]", "patches");
    assert_in_sight(&browser, &["dialog", SUBMIT]);
    submit(&browser, "^In maintenance until .*: 10 hosts");
    assert_eq!(site.windows()[1..], ["rack=r1 | power | ann", "group=web | patches | ann"]);
    shows(&browser, "#changes", r"patches \(added by ann\)");

    site.run("heartprobe maintenance add web-9 --start 2h --for 1h --reason later");
    open(&browser, "maintenance");
    shows(&browser, "#page", r"power \(added by ann\).*later");
    open_form(&browser, "[aria-label='End the maintenance of rack=r1']", "4 hosts");
    submit(&browser, "has ended");
    browser.until("!document.querySelector('#page').innerText.includes('power')");
    open_form(&browser, "[aria-label='Remove the maintenance of web/web-9']", "1 host");
    submit(&browser, "is removed");
    site.run("heartprobe maintenance end web/web-3");
    assert_eq!(site.windows(), ["group=web | patches | ann"]);
}

#[test]
fn silence_of_a_rack_hides_no_host_that_stays_down() {
    require_root!("chromium", "chromedriver", "nginx", "curl");
    let net = Net::new();
    let hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let site = Site::start(&net, &(racks(&HOSTS, "incident_after: 5s,") + PAGER));
    let browser = site.browser("ann", 390);
    site.until_up(10);
    for host in &hosts[..4] {
        host.now(silent());
    }
    let id = site.until_incident("rack=r1");
    let hold = format!("http://{PROXY}/hp/api/v1/actions/hold");
    net.monitor.run("curl", &["-sf", "--noproxy", "*", "-u", "ann:sesame", "-X", "PUT", &hold]);

    // The link of the page leads to all that matters at first.
    open(&browser, &format!("incidents/{id}"));
    shows(&browser, ".verdict", "4 of 4 hosts down");
    shows(&browser, ".serving", "^6 of 10 hosts in web serve now, and none is drained");
    shows(&browser, "#page .warnings", "Actions are held");
    assert_eq!(browser.run("return document.querySelector('#warnings').innerText"), "");
    assert_in_sight(&browser, &["#page h1", ".verdict", ".serving", "#page .change"]);
    open_form(&browser, "#page .change", "4 hosts");
    shows(&browser, "dialog", "stays open until it recovers.*Grafana ends now");
    assert_in_sight(&browser, &["dialog", SUBMIT]);
    browser.write("dialog [name=reason]", "no power");
    submit(&browser, "^Silenced: 4 hosts");
    assert_eq!(site.windows(), [format!("incident {id} | no power | ann")]);
    shows(&browser, ".silence", "^Silenced by ann: no power");
    shows(&browser, ".verdict", "silenced: 4 of 4 hosts down");
    shows(&browser, ".serving", "^6 of 10 hosts in web serve now");
    open(&browser, "");
    shows(&browser, "#headlines", "rack=r1.*silenced by ann: no power");
    assert_eq!(site.read("pages"), "start rack=r1\n");

    for host in &hosts[..3] {
        host.now(answer());
    }
    site.until("the last host pages", || site.read("pages").contains("start target=web/web-4\n"));
    site.until("the silence ends", || site.windows().is_empty());
    open(&browser, &format!("incidents/{id}"));
    shows(&browser, "#page", "silenced by ann: no power.*closed");
}

#[test]
fn silenced_host_that_boots_without_its_service_alerts() {
    require_root!("nginx", "curl");
    let net = Net::new();
    let addresses = &HOSTS[..3];
    let hosts: Vec<_> = addresses.iter().map(|host| Host::start(&net.fleet, host)).collect();
    let site = Site::start(&net, &racks(addresses, "services: [app], incident_after: 2s,"));
    let start = |(number, address)| {
        Service::of(&format!("web-{number}"), "app").from(address).start(&net.fleet)
    };
    let apps: Vec<_> = (1..).zip(addresses.iter().copied()).map(start).collect();
    site.until_up(3);
    hosts[0].now(silent());
    apps[0].stop();
    site.until_incident("target=web/web-1");
    site.run("heartprobe maintenance add web-1 --until-up");
    site.until("the incident ends", || site.json("incidents")["incidents"] == json!([]));
    assert_eq!(site.windows().len(), 1);

    hosts[0].now(answer());
    site.until_incident("service=web/web-1/app");
    assert_eq!(site.windows(), [""; 0]);
}

#[test]
fn job_in_maintenance_shows_the_reason_and_the_author() {
    require_root!("chromium", "chromedriver", "nginx", "curl");
    let net = Net::new();
    let job = "jobs: [{name: backup, host: web-1, every: 1h}]\n";
    let site = Site::start(&net, &(racks(&HOSTS[..1], "") + job));
    let browser = site.browser("bob", 1280);
    site.run("heartprobe maintenance add job_name=backup --for 1h --reason tapes");
    open(&browser, "jobs");
    shows(&browser, "#page", r"in maintenance: tapes \(added by ann\)");
    assert!(site.run("heartprobe jobs").contains("in maintenance: tapes (added by ann)"));
}

#[test]
fn reader_sees_what_serves_and_gets_commands_that_work() {
    require_root!("chromium", "chromedriver", "nginx", "curl");
    let net = Net::new();
    let addresses = &HOSTS[..6];
    let _hosts: Vec<_> = addresses.iter().map(|host| Host::start(&net.fleet, host)).collect();
    let drain = "actions: [{name: drain, file: {path: FOLDER/up.conf, template: nginx, values: {port: 80}}}]";
    let site =
        Site::start(&net, &(racks(addresses, "services: [app], incident_after: 2s,") + drain));
    let start = |(number, address)| {
        Service::of(&format!("web-{number}"), "app").from(address).start(&net.fleet)
    };
    let apps: Vec<_> = (1..).zip(addresses.iter().copied()).map(start).collect();
    let browser = site.browser("bob", 1280);
    site.until_up(6);
    let run_offered = || {
        shows(&browser, "dialog .note", "have bob added to operators");
        assert_eq!(browser.run("return document.querySelector('dialog .primary')"), Value::Null);
        browser.click(".command button");
        let command = browser.run("return getSelection().toString()");
        let command = command.as_str().unwrap();
        assert!(command.ends_with(&format!(" --url http://{PROXY}/hp")), "{command}");
        site.run_as_given(command);
    };

    apps[4].stop();
    let id = site.until_incident("service=web/web-5/app");
    open(&browser, &format!("incidents/{id}"));
    shows(&browser, ".serving", "^5 of 6 hosts in web serve now, and 1 is drained");
    open_form(&browser, "#page .change", "1 host");
    browser.write("dialog [name=reason]", &format!("-it's $HOME{ENTER}"));
    assert_eq!(site.windows(), [""; 0]);
    run_offered();
    assert_eq!(site.windows(), [format!("incident {id} | -it's $HOME | ann")]);

    open(&browser, "targets/web/web-5");
    shows(&browser, ".verdict", "No page for now: silenced by ann");

    // A later incident counts that host too, and finds the only place under `at_most` taken.
    apps[0].stop();
    let later = site.until_incident("service=web/web-1/app");
    open(&browser, &format!("incidents/{later}"));
    shows(&browser, ".serving", "^4 of 6 hosts in web serve now, and 1 is drained");

    open(&browser, "maintenance");
    open_form(&browser, "#page .change", "1 host");
    run_offered();
    open(&browser, "?label=rack%3Dr2");
    open_form(&browser, "#place .change", "2 hosts");
    run_offered();
    assert_eq!(site.windows(), ["rack=r2 | repair | ann"]);

    open(&browser, "?label=rack!=x%03id%0A%23");
    browser.click("#place .change");
    shows(&browser, "dialog .instead", "no command to copy");
    assert_eq!(browser.run("return document.querySelector('.command')"), Value::Null);
}

#[test]
fn other_site_shows_the_page_but_changes_nothing() {
    require_root!("chromium", "chromedriver", "nginx", "curl");
    let net = Net::new();
    let site = Site::start(&net, &racks(&HOSTS[..1], ""));
    let browser = site.browser("ann", 1280);
    site.run("heartprobe maintenance add web-1 --for 1h --reason work");

    // A reload would fail from now on, which a metric shows.
    fs::write(site.files.path().join("heartprobe.yml"), "broken: [").unwrap();
    let has_reloaded = || site.get("metrics").contains("config_last_reload_successful 0");

    // The browser adds Ann's password to these requests.
    browser.open(INTRANET);
    browser.run_async(&format!(
        "const url = 'http://{PROXY}/hp/api/v1/maintenance';
         const body = JSON.stringify({{ hosts: 'web', for: '1h', reason: 'forged' }});
         const headers = {{ 'Content-Type': 'application/json', 'Heartprobe-Origin': location.origin }};
         const send = (url, options) => fetch(url, {{ credentials: 'include', headers, ...options }});
         await Promise.allSettled([
             send(url, {{ method: 'POST', body }}),
             send(url, {{ method: 'POST', body, mode: 'no-cors' }}),
             send(`${{url}}/web-1`, {{ method: 'DELETE' }}),
             send('http://{PROXY}/hp/-/reload', {{ method: 'POST', mode: 'no-cors' }}),
         ]);"
    ));
    assert!(!has_reloaded());
    let reload = format!("http://{PROXY}/hp/-/reload");
    net.monitor.run("curl", &["-s", "--noproxy", "*", "-u", "ann:sesame", "-X", "POST", &reload]);
    assert!(has_reloaded());

    browser.enter_frame();
    // This banner pushes the button down when it appears.
    shows(&browser, "#warnings", "The last reload failed");
    open_form(&browser, "#place .change", "1 host");
    shows(&browser, "dialog .note", "A frame cannot make changes");
    browser.write("dialog [name=reason]", &format!("forged{ENTER}"));
    browser.run("document.querySelector('dialog form').requestSubmit()");
    assert_eq!(browser.run("return document.querySelector('dialog .primary')"), Value::Null);
    shows(&browser, "dialog .extent", "^This covers");
    assert_eq!(site.windows(), ["web/web-1 | work | ann"]);
}

#[test]
fn removed_user_is_told_to_log_in_again() {
    require_root!("chromium", "chromedriver", "nginx", "curl");
    let net = Net::new();
    let site = Site::start(&net, &racks(&HOSTS[..1], ""));
    let browser = site.browser("bob", 390);
    // The browser does not know yet that the API needs the password of this folder.
    let linked = Browser::start(&net.fleet);
    linked.open(&format!("http://ann:sesame@{PROXY}/hp/targets/web/web-1"));
    shows(&linked, ".verdict", "since");
    drop(linked);

    fs::write(site.files.path().join("web.yml"), USERS.replace("bob:", "robert:")).unwrap();
    site.until("bob is refused", || site.json("targets")["status"] == 401);
    shows(&browser, "#warnings", "no longer accepts your login");
}
