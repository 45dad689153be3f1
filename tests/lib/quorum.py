"""Runs a quorum of masters, each a process with its own state directory, and
clients that record a history of their operations."""

import contextlib
import datetime
import itertools
import json
import os
import re
import signal
import subprocess
import threading
import time

import acached
from history import History
from rgw import free_ports

NAMES = ("first", "second", "third", "fourth", "fifth")


def times(node, event):
    """The times at which the node logged `event`."""
    with open(node.started.log) as f:
        return [datetime.datetime.fromisoformat(t) for t in re.findall(
            r'^ts=(\S+)Z .*event="?%s\b' % event, f.read(), re.M)]


@contextlib.contextmanager
def keeps_pausing(node):
    """The node runs for 30 ms in every 2 s, as on a host that swaps."""
    over = threading.Event()

    def pause():
        while not over.is_set():
            node.signal(signal.SIGSTOP)
            over.wait(2)
            node.signal(signal.SIGCONT)
            time.sleep(0.03)

    thread = threading.Thread(target=pause)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


class Masters:
    """The masters of a cluster.  `cluster.master` lists all their addresses, so
    workers and mountpoints can reach any of them."""

    def __init__(self, cluster, n=3, hosts=None):
        self.cluster = cluster
        cluster.key = os.path.join(cluster.dir, "key")
        acached.write_key(cluster.key)
        self.nodes = {}
        for name, port in zip(NAMES[:n], free_ports(n), strict=True):
            host = hosts[len(self.nodes)] if hosts else None
            node = acached.Node(cluster, name, host)
            node.address = "%s:%d" % (host.address if host else "127.0.0.1",
                                      port)
            self.nodes[name] = node
        cluster.master = ",".join(n.address for n in self.nodes.values())

    def __getitem__(self, name):
        return self.nodes[name]

    def start(self, name, *more, **kw):
        node = self.nodes[name]
        return node.start("master", "--set", "master.listen=" + node.address,
                          "--set", "master.http=127.0.0.1:0", *more, **kw)

    def start_all(self, *more):
        """The first master creates the cluster; the others join it."""
        names = list(self.nodes)
        self.start(names[0], *more)
        for name in names[1:]:
            self.start(name, "--join", self.nodes[names[0]].address, *more)
        self.wait_voters(len(names))
        return self

    def run(self, *argv, **kw):
        """Runs `acached fs|admin COMMAND ...` with all masters' addresses."""
        return self.cluster.run(*argv[:2], "--master", self.cluster.master,
                                *argv[2:], **kw)

    def quorum(self):
        """The output of `admin quorum`, keyed by the master's name."""
        p = self.run("admin", "quorum", "--json")
        names = {n.address: name for name, n in self.nodes.items()}
        return {names.get(m["address"], m["id"]): m
                for m in json.loads(p.stdout)["masters"]}

    def leader(self):
        """The name of the leader; waits for an election if necessary."""
        def leads():
            return [name for name, m in self.quorum().items()
                    if m["role"] == "leader"]
        return acached.wait_for("a leader", leads, 30)[0]

    def transfer(self, name, typed=None):
        """Makes `name` the leader, and checks the command's output.  `typed`
        replaces its address in the command."""
        address = self.nodes[name].address
        p = self.run("admin", "quorum", "transfer", typed or address)
        assert p.stdout == address + " is now the leader\n"
        assert self.leader() == name

    def wait_voters(self, n):
        def there():
            roles = [m["role"] for m in self.quorum().values()]
            return "leader" in roles and "joins" not in roles and \
                len(roles) == n
        acached.wait_for("%d masters vote" % n, there, 30)

    def write(self, path, source):
        """Adds a mount, as a journaled change; returns the seconds it took."""
        begin = time.monotonic()
        self.run("fs", "mount", "--no-check", path, "file://" + source)
        return time.monotonic() - begin

    def mounts(self):
        p = self.run("fs", "mount", "--json")
        return {m["path"] for m in json.loads(p.stdout)}

    def kill_all(self):
        """Kills all masters at once with SIGKILL."""
        for node in self.nodes.values():
            node.signal(signal.SIGKILL)
        for node in self.nodes.values():
            node.started.process.wait(acached.PATIENCE_S)
            self.cluster.started.remove(node.started)


class Clients:
    """One writer and one reader on each simulated host and on this one.  Their
    observations are recorded in `history`."""

    def __init__(self, masters, source, hosts=()):
        self.masters = masters
        self.source = source
        self.history = History()
        self.over = threading.Event()
        self.numbers = itertools.count()
        self.threads = [
            threading.Thread(target=what, args=(host,), daemon=True)
            for host in [None, *hosts] for what in (self.write, self.read)]
        for t in self.threads:
            t.start()

    def run(self, host, *argv):
        argv = [self.masters.cluster.program, "fs", "mount", "--json",
                "--master", self.masters.cluster.master, *argv]
        p = subprocess.run(host.argv(argv) if host else argv,
                           env=self.masters.cluster.env(), timeout=60,
                           stdin=subprocess.DEVNULL, capture_output=True)
        if p.returncode:
            raise OSError(p.stderr)
        return json.loads(p.stdout)

    def write(self, host):
        while not self.over.is_set():
            path = "/w%d" % next(self.numbers)
            try:
                self.history.add(path, lambda p=path: self.run(
                    host, "--no-check", p, "file://" + self.source))
            except OSError:
                pass  # The outcome is unknown.
            time.sleep(0.05)

    def read(self, host):
        while not self.over.is_set():
            try:
                self.history.read(lambda: [m["path"] for m in self.run(host)])
            except OSError:
                pass  # no answer
            time.sleep(0.03)

    def end(self):
        self.over.set()
        for t in self.threads:
            t.join(60)
            assert not t.is_alive()
