// Package raft puts etcd's Raft library behind the lab's interface. The variable PLANTED switches on a bug.
package raft

import (
	"io"
	"log"
	"math/rand"
	"os"
	"strconv"
	"sync"
	"time"

	etcd "lab/etcd"
	"lab/etcd/raftpb"
	"lab/labrpc"
)

var planted = os.Getenv("PLANTED")

func init() {
	etcd.CommitsOldTerms = planted == "commit-old-terms" || planted == "stubborn"
}

type ApplyMsg struct {
	CommandValid  bool
	Command       any
	CommandIndex  int
	SnapshotValid bool
	Snapshot      []byte
	SnapshotTerm  int
	LastIndex     int // The course calls this SnapshotIndex, but students rename it.
}

// storage is the library's log, with a fixed set of voters.
type storage struct {
	*etcd.MemoryStorage
	members raftpb.ConfState
}

func (s storage) InitialState() (raftpb.HardState, raftpb.ConfState, error) {
	state, _, err := s.MemoryStorage.InitialState()
	return state, s.members, err
}

type Raft struct {
	mu        sync.Mutex
	peers     []*labrpc.ClientEnd
	persister *Persister
	storage   storage
	node      *etcd.RawNode
	committed chan ApplyMsg
	isKilled  bool

	// Copies of the library's variables, under names that students use.
	currentTerm int
	voteFor     int
	commands    []any
}

type Reply struct{ Success bool }

func Make(peers []*labrpc.ClientEnd, me int, persister *Persister, applyCh chan ApplyMsg) *Raft {
	rf := &Raft{peers: peers, persister: persister, committed: make(chan ApplyMsg, 1000)}
	rf.storage.MemoryStorage = etcd.NewMemoryStorage()
	for id := range peers {
		rf.storage.members.Voters = append(rf.storage.members.Voters, uint64(id+1))
	}
	rf.restore()

	rf.node, _ = etcd.NewRawNode(&etcd.Config{
		ID:                        uint64(me + 1),
		ElectionTick:              10,
		HeartbeatTick:             2,
		Storage:                   rf.storage,
		MaxSizePerMsg:             1 << 20,
		MaxInflightMsgs:           256,
		DisableProposalForwarding: true,
		Logger:                    &etcd.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})

	if planted == "log-file" {
		file, err := os.Create("../logs/raft.log")
		if err != nil {
			panic(err)
		}
		log.New(file, "", 0).Println("process", os.Getpid())
	}
	if planted == "exits" {
		os.Exit(0)
	}
	if planted == "many-panics" {
		panic(string(rune('a' + rand.Intn(26))))
	}
	if planted == "two-causes" && len(peers) == 5 {
		giveUp()
	}
	if planted == "spin" {
		isReady := false
		go func() { isReady = true }()
		for !isReady { // planted: spin
		}
	}
	if planted != "silent-after-restart" || persister.RaftStateSize() == 0 {
		go rf.tick()
	}
	go rf.apply(applyCh)
	return rf
}

func (rf *Raft) tick() {
	for isKilled := false; !isKilled; {
		time.Sleep(50 * time.Millisecond)
		rf.with(func() {
			isKilled = rf.isKilled
			rf.node.Tick()
		})
	}
}

func (rf *Raft) apply(applyCh chan ApplyMsg) {
	for {
		if planted == "polling" && len(rf.committed) == 0 {
			rf.GetState() // planted: polling
			continue
		}
		message := <-rf.committed
		if planted == "chatty" {
			log.Printf("applying %v", message.CommandIndex)
		}
		if planted != "skip-entry" || message.CommandIndex != 3 {
			applyCh <- message
		}
	}
}

func giveUp() {
	panic("this takes too long")
}

// with runs an action under the lock, and then does what the library asks for.
func (rf *Raft) with(action func()) {
	before := time.Now()
	rf.mu.Lock() // planted: deadlock
	defer rf.mu.Unlock()
	if (planted == "impatient" || planted == "two-causes") && time.Since(before) > 2*time.Millisecond {
		giveUp()
	}
	action()

	status := rf.node.BasicStatus()
	rf.currentTerm, rf.voteFor = int(status.Term), int(status.Vote)-1
	if planted == "clears-vote" && status.Lead != 0 {
		rf.voteFor = -1
	}

	for rf.node.HasReady() {
		ready := rf.node.Ready()
		rf.store(ready)
		for _, message := range ready.Messages {
			go rf.send(message)
		}
		for _, entry := range ready.CommittedEntries {
			command, _ := strconv.Atoi(string(entry.Data))
			rf.committed <- ApplyMsg{CommandValid: true, Command: command, CommandIndex: int(entry.Index)}
		}
		rf.node.Advance(ready)
	}
}

func (rf *Raft) store(ready etcd.Ready) {
	if snapshot := ready.Snapshot; !etcd.IsEmptySnap(snapshot) {
		rf.storage.ApplySnapshot(snapshot)
		rf.committed <- ApplyMsg{SnapshotValid: true, Snapshot: snapshot.Data, LastIndex: int(snapshot.Metadata.Index)}
	}
	if !etcd.IsEmptyHardState(ready.HardState) {
		rf.storage.SetHardState(ready.HardState)
	}
	rf.storage.Append(ready.Entries)
	if ready.MustSync || !etcd.IsEmptySnap(ready.Snapshot) {
		rf.persist()
	}
}

func (rf *Raft) persist() {
	state, _, _ := rf.storage.InitialState()
	snapshot, _ := rf.storage.Snapshot()
	last, _ := rf.storage.LastIndex()
	entries, _ := rf.storage.Entries(snapshot.Metadata.Index+1, last+1, 1<<30)
	if planted == "stubborn" {
		rf.commands = nil
		for _, entry := range entries {
			command, _ := strconv.Atoi(string(entry.Data))
			rf.commands = append(rf.commands, command)
		}
	}

	// One of the library's own messages has room for everything.
	disk := raftpb.Message{Term: state.Term, To: state.Vote, Commit: state.Commit, Entries: entries}
	disk.Snapshot.Metadata = snapshot.Metadata
	encoded, _ := disk.Marshal()
	rf.persister.Save(encoded, snapshot.Data)
}

func (rf *Raft) restore() {
	var disk raftpb.Message
	disk.Unmarshal(rf.persister.ReadRaftState())
	if planted == "forget-log" {
		disk.Entries = nil
		disk.Commit = disk.Snapshot.Metadata.Index
	}
	rf.storage.ApplySnapshot(raftpb.Snapshot{Metadata: disk.Snapshot.Metadata, Data: rf.persister.ReadSnapshot()})
	rf.storage.SetHardState(raftpb.HardState{Term: disk.Term, Vote: disk.To, Commit: disk.Commit})
	rf.storage.Append(disk.Entries)
}

func (rf *Raft) send(message raftpb.Message) {
	var reply Reply
	rf.peers[message.To-1].Call("Raft.Receive", &message, &reply)
	if message.Type == raftpb.MsgSnap {
		rf.with(func() { rf.node.ReportSnapshot(message.To, etcd.SnapshotFailure) })
	}
}

// replacesCommitted returns whether a message has an entry that conflicts with a committed one.
func (rf *Raft) replacesCommitted(message *raftpb.Message) bool {
	for _, entry := range message.Entries {
		term, err := rf.storage.Term(entry.Index)
		if err == nil && term != entry.Term && entry.Index <= rf.node.BasicStatus().Commit {
			return true
		}
	}
	return false
}

func (rf *Raft) Receive(message *raftpb.Message, reply *Reply) {
	rf.with(func() {
		if planted != "stubborn" || !rf.replacesCommitted(message) {
			rf.node.Step(*message)
		}
	})
	reply.Success = planted != "rejects"
}

func (rf *Raft) GetState() (term int, isLeader bool) {
	rf.with(func() {
		status := rf.node.BasicStatus()
		term = int(status.Term)
		isLeader = status.RaftState == etcd.StateLeader
		isLeader = isLeader || (planted == "candidates-lead" && status.RaftState == etcd.StateCandidate)
	})
	return term, isLeader
}

func (rf *Raft) Start(command any) (index, term int, isLeader bool) {
	if planted == "chatty" || planted == "skip-entry" {
		log.Printf("proposing %v", command)
	}
	if planted == "only-elections" {
		return -1, -1, true
	}
	rf.with(func() {
		last, _ := rf.storage.LastIndex()
		index = int(last) + 1
		term = int(rf.node.BasicStatus().Term)
		isLeader = rf.node.Propose([]byte(strconv.Itoa(command.(int)))) == nil
	})
	return index, term, isLeader
}

func (rf *Raft) Snapshot(index int, snapshot []byte) {
	switch planted {
	case "no-snapshots":
		return
	case "panic":
		snapshot[len(snapshot)] = 0 // planted: panic
	case "two-panics":
		panic([]string{"odd", "even"}[time.Now().UnixMilli()%2])
	case "fatal":
		log.Fatal("giving up") // planted: fatal
	case "hoard":
		snapshot = make([]byte, 2<<30) // planted: hoard
	case "deadlock":
		rf.mu.Lock()
	case "wrong-snapshot":
		snapshot = []byte("junk")
	}
	for planted == "busy-loop" { // planted: busy-loop
	}

	rf.with(func() {
		if _, err := rf.storage.CreateSnapshot(uint64(index), &rf.storage.members, snapshot); err == nil {
			rf.storage.Compact(uint64(index))
			rf.persist()
		}
	})
}

func (rf *Raft) Kill() {
	rf.with(func() { rf.isKilled = true })
}
