//! `check explore`, through the requests that its page sends.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Stdio};
use std::time::Duration;

use raftlab_suites::main_checks::MAIN_CHECKS;
use raftlab_traces::gallery;
use raftlab_traces::trace::Trace;
use serde_json::Value;

/// Header of a request from the Explorer's own page.
const OWN_HOST: &str = "Host: localhost";

/// A running `check explore`. It ends when this value is dropped.
struct Explorer {
    process: Child,
    address: String,
}

impl Explorer {
    fn start(arguments: &[&str]) -> Explorer {
        let mut command = crate::check();
        command.args(["explore", "--addr", "0"]).args(arguments);
        let mut process = command.stdout(Stdio::piped()).spawn().expect("check runs");

        let stdout = BufReader::new(process.stdout.as_mut().expect("stdout"));
        let mut lines = stdout.lines().map_while(Result::ok);
        let address = lines.find_map(|line| {
            let (_, url) = line.split_once("http://")?;
            Some(url.trim_end_matches('/').to_string())
        });
        let address = address.expect("an address");
        Explorer { process, address }
    }

    /// Sends a request such as `GET /`, and returns the status code and the body of the response.
    fn ask(&self, request: &str, headers: &str) -> (u16, String) {
        let mut server = TcpStream::connect(&self.address).expect("the Explorer");
        server
            .set_read_timeout(Some(Duration::from_secs(100)))
            .expect("a timeout");
        write!(server, "{request} HTTP/1.0\r\n{headers}\r\n\r\n").expect("a request");

        let mut response = String::new();
        server.read_to_string(&mut response).expect("a response");
        let (head, body) = response.split_once("\r\n\r\n").expect("a body");
        let code = head.split(' ').nth(1).expect("a status code");
        (code.parse().expect("a number"), body.to_string())
    }

    fn get(&self, path: &str) -> String {
        let (code, body) = self.ask(&format!("GET {path}"), OWN_HOST);
        assert_eq!(code, 200, "{path}");
        body
    }

    /// Waits until the search of the first world has ended.
    fn final_status(&self) -> Value {
        self.final_status_at("")
    }

    /// Waits until the search has ended in the world at this `path`, such as `/play`.
    fn final_status_at(&self, path: &str) -> Value {
        loop {
            let status = self.get(&format!("{path}/.status"));
            let status: Value = serde_json::from_str(&status).expect("a status");
            if status["is_searching"] == false {
                break status;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Returns the description of a world, and whether the state at which it opens is drawn with a violation.
    fn open(&self, world: &str) -> (String, bool) {
        let field = |name| self.field(world, name);
        let path = field("start");

        let (before, _) = path.rsplit_once('/').expect("a step");
        let last_steps = self.get(&format!("/{world}/.states{before}"));
        let is_violated = last_steps.contains(r#"class=\"violation\""#);
        assert_eq!(last_steps.contains("The mistake"), is_violated, "{world}");
        (field("about"), is_violated)
    }

    /// Returns the description of a world in the page at this `path`.
    fn described(&self, path: &str) -> Value {
        let page = self.get(path);
        let (_, rest) = page.split_once("data-world=\"").expect("a world");
        let (data, _) = rest.split_once('"').expect("its end");
        let data = data.replace("&quot;", "\"").replace("&#39;", "'");
        let data = data.replace("&lt;", "<").replace("&gt;", ">");
        let data = data.replace("&amp;", "&");
        serde_json::from_str(&data).expect("JSON")
    }

    /// Returns a text from the description of a world in its page.
    fn field(&self, world: &str, name: &str) -> String {
        let described = self.described(&format!("/{world}/"));
        described[name].as_str().expect(name).into()
    }

    /// Returns the name of the world with which it has started.
    fn first_world(&self) -> String {
        self.described("/")["name"].as_str().expect("a name").into()
    }

    /// Returns the bounds and the rule of a world, the path at which it opens, and the states that can follow there.
    fn opening(&self, world: &str) -> [String; 4] {
        let described = self.described(&format!("/{world}/"));
        let start = described["start"].as_str().expect("a path");
        [
            described["bounds"].to_string(),
            described["disabled"].to_string(),
            start.into(),
            self.get(&format!("/{world}/.states{start}")),
        ]
    }
}

impl Drop for Explorer {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
fn requests_of_other_sites_are_refused() {
    let explorer = Explorer::start(&["election"]);
    for request in [
        "GET /",
        "GET /.states/0",
        "GET /.view/0",
        "GET /.status",
        "POST /.runtocompletion",
        "POST /.ask?a.leader",
        "POST /.stop",
        "POST /.cancel",
    ] {
        for foreign in [
            "Host: evil.example",
            "Host: localhost\r\nOrigin: http://evil.example",
        ] {
            assert_eq!(explorer.ask(request, foreign).0, 403, "{request} {foreign}");
        }
        assert_eq!(explorer.ask(request, OWN_HOST).0, 200, "{request}");
    }
}

#[test]
fn a_link_or_an_image_cannot_ask_a_question() {
    let explorer = Explorer::start(&["election"]);
    assert_eq!(explorer.ask("GET /.ask?a.leader", OWN_HOST).0, 404);
}

#[test]
fn no_request_ends_or_blocks_the_explorer() {
    let explorer = Explorer::start(&["election"]);
    let post = |rest: &str| format!("POST /.status HTTP/1.1\r\n{OWN_HOST}\r\n{rest}");
    let get = |path: &str| format!("GET {path} HTTP/1.1\r\n{OWN_HOST}\r\n\r\n");

    // All these connections stay open, and none reads its response.
    let mut connections = Vec::new();
    for request in [
        post("Content-Length: 99999999999999999\r\n\r\n"),
        post("Content-Length: 5000\r\n\r\nhalf a body"),
        post("Transfer-Encoding: chunked\r\n\r\nffffffffffffff\r\n"),
        post("Half-A-Head"),
        post(&"x".repeat(100_000)),
        get(&format!("/.states{}", "/0".repeat(20_000))),
        get("/knockout-3.5.0.js").repeat(500),
        "\0\u{ff}\r\n\r\n".to_string(),
        String::new(),
    ] {
        let mut connection = TcpStream::connect(&explorer.address).expect("the Explorer");
        connection.write_all(request.as_bytes()).expect("a request");
        connections.push(connection);
        explorer.get("/.status");
    }
}

#[test]
#[ignore = "needs the proc file system"]
fn the_explorer_has_no_second_port() {
    let explorer = Explorer::start(&["election"]);
    let process = format!("/proc/{}", explorer.process.id());
    let files = std::fs::read_dir(format!("{process}/fd")).expect("open files");
    let targets: Vec<_> = files
        .flatten()
        .flat_map(|file| file.path().read_link())
        .collect();

    let is_open = |line: &&str| {
        let inode = line.split_whitespace().nth(9).expect("an inode");
        targets.contains(&format!("socket:[{inode}]").into())
    };
    let sockets = std::fs::read_to_string(format!("{process}/net/tcp")).expect("sockets");
    let others = sockets.lines().filter(is_open).filter(|line| {
        let address: std::net::SocketAddr = explorer.address.parse().expect("an address");
        !line.contains(&format!(":{:04X} ", address.port()))
    });
    assert_eq!(others.count(), 0);
}

#[test]
fn each_main_property_has_a_world_with_its_rule_off_and_on() {
    let explorer = Explorer::start(&[]);
    for check in &MAIN_CHECKS {
        let rule = check.rule;
        let (about, is_violated) = explorer.open(&format!("without-{rule}"));
        assert!(about.contains(&format!("Disabled: {rule}")) && is_violated);

        let (about, is_violated) = explorer.open(&format!("with-{rule}"));
        assert!(about.contains(&format!("Enabled: {rule}")) && !is_violated);

        // Only a search of the running program may say that the property holds. The core may have been edited.
        assert!(!about.contains("violates"), "{rule}");
    }
}

#[test]
fn the_search_finds_a_violation() {
    // With four servers, the gallery's counterexample is not possible, so the search has to find another.
    let explorer = Explorer::start(&["--without", "one-vote-per-term", "--servers", "4"]);
    explorer.ask("POST /.runtocompletion", OWN_HOST);

    let status = explorer.final_status();
    assert_eq!(status["recent_path"], "stopped at the first violation");
    assert_eq!(status["done"], false);

    let path = status["properties"][0][2].as_str();
    explorer.get(&format!("/.states/{}", path.expect("a counterexample")));
}

#[test]
fn any_world_lists_the_main_properties_and_examples() {
    let explorer = Explorer::start(&["--servers", "2"]);
    explorer.get("/");

    let status = explorer.final_status();
    let rows = status["properties"].as_array().expect("properties");
    for (row, main) in rows.iter().zip(&MAIN_CHECKS) {
        assert_eq!(row[1], main.property.name);
    }
    assert_eq!(rows[3][3], "not exercised");

    let witness = rows
        .iter()
        .find(|row| row[0] == "Sometimes")
        .expect("a witness");
    explorer.get(&format!(
        "/.states/{}",
        witness[2].as_str().expect("an example")
    ));
}

#[test]
fn every_rule_can_be_disabled_in_free_play() {
    let explorer = Explorer::start(&[]);
    for entry in gallery::all() {
        let page = explorer.get(&format!("/play-{}/", entry.name));
        let banner = format!("Disabled: {}", entry.name);
        assert!(page.contains(&banner), "{banner}");

        let steps = explorer.get(&format!("/play-{}/.states/0", entry.name));
        assert!(
            steps.contains("a client writes") || steps.contains("election timeout"),
            "{}",
            entry.name
        );
    }
    assert_eq!(explorer.ask("GET /play-no-such-rule/", OWN_HOST).0, 404);
}

#[test]
fn a_question_gets_the_same_example_as_from_the_command_line() {
    let explorer = Explorer::start(&[]);
    let question = "a.leader&&b.leader&&a.term==b.term";
    let request = format!("POST /play-persist-vote/.ask?{question}");
    let reply: Value = serde_json::from_str(&explorer.ask(&request, OWN_HOST).1).expect("JSON");
    let page = explorer.get(&format!(
        "/{}/",
        reply["world"].as_str().expect("an example")
    ));

    let (_, report) = crate::json_report(
        "same-answer",
        &format!("ask {question} --without persist-vote"),
    );
    let servers = ["a", "b"].map(|name| report["servers"][name].as_str().expect("a server"));
    let answer = format!(
        "After step {}, the expression is true for a = {} and b = {}.",
        report["steps"], servers[0], servers[1]
    );
    assert!(page.contains(&answer), "{answer}");
}

#[test]
fn each_rule_and_each_story_ends_in_the_violation_that_its_replay_names() {
    let explorer = Explorer::start(&[]);
    let rules = gallery::all().map(|entry| (format!("rule-{}", entry.name), entry.trace));
    let stories = gallery::STORIES
        .iter()
        .map(|(name, text)| (format!("story-{name}"), *text));

    let mut wrong = Vec::new();
    for (world, text) in rules.chain(stories) {
        let trace = Trace::parse(text).unwrap();
        let (Ok(property), Ok(execution)) = (trace.property(), trace.replay()) else {
            continue;
        };
        let named = execution.ending(Some(property)).unwrap().property.name;
        let path = explorer.field(&world, "start");
        let view: Value =
            serde_json::from_str(&explorer.get(&format!("/{world}/.view{path}"))).unwrap();

        let rows = view["properties"].as_array().unwrap();
        let is_in_table = rows
            .iter()
            .any(|row| row["name"] == property.name && row["violated_in"].is_u64());
        let last = view["stream"]["events"].as_array().unwrap().last();
        if !is_in_table || last.is_some_and(|last| last["violation"]["property"] != named) {
            wrong.push(world);
        }
    }
    assert!(wrong.is_empty(), "{wrong:?}");
}

#[test]
fn the_address_of_an_answer_works_after_a_restart() {
    for question in [
        "a.leader&&b.leader",
        // This reply changes nothing.
        "message.kind==%22VoteReply%22&&message.receiver==a.id&&a.before.leader",
    ] {
        let first = Explorer::start(&[]);
        let reply = first
            .ask(&format!("POST /play/.ask?{question}"), OWN_HOST)
            .1;
        let reply: Value = serde_json::from_str(&reply).expect("JSON");
        let world = reply["world"].as_str().unwrap_or_else(|| panic!("{reply}"));

        let second = Explorer::start(&["election"]);
        let steps = second.field(world, "start").matches('/').count() - 1;
        let answer = &second.described(&format!("/{world}/"))["answer"];
        assert_eq!(answer["question"], question.replace("%22", "\""));
        let text = answer["text"].as_str().expect("an answer");
        assert!(text.starts_with(&format!("After step {steps},")), "{text}");
        assert_eq!(second.ask(&format!("GET /{world}-99/"), OWN_HOST).0, 404);
    }
}

#[test]
fn a_reply_without_an_example_quotes_its_question() {
    let explorer = Explorer::start(&["--max-term", "1"]);
    for (question, headline) in [("a.term==2", "Not found."), ("a.leadr", "Error:")] {
        let (_, reply) = explorer.ask(&format!("POST /.ask/0?{question}"), OWN_HOST);
        let reply: Value = serde_json::from_str(&reply).expect("JSON");
        assert_eq!(reply["headline"], headline);
        assert_eq!(reply["question"], question);
    }
}

#[test]
fn an_address_opens_the_same_state_however_the_explorer_was_started() {
    let other = Explorer::start(&["--servers", "2", "--without", "persist-term"]);
    for arguments in [
        "",
        "--servers 3 --max-crashes 1",
        "--without one-vote-per-term --servers 4",
        "--without persist-vote --max-crashes 1 --property log-matching",
        "--without stop-on-write-error --max-commands 1",
        "lease --world 1",
        "liveness",
        "--at figure-8 --max-crashes 7",
        "--at pre-vote-first",
    ] {
        let first = Explorer::start(&arguments.split_whitespace().collect::<Vec<_>>());
        let world = first.first_world();
        assert!(
            first.opening(&world) == other.opening(&world),
            "{arguments}"
        );
    }
}

#[test]
fn the_names_of_built_in_worlds_do_not_depend_on_the_command() {
    let plain = Explorer::start(&[]);
    let other = Explorer::start(&["--without", "one-vote-per-term", "--servers", "4"]);
    for world in ["with-commit-own-term", "without-one-vote-per-term"] {
        assert!(plain.opening(world) == other.opening(world), "{world}");
    }
}

#[test]
fn the_address_of_an_answer_of_version_0_8_still_opens() {
    let world = "answer;a.leader%20%26%26%20b.candidate%20%26%26%20b.term%20%3E%20a.term;\
                 3%20servers,terms%20%3C%3D%202;;;-0-0-0-1-3";
    let explorer = Explorer::start(&["--servers", "2"]);
    let answer = &explorer.described(&format!("/{world}/"))["answer"];
    assert_eq!(answer["headline"], "Yes.");
}

#[test]
fn an_address_without_a_world_says_why() {
    let explorer = Explorer::start(&[]);
    for (world, reason) in [
        ("world", "no world is called `world`"),
        ("rule-persist-vot", "persist-vote"),
        ("world;bounds=3+servers,ter", "unknown bound `ter`"),
        ("world;bounds=terms=0", "0 terms"),
        ("world;bounds=terms=1;without=%3Cb%3E", "&lt;b&gt;"),
        ("world;bounds=terms=1;witho", "`witho` has no value"),
        ("answer;a.leader;3%20servers;;;0", "do not answer"),
    ] {
        let (code, page) = explorer.ask(&format!("GET /{world}/"), OWN_HOST);
        assert!(code == 404 && page.contains(reason), "{world}: {page}");
    }
}

#[test]
fn a_property_holds_without_a_rule_only_if_check_run_says_so() {
    for (options, outcome) in [
        ("--property election-safety", "VACUOUS"),
        ("--property leader-append-only", "VACUOUS"),
        ("--property leader-append-only --max-crashes 1", "✔ holds"),
    ] {
        let arguments = format!("--without persist-vote --max-term 1 {options}");
        let explorer = Explorer::start(&arguments.split_whitespace().collect::<Vec<_>>());
        explorer.ask("POST /.runtocompletion", OWN_HOST);
        let status = explorer.final_status();
        let rows = status["properties"].as_array().expect("properties");
        let shown: Vec<_> = rows.iter().map(|row| &row[3]).collect();
        for verdict in ["VACUOUS", "✔ holds"] {
            let is_shown = shown.iter().any(|shown| *shown == verdict);
            assert_eq!(is_shown, verdict == outcome, "{arguments}: {shown:?}");
        }

        let (_, report) = crate::json_report("explored", &format!("run {arguments}"));
        assert_eq!(report["verdict"] == "VACUOUS", outcome == "VACUOUS");
    }
}

#[test]
fn the_rule_of_the_command_does_not_change_the_verdict_of_another_world() {
    let explorer = Explorer::start(&["--without", "persist-vote"]);
    let world = "/world;bounds=3+servers,terms=1";
    explorer.ask(&format!("POST {world}/.runtocompletion"), OWN_HOST);
    let status = explorer.final_status_at(world);
    assert_eq!(status["properties"][0][3], "✔ holds");
}

#[test]
fn a_rule_is_not_blamed_for_a_feature_that_the_bounds_lack() {
    // Without pre-vote, a rejoining server disrupts the leader even if all rules are on.
    let explorer = Explorer::start(&["--without", "pre-vote-first", "--max-term", "1"]);
    let view: Value = serde_json::from_str(&explorer.get("/.view/0/2")).expect("JSON");
    let rows = view["properties"].as_array().expect("properties");
    assert!(
        rows.iter().all(|row| row["violated_in"].is_null()),
        "{rows:?}"
    );
}
