//! `raftlab assignment DIR`: a learner's hand-in. One page shows each guarantee of Raft at work, with the evidence of a run.
//!
//! The runs are simulated, so a teacher can repeat them: `raftlab assignment DIR --check` compares the results.

use std::collections::BTreeSet;
use std::fs;
use std::iter::once;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use raftlab_cli::Common;
use raftlab_cli::console::Console;
use raftlab_units::{Failure, exit};
use raftlab_viewer::overview::{self, Evidence, Part, Row};

use super::cli::{On, RunArgs};
use super::drill::Away;
use super::{run};
use raftlab_live::supervise;
use raftlab_live::directory::JOURNALS;
use crate::run::files::{RunDocument, ScenarioDocument};

/// Arguments of `raftlab assignment`, which writes a learner's hand-in, or checks one.
#[derive(Clone, Debug, Args)]
pub struct AssignmentArgs {
    /// Directory for the page and its runs, new or empty
    pub dir: PathBuf,
    /// Check a finished assignment: repeat its simulated runs, and compare the results with the files in DIR
    #[arg(long, conflicts_with = "on")]
    pub check: bool,
    /// Systems whose evidence is shown side by side: sim,etcd,hashicorp
    #[arg(long, value_enum, value_name = "WHERE", value_delimiter = ',', default_value = "sim")]
    pub on: Vec<On>,
}

/// A behaviour that the assignment demonstrates.
struct Behaviour {
    title: &'static str,
    /// Name of the property or rule behind it.
    property: &'static str,
    /// Guarantee of Raft, with the section of the paper.
    guarantee: &'static str,
    /// Explanation of the evidence, for the reader of the page.
    shows: &'static str,
    scenario: &'static str,
    /// Heading of the section in `evidence.txt` that has the evidence.
    section: &'static str,
    /// Words that select the evidence: lines with at least one of them are shown. If there are no words, all lines are.
    words: &'static [&'static str],
}

/// Lines that show the effect of a slow disk: the faults, the leaders, and the requests of clients in one second.
const DISK: &[&str] = &["✗ slow-disk", "leader ⇨", "⇨ leader", " done · "];

/// All behaviours, in the order of the page.
const BEHAVIOURS: &[Behaviour] = &[
    Behaviour {
        title: "All servers apply the same commands in the same order",
        property: "Log Matching, State Machine Safety",
        guarantee: "Log Matching and State Machine Safety (§5.3): two servers never apply different commands at one index.",
        shows: "The digest covers every applied entry in order. It is the same on all servers.",
        scenario: "replication",
        section: "terms and applied entries",
        words: &[],
    },
    Behaviour {
        title: "A term has one leader",
        property: "Election Safety, quorum overlap",
        guarantee: "Election Safety (§5.2): a server votes once per term, and two majorities always share a server.",
        shows: "The leader crashes, and another server is elected in a new term.",
        scenario: "election",
        section: "what happened",
        words: &["⇨ leader", "✗ kill"],
    },
    Behaviour {
        title: "Terms only grow",
        property: "terms never decrease",
        guarantee: "A server never returns to an older term (§5.1). So a message from an old leader is always recognised.",
        shows: "Each line lists all terms of a server, in order.",
        scenario: "failover",
        section: "terms and applied entries",
        words: &[],
    },
    Behaviour {
        title: "An uncommitted entry is truncated",
        property: "Log Matching",
        guarantee: "Log Matching (§5.3): a follower deletes entries that conflict with the leader's log.",
        shows: "Only n1 had the entry when it crashed. Its client was told that the outcome is unknown, not that it succeeded.",
        scenario: "truncated",
        section: "what happened",
        words: &["isolate", "kill", "⇨ leader", "truncated: ", "start n1"],
    },
    Behaviour {
        title: "A committed entry survives its leader",
        property: "Leader Completeness",
        guarantee: "Leader Completeness (§5.4): only a server that has all committed entries can win an election.",
        shows: "The leader crashes after a majority has the entry. The client reads it from the next leader.",
        scenario: "survives",
        section: "what happened",
        words: &["put x committed", "committed-write done", "✗ kill", "⇨ leader", "last-read", "the client"],
    },
    Behaviour {
        title: "A leader commits what a majority has stored",
        property: "the current-term commit rule",
        guarantee: "The commit rule (§5.3, §5.4.2): commitIndex follows the matchIndex of a majority, and only for an entry of the current term.",
        shows: "Each line has the matchIndex of every server at the moment when commitIndex advanced.",
        scenario: "truncated",
        section: "advances of commitIndex",
        words: &[],
    },
    Behaviour {
        title: "The minority stops, and the majority continues",
        property: "the CP trade-off",
        guarantee: "Raft chooses consistency over availability (CP): without a majority, nothing is committed.",
        shows: "The isolated leader cannot commit the write that it received. The other servers elect a leader and continue. Afterwards, the old leader deletes this write and those of other clients.",
        scenario: "minority",
        section: "what happened",
        words: &[
            "✗ isolate",
            "put x",
            "hears from no majority",
            "+ heal",
            "⇨ leader",
            "done within",
            "unknown within",
            "the client",
            "truncated: ",
        ],
    },
    Behaviour {
        title: "The cluster grows from 3 to 5 voters",
        property: "quorum overlap",
        guarantee: "Single-server changes (dissertation 4.1): majorities of consecutive configurations always overlap.",
        shows: "Each line has a configuration with its quorum. No two neighbours have disjoint majorities.",
        scenario: "membership",
        section: "configurations",
        words: &[],
    },
    Behaviour {
        title: "A slow disk deposes the leader",
        property: "the timing requirement",
        guarantee: "Availability needs timely heartbeats (§5.6): a leader that waits for its disk sends them too late.",
        shows: "The leader waits for each fsync, and clients wait with it: compare their median latencies (p50). With an fsync of 2.5 s, the others elect a new leader.",
        scenario: "slow-disk",
        section: "what happened",
        words: DISK,
    },
    Behaviour {
        title: "The remedy: write to disk in parallel",
        property: "only synced copies count",
        guarantee: "A leader may send entries before its own disk has them (dissertation 10.2.1). It counts itself only afterwards.",
        shows: "With an fsync of 400 ms, clients notice nothing: their median latency stays the same. The leader steps down only when an fsync takes 2.5 s, longer than an election timeout.",
        scenario: "slow-disk-parallel",
        section: "what happened",
        words: DISK,
    },
    Behaviour {
        title: "A lagging follower gets a snapshot",
        property: "State Machine Safety",
        guarantee: "A snapshot replaces the entries up to its last one (§7), and contains the configuration as of that entry.",
        shows: "n3 was down while the others compacted their logs and n4 joined. The leader sends it a snapshot.",
        scenario: "snapshot",
        section: "what happened",
        words: &["✗ kill n3", "+ start n3", "installed the", "since"],
    },
    Behaviour {
        title: "Without pre-vote, a returning server deposes the leader",
        property: "the newer term wins",
        guarantee: "A server with a newer term forces the leader to step down (§5.1).",
        shows: "The isolated server started elections that it could not win, and returns with a higher term.",
        scenario: "rejoin-disruptive",
        section: "leader changes",
        words: &[],
    },
    Behaviour {
        title: "With pre-vote, it does not",
        property: "pre-vote keeps the term",
        guarantee: "Pre-vote (dissertation 9.6): a server asks first whether it could win, and keeps its term.",
        shows: "The same server only asks, as a pre-candidate. It returns in its old term, and the leader stays.",
        scenario: "rejoin-quiet",
        section: "what happened",
        words: &["⇨ leader", "✗ isolate", "pre-candidate", "+ heal", "same leader"],
    },
    Behaviour {
        title: "Reads have a price",
        property: "linearizability",
        guarantee: "Linearizable reads need a log entry, a round of heartbeats (ReadIndex), or a lease (dissertation 6.4).",
        shows: "The latency of the same reads by a single client, measured for each of the three methods.",
        scenario: "reads",
        section: "measurements",
        // Head of the table, and its rows for one client that only reads.
        words: &["reads:writes", "1:0        1 "],
    },
    Behaviour {
        title: "A lease needs good clocks",
        property: "bounded clock drift",
        guarantee: "A leader with a lease answers reads by itself. That is safe only if clocks run at nearly the same speed (dissertation 6.4.1).",
        shows: "The leader's clock is too slow. Its lease seems valid after another leader was elected, and a client reads an old value.",
        scenario: "lease",
        section: "clients",
        words: &[],
    },
];

/// Writes an assignment, or checks one.
///
/// # Errors
///
/// If a run fails, or a file cannot be read or written.
pub fn assignment(args: &AssignmentArgs, common: &Common, console: &Console) -> Result<u8, Failure> {
    if args.check {
        return check(&args.dir, common, console);
    }
    let systems = systems(|on| args.on.contains(&on));
    for on in &systems {
        // Fail early if a program is not installed: `slow-disk` needs all that any scenario needs.
        run::start("slow-disk", &RunArgs { on: *on, ..RunArgs::default() })?.check()?;
    }
    let dir = super::start::directory(Some(&args.dir), "assignment")?;
    let play_all = |on: On, measures: bool| {
        let missing = |scenario: &&str| !home(&dir, on).join(scenario).exists();
        let mut scenarios = BEHAVIOURS.iter().map(|behaviour| behaviour.scenario);
        scenarios.try_for_each(|scenario| {
            let is_needed = (scenario == "reads") == measures
                && missing(&scenario)
                && why_unsupported(scenario, on)?.is_none();
            if is_needed { play(scenario, on, &home(&dir, on).join(scenario), common) } else { Ok(()) }
        })
    };
    // Runs on real systems mostly wait, so run all systems in parallel.
    std::thread::scope(|scope| {
        let systems: Vec<_> = systems.iter().map(|on| scope.spawn(|| play_all(*on, false))).collect();
        let results = systems.into_iter().map(|own| own.join().expect("errors are returned"));
        results.collect::<Result<Vec<()>, Failure>>()
    })?;
    // Latencies are measured while nothing else runs.
    systems.iter().try_for_each(|on| play_all(*on, true))?;
    let page = dir.join("index.html");
    fs::write(&page, draw(&dir, &systems)?).map_err(|error| Failure::at(&page, &error))?;
    let verdict = dir.join("verdict.txt");
    let mut failed = None;
    for (on, behaviour) in systems.iter().flat_map(|on| BEHAVIOURS.iter().map(move |own| (on, own))) {
        // A scenario that the system does not support has no run.
        let Ok(text) = read(&home(&dir, *on).join(behaviour.scenario).join("scenario.json")) else {
            continue;
        };
        let run = serde_json::from_str(&text).ok().filter(|run: &ScenarioDocument| run.exit != exit::OK);
        failed = failed.or(run);
    }
    let says =
        failed.as_ref().map_or("VERIFIED  every scenario meets its expectations   exit 0\n".into(), |run| {
            format!("{}  `{}` on {}: see the page   exit {}\n", run.verdict, run.scenario, run.on, run.exit)
        });
    fs::write(&verdict, says).map_err(|error| Failure::at(&verdict, &error))?;
    console.print(&format!("page    {}\n", page.display()));
    Ok(failed.map_or(exit::OK, |run| run.exit))
}

/// Returns the chosen systems, in the order of the page.
fn systems(is_chosen: impl Fn(On) -> bool) -> Vec<On> {
    On::value_variants().iter().copied().filter(|on| is_chosen(*on)).collect()
}

/// Returns the directory for the runs of a system.
fn home(dir: &Path, on: On) -> PathBuf {
    if on == On::default() { dir.to_path_buf() } else { dir.join(on.to_string()) }
}

/// Returns why a system cannot run a scenario, if so.
fn why_unsupported(scenario: &str, on: On) -> Result<Option<String>, Failure> {
    Ok(run::start(scenario, &RunArgs { on, ..RunArgs::default() })?.why_unsupported())
}

fn play(scenario: &str, on: On, dir: &Path, common: &Common) -> Result<(), Failure> {
    let mut args = RunArgs { scenario: Some(scenario.to_string()), on, ..RunArgs::default() };
    args.run.dir = Some(dir.to_path_buf());
    args.run.is_part = true;
    let common = Common { out: None, quiet: true, ..common.clone() };
    let ended = run::run_silently(scenario, &args, &common)?;
    // A failed run on etcd or hashicorp/raft is shown on the page. Stop only if it was simulated or interrupted.
    if ended.exit != exit::OK && (on == On::Sim || ended.exit == exit::INCOMPLETE) {
        return Err(Failure { exit: ended.exit, message: format!("{scenario}: {}", ended.line()) });
    }
    if scenario == "reads" {
        // The journals of this scenario need five times the space of everything else. `--check` writes them again.
        let journals = dir.join(JOURNALS);
        fs::remove_dir_all(&journals).map_err(|error| Failure::at(&journals, &error))?;
    }
    Ok(())
}

/// Returns the page about the runs in a directory.
fn draw(dir: &Path, on: &[On]) -> Result<String, Failure> {
    let parts = BEHAVIOURS.iter().map(|behaviour| match on {
        [On::Sim] => part(behaviour, dir),
        _ => compared(behaviour, dir, on),
    });
    let rows = BEHAVIOURS.iter().map(|own| [own.title, own.property, own.scenario]);
    let rows = once(["behaviour", "rests on", "scenario"]).chain(rows);
    let table = rows.map(|cells| Row { cells: cells.map(String::from), differs: false }).collect();
    let summary = Part { title: "At a glance".into(), table, ..Part::default() };
    let parts = once(Ok(summary)).chain(parts).collect::<Result<Vec<_>, _>>()?;
    let runs: BTreeSet<_> = BEHAVIOURS.iter().map(|behaviour| behaviour.scenario).collect();
    let intro = [
        "Each part demonstrates a behaviour of Raft, names the guarantee behind it, and shows the evidence of a run. Open \
         a story to see every step with its reason."
            .to_string(),
        match on {
            [On::Sim] => {
                format!("To check this page, repeat its {} runs: `raftlab assignment DIR --check`", runs.len())
            }
            _ => "Real systems run in real time, so every run is different.".to_string(),
        },
    ];
    Ok(overview::page("How Raft keeps its promises", &intro, &parts))
}

/// Returns the evidence of several systems for the same behaviour.
fn compared(behaviour: &Behaviour, dir: &Path, on: &[On]) -> Result<Part, Failure> {
    let Behaviour { title, guarantee, shows, scenario, .. } = behaviour;
    let system = |on: &On| {
        let own = home(dir, *on).join(scenario);
        if let Some(why) = why_unsupported(scenario, *on)? {
            return Ok(Evidence { system: on.to_string(), lines: vec![why], ..Evidence::default() });
        }
        let document: RunDocument = serde_json::from_str(&read(&own.join("run.json"))?)
            .map_err(|error| Failure::data(format!("{}: {error}", own.display())))?;
        let verdict = read(&own.join("verdict.txt"))?.trim().to_string();
        let lines = [verdict, String::new()].into_iter().chain(evidence(behaviour, &own)?).collect();
        let story = own.strip_prefix(dir).unwrap_or(&own).join("index.html").display().to_string();
        Ok(Evidence { system: document.system.unwrap_or("raftlab".into()), lines, story })
    };
    let systems = on.iter().map(system).collect::<Result<_, Failure>>()?;
    let text = vec![(*guarantee).to_string(), (*shows).to_string()];
    Ok(Part { title: (*title).to_string(), text, systems, ..Part::default() })
}

/// Returns the lines of a run's evidence that show a behaviour.
fn evidence(behaviour: &Behaviour, run: &Path) -> Result<Vec<String>, Failure> {
    let evidence = read(&run.join("evidence.txt"))?;
    let lines = evidence.lines().skip_while(|line| *line != format!("-- {}", behaviour.section)).skip(1);
    let is_shown =
        |line: &&str| behaviour.words.is_empty() || behaviour.words.iter().any(|word| line.contains(word));
    let lines = lines.take_while(|line| !line.is_empty()).filter(is_shown);
    let mut lines: Vec<_> = lines.take(LINES_MAX + 1).map(str::to_string).collect();
    if let Some(next) = lines.get_mut(LINES_MAX) {
        *next = "  … and more: see all evidence".to_string();
    }
    Ok(lines)
}

fn part(behaviour: &Behaviour, dir: &Path) -> Result<Part, Failure> {
    let scenario = behaviour.scenario;
    Ok(Part {
        title: behaviour.title.to_string(),
        text: vec![behaviour.guarantee.to_string(), behaviour.shows.to_string()],
        evidence: evidence(behaviour, &dir.join(scenario))?,
        // The latencies of reads are a table, and the operations around a stale read are a drawing.
        has_columns: matches!(scenario, "reads" | "lease"),
        links: vec![
            ("the whole story".to_string(), format!("{scenario}/index.html")),
            ("all evidence".to_string(), format!("{scenario}/evidence.txt")),
        ],
        ..Part::default()
    })
}

/// Maximum number of lines of evidence in one part.
const LINES_MAX: usize = 16;

/// Repeats the runs of an assignment, and compares all their files.
fn check(dir: &Path, common: &Common, console: &Console) -> Result<u8, Failure> {
    let page = read(&dir.join("index.html"))?;
    let systems = systems(|on| BEHAVIOURS.iter().any(|own| home(dir, on).join(own.scenario).exists()));
    if !systems.contains(&On::Sim) {
        let message = format!(
            "{} has no simulated runs, and only those can be repeated: use --on sim,…",
            dir.display()
        );
        return Err(Failure::data(message));
    }
    let away = Away(std::env::temp_dir().join(format!("raftlab-assignment-{}", std::process::id())));
    let mut changed = BTreeSet::new();
    for behaviour in BEHAVIOURS {
        let (given, repeated) = (dir.join(behaviour.scenario), away.0.join(behaviour.scenario));
        if !repeated.exists() {
            play(behaviour.scenario, On::Sim, &repeated, common)?;
        }
        match supervise::difference(&repeated, &given) {
            None => console.print(&format!("✔ {}\n", behaviour.title)),
            Some(name) => {
                let file = format!("{}/{}", behaviour.scenario, name.display());
                console.print(&format!("✗ {}: {file} is missing or changed\n", behaviour.title));
                changed.insert(file);
            }
        }
    }
    for on in &systems[1..] {
        let given = fs::canonicalize(home(dir, *on)).map_err(|error| Failure::at(dir, &error))?;
        std::os::unix::fs::symlink(given, home(&away.0, *on))
            .map_err(|error| Failure::at(&away.0, &error))?;
        console.print(&format!(
            "· Runs with{} cannot be repeated: the page is compared with their files\n",
            on.typed()
        ));
    }
    if page != draw(&away.0, &systems)? {
        console.print("✗ The page itself: index.html is changed\n");
        changed.insert("index.html".to_string());
    }
    if changed.is_empty() {
        console.print("VERDICT VERIFIED  every simulated run gives the same evidence again   exit 0\n");
        return Ok(exit::OK);
    }
    let (exit, files) = (exit::NOT_THE_SAME, changed.into_iter().collect::<Vec<_>>().join(", "));
    console
        .print(&format!("VERDICT UNEXPECTED  not the same as in the repeated runs: {files}   exit {exit}\n"));
    Ok(exit)
}

fn read(path: &Path) -> Result<String, Failure> {
    fs::read_to_string(path).map_err(|error| Failure::at(path, &error))
}
