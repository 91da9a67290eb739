//! Finds the services that a group declares but gets no verdict of, because discovery lists its
//! hosts in another group too. Each heartbeat counts for only one target.

use std::{collections::BTreeMap, fmt, sync::Arc};

use foldhash::HashMap;
use probe_common::siphash::identity;

use super::{Fleet, Origin};

/// A service that is watched in another group than one that declares it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnwatchedService {
    /// The group that gets no verdict.
    pub group: Arc<str>,
    service: Arc<str>,
    watched_in: Arc<str>,
}

impl fmt::Display for UnwatchedService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { group, service, watched_in } = self;
        write!(
            f,
            "group {group} gets no verdict of the service {service} on the hosts that group \
             {watched_in} lists too; remove {service} from the services of one of these groups, \
             and keep it where your actions need it"
        )
    }
}

impl Fleet {
    /// Returns one entry for each such group and service, including those of other shards.
    pub fn unwatched_services(&self) -> &[UnwatchedService] {
        let whole = self.whole();
        let found = &whole.index.unwatched_services;
        found.get_or_init(|| whole.find_unwatched_services())
    }

    fn find_unwatched_services(&self) -> Vec<UnwatchedService> {
        // The groups that lack a service, by the identities in its heartbeats.
        let mut lacking = HashMap::<_, Vec<_>>::default();
        let hosts = self.iter().take_while(|_| !self.services.is_empty());
        for (index, host) in hosts.filter(|(_, host)| host.origin == Origin::Listed) {
            for expected in self.class_of(host).services.iter() {
                if self.services_of(index).all(|(_, service)| service.name != expected.name) {
                    let heartbeat = [identity(&host.host()), identity(&expected.name)];
                    lacking.entry(heartbeat).or_default().push(&self.group_of(host).name);
                }
            }
        }
        let mut found = BTreeMap::new();
        for (_, service) in self.services().take_while(|_| !lacking.is_empty()) {
            let (Some(groups), Some(host)) =
                (lacking.get(&service.identity), self.host_of(service))
            else {
                continue;
            };
            let watched_in = &self.group_of(host).name;
            for &group in groups.iter().filter(|&&group| group != watched_in) {
                found.entry((group, &service.name)).or_insert(watched_in);
            }
        }
        let found = found.into_iter().map(|((group, service), watched_in)| UnwatchedService {
            group: group.clone(),
            service: service.clone(),
            watched_in: watched_in.clone(),
        });
        found.collect()
    }
}
