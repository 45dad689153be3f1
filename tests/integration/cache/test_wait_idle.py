"""admin waitIdle.  After it, every check must hold at the first look."""

import json
import os
import random
import signal
import subprocess

import pytest
from acached import s3_options, wait_for
from quorum import Masters

MIB = 1 << 20


def start(cluster, bucket, workers):
    master = cluster.master_node("--set", "master.http=127.0.0.1:0")
    nodes = [cluster.worker_node("w%d" % i) for i in range(workers)]
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    return master, nodes


def not_idle(cluster, what, condition):
    """Waits until the command's JSON after a timeout meets the condition."""
    def check():
        p = cluster.admin("waitIdle", "--json", "--timeout", "1s", check=False)
        assert p.returncode == 1
        state = json.loads(p.stdout)
        return "error" not in state and not state["idle"] and condition(state)

    wait_for(what, check)


def test_reads_lead_to_reports_and_then_to_replicas(cluster, bucket):
    contents = {"f%d" % i: os.urandom(100000) for i in range(8)}
    for name, body in contents.items():
        bucket.put(name, body)
    _, workers = start(cluster, bucket, 3)
    cluster.fs("setReplication", "--min", "2", "/s3")
    cat = cluster.fs("cat", *["/s3/" + n for n in contents], text=False)
    assert cat.stdout == b"".join(contents.values())
    cluster.wait_idle()
    used = [w.metrics()["acached_cache_used_bytes"] for w in workers]
    assert sum(used) > 2 * len(cat.stdout)
    assert sorted(w["used"] for w in cluster.workers().values()) == sorted(used)
    assert [len(cluster.fs_json("stat", "/s3/" + n)["holders"])
            for n in contents] == [2] * len(contents)

    cluster.fs("setReplication", "--min", "0", "/s3")
    cluster.fs("free", "/s3")
    cluster.wait_idle()
    assert sum(w.metrics()["acached_cache_used_bytes"]
               for w in workers) < sum(used) - 2 * len(cat.stdout)


def test_no_preload_follows(cluster, bucket):
    body = os.urandom(16 * MIB)
    bucket.put("f", body)
    master, _ = start(cluster, bucket, 2)
    fuse = cluster.fuse_node("fuse")
    bucket.proxy.inject({"fault": "latency", "ms": 20})
    with open(fuse.at("s3/f"), "rb", 0) as f:
        for at in random.Random(1).sample(range(0, len(body), MIB // 4), 48):
            assert os.pread(f.fileno(), 32768, at) == body[at:at + 32768]
    cluster.wait_idle()
    metrics = master.metrics("master")
    assert metrics["acached_preloads_total"] == 1
    assert metrics["acached_preloads_active"] == 0
    assert bucket.proxy.counts()["bytes"]["get"] == len(body)
    assert cluster.fs_json("stat", "/s3/f")["cached"] == "all"


def test_busy_and_silent_workers_are_named(cluster, bucket):
    bucket.put("f", b"x" * MIB)
    _, (worker,) = start(cluster, bucket, 1)
    bucket.proxy.inject({"fault": "stall"})
    with subprocess.Popen(
            [cluster.program, "fs", "load", "--state", cluster.state, "/s3/f"],
            env=cluster.env(), stdout=subprocess.DEVNULL) as load:
        try:
            wait_for("the fill begins", bucket.proxy.held)
            not_idle(cluster, "the fill and its job are named", lambda s: (
                "fills" in s["busy"].get("worker:1", ()) and
                s["busy"]["master"]["jobs"] == 1))
            with pytest.raises(AssertionError, match=r"worker:1: fills \(\d"):
                cluster.wait_idle(3)
        finally:
            bucket.proxy.clear()
    assert load.returncode == 0
    assert cluster.admin_json("waitIdle") == {
        "idle": True, "busy": {}, "unreachable": {}, "older": []}

    worker.signal(signal.SIGSTOP)
    not_idle(cluster, "the silent worker is named",
             lambda s: list(s["unreachable"]) == ["worker:1"])
    worker.signal(signal.SIGCONT)
    cluster.wait_idle()


@pytest.mark.full
@pytest.mark.parametrize("change", [
    "none", "transfer", pytest.param("kill", marks=pytest.mark.failover)])
def test_several_masters(cluster, bucket, change):
    contents = {"f%d" % i: os.urandom(100000) for i in range(8)}
    for name, body in contents.items():
        bucket.put(name, body)
    masters = Masters(cluster).start_all()
    for i in range(3):
        cluster.worker_node("w%d" % i)
    masters.run("fs", "mount", "/s3", "s3://" + bucket.name,
                *s3_options(bucket.proxy.endpoint))
    masters.run("fs", "setReplication", "--min", "2", "/s3")
    live = dict(masters.nodes)
    leader = masters.leader()
    cat = masters.run("fs", "cat", *["/s3/" + n for n in contents], text=False)
    assert cat.stdout == b"".join(contents.values())
    if change == "transfer":
        masters.transfer(next(name for name in live if name != leader))
    elif change == "kill":
        live.pop(leader).kill()
    masters.run("admin", "waitIdle", seconds=120)
    assert [m.metrics("master")["acached_held_files"]
            for m in live.values()] == [len(contents)] * len(live)
    for name in contents:
        stat = masters.run("fs", "stat", "--json", "/s3/" + name)
        assert len(json.loads(stat.stdout)["holders"]) == 2


@pytest.mark.parametrize("timeout", ["0", "soon"])
def test_a_bad_timeout_is_refused(cluster, timeout):
    assert cluster.admin("waitIdle", "--timeout", timeout,
                         check=False).returncode == 2
