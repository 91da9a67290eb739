//! The colours, lines and texts that all parts of the screen share.

use std::time::Duration;

use heartprobe_verdicts::verdict::State;
use heartprobe_web::api::{paging::Novelty, targets::TargetSummary};
use ratatui::{
    style::{Color, Style, Stylize as _},
    text::{Line, Span},
    widgets::{Block, Borders},
};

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
