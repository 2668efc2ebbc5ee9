//! The file of a key, which only its owner can access.

use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use etcetera::BaseStrategy;
use raftlab_common::{os, text};

use super::Key;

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
        "the key file {} does not exist. If the cluster has a key, copy it from another server. If not, create one with \
         `{}`, and copy it to every server",
        .0.display(),
        os::command_to_create_secret(.0)
    )]
    Missing(PathBuf),
    /// Other users can read or write the file.
    #[error("other users can access the key file {}: run `{}`", .0.display(), os::command_to_make_private(.0))]
    Exposed(PathBuf),
    /// The file does not contain a key.
    #[error("the key file {} must contain 64 hexadecimal digits, as printed by `openssl rand -hex 32`", .0.display())]
    Malformed(PathBuf),
}

impl Key {
    /// Returns the default path of the key file for a cluster, or `None` if the user has no home directory.
    pub fn default_file(cluster: u128) -> Option<PathBuf> {
        let dirs = etcetera::choose_base_strategy().ok()?;
        let state = dirs.state_dir().unwrap_or_else(|| dirs.cache_dir());
        Some(state.join("raftlab").join(format!("{cluster:032x}.key")))
    }

    /// Reads a key from a file that only its owner can access.
    ///
    /// # Errors
    ///
    /// Returns an error if the file does not exist, is accessible to other users, or does not contain a key.
    pub fn read(path: &Path) -> Result<Key, KeyError> {
        let io = |error: io::Error| match error.kind() {
            ErrorKind::NotFound => KeyError::Missing(path.to_path_buf()),
            ErrorKind::InvalidData => KeyError::Malformed(path.to_path_buf()),
            _ => KeyError::Io {
                path: path.to_path_buf(),
                error,
            },
        };

        if !os::is_private(path).map_err(io)? {
            return Err(KeyError::Exposed(path.to_path_buf()));
        }

        let text = text::read(path).map_err(io)?;
        let key = blake3::Hash::from_hex(text.trim())
            .map_err(|_| KeyError::Malformed(path.to_path_buf()))?;
        Ok(Key(*key.as_bytes()))
    }

    /// Reads a key from a file. If the file does not exist, creates it with a new key.
    ///
    /// If several processes do this at the same time, they all get the same key.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`read`](Key::read), or an error if the file cannot be created.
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
}

/// Creates a file with a new key. If another process is faster, its key stays.
fn create(path: &Path) -> io::Result<()> {
    let mut key = [0; blake3::KEY_LEN];
    getrandom::fill(&mut key).map_err(|error| io::Error::other(error.to_string()))?;

    let path = os::long_form(path)?;
    let dir = path.parent().unwrap_or(Path::new(""));
    crate::storage::disk::create_durably(dir)?;

    // The file gets its name when it is complete, and never replaces an existing file.
    let mut file = tempfile::Builder::new().make_in(dir, os::create_private)?;
    writeln!(file, "{}", blake3::Hash::from(key))?;
    file.as_file().sync_all()?;
    match file.persist_noclobber(&path) {
        Err(failed) if failed.error.kind() != ErrorKind::AlreadyExists => Err(failed.error),
        _ => os::sync(dir),
    }
}
