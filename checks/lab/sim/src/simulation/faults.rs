//! Fault injection: crashes, pauses, and faulty links, disks and clocks.

use raftlab_api::chaos::Damage;
use raftlab_api::chaos::{Direction, DiskFault, LinkFault};
use raftlab_api::hold::{HeldDocument, Step};
use raftlab_core::{ServerId, Span, Timer};
use raftlab_replica::faults::chaos::Fault;
use raftlab_replica::faults::clock::TRUE_RATE_PPM;
use raftlab_replica::replica::ReplicaInput;
use raftlab_replica::storage::disk::{self, MemoryDisk};
use rand_chacha::rand_core::Rng;

use super::{Scheduled, Simulation};
use crate::buggify::coin_flip;
use crate::client::AttemptResult;
use crate::incarnation::Input;
use crate::server::SimulatedServer;

/// Upper bound for the disk operations that take effect when a crash interrupts a write.
const OPERATIONS_MAX: u32 = 8;

impl Simulation {
    /// Kills a server's process, as `kill -9` does. The machine keeps running, so the next start finds everything
    /// that was written, synced or not. Returns whether the server was running.
    pub fn kill(&mut self, id: ServerId) -> bool {
        let is_orderly = false;
        self.end(id, is_orderly)
    }

    /// Cuts the power of a server's machine, whether the server is running or not. Unsynced writes may be lost.
    /// Returns whether the server was running.
    pub fn cut_power(&mut self, id: ServerId) -> bool {
        let was_up = self.kill(id);
        if let Some(server) = self.servers.get_mut(&id) {
            // Each unsynced sector is kept or lost at random.
            server.disk = server.disk.crash(|| coin_flip(&mut self.rng));
        }
        was_up
    }

    /// Lets a leader begin the hand-over before its stop. The caller lets time pass while its replica is handing over.
    pub fn prepare_stop(&mut self, id: ServerId) {
        if let Some(server) = self.servers.get_mut(&id)
            && let Some(running) = &mut server.incarnation
        {
            running
                .host
                .replica
                .prepare_stop(server.clock.now(self.now));
        }
    }

    /// Stops a server at once, in an orderly way. Returns whether the server was running.
    pub fn stop(&mut self, id: ServerId) -> bool {
        let is_orderly = true;
        self.end(id, is_orderly)
    }

    /// Ends a server's process, and tells its waiting clients that their connections broke. Returns whether the server
    /// was running.
    fn end(&mut self, id: ServerId, is_orderly: bool) -> bool {
        let Some(server) = self.servers.get_mut(&id) else {
            return false;
        };
        let Some(running) = server.incarnation.take() else {
            return false;
        };

        self.moments.extend(running.moments_of_crash());

        let incarnation = server.incarnations;
        let killed_after = if is_orderly {
            None
        } else {
            Some(u64::from(self.rng.next_u32() % OPERATIONS_MAX))
        };
        let (disk, clients) = running.end(self.now, killed_after);
        server.disk = disk;

        for (client, attempt) in clients {
            self.answer(client, attempt, AttemptResult::Broken);
        }
        self.watch.server_ended(id, incarnation, is_orderly);
        true
    }

    /// Pauses a server for a time. Its process is not told about the pause. Returns whether the server
    /// was running.
    pub fn pause(&mut self, id: ServerId, duration: Span) -> bool {
        let until = self.now.after(duration);
        let Some(server) = self.servers.get_mut(&id) else {
            return false;
        };
        let incarnation = server.incarnations;
        let Some(running) = &mut server.incarnation else {
            return false;
        };

        // A pause in progress is never shortened.
        running.paused_until = running.paused_until.max(Some(until));
        server.fired.increment(Fault::Pause);
        server.stop_clock(self.now);
        self.queue.push(
            until,
            Scheduled::Wakeup {
                server: id,
                incarnation,
            },
        );
        true
    }

    /// Lets the election timer of a server fire now. Returns whether the timer was running.
    pub fn fire_election_timer(&mut self, id: ServerId) -> bool {
        let replica = self.servers.get(&id).and_then(SimulatedServer::replica);
        if !replica.is_some_and(|replica| replica.raft().runs(Timer::Election)) {
            return false;
        }
        let timeout = raftlab_core::Input::Timeout(Timer::Election);
        self.enqueue(id, Input::Replica(ReplicaInput::Core(timeout)))
    }

    /// [Holds](raftlab_replica::faults::hold) all servers that start from now on, until [`heal`](Simulation::heal).
    pub fn hold(&mut self) {
        self.is_held = true;
    }

    /// Lets a server take a step, or only looks at it. Returns `None` unless it is running and held.
    pub fn step(&mut self, id: ServerId, step: Option<&Step>) -> Option<HeldDocument> {
        let running = self.servers.get(&id)?.incarnation.as_ref()?;
        let hold = running.hold.as_ref()?;
        let mut refusal = None;
        match step.map(|step| hold.input(step, running.host.replica.raft())) {
            Some(Ok(input)) => _ = self.enqueue(id, Input::Replica(ReplicaInput::Core(input))),
            Some(Err(why)) => refusal = Some(why),
            None => {}
        }

        let running = self.servers.get(&id)?.incarnation.as_ref()?;
        let host = &running.host;
        let document = running
            .hold
            .as_ref()?
            .document(&host.replica, &host.endpoint);
        Some(HeldDocument {
            refusal,
            ..document
        })
    }

    /// Replaces the faults of the link from one server to another, in this direction.
    pub fn set_link(&mut self, from: ServerId, to: ServerId, fault: LinkFault) {
        if let Some(server) = self.servers.get(&from) {
            server.links.set(to, Direction::Out, fault);
        }
    }

    /// Replaces the faults of a server's disk.
    pub fn set_disk(&mut self, id: ServerId, fault: DiskFault) {
        let Some(server) = self.servers.get_mut(&id) else {
            return;
        };
        let incarnation = server.incarnations;
        server.disk_fault = fault;

        // If a write was stalled and the disk works again, that write finishes.
        if !fault.stall
            && let Some(running) = &mut server.incarnation
            && running.end_stall()
        {
            let took = self.physics.sync.draw(&mut self.rng);
            self.queue.push(
                self.now.after(took),
                Scheduled::DiskFinished {
                    server: id,
                    incarnation,
                },
            );
        }
    }

    /// Makes the next write of a running server fail, or its sync. Without a host bug, the server then ends.
    pub fn fail_write(&mut self, id: ServerId) {
        if let Some(server) = self.servers.get(&id).filter(|server| server.is_up()) {
            let operation = 1 + u64::from(self.rng.next_u32() % 2);
            server.disk.inject_fault(operation, disk::Fault::Error);
        }
    }

    /// Sets the rate of a server's clock, in parts per million. One million is normal speed.
    pub fn set_clock(&mut self, id: ServerId, rate_ppm: u64) {
        if let Some(server) = self.servers.get_mut(&id) {
            server.run_clock_at(rate_ppm, self.now);
            self.schedule_wakeup(id);
        }
    }

    /// Makes a server's clock jump. The clock never goes back: for a negative jump it stops for that long.
    pub fn jump_clock(&mut self, id: ServerId, micros: i64) {
        if let Some(server) = self.servers.get_mut(&id) {
            server.clock.jump(micros, self.now);
            server.fired.increment(Fault::ClockJump);
            self.schedule_wakeup(id);
        }
    }

    /// Removes all faults from the links, disks and clocks of all servers, and lets held ones run freely.
    pub fn heal(&mut self) {
        self.is_held = false;
        for server in self.servers.values_mut() {
            if let Some(running) = &mut server.incarnation {
                running.hold = None;
            }
        }
        for id in self.servers.keys().copied().collect::<Vec<_>>() {
            self.heal_server(id);
        }
    }

    /// Removes all faults from the links, disk and clock of a server.
    pub(crate) fn heal_server(&mut self, id: ServerId) {
        self.set_disk(id, DiskFault::default());
        if let Some(server) = self.servers.get_mut(&id) {
            server.links.heal();
            // Cancel a pending `fail-write`, by moving the failure to an operation that never comes.
            server.disk.inject_fault(u64::MAX, disk::Fault::Error);
            server.run_clock_at(TRUE_RATE_PPM, self.now);
        }
        self.schedule_wakeup(id);
    }

    /// Damages the log of a stopped server. Returns the file and the offset of the damage. If a host bug truncates the
    /// log instead, returns the index of the first lost entry. Returns `None` if the server is running or has no log.
    ///
    /// [`Damage::Snapshot`] is also possible while the server runs, but needs a snapshot.
    pub fn damage_log(&mut self, id: ServerId, damage: Damage) -> Option<(String, usize)> {
        if damage == Damage::Snapshot {
            let (file, offset) = self.servers.get_mut(&id)?.damage_snapshot(&mut self.rng)?;
            self.damaged_snapshots.insert(file.clone());
            return Some((file, offset));
        }

        let server = self.servers.get_mut(&id).filter(|server| !server.is_up())?;
        server.damage_log(damage, self.spec.segment_bytes, &mut self.rng)
    }

    /// Makes a copy of a server's disk as it is now, for [`restore_disk`](Simulation::restore_disk).
    pub fn copy_disk(&mut self, id: ServerId) {
        if let Some(server) = self.servers.get_mut(&id) {
            server.copy_disk();
        }
    }

    /// Replaces the disk of a stopped server with its last copy. Returns whether the server is stopped and has a copy.
    pub fn restore_disk(&mut self, id: ServerId) -> bool {
        let copy = self
            .servers
            .get(&id)
            .and_then(|server| server.copy.as_ref());
        let Some(copy) = copy else {
            return false;
        };
        self.replace_disk(id, copy.disk.process_exit(), copy.log_is_damaged)
    }

    /// Replaces the disk of a stopped server with an empty one. Returns whether the server is stopped.
    pub fn wipe_disk(&mut self, id: ServerId) -> bool {
        let log_is_damaged = false;
        self.replace_disk(id, MemoryDisk::default(), log_is_damaged)
    }

    fn replace_disk(&mut self, id: ServerId, disk: MemoryDisk, log_is_damaged: bool) -> bool {
        match self.servers.get_mut(&id) {
            Some(server) if !server.is_up() => {
                server.replace_disk(disk, log_is_damaged);
                true
            }
            _ => false,
        }
    }
}
