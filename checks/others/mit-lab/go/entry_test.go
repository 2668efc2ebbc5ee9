// This file joins the solution's tests.

package raft

import (
	raftlabDriver "lab/raftlabdriver"
	raftlabTesting "testing"
)

func TestRaftlabDriver(*raftlabTesting.T) {
	raftlabDriver.Run(Make)
}

func TestRaftlabChances(*raftlabTesting.T) {
	raftlabDriver.PrintChances()
}
