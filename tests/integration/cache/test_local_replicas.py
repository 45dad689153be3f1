"""Spare cache space holds replicas of the files that a host reads repeatedly.
Each of two hosts has a worker and a mountpoint."""

import os
import subprocess
import sys

import boto3
import data
import library
import pytest
import scoped_tokens
from acached import wait_for

MIB = 1 << 20
SIZES = [100000] * 60 + [20000] * 10 + [3 * MIB, 9 * MIB + 1]


class TwoHosts:
    def __init__(self, cluster, hosts, workdir):
        self.cluster, self.hosts = cluster, hosts
        self.source = os.path.join(workdir, "source")

    def start(self, *fuse, sizes=SIZES, worker=()):
        self.names = data.make_tree(self.source, len(sizes), sizes=sizes)
        self.bytes = sum(sizes)
        self.cluster.master_node("--set", "block.size=2M",
                                 listen=self.hosts.gateway + ":0")
        self.workers = [self.cluster.worker_node("worker" + h.name, *worker,
                                                 host=h)
                        for h in self.hosts.all]
        self.cluster.wait_workers(2)
        self.cluster.fs("mount", "/data", "file://" + self.source)
        self.mounts = [self.cluster.fuse_node("fuse" + h.name, *fuse, host=h)
                       for h in self.hosts.all]
        # A file that has just changed is not cached.
        wait_for("the load", lambda: not self.cluster.fs(
            "load", "/data", check=False).returncode, every=0.3)
        return self

    def total(self, metric, role="worker"):
        nodes = self.workers if role == "worker" else self.mounts
        return sum(n.metrics(role)[metric] for n in nodes)

    def replicas(self):
        return sum(w["numbers"]["local replicas"]
                   for w in self.cluster.workers().values())

    def crossing(self, read):
        """The share of the bytes read on both hosts that crosses a link."""
        before = sum(h.bytes_sent() for h in self.hosts.all)
        for i in range(2):
            read(i)
        sent = sum(h.bytes_sent() for h in self.hosts.all) - before
        return sent / (2 * self.bytes)

    def read_mountpoint(self, i):
        """Reads all files, and drops them from the page cache."""
        for name in self.names:
            with open(self.mounts[i].at("data", name), "rb") as f, \
                    open(os.path.join(self.source, name), "rb") as original:
                assert f.read() == original.read()
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def epoch(self):
        return self.crossing(self.read_mountpoint)

    def replicate(self, read=None):
        """Runs two epochs, and returns what crosses in each."""
        shares = [self.crossing(read or self.read_mountpoint)
                  for _ in range(2)]
        wait_for("the replicas are written", lambda: sum(
            w["numbers"]["bytes of local replicas"]
            for w in self.cluster.workers().values()) >= self.replica_bytes())
        return shares

    def replica_bytes(self):
        """A file of several blocks has a whole replica on each host."""
        total = 0
        for name in self.names:
            size = os.path.getsize(os.path.join(self.source, name))
            total += size if size <= 2 * MIB else size * sum(
                not (w["complete"] and not w["copies"])
                for w in self.explain(name))
        return total

    def explain(self, name):
        return self.cluster.fs_json("explain", "/data/" + name)["workers"]


@pytest.fixture
def two(cluster, make_hosts, workdir):
    return TwoHosts(cluster, make_hosts(2), workdir)


def test_little_crosses_from_the_third_epoch_on(two):
    two.start()
    passed = 'acached_fuse_passthrough_total{outcome="used"}'
    first, second = two.replicate()
    before = two.total(passed, "fuse")
    third = two.epoch()
    print("crossing: %.3f %.3f %.3f" % (first, second, third))
    assert 0.45 < first < 0.6
    assert second < 0.6  # The copy is the read.
    assert third <= 0.05
    if not two.total(passed.replace("used", "no_kernel"), "fuse"):
        assert two.total(passed, "fuse") - before == 2 * 62

    name = two.names[0]
    assert sorted(w["copies"][:15] for w in two.explain(name)) == [
        "", "a local replica"]
    assert len(two.cluster.fs_json("location", "/data/" + name)["nodes"]) == 1
    replicas = two.replicas()
    wait_for("the metric",
             lambda: two.total("acached_local_replicas") == replicas)
    two.cluster.admin("fsck")

    os.remove(os.path.join(two.source, name))
    two.cluster.fs("loadMetadata", "-R", "-F", "/data")
    wait_for("a removed file has no replica",
             lambda: two.replicas() == replicas - 1)
    two.cluster.fs("free", "/data")
    assert two.replicas() == 0


@pytest.mark.long
@pytest.mark.timeout(600)
def test_replicas_survive_a_restart_and_end_by_policy(two):
    two.start().replicate()
    replicas = two.replicas()
    for w in two.workers:
        w.kill()
        w.restart()
    wait_for("the clients use the replicas again", lambda: two.epoch() <= 0.05)
    assert two.replicas() == replicas

    for command in (("setReplication", "--max", "1", "/data/class0"),
                    ("setReplication", "--max", "0", "/data/class1"),
                    ("setQuota", "/data/class2", "1K"),
                    ("setTtl", "/data/class3", "1s")):
        two.cluster.fs(*command)
        wait_for(" ".join(command), lambda n=replicas: two.replicas() <= n - 12,
                 60)
        replicas = two.replicas()
    two.cluster.fs("unmount", "/data")
    wait_for("an unmount drops the rest", lambda: two.replicas() == 0)


def test_a_restricted_dataset_mountpoint_uses_replicas(two, monkeypatch):
    scoped_tokens.restrict_mountpoints(monkeypatch, "/data")
    two.start("-o", "dataset").replicate()
    assert two.epoch() <= 0.05


@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_file_that_stays_open_gets_a_replica(two):
    two.start(sizes=[32 * MIB])
    with open(os.path.join(two.source, two.names[0]), "rb") as f:
        content = f.read()
    fds = [os.open(m.at("data", two.names[0]), os.O_RDONLY) for m in two.mounts]

    def read(i):
        for at in range(0, len(content), MIB):
            assert os.pread(fds[i], MIB, at) == content[at:at + MIB]
        os.posix_fadvise(fds[i], 0, 0, os.POSIX_FADV_DONTNEED)

    try:
        shares = [two.crossing(read) for _ in range(5)]
    finally:
        for fd in fds:
            os.close(fd)
    assert shares[0] > 0.45 and shares[-1] <= 0.05, shares


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize("profile", ["general", "dataset"])
def test_a_prefetch_list_makes_and_uses_replicas(two, profile):
    two.start("-o", profile)

    def read(i):
        with open(two.mounts[i].at(".acached", "prefetch"), "wb", 0) as control:
            control.write("".join("data/%s\n" % n for n in two.names).encode())
            two.read_mountpoint(i)

    two.replicate(read)
    assert two.crossing(read) <= 0.05
    assert two.total('acached_rpc_calls_made_total{call="fetch_ahead"}', "fuse")


@pytest.mark.long
@pytest.mark.timeout(600)
def test_short_lived_library_processes_use_replicas(two, program):
    two.start()

    def read(i):
        subprocess.run(two.hosts[i].argv([
            sys.executable, library.__file__, library.beside(program), "/data",
            two.source, "--masters", two.cluster.master]),
            env=two.cluster.env(), check=True, timeout=60)

    two.replicate(read)
    assert two.crossing(read) <= 0.05


@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_gateway_uses_replicas(two):
    two.start(worker=("--set", "api.s3=0.0.0.0:0"))
    user = two.cluster.add_user("reader", "--uid", "0", "--rights", "read")
    clients = [boto3.client(
        "s3", region_name="us-east-1", endpoint_url="http://%s:%s" % (
            w.host.address, w.ready["api.s3"].rpartition(":")[2]),
        aws_access_key_id=user["access_key"],
        aws_secret_access_key=user["secret_key"]) for w in two.workers]

    def read(i):
        for name in two.names:
            body = clients[i].get_object(Bucket="data", Key=name)["Body"]
            with open(os.path.join(two.source, name), "rb") as original:
                assert body.read() == original.read()

    two.replicate(read)
    assert two.crossing(read) <= 1.05  # The replies cross a link too.


@pytest.mark.long
@pytest.mark.timeout(600)
def test_the_hit_ratio_of_a_larger_data_set_does_not_fall(two):
    """Each worker has room for 70 % of the data set."""
    two.start(sizes=[100000] * 300, worker=("--set", "worker.capacity=22M"))
    fetched = 'acached_read_bytes_total{source="ufs"}'
    before = two.total(fetched)
    shares = [two.epoch() for _ in range(5)]
    assert two.total(fetched) == before
    two.cluster.wait_idle()
    assert two.total("acached_evictions_total") == 0
    assert 0.3 < shares[-1] < shares[0] - 0.1, shares


@pytest.mark.long
@pytest.mark.timeout(600)
def test_local_replicas_can_be_turned_off(two):
    two.start(sizes=[100000] * 60,
              worker=("--set", "worker.local-replicas=off"))
    assert min(two.epoch() for _ in range(3)) > 0.45
    assert two.replicas() == 0
