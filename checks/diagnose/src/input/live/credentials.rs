//! Credentials, from flags and from the environment variables of each system's own tool.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use raftlab_observe::System;
use raftlab_units::Failure;

use crate::facts::listed;
use crate::systems::{SYSTEMS, api};

/// Length of the shortest secret that is looked for in the output. The gaps left by a shorter one would give it away.
const SECRET_BYTES_MIN: usize = 8;

/// Settings for running servers: the time to watch them, and credentials.
#[derive(Clone, Default)]
pub struct Options {
    /// Time for which servers are scraped.
    pub watch: Duration,
    /// Credentials for any system. Each takes precedence over its variable.
    pub credentials: Credentials,
    /// The environment. Of it, the variables of `etcdctl`, `consul`, `nomad` and `vault` are read.
    pub variables: BTreeMap<String, String>,
    /// True if the data of etcd's members is not compared. To hash it, each member reads its whole database.
    pub skips_hashes: bool,
    /// Settings of the affected server, for the commands of a repair.
    pub site: Site,
}

/// Settings of a server, as given by the user. Each takes precedence over what servers and logs show.
#[derive(Clone, Default)]
pub struct Site {
    /// Name of its unit of systemd.
    pub unit: Option<String>,
    /// Absolute path of its data directory, on its own machine.
    pub data_dir: Option<String>,
}

/// Certificates, token and password of a client.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Credentials {
    /// PEM file with the authorities that sign the servers' certificates. Without it, those of the machine count.
    pub cacert: Option<PathBuf>,
    /// PEM file with the client's certificate.
    pub cert: Option<PathBuf>,
    /// PEM file with the key of that certificate.
    pub key: Option<PathBuf>,
    /// Name that the servers' certificates must have, if not the host of their address.
    pub server_name: Option<String>,
    /// Token of Consul, Nomad, Vault or Prometheus.
    pub token: Option<String>,
    /// User of etcd, as `name:password`.
    pub user: Option<String>,
}

impl Options {
    /// Returns the value of the variable that a system's tool has for a purpose.
    fn variable(&self, system: System, purpose: &str) -> Option<String> {
        self.variables
            .get(api(system).variables.get(purpose)?)
            .filter(|value| !value.is_empty())
            .cloned()
    }

    /// Returns the addresses in the variable of the one tool that has any.
    pub(crate) fn addresses(&self) -> Result<Vec<String>, Failure> {
        let set: Vec<_> = System::ALL
            .into_iter()
            .filter_map(|system| self.variable(system, "address"))
            .collect();
        let names = listed(
            SYSTEMS
                .apis
                .values()
                .filter_map(|api| api.variables.get("address")),
        );
        let advice = format!(
            "pass a server's address, a log, or - for standard input; or set just one of {names}"
        );
        if set.len() == 1 {
            Ok(set)
        } else {
            Err(Failure::usage(advice))
        }
    }

    /// Returns the credentials for a system.
    pub(crate) fn credentials(&self, system: System) -> Credentials {
        let given = self.credentials.clone();
        let variable = |purpose| self.variable(system, purpose);

        let token_file =
            variable("token-file").or(variable("home").map(|home| home + "/.vault-token"));
        let saved_token = || Some(fs_err::read_to_string(token_file?).ok()?.trim().to_string());

        // The password is either part of the user, or in a variable of its own.
        let mut user = given.user.or(variable("user"));
        if let Some(user) = &mut user
            && !user.contains(':')
            && let Some(password) = variable("password")
        {
            user.extend([":", &password]);
        }

        Credentials {
            cacert: given.cacert.or(variable("cacert").map(PathBuf::from)),
            cert: given.cert.or(variable("cert").map(PathBuf::from)),
            key: given.key.or(variable("key").map(PathBuf::from)),
            server_name: given.server_name.or(variable("server-name")),
            token: given.token.or(variable("token")).or_else(saved_token),
            user,
        }
    }

    /// Returns the settings for TLS that may fit a server of unknown kind, those with files first.
    pub(crate) fn for_tls(&self) -> Vec<Credentials> {
        let tls = |system| Credentials {
            token: None,
            user: None,
            ..self.credentials(system)
        };
        let mut all = System::ALL.map(tls).to_vec();
        all.sort_by_key(|tls| tls.cacert.is_none() && tls.cert.is_none());
        all.dedup();
        all
    }

    /// Returns whether the user's settings say that the servers of a system speak TLS.
    pub(crate) fn expects_tls(&self, system: System) -> bool {
        self.variable(system, "tls").is_some_and(|on| on != "false")
            || self.credentials(system).cacert.is_some()
    }

    /// Returns all tokens and passwords that a server could repeat in an answer or in its log.
    pub(crate) fn secrets(&self) -> Vec<String> {
        let mut secrets = Vec::new();
        for system in System::ALL {
            let Credentials { token, user, .. } = self.credentials(system);
            secrets.extend(token);
            if let Some((_, password)) = user.unwrap_or_default().split_once(':') {
                secrets.push(password.to_string());
            }
        }
        secrets.retain(|secret| secret.len() >= SECRET_BYTES_MIN);
        secrets
    }
}
