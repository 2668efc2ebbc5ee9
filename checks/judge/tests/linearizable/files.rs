//! History files: reading returns what was written, and errors name the line.

use raftlab_judge::history::{About, Action, History, HistoryError, Operation, Outcome, Writer};

use super::generate::{Mix, Run};

const HEADER: &str = r#"{"schema":"raftlab-history/1","seed":7}"#;
const PUT: &str =
    r#"{"client":1,"key":"k","op":"put","argument":"a","start_us":10,"end_us":25,"outcome":"done"}"#;

fn read(lines: &[&str]) -> Result<History, HistoryError> {
    History::read(lines.join("\n").as_bytes()).map(|(_, history)| history)
}

fn error(lines: &[&str]) -> String {
    read(lines).unwrap_err().to_string()
}

/// Returns the error for a history with this operation.
fn operation_error(operation: &str) -> String {
    error(&[HEADER, operation, r#"{"operations":1}"#])
}

fn to_text(history: &History) -> String {
    let about = About::from([("seed".into(), 7.into())]);
    let mut writer = Writer::new(Vec::new(), &about).unwrap();
    history.operations().iter().for_each(|operation| writer.record(operation).unwrap());
    String::from_utf8(writer.finish().unwrap()).unwrap()
}

#[test]
fn a_written_history_can_be_read() {
    let history = Run::new(3, Mix::all(8, 4)).history(2000);
    let text = to_text(&history);
    let (about, again) = History::read(text.as_bytes()).unwrap();
    assert_eq!(again, history);
    assert_eq!(about, About::from([("seed".into(), 7.into())]));
    let seen = |outcome: fn(&Outcome) -> bool| history.operations().iter().any(|op| outcome(&op.outcome));
    assert!(seen(|outcome| matches!(outcome, Outcome::Unequal(None))));
    assert!(seen(|outcome| *outcome == Outcome::Swapped) && seen(|outcome| *outcome == Outcome::Failed));
    assert!(seen(|outcome| *outcome == Outcome::Unknown) && seen(|outcome| *outcome == Outcome::Read(None)));
}

#[test]
fn the_example_in_the_documentation_is_valid() {
    let source = include_str!("../../src/history.rs");
    let lines =
        source.lines().filter_map(|line| line.strip_prefix("//! ").filter(|line| line.starts_with('{')));
    let text = lines.flat_map(|line| [line, "\n"]).collect::<String>();
    let (_, history) = History::read(text.as_bytes()).unwrap();
    assert_eq!(history.operations().len(), 5);
    assert_eq!(to_text(&history), text);
}

#[test]
fn a_truncated_file_is_refused() {
    let history = Run::new(5, Mix::all(2, 1)).history(20);
    let text = to_text(&history);
    let whole = text.trim_end().len();
    for end in 0..whole {
        let cut = History::read(&text.as_bytes()[..end]);
        assert!(cut.is_err(), "cut at byte {end}");
    }
    assert!(History::read(&text.as_bytes()[..whole]).is_ok());
}

#[test]
fn a_history_that_proves_nothing_is_refused() {
    assert_eq!(error(&[""]), r#"line 1: a history must start with {"schema":"raftlab-history/1"}"#);
    let empty = "the history is empty: it proves nothing";
    assert_eq!(error(&[HEADER, r#"{"operations":0}"#]), empty);
    assert!(matches!(History::new(Vec::new()), Err(HistoryError::Empty)));
    let unknown = PUT.replace("done", "unknown");
    let nothing = "none of its 1 operations is done: the history proves nothing";
    assert_eq!(error(&[HEADER, &unknown, r#"{"operations":1}"#]), nothing);
}

#[test]
fn errors_name_the_line() {
    let other = error(&[r#"{"schema":"raftlab-history/2"}"#]);
    assert_eq!(other, "line 1: unsupported format `raftlab-history/2`: this program reads raftlab-history/1");
    let cut = "the history is truncated: its last line must contain the number of operations";
    assert_eq!(error(&[HEADER, PUT]), format!("line 2: {cut}"));
    let missing = error(&[HEADER, PUT, r#"{"operations":2}"#]);
    assert_eq!(missing, "line 3: the last line says 2 operations, but there are 1");
    let more = error(&[HEADER, PUT, r#"{"operations":1}"#, "", PUT]);
    assert_eq!(more, "line 5: unexpected text after the number of operations");
    let half = error(&[HEADER, &PUT[..40]]);
    assert!(half.starts_with("line 2: the line is truncated: EOF while parsing"), "{half}");
    let binary = History::read(&[HEADER.as_bytes(), b"\n\xff\xfe\n"].concat()[..]).unwrap_err();
    assert_eq!(binary.to_string(), "line 2: invalid UTF-8");
}

#[test]
fn an_invalid_operation_is_refused() {
    assert_eq!(
        operation_error(&PUT.replace("25", "9")),
        "line 2: the operation ends at 9 µs, before its start at 10 µs"
    );
    assert_eq!(
        operation_error(&PUT.replace("25", "null")),
        "line 2: a completed operation needs an `end_us`, the time of its response"
    );
    assert!(operation_error(&PUT.replace(r#","end_us":25"#, "")).contains("missing field `end_us`"));
    assert!(operation_error(&PUT.replace("done", "perhaps")).contains("unknown variant `perhaps`"));
    assert!(operation_error(&PUT.replace("put", "get")).contains("not have `argument` or `expected`"));
    assert!(operation_error(&PUT.replace("put", "cas")).contains("`expected` and `argument`"));
    assert!(operation_error(&PUT.replace(r#""a""#, "null")).contains("a put needs an `argument`"));
    let with = |fields: &str| operation_error(&PUT.replace(r#""outcome""#, &format!("{fields},\"outcome\"")));
    assert!(with(r#""value":"a""#).contains("not have `value` or `swapped`"));
    assert!(with(r#""colour":"a""#).contains("unknown field `colour`"));
    let get = r#"{"client":1,"key":"k","op":"get","start_us":1,"end_us":2,"outcome":"done"}"#;
    assert!(operation_error(get).contains("a completed get needs a `value`"));
    let cas = r#"{"client":1,"key":"k","op":"cas","expected":null,"argument":"b","start_us":1,"end_us":2,"outcome":"done","swapped":false}"#;
    assert!(operation_error(cas).contains("the `value` that it found"));
    let operation = Operation {
        client: 1,
        key: "k".into(),
        action: Action::Get,
        start_us: 1,
        end_us: Some(2),
        outcome: Outcome::Swapped,
        gave_up_us: None,
        reason: None,
    };
    let error = History::new(vec![operation]).unwrap_err().to_string();
    assert_eq!(error, "line 1: a get cannot have the outcome Swapped");
}
