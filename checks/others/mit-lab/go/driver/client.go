//go:build go1.22

package raftlabdriver

import "time"

const (
	// Commands are integers, as in the course's tests. They start here so that none looks like an index.
	firstCommand = 101

	// A line that needs a leader waits this long for one, and is skipped otherwise.
	leaderWait = 3 * time.Second
)

// write is what a command stands for. A command that only tests for progress has no name and no key.
type write struct {
	Name  string
	Key   string
	Value string
}

// client submits commands, and knows which of them were applied.
type client struct {
	cluster *cluster
	writes  []write     // by command, from firstCommand
	applied map[int]int // commands by index
}

func newClient(c *cluster) *client {
	return &client{cluster: c, applied: map[int]int{}}
}

func (c *client) nextCommand() int {
	return firstCommand + len(c.writes)
}

// submit passes a write to Start, as a new command.
func (c *client) submit(in *instance, w write) {
	if !in.isRunning() {
		return
	}
	command := c.nextCommand()
	c.writes = append(c.writes, w)

	record("submitted", fields{"server": in.server})
	c.cluster.call(in, "Start", func() {
		if index, term, isLeader := in.raft.Start(command); isLeader {
			recordAccepted(in, command, index, term)
		}
	})
	c.cluster.inspect(in)
	in.touch()
}

// recordAccepted records what Start has promised. In the course's skeleton, it returns -1 and true.
func recordAccepted(in *instance, command, index, term int) {
	if min(command, index, term) >= 0 {
		record("accepted", fields{"server": in.server, "command": command, "index": index, "term": term})
	}
}

func (c *client) noteApplied(index int, command any) {
	if number, ok := command.(int); ok && number >= firstCommand && number < c.nextCommand() {
		c.applied[index] = number
	}
}

// isDone returns whether any server has applied the write with this name.
func (c *client) isDone(name string) bool {
	for _, command := range c.applied {
		if c.writes[command-firstCommand].Name == name {
			return true
		}
	}
	return false
}

// hasAppliedSince returns whether an instance has applied this command or a later one.
func (c *client) hasAppliedSince(in *instance, oldest int) bool {
	for index, command := range c.applied {
		if command >= oldest && index <= in.applied {
			return true
		}
	}
	return false
}

// value returns the value of a key in an instance's state machine, or "" if it has none.
func (c *client) value(in *instance, key string) string {
	newest := 0
	value := ""
	for index, command := range c.applied {
		if w := c.writes[command-firstCommand]; w.Key == key && index > newest && index <= in.applied {
			newest = index
			value = w.Value
		}
	}
	return value
}
