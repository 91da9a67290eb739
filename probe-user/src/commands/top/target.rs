//! Draws all that is known of a host.

use heartprobe_web::api::target::TargetDetail;
use ratatui::{
    Frame,
    layout::{Constraint, Layout, Rect},
    style::Stylize as _,
    text::{Line, Span},
    widgets::Paragraph,
};

use super::{
    answer::TopAnswer,
    chart::{draw_rtts, marks, milliseconds},
    overview::draw_events,
    widgets::{fitted, short, state, target_state},
};
use crate::commands::{
    targets::{paging_sentence, why},
    words,
};

/// The height of the chart, with its title.
const CHART: u16 = 5;

/// Draws a host: what is known, its services, its round-trip times, and its last events.
pub fn draw(frame: &mut Frame<'_>, area: Rect, answer: &TopAnswer, detail: &TargetDetail) {
    let target = &detail.summary;
    let verdict = &target.verdict;
    let age = short(verdict.age_seconds);
    let mut lines = vec![Line::from(vec![
        Span::from(format!(" {}/{}  ", target.id.group, target.id.target)).bold(),
        target_state(target).bold(),
        format!(" for {age}: {}", why(target)).into(),
    ])];
    let paging = target.paging.as_ref().map(paging_sentence);
    lines.extend(paging.map(|sentence| Line::from(format!(" {sentence}"))));
    lines.extend(facts(detail).into_iter().map(|(name, value)| {
        Line::from(vec![Span::from(format!(" {name:<12}")).dim(), value.into()])
    }));
    lines.extend(target.services.iter().map(|service| {
        let verdict = &service.verdict;
        let age = short(verdict.age_seconds);
        Line::from(vec![
            Span::from(" service     ").dim(),
            format!("{} ", service.service).into(),
            state(&verdict.state),
            format!(" for {age}: {}", verdict.cause).into(),
        ])
    }));
    let lines = lines.into_iter().map(|line| fitted(line, area.width));
    let lines: Vec<_> = lines.collect();
    let [facts, chart, events] = Layout::vertical([
        Constraint::Length(lines.len() as u16),
        Constraint::Length(CHART),
        Constraint::Fill(1),
    ])
    .areas(area);
    frame.render_widget(Paragraph::new(lines), facts);
    let pings = marks(&detail.recent_rtt_seconds, &target.ping_results);
    draw_rtts(frame, chart, "round-trip times", &pings);
    draw_events(frame, events, answer, None);
}

/// Returns what is known, without what does not apply.
fn facts(detail: &TargetDetail) -> Vec<(&'static str, String)> {
    let target = &detail.summary;
    let labels = target.labels.iter().map(|(name, value)| format!("{name}={value}"));
    let labels = labels.collect::<Vec<_>>().join("  ");
    let pings = target.pings.as_ref().map(|pings| {
        let sent = pings.sent;
        let answered = pings.answered;
        let late = pings.late;
        format!("{sent} sent, {answered} answered, {late} of them late")
    });
    let quantiles = target.rtt_quantiles.iter().flatten();
    let quantiles = quantiles.filter_map(|(share, &rtt)| {
        let percent = 100.0 * share.parse::<f64>().ok()?;
        Some(format!("{percent:.0} % within {}", milliseconds(rtt)))
    });
    let rtt = target.rtt_seconds;
    let rtt = rtt.map(milliseconds).into_iter().chain(quantiles);
    let rtt = rtt.collect::<Vec<_>>().join("; ");
    let path = target.worst_path.as_ref();
    let path =
        path.map(|path| format!("from port {} loses {:.0} %", path.source_port, path.loss * 100.0));
    let percent =
        |name: &str, part: Option<f64>| part.map(|part| format!("{name} {:.0} %", part * 100.0));
    let load = [percent("CPU", target.cpu_load), percent("memory", target.memory_used)];
    let load = load.into_iter().flatten();
    let load = load.collect::<Vec<_>>().join(", ");
    let jitter =
        target.jitter_seconds.map(|jitter| words::jitter(Some(jitter), target.rtt_seconds) + " ms");
    let overdue = detail.overdue_replies.zip(detail.overdue_rtt_seconds);
    let overdue = overdue.map(|(count, last)| {
        format!("{}, the last after {:.0} ms", words::overdue(count), last * 1e3)
    });
    let facts = [
        ("since", Some(target.verdict.since.clone())),
        ("address", target.address.clone()),
        ("labels", Some(labels)),
        ("pings", pings),
        ("round trip", Some(rtt)),
        ("too slow", overdue),
        ("jitter", jitter),
        ("loss", target.loss.map(|loss| words::loss(Some(loss)))),
        ("worst path", path),
        ("load", Some(load)),
    ];
    let known =
        |(name, value): (_, Option<String>)| Some((name, value.filter(|value| !value.is_empty())?));
    facts.into_iter().filter_map(known).collect()
}
