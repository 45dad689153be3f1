"""Jobs survive kill -9 of a worker, the leader or the command at a random
moment of a load, a drain or a replication.

Afterwards the job must be complete, the masters must agree with the workers'
disks, pinned files must be cached, and every byte must be correct.

Three masters and three workers run on hosts whose links are slow enough for the
kill to hit the running job.  CONVERGE_SEED selects other moments and victims.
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

MIB = 1 << 20  # also the block size
FILLER = b"x" * MIB  # Zeros would take no space in the cache.
SIZES = (1000, 100000, 300000, 700000, MIB) * 2 + (5 * MIB + 1, 9 * MIB)
CAPACITY = 80 * MIB
WORKS = ("load", "drain", "replication")
VICTIMS = ("worker", "leader", "command")
SILENCE_S = 0.9  # A stand-in fetches for a worker that is silent this long.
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
        # Create the filler files early, because a new file is not cached.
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
        """The command's JSON output, or {} if it currently fails."""
        return json.loads(self.run(*argv, "--json", check=False).stdout or "{}")

    def live(self):
        return {w["id"] for w in self.json("admin", "report").get("workers", ())
                if w["live"] and "numbers" in w}

    def explained(self, path):
        """Waits for data on all three workers; a new leader may lack some at
        first."""
        def by_all():
            output = self.json("fs", "explain", path).get("workers", ())
            return len(output) == 3 and output
        return wait_for("all workers tell of " + path, by_all, 30)

    def fewest_replicas(self, part, without=None):
        """The lowest replica count of any block, according to the workers."""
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
        """Runs a command, and kills and restarts the victim meanwhile.  A
        killed command is run again; otherwise the command must succeed."""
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
        assert self.fewest_replicas("work") >= 1
        if victim == "lost worker":  # Other workers have loaded its share.
            self.run("admin", "rebalance")

    def drain(self, victim):
        self.run("fs", "load", "/s3/work")
        worker = self.rng.randint(1, 3)
        self.disturb(victim, "admin", "decommission", str(worker))
        for part in self.files:
            assert self.fewest_replicas(part, without=worker) >= 1, part
        self.run("admin", "recommission", worker)

    def replication(self, victim):
        self.run("fs", "load", "/s3/work")
        self.disturb(victim, "fs", "setReplication", "--min", "2", "/s3/work")
        wait_for("two copies of each block",
                 lambda: self.fewest_replicas("work") >= 2, 40, 0.2)
        self.run("fs", "setReplication", "--min", "0", "/s3/work")

    def check(self, *parts):
        assert self.fewest_replicas("kept") >= 1
        self.proxy.reset()
        took = {}
        for part in parts:
            files, start = self.files[part], time.monotonic()
            assert not [path for path, got in
                        zip(files, self.read(files), strict=True)
                        if got != files[path]]
            took[part] = time.monotonic() - start
        fetched = [e for e in self.proxy.log("get") if "/kept/" in e[1]]
        if fetched:  # acceptable only if a worker stalled
            self.stood_in += 1
            assert took["kept"] >= SILENCE_S and self.stood_in <= 2, fetched
        self.run("admin", "fsck")

    def flood(self):
        """Reads more data than the caches can hold."""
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
        assert self.fewest_replicas("work") == 0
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


def test_each_job_survives_each_kill(site):
    site.rounds(list(itertools.product(WORKS, VICTIMS)))


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.failover
def test_jobs_survive_many_kills_and_lost_workers(site):
    site.rounds(4 * list(itertools.product(WORKS, VICTIMS + ("lost worker",))))
