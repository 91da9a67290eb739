//! Draws the fleet: groups with their hosts by state, a sign for each host, those in trouble, and the last events.

use heartprobe_verdicts::verdict::State;
use heartprobe_web::api::{
    paging::Novelty,
    states::{self, FleetStates},
};
use ratatui::{
    Frame,
    layout::{Constraint, Layout, Rect},
    style::{Style, Stylize as _},
    text::{Line, Span},
    widgets::{Cell, Paragraph, Row, Table, TableState},
};

use super::{
    answer::{TopAnswer, TopOrder},
    view::{GROUPS, TopList, TopView},
    widgets::{fitted, novelty, rule, short, state, style, target_state, without_behind},
};
use crate::commands::targets::{paging_sentence, why};

/// The columns of the list of groups.
const COLUMNS: [State; 7] = [
    State::Up,
    State::Overloaded,
    State::Critical,
    State::Dead,
    State::Zombie,
    State::Unknown,
    State::Pending,
];

/// The one of hosts in maintenance, which are in no other.
const MAINTENANCE: &str = "maint.";

/// The least columns for the name of a group.
const GROUP: u16 = 10;

/// The most columns for a name.
const NAME: usize = 22;

/// The columns for a state and for an age, after a space.
const STATE: u16 = 11;
const AGE: u16 = 8;

/// The columns between two others.
const SPACING: u16 = 2;

/// The most lines of signs, as a part of the screen.
const MAP: u16 = 5;

/// Draws the fleet.
pub fn draw(frame: &mut Frame<'_>, area: Rect, view: &TopView, answer: &TopAnswer) {
    let states = wanted_states(&answer.states, view.query.group.as_deref());
    let columns = usize::from(area.width.max(1));
    let map = states.len().div_ceil(columns) as u16;
    let all = answer.summary.groups.len();
    let groups = all.min(GROUPS) as u16;
    let [groups, hidden, map, targets, events] = Layout::vertical([
        Constraint::Length(groups + 1),
        Constraint::Length((all > GROUPS).into()),
        Constraint::Length(1 + map.min(area.height / MAP)),
        Constraint::Fill(3),
        Constraint::Fill(2),
    ])
    .areas(area);
    draw_groups(frame, groups, view, answer);
    let note =
        format!(" {GROUPS} of {all} groups, worst first; Tab to this list and ↓ for the others");
    frame.render_widget(Line::from(note).dim(), hidden);
    draw_map(frame, map, &states);
    draw_targets(frame, targets, view, answer);
    let cursor = (view.list == TopList::Events).then_some(view.events.line);
    draw_events(frame, events, answer, cursor);
}

fn draw_groups(frame: &mut Frame<'_>, area: Rect, view: &TopView, answer: &TopAnswer) {
    let groups = &answer.summary.groups;
    // Hosts in maintenance have a column of their own while there are any.
    let maintenance = groups.iter().any(|group| !group.maintenance.is_empty());
    let maintenance = maintenance.then_some(MAINTENANCE);
    let lossy = groups
        .iter()
        .any(|group| group.lossy > 0)
        .then_some("lossy");
    let behind = groups
        .iter()
        .any(|group| group.behind > 0)
        .then_some("down");
    let number = |text: String| Line::from(text).right_aligned();
    let count = |count: u64, style: Style| match count {
        0 => Cell::from(number("-".to_owned()).dim()),
        _ => Cell::from(number(count.to_string()).style(style)),
    };
    let names = COLUMNS
        .map(State::name)
        .into_iter()
        .chain(behind)
        .chain(lossy)
        .chain(maintenance);
    let head = names
        .clone()
        .map(|name| Cell::from(number(name.to_owned())));
    let head = Row::new([Cell::from(" group")].into_iter().chain(head));
    let rows = groups.iter().map(|group| {
        let states = COLUMNS.map(|state| {
            let [targets, _] = group.without_maintenance(state);
            count(without_behind(targets, state, group.behind), style(state))
        });
        let all = group.maintenance.values().copied();
        let all = all.fold(0, u64::saturating_add);
        let maintenance = maintenance.map(|_| count(all, Style::new()));
        let name = Cell::from(format!(" {}", group.group));
        let lossy = lossy.map(|_| count(group.lossy, style(State::Critical)));
        Row::new(
            [name]
                .into_iter()
                .chain(states)
                .chain(behind.map(|_| count(group.behind, style(State::Dead))))
                .chain(lossy)
                .chain(maintenance),
        )
    });
    let widths = names.map(|name| Constraint::Length(name.len().max(7) as u16));
    let widths = [Constraint::Min(GROUP)].into_iter().chain(widths);
    let table = Table::new(rows, widths);
    let is_chosen = view.list == TopList::Groups;
    let head = if is_chosen { head.bold() } else { head.dim() };
    let cursor = is_chosen.then_some(view.groups.line);
    draw_list(frame, area, table.header(head), cursor);
}

/// Returns the characters of all hosts in the group, or of the whole fleet.
fn wanted_states(fleet: &FleetStates, group: Option<&str>) -> Vec<u8> {
    let groups = fleet.groups.iter();
    let groups = groups.filter(|known| group.is_none_or(|group| known.group == group));
    groups.flat_map(|group| group.states.bytes()).collect()
}

/// Draws a sign for each host. Where they do not fit, each stands for several, and shows the worst of them.
fn draw_map(frame: &mut Frame<'_>, area: Rect, states: &[u8]) {
    let rows = area.height.saturating_sub(1);
    let hosts = states
        .len()
        .div_ceil((usize::from(area.width) * usize::from(rows)).max(1))
        .max(1);
    let worst = states
        .chunks(hosts)
        .filter_map(|some| some.iter().max_by_key(|&&host| badness(host)));
    let signs: Vec<_> = worst
        .map(|&host| match (states::novelty(host), states::state(host)) {
            (Novelty::Unannounced, state) => Span::styled("!", style(state).bold().reversed()),
            (Novelty::Usual, state) => Span::styled(sign(state), style(state)),
            (Novelty::Old, state) => Span::styled("x", style(state).dim()),
        })
        .collect();
    let lines = signs.chunks(area.width.max(1).into());
    let lines: Vec<_> = lines.map(|line| Line::from(line.to_vec())).collect();
    let title = match hosts {
        1 => format!("{} hosts", states.len()),
        _ => format!("{} hosts, the worst of each {hosts}", states.len()),
    };
    frame.render_widget(Paragraph::new(lines).block(rule(&title, false)), area);
}

/// Ranks the hosts that share a sign. An old death must not hide a new one.
fn badness(character: u8) -> impl Ord {
    let state = states::state(character);
    let is_down = matches!(state, State::Dead | State::Zombie);
    (is_down, states::novelty(character), state.severity())
}

fn sign(state: State) -> &'static str {
    match state {
        State::Up => "●",
        State::Overloaded => "◐",
        State::Critical => "◌",
        State::Dead => "✖",
        State::Zombie => "☣",
        State::Unknown => "?",
        State::Pending => "·",
    }
}

fn draw_targets(frame: &mut Frame<'_>, area: Rect, view: &TopView, answer: &TopAnswer) {
    let targets = &answer.targets.targets;
    let is_chosen = view.list == TopList::Targets;
    let rule = rule(&title(answer), is_chosen);
    if targets.is_empty() {
        let text = if answer.states.groups.is_empty() {
            " the monitor has no hosts"
        } else if answer.query.all || !answer.query.text.is_empty() {
            " no such hosts"
        } else {
            " no host is in trouble"
        };
        frame.render_widget(Paragraph::new(text).block(rule), area);
        return;
    }
    let group = widest(targets.iter().map(|target| &*target.id.group));
    let name = widest(targets.iter().map(|target| &*target.id.target));
    let widths = [STATE, group, name, AGE];
    let rest = rest(area, &widths);
    let rows = targets.iter().map(|target| {
        let verdict = &target.verdict;
        let (mark, emphasis) = match novelty(target) {
            Novelty::Unannounced => ("!", Style::new().bold()),
            Novelty::Usual => (" ", Style::new()),
            Novelty::Old => (" ", Style::new().dim()),
        };
        let text = match &target.paging {
            Some(paging) => format!("{}. {}", why(target), paging_sentence(paging)),
            None => why(target),
        };
        Row::new([
            Line::from(vec![mark.into(), target_state(target)]),
            fitted(Line::from(&*target.id.group), group),
            fitted(Line::from(&*target.id.target), name),
            Line::from(short(verdict.age_seconds)),
            fitted(Line::from(text), rest),
        ])
        .style(emphasis)
    });
    let widths = widths.map(Constraint::Length).into_iter();
    let widths = widths.chain([Constraint::Fill(1)]);
    let table = Table::new(rows, widths).column_spacing(SPACING);
    let table = table.block(rule);
    draw_list(frame, area, table, is_chosen.then_some(view.targets.line));
}

/// Returns which hosts are listed.
fn title(answer: &TopAnswer) -> String {
    let query = &answer.query;
    let hosts = match (&*query.text, query.all) {
        ("", false) => "hosts in trouble".to_owned(),
        ("", true) => "all hosts".to_owned(),
        (text, _) => format!("hosts with {text:?}"),
    };
    let group = query.group.as_ref();
    let group = group.map_or_else(String::new, |group| format!(" of group {group}"));
    let order = match query.order {
        TopOrder::Worst => ", worst first",
        TopOrder::Newest => ", newest first",
        TopOrder::Configured => "",
    };
    let listed = answer.targets.targets.len();
    let part = answer.targets.next.as_ref();
    let part = part.map_or_else(String::new, |_| format!(", the first {listed}"));
    format!("{hosts}{group}{order}{part}")
}

/// Returns the width of a column of names.
fn widest<T: AsRef<str>>(names: impl Iterator<Item = T>) -> u16 {
    let widths = names.map(|name| name.as_ref().chars().count().min(NAME));
    widths.max().unwrap_or(0) as u16
}

/// Returns the width that these columns leave for the last one.
fn rest(area: Rect, widths: &[u16]) -> u16 {
    let used: u16 = widths.iter().map(|width| width + SPACING).sum();
    area.width.saturating_sub(used)
}

/// Draws the last events, newest first, with the cursor if keys move it.
pub fn draw_events(frame: &mut Frame<'_>, area: Rect, answer: &TopAnswer, cursor: Option<usize>) {
    let subjects = answer.events.iter().map(|event| match &event.service {
        Some(service) => format!("{} {service}", event.target),
        None => event.target.to_string(),
    });
    let subjects: Vec<_> = subjects.collect();
    let subject_width = widest(subjects.iter());
    let widths = [AGE, subject_width, 2 * STATE + 1];
    let rest = rest(area, &widths);
    let rows = answer.events.iter().zip(&subjects).map(|(event, subject)| {
        let age = answer.at.duration_since(event.happened());
        let [from, to] = [event.from, event.to].map(|state| state.map_or("-", State::name));
        Row::new([
            Line::from(format!(" {}", short(age.unwrap_or_default().as_secs_f64()))),
            fitted(Line::from(&**subject), subject_width),
            Line::from(if from == to {
                vec!["still ".into(), state(to)]
            } else {
                vec![state(from), " → ".into(), state(to)]
            }),
            fitted(Line::from(&*event.cause), rest),
        ])
    });
    let widths = widths.map(Constraint::Length).into_iter();
    let widths = widths.chain([Constraint::Fill(1)]);
    let table = Table::new(rows, widths).column_spacing(SPACING);
    draw_list(
        frame,
        area,
        table.block(rule("events", cursor.is_some())),
        cursor,
    );
}

/// Draws a list, from its begin or scrolled to the cursor.
fn draw_list(frame: &mut Frame<'_>, area: Rect, table: Table<'_>, cursor: Option<usize>) {
    let mut state = TableState::new().with_selected(cursor);
    let table = table.row_highlight_style(Style::new().reversed());
    frame.render_stateful_widget(table, area, &mut state);
}
