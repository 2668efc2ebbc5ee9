//! The names of the causes and events in `causes.toml`, as types, so that the compiler checks every use of one.

use serde::{Deserialize, Serialize};
use strum::{Display, EnumCount, IntoStaticStr};

/// The name of a cause. The table and the output write `SlowDisk` as `slow-disk`.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Deserialize,
    Serialize,
    Display,
    EnumCount,
    IntoStaticStr,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
#[expect(missing_docs, reason = "the table has a title for each")]
pub enum CauseName {
    DataDiffers,
    StaleAlarm,
    DiskFull,
    QuotaExceeded,
    DiskFailed,
    UnfitFileSystem,
    OutOfMemory,
    TooManyFiles,
    NoPermission,
    AlreadyRunning,
    DataLost,
    DataDamaged,
    WrongClock,
    CertificateExpired,
    CertificateWrong,
    TlsMismatch,
    WrongKey,
    MembershipBypassed,
    MemberRemoved,
    OtherCluster,
    AddressChanged,
    AddressUnusable,
    OfflineTooLong,
    DuplicateMember,
    WrongMembers,
    StaleVoters,
    SeveralBootstraps,
    VersionMismatch,
    WrongSetting,
    Sealed,
    NameUnresolved,
    Unreachable,
    NotBootstrapped,
    SnapshotStuck,
    EntryTooLarge,
    RejoinDisruptive,
    SlowSharedStorage,
    SlowDiskOfLeader,
    StalledDisk,
    SlowDisk,
    LeaderCutOff,
    MajorityLost,
    LeaderDied,
    LeaderRemoved,
    LeaderPaused,
    ServerDown,
    ServerCutOff,
    BadLinks,
    Overload,
    ShortTimeout,
    ServerPaused,
    FollowerBehind,
}

/// Something that a log reports and that is not a fault in itself, such as a start or an election.
///
/// The variants are in alphabetical order, which is the order in which a line is searched for them.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, EnumCount, IntoStaticStr,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum LogEvent {
    AlarmDisarmed,
    BlamesDisk,
    Configuration,
    Defragmentation,
    ExpectsFounders,
    Founded,
    Harmless,
    HasLeader,
    HigherTerm,
    LateHeartbeat,
    MemberDropped,
    MemberLeft,
    NewCluster,
    PeerBack,
    PeerRestarted,
    PeerSeen,
    Ready,
    Replicating,
    Role,
    ServerListed,
    Shutdown,
    SlowFsync,
    Started,
    Transfer,
    Unrelated,
    Unsealed,
    Vote,
}

/// The subject of a message in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    Cause(CauseName),
    Event(LogEvent),
}

impl CauseName {
    /// Returns the name as it is printed, such as `slow-disk`.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

impl Topic {
    /// Returns the name that the table has for the cause or event.
    pub fn as_str(self) -> &'static str {
        match self {
            Topic::Cause(cause) => cause.into(),
            Topic::Event(event) => event.into(),
        }
    }

    /// Returns the cause, unless the topic is an event.
    pub fn cause(self) -> Option<CauseName> {
        match self {
            Topic::Cause(cause) => Some(cause),
            Topic::Event(_) => None,
        }
    }
}

impl From<CauseName> for Topic {
    fn from(cause: CauseName) -> Topic {
        Topic::Cause(cause)
    }
}

impl From<LogEvent> for Topic {
    fn from(event: LogEvent) -> Topic {
        Topic::Event(event)
    }
}
