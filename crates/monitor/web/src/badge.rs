//! Badges: the state of a host or a group as a small picture, for wikis and readmes.

use std::sync::Arc;

use axum::{
    Router,
    extract::{Path, State as Shared},
    http::{StatusCode, header},
    middleware::from_fn,
    response::{IntoResponse, Response},
    routing::get,
};
use heartprobe_live::overview::Overview;
use heartprobe_live::ranking::sort_by_rank;
use heartprobe_verdicts::verdict::State;

use super::{WebState, api::search, target_path};

/// The colour of the name, and of what does not exist.
const GREY: &str = "#4a535c";

/// What the right half says, and its colour.
type Message = (String, &'static str);

/// Returns the colour of a state, on which white can be read.
const fn colour(state: State) -> &'static str {
    match state {
        State::Dead => "#c4122f",
        State::Zombie => "#8c3fc0",
        State::Critical => "#b45309",
        State::Unknown => "#5d6772",
        State::Overloaded => "#8a6d00",
        State::Pending => "#3f6fa8",
        State::Up => "#2f7d45",
    }
}

pub(super) fn router() -> Router<Arc<WebState>> {
    Router::new()
        .route("/badge/{group}", get(of_group))
        .route_layer(from_fn(search))
        .route("/badge/{group}/{*target}", get(of_target))
}

async fn of_group(Shared(shared): Shared<Arc<WebState>>, Path(file): Path<String>) -> Response {
    let overview = shared.web.exporter.live.overview();
    respond(&file, |name| Some((name.to_owned(), group_message(&overview, name)?)))
}

async fn of_target(
    Shared(shared): Shared<Arc<WebState>>,
    Path([group, file]): Path<[String; 2]>,
) -> Response {
    let overview = shared.web.exporter.live.overview();
    respond(&file, |name| {
        let target = *target_path::find(&overview.fleet, &group, name).first()?;
        let state = overview.verdict(target).state();
        let message = if overview.maintenance.contains_key(&target) {
            (format!("{}, in maintenance", state.name()), GREY)
        } else {
            (state.name().to_owned(), colour(state))
        };
        // A proxy may have changed a name with slashes.
        let own_name = overview.fleet.id_of(overview.fleet.target(target)?).target;
        let shown = if name.contains('/') { &*own_name } else { name };
        Some((shown.to_owned(), message))
    })
}

/// Returns how many targets of a group are in each state but `up`, or that all are up, and apart from them how many are in
/// maintenance; `None` without such a group.
fn group_message(overview: &Overview<'_>, name: &str) -> Option<Message> {
    let mut groups = overview.fleet.groups.iter();
    let group = groups.position(|group| !group.gone && *group.name == *name)?;
    let all = overview.targets_by_state()[group];
    let maintained = overview.maintenance_by_state()[group];
    // A verdict may have changed in between.
    let count = |state: State| all[state as usize].saturating_sub(maintained[state as usize]);
    let mut present = State::ALL.to_vec();
    present.retain(|&state| count(state) > 0);
    sort_by_rank(&mut present, |state| -i128::from(state.severity()));
    if present.len() > 1 {
        present.retain(|&state| state != State::Up);
    }
    let of_state = |&state: &State| format!("{} {}", count(state), state.name());
    let mut texts: Vec<_> = present.iter().map(of_state).collect();
    match maintained.iter().sum() {
        0_u64 if texts.is_empty() => texts.push("no targets".to_owned()),
        0 => {}
        count => texts.push(format!("{count} in maintenance")),
    }
    let worst = present.first();
    Some((texts.join(", "), worst.map_or(GREY, |&state| colour(state))))
}

/// Answers for `NAME.svg`. Pages show the picture also if there is no such name.
/// `find` returns both halves of the badge.
fn respond(file: &str, find: impl FnOnce(&str) -> Option<(String, Message)>) -> Response {
    let Some(name) = file.strip_suffix(".svg") else {
        return (StatusCode::NOT_FOUND, "badges end with .svg\n").into_response();
    };
    let found = find(name);
    let status = if found.is_some() { StatusCode::OK } else { StatusCode::NOT_FOUND };
    let missing = || (name.to_owned(), ("not found".to_owned(), GREY));
    let (name, (text, colour)) = found.unwrap_or_else(missing);
    let headers = [
        (header::CONTENT_TYPE, "image/svg+xml"),
        (header::CACHE_CONTROL, "no-cache"),
        (header::CONTENT_SECURITY_POLICY, "default-src 'none'"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (status, headers, draw(&name, &text, colour)).into_response()
}

fn draw(name: &str, text: &str, colour: &str) -> String {
    let [left, right] = [name, text].map(width);
    let all = left + right;
    let left_text = left - 12;
    let right_text = right - 12;
    let begin = left + 6;
    let name = escape(name);
    let text = escape(text);
    // The browser fits the text into the width, whatever its font is.
    format!(
        r##"<svg xmlns="http://www.w3.org/2000/svg" width="{all}" height="20" role="img" aria-label="{name}: {text}">
<clipPath id="c"><rect width="{all}" height="20" rx="3"/></clipPath>
<g clip-path="url(#c)"><rect width="{left}" height="20" fill="{GREY}"/><rect x="{left}" width="{right}" height="20" fill="{colour}"/></g>
<g fill="#fff" font-family="Verdana,DejaVu Sans,sans-serif" font-size="11">
<text x="6" y="14" textLength="{left_text}">{name}</text><text x="{begin}" y="14" textLength="{right_text}">{text}</text></g>
</svg>
"##
    )
}

/// Returns about how wide a half with this text is, px.
fn width(text: &str) -> u32 {
    let tenths = text.chars().map(|c| match c {
        'f' | 'i' | 'j' | 'l' | 't' | ' ' | '.' | ',' | ':' | '-' | '/' => 40,
        'm' | 'w' | 'M' | 'W' => 105,
        c if c.is_ascii() => 70,
        _ => 110,
    });
    12 + (tenths.sum::<u32>() / 10).max(1)
}

/// Writes a text so that XML has it.
fn escape(text: &str) -> String {
    let escaped = text.chars().map(|c| match c {
        '&' => "&amp;".to_owned(),
        '<' => "&lt;".to_owned(),
        '>' => "&gt;".to_owned(),
        '"' => "&quot;".to_owned(),
        c if c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}') => {
            char::REPLACEMENT_CHARACTER.to_string()
        }
        c => c.to_string(),
    });
    escaped.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn odd_names_are_drawn_as_text() {
        let svg = draw(r#"<b>&"ü"#, "up", GREY);
        let label = r#"aria-label="&lt;b&gt;&amp;&quot;ü: up""#;
        assert!(svg.contains(label), "{svg}");
        let svg = draw("a\u{1}b\u{ffff}", "up", GREY);
        assert!(svg.contains(">a\u{fffd}b\u{fffd}</text>"), "{svg}");
        assert!(!draw("a]]>", "up", GREY).contains("]]>"));
        assert!(draw("", "up", GREY).contains(r#"textLength="1""#));
    }
}
