//! The tracker's cost in an outage that outlasts its timers of five minutes.

use std::{array, thread, time::Duration};

use super::{
    outage::{ThreadLoad, during_outage, until_judged},
    shape::Shape,
};
use crate::{
    aims::{Aims, at_most},
    progress,
    table::{self, digits, percent},
};

const MINUTES: usize = 7;

/// By then the monitors have started, and the hosts are dead.
pub const UNTIL_CALM: Duration = Duration::from_secs(30);

/// Compares ten groups with groups of twenty hosts, side by side. Returns the tables.
pub fn measure(hosts: u32) -> String {
    progress("a lasting outage", hosts);
    let half_dead = Shape { dying: hosts / 2, is_listed: false, ..Shape::plain(hosts) };
    let groups = [10, hosts / 20];
    let [few, many] = thread::scope(|scope| {
        let runs =
            groups.map(|groups| scope.spawn(move || by_minute(Shape { groups, ..half_dead })));
        runs.map(|run| run.join().expect("the measurement ends"))
    });
    let names = groups.map(|groups| format!("{groups} groups"));
    let mut table = table::new(&["CPU of the tracker", &names[0], &names[1]]);
    for (minute, (few, many)) in (1..).zip(few.into_iter().zip(many)) {
        table.add_row([format!("minute {minute}"), percent(few), percent(many)]);
    }
    let growth = (5..MINUTES).map(|minute| many[minute] / few[minute]).fold(f64::NAN, f64::max);
    let aim = at_most("CPU after five minutes, relative to ten groups", growth, 1.5, digits);
    format!("{half_dead}\n\n{table}\n\n{}", Aims(vec![aim]))
}

fn by_minute(shape: Shape) -> [f64; MINUTES] {
    during_outage(shape, |daemon, _| {
        let loads =
            array::from_fn(|_| ThreadLoad::over(Duration::from_mins(1), daemon).of("incidents"));
        until_judged(daemon, "critical", &shape.verdicts()).expect("the hosts are dead");
        loads
    })
}
