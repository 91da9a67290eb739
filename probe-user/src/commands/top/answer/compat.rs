//! Asks older monitors.

use heartprobe_web::api::{
    events::{EventPage, ListedEvent},
    targets::TargetPage,
};

use super::{PINGS, TROUBLE, TopQuery, targets};
use crate::commands::{api::ApiClient, compat::TooOld};

/// Asks for the list of targets, and again without whatever an older monitor lacks.
pub(super) async fn list(api: &ApiClient, wanted: &TopQuery) -> anyhow::Result<TargetPage> {
    let mut trouble = TROUBLE;
    let mut pings = Some(PINGS);
    loop {
        match api.get(&targets(wanted, trouble, pings)).await {
            Err(error) if pings.is_some() && TooOld::lacks(&error, "sparkline") => pings = None,
            Err(error) if trouble == TROUBLE && TooOld::lacks(&error, "lossy") => {
                trouble = TROUBLE.trim_end_matches(",lossy");
            }
            page => return page,
        }
    }
}

/// Asks for events with the steps of actions, and again without these if the monitor lacks them.
pub(super) async fn events(api: &ApiClient, query: &str) -> anyhow::Result<EventPage<ListedEvent>> {
    match api.get(&format!("events?actions=true&{query}")).await {
        Err(error) if TooOld::lacks(&error, "actions") => api.get(&format!("events?{query}")).await,
        page => page,
    }
}
