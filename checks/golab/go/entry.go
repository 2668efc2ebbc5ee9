// This file joins the solution's package. It declares as few names as it can, so that none collides.

package raft

import raftlabDriver "lab/raftlabdriver"

// raftlabPoll is called by the method killed, which is all that some busy loops ever call.
func raftlabPoll() {
	raftlabDriver.Poll()
}
