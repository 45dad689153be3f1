"""`admin top`, the metrics and the web UI show the reads of each mount."""

import os
import signal
import subprocess
import urllib.request

import data
from acached import s3_options, wait_for
from fileio import get
from rgw import free_ports
from web_ui import Web

MIB = 1 << 20


def mounts_when(c, what, condition):
    seen = {}

    def check():
        seen.clear()
        for m in c.admin_json("top", "-n", "1", "-i", "0.1")["mounts"]:
            seen[m["path"]] = dict(m["total"], cached=m["cached_bytes"] // MIB)
        return condition(seen)

    try:
        wait_for(what, check)
    finally:
        print(what, seen)
    return seen


def scrape(ready):
    with urllib.request.urlopen("http://%s/metrics" % ready["master.http"],
                                timeout=60) as answer:
        return answer.read().decode()


def upload(bucket, top, sizes):
    for name, size in sizes.items():
        data.fill(os.path.join(top, name), size, name)
    bucket.upload(top, list(sizes))
    bucket.proxy.inject({"fault": "latency", "ms": 50})


def test_a_mountpoint_with_passthrough(cluster, bucket, workdir):
    sizes = {"a/small": 1000, "a/medium": 200000, "a/large": 3 * MIB}
    size = sum(sizes.values())
    upload(bucket, workdir, {**sizes, "b/f": MIB})
    cluster.start("--set", "api.web=0", "--set", "master.http=127.0.0.1:0")
    for name in "ab":
        cluster.mount_s3("/" + name, bucket.name + "/" + name,
                         bucket.proxy.endpoint)

    def epoch():
        for name in sizes:
            assert get(cluster.at(name)) == get(os.path.join(workdir, name))

    epoch()
    for name in "ab":
        cluster.fs("load", "/" + name)
    cold = mounts_when(cluster, "cold", lambda m: m["/b"]["cached"] == 1)
    assert cold["/a"]["fetched_bytes"] == size and cold["/a"]["cached"] == 3
    assert cold["/a"]["hits"] == 0 and cold["/a"]["misses"] >= 3
    assert cold["/a"]["storage_wait_ms"] >= 100
    del cold["/b"]["requests"]
    assert {k: n for k, n in cold["/b"].items() if n} == {
        "fetched_bytes": MIB, "cached": 1}
    for n in (1, 2):  # The second time, the mountpoint has the descriptors.
        epoch()
        warm = mounts_when(cluster, "warm",
                           lambda m, n=n: m["/a"]["hits"] == 3 * n)["/a"]
        assert warm["hit_bytes"] == n * size
        for same in ("misses", "fetched_bytes", "storage_wait_ms"):
            assert warm[same] == cold["/a"][same]

    lines = cluster.admin("top", "-m", "-n", "1", "-i", "0.1").stdout
    assert [s.split()[-2:] for s in lines.splitlines()[1:]] == [
        ["id=1", "mount=/a"], ["id=2", "mount=/b"]]
    wait_for("the metric", lambda: '_hits_total{mount="/a"} 6\n' in
             cluster.admin("metrics", "acached_mount_hits").stdout)
    page = scrape(cluster.ready)
    assert '_hits_total{mount="#1"} 6\n' in page and '"/a"' not in page

    secret = cluster.add_user("rita", "--uid", 4001, "--rights",
                              "read")["secret_key"]
    web = Web(cluster, cluster.ready["api.web"], "Bearer " + get(
        os.path.join(cluster.state, "cluster.key")).decode().strip())
    rita = web.of("rita", secret)
    assert [m["reads"] for m in rita.get("cluster")["mounts"]] == [None] * 2
    assert "Reads by mount" not in rita.page("/")
    assert web.get("cluster")["mounts"][0]["reads"]["recent"]["hits"] == 6
    assert "Reads by mount" in web.page("/")


def test_sums_follow_restarts_and_unmounts(clusters, bucket, workdir):
    """The file is on two workers, so that no open finds it complete."""
    upload(bucket, workdir, {"f": 24 * MIB})
    c = clusters()
    master = c.master_node("--set", "block.size=1M",
                           listen="127.0.0.1:%d" % free_ports(1)[0])
    workers = [c.worker_node(name, "--set", "worker.local-replicas=off")
               for name in ("w1", "w2")]
    c.wait_workers(2)
    c.mount_s3("/a", bucket.name, bucket.proxy.endpoint)

    def read():
        assert c.fs("cat", "/a/f", text=False).stdout == get(workdir + "/f")

    def when(what, **wanted):
        mounts_when(c, what, lambda m: wanted.items() <= m["/a"].items())

    read()
    c.fs("load", "/a")
    when("cold", miss_bytes=24 * MIB, fetched_bytes=24 * MIB, hits=0, cached=24)
    workers[0].signal(signal.SIGTERM)
    # Until its next heartbeat, w2 takes itself for the home of every block.
    wait_for("w2 knows", lambda: "live=1" in workers[1].started.tail())
    mounts_when(c, "one is lost", lambda m: m["/a"]["cached"] < 24)
    workers[0].kill()
    workers[0].restart()
    when("it is back", cached=24)
    read()
    when("warm", miss_bytes=24 * MIB, hit_bytes=24 * MIB,
         fetched_bytes=24 * MIB, cached=24)
    master.kill()
    master.restart()
    when("a new leader", cached=24, hits=0)
    c.fs("unmount", "/a")
    wait_for("the series end", lambda: "mount=" not in c.admin(
        "metrics", "acached_mount_").stdout)
    c.mount_s3("/a", bucket.name, bucket.proxy.endpoint)
    when("a new mount", cached=0)


def test_the_epoch_that_copies_local_replicas_counts_once(clusters, bucket,
                                                          workdir):
    sizes = {"a/%d" % i: MIB // 4 for i in range(24)}
    upload(bucket, workdir, sizes)
    c = clusters()
    c.master_node()
    for name in ("w1", "w2"):
        c.worker_node(name, "--set", "host.name=" + name)
    c.wait_workers(2)
    c.mount_s3("/a", bucket.name + "/a", bucket.proxy.endpoint)
    fuse = c.fuse_node("fuse", "--set", "host.name=w1")
    c.fs("load", "/a")
    for epoch in (1, 2):
        for name in sizes:
            with open(fuse.at(name), "rb") as f:
                assert len(f.read()) == MIB // 4
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        mounts_when(c, "the epoch is counted", lambda m, n=epoch: m["/a"][
            "hit_bytes"] >= n * 6 * MIB)
    c.fs("free", "/a")
    hit_bytes = mounts_when(c, "both have reported again", lambda m: not m[
        "/a"]["cached"])["/a"]["hit_bytes"]
    # Both workers may serve a hedged read, and count it.
    hedges = fuse.metrics("fuse")["acached_second_reads_total"]
    assert 12 * MIB <= hit_bytes <= 12 * MIB + hedges * MIB // 4


def test_a_file_that_is_loaded_while_it_is_open(cluster, bucket, workdir):
    upload(bucket, workdir, {"f": 64 * MIB})
    cluster.start()
    cluster.mount_s3("/a", bucket.name, bucket.proxy.endpoint)
    with open(cluster.at("a/f"), "rb") as f:
        os.pread(f.fileno(), 100, 20 * MIB)
        cluster.fs("load", "/a")
        assert len(f.read()) == 64 * MIB
    mounts_when(cluster, "hits", lambda m: m["/a"]["hit_bytes"] >= 56 * MIB)


def test_any_path_is_a_valid_label(cluster, workdir):
    paths = ['/a" b}', "/line\n\x1b", "/line\\012\\033", "/\udcff", "/\u00fc"]
    cluster.start("--set", "master.http=127.0.0.1:0", "--set",
                  "master.http-mount-paths=on", mountpoint=False)
    for i, path in enumerate(paths):
        os.mkdir("%s/%d" % (workdir, i))
        cluster.fs("mount", path, "file://%s/%d" % (workdir, i))

    def lines():
        return [s for s in scrape(cluster.ready).splitlines(True)
                if "acached_mount_hits_total" in s]

    wait_for("a series each", lambda: len(set(lines())) == 2 + len(paths))
    assert 'acached_mount_hits_total{mount="/a\\"\\\\040b}"} 0\n' in lines()
    subprocess.run(["promtool", "check", "metrics"], check=True,
                   input="".join(lines()).encode())
    assert len(cluster.admin_json(
        "metrics", "acached_mount_hits")["master"]) == len(paths)
    text = cluster.admin("top", "-m", "-n", "1", "-i", "0.1").stdout
    assert text.count("\n") == 1 + len(paths) and "\x1b" not in text


def test_requests_are_counted_for_each_mount(cluster, bucket):
    """The leader looks up and lists, and the worker reads and writes."""
    for key in "a/old", "b/old":
        bucket.put(key, b"old")
    cluster.start("-o", "writable")
    for name in "ab":
        cluster.fs("mount", "--writable", "/" + name, f"{bucket.uri}/{name}",
                   *s3_options(bucket.proxy.endpoint))
    bucket.proxy.reset()
    assert os.listdir(cluster.at("a")) == ["old"]
    assert get(cluster.at("a/old")) == b"old"
    data.fill(cluster.at("a/new"), 10, "new")
    cluster.fs("rm", "/a/old")
    cluster.fs("persist", "/a")

    def agree(mounts):
        a, b = (mounts[path]["requests"] for path in ("/a", "/b"))
        return ({kind: n - b[kind] for kind, n in a.items() if n > b[kind]} ==
                bucket.proxy.counts()["requests"])

    mounts = mounts_when(cluster, "the counts of the proxy", agree)
    assert mounts["/a"]["requests"]["get"] == 1
    wait_for("the metric", lambda: '{mount="/a",kind="put"} 1\n' in
             cluster.admin("metrics", "acached_mount_requests").stdout)
