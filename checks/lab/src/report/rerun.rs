//! `rerun.sh`: repeats the run, or checks its files again.

use std::fmt::Write as _;

use super::Sources;

/// Returns the commands that repeat the run, check it, and write its report.
pub fn commands(sources: &Sources) -> Vec<String> {
    let dir = sources.dir.display();
    // Only raftlab's own journals can be replayed.
    let is_own = sources.run.document.as_ref().is_none_or(|document| document.system.is_none());
    let validate = is_own.then(|| format!("lab validate {dir}"));
    [start(sources)].into_iter().chain(validate).chain([format!("lab report {dir}")]).collect()
}

/// Returns the script. Without an argument, it repeats the run; with `judge`, it checks the files in its own directory
/// again.
pub fn draw(sources: &Sources) -> String {
    let start = start(sources);
    // The command comes from a file. Whatever it says, the script starts no other program than `lab`.
    let arguments: Vec<_> = start.split_whitespace().skip(1).map(quoted).collect();
    let start = format!("\"$LAB\" {}", arguments.join(" "));
    let mut faults = String::new();
    for fault in &sources.run.faults {
        let server = fault.server.as_deref().unwrap_or("all");
        let at = sources.run.seconds(fault.at_us());
        let comment = format!("#   {at:>8.2} s  {:8} {server:4} {}", fault.verb, fault.text);
        let _ = writeln!(faults, "{}", comment.replace(char::is_control, " "));
    }
    if faults.is_empty() {
        faults = "#   none\n".into();
    }
    format!(
        "#!/bin/sh\n\
         # Repeats this run (`rerun.sh`), or checks its files again (`rerun.sh judge`).\n\
         # Uses $LAB, or `lab` from PATH. Injected faults and other changes:\n\
         {faults}\
         set -eu\n\
         : \"${{LAB:=lab}}\"\n\
         case \"${{1:-run}}\" in\n\
         run) exec {start} ;;\n\
         judge)\n\
         \x20   dir=$(CDPATH= cd -- \"$(dirname -- \"$0\")\" && pwd)\n\
         \x20   \"$LAB\" validate \"$dir\"\n\
         \x20   exec \"$LAB\" report \"$dir\" ;;\n\
         *) echo \"usage: $0 [run|judge]\" >&2; exit 2 ;;\n\
         esac\n"
    )
}

/// Returns a word in a form that a shell does not interpret.
fn quoted(word: &str) -> String {
    let is_plain = word.chars().all(|c| c.is_ascii_alphanumeric() || "-_=./:,%+".contains(c));
    if is_plain { word.to_string() } else { format!("'{}'", word.replace('\'', "'\\''")) }
}

/// Returns the command line of the run, with its seed.
fn start(sources: &Sources) -> String {
    let Some(document) = &sources.run.document else { return "lab up".into() };
    // A line break in the file must not become a second command.
    let command: String = document.command.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
    if command.contains("--seed") { command } else { format!("{command} --seed {}", document.seed) }
}
