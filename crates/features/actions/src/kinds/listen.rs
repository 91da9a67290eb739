//! Opens the sockets of actions that serve queries.

use std::{io, net::SocketAddr, time::Duration};

use tokio::time::sleep;

/// The pause between attempts to bind an address that is in use.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Opens a socket at this address with `bind`, as soon as the address is free.
pub async fn listen<T, F: Future<Output = io::Result<T>>>(
    rule: &str,
    at: SocketAddr,
    bind: impl Fn(SocketAddr) -> F,
) -> T {
    let mut is_logged = false;
    loop {
        match bind(at).await {
            Ok(socket) => {
                tracing::info!(rule, "action {rule}: listening on {at}");
                return socket;
            }
            // After a reload the listener before may need a moment to end.
            Err(error) if is_logged => {
                tracing::debug!(rule, "action {rule}: cannot listen on {at}: {error}");
            }
            Err(error) => {
                tracing::warn!(rule, "action {rule}: cannot listen on {at}: {error}; trying again");
                is_logged = true;
            }
        }
        sleep(RETRY_INTERVAL).await;
    }
}
