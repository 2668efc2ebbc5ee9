// The settings of a server. They differ from server to server, so that one search covers them all.

package main

import (
	"flag"
	"math"
)

var (
	uniform     = flag.Bool("uniform", false, "give all servers the same settings: only those of the other flags")
	preVote     = flag.Bool("pre-vote", false, "set PreVote")
	checkQuorum = flag.Bool("check-quorum", false, "set CheckQuorum")
	stepDown    = flag.Bool("step-down", false, "set StepDownOnRemoval")
	async       = flag.Uint64("async", 0, "number of servers that set AsyncStorageWrites")
	lazy        = flag.Bool("lazy", false, "collect several steps in one Ready, and sync only if MustSync is set")
	spare       = flag.Int("spare", 0, "number of servers that are not members at the start")
	without     = flag.String("without", "", "inputs that are never offered, such as change,read")
)

const (
	// No search fills a window of this many messages.
	largeWindow = 256
	// Sizes of a message or a batch to apply, in bytes. The library always takes at least one entry.
	oneEntry, twoCommands, unlimited = 1, 20, math.MaxUint32
)

type settings struct {
	preVote, checkQuorum, stepDown, async, lazy bool
	spare, window                               int
	batchSize                                   uint64
}

// settingsOf returns the settings of a server in a cluster of this many servers. The flags add to them.
func settingsOf(id uint64, servers int) settings {
	chosen := settings{
		preVote: *preVote, checkQuorum: *checkQuorum, stepDown: *stepDown, async: id <= *async, lazy: *lazy,
		spare: *spare, window: largeWindow, batchSize: unlimited,
	}
	if *uniform {
		return chosen
	}

	// Slow disks multiply the states. So they are left to sizes other than three, which only the walks use.
	switch id {
	case 1:
		chosen.lazy = chosen.lazy || servers > 4
	case 2:
		chosen.batchSize = oneEntry
		chosen.window = 2
		chosen.stepDown = true
		chosen.async = chosen.async || servers == 2
	case 3:
		chosen.batchSize = twoCommands
		chosen.window = 1
		chosen.async = chosen.async || servers > 3
	}

	switch servers {
	case 4:
		chosen.preVote = true
		chosen.spare = max(chosen.spare, 1)
	case 5:
		chosen.checkQuorum = true
		chosen.spare = max(chosen.spare, 2)
	}
	return chosen
}
