// This file joins the solution's package. It declares as few names as it can, so that none collides.

package raft

import raftlabDriver "lab/raftlabdriver"

// The course's tester calls these, so that the watcher sees what the service sees.
var (
	raftlabMake     = Make
	raftlabReceived = raftlabDriver.Watcher.Received
	raftlabSnapshot = raftlabDriver.Watcher.Snapshot
)

func init() {
	raftlabDriver.Watcher.WrapMake(&raftlabMake)
}

// raftlabPoll is called by the method killed, which is all that most busy loops ever call.
func raftlabPoll() {
	raftlabDriver.Poll()
}

// raftlabLaps counts the iterations of all loops.
var raftlabLaps uint

// raftlabLap is called in each iteration of a loop. Even a loop that only reads a variable thus lets
// other goroutines run in the end, as it does when Go interrupts it.
func raftlabLap() {
	raftlabLaps++
	if raftlabLaps%1024 == 0 {
		raftlabPoll()
	}
}
