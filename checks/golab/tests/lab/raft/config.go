package raft

// This tester is the least that has the shape of the course's. raftlab tells a lab's edition from the
// words in this file: with SnapshotValid and ingestSnap, it is that of 2023 to 2025.

import "lab/labrpc"

type Persister struct {
	state, snapshot []byte
}

func (p *Persister) Save(state, snapshot []byte) { *p = Persister{state, snapshot} }
func (p *Persister) Copy() *Persister            { return &Persister{p.state, p.snapshot} }
func (p *Persister) RaftStateSize() int          { return len(p.state) }
func (p *Persister) ReadRaftState() []byte       { return p.state }
func (p *Persister) ReadSnapshot() []byte        { return p.snapshot }

func startCluster() []*Raft {
	ends := []*labrpc.ClientEnd{{}, {}, {}}
	var servers []*Raft
	for me, end := range ends {
		server := Make(ends, me, &Persister{}, make(chan ApplyMsg, 100))
		end.Server = server
		servers = append(servers, server)
	}
	return servers
}
