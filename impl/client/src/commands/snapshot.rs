//! `snapshot`: a backup of the store, and a new cluster from it.

use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use raftlab_core::LogId;
use raftlab_node::disk::{Directory, create_durably, sync_parent};
use raftlab_node::kv::{RestoreError, Store};
use raftlab_node::peers::Address;
use raftlab_node::snapshots::{RESTORING, bootstrap};
use raftlab_node::wal::Identity;
use raftlab_node::wire::cluster_id;
use raftlab_units::Failure;
use serde_json::json;

use super::Context;
use super::args::RestoreArgs;
use crate::client::Reason;

impl Context<'_> {
    /// Saves a snapshot. The file gets its name only when it is complete and valid.
    pub async fn save_snapshot(&mut self, file: &Path) -> Result<(), Failure> {
        let temporary = Path::new(&format!("{}.tmp", file.display())).to_path_buf();
        let saved = self.download(&temporary).await.and_then(|bytes| {
            let (store, _) = read(&temporary, "the server sent an invalid snapshot, which was not saved")?;
            let renamed = fs::rename(&temporary, file).and_then(|()| sync_parent(file));
            renamed.map_err(|error| Failure::at(file, &error))?;
            Ok((store.len(), store.applied().index.0, bytes))
        });
        let (keys, index, bytes) = saved.inspect_err(|_| _ = fs::remove_file(&temporary))?;
        let text = format!("saved {keys} keys up to index {index} ({bytes} bytes) to {}", file.display());
        self.print(json!({ "keys": keys, "index": index, "bytes": bytes }), &text)
    }

    /// Writes the leader's snapshot to a file as it arrives, and returns its length. The timeout applies to each piece,
    /// so that a store of any size can be saved.
    async fn download(&self, path: &Path) -> Result<usize, Failure> {
        let failed = |error| Failure::at(path, &error);
        let (mut file, mut client) = (File::create(path).map_err(failed)?, self.client()?);
        let (mut stream, mut bytes) = (client.snapshot().await?, 0);
        let (server, waited) = (client.server(), self.flags.timeout);
        let silent = |_| Reason::NoResponse { server, waited };
        while let Some(piece) = tokio::time::timeout(waited, stream.next()).await.map_err(silent)?? {
            file.write_all(&piece).map_err(failed)?;
            bytes += piece.len();
        }
        file.sync_all().map(|()| bytes).map_err(failed)
    }

    /// Creates the data directory of one server of a new cluster, and prints the command that starts it.
    pub fn restore_snapshot(&mut self, args: &RestoreArgs) -> Result<(), Failure> {
        let RestoreArgs { file, name, data_dir, initial_cluster, .. } = args;
        let address = initial_cluster.get(*name).ok_or_else(|| {
            Failure::usage(format!("--name {name} is not in --initial-cluster {initial_cluster}: add it"))
        })?;
        check_empty(data_dir)?;
        let (store, checksum) = read(file, &format!("{} was not restored", file.display()))?;
        let (keys, last, log) = (store.len(), store.applied(), data_dir.join(RESTORING));
        let token = token(args, last, checksum);
        let disk = create_durably(data_dir).and_then(|()| Directory::open(&log));
        let disk = disk.map_err(|error| Failure::at(&log, &error))?;
        let identity = Identity { cluster: cluster_id(&token), server: *name };
        bootstrap(disk, identity, store, initial_cluster).inspect_err(|_| _ = fs::remove_dir_all(&log))?;
        // The log gets its name only now: half of the work would be a valid log without the data.
        let renamed = fs::rename(&log, data_dir.join("log")).and_then(|()| sync_parent(&log));
        renamed.map_err(|error| Failure::at(&log, &error))?;
        self.note(&format!(
            "restored {keys} keys up to index {} to {}. Restore the same file for the other servers, and start each \
             with its command. On several machines, add --cluster-key-file",
            last.index,
            data_dir.display()
        ));
        let command = start_command(args, &address, &token);
        self.print(json!({ "keys": keys, "index": last.index, "token": token, "command": command }), &command)
    }
}

/// Reads a store from a file. `consequence` begins the error message if it is invalid.
fn read(path: &Path, consequence: &str) -> Result<(Store, [u8; 4]), Failure> {
    let file = File::open(path).map_err(|error| Failure::at(path, &error))?;
    Store::restore(BufReader::new(file), &Store::default()).map_err(|error| match error {
        RestoreError::Io(error) => Failure::at(path, &error),
        invalid => Failure::data(format!("{consequence}: {invalid}")),
    })
}

fn check_empty(dir: &Path) -> Result<(), Failure> {
    let first: io::Result<_> = fs::read_dir(dir).map(|mut entries| entries.next());
    match first {
        Ok(Some(_)) => Err(Failure::usage(format!(
            "--data-dir {} is not empty: choose a new directory, or move this one away",
            dir.display()
        ))),
        Err(error) if error.kind() != ErrorKind::NotFound => Err(Failure::at(dir, &error)),
        _ => Ok(()),
    }
}

/// Returns the token of the new cluster, which is the same for all its servers.
///
/// A backup does not say which token its cluster had. So even a token from the user gets a suffix: with the old one, a
/// server of the old cluster could win an election in the new one, and replace its data.
fn token(args: &RestoreArgs, last: LogId, checksum: [u8; 4]) -> String {
    let hash = cluster_id(&format!("{last} {:08x} {}", u32::from_le_bytes(checksum), args.initial_cluster));
    format!("{}-{:012x}", args.initial_cluster_token, hash >> 80)
}

/// Returns the command that starts the restored server. It listens for clients on loopback.
fn start_command(args: &RestoreArgs, Address { peer, http }: &Address, token: &str) -> String {
    let listen_peer = peer.socket_addr().unwrap_or(SocketAddr::from((Ipv4Addr::UNSPECIFIED, peer.port())));
    let http_port = http.as_ref().map_or(9000 + args.name.0 % 1000, |http| http.port().into());
    format!(
        "raftlab-server --name {} --data-dir {} --listen-peer {} --listen-http 127.0.0.1:{http_port} \
         --initial-cluster {} --initial-cluster-token {}",
        args.name,
        quoted(&args.data_dir.to_string_lossy()),
        quoted(&listen_peer.to_string()),
        quoted(&args.initial_cluster.to_string()),
        quoted(token)
    )
}

/// Returns `text` as one word of a shell.
fn quoted(text: &str) -> String {
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./:,=@".contains(c));
    if is_plain { text.into() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}
