//! A minimal HTTP client, for connections that were opened inside a namespace.

use std::{
    io::{self, BufRead, BufReader, Write as _},
    net::{SocketAddr, TcpStream},
    time::Duration,
};

use heartprobe_net::namespace::Namespace;

/// Ends a request that hangs. Reloads run at a low priority, so on a busy machine they can take many seconds.
pub const TIMEOUT: Duration = Duration::from_mins(1);

/// A response. Its body is read as it arrives, since a scrape can have hundreds of megabytes.
#[derive(Debug)]
pub struct Response<Body = BufReader<TcpStream>> {
    /// The status code.
    pub status: u16,
    /// The header lines, in lower case.
    pub headers: String,
    /// The body.
    pub body: Body,
}

/// Connects to a server inside a namespace.
pub fn connect(namespace: &Namespace, at: SocketAddr) -> io::Result<TcpStream> {
    namespace.enter(|| TcpStream::connect_timeout(&at, TIMEOUT))
}

/// Sends a request such as `GET /metrics`. Each line of `headers` ends with CRLF.
pub fn request(
    mut stream: TcpStream,
    line: &str,
    headers: &str,
    body: &str,
) -> io::Result<Response> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    let host = stream.peer_addr()?;
    let length = body.len();
    // Version 1.0: the server closes the connection at the end, and sends no chunks.
    let request = format!(
        "{line} HTTP/1.0\r\nHost: {host}\r\nContent-Length: {length}\r\n{headers}\r\n{body}"
    );
    stream.write_all(request.as_bytes())?;
    read_head(BufReader::with_capacity(1 << 18, stream))
}

fn read_head<Body: BufRead>(mut body: Body) -> io::Result<Response<Body>> {
    let mut line = String::new();
    body.read_line(&mut line)?;
    let status = line.split(' ').nth(1).and_then(|code| code.parse().ok());
    let status =
        status.ok_or_else(|| io::Error::other(format!("not an HTTP response: {line:.80}")))?;
    let mut headers = String::new();
    while !headers.ends_with("\r\n\r\n") && headers != "\r\n" {
        if body.read_line(&mut headers)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(Response { status, headers: headers.trim_end().to_ascii_lowercase(), body })
}

#[cfg(test)]
mod tests {
    use super::read_head;

    #[test]
    fn response_is_parsed() {
        let parse = |text: &'static str| read_head(text.as_bytes());
        let answer = parse("HTTP/1.0 200 OK\r\nContent-Type: x\r\n\r\nbody\r\n\r\n").unwrap();
        assert_eq!(answer.status, 200);
        assert_eq!(answer.headers, "content-type: x");
        assert_eq!(answer.body, b"body\r\n\r\n");
        assert!(parse("nonsense").is_err());
        assert!(parse("HTTP/1.0 200 OK\r\nContent-Type: x\r\n").is_err());
    }
}
