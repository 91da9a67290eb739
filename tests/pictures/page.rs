//! Draws the monitor's page, as a browser shows it.

use std::{path::Path, time::Duration};

use heartprobe_tests::{browser::Browser, daemon::Daemon, net::Namespace, process::poll};

/// The demo's hosts have all their troubles in this time.
const WITHIN: Duration = Duration::from_mins(3);

/// Draws the fleet of a demo that runs in this namespace, and one of its hosts that is dead.
pub fn draw(monitor: &Namespace, folder: &Path) {
    let browser = Browser::start(monitor);
    browser.emulate(1366, "light");
    browser.open(&format!("http://{}/?by=rack", Daemon::web()));
    browser.until("document.querySelectorAll('.sites .median').length === 3");
    let has_outage = || {
        (browser.run("return document.body.innerText.includes('81 of 81 hosts down since')")
            == true)
            .then_some(())
    };
    poll(WITHIN, has_outage).expect("a rack of the demo is down once in each cycle");
    browser.until("/80\\s+down behind/.test(document.body.innerText)");
    browser.draw_down_to("#map", &folder.join("page.png"));
    // Long enough for its pings to tell the story.
    let dead = "return fetch('api/v1/targets?state=dead').then((answer) => answer.json())
        .then(({ targets }) => targets.filter(({ missed }) => missed > 9).map(({ group, target }) => `${group}/${target}`)[0])";
    let host = poll(WITHIN, || Some(browser.run(dead).as_str()?.to_owned()));
    let host = host.expect("a host of the demo is dead for some seconds");
    browser.open(&format!("http://{}/targets/{host}", Daemon::web()));
    browser.until("document.querySelector('.beats .dead')");
    browser.until("document.querySelector('.plot')");
    browser.draw_down_to(".smoke", &folder.join("host.png"));
}
