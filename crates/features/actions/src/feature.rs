//! Connects actions to the monitor.

use std::{
    convert::Infallible,
    io,
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use anyhow::Context as _;
use heartprobe_cluster::topic::Topic;
use heartprobe_config::section::Section;
use heartprobe_feature::{Feature, FeatureConfig, MonitorHandle};
use heartprobe_live::snapshot::Live;
use heartprobe_os::threads;
use heartprobe_web::Routes;
use tokio::runtime::Handle;

use crate::{
    ActionRules,
    config::{self, ActionSettings},
    control,
    director::{ActionOptions, Director, DirectorMessage},
    health,
    shared_orders::SharedOrders,
    storage,
};

/// How long the shutdown waits for the director, whose disk may hang.
const END_TIMEOUT: Duration = Duration::from_millis(1500);

/// The feature.
#[derive(Default)]
pub struct Actions {
    director: Option<DirectorThread>,
}

impl Feature for Actions {
    fn section(&self) -> Option<Section> {
        Some(config::SECTION)
    }

    fn attach(&mut self, live: &Live, _config: &FeatureConfig) -> Option<Arc<dyn Topic>> {
        Some(live.extensions.board::<SharedOrders>())
    }

    fn start(&mut self, monitor: &MonitorHandle, config: &FeatureConfig) -> anyhow::Result<Routes> {
        let MonitorHandle {
            live,
            metrics,
            leadership,
            storage,
            ..
        } = monitor.clone();
        let mut router = health::router(live.clone());
        // Without a storage folder nothing is carried out.
        if let Some(folder) = storage {
            router = router.merge(control::router(folder.clone(), live.maintenance.clone()));
            let director = DirectorThread::start(ActionOptions {
                live,
                metrics,
                leadership,
                folder,
            });
            self.director = Some(director.context("starting the thread of actions")?);
            self.reload(config);
        }
        Ok(router.with_state(()).into())
    }

    fn reload(&mut self, config: &FeatureConfig) {
        if let Some(director) = &self.director {
            director.set_rules(config.settings.get::<ActionSettings>().rules.clone());
        }
    }
}

/// The thread of the director, until this is dropped.
#[derive(Debug)]
struct DirectorThread {
    notices: mpsc::Sender<DirectorMessage>,
    /// Disconnects when the thread has ended.
    ended: mpsc::Receiver<Infallible>,
}

impl DirectorThread {
    /// Starts the director's thread, which waits for the first rules.
    ///
    /// # Errors
    /// If no thread can be started.
    fn start(options: ActionOptions) -> io::Result<Self> {
        let (notices, inbox) = mpsc::channel();
        let (own, runtime) = (notices.clone(), Handle::current());
        let (running, ended) = mpsc::channel();
        let thread = thread::Builder::new().name("actions".into());
        thread.spawn(move || {
            let _running = running;
            threads::lower_priority();
            let Ok(DirectorMessage::Rules(mut rules)) = inbox.recv() else {
                return;
            };
            storage::warn_of_removed(&options.folder, &rules);
            // Without rules there are neither files nor metrics of them.
            while rules.is_empty() {
                let Ok(DirectorMessage::Rules(new)) = inbox.recv() else {
                    return;
                };
                rules = new;
            }
            match Director::new(options, runtime, own) {
                Ok(director) => director.run(&rules, &inbox),
                Err(error) => tracing::error!("no action is carried out: {error}"),
            }
        })?;
        Ok(Self { notices, ended })
    }

    /// Follows these rules from now on.
    fn set_rules(&self, rules: ActionRules) {
        // The thread runs until this value is dropped.
        let _ = self.notices.send(DirectorMessage::Rules(rules));
    }
}

impl Drop for DirectorThread {
    fn drop(&mut self) {
        let _ = self.notices.send(DirectorMessage::End);
        let _ = self.ended.recv_timeout(END_TIMEOUT);
    }
}
