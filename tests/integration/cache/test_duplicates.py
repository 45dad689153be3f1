"""Snapshots and their live mount copy each other's cached files.  There are
three workers, and the GETs are counted at the proxy."""

import os
import random

import manifest
import pytest
import s3proxy
from acached import forget_pages, s3_options, wait_for
from scoped_tokens import restrict_mountpoints

KIB, MIB = 1 << 10, 1 << 20


class Sharing:
    """The bucket is at /live, and the data set is its directory `set`."""

    def __init__(self, cluster, bucket, *worker_options):
        self.cluster, self.bucket, self.proxy = cluster, bucket, bucket.proxy
        self.contents = {}
        cluster.master_node("--set", "block.size=4M")
        self.workers = [cluster.worker_node("w%d" % i, *worker_options)
                        for i in range(3)]
        cluster.wait_workers(3)
        cluster.mount_s3("/live", bucket.name, self.proxy.endpoint,
                         "--writable")
        self.fuse = cluster.fuse_node("fuse", "-o", "writable")

    def put(self, top, count, size=8 * KIB):
        names = ["%s/%03d" % (top, i) for i in range(count)]
        for name in names:
            self.contents[name] = random.randbytes(size)
            self.bucket.put("set/" + name, self.contents[name])
        return random.Random(1).sample(names, count)

    def command(self, verb, *more):
        self.cluster.run("fs", "snapshot", verb, "--state", self.cluster.state,
                         *more)

    def snapshot(self, name, *more, of="/live/set"):
        self.command("create", of, "/live/" + name)
        self.command("mount", "/" + name, "/live/" + name, *more)

    def read(self, top, names=None):
        for name in names or self.contents:
            with open(self.fuse.at(top, name), "rb") as f:
                assert f.read() == self.contents[name]
            forget_pages(self.fuse.at(top), [name])

    def gets(self):
        """The size of each GET of the data set since the last call."""
        sizes = [e[4] for e in self.proxy.log("get") if "/set/" in e[1]]
        self.proxy.reset()
        return sizes

    def wait_cached(self, top, share=1):
        size = share * sum(map(len, self.contents.values()))
        wait_for("the block reports", lambda: size == self.cluster.fs_json(
            "du", "-s", top)[0]["cached"])

    def free(self, top):
        self.wait_cached(top)
        self.cluster.fs("free", top)

    def total(self, metric):
        return sum(w.metrics()["acached_" + metric] for w in self.workers)


@pytest.fixture
def s(cluster, bucket):
    return Sharing(cluster, bucket)


def test_reads_and_loads_copy_in_every_direction(s):
    s.put("small", 60)
    s.put("large", 1, 17 * MIB + 5)
    s.cluster.fs("load", "/live/set")
    assert len(s.gets()) == 65
    s.snapshot("v1")
    s.read("v1")
    assert s.total("metadata_prefetched_total")
    s.free("/live/set")
    s.snapshot("v2", of="/live")
    s.cluster.fs("load", "/v2/set")
    s.free("/v1")
    s.read("live/set")
    s.read("v2/set")
    assert s.gets() == []


def test_only_missing_bytes_are_fetched(s):
    """Workers have the info of the live files before there is a snapshot."""
    names = s.put("small", 90)
    large, = s.put("large", 1, 24 * MIB)
    s.cluster.fs("du", "/live")
    s.read("live/set", names[:30])
    unchecked = os.O_ASYNC  # FILE_OPEN_UNCHECKED: the open fetches no page
    with open(os.open(s.fuse.at("live/set", large), unchecked), "rb", 0) as f:
        f.seek(12 * MIB)
        assert f.read(12 * MIB) == s.contents[large][12 * MIB:]
    s.snapshot("v1")
    s.cluster.fs("load", "/v1")
    s.read("v1")
    s.read("live/set")
    assert sum(s.gets()) == sum(map(len, s.contents.values()))


def test_preloading_copies(s):
    names = s.put("small", 200)
    s.cluster.fs("load", "/live/set")
    s.gets()
    s.snapshot("v1")
    s.read("v1", names[:100])
    s.wait_cached("/v1")
    s.read("v1")
    assert s.gets() == []


def test_written_files_are_copied(s):
    os.mkdir(s.fuse.at("live/set"))
    for i, size in enumerate([8 * KIB] * 20 + [13 * MIB]):
        s.contents[str(i)] = random.randbytes(size)
        with open(s.fuse.at("live/set", str(i)), "wb") as f:
            f.write(s.contents[str(i)])
    s.snapshot("v1")
    s.wait_cached("/live/set")
    s.read("v1")
    assert s.gets() == []


def test_other_bytes_of_the_same_size_are_not_copied(s):
    s.put("changed", 6)
    dirty = s.put("dirty", 6)
    s.cluster.fs("load", "/live/set")
    s.put("changed", 6)
    s.snapshot("v1")
    s.read("v1", dirty[:3])
    s.proxy.inject({"fault": "stall", "kind": "put"})
    for name in dirty:
        with open(s.fuse.at("live/set", name), "wb") as f:
            f.write(b"x" * 8 * KIB)
    s.cluster.fs("load", "/live/set/dirty")
    s.read("v1")
    for name in dirty:
        assert s.cluster.fs("cat", "/live/set/" + name).stdout == "x" * 8 * KIB


def test_the_live_file_is_replaced_during_the_copy(cluster, bucket, rgw):
    bucket.s3.put_bucket_versioning(
        Bucket=bucket.name, VersioningConfiguration={"Status": "Enabled"})
    s = Sharing(cluster, bucket)
    name, = s.put("large", 1, 12 * MIB)
    cluster.fs("load", "/live/set")
    s.snapshot("v1")
    s.gets()
    with open(s.fuse.at("v1", name), "rb") as f:
        assert os.pread(f.fileno(), 9, MIB) == s.contents[name][MIB:MIB + 9]
        assert s.gets() == []
        s.free("/live/set")
        with open(s.fuse.at("live/set", name), "wb") as live:
            live.write(b"x" * 12 * MIB)
        cluster.fs("persist", "/live")
        assert f.read() == s.contents[name]
    assert s.gets()

    # An edited manifest must not put the old bytes under the new ETag.
    etag = bucket.s3.head_object(Bucket=bucket.name, Key="set/" + name)["ETag"]
    m = manifest.read(cluster.fs("cat", "/live/v1", text=False).stdout)
    with open(s.fuse.at("live/edited"), "wb") as f:
        f.write(manifest.write(m.uri, [
            e._replace(etag=etag.strip('"')) for e in m.entries if e.size]))
    cluster.fs("persist", "/live")
    s.free("/live/set")
    s.wait_cached("/live/set", 0)
    s.command("mount", "/edited", "/live/edited")
    assert cluster.fs("load", "/edited", check=False).returncode
    assert cluster.fs("cat", "/live/set/" + name).stdout == "x" * 12 * MIB


def test_other_endpoints_and_accounts_share_nothing(s, request):
    other = s3proxy.S3Proxy(s.proxy.endpoint)
    request.addfinalizer(other.close)
    s.put("small", 6)
    s.read("live/set")
    s.gets()
    s.command("create", "/live/set", "/live/manifest")
    for top, options, gets in [
            ("same", s3_options(s.proxy.endpoint), 0),
            ("endpoint", s3_options(other.endpoint), 6),
            ("account", s3_options(s.proxy.endpoint, secret="other"), 6)]:
        s.command("mount", "/" + top, "/live/manifest", *options)
        s.read(top)
        assert len(s.gets()) == gets, top


def test_a_restricted_client_needs_no_right_to_the_duplicate(s, monkeypatch):
    s.put("small", 12)
    s.read("live/set")
    s.gets()
    s.snapshot("v1")
    restrict_mountpoints(monkeypatch, "/v1")
    s.fuse = s.cluster.fuse_node("restricted")
    s.read("v1")
    assert s.gets() == []
    assert not os.path.exists(s.fuse.at("live/set"))


def test_a_full_cache_keeps_what_is_not_copied_yet(cluster, bucket):
    s = Sharing(cluster, bucket, "--set", "worker.capacity=16M",
                "--set", "worker.evictor=lru")
    names = s.put("small", 120, 256 * KIB)
    cluster.fs("load", "/live/set")
    s.gets()
    s.snapshot("v1", "--option", "acached.preload=false")
    cat = cluster.fs("cat", *["/v1/" + n for n in names], text=False)
    assert cat.stdout == b"".join(s.contents[n] for n in names)
    cluster.wait_idle()
    assert s.total("evictions_total") > 50
    assert s.gets() == []
