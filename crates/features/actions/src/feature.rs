//! Connects actions to the monitor.

use std::{
    sync::{Arc, mpsc},
    time::Duration,
};

use anyhow::Context as _;
use heartprobe_cluster::{faults::Faults, topic::Topic};
use heartprobe_config::section::Section;
use heartprobe_feature::{Feature, FeatureConfig, MonitorHandle, worker::Worker};
use heartprobe_live::snapshot::Live;
use heartprobe_metrics::MonitorMetrics;
use heartprobe_os::{
    supervisor::{self, Duty},
    threads,
};
use heartprobe_storage::Saver;
use heartprobe_web::Routes;
use tokio::runtime::Handle;

use crate::{
    ActionRules,
    api::{control, health, notes::ActionNotes, receipts::Receipts, window_rules::WindowRules},
    config::{self, ActionSettings},
    director::{ActionOptions, Director, runner::AbortOnDrop, watchdog::Watchdog},
    orders::{shared_orders::SharedOrders, storage},
};

/// How long the shutdown waits for the director, whose disk may hang.
const END_TIMEOUT: Duration = Duration::from_millis(1500);

/// The feature.
#[derive(Default)]
pub struct Actions {
    /// Saves whether actions are held.
    hold: Option<Arc<Saver>>,
    director: Option<Worker<ActionRules>>,
    metrics: Option<Arc<MonitorMetrics>>,
    faults: Arc<Faults>,
    receipts: Option<Arc<Receipts>>,
    window_rules: Arc<WindowRules>,
    watchdog: Option<(Watchdog, AbortOnDrop)>,
}

impl Feature for Actions {
    fn section(&self) -> Option<Section> {
        Some(config::SECTION)
    }

    fn attach(&mut self, live: &Live, _config: &FeatureConfig) -> Option<Arc<dyn Topic>> {
        Some(live.extensions.board::<SharedOrders>())
    }

    fn start(&mut self, monitor: &MonitorHandle, config: &FeatureConfig) -> anyhow::Result<Routes> {
        let MonitorHandle { live, metrics, leadership, storage, .. } = monitor.clone();
        self.metrics = Some(metrics.clone());
        self.faults = live.extensions.board();
        let mut router = health::router(live.clone());
        // Without a storage folder nothing is carried out.
        if let Some(folder) = storage {
            let hold = Arc::new(storage::keep_hold(&folder, live.maintenance.clone()));
            router = router.merge(control::router(live.maintenance.clone(), hold.clone()));
            self.hold = Some(hold);
            let receipts =
                Arc::new(Receipts::new(live.extensions.board(), live.maintenance.clone()));
            live.extensions.add(receipts.clone());
            live.extensions.add(live.extensions.board::<ActionNotes>());
            live.extensions.add(self.window_rules.clone());
            self.receipts = Some(receipts);
            let options = ActionOptions { live, metrics, leadership, folder };
            let runtime = Handle::current();
            let director = Worker::with_duty("actions", Duty::Vital, END_TIMEOUT, move |inbox| {
                direct(options, runtime, &inbox);
            });
            self.director = Some(director.context("starting the thread of actions")?);
            self.reload(config);
        }
        Ok(router.with_state(()).into())
    }

    fn reload(&mut self, config: &FeatureConfig) {
        let (Some(director), Some(metrics)) = (&self.director, &self.metrics) else {
            return;
        };
        let settings = config.settings.get::<ActionSettings>();
        director.send(settings.rules.clone());
        self.window_rules.set(&settings.rules);
        if let Some(receipts) = &self.receipts {
            receipts.set_rules(settings.rules.clone());
        }
        if settings.watchdog.as_ref() != self.watchdog.as_ref().map(|(running, _)| running) {
            self.watchdog = settings.watchdog.clone().map(|watchdog| {
                let task = tokio::spawn(watchdog.clone().run(metrics.clone(), self.faults.clone()));
                (watchdog, task.into())
            });
        }
    }

    fn has_failed(&self) -> bool {
        self.director.as_ref().is_some_and(Worker::has_ended)
    }
}

/// Follows the rules from the inbox, until that closes.
fn direct(options: ActionOptions, runtime: Handle, inbox: &mpsc::Receiver<ActionRules>) {
    threads::yield_to_probers();
    let Some(first) = supervisor::messages(inbox).next() else {
        return;
    };
    let folder = options.folder.clone();
    let known = first.clone();
    // The disk may hang. Without a thread, the next start logs the warning.
    let _ = threads::start(move || storage::warn_of_removed(&folder, &known));
    // Without rules there are neither files nor metrics of them.
    let Some(rules) =
        [first].into_iter().chain(supervisor::messages(inbox)).find(|rules| !rules.is_empty())
    else {
        return;
    };
    let (sender, notices) = mpsc::channel();
    Director::new(options, runtime, sender).run(&rules, inbox, &notices);
}
