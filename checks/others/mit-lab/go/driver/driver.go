//go:build go1.22

// Package raftlabdriver plays a scenario on a solution, and records what happens. It judges nothing.
//
// It reaches the solution by reflection, because the types of the lab differ from year to year. It
// takes no locks: the program has one thread, and switches goroutines only where they block or lock.
package raftlabdriver

import (
	"encoding/json"
	"os"
	"reflect"
	"syscall"
	"time"
	_ "unsafe" // for go:linkname
)

// plan is the input of the driver. src/plan.rs describes its fields.
type plan struct {
	Seed           uint64
	Servers        int
	SnapshotCount  int
	PausesUntil    time.Duration
	DelaysRequests bool
	KillsProcess   bool
	AsksToInstall  bool
	IsDetailed     bool
	Steps          []step
}

// Run reads a plan from the standard input, plays it on the servers that makeRaft creates, and ends the process.
func Run(makeRaft any) {
	var plan plan
	if err := json.NewDecoder(os.Stdin).Decode(&plan); err != nil {
		panic(err)
	}

	cluster := newCluster(plan, reflect.ValueOf(makeRaft))
	go cluster.watchCalls()
	cluster.play()
	syscall.Exit(0)
}

// fields are the contents of an entry of the record. src/record.rs describes the kinds of entries.
type fields map[string]any

// record writes an entry into the output. Its first byte tells it apart from what the solution prints.
func record(kind string, entry fields) {
	entry["kind"] = kind
	text, err := json.Marshal(entry)
	if err != nil {
		panic(err)
	}
	syscall.Write(syscall.Stdout, append([]byte{0x1e}, text...))
}

// await returns whether the condition becomes true within the time limit.
func await(limit time.Duration, condition func() bool) bool {
	deadline := now() + limit
	for !condition() {
		if now() >= deadline {
			return false
		}
		time.Sleep(5 * time.Millisecond)
	}
	return true
}

// Poll tells the scheduler that the caller may be in a busy loop.
func Poll() {
	poll()
}

// These functions are in runtime/raftlab.go.

//go:linkname poll runtime.labPoll
func poll()

//go:linkname now runtime.labNow
func now() time.Duration

//go:linkname currentInstance runtime.labInstance
func currentInstance() uint16

//go:linkname setInstance runtime.labSetInstance
func setInstance(id uint16) (previous uint16)

//go:linkname freeze runtime.labFreeze
func freeze(id uint16)

//go:linkname setHooks runtime.labSetHooks
func setHooks(beforeLock func(pc uintptr), inBusyLoop func())

//go:linkname printStacks runtime.labPrintStacks
func printStacks(id uint16)
