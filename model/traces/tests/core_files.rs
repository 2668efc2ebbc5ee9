//! Which files of the core count as changed.

use std::fs;

use raftlab_traces::core_files::{checksums, differing};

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
    for line in lines {
        let (checksum, path) = line.split_once(' ').unwrap();
        let text = fs::read_to_string(crate::repository().join(path)).unwrap();
        let expected = siphasher::sip::SipHasher13::new().hash(text.replace('\r', "").as_bytes());
        assert_eq!(checksum, format!("{expected:016x}"), "{path}");
    }
}
