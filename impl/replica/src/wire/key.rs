//! Secret key of a cluster.
//!
//! It authenticates the datagrams between servers. The token for fault injection is derived from it.

use std::path::{Path, PathBuf};
use std::{fmt, io};
#[cfg(unix)]
use std::{
    fs::{DirBuilder, File},
    io::{ErrorKind, Read, Write},
    os::unix::fs::{DirBuilderExt, PermissionsExt},
};

use raftlab_common::shell::quoted;

use super::TAG_BYTES;

/// Context string that separates the fault injection token from other keys derived from the same secret.
const FAULT_TOKEN: &str = "raftlab 2026-12-17 token for fault injection";

/// Secret of 32 bytes, shared by all servers of a cluster.
#[derive(Clone)]
pub struct Key([u8; blake3::KEY_LEN]);

/// Reason why a key cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// The operating system cannot read or write the file.
    #[error("cannot access the key file {}: {error}. Use --cluster-key-file to choose another file", path.display())]
    Io {
        /// Path of the file.
        path: PathBuf,
        /// Error of the operating system.
        error: io::Error,
    },
    /// The file does not exist. A new key is not created, because the other machines would not have it.
    #[error(
        "the key file {path} does not exist. If the cluster has a key, copy it from another server. If not, create one with \
         `(umask 077; mkdir -p {dir}; od -An -tx1 -N32 /dev/urandom | tr -d ' \\n' > {path})`, and copy it to every server",
        path = quoted(&.0.to_string_lossy()),
        dir = quoted(&.0.parent().filter(|dir| *dir != Path::new("")).unwrap_or(Path::new(".")).to_string_lossy())
    )]
    Missing(PathBuf),
    /// Other users can read or write the file.
    #[error("other users can access the key file {} (mode {mode:03o}): change its mode to 600", path.display())]
    Exposed {
        /// Path of the file.
        path: PathBuf,
        /// Permissions of the file.
        mode: u32,
    },
    /// The file does not contain a key.
    #[error("the key file {} must contain 64 hexadecimal digits, as `openssl rand -hex 32` prints them", .0.display())]
    Malformed(PathBuf),
}

impl Key {
    /// Creates a key from its bytes.
    pub fn new(bytes: [u8; blake3::KEY_LEN]) -> Key {
        Key(bytes)
    }

    /// Returns the default path of the key file for a cluster, or `None` if the user has no home directory.
    pub fn default_file(cluster: u128) -> Option<PathBuf> {
        let state = match std::env::var_os("XDG_STATE_HOME").map(PathBuf::from) {
            Some(dir) if dir.is_absolute() => dir,
            _ => std::env::home_dir()?.join(".local/state"),
        };
        Some(state.join(format!("raftlab/{cluster:032x}.key")))
    }

    /// Reads a key from a file that only its owner can access.
    ///
    /// # Errors
    ///
    /// Returns an error if the file does not exist, is accessible to other users, or does not contain a key.
    #[cfg(unix)]
    pub fn read(path: &Path) -> Result<Key, KeyError> {
        let io = |error: io::Error| match error.kind() {
            ErrorKind::NotFound => KeyError::Missing(path.to_path_buf()),
            _ => KeyError::Io {
                path: path.to_path_buf(),
                error,
            },
        };

        let mut file = File::open(path).map_err(io)?;
        let mode = file.metadata().map_err(io)?.permissions().mode() & 0o777;
        let group_and_others = mode & 0o077;
        if group_and_others != 0 {
            return Err(KeyError::Exposed {
                path: path.to_path_buf(),
                mode,
            });
        }

        let mut text = Vec::new();
        file.read_to_end(&mut text).map_err(io)?;
        let text = std::str::from_utf8(&text)
            .map(str::trim)
            .unwrap_or_default();
        let key =
            blake3::Hash::from_hex(text).map_err(|_| KeyError::Malformed(path.to_path_buf()))?;
        Ok(Key(*key.as_bytes()))
    }

    /// Reads a key from a file. If the file does not exist, creates it with a new key.
    ///
    /// If several processes do this at the same time, they all get the same key.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`read`](Key::read), or an error if the file cannot be created.
    #[cfg(unix)]
    pub fn read_or_create(path: &Path) -> Result<Key, KeyError> {
        match Key::read(path) {
            Err(KeyError::Missing(_)) => {
                create(path).map_err(|error| KeyError::Io {
                    path: path.to_path_buf(),
                    error,
                })?;
                Key::read(path)
            }
            read => read,
        }
    }

    /// Returns the token that authorizes fault injection.
    pub fn fault_token(&self) -> String {
        blake3::Hash::from(blake3::derive_key(FAULT_TOKEN, &self.0)).to_string()
    }

    /// Returns whether `token` is the [token](Key::fault_token) for fault injection. Takes constant time.
    pub fn is_fault_token(&self, token: &str) -> bool {
        blake3::Hash::from_hex(token)
            .is_ok_and(|token| token == blake3::derive_key(FAULT_TOKEN, &self.0))
    }

    /// Returns the authentication tag for `bytes`: 128 bits of a keyed hash.
    pub(super) fn tag(&self, bytes: &[u8]) -> [u8; TAG_BYTES] {
        let hash = *blake3::keyed_hash(&self.0, bytes).as_bytes();
        std::array::from_fn(|index| hash[index])
    }

    /// Returns whether `tag` is the authentication tag for `bytes`. Takes constant time, so that the time reveals
    /// nothing about the correct tag.
    pub(super) fn is_tag(&self, bytes: &[u8], tag: &[u8]) -> bool {
        // Look at every byte, also after the first difference.
        let mut differing_bits = 0;
        for (expected, found) in self.tag(bytes).iter().zip(tag) {
            differing_bits |= expected ^ found;
        }
        differing_bits == 0 && tag.len() == TAG_BYTES
    }
}

/// Hides the key, so that it never appears in a log.
impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(..)")
    }
}

/// Creates a file with a new key. If another process is faster, its key stays.
#[cfg(unix)]
fn create(path: &Path) -> io::Result<()> {
    let mut key = [0; blake3::KEY_LEN];
    File::open("/dev/urandom")?.read_exact(&mut key)?;

    let dir = path.parent().unwrap_or(Path::new(""));
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    // Only its owner can access the file. It gets its name when it is complete, and never replaces an existing file.
    let mut file = tempfile::NamedTempFile::new_in(dir)?;
    writeln!(file, "{}", blake3::Hash::from(key))?;
    file.as_file().sync_all()?;
    match file.persist_noclobber(path) {
        Err(failed) if failed.error.kind() != ErrorKind::AlreadyExists => Err(failed.error),
        _ => Ok(()),
    }
}
