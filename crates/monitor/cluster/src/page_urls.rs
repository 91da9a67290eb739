//! Tells the other monitors where this monitor's web page is, so that their pages can link to it,
//! and which version it runs.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
};

use serde::{Deserialize, Serialize};

use crate::{
    Membership,
    topic::{Announcer, Topic, TopicMessage, encode_fields},
};

/// The version of this program.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The URL of each monitor's web page, and its version. It is a board of the live state.
#[derive(Debug, Default)]
pub struct PageUrls {
    own: OnceLock<String>,
    names: OnceLock<Vec<Arc<str>>>,
    peers: Mutex<HashMap<Arc<str>, Carried>>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Carried {
    page_url: String,
    version: String,
}

/// Returns whether a URL can lead from a browser to another machine's page.
fn is_linkable(url: &str) -> bool {
    let host = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
    host.is_some_and(|host| {
        !["127.", "[::1]", "localhost"].iter().any(|local| host.starts_with(local))
    })
}

impl PageUrls {
    /// Sets this monitor's URL. Only the first call counts.
    pub fn set_own(&self, url: &str) {
        self.own.get_or_init(|| url.to_owned());
    }

    /// Returns the URL of another monitor; `None` if it is unknown, or the monitor serves its page only on loopback.
    pub fn of(&self, monitor: &str) -> Option<String> {
        let url = self.peers().get(monitor)?.page_url.clone();
        is_linkable(&url).then_some(url)
    }

    /// Returns the version that another monitor has told last.
    pub fn version_of(&self, monitor: &str) -> Option<String> {
        Some(self.peers().get(monitor)?.version.clone())
    }

    fn peers(&self) -> MutexGuard<'_, HashMap<Arc<str>, Carried>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Sends the URL once on a stream, as soon as it is set.
struct UrlAnnouncer<'a>(Option<&'a OnceLock<String>>);

impl Announcer for UrlAnnouncer<'_> {
    fn news(&mut self) -> Vec<Vec<u8>> {
        let Some(page_url) = self.0.and_then(OnceLock::get).cloned() else {
            return Vec::new();
        };
        self.0 = None;
        vec![encode_fields(&Carried { page_url, version: VERSION.to_owned() })]
    }
}

impl Topic for PageUrls {
    fn join(&self, membership: &Membership) {
        let names = membership.members.iter().map(|member| member.name.clone());
        self.names.get_or_init(|| names.collect());
    }

    fn announcer(&self, _to: usize) -> Box<dyn Announcer + '_> {
        Box::new(UrlAnnouncer(Some(&self.own)))
    }

    fn hear(&self, message: &TopicMessage<'_>) -> Result<bool, serde_json::Error> {
        if let Some(names) = self.names.get()
            && let Some(carried) = message.fields()
        {
            self.peers().insert(names[message.from].clone(), carried);
        }
        Ok(false)
    }
}

#[test]
fn only_web_addresses_of_other_machines_are_linked() {
    let urls = ["https://mon-1/heartprobe", "http://127.0.0.1:9862", "mon-1:9862"];
    assert_eq!(urls.map(is_linkable), [true, false, false]);
}

#[test]
fn peer_learns_the_url_and_the_version() {
    let sender = PageUrls::default();
    sender.set_own("http://mon-1");
    let receiver = PageUrls::default();
    receiver.names.set(vec!["mon-1".into()]).unwrap();
    let message = sender.announcer(1).news().remove(0);
    receiver.hear(&TopicMessage::parse(0, &message).unwrap()).unwrap();
    assert_eq!(receiver.version_of("mon-1").unwrap(), VERSION);
    assert_eq!(receiver.of("mon-1").unwrap(), "http://mon-1");
}
