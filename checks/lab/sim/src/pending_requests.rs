//! The requests that a server has not answered yet, and which replies each of them can get.
//!
//! **Problem.** A client retries after most replies. So a wrong reply often looks like a lost message, and the history
//! stays linearizable.
//!
//! **Idea.** The simulator notes how the server stood when a request arrived, and what became of the request's entry.
//! It reads both from the core's log and role, not from the replica's own lists of clients. A reply must agree with these
//! notes, as the table in [`raftlab_replica::replica`] describes.

use std::collections::{BTreeMap, BTreeSet};

use raftlab_core::{Change, Index, LogId, Raft, Role, ServerId, Standing, Term, Time};
use raftlab_replica::replica::{Replica, Reply, Request, RequestId};
use raftlab_replica::store::quota::Exceeded;
use raftlab_replica::store::{Applied, Command, Operation, Response, Store};

use crate::audit::space;
use crate::client::ClientId;

/// Result of checking a reply. The error completes the sentence "…, but".
type Possible = Result<(), &'static str>;

/// The unanswered requests of one process.
#[derive(Debug, Default)]
pub struct PendingRequests {
    open: BTreeMap<RequestId, PendingRequest>,
    last_id: u64,
    /// commitIndex when the fates of the entries were last updated.
    commit: Index,
}

/// A request without a reply.
#[derive(Debug)]
pub struct PendingRequest {
    /// Client that waits.
    pub client: ClientId,
    /// Id of the client's attempt.
    pub attempt: u64,
    request: Request,
    arrival: Arrival,
    /// Entry that the server has appended for a command or a membership change, if any.
    entry: Option<(LogId, Fate)>,
    /// True if the entry may be that of another request, which waited for the same change.
    is_entry_shared: bool,
    /// Targets of the leadership transfers that were in progress while the request waited for a round.
    successors: BTreeSet<ServerId>,
}

/// State of a server just before a request.
#[derive(Debug)]
struct Arrival {
    /// Time on the server's clock.
    at: Time,
    /// Last entry of the log.
    last: LogId,
    term: Term,
    is_leader: bool,
    leader: Option<ServerId>,
    /// Target of the leadership transfer in progress.
    successor: Option<ServerId>,
    /// True if the server has a reason to refuse this request as busy.
    is_busy: bool,
    /// True if the request is a transfer to a voter.
    is_transfer_to_voter: bool,
    /// Number of snapshots that the state machine had been restored from.
    snapshots_installed: u64,
    /// The only possible reply, if the request just reads the server's own store.
    stale_read_reply: Option<Reply>,
    /// The only possible reply, if the server has no space for the request.
    no_space_reply: Option<Reply>,
}

/// What a server knows about an entry that it has appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Undecided,
    Committed,
    /// The entry can never be committed.
    Lost,
    /// The leader's snapshot covers its index, so this server cannot tell whether it was committed.
    Covered,
}

impl PendingRequests {
    /// Returns the number of unanswered requests.
    pub fn waiting(&self) -> usize {
        self.open.len()
    }

    /// Notes a request that `replica` is about to handle, at the time `now` on its clock. Returns the id for it.
    pub fn open(
        &mut self,
        client: ClientId,
        attempt: u64,
        request: Request,
        replica: &Replica,
        now: Time,
    ) -> RequestId {
        self.last_id += 1;
        let id = RequestId(self.last_id);
        let arrival = Arrival::new(&request, replica, now);
        self.open.insert(
            id,
            PendingRequest {
                client,
                attempt,
                request,
                arrival,
                entry: None,
                is_entry_shared: false,
                successors: BTreeSet::new(),
            },
        );
        id
    }

    /// Notes which entry the core has appended for a request that it has just handled.
    pub fn note_entry(&mut self, id: RequestId, raft: &Raft) {
        let Some(pending) = self.open.get_mut(&id) else {
            return;
        };
        let is_proposal = matches!(
            pending.request,
            Request::Execute(_) | Request::Change(_) | Request::ForceRemoval(_) | Request::Add(..)
        );
        let last = raft.log().last();

        // Leave out changes that wait for a round: the entry that they append at once is only a probe. Their own entry
        // comes later, and `note_change` notes that.
        if is_proposal && !pending.waits_for_round() && last != pending.arrival.last {
            pending.entry = Some((last, Fate::of(last, raft)));
        }
    }

    /// Notes the entry of a change that has waited for a round, if the core has appended one after `before`. The client's time
    /// limit then begins again at `now`, on the server's clock.
    pub(crate) fn note_change(&mut self, before: LogId, raft: &Raft, now: Time) {
        let latest_change = raft.log().changes().next_back();
        let Some((index, members)) = latest_change.filter(|(index, _)| *index > before.index)
        else {
            return;
        };
        let entry = LogId::new(raft.term(), index);

        let is_reached = |(server, standing)| members.standing(server) == standing;
        let without_entry = self
            .open
            .values_mut()
            .filter(|pending| pending.entry.is_none());
        let waiting: Vec<_> = without_entry
            .filter(|pending| pending.awaited_standing().is_some_and(is_reached))
            .collect();
        let is_entry_shared = waiting.len() > 1;
        for pending in waiting {
            pending.entry = Some((entry, Fate::of(entry, raft)));
            pending.is_entry_shared = is_entry_shared;
            pending.arrival.at = now;
        }
    }

    /// Updates the fates of the entries, and notes a leadership transfer. Call it after every step of the core, because a
    /// later one may compact the log, or end the transfer.
    pub fn note_commits(&mut self, raft: &Raft) {
        if let Role::Leader {
            transfer: Some(to), ..
        } = raft.role()
        {
            for pending in self.open.values_mut() {
                if pending.waits_for_round() {
                    pending.successors.insert(*to);
                }
            }
        }

        if raft.commit() == self.commit {
            return;
        }
        self.commit = raft.commit();

        for pending in self.open.values_mut() {
            if let Some((entry, fate)) = &mut pending.entry
                && *fate == Fate::Undecided
            {
                *fate = Fate::of(*entry, raft);
            }
        }
    }

    /// Removes and returns a request that has got its reply. Returns `None` if it had one before.
    pub fn close(&mut self, id: RequestId) -> Option<PendingRequest> {
        self.open.remove(&id)
    }

    /// Returns whether a request has waited for as long as `replica` may let it wait.
    pub(crate) fn is_any_overdue(&self, replica: &Replica, now: Time) -> bool {
        let Some(oldest) = self.open.values().next() else {
            return false;
        };
        let mut deadline = oldest.arrival.at.after(replica.limits().wait);
        if oldest.waits_for_round() {
            deadline = deadline.after(replica.timing().election());
        }
        deadline <= now
    }

    /// Returns the waiting clients, each with its attempt.
    pub(crate) fn into_clients(self) -> impl Iterator<Item = (ClientId, u64)> {
        self.open
            .into_values()
            .map(|pending| (pending.client, pending.attempt))
    }
}

impl Arrival {
    fn new(request: &Request, replica: &Replica, now: Time) -> Arrival {
        let raft = replica.raft();
        let successor = match raft.role() {
            Role::Leader { transfer, .. } => *transfer,
            _ => None,
        };
        let stale_read_reply = match request {
            Request::GetStale(key) => Some(Reply::Value(replica.store().get(&key.0))),
            _ => None,
        };

        Arrival {
            at: now,
            last: raft.log().last(),
            term: raft.term(),
            is_leader: raft.is_leader(),
            leader: replica.evidence().leader(now),
            successor,
            is_busy: is_busy(request, replica),
            is_transfer_to_voter: matches!(request, Request::Transfer(to) if raft.membership().voters().contains(*to)),
            snapshots_installed: replica.counters().snapshots_installed,
            stale_read_reply,
            no_space_reply: space::refusal(request, replica),
        }
    }
}

/// Returns whether a server has a reason to refuse a request as busy.
fn is_busy(request: &Request, replica: &Replica) -> bool {
    let raft = replica.raft();
    // Only a leader has reads, and only a leader can be busy.
    let Some(reads) = raft.reads() else {
        return false;
    };

    match request {
        Request::Execute(_) | Request::Get(_) => {
            // Entries of earlier terms do not count against the limit.
            let uncommitted = raft.log().between(raft.commit(), raft.log().last().index);
            let inherited = uncommitted.partition_point(|entry| entry.id.term < raft.term());
            let backlog = (uncommitted.len() - inherited).max(reads.waiting.len());
            backlog as u64 >= replica.limits().uncommitted
        }
        // A change has to wait until the previous change is applied.
        Request::Change(_) | Request::ForceRemoval(_) | Request::Add(..) => raft
            .log()
            .changes()
            .any(|(index, _)| index > replica.store().applied().index),
        Request::GetStale(_) | Request::Transfer(_) => false,
    }
}

impl Fate {
    fn of(entry: LogId, raft: &Raft) -> Fate {
        let log = raft.log();
        if entry.index > raft.commit() {
            // The entry is beyond commitIndex. If an entry of a later term is committed before it, it is lost, because
            // terms never decrease along a log.
            let is_overtaken = log
                .term_at(raft.commit())
                .is_some_and(|term| term > entry.term);
            return if is_overtaken {
                Fate::Lost
            } else {
                Fate::Undecided
            };
        }

        match log.term_at(entry.index) {
            Some(term) if term == entry.term => Fate::Committed,
            None if log.base().term >= entry.term => Fate::Covered,
            _ => Fate::Lost,
        }
    }
}

impl PendingRequest {
    /// Checks the reply that `replica` has just given, at the time `now` on its clock.
    ///
    /// # Errors
    ///
    /// Returns a sentence that says why the protocol cannot give this reply.
    pub fn check(&self, reply: &Reply, replica: &Replica, now: Time) -> Result<(), String> {
        let Err(why) = self.check_reply(reply, replica, now) else {
            return Ok(());
        };

        let server = replica.raft().id();
        let operation = operation_name(&self.request, replica.raft());
        let entry = match self.entry {
            Some((entry, _)) => format!(" (entry {entry})"),
            None => String::new(),
        };
        let reply = describe(reply);
        Err(format!(
            "{server} answered `{operation}`{entry} with \"{reply}\", but {why}"
        ))
    }

    /// Checks that a reply agrees with the server's state when the request arrived, and with the fate of the request's
    /// entry.
    fn check_reply(&self, reply: &Reply, replica: &Replica, now: Time) -> Possible {
        // In three cases, the state on arrival allows only one reply: a stale read, a lack of space, and a command or a
        // read at a busy server.
        if let Some(expected) = &self.arrival.stale_read_reply {
            return require(reply == expected, "its store held something else");
        }
        if let Some(expected) = &self.arrival.no_space_reply {
            let why = match expected {
                Reply::OverQuota(Exceeded::Log) => "its log was at its limit",
                Reply::OverQuota(_) => "the value did not fit into its store",
                _ => "it could not know yet whether the value fits, so it was busy",
            };
            return require(reply == expected, why);
        }
        if self.arrival.is_busy && matches!(self.request, Request::Execute(_) | Request::Get(_)) {
            return require(
                *reply == Reply::Busy,
                "it was at its limit of waiting requests",
            );
        }

        match reply {
            Reply::Done(id, applied) => self.check_done(*id, applied, replica.store()),
            Reply::Replaced => {
                let is_lost = self.entry.is_some_and(|(_, fate)| fate == Fate::Lost);
                require(is_lost, "the entry may be committed")
            }
            // A server may lose track of an outcome only by a timeout, or because a snapshot has replaced the entry.
            Reply::Unknown => {
                let was_restored =
                    replica.counters().snapshots_installed > self.arrival.snapshots_installed;
                let has_reason =
                    self.has_timed_out(replica, now) || (was_restored && self.entry.is_some());
                require(
                    has_reason,
                    "the request has not timed out, and no snapshot covers it",
                )
            }
            Reply::Value(_) => {
                require(
                    matches!(self.request, Request::Get(_)),
                    "only a read returns a value",
                )?;
                require(self.arrival.is_leader, "it was not the leader")
            }
            // Every other reply tells the client that its request had no effect.
            refusal => {
                // If several requests have waited for the same change, the entry may be that of another one.
                let may_lack_entry = self.entry.is_none() || self.is_entry_shared;
                require(
                    may_lack_entry,
                    "it has appended the entry, which may take effect",
                )?;
                self.check_refusal(refusal, replica)
            }
        }
    }

    /// Checks a reply that says that the request has not appended an entry.
    fn check_refusal(&self, reply: &Reply, replica: &Replica) -> Possible {
        let arrival = &self.arrival;
        match (reply, &self.request) {
            // A promotion, demotion or removal first waits for a round of replication, so the server may have become
            // busy after the request arrived.
            (Reply::Busy, _) if self.waits_for_round() => Ok(()),
            (Reply::Busy, _) => require(
                arrival.is_busy,
                "it was below its limit of waiting requests",
            ),
            (Reply::NotLeader(named), _) => self.check_not_leader(*named, replica.raft()),

            // Only a leader can give any of the remaining replies.
            _ if !arrival.is_leader => Err("it was not the leader"),
            (Reply::Transferring(to), _) => self.check_transferring(*to, replica.raft()),
            (Reply::Silent(server), Request::Change(Change::Promote(learner))) => {
                require(server == learner, "the client named another server")
            }
            (Reply::NoMajority(silent), Request::Change(Change::Demote(_) | Change::Remove(_))) => {
                require(!silent.is_empty(), "it names no voter that was silent")
            }
            // `check_reply` has already handled the requests for which there was no space.
            (Reply::OverQuota(_), _) => Err("it had enough space"),
            (Reply::NoPeer(server), Request::Transfer(wanted)) => require(
                server == wanted && !arrival.is_transfer_to_voter,
                "the client named a voter, or another server",
            ),
            (
                Reply::WasRemoved(server),
                Request::Add(wanted, _) | Request::Change(Change::AddLearner(wanted)),
            ) => require(
                server == wanted && replica.store().is_removed(*server),
                "that server was not removed",
            ),
            // The judge checks the core's reason when it replays the journal.
            (
                Reply::Refused(_),
                Request::Change(_) | Request::ForceRemoval(_) | Request::Add(..),
            ) => Ok(()),
            _ => Err(OTHER_REQUEST),
        }
    }

    /// Checks the reply that the server is not the leader, and that the client should ask `named` instead.
    fn check_not_leader(&self, named: Option<ServerId>, raft: &Raft) -> Possible {
        let arrival = &self.arrival;
        if !arrival.is_leader {
            return require(named == arrival.leader, "it knew another leader");
        }

        // The request reached a leader. Only if it had to wait there can the leader have stepped down before the reply,
        // or send the client to the target of its leadership transfer.
        let may_wait = self.waits_for_round() || matches!(self.request, Request::Get(_));
        require(may_wait, "it was the leader")?;
        let has_stepped_down = !raft.is_leader() || raft.term() > arrival.term;
        let names_successor = named.is_some() && named == arrival.successor;
        require(
            has_stepped_down || names_successor,
            "it still is the leader",
        )
    }

    /// Checks a leader's reply that it is transferring its leadership to the server `to`.
    fn check_transferring(&self, to: ServerId, raft: &Raft) -> Possible {
        let is_in_progress = match self.request {
            Request::Get(_) | Request::GetStale(_) => return Err(OTHER_REQUEST),
            Request::Transfer(wanted) => {
                require(to == wanted, "the client asked for another server")?;
                let is_valid_target = self.arrival.is_transfer_to_voter || to == raft.id();
                return require(is_valid_target, "that server is not a voter");
            }
            // The transfer may have begun while the request waited.
            _ if self.waits_for_round() && self.arrival.successor.is_none() => {
                self.successors.contains(&to)
            }
            _ => self.arrival.successor == Some(to),
        };
        require(is_in_progress, "no such transfer was in progress")
    }

    /// Checks a reply which says that the entry `id` was applied with the outcome `applied`. That must be the request's
    /// own entry, it must be committed and applied, and the outcome must fit the kind of request.
    fn check_done(&self, id: LogId, applied: &Applied, store: &Store) -> Possible {
        let Some((entry, fate)) = self.entry else {
            return Err("it appended no entry for the request");
        };
        require(id == entry, "that is another request's entry")?;
        require(
            fate != Fate::Lost,
            "another leader's entry was committed instead",
        )?;
        require(
            fate == Fate::Committed,
            "it does not know that the entry is committed",
        )?;
        require(
            store.applied().index >= entry.index,
            "it has not applied the entry",
        )?;

        match &self.request {
            Request::Execute(command) => check_outcome(command, applied, entry.index, store),
            Request::Change(_) | Request::ForceRemoval(_) | Request::Add(..) => {
                require(matches!(applied, Applied::Nothing), OTHER_OUTCOME)
            }
            _ => Err(OTHER_OUTCOME),
        }
    }

    /// Returns whether the request is for a promotion, a demotion or a removal. Before such a change, the leader runs a
    /// *round* of replication, to test that the servers on which the change relies keep up.
    fn waits_for_round(&self) -> bool {
        self.awaited_standing().is_some()
    }

    /// Returns the server and its new standing, if this request is for a change that waits for a round.
    fn awaited_standing(&self) -> Option<(ServerId, Standing)> {
        match self.request {
            Request::Change(Change::Promote(server)) => Some((server, Standing::Voter)),
            Request::Change(Change::Demote(server)) => Some((server, Standing::Learner)),
            Request::Change(Change::Remove(server)) => Some((server, Standing::NonMember)),
            _ => None,
        }
    }

    fn has_timed_out(&self, replica: &Replica, now: Time) -> bool {
        self.arrival.at.after(replica.limits().wait) <= now
    }
}

/// Objection to a reply that does not fit the kind of request.
const OTHER_REQUEST: &str = "that is no reply to this kind of request";

/// Objection to an outcome that does not fit the kind of request.
const OTHER_OUTCOME: &str = "that is the outcome of another kind of entry";

/// Checks that `applied` is a possible outcome of the command in the entry at `index`.
fn check_outcome(command: &Command, applied: &Applied, index: Index, store: &Store) -> Possible {
    match (command, applied) {
        (Command::Prepare(_), Applied::Nothing) | (Command::Note { .. }, Applied::AddressSet) => {
            Ok(())
        }
        (Command::Open, Applied::Opened(session)) => {
            let is_own_session = *session == store.session_opened_at(index);
            require(is_own_session, "another entry opened that session")
        }
        (Command::Execute { request, operation }, _) => match (request, applied) {
            // Only the client knows whether it still waits for this command.
            (Some(_), Applied::Discarded) => Ok(()),
            (Some(request), Applied::Expired) => {
                require(!store.is_open(request.session), "the session is open")
            }
            (
                _,
                Applied::Done {
                    response,
                    is_repeated,
                },
            ) => {
                let may_repeat = request.is_some();
                require(
                    may_repeat || !is_repeated,
                    "only a session remembers responses",
                )?;
                check_response(operation, response, index, *is_repeated)
            }
            _ => Err(OTHER_OUTCOME),
        },
        _ => Err(OTHER_OUTCOME),
    }
}

/// Checks the response to the operation in the entry at `index`.
fn check_response(
    operation: &Operation,
    response: &Response,
    index: Index,
    is_repeated: bool,
) -> Possible {
    match (response, operation) {
        (Response::Done { revision, existed }, _) => {
            // A repeated command returns the revision of its first execution, which was in an earlier entry.
            let is_own_revision = if is_repeated {
                *revision < index
            } else {
                *revision == index
            };
            require(is_own_revision, "its revision is that of another entry")?;

            let Operation::CompareAndSwap { expected, .. } = operation else {
                return Ok(());
            };
            require(
                *existed == expected.is_some(),
                "the key did not have the expected value",
            )
        }
        (Response::Mismatch { value }, Operation::CompareAndSwap { expected, .. }) => require(
            value != expected,
            "the value that it found is the expected one",
        ),
        (Response::MismatchValueOmitted, Operation::CompareAndSwap { .. }) => {
            require(is_repeated, "only a repeated response may omit the value")
        }
        _ => Err("only a compare-and-swap can find another value"),
    }
}

fn require(holds: bool, otherwise: &'static str) -> Possible {
    if holds { Ok(()) } else { Err(otherwise) }
}

/// Returns the name of a request in the HTTP API: its `op`, for a read with its consistency, or else its path.
pub(crate) fn operation_name(request: &Request, raft: &Raft) -> &'static str {
    match request {
        Request::Execute(Command::Open) => "open",
        Request::Execute(Command::Execute { operation, .. }) => match operation {
            Operation::Put { .. } => "put",
            Operation::Delete { .. } => "delete",
            Operation::CompareAndSwap { .. } => "cas",
        },
        Request::Get(_) if raft.config().features().lease().is_some() => "get lease",
        Request::Get(_) => "get linearizable",
        Request::GetStale(_) => "get stale",
        Request::Add(..) | Request::Change(Change::AddLearner(_)) => "add-learner",
        Request::Change(Change::Promote(_) | Change::PromoteAfterRound { .. }) => "promote",
        Request::Change(Change::Demote(_)) => "demote",
        Request::Change(Change::Remove(_)) => "remove",
        Request::ForceRemoval(_) => "force-remove",
        Request::Transfer(_) => "move-leader",
        // The API has no way to ask for these.
        Request::Execute(
            Command::Note { .. } | Command::Prepare(_) | Command::Found(_) | Command::Probe(_),
        )
        | Request::Change(Change::To(_)) => "internal",
    }
}

/// Returns a reply in a few words, without keys and values.
fn describe(reply: &Reply) -> String {
    match reply {
        Reply::Done(entry, Applied::Expired) => format!("session expired at {entry}"),
        Reply::Done(entry, _) => format!("done at {entry}"),
        Reply::Value(Some(pair)) => format!("the value of revision {}", pair.revision),
        Reply::Value(None) => "no such key".into(),
        Reply::Transferring(to) => format!("transferring leadership to {to}"),
        Reply::NotLeader(Some(leader)) => format!("not the leader, ask {leader}"),
        Reply::NotLeader(None) => "not the leader".into(),
        Reply::Refused(_) => "change refused".into(),
        Reply::WasRemoved(server) => format!("{server} was removed"),
        Reply::Silent(learner) => format!("{learner} does not answer in time"),
        Reply::NoMajority(_) => "no majority would remain".into(),
        Reply::NoPeer(server) => format!("{server} is not a voter"),
        Reply::Replaced => "not executed".into(),
        Reply::Busy => "busy".into(),
        Reply::OverQuota(_) => "over quota".into(),
        Reply::Unknown => "outcome unknown".into(),
    }
}
