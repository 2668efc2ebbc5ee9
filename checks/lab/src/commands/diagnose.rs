//! `raftlab diagnose`: reads the sources, and prints their diagnosis.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use raftlab_cli::console::{Console, fit, text_width};
use raftlab_cli::{Common, WriteOut};
use raftlab_diagnose::{Credentials, Diagnosis, Input, Options, Page, Site};
use raftlab_live::directory;
use raftlab_units::{Failure, exit};

/// Arguments of `raftlab diagnose`.
#[derive(Clone, Debug, Args)]
pub struct DiagnoseArgs {
    /// Sources: servers, files, directories, or Prometheus servers.
    #[arg(
        value_name = "SERVER|FILE|DIR|-",
        help = "What to examine: any one server of a cluster (host:port or a URL), files or a directory with logs and \
                metrics, - for standard input, or a Prometheus server. By default, the address is taken from \
                ETCDCTL_ENDPOINTS, CONSUL_HTTP_ADDR, NOMAD_ADDR or VAULT_ADDR"
    )]
    what: Vec<String>,
    /// How long to watch running servers
    #[arg(long = "for", value_name = "TIME", default_value = "5s", value_parser = raftlab_units::duration)]
    duration: Duration,
    /// Do not compare the data of etcd's members. The comparison makes each member read and hash its whole database
    #[arg(long)]
    no_hashes: bool,
    /// The systemd unit that runs the servers. Only needed if the diagnosis cannot find it
    #[arg(
        long,
        value_name = "NAME",
        help_heading = "For the commands of a repair"
    )]
    unit: Option<String>,
    /// The data directory on the affected server's machine. Only needed if the diagnosis cannot find it
    #[arg(long, value_name = "DIR", value_parser = absolute_path, help_heading = "For the commands of a repair")]
    data_dir: Option<String>,
    /// Certificate of the authority that signed the servers' certificates. The environment variables of etcdctl, consul,
    /// nomad and vault work too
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
    /// Token for Consul, Nomad, Vault or Prometheus. Other users of this machine can see a command line, so prefer a
    /// variable such as CONSUL_HTTP_TOKEN
    #[expect(clippy::doc_markdown, reason = "this is the text of --help")]
    #[arg(long, help_heading = "Access")]
    token: Option<String>,
    /// User name and password for etcd
    #[arg(long, value_name = "NAME:PASSWORD", help_heading = "Access")]
    user: Option<String>,
    /// Instead of a diagnosis, print Prometheus alerting rules that detect the same causes
    #[arg(long, value_name = "SYSTEM", value_parser = raftlab_diagnose::SYSTEMS_WITH_ALERTS, conflicts_with = "what")]
    alerts: Option<String>,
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
        let site = Site {
            unit: self.unit.clone(),
            data_dir: self.data_dir.clone(),
        };

        // `std::env::vars` would panic on a variable that is not Unicode.
        let variables = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        Options {
            watch: self.duration,
            credentials,
            variables: variables.collect(),
            skips_hashes: self.no_hashes,
            site,
        }
    }
}

fn absolute_path(path: &str) -> Result<String, &'static str> {
    if path.starts_with('/') {
        Ok(path.to_string())
    } else {
        Err("the path must start with /: it is used on another machine")
    }
}

/// Prints the diagnosis. The exit code is 0 only if it has seen no fault.
pub(super) fn diagnose(
    args: &DiagnoseArgs,
    common: &Common,
    console: &Console,
) -> Result<u8, Failure> {
    if let Some(system) = &args.alerts {
        console.print(&raftlab_diagnose::alerts(system));
        return Ok(exit::OK);
    }

    let input = match args.what.as_slice() {
        [dir] if directory::is_run(Path::new(dir)) => of_run(Path::new(dir))?,
        sources => Input::gather(sources, &args.options(), |note| console.note(note))?,
    };
    let diagnosis = Diagnosis::of(input);

    let page = Page {
        width: text_width(),
        fit,
    };
    let text = match common.write_out {
        WriteOut::Json => serde_json::to_string_pretty(&diagnosis).unwrap_or_default() + "\n",
        WriteOut::Simple => format!("{}\n", diagnosis.conclusion),
        WriteOut::Table if common.verbose > 0 => diagnosis.report(page),
        WriteOut::Table => diagnosis.summary(page),
    };
    console.print(&text);
    Ok(diagnosis.health.exit_code())
}

/// Reads only those parts of a run that an operator would have: its monitoring and the servers' logs.
///
/// # Errors
///
/// Returns an error if the run's files are missing or damaged.
pub fn of_run(dir: &Path) -> Result<Input, Failure> {
    let monitoring = directory::load(dir)?.monitoring.without_faults();
    Ok(Input::recorded(monitoring)?.with_logs(dir))
}
