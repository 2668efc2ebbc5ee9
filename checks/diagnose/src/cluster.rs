//! The members of a cluster as they are now: their addresses, their state, and whether their data agrees.

use std::collections::BTreeMap;

use raftlab_observe::Role;
use serde::Serialize;

use crate::facts::{Facts, grouped, listed};
use crate::input::live::credentials::Credentials;
use crate::setup::Setup;

/// A running cluster. It is empty if only files were read.
#[derive(Default)]
pub struct Cluster {
    /// The members, and after them the other servers that the user named.
    pub members: Vec<Member>,
    /// True if a server listed the members.
    pub is_listed: bool,
    /// True if etcd's alarm CORRUPT is raised.
    pub has_corrupt_alarm: bool,
    /// The revision at which the members' data was hashed, if it was.
    pub revision: Option<u64>,
    /// Set if the data of some member could not be compared: which, and why not.
    pub uncompared: Option<String>,
    /// True if the user has turned the comparison off.
    pub skips_hashes: bool,
    /// The revision up to which the history is compacted, if that is known.
    pub compact_revision: Option<u64>,
}

/// A server of the cluster.
#[derive(Clone, Default, Serialize)]
pub struct Member {
    /// Name in the list of members, or else the one that the evidence uses.
    pub name: String,
    /// ID in the list of members. `None` if it is not listed.
    pub id: Option<String>,
    /// URL for clients.
    pub url: Option<String>,
    /// Its role at the end, if it told one.
    pub role: Option<Role>,
    /// Its state at the end.
    pub state: MemberState,
    /// Summary of its data. `None` if that was not compared.
    pub digest: Option<Digest>,
    /// True if this member has the same data as a majority. `None` if its data was not compared, if no majority agrees,
    /// or if another member is ahead of that majority.
    pub has_good_data: Option<bool>,
    /// True if it gets the log, but has no vote.
    pub is_learner: bool,
    /// Its address for the other servers, with the scheme if the system lists one.
    #[serde(skip)]
    pub(crate) peer_urls: Vec<String>,
    /// The name that the evidence uses.
    #[serde(skip)]
    pub(crate) alias: String,
    /// The settings for TLS with which it was asked.
    #[serde(skip)]
    pub(crate) tls: Credentials,
    #[serde(skip)]
    pub(crate) setup: Setup,
}

/// State of a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
pub enum MemberState {
    /// It answers, and nothing speaks against it.
    #[strum(to_string = "up")]
    Up,
    /// It takes part in Raft, but fails its own health check: for example, because of an alarm.
    #[strum(to_string = "unhealthy")]
    Unhealthy,
    /// It does not answer here, but the cluster has contact with it.
    #[strum(to_string = "up, not seen")]
    Vouched,
    /// It answers, but takes no part in Raft.
    #[strum(to_string = "not voting")]
    Apart,
    /// It does not answer.
    #[strum(to_string = "no answer")]
    Silent,
    /// It was not asked: only its log is known.
    #[default]
    #[strum(to_string = "not asked")]
    Unknown,
}

/// Summary of a member's keys and values. Members with the same data have the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Digest {
    /// Hash up to the revision of the comparison, as `etcdctl endpoint hashkv` prints it.
    pub hash: Option<u64>,
    /// Its latest revision, if all members have applied the same entries. A hash misses a lost write at the very end.
    pub last_revision: Option<u64>,
}

impl Member {
    /// Returns whether it takes part in Raft now.
    pub(crate) fn is_active(&self) -> bool {
        matches!(
            self.state,
            MemberState::Up | MemberState::Unhealthy | MemberState::Vouched
        )
    }

    pub(crate) fn is_voter(&self) -> bool {
        self.id.is_some() && !self.is_learner
    }

    /// Returns whether it leads the cluster that lists it.
    pub(crate) fn leads(&self) -> bool {
        self.role == Some(Role::Leader) && self.is_voter() && self.is_active()
    }
}

impl std::fmt::Debug for Member {
    /// Leaves out the credentials and the command line.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({})", self.name, self.state)
    }
}

impl Cluster {
    /// Returns the servers that the cluster lists.
    pub fn listed(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.id.is_some())
    }

    /// Returns the size of the smallest majority of the voters.
    pub fn majority(&self) -> usize {
        let voters = self.members.iter().filter(|member| member.is_voter());
        voters.count() / 2 + 1
    }

    /// Formats the names of the listed members that take no part in Raft now.
    pub fn inactive_names(&self) -> String {
        let inactive = self.listed().filter(|member| !member.is_active());
        listed(inactive.map(|member| &member.name))
    }

    pub fn has_leader(&self) -> bool {
        let follows = |member: &Member| member.is_active() && member.role == Some(Role::Follower);
        self.listed()
            .any(|member| member.leads() || follows(member))
    }

    /// Returns the members that were compared, grouped by their data.
    pub fn by_digest(&self) -> Vec<(Digest, Vec<&String>)> {
        grouped(
            self.members
                .iter()
                .filter_map(|member| Some((member.digest?, &member.name))),
        )
    }

    /// Returns whether any two members have different data.
    pub fn differs(&self) -> bool {
        self.by_digest().len() > 1
    }

    /// Returns whether every member was compared, and all have the same data.
    pub fn agrees(&self) -> bool {
        self.is_listed
            && self
                .listed()
                .all(|member| member.has_good_data == Some(true))
    }

    /// Returns the members that take part in Raft, and whose data was not compared.
    pub fn unchecked(&self) -> impl Iterator<Item = &Member> {
        let is_compared =
            |member: &Member| member.digest.is_some() || member.has_good_data.is_some();
        self.listed()
            .filter(move |member| member.is_active() && !is_compared(member))
    }

    /// Returns whether the comparison was tried, and has left out a member that works.
    pub fn is_comparison_incomplete(&self) -> bool {
        self.uncompared.is_some() && !self.skips_hashes && self.unchecked().next().is_some()
    }

    /// Returns the digest that a majority shares.
    ///
    /// The majority is one of all voters: two equal hashes among five members prove nothing about the other three.
    pub fn majority_digest(&self) -> Option<Digest> {
        let votes_for = |digest: &Digest| {
            self.members
                .iter()
                .filter(|member| member.is_voter() && member.digest == Some(*digest))
                .count()
        };
        let mut digests = self.members.iter().filter_map(|member| member.digest);
        digests.find(|digest| votes_for(digest) >= self.majority())
    }

    /// Returns the members that are at a later revision than the majority, although they have applied the same entries.
    pub fn ahead(&self) -> Vec<&Member> {
        let Some(common) = self.majority_digest() else {
            return Vec::new();
        };
        let is_ahead = |digest: Digest| digest.last_revision > common.last_revision;
        self.members
            .iter()
            .filter(|member| member.digest.is_some_and(is_ahead))
            .collect()
    }

    /// Stores the digests, by the members' IDs, and marks the data of a majority as good.
    ///
    /// No data is good if a member is ahead of that majority: it may have the only copy of acknowledged writes.
    pub fn set_digests(&mut self, digests: &BTreeMap<String, Digest>) {
        for member in &mut self.members {
            member.digest = member.id.as_ref().and_then(|id| digests.get(id)).copied();
        }

        let good = self.majority_digest().filter(|_| self.ahead().is_empty());
        for member in &mut self.members {
            member.has_good_data = member.digest.zip(good).map(|(digest, good)| digest == good);
        }
    }
}

/// Returns the members of the running cluster, or else the servers that the files show.
pub fn members(facts: &Facts) -> Vec<Member> {
    if !facts.input.cluster.members.is_empty() {
        return facts.input.cluster.members.clone();
    }

    let mut members = Vec::new();
    for server in &facts.servers {
        let (state, role) = match server.samples.last() {
            Some(sample) if sample.reachable => (MemberState::Up, sample.role),
            Some(_) => (MemberState::Silent, None),
            None => (
                MemberState::Unknown,
                server.role_changes.last().map(|change| change.role),
            ),
        };
        members.push(Member {
            name: server.name.clone(),
            state,
            role,
            ..Member::default()
        });
    }
    members
}
