// This file joins the course's package labrpc.

package labrpc

import "reflect"

// RaftlabCall carries all calls while the driver plays a scenario. It is nil in the course's tests.
var RaftlabCall func(end *ClientEnd, method string, args, reply interface{}) bool

// RaftlabWatcher is told what the course's network does. A call is identified by its reply channel.
var RaftlabWatcher interface {
	Sent(call interface{}, end *ClientEnd, method string, args interface{})
	Handling(call interface{}, receiver, reply reflect.Value) (done func())
	Returned(call interface{})
	Enabled(endName interface{}, isEnabled bool)
	Deleted(serverName interface{})
}

// RaftlabName returns the name by which the network knows this end.
func (end *ClientEnd) RaftlabName() interface{} {
	return end.endname
}
