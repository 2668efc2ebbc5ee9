//! Asks a server what the table of systems says to ask: which system it is, its role, and the members of its cluster.

use std::collections::BTreeMap;

use raftlab_observe::metrics::Page;
use raftlab_observe::{Role, Sample, System};
use serde_json::{Value, json};

use super::client::{Client, Problem, authority};
use super::credentials::Credentials;
use crate::systems::{List, SYSTEMS, api};

/// The fields of an item in a list, as text. Those that it lacks are left out.
type Row = BTreeMap<&'static str, String>;

/// A member of the cluster, as the cluster lists it.
#[derive(Clone, Debug, Default)]
pub struct Member {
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
    /// Set if the list itself shows what is wrong with it: the cause, and the evidence.
    pub fault: Option<(&'static str, &'static str)>,
}

/// Finds out which system answers, without credentials. `None` stands for Prometheus.
pub fn recognize(client: &Client) -> Result<Option<System>, Problem> {
    let (status, page) = client.send("/metrics", None)?;
    if let Some((system, _)) = System::recognize(Page::new(&page)) {
        return Ok(Some(system));
    }
    // Vault comes before the others: it refuses every path that it does not know.
    for (system, api) in SYSTEMS.apis.iter().rev() {
        let Some((path, starts)) = &api.probe else {
            continue;
        };
        let (status, body) = client.send(path, None)?;
        if starts
            .iter()
            .any(|start| format!("{status} {body}").starts_with(start))
        {
            return Ok(Some(*system));
        }
    }
    let unknown = Problem::status(
        status,
        "/metrics",
        if status == 200 {
            "no metrics of Raft"
        } else {
            &page
        },
    );
    client
        .json("/api/v1/query?query=1", None)
        .map(|_| None)
        .or(Err(unknown))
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

fn rows(client: &Client, list: &'static List) -> Result<Vec<Row>, Problem> {
    let answer = ask(client, &list.path)?;
    let items: Vec<&Value> = match list.each.as_ref().map(|each| answer.pointer(each)) {
        None => vec![&answer],
        Some(Some(Value::Object(items))) => items.values().collect(),
        Some(items) => items
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
            .collect(),
    };
    let field = |item: &Value, name: &'static str, at: &str| {
        let value = item.pointer(at).filter(|value| !value.is_null())?;
        let text = value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_string);
        Some((
            name,
            if name.ends_with("peer") {
                authority(&text).to_string()
            } else {
                text
            },
        ))
    };
    let row = |item| {
        list.fields
            .iter()
            .filter_map(|(name, at)| field(item, name, at))
            .collect()
    };
    Ok(items.into_iter().map(row).collect())
}

/// Returns what a server says of itself apart from its metrics. `member_id` is how the list of members knows it.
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
    let member_id = row.remove("id").or(row
        .remove("leader-peer")
        .filter(|_| role == Some(Role::Leader)));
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
pub fn members(client: &Client, system: System) -> Result<Vec<Member>, Problem> {
    let mut all = rows(client, &api(system).members[0])?;
    // A learner that has not started yet is missed by nobody.
    all.retain(|row| row.contains_key("name") || !row.contains_key("learner"));
    // An address that several members advertise, such as that of a load balancer, leads to none of them for sure.
    let urls: Vec<String> = all
        .iter()
        .filter_map(|row| row.get("url").cloned())
        .collect();
    for row in &mut all {
        row.retain(|name, value| {
            *name != "url" || urls.iter().filter(|url| *url == value).count() == 1
        });
    }
    // Only a leader answers the other lists.
    for more in api(system).members[1..]
        .iter()
        .flat_map(|list| rows(client, list))
        .flatten()
    {
        let same = all
            .iter_mut()
            .filter(|row| row.get("peer") == more.get("peer"));
        same.for_each(|row| row.extend(more.clone()));
    }
    // Autopilot removes a dead server within a minute, and then calls the cluster healthy. That looks just like a removal
    // by an operator, but few operators stop at two servers.
    let gossip = api(system).gossip.iter().filter(|_| all.len() < 3);
    let gossip: Vec<Row> = gossip
        .flat_map(|list| rows(client, list))
        .flatten()
        .collect();
    let is_member = |node: &&Row| all.iter().any(|row| row.get("id") == node.get("id"));
    let region = gossip
        .iter()
        .find(is_member)
        .and_then(|node| node.get("region"));
    let is_server = |node: &&Row| node.contains_key("raft") && node.get("region") == region;
    let is_gone = |node: &&Row| {
        node.get("state")
            .is_some_and(|state| state != "1" && state != "alive")
    };
    let fault = Some((
        "server-down",
        "it has failed or left, and the other servers tolerate no failure",
    ));
    let dropped = gossip
        .iter()
        .filter(is_server)
        .filter(is_gone)
        .filter(|node| !is_member(node));
    Ok(all
        .iter()
        .map(member)
        .chain(dropped.map(|node| Member {
            fault,
            ..member(node)
        }))
        .collect())
}

fn member(row: &Row) -> Member {
    let field = |name: &str| row.get(name).cloned();
    // etcd lists IDs as decimal numbers, and writes them in hexadecimal everywhere else.
    let id = field("id").or_else(|| Some(format!("{:x}", field("number")?.parse::<u64>().ok()?)));
    let (id, name) = (
        id.unwrap_or_default(),
        field("name").filter(|name| name != "(unknown)"),
    );
    let is_stale = name.is_none();
    let urls = field("urls").and_then(|urls| serde_json::from_str(&urls).ok());
    let lacks_vote = field("voter").is_some_and(|voter| voter == "false" || voter == "non-voter");
    Member {
        name: name.unwrap_or(id.clone()),
        id,
        peer: field("peer").unwrap_or_default(),
        peer_urls: urls.unwrap_or_else(|| Vec::from_iter(field("peer"))),
        is_learner: lacks_vote || field("learner").is_some_and(|learner| learner == "true"),
        url: field("url"),
        is_reached: field("healthy").map(|healthy| healthy == "true"),
        fault: is_stale.then_some((
            "stale-voters",
            "it is a member, but the cluster knows no such server",
        )),
    }
}
