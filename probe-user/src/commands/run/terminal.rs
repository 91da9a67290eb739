//! `heartprobe run HOST...` on a terminal: the screen of `top`, and then a summary.

use std::{
    env,
    io::{self, IsTerminal as _},
    net::Ipv4Addr,
    process::ExitCode,
    time::Instant,
};

use anyhow::Context as _;
use heartprobe_http::{
    HttpClient,
    bind::{BindError, bind},
};
use heartprobe_os::{log, program::stop_signal, stdout};
use rustix::{
    process::getpgrp,
    termios::{tcgetpgrp, tcgetwinsize},
};

use super::{
    embedded::{Embedding, MonitorThread},
    sampler::Sampler,
    summary,
};
use crate::commands::{
    api::ApiClient,
    top::{self, TopMode},
};

/// The modules that log the states of hosts, which the screen shows itself.
const STATE_LOGS: [&str; 4] = [
    "heartprobe_pipeline::incidents",
    "heartprobe_pipeline::log",
    "heartprobe_pipeline::publisher",
    "heartprobe_pipeline::suspects",
];

/// Returns whether this process may take over the terminal.
pub fn is_available(reads_stdin: bool) -> bool {
    // A script's background job stays in the foreground process group, but reads from /dev/null.
    tcgetpgrp(io::stdout()) == Ok(getpgrp())
        && (reads_stdin || io::stdin().is_terminal())
        // A terminal that only records, as with `ssh -tt` in a script, has no size.
        && tcgetwinsize(io::stdout()).is_ok_and(|size| size.ws_col > 0)
        && env::var_os("TERM").is_none_or(|name| name != "dumb")
}

/// Keeps warnings for the screen and for the end, and discards the rest of the log, unless it is
/// redirected. Call it before the monitor starts, or a line can land on the screen.
pub fn hold_log() {
    if io::stderr().is_terminal() {
        log::hold_warnings(|module| !STATE_LOGS.iter().any(|name| module.starts_with(name)));
        log::mute();
    }
}

/// Runs a monitor and shows its hosts until the user quits. If the default address is in use, the
/// page gets a free port.
pub async fn show(
    listen: &str,
    is_default: bool,
    run: impl FnOnce(Embedding) -> anyhow::Result<ExitCode> + Send + 'static,
) -> anyhow::Result<()> {
    let mut stop = stop_signal()?;
    let listener = match bind(listen).await {
        Err(BindError::InUse(_)) if is_default => bind("127.0.0.1:0").await?,
        bound => bound?,
    };
    let mut address = listener.local_addr()?;
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    let mut monitor =
        MonitorThread::start(listener.into_std()?, run).context("starting the monitor")?;
    let live = tokio::select! {
        live = monitor.started() => live,
        _ = stop.recv() => None,
    };
    let Some(live) = live else {
        return monitor.stop();
    };
    let (begin, sampler) = (Instant::now(), Sampler::start(live)?);
    let end = async {
        tokio::select! {
            _ = stop.recv() => {}
            () = monitor.ended() => {}
        }
    };
    let api = ApiClient::new(HttpClient::default(), &format!("http://{address}"));
    let shown = top::show(api, TopMode::Pings, end).await;
    let summary = summary::text(sampler.finish(), begin.elapsed());
    let stopped = monitor.stop();
    log::finish();
    if !io::stdout().is_terminal() {
        // The terminal was closed, which is an ordinary end.
        return stopped;
    }
    stdout::print(summary)?;
    stopped.and(shown)
}
