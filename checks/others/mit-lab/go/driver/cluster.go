//go:build go1.22

package raftlabdriver

import (
	"bytes"
	"encoding/gob"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"time"

	"lab/labrpc"
)

const (
	// The id of an instance is the number of its server, plus this much for each restart.
	idsPerRestart = 16

	// A call into the solution that takes this long is stuck. One that holds a lock while it waits
	// for an RPC to each of four unreachable servers is still well below that.
	stuckAfter = 60 * time.Second
)

// raft is what a solution has in every year.
type raft interface {
	Start(command any) (index, term int, isLeader bool)
	GetState() (term int, isLeader bool)
}

// persister is what the course's persister has in every year.
type persister interface {
	RaftStateSize() int
	ReadSnapshot() []byte
}

// applyMsg is the course's ApplyMsg, with its fields in their original order.
type applyMsg struct {
	CommandValid  bool
	Command       any
	CommandIndex  int
	SnapshotValid bool
	Snapshot      []byte
	SnapshotTerm  int
	SnapshotIndex int
}

// readApplyMsg copies the solution's own ApplyMsg. A field that was renamed is found by its position.
func readApplyMsg(source reflect.Value) applyMsg {
	var message applyMsg
	target := reflect.ValueOf(&message).Elem()
	for position := range target.NumField() {
		wanted := target.Type().Field(position)
		field := source.FieldByName(wanted.Name)

		// Until 2020, there were no fields for snapshots, and students added others in their place.
		isRequired := strings.HasPrefix(wanted.Name, "Command") || source.FieldByName("SnapshotValid").IsValid()
		if !field.IsValid() && isRequired && position < source.NumField() {
			field = source.Field(position)
		}
		if field.IsValid() && field.CanInterface() && field.CanConvert(wanted.Type) {
			target.Field(position).Set(field.Convert(wanted.Type))
		}
	}
	return message
}

// instance is a server from one start until it is killed.
type instance struct {
	id        uint16
	server    int
	raft      raft // nil until Make has returned
	persister persister
	disk      persister // copy of the persister from the moment of the crash
	isAlive   bool

	// What the driver last saw of the instance.
	term      int
	isLeader  bool
	applied   int
	internals internals

	mayHaveChanged chan struct{}
}

// newInstance returns the first instance of a server, or else the one that follows previous.
func newInstance(server int, previous *instance) *instance {
	in := &instance{id: uint16(server), server: server, isAlive: true, mayHaveChanged: make(chan struct{}, 1)}
	if previous != nil {
		in.id = previous.id + idsPerRestart
	}
	return in
}

// noteState records the term and the role of an instance, if they have changed.
func (in *instance) noteState(term int, isLeader bool) {
	if in.isAlive && (term != in.term || isLeader != in.isLeader) {
		in.term = term
		in.isLeader = isLeader
		record("state", fields{"server": in.server, "term": term, "is_leader": isLeader})
	}
}

// pendingCall is a call into the solution that has not returned yet.
type pendingCall struct {
	instance *instance
	method   string
	since    time.Duration
}

type cluster struct {
	plan     plan
	makeRaft reflect.Value
	servers  []int
	latest   map[int]*instance // by server
	pending  []*pendingCall
	network  *network
	pauses   *pauses
	client   *client
}

func newCluster(plan plan, makeRaft reflect.Value) *cluster {
	c := &cluster{plan: plan, makeRaft: makeRaft, latest: map[int]*instance{}}
	for server := 1; server <= plan.Servers; server++ {
		c.servers = append(c.servers, server)
	}
	c.network = newNetwork(c)
	c.pauses = newPauses(plan, makeRaft)
	c.client = newClient(c)

	labrpc.RaftlabCall = c.network.call
	setHooks(c.pauses.beforeLock, c.pauses.inBusyLoop)
	return c
}

// running returns the instances that have started and were not killed.
func (c *cluster) running() []*instance {
	var running []*instance
	for _, server := range c.servers {
		if in := c.latest[server]; in.isRunning() {
			running = append(running, in)
		}
	}
	return running
}

func (in *instance) isRunning() bool {
	return in != nil && in.isAlive && in.raft != nil
}

// leader returns the running instance that says it leads. If several do, it is that of the newest term.
func (c *cluster) leader() *instance {
	var leader *instance
	for _, in := range c.running() {
		if in.isLeader && (leader == nil || in.term > leader.term) {
			leader = in
		}
	}
	return leader
}

// start starts a server from what it had saved when it was killed, unless it is running.
func (c *cluster) start(server int) {
	previous := c.latest[server]
	if previous.isRunning() {
		return
	}

	parameter := c.makeRaft.Type().In
	in := newInstance(server, previous)
	if previous == nil {
		in.persister = reflect.New(parameter(2).Elem()).Interface().(persister)
	} else {
		in.persister = previous.disk
	}
	c.latest[server] = in

	// Like the course's tester, the service restores its state from the saved snapshot.
	in.applied = snapshotIndex(in.persister.ReadSnapshot())
	record("started", fields{"server": server, "snapshot": in.applied})

	applyCh := reflect.MakeChan(reflect.ChanOf(reflect.BothDir, parameter(3).Elem()), 0)
	arguments := []reflect.Value{
		reflect.ValueOf(c.network.connect(in)),
		reflect.ValueOf(server - 1),
		reflect.ValueOf(in.persister),
		applyCh,
	}
	go c.apply(in, applyCh)
	c.call(in, "Make", func() { in.raft = c.makeRaft.Call(arguments)[0].Interface().(raft) })
	go c.observe(in)
}

// kill crashes a server as the course's tester does. Until 2025, the old instance may run on, but it
// reaches no other server, and nothing that it saves from now on is read again.
func (c *cluster) kill(server int) {
	in := c.latest[server]
	if !in.isRunning() {
		return
	}
	in.isAlive = false
	record("killed", fields{"server": server})

	copyPersister := reflect.ValueOf(in.persister).MethodByName("Copy")
	if !copyPersister.IsValid() {
		copyPersister = reflect.ValueOf(in.persister).MethodByName("Checkpoint")
	}
	in.disk = copyPersister.Call(nil)[0].Interface().(persister)

	if c.plan.KillsProcess {
		freeze(in.id)
	} else if killable, ok := in.raft.(interface{ Kill() }); ok {
		c.call(in, "Kill", killable.Kill)
	}
}

// call runs a method of the solution on behalf of an instance, and notices if it never returns.
func (c *cluster) call(in *instance, method string, run func()) {
	call := &pendingCall{in, method, now()}
	c.pending = append(c.pending, call)
	previous := setInstance(in.id)

	run()

	setInstance(previous)
	c.pending = slices.DeleteFunc(c.pending, func(other *pendingCall) bool { return other == call })
}

// oldestCall returns the oldest pending call that anything waits for, or nil.
func (c *cluster) oldestCall() *pendingCall {
	for _, call := range c.pending {
		if call.instance.isAlive || call.method == "Kill" {
			return call
		}
	}
	return nil
}

// watchCalls ends the run when a call is stuck.
func (c *cluster) watchCalls() {
	for {
		time.Sleep(time.Second)
		if call := c.oldestCall(); call != nil && now()-call.since > stuckAfter {
			record("stuck", fields{"server": call.instance.server, "method": call.method, "since": call.since.Microseconds()})
			printStacks(call.instance.id)
			syscall.Exit(0)
		}
	}
}

// touch asks the observer of the instance to look at it soon.
func (in *instance) touch() {
	select {
	case in.mayHaveChanged <- struct{}{}:
	default:
	}
}

// observe records each change of an instance's term and role.
func (c *cluster) observe(in *instance) {
	regularly := time.NewTicker(100 * time.Millisecond)
	defer regularly.Stop()

	for in.isAlive {
		var term int
		var isLeader bool
		c.call(in, "GetState", func() {
			// As a goroutine of no instance, the observer is never paused.
			setInstance(0)
			term, isLeader = in.raft.GetState()
		})
		in.noteState(term, isLeader)
		c.inspect(in)

		select {
		case <-in.mayHaveChanged:
			// Give the solution time to act on what it has just received.
			time.Sleep(50 * time.Microsecond)
		case <-regularly.C:
		}
	}
}

// inspect records the internals of an instance, if the record is detailed.
func (c *cluster) inspect(in *instance) {
	if c.plan.IsDetailed {
		in.inspect()
	}
}

// apply plays the service: it reads an instance's apply channel. It goes on after the instance was
// killed, so that the instance does not block.
func (c *cluster) apply(in *instance, applyCh reflect.Value) {
	for {
		received, isOpen := applyCh.Recv()
		if !isOpen {
			return
		}
		if !in.isAlive {
			continue
		}

		message := readApplyMsg(received)
		if message.SnapshotValid && c.plan.SnapshotCount > 0 {
			c.installSnapshot(in, message.SnapshotTerm, message.SnapshotIndex, message.Snapshot)
		} else if message.CommandValid {
			c.applyCommand(in, message.CommandIndex, message.Command)
		}
		in.touch()
	}
}

func (c *cluster) applyCommand(in *instance, index int, command any) {
	record("applied", fields{"server": in.server, "index": index, "command": fmt.Sprint(command)})
	c.client.noteApplied(index, command)
	if index <= in.applied {
		return
	}
	in.applied = index

	// Like the course's tester, the service reads no further message until Snapshot has returned.
	compactor, canCompact := in.raft.(interface{ Snapshot(int, []byte) })
	if canCompact && c.plan.SnapshotCount > 0 && index%c.plan.SnapshotCount == 0 {
		record("snapshot", fields{"server": in.server, "index": index})
		c.call(in, "Snapshot", func() { compactor.Snapshot(index, newSnapshot(index)) })
	}
}

func (c *cluster) installSnapshot(in *instance, term, index int, snapshot []byte) {
	isAccepted := true
	installer, canAsk := in.raft.(interface{ CondInstallSnapshot(int, int, []byte) bool })
	if canAsk && c.plan.AsksToInstall {
		c.call(in, "CondInstallSnapshot", func() { isAccepted = installer.CondInstallSnapshot(term, index, snapshot) })
	}

	if isAccepted && in.isAlive {
		in.applied = index
		record("installed", fields{"server": in.server, "index": index, "taken_at": snapshotIndex(snapshot)})
	}
}

// newSnapshot returns the service's snapshot at an index. The commands need not be in it, because the
// judge has compared them already.
func newSnapshot(index int) []byte {
	var snapshot bytes.Buffer
	gob.NewEncoder(&snapshot).Encode(index)
	return snapshot.Bytes()
}

// snapshotIndex returns the index at which a snapshot was taken, or 0 if the bytes are no snapshot.
func snapshotIndex(snapshot []byte) int {
	var index int
	gob.NewDecoder(bytes.NewReader(snapshot)).Decode(&index)
	return index
}
