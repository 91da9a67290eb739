//! Runs `heartprobe run` on a thread in the demo's network.

use std::{ffi::OsStr, net::TcpListener, path::Path, sync::Arc, time::Duration};

use heartprobe_feature::{Feature, FeatureConfig, MonitorHandle, worker::Worker};
use heartprobe_latency::record_fine_steps;
use heartprobe_live::extension::Extension;
use heartprobe_web::Routes;
use serde_json::{Map, Value};
use tokio::time::sleep;

use super::{network::DemoNetwork, story::Story};
use crate::commands::run::{MonitorThread, RunArgs};

const POLL: Duration = Duration::from_millis(50);

/// Starts the monitor. A socket stays in the namespace that it was opened in, so `listener` serves
/// the page in the machine's own network.
pub fn start(
    network: &DemoNetwork,
    config: &Path,
    storage: &Path,
    listener: TcpListener,
    story: Arc<Story>,
) -> anyhow::Result<MonitorThread> {
    let args = RunArgs::from_words([
        OsStr::new("--config.file"),
        config.as_os_str(),
        OsStr::new("--storage.path"),
        storage.as_os_str(),
        // After `sudo`, or outside a container, the browser has another account than the demo.
        OsStr::new("--web.enable-lifecycle"),
    ])?;
    let narrator = Narrator { story, ebpf_obstacle: network.ebpf_obstacle(), recorder: None };
    let monitor = network.at_monitor(|| {
        MonitorThread::start(listener, |mut embedding| {
            embedding.features.0.push(Box::new(narrator));
            args.run_with(Some(embedding))
        })
    });
    Ok(monitor??)
}

/// Waits until the monitor has started and attached its eBPF programs, or has failed.
pub async fn ready(monitor: &mut MonitorThread) {
    if let Some(live) = monitor.started().await {
        while live.observed.probers.is_loading() && !monitor.has_ended() {
            sleep(POLL).await;
        }
    }
}

/// Adds the story to the monitor's API, where `top` and the page read it.
struct Narrator {
    story: Arc<Story>,
    ebpf_obstacle: Option<String>,
    /// Records steps that are short enough for the story.
    recorder: Option<Worker>,
}

impl Feature for Narrator {
    fn start(&mut self, monitor: &MonitorHandle, _: &FeatureConfig) -> anyhow::Result<Routes> {
        monitor.live.extensions.add(self.story.clone());
        if let Some(reason) = self.ebpf_obstacle.take() {
            monitor.metrics.set_ebpf_obstacle(reason);
        }
        self.recorder = Some(record_fine_steps(monitor.live.clone())?);
        Ok(Routes::default())
    }
}

impl Extension for Story {
    fn add_to_summary(&self, fields: &mut Map<String, Value>, _is_whole_fleet: bool) {
        self.add_to_monitor(fields);
    }

    fn add_to_monitor(&self, fields: &mut Map<String, Value>) {
        fields.insert("demo".to_owned(), self.scene().to_string().into());
    }
}
