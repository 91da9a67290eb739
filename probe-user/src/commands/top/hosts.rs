//! Draws the list of hosts, each with its reason or its last pings, and its times.

use heartprobe_web::api::{paging::Novelty, targets::TargetSummary};
use ratatui::{
    Frame,
    layout::{Constraint, Rect},
    style::{Style, Stylize as _},
    text::{Line, Span, Text},
    widgets::{Paragraph, Row, Table},
};

use super::{
    answer::{TopAnswer, TopOrder},
    chart::{DrawnPing, marks, sign},
    view::{TopList, TopMode, TopView},
    widgets::{
        AGE, BARS, NAME, SPACING, STATE, draw_list, fitted, is_well, novelty, rest, rule, short,
        target_state, widest,
    },
};
use crate::commands::targets::{TIMES_HEAD, times, why, why_with_paging};

/// The width of the times, and the least that a sparkline should have.
const TIMES: u16 = TIMES_HEAD.len() as u16;
const MIN_SPARKLINE: u16 = 10;

pub fn draw(frame: &mut Frame<'_>, area: Rect, view: &TopView, answer: &TopAnswer) {
    let targets = &answer.targets.targets;
    let is_chosen = view.list == TopList::Targets;
    let mut rule = rule(&title(answer), is_chosen);
    if targets.is_empty() {
        let text = if answer.states.groups.is_empty() {
            " the monitor has no hosts"
        } else if answer.query.is_for_trouble() {
            &format!(" no host is {}", absent_fault(answer))
        } else {
            " no such hosts"
        };
        frame.render_widget(Paragraph::new(text).block(rule), area);
        return;
    }
    let names = targets.iter().map(|target| &*target.id.target);
    let (widths, rows): (_, Vec<_>) = if view.mode == TopMode::Fleet {
        let name = widest(names, NAME);
        let room = usize::from(rest(area, &[STATE, name, AGE, TIMES]));
        let group = widest(targets.iter().map(|target| &*target.id.group), room.clamp(5, NAME));
        let widths = vec![STATE, group, name, AGE];
        let rest = rest(area, &widths);
        let rows = targets.iter().map(|target| fleet_row(target, [group, name, rest]));
        (widths, rows.collect())
    } else {
        let room = rest(area, &[STATE, TIMES + MIN_SPARKLINE]);
        let name = widest(names, usize::from(room).max(NAME / 2));
        let rest = rest(area, &[STATE, name]);
        let rows = targets.iter().map(|target| ping_row(target, name, rest));
        (vec![STATE, name], rows.collect())
    };
    // Over rows that are cut, the headings would stand above the wrong figures.
    if rest(area, &widths) >= TIMES && targets.iter().any(|target| times(target).is_some()) {
        rule = rule.title(Line::from(TIMES_HEAD).right_aligned());
    }
    let widths = widths.into_iter().map(Constraint::Length).chain([Constraint::Fill(1)]);
    let table = Table::new(rows, widths).column_spacing(SPACING).block(rule);
    draw_list(frame, area, table, is_chosen.then_some(view.targets.line));
}

fn ping_row(target: &TargetSummary, name: u16, rest: u16) -> Row<'_> {
    let has_answered = target.pings.as_ref().is_some_and(|pings| pings.answered > 0);
    let last = measurements(target, String::new(), rest).unwrap_or_else(|| {
        let age = short(target.verdict.age_seconds);
        let since = if has_answered { format!("for {age}: ") } else { String::new() };
        fitted(format!("{since}{}", why(target)).into(), rest)
    });
    let row = Row::new([
        Line::from(vec![" ".into(), target_state(target)]),
        fitted(Line::from(&*target.id.target), name),
        last,
    ]);
    if has_answered { row } else { row.dim() }
}

fn fleet_row(target: &TargetSummary, [group, name, rest]: [u16; 3]) -> Row<'_> {
    let (mark, emphasis) = match novelty(target) {
        Novelty::Unannounced => ("!", Style::new().bold()),
        Novelty::Usual => (" ", Style::new()),
        Novelty::Old => (" ", Style::new().dim()),
    };
    let last = reason_and_times(target, rest);
    let height = last.len() as u16;
    let cells = [
        Line::from(vec![mark.into(), target_state(target)]),
        fitted(Line::from(&*target.id.group), group),
        fitted(Line::from(&*target.id.target), name),
        Line::from(short(target.verdict.age_seconds)),
    ];
    let cells = cells.map(Text::from).into_iter().chain([Text::from(last)]);
    Row::new(cells).height(height).style(emphasis)
}

/// Where reason and times do not fit in one line, a healthy host omits its reason, and any other
/// host gets two lines.
fn reason_and_times(target: &TargetSummary, width: u16) -> Vec<Line<'static>> {
    let reason = why_with_paging(target);
    let needed = if is_well(target) { TIMES + MIN_SPARKLINE } else { TIMES };
    let fits = Span::from(&*reason).width() + usize::from(needed) < width.into();
    let prefix = if fits { format!("{reason} ") } else { String::new() };
    match measurements(target, prefix, width) {
        Some(line) if fits || is_well(target) => vec![line],
        line => [fitted(reason.into(), width)].into_iter().chain(line).collect(),
    }
}

/// Returns the prefix, a sparkline in the space that is left, and the times.
fn measurements(target: &TargetSummary, prefix: String, width: u16) -> Option<Line<'static>> {
    let prefix = Span::from(prefix);
    let times = Span::from(times(target)?);
    let room = usize::from(width).saturating_sub(prefix.width() + times.width());
    let pings = marks(&target.sparkline, &target.ping_results);
    let pings = &pings[pings.len().saturating_sub(room)..];
    let gap = Span::from(" ".repeat(room - pings.len()));
    let times = if target.loss > Some(0.0) { times.yellow() } else { times };
    Some([prefix, gap].into_iter().chain(sparkline(pings)).chain([times]).collect())
}

/// Returns a bar for each ping. The scale runs from the shortest time to at least twice that, so
/// that a steady host looks flat.
fn sparkline(pings: &[DrawnPing]) -> impl Iterator<Item = Span<'static>> {
    let replies = || pings.iter().flatten().copied();
    let low = replies().fold(f64::INFINITY, f64::min);
    let range = replies().fold(2.0 * low, f64::max) - low;
    pings.iter().map(move |ping| {
        let level = ping.map(|rtt| ((rtt - low) / range * BARS.len() as f64) as usize);
        level.map_or_else(sign, |level| BARS[level.min(BARS.len() - 1)].green())
    })
}

/// Returns what an empty list of hosts in trouble rules out. Slow hosts are not on that list.
fn absent_fault(answer: &TopAnswer) -> &'static str {
    match super::slow::incidents(&answer.summary).next() {
        Some(_) => "down",
        None => "in trouble",
    }
}

/// Returns which hosts are listed.
fn title(answer: &TopAnswer) -> String {
    let query = &answer.query;
    let group = query.group.as_ref();
    let group = group.map_or_else(String::new, |group| format!(" of group {group}"));
    if answer.lists_outliers {
        return format!("no host{group} is {}; the lossiest and slowest", absent_fault(answer));
    }
    let hosts = match &*query.text {
        "" if query.is_for_trouble() => "hosts in trouble".to_owned(),
        "" => "all hosts".to_owned(),
        text => format!("hosts with {text:?}"),
    };
    let order = match query.order {
        TopOrder::Worst => ", worst first",
        TopOrder::Newest => ", newest first",
        TopOrder::Configured => "",
        TopOrder::Answered => ", responders first",
        TopOrder::Rtt => ", slowest first",
        TopOrder::Jitter => ", most jitter first",
        TopOrder::Loss => ", most loss first",
    };
    let listed = answer.targets.targets.len();
    let part = answer.targets.next.as_ref();
    let part = part.map_or_else(String::new, |_| format!(", the first {listed}"));
    format!("{hosts}{group}{order}{part}")
}
