//! Which files of the core count as changed.

use std::fs;

use raftlab_traces::core_files::{checksums, checksums_of, differing, edits_in};

#[test]
fn a_changed_a_new_and_a_deleted_file_differ_but_line_ends_do_not() {
    let present = ["1 same.rs", "2 changed.rs", "3 new.rs"].map(String::from);
    let recorded = "1 same.rs\r\n4 changed.rs\r\n5 deleted.rs\r\n";
    assert_eq!(
        differing(&present, recorded),
        ["changed.rs", "deleted.rs", "new.rs"]
    );
}

#[test]
fn a_checksum_is_that_of_the_file_with_plain_line_ends() {
    let lines = checksums();
    assert!(lines.iter().any(|line| line.ends_with("driver/timers.rs")));
    for line in lines
        .iter()
        .filter(|line| std::path::Path::new(line).extension() == Some("rs".as_ref()))
    {
        let (checksum, path) = line.split_once(' ').unwrap();
        let text = fs::read_to_string(crate::repository().join(path)).unwrap();
        let expected = siphasher::sip::SipHasher13::new().hash(text.replace('\r', "").as_bytes());
        assert_eq!(checksum, format!("{expected:016x}"), "{path}");
    }
}

#[test]
fn an_edit_is_placed_in_its_function_or_else_in_its_file() {
    let before = "const A: u8 = 1;\nimpl B {\n    fn kept() {\n        1\n    }\n    fn edited() {\n        2\n    }\n}\n";
    let recorded = checksums_of(("b.rs", before)).join("\n");
    let places = |text: &str| {
        let edits = edits_in(("b.rs", text), &recorded).into_iter();
        edits
            .map(|edit| format!("{} {}", edit.line, edit.text))
            .collect::<Vec<_>>()
    };

    assert_eq!(places(before), [""; 0]);
    assert_eq!(places(&before.replace('2', "3")), ["6 fn edited"]);
    assert_eq!(
        places(&format!("{before}fn added() {{}}\n")),
        ["10 fn added"]
    );
    assert_eq!(
        places(&before.replace("= 1", "= 0")),
        ["1 changed outside its functions"]
    );
}
