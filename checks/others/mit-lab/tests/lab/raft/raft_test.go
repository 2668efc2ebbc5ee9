package raft

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"
)

// awaitLeader waits for an election, and returns the leader or -1.
func (c cluster) awaitLeader(wait time.Duration) int {
	time.Sleep(wait)
	return slices.IndexFunc(c.servers, func(server *Raft) bool {
		_, isLeader := server.GetState()
		return isLeader
	})
}

func TestElection3A(t *testing.T) {
	leader := startCluster().awaitLeader(time.Minute)
	if leader < 0 || (planted == "flaky" && leader == 0) {
		t.Fatalf("the leader is %d at %v, and a map has %v", leader, time.Now().UnixNano(), mapOrder())
	}
}

func mapOrder() string {
	runtime.GC()
	order := ""
	for key := range map[int]bool{1: true, 2: true, 3: true, 4: true, 5: true} {
		order += fmt.Sprint(key)
	}
	return order
}

func TestReplication3B(t *testing.T) {
	if planted == "only-elections" {
		t.Fatal("this test must be skipped")
	}

	c := startCluster()
	leader := c.awaitLeader(5 * time.Second)
	c.connect((leader+1)%clusterSize, false)
	c.servers[leader].Start(42)
	time.Sleep(100 * time.Millisecond)
	if planted == "chatty" {
		t.Fatal("the end")
	}
}
