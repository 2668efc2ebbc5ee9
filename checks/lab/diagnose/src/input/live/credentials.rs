//! Credentials, from flags and from the environment variables of `etcdctl`.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use raftlab_common::Failure;

/// Settings for running servers: the time to watch them, and credentials.
#[derive(Clone, Default)]
pub struct Options {
    /// Time for which servers are scraped.
    pub watch: Duration,
    /// Credentials. Each takes precedence over its variable.
    pub credentials: Credentials,
    /// The environment. Of it, the variables of `etcdctl` are read.
    pub variables: BTreeMap<String, String>,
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
    /// Token of Prometheus.
    pub token: Option<String>,
    /// User of etcd, as `name:password`.
    pub user: Option<String>,
}

impl Options {
    fn variable(&self, name: &str) -> Option<String> {
        let value = self.variables.get(name);
        value.filter(|value| !value.is_empty()).cloned()
    }

    /// Returns the addresses that `etcdctl` would use.
    pub(crate) fn addresses(&self) -> Result<Vec<String>, Failure> {
        match self.variable("ETCDCTL_ENDPOINTS") {
            Some(endpoints) => Ok(vec![endpoints]),
            None => Err(Failure::usage(
                "pass a server's address, saved metrics or the directory of a run; or set ETCDCTL_ENDPOINTS",
            )),
        }
    }

    /// Returns the credentials, completed from the variables.
    pub(crate) fn all_credentials(&self) -> Credentials {
        let given = self.credentials.clone();
        let path = |name| self.variable(name).map(PathBuf::from);

        // The password is either part of the user, or in a variable of its own.
        let mut user = given.user.or(self.variable("ETCDCTL_USER"));
        if let Some(user) = &mut user
            && !user.contains(':')
            && let Some(password) = self.variable("ETCDCTL_PASSWORD")
        {
            user.extend([":", &password]);
        }

        Credentials {
            cacert: given.cacert.or(path("ETCDCTL_CACERT")),
            cert: given.cert.or(path("ETCDCTL_CERT")),
            key: given.key.or(path("ETCDCTL_KEY")),
            user,
            ..given
        }
    }
}
