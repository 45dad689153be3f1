"""Benchmarks how the gateways use several cores.

Four connections upload or download large objects, with api.loops at 1 and at 2.
The clients and the worker need CPU time too, so on a small machine the rate
shows little.  The CPU time of the gateway's busiest thread shows what bounds a
large one."""

import concurrent.futures
import glob
import http.client
import os
import time

import acached
import certificates
from measure import medians, pick, ratio, target
from report import show
from sigv4 import Presigner
from world import MIB, Problem

TITLE = "Gateways, 4 connections: MB/s, CPU time of the busiest thread per MiB"
KEYS = ("case", "loops", "system")
CONNECTIONS = 4
BUSIEST = "busiest thread CPU us"


def cpu_by_thread(pid):
    """{thread: seconds}"""
    found = {}
    for path in glob.glob("/proc/%d/task/*/schedstat" % pid):
        with open(path) as f:
            found[path] = int(f.read().split()[0]) / 1e9
    return found


class Site:
    """One node with both gateways.  Its files stay in the cache."""

    def __init__(self, world, loops, https):
        self.world, self.loops = world, loops
        self.cluster = acached.Cluster(world.path("gateway_loops"),
                                       world.program)
        self.authority = https and certificates.Authority(
            os.path.join(self.cluster.dir, "ca"))
        self.body = os.urandom(world.sizes.big_mb * MIB // 16)
        self.signer = None

    def start(self):
        tls = certificates.settings(self.authority.issue("gateway")) \
            if self.authority else ()
        self.cluster.start("--set", "api.s3=0", "--set", "api.webhdfs=0",
                           "--set", "api.loops=%d" % self.loops, *tls,
                           mountpoint=False)
        self.cluster.fs("mkdir", "/bucket")
        user = self.cluster.add_user("boss", "--uid", "0",
                                     "--rights", "read,write")
        self.signer = Presigner(self.cluster.ready["api.s3"],
                                user["access_key"], user["secret_key"])

    def connect(self, gateway):
        address = self.cluster.ready["api." + gateway.lower()]
        if self.authority:
            return http.client.HTTPSConnection(
                address, timeout=60, context=self.authority.context())
        return http.client.HTTPConnection(address, timeout=60)

    def target(self, gateway, method, name):
        if gateway == "S3":
            return self.signer.target(method, "bucket", name)
        return "/webhdfs/v1/bucket/%s?user.name=boss&data=true&op=%s" % (
            name, "CREATE&overwrite=true" if method == "PUT" else "OPEN")

    def transfer(self, gateway, method, name, until):
        """Repeats the request on one connection.  Returns the bytes moved."""
        connection, moved = self.connect(gateway), 0
        room = bytearray(len(self.body))
        while not moved or time.monotonic() < until:
            connection.request(method, self.target(gateway, method, name),
                               self.body if method == "PUT" else None)
            reply = connection.getresponse()
            reply.readinto(room)
            if reply.status > 201 or method == "GET" and room != self.body:
                raise Problem("%s %s failed: %d" % (method, name, reply.status))
            moved += len(self.body)
        connection.close()
        return moved

    def measure(self, gateway, method):
        pid = self.cluster.child("api")
        before, began = cpu_by_thread(pid), time.monotonic()
        until = began + self.world.sizes.load_ms / 1000
        with concurrent.futures.ThreadPoolExecutor(CONNECTIONS) as pool:
            moved = sum(pool.map(
                lambda i: self.transfer(gateway, method, "f%d" % i, until),
                range(CONNECTIONS)))
        seconds = time.monotonic() - began
        used = [(cpu - before.get(thread, 0)) * 1e6 / (moved / MIB)
                for thread, cpu in cpu_by_thread(pid).items()]
        case = "%s %s%s" % (gateway, method, ", HTTPS" * bool(self.authority))
        row = {"case": case, "loops": self.loops, "system": "acached",
               "MB/s": moved / seconds / 1e6, "seconds": seconds,
               "system CPU us": sum(used), BUSIEST: max(used)}
        self.world.say("%s, %d loops: %s" % (case, self.loops, shown(row)))
        return row


def shown(r):
    return "%s MB/s, %s of %s µs" % (show(r["MB/s"]), show(r[BUSIEST]),
                                     show(r["system CPU us"]))


def bench(world):
    rows = []
    for https in (False, True) * world.rounds:
        for loops in (1, 2):
            site = Site(world, loops, https)
            try:
                site.start()
                rows += [site.measure(gateway, method)
                         for gateway in (("S3",) if https else
                                         ("S3", "WebHDFS"))
                         for method in ("PUT", "GET")]
            finally:
                site.cluster.remove()
    rows = medians(rows, KEYS)
    for r in rows:
        r["shown"] = shown(r)
    return rows, [
        target("× the busiest thread of one loop",
               ratio(r, pick(rows, case=r["case"], loops=1), BUSIEST), 0.7,
               True, case=r["case"], loops=2) for r in rows if r["loops"] == 2]
