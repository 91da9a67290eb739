//! `heartprobe run HOST...` that ends with a summary. A terminal shows the screen of `top` meanwhile.

use std::{
    env,
    io::{self, IsTerminal as _},
    net::Ipv4Addr,
    process::ExitCode,
    sync::Arc,
    time::Instant,
};

use anyhow::Context as _;
use heartprobe_http::{
    HttpClient,
    bind::{BindError, bind},
};
use heartprobe_os::{log, program::stop_signal};
use rustix::{
    fs::{FileType, fstat},
    process::getpgrp,
    termios::{tcgetpgrp, tcgetwinsize},
};
use tokio::net::TcpListener;

use super::{
    DEFAULT_LISTEN, RunArgs,
    embedded::MonitorThread,
    summary::{self, HostResult, SummaryStyle},
    tally::{Tally, TallyFeature},
};
use crate::commands::{
    api::ApiClient,
    top::{self, TopMode},
    verdict_output,
    words::counted,
};

/// The modules that log the states of hosts, which the screen shows itself.
const STATE_LOGS: [&str; 4] = [
    "heartprobe_pipeline::incidents",
    "heartprobe_pipeline::log",
    "heartprobe_pipeline::publisher",
    "heartprobe_pipeline::suspects",
];

/// The module that warns if eBPF is unavailable. That qualifies the summary, so it is left out if
/// the summary goes to a file or to `/dev/null`. Cron would mail it after every run.
const EBPF_LOG: &str = "heartprobe_daemon::loading";

/// Returns whether this process may take over the terminal.
pub fn is_available(reads_stdin: bool) -> bool {
    // A script's background job stays in the foreground process group, but reads from /dev/null.
    tcgetpgrp(io::stdout()) == Ok(getpgrp())
        && (reads_stdin || io::stdin().is_terminal())
        // A terminal that only records, as with `ssh -tt` in a script, has no size.
        && tcgetwinsize(io::stdout()).is_ok_and(|size| size.ws_col > 0)
        && env::var_os("TERM").is_none_or(|name| name != "dumb")
}

/// Keeps warnings for the screen and for the end, and discards the rest of the log. Call it before
/// the monitor starts, or a line can land on the screen.
pub fn hold_log() {
    fn is_held(module: &str) -> bool {
        !STATE_LOGS.iter().any(|name| module.starts_with(name))
    }
    let is_pipe =
        fstat(io::stdout()).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_fifo());
    if is_pipe || io::stdout().is_terminal() {
        log::hold_warnings(is_held);
    } else {
        log::hold_warnings(|module| is_held(module) && module != EBPF_LOG);
    }
    log::mute();
}

/// Opens the web server's socket, if the screen or the user needs one.
async fn listen(args: &RunArgs, has_screen: bool) -> Result<Option<TcpListener>, BindError> {
    const ANY_PORT: &str = "127.0.0.1:0";
    if args.hosts.count.is_some() && !args.given.has_prefix::<RunArgs>("web.") {
        return if has_screen { bind(ANY_PORT).await.map(Some) } else { Ok(None) };
    }
    match bind(&args.listen).await {
        Err(BindError::InUse(_)) if has_screen && args.listen == DEFAULT_LISTEN => {
            bind(ANY_PORT).await.map(Some)
        }
        bound => bound.map(Some),
    }
}

/// Runs a monitor until the user quits or the count is reached, and prints the summary.
pub async fn run(args: RunArgs, has_screen: bool) -> anyhow::Result<ExitCode> {
    let mut stop = stop_signal()?;
    let listener = listen(&args, has_screen).await?;
    let address = listener.as_ref().map(TcpListener::local_addr).transpose()?;
    let listener = listener.map(TcpListener::into_std).transpose()?;
    let count = args.hosts.count;
    let is_list = args.hosts.is_list();
    let skipped = args.skipped_hosts;
    let tally = Arc::new(Tally::new(count));
    let feature = TallyFeature(tally.clone());
    let monitor = MonitorThread::start(listener, |mut embedding| {
        embedding.features.0.push(Box::new(feature));
        args.run_with(Some(embedding))
    });
    let mut monitor = monitor.context("starting the monitor")?;
    let live = tokio::select! {
        live = monitor.started() => live,
        _ = stop.recv() => None,
    };
    let code =
        |have_all_replied: bool| ExitCode::from(u8::from(count.is_some() && !have_all_replied));
    let Some(live) = live else {
        return monitor.stop().map(|()| code(false));
    };
    let begin = Instant::now();
    let end = async {
        tokio::select! {
            _ = stop.recv() => {}
            () = monitor.ended() => {}
            () = tally.completed(&live) => {}
        }
    };
    let shown = if let Some(mut address) = address.filter(|_| has_screen) {
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        let api = ApiClient::new(HttpClient::default(), &format!("http://{address}"));
        let mode = if is_list { TopMode::List } else { TopMode::Pings };
        top::show(api, mode, end).await
    } else {
        end.await;
        Ok(())
    };
    let hosts = tally.results(&live);
    let elapsed = begin.elapsed();
    let code = code(skipped == 0 && !hosts.is_empty() && hosts.iter().all(HostResult::has_replied));
    let stopped = monitor.stop();
    log::finish();
    let is_piped = !io::stdout().is_terminal();
    if has_screen && is_piped {
        // The terminal was closed, which is an ordinary end.
        return stopped.map(|()| code);
    }
    verdict_output::print(summary::text(hosts, elapsed, SummaryStyle { is_list, is_piped }))?;
    if skipped > 0 {
        let lines = counted(skipped, "line");
        verdict_output::print(format_args!("not pinged: the hosts in {lines} of the list\n"))?;
    }
    stopped.and(shown).map(|()| code)
}
