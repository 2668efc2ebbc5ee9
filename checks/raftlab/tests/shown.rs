//! Documentation that quotes results: the links in PROPERTIES.md, and the table of weakenings.

use std::fs;
use std::path::{Path, PathBuf};

use raftlab::scenario::library::SCENARIOS;
use raftlab_core::Rule;
use raftlab_model::Property;
use raftlab_testing::{Share, long_test};
use raftlab_worlds::catalogue::CHECKS;
use raftlab_worlds::gallery;
use raftlab_worlds::trace::Trace;

fn checks_dir() -> PathBuf {
    crate::repository().join("checks")
}

/// Returns the cells of each row under "What each scenario shows".
fn rows() -> Vec<Vec<String>> {
    let page =
        fs::read_to_string(checks_dir().join("PROPERTIES.md")).expect("the page can be read");
    let section = page
        .split("\n## ")
        .find(|section| section.starts_with("What each scenario shows"))
        .expect("a section");
    let rows = section
        .lines()
        .filter(|line| line.starts_with("| "))
        .skip(1);
    rows.map(|row| {
        row.trim_matches('|')
            .split(" | ")
            .map(|cell| cell.trim().to_string())
            .collect()
    })
    .collect()
}

/// Returns text and target of each link in a cell.
fn links(cell: &str) -> Vec<(String, PathBuf)> {
    let after = cell.split('[').skip(1);
    let link = |text: &str| {
        let (label, rest) = text.split_once("](")?;
        Some((
            label.trim_matches('`').to_string(),
            checks_dir().join(rest.split(')').next()?),
        ))
    };
    after.filter_map(link).collect()
}

/// Returns the name of a rule in the code: `PrevEntryMatches` for `prev-entry-matches`.
fn variant_name(rule: &str) -> String {
    let word = |word: &str| {
        let (first, rest) = word.split_at(1);
        first.to_uppercase() + rest
    };
    rule.split('-').map(word).collect()
}

/// Returns the only link in a cell.
fn link(cell: &str) -> (String, PathBuf) {
    let links = links(cell);
    assert_eq!(links.len(), 1, "{cell}");
    links.into_iter().next().expect("one")
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

#[test]
fn each_row_links_to_its_property_rule_check_trace_and_run() {
    let rows = rows();
    assert!(rows.len() >= 12, "{rows:?}");
    for row in &rows {
        let [_, property, rule, check, trace, captured] = &row[..] else {
            panic!("six cells: {row:?}")
        };

        let (property, file) = link(property);
        assert!(
            Property::all().any(|known| known.name == property),
            "{property}"
        );
        assert!(
            read(&file).contains(&format!("name: \"{property}\"")),
            "{property} in {}",
            file.display()
        );

        let (rule, file) = link(rule);
        assert!(Rule::named(&rule).is_some(), "no rule {rule}");
        assert!(
            read(&file).contains(&variant_name(&rule)),
            "{rule} in {}",
            file.display()
        );

        let (check, file) = link(check);
        assert!(CHECKS.iter().any(|known| known.name == check), "{check}");
        assert!(
            read(&file).contains(&format!("name: \"{check}\"")),
            "{check} in {}",
            file.display()
        );

        let (_, file) = link(trace);
        let trace = Trace::parse(&read(&file))
            .unwrap_or_else(|error| panic!("{}: {error:?}", file.display()));
        let fact = |key: &str| {
            trace
                .facts
                .iter()
                .find(|(name, _)| name == key)
                .map_or("", |(_, value)| value.as_str())
        };
        assert_eq!(
            fact("rule").split(' ').next(),
            Some(rule.as_str()),
            "{}",
            file.display()
        );
        assert_eq!(
            fact("violates").split("  ").next(),
            Some(property.as_str()),
            "{}",
            file.display()
        );

        let captured = links(captured);
        assert!(!captured.is_empty(), "{row:?}");
        for (_, file) in captured {
            let text = read(&file);
            let last_line = text.trim_end().lines().last().unwrap_or_default();
            assert!(
                last_line.starts_with("VERDICT ") && last_line.ends_with("exit 0"),
                "{}: {last_line}",
                file.display()
            );
        }
    }

    let page = read(&checks_dir().join("PROPERTIES.md"));
    for (name, _) in SCENARIOS {
        assert!(
            page.contains(&format!("(lab/evidence/{name}.txt)")),
            "no row links to the captured run of {name}"
        );
    }
}

/// `bench/weakenings.txt` has a row for each weakening, and the simulator confirms some of them.
fn the_table_of_weakenings_is_complete_and_correct(share: Share) {
    let table = read(&checks_dir().join("bench/weakenings.txt"));
    let row = |name: &str| {
        let found = table
            .lines()
            .find(|line| line.split_whitespace().next() == Some(name));
        found.unwrap_or_else(|| panic!("no row for {name}"))
    };

    let counterexamples = gallery::all().filter(|counterexample| counterexample.name != "figure-8");
    let is_detected = |line: &str| {
        line.split_whitespace()
            .nth(1)
            .is_some_and(|seeds| seeds.parse::<u64>().is_ok())
    };
    let detected = counterexamples
        .filter(|counterexample| is_detected(row(counterexample.name)))
        .count();
    assert!(detected >= 40, "the simulator detects only {detected}");

    let tried = table
        .lines()
        .filter(|line| !line.contains("not simulated"))
        .count()
        - 2;
    let total = format!(
        "{detected} of {tried} weakenings were detected in the simulator, within 100 seeds"
    );
    assert_eq!(table.lines().last(), Some(total.as_str()));

    let all = table.lines().count() - 2;
    let sentence = format!(
        "Of {all}, {detected} are noticed within 100 runs, and {} are not. The other {} break",
        tried - detected,
        all - tried
    );
    let readme = read(&checks_dir().join("lab/README.md"))
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    assert!(
        readme.contains(&sentence),
        "checks/lab/README.md does not contain: {sentence}"
    );

    for rule in share.of([
        "commit-own-term",
        "pre-vote-first",
        "leader-disk-works",
        "rejection-goes-back",
        "lease-within-drift",
        "ack-after-sync",
        "corruption-is-no-torn-tail",
        "prev-entry-known",
        "retry-executes-once",
    ]) {
        let output = crate::lab()
            .args(["random", "--without", rule, "--seeds", "100", "--no-shrink"])
            .env("COLUMNS", "300")
            .output()
            .expect("lab runs");
        let output = String::from_utf8_lossy(&output.stdout);
        assert!(
            output.contains(row(rule)),
            "{output}\ndiffers from the table:\n{}",
            row(rule)
        );
    }
}
long_test!(
    #[ignore = "slow"]
    the_table_of_weakenings_is_complete_and_correct
);

/// The plan of this seed replaces a disk. The bug does not show in the run.
#[test]
fn a_host_bug_is_not_blamed_for_a_lost_disk() {
    let loses = |seed: &u64| {
        let plan =
            raftlab_scenario::plan::Plan::simulated(*seed, std::time::Duration::from_secs(20));
        plan.text().contains("wipe-disk")
    };
    let seed = (1..1000)
        .find(loses)
        .expect("a seed replaces a disk")
        .to_string();
    let arguments = [
        "random",
        "--without",
        "vote-check-with-grant",
        "--seeds",
        "1",
        "--seed",
        &seed,
    ];
    let output = crate::lab().args(arguments).output().expect("lab runs");
    let output = String::from_utf8_lossy(&output.stdout);
    assert!(output.contains("0 of 1 "), "{output}");
}
