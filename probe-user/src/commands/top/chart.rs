//! Draws the chart of a host's last pings.

use ratatui::{
    Frame,
    layout::Rect,
    style::{Color, Stylize as _},
    widgets::{RenderDirection, Sparkline},
};

use super::widgets::{MISSED, rule};

pub fn milliseconds(seconds: f64) -> String {
    format!("{:.2} ms", seconds * 1e3)
}

/// Draws the round-trip times of the last pings, the newest on the right.
pub fn draw_rtts(frame: &mut Frame<'_>, area: Rect, subject: &str, rtts: &[Option<f64>]) {
    let shown = rtts.iter().rev().take(area.width.into());
    let longest = shown.clone().flatten().copied().reduce(f64::max);
    let title = longest.map_or(subject.to_owned(), |longest| {
        // The monitor stores these times to within 6 %.
        let millis = longest * 1e3;
        let decimals = usize::from(millis < 10.0) + usize::from(millis < 1.0);
        format!("{subject}, up to about {millis:.decimals$} ms; ░ is a missed ping")
    });
    let chart = Sparkline::default()
        .data(shown.map(|rtt| rtt.map(|rtt| (rtt * 1e9) as u64)))
        .direction(RenderDirection::RightToLeft)
        .fg(Color::Green)
        .absent_value_symbol(MISSED)
        .absent_value_style(Color::Red)
        .block(rule(&title, false));
    frame.render_widget(chart, area);
}
