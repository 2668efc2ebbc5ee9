package raft

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"
)

func TestElection3A(t *testing.T) {
	servers := startCluster()
	time.Sleep(time.Minute)

	leader := slices.IndexFunc(servers, func(server *Raft) bool {
		_, isLeader := server.GetState()
		return isLeader
	})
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
}
