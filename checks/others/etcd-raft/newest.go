// The names that main.go needs from go.etcd.io/raft/v3. Since 3.7, messages and their fields are pointers.

package main

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

type (
	rawNode       = raft.RawNode
	config        = raft.Config
	logger        = raft.DefaultLogger
	memoryStorage = raft.MemoryStorage
	message       = pb.Message
	confChange    = pb.ConfChange
	confState     = pb.ConfState
)

const trackerField, entryConfChange = "trk", pb.EntryConfChange

var newRawNode, newMemoryStorage = raft.NewRawNode, raft.NewMemoryStorage
var isEmptySnap, messageTypes, unmarshal = raft.IsEmptySnap, pb.MessageType_value, proto.Unmarshal

// get returns the value of a field.
func get[T any](field *T) (value T) {
	if field != nil {
		value = *field
	}
	return value
}

// pass returns a message in the form that the library takes.
func pass[T any](value *T) *T { return value }

// InitialState returns what the library reads when it starts.
func (s *server) InitialState() (*pb.HardState, *confState, error) {
	state, _, err := s.memoryStorage.InitialState()
	return state, s.snapshotConf, err
}
