//! A browser that opens pages as people do: Debian's Chromium, driven through WebDriver.

use std::{
    fs,
    io::{self, BufRead, BufReader, Read, Write},
    net::TcpStream,
    path::Path,
    process::Command,
    time::Duration,
};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    net::Namespace,
    process::{Process, poll},
};

/// Where chromedriver listens, inside its namespace.
const DRIVER: (&str, u16) = ("127.0.0.1", 9515);

/// What the page of a busy machine may take.
const PATIENCE: Duration = Duration::from_secs(30);

/// A browser window without a screen, closed when this is dropped.
#[derive(Debug)]
pub struct Browser<'net> {
    namespace: &'net Namespace,
    session: String,
    _driver: Process,
    /// The browser's own files.
    _folder: TempDir,
}

impl<'net> Browser<'net> {
    /// Starts it inside the namespace.
    pub fn start(namespace: &'net Namespace) -> Self {
        let folder = tempfile::tempdir().expect("a folder for the browser");
        // With this capability, Chromium raises its threads to nice -8 and starves other programs.
        let mut driver = Command::new("setpriv");
        driver.args(["--bounding-set=-sys_nice", "--inh-caps=-sys_nice", "chromedriver"]);
        let (_, port) = DRIVER;
        driver.arg(format!("--port={port}")).env("TMPDIR", folder.path());
        let mut browser = Self {
            namespace,
            session: String::new(),
            _driver: Process::start(namespace, &mut driver),
            _folder: folder,
        };
        let is_up = || browser.ask("GET", "/status", &json!({})).ok();
        poll(PATIENCE, is_up).expect("chromedriver listens");
        // Without its sandbox it also runs as root, and opens nothing but the pages of a test.
        let arguments = [
            "--headless",
            "--no-sandbox",
            "--disable-dev-shm-usage",
            "--hide-scrollbars",
            // Chromium exits when this pipe closes, even if its driver is killed.
            "--remote-debugging-pipe",
            "--window-size=1280,800",
        ];
        let options = json!({ "args": arguments });
        let wanted = json!({"goog:chromeOptions": options, "goog:loggingPrefs": {"browser": "ALL", "performance": "ALL"}});
        let wanted = json!({"capabilities": {"alwaysMatch": wanted}});
        let session = browser.ask("POST", "/session", &wanted);
        let session = session.expect("Chromium starts");
        browser.session = format!("/session/{}", text(&session["sessionId"]));
        browser
    }

    /// Opens a page.
    pub fn open(&self, url: &str) {
        self.command("/url", &json!({ "url": url }));
    }

    /// Shows pages as a device of this width (px) does, light or dark.
    pub fn emulate(&self, width: u32, colours: &str) {
        let scheme = json!({"name": "prefers-color-scheme", "value": colours});
        let size =
            json!({"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": width < 800});
        for (command, parameters) in [
            ("Emulation.setEmulatedMedia", json!({ "features": [scheme] })),
            ("Emulation.setDeviceMetricsOverride", size),
        ] {
            self.control(command, &parameters);
        }
    }

    /// Puts the browser into a time zone such as `Asia/Tokyo`.
    pub fn set_time_zone(&self, name: &str) {
        self.control("Emulation.setTimezoneOverride", &json!({ "timezoneId": name }));
    }

    /// Runs this script on each page that is opened from now on, before its own.
    pub fn run_before_pages(&self, script: &str) {
        let command = "Page.addScriptToEvaluateOnNewDocument";
        self.control(command, &json!({ "source": script }));
    }

    /// Lets no request through to URLs such as `*/page/*`, until it is called again.
    pub fn block(&self, urls: &[&str]) {
        self.control("Network.enable", &json!({}));
        self.control("Network.setBlockedURLs", &json!({ "urls": urls }));
    }

    /// Runs the body of a function on the page, and returns what it returns.
    pub fn run(&self, script: &str) -> Value {
        self.execute(script).unwrap_or_else(|error| panic!("{script}: {error}"))
    }

    /// Runs the body of an asynchronous function on the page, and returns its result.
    pub fn run_async(&self, script: &str) -> Value {
        self.run(&format!("return (async () => {{ {script} }})()"))
    }

    fn execute(&self, script: &str) -> Result<Value, String> {
        let path = format!("{}/execute/sync", self.session);
        self.ask("POST", &path, &json!({"script": script, "args": []}))
    }

    /// Waits until an expression is true on the page; panics with the page's text and errors otherwise.
    pub fn until(&self, expression: &str) {
        let script = format!("return Boolean({expression})");
        let mut last = Ok(Value::Null);
        // An expression about an element that is not there yet throws.
        let is_true = || {
            last = self.execute(&script);
            (last == Ok(Value::Bool(true))).then_some(())
        };
        poll(PATIENCE, is_true).unwrap_or_else(|| {
            let page = self.run("return `${location}\\n${document.body.innerText}`");
            let errors = self.log("browser").join("\n");
            panic!("not true on the page: {expression}: {last:?}\n{}\n{errors}", text(&page))
        });
    }

    /// Draws the page from its top to the end of an element, even if the window is shorter.
    pub fn draw_down_to(&self, selector: &str, file: &Path) {
        let clip = self.run(&format!(
            "const {{ bottom }} = document.querySelector({}).getBoundingClientRect();
            return {{ x: 0, y: 0, width: innerWidth, height: Math.ceil(bottom) + 8, scale: 1 }}",
            json!(selector)
        ));
        let parameters = json!({"clip": clip, "captureBeyondViewport": true});
        let picture = self.control("Page.captureScreenshot", &parameters);
        write_picture(&picture["data"], file);
    }

    /// Draws only the element that this CSS selector finds.
    pub fn draw_element(&self, selector: &str, file: &Path) {
        let path = self.element(selector, "screenshot");
        let picture = self.ask("GET", &format!("{}{path}", self.session), &json!({}));
        write_picture(&picture.expect("a picture"), file);
    }

    /// Types into the element that this CSS selector finds.
    pub fn write(&self, selector: &str, text: &str) {
        self.command(&self.element(selector, "value"), &json!({ "text": text }));
    }

    /// Clicks on the element that this CSS selector finds.
    pub fn click(&self, selector: &str) {
        self.command(&self.element(selector, "click"), &json!({}));
    }

    /// Clicks twice on the element that this CSS selector finds.
    pub fn double_click(&self, selector: &str) {
        let mut place = self.run(&format!(
            "const found = document.querySelector({});
            found.scrollIntoView({{ block: 'nearest' }});
            const {{ x, y, width, height }} = found.getBoundingClientRect();
            return {{ x: x + width / 2, y: y + height / 2, button: 'left' }}",
            json!(selector)
        ));
        for count in [1, 2] {
            for kind in ["mousePressed", "mouseReleased"] {
                place["type"] = kind.into();
                place["clickCount"] = count.into();
                self.control("Input.dispatchMouseEvent", &place);
            }
        }
    }

    /// Taps with a finger on the middle of the element that this CSS selector finds.
    pub fn tap(&self, selector: &str) {
        let place = self.run(&format!(
            "const found = document.querySelector({});
            found.scrollIntoView({{ block: 'center' }});
            const {{ x, y, width, height }} = found.getBoundingClientRect();
            return {{ x: x + width / 2, y: y + height / 2 }}",
            json!(selector)
        ));
        for (kind, points) in [("touchStart", json!([place])), ("touchEnd", json!([]))] {
            self.control("Input.dispatchTouchEvent", &json!({"type": kind, "touchPoints": points}));
        }
    }

    /// Presses these keys, wherever the focus is.
    pub fn press(&self, keys: &str) {
        let strokes = keys
            .chars()
            .flat_map(|key| ["keyDown", "keyUp"].map(|kind| json!({"type": kind, "value": key})));
        let keyboard = json!({"type": "key", "id": "keys", "actions": strokes.collect::<Vec<_>>()});
        self.command("/actions", &json!({ "actions": [keyboard] }));
    }

    /// Directs further commands to the first frame of the page, until another page is opened.
    pub fn enter_frame(&self) {
        self.command("/frame", &json!({"id": 0}));
    }

    /// Returns the entries of a log since the last call: `browser` has errors and warnings, `performance` the requests.
    pub fn log(&self, kind: &str) -> Vec<String> {
        let entries = self.command("/se/log", &json!({ "type": kind }));
        let entries = entries.as_array().into_iter().flatten();
        entries.map(|entry| text(&entry["message"])).collect()
    }

    /// Returns the page's errors and warnings since the last call.
    pub fn errors(&self) -> Vec<String> {
        let mut errors = self.log("browser");
        // The addresses of a new network settle late, and the page recovers from that.
        errors.retain(|error| !error.contains("net::ERR_NETWORK_CHANGED"));
        errors
    }

    /// Waits for an element, and returns the path of a command for it. The parts of a view arrive one after the other.
    fn element(&self, selector: &str, command: &str) -> String {
        self.until(&format!("document.querySelector({})", json!(selector)));
        let wanted = json!({"using": "css selector", "value": selector});
        let found = self.command("/element", &wanted);
        let id = found.as_object().and_then(|found| found.values().next());
        format!("/element/{}/{command}", id.map_or_default(text))
    }

    /// Sends a command of the Chrome DevTools Protocol.
    fn control(&self, command: &str, parameters: &Value) -> Value {
        let wanted = json!({"cmd": command, "params": parameters});
        self.command("/goog/cdp/execute", &wanted)
    }

    fn command(&self, path: &str, body: &Value) -> Value {
        let answer = self.ask("POST", &format!("{}{path}", self.session), body);
        answer.unwrap_or_else(|error| panic!("{path} {body}: {error}"))
    }

    fn ask(&self, method: &str, path: &str, body: &Value) -> Result<Value, String> {
        let answer = self.exchange(method, path, &body.to_string());
        let answer = answer.map_err(|error| error.to_string())?;
        let mut answer: Value =
            serde_json::from_slice(&answer).map_err(|error| error.to_string())?;
        let answer = answer["value"].take();
        match answer["error"].as_str() {
            Some(error) => Err(format!("{error}: {}", text(&answer["message"]))),
            None => Ok(answer),
        }
    }

    /// Returns the body of the answer. chromedriver speaks only HTTP/1.1, and does not close the connection.
    fn exchange(&self, method: &str, path: &str, body: &str) -> io::Result<Vec<u8>> {
        let mut stream = self.namespace.enter(|| TcpStream::connect(DRIVER))?;
        stream.set_read_timeout(Some(PATIENCE))?;
        let length = body.len();
        write!(
            stream,
            "{method} {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n{body}"
        )?;
        let mut answer = BufReader::new(stream);
        let mut header = String::new();
        let mut length = 0;
        while header != "\r\n" {
            header.clear();
            if answer.read_line(&mut header)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            if let Some((name, value)) = header.split_once(':')
                && name.eq_ignore_ascii_case("content-length")
            {
                length = value.trim().parse().map_err(io::Error::other)?;
            }
        }
        let mut body = vec![0; length];
        answer.read_exact(&mut body)?;
        Ok(body)
    }
}

impl Drop for Browser<'_> {
    fn drop(&mut self) {
        // The browser must have ended before its folder is removed.
        let _ = self.ask("DELETE", &self.session, &json!({}));
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn write_picture(base64: &Value, file: &Path) {
    let picture = BASE64_STANDARD.decode(text(base64));
    let written = fs::write(file, picture.expect("it is written in base64"));
    written.unwrap_or_else(|error| panic!("{}: {error}", file.display()));
}
