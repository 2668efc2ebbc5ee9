//! Model-checks a Raft that runs in another process. `check node` is the command, and `README.md` specifies what that
//! process reads and writes.
//!
//! | modules | purpose |
//! |---|---|
//! | `protocol`, `process`, `program` | talk to the process, and remember its answers |
//! | `properties` | what must hold, and what should be reached |
//! | `remote` | the process as a node of the engine |
//! | `search`, `walks` | exhaustive searches, and guided random walks |
//! | `findings`, `counterexample`, `summary` | the results of both |

mod counterexample;
mod findings;
mod process;
mod program;
mod properties;
mod protocol;
mod remote;
mod search;
mod summary;
mod walks;

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use raftlab_common::Failure;
use raftlab_engine::Network;
use raftlab_viewer::stream::Stream;

pub use self::counterexample::Confirmed;
use self::findings::Findings;
use self::program::{Identity, Program};
use self::protocol::Input;
use self::search::{Bounds, Searcher};
pub use self::summary::Summary;

/// Number of servers without `--servers`.
const SERVERS: u64 = 3;
/// Share of the walks in the cluster that is also searched.
const USUAL_SHARE: usize = 36;
/// Sizes of the other clusters without `--servers`, and their shares of the walks. Three servers hide some mistakes in
/// counting: their number is odd, and a single answer makes a majority.
const LARGER_CLUSTERS: [(u64, usize); 2] = [(4, 1), (5, 3)];

/// The program to check, and the limits of the check.
#[derive(Clone, Debug)]
pub struct Options {
    /// The program that runs a node, and its arguments.
    pub program: Vec<String>,
    /// Number of servers. By default, searches have three, and walks also four and five.
    pub servers: Option<u64>,
    /// Maximum count of each input, for a single search. If this is empty, the bounds grow in stages, and random walks
    /// run at the same time.
    pub max: Vec<(String, u32)>,
    /// The faults of the network.
    pub network: Network,
    /// True to search one term after another. By default, this is done only if `max` is given.
    pub term_order: Option<bool>,
    /// Number of random executions that test whether the program's view covers its whole state.
    pub audit: u64,
    /// Time for searches and walks.
    pub timeout: Duration,
    /// Time for which the check goes on after each new violation.
    pub keep_going: Duration,
    /// Properties whose names contain one of these texts are not checked.
    pub skip: Vec<String>,
    /// Time within which the program must answer each request.
    pub answer_timeout: Duration,
    /// Seed of the random walks.
    pub seed: u64,
    /// The check ends early when this is set.
    pub interrupted: &'static AtomicBool,
}

/// Receives the progress of a check.
pub trait Listener: Sync {
    /// Receives news, such as a violation that was just found.
    fn note(&self, text: &str);

    /// Offers a line of progress. The check calls this often, so `describe` makes the line only when it is needed.
    fn progress(&self, describe: &dyn Fn() -> String);
}

/// The results of a check.
pub struct Checked<'a> {
    /// The searches and walks that were carried out.
    pub summary: Summary<'a>,
    /// The violations, the gravest first, each with the events that lead to it.
    pub violations: Vec<(Confirmed, Stream)>,
    /// Text of the error that has ended the check early, if any.
    pub failure: Option<String>,
}

/// Checks a program.
///
/// # Errors
///
/// If `options.skip` names no property, if the program cannot be started or fails its audit, or if a violation does not
/// happen again in new processes.
pub fn check<'a>(options: &'a Options, listener: &dyn Listener) -> Result<Checked<'a>, Failure> {
    check_skipped(options)?;
    let program = Program::new(options, options.servers.unwrap_or(SERVERS), Identity::View);
    search::audit(&program).map_err(Failure::data)?;

    let findings = Arc::new(Findings::new(options));
    let summary = explore(options, &program, &findings, listener);

    let mut violations = Vec::new();
    for found in findings.take_gravest_first() {
        violations.push(counterexample::confirm(&found, options)?);
    }
    Ok(Checked {
        summary,
        violations,
        failure: findings.failure.get().cloned(),
    })
}

/// Fails if a text of `--skip` is in the name of no property.
fn check_skipped(options: &Options) -> Result<(), Failure> {
    for text in &options.skip {
        if properties::named(std::slice::from_ref(text)).is_empty() {
            return Err(Failure::usage(format!(
                "--skip: no property has `{text}` in its name. checks/others/any-language/README.md lists the properties"
            )));
        }
    }
    Ok(())
}

/// Searches the bounds of `--max`. Without them, searches in stages, and takes random walks at the same time.
fn explore<'a>(
    options: &'a Options,
    program: &Arc<Program>,
    findings: &Arc<Findings>,
    listener: &dyn Listener,
) -> Summary<'a> {
    let mut searcher = Searcher::new(program, findings, listener);
    let (search, walked) = if options.max.is_empty() {
        let mut clusters = vec![(Arc::clone(program), USUAL_SHARE)];
        if options.servers.is_none() {
            for (servers, share) in LARGER_CLUSTERS {
                clusters.push((Program::new(options, servers, Identity::View), share));
            }
        }

        // The walks have a thread of their own, so that neither they nor the stages can starve the other.
        let seed = options.seed;
        let (enough, has_enough_walks) = mpsc::channel();
        std::thread::scope(|scope| {
            let walker = scope.spawn(|| walks::run(&clusters, seed, enough, findings, listener));
            let search = searcher.stages(&has_enough_walks);
            (search, Some(walker.join().expect("walks do not panic")))
        })
    } else {
        (searcher.exhaust(Bounds::with(&options.max), None), None)
    };

    Summary {
        options,
        servers: program.servers,
        search,
        walked,
        offered: program.inputs(),
        has_unusual_inputs: program.has_view(|view| !view.inputs.iter().all(Input::is_usual)),
        shows_reads: program.has_view(|view| !view.raft.reads.is_empty()),
        shows_votes: program.has_view(|view| view.raft.vote.is_some()),
    }
}
