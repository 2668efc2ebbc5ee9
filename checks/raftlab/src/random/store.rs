//! Applies a random log to the real state machine and to a simple model of it, and compares the two.
//!
//! Simulated clients use few keys, ordinary values and one or two commands at a time. This log has what they leave out.
//! It needs no cluster, and has its own random numbers, so it does not affect the simulation of the same seed.

mod load;
mod model;

use std::fmt::Debug;

use raftlab_api::peers::Peers;
use raftlab_common::panics::{catch_panic, located_panic_message};
use raftlab_core::{Entry, Index, LogId, Payload, Term};
use raftlab_replica::store::{Applied, Command, Store};

use self::load::{EntryContents, Load, SERVERS};
use self::model::Model;

/// Name of the property in a verdict.
pub const PROPERTY: &str = "the store matches its model";

/// Average number of entries between two snapshots.
const ENTRIES_PER_SNAPSHOT: usize = 150;

/// The first difference between the store and the model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mismatch {
    /// The problem, in a few words.
    pub message: String,
    /// The entry or key, and what the store and the model have for it.
    pub details: String,
}

/// Compares the store with the model on the log of a seed. Takes a few milliseconds.
///
/// # Errors
///
/// Returns the first response or state that differs. A panic of the store is also a mismatch.
pub fn check(seed: u64) -> Result<(), Mismatch> {
    check_with(seed, Store::apply)
}

/// Like [`check`], but applies entries with `apply`, so that a test can add a bug.
///
/// # Errors
///
/// As for [`check`].
pub fn check_with(seed: u64, apply: fn(&mut Store, &Entry) -> Applied) -> Result<(), Mismatch> {
    catch_panic(|| play(seed, apply)).unwrap_or_else(|panic| {
        Err(Mismatch {
            message: "a panic".into(),
            details: located_panic_message(&*panic),
        })
    })
}

/// Applies the random log of a seed to a store and to the model, and compares their responses after every entry. From
/// time to time, also compares their states, and replaces the store with one that is restored from its snapshot.
fn play(seed: u64, apply: fn(&mut Store, &Entry) -> Applied) -> Result<(), Mismatch> {
    let mut load = Load::new(seed);
    let mut store = Store::new(load.sessions_max, Peers::default());
    let mut model = Model::new(load.sessions_max.get());
    // Clones share memory with the store, so keep one to check that later entries do not change it.
    let mut older_store = store.clone();
    let mut older_model = model.clone();

    while let Some(contents) = load.next(&model) {
        apply_to_both(&mut store, &mut model, &contents, apply)?;

        // Now and then the clients pause, so that their sessions grow old during a long series of no-ops. The model
        // needs just the last no-op, to advance its index.
        if let Some(length) = load.pause() {
            for _ in 0..length {
                let noop = Entry {
                    id: next_id(store.applied()),
                    payload: Payload::Noop,
                };
                apply(&mut store, &noop);
            }
            model.apply(store.applied(), &EntryContents::Noop);
        }

        if load.one_in(ENTRIES_PER_SNAPSHOT) {
            compare_state("wrong state", &store, &model, &load)?;
            compare_state(
                "a clone of the store has changed",
                &older_store,
                &older_model,
                &load,
            )?;

            // Continue with a store that is restored from a snapshot. Restoring reuses the memory of equal values in a
            // `similar` store, which must not affect the result. So try both an empty store and the older clone.
            let similar = if load.one_in(3) {
                &Store::default()
            } else {
                &older_store
            };
            store = round_trip(&store, similar, &model, &load)?;
            // Renew the clone only sometimes, so that its age varies.
            if load.one_in(2) {
                older_store = store.clone();
                older_model = model.clone();
            }
        }
    }

    compare_state("wrong state", &store, &model, &load)?;
    round_trip(&store, &older_store, &model, &load)?;
    Ok(())
}

/// Applies the next entry to the store and to the model, and compares their responses.
fn apply_to_both(
    store: &mut Store,
    model: &mut Model,
    contents: &EntryContents,
    apply: fn(&mut Store, &Entry) -> Applied,
) -> Result<(), Mismatch> {
    let entry = Entry {
        id: next_id(model.applied),
        payload: contents.payload(),
    };
    let index = entry.id.index;

    // Ask whether the request is a retry before applying the entry, which would change the answer.
    if let EntryContents::Command(Command::Execute {
        request: Some(request),
        ..
    }) = *contents
    {
        let question = || format!("whether entry {index}, {contents}, is a retry");
        compare(
            "wrong state",
            &store.has_executed(request),
            &model.has_executed(request),
            question,
        )?;
    }
    let response = apply(store, &entry);
    let expected = model.apply(entry.id, contents);
    compare("wrong response", &response, &expected, || {
        format!("entry {index}, {contents}")
    })
}

fn next_id(last: LogId) -> LogId {
    let index = Index(last.index.0 + 1);
    LogId::new(Term(1 + index.0 / 100), index)
}

/// Writes a snapshot of `store`, and returns the store that is restored from it.
fn round_trip(
    store: &Store,
    similar: &Store,
    model: &Model,
    load: &Load,
) -> Result<Store, Mismatch> {
    const MESSAGE: &str = "wrong state after a snapshot";
    let mismatch = |what: &str| Mismatch {
        message: MESSAGE.into(),
        details: format!("after entry {}: {what}", model.applied.index),
    };

    let snapshot = store.snapshot();
    let (restored, _) = Store::restore(snapshot.as_slice(), similar)
        .map_err(|error| mismatch(&error.to_string()))?;
    compare_state(MESSAGE, &restored, model, load)?;

    // `compare_state` cannot see the responses that sessions keep, or a prepared membership change. To cover those too,
    // compare the two stores directly.
    if restored != *store {
        return Err(mismatch(
            "the restored store differs from the original in its sessions or its next member",
        ));
    }
    Ok(restored)
}

/// Compares everything that can be read from the store.
fn compare_state(message: &str, store: &Store, model: &Model, load: &Load) -> Result<(), Mismatch> {
    let place = |what: &str| format!("after entry {}, {what}", model.applied.index);
    compare(message, &store.applied(), &model.applied, || {
        place("the last applied entry")
    })?;

    for key in &load.keys {
        let pair = store.get(&key.0);
        compare(message, &pair.as_ref(), &model.pairs.get(key), || {
            place(&format!("key {key:?}"))
        })?;
    }
    compare(message, &store.len(), &model.pairs.len(), || {
        place("the number of keys")
    })?;

    compare(message, &store.founding_id(), &model.founding_id, || {
        place("the founding id")
    })?;
    compare(
        message,
        &store.kept_responses(),
        &model.kept_responses(),
        || place("the number of kept responses"),
    )?;
    for &session in model.sessions.keys() {
        let question = || place(&format!("whether session {session} is open"));
        compare(
            message,
            &store.is_open(session),
            &model.is_open(session),
            question,
        )?;
    }

    for server in SERVERS {
        let address = store.peers().get(server);
        let question = || place(&format!("the address of {server}"));
        compare(
            message,
            &address.as_ref(),
            &model.addresses.get(&server),
            question,
        )?;

        let question = || place(&format!("whether {server} was removed"));
        compare(
            message,
            &store.is_removed(server),
            &model.removed.contains(&server),
            question,
        )?;
    }
    Ok(())
}

fn compare<T: Debug + PartialEq>(
    message: &str,
    actual: &T,
    expected: &T,
    place: impl FnOnce() -> String,
) -> Result<(), Mismatch> {
    if actual == expected {
        return Ok(());
    }
    let details = format!("{}\nexpected: {expected:?}\nactual:   {actual:?}", place());
    Err(Mismatch {
        message: message.into(),
        details,
    })
}
