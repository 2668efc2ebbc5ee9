//go:build go1.22

package raftlabdriver

import (
	"math/rand/v2"
	"path"
	"reflect"
	"runtime"
	"strings"
	"time"
)

// pauses holds goroutines back before they take a lock, as a busy machine does. It also reports busy loops.
type pauses struct {
	isActive  bool
	random    *rand.Rand
	oneIn     int
	longest   time.Duration
	directory string // of the solution

	hasReportedBusyLoop bool
}

// newPauses draws how frequent and how long the pauses of this run are.
func newPauses(plan plan, makeRaft reflect.Value) *pauses {
	random := rand.New(rand.NewPCG(plan.Seed, 0))
	file, _ := runtime.FuncForPC(makeRaft.Pointer()).FileLine(makeRaft.Pointer())
	return &pauses{
		random:    random,
		oneIn:     []int{5, 20, 100}[random.IntN(3)],
		longest:   []time.Duration{3, 30, 300}[random.IntN(3)] * time.Millisecond,
		directory: path.Dir(file),
	}
}

func (p *pauses) isInSolution(file string) bool {
	name := path.Base(file)
	return path.Dir(file) == p.directory && name != "persister.go" && !strings.HasPrefix(name, "raftlab")
}

func (p *pauses) beforeLock(pc uintptr) {
	if !p.isActive || p.random.IntN(p.oneIn) != 0 {
		return
	}
	file, _ := runtime.FuncForPC(pc - 1).FileLine(pc - 1)
	if !p.isInSolution(file) {
		return
	}

	duration := time.Duration(p.random.Int64N(int64(p.longest)))
	record("paused", fields{
		"server":   currentInstance() % idsPerRestart,
		"stack":    p.stack(),
		"duration": duration.Microseconds(),
	})
	time.Sleep(duration)
}

// inBusyLoop records the first busy loop of a run, by its calls within the solution.
func (p *pauses) inBusyLoop() {
	if p.hasReportedBusyLoop {
		return
	}
	p.hasReportedBusyLoop = true

	if stack := p.stack(); stack != nil {
		record("polling", fields{"stack": stack})
	}
}

// stack returns the calls of this goroutine within the solution, the innermost first.
func (p *pauses) stack() (calls []fields) {
	for depth := 0; ; depth++ {
		_, file, line, exists := runtime.Caller(depth)
		if !exists {
			return calls
		}
		if p.isInSolution(file) {
			calls = append(calls, fields{"file": path.Base(file), "line": line})
		}
	}
}
