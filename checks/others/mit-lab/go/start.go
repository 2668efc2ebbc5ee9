// This file joins the solution's package, whose own Start is renamed to raftlabStart.

package raft

import raftlabDriver "lab/raftlabdriver"

func (rf *Raft) Start(command interface{}) (int, int, bool) {
	return raftlabDriver.Watcher.Start(rf, command, rf.raftlabStart)
}
