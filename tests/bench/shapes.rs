//! Raises one dimension of a fleet tenfold at a time, during an outage. No cost may grow faster.

mod lasting;
mod outage;
mod shape;

use std::thread;

use self::{outage::Costs, shape::Shape};
use crate::{
    Plan,
    aims::{Aim, Aims, at_most},
    progress,
    table::{self, digits, megabytes, percent, time},
};

/// The size of most fleets. A smaller `--targets` shrinks all fleets in proportion.
const HOSTS: u32 = 100_000;

/// The tables that are not about a dimension.
const LIMIT: &str = "limit";
const LASTING: &str = "lasting";

/// The time to notice the last verdict, s.
const POLLING: f64 = 0.5;

/// Tenfold, plus 10 % for noise.
const MAX_GROWTH: f64 = 11.0;

struct Dimension {
    name: &'static str,
    /// The greater of its two values, for a number of hosts.
    high: fn(u32) -> u32,
    /// Gives a plain fleet a value of it.
    shape: fn(Shape, u32) -> Shape,
    /// Its own aim, from the costs at both values.
    aim: Option<fn(&[Costs; 2]) -> Aim>,
}

const DIMENSIONS: [Dimension; 9] = [
    Dimension {
        name: "groups",
        high: |hosts| hosts / 20,
        shape: |plain, groups| Shape { groups, is_listed: false, ..plain },
        aim: None,
    },
    Dimension {
        name: "held-groups",
        high: |hosts| hosts / 20,
        shape: |plain, groups| Shape { groups, is_listed: false, is_held: true, ..plain },
        aim: None,
    },
    Dimension {
        name: "lists",
        high: |hosts| hosts / 100,
        shape: |plain, groups| Shape { groups, ..plain },
        aim: None,
    },
    Dimension {
        name: "parents",
        high: |hosts| hosts / 20,
        shape: |plain, racks| Shape {
            racks,
            groups: racks.div_ceil(10),
            has_parents: true,
            ..plain
        },
        aim: None,
    },
    Dimension {
        name: "label-values",
        high: |hosts| hosts / 4,
        shape: |plain, racks| Shape { racks, ..plain },
        aim: None,
    },
    Dimension {
        name: "services",
        high: |_| 10,
        shape: |plain, services| Shape { services, ..Shape::plain(plain.hosts / 10) },
        aim: None,
    },
    Dimension {
        name: "windows",
        high: |hosts| hosts / 100,
        shape: |plain, windows| Shape { windows, ..plain },
        aim: None,
    },
    Dimension {
        name: "actions",
        high: |_| 20,
        shape: |plain, actions| Shape { actions, dying: plain.hosts / 2, ..plain },
        aim: Some(|[low, _]| {
            at_most(
                "CPU of two actions while no verdict changes",
                low.calm.of("actions"),
                0.02,
                percent,
            )
        }),
    },
    Dimension {
        name: "churn",
        high: |hosts| hosts / 5 * 14,
        shape: |plain, replacements| Shape { replacements, ..Shape::plain(plain.hosts / 25) },
        aim: Some(|[_, high]| {
            at_most("peak memory, with a report", high.peak_memory, 150e6, megabytes)
        }),
    },
];

/// The name of a figure, its value, its format, and the value below which it is only noise.
type Figure = (&'static str, fn(&Costs) -> f64, fn(f64) -> String, f64);

const FIGURES: [Figure; 10] = [
    ("CPU time until all hosts are up", |cost| cost.start, time, 0.05),
    ("time until all verdicts", |cost| cost.verdicts, time, 0.0),
    ("CPU time meanwhile, of the probers", |cost| cost.probers, time, 0.05),
    ("CPU time meanwhile, of the rest", |cost| cost.others, time, 0.05),
    ("CPU afterwards, without the probers", |cost| cost.calm.total, percent, 0.005),
    ("CPU time of the replacements", |cost| cost.replacements, time, 0.05),
    ("CPU time of a scrape", |cost| cost.scrape, time, 0.05),
    ("CPU time of a report", |cost| cost.report, time, 0.05),
    ("resident memory", |cost| cost.memory, megabytes, 0.0),
    ("peak memory", |cost| cost.peak_memory, megabytes, 0.0),
];

/// Returns the tables that the value of `--shapes` selects.
pub fn select(names: &str) -> Result<Vec<String>, String> {
    let known: Vec<_> =
        DIMENSIONS.iter().map(|dimension| dimension.name).chain([LIMIT, LASTING]).collect();
    match names.split(',').find(|name| !known.contains(name)) {
        Some(name) => {
            Err(format!("error: there is no shape {name}; choose from {}", known.join(", ")))
        }
        None => Ok(names.split(',').map(Into::into).collect()),
    }
}

/// Measures and prints the selected tables.
pub fn run(plan: &Plan) {
    let hosts = plan.largest(HOSTS).max(1_000);
    let has = |name: &str| plan.shapes.is_empty() || plan.shapes.iter().any(|shape| shape == name);
    thread::scope(|scope| {
        // These monitors mostly wait, so they run beside the others.
        let lasting = (has(LASTING) && !plan.is_quick).then(|| {
            let lasting = scope.spawn(|| lasting::measure(hosts / 2));
            thread::sleep(lasting::UNTIL_CALM);
            lasting
        });
        for dimension in DIMENSIONS.iter().filter(|dimension| has(dimension.name)) {
            compare(dimension, hosts);
        }
        if let Some(lasting) = lasting {
            println!("{}", lasting.join().expect("the measurement ends"));
        }
    });
    if has(LIMIT) {
        let groups = (heartprobe_fleet::MOST_GROUPS * hosts as usize / HOSTS as usize) as u32;
        measure_limit(groups);
    }
}

fn compare(dimension: &Dimension, hosts: u32) {
    let low = (dimension.high)(hosts) / 10;
    let shapes = [low, 10 * low].map(|value| (dimension.shape)(Shape::plain(hosts), value));
    progress(dimension.name, shapes[0].hosts);
    let costs = shapes.map(Costs::measure);
    let mut table =
        table::new(&[dimension.name, &low.to_string(), &(10 * low).to_string(), "growth"]);
    let mut steepest = 0.0_f64;
    for (name, value, format, noise) in FIGURES {
        let [low, high] = costs.each_ref().map(value);
        let growth = if low.is_finite() { high.max(noise) / low.max(noise) } else { low };
        steepest = steepest.max(growth);
        if high > 0.0 {
            table.add_row([name.into(), format(low), format(high), digits(growth)]);
        }
    }
    let [low, high] = costs.each_ref().map(|cost| cost.calm.busiest());
    table.add_row(["busiest other thread afterwards", &low, &high, ""]);
    let mut aims = Aims(vec![at_most("steepest growth", steepest, MAX_GROWTH, digits)]);
    aims.0.push(verdict_aim(shapes[1], &costs[1]));
    aims.0.extend(dimension.aim.map(|aim| aim(&costs)));
    println!("{}\n\n{table}\n\n{aims}", shapes[0]);
}

/// Each group has ten hosts, which is the minimum for a mass failure.
fn measure_limit(groups: u32) {
    let shape = Shape { groups, dying: 2 * groups, is_listed: false, ..Shape::plain(10 * groups) };
    progress("the limit of groups", shape.hosts);
    let costs = Costs::measure(shape);
    let mut table = table::new(&["groups", &groups.to_string()]);
    for (name, value, format, _) in FIGURES {
        if value(&costs) > 0.0 {
            table.add_row([name, &format(value(&costs))]);
        }
    }
    table.add_row(["busiest other thread afterwards", &costs.calm.busiest()]);
    println!("{shape}\n\n{table}\n\n{}", Aims(vec![verdict_aim(shape, &costs)]));
}

fn verdict_aim(shape: Shape, costs: &Costs) -> Aim {
    // Behind a dead parent, a host is `unknown` after two further pings.
    let pings = if shape.has_parents { 5.0 } else { 3.0 };
    let promised = pings * shape.interval().as_secs_f64() + 1.0;
    at_most("time until all verdicts are seen", costs.verdicts, promised + POLLING, time)
}
