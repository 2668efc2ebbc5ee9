// A server around etcd's Raft library, for `raftlab-others node`. checks/others/any-language/README.md specifies what it reads
// and writes.
package main

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

const electionTicks = 10

type object = map[string]any

// server is one node. Its MemoryStorage is its disk.
type server struct {
	*raft.MemoryStorage
	settings
	raw   *raft.RawNode
	id    uint64
	nodes []uint64
	// The state machine, and its last snapshot. Commands have no effect here, so a state is only the last applied entry,
	// the configuration, and as its data the ids that were removed.
	machine, saved *pb.Snapshot
	// A new commit index that is written, but not synced. A crash loses it.
	unsynced *pb.HardState
	// Work for the two storage threads, oldest first.
	writes, applies []*pb.Message
	// The number of commands and the reads of this server's clients, who outlive a crash.
	commands int
	reads    []read
	outbox   []any
}

// read has the index that the library has told the state machine to reach, and the one at which that has answered.
type read struct{ Awaits, Answer *uint64 }

func main() {
	flag.Parse()
	// The server does one thing at a time, and keeps little memory.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(1000)
	in, out := bufio.NewReader(os.Stdin), bufio.NewWriter(os.Stdout)
	// After a panic, the missing answer tells which request has caused it.
	defer out.Flush()
	var s server
	for line, err := in.ReadBytes('\n'); err == nil; line, err = in.ReadBytes('\n') {
		check(json.NewEncoder(out).Encode(s.answer(line)))
		// One write answers a whole batch of requests.
		if in.Buffered() == 0 {
			check(out.Flush())
		}
	}
}

func (s *server) answer(line []byte) object {
	var request struct {
		Op, Input string
		ID, From  uint64
		Nodes     []uint64
		Message   message
	}
	check(json.Unmarshal(line, &request))
	s.outbox = []any{}
	switch request.Op {
	case "start":
		*s = server{MemoryStorage: raft.NewMemoryStorage(), id: request.ID, nodes: request.Nodes, outbox: s.outbox}
		s.settings = settingsOf(s.id, len(s.nodes))
		s.saved = snapshot{Members: &pb.ConfState{Voters: s.nodes[:len(s.nodes)-s.spare]}}.decode()
		s.restart()
	case "restart":
		s.restart()
	case "deliver":
		// The library refuses replies from servers that are not members.
		_ = s.raw.Step(request.Message.decode(request.From, s.id))
	case "input":
		s.input(request.Input)
	case "view":
		return s.view()
	}
	for s.raw.HasReady() && (s.async || !s.lazy) {
		s.handle(s.raw.Ready())
	}
	s.answerReads()
	return object{"send": s.outbox}
}

// restart starts from the snapshot. The library then returns all later committed entries again.
func (s *server) restart() {
	s.machine = s.saved
	s.unsynced, s.writes, s.applies = nil, nil, nil
	s.raw = must(raft.NewRawNode(&raft.Config{
		ID: s.id, Storage: s, ElectionTick: electionTicks, HeartbeatTick: 1, MaxInflightMsgs: s.window,
		PreVote: s.preVote, CheckQuorum: s.checkQuorum, AsyncStorageWrites: s.async, StepDownOnRemoval: s.stepDown,
		MaxSizePerMsg: s.batchSize, Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	}))
}

// InitialState returns what the library reads when it starts.
func (s *server) InitialState() (*pb.HardState, *pb.ConfState, error) {
	state, _, err := s.MemoryStorage.InitialState()
	return state, s.saved.Metadata.ConfState, err
}

// Snapshot returns the present state, and not the last snapshot: a new member refuses one whose configuration lacks it.
func (s *server) Snapshot() (*pb.Snapshot, error) { return s.machine, nil }

func (s *server) applied() uint64 { return s.machine.Metadata.GetIndex() }

func (s *server) inputs() []string {
	status := s.raw.BasicStatus()
	isLeader := status.RaftState == raft.StateLeader
	inputs := []string{}
	offer := func(isPossible bool, words ...any) {
		if isPossible && !slices.Contains(strings.Split(*without, ","), words[0].(string)) {
			inputs = append(inputs, strings.TrimSpace(fmt.Sprintln(words...)))
		}
	}

	offer(!isLeader, "timeout")
	offer(status.Lead != raft.None, "read")
	offer(s.checkQuorum || status.LeadTransferee != raft.None, "expire")
	offer(s.applied() > s.saved.Metadata.GetIndex() && len(s.writes) == 0, "compact")
	offer(len(s.writes) > 0 || s.raw.HasReady(), "sync")
	offer(len(s.applies) > 0, "apply")
	if !isLeader {
		return inputs
	}

	offer(true, "propose")
	offer(true, "heartbeat")
	for _, change := range s.changes() {
		offer(true, "change", change)
	}
	s.raw.WithProgress(func(id uint64, _ raft.ProgressType, peer tracker.Progress) {
		offer(id != s.id, "transfer", id)
		offer(id != s.id && peer.State == tracker.StateReplicate, "report", "unreachable", id)
		offer(peer.State == tracker.StateSnapshot, "report", "sent", id)
		offer(peer.State == tracker.StateSnapshot, "report", "failed", id)
	})
	return inputs
}

// changes returns the changes that make sense in the applied configuration. The library forbids using an id again.
func (s *server) changes() (changes []string) {
	members := s.machine.Metadata.ConfState
	if len(members.VotersOutgoing) > 0 {
		return []string{"leave"}
	}
	add := func(format string, ids ...any) { changes = append(changes, fmt.Sprintf(format, ids...)) }

	for _, id := range s.nodes {
		isVoter, isLearner := slices.Contains(members.Voters, id), slices.Contains(members.Learners, id)
		if slices.Contains(s.machine.Data, byte(id)) || isVoter && len(members.Voters) == 1 {
			continue
		}
		if isVoter || isLearner {
			add("r%d", id)
		}
		if !isLearner {
			add("l%d", id)
		}
		if !isVoter {
			add("v%d", id)
			for _, voter := range members.Voters {
				add("r%d v%d", voter, id)
				add("explicit l%d v%d", voter, id)
			}
		}
	}
	return changes
}

// input handles an input. The library may refuse it, which changes nothing.
func (s *server) input(input string) {
	words := strings.Fields(input)
	id, _ := strconv.ParseUint(words[len(words)-1], 10, 64)
	elapsed := private[int](s.raw, "raft", "electionElapsed")

	switch words[0] {
	case "timeout":
		_ = s.raw.Campaign()
	case "heartbeat":
		s.raw.Tick()
		*elapsed = 0
	case "expire":
		*elapsed = electionTicks
		if s.raw.BasicStatus().RaftState == raft.StateLeader {
			s.raw.Tick()
		}
	case "propose":
		if s.raw.Propose(fmt.Append(nil, "x", s.commands)) == nil {
			s.commands++
		}
	case "read":
		// No two reads have the same context.
		s.raw.ReadIndex(fmt.Appendf(nil, "read %d.%d", s.id, len(s.reads)))
		s.reads = append(s.reads, read{})
	case "change":
		_ = s.raw.ProposeConfChange(changeOf(input))
	case "transfer":
		s.raw.TransferLeader(id)
	case "report":
		s.report(words[1], id)
	case "compact":
		s.flush()
		s.saved = s.machine
		check(s.Compact(s.applied()))
	case "sync":
		if !s.async {
			s.handle(s.raw.Ready())
			return
		}
		m := s.writes[0]
		s.writes = s.writes[1:]
		s.write(&pb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}, m.Entries, m.Snapshot)
		s.flush()
		s.route(m.Responses)
	case "apply":
		m := s.applies[0]
		s.applies = s.applies[1:]
		s.apply(m.Entries)
		s.route(m.Responses)
	}
}

func (s *server) report(news string, id uint64) {
	switch news {
	case "unreachable":
		s.raw.ReportUnreachable(id)
	case "sent":
		s.raw.ReportSnapshot(id, raft.SnapshotFinish)
	case "failed":
		s.raw.ReportSnapshot(id, raft.SnapshotFailure)
	}
}

// handle does what the library asks for, in the order of its documentation.
func (s *server) handle(ready raft.Ready) {
	for _, state := range ready.ReadStates {
		_, position, _ := strings.Cut(string(state.RequestCtx), ".")
		if read := &s.reads[must(strconv.Atoi(position))]; read.Awaits == nil {
			read.Awaits = &state.Index
		}
	}
	if s.async {
		s.route(ready.Messages)
		return
	}

	s.write(ready.HardState, ready.Entries, ready.Snapshot)
	if !s.lazy || ready.MustSync || !raft.IsEmptySnap(ready.Snapshot) {
		s.flush()
	}
	s.route(ready.Messages)
	s.apply(ready.CommittedEntries)
	s.raw.Advance(ready)
}

func (s *server) route(messages []*pb.Message) {
	for _, m := range messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			s.writes = append(s.writes, m)
		case raft.LocalApplyThread:
			s.applies = append(s.applies, m)
		case s.id:
			_ = s.raw.Step(m)
		default:
			s.outbox = append(s.outbox, []any{m.GetTo(), encode(m, s.id)})
		}
	}
}

func (s *server) write(state *pb.HardState, entries []*pb.Entry, snapshot *pb.Snapshot) {
	if !raft.IsEmptySnap(snapshot) {
		check(s.ApplySnapshot(snapshot))
		s.machine, s.saved = snapshot, snapshot
	}
	check(s.Append(entries))
	if !raft.IsEmptyHardState(state) {
		s.unsynced = state
	}
}

func (s *server) flush() {
	if s.unsynced != nil {
		check(s.SetHardState(s.unsynced))
		s.unsynced = nil
	}
}

// apply applies the entries that no snapshot has overtaken.
func (s *server) apply(entries []*pb.Entry) {
	for _, entry := range entries {
		if entry.GetIndex() <= s.applied() {
			continue
		}
		next := encodeSnapshot(s.machine)
		next.Index, next.Term = entry.GetIndex(), entry.GetTerm()
		if entry.GetType() == pb.EntryConfChangeV2 {
			change := changeOf(text(entry))
			next.Members = s.raw.ApplyConfChange(change)
			for _, step := range change.Changes {
				if step.GetType() == pb.ConfChangeRemoveNode {
					next.Removed = append(slices.Clone(next.Removed), byte(step.GetNodeId()))
				}
			}
		}
		s.machine = next.decode()
	}
}

func (s *server) answerReads() {
	for i, read := range s.reads {
		if read.Answer == nil && read.Awaits != nil && *read.Awaits <= s.applied() {
			s.reads[i].Answer = new(s.applied())
		}
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
