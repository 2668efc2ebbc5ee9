//! `snapshot`: a backup of the store, and a new cluster from it.

use std::fs::{self, DirEntry, File};
use std::io::{self, BufReader, ErrorKind, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{self, Path, PathBuf};

use raftlab_common::shell::ShellCommand;
use raftlab_common::{Failure, os};
use raftlab_core::LogId;
use raftlab_replica::backup::{self, Salvaged};
use raftlab_replica::disk::{
    Directory, Disk, LOST_AND_FOUND, create_durably, replace_file, sync_parent,
};
use raftlab_replica::kv::{RestoreError, Store};
use raftlab_replica::peers::Address;
use raftlab_replica::wal::{Identity, segment_number};
use raftlab_replica::wire::cluster_id;
use serde_json::json;

use super::args::RestoreArgs;
use super::{Context, wal};
use crate::client::Reason;

/// Summary of a snapshot that was saved.
struct Saved {
    keys: usize,
    /// Index of the last entry that it covers.
    index: u64,
    bytes: usize,
}

impl Context<'_> {
    /// Saves a snapshot. The file gets its name only when it is complete and valid.
    pub async fn save_snapshot(&mut self, file: &Path) -> Result<(), Failure> {
        check_outside_log(file)?;

        let temporary = temporary_name(file);
        let saved = self.download_and_check(&temporary, file).await;
        if saved.is_err() {
            let _ = fs::remove_file(&temporary);
        }

        let Saved { keys, index, bytes } = saved?;
        let text = format!(
            "saved {keys} keys up to index {index} ({bytes} bytes) to {}",
            file.display()
        );
        self.print(
            json!({ "keys": keys, "index": index, "bytes": bytes }),
            &text,
        )
    }

    /// Downloads a snapshot to `temporary`, checks it, and renames it to `file`.
    async fn download_and_check(&self, temporary: &Path, file: &Path) -> Result<Saved, Failure> {
        let bytes = self.download(temporary).await?;
        let consequence = "the server sent an invalid snapshot, which was not saved";
        let (store, _) = read(temporary, consequence)?;

        let failed = |error| Failure::at(file, &error);
        os::rename(temporary, file).map_err(failed)?;
        sync_parent(file).map_err(failed)?;
        Ok(Saved {
            keys: store.len(),
            index: store.applied().index.0,
            bytes,
        })
    }

    /// Writes the leader's snapshot to a file as it arrives, and returns its length. The timeout applies to each piece,
    /// so that a store of any size can be saved.
    async fn download(&self, path: &Path) -> Result<usize, Failure> {
        let failed = |error| Failure::at(path, &error);
        let mut file = os::recreate_private(path).map_err(failed)?;
        let mut client = self.client()?;
        let mut stream = client.snapshot().await?;

        let mut bytes = 0;
        loop {
            let Ok(next) = tokio::time::timeout(self.flags.timeout, stream.next()).await else {
                let silence = Reason::NoResponse {
                    server: client.server(),
                    waited: self.flags.timeout,
                };
                return Err(silence.into());
            };
            let Some(piece) = next? else {
                break;
            };
            file.write_all(&piece).map_err(failed)?;
            bytes += piece.len();
        }

        file.sync_all().map_err(failed)?;
        Ok(bytes)
    }

    /// Saves a snapshot from the log of a stopped server, which is in `dir`.
    pub fn salvage_snapshot(&mut self, file: &Path, dir: &Path) -> Result<(), Failure> {
        check_outside_log(file)?;
        let Salvaged { store, refusal } = backup::from_log(&wal::open(dir)?).map_err(|error| {
            Failure::data(format!(
                "no snapshot was saved from {}: {error}",
                dir.display()
            ))
        })?;
        if let Some(proof) = refusal {
            self.note(&format!(
                "warning: {proof}. Use this snapshot only if no server has newer data"
            ));
        }

        let keys = store.len();
        let LogId { term, index } = store.applied();
        let bytes = write(file, store).map_err(|error| Failure::at(file, &error))?;

        self.note(
            "The snapshot has everything in this server's log, also writes that were never\n\
             acknowledged. It lacks those that only other servers received. If several\n\
             servers have data, use the snapshot with the highest term, then highest index.",
        );
        let text = format!(
            "saved {keys} keys up to term {term}, index {index} ({bytes} bytes) to {}",
            file.display()
        );
        self.print(
            json!({ "keys": keys, "term": term, "index": index, "bytes": bytes }),
            &text,
        )
    }

    /// Creates the directories of one server of a new cluster, and prints the command that starts it.
    pub fn restore_snapshot(&mut self, args: &RestoreArgs) -> Result<(), Failure> {
        let RestoreArgs {
            file,
            name,
            data_dir,
            initial_cluster,
            wal_dir,
            ..
        } = args;

        // Check everything before the first write.
        let address = initial_cluster.get(*name).ok_or_else(|| {
            Failure::usage(format!(
                "--name {name} is not in --initial-cluster {initial_cluster}: add it"
            ))
        })?;
        check_server_flags(&args.server_flags)?;
        check_empty("--data-dir", data_dir)?;
        if let Some(wal_dir) = wal_dir {
            check_empty("--wal-dir", wal_dir)?;
            if path::absolute(wal_dir).ok() == path::absolute(data_dir).ok() {
                return Err(Failure::usage(
                    "--wal-dir is the data directory: choose another one, or leave it out",
                ));
            }
        }

        let (store, checksum) = read(file, &format!("{} was not restored", file.display()))?;
        let keys = store.len();
        let last = store.applied();

        // Write the token before the log. If the restore is interrupted, the token makes a server refuse to start from
        // the incomplete directory.
        let token = backup::token(last, checksum, initial_cluster);
        let failed = |error| Failure::at(data_dir, &error);
        create_durably(data_dir).map_err(failed)?;
        replace_file(&data_dir.join(backup::TOKEN_FILE), format!("{token}\n")).map_err(failed)?;

        let log_dir = wal_dir.clone().unwrap_or_else(|| data_dir.join("log"));
        let disk = Directory::open(&log_dir).map_err(|error| Failure::at(&log_dir, &error))?;
        let identity = Identity {
            cluster: cluster_id(&token),
            server: *name,
        };
        backup::restore(disk, identity, store, initial_cluster)?;

        self.note(&format!(
            "restored {keys} keys up to index {} to {}\n\
             Restore the same file for every server, and start each with its command:",
            last.index,
            data_dir.display()
        ));
        let command = start_command(args, &address, &token);
        self.print(
            json!({ "keys": keys, "index": last.index, "token": token, "command": command }),
            &command,
        )
    }
}

/// Writes a store to a file, and returns its length. The file gets its name only when it is complete.
fn write(path: &Path, store: Store) -> io::Result<usize> {
    let temporary = temporary_name(path);
    let mut file = os::recreate_private(&temporary)?;
    let mut bytes = 0;
    for piece in store.into_pieces() {
        file.write_all(&piece)?;
        bytes += piece.len();
    }

    file.sync_all()?;
    os::rename(&temporary, path)?;
    sync_parent(path)?;
    Ok(bytes)
}

fn temporary_name(path: &Path) -> PathBuf {
    format!("{}.tmp", path.display()).into()
}

/// Reads a store from a file. `consequence` begins the error message if it is invalid.
fn read(path: &Path, consequence: &str) -> Result<(Store, [u8; 4]), Failure> {
    let file = File::open(path).map_err(|error| Failure::at(path, &error))?;
    Store::restore(BufReader::new(file), &Store::default()).map_err(|error| match error {
        RestoreError::Io(error) => Failure::at(path, &error),
        invalid => Failure::data(format!("{consequence}: {invalid}")),
    })
}

/// Refuses a file in a directory with a server's log, where it could replace a part of that log.
fn check_outside_log(file: &Path) -> Result<(), Failure> {
    let absolute = path::absolute(file).map_err(|error| Failure::at(file, &error))?;
    let Some(dir) = absolute.parent() else {
        return Ok(());
    };
    let names = Directory::open_unlocked(dir)
        .and_then(|disk| disk.names())
        .unwrap_or_default();
    if names.iter().any(|name| segment_number(name).is_some()) {
        return Err(Failure::usage(format!(
            "{} contains the log of a server: save the snapshot somewhere else",
            dir.display()
        )));
    }
    Ok(())
}

/// Refuses flags for the server that would contradict the restore.
fn check_server_flags(words: &[String]) -> Result<(), Failure> {
    for word in words {
        let flag = word.split_once('=').map_or(word.as_str(), |(flag, _)| flag);
        match flag {
            "--name" | "--data-dir" | "--wal-dir" | "--initial-cluster" => {
                return Err(Failure::usage(format!(
                    "the restore needs to know {flag}: put it before `--`"
                )));
            }
            "--initial-cluster-token" | "--initial-cluster-state" => {
                return Err(Failure::usage(format!(
                    "a restore starts a new cluster with its own token: remove {flag}"
                )));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Refuses a directory that has any content, apart from what a new file system has.
fn check_empty(flag: &str, dir: &Path) -> Result<(), Failure> {
    let mut entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(Failure::at(dir, &error)),
    };

    let is_lost_and_found =
        |entry: io::Result<DirEntry>| entry.is_ok_and(|entry| entry.file_name() == LOST_AND_FOUND);
    if entries.all(is_lost_and_found) {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "{flag} {} is not empty: choose a new directory, or move this one elsewhere",
        dir.display()
    )))
}

/// Returns the command that starts the restored server. Unless the user's flags say otherwise, it listens for clients on
/// loopback.
fn start_command(args: &RestoreArgs, address: &Address, token: &str) -> String {
    let Address { peer, http } = address;
    let listen_peer = peer
        .socket_addr()
        .unwrap_or(SocketAddr::from((Ipv4Addr::UNSPECIFIED, peer.port())));
    // Without a client address, derive the port from the name: n1 gets 9001, the client's default endpoint.
    let http_port = match http {
        Some(http) => http.port().into(),
        None => 9000 + args.name.0 % 1000,
    };
    let defaults = [
        ("--listen-peer", listen_peer.to_string()),
        ("--listen-http", format!("127.0.0.1:{http_port}")),
    ];

    let mut command = ShellCommand::new("raftlab-server")
        .flag("--name", args.name)
        .path("--data-dir", &args.data_dir);
    if let Some(wal_dir) = &args.wal_dir {
        command = command.path("--wal-dir", wal_dir);
    }
    for (flag, value) in defaults {
        let is_given = args.server_flags.iter().any(|word| word.starts_with(flag));
        if !is_given {
            command = command.flag(flag, value);
        }
    }
    command
        .flag("--initial-cluster", &args.initial_cluster)
        .flag("--initial-cluster-token", token)
        .words(&args.server_flags)
        .to_string()
}
