"""`fs load` with replication, host selection and rate limits, and with a cache
that is too small."""

import os
import re
import signal
import subprocess
import time

import pytest

import acached
import data
from quorum import Masters

MIB = 1 << 20


def make_files(top, n, size):
    """Creates files that are old enough to be cached."""
    os.makedirs(top)
    for i in range(n):
        path = os.path.join(top, "%02d" % i)
        data.fill(path, size, i)
        os.utime(path, (1000, 1000))


def start(cluster, workdir, *files, capacity="100M"):
    top = os.path.join(workdir, "top")
    make_files(top, *files)
    return cluster.start("--ufs", "file://" + top, "--set",
                         "worker.capacity=" + capacity, mountpoint=False)


def test_invalid_options_are_reported_and_no_job_starts(cluster, workdir):
    c = start(cluster, workdir, 2, 1000)
    empty = os.path.join(workdir, "empty")
    with open(empty, "w") as f:
        f.write("# nobody\n")
    for status, why, *words in (
            (2, "--replication -1: expected a number", "--replication=-1"),
            (2, "--replication 0: expected a number", "--replication", "0"),
            (2, "--replication 2x: expected a number", "--replication", "2x"),
            (2, "--bandwidth 0: expected a positive", "--bandwidth", "0"),
            (2, "--bandwidth fast: expected a positive", "--bandwidth", "fast"),
            (2, "expected a host name", "--hosts", ","),
            (2, "caches no data", "--metadata-only", "--verify"),
            (1, "the file contains no hosts", "--host-file", empty),
            (1, "No such file", "--excluded-host-file", empty + ".none"),
            (1, "2 replicas need as many workers, but only 1 can take part",
             "--replication", "2"),
            (1, 'no worker on host "nosuch"', "--hosts", "nosuch"),
            (1, 'no worker on host "nosuch"', "--excluded-hosts", "nosuch"),
            (1, "no live worker is on the selected hosts",
             "--excluded-hosts", os.uname().nodename)):
        p = c.fs("load", "/", *words, check=False)
        assert p.returncode == status and why in p.stderr, (words, p.stderr)
        assert not p.stdout
    p = c.fs("load", "/", "--progress", check=False)
    assert "Cannot find load job" in p.stderr


def test_files_that_do_not_fit_are_skipped(cluster, workdir):
    c = start(cluster, workdir, 12, 5 * MIB, capacity="40M")
    # The command warns only while the job runs, so the worker holds it up.
    worker = c.child("worker")
    os.kill(worker, signal.SIGSTOP)
    p = subprocess.Popen([c.program, "fs", "load", "--state", c.state, "/"],
                         env=c.env(), stdout=subprocess.PIPE,
                         stderr=subprocess.PIPE, text=True)
    assert ("warning: the files need 60.00MB, but the workers have space for "
            "only 34.75MB") in p.stderr.readline()
    os.kill(worker, signal.SIGCONT)
    output, errors = p.communicate(timeout=60)
    assert p.returncode == 3
    left = int(re.search(r"(\d+) skipped: ", errors).group(1))
    assert left == 6, errors
    assert "%d of 12 files" % (12 - left) in output
    assert "(50%)" in c.fs("du", "/").stdout
    metrics = c.admin_json("metrics")
    assert sum(v for name, v in flat(metrics) if "evictions" in name) == 0


def flat(value, name=""):
    """Yields (dotted name, value) for every number in a JSON value."""
    if isinstance(value, dict):
        for k, v in value.items():
            yield from flat(v, name + "." + k)
    elif isinstance(value, list):
        for v in value:
            yield from flat(v, name)
    elif isinstance(value, (int, float)):
        yield name, value


def test_metadata_only_and_bandwidth_limit(cluster, workdir):
    c = start(cluster, workdir, 8, MIB)
    assert c.fs("load", "/", "--metadata-only").stdout == \
        "/: 8 of 8 files, 0B\n"
    assert "(100%)" not in c.fs("du", "/").stdout
    begin = time.monotonic()
    job = c.fs_json("load", "/", "--bandwidth", "4M", "--partial-listing")
    assert (job["state"], job["files"], job["files_done"]) == ("done", 8, 8)
    assert 1.9 < time.monotonic() - begin < 15  # 16 s if the limit were in bits
    assert "bandwidth: 4194304\tverify: false" in c.fs(
        "load", "/", "--progress").stdout


def test_a_slow_load_is_stopped_at_once(cluster, workdir):
    c = start(cluster, workdir, 8, MIB)
    c.fs("load", "/", "--bandwidth", "1K", "--submit")
    begin = time.monotonic()
    c.fs("load", "/", "--stop")
    acached.wait_for("it has ended", lambda: "Job State: STOPPED" in
                     c.fs("load", "/", "--progress").stdout, 30)
    c.fs("load", "/")
    assert time.monotonic() - begin < 60  # One file would take 1,024 s.


@pytest.fixture
def three_hosts(make_hosts):
    return make_hosts(3)


def test_replicas_are_loaded_on_the_selected_hosts(
        cluster, three_hosts, workdir):
    top = os.path.join(workdir, "top")
    make_files(top, 10, 300000)
    cluster.master_node(listen=three_hosts.gateway + ":0")
    workers = [cluster.worker_node("worker%d" % i, host=three_hosts[i])
               for i in range(3)]
    cluster.wait_workers(3)
    cluster.fs("mount", "/data", "file://" + top)

    def wait_held(*want):
        """Waits until the workers hold these numbers of files."""
        acached.wait_for("%s files" % (want,), lambda: want == tuple(
            sum(v for name, v in w.metrics().items()
                if name.startswith("acached_tier_files")) for w in workers))

    cluster.fs("load", "/data", "--hosts", three_hosts[1].name)
    wait_held(0, 10, 0)
    cluster.fs("load", "/data", "--replication", 2, "--excluded-hosts",
               three_hosts[0].address)
    wait_held(0, 10, 10)
    cluster.fs("load", "/data", "--replication", 3)
    wait_held(10, 10, 10)


def test_a_new_leader_resumes_a_load(cluster, bucket, tree):
    top, names = tree
    bucket.upload(top, names)
    masters = Masters(cluster).start_all()
    cluster.worker_node("worker")
    proxy = bucket.proxy
    masters.run("fs", "mount", "/s3", "s3://" + bucket.name,
                *acached.s3_options(proxy.endpoint))
    proxy.reset()
    p = subprocess.Popen(
        [cluster.program, "fs", "load", "--master", cluster.master,
         "--bandwidth", "2M", "/s3"], env=cluster.env(),
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    acached.wait_for("some files", lambda: proxy.gets() > 5)
    masters[masters.leader()].kill()
    out = p.communicate(timeout=60)[0]
    assert p.returncode == 0, out
    assert "%d of %d files" % (len(names), len(names)) in out
    # Cached files are skipped; those in flight may be fetched again.
    assert proxy.counts()["objects"] <= len(names)
    assert proxy.gets() <= len(names) + 16
