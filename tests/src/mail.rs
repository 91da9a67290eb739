//! A mail server that offers STARTTLS, for probes with `query_response`.

use std::{
    io::{self, BufRead as _, BufReader, Read, Write},
    net::TcpStream,
    time::Duration,
};

use tokio_rustls::rustls::{ServerConnection, StreamOwned};

use crate::{http, net::Namespace, server, worker::Worker};

/// Listens at `at` with this key and certificate. It knows the password `sesame`, and repeats any
/// other in its error.
pub fn serve(namespace: &Namespace, at: &str, identity: &str) -> Worker {
    let tls = server::tls(identity);
    let serve = move |mut stream: TcpStream| -> io::Result<()> {
        stream.set_read_timeout(Some(Duration::from_secs(2)))?;
        stream.write_all(b"220 mail.test ESMTP\r\n")?;
        if talk(&mut stream)? {
            let session = ServerConnection::new(tls.clone()).map_err(io::Error::other)?;
            talk(StreamOwned::new(session, stream))?;
        }
        Ok(())
    };
    let at = at.parse().expect("an address and a port");
    // Probes leave as they like.
    http::serve(namespace, at, move |stream| drop(serve(stream)))
}

/// Answers commands. Returns whether TLS is to start.
fn talk(stream: impl Read + Write) -> io::Result<bool> {
    let mut stream = BufReader::new(stream);
    loop {
        let mut line = String::new();
        stream.read_line(&mut line)?;
        let answer = match line.trim_end() {
            "" | "QUIT" => return Ok(false),
            "EHLO prober" => "250-mail.test\r\n250 STARTTLS".to_owned(),
            "STARTTLS" => return stream.get_mut().write_all(b"220 go\r\n").map(|()| true),
            "AUTH sesame" => "235 welcome".to_owned(),
            other => format!("535 refused: {other}"),
        };
        stream.get_mut().write_all(format!("{answer}\r\n").as_bytes())?;
    }
}
