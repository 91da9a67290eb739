//! `heartprobe top`: the view of a fleet in a terminal. What it shows is a pure function of its state, and only this file and
//! [`answer`] do I/O.

mod answer;
mod chart;
mod groups;
mod hosts;
mod overview;
mod pings;
mod screen;
mod slow;
mod target;
#[cfg(test)]
mod tests;
mod view;
mod widgets;

use std::{
    env,
    io::{self, IsTerminal as _},
    mem,
    process::ExitCode,
    time::{Duration, SystemTime},
};

use anyhow::{Context as _, ensure};
use heartprobe_os::{
    log,
    program::{runtime, stop_signal},
    threads,
};
use ratatui::{
    Terminal,
    backend::Backend,
    crossterm::event::{self, Event, KeyEventKind},
};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::{mpsc, watch},
    time::interval,
};

use self::view::TopView;
pub use self::{pings::OVERDUE_ADVICE, view::TopMode};
use super::api::{ApiClient, MonitorArgs};

/// Time between two pictures in which nothing happens: they tell how old the last answer is.
const TICK: Duration = Duration::from_secs(1);

/// Watch a fleet in this terminal
///
/// Shows round-trip times, jitter and loss, which hosts are in trouble and why, and what changed
/// last. Press ? for the keys. `NO_COLOR=1` turns colours off.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe top
  heartprobe top --url http://monitor.example.org:9862")]
pub struct TopArgs {
    #[command(flatten)]
    monitor: MonitorArgs,
}

impl TopArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        ensure!(
            io::stdout().is_terminal(),
            "top needs a terminal; for scripts there are heartprobe status, targets and events"
        );
        let api = self.monitor.client()?;
        runtime()?.block_on(async {
            let mut stop = stop_signal()?;
            show(api, TopMode::Fleet, async move {
                stop.recv().await.unwrap_or_default();
            })
            .await
        })?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Shows the fleet of a monitor until the user quits, or until `end`. The terminal is then as it was before, also after a panic.
///
/// # Errors
/// If the terminal fails.
pub async fn show(
    api: ApiClient,
    mode: TopMode,
    end: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    // The window was closed, or the connection of ssh.
    let mut hangup = signal(SignalKind::hangup())?;
    let end = async {
        tokio::select! {
            () = end => {}
            _ = hangup.recv() => {}
        }
    };
    if io::stderr().is_terminal() {
        log::mute();
    }
    // A closed terminal cannot be restored. `ratatui::restore` and the drop of `Terminal` would
    // report that with `eprintln!`, which then panics.
    let shown = async {
        let mut terminal = ratatui::try_init()?;
        let drawn = draw_until(&mut terminal, api, mode, inputs()?, end).await;
        if terminal.show_cursor().is_err() {
            mem::forget(terminal);
        }
        drawn
    };
    let shown = shown.await;
    let _ = ratatui::try_restore();
    shown.context("drawing on the terminal")
}

/// Draws on a terminal that is prepared for it.
///
/// # Errors
/// If the terminal fails.
pub async fn draw_until<B: Backend<Error: Send + Sync + 'static>>(
    terminal: &mut Terminal<B>,
    api: ApiClient,
    mode: TopMode,
    mut inputs: mpsc::UnboundedReceiver<Event>,
    end: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    let mut view = TopView::new(&api.url, &api.options).in_mode(mode);
    let has_colours = env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let (queries, asked) = watch::channel(view.query.clone());
    let (answered, mut answers) = mpsc::channel(1);
    tokio::spawn(answer::ask_repeatedly(api, asked, answered));
    let mut tick = interval(TICK);
    tokio::pin!(end);
    loop {
        view.set_warning(log::last_held_warning(), SystemTime::now());
        terminal.draw(|frame| {
            screen::draw(frame, &view, SystemTime::now());
            if !has_colours {
                screen::remove_colours(frame.buffer_mut());
            }
        })?;
        tokio::select! {
            () = &mut end => return Ok(()),
            _ = tick.tick() => {}
            Some(answer) = answers.recv() => view.update(answer),
            input = inputs.recv() => match input {
                Some(Event::Key(key)) if key.kind != KeyEventKind::Release => {
                    if view.press(key).is_break() {
                        return Ok(());
                    }
                }
                // A new size needs a new picture only.
                Some(_) => {}
                None => return Ok(()),
            }
        }
        queries.send_if_modified(|query| {
            let is_new = *query != view.query;
            query.clone_from(&view.query);
            is_new
        });
    }
}

/// Reads what the user does, on a thread of its own: reading blocks.
fn inputs() -> io::Result<mpsc::UnboundedReceiver<Event>> {
    let (sender, inputs) = mpsc::unbounded_channel();
    threads::start(move || {
        while let Ok(input) = event::read()
            && sender.send(input).is_ok()
        {}
    })?;
    Ok(inputs)
}
