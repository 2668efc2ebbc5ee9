// The defects of README.md, through the public interface of go.etcd.io/raft/v3 alone. Each test passes while its defect
// exists.
package standalone

import (
	"io"
	"log"
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

func TestTwoServersApplyDifferentCommands(t *testing.T) {
	c := newCluster(1, 2, 3)

	// Server 1 is elected by the two others, and sends an entry, while its disk has not even got the term.
	c[1].isStalled = true
	c[1].Campaign()
	c.run(func(m *pb.Message) bool { return m.GetTo() != 3 || m.GetType() == pb.MsgVote })
	c[1].Propose([]byte("lost"))
	c.run(among(1, 2))

	// After a crash, it campaigns in the same term. Server 3 repeats its vote.
	c[1] = newServer(1, 1, 2, 3)
	c[1].Campaign()
	c.run(among(1, 3))
	c[1].Propose([]byte("confirmed"))
	c.run(among(1, 3))

	// Server 2 finds that its own entry 2 has the right term.
	c[1].Tick()
	c.run(among(1, 2, 3))
	if !slices.Equal(c[1].applied, []string{"confirmed"}) || !slices.Equal(c[2].applied, []string{"lost"}) {
		t.Fatal(c[1].applied, c[2].applied)
	}
}

func TestARemovedLeaderAnswersAReadByItself(t *testing.T) {
	c := newCluster(1, 2)
	c[1].Campaign()
	c.run(among(1, 2))
	c[1].ProposeConfChange(&pb.ConfChange{Type: pb.ConfChangeRemoveNode.Enum(), NodeId: new(uint64(1))})
	c.run(among(1, 2))

	c[2].Campaign()
	c.run(among(2))
	c[2].Propose([]byte("x"))
	c.run(among(2))

	// The command has index 4.
	c[1].ReadIndex([]byte("late"))
	c.run(among(1))
	if !slices.Equal(c[2].applied, []string{"x"}) || !slices.Equal(c[1].readIndexes, []uint64{2}) {
		t.Fatal(c[2].applied, c[1].readIndexes)
	}
}

type cluster map[uint64]*server

type server struct {
	*raft.RawNode
	disk        *raft.MemoryStorage
	isStalled   bool // True if the disk finishes no write.
	applied     []string
	readIndexes []uint64
}

// storage is a disk that has the first configuration.
type storage struct {
	*raft.MemoryStorage
	voters []uint64
}

func (s storage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	return &pb.HardState{}, &pb.ConfState{Voters: s.voters}, nil
}

func newCluster(voters ...uint64) cluster {
	c := cluster{}
	for _, id := range voters {
		c[id] = newServer(id, voters...)
	}
	return c
}

// newServer starts a server with an empty disk.
func newServer(id uint64, voters ...uint64) *server {
	disk := raft.NewMemoryStorage()
	node, _ := raft.NewRawNode(&raft.Config{
		ID: id, Storage: storage{disk, voters}, AsyncStorageWrites: true, ElectionTick: 10, HeartbeatTick: 1,
		MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 256, Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})
	return &server{RawNode: node, disk: disk}
}

func among(ids ...uint64) func(*pb.Message) bool {
	return func(m *pb.Message) bool { return slices.Contains(ids, m.GetFrom()) && slices.Contains(ids, m.GetTo()) }
}

// run lets all servers work until they are idle. The network loses the messages for which arrives returns false.
func (c cluster) run(arrives func(*pb.Message) bool) {
	for isBusy := true; isBusy; {
		isBusy = false
		for id := uint64(1); c[id] != nil; id++ {
			if !c[id].HasReady() {
				continue
			}
			isBusy = true
			for _, m := range c[id].handleReady() {
				if m.GetTo() == id || arrives(m) {
					c[m.GetTo()].Step(m)
				}
			}
		}
	}
}

// handleReady does what the documentation of AsyncStorageWrites describes, and returns the messages to deliver.
func (s *server) handleReady() (messages []*pb.Message) {
	ready := s.Ready()
	for _, read := range ready.ReadStates {
		s.readIndexes = append(s.readIndexes, read.Index)
	}
	for _, m := range ready.Messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			if !s.isStalled {
				s.disk.Append(m.Entries)
				messages = append(messages, m.Responses...)
			}
		case raft.LocalApplyThread:
			s.apply(m.Entries)
			messages = append(messages, m.Responses...)
		default:
			messages = append(messages, m)
		}
	}
	return messages
}

func (s *server) apply(entries []*pb.Entry) {
	for _, entry := range entries {
		if entry.GetType() == pb.EntryConfChange {
			var change pb.ConfChange
			proto.Unmarshal(entry.Data, &change)
			s.ApplyConfChange(&change)
		} else if len(entry.Data) > 0 {
			s.applied = append(s.applied, string(entry.Data))
		}
	}
}
