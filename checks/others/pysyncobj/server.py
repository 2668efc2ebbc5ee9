"""A server around PySyncObj, for `check node --network ordered`. checks/others/any-language/README.md specifies what it
reads and writes.

The library runs as published. Its transport, its clock and its two files are replaced by objects in memory.
"""
import argparse
import contextlib
import json
import logging
import sys
from types import SimpleNamespace

from pysyncobj import SyncObj, SyncObjConf, pickle, replicated, serializer, syncobj
from pysyncobj.journal import MemoryJournal
from pysyncobj.node import Node
from pysyncobj.transport import Transport

ROLES = ["follower", "candidate", "leader"]
REGULAR, NO_OP, MEMBERSHIP = b"\0", b"\1", b"\2"

parser = argparse.ArgumentParser()
parser.add_argument("--careful", action="store_true", help="avoid the defect in README.md, which would hide others")
parser.add_argument("--spare", type=int, default=0, help="number of servers that are not members at the start")
parser.add_argument("--without", default="", help="inputs that are never offered, such as change,compact")
FLAGS = parser.parse_args()


class Store(SyncObj):
    """The replicated object: a list of all commands."""

    def __init__(self, *args, **kwargs):
        super().__init__(*args, **kwargs)
        self.commands = []

    @replicated
    def add(self, command):
        self.commands.append(command)


class Journal(MemoryJournal):
    """Stands for `journalFile`. Every write is durable at once."""

    commit = 1

    def setRaftCommitIndex(self, index):
        self.commit = index

    def getRaftCommitIndex(self):
        return self.commit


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
        message = dict(message)
        if "entries" in message:
            message["entries"] = [encode(entry) for entry in message["entries"]]
        if message.get("serialized"):
            chunk, is_first, is_last = message["serialized"]
            message["serialized"] = [chunk.decode(), is_first, is_last]
        self.outbox.append([node.id, message])
        return True


def encode(entry):
    """Returns an entry with its command as text."""
    command, index, term = entry
    if command[:1] == NO_OP:
        return ["", index, term]
    content = pickle.loads(command[1:])
    text = content[1][0] if command[:1] == REGULAR else f"change {content[0]} {content[1]}"
    return [text, index, term]


def decode(entry):
    text, index, term = entry
    if text.startswith("change"):
        _, action, member = text.split()
        command = MEMBERSHIP + pickle.dumps([action, int(member), Node(int(member))])
    else:
        command = REGULAR + pickle.dumps((0, (text,))) if text else NO_OP
    return command, index, term


def write_dump(dump, file):
    fields, last, previous, members = dump
    ids = sorted(node.id for node in members)
    file.write(json.dumps([fields["commands"], encode(last), encode(previous), ids]).encode())


def read_dump(file):
    commands, last, previous, ids = json.load(file)
    return {"commands": commands}, decode(last), decode(previous), {Node(member) for member in ids}


# Time stands still, and a dump is JSON: gzip would add the time of day, and pickle the order of a set.
syncobj.monotonicTime = lambda: 1
serializer.gzip = SimpleNamespace(GzipFile=lambda fileobj, mode: contextlib.nullcontext(fileobj))
serializer.pickle = SimpleNamespace(dump=write_dump, load=read_dump, to_bytes=str.encode)
logging.disable()


class Server:
    def __init__(self, me, nodes):
        self.me, self.nodes = me, nodes
        self.founders = nodes[:len(nodes) - FLAGS.spare]
        # An operator starts a new server only after adding it, so it does nothing until it is contacted.
        self.has_started = me in self.founders
        self.proposed = 0
        self.journal = Journal()
        self.run(dump=None)

    def run(self, dump):
        """Starts a process from the journal and the dump."""
        syncobj.createJournal = lambda _: self.journal
        self.links = Links()
        peers = [Node(member) for member in self.founders if member != self.me]
        conf = SyncObjConf(autoTick=False, dynamicMembershipChange=True, pollerType="select")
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

    def deliver(self, sender, message):
        if Node(sender) in self.store.otherNodes:
            self.has_started = True
            if "entries" in message:
                message["entries"] = [decode(entry) for entry in message["entries"]]
            self.links._onMessageReceived(Node(sender), message)

    def has_open_change(self):
        applied = self.store.raftLastApplied
        return any(command[:1] == MEMBERSHIP and index > applied for command, index, _ in self.journal[:])

    def inputs(self):
        inputs = ["compact"] if len(self.journal) > 2 else []
        if self.store._isLeader():
            inputs += ["propose", "heartbeat"]
            peers = [member for member in self.nodes if Node(member) in self.store.otherNodes]
            inputs += [f"transfer {member}" for member in peers]
            if not (FLAGS.careful and self.has_open_change()):
                others = [member for member in self.nodes if member != self.me]
                inputs += [f"change {'rem' if member in peers else 'add'} {member}" for member in others]
        elif self.has_started:
            inputs.append("timeout")
        return [text for text in inputs if text.split()[0] not in FLAGS.without.split(",")]

    def input(self, text):
        match text.split():
            case ["timeout"]:
                self.store._SyncObj__raftElectionDeadline = 0
            case ["heartbeat"]:
                self.store._SyncObj__newAppendEntriesTime = 0
            case ["propose"]:
                self.store.add(f"x{self.me}.{self.proposed}")
                self.proposed += 1
            case ["compact"]:
                # One tick writes the dump, and the next one shortens the journal.
                self.store.forceLogCompaction()
                self.store.doTick()
            case ["transfer", member]:
                self.store.transferLeadership(int(member))
            case ["change", "add", member]:
                self.store.addNodeToCluster(int(member))
            case ["change", "rem", member]:
                self.store.removeNodeFromCluster(int(member))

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
            "applied": {"index": store.raftLastApplied, "state": " ".join(store.commands)},
            "inputs": self.inputs(),
            "votes": self.private("votesCount") if role == "candidate" else 0,
            "library": [self.private(name) for name in ("transferInProgress", "lastSerializedEntry", "changeClusterIDx")],
            "application": [self.proposed, self.has_started, self.journal.commit, str(self.dump()), str(incoming)],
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

    # A sole voter needs a second tick to commit what the first one has appended.
    server.store.doTick()
    server.store.doTick()
    print(json.dumps({"send": server.links.outbox}))
    server.links.outbox.clear()
