//! Compares the data of etcd's members.
//!
//! **Problem.** Raft keeps the logs equal, but a bad disk or a bug can change one member's database. etcd's alarm CORRUPT
//! is raised on all members alike, and only if its check is turned on. A repair that trusts the wrong member copies the
//! damage to the others.
//!
//! **Idea.** Each member hashes its keys and values. Hashes are comparable if they end at the same revision and start at
//! the same compact revision. The data of a majority counts as good, unless another member has more revisions after the
//! same entries: then the majority may have lost writes.

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use super::api;
use super::client::{Client, Problem};
use super::endpoint::Endpoint;
use crate::cluster::{Cluster, Digest, Member};
use crate::evidence::{DECISIVE, STRONG};
use crate::facts::{grouped, listed};
use crate::input::Input;
use crate::names::CauseName;

/// Time that a member may take to read its whole database.
const HASH_TIMEOUT: Duration = Duration::from_secs(120);

/// Number of attempts. A write or a compaction between two members' answers spoils one.
const ATTEMPTS: usize = 5;
const ATTEMPT_PAUSE: Duration = Duration::from_millis(100);

/// Number of times that members whose hashes differ are asked for their status, to find a moment without writes.
const REST_ATTEMPTS: usize = 100;
const REST_PAUSE: Duration = Duration::from_millis(10);

const OTHER_COMPACTION: &str =
    "its compact revision differs. Diagnose again after the next compaction";
const NO_ANSWER: &str = "no answer. If it runs, pass its address for clients, too";

/// The revision that stands for a member's latest one.
const LATEST: u64 = 0;

const PEER_ADVICE: &str =
    "This version gives hashes only to peers: pass --cacert, --cert and --key that they accept";

/// Progress of a member's state machine.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Status {
    applied_index: u64,
    revision: u64,
    has_corrupt_alarm: bool,
}

/// The revisions that a hash covers.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Range {
    compact_revision: u64,
    revision: u64,
}

/// A member that answers.
struct Source<'a> {
    id: String,
    member: Member,
    server: &'a Endpoint,
    status: Status,
}

impl Input {
    /// Compares the data of all members that answer, and adds what that shows.
    pub(super) fn compare_data(&mut self, servers: &[Endpoint], skips_hashes: bool) {
        let mut sources = sources(&self.cluster, servers);
        self.cluster.has_corrupt_alarm =
            sources.iter().any(|source| source.status.has_corrupt_alarm);
        self.cluster.skips_hashes = skips_hashes;
        self.cluster.revision = sources.iter().map(|source| source.status.revision).min();

        // A single member has no other to differ from.
        if self.cluster.listed().count() == 1 {
            self.cluster.members[0].has_good_data = Some(true);
            return self.add_comparison();
        }

        let problem = if skips_hashes {
            Some("--no-hashes was given".to_string())
        } else {
            compare(&mut self.cluster, &mut sources)
        };
        self.add_comparison();

        let missing = listed(
            self.cluster
                .listed()
                .filter(|member| member.digest.is_none())
                .map(|member| &member.name),
        );
        let why = problem.unwrap_or(NO_ANSWER.into());
        self.cluster.uncompared =
            (!missing.is_empty()).then(|| format!("the data of {missing} was not compared: {why}"));
    }

    /// Turns the digests and the alarm into evidence.
    fn add_comparison(&mut self) {
        for Difference { blamed, text } in differences(&self.cluster) {
            let server = blamed.unwrap_or_default();
            self.add_finding(CauseName::DataDiffers, DECISIVE + STRONG, &server, &text);
        }

        if self.cluster.has_corrupt_alarm && self.cluster.agrees() {
            let text = "the alarm CORRUPT is raised, but all members have the same hash";
            self.add_finding(CauseName::StaleAlarm, DECISIVE, "", text);
        } else if self.cluster.has_corrupt_alarm {
            let text = "the alarm CORRUPT is raised. Every member shows it, whichever is damaged";
            self.add_finding(CauseName::DataDiffers, DECISIVE, "", text);
        }
    }
}

/// A way in which the members' data differs.
struct Difference {
    /// The member whose data is wrong, if that is known.
    blamed: Option<String>,
    text: String,
}

/// Describes how the members' data differs.
fn differences(cluster: &Cluster) -> Vec<Difference> {
    if !cluster.differs() {
        return Vec::new();
    }

    let Some(common) = cluster.majority_digest() else {
        let describe = |(digest, names): (Digest, Vec<&String>)| match digest.last_revision {
            Some(last) => format!("{} at revision {last}", listed(names)),
            None => listed(names),
        };
        let groups: Vec<String> = cluster.by_digest().into_iter().map(describe).collect();
        let text = format!("no majority has the same data: {}", groups.join(" | "));
        return vec![Difference { blamed: None, text }];
    };

    let revision = cluster.revision.unwrap_or_default();
    let agreeing = cluster
        .listed()
        .filter(|member| member.digest == Some(common));
    let majority = listed(agreeing.map(|member| &member.name));

    let mut differences = Vec::new();
    for member in cluster.listed() {
        let Some(digest) = member.digest.filter(|digest| *digest != common) else {
            continue;
        };
        let name = &member.name;
        let text = match (digest.last_revision, common.last_revision) {
            (Some(last), Some(others)) if last != others => format!(
                "{name} is at revision {last}, and {majority} at {others}, after the same entries"
            ),
            _ => {
                format!("the hash of {name} at revision {revision} differs from that of {majority}")
            }
        };
        let blamed = (member.has_good_data == Some(false)).then(|| member.alias.clone());
        differences.push(Difference { blamed, text });
    }
    differences
}

/// Returns the members that tell their status.
fn sources<'a>(cluster: &Cluster, servers: &'a [Endpoint]) -> Vec<Source<'a>> {
    let source = |member: &Member| {
        let id = member.id.clone()?;
        let server = servers
            .iter()
            .find(|server| server.answers() && Some(server.url()) == member.url)?;
        let status = status(server, &id)?;
        Some(Source {
            id,
            member: member.clone(),
            server,
            status,
        })
    };
    cluster.members.iter().filter_map(source).collect()
}

/// Asks for a member's status. `None` if another server answers at its address, as behind a load balancer.
fn status(server: &Endpoint, id: &str) -> Option<Status> {
    let answer = api::ask(&server.client, "/v3/maintenance/status").ok()?;
    let status = Status {
        applied_index: number(&answer["raftAppliedIndex"]).unwrap_or_default(),
        revision: number(&answer["header"]["revision"])?,
        has_corrupt_alarm: answer["errors"].to_string().contains("CORRUPT"),
    };
    is_from(&answer, id).then_some(status)
}

fn is_from(answer: &Value, id: &str) -> bool {
    number(&answer["header"]["member_id"]).is_none_or(|member_id| format!("{member_id:x}") == id)
}

/// Hashes the members' data, and stores a digest for each member that can be compared. Returns `None` if all sources
/// could be compared, and otherwise the reason why not.
fn compare(cluster: &mut Cluster, sources: &mut [Source<'_>]) -> Option<String> {
    let mut problem = None;
    for attempt in 0..ATTEMPTS {
        if attempt > 1 {
            thread::sleep(ATTEMPT_PAUSE);
            refresh(sources);
        }

        // A member refuses a revision that is given by number if it equals its compact revision, even if it is also its
        // latest. So while all members are at the same revision, every other attempt asks for `LATEST` instead.
        let lowest = sources.iter().map(|source| source.status.revision).min()?;
        let are_level = sources
            .iter()
            .all(|source| source.status.revision == lowest);
        let revision = if are_level && attempt % 2 == 0 {
            LATEST
        } else {
            lowest
        };

        // Ask one member at a time, so that a majority keeps its full speed.
        let answers: Vec<_> = sources
            .iter()
            .map(|source| hash(source, revision))
            .collect();

        // Only hashes of the same range are comparable. The range that most members have is taken.
        let successes = answers.iter().enumerate().filter_map(|(index, answer)| {
            let (range, hash) = answer.clone().ok()?;
            Some((range, (index, hash)))
        });
        let (range, comparable) = grouped(successes)
            .into_iter()
            .max_by_key(|(_, hashes)| hashes.len())
            .unzip();
        let hashes = BTreeMap::from_iter(comparable.unwrap_or_default());

        // Before a member is blamed for a different hash, we must know whether it is ahead of the others. That shows
        // only at a moment without writes, so wait for one if the hashes differ.
        let differ = hashes.values().min() != hashes.values().max();
        let is_at_rest = refresh(sources) || (differ && await_rest(sources));

        cluster.revision = Some(range.map_or(lowest, |range| range.revision));
        cluster.compact_revision = range.map(|range| range.compact_revision);
        cluster.set_digests(&digests(sources, &hashes, is_at_rest));
        if hashes.len() == sources.len() {
            return None;
        }

        let failure = answers.into_iter().find_map(Result::err);
        // Try again only if a write or a compaction can explain the failure. That includes a closed connection, because
        // etcd 3.4 hangs up if it is asked for a revision that has been compacted since.
        let is_outdated = revision != LATEST && failure == Some(Problem::Closes);
        let may_pass =
            is_outdated || matches!(failure, None | Some(Problem::Status(400 | 500, ..)));
        problem = Some(failure.map_or(OTHER_COMPACTION.into(), |failure| failure.to_string()));
        if !may_pass {
            break;
        }
    }
    problem
}

/// Asks for each status again. Returns whether all members have applied the same entries, and none since the last time.
fn refresh(sources: &mut [Source<'_>]) -> bool {
    let applied_index = sources[0].status.applied_index;
    let mut is_at_rest = applied_index > 0;
    for source in sources {
        let status = status(source.server, &source.id);
        is_at_rest &= status == Some(source.status) && source.status.applied_index == applied_index;
        source.status = status.unwrap_or(source.status);
    }
    is_at_rest
}

/// Waits for a moment in which no client writes. Returns whether there was one.
fn await_rest(sources: &mut [Source<'_>]) -> bool {
    (0..REST_ATTEMPTS).any(|_| {
        thread::sleep(REST_PAUSE);
        // The first call reads the current status, and the second checks that it has not changed.
        refresh(sources);
        refresh(sources)
    })
}

/// Returns the digests by the members' IDs. `hashes` has the comparable hashes, by their positions in `sources`.
fn digests(
    sources: &[Source<'_>],
    hashes: &BTreeMap<usize, u64>,
    is_at_rest: bool,
) -> BTreeMap<String, Digest> {
    let hashed_revisions: Vec<u64> = hashes
        .keys()
        .map(|index| sources[*index].status.revision)
        .collect();

    let mut digests = BTreeMap::new();
    for (index, source) in sources.iter().enumerate() {
        let hash = hashes.get(&index).copied();
        let last_revision = is_at_rest.then_some(source.status.revision);

        // Even without a hash, a member differs if the same entries have led it to another revision.
        let is_astray = !hashes.is_empty()
            && last_revision.is_some_and(|last| !hashed_revisions.contains(&last));
        if hash.is_some() || is_astray {
            digests.insert(
                source.id.clone(),
                Digest {
                    hash,
                    last_revision,
                },
            );
        }
    }
    digests
}

/// Has a member hash its data up to a revision.
fn hash(source: &Source<'_>, revision: u64) -> Result<(Range, u64), Problem> {
    let request = json!({ "revision": revision });
    let mut client = patient_client(&source.server.url(), source.server)?;
    client.header.clone_from(&source.server.client.header);
    let answer = match client.json("/v3/maintenance/hashkv", Some(&request)) {
        Err(refusal @ Problem::Status(..)) if !refusal.to_string().contains("mvcc: ") => {
            // Fall back on the port for peers. Keep any server error of this request, because it is a failure even if
            // that port then gives the hash.
            let watched = &source.server.client;
            watched.server_errors().append(&mut client.server_errors());

            let is_old_version = matches!(refusal, Problem::Status(404, ..));
            let problem = if is_old_version {
                Problem::Tls("no certificate for peers".into(), PEER_ADVICE)
            } else {
                refusal
            };
            hash_as_peer(source, &request).unwrap_or(Err(problem))?
        }
        answer => answer?,
    };

    let no_hash = || {
        Problem::status(
            200,
            "/v3/maintenance/hashkv",
            "the answer has no hash of this member",
        )
    };
    let latest = number(&answer["header"]["revision"]).filter(|_| is_from(&answer, &source.id));
    let latest = latest.ok_or_else(no_hash)?;
    let range = Range {
        // etcd reports -1 before the first compaction, which is read as 0.
        compact_revision: number(&answer["compact_revision"]).unwrap_or_default(),
        revision: if revision == LATEST { latest } else { revision },
    };
    Ok((range, number(&answer["hash"]).ok_or_else(no_hash)?))
}

/// Asks at the port for peers, where etcd's own check does: etcd 3.4 and early 3.5 give clients a hash only by gRPC.
///
/// `None` if that port wants a certificate and there is none. The attempt would only add an error to the server's log.
fn hash_as_peer(source: &Source<'_>, request: &Value) -> Option<Result<Value, Problem>> {
    let url = source.member.peer_urls.first()?;
    let has_certificates = source.server.tls.cacert.is_some() && source.server.tls.cert.is_some();
    let ask =
        || patient_client(url, source.server)?.json_by("GET", "/members/hashkv", Some(request));
    (url.starts_with("http://") || has_certificates).then(ask)
}

fn patient_client(url: &str, server: &Endpoint) -> Result<Client, Problem> {
    Client::new(url, &server.tls, HASH_TIMEOUT)
        .map_err(|failure| Problem::Unreachable(failure.message))
}

/// Reads a number. etcd's gateway writes those of 64 bits as strings.
fn number(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok())
}
