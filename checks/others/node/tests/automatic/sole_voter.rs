//! A sole voter with a slow disk, which wins and commits in memory.

use raftlab_node::raft::{Applied, Entry, Raft, RaftState, Role};
use raftlab_node::{Node, Verdict};

#[derive(Clone, Debug, Default, PartialEq)]
struct SoleVoter {
    memory: RaftState,
    disk: RaftState,
    /// Number of commands so far, which are all different.
    commands: u8,
    /// True if it applies a command before the disk has it.
    is_hasty: bool,
    shows_applied: bool,
}

impl Node for SoleVoter {
    type Message = ();
    type Input = &'static str;
    type View = SoleVoter;

    fn deliver(&mut self, _: u64, (): ()) {}

    fn inputs(&self) -> Vec<&'static str> {
        let is_leader = self.memory.role == Role::Leader;
        let mut inputs = vec![if is_leader { "propose" } else { "timeout" }];
        inputs.extend((self.memory != self.disk).then_some("sync"));
        inputs
    }

    fn input(&mut self, input: &&'static str) {
        let memory = &mut self.memory;
        match *input {
            "timeout" => {
                memory.role = Role::Leader;
                memory.term += 1;
            }
            "propose" => {
                self.commands += 1;
                memory
                    .log
                    .push(Entry::new(memory.term, self.commands.to_string()));
                memory.commit += 1;
            }
            _ => self.disk = memory.clone(),
        }
    }

    fn take_messages(&mut self) -> Vec<(u64, ())> {
        Vec::new()
    }

    fn restart(mut self) -> SoleVoter {
        self.disk.role = Role::Follower;
        self.memory = self.disk.clone();
        self
    }

    fn view(&self) -> SoleVoter {
        self.clone()
    }
}

impl Raft for SoleVoter {
    fn raft(view: &SoleVoter) -> RaftState {
        let source = if view.is_hasty {
            &view.memory
        } else {
            &view.disk
        };
        RaftState {
            applied: view.shows_applied.then(|| Applied {
                index: source.commit,
                state: format!("{:?}", source.log),
            }),
            ..view.memory.clone()
        }
    }
}

#[test]
fn a_crash_may_undo_only_what_nobody_has_seen() {
    let mut check = super::small(&[("timeout", 2), ("propose", 2), ("restart", 1)]);
    check.servers = Some(1);
    for (is_hasty, shows_applied, verdict) in [
        (false, true, Verdict::Verified),
        (true, true, Verdict::Violated),
        (true, false, Verdict::Violated),
    ] {
        let start = move |_, _: &[u64]| SoleVoter {
            is_hasty,
            shows_applied,
            ..SoleVoter::default()
        };
        assert_eq!(check.run(start, "target/explorations/sole-voter"), verdict);
    }
}
