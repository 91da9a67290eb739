use std::{
    fs,
    io::{Read as _, Write as _},
    net::TcpListener,
    path::{Path, PathBuf},
    process::{Child, Command as Program},
    thread,
    time::{Instant, SystemTime},
};

use super::*;

/// Long enough for any check that does not hang.
const LIMIT: Duration = Duration::from_secs(10);

/// A child that is ended in any case.
struct Ended(Child);

impl Drop for Ended {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn command(argv: &[&str]) -> Check {
    Check::Command(CommandCheck {
        argv: argv.iter().map(|&word| word.into()).collect(),
    })
}

#[track_caller]
fn fails(outcome: Result<(), impl ToString + fmt::Debug>, because: &str) {
    let said = outcome.expect_err("it should fail").to_string();
    assert!(said.contains(because), "{because:?} is not in {said:?}");
}

#[tokio::test]
async fn command_check_uses_the_exit_code() {
    assert_eq!(command(&["true"]).run(LIMIT).await, Ok(()));
    fails(
        command(&["sh", "-c", "exit 3"]).run(LIMIT).await,
        "exited with 3",
    );
    fails(
        command(&["sh", "-c", "kill -9 $$"]).run(LIMIT).await,
        "signal 9",
    );
    fails(
        command(&["/nonexistent/check"]).run(LIMIT).await,
        "cannot run /nonexistent/check",
    );
}

#[tokio::test]
async fn hanging_command_is_killed_with_its_children() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("pid");
    // This one has left session and parent, so neither leads to it.
    let script = format!(
        "setsid sh -c 'sleep 600 & echo $! > {}' & wait; sleep 600",
        file.display()
    );
    let hanging = command(&["sh", "-c", &script]);
    // The file shows that the shell has started the other process.
    let pid = loop {
        let limit = Duration::from_millis(500);
        fails(hanging.run(limit).await, "no result within 500ms");
        if let Ok(pid) = fs::read_to_string(&file) {
            break pid.trim().parse().unwrap();
        }
    };
    let begun = Instant::now();
    while process::lives(pid) == Ok(true) {
        assert!(begun.elapsed() < LIMIT, "{pid} lives on");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn port_check_requires_an_open_port() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let check = Check::Tcp(TcpCheck {
        host: "127.0.0.1".into(),
        port,
    });
    assert_eq!(check.run(LIMIT).await, Ok(()));
    drop(listener);
    fails(check.run(LIMIT).await, "cannot connect to 127.0.0.1");
}

/// Answers one request with this text, and closes the connection.
fn serve_once(answer: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let at = listener.local_addr().unwrap();
    thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut request = Vec::new();
        while !request.ends_with(b"\r\n\r\n") {
            let mut byte = [0];
            stream.read_exact(&mut byte).unwrap();
            request.push(byte[0]);
        }
        assert!(request.starts_with(b"GET /health?deep=1 HTTP/1.1\r\n"));
        stream.write_all(answer.as_bytes()).unwrap();
    });
    format!("http://{at}/health?deep=1")
}

async fn page(url: &str, limit: Duration) -> Result<(), Failure> {
    Check::Http(HttpCheck::parse(url).unwrap()).run(limit).await
}

#[tokio::test]
async fn http_check_requires_a_good_response() {
    let good = serve_once("HTTP/1.1 204 No Content\r\n\r\n");
    assert_eq!(page(&good, LIMIT).await, Ok(()));
    let long = serve_once("HTTP/1.1 200 OK\r\nContent-Length: 100000\r\n\r\nthe beginning");
    assert_eq!(page(&long, LIMIT).await, Ok(()));
    let broken = serve_once("HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n");
    fails(page(&broken, LIMIT).await, "answered 503");
    let elsewhere = serve_once("HTTP/1.1 302 Found\r\nLocation: /\r\nContent-Length: 0\r\n\r\n");
    fails(page(&elsewhere, LIMIT).await, "answered 302");
    let nonsense = serve_once("SSH-2.0-OpenSSH\r\n");
    fails(page(&nonsense, LIMIT).await, "no answer from 127.0.0.1");

    // The kernel accepts the connection, and nobody answers.
    let mute = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", mute.local_addr().unwrap());
    fails(
        page(&url, Duration::from_millis(50)).await,
        "no result within 50ms",
    );
}

#[tokio::test]
async fn file_check_requires_a_recent_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("stamp");
    let check = Check::File(FileCheck::new(path.clone(), Duration::from_mins(10)));
    fails(check.run(LIMIT).await, "cannot check");
    let file = fs::File::create(&path).unwrap();
    assert_eq!(check.run(LIMIT).await, Ok(()));
    let hours = |hours| Duration::from_hours(hours);
    file.set_modified(SystemTime::now() - hours(3)).unwrap();
    fails(check.run(LIMIT).await, "was written 3h ago, not within 10m");
    file.set_modified(SystemTime::now() + hours(4)).unwrap();
    fails(check.run(LIMIT).await, "in the future; correct the clock");
    let soon = SystemTime::now() + Duration::from_secs(5);
    file.set_modified(soon).unwrap();
    assert_eq!(check.run(LIMIT).await, Ok(()), "clocks differ a little");
}

#[tokio::test]
async fn hanging_file_system_uses_one_thread() {
    let disk = disk::Disk::default();
    let (go_on, wait) = std::sync::mpsc::channel::<()>();
    let hangs = disk.run(move || wait.recv().map_err(|error| error.to_string()));
    assert!(timeout(Duration::from_millis(20), hangs).await.is_err());
    fails(disk.run(|| Ok::<_, String>(())).await, "still hangs");
    drop(go_on);
    let begun = Instant::now();
    while disk.run(|| Ok::<_, String>(())).await.is_err() {
        assert!(begun.elapsed() < LIMIT);
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

fn pid_file(path: &Path) -> Check {
    Check::PidFile(PidFileCheck::new(path.to_owned()))
}

#[tokio::test]
async fn pid_file_check_requires_a_running_process() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("pid");
    let check = pid_file(&path);
    fails(check.run(LIMIT).await, "cannot read");
    fs::write(&path, format!("{}\n", std::process::id())).unwrap();
    assert_eq!(check.run(LIMIT).await, Ok(()));
    fs::write(&path, "postmaster").unwrap();
    fails(check.run(LIMIT).await, "contains no process id");

    let mut child = Ended(Program::new("sleep").arg("600").spawn().unwrap());
    fs::write(&path, child.0.id().to_string()).unwrap();
    assert_eq!(check.run(LIMIT).await, Ok(()));
    child.0.kill().unwrap();
    // Nobody has waited for it, so it is a zombie first.
    let begun = Instant::now();
    while check.run(LIMIT).await.is_ok() {
        assert!(begun.elapsed() < LIMIT);
    }
    assert!(Path::new("/proc").join(child.0.id().to_string()).exists());
    child.0.wait().unwrap();
    fails(check.run(LIMIT).await, "is not running");
}

#[tokio::test]
async fn process_check_finds_a_process_by_name() {
    let folder = tempfile::tempdir().unwrap();
    // Longer than the name that the kernel stores.
    let name = "heartprobe-sleeper-1";
    let program: PathBuf = folder.path().join(name);
    fs::copy("/bin/sleep", &program).unwrap();
    let check = Check::Process(ProcessCheck::new(name.into()));
    fails(
        check.run(LIMIT).await,
        "no running process is named heartprobe-sleeper-1",
    );
    let mut child = Ended(Program::new(&program).arg("600").spawn().unwrap());
    // A process that was just started may not have its name yet.
    let begun = Instant::now();
    while check.run(LIMIT).await.is_err() {
        assert!(begun.elapsed() < LIMIT, "it is not found");
    }
    assert_eq!(check.run(LIMIT).await, Ok(()));
    child.0.kill().unwrap();
    let begun = Instant::now();
    while check.run(LIMIT).await.is_ok() {
        assert!(begun.elapsed() < LIMIT, "a zombie counts as living");
    }
}

#[tokio::test]
async fn unknown_unit_is_not_active() {
    let unit = "heartprobe-no-such.service".to_owned();
    let check = Check::Systemd(SystemdCheck { unit });
    fails(
        check.run(LIMIT).await,
        "heartprobe-no-such.service is not active",
    );
}
