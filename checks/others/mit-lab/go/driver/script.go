//go:build go1.22

package raftlabdriver

import (
	"slices"
	"strconv"
	"time"
)

const (
	// The course's tester submits a command again after this time.
	retryAfter = 2 * time.Second

	// Each of the two ways to get a certain server elected is tried for this long.
	moveLeaderWait = 30 * time.Second
)

// step is a line of a scenario. src/plan.rs says which action has which fields.
type step struct {
	Statement int
	Action    string
	Servers   []string
	Others    []string
	Fault     linkFault
	IsOneWay  bool
	Time      time.Duration
	Write     write
}

func (c *cluster) play() {
	for _, server := range c.servers {
		c.start(server)
	}
	for _, step := range c.plan.Steps {
		if !c.take(step) {
			break
		}
	}

	// A call that is still pending must either return or be reported as stuck.
	end := now()
	await(2*stuckAfter, func() bool {
		call := c.oldestCall()
		return call == nil || call.since > end
	})

	stateBytes := 0
	snapshotBytes := 0
	for _, in := range c.running() {
		stateBytes += in.persister.RaftStateSize()
		snapshotBytes += len(in.persister.ReadSnapshot())
	}
	record("finished", fields{"state_bytes": stateBytes, "snapshot_bytes": snapshotBytes})
}

// take carries out a step, and returns whether the scenario can go on.
func (c *cluster) take(s step) bool {
	c.pauses.isActive = now() < c.plan.PausesUntil
	servers := c.resolve(s.Servers)

	switch s.Action {
	case "wait":
		time.Sleep(s.Time)
	case "put":
		for _, server := range servers {
			c.client.submit(c.latest[server], s.Write)
		}
	case "kill":
		for _, server := range servers {
			c.kill(server)
		}
	case "start":
		for _, server := range servers {
			c.start(server)
		}
	case "link":
		c.changeLinks(s, servers, c.resolve(s.Others))
	case "move-leader":
		c.pauses.isActive = false
		if len(servers) == 0 || !c.moveLeader(servers[0]) {
			record("diverged", fields{})
			return false
		}
	default:
		c.pauses.isActive = false
		if !c.expect(s, servers) {
			// The logs may tell why.
			for _, in := range c.running() {
				in.inspect()
			}
			record("unmet", fields{"statement": s.Statement, "is_healthy": c.isHealthy()})
			return false
		}
	}
	return true
}

// resolve returns the numbers of the servers with these names or roles.
func (c *cluster) resolve(names []string) []int {
	servers := []int{}
	for _, name := range names {
		switch name {
		case "all":
			servers = append(servers, c.servers...)
		case "leader":
			if await(leaderWait, func() bool { return c.leader() != nil }) {
				servers = append(servers, c.leader().server)
			}
		case "follower":
			running := c.running()
			if first := slices.IndexFunc(running, func(in *instance) bool { return in != c.leader() }); first >= 0 {
				servers = append(servers, running[first].server)
			}
		default:
			number, _ := strconv.Atoi(name[1:])
			servers = append(servers, number)
		}
	}
	return servers
}

// changeLinks gives the step's fault to all links between two sides. Only healing ends a cut.
func (c *cluster) changeLinks(s step, side, otherSide []int) {
	hasChanged := false
	change := func(from, to int) {
		link := c.network.link(from, to)
		staysCut := link.fault.IsCut && s.Fault != linkFault{}
		if from != to && link.fault != s.Fault && !staysCut {
			link.fault = s.Fault
			hasChanged = true
		}
	}
	for _, from := range side {
		for _, to := range otherSide {
			change(from, to)
			if !s.IsOneWay {
				change(to, from)
			}
		}
	}

	if hasChanged {
		cut := c.linksWith(func(fault linkFault) bool { return fault.IsCut })
		record("links", fields{"statement": s.Statement, "servers": side, "cut": cut})
	}
}

func (c *cluster) linksWith(matches func(linkFault) bool) [][2]int {
	links := [][2]int{}
	for _, from := range c.servers {
		for _, to := range c.servers {
			if matches(c.network.link(from, to).fault) {
				links = append(links, [2]int{from, to})
			}
		}
	}
	return links
}

// isHealthy returns whether all servers run and no link has a fault.
func (c *cluster) isHealthy() bool {
	faulty := c.linksWith(func(fault linkFault) bool { return fault != linkFault{} })
	return len(faulty) == 0 && len(c.running()) == len(c.servers)
}

// moveLeader makes a server the leader. The lab has no leadership transfer, so the network loses what
// other leaders send to this server until it has won an election.
func (c *cluster) moveLeader(server int) bool {
	c.network.favorite = server
	defer func() {
		c.network.favorite = 0
		c.network.silencesOthers = false
	}()

	in := c.latest[server]
	isElected := func() bool {
		reachable, following := c.followers(in)
		return in.isLeader && following == reachable && 2*following > len(c.servers)
	}
	if await(moveLeaderWait, isElected) {
		return true
	}

	// With pre-vote, servers give no vote as long as they hear from a leader.
	c.network.silencesOthers = true
	return await(moveLeaderWait, isElected)
}

// followers counts the servers that an instance can talk to, itself included, and those of them that are in its term.
func (c *cluster) followers(leader *instance) (reachable, following int) {
	for _, in := range c.running() {
		if c.network.isOpen(leader, in) && c.network.isOpen(in, leader) {
			reachable++
			if in.term == leader.term {
				following++
			}
		}
	}
	return reachable, following
}

// expect returns whether the condition of a step becomes true in time.
func (c *cluster) expect(s step, servers []int) bool {
	newCommand := c.client.nextCommand()
	hasAppliedNew := func(in *instance) bool { return c.client.hasAppliedSince(in, newCommand) }
	holdsForAll := func(holds func(*instance) bool) bool {
		isMeant := func(in *instance) bool { return slices.Contains(servers, in.server) }
		isException := func(in *instance) bool { return isMeant(in) && !holds(in) }
		return slices.ContainsFunc(c.running(), isMeant) && !slices.ContainsFunc(c.running(), isException)
	}

	switch s.Action {
	case "expect-leader":
		return await(s.Time, func() bool {
			return slices.ContainsFunc(c.running(), func(in *instance) bool {
				_, following := c.followers(in)
				return in.isLeader && slices.Contains(servers, in.server) && 2*following > len(c.servers)
			})
		})
	case "expect-unknown":
		return !c.client.isDone(s.Write.Name)
	case "expect-done":
		isDone := func() bool { return c.client.isDone(s.Write.Name) }
		return await(retryAfter, isDone) || c.insist(s.Write, s.Time, isDone)
	case "expect-value":
		hasValue := func(in *instance) bool { return c.client.value(in, s.Write.Key) == s.Write.Value }
		return c.insist(write{}, s.Time, func() bool { return holdsForAll(hasValue) })
	case "expect-success":
		return c.insist(write{}, s.Time, func() bool { return slices.ContainsFunc(c.running(), hasAppliedNew) })
	case "expect-caught-up":
		return c.insist(write{}, s.Time, func() bool { return holdsForAll(hasAppliedNew) })
	}
	panic("unknown action " + s.Action)
}

// insist submits a write again and again until the condition is true. Waiting alone would not do: a
// leader change can lose the write, and a new leader commits nothing until it gets a new command (§5.4.2).
func (c *cluster) insist(w write, limit time.Duration, condition func() bool) bool {
	deadline := now() + limit
	for !condition() {
		if now() >= deadline {
			return false
		}
		if await(deadline-now(), func() bool { return c.leader() != nil }) {
			c.client.submit(c.leader(), w)
			await(retryAfter, condition)
		}
	}
	return true
}
