// This file joins the course's package labrpc, whose own Call is renamed to courseCall.

package labrpc

// RaftlabCall carries all calls while the driver plays a scenario. It is nil in the course's tests.
var RaftlabCall func(end *ClientEnd, method string, args, reply interface{}) bool

func (end *ClientEnd) Call(method string, args, reply interface{}) bool {
	if RaftlabCall != nil {
		return RaftlabCall(end, method, args, reply)
	}
	return end.courseCall(method, args, reply)
}
