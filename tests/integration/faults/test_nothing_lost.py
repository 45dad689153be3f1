"""No acknowledged write is lost when processes are killed or hosts are cut off.

The environment variables CHECKER_SECONDS and CHECKER_SEED vary the run.
"""

import os
import random
import signal
import subprocess
import sys
import time

import acached
import pytest
from write_checker import Checker, read
from quorum import Masters
from s3proxy import S3Proxy

SECONDS = int(os.environ.get("CHECKER_SECONDS", 45))
SEED = int(os.environ.get("CHECKER_SEED", 15))


class Faults:
    """Three masters and three workers on three hosts, with two durable
    replicas.  Injects one fault at a time and repairs it before the next."""

    def __init__(self, cluster, hosts, uri, endpoint):
        self.cluster = cluster
        self.hosts = hosts
        self.random = random.Random(SEED)
        self.masters = Masters(cluster, hosts=hosts)
        self.masters.start_all("--set", "replication.durable=2")
        self.workers = [cluster.worker_node("w%d" % i, host=host)
                        for i, host in enumerate(hosts.all)]
        self.masters.run("fs", "mount", "--writable", "/", uri,
                         *acached.s3_options(endpoint))
        self.writing = cluster.fuse_node("writing", "-o", "writable",
                                         host=hosts[0])
        self.other = cluster.fuse_node("other")
        self.done = []

    def pause(self):
        """Lets the fault last for a random time."""
        time.sleep(self.random.choice((0.1, 0.5, 2, 4)))

    def kill_the_fuse_process(self):
        for _ in range(3):
            child = acached.wait_for("a fuse process",
                                     lambda: self.writing.child("fuse"))
            os.kill(child, signal.SIGKILL)
            time.sleep(self.random.uniform(0.3, 1.2))

    def restart(self, node):
        node.kill()
        self.pause()
        node.restart()

    def kill_a_worker(self):
        self.restart(self.random.choice(self.workers))

    def kill_the_leader(self):
        self.restart(self.masters[acached.wait_for("a leader",
                                                   self.masters.leader, 30)])

    def unplug_a_host(self):
        host = self.random.choice(self.hosts.all)
        host.unplug()
        self.pause()
        host.plug()

    def cut_one_way(self):
        host, other = self.random.sample(self.hosts.all, 2)
        host.drop_to(other)
        self.pause()
        host.reach(other)

    def run(self, seconds):
        end = time.monotonic() + seconds
        kinds = [self.kill_the_fuse_process, self.kill_a_worker,
                 self.kill_the_leader, self.unplug_a_host, self.cut_one_way]
        while time.monotonic() < end:
            for fault in self.random.sample(kinds, len(kinds)):
                fault()
                self.done.append(fault.__name__)
                self.pause()


def faults_in_bucket(checker, bucket):
    prefix = checker.name + "/"
    pages = bucket.s3.get_paginator("list_objects_v2").paginate(
        Bucket=bucket.name, Prefix=prefix)
    return checker.faults(
        lambda name: bucket.s3.get_object(
            Bucket=bucket.name, Key=prefix + name)["Body"].read(),
        {o["Key"][len(prefix):] for p in pages for o in p.get("Contents", [])})


@pytest.mark.timeout(SECONDS + 700)
@pytest.mark.parametrize("seconds", [
    SECONDS, pytest.param(300, marks=pytest.mark.long)])
@pytest.mark.failover
def test_no_acknowledged_byte_is_lost(cluster, make_hosts, bucket, request,
                                      seconds):
    hosts = make_hosts(3)
    proxy = S3Proxy(bucket.server.endpoint, host=hosts.gateway)
    request.addfinalizer(proxy.close)
    faults = Faults(cluster, hosts, bucket.uri, proxy.endpoint)
    checkers = [Checker(faults.writing.mountpoint, "c%d" % i, SEED + i)
                for i in range(3)]
    for c in checkers:
        c.thread.start()
    try:
        faults.run(seconds)
    finally:
        for c in checkers:
            c.over.set()
        for c in checkers:
            c.thread.join(120)
    acknowledged = sum(c.acknowledged for c in checkers)
    errors = [e for c in checkers for e in c.errors]
    print("%d faults, %d operations acknowledged, errors: %s" % (
        len(faults.done), acknowledged, errors))
    for c in checkers:
        assert not c.thread.is_alive()
        assert c.wrong == []
        assert c.faults_below(faults.other.mountpoint) == []
        assert c.faults_below(faults.writing.mountpoint) == []
    assert acknowledged > 2 * seconds and len(errors) < acknowledged / 50
    faults.masters.run("fs", "persist", "/", seconds=200)
    for c in checkers:
        assert faults_in_bucket(c, bucket) == []
        faults.masters.run("fs", "ls", "-f", "/" + c.name)
        assert c.faults_below(faults.other.mountpoint) == []
    assert not bucket.s3.list_multipart_uploads(
        Bucket=bucket.name).get("Uploads")


def test_the_checker_detects_lost_changed_and_resurrected_files(workdir):
    c = Checker(workdir, "c", 1)
    for _ in range(100):
        c.do_something()
    assert c.faults_below(workdir) == [] and c.wrong == []
    lost, changed = [n for n in c.sure() if c.may_be[n][0]][:2]
    os.unlink(c.at(lost))
    for name in (changed, next(n for n, m in c.may_be.items() if m == [None])):
        with open(c.at(name), "ab") as f:
            f.write(b"x")
    assert len(c.faults_below(workdir)) == 3


# Saves checkpoints in a loop, and prints the number of each saved one.
SAVER = """
import os, sys
for n in range(int(sys.argv[1]), 1 << 30):
    with open("model.tmp", "wb") as f:
        f.write(n.to_bytes(8, "big") * 200000)
    os.replace("model.tmp", "model")
    os.write(1, b"%d\\n" % n)
"""


def number_of(path):
    """The number of the checkpoint at `path`; asserts that it is complete."""
    data = read(path)
    assert data and data == data[:8] * 200000
    return int.from_bytes(data[:8], "big")


def kill_while_saving(cluster, rounds):
    """Each round kills the program, and possibly one role or all of them."""
    rng = random.Random(SEED)
    cluster.start_writable()
    have = 0
    for _ in range(rounds):
        saver = subprocess.Popen([sys.executable, "-c", SAVER, str(have + 1)],
                                 cwd=cluster.mountpoint, stdout=subprocess.PIPE,
                                 stderr=subprocess.DEVNULL)
        saved = int(saver.stdout.readline())
        time.sleep(rng.uniform(0, 0.05))  # somewhere in a later save
        victim = rng.choice(("program", "fuse", "worker", "master", "all"))
        if victim == "all":
            cluster.kill_tree()
        elif victim != "program":
            cluster.kill(victim)
        saver.kill()
        saved = max([saved, *map(int, saver.stdout.read().split())])
        saver.wait(60)
        saver.stdout.close()
        if victim == "all":
            cluster.start_writable()
        have = number_of(cluster.at("model"))
        assert saved <= have <= saved + 1
        if os.path.exists(os.path.join(cluster.storage, "model")):
            assert number_of(os.path.join(cluster.storage, "model")) <= have
    cluster.fs("persist", "/")
    assert number_of(os.path.join(cluster.storage, "model")) == have
    assert set(os.listdir(cluster.storage)) <= {"model", "model.tmp"}


def test_a_rename_whose_program_is_killed_leaves_no_second_name(cluster):
    """Otherwise the kernel would still treat `model.tmp` as a name of the
    file."""
    def renames():
        return node.metrics("fuse")['acached_fuse_upcalls_total{kind="other"}']

    _, (node,) = cluster.start_writable_nodes(1, 1)
    acached.wait_for("a lease", lambda: cluster.report()["numbers"][
        "lease_sessions"])
    old, new = node.at("model"), node.at("model.tmp")
    for path in (old, new):
        with open(path, "w") as f:
            f.write(path)
    assert [read(old), read(new)] == [old.encode(), new.encode()]
    before, master = renames(), cluster.child("master")
    os.kill(master, signal.SIGSTOP)
    try:
        saver = subprocess.Popen([sys.executable, "-Sc", "import os, sys; "
                                  "os.replace(*sys.argv[1:])", new, old])
        acached.wait_for("the rename has come", lambda: renames() > before)
        saver.kill()
        with pytest.raises(subprocess.TimeoutExpired):
            saver.wait(0.2)
    finally:
        os.kill(master, signal.SIGCONT)
    saver.wait(10)
    with open(new, "w") as f:
        f.write("next")
    assert read(old) == new.encode()


@pytest.mark.parametrize("kills", [20, pytest.param(2000, marks=[
    pytest.mark.long, pytest.mark.timeout(7200)])])
def test_a_checkpoint_is_the_old_or_the_new_one(cluster, kills):
    kill_while_saving(cluster, kills)
