//! The properties: what must hold in every state or step.
//!
//! Each property is written once. All search engines check it, and so does the replay of journals from real processes.
//! The four main ones are in `main_properties.rs`, and the functions behind the others are in `spec/`, by feature.

mod guarantees;
mod impossible;
mod liveness;
mod obligations;

use std::fmt;

use raftlab_core::ServerId;
use raftlab_proof::obligation;
use smallvec::SmallVec;

pub use self::guarantees::BrokenGuarantee;
pub(crate) use self::impossible::ignores_impossible;
pub use self::liveness::timer_name;
pub use self::liveness::{
    CLAIMS, LEADER_STAYS, LIVENESS, Length, LongLogs, Phase, SERVES, SERVES_DESPITE_FAULTS,
    Schedule, Sequel, Stopwatch, Timeouts, draw_faults, stuck,
};
pub use self::obligations::{core_at_crash, restart_meets_obligations};
use crate::allowed::Allowed;
use crate::condition::{Condition, LastStep, Moment};
use crate::main_properties::{
    CURRENT_TERM_COMMIT_RULE, ELECTION_SAFETY, LEADER_COMPLETENESS, SINGLE_STEP_MEMBERSHIP,
};
use crate::server::{Observed, Server, StepViolation};
pub use crate::spec::CoreStep;
use crate::spec::{flow, membership, reads, replication, sessions, snapshots, steps, storage};
use crate::witness::{self, Witness};

/// The result of checking a property. An error explains what violates it.
pub type CheckResult = Result<(), String>;

/// A property that must always hold.
#[derive(Debug)]
pub struct Property {
    /// Name in tables, traces and reports.
    pub name: &'static str,
    /// Whether clients rely on it.
    pub class: Class,
    /// Source of the property: § is the Raft paper, D is the dissertation.
    pub section: &'static str,
    /// Statement of the property, in one sentence.
    pub statement: &'static str,
    /// Situation without which the property holds trivially. Only a search that reaches it has exercised the property.
    pub witness: Option<&'static Witness>,
    /// Reductions that a search for this property may use.
    pub tolerates: Tolerates,
    /// Function that checks the property.
    pub check: Check,
}

/// What the violation of a property means for clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// Clients rely on it: the properties of the paper's Figure 3, linearizable reads, commands that are executed once, and
    /// no panic.
    Guarantee,
    /// An internal invariant, which describes how our Raft achieves the guarantees. Another design may do without it.
    Invariant,
    /// The cluster gets its work done. This is liveness, and the other two are safety.
    Progress,
}

impl fmt::Display for Class {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Class::Guarantee => "guarantee",
            Class::Invariant => "internal invariant",
            Class::Progress => "liveness",
        })
    }
}

/// The reductions that are known not to hide a violation of a property. Each of them hides some things that a property
/// can read, so each needs an argument. Without one, choose [`Tolerates::NONE`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tolerates {
    /// Symmetry reduction. It hides which server has which name.
    pub symmetry: bool,
    /// Term order. It moves all servers into a new term together, so it hides a stale leader, for example. It also forgets
    /// which earlier terms a server has led. `term_order.rs` has the arguments for the built-in properties.
    pub term_order: bool,
    /// Skipped inputs. A follower handles no event during a disk write, which hides how far its memory can be ahead of
    /// its disk. And [`Check::Core`] does not see the inputs that the core ignores.
    pub skipped_inputs: bool,
}

impl Tolerates {
    /// No reduction. This is safe for every property.
    pub const NONE: Tolerates = Tolerates {
        symmetry: false,
        term_order: false,
        skipped_inputs: false,
    };

    /// All reductions.
    pub const ALL: Tolerates = Tolerates {
        symmetry: true,
        term_order: true,
        skipped_inputs: true,
    };

    /// Returns the reductions that both tolerate.
    #[must_use]
    pub fn and(self, other: Tolerates) -> Tolerates {
        Tolerates {
            symmetry: self.symmetry && other.symmetry,
            term_order: self.term_order && other.term_order,
            skipped_inputs: self.skipped_inputs && other.skipped_inputs,
        }
    }
}

/// The function that checks a property. The variants differ in the input that the function needs.
#[derive(Clone, Copy, Debug)]
pub enum Check {
    /// Reads one server at a time.
    One(fn(Observed) -> CheckResult),
    /// Reads every pair of different servers, in both orders. The only server of a cluster is paired with itself.
    Pair(fn(Observed, Observed) -> CheckResult),
    /// Reads all servers at once.
    All(fn(&[Observed]) -> CheckResult),
    /// Reads a server before and after a step. Restarts are not checked.
    Step(fn(Observed, Observed) -> CheckResult),
    /// Reads a server before and after a step or a restart. Before a restart, only what the disk has synced counts.
    Recovery(fn(Observed, Observed) -> CheckResult),
    /// Reads one step of the core, with its input and its effects.
    Core(fn(&CoreStep) -> CheckResult),
    /// Holds if the core did not panic.
    NoPanic,
    /// Runs the cluster from the current state for a limited time, and checks that it made progress: bounded liveness.
    Liveness(&'static Schedule),
    /// Holds as long as a condition is not met. A search for its violation finds an example of the condition.
    Never(&'static dyn Condition),
}

impl Check {
    /// Returns whether these two servers violate the property together, and neither does so alone.
    pub fn is_violated_by_pair(self, first: Observed, second: Observed) -> bool {
        match self {
            Check::Pair(check) => check(first, second).is_err(),
            Check::All(check) => {
                check(&[first, second]).is_err()
                    && check(&[first]).is_ok()
                    && check(&[second]).is_ok()
            }
            _ => false,
        }
    }
}

/// Name of the property that a panic in the core violates.
pub const NO_PANIC: &str = "no panic";

/// Name of the property that each derived field equals its definition.
pub const DERIVED_STATE: &str = "derived state is correct";

/// Name of the property that each step meets those in `OBLIGATIONS.md`.
pub const PROOF_OBLIGATIONS: &str = "the proof obligations";

/// Properties that apply to every search: the five of Figure 3 in the Raft paper, then the invariants that they follow
/// from.
pub static PROPERTIES: &[Property] = &[
    ELECTION_SAFETY,
    Property {
        name: "Leader Append-Only",
        class: Class::Guarantee,
        section: "§5.3, Figure 3",
        statement: "a leader never overwrites or deletes entries in its log, it only appends",
        witness: None,
        tolerates: Tolerates::ALL,
        check: Check::Step(|before, after| {
            obligations::obeys(&obligation::LEADER_APPENDS, before, after)
        }),
    },
    Property {
        name: "Log Matching",
        class: Class::Guarantee,
        section: "§5.3, Figure 3",
        statement: "two logs that hold an entry with the same index and term are equal up to it",
        witness: Some(witness::ENTRY_TRUNCATED),
        tolerates: Tolerates::ALL,
        check: Check::Pair(replication::log_matching),
    },
    LEADER_COMPLETENESS,
    Property {
        name: "State Machine Safety",
        class: Class::Guarantee,
        section: "§5.4.3, Figure 3",
        statement: "no two different entries are ever applied at the same index, on any server, even across restarts",
        witness: Some(witness::ENTRY_TRUNCATED),
        tolerates: Tolerates::ALL,
        check: Check::All(replication::state_machine_safety),
    },
    Property {
        name: "committed on a quorum",
        class: Class::Invariant,
        section: "§5.3, §5.4",
        statement: "every committed entry is on the disks of a majority",
        witness: Some(witness::ENTRY_COMMITTED),
        tolerates: Tolerates::ALL,
        check: Check::All(replication::committed_on_a_quorum),
    },
    CURRENT_TERM_COMMIT_RULE,
    Property {
        name: "matchIndex is correct",
        class: Class::Invariant,
        section: "§5.3, Figure 2",
        statement: "in the leader's term, a follower's disk agrees with the leader's log up to matchIndex",
        witness: Some(witness::ENTRY_REPLICATED),
        tolerates: Tolerates::ALL,
        check: Check::Pair(replication::match_is_correct),
    },
    Property {
        name: "nextIndex above matchIndex",
        class: Class::Invariant,
        section: "§5.3, Figure 2",
        statement: "a leader never resends an entry that it knows the follower to have",
        witness: Some(witness::ENTRY_REPLICATED),
        tolerates: Tolerates::ALL,
        check: Check::One(replication::next_above_match),
    },
    Property {
        name: "matchIndex monotone",
        class: Class::Invariant,
        section: "Figure 2",
        statement: "matchIndex never decreases while a leader is in office",
        witness: Some(witness::ENTRY_REPLICATED),
        tolerates: Tolerates::ALL,
        check: Check::Step(replication::match_monotone),
    },
    Property {
        name: "commitIndex monotone",
        class: Class::Invariant,
        section: "Figure 2",
        statement: "commitIndex never decreases while a process runs",
        witness: Some(witness::ENTRY_COMMITTED),
        tolerates: Tolerates::ALL,
        check: Check::Step(|before, after| {
            obligations::obeys(&obligation::COMMIT_NEVER_FALLS, before, after)
        }),
    },
    Property {
        name: "term monotone",
        class: Class::Invariant,
        section: "§5.1",
        statement: "a server's term never decreases, not even in a restart",
        witness: None,
        tolerates: Tolerates::ALL,
        check: Check::Recovery(|before, after| {
            obligations::obeys(&obligation::TERM_NEVER_FALLS, before, after)
        }),
    },
    Property {
        name: "one vote per term",
        class: Class::Invariant,
        section: "§5.2",
        statement: "a server never changes its vote within a term, not even in a restart",
        witness: Some(witness::RIVAL_CANDIDATES),
        tolerates: Tolerates::ALL,
        check: Check::Recovery(|before, after| {
            obligations::obeys(&obligation::ONE_VOTE_PER_TERM, before, after)
        }),
    },
    Property {
        name: "Linearizability of reads",
        class: Class::Guarantee,
        section: "§8, D 6.3, 6.4",
        statement: "a read reflects every command that was acknowledged, or shown by another read, before the read started",
        witness: Some(witness::READ_AFTER_WRITE),
        tolerates: Tolerates::ALL,
        check: Check::One(reads::linearizable_reads),
    },
    Property {
        name: NO_PANIC,
        class: Class::Guarantee,
        section: "raftlab-core",
        statement: "no sequence of inputs makes the core panic",
        witness: None,
        tolerates: Tolerates::ALL,
        check: Check::NoPanic,
    },
    Property {
        name: "persistent state is on disk",
        class: Class::Invariant,
        section: "§5.1, Figure 2",
        statement: "once all of a server's writes have finished, its disk holds its current term, vote, log and snapshot, \
                    and any promise not to vote during a leader's lease",
        witness: None,
        tolerates: Tolerates::ALL,
        check: Check::One(storage::disk_is_up_to_date),
    },
    Property {
        name: DERIVED_STATE,
        class: Class::Invariant,
        section: "raftlab-core",
        statement: "every field that is derived from other fields, such as the current configuration or the bytes in flight, \
                    has the value that its definition gives",
        witness: None,
        tolerates: Tolerates::ALL,
        check: Check::One(storage::derived_state_is_correct),
    },
    Property {
        name: "acknowledgements are current",
        class: Class::Invariant,
        section: "§5.3, Figure 2",
        statement: "a leader raises matchIndex to exactly what a reply from its own term acknowledges, and ignores outdated replies",
        witness: Some(witness::ENTRY_REPLICATED),
        tolerates: Tolerates::ALL,
        check: Check::Core(replication::acknowledgements_are_current),
    },
    Property {
        name: "replies are true",
        class: Class::Invariant,
        section: "§5.3, Figure 2",
        statement: "a server answers requests, acknowledges only entries that it has, ignores invalid or outdated inputs, and \
                    does not renew a promise that it made under earlier settings",
        witness: None,
        tolerates: Tolerates::ALL,
        check: Check::Core(steps::replies_are_true),
    },
    Property {
        name: "timers are started",
        class: Class::Invariant,
        section: "§5.2",
        statement: "a server starts every timer that it needs, and starts it again after it has fired",
        witness: None,
        tolerates: Tolerates::ALL,
        check: Check::Core(steps::timers_are_started),
    },
    Property {
        name: "requests are answered",
        class: Class::Invariant,
        section: "§8, raftlab-core",
        statement: "each request is immediately accepted or refused, as the server's state requires, and each accepted read \
                    is later answered or refused exactly once",
        witness: None,
        tolerates: Tolerates::ALL,
        check: Check::Core(steps::requests_are_answered),
    },
    Property {
        name: "windows are respected",
        class: Class::Invariant,
        section: "D 10.2.2",
        statement: "a leader sends more data to a follower only while the unacknowledged data fits into a window, which \
                    grows with replies, and shrinks with losses",
        witness: None,
        tolerates: Tolerates::ALL,
        check: Check::Core(flow::windows_are_respected),
    },
    Property {
        name: "needed entries are kept",
        class: Class::Invariant,
        section: "D 5.1",
        statement: "a leader keeps entries that its snapshot already covers, up to a size limit, so that a slightly lagging \
                    follower needs no snapshot",
        witness: Some(witness::KEPT_ENTRY_SENT),
        tolerates: Tolerates::ALL,
        check: Check::Core(snapshots::needed_entries_are_kept),
    },
    Property {
        name: "timers restart for a cause",
        class: Class::Invariant,
        section: "§5.2, D 9.6",
        statement: "only a message from the leader, a granted vote or an election restarts an election timer, and nothing \
                    postpones a leader's next heartbeat or its next check for a majority",
        witness: None,
        tolerates: Tolerates::ALL,
        check: Check::Core(steps::timers_restart_for_a_cause),
    },
    Property {
        name: "terms rise for a cause",
        class: Class::Invariant,
        section: "§5.1, D 3.10, 9.6",
        statement: "a server changes its term only by adopting a message's higher term, or by incrementing it after it times \
                    out, wins a pre-vote or receives TimeoutNow",
        witness: None,
        tolerates: Tolerates::ALL,
        check: Check::Core(steps::terms_rise_for_a_cause),
    },
    Property {
        name: "leaders step down for a cause",
        class: Class::Invariant,
        section: "§5.1, D 4.2.2, 6.2",
        statement: "a leader must step down when it no longer hears from a majority (with check-quorum on), and otherwise \
                    does so only when it sees a later term or its own removal is committed",
        witness: Some(witness::LEADER_STEPPED_DOWN),
        tolerates: Tolerates::ALL,
        check: Check::Core(steps::leaders_step_down_for_a_cause),
    },
    Property {
        name: PROOF_OBLIGATIONS,
        class: Class::Invariant,
        section: "Figure 2",
        statement: "each step of the core, and each crash, meets the conditions from which our proof derives the safety of a cluster of any size",
        witness: None,
        tolerates: Tolerates::ALL,
        check: Check::Core(obligations::obeys_all),
    },
    Property {
        name: "servers do their part",
        class: Class::Invariant,
        section: "Figure 2",
        statement: "a server votes, campaigns, accepts entries and replicates its log whenever the protocol allows it",
        witness: None,
        tolerates: Tolerates::ALL,
        check: Check::Core(steps::servers_do_their_part),
    },
];

/// Additional properties if configurations change.
///
/// It would be too strict to require that majorities of all current configurations overlap. A server that has not
/// heard of a change still uses the old configuration, whose majorities may be disjoint from those of the latest one.
/// What must never happen is that both can elect a leader.
pub static MEMBERSHIP: &[Property] = &[
    Property {
        name: "electing quorums overlap",
        class: Class::Invariant,
        section: "§6, D 4.1",
        statement: "no two disjoint sets of servers could each elect a leader",
        witness: Some(witness::VOTERS_CHANGED),
        tolerates: Tolerates::ALL,
        check: Check::All(membership::electing_quorums_overlap),
    },
    SINGLE_STEP_MEMBERSHIP,
    Property {
        name: "leaders are voters",
        class: Class::Invariant,
        section: "D 4.2.1, 4.2.2",
        statement: "a leader is a voter, or is about to commit its own removal from the voters",
        witness: Some(witness::VOTERS_CHANGED),
        tolerates: Tolerates::ALL,
        check: Check::One(membership::voters_lead),
    },
    Property {
        name: "one change in flight",
        class: Class::Invariant,
        section: "D 4.1",
        statement: "no log contains two uncommitted configurations",
        witness: Some(witness::VOTERS_CHANGED),
        tolerates: Tolerates::ALL,
        check: Check::All(membership::one_change_in_flight),
    },
];

/// Additional property if logs are compacted.
pub static COMPACTION: &[Property] = &[Property {
    name: "snapshots match the state machine",
    class: Class::Invariant,
    section: "§7",
    statement: "a snapshot equals the state machine at its last index, and contains the configuration in force there",
    witness: Some(witness::LOG_COMPACTED),
    tolerates: Tolerates::ALL,
    check: Check::All(snapshots::snapshots_match),
}];

/// Additional properties if clients retry commands. Only then do servers have a state machine.
pub static SESSIONS: &[Property] = &[
    Property {
        name: "exactly once",
        class: Class::Guarantee,
        section: "§8, D 6.3",
        statement: "no state machine executes a command twice, and every retry gets the same response as the first execution",
        witness: Some(witness::DUPLICATE_SKIPPED),
        tolerates: Tolerates::ALL,
        check: Check::One(sessions::exactly_once),
    },
    Property {
        name: "state machines match their logs",
        class: Class::Invariant,
        section: "§2, D 6.3",
        statement: "a state machine has executed exactly the commands in its log up to lastApplied, without duplicates",
        witness: Some(witness::DUPLICATE_SKIPPED),
        tolerates: Tolerates::ALL,
        check: Check::One(sessions::matches_its_log),
    },
];

impl Property {
    /// Creates an internal invariant that has no witness, and is searched for without reductions.
    pub const fn new(
        name: &'static str,
        section: &'static str,
        statement: &'static str,
        check: Check,
    ) -> Property {
        Property {
            name,
            class: Class::Invariant,
            section,
            statement,
            witness: None,
            tolerates: Tolerates::NONE,
            check,
        }
    }

    /// Returns the name as one word of a command line, such as `leader-completeness`.
    pub fn slug(&self) -> String {
        slug(self.name)
    }

    /// Returns the property with this name, or `None` if there is none.
    pub fn named(name: &str) -> Option<&'static Property> {
        Property::all().find(|property| property.name == name)
    }

    /// Returns all properties: the general ones, then those for liveness, membership, compaction, and sessions.
    pub fn all() -> impl Iterator<Item = &'static Property> + Clone {
        PROPERTIES
            .iter()
            .chain(LIVENESS)
            .chain(MEMBERSHIP)
            .chain(COMPACTION)
            .chain(SESSIONS)
    }

    /// Returns the properties that clients rely on.
    pub fn guarantees() -> impl Iterator<Item = &'static Property> + Clone {
        Property::all().filter(|property| property.class == Class::Guarantee)
    }

    /// Returns whether this is a liveness property.
    pub fn is_liveness(&self) -> bool {
        matches!(self.check, Check::Liveness(_))
    }

    /// Returns whether this property is about a step, not about a state. Such a property is checked when the step is
    /// taken.
    pub fn is_of_a_step(&self) -> bool {
        matches!(
            self.check,
            Check::Step(_) | Check::Recovery(_) | Check::Core(_) | Check::NoPanic
        )
    }

    /// Checks the property in one state.
    ///
    /// Step properties were checked when the step was taken, and the result is stored in the servers.
    ///
    /// # Errors
    ///
    /// Returns an explanation if the property is violated.
    pub fn holds(&self, servers: &[&Server]) -> CheckResult {
        match self.check {
            Check::One(check) => {
                for server in servers {
                    check(server.observed())?;
                }
                Ok(())
            }
            Check::Pair(check) => {
                let observed = observed(servers);
                pairs(&observed).try_for_each(|(first, second)| check(first, second))
            }
            Check::All(check) => check(&observed(servers)),
            Check::Liveness(schedule) => schedule.holds(servers),
            Check::Never(_) => self.holds_after(None, servers),
            Check::Step(_) | Check::Recovery(_) | Check::Core(_) | Check::NoPanic => {
                self.stored_result(servers)
            }
        }
    }

    /// Returns whether the property holds in one state, or is `allowed` not to.
    pub fn passes(&self, servers: &[&Server], allowed: &Allowed) -> bool {
        // A schedule that fails takes long, and once is enough to know that its allowance is needed.
        let is_settled =
            self.is_liveness() && allowed.has(self.name) && allowed.was_broken(self.name);
        is_settled || self.holds(servers).is_ok() || allowed.excuses(self.name)
    }

    /// Checks the property in a state, and in the `step` that has led there.
    ///
    /// # Errors
    ///
    /// Returns an explanation if the property is violated.
    pub fn holds_after(&self, step: Option<LastStep>, servers: &[&Server]) -> CheckResult {
        let Check::Never(condition) = self.check else {
            return self.holds(servers);
        };
        let is_met_in_step =
            step.is_some() && condition.reads_steps() && condition.is_met(servers, step);
        if is_met_in_step || condition.is_met(servers, None) {
            return Err(self.statement.into());
        }
        Ok(())
    }

    /// Returns the name under which its violation by these `servers` is reported: its own, or that of the broken proof
    /// obligation if it stands for all of them.
    pub fn name_in(&self, servers: &[&Server]) -> &'static str {
        let mut violations = servers
            .iter()
            .filter_map(|server| server.violation.as_ref());
        let obligation = violations.find_map(|violation| violation.obligation);
        obligation
            .filter(|_| self.name == PROOF_OBLIGATIONS)
            .unwrap_or(self.name)
    }

    /// Returns how an execution violates the property after its last step, or `None` if it does not. `moment` returns
    /// the state after any number of these `steps`.
    pub fn violation_after<'a>(
        &self,
        steps: usize,
        moment: &dyn Fn(usize) -> Moment<'a>,
    ) -> Option<String> {
        if let Check::Never(condition) = self.check
            && condition.needs_history()
        {
            let history: Vec<_> = (0..=steps).map(moment).collect();
            return condition
                .is_met_after(&history)
                .then(|| self.statement.into());
        }
        let Moment { servers, step } = moment(steps);
        self.holds_after(step, &servers).err()
    }

    /// Returns the result of a step property, which the servers have stored.
    fn stored_result(&self, servers: &[&Server]) -> CheckResult {
        for server in servers {
            if let Some(violation) = &server.violation
                && violation.property == self.name
            {
                return Err(violation.why.clone());
            }
        }
        Ok(())
    }

    /// Returns two servers that violate the property together, if there are any.
    pub fn violating_pair(&self, servers: &[&Server]) -> Option<[ServerId; 2]> {
        pairs(&observed(servers))
            .find(|(first, second)| self.check.is_violated_by_pair(*first, *second))
            .map(|(first, second)| [first.id(), second.id()])
    }

    /// Checks the property for one step of a server. `restarted` means that the server restarted in this step.
    /// Returns `Ok` if this is not a step property.
    ///
    /// # Errors
    ///
    /// Returns an explanation if the property is violated.
    #[inline]
    pub fn holds_of_step(&self, before: Observed, after: Observed, restarted: bool) -> CheckResult {
        match self.check {
            Check::Recovery(check) => check(before, after),
            Check::Step(check) if !restarted => check(before, after),
            _ => Ok(()),
        }
    }
}

/// Returns a name as one word of a command line.
pub fn slug(name: &str) -> String {
    let words = name.split(|letter: char| !letter.is_alphanumeric());
    let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
    words.join("-").to_lowercase()
}

/// Returns the pairs that [`Check::Pair`] reads.
fn pairs<'a>(servers: &[Observed<'a>]) -> impl Iterator<Item = (Observed<'a>, Observed<'a>)> {
    servers.iter().flat_map(move |server| {
        let partners = servers
            .iter()
            .filter(move |other| other.id() != server.id() || servers.len() == 1);
        partners.map(|partner| (*server, *partner))
    })
}

/// Returns the views of these servers that properties read.
#[inline]
fn observed<'a>(servers: &[&'a Server]) -> SmallVec<Observed<'a>, 5> {
    let mut observed = SmallVec::new();
    for server in servers {
        observed.push(server.observed());
    }
    observed
}

/// Returns the first of the `properties` that this step violates, and is not `allowed` to.
pub(crate) fn broken_step(
    properties: &[&'static Property],
    allowed: &Allowed,
    before: &Server,
    after: &Server,
    restarted: bool,
) -> Option<StepViolation> {
    let before = before.observed();
    let after = after.observed();
    for property in properties {
        if let Err(why) = property.holds_of_step(before, after, restarted)
            && !allowed.excuses(property.name)
        {
            return Some(StepViolation {
                obligation: None,
                property: property.name,
                why,
            });
        }
    }
    None
}

/// Returns whether this step meets all of the `properties` that are about the contract between core and host. `checking`
/// is used as in [`broken_interface`].
pub(crate) fn keeps_interface(
    properties: &[&'static Property],
    step: &CoreStep,
    checking: &mut Option<&'static str>,
) -> bool {
    let is_kept = properties.iter().all(|property| {
        *checking = Some(property.name);
        !matches!(property.check, Check::Core(check) if check(step).is_err())
    });
    *checking = None;
    is_kept
}

/// Returns the first of the `properties` that is about the contract between core and host, and that this step violates,
/// and is not `allowed` to.
///
/// While a property is checked, `checking` has its name. So the caller can tell its panic from one of the core.
pub(crate) fn broken_interface(
    properties: &[&'static Property],
    allowed: &Allowed,
    step: &CoreStep,
    checking: &mut Option<&'static str>,
) -> Option<StepViolation> {
    for property in properties {
        let Check::Core(check) = property.check else {
            continue;
        };

        *checking = Some(property.name);
        let result = check(step);
        *checking = None;

        let Err(why) = result else {
            continue;
        };
        let is_of_obligations = property.name == PROOF_OBLIGATIONS;
        if !is_of_obligations && allowed.excuses(property.name) {
            continue;
        }
        let (obligation, of_obligation) = obligations::unexcused(step, allowed).unzip();
        let why = if is_of_obligations {
            of_obligation
        } else {
            Some(why)
        };
        if let Some(why) = why {
            return Some(StepViolation {
                obligation,
                property: property.name,
                why,
            });
        }
    }
    None
}
