"""A server around PySyncObj, for `raftlab-others node --network ordered`. checks/others/any-language/README.md specifies what it
reads and writes.

The library runs as published. Its transport, its clock and its two files are replaced by objects in memory.

The servers differ, so that every run has all cases. The commands of server 1 are larger than a message, and its compactions take
two steps. Server 2 can handle further messages before it applies an entry. Server 3 forwards commands as a follower, and
its commitIndex reaches the disk late.
"""
import argparse
import contextlib
import functools
import json
import logging
import random
import sys
import zlib
from types import SimpleNamespace

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, pickle, replicated, serializer, syncobj
from pysyncobj.journal import MemoryJournal
from pysyncobj.node import Node
from pysyncobj.transport import Transport

ROLES = ["follower", "candidate", "leader"]
REGULAR, NO_OP, MEMBERSHIP = b"\0", b"\1", b"\2"
OTHER_VARIABLES = ["transferInProgress", "lastSerializedEntry", "changeClusterIDx", "commandsLocalCounter"]
# Sizes in bytes. Two ordinary commands fill a message, and a dump with a command needs more than one piece.
MESSAGE_SIZE = 200
COMMAND_SIZE = 100
PIECE_SIZE = 56
# Answers that promise a client that its command is never applied.
REFUSALS = (FAIL_REASON.DISCARDED, FAIL_REASON.NOT_LEADER)

parser = argparse.ArgumentParser()
parser.add_argument("--careful", action="store_true", help="await each membership change, as the documentation asks")
parser.add_argument("--spare", type=int, help="number of servers that are not members at the start (default: one of four)")
parser.add_argument("--large", type=int, default=MESSAGE_SIZE, help="size of the commands of server 1, in bytes")
parser.add_argument("--unbatched", action="store_true", help="send each command at once, as Patroni does")
parser.add_argument("--without", default="", help="inputs that are never offered, such as change,compact or timeout@3 for one server")
FLAGS = parser.parse_args()


class Store(SyncObj):
    """The replicated object: a list of all commands."""

    def __init__(self, *args, **kwargs):
        super().__init__(*args, **kwargs)
        self.commands = []

    def __dir__(self):
        """Spares the library a slow search for replicated methods at each start."""
        return ["add", "add_v0"]

    @replicated
    def add(self, command):
        self.commands.append(command.rstrip())


class Journal(MemoryJournal):
    """Stands for `journalFile`, which saves commitIndex once a second, and with each term or vote."""

    commit = 1
    saved_commit = 1

    def setRaftCommitIndex(self, index):
        self.commit = index

    def getRaftCommitIndex(self):
        return self.saved_commit

    def setCurrentTerm(self, term, vote):
        super().setCurrentTerm(term, vote)
        self.onOneSecondTimer()

    def onOneSecondTimer(self):
        self.saved_commit = self.commit


class Clock:
    """Stands still, except that a single reading can be a second late."""

    is_late = False

    @classmethod
    def read(cls):
        seconds = 2 if cls.is_late else 1
        cls.is_late = False
        return seconds


class Links(Transport):
    """Like the library's TCP transport, this is connected to the members that the server knows, and to no others."""

    def __init__(self):
        super().__init__(None, None, [])
        self.outbox = []

    def addNode(self, node):
        self._onNodeConnected(node)

    def dropNode(self, node):
        self._onNodeDisconnected(node)

    def send(self, node, message):
        # The pieces of a large entry always share a connection, so they travel together: none arrives without those before it.
        if message.get("transmission", "start") == "start":
            self.outbox.append((node.id, []))
        self.outbox[-1][1].append(message)

        # While it writes a dump, a leader repeats an empty piece until its time for sending is over.
        if "serialized" in message and message["serialized"] is None:
            Clock.is_late = True
        return True


def pack(pieces):
    """Returns a message, or the pieces of a large entry, as one JSON object."""
    message = dict(pieces[0])
    if "transmission" in message:
        del message["transmission"], message["data"]
        message["pieces"] = [piece["transmission"] for piece in pieces]
        message["entries"] = [pickle.loads(b"".join(piece["data"] for piece in pieces))]
    if "entries" in message:
        message["entries"] = [encode(entry) for entry in message["entries"]]
    if "command" in message:
        message["command"] = text_of(message["command"])
    if message.get("serialized"):
        chunk, is_first, is_last = message["serialized"]
        message["serialized"] = [chunk.decode(), is_first, is_last]
    return message


def unpack(message):
    """Yields the messages that `pack` was given."""
    if "entries" in message:
        message["entries"] = [decode(entry) for entry in message["entries"]]
    if "command" in message:
        message["command"] = command_of(message["command"])
    if "pieces" not in message:
        yield message
        return

    data = pickle.dumps(message.pop("entries")[0])
    for kind in message.pop("pieces"):
        yield dict(message, transmission=kind, data=data[:MESSAGE_SIZE])
        data = data[MESSAGE_SIZE:]


def padded(text):
    return text.ljust(FLAGS.large if text.startswith("x1.") else COMMAND_SIZE)


@functools.cache
def text_of(command):
    if command[:1] == NO_OP:
        return ""
    content = pickle.loads(command[1:])
    return content[1][0].rstrip() if command[:1] == REGULAR else f"change {content[0]} {content[1]}"


@functools.cache
def command_of(text):
    if text.startswith("change"):
        _, action, member = text.split()
        return MEMBERSHIP + pickle.dumps([action, int(member), Node(int(member))])
    return REGULAR + pickle.dumps((0, (padded(text),))) if text else NO_OP


def encode(entry):
    command, index, term = entry
    return [text_of(command), index, term]


def decode(entry):
    text, index, term = entry
    return command_of(text), index, term


def checksum(data):
    return b"%08x" % zlib.crc32(data)


def write_dump(dump, file):
    fields, last, previous, members = dump
    ids = sorted(node.id for node in members)
    data = json.dumps([fields["commands"], encode(last), encode(previous), ids]).encode()
    file.write(data + b" " + checksum(data))


def read_dump(file):
    """Raises an error if the dump is damaged, as gzip does."""
    data, _, expected = file.read().rpartition(b" ")
    if checksum(data) != expected:
        raise ValueError("the dump is damaged")

    commands, last, previous, ids = json.loads(data)
    return {"commands": commands}, decode(last), decode(previous), {Node(member) for member in ids}


class Client:
    """The callback of a command."""

    def __init__(self, command, server):
        self.command = command
        self.server = server

    def __repr__(self):
        return self.command

    def __call__(self, _, error):
        if error == FAIL_REASON.SUCCESS and self.command not in self.server.store.commands:
            self.server.falsely_confirmed.append(self.command)
        elif error in REFUSALS:
            self.server.refused.append(self.command)


# A dump is JSON: gzip would add the time of day, and pickle the order of a set.
serializer.gzip = SimpleNamespace(GzipFile=lambda fileobj, mode: contextlib.nullcontext(fileobj))
serializer.pickle = SimpleNamespace(dump=write_dump, load=read_dump, to_bytes=str.encode)

syncobj.monotonicTime = Clock.read
syncobj.createPoller = lambda _: SimpleNamespace(poll=lambda _: None)
syncobj.PIPE_NOTIFIER_ENABLED = False
logging.disable()


class Server:
    def __init__(self, me, nodes):
        self.me, self.nodes = me, nodes
        spares = int(len(nodes) == 4) if FLAGS.spare is None else FLAGS.spare
        self.founders = nodes[:len(nodes) - spares]
        # An operator would tell a new server the present members. This one learns them from its log, and only then campaigns.
        self.has_joined = me in self.founders
        self.proposed = 0
        self.falsely_confirmed = []
        self.refused = []
        self.journal = Journal()
        self.run(dump=None)

    def run(self, dump):
        """Starts a process from the journal and the dump."""
        syncobj.createJournal = lambda _: self.journal
        self.journal.commit = self.journal.saved_commit
        random.seed(self.proposed)
        self.links = Links()
        peers = [Node(member) for member in self.founders if member != self.me]
        conf = SyncObjConf(
            autoTick=False, dynamicMembershipChange=True, appendEntriesUseBatch=not FLAGS.unbatched,
            appendEntriesBatchSizeBytes=MESSAGE_SIZE, logCompactionBatchSize=PIECE_SIZE,
        )
        self.store = Store(Node(self.me), peers, conf, nodeClass=Node, transport=self.links)
        for peer in peers:
            self.links.addNode(peer)

        # The first tick loads the dump, if `fullDumpFile` names a file that exists.
        if dump is not None:
            self.private("serializer")._Serializer__inMemorySerializedData = dump
            conf.fullDumpFile = __file__

    def private(self, name):
        return getattr(self.store, "_SyncObj__" + name)

    def dump(self):
        return self.private("serializer")._Serializer__inMemorySerializedData

    def is_compacting(self):
        return self.private("serializer")._Serializer__pid != 0

    def can_apply(self):
        return self.journal[0][1] - 1 <= self.store.raftLastApplied < self.store.raftCommitIndex

    def deliver(self, sender, message):
        if Node(sender) in self.store.otherNodes:
            for piece in unpack(message):
                self.links._onMessageReceived(Node(sender), piece)

        addition = command_of(f"change add {self.me}")
        self.has_joined |= any(command == addition for command, _, _ in self.journal[:])
        if not self.has_joined and self.dump():
            with contextlib.suppress(ValueError):
                *_, members = self.private("serializer").deserialize()
                self.has_joined = Node(self.me) in members

    def tick(self):
        self.store.doTick()
        # A sole voter needs a second tick to commit what the first has appended. That tick also ends a compaction.
        if not (self.me == 1 and self.is_compacting()):
            self.store.doTick()
        if self.me != 3:
            self.journal.onOneSecondTimer()

    def has_open_change(self):
        applied = self.store.raftLastApplied
        return any(command[:1] == MEMBERSHIP and index > applied for command, index, _ in self.journal[:])

    def inputs(self):
        inputs = ["compact"] if len(self.journal) > 2 else []
        if self.can_apply() or self.is_compacting():
            inputs.append("apply")
        if self.store._isLeader() or self.me == 3 and self.store._getLeader():
            inputs.append("propose")
        if self.store._isLeader():
            inputs += ["heartbeat", "expire"]
            peers = [member for member in self.nodes if Node(member) in self.store.otherNodes]
            inputs += [f"transfer {member}" for member in peers]
            if not (FLAGS.careful and self.has_open_change()):
                others = [member for member in self.nodes if member != self.me]
                inputs += [f"change {'rem' if member in peers else 'add'} {member}" for member in others]
        elif self.has_joined:
            inputs.append("timeout")

        omitted = [name.removesuffix(f"@{self.me}") for name in FLAGS.without.split(",")]
        return [text for text in inputs if text.split()[0] not in omitted]

    def input(self, text):
        match text.split():
            case ["timeout"]:
                self.store._SyncObj__raftElectionDeadline = 0
            case ["heartbeat"]:
                self.store._SyncObj__newAppendEntriesTime = 0
            case ["expire"]:
                self.private("lastResponseTime").update(dict.fromkeys(self.store.otherNodes, float("-inf")))
            case ["propose"]:
                command = f"x{self.me}.{self.proposed}"
                self.store.add(padded(command), callback=Client(command, self))
                self.proposed += 1
            case ["compact"]:
                self.store.forceLogCompaction()
            case ["transfer", member]:
                self.store.transferLeadership(int(member))
            case ["change", "add", member]:
                self.store.addNodeToCluster(int(member))
            case ["change", "rem", member]:
                self.store.removeNodeFromCluster(int(member))

    def state(self):
        """Returns the applied commands. A false answer to a client is added, so that it violates State Machine Safety."""
        missing = [f"({command} was confirmed)" for command in self.falsely_confirmed]
        surplus = [f"({command} was refused)" for command in self.refused if command in self.store.commands]
        return " ".join(self.store.commands + missing + surplus)

    def requests(self):
        """Returns the commands that wait for a leader, for its reply, or for their commit."""
        queue = self.private("commandsQueue")._FastQueue__queue
        queued = [(text_of(command), callback) for command, callback in queue]
        return str([queued, self.private("commandsWaitingReply"), sorted(self.private("commandsWaitingCommit").items())])

    def view(self):
        store, leader = self.store, self.store._getLeader()
        role = ROLES[self.private("raftState")]
        entries = [encode(entry) for entry in self.journal[:]]
        peers = sorted(store.otherNodes, key=lambda node: node.id)
        progress = {
            peer.id: {"matched": self.private("raftMatchIndex")[peer], "next": self.private("raftNextIndex")[peer]}
            for peer in peers if role == "leader"
        }
        incoming = self.private("serializer")._Serializer__incomingTransmissionFile
        return {
            "role": role,
            "term": store.raftCurrentTerm,
            "vote": self.private("votedForNodeId"),
            "leader": leader and leader.id,
            "snapshot": entries[0][1] - 1,
            "log": [[term, text] for text, _, term in entries],
            "commit": store.raftCommitIndex,
            "progress": progress,
            "configuration": {"voters": [self.me] + [peer.id for peer in peers]},
            "applied": {"index": store.raftLastApplied, "state": self.state()},
            "inputs": self.inputs(),
            "votes": self.private("votesCount") if role == "candidate" else 0,
            "library": [self.private(name) for name in OTHER_VARIABLES],
            "clients": [self.proposed, self.refused, self.requests()],
            "disk": [self.journal.saved_commit, str(self.dump()), str(incoming), self.is_compacting()],
            "joined": self.has_joined,
        }


for line in sys.stdin:
    request = json.loads(line)
    match request["op"]:
        case "view":
            print(json.dumps(server.view()), flush=True)
            continue
        case "start":
            server = Server(request["id"], request["nodes"])
        case "restart":
            server.run(server.dump())
        case "deliver":
            server.deliver(request["from"], request["message"])
        case "input":
            server.input(request["input"])

    # The library handles all messages that have arrived before it ticks again. The input `apply` is that tick.
    lags = server.is_compacting() or server.me == 2 and server.can_apply()
    if not (lags and request["op"] == "deliver"):
        server.tick()
    print(json.dumps({"send": [[receiver, pack(pieces)] for receiver, pieces in server.links.outbox]}))
    server.links.outbox.clear()
