//! Clients that are served side by side. There is always room for the next one: it replaces the oldest one of the client that has the
//! most, so that nobody keeps others out.

use std::{collections::HashMap, hash::Hash, io, time::Duration};

use tokio::{
    task::{AbortHandle, JoinSet},
    time::timeout,
};

/// Clients with their owners. They are served until this is dropped.
#[derive(Debug)]
pub struct Clients<W> {
    most: usize,
    longest: Duration,
    tasks: JoinSet<()>,
    /// The oldest one is the first.
    served: Vec<(W, AbortHandle)>,
}

impl<W: Copy + Eq + Hash> Clients<W> {
    /// Serves at most so many at a time, and each one for at most this time.
    pub fn new(most: usize, longest: Duration) -> Self {
        Self {
            most,
            longest,
            tasks: JoinSet::new(),
            served: Vec::new(),
        }
    }

    /// Serves one more client, which belongs to `client`, by this work.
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
            // One that says nothing, or leaves, concerns itself alone.
            let _ = work.await;
        });
        self.served.push((client, task));
    }
}

/// Returns which client makes room for another one, given whom they belong to, the oldest one first.
fn to_replace<W: Eq + Hash>(owners: &[W]) -> usize {
    let mut counts = HashMap::new();
    for client in owners {
        *counts.entry(client).or_insert(0) += 1;
    }
    // Of equal ones, the last one is taken.
    let oldest_last = (0..owners.len()).rev();
    oldest_last
        .max_by_key(|&i| counts[&owners[i]])
        .unwrap_or_default()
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
        clients.serve("modest", async {
            answer.send(()).map_err(|()| io::ErrorKind::Other.into())
        });
        for _ in 0..100 {
            clients.serve("greedy", future::pending());
        }
        answered.await.unwrap();
        assert_eq!(clients.served.len(), 4);
    }
}
