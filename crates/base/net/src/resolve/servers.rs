//! Asks name servers in the order of resolv.conf(5), because they may answer differently.
//!
//! hickory can keep the order too, but then a silent server uses up the time of the whole query.

use std::{
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use hickory_resolver::{
    TokioResolver,
    lookup::Lookup,
    net::NetError,
    proto::rr::{Name, RecordType},
};
use tokio::time::timeout;

/// How long a server has for a query.
pub(super) const TIMEOUT: Duration = Duration::from_secs(2);

/// A silent server keeps its place in the order, but gets a shorter timeout until it answers, for
/// at most `SILENT_FOR`. Otherwise thousands of names would take minutes.
const SILENT_TIMEOUT: Duration = Duration::from_millis(200);
const SILENT_FOR: Duration = Duration::from_secs(30);

/// The name servers of the system.
pub(super) struct NameServers {
    servers: Vec<NameServer>,
    /// With `options rotate`, counts the queries.
    rotation: Option<AtomicUsize>,
}

struct NameServer {
    resolver: TokioResolver,
    history: Mutex<History>,
}

#[derive(Default)]
struct History {
    answered_at: Option<Instant>,
    silent_since: Option<Instant>,
}

impl NameServers {
    /// Takes one resolver for each server.
    pub(super) fn new(resolvers: Vec<TokioResolver>, rotates: bool) -> Self {
        let server = |resolver| NameServer { resolver, history: Mutex::default() };
        Self {
            servers: resolvers.into_iter().map(server).collect(),
            rotation: rotates.then(AtomicUsize::default),
        }
    }

    /// Returns the first answer, even a negative one. Each server is asked at most twice.
    pub(super) async fn lookup(&self, name: Name, kind: RecordType) -> Result<Lookup, NetError> {
        // An AAAA query follows each A query. If both counted, one of two servers would get all A.
        let step = usize::from(kind != RecordType::AAAA);
        let first = self.rotation.as_ref().map_or(0, |next| next.fetch_add(step, Relaxed));
        let count = self.servers.len();
        let mut failure = NetError::NoConnections;
        for attempt in 0..2 * count {
            let server = &self.servers[first.wrapping_add(attempt) % count];
            let result = if attempt + 1 < count {
                server.ask_briefly(name.clone(), kind).await
            } else {
                server.resolver.lookup(name.clone(), kind).await
            };
            match result {
                Err(error) if !error.is_no_records_found() => failure = error,
                answer => {
                    *server.history() =
                        History { answered_at: Some(Instant::now()), silent_since: None };
                    return answer;
                }
            }
        }
        Err(failure)
    }
}

impl NameServer {
    /// Asks this server, and leaves time for those that have not been asked yet.
    async fn ask_briefly(&self, name: Name, kind: RecordType) -> Result<Lookup, NetError> {
        let asked_at = Instant::now();
        let silent_since = self.history().silent_since;
        let is_silent = silent_since.is_some_and(|since| asked_at < since + SILENT_FOR);
        let limit = if is_silent { SILENT_TIMEOUT } else { TIMEOUT };
        let result = timeout(limit, self.resolver.lookup(name, kind)).await;
        let result = result.unwrap_or(Err(NetError::Timeout));
        let mut history = self.history();
        // A server that has answered other queries meanwhile is only slow for this name.
        if !is_silent
            && matches!(result, Err(NetError::Timeout))
            && history.answered_at < Some(asked_at)
        {
            history.silent_since = Some(Instant::now());
        }
        result
    }

    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
