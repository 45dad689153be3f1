"""`admin quorum` right after a master has joined, and while the
leader changes."""

import concurrent.futures
import json
import signal

import pytest

import acached
from quorum import Masters, times


def roles(masters, asked):
    """The role of each address, according to one master."""
    p = masters.cluster.run("admin", "quorum", "--json", "--master",
                            masters[asked].address)
    assert not p.stderr
    return {m["address"]: m["role"] for m in json.loads(p.stdout)["masters"]}


def test_the_list_is_current_after_a_join_and_during_an_election(cluster):
    masters = Masters(cluster)
    first = masters.start("first")
    for n, name in enumerate(("second", "third"), 2):
        masters.start(name, "--join", first.address)
        assert sorted(roles(masters, name).values()) == \
            ["follower"] * (n - 1) + ["leader"]
    masters.kill_all()
    for node in masters.nodes.values():
        node.restart(wait=False)
    assert "leader" in roles(masters, "first").values()


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.failover
def test_a_removal_succeeds_if_the_leader_steps_down_meanwhile(cluster):
    """The leader cannot commit the removal while the other master hangs.  The
    command must arrive before the leader counts that master as unreachable."""
    masters = Masters(cluster).start_all()

    def remove():
        leader = masters[masters.leader()]
        hangs, gone = (n for n in masters.nodes.values() if n is not leader)
        before = times(leader, "no longer the leader")
        hangs.signal(signal.SIGSTOP)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            done = pool.submit(cluster.run, "admin", "quorum", "remove",
                               "--master", leader.address, gone.address,
                               check=False)
            acached.wait_for("the leader steps down", lambda: done.done() or
                             times(leader, "no longer the leader") != before)
            hangs.signal(signal.SIGCONT)
        return "would remain" not in done.result().stderr and done.result()

    p = acached.wait_for("the removal is accepted", remove, 120)
    assert p.returncode == 0 and "is no longer a master" in p.stdout, p.stderr
