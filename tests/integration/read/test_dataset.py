"""The mountpoint profiles `general` and `dataset`: the FUSE requests per file
in each, and the snapshot that `-o dataset` keeps."""

import ctypes
import glob
import json
import os
import shutil
import subprocess
import time
import types

import acached
import data
import pages
import pytest
from fuse_counters import cost_of, metrics, requests, settle, wait_sessions

HTTP = ("--set", "fuse.http=127.0.0.1:0", "--set", "worker.http=127.0.0.1:0")
MS_RDONLY, MS_REMOUNT = 1, 32


def read(path):
    with open(path, "rb") as f:
        return f.read()


def forget(cluster):
    """Remounts, which makes the kernel drop the dentries, inodes and pages of
    this file system only.  Needs root."""
    if ctypes.CDLL(None).mount(None, cluster.mountpoint.encode(), None,
                               MS_REMOUNT | MS_RDONLY, None):
        pytest.skip("needs root, to remount")


def kill_fuse(cluster):
    cluster.wait_restarted("fuse", cluster.kill("fuse"))


@pytest.mark.parametrize("profile, warm", [("dataset", ()),
                                           ("general", ("open", "release"))])
def test_fuse_requests_of_a_c_reader(cluster, workdir, profile, warm):
    """With `general`, each name also costs one lookup per fuse.attr-ttl."""
    reader = os.path.join(os.path.dirname(cluster.program), "tests", "bench",
                          "reader")
    if not os.path.exists(reader):
        pytest.skip(reader + ": not built")
    top, listed = (os.path.join(workdir, n) for n in ("source", "list"))
    n = 300
    os.makedirs(top + "/d")
    with open(listed, "w") as f:
        f.writelines("d/%d\n" % i for i in range(n))
    subprocess.run([reader, "make", top, listed, "20000"], check=True)
    cluster.start("--ufs", "file://" + top, *HTTP, "-o", profile, "--set",
                  "fuse.attr-ttl=" + ("1h" if warm else "0"))
    if warm:
        cluster.fs("ls", "-R", "/")
        wait_sessions(cluster, 1)
    subprocess.run(["ls", "-lR" if warm else "-R", cluster.mountpoint],
                   check=True, stdout=subprocess.DEVNULL)

    def epoch():
        got = json.loads(subprocess.check_output(
            [reader, "files", cluster.mountpoint, listed, "1", "1", "1"]))
        assert (got["operations"], got["wrong"]) == (n, 0)

    for kinds in (("read", *warm), warm):
        cost = cost_of(cluster, epoch)
        assert {k: round(v / n, 1) for k, v in cost.items()
                if v > 5} == dict.fromkeys(kinds, 1)


def test_a_dataset_keeps_what_it_has_shown(cluster, bucket):
    names = ["changed", "gone", "uncached"]
    for key in ["listed/" + n for n in names] + ["other/gone", "other/unseen"]:
        bucket.put(key, b"first")
    cluster.start("-o", "dataset", *HTTP)
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    top = cluster.at("s3") + "/"
    cached = ["listed/changed", "listed/gone", "other/gone"]
    assert os.listdir(top + "listed") == names
    for key in cached:
        cluster.fs("load", "/s3/" + key)
    shown = {key: os.stat(top + key)
             for key in cached + ["listed", "listed/uncached"]}
    for key in "listed/changed", "listed/uncached", "listed/new", \
            "other/unseen":
        bucket.put(key, b"later")
    for key in "listed/gone", "other/gone":
        bucket.s3.delete_object(Bucket=bucket.name, Key=key)
    cluster.fs("ls", "-f", "-R", "/s3")
    assert cluster.report()["numbers"]["lease_sessions"] == 0

    def check():
        assert {key: os.stat(top + key) for key in shown} == shown
        assert [read(top + key) for key in cached] == [b"first"] * 3
        with pytest.raises(OSError, match="Stale file handle"):
            read(top + "listed/uncached")
        assert not os.path.exists(top + "listed/new")
        assert os.listdir(top + "listed") == names
        assert os.listdir(top + "other") == ["gone", "unseen"]
        assert read(top + "other/unseen") == b"later"

    check()
    forget(cluster)
    assert cost_of(cluster, check)["lookup"] >= len(shown)
    kill_fuse(cluster)
    forget(cluster)
    check()
    acached.wait_for("the worker keeps the old versions", lambda: metrics(
        cluster, "worker")["acached_old_versions_kept_total"] >= 3, 30)
    snapshot, = glob.glob(cluster.state + "/**/snapshot", recursive=True)
    cluster.stop()
    assert not os.path.exists(snapshot)
    cluster.start("-o", "dataset")
    assert read(top + "listed/changed") == b"later"


def test_a_long_listing_and_a_link_outlive_the_fuse_process(cluster, workdir):
    top = os.path.join(workdir, "source")
    names = ["%04d" % i for i in range(2500)]
    os.mkdir(top)
    for name in names:
        os.symlink("to " + name, os.path.join(top, name))
    cluster.start("--ufs", "file://" + top, "-o", "dataset")
    with os.scandir(cluster.mountpoint) as entries:
        first = next(entries).name
        shutil.rmtree(top)
        os.mkdir(top)
        cluster.fs("ls", "-f", "/")
        kill_fuse(cluster)
        assert [first] + [e.name for e in entries] == names
    assert os.readlink(cluster.at("2000")) == "to 2000"


def test_reads_count_as_opens(serve):
    served = serve("-o", "dataset", *HTTP)
    cluster = served.cluster
    n = sum(os.path.getsize(os.path.join(served.top, name)) > 0
            for name in served.names)

    def opens(role, mode):
        return metrics(cluster, role)[
            'acached_opens_total{mode="%s"}' % mode]

    def all_are_granted():
        before = opens("fuse", "local")
        acached.forget_pages(served.data, served.names)
        served.read_all()
        return opens("fuse", "local") - before >= n

    served.read_all()
    assert 0 < opens("fuse", "miss") <= opens("worker", "miss")
    acached.wait_for("grants", all_are_granted, 30)
    assert requests(cluster)["open"] < 10


def test_reads_advance_a_prefetch_list(cluster, workdir):
    """The list is longer than the prefetch window.  It also contains as many
    cached files, whose reads the mountpoint does not see."""
    top = os.path.join(workdir, "source")
    warm, cold = (["%s/%04d" % (d, i) for i in range(1100)] for d in "ab")
    for name in warm + cold:
        data.fill(os.path.join(top, name), 10, 1)
    settle(top)
    cluster.start("--ufs", "file://" + top, "-o", "dataset", *HTTP)
    cluster.fs("load", "/a")

    def fetched():
        return sum(v for k, v in metrics(cluster, "worker").items()
                   if k.startswith("acached_tier_files")) - len(warm)

    with open(cluster.at(".acached", "prefetch"), "w") as control:
        control.writelines("%s\n%s\n" % two for two in zip(warm, cold))
        control.flush()
        acached.wait_for("a full list", lambda: fetched() >= 1000, 30)
        for name in cold[:100]:
            assert read(cluster.at(name)) == read(os.path.join(top, name))
        acached.wait_for("the rest", lambda: fetched() >= len(cold), 30)


def test_a_snapshot_belongs_to_one_cluster(cluster, workdir):
    """Another cluster uses the same IDs for other files."""
    old, new = (os.path.join(workdir, n) for n in ("old", "new"))
    data.fill(old + "/f", 1000, 1)
    data.fill(new + "/f", 1000, 2)

    def start(top):
        started = cluster.spawn("--role=master,worker", "--state",
                                cluster.state, "--ufs", "file://" + top)
        started.wait_ready()
        cluster.fs("ls", "/")
        return started.process

    first = start(old)
    cluster.spawn("--role=fuse", "--state", cluster.state, "-o", "dataset",
                  cluster.mountpoint).wait_ready()
    assert os.listdir(cluster.mountpoint) == ["f"]
    first.terminate()
    first.wait(30)
    for role in ("master", "worker"):
        shutil.rmtree(os.path.join(cluster.state, role))
    start(new)
    kill_fuse(cluster)
    with pytest.raises(OSError, match="Stale file handle"):
        read(cluster.at("f"))


def test_a_warm_tree_needs_no_master(cluster):
    """The kernel caches no attributes here, so each stat reaches the fuse
    process.  It still caches listings."""
    storage = pages.Pages(20000)
    try:
        cluster.start(*HTTP, "--set", "master.http=127.0.0.1:0", "--set",
                      "fuse.attr-ttl=0")
        wait_sessions(cluster, 1)
        cluster.mount_s3("/s3", "bucket", storage.endpoint)
        cluster.fs("loadMetadata", "-R", "/s3/t")
    finally:
        storage.close()

    def find():
        return subprocess.check_output(
            ["find", cluster.at("s3/t"), "-name", "*.png"]).splitlines()

    def calls():
        return metrics(cluster, "master")["acached_rpcs_total"]

    files = find()
    assert len(files) == 20000
    acached.wait_for("a walk without listings", lambda: not any(
        "readdir" in kind for kind in cost_of(cluster, find)))
    before, began = calls(), time.monotonic()
    for path in files[:3000]:
        os.stat(path)
    # Allow for lease renewals and the worker's heartbeats.
    assert calls() - before < 20 + 10 * (time.monotonic() - began)


def test_a_second_walk_needs_no_listings(cluster, bucket):
    """The first walk changes the mtime of each directory."""
    for i in range(40):
        bucket.put("%d/f" % i, b"")
    cluster.start(*HTTP)
    wait_sessions(cluster, 1)
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)

    def walk():
        assert sum(len(f) for _, _, f in os.walk(cluster.mountpoint)) == 40

    walk()
    assert cost_of(cluster, walk).get("readdirplus", 0) < 10


def test_a_warm_open_needs_no_worker(cluster, workdir):
    """The mountpoint can keep descriptors for only a quarter of the files."""
    top = os.path.join(workdir, "source")
    names = data.make_tree(top, 400, sizes=(1000,))
    settle(top)
    cluster.start("--ufs", "file://" + top, *HTTP, mountpoint=False)
    cluster.fs("load", "/")
    limited = types.SimpleNamespace(
        argv=lambda argv: ["prlimit", "--nofile=200", *argv])
    cluster.spawn("--role=fuse", "--state", cluster.state, *HTTP,
                  cluster.mountpoint, host=limited).wait_ready()
    wait_sessions(cluster, 1)

    def opens(role):
        return sum(v for k, v in metrics(cluster, role).items()
                   if k.startswith("acached_opens_total"))

    def epoch():
        before = opens("worker")
        for name in names:
            assert read(cluster.at(name)) == read(os.path.join(top, name))
        return opens("worker") - before

    assert epoch() == len(names)
    acached.wait_for("an epoch without the worker", lambda: epoch() == 0)
    acached.wait_for("hits", lambda: opens("fuse") >= 2 * len(names))
    acached.forget_pages(cluster.mountpoint, names)
    assert epoch() >= len(names) / 2
