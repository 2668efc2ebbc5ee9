// The server and its messages as the checker sees them.

package main

import (
	"fmt"
	"math"
	"reflect"
	"strings"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"
)

// roles has the names of the library's StateType, in its order.
var roles = []string{"follower", "candidate", "leader", "pre-candidate"}

// message has the fields of a message that are set.
type message struct {
	Type string `json:"type"`
	// Only set if the message is forwarded.
	From       uint64    `json:"from,omitempty"`
	Term       uint64    `json:"term,omitempty"`
	LogTerm    uint64    `json:"logTerm,omitempty"`
	Index      uint64    `json:"index,omitempty"`
	Commit     uint64    `json:"commit,omitempty"`
	Reject     bool      `json:"reject,omitempty"`
	RejectHint uint64    `json:"rejectHint,omitempty"`
	Context    []byte    `json:"context,omitempty"`
	Entries    []string  `json:"entries,omitempty"`
	Snapshot   *snapshot `json:"snapshot,omitempty"`
}

type snapshot struct {
	Index   uint64        `json:"index"`
	Term    uint64        `json:"term"`
	Members *pb.ConfState `json:"members"`
	Removed []byte        `json:"removed,omitempty"`
}

func (s *server) view() object {
	status := s.raw.BasicStatus()
	members := private[tracker.ProgressTracker](s.raw, "raft", "trk")
	configuration := members.ConfState()
	snapshotIndex, log := s.log()

	// Equal entries can differ in size, because a field can be empty or absent. That moves the end of a batch.
	entries, sizes := [][]any{}, []int{}
	for _, entry := range log {
		entries = append(entries, []any{entry.GetTerm(), text(entry)})
		if s.batchSize == twoCommands {
			sizes = append(sizes, proto.Size(entry))
		}
	}

	progress, peers, answers := map[uint64]any{}, []string{}, []*uint64{}
	if status.RaftState == raft.StateLeader {
		s.raw.WithProgress(func(id uint64, _ raft.ProgressType, peer tracker.Progress) {
			progress[id] = object{"matched": peer.Match, "next": peer.Next}
			// The text has all other fields, also private ones.
			peers = append(peers, fmt.Sprint(peer, s.inFlight(members.Progress[id].Inflights)))
		})
	}
	for _, read := range s.reads {
		answers = append(answers, read.Answer)
	}

	view := object{
		"role": roles[status.RaftState], "term": status.GetTerm(), "vote": status.GetVote(), "leader": status.Lead,
		"snapshot": snapshotIndex, "log": entries, "commit": status.GetCommit(), "progress": progress,
		"transfer": status.LeadTransferee, "reads": answers, "inputs": s.inputs(),
		"configuration": object{
			"voters":   append([]uint64{}, configuration.Voters...),
			"outgoing": append([]uint64{}, configuration.VotersOutgoing...),
			"learners": append([]uint64{}, configuration.Learners...),
		},
		"library": []any{members.Votes, peers, sizes, s.privateState()}, "application": s.application(),
	}
	// The library uses the configuration of a snapshot before the state machine has it.
	if s.applied() >= snapshotIndex {
		view["applied"] = object{"index": s.applied(), "state": members.Config.String()}
	}
	return view
}

// inFlight returns the last index of each message in a window. A large window is never full, so it does not matter.
func (s *server) inFlight(messages *tracker.Inflights) (indexes []uint64) {
	ring, first := field(messages, "buffer"), *private[int](messages, "start")
	for i := 0; i < messages.Count() && s.window < largeWindow; i++ {
		indexes = append(indexes, ring.Index((first+i)%s.window).FieldByName("index").Uint())
	}
	return indexes
}

// log returns the index of the snapshot and the entries after it, with those that are not on disk yet.
func (s *server) log() (uint64, []*pb.Entry) {
	index, all := s.saved.Metadata.GetIndex(), s.stored()
	if newer := *private[*pb.Snapshot](s.raw, "raft", "raftLog", "unstable", "snapshot"); newer != nil {
		index, all = newer.Metadata.GetIndex(), nil
	}

	var entries []*pb.Entry
	offset := *private[uint64](s.raw, "raft", "raftLog", "unstable", "offset")
	for _, entry := range all {
		if entry.GetIndex() < offset {
			entries = append(entries, entry)
		}
	}
	return index, append(entries, *private[[]*pb.Entry](s.raw, "raft", "raftLog", "unstable", "entries")...)
}

func (s *server) stored() []*pb.Entry {
	// The error says that the log is empty.
	entries, _ := s.Entries(must(s.FirstIndex()), must(s.LastIndex())+1, math.MaxUint64)
	return entries
}

// privateState returns the variables of the library that no method reveals.
func (s *server) privateState() []any {
	reads := field(s.raw, "raft", "readOnly").Elem()
	state := []any{
		*private[int](s.raw, "raft", "electionElapsed") > 0 && s.raw.BasicStatus().Lead != raft.None,
		*private[uint64](s.raw, "raft", "pendingConfIndex"),
		*private[uint64](s.raw, "raft", "raftLog", "unstable", "offset"),
		encodeAll(*private[[]*pb.Message](s.raw, "raft", "pendingReadIndexMessages")),
		encodeAll(*private[[]*pb.Message](s.raw, "raft", "msgs")),
		encodeAll(*private[[]*pb.Message](s.raw, "raft", "msgsAfterAppend")),
		*private[[]raft.ReadState](s.raw, "raft", "readStates"),
		*private[*raft.SoftState](s.raw, "prevSoftSt"),
		fmt.Sprint(reads.FieldByName("acks"), reads.FieldByName("confirmedReads")),
	}
	for _, read := range reads.FieldByName("unconfirmedReads").Seq2() {
		request := (*pb.Message)(read.Elem().FieldByName("req").UnsafePointer())
		state = append(state, encode(request, 0), read.Elem().FieldByName("index").Uint())
	}
	return state
}

// application returns the disk, the state machine, the unfinished work and the clients.
func (s *server) application() []any {
	disk, _, _ := s.InitialState()
	return []any{
		disk.GetTerm(), disk.GetVote(), disk.GetCommit(), encode(&pb.Message{Entries: s.stored()}, 0).Entries,
		encodeSnapshot(s.saved), encodeSnapshot(s.machine), encodeAll(s.writes), encodeAll(s.applies),
		s.unsynced.GetCommit(), s.commands, s.reads,
	}
}

func encodeAll(messages []*pb.Message) (all []any) {
	for _, m := range messages {
		all = append(all, encode(m, 0), m.GetTo(), m.GetVote(), encodeAll(m.Responses))
	}
	return all
}

func encode(m *pb.Message, sender uint64) message {
	encoded := message{
		Type: m.GetType().String(), Term: m.GetTerm(), LogTerm: m.GetLogTerm(), Index: m.GetIndex(),
		Commit: m.GetCommit(), Reject: m.GetReject(), RejectHint: m.GetRejectHint(), Context: m.Context,
	}
	if m.GetFrom() != sender {
		encoded.From = m.GetFrom()
	}
	for _, entry := range m.Entries {
		encoded.Entries = append(encoded.Entries, fmt.Sprintf("%d@%d:%s", entry.GetIndex(), entry.GetTerm(), text(entry)))
	}
	if !raft.IsEmptySnap(m.Snapshot) {
		encoded.Snapshot = new(encodeSnapshot(m.Snapshot))
	}
	return encoded
}

func (m message) decode(sender, receiver uint64) *pb.Message {
	if m.Type == "NewerTerm" {
		// A follower without a leader takes nothing but the term from this message.
		m.Type = "MsgTransferLeader"
	}
	if m.From == raft.None {
		m.From = sender
	}
	decoded := &pb.Message{
		Type: new(pb.MessageType(pb.MessageType_value[m.Type])), From: &m.From, To: &receiver, Term: &m.Term,
		LogTerm: &m.LogTerm, Index: &m.Index, Commit: &m.Commit, Reject: &m.Reject, RejectHint: &m.RejectHint,
		Context: m.Context,
	}
	for _, encoded := range m.Entries {
		position, value, _ := strings.Cut(encoded, ":")
		entry := &pb.Entry{Index: new(uint64), Term: new(uint64), Data: []byte(value)}
		must(fmt.Sscanf(position, "%d@%d", entry.Index, entry.Term))
		if strings.HasPrefix(value, "change") {
			entry.Type, entry.Data = pb.EntryConfChangeV2.Enum(), must(proto.Marshal(changeOf(value)))
		}
		decoded.Entries = append(decoded.Entries, entry)
	}
	if m.Snapshot != nil {
		decoded.Snapshot = m.Snapshot.decode()
	}
	return decoded
}

func encodeSnapshot(s *pb.Snapshot) snapshot {
	return snapshot{s.Metadata.GetIndex(), s.Metadata.GetTerm(), s.Metadata.ConfState, s.Data}
}

func (s snapshot) decode() *pb.Snapshot {
	return &pb.Snapshot{Data: s.Removed, Metadata: &pb.SnapshotMetadata{Index: &s.Index, Term: &s.Term, ConfState: s.Members}}
}

// text returns the command of an entry, or the input that has proposed its change.
func text(entry *pb.Entry) string {
	if entry.GetType() == pb.EntryNormal {
		return string(entry.Data)
	}
	var change pb.ConfChangeV2
	check(proto.Unmarshal(entry.Data, &change))
	if len(change.Changes) == 0 {
		return "change leave"
	}
	return string(change.Context)
}

// changeOf returns the change that an input proposes. "change r1 v3" removes server 1 and makes server 3 a voter, and
// "l2" would make server 2 a learner. After "change explicit", the joint configuration lasts until "change leave".
func changeOf(input string) *pb.ConfChangeV2 {
	steps := strings.TrimPrefix(input, "change ")
	if steps == "leave" {
		return &pb.ConfChangeV2{}
	}
	steps, isExplicit := strings.CutPrefix(steps, "explicit ")
	change := &pb.ConfChangeV2{Changes: must(pb.ConfChangesFromString(steps)), Context: []byte(input)}
	if isExplicit {
		change.Transition = pb.ConfChangeTransitionJointExplicit.Enum()
	}
	return change
}

// private returns a pointer to a private field of the library.
func private[T any](root any, path ...string) *T {
	return (*T)(field(root, path...).Addr().UnsafePointer())
}

func field(root any, path ...string) reflect.Value {
	value := reflect.ValueOf(root)
	for _, name := range path {
		value = reflect.Indirect(value).FieldByName(name)
	}
	return value
}
