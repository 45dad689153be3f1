"""A path costs one round trip of small requests for each unknown component, and
its directories get the times that listings would give them."""

import collections
import concurrent.futures
import os
import random
import threading
import time

import pytest

import acached
from amazon_s3 import S3Error
from counting_s3 import FILLED_AT, CountingS3

COUNTED_FILES = 10
LINKS = ("--writable", "--option", "acached.links-and-dirs=true")
# These sort differently as names and as keys of directories.
NAMES = ["a", "a-1", "a-1-x", "a.b", "a0", "b", "b c", "z"]


@pytest.fixture
def s3():
    with CountingS3() as server:
        yield server


def mount(cluster, s3, *tops, options=()):
    cluster.start()
    for top in tops:
        cluster.fs("mount", "/" + top, "s3://" + s3.name, *options,
                   *acached.s3_options(s3.endpoint))
    s3.requests.clear()


def listings(s3):
    return [(q.query["prefix"], int(q.query["max-keys"]))
            for q in s3.requests if q.operation == "list"]


def put_at(s3, key, data, seconds):
    s3.now = lambda: seconds
    s3.put(key, data)


def generate(s3, r, path, depth, times):
    """Stores a directory, and returns the time that it should have."""
    def put(key, data):
        seconds = r.randrange(10**9, 2 * 10**9)
        put_at(s3, key, data, seconds)
        return seconds

    entries = {}  # by key
    for name in r.sample(NAMES, r.choice([0, 1, 2, 4]) if depth else 0):
        entries[name + "/"] = generate(s3, r, path + "/" + name, depth - 1,
                                       times)
    for _ in range(r.choice([0, 0, 1, 3, 9, 10, 11, 30])):
        name = r.choice(["", *NAMES]) + r.choice(
            ["", "-1", ".%d" % r.randrange(99), str(r.randrange(99))])
        if name and name + "/" not in entries:
            entries[name] = put(path + "/" + name, r.choice([b"", b"x"]))
    links = [put(path + "/" + name + ".rclonelink", b"/")
             for name in sorted(r.sample(NAMES, r.choice([0, 0, 0, 2])))
             if not entries.keys() & {name, name + "/"}]
    if not (entries or links) or r.random() < 0.3:
        times[path] = put(path + "/", b"")
    if links:
        times[path] = max(links)
    if r.random() < 0.1:
        put(path, b"")
    keys = sorted(entries)[:COUNTED_FILES]
    files = next((i for i, k in enumerate(keys) if k[-1] == "/"), len(keys))
    if keys:
        times[path] = max(entries[key] for key in keys[:files or 1])
    return times[path]


@pytest.mark.parametrize("seed", range(int(os.environ.get("TIME_SEEDS", 2))))
def test_samples_and_listings_give_the_same_times(cluster, s3, seed):
    r, times = random.Random(seed), {}
    for i in range(25):
        generate(s3, r, "t/%d" % i, 3, times)
    mount(cluster, s3, "path", "walk", "tree", options=LINKS)
    cluster.fs("loadMetadata", "-R", "/tree")
    list(os.walk(cluster.at("walk")))
    paths = r.sample(sorted(times), len(times))
    for top in "path", "walk", "tree", "path":
        assert {p: os.stat(cluster.at(top, p)).st_mtime for p in paths} == times
        list(os.walk(cluster.at(top)))


@pytest.mark.parametrize("options", [(), LINKS], ids=["ro", "rw"])
def test_a_component_takes_one_round_trip(cluster, s3, options):
    """The storage answers neither request for a name before it has both."""
    def meet(q):
        name = q.key or q.query["prefix"][:-1]
        if name in barriers:
            barriers[name].wait(acached.PATIENCE_S)

    s3.fill({"top/%s/%s/%d.jpg" % (b, c, i): b"x" for b in ("b", "v1.0")
             for c in ("c", "001.bird") for i in range(50)} |
            {"top/v1.0/001.bird/_SUCCESS": b""})
    mount(cluster, s3, "m", options=options)
    barriers = {name: threading.Barrier(2) for name in (
        "top/v1.0", "top/v1.0/001.bird", "top/v1.0/001.bird/_SUCCESS")}
    s3.before = meet
    assert not os.stat(cluster.at("m/top/v1.0/001.bird/_SUCCESS")).st_size
    assert os.stat(cluster.at("m/top/b/c/37.jpg")).st_size == 1
    assert not any(b.broken for b in barriers.values())
    heads = collections.Counter(q.key for q in s3.requests if q.key)
    assert heads.keys() <= {*barriers, "top/b", "top/b/c", "top/b/c/37.jpg"}
    assert "top/b/c/37.jpg/" not in dict(listings(s3))
    # The second lookup in `top` lists that directory.
    assert {p for p, keys in listings(s3) if keys > 20} <= {"top/"}


def test_a_small_directory_is_known_from_its_sample(cluster, s3):
    s3.fill({"top/%d/%s" % (i, name): b"x" for i in range(100)
             for name in ("a", "sub/b")})
    mount(cluster, s3, "m")
    assert os.stat(cluster.at("m/top/7/sub/b")).st_size == 1
    assert os.listdir(cluster.at("m/top/7")) == ["a", "sub"]
    assert listings(s3) == [("top/", 20), ("top/7/", 20)]


def test_refused_samples_are_not_repeated(cluster, s3):
    def need_delimiter(q):
        if q.operation == "list" and "delimiter" not in q.query:
            raise S3Error(403, "AccessDenied")

    s3.fill({"%d/f" % i: b"x" for i in range(10)})
    mount(cluster, s3, "m")
    s3.before = need_delimiter
    for i in range(10):
        assert os.stat(cluster.at("m/%d" % i)).st_mtime == FILLED_AT
    assert len([q for q in s3.requests if q.status == 403]) == 2


def refuse(q):
    raise S3Error(503, "ServiceUnavailable")


@pytest.fixture(params=["refuse", "stall"])
def fault(request):
    end = threading.Event()
    yield refuse if request.param == "refuse" else lambda q: end.wait()
    end.set()


@pytest.mark.parametrize("way", ["known", "unknown", "walked"])
def test_one_key_stands_in_for_a_failed_listing(cluster, s3, fault, way):
    top = "img" if way != "unknown" else "top/img"
    for i in range(30):
        put_at(s3, "%s/%02d.jpg" % (top, i), b"x", 10**9 + i)
    mount(cluster, s3, "m")
    if way == "walked":
        os.listdir(cluster.at("m"))
    s3.before = lambda q: (q.query.get("prefix") == top + "/" and
                           q.query["max-keys"] != "1" and fault(q))
    for _ in range(3):
        assert os.stat(cluster.at("m", top)).st_mtime == 10**9
    assert listings(s3).count((top + "/", 1)) == 1
    assert os.stat(cluster.at("m", top, "29.jpg")).st_size == 1


def test_a_time_is_invented_only_once_and_after_ten_seconds(cluster, s3):
    def seconds_of_open(i):
        began = time.monotonic()
        assert os.stat(cluster.at("m/img/%d" % i)).st_size == 1
        return time.monotonic() - began

    end = threading.Event()
    s3.fill({"img/%d" % i: b"x" for i in range(30)})
    mount(cluster, s3, "m")
    s3.before = lambda q: q.query.get("prefix") == "img/" and end.wait()
    try:
        with concurrent.futures.ThreadPoolExecutor() as pool:
            assert max(pool.map(seconds_of_open, range(2))) > 9
        assert seconds_of_open(2) + seconds_of_open(3) < 9
    finally:
        end.set()
    acached.wait_for("the real time", lambda: os.stat(
        cluster.at("m/img")).st_mtime == s3.objects["img/0"].modified)


@pytest.mark.parametrize("content", [b"", b"x"])
@pytest.mark.parametrize("listed", [False, True])
def test_a_refreshed_directory_may_have_become_an_object(cluster, s3, content,
                                                         listed):
    s3.put("d/f", b"x")
    mount(cluster, s3, "m")
    if listed:
        cluster.fs("ls", "/m/d")
    s3.delete("d/f")
    s3.put("d", content)
    assert cluster.fs("ls", "-f", "/m/d").stdout.startswith("-")
    s3.delete("d")
    s3.put("d/g", b"x")
    assert "/m/d" in cluster.fs("ls", "-f", "/m/d").stdout
