"""kill -9 of a worker, the leader or the command, at a random moment of a load,
a drain or a replication.  Afterwards the work is done, masters and disks agree,
what is pinned is there, and every byte is right.

Three masters and three workers run on hosts whose links are slow enough for a
kill to meet the work.  CONVERGE_SEED chooses other moments and victims.
"""

import itertools
import json
import os
import random
import time

import pytest

import hosts as net
import library
from acached import s3_options, wait_for
from quorum import Masters
from s3proxy import S3Proxy

MIB = 1 << 20  # also the size of a block
FILLER = b"x" * MIB  # Zeros would take no room in a cache.
SIZES = (1000, 100000, 300000, 700000, MIB) * 2 + (5 * MIB + 1, 9 * MIB)
CAPACITY = 80 * MIB
WORKS = ("load", "drain", "replication")
VICTIMS = ("worker", "leader", "command")
AWAY_S = 0.9  # of a worker's silence, after which another fetches in its place
SEED = int(os.environ.get("CONVERGE_SEED", 1))


class Site:
    def __init__(self, cluster, hosts, bucket, proxy):
        self.cluster, self.hosts, self.proxy = cluster, hosts, proxy
        self.rng = random.Random(SEED)
        self.stood_in = 0
        self.files = {"kept": {}, "work": {}}
        for part, files in self.files.items():
            for i, size in enumerate(SIZES):
                content = self.rng.randbytes(size)
                files["/s3/%s/%d" % (part, i)] = content
                bucket.put("%s/%d" % (part, i), content)
        # They are made early, since a file that is new is not cached.
        self.fillers = os.path.join(cluster.dir, "fillers")
        os.mkdir(self.fillers)
        for i in range(4 * CAPACITY // MIB):
            with open(os.path.join(self.fillers, str(i)), "wb") as f:
                f.write(FILLER)
        self.masters = m = Masters(cluster, hosts=hosts.all[3:])
        m.start("first", "--set", "block.size=1M")
        for name in ("second", "third"):
            m.start(name, "--set", "block.size=1M",
                    "--join", m["first"].address)
        m.wait_voters(3)
        self.run = m.run
        self.workers = {}
        for i in (1, 2, 3):
            self.workers[i] = cluster.worker_node(
                "worker%d" % i, "--set", "worker.capacity=%d" % CAPACITY,
                "--set", "worker.evictor=lru", host=hosts[i - 1])
            wait_for("it has its id", lambda i=i: i in self.live(), 30)
            hosts[i - 1].limit("200mbit")
        self.run("fs", "mount", "/s3", bucket.uri, *s3_options(proxy.endpoint))
        self.run("fs", "pin", "/s3/kept")
        self.run("fs", "load", "/s3/kept")

    def json(self, *argv):
        """{} if the cluster cannot say it now."""
        return json.loads(self.run(*argv, "--json", check=False).stdout or "{}")

    def live(self):
        return {w["id"] for w in self.json("admin", "report").get("workers", ())
                if w["live"] and "numbers" in w}

    def explained(self, path):
        """By all three; a master that has just begun to lead lacks some."""
        def by_all():
            said = self.json("fs", "explain", path).get("workers", ())
            return len(said) == 3 and said
        return wait_for("all workers tell of " + path, by_all, 30)

    def fewest_copies(self, part, without=None):
        """Of any block, as the workers themselves say."""
        counts = []
        for path, content in self.files[part].items():
            held = [w["blocks"] for w in self.explained(path)
                    if w["worker"] != without]
            for i, at in enumerate(range(0, len(content), MIB)):
                whole = [min(MIB, len(content) - at)]
                counts.append(sum(b[i:i + 1] == whole for b in held))
        return min(counts)

    def read(self, paths):
        lib = library.Library(library.beside(self.cluster.program),
                              masters=self.cluster.master)
        try:
            return lib.read_many(list(paths))
        finally:
            lib.disconnect()

    def disturb(self, victim, *argv):
        """Runs a command and kills the victim meanwhile, who comes back.  A
        command that was killed is given again; any other has to end well."""
        node = self.masters[wait_for("a leader", self.masters.leader, 30)] \
            if victim == "leader" else self.workers[self.rng.randint(1, 3)]
        command = self.cluster.spawn(*argv, "--master", self.cluster.master)
        time.sleep(self.rng.uniform(0, 0.6) ** 2)
        if victim == "command":
            command.process.kill()
            self.run(*argv)
            return
        node.kill()
        if victim == "lost worker":
            wait_for("it is found lost", lambda: not all(
                w["live"] for w in self.json("admin", "report")["workers"]), 30)
        time.sleep(self.rng.uniform(0, 0.5))
        node.restart()
        assert command.process.wait(90) == 0, command.tail()
        wait_for("all workers are back", lambda: len(self.live()) == 3, 30)

    def load(self, victim):
        self.disturb(victim, "fs", "load", "--bandwidth", "16M", "/s3/work")
        assert self.fewest_copies("work") >= 1
        if victim == "lost worker":  # others have loaded its share
            self.run("admin", "rebalance")

    def drain(self, victim):
        self.run("fs", "load", "/s3/work")
        worker = self.rng.randint(1, 3)
        self.disturb(victim, "admin", "decommission", str(worker))
        for part in self.files:
            assert self.fewest_copies(part, without=worker) >= 1, part
        self.run("admin", "recommission", worker)

    def replication(self, victim):
        self.run("fs", "load", "/s3/work")
        self.disturb(victim, "fs", "setReplication", "--min", "2", "/s3/work")
        wait_for("two copies of each block",
                 lambda: self.fewest_copies("work") >= 2, 40, 0.2)
        self.run("fs", "setReplication", "--min", "0", "/s3/work")

    def check(self, *parts):
        assert self.fewest_copies("kept") >= 1
        self.proxy.reset()
        took = {}
        for part in parts:
            files, start = self.files[part], time.monotonic()
            assert not [path for path, got in
                        zip(files, self.read(files), strict=True)
                        if got != files[path]]
            took[part] = time.monotonic() - start
        fetched = [e for e in self.proxy.log("get") if "/kept/" in e[1]]
        if fetched:  # right only beside a worker that stood still
            self.stood_in += 1
            assert took["kept"] >= AWAY_S and self.stood_in <= 2, fetched
        self.run("admin", "fsck")

    def flood(self):
        """More than the caches hold is read through them."""
        names = os.listdir(self.fillers)
        self.run("fs", "mount", "/flood", "file://" + self.fillers)
        for host in self.hosts.all[:3]:
            host.limit("10gbit")
        for i in range(0, len(names), 16):
            assert set(self.read("/flood/" + n for n in names[i:i + 16])) == \
                {FILLER}

    def rounds(self, cases):
        self.rng.shuffle(cases)
        for work, victim in cases:
            print("seed %d: %s, kill -9 of the %s" % (SEED, work, victim))
            self.run("fs", "free", "/s3/work")
            getattr(self, work)(victim)
            self.check("kept", "work")
        self.flood()
        assert self.fewest_copies("work") == 0
        self.check("kept")


@pytest.fixture
def site(cluster, rgw, bucket, monkeypatch):
    if net.missing():
        pytest.skip("hosts are not to be had: " + net.missing())
    monkeypatch.setenv("ACACHED_CLUSTER_KEY_FILE",
                       os.path.join(cluster.dir, "key"))
    hosts = net.Hosts(6)
    proxy = S3Proxy(rgw.endpoint, host=hosts.gateway)
    try:
        yield Site(cluster, hosts, bucket, proxy)
    finally:
        cluster.destroy()
        proxy.close()
        hosts.close()


@pytest.mark.slow
def test_each_work_survives_each_kill(site):
    site.rounds(list(itertools.product(WORKS, VICTIMS)))


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_many_kills_and_workers_that_are_found_lost(site):
    site.rounds(4 * list(itertools.product(WORKS, VICTIMS + ("lost worker",))))
