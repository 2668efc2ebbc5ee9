//! Names of the liveness properties, for the tables of worlds.

pub const SERVES: &str = raftlab_actors::SERVES.name;
pub const CONVERGES: &str = "the cluster converges";
pub const FOLLOWERS_CATCH_UP: &str = "each follower catches up";
pub const MAJORITY_SUFFICES: &str = "a majority suffices";
pub const MAJORITY_SUFFICES_WITHOUT_N1: &str = "a majority suffices without n1";
pub const CUT_OFF_SERVER_CATCHES_UP: &str = "a server that was cut off catches up";
pub const HASTY_SERVER_DOES_NOT_BLOCK: &str = "a hasty server does not block elections";
pub const LEADERSHIP_STABLE: &str = "leadership is stable";
pub const REJOIN_DOES_NOT_DISRUPT: &str = "a rejoining server does not disrupt the leader";
pub const DEAF_SERVER_CANNOT_DEPOSE: &str =
    "a server that receives nothing cannot depose the leader";
pub const CUT_LINK_CANNOT_DEPOSE: &str = "one cut link cannot depose the leader";
pub const STALLED_DISK_REPLACED: &str = "a leader with a stalled disk is replaced";
pub const ONE_LINK_LEADER_REPLACED: &str = "a leader with one working link is replaced";
pub const LOST_ENTRIES_RESENT: &str = "lost entries are sent again";
pub const NO_WINDOW_STAYS_CLOSED: &str = "no window stays closed";
pub const FOLLOWERS_LEARN_OF_COMMIT: &str = "followers learn of a commit";
pub const SNAPSHOT_ARRIVES_UNDER_LOAD: &str = "a snapshot transfer ends under load";
pub const REMOVED_SERVER_FALLS_SILENT: &str = "a removed server falls silent";
pub const REMOVED_SERVER_CANNOT_DEPOSE: &str = "a removed server cannot depose the leader";
pub const TIMEOUT_NOW_RESENT: &str = "a lost TimeoutNow is sent again";
pub const TRANSFER_SUCCEEDS: &str = "a leadership transfer succeeds";
pub const READS_ANSWERED: &str = "reads are answered";
pub const LEASE_ANSWERS_READS: &str = "a lease answers reads";
pub const TIMERS_FIRE_IN_TIME: &str = "timers fire in time";
pub const BACKOFF_ENDS: &str = "a backoff ends";
pub const SILENT_FOLLOWER_DOES_NOT_BLOCK: &str = "a silent follower does not block compaction";
