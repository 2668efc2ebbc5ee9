//! How a server is installed: what starts it, and where its data is.
//!
//! Commands that stop a server or move its data depend on this. Nothing is guessed: without evidence, the step is printed
//! in words.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;

use crate::systems::regex;

/// Programs whose journal shows that systemd runs them, in a unit of the same name.
const SERVICES: [&str; 4] = ["etcd", "consul", "nomad", "vault"];

/// Starts of the lines in which etcd prints its settings: in its plain format, and in JSON.
const SETTINGS: [&str; 4] = [
    "embed: ",
    "pkg/flags: ",
    "starting an etcd server",
    "Running: ",
];

/// The program that starts a server. Later ones are more specific: k3s runs under systemd, too.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Supervisor {
    #[default]
    Unknown,
    /// systemd, with the name of the unit.
    Systemd(String),
    /// The kubelet, from the manifest that kubeadm has written.
    Kubeadm,
    /// k3s, which has etcd built in.
    K3s,
}

/// The known settings of one server.
#[derive(Clone, Debug, Default)]
pub struct Setup {
    pub supervisor: Supervisor,
    /// Its command line. Empty if that is not known.
    pub arguments: Vec<String>,
    pub name: Option<String>,
    pub peer_url: Option<String>,
    pub data_dir: Option<String>,
    pub wal_dir: Option<String>,
}

impl Setup {
    /// Reads a command line of etcd, or of the program that contains it.
    pub fn of_arguments(arguments: Vec<String>) -> Setup {
        let supervisor = arguments
            .iter()
            .map(|argument| Supervisor::of_text(argument))
            .max();
        let mut setup = Setup {
            supervisor: supervisor.unwrap_or_default(),
            arguments,
            ..Setup::default()
        };

        // With a configuration file, etcd ignores its flags.
        if setup.flag("config-file").is_none() {
            setup.data_dir = setup.flag("data-dir");
            setup.wal_dir = setup.flag("wal-dir");
        }
        setup
    }

    /// Returns the last value of a flag, in any of Go's spellings. The value of a switch is empty.
    pub fn flag(&self, name: &str) -> Option<String> {
        let mut value = None;
        for (index, argument) in self.arguments.iter().enumerate() {
            if !argument.starts_with('-') {
                continue;
            }
            let Some(rest) = argument.trim_start_matches('-').strip_prefix(name) else {
                continue;
            };

            if let Some(attached) = rest.strip_prefix('=') {
                value = Some(attached.to_string());
            } else if rest.is_empty() {
                let next = self
                    .arguments
                    .get(index + 1)
                    .filter(|next| !next.starts_with('-'));
                value = Some(next.cloned().unwrap_or_default());
            }
        }
        value
    }

    /// Notes what a line of the server's log shows. `program` is the writer of the line, according to the journal.
    pub fn read_line(&mut self, text: &str, program: Option<&str>) {
        static UNIT: LazyLock<Regex> = LazyLock::new(|| {
            regex(r"^(?:Started )?((?:etcd|consul|nomad|vault|k3s)[\w@-]*)\.service")
        });

        match program {
            Some("k3s") => self.supervisor = Supervisor::K3s,
            // The messages of systemd have the unit's real name.
            Some("systemd") if self.supervisor < Supervisor::Kubeadm => {
                if let Some(found) = UNIT.captures(text) {
                    self.supervisor = Supervisor::of_unit(&found[1]);
                }
            }
            Some(program)
                if self.supervisor == Supervisor::Unknown && SERVICES.contains(&program) =>
            {
                self.supervisor = Supervisor::of_unit(program);
            }
            _ => {}
        }
        if SETTINGS.iter().any(|start| text.starts_with(start)) {
            self.read_settings(text);
        }
    }

    fn read_settings(&mut self, text: &str) {
        static SETTING: LazyLock<Regex> = LazyLock::new(|| {
            let plain =
                "^embed: (name|data dir|dedicated WAL dir|initial advertise peer URLs) = (.+)$";
            let json = r#" (name|data-dir|wal-dir|initial-advertise-peer-urls)=(?:\[")?([^ "]+)"#;
            let variable = "^pkg/flags: .* (ETCD_INITIAL_ADVERTISE_PEER_URLS)=(.+)$";
            regex(&format!("{plain}|{json}|{variable}"))
        });

        if let Some((_, list)) = text
            .strip_prefix("Running: ")
            .and_then(|rest| rest.split_once("args="))
        {
            // Each start replaces the settings of the one before.
            let started = Setup::of_arguments(serde_json::from_str(list).unwrap_or_default());
            let supervisor = started.supervisor.clone().max(self.supervisor.clone());
            *self = Setup {
                supervisor,
                ..started
            };
            return;
        }

        self.supervisor = Supervisor::of_text(text).max(self.supervisor.clone());
        for found in SETTING.captures_iter(text) {
            // The expression ends a JSON value at its first space. If the next word is not another `name=value`, the
            // value was cut short, and counts as unknown.
            let next_word = text[found.get_match().end()..].split(' ').nth(1);
            let is_whole = next_word.is_none_or(|word| word.contains('='));
            let (_, [name, value]) = found.extract();
            let setting = match name {
                "name" => &mut self.name,
                "data dir" | "data-dir" => &mut self.data_dir,
                "dedicated WAL dir" | "wal-dir" => &mut self.wal_dir,
                _ => &mut self.peer_url,
            };
            *setting = is_whole.then(|| value.to_string());
        }
    }

    /// Sets the absolute path of the data directory. If a relative path was known, the two together reveal the working
    /// directory, which is then used to make the other paths absolute.
    pub fn set_data_dir(&mut self, absolute: &str) {
        if let Some(relative) = &self.data_dir
            && !relative.starts_with('/')
        {
            let suffix = format!(
                "/{}",
                relative.trim_start_matches("./").trim_end_matches('/')
            );
            if let Some(working_dir) = absolute.trim_end_matches('/').strip_suffix(&suffix) {
                self.resolve_paths(Path::new(&format!("{working_dir}/")));
            }
        }
        self.data_dir = Some(absolute.to_string());
    }

    /// Makes relative paths absolute, given the server's working directory.
    pub fn resolve_paths(&mut self, working_dir: &Path) {
        for dir in [&mut self.data_dir, &mut self.wal_dir]
            .into_iter()
            .flatten()
            .filter(|dir| !dir.is_empty())
        {
            *dir = working_dir.join(&dir).display().to_string();
        }
    }

    /// Returns the working directory of the process on this machine that has this command line.
    pub fn local_working_dir(&self) -> Option<PathBuf> {
        let command_line = self.arguments.join("\0") + "\0";
        let our_mounts = fs::read_link("/proc/self/ns/mnt").ok()?;
        fs::read_dir("/proc").ok()?.flatten().find_map(|process| {
            let path = process.path();
            if fs::read_to_string(path.join("cmdline")).ok()? != command_line {
                return None;
            }

            // The paths in a container are not those of the machine.
            if fs::read_link(path.join("ns/mnt")).ok()? != our_mounts {
                return None;
            }
            fs::read_link(path.join("cwd")).ok()
        })
    }

    /// Returns these settings, completed by those from another source.
    pub fn or(self, other: &Setup) -> Setup {
        Setup {
            supervisor: self.supervisor.max(other.supervisor.clone()),
            arguments: if self.arguments.is_empty() {
                other.arguments.clone()
            } else {
                self.arguments
            },
            name: self.name.or(other.name.clone()),
            peer_url: self.peer_url.or(other.peer_url.clone()),
            data_dir: self.data_dir.or(other.data_dir.clone()),
            wal_dir: self.wal_dir.or(other.wal_dir.clone()),
        }
    }
}

impl Supervisor {
    pub fn of_unit(unit: &str) -> Supervisor {
        match unit.trim_end_matches(".service") {
            "k3s" => Supervisor::K3s,
            name => Supervisor::Systemd(name.to_string()),
        }
    }

    /// Recognizes k3s and kubeadm by the paths that they choose.
    pub fn of_text(text: &str) -> Supervisor {
        if text.contains("/var/lib/rancher/k3s/")
            || text.ends_with("/k3s")
            || text.ends_with("/k3s server")
        {
            Supervisor::K3s
        } else if text.contains("/etc/kubernetes/pki/etcd/") {
            Supervisor::Kubeadm
        } else {
            Supervisor::Unknown
        }
    }

    /// Returns the unit in which systemd runs a program on this machine.
    pub fn of_local_process(program: &str) -> Option<Supervisor> {
        fs::read_dir("/proc").ok()?.flatten().find_map(|process| {
            let read = |file: &str| fs::read_to_string(process.path().join(file)).ok();
            if read("comm")?.trim() != program {
                return None;
            }
            let groups = read("cgroup")?;

            // A server that was started by hand is in the unit of the terminal, which must not be stopped.
            let mut units = groups
                .lines()
                .filter_map(|line| line.rsplit('/').next()?.strip_suffix(".service"));
            units
                .find(|unit| unit.contains(program))
                .map(Supervisor::of_unit)
        })
    }
}
