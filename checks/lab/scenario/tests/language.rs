//! Parsing of scenarios, and its error messages.

use raftlab_scenario::{Command, Scenario, syntax};
use raftlab_testing::wording;

/// Returns the error message for an invalid scenario.
fn parse_error(text: &str) -> String {
    Scenario::parse("bad.scenario", text)
        .expect_err("the scenario is invalid")
        .to_string()
}

fn parse(line: &str) -> Command {
    Command::parse_line(line)
        .expect("the line is valid")
        .expect("a command")
}

/// Lines in canonical form. Parsing and printing does not change them.
const CANONICAL: &[&str] = &[
    "up 3",
    "up 5 --election-timeout 300ms --heartbeat-interval 30ms",
    "load 8 clients reads 1:1 keys 16",
    "load 1 clients for 10s reads 9:1 keys 4 rate 200",
    "seed 17",
    "deliver n1 n2 @2 AppendEntries prev=1@1 [2@2:{n1 n2 | n3}] commit=1",
    "timeout n1 retry n2",
    "timeout n1 heartbeat",
    "propose promote n4 through 3 to n1",
    "propose voters n1,n2 to n1",
    "expect n1 has term 2 vote none commit 1 log [1@1 2@1:x=1]",
    "load 2 clients reads 1:1 keys 16 timeout 15s",
    "phase slow disks, timeout 5 s",
    "stop-load",
    "wait 1500ms",
    "kill leader",
    "stop n3",
    "start n1",
    "start all",
    "pause follower 800ms",
    "partition n1 | n2,n3",
    "partition leader,n2 | n3 one-way",
    "isolate leader",
    "link n1 n2 drop 0.1 duplicate 0.01 delay 5ms jitter 2ms",
    "link n1 leader delay 250us one-way",
    "slow-disk n1 200ms",
    "stall-disk n1",
    "skew n2 110%",
    "skew n2 99.5%",
    "jump n3 +5s",
    "jump n3 -1500ms",
    "move-log n1",
    "move-log n1 /tmp/elsewhere",
    "cut-power leader",
    "cut-power all",
    "fail-write n1",
    "propose add n4",
    "propose promote n4",
    "propose demote n1",
    "propose remove n1",
    "promote n4",
    "demote leader",
    "delete x",
    "cas x nothing 1 to n2 as first",
    "get x stale to n1",
    "get x lease",
    "rot-disk n1 snapshot",
    "expect members idle within 5s",
    "propose move-leader n2",
    "try kill leader",
    "try partition n1 | n2,n3 one-way",
    "deliver n1 n2",
    "deliver n1 n2 3",
    "drop n2 n1",
    "timeout n3",
    "heal",
    "add n4",
    "remove n4",
    "remove leader",
    "grow 5",
    "move-leader n2",
    "measure log: 16 clients for 1s reads 10:1 keys 64",
    "measure lease: 2 clients for 250ms reads 1:0 keys 4",
    "restart all",
    "restart all --read-mode lease --max-clock-drift 10%",
    "expect leader within 4s",
    "expect leader n2 within 4s",
    "expect no leader within 3s",
    "expect all caught up within 10s",
    "expect 5 voters within 10s",
    "expect a request succeeds within 500ms",
    "expect n1 down within 2s",
    "slow-disk n1 200ms jitter 2s",
    "rot-disk n1",
    "rot-disk n1 zeros",
    "rot-disk n1 last-segment",
    "wipe-disk n1",
    "copy-disk n1",
    "restore-disk n1",
    "edit-cluster n3 n1,n2,n3,n4",
    "propose-add n4",
    "propose-add n4 as first",
    "put x 1",
    "put x 1 to leader as first",
    "get x to n1 as stale",
    "expect first done within 2s",
    "expect first failed within 2s",
    "expect first unknown within 2s",
    "expect first reads old within 2s",
    "expect first reads nothing within 2s",
    "expect x = 1 on all within 2s",
    "expect x = nothing on n1 within 2s",
    "expect n1 truncated within 5s",
    "expect n1 installed a snapshot within 5s",
    "expect same leader for 5s",
    "expect n1 stays leader for 5s",
    "expect members caught up within 5s",
    "expect 2 leader changes within 20s",
    "expect 3 elections within 20s",
    "expect two leaders at once within 5s",
    "violates linearizability",
    "violates safety",
    "down",
];

#[test]
fn printed_commands_can_be_parsed() {
    for line in CANONICAL {
        assert_eq!(parse(line).to_string(), *line);
    }
}

#[test]
fn every_verb_has_a_line_that_is_printed_and_parsed() {
    let [(_, commands), (_, faults), _] = syntax();
    for (usage, _) in commands.into_iter().chain(faults) {
        let verb = usage.split(' ').next();
        assert!(
            CANONICAL.iter().any(|line| line.split(' ').next() == verb),
            "no line for `{usage}`"
        );
    }
}

#[test]
fn commands_can_be_sent_as_json() {
    for line in CANONICAL {
        let command = parse(line);
        let json = serde_json::to_string(&command).expect("data");
        assert_eq!(
            serde_json::from_str::<Command>(&json).expect("the same data"),
            command,
            "{json}"
        );
    }
}

#[test]
fn spaces_flags_and_comments_are_flexible() {
    let same = [
        ("  kill   leader  # a comment", "kill leader"),
        ("partition n1|n2 n3", "partition n1 | n2,n3"),
        (
            "partition n1 / n2,n3 --one-way",
            "partition n1 | n2,n3 one-way",
        ),
        (
            "link n1 n2 --drop 10% --delay 5ms",
            "link n1 n2 drop 10% delay 5ms",
        ),
        ("load 1 client", "load 1 clients reads 1:1 keys 16"),
        (
            "measure log 8 clients reads 9:1 for 1s",
            "measure log: 8 clients for 1s reads 9:1 keys 16",
        ),
        ("wait 2m", "wait 120s"),
        ("jump  n1 5s", "jump n1 5s"),
    ];
    for (written, canonical) in same {
        assert_eq!(parse(written).to_string(), canonical, "{written}");
    }
    assert_eq!(Command::parse_line("   # only a comment"), Ok(None));
    assert_eq!(Command::parse_line(""), Ok(None));
}

#[test]
fn a_scenario_has_a_name_a_description_and_line_numbers() {
    let text = "# Two lines\n# about it\n\nup 3\n\nkill leader\n";
    let scenario =
        Scenario::parse("some/where/short.scenario", text).expect("the scenario is valid");
    assert_eq!(
        (scenario.name.as_str(), scenario.about.as_str()),
        ("short", "Two lines\nabout it")
    );
    assert_eq!(
        scenario
            .statements
            .iter()
            .map(|step| step.line)
            .collect::<Vec<_>>(),
        [4, 6]
    );
}

/// Invalid lines after `up 3`, and the start of each error message.
const MISTAKES: &[(&str, &str)] = &[
    (
        "kil leader",
        "2:1: `kil` is not a command; did you mean `kill`?",
    ),
    (
        "  wiat 3s",
        "2:3: `wiat` is not a command; did you mean `wait`?",
    ),
    (
        "xyzzy",
        "2:1: `xyzzy` is not a command: there are up, seed, load,",
    ),
    (
        "kill",
        "2:5: the line needs a server (n1, leader or follower) here: `kill SERVER`",
    ),
    (
        "kill leadr",
        "2:6: `leadr` is not a server; did you mean `leader`?",
    ),
    (
        "kill 1",
        "2:6: `1` is not a server name: use n1, n2, and so on; `leader` and `follower` stand for",
    ),
    (
        "kill n7",
        "2:1: `n7` is not a server of this cluster; did you mean `n1`, `n2`, `n3`?",
    ),
    (
        "kill n1 n2",
        "2:9: `n2` is not expected here: `kill SERVER`",
    ),
    ("try wait 3s", "2:5: `wait` is not a fault"),
    ("try", "2:4: the line needs a fault here"),
    ("propose kill n1", "2:9: `kill` is not a change to propose"),
    (
        "propose add n3",
        "2:1: n3 is or was in this cluster, and a name is never used again: take n4",
    ),
    ("start leader", "2:7: `leader` is not a server name"),
    (
        "wait 3",
        "2:6: `3` is not a length of time (500ms, 1.5s or 2m, up to 24h): `wait 3s`",
    ),
    ("wait 3d", "2:6: `3d` is not a length of time"),
    ("wait -3s", "2:6: `-3s` is not a length of time"),
    (
        "wait 90h",
        "2:6: `90h` is not a length of time (500ms, 1.5s or 2m, up to 24h)",
    ),
    (
        "wait",
        "2:5: the line needs a length of time (500ms, 1.5s or 2m, up to 24h) here: `wait 3s`",
    ),
    ("pause n1 # long", "2:9: the line needs a length of time"),
    (
        "partition n1 n2",
        "2:16: the line needs `|` here: `partition n1 | n2,n3",
    ),
    ("partition | n2", "2:15: no server is named"),
    ("partition n1 | n1,n2", "2:14: n1 is on both sides"),
    ("partition n1,x2 | n3", "2:14: `x2` is not a server name"),
    (
        "partition n1 | n2 one-wya",
        "2:19: `one-wya` is not a server name",
    ),
    (
        "link n1 n2",
        "2:11: the line needs a fault of the link here: `link n1 n2",
    ),
    ("link n1 n2 drop 0%", "2:12: this link would have no fault"),
    (
        "link n1 n2 drop 110%",
        "2:17: `110%` is not a share of all datagrams (such as 10% or 0.1)",
    ),
    (
        "link n1 n2 dorp 10%",
        "2:12: `dorp` is not a valid option of this verb; did you mean `drop`?",
    ),
    (
        "link n1 n2 drop 10% drop 20%",
        "2:21: `drop` is given twice",
    ),
    (
        "skew n1 110",
        "2:9: `110` is not a speed from 0% to 10000%: `skew SERVER 110%`",
    ),
    (
        "jump n1 soon",
        "2:9: `soon` is not a time (such as +5s or -500ms, up to 24h): `jump SERVER +5s`",
    ),
    (
        "load 0 clients",
        "2:6: `0` is not a number of clients from 1 to 1000",
    ),
    ("load 8 for 3s", "2:8: `for` is not `clients`"),
    (
        "load 8 clients reads 1",
        "2:22: `1` is not a read:write ratio (such as 1:1 or 9:1)",
    ),
    (
        "load 8 clients reads 0:0",
        "2:22: `0:0` is not a read:write ratio",
    ),
    (
        "load 8 clients keyz 3",
        "2:16: `keyz` is not a valid option of this verb; did you mean `keys`?",
    ),
    (
        "measure",
        "2:8: the line needs a name for the measurement here: `measure NAME: 8 clients",
    ),
    (
        "measure log 8 clients",
        "2:22: the line needs `for` and a time above 0 here: `measure NAME:",
    ),
    (
        "measure log 8 clients for 0s",
        "2:29: the line needs `for` and a time above 0 here",
    ),
    (
        "measure log 8 clients reads 0:1 for 1s",
        "2:39: the line needs a ratio with reads here",
    ),
    (
        "measure log 0 clients for 1s",
        "2:13: `0` is not a number of clients from 1 to 1000",
    ),
    (
        "restart",
        "2:8: the line needs `all` here: `restart all [SERVER FLAGS…]`",
    ),
    ("restart n1", "2:9: `n1` is not `all`: `restart all"),
    (
        "restart all read-mode log",
        "2:13: `read-mode` is not a server's flag (such as --read-mode): `restart all",
    ),
    ("add leader", "2:5: `leader` is not a server name"),
    (
        "add n3",
        "2:1: n3 is or was in this cluster, and a name is never used again: take n4",
    ),
    (
        "grow 12",
        "2:6: `12` is not a number of voters from 1 to 9: `grow 5`",
    ),
    (
        "expect leder within 4s",
        "2:8: `leder` is not a condition; did you mean `leader`",
    ),
    (
        "expect leader",
        "2:14: the line needs `within` here: `expect CONDITION",
    ),
    ("expect leader n1 in 4s", "2:18: `in` is not `within`"),
    (
        "expect leader n9 within 4s",
        "2:1: `n9` is not a server of this cluster",
    ),
    (
        "expect all within 4s",
        "2:8: `all` is not a condition; did you mean `all caught up`",
    ),
    (
        "expect 12 voters within 4s",
        "2:8: `12` is not a number of voters from 1 to 9",
    ),
    (
        "up 3",
        "2:1: the cluster is already up: use `up` once, at the start",
    ),
    (
        "down\nheal",
        "3:1: nothing can follow `down`, which ends the cluster",
    ),
    (
        "remove n3\nkill n3",
        "3:1: `n3` is not a server of this cluster; did you mean `n1`, `n2`?",
    ),
];

#[test]
fn errors_name_line_column_and_a_correction() {
    let mut wrong = Vec::new();
    for (line, expected) in MISTAKES {
        let message = parse_error(&format!("up 3\n{line}\n"));
        let expected = format!("bad.scenario:{expected}");
        if !message.starts_with(&expected) || message.contains('\n') {
            wrong.push(format!(
                "{line}\n  message   {message}\n  expected  {expected}\n"
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.concat());

    assert_eq!(
        parse_error(""),
        "bad.scenario:1:1: there are no commands: begin with `up 3`"
    );
    wording(parse_error("wait 1s\n"));
    wording(parse_error("up 12\n"));
}

#[test]
fn all_invalid_lines_are_reported_together() {
    let message = parse_error("up 3\nkil n1\nwait 1s\nhela\n");
    let lines: Vec<_> = message
        .lines()
        .map(|line| line.split(" is not").next().unwrap_or(line))
        .collect();
    assert_eq!(
        lines,
        ["bad.scenario:2:1: `kil`", "bad.scenario:4:1: `hela`"]
    );
}

#[test]
fn new_servers_can_be_used_and_removed_ones_cannot_return() {
    let is_valid = |text: &str| Scenario::parse("a", text).is_ok();
    assert!(is_valid("up 3\nadd n4\nkill n4\n"));
    assert!(is_valid("up 3\ngrow 5\nkill n5\n"));
    assert!(!is_valid("up 3\ngrow 5\nkill n6\n"));
    assert!(!is_valid("up 3\nadd n4\nremove n4\nadd n4\n"));
}
