//! A web server that lists targets, at [`URL`].

use std::{
    io::{Read as _, Write as _},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex, MutexGuard},
    thread,
};

use crate::net::Namespace;

/// Where the list is.
pub const URL: &str = "http://127.0.0.1:9080/hosts";

/// The server. It runs until the test ends.
#[derive(Clone, Default)]
pub struct ListServer(Arc<Mutex<Served>>);

#[derive(Default)]
struct Served {
    /// `None`: requests are not answered.
    list: Option<String>,
    hanging: Vec<TcpStream>,
}

impl ListServer {
    /// Starts it without a list.
    pub fn start(namespace: &Namespace) -> Self {
        let listener = namespace.enter(|| TcpListener::bind("127.0.0.1:9080"));
        let listener = listener.expect("the port is free");
        let server = Self::default();
        let thread_server = server.clone();
        thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let _ = stream.read(&mut [0; 1024]);
                let mut served = thread_server.lock();
                let Some(list) = &served.list else {
                    served.hanging.push(stream);
                    continue;
                };
                let length = list.len();
                let head = format!("Content-Type: application/json\r\nContent-Length: {length}");
                let _ = write!(stream, "HTTP/1.1 200 OK\r\n{head}\r\n\r\n{list}");
            }
        });
        server
    }

    /// Lists these targets from now on, or lets requests hang. Those that hang now fail.
    pub fn set(&self, targets: Option<&str>) {
        *self.lock() = Served {
            list: targets.map(|targets| format!(r#"[{{"targets": ["{targets}"]}}]"#)),
            hanging: Vec::new(),
        };
    }

    fn lock(&self) -> MutexGuard<'_, Served> {
        self.0.lock().expect("no thread has panicked")
    }
}
