//! Rules for every entry of the table of causes.

use std::collections::BTreeMap;

use raftlab_diagnose::{CauseName, PlanStep, StepKind, causes};
use raftlab_observe::System;

/// Words of commands that destroy data, or can cost a majority.
const DESTRUCTIVE: [&str; 9] = [
    "rm ",
    "mv ",
    "remove-peer",
    "member remove",
    "compact ",
    "snapshot restore",
    "peers.json",
    "--force",
    "operator init",
];

fn all_steps() -> impl Iterator<Item = (String, Vec<PlanStep>)> {
    let pairs = System::ALL
        .into_iter()
        .flat_map(|system| causes().iter().map(move |cause| (system, cause)));
    pairs.map(|(system, cause)| (format!("{} on {system:?}", cause.name), cause.steps(system)))
}

#[test]
fn advice_starts_with_a_check() {
    for (name, steps) in all_steps() {
        assert_eq!(
            steps.first().map(|step| step.kind),
            Some(StepKind::Check),
            "{name}"
        );
    }
}

/// Returns each command of the table, by its full name.
fn commands() -> BTreeMap<String, String> {
    let groups: BTreeMap<String, BTreeMap<String, String>> =
        toml::from_str(include_str!("../src/commands.toml")).unwrap();
    let mut commands = BTreeMap::new();
    for (group, members) in groups {
        commands.extend(
            members
                .into_iter()
                .map(|(name, command)| (format!("{group}.{name}"), command)),
        );
    }
    commands
}

#[test]
fn a_destructive_command_says_what_is_lost() {
    let steps = include_str!("../src/causes.toml").split("{ say = ");
    for (full_name, command) in commands() {
        let run = format!("run = \"{}\"", full_name.split_once('.').unwrap().1);
        let uses: Vec<&str> = steps.clone().filter(|step| step.contains(&run)).collect();
        assert!(!uses.is_empty(), "no step runs {full_name}");

        // A manifest of Kubernetes is moved there and back.
        let command = format!(" {}", command.replace("mv /etc/kubernetes/", ""));
        let is_destructive = DESTRUCTIVE
            .iter()
            .any(|part| command.contains(&format!(" {part}")));
        let says_so = |step: &&str| step.lines().next().unwrap().contains("loses = ");
        assert!(!is_destructive || uses.iter().all(says_so), "{full_name}");
    }
}

#[test]
fn a_step_that_loses_something_follows_a_backup() {
    for (name, steps) in all_steps() {
        let mut has_backup = false;
        for PlanStep {
            kind, text, loses, ..
        } in steps
        {
            has_backup |=
                kind == StepKind::Backup || text.starts_with("Copy the data directory of every");
            assert!(
                loses.is_none() || has_backup && kind != StepKind::Check,
                "{name}: {text}"
            );
        }
    }
}

/// `real/run.sh` fails unless its cases execute exactly the commands of that list.
#[test]
fn every_command_is_executed_on_real_servers() {
    let executed: Vec<&str> = include_str!("real/executed.txt").lines().collect();
    assert_eq!(commands().into_keys().collect::<Vec<_>>(), executed);
}

#[test]
fn no_command_hides_in_the_words_of_a_step() {
    let command = r"\b(etcdctl|systemctl|kubeadm certs|raftlab client|(consul|nomad|vault) [a-z]+)\b|\b(MEMBER_ID|DATA_DIR|HOST)\b";
    let command = regex::Regex::new(command).unwrap();
    for (name, steps) in all_steps() {
        assert!(
            steps.iter().all(|step| !command.is_match(&step.text)),
            "{name}"
        );
    }
}

#[test]
fn no_command_waits_forever() {
    for (name, command) in commands() {
        let has_open_loop = command.contains("until ") || command.contains("while ");
        assert!(!has_open_loop || command.contains("timeout "), "{name}");
    }
}

#[test]
fn no_two_causes_have_one_name() {
    let names: std::collections::BTreeSet<CauseName> =
        causes().iter().map(|cause| cause.name).collect();
    assert_eq!(names.len(), causes().len());
}

#[test]
fn no_cause_is_its_own_consequence() {
    for cause in causes() {
        let mut reached = std::collections::BTreeSet::new();
        let mut pending = cause.leads_to.clone();
        while let Some(name) = pending.pop() {
            if reached.insert(name) {
                let consequence = causes().iter().find(|other| other.name == name).unwrap();
                pending.extend(&consequence.leads_to);
            }
        }
        assert!(!reached.contains(&cause.name), "{}", cause.name);
    }
}

/// The compiler checks the names of causes and events in the code, but not those that are written as text.
#[test]
fn every_name_is_defined_and_every_message_has_its_source() {
    let dir = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let table = std::fs::read_to_string(dir.join("causes.toml")).unwrap();
    let is_defined = |name: &str| {
        table.contains(&format!("\nname = \"{name}\"")) || table.contains(&format!("\n{name} = ["))
    };
    let uses = r#"(?:\.(?:is|lines|current|add_finding)\(|\b(?:is|all|servers|is_logged)\(|cause = |(?:\.name|topic) == |(?:leads_to|over) = \[)((?:"[a-z-]+"(?:, )?)+)|\(("[a-z-]+"), [a-z]+::"#;
    let uses = regex::Regex::new(uses).unwrap();

    let mut pending = vec![dir];
    while let Some(path) = pending.pop() {
        pending.extend(
            std::fs::read_dir(&path)
                .into_iter()
                .flatten()
                .map(|entry| entry.unwrap().path()),
        );
        for (_, [names]) in uses
            .captures_iter(&std::fs::read_to_string(&path).unwrap_or_default())
            .map(|captures| captures.extract())
        {
            assert!(
                names.split('"').skip(1).step_by(2).all(is_defined),
                "{}: {names}",
                path.display()
            );
        }
    }

    for message in table
        .lines()
        .filter(|line| !line.starts_with('#') && line.contains("has = ["))
    {
        assert!(
            message.contains("from = \"") && !message.contains("from = \"\""),
            "{message}"
        );
    }
}

/// More phrases did not name more causes in unseen reports, so there are to be no new ones. See CONTRIBUTING.md.
#[test]
fn the_phrases_are_frozen() {
    let table: toml::Table = include_str!("../src/causes.toml").parse().unwrap();
    let of_causes = table["cause"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|cause| cause.get("messages"));
    let of_events = table["events"].as_table().unwrap().values();
    let messages = of_causes
        .chain(of_events)
        .flat_map(|messages| messages.as_array().unwrap());

    let parts = messages.flat_map(|message| message["has"].as_array().unwrap());
    let parts = parts.chain(table["lists"].as_table().unwrap().values());
    let mut phrases: Vec<&str> = parts
        .flat_map(|part| part.as_str().unwrap().split('|'))
        .collect();
    phrases.sort_unstable();

    let mut checksum = flate2::Crc::new();
    checksum.update(phrases.join("|").as_bytes());
    assert_eq!(
        (phrases.len(), checksum.sum()),
        (662, 3_184_257_717),
        "the table of phrases is frozen: improve the general rules in src/facts/troubles.rs instead"
    );
}
