//! Draws the terminal of the demo for the documentation: `cargo xtask pictures`.

use ratatui::crossterm::event::KeyCode;
use tokio::net::TcpListener;

use super::Demo;
use crate::commands::{
    picture::{draw, save},
    top::TopMode,
};

/// The size of the terminal, in columns and lines.
const SIZE: (u16, u16) = (108, 28);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "draws pictures: cargo xtask pictures"]
async fn draw_the_terminal() {
    let demo = Demo::start(TcpListener::bind("127.0.0.1:9862").await.unwrap());
    let mut demo = demo.unwrap();
    demo.begin_story().await;
    let mut fleet = draw(TopMode::Fleet, SIZE, &[]).await;
    while !fleet.backend().to_string().contains("81 of 81") {
        fleet = draw(TopMode::Fleet, SIZE, &[]).await;
    }
    let host = draw(TopMode::Fleet, SIZE, &[KeyCode::Enter]).await;
    save("top", &fleet);
    save("top-host", &host);
    demo.stop().unwrap();
}
