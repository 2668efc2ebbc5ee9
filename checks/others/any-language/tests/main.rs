//! `raftlab-others node`, with the example in Python and with the mistakes that students make in it.

use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;

const EXAMPLE: &str = include_str!("../raft.py");
const FIX: (&str, &str) = (
    r#"and m["granted"]:"#,
    r#"and m["granted"] and m["term"] == self.term:"#,
);
/// A statement that runs in the third step of an execution, which is also the third request to its node.
const WINS: &str = r#"self.become("leader")"#;
const NEWER_TERM: &str = r#"if m["term"] > self.term:"#;
const SMALL: &str = "--max timeout=2";
/// An edit that makes the program too slow for `VERIFIED` on any machine.
const SLOW: (&str, &str) = (
    "    is_view =",
    "    __import__('time').sleep(0.001)\n    is_view =",
);

/// Path of Python's interpreter. The tests start it thousands of times, and `python3` may be a slow script
/// that only looks for it. For the same reason, they leave out Python's site packages with `-S`.
static PYTHON: LazyLock<String> = LazyLock::new(|| {
    let script = "import sys; print(sys.executable, end='')";
    let name = if cfg!(windows) { "python" } else { "python3" };
    let output = Command::new(name).args(["-c", script]).output();
    String::from_utf8(output.expect("python3 is installed").stdout).expect("a path")
});

fn program() -> Command {
    Command::new(env!("CARGO_BIN_EXE_raftlab-others"))
}

/// Explores the example after replacing text in it, and checks the exit code and the output.
#[track_caller]
fn assert_result(edits: &[(&str, &str)], flags: &str, exit: i32, phrases: &[&str]) {
    let name = format!("node-{}", std::panic::Location::caller().line());
    let python = &*PYTHON;

    let mut source = EXAMPLE.to_string();
    for (old, new) in edits {
        assert!(source.contains(old), "not in the example: {old}");
        source = source.replace(old, new);
    }

    let out = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
    let mut check = program();
    let _ = std::fs::remove_dir_all(&out);
    check
        .env("COLUMNS", "80")
        .arg("node")
        .args(flags.split_whitespace())
        .arg("--dir")
        .arg(&out);
    let output = check
        .args(["--", python, "-S", "-c", &source])
        .output()
        .expect("the program runs");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
    println!("{text}");

    assert_eq!(output.status.code(), Some(exit));
    let unwrapped = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for phrase in phrases {
        assert!(unwrapped.contains(phrase), "missing: {phrase}");
    }
    assert!(!text.contains("panicked"));
    if exit == 12 {
        assert!(
            text.lines()
                .all(|line| line.chars().count() <= 80 || line.starts_with("page"))
        );
        assert!(out.join("counterexample.html").is_file());
    }
}

#[test]
#[ignore = "needs Python"]
fn the_example_has_the_bug_that_the_specification_shows() {
    let cause = "“stale messages change nothing” is violated in step 4";
    assert!(EXAMPLE.lines().count() <= 100 && include_str!("../README.md").contains(cause));
    assert_result(&[], SMALL, 12, &[cause, "leader, term 2, voted for n"]);

    let verdict = "“Election Safety” is violated in step 7";
    let flags = "--max timeout=3 --term-order off --keep-going 1ms --skip stale --skip majority";
    assert_result(&[], flags, 12, &[verdict, "Vote term=1 granted=true"]);
    // So short an audit sees no stale vote.
    assert_result(&[], &format!("{flags} --audit 1"), 12, &[verdict]);
}

#[test]
#[ignore = "needs Python"]
fn the_fixed_example_is_verified_in_term_order_despite_debug_output() {
    let prints =
        format!("{WINS}; print('elected'); print(m); print(json.dumps(m), file=sys.stderr)");
    assert_result(
        &[FIX, (WINS, &prints)],
        SMALL,
        0,
        &[
            "838 states",
            "in term order",
            "never reached within these bounds: a follower commits an entry; a conflicting",
            "- a snapshot is installed",
        ],
    );
}

#[test]
#[ignore = "needs Python"]
fn a_broken_premise_of_term_order_leads_to_a_search_without_it() {
    for other in [
        r#"if m["term"] > self.term and sender:"#,
        r#"if 1 / sender and m["term"] > self.term:"#,
    ] {
        assert_result(
            &[FIX, (NEWER_TERM, other)],
            SMALL,
            0,
            &["without term order", "1,411 states"],
        );
    }
    let loses_term = ("self.commit = 0", "self.commit = self.term = 0");
    assert_result(
        &[FIX, loses_term],
        "--max restart=1,propose=0,timeout=2",
        12,
        &["without term order", "Election Safety"],
    );
}

#[test]
#[ignore = "needs Python"]
fn the_audit_finds_a_variable_that_the_view_lacks() {
    assert_result(
        &[FIX, ("vote=self.vote, ", "")],
        "",
        65,
        &["the view lacks a variable"],
    );
}

#[test]
#[ignore = "needs Python"]
fn a_search_that_does_less_than_asked_is_vacuous() {
    assert_result(
        &[],
        "--max timeout=1,propose=0",
        15,
        &["never reached: an entry is committed"],
    );
    assert_result(
        &[],
        "--max timeout=1,restarts=1",
        15,
        &["no view offers the input `restarts`"],
    );
}

#[test]
#[ignore = "needs Python"]
fn a_check_that_skips_all_safety_properties_is_vacuous() {
    let flags = "--max timeout=1 --audit 1 --term-order off --skip e --skip log";
    assert_result(&[], flags, 15, &["leaves out all safety properties"]);
}

#[test]
#[ignore = "needs Python"]
fn the_reads_of_a_view_are_checked_whatever_their_input_is_called() {
    let proposes = r#"elif name == "propose":"#;
    for (answer, exit, phrase) in [
        ("self.commit", 12, "“linearizable reads” is violated"),
        ("None", 15, "never reached: a read begins"),
    ] {
        let reads = format!("elif name == 'get': self.reads.append({answer})\n        {proposes}");
        let edits = [
            FIX,
            ("self.restart()", "self.reads = []; self.restart()"),
            (proposes, &reads),
            ("inputs=inputs", "inputs=inputs + ['get'], reads=self.reads"),
        ];
        assert_result(&edits, "--max timeout=1,get=1 --audit 5", exit, &[phrase]);
    }
}

#[test]
#[ignore = "needs Python"]
fn a_counter_in_the_view_is_named() {
    let counts = format!("self.received += 1\n        {NEWER_TERM}");
    let starts = ("self.commit = 0", "self.commit = self.received = 0");
    let edits = [
        starts,
        (NEWER_TERM, &counts),
        ("inputs=inputs", "inputs=inputs, received=self.received"),
    ];
    assert_result(
        &edits,
        "--servers 2 --max timeout=1,propose=0 --for 3s --audit 5",
        3,
        &["received"],
    );
}

#[test]
#[ignore = "needs Python"]
fn a_crash_names_the_step_and_shows_the_last_output() {
    assert_result(
        &[(WINS, "1 / 0")],
        "--max timeout=1",
        65,
        &["in step 3, the program ended", "ZeroDivisionError", "page"],
    );
    assert_result(
        &[("import sys", "import")],
        "",
        65,
        &["in step 1 of n1, the program ended", "SyntaxError"],
    );
}

#[test]
#[ignore = "needs Python"]
fn a_hang_names_the_step() {
    let phrases = [
        "in step 3 of n",
        "did not answer within 3s",
        "| busy",
        r#""type":"Vote""#,
    ];
    assert_result(
        &[(WINS, "while True: print('busy')")],
        "--max timeout=1 --answer-timeout 3s",
        65,
        &phrases,
    );
}

#[test]
#[ignore = "needs Python"]
fn nonsense_names_the_step() {
    for (nonsense, why) in [
        (
            r#"print('{"send": oops')"#,
            "invalid answer: expected value",
        ),
        ("self.send(0, 'Hello')", "there is no node 0"),
        (
            "self.become('king')",
            "invalid view: unknown variant `king`",
        ),
    ] {
        assert_result(
            &[(WINS, nonsense)],
            "--max timeout=1",
            65,
            &["in step 3 of n", why],
        );
    }
}

#[test]
#[ignore = "needs Python"]
fn another_answer_the_second_time_names_the_step() {
    for random in [
        "self.send(sender, 'Hello', at=random.random())",
        "self.votes = {random.random()}",
    ] {
        let statement = format!("{WINS}; import random; {random}");
        assert_result(
            &[(WINS, &statement)],
            "--max timeout=1",
            65,
            &["in step", "The requests to n", "answered differently"],
        );
    }
}

#[test]
#[ignore = "needs Python"]
fn each_property_is_reported_once_and_the_gravest_first() {
    let verdict = "VERDICT VIOLATED “Election Safety” is violated in step 2 “nextIndex above matchIndex” is violated in step 3";
    let elects_itself = (
        "self.become(\"candidate\")",
        "self.become(\"candidate\" if self.me == 1 else \"leader\")",
    );
    let resends = (r#""next": len(self.log) + 1"#, r#""next": 0"#);
    assert_result(
        &[FIX, elects_itself, resends],
        "--max timeout=2,propose=0 --term-order off",
        12,
        &[verdict],
    );
}

#[test]
#[ignore = "needs Python"]
fn a_known_step_is_not_asked_again() {
    // The last step of a batch is the new one. The others only bring the server into its state.
    let reads_batches = r#"
def lines():
    asked = set()
    while batch := __import__("os").read(0, 1 << 16).splitlines():
        yield from batch[:-2]
        step = (b"start" in batch[-2] or json.dumps(node.view()), batch[-2])
        assert step not in asked
        asked.add(step)
        yield from batch[-2:]
for line in lines():"#;
    // The bounds are searched twice, because this breaks a premise of term order.
    let ignores_node_0 = (NEWER_TERM, r#"if m["term"] > self.term and sender:"#);
    assert_result(
        &[
            FIX,
            ignores_node_0,
            ("for line in sys.stdin:", reads_batches),
        ],
        "--max timeout=2 --audit 0",
        0,
        &["without term order"],
    );
}

#[test]
#[ignore = "needs Python"]
fn too_little_work_is_not_verified() {
    let phrases = ["VERDICT INCOMPLETE", "12,000 random walks"];
    assert_result(&[FIX, SLOW], "--for 8s --audit 1", 3, &phrases);
}

#[test]
#[ignore = "needs Python"]
fn a_skipped_property_is_named_in_the_verdict() {
    let bug = (r#" and m["last"] > progress["matched"]"#, "");
    let flags = "--max timeout=1,heartbeat=1 --audit 5 --term-order off";
    assert_result(&[FIX, bug], flags, 12, &["“matchIndex never decreases”"]);

    let note = "not checked, because of --skip: currentTerm never decreases; commitIndex";
    assert_result(
        &[FIX, bug],
        &format!("{flags} --skip DECREASES"),
        0,
        &[note],
    );
    assert_result(&[], "--skip nonsense", 2, &["no property has `nonsense`"]);
}

/// Plants a bug in the fixed example, and checks that a search within the bounds `max` names the rule that it breaks.
#[track_caller]
fn assert_breaks(bug: (&str, &str), max: &str, rule: &str) {
    let flags = format!("--max {max} --audit 5 --term-order off");
    assert_result(&[FIX, bug], &flags, 12, &[&format!("“{rule}”")]);
}

#[test]
#[ignore = "needs Python"]
fn the_rules_about_terms_are_checked() {
    let elections = "timeout=2,propose=0";
    let counts_stale_votes = (FIX.1, FIX.0);
    assert_breaks(
        counts_stale_votes,
        elections,
        "stale messages change nothing",
    );

    let keeps_vote = (
        r#"self.vote = m["term"], None"#,
        r#"self.vote = m["term"], self.vote"#,
    );
    assert_breaks(keeps_vote, elections, "votedFor lasts exactly one term");

    let clears_vote = (
        "sender if granted else self.vote",
        "sender if granted else None",
    );
    assert_breaks(clears_vote, elections, "votedFor lasts exactly one term");

    let keeps_role = ("None\n            self.become(\"follower\")", "None");
    assert_breaks(
        keeps_role,
        elections,
        "a later term makes a server a follower",
    );
}

#[test]
#[ignore = "needs Python"]
fn a_broken_rule_without_harm_comes_with_the_way_out() {
    let keeps_leading = (
        NEWER_TERM,
        r#"if self.role == "leader" and m["type"] == "RequestVote":
            return
        if m["term"] > self.term:"#,
    );
    let flags = "--max timeout=2,propose=1 --audit 5 --term-order off";
    assert_result(&[FIX, keeps_leading], flags, 0, &["VERIFIED"]);

    let renamed = [FIX, keeps_leading, ("RequestVote", "Poll")];
    let notes = ["only rules are broken", "with `vote` in its type"];
    assert_result(&renamed, flags, 12, &notes);
}

#[test]
#[ignore = "needs Python"]
fn a_vote_may_change_to_the_leader_whatever_its_messages_are_called() {
    let records_leader = (
        r#"self.send(sender, "Appended","#,
        r#"self.vote = sender if ok else self.vote; self.send(sender, "Appended","#,
    );
    let edits = [FIX, records_leader, (r#""Append""#, r#""Replicate""#)];
    let flags = "--max timeout=2,propose=1 --audit 5 --term-order off";
    assert_result(&edits, flags, 0, &["VERIFIED"]);

    // The walks have too little time for a verdict, but enough to see a vote change.
    let edits = [&edits[..], &[SLOW]].concat();
    assert_result(&edits, "--for 8s --seed 1 --audit 1", 3, &["INCOMPLETE"]);
}

#[test]
#[ignore = "needs Python"]
fn a_new_vote_in_a_new_term_is_not_a_carried_one() {
    let abstains = (
        r#"self.vote = m["term"], None"#,
        r#"self.vote = m["term"], self.me if self.vote is None and m["type"] == "Append" else None"#,
    );
    let flags = "--max timeout=2,propose=1 --audit 5 --term-order off";
    assert_result(&[FIX, abstains], flags, 0, &["VERIFIED"]);
}

#[test]
#[ignore = "needs Python"]
fn a_vote_counts_although_the_voter_has_restarted_since() {
    let abstains = ("self.commit = 0", "self.commit, self.vote = 0, self.me");
    let flags = "--for 8s --seed 1 --audit 1 --skip saves";
    assert_result(&[FIX, abstains, SLOW], flags, 3, &["INCOMPLETE"]);
}

#[test]
#[ignore = "needs Python"]
fn the_rules_about_commits_are_checked() {
    let figure_8 = (r#" and self.term_at(m["last"]) == self.term"#, "");
    let rule = "a commit needs an entry of the leader's term";
    assert_breaks(figure_8, "timeout=2,heartbeat=1", rule);

    let counts_too_few = ("copies >= self.majority", "copies >= 2");
    assert_breaks(
        counts_too_few,
        "timeout=1 --servers 4",
        "a commit needs a majority",
    );

    let is_optimistic = (r#""matched": 0"#, r#""matched": len(self.log)"#);
    assert_breaks(is_optimistic, "timeout=2", "matchIndex starts at 0");
}

#[test]
#[ignore = "takes two minutes, and needs Python"]
fn without_flags_the_fixed_example_is_verified_within_the_finished_bounds() {
    let phrases = [
        "no execution of 3 servers within heartbeat=",
        "checked only by the walks: an election needs a majority; a vote needs an up-to-date log",
        "random walks found no violation",
    ];
    assert_result(&[FIX], "", 0, &phrases);
}

/// Plants a bug in the fixed example, and checks that it is found without bounds.
#[track_caller]
fn assert_found(bug: &[(&str, &str)]) {
    assert_found_as(bug, "", "random walks");
}

/// Does the same as [`assert_found`] with further flags, and checks that the output has a phrase.
#[track_caller]
fn assert_found_as(bug: &[(&str, &str)], flags: &str, phrase: &str) {
    let edits = [&[FIX], bug].concat();
    let flags = format!("--seed 1 --audit 5 --keep-going 1ms {flags}");
    assert_result(&edits, &flags, 12, &[phrase, "seed 1"]);
}

/// Flags that leave out the properties which a wrong election goes on to violate.
const ONLY_ELECTIONS: &str = "--skip safety --skip leader --skip match --skip commit";
const UP_TO_DATE: &str = r#"m["last"] >= [self.term_at(len(self.log)), len(self.log)]"#;

#[test]
#[ignore = "needs Python"]
fn finds_a_majority_that_is_wrong_for_four_servers() {
    let bug = ("len(nodes) // 2 + 1", "(len(nodes) + 1) // 2");
    assert_found_as(&[bug], ONLY_ELECTIONS, "“an election needs a majority”");
}

#[test]
#[ignore = "needs Python"]
fn finds_a_second_vote() {
    let bug = ("self.vote in (None, sender) and ", "");
    assert_breaks(bug, "timeout=2,propose=0", "Election Safety");

    let flags = format!("{ONLY_ELECTIONS} --skip majority");
    assert_found_as(&[bug], &flags, "“no second vote in a term”");
}

#[test]
#[ignore = "needs Python"]
fn finds_a_vote_restriction_by_length_only() {
    let bug = (UP_TO_DATE, r#"m["last"][1] >= len(self.log)"#);
    assert_found_as(&[bug], ONLY_ELECTIONS, "“a vote needs an up-to-date log”");
}

#[test]
#[ignore = "needs Python"]
fn finds_a_leader_that_never_steps_back() {
    let bug = (
        "progress[\"next\"] -= 1\n            self.replicate(peer)",
        "pass",
    );
    let marks_mismatch = (
        "ok=ok,",
        r#"ok=ok, mismatch=m["term"] == self.term and not ok,"#,
    );
    let edits = [FIX, bug, marks_mismatch];

    let stall = "“progress once the faults end” is violated: after step";
    let ignored_rejection = "mismatch=true";
    let flags = "--seed 1 --audit 5 --keep-going 1ms";
    assert_result(&edits, flags, 12, &[stall, ignored_rejection]);
}

#[test]
#[ignore = "needs Python"]
fn finds_state_that_is_not_saved() {
    let flags = format!("{ONLY_ELECTIONS} --skip majority --skip up-to-date --skip progress");
    for lost in ["self.vote = None", "self.term = 0", "self.log = []"] {
        let restart = format!("self.commit = 0; {lost}");
        let rule = "“a server saves its state before it sends”";
        assert_found_as(&[("self.commit = 0", &restart)], &flags, rule);
    }
}

#[test]
#[ignore = "takes several seconds, and needs Python"]
fn finds_mistakes_in_appending() {
    let conflicts = "index > len(self.log) or self.term_at(index) != entry[0]";
    assert_found(&[(r#" or self.term_at(m["prev"]) != m["prev_term"]"#, "")]);
    assert_found(&[(conflicts, "True")]);
    assert_found(&[("self.log[index - 1:] =", "self.log[index - 1:index] =")]);
}

#[test]
#[ignore = "takes several seconds, and needs Python"]
fn finds_stale_messages_that_are_accepted() {
    assert_found(&[(r#""leader" and m["term"] == self.term"#, r#""leader""#)]);
    assert_found(&[(r#"ok = m["term"] == self.term and"#, "ok =")]);
}

#[test]
#[ignore = "takes several seconds, and needs Python"]
fn finds_votes_of_an_earlier_election_among_five_servers() {
    assert_found(&[
        (r#"self.become("candidate")"#, r#"self.role = "candidate""#),
        ("self.me, {self.me}", "self.me, self.votes | {self.me}"),
    ]);
}

#[test]
#[ignore = "takes up to a minute, and needs Python"]
fn finds_a_vote_restriction_that_elects_no_server() {
    let both = r#"m["last"][0] >= self.term_at(len(self.log)) and m["last"][1] >= len(self.log)"#;
    assert_found(&[(UP_TO_DATE, both)]);
}

#[test]
#[ignore = "takes up to a minute, and needs Python"]
fn finds_a_commit_beyond_the_last_new_entry() {
    // The bug only shows if a message can end before the leader's log does.
    let empty_heartbeats = r#"[] if request.get("input") == "heartbeat" else self.log[prev:]"#;
    let one_entry = "self.log[prev:prev + 1]";
    let limit = r#"min(m["commit"], m["prev"] + len(m["entries"]))"#;
    for entries in [empty_heartbeats, one_entry] {
        assert_found(&[
            ("self.log[prev:]", entries),
            (limit, r#"min(m["commit"], len(self.log))"#),
        ]);
    }
}

#[test]
fn a_missing_program_is_named() {
    let out = concat!(env!("CARGO_TARGET_TMPDIR"), "/node-missing");
    let output = program()
        .args(["node", "--dir", out, "--", "no-such-raft"])
        .output()
        .expect("it runs");
    assert_eq!(output.status.code(), Some(65));
    assert!(String::from_utf8_lossy(&output.stderr).contains("`no-such-raft`"));
}

#[test]
#[ignore = "needs Python"]
fn a_number_and_a_string_are_different_commands() {
    let number = (r#"self.term, "x""#, "self.term, 1");
    let string = ("= [entry]", "= [[entry[0], str(entry[1])]]");
    let flags = "--max timeout=1,propose=1,heartbeat=1 --term-order off --keep-going 1ms";
    assert_result(&[FIX, number, string], flags, 12, &[]);
}
