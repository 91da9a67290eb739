//! Draws the view: its frame, the keys, and what all parts share.

use std::time::SystemTime;

use heartprobe_verdicts::verdict::State;

use ratatui::{
    Frame,
    buffer::Buffer,
    layout::{Constraint, Layout},
    style::{Color, Stylize as _},
    text::{Line, Span},
    widgets::{Paragraph, Wrap},
};

use super::{
    overview, target,
    view::{TopMode, TopView},
    widgets::{fitted, short, style, without_behind},
};
use crate::commands::status::notes;

const HELP: &str = "
 ↑ ↓  k j       move; PageUp, PageDown, Home and End, too
 Tab            go to the next list: groups, hosts, events
 Enter          open: a group lists its hosts, a host or an event shows the host
 Esc            back
 /              search hosts by a part of their name or address
 a              list all hosts, or only those in trouble
 s              sort in the next order, such as by rtt, jitter or loss
 f              hold the screen still, or follow again
 ?              these keys
 q              quit

 rtt is the last round-trip time. jitter is the mean difference between
 consecutive ones, also in ms. loss covers the recent pings; ░ is a lost one.
 · could not be sent, and ^ was answered after the timeout.
 A group's median host and p99 host rank its hosts by their last rtt, in ms.
 On the map, ! is down and not announced yet; x has been down for over an hour.
 The cursor follows its host, except in the first line of a list.";

/// Draws the whole screen.
pub fn draw(frame: &mut Frame<'_>, view: &TopView, now: SystemTime) {
    let notes = view.answer.as_ref().map(|answer| notes(&answer.summary, &view.options));
    let notes = notes.unwrap_or_default();
    let warning = view.recent_warning(now);
    let captions = captions(view, frame.area().width);
    let [head, caption, below, body, notice, foot] = Layout::vertical([
        Constraint::Length(1),
        Constraint::Length(captions.len() as u16),
        Constraint::Length(notes.len() as u16),
        Constraint::Fill(1),
        Constraint::Length(warning.is_some().into()),
        Constraint::Length(1),
    ])
    .areas(frame.area());
    frame.render_widget(title(view, now), head);
    frame.render_widget(Paragraph::new(captions), caption);
    let notes: Vec<_> =
        notes.iter().map(|note| fitted(format!(" {note}").into(), below.width)).collect();
    frame.render_widget(Paragraph::new(notes).fg(Color::Yellow), below);
    if view.has_help {
        frame.render_widget(Paragraph::new(HELP).wrap(Wrap { trim: false }), body);
    } else if let Some(answer) = &view.answer {
        // Until the monitor has answered, the list stays.
        let opened = answer.opened.as_ref();
        match opened.filter(|opened| view.query.opened.as_ref() == Some(&opened.summary.id)) {
            Some(opened) => target::draw(frame, body, answer, opened),
            None => overview::draw(frame, body, view, answer),
        }
    } else {
        let waiting = format!("asking {}", view.url);
        let text = view
            .error
            .as_ref()
            .map_or(waiting, |error| format!("{error}\n\nTrying again each second."));
        frame.render_widget(Paragraph::new(text).wrap(Wrap { trim: true }), body);
    }
    if let Some(text) = warning {
        frame.render_widget(
            fitted(format!(" warning: {text}").into(), notice.width).yellow(),
            notice,
        );
    }
    frame.render_widget(keys(view), foot);
}

/// Draws what does not need colours without them, as `NO_COLOR` asks (no-color.org).
pub fn remove_colours(buffer: &mut Buffer) {
    for cell in &mut buffer.content {
        cell.fg = Color::Reset;
        cell.bg = Color::Reset;
    }
}

/// Returns the first line: the monitor with the number of its hosts in each state, or that it does not answer.
fn title(view: &TopView, now: SystemTime) -> Line<'_> {
    let url = Span::from(format!(" {}  ", view.url)).bold();
    let Some(answer) = &view.answer else {
        return url.into();
    };
    if let Some(age) = view.age(now) {
        let age = short(age.as_secs_f64());
        let text = match &view.error {
            _ if view.is_held => format!(" {}  held for {age}; f goes on ", view.url),
            // It names the monitor.
            Some(error) => format!(" {age} old: {error} "),
            None => format!(" {age} old: {} does not answer ", view.url),
        };
        return text.reversed().into();
    }
    let behind = answer.summary.sum(|group| group.behind);
    let counts = State::ALL.into_iter().filter_map(|state| {
        let count = without_behind(answer.summary.targets(state), state, behind);
        (count > 0).then(|| Span::styled(format!("{count} {}  ", state.name()), style(state)))
    });
    let behind = (behind > 0)
        .then(|| Span::styled(format!("{behind} down behind a dead parent"), style(State::Dead)));
    [url].into_iter().chain(counts).chain(behind).collect()
}

/// Returns the lines below the title: what times the replies, and what is happening in the demo.
fn captions(view: &TopView, width: u16) -> Vec<Line<'_>> {
    let Some(summary) = view.answer.as_ref().map(|answer| &answer.summary) else {
        return Vec::new();
    };
    let line = |text: &str| fitted(format!(" {text}").into(), width);
    let timing = summary.timing.as_deref().map(|text| line(text).dim());
    let story = summary.features.get("demo").and_then(|text| text.as_str());
    let story = story.map(|text| line(text).bold());
    timing.into_iter().chain(story).collect()
}

/// Returns the last line: the search, or the most important keys.
fn keys(view: &TopView) -> Line<'_> {
    if view.is_typing {
        return Line::from(vec![" /".into(), (&*view.query.text).into(), "_".into()]).bold();
    }
    let keys = if view.query.opened.is_some() || view.has_help {
        " Esc back  f hold  ? help  q quit"
    } else if view.mode != TopMode::Fleet {
        " ↑↓ choose  Enter open  / search  s sort  f hold  ? help  q quit with summary"
    } else {
        " Enter open  / search  a all  s sort  Tab next list  f hold  ? help  q quit"
    };
    Line::from(keys).fg(Color::DarkGray)
}
