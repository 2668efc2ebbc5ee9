//! Results of searches as text, as a page and as JSON.

mod premises;

use std::path::PathBuf;

use comfy_table::{CellAlignment, presets};
use raftlab_checker::catalogue::Check;
use raftlab_checker::search::{Engine, Plan, SearchResult, Violation, counted};
use raftlab_cli::console::{self, Console, fit, wrap_list, wrap_words};
use raftlab_explorer::{Coverage, Distribution, Level, Mode, Progress, Report, Spilled};
use raftlab_model::{self as model, Lifetime, NO_GROWTH, RaftModel};
use raftlab_units::Failure;
use raftlab_units::format::{grouped, size};
use raftlab_viewer::Verdict;
use raftlab_viewer::overview::{self, Part};
use serde::Serialize;
use serde_json::{Value, json};

use crate::cli::engine_name;
use crate::commands::steps::RowReport;

/// What `check steps` explores.
pub(crate) const ONE_SERVER: &str = "one server under every input, against the rules of a step";

/// The part of `check steps` that is only sampled.
const STEPS_LIMITS: &str = "sampled large clusters and long queues, on one server";

/// The part of a server that the checks run.
const SCOPE: &str =
    "scope   the core and its driver. `raftlab random` tests the server around them";

/// Results of `check` and `check run`.
pub(crate) struct Suite {
    pub worlds: Vec<WorldReport>,
    pub rows: Vec<RowReport>,
    pub seconds: f64,
}

/// Result of one world.
pub(crate) struct WorldReport {
    pub check: &'static Check,
    pub bounds: String,
    /// The result, or the bug that ended the search.
    pub result: Result<SearchResult, Failure>,
    /// Path of the counterexample, if a property is violated.
    pub trace: Option<PathBuf>,
    /// Command that repeats this search.
    pub rerun: String,
}

/// Result for one property, or for one witness: a situation that the search must reach.
#[derive(Serialize)]
struct PropertyReport {
    name: &'static str,
    kind: PropertyKind,
    /// For a property, whether no explored state violates it. For a witness, whether it was reached.
    holds: bool,
    /// Number of steps to the violation, or to the witness. `None` if it was not found.
    depth: Option<usize>,
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
enum PropertyKind {
    Always,
    Step,
    Liveness,
    /// A witness.
    Sometimes,
}

impl Suite {
    pub fn verdict(&self) -> Verdict {
        WorldReport::worst(&self.worlds).worse(RowReport::worst(&self.rows))
    }

    /// Returns the worlds of each check.
    fn checks(&self) -> impl Iterator<Item = &[WorldReport]> {
        self.worlds
            .chunk_by(|one, next| one.check.name == next.check.name)
    }

    pub fn json(&self, plan: &Plan) -> Value {
        let (states, full, _) = WorldReport::total(&self.worlds);
        let checks: Value = self.worlds.iter().map(|world| world.json(plan)).collect();
        json!({"schema": "raftlab-check/1", "seconds": self.seconds, "states": states, "states_full": full, "checks": checks, "steps": self.rows})
    }

    /// Returns a table with one row per check, for `--verbose`.
    pub fn table(&self) -> String {
        let rows = self.checks().map(|worlds| {
            let (name, (states, _, seconds)) =
                (worlds[0].check.name.to_string(), WorldReport::total(worlds));
            let verdict = WorldReport::worst(worlds).to_string();
            [
                name,
                worlds.len().to_string(),
                grouped(states),
                format!("{seconds:.1}"),
                verdict,
            ]
        });
        table(["check", "worlds", "states", "seconds", "verdict"], rows)
    }

    /// Returns the verdict of all checks.
    pub fn summary(&self, console: &Console) -> String {
        let (verdict, all) = (self.verdict(), self.worlds.len());
        let count = self
            .worlds
            .iter()
            .filter(|world| world.verdict() == verdict)
            .count();
        let worlds = match count {
            0 => "see `check steps`".to_string(),
            _ if count == all => format!("{all} worlds"),
            _ => format!("{count} of {all} worlds"),
        };
        let headline = format!(
            "VERDICT {}  {} ({worlds})",
            paint(verdict, console),
            verdict.explanation()
        );
        let mut lines = vec![headline];
        // The details of a violation may have scrolled out of sight.
        let violated = self
            .worlds
            .iter()
            .find(|world| world.verdict() == Verdict::Violated);
        lines.extend(
            violated.map(|world| format!("        {}: {}", world.check.name, world.explanation())),
        );
        lines.push(format!("        {}", self.effort()));
        lines.extend(self.limits());
        fit(&(lines.join("\n") + "\n"))
    }

    /// Returns the lines that say what `VERIFIED` rests on, and what it leaves out.
    fn limits(&self) -> Vec<String> {
        let verdict = self.verdict();
        let mut lines = premises::lines(verdict, &self.results());
        if verdict == Verdict::Verified {
            lines.extend((!self.rows.is_empty()).then(|| STEPS_LIMITS.to_string()));
            lines.push(SCOPE.to_string());
        }
        lines
    }

    fn results(&self) -> Vec<&SearchResult> {
        self.worlds.iter().flat_map(|world| &world.result).collect()
    }

    fn effort(&self) -> String {
        let (states, full, _) = WorldReport::total(&self.worlds);
        format!("{} in {:.1} s", counted(states, full), self.seconds)
    }

    /// Returns the page: the result of all checks, and a part about each.
    pub fn page(&self) -> String {
        let verdict = self.verdict();
        let about = "A world is a small cluster with limits, such as 3 servers, 2 terms and 1 crash. Each check explores \
                     every state that its worlds can reach.";
        let (title, text) = (
            verdict.explanation().to_string(),
            vec![self.effort() + ".", about.to_string()],
        );
        let evidence = self.limits();
        let mut parts = vec![Part {
            title,
            verdict: Some(verdict),
            text,
            evidence,
            ..Part::default()
        }];
        for worlds in self.checks() {
            let Check {
                name,
                explores,
                why,
                ..
            } = worlds[0].check;
            let link = |world: &WorldReport| {
                let page = world.trace.as_ref()?.with_extension("html");
                Some((
                    "what went wrong, step by step".to_string(),
                    page.file_name()?.display().to_string(),
                ))
            };
            let summary = |world: &WorldReport| {
                let (states, _, seconds) = WorldReport::total(std::slice::from_ref(world));
                format!(
                    "{:10} {:>11} states  {seconds:>6.1} s  {}",
                    world.verdict(),
                    grouped(states),
                    world.bounds
                )
            };
            parts.push(Part {
                title: format!("{name}: {explores}"),
                verdict: Some(WorldReport::worst(worlds)),
                text: vec![format!("What could go wrong: {why}.")],
                evidence: worlds.iter().map(summary).collect(),
                has_columns: true,
                links: worlds.iter().filter_map(link).collect(),
                ..Part::default()
            });
        }
        let line = |row: &RowReport| {
            format!(
                "{:10} {:>11} states  {}",
                row.verdict,
                grouped(row.states),
                row.bounds
            )
        };
        parts.extend((!self.rows.is_empty()).then(|| Part {
            title: format!("steps: {ONE_SERVER}"),
            verdict: Some(RowReport::worst(&self.rows)),
            evidence: self.rows.iter().map(line).collect(),
            has_columns: true,
            ..Part::default()
        }));
        overview::page("Does Raft keep its promises?", &[], &parts)
    }
}

impl WorldReport {
    pub fn verdict(&self) -> Verdict {
        self.result
            .as_ref()
            .map_or(Verdict::Error, SearchResult::verdict)
    }

    pub fn worst(worlds: &[WorldReport]) -> Verdict {
        worlds
            .iter()
            .map(WorldReport::verdict)
            .fold(Verdict::Verified, Verdict::worse)
    }

    /// Returns the sums of the distinct states, of those without symmetry reduction, and of the seconds.
    fn total(worlds: &[WorldReport]) -> (u64, u64, f64) {
        let reports = worlds
            .iter()
            .flat_map(|world| &world.result)
            .map(|result| &result.report);
        reports.fold(
            (0, 0, 0.0),
            |(states, full, seconds),
             Report {
                 progress,
                 full_states,
                 ..
             }| {
                (
                    states + progress.states,
                    full + full_states,
                    seconds + progress.elapsed.as_secs_f64(),
                )
            },
        )
    }

    /// Explains the verdict in one sentence.
    fn explanation(&self) -> String {
        self.result
            .as_ref()
            .map_or_else(ToString::to_string, explanation)
    }

    /// Returns one line for `-w simple`.
    pub fn line(&self) -> String {
        let (states, _, seconds) = WorldReport::total(std::slice::from_ref(self));
        format!(
            "{}\t{}\t{}\t{states}\t{seconds:.1}\n",
            self.verdict(),
            self.check.name,
            self.bounds
        )
    }

    /// Returns the result as JSON. Field names never change once published. The explorer's [`Report`] explains the counts.
    fn json(&self, plan: &Plan) -> Value {
        let mut json = self.result.as_ref().map_or_else(
            |failure| json!({"error": failure.message}),
            |result| counts(result, plan),
        );
        (json["name"], json["bounds"], json["rerun"]) = (
            json!(self.check.name),
            json!(self.bounds),
            json!(self.rerun),
        );
        (json["verdict"], json["trace"]) = (
            json!(self.verdict()),
            json!(self.trace.as_ref().map(|path| path.to_string_lossy())),
        );
        json
    }

    /// Returns the result as text for people. With `only_problems`, it leaves out what holds and what was reached.
    pub fn text(&self, plan: &Plan, only_problems: bool, console: &Console) -> String {
        let verdict = self.verdict();
        let why = self.explanation();
        let mut lines = Vec::new();
        if verdict == Verdict::Violated {
            lines.push(format!(
                "{} {}",
                mark(verdict, console),
                wrap_words(&why, 2)
            ));
        }
        lines.push(format!(
            "check   {:13} {}",
            self.check.name,
            wrap_list(&self.bounds, 22)
        ));
        if let Ok(result) = &self.result {
            lines.push(format!(
                "search  {} · {}",
                result.ending(),
                engine(result, plan)
            ));
            lines.push(format!(
                "        {}",
                wrap_list(&reductions(result, plan), 8)
            ));
            lines.extend(
                figures(&result.report)
                    .iter()
                    .map(|line| format!("        {}", wrap_list(line, 8))),
            );
            let shown = properties(result)
                .into_iter()
                .filter(|property| !(only_problems && property.holds));
            lines.extend(shown.map(|property| property.line(result.is_complete(), console)));
            lines.push(format!("actions {}", wrap_words(&actions(result), 8)));
            lines.extend(odds(&result.report, plan).map(|odds| format!("odds    {odds}")));
        }
        lines.push(format!(
            "VERDICT {}  {why}   exit {}",
            paint(verdict, console),
            verdict.exit()
        ));
        lines.extend(
            self.result
                .iter()
                .flat_map(|result| premises::lines(verdict, &[result])),
        );
        lines.extend(
            self.trace
                .as_ref()
                .map(|path| format!("trace   {}", path.display())),
        );
        fit(&(lines.join("\n") + "\n")) + &console::rerun(&self.rerun)
    }

    /// Returns tables of levels and actions, for `--verbose`. Only the explorer has levels.
    pub fn tables(&self) -> String {
        let Ok(result) = &self.result else {
            return String::new();
        };
        let levels = result
            .report
            .levels
            .iter()
            .map(|level| [level.depth.into(), level.states, level.generated].map(grouped));
        let actions = result.actions().map(
            |&Coverage {
                 kind,
                 enabled,
                 taken,
                 first_depth,
             }| {
                [
                    kind.to_string(),
                    grouped(enabled),
                    grouped(taken),
                    first_depth.map_or("-".into(), |depth| depth.to_string()),
                ]
            },
        );
        table(["depth", "states", "generated"], levels)
            + &table(["action", "enabled", "taken", "first depth"], actions)
    }
}

/// Returns whether states were compared exactly, and not by 64-bit fingerprints.
fn is_exact(plan: &Plan) -> bool {
    plan.engine == Engine::Explorer && plan.mode == Mode::Exact
}

/// Returns the JSON fields about a search that did not fail.
fn counts(result: &SearchResult, plan: &Plan) -> Value {
    let Report {
        progress,
        limit,
        levels,
        spilled,
        distribution,
        ..
    } = &result.report;
    let level = |Level {
                     depth,
                     states,
                     generated,
                     ..
                 }: &Level| json!({"depth": depth, "states": states, "generated": generated});
    let action = |Coverage {
                      kind,
                      enabled,
                      taken,
                      first_depth,
                  }: &Coverage| json!({"name": kind, "enabled": enabled, "taken": taken, "first_depth": first_depth});
    let spilled = spilled.map(
        |Spilled {
             runs,
             fingerprints,
             written,
             read,
             ..
         }| {
            json!({"runs": runs, "fingerprints": fingerprints, "written": written, "read": read})
        },
    );
    let processes = distribution.as_ref().map(|shared @ Distribution { processes, split_depth, queries, bytes, .. }| {
        json!({"count": processes, "split_depth": split_depth, "asked": queries, "bytes": bytes, "imbalance": shared.imbalance()})
    });
    json!({
        "engine": engine_name(plan.engine), "threads": plan.threads, "symmetry": result.report.symmetry,
        "reductions": result.report.reductions, "premise_pairs": result.report.premise_pairs,
        "drops_dead": result.setup.removes_dead(), "kept": kept(result), "dropped_pairs": result.report.dropped_pairs,
        "assumptions": result.assumptions(),
        "told_apart_by": if is_exact(plan) { "states" } else { "fingerprints" },
        "states": progress.states, "states_full": result.report.full_states, "generated": progress.generated,
        "depth": result.report.depth, "seconds": progress.elapsed.as_secs_f64(), "peak_bytes": result.report.peak_bytes,
        "missed_states_expected": result.report.missed_states_expected, "spilled": spilled, "processes": processes,
        "limit": limit.filter(|_| result.violation.is_none()).map(|limit| format!("{limit:?}").to_lowercase()),
        "properties": properties(result), "actions": result.actions().map(action).collect::<Value>(),
        "levels": levels.iter().map(level).collect::<Value>(),
    })
}

/// Describes the engine and its settings.
fn engine(result: &SearchResult, plan: &Plan) -> String {
    let threads = if plan.threads == 1 {
        "1 thread"
    } else {
        &format!("{} threads", plan.threads)
    };
    let symmetry = match (plan.engine, result.report.symmetry) {
        (Engine::Explorer, 1) if !result.setup.liveness.is_empty() => {
            ", no symmetry reduction (not possible with liveness)"
        }
        (Engine::Explorer, 1) => ", no symmetry reduction",
        (Engine::Explorer, _) => ", symmetry reduction",
        _ => "",
    };
    format!("{}, {threads}{symmetry}", engine_name(plan.engine))
}

/// Names the reductions that were used besides symmetry, and says why term order was not. Two searches have the same
/// counts if their bounds, their symmetry and this text are the same.
fn reductions(result: &SearchResult, plan: &Plan) -> String {
    let SearchResult { report, setup, .. } = result;
    if setup.bounds.unreduced {
        return "no reductions".to_string();
    }

    let dead = if setup.removes_dead() {
        "dead messages dropped"
    } else {
        "all messages kept"
    };
    let mut parts = vec![dead.to_string()];
    parts.extend(
        kept(result)
            .into_iter()
            .map(|kind| format!("the core reacts to {kind}, so it is kept")),
    );
    if report.reductions.replies_at_once {
        parts.push("replies at once".to_string());
    }

    if report.reductions.term_order {
        parts.push("one term after another".to_string());
    } else if report.reductions.any() && plan.reductions.term_order && plan.cluster.is_none() {
        let why = setup
            .why_not_in_term_order()
            .unwrap_or("it fails with this core (-v says why)");
        parts.push(format!("no term order: {why}"));
    }
    parts.join(" · ")
}

/// Names the kinds of message that the search has kept, although they count as dead.
fn kept(result: &SearchResult) -> Vec<String> {
    let describe = |(kind, lifetime)| match lifetime {
        Lifetime::Term => format!("a late {kind}"),
        Lifetime::Forever => format!("a late {kind} of any term"),
    };
    result.setup.kept.kinds().map(describe).collect()
}

/// Returns lines about the size and the cost of a search, about what it moved to disk, and about its processes.
fn figures(
    Report {
        progress,
        full_states,
        depth,
        peak_bytes,
        spilled,
        distribution,
        ..
    }: &Report<RaftModel>,
) -> Vec<String> {
    let (states, seconds) = (
        counted(progress.states, *full_states),
        progress.elapsed.as_secs_f64(),
    );
    let mut lines = vec![
        format!(
            "{states} · {} transitions · depth {depth}",
            grouped(progress.generated)
        ),
        format!(
            "{seconds:.1} s · {} states/s · {}",
            grouped(progress.rate()),
            size(*peak_bytes as u64)
        ),
    ];
    if let Some(Spilled {
        runs,
        fingerprints,
        written,
        read,
        ..
    }) = *spilled
    {
        let (prints, written, read) = (grouped(fingerprints), size(written), size(read));
        lines.push(format!(
            "moved to disk {runs} times · {prints} fingerprints · {written} written · {read} read"
        ));
    }
    if let Some(shared) = distribution {
        let (lookups, sent, imbalance) = (
            grouped(shared.queries),
            size(shared.bytes),
            shared.imbalance(),
        );
        let divided = shared.split_depth.map_or("too few states to divide".to_string(), |depth| {
            format!("divided from depth {depth} · {lookups} lookups · {sent} sent · imbalance {imbalance:.2}")
        });
        lines.push(format!("{} processes · {divided}", shared.processes));
    }
    lines
}

/// Says how many kinds of action were taken, and names the others.
fn actions(result: &SearchResult) -> String {
    let (taken, others): (Vec<_>, Vec<_>) = result.actions().partition(|action| action.taken > 0);
    let list = |heading: &str, was_possible: bool| {
        let names: Vec<_> = others
            .iter()
            .filter(|action| (action.enabled > 0) == was_possible)
            .map(|action| action.kind)
            .collect();
        if names.is_empty() {
            String::new()
        } else {
            format!("; {heading}: {}", names.join(", "))
        }
    };
    let (never, idle) = (
        list("never possible", false),
        list("possible, but without effect", true),
    );
    format!(
        "{} of {} kinds taken{never}{idle}",
        taken.len(),
        taken.len() + others.len()
    )
}

/// Describes the probability of missed states. Random walks have none.
fn odds(report: &Report<RaftModel>, plan: &Plan) -> Option<String> {
    if is_exact(plan) && report.symmetry == 1 {
        return Some("no state was missed: whole states were compared".to_string());
    }
    let (missed, bits) = (
        report.missed_states_expected,
        if is_exact(plan) { 108 } else { 64 },
    );
    let odds = format!("probability of a missed state: {missed:.1e} ({bits}-bit fingerprints)");
    (plan.engine != Engine::StaterightSimulation).then_some(odds)
}

/// Explains the verdict in one sentence.
fn explanation(result: &SearchResult) -> String {
    match (result.verdict(), &result.violation) {
        (Verdict::Incomplete, Some(Violation { execution, why, .. })) => {
            let repeated = execution
                .most_repeated()
                .map_or(String::new(), |step| format!("; it repeats {step}"));
            format!("no violation so far, but the search would never end: {why}{repeated}")
        }
        (
            _,
            Some(Violation {
                property,
                execution,
                why,
                shortest,
            }),
        ) => {
            let shortest = if *shortest { " (the shortest way)" } else { "" };
            format!(
                "{} is violated after {} steps{shortest}: {why}",
                property.name,
                execution.steps.len()
            )
        }
        (Verdict::Incomplete, None) => format!("no violation so far; {}", result.ending()),
        (Verdict::Vacuous, None) => {
            let missing = result
                .witnesses
                .iter()
                .filter(|(_, depth)| depth.is_none())
                .count();
            let never = result.actions().filter(|action| action.taken == 0).count();
            let actions = if never == 0 {
                ""
            } else {
                &format!(", and {never} kinds of action were not taken")
            };
            let witnesses = if missing == 1 {
                "witness was"
            } else {
                "witnesses were"
            };
            format!("no violation, but {missing} {witnesses} not reached{actions}")
        }
        (verdict, None) => verdict.explanation().to_string(),
    }
}

/// Returns the results for all properties, then for all witnesses.
fn properties(result: &SearchResult) -> Vec<PropertyReport> {
    let always = result.setup.judged().map(|property| {
        let violation = result
            .violation
            .as_ref()
            .filter(|violation| violation.property.name == property.name);
        let kind = match property.check {
            model::Check::Step(_) | model::Check::Recovery(_) | model::Check::Core(_) => {
                PropertyKind::Step
            }
            model::Check::Liveness(_) => PropertyKind::Liveness,
            _ => PropertyKind::Always,
        };
        let depth = violation.map(|violation| violation.execution.steps.len());
        PropertyReport {
            name: property.name,
            kind,
            holds: depth.is_none(),
            depth,
        }
    });
    let witness = |&(name, depth)| PropertyReport {
        name,
        kind: PropertyKind::Sometimes,
        depth,
        holds: depth.is_some(),
    };
    always.chain(result.witnesses.iter().map(witness)).collect()
}

impl PropertyReport {
    /// Returns one line of text. Only a complete search can show that a property holds or that a witness is out of
    /// reach.
    fn line(&self, is_complete: bool, console: &Console) -> String {
        let (good, doubtful) = (console.green("✔"), console.yellow("✗"));
        let (mark, result) = match (self.kind, self.depth) {
            (PropertyKind::Sometimes, Some(depth)) => {
                (good, format!("reached after {depth} steps"))
            }
            (PropertyKind::Sometimes, None) if is_complete => {
                (doubtful, "NEVER REACHED; try larger bounds".into())
            }
            (PropertyKind::Sometimes, None) => ("·".into(), "not reached so far".into()),
            (_, Some(depth)) if self.name == NO_GROWTH => {
                (doubtful, format!("endless after {depth} steps"))
            }
            (_, Some(depth)) => (console.red("✗"), format!("VIOLATED after {depth} steps")),
            (_, None) if !is_complete => ("·".into(), "not violated so far".into()),
            (PropertyKind::Liveness, None) => (
                good,
                "holds from every state, if no more faults happen".into(),
            ),
            (_, None) => (good, "holds".into()),
        };
        format!("  {mark} {:44}  {result}", self.name)
    }
}

/// Describes the progress: states, rate, depth, memory, and the share of duplicates.
pub fn describe(progress: &Progress) -> String {
    // Both counters change while they are read, so there can be more new states than generated ones.
    let duplicates = 100.0 * progress.duplicates().max(0.0);
    let (states, rate, memory) = (
        grouped(progress.states),
        grouped(progress.rate()),
        size(progress.bytes as u64),
    );
    format!(
        "{states} states · {rate}/s · depth {} · {memory} · {duplicates:.0} % duplicates",
        progress.depth
    )
}

/// Returns the colored symbol of a verdict: `✔`, `…` or `✗`.
pub(crate) fn mark(verdict: Verdict, console: &Console) -> String {
    match verdict {
        Verdict::Verified | Verdict::ViolatedAsExpected => console.green("✔"),
        Verdict::Incomplete => console.yellow("…"),
        Verdict::Violated | Verdict::Unexpected | Verdict::Vacuous | Verdict::Error => {
            console.red("✗")
        }
    }
}

/// Returns the verdict in its color.
pub(crate) fn paint(verdict: Verdict, console: &Console) -> String {
    let text = verdict.to_string();
    match verdict {
        Verdict::Verified => console.green(&text),
        Verdict::ViolatedAsExpected | Verdict::Incomplete | Verdict::Vacuous => {
            console.yellow(&text)
        }
        Verdict::Violated | Verdict::Unexpected | Verdict::Error => console.red(&text),
    }
}

/// Returns a table in which all columns but the first are right-aligned. Without rows, it is empty.
fn table<const N: usize>(head: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let mut table = console::table(presets::UTF8_BORDERS_ONLY);
    table.set_header(head).add_rows(rows);
    table
        .column_iter_mut()
        .skip(1)
        .for_each(|column| column.set_cell_alignment(CellAlignment::Right));
    if table.is_empty() {
        String::new()
    } else {
        format!("{table}\n")
    }
}
