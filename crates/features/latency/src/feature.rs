//! Connects the history of delay and loss to the monitor.

use std::{
    io,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use clap::{ArgMatches, Args, Command, FromArgMatches as _};
use heartprobe_feature::{Feature, FeatureConfig, LocalBoxFuture, MonitorHandle, worker::Worker};
use heartprobe_live::{
    exposition::{ScrapePart, text::Text},
    extension::Extension,
};
use heartprobe_values::size;
use heartprobe_web::Routes;

use crate::{FOLDER, api, board::LatencyBoard, recorder, series};

#[derive(Debug, Args)]
struct LatencyFlags {
    /// Maximum size of the history of delay and loss; a year takes 200KB for each host. 0 records none
    #[arg(long = "storage.latency.size", value_name = "SIZE", default_value = "2GB", value_parser = |text: &str| if text == "0" { Ok(0) } else { size::parse(text) })]
    latency_size: u64,
}

/// The feature.
#[derive(Default)]
pub struct Latency {
    /// Where it records, and how many bytes it may use there.
    storage: Option<(PathBuf, u64)>,
    /// Writes the last minute when it is dropped.
    recorder: Option<Worker>,
}

impl Feature for Latency {
    fn add_flags(&self, command: Command) -> Command {
        LatencyFlags::augment_args(command)
    }

    fn open<'a>(
        &'a mut self,
        flags: &'a ArgMatches,
        storage: &'a Path,
    ) -> LocalBoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let size = LatencyFlags::from_arg_matches(flags)?.latency_size;
            self.storage = (size > 0).then(|| (storage.join(FOLDER), size));
            Ok(())
        })
    }

    fn start(
        &mut self,
        monitor: &MonitorHandle,
        _config: &FeatureConfig,
    ) -> anyhow::Result<Routes> {
        let live = &monitor.live;
        live.extensions.add(live.extensions.board::<LatencyBoard>());
        let start = |(folder, size)| recorder::start(live.clone(), folder, size);
        self.recorder = self
            .storage
            .take()
            .map(start)
            .transpose()
            .context("starting the thread that records delay and loss")?;
        Ok(api::router().into())
    }
}

impl Extension for LatencyBoard {
    fn scrape_part(&self) -> ScrapePart {
        ScrapePart::Details
    }

    fn write_series(&self, text: &mut Text<'_>) -> io::Result<()> {
        series::write(text, &self.last_minute.load_full())
    }
}
