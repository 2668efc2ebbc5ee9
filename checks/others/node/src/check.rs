//! The automatic check of a Raft, which chooses its own bounds, reductions and walks.
//!
//! | modules | purpose |
//! |---|---|
//! | `properties` | the properties in the order of their gravity |
//! | `search`, `walks` | exhaustive searches in stages, and guided random walks |
//! | `findings`, `violation`, `summary` | the results of both |
//! | `native` | the call for a Raft in Rust |

mod findings;
mod native;
mod properties;
mod search;
mod summary;
mod violation;
mod walks;

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use raftlab_common::Failure;
use raftlab_engine::internal::Watchdog;

use self::findings::Findings;
use self::search::{Bounds, Searcher};
pub use self::summary::Summary;
pub use self::violation::Violation;
use super::actor::Shown;
use super::counterexample::SHRINK_FULLY;
use super::raft::Raft;
use super::{Network, Nodes};

/// Default number of servers.
const SERVERS: u64 = 3;

/// Time after which a server that hangs ends the check.
const HANG_TIMEOUT: Duration = Duration::from_secs(120);

/// The automatic check of a [`Raft`]: `Check::default().verify(start)`. The [tutorial](crate::tutorial) explains it.
#[derive(Clone, Debug)]
pub struct Check {
    /// Number of servers. By default, searches have three, and walks also two, four and five.
    pub servers: Option<u64>,
    /// Maximum count of each input, for a single search. If this is empty, the bounds grow in stages, and random walks
    /// run at the same time.
    pub max: Vec<(String, u32)>,
    /// The faults of the network. By default, it is [`Network::Duplicating`].
    pub network: Network,
    /// True to search one term after another. By default, this is done only if `max` is given.
    pub term_order: Option<bool>,
    /// Number of random executions that test whether a server's view covers its whole state.
    pub audit: u64,
    /// Number of random walks. With a number, the check does the same work on every machine, and is incomplete if `timeout`
    /// comes first. With `None`, it searches and walks until `timeout`, and so finds less on a slow machine.
    pub walks: Option<u64>,
    /// Limit of time for searches and walks. By default, it is half an hour.
    pub timeout: Duration,
    /// Time for which the check goes on after each new violation. By default, it is 15 seconds, but only once safety is
    /// violated: a broken rule, a stall or a panic does not shorten the check.
    pub keep_going: Option<Duration>,
    /// Properties whose names contain one of these texts are not checked.
    pub skip: Vec<String>,
    /// Seed of the random walks.
    pub seed: u64,
    /// The check ends early when this is set.
    pub interrupted: &'static AtomicBool,
}

/// The servers that [`Check::examine`] checks, which may run in other processes.
pub trait Subject<N: Raft>: Sync {
    /// Returns a cluster of this size, without properties and limits.
    fn nodes(&self, servers: u64, identity: Identity) -> Nodes<N>;

    /// Returns the text of an error after which the servers only panic, if there was one.
    fn failure(&self) -> Option<String> {
        None
    }

    /// Returns whether the subject itself deals with a server that hangs. Otherwise, that ends this process, once the time is up.
    fn notices_hangs(&self) -> bool {
        false
    }

    /// Returns the names that messages give to the settings.
    fn names(&self) -> Names;
}

/// The rule by which a [`Subject`] that remembers steps tells the states of a server apart.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Identity {
    /// Servers are in the same state if their views are equal. Searches and walks use this rule.
    View,
    /// Servers are in the same state if they have had the same events. This rule does not trust the view, so it
    /// serves to audit views and to confirm violations.
    Past,
}

/// The user's names for the settings of a [`Check`], such as flags.
#[derive(Clone, Copy)]
pub struct Names {
    /// Name of [`Check::servers`].
    pub servers: &'static str,
    /// Name of [`Check::timeout`].
    pub timeout: &'static str,
    /// Name of [`Check::max`].
    pub max: &'static str,
    /// Name of [`Check::skip`].
    pub skip: &'static str,
}

/// Receives the progress of a check.
pub trait Listener: Sync {
    /// Receives news, such as a violation that was just found.
    fn note(&self, text: &str);

    /// Offers a line of progress. The check calls this often, so `describe` makes the line only when it is needed.
    fn progress(&self, _describe: &dyn Fn() -> String) {}
}

/// A check in progress.
struct Run<'a, N: Raft> {
    options: &'a Check,
    subject: &'a dyn Subject<N>,
    listener: &'a dyn Listener,
    /// Number of servers in searches.
    servers: u64,
    shown: Arc<Shown>,
    watchdog: Watchdog,
}

impl Default for Check {
    fn default() -> Check {
        static NEVER: AtomicBool = AtomicBool::new(false);
        Check {
            servers: None,
            max: Vec::new(),
            network: Network::Duplicating,
            term_order: None,
            audit: 200,
            walks: Some(walks::WALKS_BY_DEFAULT),
            timeout: Duration::from_secs(1800),
            keep_going: None,
            skip: Vec::new(),
            seed: 1,
            interrupted: &NEVER,
        }
    }
}

impl Check {
    /// Carries out the check, for a caller that shows the results by itself.
    ///
    /// # Errors
    ///
    /// If `skip` names no property, or if the servers fail before a violation is confirmed: for example, they cannot be
    /// started, their views are incomplete, or they are not deterministic.
    ///
    /// # Panics
    ///
    /// If `listener` panics.
    pub fn examine<N: Raft>(
        &self,
        subject: &dyn Subject<N>,
        listener: &dyn Listener,
    ) -> Result<Summary<N>, Failure> {
        let names = subject.names();
        for text in &self.skip {
            if properties::named(std::slice::from_ref(text)).is_empty() {
                let why = format!(
                    "{}: no property has `{text}` in its name. Copy a part of one from a verdict",
                    names.skip
                );
                return Err(Failure::usage(why));
            }
        }

        let run = Run {
            options: self,
            subject,
            listener,
            servers: self.servers.unwrap_or(SERVERS),
            shown: Arc::default(),
            watchdog: Watchdog::default(),
        };
        let timeout = (!subject.notices_hangs()).then_some(self.timeout.min(HANG_TIMEOUT));
        run.watchdog.guard(timeout, &[], || run.carry_out())
    }
}

impl<N: Raft> Run<'_, N> {
    /// Audits the views, searches and walks, and confirms what was found.
    fn carry_out(&self) -> Result<Summary<N>, Failure> {
        let Run {
            options, subject, ..
        } = *self;
        search::audit(self).map_err(Failure::data)?;

        let findings = Arc::new(Findings::new(options));
        let mut searcher = Searcher::new(self, &findings);
        let (search, walked) = if options.max.is_empty() {
            // The walks have threads of their own, so that neither they nor the stages can starve the other.
            let (enough, has_enough_walks) = mpsc::channel();
            std::thread::scope(|scope| {
                let walker = scope.spawn(|| walks::take(self, &findings, enough));
                let search = searcher.stages(&has_enough_walks);
                (search, Some(walker.join().expect("walks do not panic")))
            })
        } else {
            (searcher.exhaust(Bounds::with(&options.max), None), None)
        };

        // An error may well follow from a violation, so it does not hide one.
        let mut violations = Vec::new();
        for mut found in findings.take_gravest_first() {
            // Most readers study only the gravest.
            let may_shrink = subject.failure().is_none() && !options.interrupted.load(Relaxed);
            if violations.is_empty()
                && !found.finding.is_shortest
                && options.max.is_empty()
                && may_shrink
            {
                let cluster = self.unlimited_cluster(found.servers, Identity::View);
                found.finding = found.finding.shrink(&cluster, SHRINK_FULLY);
            }
            match violation::confirm(&found, self) {
                Ok(violation) => violations.push(violation),
                Err(why) => findings.fail(subject.failure().unwrap_or(why)),
            }
        }
        match findings.failure.get().cloned() {
            Some(why) if violations.is_empty() => Err(Failure::data(why)),
            failure => Ok(Summary {
                options: options.clone(),
                names: subject.names(),
                servers: self.servers,
                search,
                too_large: searcher.too_large,
                walked,
                offered: self.shown.limited_inputs(),
                shown: Arc::clone(&self.shown),
                violations,
                failure,
            }),
        }
    }

    /// Returns a cluster with all properties, to which the limits on reads, restarts and inputs must be added.
    fn cluster(&self, servers: u64, identity: Identity) -> Nodes<N> {
        let nodes = self.subject.nodes(servers, identity);
        let mut cluster = nodes
            .raft()
            .network(self.options.network)
            .audit_executions(self.options.audit);
        for actor in &mut cluster.model.actors {
            actor.shown = Some(Arc::clone(&self.shown));
            actor.skipped = properties::named(&self.options.skip);
        }
        cluster
    }

    /// Returns a cluster in which everything can happen any number of times.
    fn unlimited_cluster(&self, servers: u64, identity: Identity) -> Nodes<N> {
        self.cluster(servers, identity)
            .restarts(u32::MAX)
            .reads(u32::MAX)
    }
}
