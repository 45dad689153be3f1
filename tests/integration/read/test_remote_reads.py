"""A mountpoint on a host without a worker."""

import os

import data
import pytest
import readtree
import scoped_tokens

import acached

FILES = 30
CALLS = 'acached_rpc_calls_made_total{call="%s"}'
OPENS = 'acached_opens_total{mode="%s"}'
READS = 'acached_fuse_upcalls_total{kind="read"}'
TOLD = "acached_opens_told_total"
HANDED = "acached_fuse_handed_total"


class OtherHost:
    address = "127.0.0.1"

    @staticmethod
    def argv(argv):
        return ["unshare", "--uts", "sh", "-c", 'hostname other && exec "$@"',
                "-", *argv]


class Remote:
    def __init__(self, cluster, bucket, workdir):
        self.cluster = cluster
        self.top = os.path.join(workdir, "source")
        self.names = ["f%d" % i for i in range(FILES + 1)]
        for i, name in enumerate(self.names):
            data.fill(os.path.join(self.top, name), 100000, i)
        bucket.upload(self.top, self.names)
        cluster.master_node()
        self.worker = cluster.worker_node("worker")
        cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
        cluster.fs("loadMetadata", "/s3")
        self.node = None

    def mount(self, *more):
        """Reads one file, so that the mountpoint knows the workers."""
        self.node = self.cluster.fuse_node("fuse", *more, host=OtherHost)
        self.read([self.names.pop()])

    def read(self, names):
        """Returns the growth of the mountpoint's and the worker's metrics."""
        def metrics():
            return self.node.metrics("fuse"), self.worker.metrics()

        before = metrics()
        for name in names:
            assert not readtree.compare(self.node.at("s3"), self.top, name)[1]
        grown = [{name: n - old.get(name, 0) for name, n in new.items()}
                 for old, new in zip(before, metrics())]
        acached.forget_pages(self.node.at("s3"), names)
        return grown


@pytest.fixture
def remote(cluster, bucket, workdir):
    return Remote(cluster, bucket, workdir)


@pytest.mark.parametrize("profile", ["general", "dataset"])
def test_a_small_file_takes_one_call_that_counts_as_its_open(remote, profile):
    remote.mount("-o", profile, "--set", "fuse.loops=1")
    for result in ("miss", "remote"):
        # Backwards, so that no file is fetched ahead.
        fuse, worker = remote.read(remote.names[::-1])
        # An open goes to the worker while a lease is being renewed.
        assert fuse.get(CALLS % "open", 0) < FILES / 2
        assert fuse[OPENS % result] == worker[OPENS % result] == FILES
        acached.wait_for("all is cached", lambda: "(100%)" in
                         remote.cluster.fs("du", "/s3").stdout)


def test_a_restricted_mountpoint_reports_a_first_open_at_once(remote,
                                                              monkeypatch):
    """It cannot tell whether others may overwrite the file."""
    scoped_tokens.restrict_mountpoints(monkeypatch, "/s3")
    remote.mount("--set", "fuse.loops=1")
    assert remote.read(remote.names)[0][CALLS % "open"] >= FILES


def test_with_four_loops_the_first_one_reads_nothing(remote):
    """It still learns of a new worker, and reports open files to it."""
    def all_are_handed_over():
        fuse = remote.read(remote.names)[0]
        return fuse[HANDED] == fuse[READS] >= FILES

    def opens_reach_the_new_worker():
        remote.cluster.fs("free", "/s3")
        remote.read(remote.names)
        for name in remote.names:
            os.close(os.open(remote.node.at("s3", name), os.O_RDONLY))
        return new.metrics()[TOLD]

    remote.mount("--set", "fuse.loops=4")
    acached.wait_for("the other loops read all", all_are_handed_over)
    new = remote.cluster.worker_node("new")
    remote.cluster.wait_workers(2)
    acached.wait_for("opens reach the new worker", opens_reach_the_new_worker)
