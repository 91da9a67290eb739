//! The least that a client can do for each kind of probe, with blocking sockets.

use std::{
    io::{self, Read, Write},
    net::{Ipv4Addr, TcpStream, UdpSocket},
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use rustix::time::{ClockId, clock_gettime};
use socket2::SockRef;
use tokio_rustls::rustls::{
    ClientConfig, ClientConnection, DigitallySignedStruct, Error, SignatureScheme, StreamOwned,
    client::{
        Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, ServerName, UnixTime},
};

use super::{Kind, RATE};
use crate::fleet::addresses;

const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nHost: shop.test\r\nConnection: close\r\n\r\n";

/// A query for the A record of `shop.test`.
const QUERY: &[u8] = b"\0\x01\x01\0\0\x01\0\0\0\0\0\0\x04shop\x04test\0\0\x01\0\x01";

/// Probes for `window`, and returns the CPU time of one probe, s.
pub fn measure(kind: Kind, window: Duration) -> f64 {
    let tls = tls_config();
    let hosts: Vec<_> = addresses(RATE).collect();
    let began = Instant::now();
    let cpu_before = thread_time();
    let mut count = 0;
    while began.elapsed() < window {
        probe(kind, hosts[count as usize % hosts.len()], &tls).expect("the server answers");
        count += 1;
        let due = began + Duration::from_secs(1) * count / RATE;
        thread::sleep(due.saturating_duration_since(Instant::now()));
    }
    (thread_time() - cpu_before) / f64::from(count)
}

fn thread_time() -> f64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 * 1e-9
}

fn probe(kind: Kind, host: Ipv4Addr, tls: &Arc<ClientConfig>) -> io::Result<()> {
    let connect = |port| -> io::Result<_> {
        let stream = TcpStream::connect((host, port))?;
        SockRef::from(&stream).set_linger(Some(Duration::ZERO))?;
        Ok(stream)
    };
    match kind {
        Kind::Tcp => connect(80).map(drop),
        Kind::Dns => {
            let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
            socket.set_read_timeout(Some(Duration::from_secs(5)))?;
            socket.send_to(QUERY, (host, 53))?;
            socket.recv(&mut [0; 512]).map(drop)
        }
        Kind::Http => request(connect(80)?),
        Kind::Https(_, port) => {
            let session =
                ClientConnection::new(tls.clone(), host.into()).map_err(io::Error::other)?;
            let stream = connect(port)?;
            stream.set_nodelay(true)?;
            request(StreamOwned::new(session, stream))
        }
    }
}

fn request(mut stream: impl Read + Write) -> io::Result<()> {
    stream.write_all(REQUEST)?;
    let mut answer = [0; 1024];
    let length = stream.read(&mut answer)?;
    assert!(answer[..length].starts_with(b"HTTP/1.1 200"));
    Ok(())
}

#[expect(deprecated, reason = "the product has the same algorithms")]
fn tls_config() -> Arc<ClientConfig> {
    let mut provider = ring::default_provider();
    provider.kx_groups = vec![ring::kx_group::X25519];
    let verifier = Arc::new(AnyChain(provider.signature_verification_algorithms));
    let mut config = ClientConfig::builder_with_provider(provider.into())
        .with_safe_default_protocol_versions()
        .expect("ring has them")
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth();
    config.resumption = Resumption::disabled();
    config.into()
}

/// Checks only the signature of the handshake.
#[derive(Debug)]
struct AnyChain(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AnyChain {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
