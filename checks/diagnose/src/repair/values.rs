//! The values in commands: IDs, addresses, paths, and the settings for TLS.
//!
//! Most of them come from servers and logs, and end up in a root shell. Those with a character that a shell, `sed` or
//! `printf` would interpret count as unknown.

use std::collections::BTreeMap;
use std::path::{self, PathBuf};
use std::sync::LazyLock;

use regex::Regex;

use super::Situation;
use crate::cluster::{Member, MemberState};
use crate::input::Input;
use crate::input::live::client::authority;
use crate::setup::Supervisor;
use crate::systems::{api, regex};

/// The known values, by the names that `commands.toml` has for them.
pub type Values = BTreeMap<&'static str, String>;

/// Returns all that is known of the server that the evidence calls by this name.
pub fn resolve(name: &str, input: &Input) -> Member {
    let members = &input.cluster.members;
    let is_meant = |member: &&Member| member.alias == name || member.name == name;
    let unknown = || Member {
        name: name.to_string(),
        alias: name.to_string(),
        ..Member::default()
    };
    let mut member = members
        .iter()
        .find(is_meant)
        .cloned()
        .unwrap_or_else(unknown);

    // Combine the settings. The user's flags take precedence over those of the running server, and those over its log.
    let logs = input.logs.iter().filter(|log| log.server == member.alias);
    for log in logs {
        member.setup = member.setup.or(&log.setup);
    }
    if let Some(data_dir) = &input.site.data_dir {
        member.setup.set_data_dir(data_dir);
    }
    if let Some(unit) = &input.site.unit {
        member.setup.supervisor = Supervisor::of_unit(unit);
    }

    // The servers of a cluster are started in the same way, so an unknown supervisor is taken from the others. Their
    // paths may differ, and are not taken over.
    if member.setup.supervisor == Supervisor::Unknown {
        let others = members
            .iter()
            .map(|other| &other.setup)
            .chain(input.logs.iter().map(|log| &log.setup));
        member.setup.supervisor = others
            .map(|setup| setup.supervisor.clone())
            .max()
            .unwrap_or_default();
    }

    // A server that was removed is not in the list of members, so its address and name come from its log.
    if member.id.is_none() {
        if let Some(urls) = &member.setup.peer_url {
            member.peer_urls.extend(urls.split(',').map(String::from));
        }
        member.name = member.setup.name.clone().unwrap_or(member.name);
    }
    member
}

/// Names the machine of a server, as `n2 (10.0.0.2)`.
pub fn machine(server: &Member) -> String {
    let address = server.peer_urls.first().or(server.url.as_ref());
    match address.and_then(|url| authority(url).rsplit_once(':')) {
        Some((host, _)) if !server.name.contains(host) => format!("{} ({host})", server.name),
        _ => server.name.clone(),
    }
}

/// Puts values into a command. Returns the name of the first that is not known as the error.
pub fn fill<'a>(command: &'a str, values: &Values) -> Result<String, &'a str> {
    let mut filled = String::new();
    let mut rest = command;
    while let Some((before, after)) = rest.split_once('{') {
        let (name, after) = after.split_once('}').ok_or(after)?;
        filled.extend([before, values.get(name).ok_or(name)?]);
        rest = after;
    }
    Ok(filled + rest)
}

impl Situation<'_> {
    /// Returns the values for commands about one server.
    pub(super) fn values(&self, server: &Member) -> Values {
        let cluster = &self.input.cluster;
        let good = self.good_member(server);
        let leader = cluster.members.iter().find(|member| member.leads());
        let peer = server
            .peer_urls
            .first()
            .and_then(|url| authority(url).rsplit_once(':'));
        let unit = match &server.setup.supervisor {
            Supervisor::Systemd(unit) => plain(unit),
            Supervisor::K3s => Some("k3s".to_string()),
            Supervisor::Kubeadm | Supervisor::Unknown => None,
        };

        // Under k3s, the data directory counts as unknown: k3s passes its own directory and not that of etcd, and
        // decides by its flags whether it joins or founds a cluster.
        let data_dir = server
            .setup
            .data_dir
            .as_ref()
            .filter(|_| server.setup.supervisor != Supervisor::K3s);
        let learner = if server.is_learner { " --learner" } else { "" };

        let values = [
            ("tool", good.and_then(|member| self.tool(member))),
            (
                "tool-at-leader",
                leader.and_then(|member| self.tool(member)),
            ),
            ("tool-at-server", self.tool(server)),
            (
                "good-id",
                good.filter(|member| self.is_unaffected(member))
                    .and_then(|member| plain(member.id.as_ref()?)),
            ),
            ("id", server.id.as_deref().and_then(plain)),
            ("name", plain(&server.name)),
            ("peer-host", peer.and_then(|(host, _)| plain(host))),
            ("peer-port", peer.and_then(|(_, port)| plain(port))),
            (
                "join-flags",
                plain(&server.peer_urls.join(","))
                    .map(|urls| format!("--peer-urls={urls}{learner}")),
            ),
            ("initial-cluster", self.initial_cluster(server)),
            ("unit", unit),
            ("data-dir", data_dir.and_then(|dir| directory(dir))),
            (
                "wal-path",
                server.setup.wal_dir.as_deref().and_then(directory),
            ),
            (
                "revision",
                cluster.revision.map(|revision| revision.to_string()),
            ),
        ];
        values
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
            .collect()
    }

    fn is_unaffected(&self, member: &Member) -> bool {
        self.affected
            .iter()
            .all(|affected| affected.id != member.id)
    }

    /// Returns the member that commands are sent to and backups are taken from: one with good data, at best the leader.
    fn good_member(&self, server: &Member) -> Option<&Member> {
        let is_usable = |member: &&Member| {
            let answers = matches!(member.state, MemberState::Up | MemberState::Unhealthy);
            answers && member.is_voter() && member.has_good_data != Some(false)
        };
        let usable = self.input.cluster.members.iter().filter(is_usable);
        usable.min_by_key(|member| {
            (
                !self.is_unaffected(member),
                member.id == server.id,
                !member.leads(),
            )
        })
    }

    /// Returns the system's own tool, with the address of a server and the files for TLS.
    fn tool(&self, server: &Member) -> Option<String> {
        let api = api(self.system);
        let url = plain(server.url.as_ref()?)?;
        let file = |file: &Option<PathBuf>| quoted(path::absolute(file.as_ref()?).ok()?.to_str()?);
        let mut settings = vec![("address", Some(url.clone()))];
        if url.starts_with("https://") {
            let tls = &server.tls;
            settings.extend([
                ("cacert", file(&tls.cacert)),
                ("cert", file(&tls.cert)),
                ("key", file(&tls.key)),
            ]);
            settings.push(("server-name", tls.server_name.as_deref().and_then(plain)));
        }

        // etcdctl refuses a flag if the variable for it is set. So pass a setting as a flag only if the user's
        // environment lacks that variable, and otherwise override the variable.
        let mut variables = Vec::new();
        let mut command = vec![api.words.get("tool")?.clone()];
        for (purpose, value) in settings {
            let (Some(value), Some(variable)) = (value, api.variables.get(purpose)) else {
                continue;
            };
            match api
                .flags
                .get(purpose)
                .filter(|_| !self.input.variables.contains(variable))
            {
                Some(flag) => command.push(format!("{flag}={value}")),
                None => variables.push(format!("{variable}={value}")),
            }
        }
        Some([variables, command].concat().join(" "))
    }

    /// Returns the variable that the system's tool needs, if the user passed its secret to the diagnosis by a flag.
    pub(super) fn missing_secret(&self) -> Option<&'static String> {
        let variables = &api(self.system).variables;
        variables
            .get("token")
            .or(variables.get("user"))
            .filter(|_| self.input.has_secret_flag)
    }

    /// Returns etcd's `--initial-cluster` for a server that joins. `None` if no command of ours can set it.
    fn initial_cluster(&self, server: &Member) -> Option<String> {
        let cluster = &self.input.cluster;

        // Under systemd, our command sets it through an environment variable. etcd refuses that variable if there is a
        // conflicting flag, and ignores it if there is a configuration file.
        let mut setups = [server]
            .into_iter()
            .chain(&cluster.members)
            .map(|member| &member.setup);
        let setup = setups.find(|setup| !setup.arguments.is_empty());
        let conflicting_flags = [
            "initial-cluster",
            "initial-cluster-state",
            "config-file",
            "discovery",
            "discovery-srv",
        ];
        let takes_variables = setup.is_some_and(|setup| {
            conflicting_flags
                .iter()
                .all(|flag| setup.flag(flag).is_none())
        });
        if !takes_variables && server.setup.supervisor != Supervisor::Kubeadm {
            return None;
        }

        let mut entries = Vec::new();
        for member in cluster
            .listed()
            .filter(|member| member.id != server.id)
            .chain([server])
        {
            if member.peer_urls.is_empty() {
                return None;
            }
            for url in &member.peer_urls {
                entries.push(format!("{}={url}", member.name));
            }
        }
        plain(&entries.join(","))
    }
}

/// Returns a word that needs no quotes, and cannot be taken for a flag.
fn plain(word: &str) -> Option<String> {
    static PLAIN: LazyLock<Regex> =
        LazyLock::new(|| regex(r"^[A-Za-z0-9/\[][A-Za-z0-9_./:@=,\[\]-]*$"));
    PLAIN.is_match(word).then(|| word.to_string())
}

/// Returns a path as one word of a shell.
fn quoted(path: &str) -> Option<String> {
    let is_printable = !path.contains(|letter: char| letter.is_control() || letter == '\'');
    plain(path).or_else(|| is_printable.then(|| format!("'{path}'")))
}

/// Returns a directory as one word of a shell. A relative one is of no use: the server's working directory is not known.
fn directory(path: &str) -> Option<String> {
    let path = path.trim_end_matches('/');
    if path.starts_with('/') {
        quoted(path)
    } else {
        None
    }
}
