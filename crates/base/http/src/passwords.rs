//! Checks passwords. To check one takes a CPU for some 50 ms, and anybody can send one. So results are remembered, and a client that sends
//! wrong ones holds up nobody else.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    io,
    net::IpAddr,
    sync::{Mutex, MutexGuard, PoisonError},
};

use axum::http::HeaderValue;
use base64::{Engine as _, prelude::BASE64_STANDARD};
use heartprobe_os::threads;
use ring::digest::{SHA256, digest};
use tokio::sync::{Semaphore, SemaphorePermit};

/// How many wrong passwords are remembered, and how many networks that they come from.
const MAX_REMEMBERED: usize = 1_000;

/// The place for checks: one after the other, and from each network one at a time.
static CHECKS: Semaphore = Semaphore::const_new(1);

/// The places for those who wait for it.
static QUEUE: Semaphore = Semaphore::const_new(100);

/// The place for further ones from a network of which no password was right yet.
static SUSPECT_CHECKS: Semaphore = Semaphore::const_new(1);

/// Other users change nothing about these: a change must not make everybody wait for a check.
static CHECKED: Mutex<CheckedPasswords> = Mutex::new(CheckedPasswords {
    right: BTreeMap::new(),
    wrong: VecDeque::new(),
    suspects: VecDeque::new(),
});

/// A digest of all that a result depends on (SHA-256).
type Digest = Vec<u8>;

/// The results of earlier checks.
struct CheckedPasswords {
    /// The last right password of each user.
    right: BTreeMap<String, Digest>,
    /// The last wrong ones.
    wrong: VecDeque<Digest>,
    /// The last networks that sent an unknown password, and no right one since.
    suspects: VecDeque<IpAddr>,
}

/// Users with passwords: the bcrypt hash of each.
#[derive(Default)]
pub struct Users(HashMap<String, String>);

impl From<HashMap<String, String>> for Users {
    fn from(hashes: HashMap<String, String>) -> Self {
        Self(hashes)
    }
}

impl Users {
    /// Returns whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the user whose password is in this header (RFC 7617). Calls `wait` if the client has to wait because it may be
    /// trying passwords.
    pub async fn authenticate(
        &self,
        authorization: Option<HeaderValue>,
        client: IpAddr,
        wait: impl FnOnce(),
    ) -> Option<String> {
        let authorization = authorization?;
        let (scheme, credentials) = authorization.to_str().ok()?.split_once(' ')?;
        if !scheme.eq_ignore_ascii_case("basic") {
            return None;
        }
        let credentials = BASE64_STANDARD.decode(credentials.trim()).ok()?;
        let credentials = String::from_utf8(credentials).ok()?;
        let (user, password) = credentials.split_once(':')?;
        // An unknown user takes as long as a known one.
        let hash = self.0.get(user).or(self.0.values().next())?.clone();
        let is_user = self.0.contains_key(user);
        // Users can share a hash, so a result must not outlive the addition or removal of its user.
        let checked = digest(&SHA256, format!("{is_user}:{user}:{hash}{password}").as_bytes());
        let checked = checked.as_ref().to_vec();
        let known = CheckedPasswords::lock().find(user, &checked);
        let is_right = if let Some(is_right) = known {
            is_right
        } else {
            let network = network(client);
            let place = CheckedPasswords::lock().queue(network);
            let is_suspect = place.is_none();
            let user = user.to_owned();
            let password = password.to_owned();
            let check = move || {
                let _place = place;
                // A browser sends the same one several times at once.
                let known = CheckedPasswords::lock().find(&user, &checked);
                known.unwrap_or_else(|| {
                    let is_right = bcrypt::verify(password, &hash).unwrap_or(false) && is_user;
                    CheckedPasswords::lock().note(user, network, checked, is_right);
                    is_right
                })
            };
            let is_right = if is_suspect {
                wait();
                threads::run_at_low_priority(&SUSPECT_CHECKS, check).await
            } else {
                // If the client does not wait for it, its next request is answered at once.
                let checked = tokio::spawn(threads::run_in_turn(&CHECKS, check));
                checked.await.map_err(io::Error::other).flatten()
            };
            is_right.unwrap_or(false)
        };
        is_right.then(|| user.to_owned())
    }
}

impl CheckedPasswords {
    fn lock() -> MutexGuard<'static, Self> {
        CHECKED.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether a password was right, if that is known.
    fn find(&self, user: &str, checked: &Digest) -> Option<bool> {
        if self.right.get(user) == Some(checked) {
            return Some(true);
        }
        self.wrong.contains(checked).then_some(false)
    }

    /// Returns a place in the queue for a network, which is a suspect from now on; `None` if it is one already, or if too many
    /// wait.
    fn queue(&mut self, network: IpAddr) -> Option<SemaphorePermit<'static>> {
        if self.suspects.contains(&network) {
            return None;
        }
        let place = QUEUE.try_acquire().ok()?;
        push(&mut self.suspects, network);
        Some(place)
    }

    fn note(&mut self, user: String, network: IpAddr, checked: Digest, is_right: bool) {
        if is_right {
            self.right.insert(user, checked);
            self.suspects.retain(|suspect| *suspect != network);
        } else {
            push(&mut self.wrong, checked);
        }
    }
}

/// Adds one more, and forgets the oldest if there are too many.
fn push<T>(last: &mut VecDeque<T>, one: T) {
    if last.len() == MAX_REMEMBERED {
        last.pop_front();
    }
    last.push_back(one);
}

/// Returns what stands for all addresses that one client can easily have.
fn network(client: IpAddr) -> IpAddr {
    match client.to_canonical() {
        IpAddr::V6(address) => IpAddr::V6((address.to_bits() >> 64 << 64).into()),
        address @ IpAddr::V4(_) => address,
    }
}
