"""Raft with one bug. Find it with `raftlab-others node -- python3 raft.py`. README.md explains the protocol."""
import json
import sys


class Raft:
    def __init__(self, me, nodes):
        self.me, self.peers, self.majority = me, [n for n in nodes if n != me], len(nodes) // 2 + 1
        self.term, self.vote, self.log = 0, None, []  # These are on disk. An entry is [term, command].
        self.restart()

    def restart(self):
        self.commit = 0
        self.become("follower")

    def become(self, role):
        self.role, self.votes, self.progress = role, set(), {}

    def term_at(self, index):
        return self.log[index - 1][0] if index > 0 else 0

    def send(self, to, kind, **fields):
        outbox.append([to, dict(type=kind, term=self.term, **fields)])

    def replicate(self, peer):
        prev = self.progress[peer]["next"] - 1
        self.send(peer, "Append", prev=prev, prev_term=self.term_at(prev), entries=self.log[prev:], commit=self.commit)

    def input(self, name):
        if name == "timeout":
            self.become("candidate")
            self.term, self.vote, self.votes = self.term + 1, self.me, {self.me}
            for peer in self.peers:
                self.send(peer, "RequestVote", last=[self.term_at(len(self.log)), len(self.log)])
        elif name == "propose":
            self.log.append([self.term, "x"])
        for peer in self.progress:  # A leader sends its entries after "propose" and "heartbeat".
            self.replicate(peer)

    def deliver(self, sender, m):
        if m["term"] > self.term:
            self.term, self.vote = m["term"], None
            self.become("follower")
        if m["type"] == "RequestVote":
            up_to_date = m["last"] >= [self.term_at(len(self.log)), len(self.log)]
            granted = m["term"] == self.term and self.vote in (None, sender) and up_to_date
            self.vote = sender if granted else self.vote
            self.send(sender, "Vote", granted=granted)
        elif m["type"] == "Vote" and self.role == "candidate" and m["granted"]:
            self.votes.add(sender)
            if len(self.votes) >= self.majority:
                self.become("leader")
                self.progress = {peer: {"matched": 0, "next": len(self.log) + 1} for peer in self.peers}
        elif m["type"] == "Append":
            ok = m["term"] == self.term and self.append(m)
            self.send(sender, "Appended", ok=ok, last=m["prev"] + len(m["entries"]) if ok else 0)
        elif m["type"] == "Appended" and self.role == "leader" and m["term"] == self.term:
            self.appended(sender, self.progress[sender], m)

    def append(self, m):
        self.become("follower")
        if m["prev"] > len(self.log) or self.term_at(m["prev"]) != m["prev_term"]:
            return False
        for index, entry in enumerate(m["entries"], m["prev"] + 1):
            if index > len(self.log) or self.term_at(index) != entry[0]:
                self.log[index - 1:] = [entry]
        self.commit = max(self.commit, min(m["commit"], m["prev"] + len(m["entries"])))
        return True

    def appended(self, peer, progress, m):
        if m["ok"] and m["last"] > progress["matched"]:
            progress.update(matched=m["last"], next=m["last"] + 1)
            copies = 1 + sum(other["matched"] >= m["last"] for other in self.progress.values())
            if copies >= self.majority and self.term_at(m["last"]) == self.term:
                self.commit = max(self.commit, m["last"])
        elif not m["ok"] and progress["next"] > progress["matched"] + 1:
            progress["next"] -= 1
            self.replicate(peer)

    def view(self):
        inputs = ["propose", "heartbeat"] if self.role == "leader" else ["timeout"]
        return dict(role=self.role, term=self.term, vote=self.vote, log=self.log, commit=self.commit,
                    progress=self.progress, votes=sorted(self.votes), inputs=inputs)


for line in sys.stdin:
    request, outbox = json.loads(line), []
    if request["op"] == "start":
        node = Raft(request["id"], request["nodes"])
    elif request["op"] == "deliver":
        node.deliver(request["from"], request["message"])
    elif request["op"] == "input":
        node.input(request["input"])
    elif request["op"] == "restart":
        node.restart()
    is_view = request["op"] == "view"  # Each batch of requests ends with "view", so that is the time to flush.
    print(json.dumps(node.view() if is_view else {"send": outbox}), flush=is_view)
