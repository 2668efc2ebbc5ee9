//! Reports of prepared runs.

mod files;
mod observed;
mod pictures;
mod runs;
mod scene;
mod verdicts;

use std::fs;
use std::path::Path;

use raftlab_judge::journals::{Events, Figures};
use raftlab_lab::report::{Judged, Judgements, Linearizability, LiveVerdict, Reason, Validation, write};
use raftlab_node::chaos::FaultCount;
use raftlab_viewer::Verdict;
use raftlab_viewer::stream::Stream;
use serde_json::Value;

/// Returns the results of the other checks for a good run.
fn judgements() -> Judgements {
    let property = |name: &str| Judged {
        name: name.into(),
        holds: Some(true),
        says: "in 41,207 states of 3 servers".into(),
    };
    let fault = |fault: &str, fired| FaultCount { fault: fault.into(), fired };
    Judgements {
        validation: Some(Validation {
            what: "replay",
            verdict: Verdict::Verified,
            exit: 0,
            lines: vec![
                "4 journals of 4 incarnations replayed: 81,402 inputs, every effect equal".into(),
                "n1  incarnation 1  20,113 inputs  equal".into(),
                "n1  incarnation 2  19,870 inputs  equal".into(),
                "n2  incarnation 1  21,004 inputs  equal".into(),
                "n3  incarnation 1  20,415 inputs  equal".into(),
            ],
            properties: vec![property("Election Safety"), property("Log Matching"), property("Leader Completeness"), Judged { name: "snapshot at its index".into(), holds: None, says: "no snapshot was taken".into() }],
            figures: Figures::default(),
            events: Events::default(),
            writes: Some(Vec::new()),
            defect: None,
        }),
        faults: Some(vec![fault("kill n1 (kill)", 1), fault("isolate n3 (link_cut)", 42)]),
        linearizability: Some(Linearizability {
            verdict: Verdict::Verified,
            exit: 0,
            says: "18,310 operations on 64 keys are linearizable, found in 1.2 s".into(),
            operations: 18_310,
            writes: 9_120,
            added: Vec::new(),
            picture: "c1  |--put k7=4 <ok>--|\nc2       |----get k7 -> 4----|\nc3            |--cas k7 4->5 & done--|".into(),
        }),
    }
}

/// Writes the report of a run.
fn report(dir: &Path) -> LiveVerdict {
    write(dir, &judgements()).expect("a report can be written")
}

/// Returns the events that the page shows.
fn stream(dir: &Path) -> Stream {
    let page = read(dir, "index.html");
    let data = page.split_once(r#"id="data">"#).expect("the page has data").1;
    serde_json::from_str(data.split("</script>").next().unwrap_or_default()).expect("a stream")
}

fn read(dir: &Path, name: &str) -> String {
    fs::read_to_string(dir.join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).expect("it is JSON")
}

/// Finds a reason by its name.
fn reason<'a>(verdict: &'a LiveVerdict, what: &str) -> &'a Reason {
    verdict.reasons.iter().find(|reason| reason.what == what).unwrap_or_else(|| panic!("no check `{what}`"))
}
