"""The admin commands that show log levels, metrics and activity (`top`), and
their behaviour when a worker hangs."""

import json
import os
import pty
import re
import signal
import subprocess
import time

import pytest

import acached


def test_log_levels_are_shown_and_changed_at_run_time(one):
    def levels(*words, **kw):
        return one.admin_json("logLevel", *words, **kw)
    before = levels()
    assert before == {"master": {"all": "info"}, "worker:1": {"all": "info"}}
    levels("--target", "worker", "--logName", "rpc", "--level", "debug")
    now = levels()
    assert now["worker:1"] == {"all": "info", "rpc": "debug"}
    assert now["master"] == before["master"]
    one.fs("explain", "/cli/a.txt")
    log = one.log_text()
    assert "level=debug role=worker module=rpc" in log
    assert "level=debug role=master" not in log
    p = one.admin("logLevel", "-t", "worker:1", "-l", "info")
    assert p.stdout.split() == ["worker:1", "all=info"]
    assert levels() == before
    for words, status, why in (
            (["--level", "loud"], 2, "error|warn|info|debug"),
            (["--logName", "rpc"], 2, "--level"),
            (["-n", "stoer", "-l", "info"], 1, "no such log module"),
            (["-t", "worker:9"], 1, "worker:9: no such process")):
        p = one.admin("logLevel", *words, check=False)
        assert p.returncode == status and why in p.stderr, (words, p.stderr)


def test_every_module_that_logs_has_a_level(one):
    found = set()
    for where, _, names in os.walk(os.path.join(acached.TOP, "src")):
        for name in (n for n in names if n.endswith(".c")):
            with open(os.path.join(where, name)) as f:
                found |= set(re.findall(r'#define LOG_MODULE "(\w+)"',
                                        f.read()))
    assert len(found) > 8
    for module in found:
        one.admin("logLevel", "-t", "master", "-n", module, "-l", "info")
    one.admin("logLevel", "-l", "info")


def test_metrics_are_those_of_each_process(one):
    one.fs("load", "/cli/big")
    acached.wait_for("the worker counts", lambda: one.admin_json(
        "metrics")["worker:1"]["acached_cache_used_bytes"] > 9000000)
    all_ = one.admin_json("metrics")
    assert set(all_) == {"master", "worker:1"}
    assert all_["master"]["acached_workers"] == 1
    assert isinstance(all_["worker:1"]["acached_fill_seconds_sum"], float)
    few = one.admin_json("metrics", "-t", "worker", "acached_cache_c")
    assert set(few["worker:1"]) == {"acached_cache_capacity_bytes"}
    text = one.admin("metrics", "-t", "master").stdout
    assert text.startswith("# process master\n# HELP acached_")
    assert "# TYPE acached_inodes gauge\n" in text
    p = one.admin("metrics", "-t", "nobody", check=False)
    assert p.returncode == 1 and "worker[:ID]" in p.stderr


def test_a_fuse_process_answers_admin_commands_too(cluster, tree):
    cluster.start("--ufs", "file://" + tree[0])
    with open(cluster.at(tree[1][1]), "rb") as f:
        f.read()
    name = "fuse:" + cluster.mountpoint
    mine = cluster.admin_json("metrics", "-t", "fuse")
    assert list(mine) == [name]
    assert mine[name]['acached_fuse_upcalls_total{kind="lookup"}'] > 0
    levels = cluster.admin_json("logLevel", "-t", name, "-l", "warn")
    assert levels == {name: {"all": "warn"}}
    cluster.kill("fuse")
    acached.wait_for("the next process answers", lambda: cluster.admin_json(
        "logLevel", check=False).get(name) == {"all": "info"}, 20, 0.2)


class Top:
    """Runs `acached admin top --json` and returns its output line by line."""

    def __init__(self, c, *words):
        self.process = subprocess.Popen(
            [c.program, "admin", "top", "--state", c.state, *words],
            env=c.env(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            text=True)

    def next(self):
        line = self.process.stdout.readline()
        assert line, "it ended"
        return line

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait(10)
        self.process.stdout.close()


def test_top_shows_the_sources_of_reads_and_the_busiest_files(served):
    c, names = served.cluster, served.names[1:]
    hot = names[4]
    options = ("--json", "--interval", "0.3", "--lines", "3")
    ticks = []

    def over(n=len(names)):
        ticks.append(json.loads(top.next()))
        return sum(t["opens"] for t in ticks) >= n

    with Top(c, *options) as top:
        json.loads(top.next())
        served.read_all()
        # An open and its GET may fall into different intervals.
        objects = served.proxy.counts()["objects"]
        acached.wait_for("all are opened and fetched", lambda: over() and sum(
            t["s3"]["requests"] for t in ticks) >= objects, 20, 0)
        cold = ticks[:]
        assert sum(t["ufs"]["reads"] for t in cold) >= 1
        assert sum(t["misses"] for t in cold) > len(names) // 2
        assert sum(t["s3"]["bytes"] for t in cold) > 0
        assert cold[-1]["workers"] == cold[-1]["mountpoints"] == 1
    c.fs("load", "/s3")

    # The unread lines of the first command may still count cold reads.
    with Top(c, *options) as top:
        def quiet():
            t = json.loads(top.next())
            return not t["opens"] and not t["ufs"]["reads"]
        acached.wait_for("what was told late is over", quiet, 20, 0)
        del ticks[:]
        served.proxy.reset()
        for _ in range(30):
            with open(c.at("s3", hot), "rb") as f:
                f.read()
        acached.wait_for("all are opened", lambda: over(30), 20, 0)
        assert sum(t["misses"] for t in ticks) <= 1
        assert served.proxy.gets() == 0
        assert sum(t["ufs"]["reads"] for t in ticks) == 0
        assert all(abs(1 - t["misses"] / t["opens"] - t["hit_ratio"]) < 1e-5
                   for t in ticks if t["opens"])
        # A short-circuit open bypasses the worker, which learns of it later.
        acached.wait_for("it is busiest", lambda: json.loads(top.next())[
            "busiest"][0]["path"] == "/s3/" + hot, 20, 0)
        assert len(ticks[-1]["busiest"]) == 3


@pytest.mark.failover
def test_a_worker_that_hangs_is_reported_and_not_waited_for(cluster, tree):
    cluster.start("--ufs", "file://" + tree[0], mountpoint=False)
    worker = cluster.child("worker")
    os.kill(worker, signal.SIGSTOP)
    try:
        # Run both concurrently: after 9 s the worker is lost and no longer
        # queried.
        with Top(cluster, "--json", "-n", "1", "-i", "0.1") as top:
            p = cluster.admin("metrics", "acached_inodes", check=False)
            tick = json.loads(top.next())
            assert top.process.wait(30) == 0
        assert p.returncode == 3 and "worker:1" in p.stderr
        assert p.stdout.startswith("# process master\n")
        assert (tick["silent"], tick["workers"]) == (1, 0)
    finally:
        os.kill(worker, signal.SIGCONT)


@pytest.mark.failover
def test_scrub_times_out_on_a_worker_that_hangs(cluster, tree):
    cluster.start("--ufs", "file://" + tree[0], mountpoint=False)
    worker = cluster.child("worker")
    os.kill(worker, signal.SIGSTOP)
    try:
        start = time.monotonic()
        p = cluster.admin("scrub", check=False)
        # before the worker is declared lost
        assert time.monotonic() - start < 8
        assert p.returncode == 1 and "worker:1: waited 3000 ms" in p.stderr
    finally:
        os.kill(worker, signal.SIGCONT)


def test_top_prints_lines_to_a_pipe_and_a_screen_to_a_terminal(one):
    one.fs("cat", "/cli/a.txt")
    p = one.admin("top", "-n", "2", "-i", "0.1")
    lines = p.stdout.splitlines()
    assert len(lines) == 2
    for line in lines:
        assert re.match(r"\d\d:\d\d:\d\d local=\S+/s,\S+B/s peer=\S+ "
                        r"ufs=\S+ opens=\S+/s hits=\S+ s3=\S+ failed=\d+ "
                        r"used=\d+", line), line
    near, far = pty.openpty()
    p = subprocess.Popen([one.program, "admin", "top", "--state", one.state,
                          "-n", "1", "-i", "0.1"], stdout=far,
                         env=one.env())
    os.close(far)
    shown = b""
    try:
        while chunk := os.read(near, 65536):
            shown += chunk
    except OSError:  # EIO: the other end is closed
        pass
    os.close(near)
    assert p.wait(10) == 0
    for part in (b"\033[H\033[J", b"1 workers, 0 mountpoints here",
                 b"reads, counted by workers", b"under-storage",
                  b"S3 requests"):
        assert part in shown, shown
    for words in (["-n", "0"], ["-i", "soon"], ["-l", "1000"]):
        p = one.admin("top", *words, check=False)
        assert p.returncode == 2, words
