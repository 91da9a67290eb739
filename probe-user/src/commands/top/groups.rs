//! Draws the groups: their hosts by state, their round-trip times and their loss.

use std::collections::HashMap;

use heartprobe_verdicts::verdict::State;
use heartprobe_web::api::{
    delays::{DelayFigures, DelayReport},
    summary::GroupSummary,
};
use ratatui::{
    Frame,
    layout::{Constraint, Rect},
    style::{Style, Stylize as _},
    text::Line,
    widgets::{Row, Table},
};

use super::{
    answer::TopAnswer,
    view::{TopList, TopMode, TopView},
    widgets::{draw_list, style, widest, without_behind},
};
use crate::commands::words::{loss, millis};

const STATES: [State; 7] = [
    State::Up,
    State::Overloaded,
    State::Critical,
    State::Dead,
    State::Zombie,
    State::Unknown,
    State::Pending,
];

/// The states whose empty columns make room for the times on a narrow terminal, in this order.
const OPTIONAL: [State; 5] =
    [State::Pending, State::Unknown, State::Zombie, State::Overloaded, State::Critical];

/// A group's name gets at least this many columns, if it needs them.
const NAME: usize = 14;

const NONE: &str = "-";

struct Column {
    head: &'static str,
    cells: Vec<String>,
    style: Style,
}

impl Column {
    fn is_empty(&self) -> bool {
        self.cells.iter().all(|cell| cell == NONE)
    }

    fn width(&self) -> u16 {
        self.cells.iter().map(String::len).fold(self.head.len().max(5), usize::max) as u16
    }

    fn cell(&self, row: usize) -> Line<'_> {
        match &*self.cells[row] {
            NONE => Line::from(NONE).dim(),
            text => Line::styled(text, self.style),
        }
    }
}

pub fn draw(frame: &mut Frame<'_>, area: Rect, view: &TopView, answer: &TopAnswer) {
    let groups = &answer.summary.groups;
    let name = 1 + widest(groups.iter().map(|group| &*group.group).chain(["group"]), NAME);
    let mut columns = counts(groups);
    if let Some(delays) = &answer.delays {
        let mut times = Vec::from(times(groups, delays));
        if view.mode != TopMode::Fleet {
            // A group's loss omits outages, and would contradict the loss of its hosts.
            times.pop();
        }
        append_if_fits(&mut columns, times, area.width.saturating_sub(name));
    }
    let head = columns.iter().map(|column| Line::from(column.head).right_aligned());
    let head = Row::new([Line::from(" group")].into_iter().chain(head));
    let rows = groups.iter().enumerate().map(|(row, group)| {
        let cells = columns.iter().map(|column| column.cell(row).right_aligned());
        Row::new([Line::from(format!(" {}", group.group))].into_iter().chain(cells))
    });
    let widths = columns.iter().map(|column| Constraint::Length(column.width()));
    let table = Table::new(rows, [Constraint::Fill(1)].into_iter().chain(widths));
    let is_chosen = view.list == TopList::Groups;
    let head = if is_chosen { head.bold() } else { head.dim() };
    draw_list(frame, area, table.header(head), is_chosen.then_some(view.groups.line));
}

/// Appends the times, in place of empty columns if need be. They never displace a count.
fn append_if_fits(columns: &mut Vec<Column>, times: Vec<Column>, room: u16) {
    let fits = |columns: &[Column]| {
        columns.iter().chain(&times).map(|column| column.width() + 1).sum::<u16>() <= room
    };
    for state in OPTIONAL {
        if !fits(columns) {
            columns.retain(|column| column.head != state.name() || !column.is_empty());
        }
    }
    if fits(columns) {
        columns.extend(times);
    }
}

fn counts(groups: &[GroupSummary]) -> Vec<Column> {
    let column = |head, style, count: &dyn Fn(&GroupSummary) -> u64| {
        let cells = groups.iter().map(|group| match count(group) {
            0 => NONE.to_owned(),
            count => count.to_string(),
        });
        Column { head, cells: cells.collect(), style }
    };
    let states = STATES.map(|state| {
        column(state.name(), style(state), &|group| {
            without_behind(group.unexcused(state)[0], state, group.behind)
        })
    });
    let others = [
        column("down", style(State::Dead), &|group| group.behind),
        column("lossy", style(State::Critical), &|group| group.lossy),
        // These hosts are in no other column.
        column("silenced", Style::new(), &|group| {
            group.silenced.values().copied().fold(0, u64::saturating_add)
        }),
        column("maint.", Style::new(), &|group| {
            group.maintenance.values().copied().fold(0, u64::saturating_add)
        }),
    ];
    let others = others.into_iter().filter(|column| !column.is_empty());
    states.into_iter().chain(others).collect()
}

fn times(groups: &[GroupSummary], delays: &DelayReport) -> [Column; 3] {
    let figures = delays.groups.iter().map(|group| (&group.group, &group.figures));
    let figures: HashMap<_, _> = figures.collect();
    let column = |head, text: fn(&DelayFigures) -> String| {
        let cells = groups.iter().map(|group| figures.get(&group.group).copied());
        let cells = cells.map(|figures| figures.map_or_else(|| NONE.to_owned(), text));
        Column { head, cells: cells.collect(), style: Style::new() }
    };
    [
        column(" median host", |figures| millis(figures.rtt_median_seconds)),
        column(" p99 host", |figures| millis(figures.rtt_p99_seconds)),
        column("loss", |figures| loss(figures.loss)),
    ]
}
