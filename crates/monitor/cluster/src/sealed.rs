//! Streams that only those can open, read and write who have the cluster's key: Noise with a pre-shared key over TCP. Each
//! message has its length in front, two bytes.

use std::io;

use anyhow::Context;
use probe_common::siphash::Key;
use snow::{Builder, HandshakeState, TransportState};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use super::secret::{Purpose, secret};

/// Both sides draw a new key for each stream, so nothing that was recorded can be replayed or, with the cluster's key, be read.
const PROTOCOL: &str = "Noise_NNpsk0_25519_ChaChaPoly_BLAKE2s";
/// What is said over it: another version does not get past the greeting.
const PROLOGUE: &[u8] = b"heartprobe votes 1";
/// The most that Noise has in a message, bytes.
const MAX_MESSAGE: usize = 65_535;
/// What sealing adds to a message, bytes.
const TAG: usize = 16;

/// A stream after the greeting.
pub struct SealedStream {
    /// The key by which both sides know each other.
    pub key: Key,
    stream: TcpStream,
    noise: TransportState,
    buffer: Box<[u8]>,
}

impl SealedStream {
    /// Greets the peer, and returns its name.
    ///
    /// # Errors
    /// When the other end has another key or version, or is gone.
    pub async fn open(mut stream: TcpStream, key: &Key) -> anyhow::Result<(Self, Vec<u8>)> {
        let mut noise = builder(&secret(key, Purpose::Streams))?.build_initiator()?;
        let mut buffer = vec![0; MAX_MESSAGE].into_boxed_slice();
        let length = noise.write_message(&[], &mut buffer)?;
        write(&mut stream, &buffer[..length]).await?;
        let answer = read(&mut stream).await;
        let answer =
            answer.context("it refuses: are cluster.keys and the version the same there?")?;
        let length = noise.read_message(&answer, &mut buffer)?;
        let name = buffer[..length].to_vec();
        Ok((Self::new(*key, stream, noise, buffer)?, name))
    }

    /// Answers the greeting of a peer, which must have one of these keys, with this monitor's name.
    ///
    /// # Errors
    /// When the other end has another key or version, or is gone.
    pub async fn accept(
        mut stream: TcpStream,
        keys: &[Key; 2],
        name: &[u8],
    ) -> anyhow::Result<Self> {
        let greeting = read(&mut stream).await?;
        let mut buffer = vec![0; MAX_MESSAGE].into_boxed_slice();
        for key in keys {
            let mut noise = builder(&secret(key, Purpose::Streams))?.build_responder()?;
            if noise.read_message(&greeting, &mut buffer).is_ok() {
                let length = noise.write_message(name, &mut buffer)?;
                write(&mut stream, &buffer[..length]).await?;
                return Self::new(*key, stream, noise, buffer);
            }
        }
        anyhow::bail!("it has other cluster.keys or another version");
    }

    fn new(
        key: Key,
        stream: TcpStream,
        noise: HandshakeState,
        buffer: Box<[u8]>,
    ) -> anyhow::Result<Self> {
        Ok(Self { key, stream, noise: noise.into_transport_mode()?, buffer })
    }

    /// Sends a message of at most [`MAX_MESSAGE`] - [`TAG`] bytes.
    ///
    /// # Errors
    /// When the other end is gone.
    pub async fn send(&mut self, message: &[u8]) -> anyhow::Result<()> {
        let length = self.noise.write_message(message, &mut self.buffer)?;
        Ok(write(&mut self.stream, &self.buffer[..length]).await?)
    }

    /// Waits for a message.
    ///
    /// # Errors
    /// When the other end is gone, or what comes is not its.
    pub async fn receive(&mut self) -> anyhow::Result<&[u8]> {
        let sealed = read(&mut self.stream).await?;
        let length = self.noise.read_message(&sealed, &mut self.buffer)?;
        Ok(&self.buffer[..length])
    }
}

const _: () = assert!(
    super::ballot::Ballot::MOST_BYTES + super::topic::MOST_CARRIER_BYTES + TAG <= MAX_MESSAGE
);

fn builder(secret: &[u8; 32]) -> Result<Builder<'_>, snow::Error> {
    Builder::new(PROTOCOL.parse()?).prologue(PROLOGUE)?.psk(0, secret)
}

async fn write(stream: &mut TcpStream, sealed: &[u8]) -> io::Result<()> {
    let length = sealed.len() as u16;
    let framed = [&length.to_be_bytes(), sealed].concat();
    stream.write_all(&framed).await
}

async fn read(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let length = stream.read_u16().await?;
    let mut sealed = vec![0; length.into()];
    stream.read_exact(&mut sealed).await?;
    Ok(sealed)
}
