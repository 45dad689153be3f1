"""Masters on separate simulated hosts under network faults.  What the clients
on all sides observe must be linearizable."""

import time

import pytest

import acached
from history import History
from quorum import Clients, Masters


def cut_off(host, others, seconds):
    host.unplug()
    time.sleep(seconds)
    host.plug()


def one_way(host, others, seconds):
    for other in others:
        host.drop_to(other)
    time.sleep(seconds)
    for other in others:
        host.reach(other)


def flapping(host, others, seconds):
    for _ in range(int(seconds / 0.4)):
        cut_off(host, others, 0.2)
        time.sleep(0.2)


@pytest.mark.failover
def test_operations_are_linearizable_under_network_faults(
        cluster, make_hosts, tree):
    hosts = make_hosts(3)
    masters = Masters(cluster, hosts=hosts).start_all()
    clients = Clients(masters, tree[0], hosts)
    by_name = dict(zip(masters.nodes, hosts.all, strict=True))
    try:
        for fault in (cut_off, one_way, flapping):
            for leads in (True, False):
                leader = masters.leader()
                name = leader if leads else next(
                    n for n in masters.nodes if n != leader)
                before = len(clients.history.adds)
                fault(by_name[name], [h for n, h in by_name.items()
                                      if n != name], 2)
                acached.wait_for("writes go on", lambda n=before: any(
                    end for _, _, end in clients.history.adds[n + 8:]), 30)
    finally:
        clients.end()
    masters.wait_voters(3)
    clients.history.read(lambda: masters.mounts())
    assert clients.history.faults() == []
    assert len(clients.history.reads) > 50
    acached.wait_for("the connections are back", lambda: all(
        m.get("behind") == 0 and m.get("heard_ms", 1000) < 500
        for m in masters.quorum().values()), 30)
    for name in masters.nodes:  # and check that every master has all changes
        masters.transfer(name)
        clients.history.read(lambda: masters.mounts())
    assert clients.history.faults() == []


def test_the_history_checker_detects_violations():
    def history(adds, reads):
        h = History()
        h.adds = adds
        h.reads = [(b, e, frozenset(i)) for b, e, i in reads]
        return h.faults()

    right = [["a", 0, 1], ["b", 2, 3], ["c", 2, None]]
    assert history(right, [(0, 1, ""), (1.5, 2.5, "a"), (4, 5, "ab")]) == []
    lost = history(right, [(1.5, 1.6, "a"), (4, 5, "a")])
    assert len(lost) == 1 and "acknowledged" in lost[0]
    stale = history([["a", 0, 9]], [(1, 2, "a"), (3, 4, "")])
    assert len(stale) == 1 and "an earlier one had" in stale[0]
    split = history([["a", 0, 9], ["b", 0, 9]], [(1, 5, "a"), (1, 5, "b")])
    assert len(split) == 1 and "different orders" in split[0]
    assert "before it was written" in history(right, [(0, 1, "b")])[0]
