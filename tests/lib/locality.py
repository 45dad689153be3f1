"""A cluster for locality tests: each worker runs on its own simulated host,
together with a WebHDFS gateway."""

import contextlib
import os
import tempfile
import urllib.parse

import hosts as net
import pytest
from acached import Cluster, wait_for
from webhdfs import WebHdfs

BLOCK = 4 << 20


def sent_to(answer):
    """The HOST:PORT to which a reply redirects."""
    assert answer.status == 307, answer
    return urllib.parse.urlsplit(answer.fields["Location"]).netloc


class Spread:
    """The master runs on this host with its own gateway, whose client is `fs`.
    `cluster.storage` is mounted at /.  The last worker's gateway listens on all
    addresses of its host."""

    def __init__(self, cluster, hosts, gateways):
        self.cluster, self.hosts = cluster, hosts
        os.makedirs(cluster.storage)
        self.master = cluster.master_node(
            *("--set=api.%s=%s:0" % (api, hosts.gateway) for api in gateways),
            "--set", "block.size=%d" % BLOCK, "--set=api.webhdfs-auth=simple",
            "--set=http.plain=api.webhdfs", listen=hosts.gateway + ":0")
        self.workers = [cluster.worker_node(
            h.name, "--set", "worker.capacity=1G", "--set", "api.webhdfs=%s:0" %
            ("0.0.0.0" if h is hosts[-1] else h.address),
            "--set=api.webhdfs-auth=simple", "--set=http.plain=api.webhdfs",
            host=h)
            for h in hosts.all]
        cluster.wait_workers(len(self.workers))
        cluster.fs("mount", "--writable", "/", "file://" + cluster.storage)
        self.user = cluster.add_user("hdfs", "--uid", "0", "--rights",
                                     "read,write,admin")
        self.fs = WebHdfs(self.master.ready["api.webhdfs"])
        self.wait_gateways(self.workers)

    @staticmethod
    def gateway_of(worker):
        return "%s:%s" % (worker.host.address,
                          worker.ready["api.webhdfs"].rpartition(":")[2])

    def writers_go_to(self):
        """The gateways to which CREATE is redirected, in rotation."""
        return {sent_to(self.fs.ask("CREATE", "/never", follow=False))
                for _ in self.workers}

    def wait_gateways(self, workers):
        wait_for("the gateways are registered", lambda: self.writers_go_to() ==
                 set(map(self.gateway_of, workers)), 30, 0.1)

    def store(self, name, body):
        """Writes a file directly to the storage, in / or a new directory."""
        path = os.path.join(self.cluster.storage, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "wb") as f:
            f.write(body)
        self.cluster.fs("ls", "-f", "/")

    def blocks(self, path, **more):
        return self.fs.call("GETFILEBLOCKLOCATIONS", path,
                            **more)["BlockLocations"]["BlockLocation"]


@contextlib.contextmanager
def spread(program, n, gateways=("webhdfs",)):
    """Yields a Spread of `n` workers.  The master serves `gateways`."""
    if net.missing():
        pytest.skip(net.missing())
    hosts = net.Hosts(n)
    cluster = Cluster(tempfile.mkdtemp(prefix="ac-"), program)
    try:
        yield Spread(cluster, hosts, gateways)
    finally:
        cluster.remove()
        hosts.close()
