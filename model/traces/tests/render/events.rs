//! The stream of events, and the page that plays it.

use std::path::{Path, PathBuf};
use std::process::Command;

use raftlab_common::Verdict;
use raftlab_traces::execution::Execution;
use raftlab_traces::gallery;
use raftlab_traces::trace::Trace;
use raftlab_viewer::stream::{Event, Kind, Mark, Stream};
use raftlab_viewer::{BYTES_MAX, draw, page, page_within};
use serde_json::json;

use super::stories::{WIDE, buffered, execute, long, short, walk};
use super::{NASTY, deliveries, nasty, plain, sending, violated};

/// Returns the stream in a page.
fn data(page: &str) -> Stream {
    let start = r#"<script type="application/json" id="data">"#;
    let (_, rest) = page.split_once(start).expect("a page holds its data");
    serde_json::from_str(rest.split_once("</script>").expect("the data ends").0)
        .expect("the data is a stream")
}

/// Checks that the states before each event, changed by `after`, are those of the execution.
fn assert_follows(stream: &Stream, execution: &Execution, first: usize) {
    // A page has only what is serialized.
    let mut servers = stream.initial.clone();
    assert_eq!(
        json!(servers),
        json!(execution.states(execution.before(first)))
    );
    assert_eq!(
        stream.events.len(),
        execution.steps.len() - first,
        "there is an event for every step"
    );
    for (event, step) in stream.events.iter().zip(&execution.steps[first..]) {
        servers.extend(event.after.clone());
        assert_eq!(
            json!(servers),
            json!(execution.states(&step.after)),
            "step {}",
            event.at
        );
    }
}

#[test]
fn events_follow_the_execution() {
    for execution in [short(), long(), buffered(), walk(WIDE, 300, 3)] {
        let stream = nasty(&execution);
        assert_follows(&stream, &execution, 0);
        for event in &stream.events {
            assert!(event.because.iter().all(|why| !why.is_empty()), "{event:?}");
        }
    }
}

#[test]
fn messages_arrive_from_the_events_that_sent_them() {
    for execution in [short(), long(), walk(WIDE, 300, 11)] {
        let stream = nasty(&execution);
        for (at, from, to, message) in deliveries(&execution) {
            let id = stream.events[at].delivered.expect("it is a delivery");
            let sender = &stream.events[sending(&execution, at, from, to, &message)];
            let sent = sender
                .sent
                .iter()
                .find(|sent| sent.id == id)
                .expect("the message was sent there");
            assert_eq!((&sent.from, &sent.to), (&from.to_string(), &to.to_string()));
            assert_eq!(sent.text, message.body.to_string());
        }
    }
}

#[test]
fn lost_messages_are_dropped() {
    let execution = execute(
        "3 servers · terms <= 1 · ordered network",
        &["timeout n1", "lose n1@1 → n2 RequestVote last=0@0"],
    );
    let stream = plain(&execution);
    let to = |event: &Event| {
        event
            .sent
            .iter()
            .map(|sent| (sent.id, sent.to.clone()))
            .collect::<Vec<_>>()
    };
    let lost = stream.events[1].dropped.expect("the message is lost");
    assert!(to(&stream.events[0]).contains(&(lost, "n2".to_string())));
    assert_eq!(stream.events[1].kind, Kind::Drop);
}

#[test]
fn elections_commits_faults_and_violations_are_marked() {
    let events = plain(&short()).events;
    let marks: Vec<_> = events
        .iter()
        .filter_map(|event| Some((event.at, event.mark?)))
        .collect();
    let expected = [(3, Mark::Election), (6, Mark::Commit), (7, Mark::Fault)];
    assert_eq!(marks, expected);
    let (stream, why) = violated("persist-vote");
    let last = stream.events.last().expect("there are events");
    let violation = last
        .violation
        .as_ref()
        .expect("the last event violates the property");
    assert_eq!((last.mark, &violation.text), (Some(Mark::Violation), &why));
    assert_eq!(
        violation.servers.len(),
        2,
        "two servers led one term: {violation:?}"
    );
}

/// Returns the stream of a recorded counterexample.
fn recorded(rule: &str) -> Stream {
    let trace =
        Trace::parse(gallery::named(rule).expect("there is a trace").trace).expect("it is valid");
    trace.stream(&trace.replay().expect("it can be replayed"))
}

#[test]
fn a_decision_against_a_rule_names_its_section() {
    for (rule, section) in [
        ("commit-own-term", "(§5.4.2)"),
        ("up-to-date-log", "(§5.4.1)"),
        ("one-vote-per-term", "(§5.2)"),
    ] {
        let trace = Trace::parse(gallery::named(rule).expect(rule).trace).expect(rule);
        let execution = trace.replay().expect(rule);
        let stream = execution.stream("", None);
        let mut reasons = stream.events.iter().flat_map(|event| &event.because);
        let is_objection = |why: &&String| why.contains(", although ") || why.contains(", but ");
        let against = reasons.find(is_objection).expect(rule);
        assert!(against.ends_with(section), "{against}");
    }
}

#[test]
fn liveness_violations_describe_what_follows() {
    let stream = recorded("leaving-voter-campaigns");
    let violation = stream
        .events
        .last()
        .and_then(|event| event.violation.as_ref());
    assert_eq!(
        violation.map(|violation| violation.text.as_str()),
        Some("after the events that follow, the cluster is stuck: no leader is elected")
    );
    let drawn = draw::text(&stream, 5000);
    assert!(drawn.contains("n1 steps down in term 2"), "{drawn}");
}

/// Some liveness properties are violated without any step.
#[test]
fn every_counterexample_ends_with_its_violation() {
    for entry in gallery::all() {
        let stream = recorded(entry.name);
        assert_eq!(
            stream.verdict.as_ref().map(|badge| badge.name),
            Some(Verdict::ViolatedAsExpected)
        );
        let why = Trace::parse(entry.trace).expect("it is valid").why;
        assert!(
            draw::text(&stream, 100_000).contains(&why),
            "{}",
            entry.name
        );
    }
}

#[test]
fn a_page_is_self_contained() {
    let page = page(&nasty(&long()));
    assert_follows(&data(&page), &long(), 0);
    assert_eq!(data(&page).title, NASTY);
    let page = page.replace("http://www.w3.org/2000/svg", "");
    assert!(!page.contains("http:") && !page.contains("https:") && !page.contains("src="));
    assert!(page.contains("<title>a &lt;b&gt; &amp; &quot;c&quot; &lt;/script&gt;"));
    assert_eq!(page.matches("</script>").count(), 3);
}

#[test]
fn a_long_page_omits_its_first_steps_and_says_so() {
    let execution = walk(WIDE, 300, 3);
    let whole = page_within(nasty(&execution), BYTES_MAX);
    assert!(
        whole.len() < BYTES_MAX && data(&whole).notes.is_empty(),
        "{}",
        whole.len()
    );

    // Leave some room beside the viewer's own code.
    let bytes_max = page(&Stream::default()).len() + 60_000;
    let short = page_within(nasty(&execution), bytes_max);
    assert!(short.len() < bytes_max, "{}", short.len());
    let stream = data(&short);
    let first = usize::try_from(stream.events[0].at).expect("it is a small number") - 1;
    assert_follows(&stream, &execution, first);
    assert_eq!(
        stream.notes,
        [format!(
            "Steps 1 to {first} are not shown, to keep this page small."
        )]
    );
    assert!(
        stream.events.len() > 30,
        "the page has room for more than {} events",
        stream.events.len()
    );
}

#[test]
#[ignore = "slow"]
fn a_page_of_thousands_of_steps_stays_small() {
    let execution = walk(WIDE, 1600, 9);
    assert_eq!(execution.steps.len(), 1600);
    let whole = page_within(nasty(&execution), BYTES_MAX);
    assert!(whole.len() < BYTES_MAX, "{}", whole.len());
    let short = page_within(nasty(&execution), 500_000);
    assert!(
        short.len() < 500_000 && short.contains("are not shown"),
        "{}",
        short.len()
    );
}

/// Script that steps through a page, and writes the results into attributes of the page.
const PROBE: &str = r#"
<script type="module">
const root = document.documentElement;
const stage = () => document.querySelector(".rv-scene").innerHTML;
const press = (key) => document.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true }));
press("Home");
let [steps, changes, before] = [0, 0, stage()];
const last = Number(document.querySelector(".rv-track input").max);
while (steps < last) {
  press("ArrowRight");
  steps += 1;
  if (stage() !== before) changes += 1;
  before = stage();
}
root.dataset.steps = steps;
root.dataset.changes = changes;
root.dataset.current = document.querySelector(".rv-events [aria-current]").textContent;
</script>
"#;

/// Script that records errors of the page. It comes before all others.
const WATCH: &str = r#"<script>
const note = (text) => (document.documentElement.dataset.error = text);
addEventListener("error", (event) => note(event.message));
addEventListener("unhandledrejection", (event) => note(String(event.reason)));
console.error = (...all) => note(all.join(" "));
</script>"#;

/// Returns the path of a Chromium browser, if there is one.
fn chromium() -> Option<PathBuf> {
    let dirs: Vec<_> = std::env::split_paths(&std::env::var_os("PATH")?).collect();
    let names = ["chromium", "chromium-browser", "google-chrome"];
    names
        .iter()
        .flat_map(|name| dirs.iter().map(move |dir| dir.join(name)))
        .find(|path| path.is_file())
}

fn dom(chromium: &Path, page: &Path) -> String {
    let profile = page.with_extension("profile");
    let output = Command::new(chromium)
        .args([
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--no-first-run",
            "--disable-sync",
        ])
        .args([
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-quic",
        ])
        .arg(format!("--user-data-dir={}", profile.display()))
        .args(["--virtual-time-budget=5000", "--dump-dom"])
        .arg(format!("file://{}", page.display()))
        .output()
        .expect("the browser runs");
    let _ = std::fs::remove_dir_all(profile);
    String::from_utf8(output.stdout).expect("a page is text")
}

#[test]
#[ignore = "needs Chromium"]
fn a_browser_plays_the_page_without_errors() {
    let chromium = chromium().expect("Chromium is installed");
    let execution = long();
    let page = page(&nasty(&execution));
    let page = page
        .replacen("<head>", &format!("<head>{WATCH}"), 1)
        .replacen("</body>", &format!("{PROBE}</body>"), 1);
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("viewer.html");
    std::fs::write(&path, page).expect("the page can be written");
    let dom = dom(&chromium, &path);
    let attribute = |name: &str| {
        let (_, rest) = dom.split_once(&format!("data-{name}=\""))?;
        Some(rest.split('"').next()?.to_string())
    };
    assert_eq!(attribute("error"), None);
    let steps = execution.steps.len().to_string();
    assert_eq!(
        attribute("steps").as_ref(),
        Some(&steps),
        "{}",
        &dom[..dom.len().min(2000)]
    );
    assert_eq!(
        attribute("changes").as_ref(),
        Some(&steps),
        "every step changes the stage"
    );
    assert!(
        attribute("current").is_some_and(|text| text.starts_with(&steps)),
        "the last event is the current one"
    );
}
