//! A web lab of its own for each test, and a page in Chromium that shows it. The page is controlled through
//! `chromedriver`, which speaks the W3C `WebDriver` protocol: JSON over HTTP.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tempfile::TempDir;

/// Keys, as the protocol encodes them.
pub const END: &str = "\u{e010}";
pub const HOME: &str = "\u{e011}";
pub const LEFT: &str = "\u{e012}";
pub const TAB: &str = "\u{e004}";
pub const ENTER: &str = "\u{e007}";
const SELECT_ALL: &str = "\u{e009}a\u{e000}";

/// Timeout of each wait.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Flags of Chromium: no window, and no requests of its own.
const FLAGS: [&str; 7] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
];

/// A child process that is killed when this value is dropped.
struct Process(Child);

impl Process {
    /// Starts a program, and returns the rest of the line in which it prints `before`.
    fn start(command: &mut Command, before: &str) -> (Process, String) {
        let program = command.get_program().to_string_lossy().into_owned();
        let started = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
        let mut child = started.unwrap_or_else(|error| panic!("cannot start {program}: {error}"));
        let mut lines =
            BufReader::new(child.stdout.take().expect("standard output is a pipe")).lines();
        let process = Process(child);
        let rest = |line: String| Some(line.split_once(before)?.1.to_string());
        let found = lines.by_ref().map_while(Result::ok).find_map(rest);
        // A full pipe would stop the program.
        thread::spawn(move || lines.for_each(drop));
        (
            process,
            found.unwrap_or_else(|| panic!("{program} did not print `{before}`")),
        )
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The single file, or `raftlab serve`, with a new directory.
pub struct Lab {
    _server: Option<Process>,
    /// Address of the first page.
    pub url: String,
    /// Working directory, in which browsers save files, too.
    pub dir: TempDir,
}

impl Lab {
    /// Starts the server on a free port.
    pub fn serve() -> Lab {
        let dir = TempDir::new().expect("a temporary directory");
        let serve = ["serve", "--no-open", "--addr", "127.0.0.1:0"];
        let (server, address) = Process::start(lab().args(serve).current_dir(&dir), "http://");
        Lab {
            _server: Some(server),
            url: format!("http://{address}/"),
            dir,
        }
    }

    /// Uses the file that `checks/web/build.sh` has built, or the one that `RAFTLAB_PAGE` names.
    pub fn file() -> Lab {
        let built = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("raftlab.html");
        let file = std::env::var_os("RAFTLAB_PAGE").map_or(built, Into::into);
        let file = file
            .canonicalize()
            .expect("the page is built: run checks/web/build.sh first");
        Lab {
            _server: None,
            url: format!("file://{}", file.display()),
            dir: TempDir::new().expect("a directory"),
        }
    }

    /// Waits until the browser has saved a file, and returns its text.
    pub fn saved(&self, page: &Page, name: &str) -> String {
        page.wait(name, || {
            std::fs::read_to_string(self.dir.path().join(name))
                .ok()
                .filter(|text| !text.is_empty())
        })
    }

    /// Returns the exit code and the output of `raftlab`.
    pub fn run(&self, arguments: &[&str]) -> (Option<i32>, String) {
        let output = lab()
            .args(arguments)
            .current_dir(&self.dir)
            .output()
            .expect("`raftlab run` starts");
        (
            output.status.code(),
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into(),
        )
    }
}

fn lab() -> Command {
    Command::new(env!("CARGO_BIN_EXE_raftlab"))
}

/// A page in a browser of its own.
pub struct Page {
    /// Port of the driver, and the path of the session there.
    port: u16,
    session: String,
    width: u64,
    _driver: Process,
    _profile: TempDir,
}

impl Page {
    /// Opens the first page of the lab in a window of this width.
    pub fn open(lab: &Lab, width: u64) -> Page {
        let profile = TempDir::new().expect("a temporary directory");
        let mut flags = FLAGS.map(String::from).to_vec();
        flags.push(format!("--user-data-dir={}", profile.path().display()));
        // Chromium has no sandbox for root.
        if profile.path().metadata().is_ok_and(|dir| dir.uid() == 0) {
            flags.push("--no-sandbox".into());
        }

        let is_phone = width < 500;
        let screen = json!({ "width": width, "height": 800, "pixelRatio": 1, "touch": is_phone, "mobile": is_phone });
        let capabilities = json!({
            "goog:chromeOptions": {
                "args": flags,
                "mobileEmulation": { "deviceMetrics": screen },
                "prefs": { "download.default_directory": lab.dir.path(), "profile.default_content_setting_values.automatic_downloads": 1 },
            },
            "goog:loggingPrefs": { "browser": "ALL" },
        });

        let (driver, port) = Process::start(
            Command::new("chromedriver").arg("--port=0"),
            "started successfully on port ",
        );
        let port = port.trim_end_matches('.').parse().expect("a port");
        let mut page = Page {
            port,
            session: "/session".into(),
            width,
            _driver: driver,
            _profile: profile,
        };

        let started = page
            .post(
                "",
                &json!({ "capabilities": { "alwaysMatch": capabilities } }),
            )
            .expect("Chromium starts");
        page.session = format!(
            "/session/{}",
            started["sessionId"].as_str().expect("a session")
        );
        page.visit(&lab.url);
        page
    }

    /// Goes to an address.
    pub fn visit(&self, url: &str) {
        self.post("/url", &json!({ "url": url }))
            .expect("the page opens");
    }

    /// Follows a link into the lab, with these parts after the `#`.
    pub fn link(&self, parts: &Value) {
        self.evaluate(&format!(
            "location.hash = String(new URLSearchParams({parts}))"
        ));
    }

    /// Sends a command of Chromium's own protocol.
    pub fn devtools(&self, command: &str, parameters: &Value) -> Value {
        self.post(
            "/goog/cdp/execute",
            &json!({ "cmd": command, "params": parameters }),
        )
        .expect(command)
    }

    /// Waits until a JavaScript expression is true.
    pub fn until(&self, expression: &str) {
        self.wait(expression, || {
            (self.evaluate(&format!("Boolean({expression})")) == true).then_some(())
        });
    }

    /// Checks that caption, stage, logs and controls are inside the windows of three laptops, and do not overlap.
    /// Also checks, on a phone too, that no menu or notice covers a server.
    pub fn check_screens(&self) {
        let hidden = || self.evaluate(&format!("({})", include_str!("hidden.js")));
        if self.width < 500 {
            assert_eq!(hidden(), json!([]), "on a phone: {}", self.text());
            return self.check_width();
        }
        for (width, height) in [(1920, 1080), (1366, 657), (self.width, 800)] {
            let metrics = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
            self.devtools("Emulation.setDeviceMetricsOverride", &metrics);
            assert_eq!(
                hidden(),
                json!([]),
                "at {width} × {height}: {}",
                self.text()
            );
        }
    }

    /// Sends a command of the session to the driver, and returns its value or its error.
    fn command(&self, method: &str, path: &str, body: &str) -> Result<Value, Value> {
        // No panic here: `drop` sends a command, also after the driver has ended.
        let driver = TcpStream::connect(("127.0.0.1", self.port))
            .map_err(|error| json!(error.to_string()))?;
        let mut driver = BufReader::new(driver);

        let head = format!(
            "{method} {}{path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}",
            self.session,
            body.len()
        );
        driver
            .get_mut()
            .write_all(format!("{head}\r\n\r\n{body}").as_bytes())
            .expect("a request");

        let head: Vec<_> = driver
            .by_ref()
            .lines()
            .map_while(Result::ok)
            .take_while(|line| !line.is_empty())
            .collect();

        let length = |line: &String| {
            let line = line.to_lowercase();
            line.strip_prefix("content-length:")?.trim().parse().ok()
        };
        let body = driver.take(head.iter().find_map(length).expect("a length"));
        let value = serde_json::from_reader::<_, Value>(body).expect("JSON")["value"].take();
        if head[0].contains(" 200 ") {
            Ok(value)
        } else {
            Err(value)
        }
    }

    fn post(&self, path: &str, body: &Value) -> Result<Value, Value> {
        self.command("POST", path, &body.to_string())
    }

    /// Waits until `get` returns something.
    pub fn wait<T>(&self, what: &str, mut get: impl FnMut() -> Option<T>) -> T {
        let end = Instant::now() + TIMEOUT;
        loop {
            if let Some(found) = get() {
                return found;
            }
            let address = || self.evaluate("location.href");
            assert!(
                Instant::now() < end,
                "not on the page: {what}\n{}\n{}",
                address(),
                self.text()
            );
            thread::sleep(Duration::from_millis(50));
        }
    }

    /// Waits until the page shows a text. Line breaks count as spaces.
    pub fn see(&self, text: &str) {
        self.wait(text, || self.text().contains(text).then_some(()));
    }

    /// Waits until an element with this text or label can be clicked, and clicks it. A server's label starts with its
    /// name.
    pub fn click(&self, name: &str) {
        let clickable = "self::a or self::button or self::summary or @role='button'";
        let label = format!("@aria-label={name:?} or starts-with(@aria-label, \"{name}: \")");
        let text = format!("normalize-space()={name:?} or strong={name:?}");
        self.on(&format!("//*[{clickable}][{label} or {text}]"), None);
        self.check_width();
    }

    /// Replaces the text of the field with this label.
    pub fn fill(&self, label: &str, text: &str) {
        self.on(
            &format!("//*[@aria-label='{label}']"),
            Some(&format!("{SELECT_ALL}{text}")),
        );
    }

    /// Chooses an option of the list with this label.
    pub fn choose(&self, label: &str, option: &str) {
        self.on(
            &format!("//select[@aria-label='{label}']/option[.='{option}']"),
            None,
        );
    }

    /// Presses a key.
    pub fn press(&self, key: &str) {
        let actions = ["keyDown", "keyUp"].map(|kind| json!({ "type": kind, "value": key }));
        self.post(
            "/actions",
            &json!({ "actions": [{ "type": "key", "id": "keyboard", "actions": actions }] }),
        )
        .expect("the key is pressed");
    }

    /// Clicks the first visible element that an `XPath` finds, and types keys into it. Repeats that until it succeeds.
    fn on(&self, path: &str, keys: Option<&str>) {
        self.wait(path, || {
            let found = self
                .post("/elements", &json!({ "using": "xpath", "value": path }))
                .ok()?;
            let is_visible = |element: &String| {
                self.command("GET", &format!("{element}/displayed"), "") == Ok(true.into())
            };
            let visible = found.as_array()?.iter().map(element).find(is_visible)?;

            self.post(&format!("{visible}/click"), &json!({})).ok()?;
            if let Some(keys) = keys {
                self.post(&format!("{visible}/value"), &json!({ "text": keys }))
                    .ok()?;
            }
            Some(())
        });
    }

    /// Returns the visible text of the page.
    pub fn text(&self) -> String {
        let text = self.evaluate("document.body.innerText");
        text.as_str()
            .unwrap_or_default()
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// Returns the labels of the servers on the stage, such as `n1: Leader, term 1`.
    pub fn servers(&self) -> Vec<String> {
        let labels = self.evaluate(
            "[...document.querySelectorAll('.rv-server:not([style*=none])')].map((server) => server.ariaLabel || '')",
        );
        let labels = labels
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str);
        labels
            .filter(|label| label.starts_with('n'))
            .map(String::from)
            .collect()
    }

    /// Waits for a leader that is none of `others`, and returns its name.
    pub fn leader(&self, others: &[&str]) -> String {
        self.wait("a new leader", || {
            let leaders = self
                .servers()
                .into_iter()
                .filter(|label| label.contains(": Leader"));
            leaders
                .filter_map(|label| Some(label.split_once(':')?.0.to_string()))
                .find(|name| !others.contains(&name.as_str()))
        })
    }

    /// Waits for the outcome of a client's request, such as `write x = 1`.
    pub fn outcome(&self, request: &str) -> String {
        let list = "[...document.querySelectorAll('[aria-label=\"Requests of clients\"] li')]";
        let outcomes = format!(
            "Object.fromEntries({list}.map((item) => [item.firstChild.textContent, item.className.slice(3)]))"
        );
        self.wait(request, || {
            let outcome = self.evaluate(&outcomes)[request].as_str()?.to_string();
            (outcome != "waiting").then_some(outcome)
        })
    }

    /// Returns the value of a JavaScript expression.
    pub fn evaluate(&self, expression: &str) -> Value {
        let script = json!({ "script": format!("return {expression}"), "args": [] });
        self.post("/execute/sync", &script)
            .expect("the expression has a value")
    }

    /// Checks that the page is not wider than its window.
    fn check_width(&self) {
        let wide = self
            .evaluate("document.documentElement.scrollWidth")
            .as_u64()
            .expect("a width");
        assert!(
            wide <= self.width,
            "the page is {wide} pixels wide, not {}\n{}",
            self.width,
            self.text()
        );
    }

    /// Checks the page once more, and that the browser has logged no error.
    pub fn close(self) {
        self.check_width();
        let log = self
            .post("/se/log", &json!({ "type": "browser" }))
            .expect("the browser's log");
        let errors = log
            .as_array()
            .expect("a list")
            .iter()
            .filter(|entry| entry["level"] == "SEVERE");
        assert_eq!(
            errors.collect::<Vec<_>>(),
            Vec::<&Value>::new(),
            "errors in the browser's console"
        );
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        let _ = self.command("DELETE", "", "");
    }
}

/// Returns the path of an element, given the driver's reference to it.
fn element(reference: &Value) -> String {
    format!(
        "/element/{}",
        reference["element-6066-11e4-a52e-4f735466cecf"]
            .as_str()
            .expect("an element")
    )
}
