// The defects of README.md in whole clusters, through the public interface of go.etcd.io/raft/v3 alone. Each test passes
// while its defect exists.
package standalone

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

func TestAServerLeadsOneTermTwice(t *testing.T) {
	withAndWithoutPreVote(t, raft.Config{AsyncStorageWrites: true}, func(t *testing.T, config raft.Config) {
		c := newCluster(config, 1, 2, 3)

		// Server 1 is elected by the two others, and sends an entry, while its disk has not even got the term.
		c[1].appender.isStalled = true
		c.campaign(1, func(m *pb.Message) bool { return m.GetTo() != 3 || m.GetType() != pb.MsgApp })
		c.propose(1, "a", among(1, 2))

		// After a crash, it campaigns in the same term. Server 3 repeats its vote.
		c[1].restart()
		c.campaign(1, among(1, 3))
		c.propose(1, "b", among(1, 3))

		// Server 2 finds that its own entry has the right term.
		c[1].Tick()
		c.run(among(1, 2, 3))
		expectConflict(t, c[2], c[1])
	})
}

// This test also passes if a candidate waits for its own vote before it leads. So that is not a fix.
func TestAVoteFromBeforeACrashLosesACommittedEntry(t *testing.T) {
	c := newCluster(raft.Config{AsyncStorageWrites: true}, 1, 2, 3)
	c.campaign(2, among(1, 2, 3))

	// Server 2 commits entry 3, which server 1 has only in memory. The news of the commit is lost.
	c[1].appender.isStalled = true
	c.propose(2, "a", func(m *pb.Message) bool { return m.GetCommit() < 3 })

	// Server 3 votes for a log that has the entry. That vote is delayed.
	var delayed []*pb.Message
	c.campaign(1, func(m *pb.Message) bool {
		if m.GetType() == pb.MsgVoteResp {
			delayed = append(delayed, m)
		}
		return m.GetTo() == 3
	})

	// Server 1 loses the entry and the term. It campaigns in that term again, and stores its own vote.
	c[1].restart()
	c.campaign(1, among(1))
	for _, vote := range delayed {
		c[1].Step(vote)
	}
	c.propose(1, "b", among(1, 3))
	expectConflict(t, c[2], c[3])
}

func TestOldChangesAreAppliedOnTopOfASnapshot(t *testing.T) {
	withAndWithoutPreVote(t, raft.Config{AsyncStorageWrites: true}, func(t *testing.T, config raft.Config) {
		c := newCluster(config, 1, 2, 3, 4, 5)
		all := among(1, 2, 3, 4, 5)
		c.campaign(1, all)

		// Server 3 is slow to apply two demotions, and misses that they are undone.
		c[3].applier.isStalled = true
		c.change(1, pb.ConfChangeAddLearnerNode, 4, all)
		c.change(1, pb.ConfChangeAddLearnerNode, 5, all)
		c.change(1, pb.ConfChangeAddNode, 4, among(1, 2, 4, 5))
		c.change(1, pb.ConfChangeAddNode, 5, among(1, 2, 4, 5))

		// It gets a snapshot with five voters. Its threads finish in the order of the log, which leaves it three voters.
		c[1].disk.CreateSnapshot(c[1].applied, c[1].members, []byte(c[1].state))
		c[1].disk.Compact(c[1].applied)
		c[1].Tick()
		c.run(func(m *pb.Message) bool {
			if m.GetType() == pb.MsgSnap {
				c[3].applier.isStalled = false
			}
			return true
		})

		// If server 3 has refused the snapshot, the leader sends it again.
		c[1].ReportSnapshot(3, raft.SnapshotFinish)
		c[1].Tick()
		c.run(all)
		if c[3].applied != c[1].applied {
			t.Fatal("server 3 has not caught up")
		}

		c.propose(1, "a", among(1, 4, 5))
		c.campaign(3, among(2, 3))
		c.propose(3, "b", among(2, 3))
		expectConflict(t, c[1], c[3])
	})
}

func TestARemovedLeaderAnswersAReadByItself(t *testing.T) {
	withAndWithoutPreVote(t, raft.Config{}, func(t *testing.T, config raft.Config) {
		c := newCluster(config, 1, 2)
		c.campaign(1, among(1, 2))
		c.change(1, pb.ConfChangeRemoveNode, 1, among(1, 2))

		c.campaign(2, among(2))
		c.propose(2, "a", among(2))
		written := c[2].state

		c[1].ReadIndex([]byte("late"))
		c.run(among(1))
		expectStaleRead(t, written, c[1])
	})
}

func TestASoleVoterAnswersAReadBeforeItHasCommitted(t *testing.T) {
	withAndWithoutPreVote(t, raft.Config{}, func(t *testing.T, config raft.Config) {
		c := newCluster(config, 1)
		c.campaign(1, among(1))
		c.propose(1, "a", among(1))
		written := c[1].state

		// The commit index needed no sync, and is lost. The read arrives right after the election.
		c[1].restart()
		c[1].Campaign()
		for c[1].BasicStatus().RaftState != raft.StateLeader {
			c[1].work()
		}
		c[1].ReadIndex([]byte("early"))
		c.run(among(1))
		expectStaleRead(t, written, c[1])
	})
}

func TestNoServerCanLeadAfterADemotion(t *testing.T) {
	withAndWithoutPreVote(t, raft.Config{}, func(t *testing.T, config raft.Config) {
		c := newCluster(config, 1, 2)
		both := among(1, 2)
		c.campaign(1, both)

		// The leader demotes itself. Server 2 misses the commit of that entry, and the next entry.
		c.change(1, pb.ConfChangeAddLearnerNode, 1, func(m *pb.Message) bool { return m.GetCommit() < 3 })
		c.propose(1, "a", among(1))
		c[1].restart()

		// Server 2 still asks for the vote of server 1, which has the longer log, but may not campaign.
		for range 10 {
			c.campaign(2, both)
			c.campaign(1, both)
		}
		if c[2].BasicStatus().Lead != raft.None {
			t.Fatal("no harm: there is a leader")
		}
	})
}

func withAndWithoutPreVote(t *testing.T, config raft.Config, test func(*testing.T, raft.Config)) {
	t.Run("plain", func(t *testing.T) { test(t, config) })
	config.PreVote = true
	config.CheckQuorum = true
	t.Run("PreVote and CheckQuorum", func(t *testing.T) { test(t, config) })
}

func expectConflict(t *testing.T, first, second *server) {
	if first.state != "a" || second.state != "b" {
		t.Fatalf("no harm: the servers have applied %q and %q", first.state, second.state)
	}
}

func expectStaleRead(t *testing.T, written string, reader *server) {
	if written != "a" || !slices.Equal(reader.answers, []string{""}) {
		t.Fatalf("no harm: after the write %q, reads have returned %q", written, reader.answers)
	}
}
