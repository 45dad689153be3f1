"""The metadata services compared by the bench `masters`: acached's masters
and etcd, each with one server or a quorum of three.  Nothing is mounted."""

import json
import os
import urllib.request

import acached
import quorum
import rgw
from systems import READY_S, System
from world import remove


class Quorum(System):
    """A metadata service with a given number of servers.  It is a System so
    that its CPU time and memory are measured in the same way."""

    cold = False

    def __init__(self, world, servers):
        super().__init__(world)
        self.dir = world.path("%s-%d" % (self.name, servers), "")
        self.servers = servers

    def begin(self):
        """Starts the servers empty, and sets `addresses` and `key`."""
        self.destroy()
        remove(self.dir)
        os.makedirs(self.dir)
        self.serve()

    def load(self, case, clients, ms, first, end):
        """Runs load.c against the servers and returns its figures."""
        return self.world.ask("load", self.name, self.addresses, self.key,
                              case, clients, ms, first, end)


class Masters(Quorum):
    name = "acached"
    rival = False

    def serve(self):
        self.cluster = acached.Cluster(self.dir.rstrip("/"),
                                       self.world.program)
        self.mark = self.cluster.mark
        quorum.Masters(self.cluster, self.servers).start_all()
        self.key = self.cluster.key
        self.addresses = self.cluster.master

    def destroy(self):
        if hasattr(self, "cluster"):
            self.cluster.destroy()
        super().destroy()


class Etcd(Quorum):
    name = "etcd"
    program = "etcd"
    key = "-"

    def serve(self):
        ports = rgw.free_ports(2 * self.servers)
        peers = ["http://127.0.0.1:%d" % p for p in ports[:self.servers]]
        at = ["127.0.0.1:%d" % p for p in ports[self.servers:]]
        for i, (peer, address) in enumerate(zip(peers, at)):
            self.spawn(
                "etcd", "--name", "m%d" % i, "--data-dir",
                os.path.join(self.dir, "m%d" % i), "--listen-peer-urls", peer,
                "--initial-advertise-peer-urls", peer, "--listen-client-urls",
                "http://" + address, "--advertise-client-urls",
                "http://" + address, "--initial-cluster", ",".join(
                    "m%d=%s" % p for p in enumerate(peers)),
                "--logger", "zap", "--log-level", "error")
        self.addresses = acached.wait_for(
            "etcd leads", lambda: self.leader(at), READY_S, 0.05)

    @staticmethod
    def leader(addresses):
        """The leader's address.  A follower would add a forwarding hop."""
        for address in addresses:
            try:
                with urllib.request.urlopen(
                        "http://%s/v3/maintenance/status" % address, b"{}",
                        timeout=2) as r:
                    reported = json.load(r)
            except OSError:
                continue
            if reported.get("leader", "0") == reported["header"]["member_id"]:
                return address
        return None


ALL = (Masters, Etcd)
