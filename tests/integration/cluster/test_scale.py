"""What a large cluster costs its leader, by the benchmark `scale`."""

import pytest

from acached import wait_for
from bench_runs import HANG_S, rows_of, run_tiny
from cpu_time import ATTEMPTS


def test_an_idle_mountpoint_only_renews_its_lease(cluster):
    master = cluster.master_node("--set", "master.http=127.0.0.1:0")
    cluster.fuse_node("fuse")

    def served(call):
        return master.metrics("master").get(
            'acached_rpc_calls_served_total{call="%s"}' % call, 0)

    def renews_without_pings():
        """A master that stalls is pinged, so this may take several attempts."""
        pings, renews = served("ping"), served("renew")
        wait_for("two renewals", lambda: served("renew") >= renews + 2,
                 every=0.2)
        return served("ping") == pings
    wait_for("no pings", renews_without_pings)


@pytest.mark.timeout(HANG_S)
def test_emulated_nodes_go_through_all_events(tmp_path):
    nodes = 20
    result = run_tiny("scale", tmp_path, "--nodes", str(nodes))

    def row(case):
        (found,) = rows_of(result, case=case)
        return found

    assert len(result["rows"]) == 17
    assert row("start of all nodes")["calls"] >= nodes
    assert row("load")["reads in flight"] >= nodes
    assert row("all hosts list one directory")["calls"] >= nodes
    assert row("writes beside mountpoints")["calls"] >= 20
    assert row("failover")["total CPU s"] > 0
    assert row("failover")["elections"] >= 1


def missed(result):
    return {(t["row"]["case"], t["target"]): t["measured"]
            for t in result["targets"] if t["result"] != "hit"}


def assert_targets_are_hit(measure):
    """A pause of the machine inflates one run, and slow code all of them."""
    always = missed(measure())
    for _ in range(ATTEMPTS - 1):
        if always:
            again = missed(measure())
            always = {k: v for k, v in always.items() if k in again}
    assert not always


@pytest.mark.long
@pytest.mark.timeout(ATTEMPTS * HANG_S)
def test_a_thousand_nodes_meet_the_targets(tmp_path):
    assert_targets_are_hit(lambda: run_tiny(
        "scale", tmp_path, "--size", "quick", "--nodes", "100,1000", "--files",
        "1000000"))


@pytest.mark.long
@pytest.mark.timeout(ATTEMPTS * HANG_S)
def test_emulated_workers_cost_as_much_as_real_ones(tmp_path):
    assert_targets_are_hit(lambda: run_tiny("scale_check", tmp_path, "--size",
                                            "quick"))


@pytest.mark.full
@pytest.mark.timeout(HANG_S)
def test_emulated_nodes_shuffle(tmp_path):
    result = run_tiny("shuffle", tmp_path, "--nodes", "10")
    (first,), (later,) = (rows_of(result, case=case)
                          for case in ("names known", "later epoch"))
    assert later["calls"] < first["calls"]


@pytest.mark.full
@pytest.mark.timeout(HANG_S)
def test_emulated_nodes_read_cold_files(tmp_path):
    result = run_tiny("cold", tmp_path)
    (on,), (off,) = (rows_of(result, case=case, system="acached")
                     for case in ("preloading", "no preloading"))
    assert on["fetches per file"] == off["fetches per file"] == 1
    assert on["reports"] > off["reports"] == 0
