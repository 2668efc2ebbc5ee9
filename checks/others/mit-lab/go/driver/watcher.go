//go:build go1.22

package raftlabdriver

// The code in this file watches the course's own tester, so that a failed test can be shown step by
// step. It never blocks and calls no code of the solution, so a run is the same with and without it.

import (
	"fmt"
	"os"
	"reflect"
	"strconv"
	"strings"
	"time"

	"lab/labrpc"
)

// Watcher is called by the edits that src/overlay.rs makes to the course's tester and network.
var Watcher = newWatcher()

// watchedCall is an RPC of the course's network.
type watchedCall struct {
	caller    *instance
	method    string
	messageID int // of the request, and later of the reply
}

type watcher struct {
	// A run is only recorded when it is repeated to explain a failure. Even then, messages and logs
	// are left out before this time, because a test can have a hundred thousand of them.
	isRecording  bool
	detailedFrom time.Duration

	latest    map[int]*instance           // by server
	instances map[any]*instance           // by the Raft, and by its apply channel
	ends      map[int][]*labrpc.ClientEnd // of the latest instance of each server
	routes    map[*labrpc.ClientEnd]route
	enabled   map[any]bool // by the name of an end
	calls     map[any]*watchedCall
}

func newWatcher() *watcher {
	microseconds, err := strconv.ParseInt(os.Getenv("RAFTLAB_DETAILED_FROM"), 10, 64)
	w := &watcher{
		isRecording:  err == nil,
		detailedFrom: time.Duration(microseconds) * time.Microsecond,
		latest:       map[int]*instance{},
		instances:    map[any]*instance{},
		ends:         map[int][]*labrpc.ClientEnd{},
		routes:       map[*labrpc.ClientEnd]route{},
		enabled:      map[any]bool{},
		calls:        map[any]*watchedCall{},
	}
	labrpc.RaftlabWatcher = w
	return w
}

func (w *watcher) record(kind string, entry fields) {
	if w.isRecording {
		record(kind, entry)
	}
}

func (w *watcher) isDetailed() bool {
	return w.isRecording && now() >= w.detailedFrom
}

// WrapMake replaces the solution's Make, to which the argument points, by a function that notes each new instance.
func (w *watcher) WrapMake(pointer any) {
	variable := reflect.ValueOf(pointer).Elem()
	makeRaft := reflect.ValueOf(variable.Interface())
	setHooks(nil, newPauses(plan{}, makeRaft).inBusyLoop)

	variable.Set(reflect.MakeFunc(makeRaft.Type(), func(arguments []reflect.Value) []reflect.Value {
		ends := arguments[0].Interface().([]*labrpc.ClientEnd)
		in := w.add(int(arguments[1].Int())+1, ends)
		w.instances[arguments[3].Pointer()] = in

		defer setInstance(setInstance(in.id))
		results := makeRaft.Call(arguments)
		in.raft = results[0].Interface().(raft)
		w.instances[in.raft] = in
		w.look(in, false, 0)
		return results
	}))
}

// add notes that a server starts, with these ends for its peers.
func (w *watcher) add(server int, ends []*labrpc.ClientEnd) *instance {
	w.kill(server)
	in := newInstance(server, w.latest[server])
	w.latest[server] = in
	w.ends[server] = ends
	for position, end := range ends {
		w.routes[end] = route{in, position + 1}
	}
	w.record("started", fields{"server": server, "snapshot": 0})
	return in
}

func (w *watcher) kill(server int) {
	if in := w.latest[server]; in != nil && in.isAlive {
		in.isAlive = false
		w.record("killed", fields{"server": server})
	}
}

// Deleted notes a crash. The name of a server is its index, or ends with that.
func (w *watcher) Deleted(serverName any) {
	name := fmt.Sprint(serverName)
	if index, err := strconv.Atoi(name[strings.LastIndex(name, "-")+1:]); err == nil {
		w.kill(index + 1)
	}
}

// Enabled notes that a link was cut or restored.
func (w *watcher) Enabled(endName any, isEnabled bool) {
	if !w.isRecording || w.enabled[endName] == isEnabled {
		return
	}
	w.enabled[endName] = isEnabled

	cut := [][2]int{}
	for from := 1; from <= len(w.ends); from++ {
		for position, end := range w.ends[from] {
			if to := position + 1; to != from && !w.enabled[end.RaftlabName()] {
				cut = append(cut, [2]int{from, to})
			}
		}
	}
	record("links", fields{"servers": []int{}, "cut": cut})
}

// Start calls the solution's own Start, and notes the answer.
func (w *watcher) Start(receiver, command any, start func(any) (int, int, bool)) (index, term int, isLeader bool) {
	in := w.instances[receiver]
	if !in.isRunning() {
		return start(command)
	}

	defer setInstance(setInstance(in.id))
	w.record("submitted", fields{"server": in.server})
	index, term, isLeader = start(command)
	if number, isNumber := command.(int); w.isRecording && isLeader && isNumber {
		in.noteState(term, true)
		recordAccepted(in, number, index, term)
	}
	return index, term, isLeader
}

// Received notes a message that the service has taken from an apply channel.
func (w *watcher) Received(applyCh, received any) {
	in := w.instances[reflect.ValueOf(applyCh).Pointer()]
	if !w.isRecording || !in.isRunning() {
		return
	}

	message := readApplyMsg(reflect.ValueOf(received))
	if message.SnapshotValid {
		index := message.SnapshotIndex
		record("installed", fields{"server": in.server, "index": index, "taken_at": index})
	} else if message.CommandValid {
		command := fmt.Sprintf("%.20s", fmt.Sprint(message.Command))
		record("applied", fields{"server": in.server, "index": message.CommandIndex, "command": command})
	}
}

// Snapshot notes that the service which reads this channel takes a snapshot. It returns the index.
func (w *watcher) Snapshot(applyCh any, index int) int {
	if in := w.instances[reflect.ValueOf(applyCh).Pointer()]; in.isRunning() {
		w.record("snapshot", fields{"server": in.server, "index": index})
	}
	return index
}

// Sent notes a request.
func (w *watcher) Sent(call any, end *labrpc.ClientEnd, name string, args any) {
	route := w.routes[end]
	if !w.isRecording || !route.from.isRunning() {
		return
	}

	method := name[strings.LastIndex(name, ".")+1:]
	request := reflect.ValueOf(args)
	isCampaigning := strings.Contains(strings.ToLower(method), "vote")
	term, hasTerm := termIn(request)
	w.look(route.from, !isCampaigning && hasTerm, term)

	if w.isDetailed() {
		id := recordSent(route.from.server, route.to, method, request, 0)
		w.calls[call] = &watchedCall{route.from, method, id}
	}
}

// Handling notes that a request has reached its handler. The result must be called when the reply is ready.
func (w *watcher) Handling(call any, receiver, reply reflect.Value) (done func()) {
	callee := w.instances[receiver.Interface()]
	if callee == nil {
		return func() {}
	}
	setInstance(callee.id)

	watched := w.calls[call]
	if watched != nil {
		recordDelivered(watched.messageID, callee)
	}
	return func() {
		w.look(callee, false, 0)
		if watched != nil {
			watched.messageID = recordSent(callee.server, watched.caller.server, watched.method+"Reply", reply, watched.messageID)
		}
	}
}

// Returned notes that a reply has arrived.
func (w *watcher) Returned(call any) {
	if watched := w.calls[call]; watched != nil {
		delete(w.calls, call)
		recordDelivered(watched.messageID, watched.caller)
	}
}

// look records what has changed in an instance. It cannot call GetState, so it guesses: a server leads
// a term once it has sent a request in that term which asks for no vote.
func (w *watcher) look(in *instance, actsAsLeader bool, termOfAction int) {
	if !w.isRecording || !in.isRunning() {
		return
	}

	term, hasTerm := termIn(reflect.ValueOf(in.raft))
	if !hasTerm {
		term = max(in.term, termOfAction)
	}
	keepsLeading := in.isLeader && term == in.term
	in.noteState(term, keepsLeading || (actsAsLeader && term == termOfAction))

	if w.isDetailed() {
		in.inspect()
	}
}
