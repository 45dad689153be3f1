"""Hosts with slow links read one cold file at the same moment, as inference
nodes read their weights: when the last has it, beside one host alone."""

import hashlib
import random

import acached
import hosts as net
import broadcast_readers
from measure import medians, pick, ratio, target
from s3proxy import S3Proxy
from world import MIB

TITLE = "One cold file, every host at once"
KEYS = ("case", "system")
RATE = "20mbit"
ALONE, ALL = "one host alone", "all hosts at once"


def rounds(world, cluster, hosts, proxy):
    size = world.sizes.together_mb * MIB
    content = random.Random(1).randbytes(size)
    sha256 = hashlib.sha256(content).hexdigest()
    s3 = world.server.client()
    s3.create_bucket(Bucket="together")
    names = ["weights-%d" % i for i in range(3 * world.rounds)]
    for name in names:
        s3.put_object(Bucket="together", Key=name, Body=content)
    readers = broadcast_readers.start(cluster, hosts, "together",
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
        # Its own worker may be the home of one: that costs no link.
        yield max((cold(ALONE, [r]) for r in readers[:2]),
                  key=lambda row: row["seconds"])
        yield cold(ALL, readers)


def bench(world):
    if net.missing():
        world.skipped["hosts"] = net.missing()
        return [], []
    cluster = acached.Cluster(world.path("together"), world.program)
    hosts = net.Hosts(world.sizes.together_hosts)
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
