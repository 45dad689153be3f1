"""A cluster of spot nodes, which vanish with their disks, over a watched
bucket."""

import itertools
import shutil

from acached import clear_mounts, wait_for
from watched_bucket import WatchedBucket

PATIENCE_S = 120


class SpotHost:
    """A worker and a writable mountpoint under one host name."""

    def __init__(self, cluster, name):
        self.name = name
        named = "--set=host.name=" + name
        self.worker = cluster.worker_node(name, named,
                                          "--set=worker.capacity=300M")
        self.fuse = cluster.fuse_node(name + "-fuse", named, "-o", "writable")
        self.at = self.fuse.at

    def vanish(self):
        self.worker.kill()
        self.fuse.kill()
        for node in self.worker, self.fuse:
            clear_mounts(node.dir)
            shutil.rmtree(node.dir)


class SpotCluster:
    """A context manager.  The master's node never vanishes.

    Only the master has the default timeouts, so that it notices a loss in 9 s.
    It is the only master, so a busy machine causes no election."""

    def __init__(self, cluster, s3_server, name, hosts, master=(), mount=()):
        self.cluster = cluster
        self.numbers = itertools.count(1)
        self.bucket = WatchedBucket(s3_server, name)
        self.master = cluster.master_node(
            "--set=cluster.timeout-scale=1", "--set=master.http=127.0.0.1:0",
            *master)
        self.hosts = [self.new_host() for _ in range(hosts)]
        cluster.wait_workers(hosts)
        cluster.mount_s3("/", name, self.bucket.endpoint, "--writable", *mount)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.cluster.destroy()
        self.bucket.close()
        self.bucket.assert_no_violation()

    def new_host(self):
        return SpotHost(self.cluster, "spot%d" % next(self.numbers))

    def lose(self, host):
        """The uploads that the bucket is holding never arrive."""
        self.hosts.remove(host)
        host.vanish()
        self.bucket.drop_held()

    def wait(self, what, condition):
        def check():
            self.bucket.assert_no_violation()
            return condition()
        return wait_for(what, check, PATIENCE_S, 0.2)

    def wait_members(self):
        # A report would wait for a dead worker that still counts as live.
        self.wait("the loss is known", lambda: self.master.metrics("master")[
            "acached_workers"] == len(self.hosts))
        self.wait("the master knows the live hosts", lambda: {
            w["host"] for w in self.cluster.workers().values() if w["live"]
        } == {host.name for host in self.hosts})
