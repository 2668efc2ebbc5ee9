//! The requests to a server: which system it is, whether it is healthy, and who the members of its cluster are.
//!
//! Every request only reads, although etcd's gateway takes those under `/v3` as POST.

use raftlab_monitoring::System;
use raftlab_monitoring::metrics::Page;
use serde_json::{Value, json};

use super::client::{Client, Problem};
use crate::input::{Finding, system_of};

/// A member of the cluster, as the cluster lists it.
#[derive(Clone, Debug)]
pub struct ListedMember {
    pub id: String,
    /// `None` if it was added, but has never started.
    pub name: Option<String>,
    /// URL or address of its API, if it advertises one.
    pub url: Option<String>,
    /// True if it has no vote.
    pub is_learner: bool,
}

/// The result of a server's own health check.
#[derive(Default)]
pub struct OwnHealth {
    pub has_fault: bool,
    /// The alarms that explain the fault.
    pub alarms: Vec<Finding>,
    /// The requests that it did not answer.
    pub problems: Vec<Problem>,
}

impl ListedMember {
    pub fn name_or_id(&self) -> String {
        self.name.clone().unwrap_or(self.id.clone())
    }
}

/// Finds out which system answers, without credentials. `None` stands for Prometheus.
pub fn recognize(client: &Client) -> Result<Option<System>, Problem> {
    let (status, page) = client.send("/metrics", None)?;
    if let Some(system) = system_of(&Page::new(&page)) {
        return Ok(Some(system));
    }

    let is_prometheus = client.json("/api/v1/query?query=1", None).is_ok();
    if is_prometheus {
        return Ok(None);
    }
    let text = if status == 200 {
        "no metrics of etcd or raftlab"
    } else {
        &page
    };
    Err(Problem::status(status, "/metrics", text))
}

/// Gets a token from etcd for a `user`, which is `name:password`, and gives it to the client.
pub fn log_in(client: &mut Client, user: &str) -> Result<(), Problem> {
    let (name, password) = user.split_once(':').unwrap_or((user, ""));
    let body = json!({"name": name, "password": password});
    let answer = client.json("/v3/auth/authenticate", Some(&body))?;
    client.authorization = text(&answer["token"]);
    Ok(())
}

/// Runs a server's own health check. For etcd, that includes the alarms of its cluster.
pub fn health(client: &Client, system: System) -> OwnHealth {
    let mut problems = Vec::new();
    let mut ask = |path, body| {
        let answer = client.json(path, body);
        answer.map_err(|problem| problems.push(problem)).ok()
    };

    if system != System::Etcd {
        let status = ask("/status", None);
        return OwnHealth {
            has_fault: status.is_some_and(|status| status["leader"].is_null()),
            alarms: Vec::new(),
            problems,
        };
    }

    let no_arguments = json!({});
    let status = ask("/v3/maintenance/status", Some(&no_arguments)).unwrap_or_default();
    let health = ask("/health", None).unwrap_or_default();

    let errors: Vec<String> = items(&status["errors"]).filter_map(text).collect();
    let reasons = errors.iter().cloned().chain(text(&health["reason"]));
    let alarms: Vec<_> = reasons
        .filter_map(|reason| Finding::of_alarm(&reason))
        .collect();
    OwnHealth {
        has_fault: health["health"] == "false" || !errors.is_empty() || !alarms.is_empty(),
        alarms,
        problems,
    }
}

/// Returns the members of a server's cluster.
pub fn members(client: &Client, system: System) -> Result<Vec<ListedMember>, Problem> {
    let mut members: Vec<ListedMember> = if system == System::Etcd {
        let answer = client.json("/v3/cluster/member/list", Some(&json!({})))?;
        items(&answer["members"]).map(member_of_etcd).collect()
    } else {
        let status = client.json("/status", None)?;
        items(&status["members"]["members"])
            .map(member_of_raftlab)
            .collect()
    };

    // A learner that has not started yet is not missing.
    members.retain(|member| member.name.is_some() || !member.is_learner);

    // Drop an address that several members advertise, such as that of a load balancer, because it is not known which of
    // them would answer there.
    let urls: Vec<_> = members.iter().map(|member| member.url.clone()).collect();
    for member in &mut members {
        if urls.iter().filter(|url| **url == member.url).count() > 1 {
            member.url = None;
        }
    }
    Ok(members)
}

fn member_of_etcd(item: &Value) -> ListedMember {
    // etcd lists IDs as decimal numbers, and writes them in hexadecimal everywhere else.
    let number = text(&item["ID"]).and_then(|number| number.parse::<u64>().ok());
    ListedMember {
        id: format!("{:x}", number.unwrap_or_default()),
        name: text(&item["name"]),
        url: text(&item["clientURLs"][0]),
        is_learner: item["isLearner"] == true,
    }
}

fn member_of_raftlab(item: &Value) -> ListedMember {
    ListedMember {
        id: text(&item["server"]).unwrap_or_default(),
        name: text(&item["server"]),
        url: text(&item["http"]),
        is_learner: false,
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_string)
}
