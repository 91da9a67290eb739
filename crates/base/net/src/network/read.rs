//! Reads the whole network configuration through `rtnetlink`.

use std::{future::ready, sync::Once, time::Duration};

use anyhow::Context as _;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _};
use probe_common::index::InterfaceIndex;
use rtnetlink::{
    Error, Handle,
    packet_route::{AddressFamily, link::LinkFlags, rule::RuleMessage},
    proto::NetlinkProtoError,
};
use tokio::time::{sleep, timeout};

use super::{Diversions, Link, Neighbour, Network, Routes, gro::has_gro, ipsec};

/// The longest time for reading everything: a million routes take a few seconds.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// The pause before an interrupted dump is repeated.
const REPEAT_AFTER: Duration = Duration::from_millis(100);

const FAMILIES: [AddressFamily; 2] = [AddressFamily::Inet, AddressFamily::Inet6];

/// Reads links, routes, rules and neighbours.
pub(super) async fn read_all(handle: &Handle) -> anyhow::Result<(Network, Vec<Neighbour>)> {
    in_time(async { Ok((read(handle).await?, read_neighbours(handle).await?)) }).await
}

/// Reads links, routes and rules.
pub(super) async fn read_network(handle: &Handle) -> anyhow::Result<Network> {
    in_time(read(handle)).await
}

async fn in_time<T>(reading: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    let result = timeout(READ_TIMEOUT, reading).await;
    result.context("the kernel does not answer by netlink")?
}

async fn read(handle: &Handle) -> anyhow::Result<Network> {
    let links = dump_whole(|| handle.link().dump().execute()).await.context("reading links")?;
    let mut routes = Vec::new();
    for family in FAMILIES {
        let dump = dump_whole(|| handle.route().dump().match_family(family).execute());
        routes.extend(dump.await.context("reading routes")?);
    }
    let ipsec = ipsec::destinations().inspect_err(|error| {
        tracing::debug!("cannot read IPsec policies, so no raw frames are sent: {error}");
    });
    let without_arp = links
        .iter()
        .filter(|link| link.header.flags.contains(LinkFlags::NoArp))
        .map(|link| InterfaceIndex(link.header.index));
    let without_arp = without_arp.collect();
    let links: Vec<_> = links.into_iter().map(Link::read).collect();
    let with_gro = links.iter().filter(|link| link.is_veth && has_gro(&link.name));
    Ok(Network {
        without_arp,
        veths_with_gro: with_gro.map(|link| link.index).collect(),
        links,
        routes: Routes::read(&routes),
        diversions: Diversions::read(&read_rules(handle).await, &routes, ipsec.ok()),
    })
}

/// Returns the routing rules. A kernel without policy routing for a family answers with an error.
async fn read_rules(handle: &Handle) -> Vec<RuleMessage> {
    let mut rules = Vec::new();
    for family in FAMILIES {
        let dump = dump_whole(|| handle.rule().dump().match_family(family).execute());
        rules.extend(dump.await.unwrap_or_default());
    }
    rules
}

async fn read_neighbours(handle: &Handle) -> anyhow::Result<Vec<Neighbour>> {
    let dump = dump_whole(|| handle.neighbour().dump().execute());
    let messages = dump.await.context("reading neighbours")?;
    Ok(messages.iter().filter_map(Neighbour::read).collect())
}

/// Repeats a dump until no change interrupts it. The caller limits the time.
async fn dump_whole<T, S>(request: impl Fn() -> S) -> Result<Vec<T>, Error>
where
    S: Stream<Item = Result<T, Error>>,
{
    loop {
        let entries = request().filter(|entry| ready(!is_malformed(entry)));
        match entries.try_collect().await {
            Err(error) if is_passing(&error) => sleep(REPEAT_AFTER).await,
            result => return result,
        }
    }
}

/// One entry, such as a link whose alias is not UTF-8, must not cost all others.
fn is_malformed<T>(entry: &Result<T, Error>) -> bool {
    // Each change of the network reads the entry again.
    static WARNING: Once = Once::new();
    let Err(Error::NetlinkProtoError(NetlinkProtoError::MalformedMessage { error, .. })) = entry
    else {
        return false;
    };
    WARNING.call_once(|| {
        tracing::warn!(
            "netlink: skipping a link, route or neighbour that cannot be read, so its failure \
             goes unnoticed: {error}"
        );
    });
    true
}

/// The socket is busy while the kernel sends the rest of an interrupted dump.
fn is_passing(error: &Error) -> bool {
    match error {
        Error::IncompleteDump => true,
        Error::NetlinkError(refusal) => refusal.to_io().raw_os_error() == Some(libc::EBUSY),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use futures_util::stream;
    use rtnetlink::{
        packet_core::{ErrorMessage, NetlinkHeader},
        sys::SocketAddr,
    };

    use super::*;

    async fn dump_of(answers: Vec<Vec<Result<&str, Error>>>) -> Result<Vec<&str>, Error> {
        let answers = RefCell::new(answers.into_iter());
        dump_whole(|| stream::iter(answers.borrow_mut().next().unwrap())).await
    }

    fn refusal(errno: i32) -> Error {
        Error::NetlinkError(ErrorMessage::new(-errno, Vec::new(), Vec::new()))
    }

    #[tokio::test]
    async fn interrupted_dump_is_repeated_from_the_start() {
        let interrupted = vec![Ok("eth0"), Err(Error::IncompleteDump)];
        let busy = vec![Err(refusal(libc::EBUSY))];
        let whole = vec![Ok("eth0"), Ok("eth1")];
        assert_eq!(dump_of(vec![interrupted, busy, whole]).await.unwrap(), ["eth0", "eth1"]);
        assert!(dump_of(vec![vec![Err(refusal(libc::EPERM))]]).await.is_err());
    }

    #[tokio::test]
    async fn malformed_entry_spares_the_others() {
        let malformed = Error::NetlinkProtoError(NetlinkProtoError::MalformedMessage {
            header: NetlinkHeader::default(),
            source: SocketAddr::new(0, 0),
            error: "the alias is not UTF-8".into(),
        });
        let entries = vec![Ok("eth0"), Err(malformed), Ok("eth1")];
        assert_eq!(dump_of(vec![entries]).await.unwrap(), ["eth0", "eth1"]);
    }
}
