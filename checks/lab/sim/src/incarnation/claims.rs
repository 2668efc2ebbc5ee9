//! The check of what one incarnation says about itself.

use raftlab_core::{Input, Time};
use raftlab_replica::replica::ReplicaInput;
use raftlab_replica::telemetry::status::Status;

use super::Incarnation;
use crate::host_bugs::Flaw;
use crate::violation::Violation;

impl Incarnation {
    /// Notes an input that the replica is about to get, at the time `local` on its clock.
    pub(super) fn note_contact(&mut self, local: Time, input: &ReplicaInput) {
        if let ReplicaInput::Core(Input::Receive { from, message }) = input {
            self.contacts
                .note_message(*from, message, &self.host.replica, local);
        }
    }

    /// Checks the leader and the readiness that the server would report at the time `local` on its clock, at most once per
    /// heartbeat interval. A paused server is checked too, because a real one answers from another thread.
    pub(crate) fn check_claims(&mut self, local: Time) -> Option<Violation> {
        let replica = &self.host.replica;
        if local < self.claims_due {
            return None;
        }
        self.claims_due = local.after(replica.timing().heartbeat());

        let evidence = Status::of(replica).evidence;
        let believed_time = if self.bugs.has(Flaw::KeepsStatusInPause) {
            self.last_clock_reading
        } else {
            local
        };
        let leader = evidence.leader(believed_time);
        let readiness = evidence.readiness(believed_time);

        let checked = self
            .contacts
            .check_leader(leader, replica, local)
            .and_then(|()| self.contacts.check_readiness(readiness, replica, local));
        checked.err().map(Violation::Status)
    }
}
