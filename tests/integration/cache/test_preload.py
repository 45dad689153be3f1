"""Automatic preloading on three workers, with requests counted at the proxy."""

import concurrent.futures
import http.client
import mmap
import os
import random
import time

import kernels
import pytest
from acached import wait_for

KIB, MIB = 1 << 10, 1 << 20
SIZE = 8 * KIB


class Preloading:
    def __init__(self, cluster, bucket, *worker_options):
        self.cluster, self.bucket, self.proxy = cluster, bucket, bucket.proxy
        self.contents = {}
        self.master = cluster.master_node(
            "--set", "master.http=127.0.0.1:0", "--set", "block.size=16M")
        self.workers = [cluster.worker_node("w%d" % i, *worker_options)
                        for i in range(3)]
        self.fuse = cluster.fuse_node("fuse")
        cluster.wait_workers(3)
        cluster.mount_s3("/s3", bucket.name, self.proxy.endpoint)

    def put(self, top, dirs, files, size=SIZE):
        """Returns the names, shuffled."""
        names = ["%s/%04d/%04d" % (top, d, f)
                 for d in range(dirs) for f in range(files)]
        # boto3 would take most of the test's time.
        s3 = http.client.HTTPConnection(self.bucket.server.endpoint[7:])
        for name in names:
            self.contents[name] = random.randbytes(size)
            s3.request("PUT", "/%s/%s" % (self.bucket.name, name),
                       self.contents[name])
            response = s3.getresponse()
            assert (response.status, response.read()) == (200, b"")
        s3.close()
        return random.Random(1).sample(names, len(names))

    def read(self, names, mount="s3"):
        for name in names:
            with open(self.fuse.at(mount, name), "rb") as f:
                assert f.read() == self.contents[name]

    def list(self):
        self.cluster.fs("du", "/s3")

    def wait_reported(self, cached):
        wait_for("the block reports", lambda: cached == self.cluster.fs_json(
            "du", "-s", "/s3")[0]["cached"])

    def gets(self, top):
        """The size of each GET below `top`."""
        return [e[4] for e in self.proxy.log("get") if "/%s/" % top in e[1]]

    def started(self):
        return self.master.metrics("master")["acached_preloads_total"]

    def reports(self):
        return self.master.metrics("master").get(
            'acached_rpc_calls_served_total{call="first_reads"}', 0)

    def total(self, metric):
        return sum(w.metrics()["acached_" + metric] for w in self.workers)

    def fetched(self, top, least):
        """Waits for `least` bytes and for preloading to pause.  Returns the
        bytes that were fetched below `top`."""
        wait_for("%d bytes are fetched" % least,
                 lambda: sum(self.gets(top)) >= least)
        wait_for("preloading pauses", lambda: not self.master.metrics(
            "master")["acached_preloads_active"])
        return sum(self.gets(top))


@pytest.fixture
def p(cluster, bucket):
    return Preloading(cluster, bucket)


def test_reads_pay_for_preloading_their_tree(p):
    train = p.put("set/train", 10, 100)
    p.put("set/val", 2, 10)
    p.list()
    p.read(train[:80])
    assert p.fetched("train", 790 * SIZE) <= 800 * SIZE
    p.read([n for n in sorted(train) if n not in train[:80]][:30])  # all hits
    p.fetched("train", 1000 * SIZE)
    p.read(train)
    assert p.proxy.gets() == 1000
    assert 920 <= p.total("preloaded_bytes_total") / SIZE <= 1000 - 64
    assert all(w.metrics()["acached_preloaded_bytes_total"] for w in p.workers)

    p.fuse.started.process.terminate()  # releases its pages and its grants
    p.fuse.started.process.wait()
    p.wait_reported(1000 * SIZE)
    p.cluster.fs("free", "/")
    p.wait_reported(0)
    p.fuse = p.cluster.fuse_node("another")
    p.read(train[:80])
    assert p.fetched("train", 1640 * SIZE) <= 1800 * SIZE


def test_two_jobs_in_unlisted_trees(p):
    a, b = p.put("a", 300, 1), p.put("b", 1, 300)
    p.put("c", 1, 10)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(p.read, (a[:110], b[:110])))
    for top in "ab":
        p.fetched(top, 300 * SIZE)
    assert (p.proxy.gets(), p.started()) == (600, 2)


def test_what_starts_nothing(p):
    scan, few, off, control = (p.put(top, 1, 300)
                               for top in ("scan", "few", "off", "control"))
    thin = p.put("thin", 1, 300, 100)
    p.put("thin/0000/large", 1, 1, MIB)
    p.cluster.mount_s3("/off", p.bucket.name, p.proxy.endpoint,
                       "--option", "acached.preload=false")
    p.cluster.fs("du", "/")
    p.read(sorted(scan)[:150] + few[:63] * 2 + thin[:100])
    p.read(off[:100], mount="off")
    p.read(control[:100])  # Each worker reports its reads in order.
    p.fetched("control", 300 * SIZE)
    assert (p.proxy.gets() - len(p.gets("scan")),
            p.started()) == (63 + 100 + 100 + 300, 1)


def test_reads_are_reported_only_while_preloading_is_on(p):
    def read_and_count(names):
        before = p.reports()
        p.read(names, mount="off")
        p.cluster.wait_idle()
        return p.reports() - before

    def wait_until(is_reported):
        wait_for("the workers know the option", lambda: is_reported == bool(
            read_and_count([next(names) for _ in range(20)])), every=0.5)

    names = iter(sorted(p.put("set", 1, 600, 100)))
    large = p.put("large", 1, 1, 20 * MIB)
    p.cluster.mount_s3("/off", p.bucket.name, p.proxy.endpoint,
                       "--option", "acached.preload=false")
    assert read_and_count(large + [next(names) for _ in range(100)]) == 0
    p.cluster.fs("updateMount", "/off", "--option", "acached.preload=true")
    wait_until(True)
    p.cluster.fs("updateMount", "/off", "--option", "acached.preload=false")
    wait_until(False)


def test_reads_that_have_paid_are_not_reported(p):
    names = p.put("set", 1, 600)
    p.list()
    p.read(names[:80])
    p.fetched("set", 600 * SIZE)
    p.read(names[80:400])
    p.cluster.wait_idle()
    before = p.reports()
    p.read(names[400:])
    p.cluster.wait_idle()
    assert (p.reports(), p.proxy.gets()) == (before, 600)


def test_opens_and_the_kernels_excess_pay_for_nothing(p):
    sample, control = p.put("sample", 1, 900), p.put("control", 1, 300)
    headers = p.put("headers", 1, 200, 200 * KIB)
    records, = p.put("records", 1, 1, 32 * MIB)
    p.list()
    p.read(sample[:80])
    p.fetched("sample", 790 * SIZE)
    for name in sorted(sample)[:100]:
        open(p.fuse.at("s3", name), "rb").close()
    for name in headers[:80]:  # 0.8 %, but the kernel reads 3.2 %
        with open(p.fuse.at("s3", name), "rb", buffering=0) as f:
            f.read(4 * KIB)
    with open(p.fuse.at("s3", records), "rb", buffering=0) as f:
        for at in random.Random(1).sample(range(32 * MIB), 160):
            os.pread(f.fileno(), 2000, at)  # 1 %, in 2.9 % of the pages
    p.read(control[:100])  # Each worker reports its reads in order.
    p.fetched("control", 300 * SIZE)
    assert (len(p.gets("sample")) <= 800, p.started()) == (True, 2)


def test_files_that_are_read_in_small_steps_count_in_full(p):
    names = p.put("set", 1, 750, 20 * KIB)
    p.list()
    for name in names[:80]:
        with open(p.fuse.at("s3", name), "rb", buffering=0) as f:
            while f.read(4 * KIB):
                pass
    assert p.fetched("set", 750 * 20 * KIB) == 750 * 20 * KIB


def test_one_large_file(p):
    name, = p.put("large", 1, 1, 64 * MIB)
    record = 16 * KIB
    offsets = random.Random(1).sample(range(0, 64 * MIB, record), 600)
    with open(p.fuse.at("s3", name), "rb", buffering=0) as f:
        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_RANDOM)
        for at in offsets[:120]:
            assert (os.pread(f.fileno(), record, at) ==
                    p.contents[name][at:at + record])
        wait_for("a part is preloaded",
                 lambda: p.total("preloaded_bytes_total") >= 8 * MIB)
        assert p.fetched("large", 0) <= 120 * (128 * KIB + 10 * record)
        with mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as m:
            m.madvise(mmap.MADV_RANDOM)
            for at in offsets[120:]:
                assert m[at:at + record] == p.contents[name][at:at + record]
    p.fetched("large", 64 * MIB)
    p.read([name])
    assert sum(p.gets("large")) == 64 * MIB


def test_a_few_dozen_faults_preload_a_mapped_file(p):
    name, = p.put("tokens", 1, 1, 16 * MIB)
    with open(p.fuse.at("s3", name), "rb") as f, \
            mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as m:
        for at in random.Random(1).sample(range(MIB, 16 * MIB, 384 * KIB), 36):
            assert m[at] == p.contents[name][at]
    assert p.fetched("tokens", 16 * MIB) == 16 * MIB


def test_policies_and_permissions_hold(p):
    names = p.put("set", 1, 300)
    for top in ("never", "private", "quota"):
        p.put("set/0000/0100" + top, 1, 10)
    p.list()
    p.cluster.fs("updateMount", "/s3", "--writable")
    p.cluster.fs("setReplication", "--max", "0", "/s3/set/0000/0100never")
    p.cluster.fs("chmod", "744", "/s3/set/0000/0100private")
    p.cluster.fs("setQuota", "/s3/set/0000/0100quota", "1K")
    p.read(names[:100])
    assert p.fetched("set", 300 * SIZE) == 300 * SIZE


def test_only_what_fits_is_fetched(cluster, bucket):
    p = Preloading(cluster, bucket, "--set", "worker.capacity=16M")
    used = p.put("used", 1, 100, 100 * KIB)
    names = p.put("set", 1, 700, 100 * KIB)
    p.list()
    p.read(sorted(used) + names[:100])
    p.fetched("set", 16 * MIB)
    cluster.wait_idle()
    assert p.total("preloaded_bytes_total") <= 48 * MIB - 164 * 100 * KIB
    p.read(names[100:])
    cluster.wait_idle()
    # Only preloaded files that have yielded to a miss are fetched twice.
    displaced = p.total("evicted_unread_bytes_total") // (100 * KIB)
    assert p.proxy.gets() <= 800 + displaced
    assert p.started() == 1


def test_a_subset_displaces_its_unread_neighbours(cluster, bucket):
    p = Preloading(cluster, bucket, "--set", "worker.capacity=16M")
    subset = p.put("set", 1, 800, 100 * KIB)[:200]
    p.list()
    p.read(subset[:100])
    p.fetched("set", 32 * MIB)
    p.read(subset[100:])
    cluster.wait_idle()
    assert p.total("evicted_unread_bytes_total")
    for name in subset[100:]:
        workers = cluster.fs_json("explain", "/s3/" + name)["workers"]
        assert any(w["complete"] for w in workers), name


def test_a_load_keeps_what_was_preloaded(cluster, bucket):
    p = Preloading(cluster, bucket, "--set", "worker.capacity=16M")
    names = p.put("set", 1, 300, 100 * KIB)
    others = p.put("other", 1, 400, 100 * KIB)
    p.list()
    p.read(names[:100])
    p.fetched("set", 24 * MIB)
    cluster.fs("load", "/s3/set")
    p.read(sorted(others))
    cluster.wait_idle()
    before = p.proxy.gets()
    p.read(names)
    assert p.proxy.gets() == before


@pytest.mark.parametrize("frame, most", [(KIB, 300), (8 * KIB, 1000)])
def test_large_files_pay_for_few_small_ones(p, frame, most):
    videos = p.put("set", 1, 300, 64 * KIB)
    p.put("set/0000/0000frames", 1, 1500, frame)
    p.list()
    p.read(videos[:100])
    wait_for("the preload", lambda: p.proxy.gets() >= 300)
    p.fetched("set", 0)
    assert p.proxy.gets() <= most


def test_idle_data_gives_way(cluster, bucket):
    p = Preloading(cluster, bucket, "--set", "worker.capacity=16M",
                   "--set", "worker.idle-time=2s")
    old = p.put("old", 1, 80, MIB)
    names = p.put("set", 1, 300, 64 * KIB)
    p.list()
    p.read(sorted(old))
    idle_at = time.monotonic() + 3
    wait_for("the old data is idle", lambda: time.monotonic() > idle_at)
    p.read(names[:100])
    assert p.fetched("set", 300 * 64 * KIB) == 300 * 64 * KIB


@pytest.mark.skipif(not kernels.has("PASSTHROUGH"), reason="needs Linux 6.9")
def test_preloaded_files_get_passthrough_once_reads_have_paid(p):
    names = p.put("set", 1, 300, 64 * KIB)
    p.list()
    p.read(names[:80])
    p.fetched("set", 300 * 64 * KIB)
    p.wait_reported(300 * 64 * KIB)
    p.read(names[-20:] * 2)
    used = 'acached_fuse_passthrough_total{outcome="used"}'
    assert p.fuse.metrics("fuse")[used] >= 20
    p.read(names[80:-20])
    assert p.fuse.metrics("fuse")[used] >= 150


def test_preloading_pauses_while_the_storage_throttles(p):
    def is_throttled():
        return any(r["fault"] == "storage_throttled"
                   for r in p.cluster.report()["health"]["reasons"])

    def read_until_throttled():
        p.read([next(others)])
        return is_throttled()

    train = p.put("train", 10, 100)
    others = iter(sorted(p.put("other", 1, 200)))
    p.list()
    p.read(train[:80])
    before = p.fetched("train", 790 * SIZE)
    p.proxy.inject({"fault": "status", "key": "/other/", "every": 2})
    wait_for("throttling", read_until_throttled, 120)
    for name in train[80:110]:
        p.read([next(others), name])
    assert p.fetched("train", 0) <= before + 30 * SIZE
    p.proxy.clear()
    wait_for("its end", lambda: not is_throttled(), 120, 1)
    for name in train[110:]:
        p.read([name])
        if "preload resumed" in p.cluster.log_text():
            break
    p.fetched("train", 1000 * SIZE)
    p.read(train)
    assert len(p.gets("train")) < 1.05 * len(train)
