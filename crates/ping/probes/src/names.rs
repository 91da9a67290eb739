//! The addresses of the names that redirects lead to. A thread of its own asks DNS, so that no other probe waits for an answer.
//!
//! If a name has several addresses, the probe tries the next one after a refusal, or when half of
//! the remaining time has passed without a connection. Names are resolved in the background, and
//! cached for up to a minute. While DNS does not answer, the last address is used. If there is
//! none, the probe counts as unsent, so the target becomes `unknown`. A remote server cannot
//! redirect a probe to a loopback or link-local address.

use std::{
    collections::HashMap,
    net::IpAddr,
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

use heartprobe_net::resolve::{AT_ONCE, LookupResult, System, Unresolved};
use heartprobe_os::{
    program::runtime,
    supervisor::{self, Duty},
    threads,
};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// The shortest and the longest time for which an answer is valid.
const MIN_TTL: Duration = Duration::from_secs(5);
const MAX_TTL: Duration = Duration::from_mins(1);

/// For how long an expired answer is used while the name is resolved again.
const GRACE: Duration = Duration::from_mins(1);

/// The size at which the cache starts over. A server can redirect to a new name each time.
const MAX_NAMES: usize = 50_000;

/// A cache of names. Its thread starts with the first question, and ends when this is dropped.
#[derive(Default)]
pub struct RedirectNames {
    known: HashMap<String, Entry>,
    resolver: Option<Resolver>,
    /// How many questions have no answer yet.
    asked: usize,
}

struct Entry {
    /// `None` until DNS has answered; empty if the name has no address.
    addresses: Option<Vec<IpAddr>>,
    valid_until: Instant,
    is_asked: bool,
    /// Whether the last lookup got no answer.
    is_silent: bool,
}

struct Resolver {
    questions: UnboundedSender<String>,
    answers: mpsc::Receiver<(String, LookupResult)>,
}

impl RedirectNames {
    /// Returns the addresses of a name, without waiting; `None` if DNS has not answered yet.
    pub fn addresses(&mut self, name: &str) -> Option<&[IpAddr]> {
        let now = Instant::now();
        self.collect(now);
        if self.known.len() >= MAX_NAMES {
            self.known.retain(|_, entry| entry.is_asked);
        }
        let entry = self.known.entry(name.to_owned()).or_insert(Entry {
            addresses: None,
            valid_until: now,
            is_asked: false,
            is_silent: false,
        });
        if entry.valid_until <= now && !entry.is_asked && self.asked < AT_ONCE {
            self.resolver = self.resolver.take().or_else(Resolver::start);
            entry.is_asked = self.resolver.as_ref()?.questions.send(name.to_owned()).is_ok();
            self.asked += usize::from(entry.is_asked);
        }
        // While DNS is down, the last address is better than none.
        let is_usable = now < entry.valid_until + GRACE || entry.is_silent;
        entry.addresses.as_deref().filter(|_| is_usable)
    }

    fn collect(&mut self, now: Instant) {
        for (name, result) in self.resolver.iter().flat_map(|resolver| resolver.answers.try_iter())
        {
            self.asked -= 1;
            let Some(entry) = self.known.get_mut(&name) else {
                continue;
            };
            let was_silent = std::mem::take(&mut entry.is_silent);
            entry.is_asked = false;
            entry.valid_until = now + MIN_TTL;
            let has_ipv4 = entry.addresses.iter().flatten().any(IpAddr::is_ipv4);
            match result {
                Ok(found) if has_ipv4 && found.may_lack_ipv4() => entry.is_silent = true,
                Ok(found) => {
                    entry.valid_until = now + found.ttl.clamp(MIN_TTL, MAX_TTL);
                    entry.addresses = Some(found.addresses);
                }
                Err(Unresolved::NoAnswer(error)) => {
                    entry.is_silent = true;
                    if !was_silent && entry.addresses.is_none() {
                        tracing::warn!(%name, "cannot resolve {name}: {error}; probes that are redirected there count as unsent");
                    }
                }
                Err(_) => entry.addresses = Some(Vec::new()),
            }
        }
    }
}

impl Resolver {
    /// Returns `None` if threads or descriptors have run out.
    fn start() -> Option<Self> {
        let (questions, inbox) = unbounded_channel();
        let (outbox, answers) = mpsc::channel();
        let runtime = runtime().ok()?;
        let started = supervisor::spawn("redirect-names", Duty::Auxiliary, move || {
            threads::yield_to_probers();
            supervisor::block_on(&runtime, resolve(inbox, outbox));
        });
        started.ok().map(|_| Self { questions, answers })
    }
}

async fn resolve(
    mut questions: UnboundedReceiver<String>,
    answers: mpsc::Sender<(String, LookupResult)>,
) {
    let mut system = Arc::new(System::read());
    while let Some(name) = questions.recv().await {
        if !system.is_current() {
            system = Arc::new(System::read());
        }
        let system = system.clone();
        let answers = answers.clone();
        tokio::spawn(async move {
            let result = system.look_up(&name).await;
            // The cache may have been dropped.
            let _ = answers.send((name, result));
        });
    }
}
