//! The colours, lines and texts that all parts of the screen share.

use std::time::Duration;

use heartprobe_verdicts::verdict::State;
use heartprobe_web::api::{paging::Novelty, targets::TargetSummary};
use ratatui::{
    Frame,
    layout::Rect,
    style::{Color, Modifier, Style, Stylize as _},
    text::{Line, Span},
    widgets::{Block, Borders, Table, TableState},
};

/// The signs of a sparkline. A full block would touch the row above.
pub const BARS: [&str; 7] = ["▁", "▂", "▃", "▄", "▅", "▆", "▇"];
pub const MISSED: &str = "░";

/// The most columns for a name.
pub const NAME: usize = 22;

/// The columns for a state and for an age, after a space.
pub const STATE: u16 = 11;
pub const AGE: u16 = 8;

/// The columns between two others.
pub const SPACING: u16 = 2;

/// Returns the `count` of hosts in a state without those `behind` a dead parent, which are shown as down.
pub fn without_behind(count: u64, state: State, behind: u64) -> u64 {
    match state {
        State::Unknown => count.saturating_sub(behind),
        _ => count,
    }
}

/// Returns the state of a target in its colour; `down` behind a dead parent.
pub fn target_state(target: &TargetSummary) -> Span<'_> {
    if target.behind {
        Span::styled("down", style(State::Dead))
    } else if target.verdict.state == super::slow::SLOW {
        Span::styled(super::slow::SLOW, style(State::Overloaded))
    } else {
        state(&target.verdict.state)
    }
}

/// Returns how much attention a target needs.
pub fn novelty(target: &TargetSummary) -> Novelty {
    target.paging.as_ref().map_or(Novelty::Usual, |paging| {
        Novelty::of_outage(paging.is_waiting(), target.verdict.age_seconds)
    })
}

/// Returns how a state is written.
pub fn style(state: State) -> Style {
    Style::new().fg(match state {
        State::Up => Color::Green,
        State::Overloaded => Color::Yellow,
        State::Critical => Color::LightRed,
        State::Dead => Color::Red,
        State::Zombie => Color::Magenta,
        State::Pending | State::Unknown => Color::DarkGray,
    })
}

/// Returns the name of a state in its colour.
pub fn state(name: &str) -> Span<'_> {
    Span::styled(name, style(State::from_name(name).unwrap_or_default()))
}

/// Returns a line above a part of the screen.
pub fn rule(title: &str, is_chosen: bool) -> Block<'static> {
    let title = Line::from(format!(" {title} "));
    let title = if is_chosen { title.bold() } else { title };
    Block::new().borders(Borders::TOP).title(title)
}

/// Cuts the end of a line that is too long, and marks that.
pub fn fitted(mut line: Line<'_>, columns: u16) -> Line<'_> {
    let excess = line.width().saturating_sub(columns.into());
    if excess > 0
        && let Some(last) = line.spans.last_mut()
    {
        let kept = last.content.chars().count().saturating_sub(excess + 1);
        let kept = last.content.chars().take(kept).chain(['…']);
        last.content = kept.collect::<String>().into();
    }
    line
}

/// Returns an age with its two largest units.
pub fn short(seconds: f64) -> String {
    let whole = humantime::format_duration(Duration::from_secs(seconds as u64)).to_string();
    whole.split(' ').take(2).collect::<Vec<_>>().join(" ")
}

/// Returns whether a target's state needs no explanation.
pub fn is_well(target: &TargetSummary) -> bool {
    matches!(State::from_name(&target.verdict.state), Some(State::Up | State::Pending))
        && !target.lossy
        && !target.flapping
        && target.maintenance.is_none()
        && target.mtu_limit.is_none()
}

/// Returns the width of a column of names.
pub fn widest<T: AsRef<str>>(names: impl Iterator<Item = T>, max: usize) -> u16 {
    let widths = names.map(|name| name.as_ref().chars().count().min(max));
    widths.max().unwrap_or(0) as u16
}

/// Returns the width that these columns leave for the last one.
pub fn rest(area: Rect, widths: &[u16]) -> u16 {
    let used: u16 = widths.iter().map(|width| width + SPACING).sum();
    area.width.saturating_sub(used)
}

/// Draws a list, from its begin or scrolled to the cursor.
pub fn draw_list(frame: &mut Frame<'_>, area: Rect, table: Table<'_>, cursor: Option<usize>) {
    let mut state = TableState::new().with_selected(cursor);
    let table = table.row_highlight_style(Style::new().reversed());
    frame.render_stateful_widget(table, area, &mut state);
    // In reverse video, a sparkline would be upside down.
    for position in area.positions() {
        let cell = &mut frame.buffer_mut()[position];
        if BARS.contains(&cell.symbol()) || cell.symbol() == MISSED {
            cell.modifier.remove(Modifier::REVERSED);
        }
    }
}
