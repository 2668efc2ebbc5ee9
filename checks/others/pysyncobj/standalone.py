"""The defects of README.md, without raftlab. Each test passes while its defect exists."""
import contextlib
import logging
import pickle
import random
import socket
import tempfile
import time
import unittest

from pysyncobj import SyncObjConf
from pysyncobj.node import Node

from cluster import ELECTION_TIMEOUT, HEARTBEAT, Answer, Cluster, Store


class OverTcp(unittest.TestCase):
    """The library's own transport, the real clock, and the default settings. A server that gets no ticks is paused."""

    def test_a_piece_of_a_snapshot_commits_a_lost_write(self):
        # On a busy machine, an unplanned election can spoil an attempt.
        self.assertTrue(any(self.loses_a_write() for _ in range(5)))

    def loses_a_write(self):
        with contextlib.ExitStack() as stack:
            listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(3)]
            addresses = [f"127.0.0.1:{listener.getsockname()[1]}" for listener in listeners]
        stores = [Store(address, addresses, SyncObjConf(autoTick=False)) for address in addresses]
        for store in stores:
            self.addCleanup(store.destroy)
        self.write(stores, "x", growth=2_000_000)
        self.run_until(stores, lambda: any(store.leads() for store in stores))

        # The leader takes a write, and is paused until its connections have timed out.
        old = next(store for store in stores if store.leads())
        others = [store for store in stores if store is not old]
        answer = Answer()
        old.add("lost", callback=answer)
        old.doTick()
        end_of_pause = time.monotonic() + old.conf.connectionTimeout + 1

        self.run_until(others, lambda: any(store.leads() for store in others))
        self.write(others, "y")
        self.write(others, "z")
        for store in others:
            store.forceLogCompaction()
        self.run_until(others, lambda: time.monotonic() > end_of_pause)

        self.run_until(stores, lambda: "z" in old.commands)
        return answer.is_success and all(store.commands == ["x", "y", "z"] for store in stores)

    def write(self, stores, command, growth=0):
        stores[0].add(command, growth)
        self.run_until(stores, lambda: all(command in store.commands for store in stores))

    def run_until(self, stores, condition):
        """Ticks until the condition holds, or gives up after a minute."""
        deadline = time.monotonic() + 60
        while not condition() and time.monotonic() < deadline:
            for store in stores:
                store.doTick(0.005)


class Scripted(unittest.TestCase):
    def test_a_piece_of_a_snapshot_commits_a_lost_write(self):
        cluster = self.start("abc")
        answer = cluster.write("a", "a", "lost")

        cluster.elect("b", "bc")
        cluster.write("b", "bc", "x")
        cluster.write("b", "bc", "y")
        cluster.compact("b")
        cluster.replicate("b", "abc")
        self.assert_lost(answer, cluster, "b", "abc")

    def test_a_repeated_batch_erases_a_write(self):
        cluster = self.start("abc")
        for command in ["v", "w", "x", "y", "lost"]:
            answer = cluster.ask("a", "add", command, payload=bytes(40_000))
        cluster.tick("a", HEARTBEAT)
        cluster.deliver("a", "b")

        # These were three batches. The answer to the first makes the leader send the other two again.
        cluster.deliver("b", "a", count=1)
        cluster.tick("a", HEARTBEAT)
        cluster.deliver("b", "a")
        cluster.deliver("a", "b", count=1)
        self.assert_lost(answer, cluster, "b", "bc")

    def test_a_restart_during_a_compaction_erases_a_write(self):
        cluster = self.start("abc")
        cluster.write("a", "abc", "x")
        answer = cluster.ask("a", "add", "lost")
        cluster.replicate("a", "ab", rounds=1)

        # Server b has stored the write, but not applied it. It stops between writing its dump and shortening its journal.
        cluster["b"].forceLogCompaction()
        cluster.tick("b")
        cluster.start("b", partners="abc")
        self.assert_lost(answer, cluster, "b", "bc")

    def test_a_repeated_snapshot_erases_a_write(self):
        cluster = self.start("abc")
        cluster.write("a", "ac", "x")
        cluster.write("a", "ac", "y")
        cluster.compact("a")

        # Server b is back, and rejects two heartbeats. For each, the leader sends the snapshot and the entry after it.
        cluster.tick("a", HEARTBEAT)
        cluster.tick("a", HEARTBEAT)
        cluster.deliver("a", "b")
        answer = cluster.ask("a", "add", "lost")
        for _ in range(2):
            cluster.deliver("b", "a", count=1)
            cluster.tick("a", HEARTBEAT)

        # All but the last message arrive.
        cluster.deliver("a", "b", count=-1)
        cluster.deliver("b", "a")
        self.assert_lost(answer, cluster, "b", "bc")

    def test_an_answer_from_an_earlier_term_commits_a_write(self):
        cluster = self.start("abcde")
        cluster.slow.add(("b", "a"))
        for command in ["x", "y", "z"]:
            cluster.write("a", "ab", command)

        # Server c replaces these entries. Then server a leads again, and gets the old answers.
        cluster.elect("c", "acde")
        cluster.elect("a", "acde")
        answer = cluster.write("a", "ac", "lost")
        cluster.deliver("b", "a")
        self.assert_lost(answer, cluster, "d", "bde")

    def test_a_damaged_snapshot_is_acknowledged(self):
        cluster = self.start("abc")
        for _ in range(4):
            cluster.write("a", "a", "uncommitted")
        cluster.elect("b", "bc")
        cluster.write("b", "bc", "x", growth=150_000)
        cluster.write("b", "bc", "y")
        cluster.compact("b")
        answer = cluster.write("b", "b", "lost")

        # The connection to server a breaks at the second piece, and is back before the next heartbeat.
        def is_later_piece(message):
            return "serialized" in message and not message["serialized"][1]

        link = cluster.links["b"]
        link.breaks_at = is_later_piece
        while cluster["b"].isNodeConnected(Node("a")):
            cluster.replicate("b", "ab", rounds=1)
        link.breaks_at = lambda message: False
        link.addNode(Node("a"))
        cluster.replicate("b", "ab", rounds=1)
        self.assert_lost(answer, cluster, "c", "ac")

    def test_a_forwarded_write_gets_the_answer_to_another(self):
        cluster = self.start("abc")

        # Server a gets a forwarded write during an election, and keeps it until there is a leader.
        cluster.tick("c", ELECTION_TIMEOUT)
        cluster.deliver("c", "a")
        cluster.ask("b", "add", "x")
        cluster.deliver("b", "a")
        cluster.exchange("")

        # After a restart, server b uses the same request id again. That request never arrives.
        cluster.start("b", partners="abc")
        answer = cluster.ask("b", "add", "lost")
        cluster.slow.add(("b", "a"))
        cluster.elect("a", "abc")
        cluster.slow.clear()
        cluster.exchange("")
        self.assert_lost(answer, cluster, "a", "abc")

    def test_a_restart_forgets_a_change(self):
        cluster = self.start("abc", dynamicMembershipChange=True)

        # Server c hears nothing. Server b stores the first change, but does not learn that it is committed.
        cluster.start("d", partners="abc")
        added = cluster.ask("a", "addNodeToCluster", "d")
        cluster.replicate("a", "ad")
        while not added.is_success:
            cluster.replicate("a", "abd", rounds=1)
        cluster.start("e", partners="abcd")
        added = cluster.ask("a", "addNodeToCluster", "e")
        cluster.replicate("a", "ade")
        self.assertTrue(added.is_success)

        cluster.start("b", partners="abc")
        self.assert_lost(cluster.write("a", "ade", "lost"), cluster, "b", "bc")

    def test_a_snapshot_spreads_an_uncommitted_change(self):
        cluster = self.start("abcd", dynamicMembershipChange=True)
        cluster.write("a", "acd", "x")
        cluster.write("a", "acd", "y")

        # Server b gets a snapshot that lacks server d, but not the entry that removes it.
        cluster.ask("a", "removeNodeFromCluster", "d")
        cluster.compact("a")
        cluster.replicate("a", "ab", rounds=1)
        cluster.tick("a", HEARTBEAT)
        cluster.deliver("a", "b", count=-1)
        cluster.exchange("")

        # The next leader discards the removal, and adds a server.
        cluster.elect("c", "abcd")
        cluster.start("e", partners="abcd")
        cluster.ask("c", "addNodeToCluster", "e")
        self.assert_lost(cluster.write("c", "cde", "lost"), cluster, "b", "ab")

    def test_a_leader_makes_two_changes_at_once(self):
        cluster = self.start("abc", dynamicMembershipChange=True)
        cluster.ask("a", "removeNodeFromCluster", "b")
        cluster.ask("a", "removeNodeFromCluster", "c")
        self.assert_lost(cluster.write("a", "a", "lost"), cluster, "b", "bc")

    def test_a_large_binary_command_raises_an_exception(self):
        cluster = self.start("abc")
        with self.assertRaises((pickle.UnpicklingError, EOFError, UnicodeDecodeError)):
            cluster.write("a", "abc", "x", payload=random.Random(0).randbytes(100_000))

    def test_a_follower_with_a_conflict_never_catches_up(self):
        cluster = self.start("abc")
        for _ in range(5):
            cluster.write("a", "a", "uncommitted")
        cluster.elect("b", "bc")
        for _ in range(4):
            cluster.write("b", "bc", "x", payload=bytes(40_000))

        # Server a rejects every batch of a series, and the leader heeds only the last rejection.
        answer = cluster.ask("b", "add", "y")
        cluster.replicate("b", "ab", rounds=100)
        self.assertTrue(cluster["b"].leads())
        self.assertFalse(answer.is_success)

    def start(self, names, **settings):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        return self.enterContext(contextlib.closing(Cluster(names, folder, **settings)))

    def assert_lost(self, answer, cluster, leader, group):
        """Asserts that the write "lost" was confirmed, and that a group then confirms another without having it."""
        self.assertTrue(answer.is_success, "the write was not confirmed")

        cluster.elect(leader, group, rounds=0)
        self.assertTrue(cluster.write(leader, group, "later").is_success, "the group cannot write")
        for name in group:
            self.assertNotIn("lost", cluster[name].commands)


if __name__ == "__main__":
    logging.disable()
    unittest.main(warnings="ignore")
