//! Asks a server what the table of systems says to ask: which system it is, its role, and the members of its cluster.

use std::collections::BTreeMap;

use raftlab_observe::metrics::Page;
use raftlab_observe::{Role, Sample, System};
use serde_json::{Value, json};

use super::client::{Client, Problem, authority};
use super::credentials::Credentials;
use crate::names::CauseName;
use crate::systems::{List, SYSTEMS, api};

/// The fields of an item in a list, as text. Those that it lacks are left out.
type Row = BTreeMap<&'static str, String>;

/// A member of the cluster, as the cluster lists it.
#[derive(Clone, Debug, Default)]
pub struct ListedMember {
    pub id: String,
    pub name: String,
    /// Host and port at which the other servers reach it.
    pub peer: String,
    /// The same as URLs, if the system lists those.
    pub peer_urls: Vec<String>,
    /// True if it has no vote.
    pub is_learner: bool,
    /// URL or address of its API, if it advertises one.
    pub url: Option<String>,
    /// True if its cluster has contact with it. `None` if no server can tell.
    pub is_reached: Option<bool>,
    /// Set if the list itself shows what is wrong with it.
    pub fault: Option<MemberFault>,
}

/// The reason why a member is missing.
#[derive(Clone, Copy, Debug)]
pub struct MemberFault {
    pub cause: CauseName,
    pub evidence: &'static str,
}

/// Finds out which system answers, without credentials. `None` stands for Prometheus.
pub fn recognize(client: &Client) -> Result<Option<System>, Problem> {
    let (status, page) = client.send("/metrics", None)?;
    if let Some((system, _)) = System::recognize(Page::new(&page)) {
        return Ok(Some(system));
    }

    // Probe the systems in reverse order, so that Vault comes before Consul: Vault refuses every path that it does not
    // know.
    for (system, api) in SYSTEMS.apis.iter().rev() {
        let Some((path, expected_starts)) = &api.probe else {
            continue;
        };
        let (status, body) = client.send(path, None)?;
        let answer = format!("{status} {body}");
        if expected_starts
            .iter()
            .any(|start| answer.starts_with(start))
        {
            return Ok(Some(*system));
        }
    }

    let is_prometheus = client.json("/api/v1/query?query=1", None).is_ok();
    if is_prometheus {
        return Ok(None);
    }
    let text = if status == 200 {
        "no metrics of Raft"
    } else {
        &page
    };
    Err(Problem::status(status, "/metrics", text))
}

/// Gives a client the token for its system. etcd hands one out for a name and a password.
pub fn log_in(
    client: &mut Client,
    system: System,
    credentials: Credentials,
) -> Result<(), Problem> {
    let mut token = credentials.token;
    if let Some(user) = credentials
        .user
        .filter(|_| api(system).variables.contains_key("user"))
    {
        let (name, password) = user.split_once(':').unwrap_or((&user, ""));
        let body = json!({"name": name, "password": password});
        token = client.json("/v3/auth/authenticate", Some(&body))?["token"]
            .as_str()
            .map(str::to_string);
    }
    client.header = api(system).header.clone().zip(token);
    Ok(())
}

/// Returns the JSON at a path.
pub fn ask(client: &Client, path: &str) -> Result<Value, Problem> {
    client.json(path, path.starts_with("/v3/").then_some(&json!({})))
}

/// Asks for a list, and picks the fields that the table names from each of its items.
fn rows(client: &Client, list: &'static List) -> Result<Vec<Row>, Problem> {
    let answer = ask(client, &list.path)?;
    let items: Vec<&Value> = match &list.each {
        None => vec![&answer],
        Some(pointer) => match answer.pointer(pointer) {
            Some(Value::Object(items)) => items.values().collect(),
            Some(Value::Array(items)) => items.iter().collect(),
            _ => Vec::new(),
        },
    };
    Ok(items.into_iter().map(|item| row(item, list)).collect())
}

fn row(item: &Value, list: &'static List) -> Row {
    let mut row = Row::new();
    for (name, pointer) in &list.fields {
        let mut text = match item.pointer(pointer) {
            None | Some(Value::Null) => continue,
            Some(Value::String(text)) => text.clone(),
            Some(value) => value.to_string(),
        };
        if name.ends_with("peer") {
            text = authority(&text).to_string();
        }
        row.insert(name, text);
    }
    row
}

/// Asks a server for its status, and returns its role, term and commit index as a sample. The sample's `member_id` is
/// the ID or address under which the server appears in the list of members.
pub fn status(client: &Client, system: System) -> Result<Sample, Problem> {
    let Some(list) = &api(system).status else {
        return Ok(Sample::default());
    };
    let mut row = rows(client, list)?.remove(0);

    // An agent that is no server has no role.
    let role = row.get("role").map(|role| match role.as_str() {
        "Leader" | "true" => Role::Leader,
        _ if row.get("leader").is_none_or(String::is_empty) => Role::PreCandidate,
        _ => Role::Follower,
    });
    let mut member_id = row.remove("id");
    if member_id.is_none() && role == Some(Role::Leader) {
        member_id = row.remove("leader-peer");
    }

    let number = |name| row.get(name)?.parse().ok();
    Ok(Sample {
        role,
        term: number("term"),
        commit: number("commit"),
        member_id,
        ..Sample::default()
    })
}

/// Returns the members of a server's cluster.
pub fn members(client: &Client, system: System) -> Result<Vec<ListedMember>, Problem> {
    let lists = &api(system).members;
    let mut listed = rows(client, &lists[0])?;
    // Leave out a learner without a name. It has not started yet, so it should not be reported as missing.
    listed.retain(|row| row.contains_key("name") || !row.contains_key("learner"));

    // Drop an address that several members advertise, such as that of a load balancer, because it is not known which of
    // them would answer there.
    let urls: Vec<String> = listed
        .iter()
        .filter_map(|row| row.get("url").cloned())
        .collect();
    for row in &mut listed {
        let sharers = urls.iter().filter(|url| row.get("url") == Some(url));
        if sharers.count() > 1 {
            row.remove("url");
        }
    }

    // The other lists add details. Only a leader answers them, so an error is normal.
    for list in &lists[1..] {
        for details in rows(client, list).unwrap_or_default() {
            for row in &mut listed {
                if row.get("peer") == details.get("peer") {
                    row.extend(details.clone());
                }
            }
        }
    }

    // Autopilot removes a dead server within a minute, and then calls the cluster healthy. That looks just like a
    // removal by an operator, but few operators would shrink a cluster to two servers. So with fewer than three
    // members, the servers that were dropped count as missing members.
    let mut members: Vec<ListedMember> = listed.iter().map(member).collect();
    if listed.len() < 3
        && let Some(list) = &api(system).gossip
    {
        let nodes = rows(client, list).unwrap_or_default();
        members.extend(dropped_servers(&nodes, &listed));
    }
    Ok(members)
}

/// Returns the servers of the same region that gossip knows as failed or left, and that are no longer members.
fn dropped_servers(nodes: &[Row], members: &[Row]) -> Vec<ListedMember> {
    let is_member = |node: &Row| members.iter().any(|row| row.get("id") == node.get("id"));
    let region = nodes
        .iter()
        .find(|node| is_member(node))
        .and_then(|node| node.get("region"));

    let mut dropped = Vec::new();
    for node in nodes {
        let is_server = node.contains_key("raft") && node.get("region") == region;
        let is_gone = node
            .get("state")
            .is_some_and(|state| state != "1" && state != "alive");
        if is_server && is_gone && !is_member(node) {
            let fault = Some(MemberFault {
                cause: CauseName::ServerDown,
                evidence: "it has failed or left, and the other servers tolerate no failure",
            });
            dropped.push(ListedMember {
                fault,
                ..member(node)
            });
        }
    }
    dropped
}

fn member(row: &Row) -> ListedMember {
    let field = |name: &str| row.get(name).cloned();

    // etcd lists IDs as decimal numbers, and writes them in hexadecimal everywhere else.
    let number = field("number").and_then(|number| number.parse::<u64>().ok());
    let id = field("id")
        .or(number.map(|number| format!("{number:x}")))
        .unwrap_or_default();

    let name = field("name").filter(|name| name != "(unknown)");
    let fault = name.is_none().then_some(MemberFault {
        cause: CauseName::StaleVoters,
        evidence: "it is a member, but the cluster knows no such server",
    });

    let urls = field("urls").and_then(|urls| serde_json::from_str(&urls).ok());
    let lacks_vote = field("voter").is_some_and(|voter| voter == "false" || voter == "non-voter");
    ListedMember {
        name: name.unwrap_or(id.clone()),
        id,
        peer: field("peer").unwrap_or_default(),
        peer_urls: urls.unwrap_or_else(|| Vec::from_iter(field("peer"))),
        is_learner: lacks_vote || field("learner").is_some_and(|learner| learner == "true"),
        url: field("url"),
        is_reached: field("healthy").map(|healthy| healthy == "true"),
        fault,
    }
}
