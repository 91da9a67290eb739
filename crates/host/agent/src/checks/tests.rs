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

impl Check {
    async fn run(&self, limit: Duration) -> Result<(), Failure> {
        self.examine(limit).await.outcome
    }

    /// Returns what the monitors are told with `output: on`.
    async fn reason(&self, limit: Duration) -> String {
        let CheckResult { outcome, line } = self.examine(limit).await;
        let failure = outcome.expect_err("it should fail");
        assert_eq!(&*failure.for_monitors(self.program(), None).output, "");
        failure.for_monitors(self.program(), Some(&line)).to_string()
    }
}

fn command(argv: &[&str]) -> Check {
    Check::Command(CommandCheck::of(argv))
}

#[track_caller]
fn fails(outcome: Result<(), impl ToString + fmt::Debug>, because: &str) {
    let said = outcome.expect_err("it should fail").to_string();
    assert!(said.contains(because), "{because:?} is not in {said:?}");
}

/// Like [`fails`], and the service is to blame.
#[track_caller]
fn is_broken(outcome: Result<(), Failure>, because: &str) {
    assert!(matches!(outcome, Err(Failure::Broken(_))), "{outcome:?}");
    fails(outcome, because);
}

/// Like [`fails`], and the service is not to blame.
#[track_caller]
fn is_unclear(outcome: Result<(), Failure>, because: &str) {
    assert!(matches!(outcome, Err(Failure::Unclear(_))), "{outcome:?}");
    fails(outcome, because);
}

#[tokio::test]
async fn command_check_uses_the_exit_code() {
    assert_eq!(command(&["true"]).run(LIMIT).await, Ok(()));
    is_broken(command(&["sh", "-c", "exit 3"]).run(LIMIT).await, "exited with 3");
    for (script, because) in [("kill -9 $$", "signal 9"), ("kill $$", "signal 15")] {
        is_broken(command(&["sh", "-c", script]).run(LIMIT).await, because);
    }
    for (argv, because) in [
        (&["/nonexistent/check"][..], "cannot run /nonexistent/check"),
        (&["/dev/null"], "cannot run /dev/null"),
        (&["sh", "-c", "/nonexistent/check"], "exited with 127"),
        (&["sh", "-c", "/dev/null"], "exited with 126"),
    ] {
        is_unclear(command(argv).run(LIMIT).await, because);
    }
}

#[tokio::test]
async fn failed_command_has_its_first_line_of_output() {
    for (script, reason) in [
        ("echo; echo one >&2; echo two; exit 2", "sh exited with 2 (one)"),
        ("yes | head -c 1000000; exit 3", "sh exited with 3 (y)"),
        ("printf last; kill -9 $$", "sh was killed by signal 9 (last)"),
    ] {
        assert_eq!(command(&["/bin/sh", "-c", script]).reason(LIMIT).await, reason);
    }
    let denied = command(&["/dev/null"]).reason(LIMIT).await;
    assert!(denied.starts_with("cannot check: permission denied (cannot run"), "{denied}");
}

#[tokio::test]
async fn process_that_a_check_has_started_neither_delays_it_nor_loses_its_output() {
    let folder = tempfile::tempdir().unwrap();
    let [go, done] = ["go", "done"].map(|name| folder.path().join(name));
    let script = "(for _ in $(seq 2000); do [ -e $0 ] && echo late && : > $1 && break; sleep 0.01; \
                  done) & echo early; exit 1";
    let [go_name, done_name] = [&go, &done].map(|path| path.to_str().unwrap());
    let check = command(&["sh", "-c", script, go_name, done_name]);
    assert_eq!(check.reason(LIMIT).await, "sh exited with 1 (early)");
    fs::write(&go, "").unwrap();
    let begun = Instant::now();
    while !done.exists() {
        assert!(begun.elapsed() < LIMIT, "it has died of its closed pipe");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn hanging_command_is_killed_with_its_children() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("pid");
    // This one has left session and parent, so neither leads to it.
    let script =
        format!("setsid sh -c 'sleep 600 & echo $! > {}' & wait; sleep 600", file.display());
    let hanging = command(&["sh", "-c", &script]);
    // The file shows that the shell has started the other process.
    let pid = loop {
        let limit = Duration::from_millis(500);
        is_broken(hanging.run(limit).await, "no result within 500ms");
        if let Ok(pid) = fs::read_to_string(&file) {
            break pid.trim().parse().unwrap();
        }
    };
    let begun = Instant::now();
    while matches!(process::running_since(pid), Ok(Some(_))) {
        assert!(begun.elapsed() < LIMIT, "{pid} lives on");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn port_check_requires_an_open_port() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let check = Check::Tcp(TcpCheck { host: "127.0.0.1".into(), port });
    assert_eq!(check.run(LIMIT).await, Ok(()));
    drop(listener);
    is_broken(check.run(LIMIT).await, "cannot connect to 127.0.0.1");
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
    is_broken(page(&broken, LIMIT).await, "answered 503");
    let elsewhere = serve_once("HTTP/1.1 302 Found\r\nLocation: /\r\nContent-Length: 0\r\n\r\n");
    is_broken(page(&elsewhere, LIMIT).await, "answered 302");
    let nonsense = serve_once("SSH-2.0-OpenSSH\r\n");
    is_broken(page(&nonsense, LIMIT).await, "no answer from 127.0.0.1");

    // The kernel accepts the connection, and nobody answers.
    let mute = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", mute.local_addr().unwrap());
    is_broken(page(&url, Duration::from_millis(50)).await, "no result within 50ms");
}

#[tokio::test]
async fn failed_request_has_the_first_line_of_its_body() {
    let cut_off = serve_once("HTTP/1.1 503 Busy\r\nContent-Length: 99\r\n\r\ndisk is full");
    let check = Check::Http(HttpCheck::parse(&cut_off).unwrap());
    assert_eq!(check.reason(LIMIT).await, "HTTP 503 (disk is full)");
}

#[tokio::test]
async fn failed_request_has_no_line_of_an_html_page() {
    let page = serve_once("HTTP/1.1 502 Bad Gateway\r\n\r\n\n<html>\r\n<h1>502</h1>\r\n");
    let check = Check::Http(HttpCheck::parse(&page).unwrap());
    assert_eq!(check.reason(LIMIT).await, "HTTP 502");
}

#[tokio::test]
async fn file_check_requires_a_recent_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("stamp");
    let check = Check::File(FileCheck::new(path.clone(), Duration::from_mins(10)));
    is_broken(check.run(LIMIT).await, "does not exist");
    let file = fs::File::create(&path).unwrap();
    assert_eq!(check.run(LIMIT).await, Ok(()));
    let hours = |hours| Duration::from_hours(hours);
    file.set_modified(SystemTime::now() - hours(3)).unwrap();
    is_broken(check.run(LIMIT).await, "was written 3h ago, not within 10m");
    file.set_modified(SystemTime::now() + hours(4)).unwrap();
    is_unclear(check.run(LIMIT).await, "in the future; correct the clock");
    let soon = SystemTime::now() + Duration::from_secs(5);
    file.set_modified(soon).unwrap();
    assert_eq!(check.run(LIMIT).await, Ok(()), "clocks differ a little");
}

#[tokio::test]
async fn hanging_file_system_uses_one_thread() {
    let disk = disk::Disk::default();
    let (go_on, wait) = std::sync::mpsc::channel::<()>();
    let hangs = disk.run(move || wait.recv().or(Ok(())));
    let deadline = Deadline::after(Duration::from_millis(20));
    is_unclear(deadline.for_checker("a disk", hangs).await, "within 20ms");
    is_unclear(disk.run(|| Ok(())).await, "still hangs");
    drop(go_on);
    let begun = Instant::now();
    while disk.run(|| Ok(())).await.is_err() {
        assert!(begun.elapsed() < LIMIT);
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[test]
fn step_of_the_clock_does_not_change_the_age_of_a_file() {
    let written = SystemTime::now();
    let begin = Instant::now();
    let minutes = Duration::from_mins;
    for stepped in [written + minutes(600), written - minutes(600)] {
        let check = FileCheck::new("stamp".into(), minutes(10));
        assert_eq!(check.judge(written, written + minutes(1), begin), Ok(()));
        assert_eq!(check.judge(written, stepped, begin + minutes(9)), Ok(()));
        let later = check.judge(written, stepped, begin + minutes(10));
        is_broken(later, "written 11m ago");
    }
}

#[test]
fn step_of_the_clock_makes_no_pid_file_stale() {
    let boot = SystemTime::now();
    let days = Duration::from_hours(72);
    let began = Duration::from_secs(20);
    let is_reused = |written, boots| pid_file::is_reused(written, began, boots);
    assert!(!is_reused(boot + began, [Some(boot); 2]));
    assert!(is_reused(boot - days, [Some(boot); 2]));
    assert!(!is_reused(boot + began, [Some(boot + days), Some(boot)]));
    assert!(!is_reused(boot - days, [Some(boot - days), Some(boot)]));
    assert!(!is_reused(boot - days, [Some(boot), None]));
}

#[tokio::test]
async fn paused_agent_blames_no_service() {
    let paused = async {
        thread::sleep(Duration::from_millis(1100));
        std::future::pending().await
    };
    let deadline = Deadline::after(Duration::from_millis(1));
    is_unclear(deadline.for_service(paused).await, "the agent was paused");
}

fn pid_file(path: &Path) -> Check {
    Check::PidFile(PidFileCheck::new(path.to_owned()))
}

#[tokio::test]
async fn pid_file_check_requires_a_running_process() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("pid");
    let check = pid_file(&path);
    is_broken(check.run(LIMIT).await, "does not exist");
    fs::write(&path, format!("{}\n", std::process::id())).unwrap();
    assert_eq!(check.run(LIMIT).await, Ok(()));
    let file = fs::File::options().write(true).open(&path).unwrap();
    file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    is_broken(check.run(LIMIT).await, "began long after");
    fs::write(&path, "postmaster").unwrap();
    is_broken(check.run(LIMIT).await, "contains no process id");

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
    is_broken(check.run(LIMIT).await, "is not running");
}

#[tokio::test]
async fn process_check_finds_a_process_by_name() {
    let folder = tempfile::tempdir().unwrap();
    // Longer than the name that the kernel stores.
    let name = "heartprobe-sleeper-1";
    let program: PathBuf = folder.path().join(name);
    fs::copy("/bin/sleep", &program).unwrap();
    let check = Check::Process(ProcessCheck::new(name.into()));
    is_broken(check.run(LIMIT).await, "no running process is named heartprobe-sleeper-1");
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
async fn unknown_unit_does_not_pass() {
    let unit = "heartprobe-no-such.service".to_owned();
    // This machine may have no systemd.
    assert!(Check::Systemd(SystemdCheck { unit }).run(LIMIT).await.is_err());
}
