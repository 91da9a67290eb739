//! Draws a terminal as a picture for the documentation: `cargo xtask pictures`.

use std::{fmt::Write as _, fs, path::Path, time::Duration};

use heartprobe_http::HttpClient;
use ratatui::{
    Terminal,
    backend::TestBackend,
    buffer::{Buffer, Cell},
    crossterm::event::{Event, KeyCode},
    style::{Color, Modifier},
};
use tokio::{sync::mpsc, time::sleep};

use super::{
    api::{ApiClient, DEFAULT_URL},
    top::{self, TopMode},
};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/pictures");

/// The size of a cell, in pixels.
const WIDTH: f64 = 8.43;
const HEIGHT: f64 = 16.3;
const MARGIN: f64 = 12.0;

/// Time from one key to the next, in which the monitor answers.
const LOOK: Duration = Duration::from_millis(300);

/// Writes the picture with this name.
pub fn save(name: &str, terminal: &Terminal<TestBackend>) {
    let file = Path::new(FOLDER).join(name).with_extension("svg");
    fs::write(file, svg(terminal.backend().buffer())).unwrap();
}

/// Presses these keys, and returns what there is to see.
pub async fn draw(
    mode: TopMode,
    (columns, lines): (u16, u16),
    keys: &[KeyCode],
) -> Terminal<TestBackend> {
    let mut terminal = Terminal::new(TestBackend::new(columns, lines)).unwrap();
    let (sender, inputs) = mpsc::unbounded_channel();
    let end = async {
        sleep(LOOK).await;
        for &key in keys {
            sender.send(Event::Key(key.into())).unwrap();
            sleep(LOOK).await;
        }
    };
    let api = ApiClient::new(HttpClient::default(), DEFAULT_URL);
    top::draw_until(&mut terminal, api, mode, inputs, end).await.unwrap();
    terminal
}

/// Returns the cells of a terminal as SVG, on a dark background.
fn svg(buffer: &Buffer) -> String {
    let place = |cells: u16, size: f64| MARGIN + f64::from(cells) * size;
    let width = place(buffer.area.width, WIDTH) + MARGIN;
    let height = place(buffer.area.height, HEIGHT) + MARGIN;
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width:.0} {height:.0}\" font-size=\"14\" \
         font-family=\"'DejaVu Sans Mono', Menlo, Consolas, monospace\">\n\
         <rect width=\"100%\" height=\"100%\" rx=\"8\" fill=\"#0d1117\"/>\n"
    );
    for (line, cells) in (1..).zip(buffer.content.chunks(buffer.area.width.into())) {
        let cells: Vec<_> = (0..).zip(cells).collect();
        let look = |cell: &Cell| (style(cell), cell.modifier.contains(Modifier::REVERSED));
        for run in cells.chunk_by(|(_, one), (_, other)| look(one) == look(other)) {
            let drawn = run.iter().filter(|(_, cell)| cell.symbol() != " ");
            // Each character has its own position, whatever font is used.
            let (places, text): (Vec<_>, String) = drawn
                .map(|(column, cell)| (format!("{:.1}", place(*column, WIDTH)), cell.symbol()))
                .unzip();
            let text = text.replace('<', "&lt;");
            if run[0].1.modifier.contains(Modifier::REVERSED) {
                let x = place(run[0].0, WIDTH);
                let y = place(line - 1, HEIGHT);
                let width = run.len() as f64 * WIDTH;
                writeln!(
                    svg,
                    "<rect x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" height=\"{HEIGHT}\" fill=\"#30363d\"/>"
                )
                .unwrap();
            }
            if !text.is_empty() {
                let places = places.join(" ");
                let y = place(line, HEIGHT) - 4.0;
                let style = style(run[0].1);
                writeln!(svg, "<text {style} y=\"{y:.1}\" x=\"{places}\">{text}</text>").unwrap();
            }
        }
    }
    svg + "</svg>\n"
}

fn style(cell: &Cell) -> String {
    let colour = match cell.fg {
        Color::Green => "#3fb950",
        Color::Yellow => "#e3b341",
        Color::LightRed => "#ffa198",
        Color::Red => "#f85149",
        Color::Magenta => "#d2a8ff",
        Color::DarkGray => "#8b949e",
        _ => "#e6edf3",
    };
    let weight = if cell.modifier.contains(Modifier::BOLD) { " font-weight=\"bold\"" } else { "" };
    let dim = if cell.modifier.contains(Modifier::DIM) { " opacity=\"0.6\"" } else { "" };
    format!("fill=\"{colour}\"{weight}{dim}")
}
