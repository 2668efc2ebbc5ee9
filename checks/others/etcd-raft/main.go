// A server around etcd's Raft library, for `check node`. checks/others/any-language/README.md specifies what it reads
// and writes.
package main

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"math"
	"os"
	"reflect"
	"strings"
)

var preVote = flag.Bool("pre-vote", false, "ask for pre-votes before an election")
var onlySafety = flag.Bool("only-safety", false, "do not check that nextIndex is above matchIndex")
var spare = flag.Int("spare", 0, "number of servers that are not members at the start")

// roles has the names of the library's StateType, in its order.
var roles = []string{"follower", "candidate", "leader", "pre-candidate"}

type object = map[string]any

// server is one node. Its storage is its disk: every write is durable at once.
type server struct {
	*memoryStorage
	raw   *rawNode
	id    uint64
	nodes []uint64
	// Members as of the last applied entry, and as of the snapshot.
	conf, snapshotConf *confState
}

func main() {
	flag.Parse()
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
		Message   object
	}
	check(json.Unmarshal(line, &request))
	switch request.Op {
	case "start":
		*s = server{memoryStorage: newMemoryStorage(), id: request.ID, nodes: request.Nodes}
		s.snapshotConf = &confState{Voters: s.nodes[:len(s.nodes)-*spare]}
		s.restart()
	case "restart":
		s.restart()
	case "deliver":
		s.deliver(request.From, request.Message)
	case "input":
		s.input(request.Input)
	case "view":
		return s.view()
	}
	return object{"send": s.handleReady()}
}

// restart starts from the snapshot. The library then returns all later committed entries again.
func (s *server) restart() {
	s.conf = s.snapshotConf
	// Without MaxSizePerMsg, a message has at most one entry, as if entries were large.
	s.raw = must(newRawNode(&config{
		ID: s.id, Storage: s, ElectionTick: 10, HeartbeatTick: 1, MaxInflightMsgs: 256, PreVote: *preVote,
		MaxCommittedSizePerReady: math.MaxUint32, Logger: &logger{Logger: log.New(io.Discard, "", 0)},
	}))
}

func (s *server) deliver(from uint64, fields object) {
	if fields["type"] == "NewerTerm" {
		// A follower without a leader takes nothing but the term from this message.
		fields["type"] = "MsgTransferLeader"
	}
	fields["type"], fields["from"], fields["to"] = messageTypes[fields["type"].(string)], from, s.id
	// The library refuses replies from servers that are not members.
	_ = s.raw.Step(pass(convert[message](fields)))
}

// input handles an input. The library may refuse it, which changes nothing.
func (s *server) input(input string) {
	switch words := strings.Fields(input); words[0] {
	case "timeout":
		_ = s.raw.Campaign()
	case "heartbeat":
		s.raw.Tick()
	case "propose":
		_ = s.raw.Propose([]byte("x"))
	case "change":
		change := object{"type": object{"add": 0, "remove": 1}[words[1]], "node_id": json.Number(words[2])}
		_ = s.raw.ProposeConfChange(pass(convert[confChange](change)))
	case "compact":
		applied := s.raw.BasicStatus().Applied
		if _, err := s.CreateSnapshot(applied, s.conf, nil); err == nil {
			s.snapshotConf = s.conf
			check(s.Compact(applied))
		}
	}
}

// handleReady does what the library asks for, in the order of its documentation. It returns the
// messages to send.
func (s *server) handleReady() []any {
	sent := []any{}
	for s.raw.HasReady() {
		ready := s.raw.Ready()
		if !isEmptySnap(ready.Snapshot) {
			check(s.ApplySnapshot(ready.Snapshot))
			s.conf = convert[confState](ready.Snapshot.Metadata.ConfState)
			s.snapshotConf = s.conf
		}
		check(s.Append(ready.Entries))
		if !reflect.ValueOf(ready.HardState).IsZero() {
			check(s.SetHardState(ready.HardState))
		}
		for _, m := range ready.Messages {
			fields := *convert[object](m)
			fields["type"] = m.Type.String()
			// Traces are easier to read without addresses and empty fields.
			for name, value := range fields {
				isEmpty := value == nil || value == 0.0 || value == false
				if isEmpty || name == "from" || name == "to" || name == "snapshot" && fields["type"] != "MsgSnap" {
					delete(fields, name)
				}
			}
			sent = append(sent, []any{m.To, fields})
		}
		for _, entry := range ready.CommittedEntries {
			if get(entry.Type) == entryConfChange {
				var change confChange
				check(unmarshal(entry.Data, &change))
				s.conf = s.raw.ApplyConfChange(pass(&change))
			}
		}
		s.raw.Advance(ready)
	}
	return sent
}

func (s *server) view() object {
	status, first := s.raw.Status(), must(s.FirstIndex())
	// The error says that the log is empty.
	stored, _ := s.Entries(first, must(s.LastIndex())+1, math.MaxUint64)
	entries, progress, peers := []any{}, map[uint64]any{}, map[uint64]string{}
	for _, entry := range stored {
		entries = append(entries, []any{entry.Term, fmt.Sprintf("%x", entry.Data)})
	}
	for id, peer := range status.Progress {
		// The window is never full. The text has all other fields, also private ones.
		peer.Inflights = nil
		peers[id] = fmt.Sprint(peer)
		if !*onlySafety {
			progress[id] = object{"matched": peer.Match, "next": peer.Next}
		}
	}
	// No method returns the votes that a candidate has.
	tracker := reflect.ValueOf(s.raw).Elem().FieldByName("raft").Elem().FieldByName(trackerField)
	return object{
		"role": roles[status.RaftState], "term": get(status.Term), "vote": get(status.Vote), "leader": status.Lead,
		"snapshot": first - 1, "log": entries, "commit": get(status.Commit), "progress": progress,
		"snapshotTerm": must(s.Term(first - 1)), "snapshotVoters": s.snapshotConf.Voters, "voters": s.conf.Voters,
		"votes": fmt.Sprint(tracker.FieldByName("Votes")), "peers": peers, "inputs": s.inputs(),
	}
}

func (s *server) inputs() []string {
	status := s.raw.Status()
	if roles[status.RaftState] != "leader" {
		return []string{"timeout", "compact"}
	}
	inputs := []string{"propose", "heartbeat", "compact"}
	for _, id := range s.nodes {
		if _, isMember := status.Progress[id]; !isMember {
			inputs = append(inputs, fmt.Sprint("change add ", id))
		} else if len(status.Progress) > 1 {
			inputs = append(inputs, fmt.Sprint("change remove ", id))
		}
	}
	return inputs
}

// convert copies a value by way of JSON, which is the same in all versions of the library.
func convert[T any](from any) (to *T) {
	check(json.Unmarshal(must(json.Marshal(from)), &to))
	return to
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
