//! What every command needs: an event loop, the signals that stop it, and the exit code for wrong input.

use std::{io, process::ExitCode};

use anyhow::Context as _;
use tokio::{
    runtime::Runtime,
    signal::unix::{SignalKind, signal},
};

use super::log;

/// Logs an error in the arguments or the configuration, and returns exit code 2.
pub fn refuse(error: &anyhow::Error) -> ExitCode {
    log::fatal(&format!("heartprobe: {error:#}"));
    ExitCode::from(2)
}

/// Creates a runtime that uses only the calling thread.
pub fn runtime() -> anyhow::Result<Runtime> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().build().context("starting the event loop")
}

/// Returns a channel that gets a message for each SIGTERM or SIGINT.
pub fn stop_signal() -> io::Result<tokio::sync::mpsc::Receiver<()>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let (sender, receiver) = tokio::sync::mpsc::channel(1);
    tokio::spawn(async move {
        loop {
            tokio::select! {
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
            }
            if sender.send(()).await.is_err() {
                return;
            }
        }
    });
    Ok(receiver)
}
