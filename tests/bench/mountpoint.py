"""Benchmarks a mountpoint reading from a remote worker's page cache, with one
and with two event loops.  The remote host is simulated over loopback."""

from measure import measured, medians, pick, ratio, target
from report import show
from systems import Acached
from world import MIB

TITLE = "Reading from a remote worker through a mountpoint"
KEYS = ("case", "loops", "system")
CASE = "8 readers, 4 MiB files"
READERS = 8
FILE_MIB = 4


class OtherHost:
    """Runs under another host name, so the worker's Unix socket is not used."""

    address = "127.0.0.1"

    @staticmethod
    def argv(argv):
        return ["unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"',
                "other", *argv]


def bench(world):
    names = ["f%04d.bin" % i for i in range(world.sizes.big_mb // FILE_MIB)]
    data = world.data("remote", names, lambda d: d.make(FILE_MIB * MIB))
    system = Acached(world)
    system.upcalls = lambda: None  # There are two mountpoints.
    cluster = system.new_cluster()

    def read(loops, node):
        return {"case": CASE, "loops": loops, "system": system.name, **measured(
            world, system, "mountpoint %d" % loops, lambda: world.read(
                "epochs", node.at("data"), data.list, READERS, 1,
                world.sizes.phase_ms))}

    try:
        cluster.master_node()
        cluster.worker_node("worker")
        cluster.mount_s3("/data", data.bucket, world.relay.endpoint)
        cluster.fs("load", "/data")
        nodes = {n: cluster.fuse_node("fuse%d" % n, "--set",
                                      "fuse.loops=%d" % n, host=OtherHost)
                 for n in (1, 2)}
        rows = medians([read(*one) for _ in range(world.rounds)
                        for one in nodes.items()], KEYS)
    finally:
        system.destroy()
    for r in rows:
        r["shown"] = "%s MB/s, %s µs CPU/MiB" % (show(r["MB/s"]),
                                             show(r["CPU us"] / FILE_MIB))
    faster = ratio(pick(rows, loops=2), pick(rows, loops=1), "per s")
    return rows, [target("× one loop", faster, 1, case=CASE, loops=2)]
