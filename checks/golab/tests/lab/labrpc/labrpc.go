// Package labrpc is the least that has the shape of the course's package: a network without faults.
package labrpc

import (
	"reflect"
	"strings"
	"time"
)

type ClientEnd struct {
	Server any
}

func (e *ClientEnd) Call(method string, args interface{}, reply interface{}) bool {
	time.Sleep(time.Millisecond)
	handler := reflect.ValueOf(e.Server).MethodByName(strings.TrimPrefix(method, "Raft."))
	handler.Call([]reflect.Value{reflect.ValueOf(args), reflect.ValueOf(reply)})
	return true
}
