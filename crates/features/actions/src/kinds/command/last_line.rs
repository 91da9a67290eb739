//! The last line that a command prints, for `show_output`.

use std::{
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use heartprobe_os::command::log_output;
use heartprobe_verdicts::{
    check_failure::{CheckFailure, CheckFailureKind},
    output::plain_text,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::unix::pipe,
    process::Command,
};

/// How many bytes of a line are read. Colours can take many of them.
const MAX_RAW: usize = 1_000;

const CHUNK: usize = 8_192;

/// The last line with any text. It is also known if the command is killed, or leaves its pipe open.
#[derive(Clone, Debug, Default)]
pub struct LastLine(Arc<Mutex<Lines>>);

#[derive(Debug, Default)]
struct Lines {
    /// The last complete line with any text.
    complete: Vec<u8>,
    /// The beginning of the line after it.
    current: Vec<u8>,
}

impl LastLine {
    fn lines(&self) -> MutexGuard<'_, Lines> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives both streams of a command one pipe, which keeps their order. Returns the task that
    /// reads the pipe, and logs it under `name`.
    pub fn follow(
        &self,
        command: &mut Command,
        name: String,
    ) -> io::Result<impl Future<Output = ()> + use<>> {
        let (reader, writer) = io::pipe()?;
        command.stdout(writer.try_clone()?).stderr(writer);
        let mut reader = pipe::Receiver::from_owned_fd(reader.into())?;
        let line = self.clone();
        let (mut to_log, logged) = tokio::io::duplex(CHUNK);
        let copy = async move {
            let mut chunk = vec![0; CHUNK];
            while let Ok(length @ 1..) = reader.read(&mut chunk).await {
                line.push(&chunk[..length]);
                // The log reads to the end.
                let _ = to_log.write_all(&chunk[..length]).await;
            }
        };
        Ok(async move { _ = tokio::join!(copy, log_output(name, logged)) })
    }

    fn push(&self, bytes: &[u8]) {
        let Lines { complete, current } = &mut *self.lines();
        for &byte in bytes {
            if matches!(byte, b'\n' | b'\r') {
                if has_text(current) {
                    std::mem::swap(complete, current);
                }
                current.clear();
            } else if current.len() < MAX_RAW {
                current.push(byte);
            }
        }
    }

    /// Returns the line, cut and cleaned like that of a check, which reaches the same messages.
    pub fn text(&self) -> String {
        let Lines { complete, current } = &*self.lines();
        let line = if has_text(current) { current } else { complete };
        CheckFailure::new(CheckFailureKind::Other, 0, &[], line).output.into()
    }
}

fn has_text(line: &[u8]) -> bool {
    !plain_text(line).trim().is_empty()
}

#[test]
fn line_is_the_last_with_text_and_is_short_and_plain() {
    let long = "a".to_owned() + &"b".repeat(5_000);
    let cut = "b".repeat(116);
    for (output, expected) in [
        (&b"first\r\nlast\r\n \n\x1b[0m"[..], "last"),
        (b"10%\r100%", "100%"),
        (b"\x1b[31m\"a\"\t\\\x07\xff\n", "'a' /\u{fffd}"),
        (long.as_bytes(), &format!("a{cut}...")),
    ] {
        let line = LastLine::default();
        output.chunks(3).for_each(|chunk| line.push(chunk));
        assert_eq!(line.text(), expected);
    }
}
