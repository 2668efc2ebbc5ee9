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

const clusterSize = 3

type cluster struct {
	network *labrpc.Network
	servers []*Raft
}

func startCluster() cluster {
	c := cluster{network: labrpc.NewNetwork()}
	var peers [clusterSize][]*labrpc.ClientEnd
	for me := range clusterSize {
		var ends []*labrpc.ClientEnd
		for peer := range clusterSize {
			ends = append(ends, c.network.NewEnd([2]int{me, peer}))
		}
		peers[me] = ends

		applyCh := make(chan ApplyMsg)
		server := Make(ends, me, &Persister{}, applyCh)
		c.servers = append(c.servers, server)
		go drain(applyCh)
	}

	for me, server := range c.servers {
		for _, ends := range peers {
			ends[me].Server = server
		}
		c.connect(me, true)
	}
	return c
}

func drain(applyCh chan ApplyMsg) {
	for m := range applyCh {
		_ = m
	}
}

func (c cluster) connect(me int, isConnected bool) {
	for peer := range clusterSize {
		c.network.Enable([2]int{me, peer}, isConnected)
		c.network.Enable([2]int{peer, me}, isConnected)
	}
}
