"""Clusters of PySyncObj for standalone.py. A server's name is one letter, so "ab" is a group of two."""
import collections
import random
import unittest.mock

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, replicated
from pysyncobj.node import Node
from pysyncobj.transport import Transport

# Seconds after which each timer has fired, with the default settings.
HEARTBEAT = 0.11
ELECTION_TIMEOUT = 1.5


class Store(SyncObj):
    """The replicated object: a list of all commands."""

    def __init__(self, *args, **kwargs):
        super().__init__(*args, **kwargs)
        self.commands = []
        self.data = b""

    @replicated
    def add(self, command, growth=0, payload=b""):
        """Adds a command. The state grows by `growth` bytes, and `payload` only makes the entry larger."""
        self.commands.append(command)
        self.data += random.Random(0).randbytes(growth)

    def leads(self):
        return self.getStatus()["leader"] == self.selfNode


class Answer:
    """The callback of a request."""

    is_success = False

    def __call__(self, _, error):
        self.is_success = error == FAIL_REASON.SUCCESS


class Link(Transport):
    def __init__(self, name, queues):
        super().__init__(None, None, [])
        self.name = name
        self.queues = queues
        self.breaks_at = lambda message: False

    def addNode(self, node):
        self._onNodeConnected(node)

    def send(self, node, message):
        if self.breaks_at(message):
            self._onNodeDisconnected(node)
            return False

        self.queues[self.name, node.id].append(message)
        return True


class Cluster:
    """Servers with real files, whose clocks and connections a test controls. Server a is the first leader.

    As with TCP, messages arrive in order and at most once, and a restart closes the server's connections.
    """

    def __init__(self, names, folder, **settings):
        self.folder = folder
        self.settings = settings
        self.stores = {}
        self.links = {}
        self.clocks = collections.Counter()
        self.queues = collections.defaultdict(list)
        # Pairs of a sender and a receiver whose messages `exchange` neither delivers nor loses.
        self.slow = set()

        for name in names:
            self.start(name, partners=names)
        self.elect("a", names)

    def __getitem__(self, name):
        return self.stores[name]

    def close(self):
        for store in self.stores.values():
            store.destroy()

    def clock_of(self, name):
        return unittest.mock.patch("pysyncobj.syncobj.monotonicTime", lambda: self.clocks[name])

    def start(self, name, partners):
        """Starts a server, or shuts it down in good order and starts it again."""
        if name in self.stores:
            self[name].destroy()
        for pair, queue in self.queues.items():
            if name in pair:
                queue.clear()

        path = f"{self.folder}/{name}"
        conf = SyncObjConf(autoTick=False, useFork=False, journalFile=path, fullDumpFile=path + ".dump", **self.settings)
        peers = [Node(partner) for partner in partners if partner != name]
        self.links[name] = Link(name, self.queues)
        with self.clock_of(name):
            self.stores[name] = Store(Node(name), peers, conf, nodeClass=Node, transport=self.links[name])
        for peer in peers:
            self.links[name].addNode(peer)
        self.tick(name)

    def tick(self, name, seconds=0):
        self.clocks[name] += seconds
        with self.clock_of(name):
            self[name].doTick()

    def deliver(self, sender, receiver, count=None):
        """Delivers the oldest messages of a connection, or all of them. A server accepts only the members that it knows."""
        queue = self.queues[sender, receiver]
        for message in queue[:count]:
            queue.pop(0)
            if Node(sender) in self[receiver].otherNodes:
                with self.clock_of(receiver):
                    self.links[receiver]._onMessageReceived(Node(sender), message)
                self.tick(receiver)

    def exchange(self, group):
        """Delivers messages within a group until there are no more. All others are lost."""
        while pairs := sorted(pair for pair, queue in self.queues.items() if queue and pair not in self.slow):
            for sender, receiver in pairs:
                if sender in group and receiver in group:
                    self.deliver(sender, receiver)
                else:
                    self.queues[sender, receiver].clear()

    def replicate(self, leader, group, rounds=10):
        for _ in range(rounds):
            self.tick(leader, HEARTBEAT)
            self.exchange(group)

    def elect(self, name, group, rounds=10):
        """Lets a server campaign within a group. It may need several attempts to reach the group's term."""
        for _ in range(3):
            self.tick(name, ELECTION_TIMEOUT)
            self.exchange(group)
            if self[name].leads():
                break
        self.replicate(name, group, rounds)

    def ask(self, name, method, argument, **options):
        """Calls a method of a server, and returns the answer, which arrives later."""
        answer = Answer()
        getattr(self[name], method)(argument, callback=answer, **options)
        self.tick(name)
        return answer

    def write(self, leader, group, command, **options):
        answer = self.ask(leader, "add", command, **options)
        self.replicate(leader, group)
        return answer

    def compact(self, name):
        """Ticks once to write the dump, and once more to shorten the journal."""
        self[name].forceLogCompaction()
        self.tick(name)
        self.tick(name)
