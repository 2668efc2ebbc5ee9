// Package labrpc is the least that has the shape of the course's package. It has the names that
// src/overlay.rs looks for, and no fault but that an end can be disabled.
package labrpc

import (
	"reflect"
	"strings"
	"time"
)

type Network struct {
	isDisabled map[any]bool
}

type ClientEnd struct {
	Server  any
	endname any
	network *Network
}

type replyMsg struct{ ok bool }

type request struct {
	svcMeth string
	replyCh chan replyMsg
}

type service struct{ rcvr reflect.Value }

func NewNetwork() *Network {
	return &Network{map[any]bool{}}
}

func (n *Network) NewEnd(name any) *ClientEnd {
	return &ClientEnd{endname: name, network: n}
}

func (n *Network) Enable(endname any, enabled bool) {
	n.isDisabled[endname] = !enabled
}

func (n *Network) DeleteServer(servername any) {}

func (e *ClientEnd) Call(method string, args interface{}, reply interface{}) bool {
	req := request{svcMeth: method}
	req.replyCh = make(chan replyMsg)
	go func() {
		time.Sleep(time.Millisecond)
		isOpen := !e.network.isDisabled[e.endname]
		if isOpen {
			service{reflect.ValueOf(e.Server)}.handle(req, reflect.ValueOf(args), reflect.ValueOf(reply))
		}
		req.replyCh <- replyMsg{isOpen}
	}()

	rep := <-req.replyCh
	if rep.ok {
		return true
	}
	return false
}

func (svc service) handle(req request, args, replyv reflect.Value) {
	function := svc.rcvr.MethodByName(strings.TrimPrefix(req.svcMeth, "Raft."))
	function.Call([]reflect.Value{args, replyv})
}
