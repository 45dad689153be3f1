"""Measures failover: repeatedly ends the leader of three masters and times
how long the namespace cannot be changed."""

import statistics
import time

import acached
from quorum import Masters
from measure import target

TITLE = "Failover with three masters: time until the next change succeeds"
KEYS = ("case", "system")
ONCE = True
KILLED, STOPPED = "kill -9 of the leader", "clean shutdown of the leader"


def written(masters, source, path):
    """Makes a change now; returns the time at which it was acknowledged."""
    masters.write(path, source)
    return time.monotonic()


def rejoin(masters, node):
    """Restarts a master and waits until it has caught up with the leader."""
    began = time.monotonic()
    node.restart()
    masters.wait_voters(len(masters.nodes))

    def follows():
        since_ms = (time.monotonic() - began) * 1000
        m = masters.quorum()[node.name]
        return m.get("heard_ms", since_ms) < since_ms and m["behind"] == 0
    acached.wait_for("%s follows" % node.name, follows)


def rounds(world, masters, case, end):
    seconds = []
    for i in range(world.sizes.deaths):
        node = masters[acached.wait_for("a leader", masters.leader)]
        path = "/%s%d" % (end.__name__, i)
        began = time.monotonic()
        end(node)
        seconds.append(written(masters, "/usr/include", path) - began)
        node.started.process.wait(20)
        if node.started in masters.cluster.started:
            masters.cluster.started.remove(node.started)
        rejoin(masters, node)
    seconds.sort()
    row = {"case": case, "system": "acached", "deaths": len(seconds),
           "median s": statistics.median(seconds),
           "p99 s": seconds[min(len(seconds) - 1, len(seconds) * 99 // 100)],
           "max s": seconds[-1]}
    row["shown"] = "p50 %.2f s, p99 %.2f s" % (row["median s"], row["p99 s"])
    world.say("%s: %s" % (case, row["shown"]))
    return row


def kill(node):
    node.kill()


def stop(node):
    node.started.process.terminate()


def bench(world):
    cluster = acached.Cluster(world.path("failover"), world.program)
    masters = Masters(cluster)
    try:
        masters.start_all()
        killed = rounds(world, masters, KILLED, kill)
        stopped = rounds(world, masters, STOPPED, stop)
    finally:
        cluster.destroy()
    return [killed, stopped], [
        target("median s", killed["median s"], 1.5, True, case=KILLED),
        target("median s", stopped["median s"], 0.1, True, case=STOPPED)]
