//! The text, the JSON and the page of a run say the same.

use std::fs;
use std::path::Path;

use raftlab_common::format::grouped;
use serde_json::Value;

use crate::command::{exit, scratch, stdout};

const COMMANDS: [&str; 20] = [
    "run",
    "run --servers 3 --max-crashes 1",
    "run --servers 1 --max-term 3 --always 'a.commitIndex <= a.lastIndex'",
    "run --servers 2 --network ordered --max-heartbeats 1 -v",
    "run --max-term 1 --engine stateright-bfs",
    "run --max-term 1 --unreduced --fingerprints",
    "run --max-term 1 --read-mode index --max-reads 1",
    "run --max-states 500",
    "run --max-depth 4 --allow-incomplete",
    "run --property exactly-once",
    "run --property guarantees",
    "run --without one-vote-per-term",
    "run --without persist-vote --property guarantees",
    "run --max-term 1 --allow one-vote-per-term --no-damage-search",
    "run election --without persist-vote --property election-safety",
    "run series",
    "run replication --max-states 300",
    "run --random --budget 1",
    "run --random --without up-to-date-log --property guarantees",
    "run one-server --without up-to-date-log --no-damage-search",
];

/// Returns the words of a text with one space between them.
fn flat(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns the text that a reader sees on a page.
fn visible(page: &str) -> String {
    let (_, body) = page.split_once("<body>").expect("a body");
    let texts = body.split('<').filter_map(|rest| rest.split_once('>'));
    let text: Vec<_> = texts.map(|(_, text)| text).collect();
    let entities = [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&#39;", "'"),
        ("&quot;", "\""),
    ];
    let unescape = |text: String, (entity, sign)| text.replace(entity, sign);
    flat(&entities.into_iter().fold(text.join(" "), unescape))
}

fn items<'a>(report: &'a Value, field: &str) -> &'a [Value] {
    report[field].as_array().expect("a list")
}

/// Asserts that the `text` of a run, and its JSON and its page in `dir`, have the same verdict, bounds, counts and
/// properties.
#[track_caller]
pub fn assert_agree(text: &str, dir: &Path) -> Value {
    let read = |name| fs::read_to_string(dir.join(name)).expect("a file of the run");
    let report: Value = serde_json::from_str(&read("report.json")).expect("JSON");
    let (text, page) = (flat(text), visible(&read("index.html")));
    let string = |value: &Value| flat(value.as_str().expect("a text"));
    let count = |value: &Value| grouped(value.as_u64().expect("a count"));

    let verdict = string(&report["verdict"]);
    let explanation = string(&report["explanation"]);
    assert!(
        text.ends_with(&format!("VERDICT {verdict} {explanation}")),
        "{text}"
    );
    let (heading, _) = explanation.split_once('`').unwrap_or((&explanation, ""));
    assert!(
        page.contains(&format!("{verdict} {}", heading.trim())),
        "{page}"
    );

    // The terminal leaves out the single searches of a run of all suites.
    let is_whole = !items(&report, "main_properties").is_empty();
    let mut facts = Vec::new();
    for world in items(&report, "checks") {
        facts.push(string(&world["world"]));
        facts.push(format!("{} states", count(&world["states"])));
    }
    facts.extend(report["random"].get("steps").map(count));
    for fact in facts {
        assert!(page.contains(&fact), "{fact}: {page}");
        assert!(is_whole || text.contains(&fact), "{fact}: {text}");
    }

    for main in items(&report, "main_properties") {
        let outcome = string(&main["outcome"]);
        assert!(
            text.contains(&outcome) && page.contains(&outcome),
            "{outcome}"
        );
    }

    // The page has every property. The terminal has some of them, and none with another outcome.
    let mut shown = 0;
    for property in items(&report, "properties") {
        let (name, outcome) = (string(&property["name"]), string(&property["outcome"]));
        assert!(
            page.contains(&format!("{name} {outcome}")),
            "{name}: {page}"
        );
        for mark in ["✔", "–", "…", "✗"].iter().filter(|_| !is_whole) {
            for rest in text.split(&format!("{mark} {name} ")).skip(1) {
                assert!(rest.starts_with(&outcome), "{name}: {text}");
                shown += 1;
            }
        }
    }
    assert!(is_whole || shown > 0, "{text}");
    report
}

#[test]
fn text_json_and_page_agree() {
    let dir = scratch("agreement");
    let mut verdicts = Vec::new();
    for command in COMMANDS {
        let output = crate::run("agreement", command);
        let report = assert_agree(&stdout(&output), &dir);
        assert_eq!(report["exit"], exit(&output), "{command}");
        verdicts.push(report["verdict"].clone());
    }
    for verdict in ["VERIFIED", "INCOMPLETE", "VACUOUS", "VIOLATED"] {
        assert!(verdicts.contains(&verdict.into()), "{verdict}");
    }
}

#[test]
fn the_commands_of_a_world_on_the_page_repeat_it() {
    let (_, suite) = crate::json_report("agreement-suite", "run series --max-states 200");
    let page = fs::read_to_string(scratch("agreement-suite").join("index.html")).unwrap();
    let world = &suite["checks"][7];
    let rerun = world["rerun"].as_str().unwrap();
    assert!(page.contains(&format!(
        "<pre>{rerun}\ncheck explore series --world 8</pre>"
    )));

    let (_, again) = crate::json_report("agreement-suite", &rerun["check ".len()..]);
    assert_eq!(again["checks"][0]["bounds"], world["bounds"]);
}
