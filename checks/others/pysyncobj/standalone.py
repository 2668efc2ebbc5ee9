"""The defects of README.md, through the public interface of PySyncObj alone. Each test passes while its defect exists."""
import tempfile
import time
import unittest

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, replicated
from pysyncobj.node import Node
from pysyncobj.transport import Transport

NAMES = ["a", "b", "c"]


class Link(Transport):
    def __init__(self, name, cluster):
        super().__init__(None, None, [])
        self.name, self.cluster = name, cluster

    def send(self, node, message):
        if not self.cluster.cut_off & {self.name, node.id}:
            self.cluster.in_flight.append((self.name, node.id, message))
        return True


class Store(SyncObj):
    def __init__(self, link, journal):
        peers = [Node(name) for name in NAMES if name != link.name]
        conf = SyncObjConf(autoTick=False, dynamicMembershipChange=True, journalFile=journal, useFork=False)
        super().__init__(Node(link.name), peers, conf, nodeClass=Node, transport=link)
        for peer in peers:
            link._onNodeConnected(peer)
        self.commands = []

    @replicated
    def add(self, command):
        self.commands.append(command)


class Defects(unittest.TestCase):
    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory())
        self.links, self.stores, self.cut_off, self.in_flight = {}, {}, set(), []
        for name in NAMES:
            self.start(name)

        self.old = self.await_leader(NAMES)
        self.others = [name for name in NAMES if name != self.old]
        self.confirm(self.stores[self.old].add, "both")

    def test_a_piece_of_a_snapshot_commits_a_lost_write(self):
        # The old leader is cut off, and takes a write that no other server gets.
        self.cut_off.add(self.old)
        errors = []
        self.stores[self.old].add("lost", callback=lambda _, error: errors.append(error))

        new = self.stores[self.await_leader(self.others)]
        for command in ["x", "y"]:
            self.confirm(new.add, command)
        new.forceLogCompaction()
        self.run_until(lambda: new.getStatus()["log_len"] == 2)

        self.cut_off.clear()
        self.run_until(lambda: errors)
        self.assertEqual(errors, [FAIL_REASON.SUCCESS])
        self.run_until(lambda: self.stores[self.old].commands == ["both", "x", "y"])

    def test_a_restart_forgets_a_change(self):
        leader, (restarted, removed) = self.stores[self.old], self.others

        # The follower stores the first removal, but does not learn that it is committed. Each removal is awaited.
        self.confirm(leader.removeNodeFromCluster, removed)
        self.cut_off.add(self.old)
        self.in_flight.clear()
        self.confirm(leader.removeNodeFromCluster, restarted)

        # After a restart, it counts the vote of the removed server again.
        self.start(restarted)
        self.assert_both_sides_write()

    def test_a_leader_makes_two_changes_at_once(self):
        self.cut_off.add(self.old)
        for name in self.others:
            self.stores[self.old].removeNodeFromCluster(name)
        self.assert_both_sides_write()

    def assert_both_sides_write(self):
        left = self.stores[self.old]
        self.confirm(left.add, "left")
        right = self.stores[self.await_leader(self.others)]
        self.confirm(right.add, "right")
        self.assertEqual((left.commands, right.commands), (["both", "left"], ["both", "right"]))

    def start(self, name):
        self.links[name] = Link(name, self)
        self.stores[name] = Store(self.links[name], f"{self.folder}/{name}")
        self.addCleanup(self.stores[name].destroy)

    def await_leader(self, names):
        def leaders():
            return [name for name in names if self.stores[name].getStatus()["leader"] == Node(name)]

        self.run_until(leaders)
        return leaders()[0]

    def confirm(self, request, argument):
        """Makes a request, and waits until the library says that it has succeeded."""
        errors = []
        request(argument, callback=lambda _, error: errors.append(error))
        self.run_until(lambda: errors)
        self.assertEqual(errors, [FAIL_REASON.SUCCESS])

    def run_until(self, condition):
        deadline = time.monotonic() + 30
        while not condition():
            self.assertLess(time.monotonic(), deadline, "the defect is gone")
            if self.in_flight:
                sender, receiver, message = self.in_flight.pop(0)
                self.links[receiver]._onMessageReceived(Node(sender), message)
            for store in self.stores.values():
                store.doTick(0.001)


if __name__ == "__main__":
    unittest.main(warnings="ignore")
