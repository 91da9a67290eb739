//! Whether a service of this host lives: local programs ask the agent over a Unix socket.
//!
//! The question is a line with the name of a service; an empty one means all services. The answer is a line, too:
//!
//! ```text
//! lives 12000             its check passes, and most monitors have its session open, for at least so many ms
//! up at the monitors      it sends its own heartbeats, and most monitors see it up right now
//! fails REASON            its check fails
//! unconfirmed REASON      most monitors may consider it dead, or its check has no result
//! ```

use std::{
    fs::{self, Permissions},
    future, io,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use heartprobe_net::clients::Clients;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{UnixListener, UnixStream},
    sync::{mpsc, oneshot},
    task::JoinSet,
    time::{sleep, timeout},
};

/// Where the agent answers; its unit creates the directory.
pub const SOCKET: &str = "/run/heartprobe-agent/agent.sock";

/// How often `guard --kill` asks while its job runs.
pub const GUARD_INTERVAL: Duration = Duration::from_millis(250);

/// The time that `guard` gets to ask again and end its job, before the monitors can call the service
/// dead. So the agent reports no failure for this long after an answer that lets a job run.
pub const GUARD_LEAD: Duration = Duration::from_secs(1);

/// How long a question and its answer may take.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The longest line, bytes.
const MAX_LINE: u64 = 4096;

/// How long to wait before retrying when the agent is busy with other clients.
const RETRY_INTERVAL: Duration = Duration::from_millis(1);

/// How many programs are served at the same time.
const CLIENTS: usize = 64;

/// The listen backlog. It is short on purpose: if an attacker keeps the queue full, other clients need a few attempts to get in, but
/// never wait long.
const QUEUE: i32 = 16;

/// What the agent knows about a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Liveness {
    /// Its check passes, and most monitors have its session open for at least this time.
    Lives(Duration),
    /// It sends its own heartbeats, and most monitors see it up. That promises nothing for later.
    UpAtMonitors,
    /// Its check fails, for this reason.
    Fails(String),
    /// Most monitors may consider it dead, or its check has no result.
    Unconfirmed(String),
}

impl Liveness {
    fn to_line(&self) -> String {
        let (word, rest) = match self {
            Self::Lives(time) => ("lives", &time.as_millis().to_string()),
            Self::UpAtMonitors => ("up", &"at the monitors".to_owned()),
            Self::Fails(why) => ("fails", why),
            Self::Unconfirmed(why) => ("unconfirmed", why),
        };
        format!("{word} {}\n", rest.replace('\n', " "))
    }

    fn parse(line: &str) -> Option<Self> {
        let (word, rest) = line.strip_suffix('\n')?.split_once(' ')?;
        match word {
            "lives" => rest.parse().ok().map(Duration::from_millis).map(Self::Lives),
            "up" => Some(Self::UpAtMonitors),
            "fails" => Some(Self::Fails(rest.into())),
            "unconfirmed" => Some(Self::Unconfirmed(rest.into())),
            _ => None,
        }
    }
}

/// Asks the agent at this socket about a service, or about all of them if the name is empty. Without an agent nothing is
/// confirmed.
pub async fn ask(socket: &Path, service: &str) -> Liveness {
    let answer = async {
        loop {
            match ask_once(socket, service).await {
                answer if is_displaced(&answer) => sleep(RETRY_INTERVAL).await,
                answer => return answer,
            }
        }
    };
    let why = match timeout(ANSWER_TIMEOUT, answer).await {
        Ok(Ok(line)) => match Liveness::parse(&line) {
            Some(answer) => return answer,
            None => format!("it answered {line:?}"),
        },
        Ok(Err(error)) => error.to_string(),
        Err(_) => "it does not answer".into(),
    };
    let socket = socket.display();
    Liveness::Unconfirmed(format!("no heartprobe agent at {socket}: {why}"))
}

async fn ask_once(socket: &Path, service: &str) -> io::Result<String> {
    let mut stream = UnixStream::connect(socket).await?;
    stream.write_all(format!("{service}\n").as_bytes()).await?;
    read_line(&mut stream).await
}

/// Returns whether a query went unanswered because the agent is overloaded or exiting.
fn is_displaced(answer: &io::Result<String>) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, WouldBlock};
    match answer {
        Ok(line) => line.is_empty(),
        Err(error) => matches!(error.kind(), BrokenPipe | ConnectionReset | WouldBlock),
    }
}

/// A question of a local program.
#[derive(Debug)]
pub struct LivenessQuestion {
    /// The name of the service; empty: all of them.
    pub service: String,
    answer: oneshot::Sender<Liveness>,
}

impl LivenessQuestion {
    /// Answers it.
    pub fn answer(self, answer: Liveness) {
        // The caller may be gone.
        let _ = self.answer.send(answer);
    }

    /// Answers it later. The work stops with its client, so the limit on clients bounds it.
    pub async fn answer_with(mut self, answer: impl Future<Output = Liveness>) {
        tokio::select! {
            answer = answer => self.answer(answer),
            () = self.answer.closed() => {}
        }
    }
}

/// The agent's end of the socket. Every local user may connect, and can only ask.
#[derive(Debug)]
pub struct LivenessSocket {
    path: PathBuf,
    queries: mpsc::Receiver<LivenessQuestion>,
    /// Dropping this stops the server.
    _server: JoinSet<()>,
}

impl LivenessSocket {
    /// Opens it. If an agent was there before, this one takes its place.
    ///
    /// # Errors
    /// If the directory does not exist or cannot be written, or the path is too long.
    pub fn open(path: &Path) -> io::Result<Self> {
        let new = path.with_extension("new");
        // A killed agent may have left the temporary socket behind.
        let _ = fs::remove_file(&new);
        let listener = UnixListener::bind(&new)?;
        rustix::net::listen(&listener, QUEUE)?;
        fs::set_permissions(&new, Permissions::from_mode(0o666))?;
        fs::rename(&new, path)?;
        let (ask, queries) = mpsc::channel(CLIENTS);
        let mut server = JoinSet::new();
        server.spawn(serve(listener, ask));
        Ok(Self { path: path.to_owned(), queries, _server: server })
    }

    /// Returns where it is.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// Returns the next question; waits forever without a socket.
pub async fn next_question(socket: Option<&mut LivenessSocket>) -> LivenessQuestion {
    if let Some(socket) = socket
        && let Some(question) = socket.queries.recv().await
    {
        return question;
    }
    future::pending().await
}

async fn serve(listener: UnixListener, ask: mpsc::Sender<LivenessQuestion>) {
    // Connections are limited per user.
    let mut clients = Clients::new(CLIENTS, ANSWER_TIMEOUT);
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            // Out of descriptors: some will be free again.
            sleep(RETRY_INTERVAL).await;
            continue;
        };
        let user = stream.peer_cred().ok().map(|peer| peer.uid());
        clients.serve(user, answer(stream, ask.clone()));
    }
}

async fn answer(mut stream: UnixStream, ask: mpsc::Sender<LivenessQuestion>) -> io::Result<()> {
    let service = read_line(&mut stream).await?.trim_end().to_owned();
    let (answer, answered) = oneshot::channel();
    let question = LivenessQuestion { service, answer };
    if ask.send(question).await.is_ok()
        && let Ok(answer) = answered.await
    {
        stream.write_all(answer.to_line().as_bytes()).await?;
    }
    Ok(())
}

async fn read_line(stream: &mut UnixStream) -> io::Result<String> {
    let mut line = String::new();
    BufReader::new(stream.take(MAX_LINE)).read_line(&mut line).await?;
    Ok(line)
}

#[cfg(test)]
mod tests {
    use socket2::{Domain, SockAddr, Socket, Type};

    use super::*;

    #[tokio::test]
    async fn newest_agent_answers() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("agent.sock");
        let nobody = ask(&path, "nginx").await;
        assert!(
            matches!(&nobody, Liveness::Unconfirmed(why) if why.contains("no heartprobe agent at"))
        );

        let _before = LivenessSocket::open(&path).unwrap();
        let mut socket = LivenessSocket::open(&path).unwrap();
        for said in [
            Liveness::Lives(Duration::from_millis(1500)),
            Liveness::UpAtMonitors,
            Liveness::Fails("exited with 1".into()),
            Liveness::Unconfirmed("only 1 of 3 monitors".into()),
        ] {
            let asked = async {
                let question = next_question(Some(&mut socket)).await;
                assert_eq!(question.service, "nginx");
                question.answer(said.clone());
            };
            let ((), answer) = tokio::join!(asked, ask(&path, "nginx"));
            assert_eq!(answer, said);
        }
        drop(socket);
        let gone = ask(&path, "nginx").await;
        assert!(matches!(gone, Liveness::Unconfirmed(_)));
    }

    #[tokio::test]
    async fn idle_clients_do_not_block_the_agent() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("agent.sock");
        let mut socket = LivenessSocket::open(&path).unwrap();
        let mut silent = Vec::new();
        for _ in 0..3 * CLIENTS {
            // The queue of the socket may be shorter.
            while let Err(error) = UnixStream::connect(&path).await.map(|one| silent.push(one)) {
                assert_eq!(error.kind(), io::ErrorKind::WouldBlock);
                tokio::task::yield_now().await;
            }
        }
        let asked = async {
            let question = next_question(Some(&mut socket)).await;
            question.answer(Liveness::Lives(ANSWER_TIMEOUT));
        };
        let ((), answer) = tokio::join!(asked, ask(&path, ""));
        assert_eq!(answer, Liveness::Lives(ANSWER_TIMEOUT));
    }

    #[tokio::test]
    async fn client_retries_while_the_socket_is_busy() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("agent.sock");
        let socket = Socket::new(Domain::UNIX, Type::STREAM, None).unwrap();
        socket.bind(&SockAddr::unix(&path).unwrap()).unwrap();
        socket.listen(0).unwrap();
        socket.set_nonblocking(true).unwrap();
        let listener = UnixListener::from_std(socket.into()).unwrap();
        let _other = UnixStream::connect(&path).await.unwrap();
        let full = UnixStream::connect(&path).await.unwrap_err();
        assert_eq!(full.kind(), io::ErrorKind::WouldBlock);

        let served = async {
            // The other one, then who asks, at first in vain.
            listener.accept().await.unwrap();
            drop(listener.accept().await.unwrap());
            let (mut stream, _) = listener.accept().await.unwrap();
            read_line(&mut stream).await.unwrap();
            stream.write_all(b"lives 5\n").await.unwrap();
        };
        // It asks first, and finds no room.
        let (answer, ()) = tokio::join!(biased; ask(&path, ""), served);
        assert_eq!(answer, Liveness::Lives(Duration::from_millis(5)));
    }
}
