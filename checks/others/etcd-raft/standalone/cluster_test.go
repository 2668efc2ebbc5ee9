package standalone

import (
	"io"
	"log"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

const electionTicks = 10

type cluster map[uint64]*server

// server follows the library's documentation, with or without AsyncStorageWrites.
type server struct {
	*raft.RawNode
	config raft.Config
	disk   *raft.MemoryStorage
	// The two storage threads of AsyncStorageWrites.
	appender, applier thread
	// The state machine. Its state is all commands so far.
	state   string
	applied uint64
	members *pb.ConfState
	// Reads that wait for the state machine, and the states that clients were told.
	reads   []raft.ReadState
	answers []string
}

type thread struct {
	isStalled bool
	queue     []*pb.Message
}

func (t *thread) take() (work []*pb.Message) {
	if !t.isStalled {
		work, t.queue = t.queue, nil
	}
	return work
}

// newCluster starts each voter from a snapshot at index 1 that has the configuration.
func newCluster(config raft.Config, voters ...uint64) cluster {
	config.ElectionTick = electionTicks
	config.HeartbeatTick = 1
	config.MaxSizePerMsg = 1 << 20
	config.MaxInflightMsgs = 256
	config.Logger = &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)}

	c := cluster{}
	for _, id := range voters {
		one := new(uint64(1))
		disk := raft.NewMemoryStorage()
		disk.ApplySnapshot(&pb.Snapshot{
			Metadata: &pb.SnapshotMetadata{Index: one, Term: one, ConfState: &pb.ConfState{Voters: voters}},
		})
		disk.SetHardState(&pb.HardState{Term: one, Commit: one})

		config.ID = id
		config.Storage = disk
		c[id] = &server{config: config, disk: disk}
		c[id].restart()
	}
	return c
}

// restart keeps only what the disk has synced.
func (s *server) restart() {
	*s = server{config: s.config, disk: s.disk}
	s.RawNode, _ = raft.NewRawNode(&s.config)
	snapshot, _ := s.disk.Snapshot()
	s.restore(snapshot)
}

func (s *server) restore(snapshot *pb.Snapshot) {
	s.state = string(snapshot.Data)
	s.applied = snapshot.Metadata.GetIndex()
	s.members = snapshot.Metadata.ConfState
}

// network returns whether a message arrives.
type network func(*pb.Message) bool

func among(ids ...uint64) network {
	return func(m *pb.Message) bool { return slices.Contains(ids, m.GetFrom()) && slices.Contains(ids, m.GetTo()) }
}

// campaign lets an election timeout pass at all servers, and then starts an election.
func (c cluster) campaign(id uint64, arrives network) {
	for _, s := range c {
		for range electionTicks {
			s.TickQuiesced()
		}
	}
	c[id].Campaign()
	c.run(arrives)
}

func (c cluster) propose(id uint64, command string, arrives network) {
	c[id].Propose([]byte(command))
	c.run(arrives)
}

func (c cluster) change(leader uint64, kind pb.ConfChangeType, id uint64, arrives network) {
	c[leader].ProposeConfChange(&pb.ConfChange{Type: &kind, NodeId: &id})
	c.run(arrives)
}

// run lets all servers work until they are idle.
func (c cluster) run(arrives network) {
	for isBusy := true; isBusy; {
		isBusy = false
		for id := uint64(1); c[id] != nil; id++ {
			isBusy = isBusy || c[id].HasReady()
			for _, m := range c[id].work() {
				if m.GetTo() == id || arrives(m) {
					c[m.GetTo()].Step(m)
					isBusy = true
				}
			}
		}
	}
}

// work handles one Ready, lets the threads work, and returns the messages to deliver.
func (s *server) work() (messages []*pb.Message) {
	ready := s.Ready()
	s.reads = append(s.reads, ready.ReadStates...)
	for _, m := range ready.Messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			s.appender.queue = append(s.appender.queue, m)
		case raft.LocalApplyThread:
			s.applier.queue = append(s.applier.queue, m)
		default:
			messages = append(messages, m)
		}
	}

	if !s.config.AsyncStorageWrites {
		// A write without a sync is lost in a crash, which is the only time that it would be read.
		if ready.MustSync {
			s.write(s.BasicStatus().HardState, ready.Entries, ready.Snapshot)
		}
		s.apply(ready.CommittedEntries)
		s.Advance(ready)
	}
	for _, m := range s.applier.take() {
		s.apply(m.Entries)
		messages = append(messages, m.Responses...)
	}
	for _, m := range s.appender.take() {
		s.write(&pb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}, m.Entries, m.Snapshot)
		messages = append(messages, m.Responses...)
	}

	for len(s.reads) > 0 && s.reads[0].Index <= s.applied {
		s.answers = append(s.answers, s.state)
		s.reads = s.reads[1:]
	}
	return messages
}

func (s *server) write(state *pb.HardState, entries []*pb.Entry, snapshot *pb.Snapshot) {
	if !raft.IsEmptySnap(snapshot) {
		s.disk.ApplySnapshot(snapshot)
		s.restore(snapshot)
	}
	s.disk.Append(entries)
	if !raft.IsEmptyHardState(state) {
		s.disk.SetHardState(state)
	}
}

func (s *server) apply(entries []*pb.Entry) {
	for _, entry := range entries {
		if entry.GetIndex() != s.applied+1 {
			panic("the state machine must get all entries in order")
		}
		s.applied++

		if entry.GetType() == pb.EntryConfChange {
			var change pb.ConfChange
			proto.Unmarshal(entry.Data, &change)
			s.members = s.ApplyConfChange(&change)
		} else {
			s.state += string(entry.Data)
		}
	}
}
