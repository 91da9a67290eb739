//! HTTP requests and servers inside a namespace.

use std::{
    io::{self, Read as _},
    net::{SocketAddr, TcpListener, TcpStream},
    thread,
    time::Duration,
};

use heartprobe_rig::http::{self, TIMEOUT};

use crate::{net::Namespace, worker::Worker};

/// A response with its whole body.
pub type Response = http::Response<String>;

/// Asks the server at `at` inside `namespace` for `path`.
pub fn get(namespace: &Namespace, at: SocketAddr, path: &str) -> io::Result<Response> {
    request("GET", namespace, at, path, "")
}

/// Asks the server at `at`, outside of any namespace, for `path`.
pub fn get_here(at: SocketAddr, path: &str) -> io::Result<Response> {
    exchange(TcpStream::connect_timeout(&at, TIMEOUT)?, &format!("GET {path}"), "")
}

/// Posts this body to `path`.
pub fn post(namespace: &Namespace, at: SocketAddr, path: &str, body: &str) -> io::Result<Response> {
    request("POST", namespace, at, path, body)
}

/// Sends a `PUT` request without a body.
pub fn put(namespace: &Namespace, at: SocketAddr, path: &str) -> io::Result<Response> {
    request("PUT", namespace, at, path, "")
}

/// Sends a `DELETE` request.
pub fn delete(namespace: &Namespace, at: SocketAddr, path: &str) -> io::Result<Response> {
    request("DELETE", namespace, at, path, "")
}

fn request(
    method: &str,
    namespace: &Namespace,
    at: SocketAddr,
    path: &str,
    body: &str,
) -> io::Result<Response> {
    exchange(http::connect(namespace.shared(), at)?, &format!("{method} {path}"), body)
}

fn exchange(stream: TcpStream, line: &str, body: &str) -> io::Result<Response> {
    let mut response = http::request(stream, line, "", body)?;
    let mut body = String::new();
    response.body.read_to_string(&mut body)?;
    Ok(Response { status: response.status, headers: response.headers, body })
}

/// Listens at `at` inside `namespace`, and passes each connection to `answer`. The port is closed when the result is dropped.
pub fn serve(
    namespace: &Namespace,
    at: SocketAddr,
    mut answer: impl FnMut(TcpStream) + Send + 'static,
) -> Worker {
    let listener = namespace.enter(|| TcpListener::bind(at));
    let listener = listener.unwrap_or_else(|error| panic!("{at}: {error}"));
    listener.set_nonblocking(true).expect("a socket can be that");
    Worker::repeat(move || match listener.accept() {
        Ok((stream, _)) => answer(stream),
        Err(_) => thread::sleep(Duration::from_millis(5)),
    })
}
