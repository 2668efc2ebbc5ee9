//go:build go1.22

package raftlabdriver

import (
	"bytes"
	"encoding/gob"
	"math/rand/v2"
	"reflect"
	"strings"
	"time"

	"lab/labrpc"
)

const (
	latencyMin = 600 * time.Microsecond

	// The course's network delays a request by at most this much. Only replies can be much later.
	courseRequestDelayMax = 27 * time.Millisecond
)

// linkFault is what is wrong with one direction between two servers.
type linkFault struct {
	IsCut  bool
	Drop   float64
	Delay  time.Duration
	Jitter time.Duration
}

// link is one direction between two servers. It has random numbers of its own, so that a fault which
// the shrinker removes from one link leaves the others as they were.
type link struct {
	fault  linkFault
	random *rand.Rand
}

// route is what a ClientEnd stands for.
type route struct {
	from *instance
	to   int
}

type network struct {
	cluster *cluster
	links   map[[2]int]*link
	routes  map[*labrpc.ClientEnd]route
	copier  *copier

	// A call to an unreachable server fails after at most this time.
	timeoutMax time.Duration

	// If this is not 0, no leader reaches this server, so it starts elections until it wins.
	favorite int

	// If this is true, only the favorite's requests get through.
	silencesOthers bool
}

func newNetwork(c *cluster) *network {
	n := &network{cluster: c, links: map[[2]int]*link{}, routes: map[*labrpc.ClientEnd]route{}, copier: newCopier()}
	for _, from := range c.servers {
		for _, to := range c.servers {
			source := rand.NewPCG(c.plan.Seed, uint64(from*idsPerRestart+to))
			n.links[[2]int{from, to}] = &link{random: rand.New(source)}
		}
	}

	// The course uses both of these limits.
	limits := []time.Duration{100 * time.Millisecond, 7 * time.Second}
	n.timeoutMax = limits[c.plan.Seed%2]
	return n
}

// connect returns the peers of a new instance.
func (n *network) connect(in *instance) []*labrpc.ClientEnd {
	var ends []*labrpc.ClientEnd
	for _, server := range n.cluster.servers {
		end := &labrpc.ClientEnd{}
		n.routes[end] = route{in, server}
		ends = append(ends, end)
	}
	return ends
}

func (n *network) link(from, to int) *link {
	return n.links[[2]int{from, to}]
}

func (n *network) isOpen(from, to *instance) bool {
	return from.isAlive && to.isRunning() && !n.link(from.server, to.server).fault.IsCut
}

func (l *link) upTo(limit time.Duration) time.Duration {
	return time.Duration(l.random.Int64N(int64(limit) + 1))
}

func (l *link) delay() time.Duration {
	return latencyMin + l.fault.Delay + l.upTo(latencyMin+l.fault.Jitter)
}

func (l *link) drops() bool {
	return l.random.Float64() < l.fault.Drop
}

// call carries an RPC. As in the course's network, it always returns, unless the handler does not.
func (n *network) call(end *labrpc.ClientEnd, name string, args, reply any) bool {
	route := n.routes[end]
	caller := route.from
	callee := n.cluster.latest[route.to]
	outward := n.link(caller.server, route.to)
	caller.touch()

	isHidden := route.to == n.favorite && caller.isLeader
	isSilenced := n.silencesOthers && caller.server != n.favorite
	if isHidden || isSilenced {
		time.Sleep(outward.upTo(courseRequestDelayMax))
		return false
	}
	if !n.isOpen(caller, callee) {
		time.Sleep(outward.upTo(n.timeoutMax))
		return false
	}

	// The request travels.
	method := name[strings.LastIndex(name, ".")+1:]
	handler := reflect.ValueOf(callee.raft).MethodByName(method)
	if !handler.IsValid() {
		panic("the RPC " + name + " has no handler")
	}
	request := reflect.New(handler.Type().In(0))
	n.copier.copy(args, request.Interface())
	requestID := n.recordSent(caller, callee, method, request, 0)
	time.Sleep(n.requestDelay(outward))
	if outward.drops() || !callee.isAlive {
		return false
	}

	n.recordDelivered(requestID, callee)
	response, isAnswered := n.handle(caller, callee, handler, request.Elem())
	back := n.link(route.to, caller.server)
	if !isAnswered || back.fault.IsCut || back.drops() {
		return false
	}

	// The reply travels. Once it has left, it arrives, whatever happens to the link or to the callee.
	replyID := n.recordSent(callee, caller, method+"Reply", response, requestID)
	time.Sleep(back.delay())
	n.recordDelivered(replyID, caller)
	n.copier.copy(response.Interface(), reply)
	caller.touch()
	return true
}

func (n *network) requestDelay(l *link) time.Duration {
	delay := l.delay()
	if delay > courseRequestDelayMax && !n.cluster.plan.DelaysRequests {
		return l.upTo(courseRequestDelayMax)
	}
	return delay
}

// handle runs a handler, and returns its reply. There is none if the callee is killed or cut off in the
// meantime: a killed instance must not acknowledge what it has saved too late.
func (n *network) handle(caller, callee *instance, handler, request reflect.Value) (reflect.Value, bool) {
	replyType := handler.Type().In(1).Elem()
	response := reflect.New(replyType)
	done := make(chan struct{})
	go func() {
		setInstance(callee.id)
		reply := reflect.New(replyType)
		handler.Call([]reflect.Value{request, reply})
		n.copier.copy(reply.Interface(), response.Interface())
		n.cluster.inspect(callee)
		callee.touch()
		close(done)
	}()

	for {
		select {
		case <-done:
			return response, n.isOpen(caller, callee)
		case <-time.After(100 * time.Millisecond):
			if !n.isOpen(caller, callee) {
				return response, false
			}
		}
	}
}

// recordSent records a message if the record is detailed, and returns its id.
func (n *network) recordSent(from, to *instance, name string, content reflect.Value, answers int) int {
	if !n.cluster.plan.IsDetailed {
		return 0
	}
	return recordSent(from.server, to.server, name, content, answers)
}

func (n *network) recordDelivered(id int, to *instance) {
	if n.cluster.plan.IsDetailed {
		recordDelivered(id, to)
	}
}

// copier copies values through gob, as the course's network does. It keeps its encoder and decoder,
// because creating them takes far longer than using them.
type copier struct {
	encoder *gob.Encoder
	decoder *gob.Decoder
}

func newCopier() *copier {
	var buffer bytes.Buffer
	return &copier{gob.NewEncoder(&buffer), gob.NewDecoder(&buffer)}
}

// copy panics if gob refuses the value, as the course's network does.
func (c *copier) copy(source, destination any) {
	if err := c.encoder.Encode(source); err != nil {
		panic(err)
	}
	if err := c.decoder.Decode(destination); err != nil {
		panic(err)
	}
}
