//! Serves connections concurrently, up to a limit. At the limit, a new connection replaces the oldest one of the owner that has the
//! most, so that no owner can lock others out.

use std::{collections::HashMap, hash::Hash, io, time::Duration};

use tokio::{
    task::{AbortHandle, JoinSet},
    time::timeout,
};

/// The connections being served, with their owners. Dropping this aborts them.
#[derive(Debug)]
pub struct Clients<W> {
    most: usize,
    longest: Duration,
    tasks: JoinSet<()>,
    /// The oldest one is the first.
    served: Vec<(W, AbortHandle)>,
}

impl<W: Copy + Eq + Hash> Clients<W> {
    /// Serves at most `most` connections at a time, each for at most `longest`.
    pub fn new(most: usize, longest: Duration) -> Self {
        Self { most, longest, tasks: JoinSet::new(), served: Vec::new() }
    }

    /// Serves another connection on behalf of `client`.
    pub fn serve(
        &mut self,
        client: W,
        work: impl Future<Output = io::Result<()>> + Send + 'static,
    ) {
        while self.tasks.try_join_next().is_some() {}
        self.served.retain(|(_, task)| !task.is_finished());
        if self.served.len() >= self.most {
            let owners: Vec<_> = self.served.iter().map(|(client, _)| *client).collect();
            self.served.remove(to_replace(&owners)).1.abort();
        }
        let work = timeout(self.longest, work);
        let task = self.tasks.spawn(async {
            // A client that stays silent or disconnects affects nobody else.
            let _ = work.await;
        });
        self.served.push((client, task));
    }
}

/// Returns the position of the connection to evict. `owners` has the owner of each connection, oldest first.
fn to_replace<W: Eq + Hash>(owners: &[W]) -> usize {
    let mut counts = HashMap::new();
    for client in owners {
        *counts.entry(client).or_insert(0) += 1;
    }
    // Ties go to the last element, so the oldest connection must come last.
    let oldest_last = (0..owners.len()).rev();
    oldest_last.max_by_key(|&i| counts[&owners[i]]).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::future;

    use tokio::sync::oneshot;

    use super::*;

    #[test]
    fn busiest_client_loses_a_connection() {
        assert_eq!(to_replace(&[0, 1000, 1000, 0, 1000]), 1);
        assert_eq!(to_replace(&[7, 7, 7]), 0);
        assert_eq!(to_replace(&[3, 2, 1]), 0);
    }

    #[tokio::test]
    async fn there_is_always_room_for_another_client() {
        let mut clients = Clients::new(4, Duration::MAX);
        let (answer, answered) = oneshot::channel();
        clients
            .serve("modest", async { answer.send(()).map_err(|()| io::ErrorKind::Other.into()) });
        for _ in 0..100 {
            clients.serve("greedy", future::pending());
        }
        answered.await.unwrap();
        assert_eq!(clients.served.len(), 4);
    }
}
