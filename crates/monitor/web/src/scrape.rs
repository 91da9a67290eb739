//! Writes one scrape: on a separate thread, chunk by chunk, as fast as the client reads.

use std::{
    io::{self, Write},
    sync::Arc,
    task::Poll,
    time::Duration,
};

use axum::body::{Body, Bytes};
use flate2::{Compression, write::GzEncoder};
use futures_util::{Stream, StreamExt, stream};
use heartprobe_live::exposition::{Exporter, ScrapePart};
use heartprobe_os::threads;
use tokio::{
    runtime::Handle,
    sync::{
        OwnedSemaphorePermit,
        mpsc::{self, error::TrySendError},
        watch,
    },
    time::Instant,
};
use tokio_stream::wrappers::ReceiverStream;

use super::coding::Coding;

/// How many chunks can wait for the client.
const AHEAD: usize = 4;

/// The longest time for a scrape. Prometheus gives up earlier.
const SCRAPE_TIMEOUT: Duration = Duration::from_mins(1);

/// A value of `collect[]` that names no part.
pub struct UnknownPart<'a>(pub &'a str);

/// Reads the parameter `collect[]`, which can be repeated, as for Prometheus' node exporter.
pub fn selected_part(parameters: &[(String, String)]) -> Result<ScrapePart, UnknownPart<'_>> {
    let mut alerts = false;
    let mut details = false;
    for (_, value) in parameters.iter().filter(|(name, _)| name == "collect[]") {
        match value.as_str() {
            "alerts" => alerts = true,
            "details" => details = true,
            unknown => return Err(UnknownPart(unknown)),
        }
    }
    Ok(match (alerts, details) {
        (true, false) => ScrapePart::Alerts,
        (false, true) => ScrapePart::Details,
        _ => ScrapePart::All,
    })
}

/// Returns the body of a scrape, which holds one of the places for scrapes. If the client is too slow, or the server stops, it
/// ends with an error, so that it does not look complete.
///
/// # Errors
/// If no thread can be started.
pub fn body(
    exporter: Arc<Exporter>,
    part: ScrapePart,
    coding: Coding,
    place: OwnedSemaphorePermit,
    stopped: watch::Receiver<bool>,
) -> io::Result<Body> {
    let (sender, chunks) = mpsc::channel(AHEAD);
    let client = Chunks {
        sender,
        place: Some(place),
        stopped,
        runtime: Handle::current(),
        until: Instant::now() + SCRAPE_TIMEOUT,
    };
    let writer = threads::start(move || {
        if part == ScrapePart::Details {
            threads::lower_priority();
        }
        let written = write(&exporter, part, coding, client);
        if written.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::TimedOut) {
            let longest = SCRAPE_TIMEOUT.as_secs();
            tracing::warn!("ended a scrape that the client did not read within {longest} s");
        }
        written
    })?;
    let failure = stream::once(writer).filter_map(async |written| match written {
        Ok(result) => result.err(),
        Err(panic) => Some(io::Error::other(panic)),
    });
    let chunks = ReceiverStream::new(chunks).map(Ok);
    let chunks = chunks.chain(failure.map(Err));
    Ok(Body::from_stream(chunks.chain(last_wake())))
}

/// Returns an end of a body that wakes the connection once more. Without it, hyper 1.12 and 1.13 never close the connection of an
/// HTTP/1.0 client if the body ends during the second of two polls.
fn last_wake<T>() -> impl Stream<Item = T> {
    stream::poll_fn(|context| {
        context.waker().wake_by_ref();
        Poll::Ready(None)
    })
}

fn write(
    exporter: &Exporter,
    part: ScrapePart,
    coding: Coding,
    mut client: Chunks,
) -> io::Result<()> {
    match coding {
        Coding::Identity => exporter.write(&mut client, part),
        Coding::Gzip => {
            // The prober needs the CPU, and the client is usually near: speed matters more than size.
            let mut gzip = GzEncoder::new(client, Compression::fast());
            exporter.write(&mut gzip, part)?;
            gzip.finish().map(drop)
        }
    }
}

/// Sends chunks to the client.
struct Chunks {
    sender: mpsc::Sender<Bytes>,
    place: Option<OwnedSemaphorePermit>,
    stopped: watch::Receiver<bool>,
    runtime: Handle,
    until: Instant,
}

impl Chunks {
    /// Waits until the client reads more. Meanwhile, other scrapes can be written.
    fn wait(&mut self, chunk: Bytes) -> io::Result<()> {
        let places = self.place.take().map(|place| place.semaphore().clone());
        let sender = &self.sender;
        let stopped = &mut self.stopped;
        let taken = async {
            sender.send(chunk).await.ok()?;
            places?.acquire_owned().await.ok()
        };
        self.place = self.runtime.block_on(async {
            tokio::select! {
                biased;
                _ = stopped.wait_for(|&stopped| stopped) => Err(io::ErrorKind::ConnectionAborted),
                place = taken => place.ok_or(io::ErrorKind::BrokenPipe).map(Some),
                () = tokio::time::sleep_until(self.until) => Err(io::ErrorKind::TimedOut),
            }
        })?;
        Ok(())
    }
}

impl Write for Chunks {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        if *self.stopped.borrow() {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        match self.sender.try_send(Bytes::copy_from_slice(text)) {
            Ok(()) => {}
            Err(TrySendError::Closed(_)) => return Err(io::ErrorKind::BrokenPipe.into()),
            Err(TrySendError::Full(chunk)) => self.wait(chunk)?,
        }
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::{convert::Infallible, time::Duration};

    use hyper::{Response, server::conn::http1, service::service_fn};
    use hyper_util::rt::TokioIo;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt, duplex},
        sync::Semaphore,
        time::timeout,
    };

    use super::*;

    /// Returns the result of a writer whose second chunk is not read before `until`.
    async fn second(until: Instant, stop: bool, take: bool) -> io::Result<usize> {
        let (sender, mut chunks) = mpsc::channel(1);
        let (stopping, stopped) = watch::channel(false);
        let place = Arc::new(Semaphore::new(1)).try_acquire_owned().ok();
        let mut client = Chunks { sender, place, stopped, runtime: Handle::current(), until };
        let writer = tokio::task::spawn_blocking(move || {
            client.write_all(b"one")?;
            client.write(b"two")
        });
        if take {
            assert_eq!(chunks.recv().await.unwrap(), "one");
            assert_eq!(chunks.recv().await.unwrap(), "two");
        }
        stopping.send_replace(stop);
        writer.await.unwrap()
    }

    #[tokio::test]
    async fn writer_waits_for_the_client_with_a_limit() {
        let kind = |written: io::Result<usize>| written.map_err(|error| error.kind());
        let soon = Instant::now() + Duration::from_millis(50);
        let later = Instant::now() + SCRAPE_TIMEOUT;
        assert_eq!(kind(second(soon, false, false).await), Err(io::ErrorKind::TimedOut));
        let stopped = Err(io::ErrorKind::ConnectionAborted);
        assert_eq!(kind(second(later, true, false).await), stopped);
        assert_eq!(kind(second(later, false, true).await), Ok(3));
    }

    #[tokio::test]
    async fn http_1_0_connection_is_closed_when_the_body_ends_late() {
        let service = service_fn(|_| async {
            let mut polls = [
                Poll::Ready(Some(Ok::<_, Infallible>("up 1\n"))),
                Poll::Pending,
                Poll::Ready(None),
            ]
            .into_iter();
            let late = stream::poll_fn(move |_| polls.next().unwrap());
            let body = Body::from_stream(late.chain(last_wake()));
            Ok::<_, Infallible>(Response::new(body))
        });
        let (mut client, server) = duplex(1000);
        let server = http1::Builder::new().serve_connection(TokioIo::new(server), service);
        tokio::spawn(server);
        client.write_all(b"GET / HTTP/1.0\r\n\r\n").await.unwrap();
        let mut answer = String::new();
        let read = client.read_to_string(&mut answer);
        let ended = timeout(Duration::from_secs(10), read).await;
        assert!(ended.is_ok() && answer.ends_with("up 1\n"), "{answer}");
    }
}
