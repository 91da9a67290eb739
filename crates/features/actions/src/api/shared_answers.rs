//! Lets clients that ask the same question at the same time share one answer.
//!
//! An answer serves only requests that arrived before it was begun, so it is never outdated.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError, Weak},
    time::Instant,
};

use axum::body::Bytes;

/// The questions whose answers are being made or sent.
#[derive(Default)]
pub(super) struct SharedAnswers(Mutex<HashMap<String, Weak<Latest>>>);

/// The latest answer to a question, and when it was begun. It is locked while the next one is made.
type Latest = tokio::sync::Mutex<Option<(Instant, Answer)>>;

/// A text, and the index of the changes that it includes.
#[derive(Clone)]
pub(super) struct Answer {
    pub index: u64,
    pub body: Bytes,
}

/// Keeps an answer available for sharing while a slow client reads it.
struct BodyInTransit {
    body: Bytes,
    _latest: Arc<Latest>,
}

impl AsRef<[u8]> for BodyInTransit {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

impl SharedAnswers {
    /// Answers a question. It awaits `make` unless another request's answer is recent enough.
    pub async fn get<E>(
        &self,
        question: String,
        make: impl Future<Output = Result<Answer, E>>,
    ) -> Result<Answer, E> {
        let arrived = Instant::now();
        let latest = self.find(question);
        let mut guard = latest.lock().await;
        let answer = match &*guard {
            Some((begun, answer)) if *begun > arrived => answer.clone(),
            earlier => {
                let begun = Instant::now();
                let mut answer = make.await?;
                if let Some((_, earlier)) = earlier
                    && earlier.body == answer.body
                {
                    answer.body = earlier.body.clone();
                }
                *guard = Some((begun, answer.clone()));
                answer
            }
        };
        drop(guard);
        let body = Bytes::from_owner(BodyInTransit { body: answer.body, _latest: latest });
        Ok(Answer { index: answer.index, body })
    }

    fn find(&self, question: String) -> Arc<Latest> {
        let mut questions = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(latest) = questions.get(&question).and_then(Weak::upgrade) {
            return latest;
        }
        questions.retain(|_, latest| latest.strong_count() > 0);
        let latest = Arc::default();
        questions.insert(question, Arc::downgrade(&latest));
        latest
    }
}

#[cfg(test)]
mod tests {
    use std::{
        convert::Infallible,
        sync::atomic::{AtomicU64, Ordering::Relaxed},
    };

    use tokio::task::{JoinSet, yield_now};

    use super::*;

    /// Asks a question whose answer has this text, and counts the answers that are made.
    async fn ask(answers: &SharedAnswers, made: &AtomicU64, text: &str) -> Answer {
        let make = async {
            let index = made.fetch_add(1, Relaxed) + 1;
            yield_now().await;
            Ok::<_, Infallible>(Answer { index, body: text.to_owned().into() })
        };
        answers.get("health".into(), make).await.unwrap()
    }

    #[tokio::test]
    async fn waiting_clients_share_an_answer_that_was_begun_after_they_asked() {
        let shared = Arc::new((SharedAnswers::default(), AtomicU64::new(0)));
        let mut clients = JoinSet::new();
        for _ in 0..20 {
            let shared = shared.clone();
            clients.spawn(async move { ask(&shared.0, &shared.1, "up").await.index });
        }
        let mut indexes = clients.join_all().await;
        indexes.sort_unstable();
        assert_eq!(indexes, [vec![1], vec![2; 19]].concat());
    }

    #[tokio::test]
    async fn slow_clients_share_memory_but_get_no_old_answer() {
        let answers = SharedAnswers::default();
        let made = AtomicU64::new(0);
        let first = ask(&answers, &made, "up").await;
        let same = ask(&answers, &made, "up").await;
        let changed = ask(&answers, &made, "dead").await;
        assert_eq!(first.body.as_ptr(), same.body.as_ptr());
        assert_eq!((same.index, &*changed.body), (2, &b"dead"[..]));

        drop((first, same, changed));
        assert!(answers.0.lock().unwrap().values().all(|latest| latest.strong_count() == 0));
    }
}
