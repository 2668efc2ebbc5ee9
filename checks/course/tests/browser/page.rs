//! A course of its own for each test, and a page in Chromium that shows it. The page is controlled through
//! `chromedriver`, with the `WebDriver` client `fantoccini`.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use axum::http::Method;
use fantoccini::actions::{InputSource, KeyAction, KeyActions};
use fantoccini::error::CmdError;
use fantoccini::wd::{Capabilities, WebDriverCompatibleCommand};
use fantoccini::{Client, ClientBuilder, Locator};
use hyper_util::client::legacy::connect::HttpConnector;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};
use url::Url;

/// Keys, as the protocol encodes them.
pub const END: &str = "\u{e010}";
pub const HOME: &str = "\u{e011}";
pub const LEFT: &str = "\u{e012}";
pub const RIGHT: &str = "\u{e014}";
pub const DOWN: &str = "\u{e015}";
pub const ESCAPE: &str = "\u{e00c}";
pub const TAB: &str = "\u{e004}";
pub const ENTER: &str = "\u{e007}";

/// Seed of the learner's tasks, exercises and incidents, unless a test sets another.
pub const SEED: u64 = 402_165_364;
const SELECT_ALL: &str = "\u{e009}a\u{e000}";

/// Size of a browser's window, in CSS pixels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    width: u64,
    height: u64,
}

pub const PHONE: Window = Window::new(400, 800);
pub const LAPTOP: Window = Window::new(1280, 800);
/// What a browser leaves of a screen of 1366 × 768 pixels. No other window has less room for the lab.
pub const PROJECTOR: Window = Window::new(1366, 657);
const DESKTOP: Window = Window::new(1920, 1080);

impl Window {
    const fn new(width: u64, height: u64) -> Window {
        Window { width, height }
    }
}

/// Timeout of each wait.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Flags of Chromium: no window, and no requests of its own.
const FLAGS: [&str; 8] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    // The address bar and the toolbar would be web pages of their own, which take a second to start.
    "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,InitialWebUI,WebUIReloadButton",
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

    /// Starts three real servers, whose live page is the first page.
    pub fn up() -> Lab {
        Lab::live(&["up"])
    }

    /// Like [`Lab::up`], but the servers play the story of the demo.
    pub fn demo() -> Lab {
        Lab::live(&["demo", "--no-open"])
    }

    /// Starts real servers with these `arguments` of `raftlab`.
    pub fn live(arguments: &[&str]) -> Lab {
        let dir = TempDir::new().expect("a temporary directory");
        let (cluster, address) =
            Process::start(lab().args(arguments).current_dir(&dir), "watch   ");
        Lab {
            _server: Some(cluster),
            url: address,
            dir,
        }
    }

    /// Starts `check explore` with these arguments. Another package has that program, so use `--workspace`.
    pub fn explorer(arguments: &[&str]) -> Lab {
        Lab::explorer_at("0", arguments)
    }

    /// Like [`Lab::explorer`], but on this address.
    pub fn explorer_at(address: &str, arguments: &[&str]) -> Lab {
        let mut command = check();
        command.args(["explore", "--addr", address]).args(arguments);
        let (server, url) = Process::start(&mut command, "open    ");
        Lab {
            _server: Some(server),
            url,
            dir: TempDir::new().expect("a temporary directory"),
        }
    }

    /// Uses the page that `check replay` writes for a counterexample.
    pub fn replay(name: &str) -> Lab {
        let dir = TempDir::new().expect("a temporary directory");
        let file = dir.path().join("replay.html");
        let mut command = check();
        command
            .args(["replay", name, "--html", "--output"])
            .arg(&file);
        command.output().expect("`check replay` starts");
        Lab {
            _server: None,
            url: format!("file://{}", file.display()),
            dir,
        }
    }

    /// Uses the file that `checks/course/build.sh` has built, or the one that `RAFTLAB_PAGE` names.
    pub fn file() -> Lab {
        let built = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("raftlab.html");
        Lab::at(&std::env::var_os("RAFTLAB_PAGE").map_or(built, Into::into))
    }

    /// Uses the file in the repository, which is what people download.
    pub fn committed() -> Lab {
        let program = Path::new(env!("CARGO_MANIFEST_DIR"));
        Lab::at(&program.join("../course/raftlab.html"))
    }

    fn at(file: &Path) -> Lab {
        let file = file
            .canonicalize()
            .expect("the page is built: run checks/course/build.sh first");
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

fn check() -> Command {
    Command::new(Path::new(env!("CARGO_BIN_EXE_raftlab")).with_file_name("check"))
}

/// A page in a browser of its own.
pub struct Page {
    client: Client,
    /// Runtime for the asynchronous `client`. The tests themselves are synchronous.
    runtime: Runtime,
    window: Window,
    _driver: Process,
    _profile: TempDir,
}

impl Page {
    /// Opens the first page of the lab in a window of this size.
    pub fn open(lab: &Lab, window: Window) -> Page {
        let profile = TempDir::new().expect("a temporary directory");
        let (driver, port) = Process::start(
            Command::new("chromedriver").arg("--port=0"),
            "started successfully on port ",
        );
        let address = format!("http://127.0.0.1:{}", port.trim_end_matches('.'));

        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("a runtime");
        let mut builder = ClientBuilder::new(HttpConnector::new());
        builder.capabilities(capabilities(window, profile.path(), lab.dir.path()));
        let client = runtime.block_on(builder.connect(&address));

        let page = Page {
            client: client.expect("Chromium starts"),
            runtime,
            window,
            _driver: driver,
            _profile: profile,
        };
        page.visit(&lab.url);
        page.start_with_seed(SEED);
        page
    }

    /// Makes the browser that of a new learner with this seed. Otherwise the page would draw a random one.
    pub fn start_with_seed(&self, seed: u64) {
        let progress = json!({ "seed": seed, "solved": {} });
        self.evaluate(&format!(
            "localStorage.setItem('raftlab-progress', JSON.stringify({progress}))"
        ));
    }

    /// Goes to an address.
    pub fn visit(&self, url: &str) {
        let opened = self.runtime.block_on(self.client.goto(url));
        opened.expect("the page opens");
    }

    /// Loads the page again, and waits for that.
    pub fn reload(&self) {
        let opened = self.runtime.block_on(self.client.refresh());
        opened.expect("the page opens");
    }

    /// Follows a link into the lab, with these parts after the `#`.
    pub fn link(&self, parts: &Value) {
        self.evaluate(&format!(
            "location.hash = String(new URLSearchParams({parts}))"
        ));
    }

    /// Sends a command of Chromium's own protocol.
    pub fn devtools(&self, command: &str, parameters: &Value) -> Value {
        let body = json!({ "cmd": command, "params": parameters });
        self.chrome_command("goog/cdp/execute", body)
    }

    fn chrome_command(&self, path: &'static str, body: Value) -> Value {
        let response = self.client.issue_cmd(ChromeCommand { path, body });
        self.runtime.block_on(response).expect(path)
    }

    /// Waits until a JavaScript expression is true.
    pub fn until(&self, expression: &str) {
        self.wait(expression, || {
            (self.evaluate(&format!("Boolean({expression})")) == true).then_some(())
        });
    }

    /// Checks that no menu or notice covers a server. Except on a phone, also checks that caption, stage, logs and
    /// controls are inside the window, and do not overlap.
    pub fn check_screen(&self) {
        self.check_layout(self.window);
        self.check_width();
    }

    /// Like [`Page::check_screen`], but a window that is not a phone's is also tried in two other sizes.
    pub fn check_screens(&self) {
        if self.window != PHONE {
            for window in [DESKTOP, PROJECTOR] {
                self.resize(window);
                self.check_layout(window);
            }
            self.resize(self.window);
        }
        self.check_screen();
    }

    fn resize(&self, Window { width, height }: Window) {
        let metrics =
            json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.devtools("Emulation.setDeviceMetricsOverride", &metrics);
    }

    fn check_layout(&self, window: Window) {
        let hidden = self.evaluate(&format!("({})", include_str!("hidden.js")));
        assert_eq!(hidden, json!([]), "in {window:?}: {}", self.text());
    }

    /// Checks that no text is smaller than 11 px, or lies on top of another.
    pub fn check_legibility(&self) {
        let flaws = self.evaluate(&format!("({})", include_str!("illegible.js")));
        assert_eq!(flaws, json!([]), "in {:?}: {}", self.window, self.text());
    }

    /// Checks that axe-core, which `.ci/page` installs, finds no serious flaw in the light or the dark colours.
    pub fn check_accessibility(&self) {
        let program = Path::new(env!("CARGO_MANIFEST_DIR"));
        let file = program.join("../course/node_modules/axe-core/axe.min.js");
        let axe = std::fs::read_to_string(file).expect("axe-core is installed: run .ci/page first");
        self.devtools("Runtime.evaluate", &json!({ "expression": axe }));

        for scheme in ["dark", "light"] {
            let feature = json!({ "name": "prefers-color-scheme", "value": scheme });
            self.devtools(
                "Emulation.setEmulatedMedia",
                &json!({ "features": [feature] }),
            );
            let flaws = self.evaluate(
                "axe.run().then(({ violations }) => violations
                    .filter(({ impact }) => impact === 'serious' || impact === 'critical')
                    .map(({ id, nodes }) => `${id}: ${nodes[0].html}`))",
            );
            assert_eq!(flaws, json!([]), "{scheme}");
        }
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

    /// Waits until an element with this text or label can be clicked, and clicks it. A server's description starts with its
    /// name.
    pub fn click(&self, name: &str) {
        let clickable = "self::a or self::button or self::summary or @role='button'";
        let label = format!("@aria-label={name:?} or starts-with(@aria-description, \"{name}: \")");
        let text = format!("normalize-space()={name:?} or strong={name:?}");
        self.on(&format!("//*[{clickable}][{label} or {text}]"), None);
        self.check_width();
    }

    /// Waits until an element that this `XPath` finds can be clicked, and clicks it.
    pub fn click_path(&self, path: &str) {
        self.on(path, None);
    }

    /// Replaces the text of the field with this label.
    pub fn fill(&self, label: &str, text: &str) {
        self.on(
            &format!("//*[@aria-label={label:?}]"),
            Some(&format!("{SELECT_ALL}{text}")),
        );
    }

    /// Like [`Page::fill`], but enters the whole text at once, which is much faster than a key for each character.
    pub fn paste(&self, label: &str, text: &str) {
        self.fill(label, "");
        self.devtools("Input.insertText", &json!({ "text": text }));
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
        let value = key.chars().next().expect("a key");
        let actions = KeyActions::new("keyboard".into())
            .then(KeyAction::Down { value })
            .then(KeyAction::Up { value });
        let pressed = self.runtime.block_on(self.client.perform_actions(actions));
        pressed.expect("the key is pressed");
    }

    /// Clicks the first visible element that an `XPath` finds, and types keys into it. Repeats that until it succeeds.
    fn on(&self, path: &str, keys: Option<&str>) {
        // An error usually means that the page has replaced or covered the element in the meantime.
        let attempt = async || -> Result<Option<()>, CmdError> {
            for element in self.client.find_all(Locator::XPath(path)).await? {
                if element.is_displayed().await? {
                    element.click().await?;
                    if let Some(keys) = keys {
                        element.send_keys(keys).await?;
                    }
                    return Ok(Some(()));
                }
            }
            Ok(None)
        };
        self.wait(path, || self.runtime.block_on(attempt()).ok()?);
    }

    /// Returns the visible text of the page.
    pub fn text(&self) -> String {
        let text = self.evaluate("document.body?.innerText");
        text.as_str()
            .unwrap_or_default()
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// Returns the labels of the servers on the stage, such as `n1: Leader, term 1`.
    pub fn servers(&self) -> Vec<String> {
        let labels = self.evaluate(
            "[...document.querySelectorAll('.rv-server:not([style*=none])')].map((server) => server.ariaDescription || '')",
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

    /// Waits for the outcome of a client's request, such as `write x=1`.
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
        let script = format!("return {expression}");
        let value = self
            .runtime
            .block_on(self.client.execute(&script, Vec::new()));
        value.expect("the expression has a value")
    }

    /// Checks that the page is not wider than its window.
    fn check_width(&self) {
        // While a click leads to another page, there may be no width.
        let width = || self.evaluate("document.documentElement?.scrollWidth");
        let wide = self.wait("a width", || width().as_u64());
        assert!(
            wide <= self.window.width,
            "the page is {wide} pixels wide, not {}\n{}",
            self.window.width,
            self.text()
        );
    }

    /// Checks the page once more, and that the browser has logged no error.
    pub fn close(self) {
        self.check_width();
        let log = self.chrome_command("se/log", json!({ "type": "browser" }));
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
        let _ = self.runtime.block_on(self.client.clone().close());
    }
}

/// Returns the settings for a Chromium with this window, which keeps its data in `profile` and saves files in `downloads`.
fn capabilities(window: Window, profile: &Path, downloads: &Path) -> Capabilities {
    let mut flags = FLAGS.map(String::from).to_vec();
    flags.push(format!("--user-data-dir={}", profile.display()));
    // Chromium has no sandbox for root.
    if raftlab_common::os::is_root() {
        flags.push("--no-sandbox".into());
    }

    let is_phone = window == PHONE;
    let screen = json!({ "width": window.width, "height": window.height, "pixelRatio": 1, "touch": is_phone, "mobile": is_phone });
    let options = json!({
        "args": flags,
        "mobileEmulation": { "deviceMetrics": screen },
        "prefs": { "download.default_directory": downloads, "profile.default_content_setting_values.automatic_downloads": 1 },
    });
    Capabilities::from_iter([
        ("goog:chromeOptions".into(), options),
        ("goog:loggingPrefs".into(), json!({ "browser": "ALL" })),
    ])
}

/// A command that `chromedriver` has in addition to those of the standard.
#[derive(Debug)]
struct ChromeCommand {
    /// Path below that of the session.
    path: &'static str,
    body: Value,
}

impl WebDriverCompatibleCommand for ChromeCommand {
    fn endpoint(&self, driver: &Url, session: Option<&str>) -> Result<Url, url::ParseError> {
        let session = session.expect("the session has begun");
        driver.join(&format!("session/{session}/{}", self.path))
    }

    fn method_and_body(&self, _: &Url) -> (Method, Option<String>) {
        (Method::POST, Some(self.body.to_string()))
    }
}
