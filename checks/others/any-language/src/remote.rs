//! The user's program as a cluster of [`Node`]s, which the engine can search and walk through.

use std::sync::Arc;

use raftlab_engine::raft::{Raft, RaftState};
use raftlab_engine::{Node, Nodes};

use crate::process::Fault;
use crate::program::{Program, Transition};
use crate::properties;
use crate::protocol::{Input, Message, Request, View};

pub type Cluster = Nodes<Remote>;

/// The setting that all nodes of one search share.
pub struct Setup {
    pub program: Arc<Program>,
    /// Properties that are not checked, because of `--skip`, or because they are known to be violated.
    pub skipped: Vec<&'static str>,
    /// Returns true if the search has to end. The engine cannot be interrupted while it tests its reductions, so from
    /// then on, every step panics.
    pub is_abandoned: Box<dyn Fn() -> bool + Send + Sync>,
}

/// A node after some steps.
pub struct Remote {
    setup: Arc<Setup>,
    id: u64,
    last: Transition,
}

impl Setup {
    /// Returns the setting in which all properties but those of `--skip` are checked, for as long as it takes.
    pub fn new(program: &Arc<Program>) -> Setup {
        Setup {
            program: Arc::clone(program),
            skipped: properties::named(&program.options.skip),
            is_abandoned: Box::new(|| false),
        }
    }

    /// Returns a cluster with all properties and witnesses, to which the limits on reads, restarts and inputs must be added.
    pub fn cluster(self) -> Cluster {
        let program = Arc::clone(&self.program);
        let skipped = self.skipped.clone();
        let setup = Arc::new(self);
        let start = move |id| Remote {
            setup: Arc::clone(&setup),
            id,
            last: or_panic(setup.program.start(id)),
        };

        let cluster = Nodes::new(program.servers, start)
            .raft()
            .network(program.options.network)
            .audit_executions(program.options.audit);
        skipped.into_iter().fold(cluster, Nodes::skip)
    }

    /// Returns a cluster in which everything can happen any number of times.
    pub fn unlimited_cluster(self) -> Cluster {
        self.cluster().restarts(u32::MAX).reads(u32::MAX)
    }
}

/// Turns a fault into a silent panic, which the engine catches.
fn or_panic<T>(result: Result<T, Fault>) -> T {
    result.unwrap_or_else(|(Fault::Exit(why) | Fault::Fatal(why))| {
        std::panic::resume_unwind(Box::new(why))
    })
}

impl Remote {
    fn ask(&mut self, request: Request) {
        if (self.setup.is_abandoned)() {
            std::panic::resume_unwind(Box::new("the time is up"));
        }
        self.last = or_panic(self.setup.program.step(self.id, &self.last, request));
    }
}

impl Node for Remote {
    type Message = Arc<Message>;
    type Input = Input;
    type View = Arc<View>;

    fn deliver(&mut self, from: u64, message: Arc<Message>) {
        self.ask(Request::Deliver { from, message });
    }

    fn input(&mut self, input: &Input) {
        let input = input.clone();
        self.ask(Request::Input { input });
    }

    fn restart(mut self) -> Remote {
        self.ask(Request::Restart);
        self
    }

    fn inputs(&self) -> Vec<Input> {
        self.last.view.inputs.clone()
    }

    fn take_messages(&mut self) -> Vec<(u64, Arc<Message>)> {
        self.last.sent.send.clone()
    }

    fn view(&self) -> Arc<View> {
        Arc::clone(&self.last.view)
    }

    fn show(message: &Arc<Message>) -> String {
        message.text.clone()
    }
}

impl Raft for Remote {
    fn raft(view: &Arc<View>) -> RaftState {
        view.raft.clone()
    }

    fn term(message: &Arc<Message>) -> Option<u64> {
        message.term
    }

    fn newer_term(term: u64) -> Option<Arc<Message>> {
        Some(Arc::new(Message::newer_term(term)))
    }
}
