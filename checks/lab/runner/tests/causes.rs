//! The cause of each leader change is a line of the script.

use raftlab_runner::Report;
use raftlab_runner::report::text::Section;

use crate::{judge, run};

/// Returns the causes of the leader changes in a run, without transfers of leadership.
fn causes(script: &str) -> Vec<String> {
    let Report { analysis, .. } = judge(&run(script));
    let unplanned = analysis
        .failovers
        .into_iter()
        .filter(|failover| !failover.faults.is_empty());
    unplanned.map(|failover| failover.cause).collect()
}

#[test]
fn a_cause_is_named_as_the_script_has_written_it() {
    for (lines, cause) in [
        (
            "restart all --election-timeout 5s",
            "`restart all --election-timeout 5s`",
        ),
        ("move-log n1\nwait 5s", "`move-log n1`"),
        ("isolate n1\nwait 200ms\nkill n1\nwait 5s", "`isolate n1`"),
        // Neither a healed partition nor a disk that nothing is written to has a share in these.
        (
            "isolate n1\nwait 200ms\nheal\nwait 200ms\ntimeout n2\nwait 1s",
            "n2 is in term 3 (§5.1), after `timeout n2`",
        ),
        (
            "slow-disk n1 3s\nwait 2s\npartition n1 | n2 one-way\nwait 3s",
            "n2 is in term 3 (§5.1), after `partition n1 | n2 one-way`",
        ),
    ] {
        let script = format!("up 3 --pre-vote false\nmove-leader n1\nwait 1s\n{lines}");
        assert_eq!(
            causes(&script).first().map(String::as_str),
            Some(cause),
            "{lines}"
        );
    }
}

#[test]
fn a_request_that_fails_is_in_the_timeline_with_its_reason() {
    for (lines, reason) in [
        (
            "propose add n4\nwait 1s\nisolate n4\nwait 2s\npropose promote n4",
            "n4 does not answer the leader in time",
        ),
        (
            "isolate n2\npropose move-leader n2",
            "gives up the transfer of leadership to n2",
        ),
    ] {
        let report = judge(&run(&format!("up 3\nmove-leader n1\n{lines}\nwait 3s")));
        let transcript = report.section(Section::Transcript).join("\n");
        assert!(transcript.contains(reason), "{transcript}");
    }
}
