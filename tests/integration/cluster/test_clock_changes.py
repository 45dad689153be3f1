"""The cluster keeps working when the wall clocks of its nodes jump."""

import datetime
import os
import time

import pytest

import acached
from clock import Clock
from quorum import Clients, Masters, times

DAY = 86400


@pytest.mark.failover
def test_clock_jumps_disturb_nothing(cluster, tree, workdir):
    clocks = [Clock(os.path.join(workdir, "clock%d" % i)) for i in range(3)]
    masters = Masters(cluster, hosts=clocks).start_all()
    cluster.worker_node("worker", host=clocks[0])
    fuse = cluster.fuse_node("fuse", host=clocks[1])
    clients = Clients(masters, tree[0])

    def elections():
        return sum(len(times(node, "elected leader"))
                   for node in masters.nodes.values())

    def elects_after_jump(days):
        """Moves each clock in turn; returns whether there was an election."""
        had = elections()
        for clock in clocks:
            clock.jump(days * DAY)
            before = len(clients.history.adds)
            time.sleep(0.5)  # longer than an election timeout
            acached.read_all(fuse.at("data"), tree[0])
            acached.wait_for("writes go on", lambda n=before: any(
                end for _, _, end in clients.history.adds[n:]), 30)
        return elections() > had

    try:
        clients.history.add("/data", lambda: masters.write("/data", tree[0]))
        disturbed = {days for days in (1, -1, 400, -400, 0)
                     if elects_after_jump(days)}
        # A stall can cause an election too, but not at every forward jump or at
        # every backward jump.
        assert not ({1, 400} <= disturbed and
                    all(map(elects_after_jump, (10, 20, 30))))
        assert not ({-1, -400} <= disturbed and
                    all(map(elects_after_jump, (-10, -20, -30))))
    finally:
        clients.end()
    clients.history.read(masters.mounts)
    assert clients.history.faults() == []
    assert "lost" not in masters.run("admin", "report", check=False).stdout
    # Verify that the processes really used these clocks.
    clocks[2].jump(400 * DAY)
    now = datetime.datetime.now(datetime.UTC).replace(tzinfo=None)
    masters["third"].started.process.terminate()
    [stopped] = acached.wait_for("its log says so", lambda: times(
        masters["third"], "master stopping"), 30)
    assert (stopped - now).days in (399, 400)
