//! The events that can happen to one server, and their descriptions.

use std::fmt;

use raftlab_core::{Features, Input, ReadMode, Time, Timer};

use super::FAR;

/// Something that happens to the server.
#[derive(Clone, Debug)]
pub enum Event {
    /// A message, a timeout or a request.
    Input(Input),
    /// Several events happen before the host asks for the output. This is only tested: the server stays as it was.
    Group(Vec<Event>),
    /// The disk finishes its batch.
    Sync,
    /// The disk stores the oldest chunk that waits.
    Store,
    /// The disk fails to store that chunk.
    FailToStore,
    /// The host fails to take the snapshot that it was asked for.
    FailToSave,
    /// The server crashes and restarts.
    Crash {
        /// Number of records of the unfinished batch that have reached the disk.
        written: usize,
        /// True if the state machine is durable by itself.
        keeps_applied: bool,
    },
    /// The server crashes, loses its unfinished batch, and restarts with these features.
    RestartWith(Features),
    /// A leader's clock moves on to this time.
    WaitUntil(Time),
    /// A leader finishes 2^32 rounds of heartbeats.
    SkipRounds,
    /// A leader's disk finishes, its timers fire, and its followers accept everything, until it has nothing left to do.
    Calm,
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Event::Input(Input::Receive { from, message }) => {
                write!(f, "receives from {from}{message}")
            }
            Event::Input(Input::Compact { through, .. }) => {
                write!(f, "compacts its log up to {through}")
            }
            Event::Input(Input::Timeout(Timer::Retry(peer))) => {
                write!(f, "its retry timer for {peer} fires")
            }
            Event::Input(Input::Timeout(Timer::LeaderContact)) => {
                f.write_str("loses contact with its leader")
            }
            Event::Input(Input::Timeout(timer)) => {
                write!(f, "its {} timer fires", format!("{timer:?}").to_lowercase())
            }
            Event::Input(Input::Propose(_)) => f.write_str("receives a command from a client"),
            Event::Input(Input::Read(id)) => write!(f, "receives the read {id} from a client"),
            Event::Input(Input::Reconfigure(change)) => write!(f, "is asked to {change}"),
            Event::Input(Input::Transfer(to)) => {
                write!(f, "is asked to transfer leadership to {to}")
            }
            Event::Input(input) => write!(f, "{input:?}"),
            Event::Group(events) => {
                let descriptions: Vec<_> = events.iter().map(Event::to_string).collect();
                write!(f, "all at once: {}", descriptions.join("; "))
            }
            Event::RestartWith(features) => {
                write!(
                    f,
                    "crashes, and restarts with {}",
                    describe_features(*features)
                )
            }
            Event::WaitUntil(time) => write!(f, "its clock moves on to {}", time.0),
            Event::SkipRounds => write!(f, "finishes {FAR} rounds of heartbeats"),
            Event::Calm => f.write_str(
                "its disk works, its timers fire, and its followers accept all that it sends",
            ),
            Event::Sync => f.write_str("its disk finishes a write"),
            Event::Store => f.write_str("its disk stores a chunk"),
            Event::FailToStore => f.write_str("its disk fails to store a chunk"),
            Event::FailToSave => f.write_str("its host fails to take a snapshot"),
            Event::Crash {
                written,
                keeps_applied,
            } => {
                f.write_str("crashes and restarts")?;
                if *written > 0 {
                    write!(f, ", after {written} of its pending writes")?;
                }
                if *keeps_applied {
                    f.write_str("; its state machine survives")?;
                }
                Ok(())
            }
        }
    }
}

/// Lists the features that are on, such as `pre-vote · index reads`.
pub fn describe_features(features: Features) -> String {
    let switches = [
        (features.pre_vote, "pre-vote"),
        (features.check_quorum, "check-quorum"),
        (features.disregard_votes, "disregard-votes"),
    ];
    let mut names = Vec::new();
    for (is_on, name) in switches {
        if is_on {
            names.push(name.to_string());
        }
    }

    names.push(match features.reads {
        ReadMode::Log => "log reads".into(),
        ReadMode::Index => "index reads".into(),
        ReadMode::Lease(lease) => format!(
            "lease reads (promise {}, drift {})",
            lease.promise.0, lease.drift.0
        ),
    });
    names.join(" · ")
}
