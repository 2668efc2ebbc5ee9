//! `raftlab diagnose`: reads the sources, and prints their diagnosis.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use raftlab_common::Failure;
use raftlab_diagnose::{Credentials, Diagnosis, Input, Options};
use raftlab_terminal::console::{Console, fit};
use raftlab_terminal::{Common, WriteOut};

use crate::live::directory;

/// Arguments of `raftlab diagnose`.
#[derive(Clone, Debug, Args)]
pub struct DiagnoseArgs {
    /// Sources: servers, files, directories, or Prometheus servers.
    #[arg(
        value_name = "SERVER|FILE|DIR|-",
        help = "What to examine: any one server of etcd or raftlab (host:port or a URL), a Prometheus server, the \
                directory of a run or a drill, files with saved metrics, or - for standard input. By default, the \
                address is taken from ETCDCTL_ENDPOINTS"
    )]
    what: Vec<String>,
    /// How long to watch running servers
    #[arg(long = "for", value_name = "TIME", default_value = "5s", value_parser = raftlab_common::duration)]
    duration: Duration,
    /// Certificate of the authority that signed the servers' certificates. The environment variables of etcdctl work too
    #[arg(long, value_name = "FILE", help_heading = "Access")]
    cacert: Option<PathBuf>,
    /// Client certificate
    #[arg(long, value_name = "FILE", help_heading = "Access")]
    cert: Option<PathBuf>,
    /// Key of the client certificate
    #[arg(long, value_name = "FILE", help_heading = "Access")]
    key: Option<PathBuf>,
    /// The name in the servers' certificates, if it differs from the host in their address
    #[arg(long, value_name = "NAME", help_heading = "Access")]
    tls_server_name: Option<String>,
    /// Token for Prometheus
    #[arg(long, help_heading = "Access")]
    token: Option<String>,
    /// User name and password for etcd
    #[arg(long, value_name = "NAME:PASSWORD", help_heading = "Access")]
    user: Option<String>,
}

impl DiagnoseArgs {
    fn options(&self) -> Options {
        let credentials = Credentials {
            cacert: self.cacert.clone(),
            cert: self.cert.clone(),
            key: self.key.clone(),
            server_name: self.tls_server_name.clone(),
            token: self.token.clone(),
            user: self.user.clone(),
        };

        // `std::env::vars` would panic on a variable that is not Unicode.
        let variables = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        Options {
            watch: self.duration,
            credentials,
            variables: variables.collect(),
        }
    }
}

/// Prints the diagnosis. The exit code is 0 only if it has seen no fault.
pub(super) fn diagnose(
    args: &DiagnoseArgs,
    common: &Common,
    console: &Console,
) -> Result<u8, Failure> {
    let input = match args.what.as_slice() {
        [dir] if directory::is_run(Path::new(dir)) => of_run(Path::new(dir))?,
        sources => Input::gather(sources, &args.options(), |note| console.note(note))?,
    };
    let diagnosis = Diagnosis::of(input);

    let text = match common.write_out {
        WriteOut::Json => serde_json::to_string_pretty(&diagnosis).unwrap_or_default() + "\n",
        WriteOut::Simple => format!("{}\n", diagnosis.conclusion),
        WriteOut::Table if common.verbose > 0 => fit(&diagnosis.to_string()),
        WriteOut::Table => fit(&diagnosis.summary()),
    };
    console.print(&text);
    Ok(diagnosis.health.exit_code())
}

/// Reads only the part of a run that an operator would have: its monitoring.
///
/// # Errors
///
/// Returns an error if the run's files are missing or damaged.
pub fn of_run(dir: &Path) -> Result<Input, Failure> {
    let monitoring = directory::load(dir)?.monitoring.without_faults();
    Input::recorded(monitoring)
}
