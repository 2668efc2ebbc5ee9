//go:build go1.22

package raftlabdriver

// The code in this file looks into the solution's own structures, and has to guess what they mean.
// What it finds explains a failure, but never makes one. It calls no code of the solution, so it changes no run.

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Structures are followed to this depth, which also ends cycles.
const depthMax = 4

// internals is what an instance holds besides its term and role.
type internals struct {
	commands   []int
	nextIndex  []int
	matchIndex []int
	vote       *vote // nil if no field seems to hold it
}

// vote is the server that an instance has voted for, from 1, or 0 for none. Its term is 0 if none was found.
type vote struct {
	Term      int `json:"term"`
	Candidate int `json:"candidate"`
}

// inspect records the internals of an instance, if they have changed.
func (in *instance) inspect() {
	if !in.isRunning() {
		return
	}
	state := reflect.ValueOf(in.raft)
	found := internals{commandsIn(state), indexesIn(state, "nextindex"), indexesIn(state, "matchindex"), voteIn(state)}
	if reflect.DeepEqual(found, in.internals) {
		return
	}

	in.internals = found
	record("inspected", fields{
		"server":      in.server,
		"commands":    found.commands,
		"next_index":  found.nextIndex,
		"match_index": found.matchIndex,
		"vote":        found.vote,
	})
}

// messageCount is the number of messages that were recorded.
var messageCount int

// recordSent records a message, and returns its id. A reply names the request that it answers.
func recordSent(from, to int, name string, content reflect.Value, answers int) int {
	messageCount++
	term, _ := termIn(content)
	record("sent", fields{
		"id":       messageCount,
		"server":   from,
		"to":       to,
		"name":     name,
		"term":     max(term, 0),
		"text":     describe(content),
		"commands": commandsIn(content),
		"answers":  answers,
	})
	return messageCount
}

func recordDelivered(id int, to *instance) {
	if to.isAlive {
		record("delivered", fields{"id": id, "server": to.server})
	}
}

// walk visits a value and all that it contains, each with the name of its field. It stays within the
// solution's own types, and leaves out messages for the service, which are no part of the log. If visit
// returns false, it leaves out what that value contains, too.
func walk(value reflect.Value, visit func(name string, value reflect.Value) bool) {
	for value.Kind() == reflect.Pointer && !value.IsNil() {
		value = value.Elem()
	}
	if value.Kind() != reflect.Struct {
		return
	}
	root := value.Type()

	var descend func(name string, value reflect.Value, depth int)
	descend = func(name string, value reflect.Value, depth int) {
		if !visit(name, value) {
			return
		}
		switch value.Kind() {
		case reflect.Pointer:
			if !value.IsNil() && value.Type().Elem() != root {
				descend(name, value.Elem(), depth)
			}
		case reflect.Slice:
			for i := 0; i < value.Len() && value.Type().Elem().Kind() != reflect.Uint8; i++ {
				descend("", value.Index(i), depth)
			}
		case reflect.Struct:
			isOwn := value.Type().PkgPath() == root.PkgPath() && value.Type().Name() != "ApplyMsg"
			for i := 0; i < value.NumField() && isOwn && depth < depthMax; i++ {
				descend(value.Type().Field(i).Name, value.Field(i), depth+1)
			}
		}
	}
	descend("", value, 0)
}

// commandsIn returns the commands in a server or a message. They are the positive integers that are
// stored as interface{}.
func commandsIn(container reflect.Value) []int {
	commands := []int{}
	isListed := map[int]bool{}
	walk(container, func(_ string, value reflect.Value) bool {
		if value.Kind() == reflect.Interface && value.Elem().Kind() == reflect.Int {
			if command := int(value.Elem().Int()); command > 0 && !isListed[command] {
				isListed[command] = true
				commands = append(commands, command)
			}
		}
		return true
	})
	return commands
}

// indexesIn returns the integers in the slice whose name starts with this prefix, in whatever case.
func indexesIn(server reflect.Value, prefix string) []int {
	indexes := []int{}
	walk(server, func(name string, value reflect.Value) bool {
		if value.Kind() != reflect.Slice {
			return true
		}
		if len(indexes) == 0 && strings.HasPrefix(strings.ToLower(name), prefix) {
			for i := 0; i < value.Len() && value.Index(i).CanInt(); i++ {
				indexes = append(indexes, int(value.Index(i).Int()))
			}
		}
		return false
	})
	return indexes
}

// voteIn returns the vote of a server. A negative number and a nil pointer stand for none.
func voteIn(server reflect.Value) (found *vote) {
	walk(server, func(name string, value reflect.Value) bool {
		if found != nil || !isVote(name) {
			return value.Kind() != reflect.Slice
		}
		isOptional := value.Kind() == reflect.Pointer || value.Kind() == reflect.Interface
		if isOptional && value.IsNil() {
			found = &vote{}
			return false
		}
		if isOptional {
			value = value.Elem()
		}
		if value.CanInt() {
			found = &vote{Candidate: max(int(value.Int())+1, 0)}
		}
		return false
	})
	if found != nil {
		term, _ := termIn(server)
		found.Term = max(term, 0)
	}
	return found
}

// isVote tells names such as votedFor, voteFor and Vote from those such as votes and voteCount.
func isVote(name string) bool {
	name = strings.ReplaceAll(strings.ToLower(name), "_", "")
	_, rest, hasVote := strings.Cut(name, "vote")
	rest = strings.TrimSuffix(strings.TrimPrefix(rest, "d"), "id")
	return hasVote && (rest == "for" || rest == "to" || rest == "" && strings.HasPrefix(name, "vote"))
}

// termIn returns the current term in a server or a message, if the name of a field suggests that.
func termIn(container reflect.Value) (term int, isFound bool) {
	walk(container, func(name string, value reflect.Value) bool {
		if isFound || !isCurrentTerm(name) {
			return value.Kind() != reflect.Slice
		}
		if value.CanInt() {
			term, isFound = int(value.Int()), true
		} else if value.CanUint() {
			term, isFound = int(value.Uint()), true
		}
		return false
	})
	return term, isFound
}

// isCurrentTerm tells names such as currentTerm and CandidateTerm from those such as LastLogTerm.
func isCurrentTerm(name string) bool {
	name = strings.ToLower(name)
	isPart := func(word string) bool { return strings.Contains(name, word) }
	ofEntries := []string{"log", "last", "prev", "conflict", "includ", "snap", "commit", "xterm"}
	return isPart("term") && !slices.ContainsFunc(ofEntries, isPart)
}

// describe returns the fields of a message, such as "Term=2 Success=true". Of a slice, it gives only the length.
func describe(message reflect.Value) string {
	for message.Kind() == reflect.Pointer {
		message = message.Elem()
	}
	if message.Kind() != reflect.Struct {
		return ""
	}

	var parts []string
	for i := range message.NumField() {
		name := message.Type().Field(i).Name
		switch field := message.Field(i); {
		case field.CanInt():
			parts = append(parts, fmt.Sprintf("%s=%d", name, field.Int()))
		case field.CanUint():
			parts = append(parts, fmt.Sprintf("%s=%d", name, field.Uint()))
		case field.Kind() == reflect.Bool:
			parts = append(parts, fmt.Sprintf("%s=%t", name, field.Bool()))
		case field.Kind() == reflect.Slice:
			parts = append(parts, fmt.Sprintf("len(%s)=%d", name, field.Len()))
		case field.Kind() == reflect.Struct:
			parts = append(parts, fmt.Sprintf("%s={%s}", name, describe(field)))
		}
	}
	return strings.Join(parts, " ")
}
