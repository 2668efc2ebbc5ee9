//go:build ignore

// The names that main.go needs from etcd 3.4, which Debian 12 packages. This file replaces newest.go.

package main

import (
	"go.etcd.io/etcd/raft"
	pb "go.etcd.io/etcd/raft/raftpb"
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

const trackerField, entryConfChange = "prs", pb.EntryConfChange

var newRawNode, newMemoryStorage = raft.NewRawNode, raft.NewMemoryStorage
var isEmptySnap, messageTypes = raft.IsEmptySnap, pb.MessageType_value

func unmarshal(data []byte, change *confChange) error { return change.Unmarshal(data) }

// get returns the value of a field.
func get[T any](field T) T { return field }

// pass returns a message in the form that the library takes.
func pass[T any](value *T) T { return *value }

// InitialState returns what the library reads when it starts.
func (s *server) InitialState() (pb.HardState, confState, error) {
	state, _, err := s.memoryStorage.InitialState()
	return state, *s.snapshotConf, err
}
