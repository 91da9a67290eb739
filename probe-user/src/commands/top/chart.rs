//! Draws the chart of a host's last pings.

use heartprobe_web::api::targets::PingMark;
use ratatui::{
    Frame,
    layout::Rect,
    style::{Color, Stylize as _},
    text::Span,
    widgets::{RenderDirection, Sparkline},
};

use super::widgets::{MISSED, rule};

/// A ping's round-trip time (s), or why it has none.
pub type DrawnPing = Result<f64, PingMark>;

/// Joins the API's times, which lack the unsent pings, with its results, which may be absent.
pub fn marks(times: &[Option<f64>], results: &[PingMark]) -> Vec<DrawnPing> {
    let mut times = times.iter().copied();
    if results.is_empty() {
        return times.map(|time| time.ok_or(PingMark::Missed)).collect();
    }
    let pings = results.iter().map(|&mark| match mark {
        PingMark::Unsent => Err(mark),
        _ => times.next().flatten().ok_or(mark),
    });
    pings.collect()
}

/// Returns the sign of a ping without a time.
pub fn sign(mark: PingMark) -> Span<'static> {
    match mark {
        PingMark::Unsent => "·".red(),
        PingMark::Overdue => "^".yellow(),
        PingMark::Answered | PingMark::Missed => MISSED.red(),
    }
}

pub fn milliseconds(seconds: f64) -> String {
    format!("{:.2} ms", seconds * 1e3)
}

/// Draws the round-trip times of the last pings, the newest on the right.
pub fn draw_rtts(frame: &mut Frame<'_>, area: Rect, subject: &str, rtts: &[DrawnPing]) {
    let shown = rtts.iter().rev().take(area.width.into());
    let longest = shown.clone().flatten().copied().reduce(f64::max);
    let mut title = longest.map_or(subject.to_owned(), |longest| {
        let millis = longest * 1e3;
        let decimals = usize::from(millis < 10.0) + usize::from(millis < 1.0);
        format!("{subject}, up to about {millis:.decimals$} ms; ░ is a missed ping")
    });
    for (mark, meaning) in [(PingMark::Unsent, "unsent"), (PingMark::Overdue, "after the timeout")]
    {
        if shown.clone().any(|ping| ping.err() == Some(mark)) {
            title.extend([", ", &sign(mark).content, " ", meaning]);
        }
    }
    let block = rule(&title, false);
    let bars = block.inner(area);
    let chart = Sparkline::default()
        .data(shown.clone().map(|rtt| rtt.ok().map(|rtt| (rtt * 1e9) as u64)))
        .direction(RenderDirection::RightToLeft)
        .fg(Color::Green)
        .block(block);
    frame.render_widget(chart, area);
    for (column, ping) in bars.columns().rev().zip(shown) {
        if let &Err(mark) = ping {
            for cell in column.rows() {
                frame.render_widget(sign(mark), cell);
            }
        }
    }
}
