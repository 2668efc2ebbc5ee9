// A key-value server on hashicorp/raft, with the HTTP API of raftlab's own servers (impl/api).
//
// `raftlab run SCENARIO --on hashicorp` builds and starts it. To build it with the newest hashicorp/raft
// instead of Debian's, run `go build -mod=mod -o kv .` in this directory, and choose it with
// `--set hashicorp=PATH`.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"hash/fnv"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"reflect"
	"runtime/debug"
	"sort"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/armon/go-metrics"
	"github.com/armon/go-metrics/prometheus"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Version of hashicorp/raft. The linker sets it if the program is built without modules.
var version string

// How long a request waits if it does not say so.
const defaultTimeout = 5 * time.Second

type object = map[string]interface{}

func main() {
	config := raft.DefaultConfig()
	name := flag.String("name", "n1", "name of this server")
	dir := flag.String("data-dir", "data", "directory for the log and the snapshots")
	listen := flag.String("listen-peer", "127.0.0.1:7000", "address for other servers")
	advertised := flag.String("advertise-peer", "", "address that other servers use (default: --listen-peer)")
	source := flag.String("dial-from", "", "IP address from which this server connects to others (default: any)")
	address := flag.String("listen-http", "127.0.0.1:8000", "address for clients")
	cluster := flag.String("initial-cluster", "",
		"initial voters, as n1=ADDRESS,n2=ADDRESS; empty to join a cluster")
	journal := flag.String("journal", "",
		"file that lists every entry, term and vote that is written to the log")
	election := flag.Duration("election-timeout", config.ElectionTimeout,
		"heartbeat and election timeout; the leader's lease is half of it")
	flag.Uint64Var(&config.SnapshotThreshold, "snapshot-threshold", config.SnapshotThreshold,
		"number of entries until a snapshot is taken")
	flag.Uint64Var(&config.TrailingLogs, "trailing-logs", config.TrailingLogs,
		"number of entries that stay in the log after a snapshot")
	flag.DurationVar(&config.SnapshotInterval, "snapshot-interval", time.Second,
		"how often the number of entries is checked")
	isFast := flag.Bool("fast-heartbeats", true,
		"handle heartbeats outside the main loop, as Consul does; they can race with an election")
	// Versions before 1.7 lack this field, so it is looked up by its name.
	preVoteDisabled := reflect.ValueOf(config).Elem().FieldByName("PreVoteDisabled")
	hasPreVote := flag.Bool("pre-vote", preVoteDisabled.IsValid(), "hold a trial election before each election")
	shows := flag.Bool("version", false, "print the version of hashicorp/raft")
	flag.Parse()
	if *shows {
		fmt.Println("hashicorp/raft", libraryVersion())
		return
	}
	if *advertised == "" {
		*advertised = *listen
	}
	if preVoteDisabled.IsValid() {
		preVoteDisabled.SetBool(!*hasPreVote)
	} else if *hasPreVote {
		check(fmt.Errorf("hashicorp/raft %s has no pre-vote: it came with version 1.7", libraryVersion()))
	}
	config.LocalID = raft.ServerID(*name)
	config.HeartbeatTimeout = *election
	config.ElectionTimeout = *election
	config.LeaderLeaseTimeout = *election / 2
	// As in Consul: a removed server keeps running, and becomes a follower.
	config.ShutdownOnRemove = false
	config.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, JSONFormat: true, Output: os.Stderr})

	// The names of all metrics are those of Consul.
	sink, err := prometheus.NewPrometheusSink()
	check(err)
	names := metrics.DefaultConfig("consul")
	names.EnableHostname = false
	_, err = metrics.NewGlobal(names, sink)
	check(err)

	check(os.MkdirAll(*dir, 0o755))
	disk, err := openStore(*dir, *journal, config.Logger)
	check(err)
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(*dir, 2, config.Logger)
	check(err)
	peer, err := net.ResolveTCPAddr("tcp", *advertised)
	check(err)
	listener, err := net.Listen("tcp", *listen)
	check(err)
	connections := &connections{Listener: listener, advertised: peer, source: net.ParseIP(*source)}
	network := raft.NewNetworkTransportWithLogger(connections, 3, 10*time.Second, config.Logger)
	transport := &transport{
		NetworkTransport: network, http: *address,
		leaders: map[raft.ServerAddress]string{}, peers: map[raft.ServerID]progress{},
	}
	logs, err := raft.NewLogCache(512, disk)
	check(err)
	hasState, err := raft.HasExistingState(logs, disk, snapshots)
	check(err)
	if *cluster != "" && !hasState {
		var voters raft.Configuration
		for _, voter := range strings.Split(*cluster, ",") {
			parts := strings.SplitN(voter, "=", 2)
			member := raft.Server{ID: raft.ServerID(parts[0]), Address: raft.ServerAddress(parts[1])}
			voters.Servers = append(voters.Servers, member)
		}
		check(raft.BootstrapCluster(config, logs, disk, snapshots, transport, voters))
	}
	state := &state{disk: disk, Pairs: map[string]pair{}, Sessions: map[uint64]answered{}}
	node, err := raft.NewRaft(config, state, logs, disk, &snapshotStore{snapshots, disk}, transport)
	check(err)
	if !*isFast {
		network.SetHeartbeatHandler(nil)
	}
	server := &server{name: *name, raft: node, state: state, disk: disk, transport: transport, start: time.Now()}
	server.logLeaders(config.Logger)

	http.HandleFunc("/v1/kv", server.keyValue)
	http.HandleFunc("/v1/members", server.change)
	http.HandleFunc("/status", func(w http.ResponseWriter, _ *http.Request) {
		if node.State() == raft.Shutdown {
			respond(w, http.StatusServiceUnavailable,
				object{"code": "stopping", "error": "this server is shutting down"})
			return
		}
		respond(w, http.StatusOK, server.status())
	})
	http.Handle("/metrics", promhttp.Handler())
	go func() { check(http.ListenAndServe(*address, nil)) }()
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, os.Interrupt)
	<-stop
	// A message on its way to a server that is gone could take longer.
	_ = within(2*time.Second, node.Shutdown().Error)
	disk.writeState()
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func libraryVersion() string {
	if build, ok := debug.ReadBuildInfo(); ok && version == "" {
		for _, module := range build.Deps {
			if module.Path == "github.com/hashicorp/raft" {
				return strings.TrimPrefix(module.Version, "v")
			}
		}
	}
	return version
}

// ---- The state machine

// A request to the key-value store. Those that write are the commands in the log.
type request struct {
	Op          string  `json:"op"`
	Key         string  `json:"key"`
	Value       *string `json:"value,omitempty"`
	Expected    *string `json:"expected,omitempty"`
	Consistency string  `json:"consistency,omitempty"`
	TimeoutMs   uint64  `json:"timeout_ms,omitempty"`
	Session     *struct {
		ID       uint64 `json:"id"`
		Sequence uint64 `json:"sequence"`
	} `json:"session,omitempty"`
}

// A value, and the index of the entry that wrote it.
// parseRequest reads a request. A field that was forgotten must not pass for `null`, which deletes the key.
func parseRequest(body io.Reader, command *request) error {
	var text json.RawMessage
	var fields map[string]json.RawMessage
	if err := json.NewDecoder(body).Decode(&text); err != nil {
		return err
	}
	if err := json.Unmarshal(text, &fields); err != nil {
		return err
	}
	if err := json.Unmarshal(text, command); err != nil {
		return err
	}
	if command.Op == "cas" && (fields["expected"] == nil || fields["value"] == nil) {
		return errors.New("a cas needs the fields `expected` and `value`")
	}
	if command.Op == "put" && command.Value == nil {
		return errors.New("a put needs the field `value`")
	}
	return nil
}

type pair struct {
	Value    string `json:"value"`
	Revision uint64 `json:"revision"`
}

// The last answer in a session. A client sends one command at a time, and repeats it until it has the answer.
type answered struct {
	Sequence uint64 `json:"sequence"`
	Answer   object `json:"answer"`
}

type state struct {
	mutex    sync.RWMutex
	disk     *store
	Pairs    map[string]pair     `json:"pairs"`
	Sessions map[uint64]answered `json:"sessions"`
}

// Apply executes a committed command, unless it is the repetition of an earlier one.
func (s *state) Apply(entry *raft.Log) interface{} {
	var command request
	if err := json.Unmarshal(entry.Data, &command); err != nil {
		return err
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.disk.setCommit(entry.Index)
	if command.Op == "open" {
		s.Sessions[entry.Index] = answered{}
		return object{"session": entry.Index}
	}
	if command.Session == nil {
		return s.execute(entry, &command)
	}
	last, isOpen := s.Sessions[command.Session.ID]
	if !isOpen {
		return errExpired
	}
	if command.Session.Sequence < last.Sequence {
		return errDiscarded
	}
	if command.Session.Sequence == last.Sequence {
		repeated := object{}
		for name, value := range last.Answer {
			repeated[name] = value
		}
		repeated["repeated"] = true
		return repeated
	}
	answer := s.execute(entry, &command)
	s.Sessions[command.Session.ID] = answered{command.Session.Sequence, answer}
	return answer
}

func (s *state) execute(entry *raft.Log, command *request) object {
	index, isSwap := entry.Index, command.Op == "cas"
	old, existed := s.Pairs[command.Key]
	hasEffect := !isSwap || existed == (command.Expected != nil) && (!existed || old.Value == *command.Expected)
	s.disk.write("key", object{
		"index": index, "term": entry.Term, "key": command.Key, "value": command.Value,
		"is_conditional": isSwap, "has_effect": hasEffect,
	})
	answer := object{"revision": index, "existed": existed, "repeated": false}
	if isSwap {
		answer = object{"revision": index, "swapped": hasEffect, "value": nil, "repeated": false}
		if !hasEffect {
			answer["revision"] = 0
			if existed {
				answer["value"] = old.Value
			}
			return answer
		}
	}
	if command.Value == nil {
		delete(s.Pairs, command.Key)
	} else {
		s.Pairs[command.Key] = pair{*command.Value, index}
	}
	return answer
}

func (s *state) read(key string) object {
	s.mutex.RLock()
	defer s.mutex.RUnlock()
	if found, ok := s.Pairs[key]; ok {
		return object{"value": found.Value, "revision": found.Revision}
	}
	return object{"value": nil, "revision": 0}
}

type snapshot []byte

func (s *state) Snapshot() (raft.FSMSnapshot, error) {
	s.mutex.RLock()
	defer s.mutex.RUnlock()
	bytes, err := json.Marshal(s)
	return snapshot(bytes), err
}

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s); err != nil {
		sink.Cancel()
		return err
	}
	return sink.Close()
}

func (snapshot) Release() {}

func (s *state) Restore(file io.ReadCloser) error {
	defer file.Close()
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.Pairs, s.Sessions = nil, nil
	return json.NewDecoder(file).Decode(s)
}

// ---- The HTTP API

type server struct {
	name      string
	raft      *raft.Raft
	state     *state
	disk      *store
	transport *transport
	start     time.Time
	// Held during a membership change.
	changes sync.Mutex
	// Term in which this server, as the leader, has applied all entries of earlier terms.
	readyIn uint64
	reads   sync.Mutex
}

var (
	errTimeout   = errors.New("no response in time")
	errExpired   = errors.New("the session does not exist")
	errDiscarded = errors.New("the client has already received the response")
	errChanging  = errors.New("another membership change is in progress")
)

func respond(w http.ResponseWriter, status int, answer interface{}) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(answer)
}

// fail sends the error of a request. Its code says whether the request may have taken effect. The library returns
// ErrNotLeader, ErrEnqueueTimeout and ErrLeadershipTransferInProgress only before it appends a command to its log.
func (s *server) fail(w http.ResponseWriter, err error, isRead bool) {
	code, status := "unknown", http.StatusGatewayTimeout
	switch {
	case err == raft.ErrNotLeader:
		code, status = "not_leader", http.StatusMisdirectedRequest
	case err == raft.ErrEnqueueTimeout || err == raft.ErrLeadershipTransferInProgress:
		code, status = "busy", http.StatusServiceUnavailable
	case err == errExpired:
		code, status = "expired", http.StatusGone
	case err == errDiscarded:
		code, status = "discarded", http.StatusConflict
	case err == errChanging:
		code, status = "refused", http.StatusConflict
	case isRead:
		code = "timed_out"
	}
	answer := object{"code": code, "error": err.Error()}
	if leader := s.nameOf(s.raft.Leader()); code == "not_leader" && leader != "" {
		answer["leader"] = leader
		if address := s.transport.httpOf(s.raft.Leader()); address != "" {
			answer["leader_http"] = address
		}
	}
	respond(w, status, answer)
}

// within returns the result of an operation, or an error if it takes too long. The operation continues
// nevertheless.
func within(timeout time.Duration, operation func() error) error {
	done := make(chan error, 1)
	go func() { done <- operation() }()
	select {
	case err := <-done:
		return err
	case <-time.After(timeout):
		return errTimeout
	}
}

func (s *server) keyValue(w http.ResponseWriter, r *http.Request) {
	var command request
	if err := parseRequest(r.Body, &command); err != nil {
		respond(w, http.StatusBadRequest, object{"code": "malformed", "error": err.Error()})
		return
	}
	timeout := defaultTimeout
	if command.TimeoutMs > 0 {
		timeout = time.Duration(command.TimeoutMs) * time.Millisecond
	}
	switch command.Op {
	case "get":
		if command.Consistency != "stale" {
			if err := within(timeout, s.verify); err != nil {
				s.fail(w, err, true)
				return
			}
		}
		respond(w, http.StatusOK, s.state.read(command.Key))
	case "open", "put", "delete", "cas":
		command.TimeoutMs = 0
		entry, err := json.Marshal(command)
		var future raft.ApplyFuture
		if err == nil {
			err = within(timeout, func() error {
				future = s.raft.Apply(entry, timeout)
				if err := future.Error(); err != nil {
					return err
				}
				err, _ := future.Response().(error)
				return err
			})
		}
		if err != nil {
			s.fail(w, err, false)
			return
		}
		respond(w, http.StatusOK, future.Response())
	default:
		respond(w, http.StatusBadRequest, object{"code": "malformed", "error": "unknown operation"})
	}
}

// verify returns an error unless this server's state contains every acknowledged write, as for Consul's
// consistent reads.
func (s *server) verify() error {
	term := s.disk.currentTerm()
	s.reads.Lock()
	isReady := s.readyIn == term
	s.reads.Unlock()
	if !isReady {
		if err := s.raft.Barrier(defaultTimeout).Error(); err != nil {
			return err
		}
		s.reads.Lock()
		s.readyIn = term
		s.reads.Unlock()
	}
	return s.raft.VerifyLeader().Error()
}

func (s *server) change(w http.ResponseWriter, r *http.Request) {
	var change struct{ Op, Server, To, Peer string }
	if err := json.NewDecoder(r.Body).Decode(&change); err != nil {
		respond(w, http.StatusBadRequest, object{"code": "malformed", "error": err.Error()})
		return
	}
	err := within(defaultTimeout, func() error {
		if s.raft.State() != raft.Leader {
			return raft.ErrNotLeader
		}
		// hashicorp/raft would wait until the other change is committed.
		if !s.changes.TryLock() {
			return errChanging
		}
		defer s.changes.Unlock()
		id, to := raft.ServerID(change.Server), raft.ServerID(change.To)
		switch change.Op {
		case "add-learner":
			return s.raft.AddNonvoter(id, raft.ServerAddress(change.Peer), 0, defaultTimeout).Error()
		case "promote":
			return s.raft.AddVoter(id, s.addressOf(id), 0, defaultTimeout).Error()
		case "demote":
			return s.raft.DemoteVoter(id, 0, defaultTimeout).Error()
		case "remove":
			return s.raft.RemoveServer(id, 0, defaultTimeout).Error()
		default:
			if change.To == s.name {
				return nil
			}
			return s.raft.LeadershipTransferToServer(to, s.addressOf(to)).Error()
		}
	})
	if err != nil {
		s.fail(w, err, false)
		return
	}
	respond(w, http.StatusOK, s.members())
}

func (s *server) servers() []raft.Server {
	return s.raft.GetConfiguration().Configuration().Servers
}

func (s *server) addressOf(id raft.ServerID) raft.ServerAddress {
	for _, server := range s.servers() {
		if server.ID == id {
			return server.Address
		}
	}
	return ""
}

func (s *server) nameOf(address raft.ServerAddress) string {
	for _, server := range s.servers() {
		if server.Address == address {
			return string(server.ID)
		}
	}
	return ""
}

func (s *server) members() object {
	members, voters := []object{}, 0
	for _, server := range s.servers() {
		standing := "learner"
		if server.Suffrage == raft.Voter {
			standing = "voter"
			voters++
		}
		members = append(members, object{
			"server": server.ID, "standing": standing, "peer": server.Address, "http": nil,
		})
	}
	sort.Slice(members, func(i, j int) bool {
		return members[i]["server"].(raft.ServerID) < members[j]["server"].(raft.ServerID)
	})
	quorum := voters/2 + 1
	tolerates := voters - quorum
	if tolerates < 0 {
		tolerates = 0
	}
	return object{"quorum": quorum, "tolerates": tolerates, "members": members}
}

func (s *server) status() object {
	// The role and the term are read one after the other, so a change between them is possible.
	stats := s.raft.Stats()
	for again := s.raft.Stats(); stats["state"] != again["state"] || stats["term"] != again["term"]; {
		stats, again = again, s.raft.Stats()
	}
	number := func(key string) uint64 {
		value, _ := strconv.ParseUint(stats[key], 10, 64)
		return value
	}
	last, peers := number("last_log_index"), []object{}
	// The commit index is read later than the last index, so it may be higher.
	for _, key := range []string{"last_snapshot_index", "commit_index"} {
		if number(key) > last {
			last = number(key)
		}
	}
	if stats["state"] == raft.Leader.String() {
		peers = s.transport.status(s.servers(), s.name, number("term"), last)
	}
	var leader interface{}
	if name := s.nameOf(s.raft.Leader()); name != "" {
		leader = name
	}
	s.state.mutex.RLock()
	keys := len(s.state.Pairs)
	s.state.mutex.RUnlock()
	return object{
		"server": s.name, "cluster": "", "version": "hashicorp/raft " + libraryVersion(), "pid": os.Getpid(),
		"uptime_ms": time.Since(s.start).Milliseconds(), "role": strings.ToLower(stats["state"]),
		"term": number("term"), "leader": leader, "commit": number("commit_index"),
		"applied": number("applied_index"), "last": last,
		"base": number("last_snapshot_index"), "members": s.members(), "waiting": 0, "keys": keys,
		"read_mode": "index", "peers": peers,
		"fsync_p50_us": 0, "fsync_p99_us": 0, "fsync_slowest_us": s.disk.slowestWrite().Microseconds(),
	}
}

// logLeaders logs every leader that this server learns about. hashicorp/raft itself logs only its own role.
func (s *server) logLeaders(logger hclog.Logger) {
	// Filters are called before anything else happens, so the leader belongs to the current term.
	s.raft.RegisterObserver(raft.NewObserver(nil, false, func(seen *raft.Observation) bool {
		if change, ok := seen.Data.(raft.LeaderObservation); ok {
			if leader := s.nameOf(change.Leader); leader != "" {
				logger.Info("new leader", "leader", leader)
			}
		}
		return false
	}))
}

// ---- The log on disk

// A log that also lists all writes in a journal, which keeps the entries that were truncated.
type store struct {
	*raftboltdb.BoltStore
	logger  hclog.Logger
	journal *os.File
	mutex   sync.Mutex
	term    uint64
	vote    *string
	commit  uint64
	// Start of the write in progress, or the zero time.
	writing time.Time
	// The writes that have ended in the last second, oldest first.
	writes []finishedWrite
}

type finishedWrite struct {
	ended time.Time
	took  time.Duration
}

// A line of the journal, as in checks/lab/runner/src/record/disk_log.rs.
type line struct {
	Entry *struct {
		Index  uint64 `json:"index"`
		Term   uint64 `json:"term"`
		Value  string `json:"value"`
		Digest uint64 `json:"digest"`
	} `json:"entry,omitempty"`
	Snapshot *struct {
		Index uint64 `json:"index"`
		Term  uint64 `json:"term"`
	} `json:"snapshot,omitempty"`
}

func openStore(dir, journal string, logger hclog.Logger) (*store, error) {
	bolt, err := raftboltdb.NewBoltStore(filepath.Join(dir, "raft.db"))
	if err != nil {
		return nil, err
	}
	s := &store{BoltStore: bolt, logger: logger}
	s.term, _ = bolt.GetUint64([]byte("CurrentTerm"))
	if term, err := bolt.GetUint64([]byte("LastVoteTerm")); err == nil && term == s.term {
		if candidate, err := bolt.Get([]byte("LastVoteCand")); err == nil {
			vote := strings.SplitN(string(candidate), "@", 2)[0]
			s.vote = &vote
		}
	}
	if journal == "" {
		return s, nil
	}
	if s.journal, err = os.OpenFile(journal, os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o644); err != nil {
		return nil, err
	}
	return s, s.complete()
}

// complete adds the entries to the journal that were written to the log just before the process was killed.
func (s *store) complete() error {
	terms, last := map[uint64]uint64{}, uint64(0)
	lines := bufio.NewScanner(s.journal)
	for lines.Scan() {
		var line line
		if err := json.Unmarshal(lines.Bytes(), &line); err != nil {
			return err
		}
		if line.Entry != nil {
			for ; last >= line.Entry.Index; last-- {
				delete(terms, last)
			}
			last = line.Entry.Index
			terms[last] = line.Entry.Term
		} else if line.Snapshot != nil && line.Snapshot.Index > last {
			terms = map[uint64]uint64{}
		}
	}
	first, err := s.FirstIndex()
	if err != nil || first == 0 {
		return err
	}
	end, err := s.LastIndex()
	for index := first; index <= end && err == nil; index++ {
		var entry raft.Log
		if err = s.GetLog(index, &entry); err == nil && terms[index] != entry.Term {
			s.writeEntry(&entry)
		}
	}
	return err
}

func (s *store) write(kind string, fields object) {
	if s.journal != nil {
		bytes, err := json.Marshal(object{kind: fields})
		check(err)
		_, err = s.journal.Write(append(bytes, '\n'))
		check(err)
	}
}

func (s *store) writeEntry(entry *raft.Log) {
	hash := fnv.New64a()
	hash.Write(append([]byte{byte(entry.Type)}, entry.Data...))
	kind, value := describe(entry)
	s.write("entry", object{
		"index": entry.Index, "term": entry.Term, "kind": kind, "value": value, "digest": hash.Sum64(),
	})
}

func (s *store) writeState() {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.write("state", object{"term": s.term, "vote": s.vote, "commit": s.commit})
}

// describe returns the kind of an entry, and its content for people.
func describe(entry *raft.Log) (kind, value string) {
	switch entry.Type {
	case raft.LogCommand:
		var command request
		isValid := json.Unmarshal(entry.Data, &command) == nil
		kind = "command"
		if strings.HasPrefix(command.Key, "load/") || strings.HasPrefix(command.Key, "measure/") {
			kind = "routine"
		}
		if isValid && command.Op == "put" {
			return kind, command.Key + "=" + *command.Value
		}
		return kind, strings.TrimSpace(command.Op + " " + command.Key)
	case raft.LogConfiguration:
		return "configuration", membersText(entry)
	case raft.LogBarrier:
		return "bookkeeping", "barrier"
	default:
		return "no-op", "no-op"
	}
}

// membersText returns the voters and learners in a configuration entry: {n1 n2 n3 | n4}.
func membersText(entry *raft.Log) string {
	voters, learners := []string{}, []string{}
	for _, server := range raft.DecodeConfiguration(entry.Data).Servers {
		if server.Suffrage == raft.Voter {
			voters = append(voters, string(server.ID))
		} else {
			learners = append(learners, string(server.ID))
		}
	}
	sort.Strings(voters)
	sort.Strings(learners)
	if len(learners) > 0 {
		voters = append(append(voters, "|"), learners...)
	}
	return "{" + strings.Join(voters, " ") + "}"
}

func (s *store) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

func (s *store) StoreLogs(entries []*raft.Log) error {
	s.beginWrite()
	err := s.BoltStore.StoreLogs(entries)
	s.endWrite()
	if err != nil {
		return err
	}
	for _, entry := range entries {
		s.writeEntry(entry)
		if entry.Type == raft.LogConfiguration {
			s.logger.Info("new configuration", "members", membersText(entry), "index", entry.Index)
		}
	}
	s.writeState()
	return nil
}

// SetUint64 writes the current term, or the term of the last vote.
func (s *store) SetUint64(key []byte, value uint64) error {
	if err := s.BoltStore.SetUint64(key, value); err != nil {
		return err
	}
	if string(key) == "CurrentTerm" && value != s.currentTerm() {
		s.mutex.Lock()
		s.term, s.vote = value, nil
		s.mutex.Unlock()
		s.logger.Info("new term", "term", value)
		s.writeState()
	}
	return nil
}

// Set writes the last vote.
func (s *store) Set(key, value []byte) error {
	if err := s.BoltStore.Set(key, value); err != nil {
		return err
	}
	if string(key) == "LastVoteCand" {
		vote := strings.SplitN(string(value), "@", 2)[0]
		s.mutex.Lock()
		s.vote = &vote
		s.mutex.Unlock()
		s.writeState()
	}
	return nil
}

func (s *store) currentTerm() uint64 {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.term
}

func (s *store) setCommit(index uint64) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.commit = index
}

func (s *store) beginWrite() {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.writing = time.Now()
}

func (s *store) endWrite() {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.writes = append(s.writes, finishedWrite{time.Now(), time.Since(s.writing)})
	s.writing = time.Time{}
	for len(s.writes) > 0 && time.Since(s.writes[0].ended) > time.Second {
		s.writes = s.writes[1:]
	}
}

// slowestWrite returns the duration of the slowest write of the last second. One in progress counts with its time so far.
func (s *store) slowestWrite() time.Duration {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	var slowest time.Duration
	if !s.writing.IsZero() {
		slowest = time.Since(s.writing)
	}
	for _, write := range s.writes {
		if write.took > slowest && time.Since(write.ended) <= time.Second {
			slowest = write.took
		}
	}
	return slowest
}

// Snapshots, which are listed in the journal, too.
type snapshotStore struct {
	raft.SnapshotStore
	disk *store
}

func (s *snapshotStore) Create(
	version raft.SnapshotVersion,
	index, term uint64,
	configuration raft.Configuration,
	at uint64,
	transport raft.Transport,
) (raft.SnapshotSink, error) {
	s.disk.write("snapshot", object{"index": index, "term": term})
	return s.SnapshotStore.Create(version, index, term, configuration, at, transport)
}

// ---- Messages

// TCP connections from a fixed address, by which the lab recognises the server.
type connections struct {
	net.Listener
	advertised net.Addr
	source     net.IP
}

func (c *connections) Addr() net.Addr { return c.advertised }

func (c *connections) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	dialer := net.Dialer{Timeout: timeout}
	if c.source != nil {
		dialer.LocalAddr = &net.TCPAddr{IP: c.source}
	}
	return dialer.Dial("tcp", string(address))
}

// A transport that remembers what each follower has confirmed: hashicorp/raft does not show its matchIndex.
type transport struct {
	*raft.NetworkTransport
	// Address of this server for clients.
	http  string
	mutex sync.Mutex
	// Addresses for clients of the leaders so far, by their addresses for servers.
	leaders map[raft.ServerAddress]string
	peers   map[raft.ServerID]progress
}

type progress struct {
	term, matched uint64
	heard         time.Time
	roundTrip     time.Duration
}

// EncodePeer describes this server in every message: with its name, so that votes have names, and with
// its address for clients, so that followers can redirect them.
func (t *transport) EncodePeer(id raft.ServerID, address raft.ServerAddress) []byte {
	return []byte(string(id) + "@" + string(address) + "@" + t.http)
}

func (t *transport) DecodePeer(peer []byte) raft.ServerAddress {
	parts := strings.Split(string(peer), "@")
	if len(parts) != 3 {
		return raft.ServerAddress(peer)
	}
	address := raft.ServerAddress(parts[1])
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.leaders[address] = parts[2]
	return address
}

func (t *transport) httpOf(leader raft.ServerAddress) string {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	return t.leaders[leader]
}

func (t *transport) AppendEntries(
	id raft.ServerID,
	target raft.ServerAddress,
	request *raft.AppendEntriesRequest,
	response *raft.AppendEntriesResponse,
) error {
	start := time.Now()
	err := t.NetworkTransport.AppendEntries(id, target, request, response)
	if err == nil {
		t.confirm(id, start, request, response)
	}
	return err
}

func (t *transport) confirm(
	id raft.ServerID,
	start time.Time,
	request *raft.AppendEntriesRequest,
	response *raft.AppendEntriesResponse,
) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	peer := t.peers[id]
	if peer.term != request.Term {
		peer = progress{term: request.Term}
	}
	matched := request.PrevLogEntry + uint64(len(request.Entries))
	if response.Success && matched > peer.matched {
		peer.matched = matched
	}
	// An answer proves contact only since its request: the link may have been cut meanwhile.
	if start.After(peer.heard) {
		peer.heard = start
	}
	peer.roundTrip = time.Since(start)
	t.peers[id] = peer
}

func (t *transport) AppendEntriesPipeline(
	id raft.ServerID,
	target raft.ServerAddress,
) (raft.AppendPipeline, error) {
	inner, err := t.NetworkTransport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	outer := &pipeline{inner, make(chan raft.AppendFuture), make(chan struct{})}
	go func() {
		for {
			select {
			case future := <-inner.Consumer():
				if future.Error() == nil {
					t.confirm(id, future.Start(), future.Request(), future.Response())
				}
				select {
				case outer.confirmed <- future:
				case <-outer.closed:
					return
				}
			case <-outer.closed:
				return
			}
		}
	}()
	return outer, nil
}

type pipeline struct {
	raft.AppendPipeline
	confirmed chan raft.AppendFuture
	closed    chan struct{}
}

func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.confirmed }

func (p *pipeline) Close() error {
	close(p.closed)
	return p.AppendPipeline.Close()
}

func (t *transport) status(servers []raft.Server, own string, term, last uint64) []object {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	peers := []object{}
	for _, server := range servers {
		peer := t.peers[server.ID]
		if string(server.ID) == own {
			continue
		}
		status := object{"server": server.ID, "matched": 0, "lag": last, "heard_ms_ago": nil, "round_trip_us": nil}
		if peer.term == term {
			lag := uint64(0)
			if last > peer.matched {
				lag = last - peer.matched
			}
			status = object{
				"server": server.ID, "matched": peer.matched, "lag": lag,
				"heard_ms_ago": time.Since(peer.heard).Milliseconds() + 1, "round_trip_us": peer.roundTrip.Microseconds(),
			}
		}
		peers = append(peers, status)
	}
	return peers
}
