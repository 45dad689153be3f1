"""Benchmarks chain broadcast: hosts with slow links read one uncached file at
once, as inference nodes read model weights.  The time until the last host has
the file is compared with that of a single host."""

import hashlib
import random

import acached
import hosts as net
import broadcast_readers
from measure import medians, pick, ratio, target
from s3proxy import S3Proxy
from world import MIB

TITLE = "Chain broadcast: time for hosts to read one uncached file"
KEYS = ("case", "system")
RATE = "20mbit"
ALONE, ALL = "one host alone", "all hosts at once"


def rounds(world, cluster, hosts, proxy):
    size = world.sizes.broadcast_mb * MIB
    content = random.Random(1).randbytes(size)
    sha256 = hashlib.sha256(content).hexdigest()
    world.server.request("PUT", "broadcast")
    names = ["weights-%d" % i for i in range(3 * world.rounds)]
    for name in names:
        world.server.request("PUT", "broadcast/" + name, content)
    readers = broadcast_readers.start(cluster, hosts, "broadcast",
                                      proxy.endpoint)

    def cold(case, who):
        proxy.reset()
        seconds = broadcast_readers.read(who, "/s3/" + names.pop(), size,
                                         sha256)
        world.say("%s: %.1f s" % (case, seconds))
        return {"case": case, "system": "acached", "hosts": len(who),
                "seconds": seconds,
                "S3 bytes / data": proxy.counts()["bytes"]["get"] / size}

    for _ in range(world.rounds):
        # A host may be the file's home worker and then needs no network
        # transfer, so take the slower of two hosts.
        yield max((cold(ALONE, [r]) for r in readers[:2]),
                  key=lambda row: row["seconds"])
        yield cold(ALL, readers)


def bench(world):
    if net.missing():
        world.skipped["hosts"] = net.missing()
        return [], []
    cluster = acached.Cluster(world.path("broadcast"), world.program)
    hosts = net.Hosts(world.sizes.broadcast_hosts)
    proxy = None
    try:
        for h in hosts.all:
            h.limit(RATE)
        proxy = S3Proxy(world.server.endpoint, host=hosts.gateway)
        rows = medians(list(rounds(world, cluster, hosts, proxy)), KEYS)
    finally:
        cluster.destroy()
        if proxy:
            proxy.close()
        hosts.close()
    for r in rows:
        r["shown"] = "%.1f s" % r["seconds"]
    return rows, [target("× time of one host", ratio(
        pick(rows, case=ALL), pick(rows, case=ALONE), "seconds"), 1.5, True,
        case=ALL)]
