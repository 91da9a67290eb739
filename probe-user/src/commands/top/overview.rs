//! Draws the fleet: groups with their hosts by state, a sign for each host, those in trouble, and the last events.

use heartprobe_verdicts::verdict::State;
use heartprobe_web::api::{
    paging::Novelty,
    states::{self, FleetStates},
};
use ratatui::{
    Frame,
    layout::{Constraint, Layout, Rect},
    style::Stylize as _,
    text::{Line, Span},
    widgets::{Paragraph, Row, Table},
};

use super::{
    answer::TopAnswer,
    chart::{draw_rtts, marks},
    groups, hosts,
    view::{GROUPS, TopList, TopMode, TopView},
    widgets::{
        AGE, NAME, SPACING, STATE, draw_list, fitted, rest, rule, short, state, style, widest,
    },
};

/// A lower chart would show no more than a sparkline.
const MIN_CHART: u16 = 4;

/// The lines that a long list of hosts leaves to the events.
const MIN_EVENTS: u16 = 4;

/// The most lines of signs, as a part of the screen.
const MAP: u16 = 5;

/// Draws the fleet.
pub fn draw(frame: &mut Frame<'_>, area: Rect, view: &TopView, answer: &TopAnswer) {
    let states = wanted_states(&answer.states, view.query.group.as_deref());
    let columns = usize::from(area.width.max(1));
    let map = states.len().div_ceil(columns) as u16;
    let all = answer.summary.groups.len();
    let groups = all.min(GROUPS) as u16;
    let list = 1 + answer.targets.targets.len() as u16;
    // Where the list shows every host, the map adds nothing.
    let has_map = view.mode == TopMode::Fleet || states.len() + all + 2 > area.height.into();
    let [groups, hidden, map, lists] = Layout::vertical([
        Constraint::Length(groups + 1),
        Constraint::Length((all > GROUPS).into()),
        Constraint::Length(if has_map { 1 + map.min(area.height / MAP) } else { 0 }),
        Constraint::Fill(1),
    ])
    .areas(area);
    groups::draw(frame, groups, view, answer);
    let note =
        format!(" {GROUPS} of {all} groups, worst first; Tab to this list and ↓ for the others");
    frame.render_widget(Line::from(note).dim(), hidden);
    draw_map(frame, map, &states, view.mode);
    let usual = (f32::from(lists.height) * 0.6).round() as u16;
    let height = match view.mode {
        TopMode::Pings | TopMode::List if list + MIN_CHART <= lists.height => list.max(2),
        TopMode::Pings | TopMode::List => lists.height,
        TopMode::Fleet if answer.query.is_for_trouble() => usual,
        TopMode::Fleet => list.min(lists.height.saturating_sub(MIN_EVENTS)).max(usual),
    };
    let [targets, below] =
        Layout::vertical([Constraint::Length(height), Constraint::Fill(1)]).areas(lists);
    hosts::draw(frame, targets, view, answer);
    if view.mode == TopMode::Fleet {
        let cursor = (view.list == TopList::Events).then_some(view.events.line);
        draw_events(frame, below, answer, cursor);
    } else if let Some(marked) = answer.targets.targets.get(view.targets.line) {
        draw_rtts(frame, below, &marked.id.target, &marks(&marked.sparkline, &marked.ping_results));
    }
}

/// Returns the characters of all hosts in the group, or of the whole fleet.
fn wanted_states(fleet: &FleetStates, group: Option<&str>) -> Vec<u8> {
    let groups = fleet.groups.iter();
    let groups = groups.filter(|known| group.is_none_or(|group| known.group == group));
    groups.flat_map(|group| group.states.bytes()).collect()
}

/// Draws a sign for each host. Where they do not fit, each stands for several, and shows the worst of them.
fn draw_map(frame: &mut Frame<'_>, area: Rect, states: &[u8], mode: TopMode) {
    let rows = area.height.saturating_sub(1);
    let hosts = states.len().div_ceil((usize::from(area.width) * usize::from(rows)).max(1)).max(1);
    let worst = states.chunks(hosts).filter_map(|some| {
        some.iter().max_by_key(|&&host| {
            // In a sparse network, unused addresses would hide every living host.
            (mode != TopMode::Fleet && states::state(host).is_up(), badness(host))
        })
    });
    let signs: Vec<_> = worst
        .map(|&host| match (states::novelty(host), states::state(host)) {
            (_, state) if mode != TopMode::Fleet && !state.is_up() => "·".dim(),
            (Novelty::Unannounced, state) => Span::styled("!", style(state).bold().reversed()),
            (Novelty::Usual, state) => Span::styled(sign(state), style(state)),
            (Novelty::Old, state) => Span::styled("x", style(state).dim()),
        })
        .collect();
    let lines = signs.chunks(area.width.max(1).into());
    let lines: Vec<_> = lines.map(|line| Line::from(line.to_vec())).collect();
    let title = match hosts {
        1 => format!("{} hosts", states.len()),
        _ if mode != TopMode::Fleet => format!("{} hosts, {hosts} for each sign", states.len()),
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

/// Draws the last events, newest first, with the cursor if keys move it.
pub fn draw_events(frame: &mut Frame<'_>, area: Rect, answer: &TopAnswer, cursor: Option<usize>) {
    let subjects = answer.events.iter().map(|listed| {
        let event = &listed.event;
        let group = listed.ambiguous.then(|| format!("{}/", event.group));
        let service = event.service.as_ref().map(|service| format!(" {service}"));
        let [group, service] = [group, service].map(Option::unwrap_or_default);
        format!("{group}{}{service}", event.target)
    });
    let subjects: Vec<_> = subjects.collect();
    let subject_width = widest(subjects.iter(), NAME);
    let widths = [AGE, subject_width, 2 * STATE + 1];
    let rest = rest(area, &widths);
    let events = answer.events.iter();
    let rows = events.zip(&subjects).map(|(listed, subject)| {
        let event = &listed.event;
        let age = answer.at.duration_since(event.happened());
        let [from, to] = [event.from, event.to].map(|state| state.map_or("-", State::name));
        Row::new([
            Line::from(format!(" {}", short(age.unwrap_or_default().as_secs_f64()))),
            fitted(Line::from(&**subject), subject_width),
            Line::from(if listed.action.is_some() {
                vec!["action".bold()]
            } else if from == to {
                vec!["still ".into(), state(to)]
            } else {
                vec![state(from), " → ".into(), state(to)]
            }),
            fitted(Line::from(event.explanation()), rest),
        ])
    });
    let widths = widths.map(Constraint::Length).into_iter();
    let widths = widths.chain([Constraint::Fill(1)]);
    let table = Table::new(rows, widths).column_spacing(SPACING);
    draw_list(frame, area, table.block(rule("events", cursor.is_some())), cursor);
}
