"""The time of a directory in an object store is the same whether or not it has
been listed, and costs at most one page of a listing."""

import calendar
import concurrent.futures
import contextlib
import os
import pathlib
import subprocess

import pytest

import acached
import s3proxy
from amazon_s3 import AmazonS3
from fuse_counters import cost_of
from pages import Pages

STEPS = (800, 900, 1000)
PAGES_TIME = calendar.timegm((2026, 11, 23, 5, 0, 0))
# A flat checkpoint, one without a file at its top, and one whose first
# subdirectory is empty and has a marker.
LAYOUTS = {"flat": "%d/weights", "nested": "%d/state/ocdbt/weights",
           "sparse": "%d/assets/"}
profiles = pytest.mark.parametrize("profile", ["general", "dataset"])


def start(cluster, bucket, *more):
    cluster.start("--ufs", bucket.uri,
                  *acached.s3_options(bucket.proxy.endpoint), *more)
    bucket.proxy.reset()


def stored_time(bucket, key):
    found = bucket.s3.list_objects_v2(Bucket=bucket.name, Prefix=key)
    return found["Contents"][0]["LastModified"].timestamp()


def put_later(bucket, key, earlier):
    """Returns the object's time, which is after `earlier`."""
    def is_later():
        bucket.put(key, b"" if key.endswith("/") else b"x")
        return stored_time(bucket, key) > earlier
    acached.wait_for("a later time", is_later, every=0.2)
    return stored_time(bucket, key)


@pytest.fixture
def saved(bucket):
    """{directory: the time of its file or marker}"""
    times, last = {}, 0
    for step in STEPS:
        bucket.put("sparse/%d/state/weights" % step, b"x")
        for name, layout in LAYOUTS.items():
            times["%s/%d" % (name, step)] = put_later(
                bucket, name + "/" + layout % step, last)
        last = max(times.values())
    return times


def times_of(cluster, names):
    found = {name: os.stat(cluster.at(name)) for name in names}
    assert all(s.st_ctime_ns == s.st_mtime_ns for s in found.values())
    return {name: s.st_mtime for name, s in found.items()}


def listings(bucket):
    """The requests that list a directory, not those that look up a name."""
    return [e[1] for e in bucket.proxy.log("list") if "max-keys=1000" in e[1]]


@profiles
def test_stat_gives_the_time_that_a_listing_would(clusters, bucket, saved,
                                                  profile):
    """The first cluster knows the directories from lookups.  The second knows
    them from their parents, and has checked their permissions."""
    for name in "looked up", "listed":
        cluster = clusters(name[:2])
        start(cluster, bucket, "-o", profile)
        root = times_of(cluster, [""])
        for layout in LAYOUTS if name == "listed" else ():
            assert len(os.listdir(cluster.at(layout))) == len(STEPS)
            assert not os.path.exists(cluster.at(layout, "800/missing"))
        assert times_of(cluster, saved) == saved
        subprocess.run(["ls", "-R", cluster.mountpoint], check=True,
                       stdout=subprocess.DEVNULL)
        assert times_of(cluster, saved) == saved
        assert times_of(cluster, [""]) == root
        cluster.stop()


@profiles
def test_every_way_to_stat_gets_the_time(cluster, bucket, profile):
    def by_descriptor(path, flags):
        fd = os.open(path, flags)
        try:
            return os.fstat(fd).st_mtime
        finally:
            os.close(fd)

    def by_link(path):
        os.symlink(path, cluster.dir + "/link")
        return os.stat(cluster.dir + "/link").st_mtime

    def by_command(path, *argv):
        return int(subprocess.check_output(["stat", "-c%Y", *argv], cwd=path))

    ways = [lambda p: os.stat(p + "/").st_mtime,
            lambda p: os.lstat(p + "/.").st_mtime,
            lambda p: os.stat(p + "/sub/..").st_mtime,
            lambda p: by_descriptor(p, os.O_RDONLY),
            lambda p: by_descriptor(p, os.O_PATH),
            lambda p: by_command(p, "."),
            lambda p: by_command(p, "../d"),
            by_link]
    for i in range(len(ways)):
        bucket.put("%d/d/sub/f" % i, b"x")
    put_later(bucket, "clock", stored_time(bucket, "%d/" % (len(ways) - 1)))
    start(cluster, bucket, "-o", profile)
    for i, way in enumerate(ways):
        assert int(way(cluster.at("%d/d" % i))) == int(
            stored_time(bucket, "%d/" % i)), i


def test_tools_sort_and_select_by_the_time(cluster, bucket):
    """Each tool has a tree of its own, and is the first to look at it."""
    def output(top, *argv):
        return subprocess.check_output(argv, cwd=top, text=True).split()

    def by_age(entries):
        ordered = sorted(entries, key=lambda e: e.stat().st_mtime)
        return [e.name for e in ordered]

    tools = [lambda top: by_age(os.scandir(top)),
             lambda top: by_age(pathlib.Path(top).glob("*")),
             lambda top: output(top, "ls", "-rt"),
             lambda top: output(top, "ls", "-lrt", "--time-style=+")[7::6],
             lambda top: ["9"] + output(top, "find", "9", "10", "-prune",
                                        "-newer", "9/state/f")]
    last = 0
    for step in "9", "10":
        last = max(put_later(bucket, "%d/%s/state/f" % (i, step), last)
                   for i in range(len(tools)))
    start(cluster, bucket)
    for i, tool in enumerate(tools):
        assert tool(cluster.at(str(i))) == ["9", "10"], i


def test_a_rename_keeps_times_that_were_never_asked_for(cluster, bucket, saved):
    """The copies that move the objects are held, since they get new times."""
    start(cluster, bucket, "-o", "writable")
    bucket.proxy.inject({"fault": "stall", "kind": "put"})
    os.rename(cluster.at("flat/800"), cluster.at("flat/first"))
    os.rename(cluster.at("nested"), cluster.at("old"))
    expected = {"flat/first": saved["flat/800"], "old": saved["nested/1000"],
                **{"old/%d" % n: saved["nested/%d" % n] for n in STEPS}}
    assert {n: os.stat(cluster.at(n)).st_mtime for n in expected} == expected
    bucket.proxy.clear()


@pytest.fixture
def proxy(bucket):
    """Its faults can select a listing by its query."""
    proxy = s3proxy.S3Proxy(bucket.server.endpoint, more=["--storage", "s3"])
    with contextlib.closing(proxy):
        yield proxy


@pytest.mark.parametrize("keys", [20, 1000], ids=["sample", "page"])
def test_a_directory_is_renamed_and_removed_during_its_stat(
        cluster, bucket, proxy, monkeypatch, keys):
    def count():
        return len([e for e in proxy.log("list") if "max-keys=1000" in e[1]])

    # Overwrites freed memory, so that its use ends the master.
    monkeypatch.setenv("GLIBC_TUNABLES", "glibc.malloc.tcache_count=0:"
                       "glibc.malloc.perturb=165")
    bucket.put("d/f", b"x")
    cluster.start_writable(*acached.s3_options(proxy.endpoint),
                           storage=bucket.uri)
    master = cluster.child("master")
    if keys == 1000:
        os.listdir(cluster.mountpoint)
    proxy.inject({"fault": "stall", "kind": "put"},
                 {"fault": "stall", "kind": "list",
                  "key": "max-keys=%d" % keys},
                 {"fault": "stall", "kind": "list", "key": "delimiter"})
    with concurrent.futures.ThreadPoolExecutor() as pool:
        stat = pool.submit(os.path.isdir, cluster.at("d"))
        try:
            acached.wait_for("the listing", proxy.held)
            cluster.fs("mv", "/d", "/e")
            before = count()
            proxy.release()
            acached.wait_for("the source's listing", lambda: count() > before)
            cluster.fs("rm", "-R", "-f", "/e")
        finally:
            proxy.clear()
        stat.result(60)
    cluster.fs("persist", "/")
    assert cluster.child("master") == master


@profiles
def test_a_path_costs_one_listing_for_each_directory(cluster, bucket, profile):
    for key in "a/b/c/f", "l/m/n/f", "w/x/f", "w/y/f":
        bucket.put(key, b"x")
    start(cluster, bucket, "-o", profile)
    file = cluster.at("a/b/c/f")
    assert os.stat(file).st_size == 1 and os.access(file, os.R_OK)
    assert subprocess.check_output(["cat", file]) == b"x"
    subprocess.run(["stat", "c/f", "../b/./c/f"], cwd=cluster.at("a/b"),
                   check=True, stdout=subprocess.DEVNULL)
    before = listings(bucket)
    assert len(before) <= 3

    assert subprocess.check_output(["ls", cluster.at("l")]) == b"m\n"
    assert os.listdir(cluster.at("l")) == ["m"]
    assert len(listings(bucket)) <= len(before) + 3


@pytest.mark.parametrize("walk", [
    lambda top: subprocess.check_output(["find", top]),
    lambda top: list(os.walk(top))], ids=["find", "os.walk"])
def test_a_walk_costs_no_more_than_its_listings(clusters, bucket, walk):
    def list_only(top):
        for entry in list(os.scandir(top)):
            if entry.is_dir():
                list_only(entry.path)

    for i in range(12):
        bucket.put("t/%d/%d/f" % (i // 3, i), b"x")
    costs = []
    for name, how in ("a", list_only), ("b", walk):
        cluster = clusters(name)
        start(cluster, bucket)
        how(cluster.at("t"))
        costs.append(len(listings(bucket)))
        assert len(set(listings(bucket))) == costs[-1]
        cluster.stop()
    assert costs[1] <= costs[0]


def test_siblings_share_their_listings(cluster, bucket):
    names = ["run/%03d" % i for i in range(100)]
    for name in names:
        bucket.put(name + "/f", b"x")
    start(cluster, bucket)
    os.listdir(cluster.at("run"))
    times = times_of(cluster, names)
    assert len(listings(bucket)) < 20
    assert times == {n: os.stat(cluster.at(n, "f")).st_mtime for n in names}


@profiles
def test_a_busy_path_stops_sending_requests(cluster, bucket, profile):
    def use(n):
        for _ in range(n):
            assert os.access(cluster.at("a/b/f"), os.R_OK)

    bucket.put("a/b/f", b"x")
    start(cluster, bucket, "-o", profile, "--set", "fuse.http=127.0.0.1:0",
          "--set", "fuse.attr-ttl=1h")
    acached.wait_for("no requests", lambda: not cost_of(
        cluster, lambda: use(300)), every=0)
    assert len(listings(bucket)) <= 2


def test_a_dataset_keeps_pending_times_over_a_restart(cluster, bucket, saved):
    start(cluster, bucket, "-o", "dataset")
    for layout in LAYOUTS:
        os.listdir(cluster.at(layout))
    cluster.wait_restarted("fuse", cluster.kill("fuse"))
    assert times_of(cluster, saved) == saved


def test_a_refused_listing_does_not_fail_stat(cluster, bucket):
    bucket.put("d/f", b"x")
    start(cluster, bucket)
    bucket.proxy.inject({"fault": "status", "kind": "list", "status": 403,
                         "code": "AccessDenied"})
    for _ in range(10):
        assert os.path.isdir(cluster.at("d"))
    assert len(listings(bucket)) <= 2


def test_a_failing_listing_hides_no_file(cluster, bucket, proxy):
    """In an outage, a writable mount takes unknown names for missing."""
    names = ["d/%d" % i for i in range(3)]
    for name in names:
        bucket.put(name, b"x")
    cluster.start_writable(*acached.s3_options(proxy.endpoint),
                           "--option", "s3.attempts=1", storage=bucket.uri)
    proxy.inject({"fault": "status", "kind": "list", "key": "max-keys=1000",
                  "status": 500, "code": "InternalError"})
    assert [os.stat(cluster.at(name)).st_size for name in names] == [1] * 3


@pytest.mark.parametrize("subdirectories", [0, 1, 950, 1000])
def test_a_file_counts_by_its_place_among_the_keys(cluster, subdirectories):
    """A page of one directory has its files first, but a page of a tree not."""
    with AmazonS3() as s3:
        for i in range(subdirectories):
            s3.put("d/%04d/f" % i, b"x")
        s3.now = lambda: PAGES_TIME
        s3.put("d/z", b"x")
        cluster.start()
        for top in "stat", "page", "tree":
            cluster.mount_s3("/" + top, s3.name, s3.endpoint)
        cluster.fs("loadMetadata", "-R", "/tree")
        os.listdir(cluster.at("page"))
        (found,) = set(
            times_of(cluster, ["stat/d", "page/d", "tree/d"]).values())
        assert (found == PAGES_TIME) == (not subdirectories)
        cluster.stop()


@pytest.fixture
def pages():
    server = Pages(1000000, "")
    yield server
    server.close()


def mount_pages(cluster, pages, *more):
    cluster.start(*more)
    cluster.fs("mount", "/s3", "s3://bucket", "--option", "s3.anonymous=true",
               "--option", "s3.endpoint=" + pages.endpoint)


def test_stat_lists_only_the_start_of_a_large_directory(cluster, pages):
    mount_pages(cluster, pages)
    os.listdir(cluster.at("s3"))
    pages.requests = 0
    assert os.stat(cluster.at("s3/p")).st_mtime == PAGES_TIME
    cluster.stop()
    assert pages.requests == 1


@profiles
def test_a_listing_goes_on_from_the_page_of_its_stat(cluster, pages, profile):
    pages.n = 2500
    mount_pages(cluster, pages, "-o", profile)
    os.listdir(cluster.at("s3"))
    pages.requests = 0
    assert len(os.listdir(cluster.at("s3/p"))) == pages.n
    assert pages.requests == 3


def test_the_time_survives_forgetting(cluster, pages):
    pages.n, pages.suffix = 50000, "x" * 100
    mount_pages(cluster, pages, "--set", "master.memory-limit=8M")
    os.listdir(cluster.at("s3/t"))  # Its subdirectories are then listed too.
    names = ["s3/t/%05d" % i for i in range(50)] + ["s3/t"]
    assert set(times_of(cluster, names).values()) == {PAGES_TIME}
    assert cluster.report()["numbers"]["namespace_forgotten"]
    assert set(times_of(cluster, names[:3]).values()) == {PAGES_TIME}
