//! Opens the sockets of actions that serve queries.

use std::{io, net::SocketAddr, time::Duration};

use arc_swap::ArcSwapOption;
use tokio::time::sleep;

/// The pause between attempts to bind an address that is in use.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Opens a socket at this address with `bind`, as soon as the address is free. `failure` says why
/// it still waits.
pub async fn listen<T, F: Future<Output = io::Result<T>>>(
    rule: &str,
    at: SocketAddr,
    failure: &ArcSwapOption<String>,
    bind: impl Fn(SocketAddr) -> F,
) -> T {
    let mut is_logged = false;
    loop {
        match bind(at).await {
            Ok(socket) => {
                tracing::info!(rule, "action {rule}: listening on {at}");
                if is_logged {
                    failure.store(None);
                }
                return socket;
            }
            // After a reload the listener before may need a moment to end.
            Err(error) if is_logged => {
                failure.store(Some(format!("cannot listen on {at}: {error}").into()));
            }
            Err(error) => {
                tracing::warn!(rule, "action {rule}: cannot listen on {at}: {error}; trying again");
                is_logged = true;
            }
        }
        sleep(RETRY_INTERVAL).await;
    }
}
