"""Read-ahead across small files, with requests counted at the proxy."""

import collections
import concurrent.futures
import http.client
import os
import random

import acached
import pytest
import scoped_tokens

SIZE = 8 << 10
FILES = 240


class Tree:
    def __init__(self, cluster, bucket):
        self.cluster, self.bucket, self.proxy = cluster, bucket, bucket.proxy
        self.contents = {}

    def put(self, names, size=SIZE):
        s3 = http.client.HTTPConnection(self.bucket.server.endpoint[7:])
        for name in names:
            self.contents[name] = random.randbytes(size)
            s3.request("PUT", "/%s/%s" % (self.bucket.name, name),
                       self.contents[name])
            response = s3.getresponse()
            assert (response.status, response.read()) == (200, b"")
        s3.close()
        return names

    def start(self, *options, workers=2, worker=(), fuse=()):
        self.master = self.cluster.master_node(
            "--set", "master.http=127.0.0.1:0")
        self.workers = [self.cluster.worker_node("w%d" % i, *worker)
                        for i in range(workers)]
        self.cluster.wait_workers(workers)
        self.cluster.mount_s3("/s3", self.bucket.name, self.proxy.endpoint,
                              *("--option=" + o for o in options))
        self.cluster.fs("ls", "-R", "/s3")
        self.fuse = self.cluster.fuse_node("fuse", *fuse)

    def read(self, names, size=-1):
        for name in names:
            with open(self.fuse.at("s3", name), "rb", buffering=0) as f:
                data = f.read(size)
            assert (data or not size) and self.contents[name].startswith(data)

    def gets(self):
        self.cluster.wait_idle()
        return collections.Counter(
            entry[1].split("/", 2)[2] for entry in self.proxy.log("get"))

    def wait_fetched(self, names):
        acached.wait_for("%d files are fetched" % len(names),
                         lambda: self.gets().keys() >= set(names))

    def follow(self, names, lead=12, size=-1):
        """Reads all, and requires each to be fetched early, except at first."""
        self.read(names[:lead], size)
        while lead < len(names):
            self.wait_fetched(names[:2 * lead])
            self.read(names[lead:2 * lead], size)
            lead *= 2

    def guessed(self):
        return sum(w.metrics()["acached_guessed_files_total"]
                   for w in self.workers)

    def listings(self):
        return self.master.metrics("master").get(
            'acached_rpc_calls_served_total{call="list"}', 0)


@pytest.fixture
def tree(cluster, bucket):
    return Tree(cluster, bucket)


def hashed(top="set"):
    return sorted("%s/%016x.jpg" % (top, random.Random(i).getrandbits(64))
                  for i in range(FILES))


ORDERS = {
    "names": (hashed(), 1),
    "numbers": (["set/%d.jpg" % i for i in range(FILES)], 1),
    "every fourth": (hashed(), 4),
    "folders": (["set/c%02d/%d.jpg" % divmod(i, 5) for i in range(FILES)], 1),
}


@pytest.mark.parametrize("order", ORDERS)
def test_files_in_order_are_fetched_early_and_once(tree, order):
    names, step = ORDERS[order]
    tree.put(names + ["unread/%d.jpg" % i for i in range(5)])
    tree.start()
    tree.follow(names[::step])
    assert tree.gets() == collections.Counter(names[::step])


@pytest.mark.parametrize("case", ["dataset", "token", "full cache", "limit"])
def test_other_setups_read_ahead_too(tree, case, monkeypatch):
    if case == "token":
        scoped_tokens.restrict_mountpoints(monkeypatch, "/s3")
    names = tree.put(hashed(), 200 << 10 if case == "full cache" else SIZE)
    tree.start(*["acached.background-requests=2"] * (case == "limit"),
               worker=("--set", "worker.capacity=16M") * (case == "full cache"),
               fuse=("-o", "dataset") * (case == "dataset"))
    tree.follow(names)
    assert tree.gets() == collections.Counter(names)


def test_a_job_that_stops_has_fetched_at_most_three_times_as_much(tree):
    names = tree.put(hashed())
    tree.start()
    tree.read(names[:20])
    tree.wait_fetched(names[:50])
    assert tree.gets().keys() <= set(names[:60])


def test_guesses_keep_to_the_limit_on_background_requests(tree):
    names = tree.put(hashed())
    tree.start("acached.background-requests=4")
    tree.proxy.inject(*({"fault": "stall", "key": n} for n in names[40:100]))
    tree.read(names[:40])
    acached.wait_for("four requests are held", lambda: tree.proxy.held() >= 4)
    tree.read(names[:40])
    assert tree.proxy.held() == 4
    tree.proxy.release()


@pytest.mark.parametrize("size", [4096, 0])
def test_headers_of_small_files_are_fetched_early_and_once(tree, size):
    """`wc -c` reads nothing, but its open fetches the file."""
    names = tree.put(hashed()[:60], 300_000)
    tree.start()
    tree.follow(names, size=size)
    assert tree.gets() == collections.Counter(names)


@pytest.mark.parametrize("size", [4096, 0])
def test_headers_of_large_files_among_small_ones_stay_cheap(tree, size):
    names = hashed()[:40]
    large = tree.put(names[2::10], 5 << 20)
    small = tree.put([n for n in names if n not in large], 1 << 20)
    tree.start()
    tree.read(names[:20], size)
    tree.wait_fetched(small)
    assert not tree.gets().keys() & set(large[2:])
    tree.read(names[20:], size)
    assert tree.gets() == collections.Counter(names)


@pytest.mark.parametrize("case", ["stat", "off", "never"])
def test_what_fetches_nothing_ahead(tree, case):
    names = tree.put(hashed()[:60], 200 << 10)
    control = tree.put(hashed("x")[:60])
    tree.start()
    if case == "off":
        tree.cluster.mount_s3("/s3/off", tree.bucket.name, tree.proxy.endpoint,
                              "--option=acached.preload=false")
        tree.contents |= {"off/" + n: tree.contents[n] for n in names}
    elif case == "never":
        tree.cluster.fs("setReplication", "--max", "0", "/s3/set")
    if case == "stat":
        assert all(os.stat(tree.fuse.at("s3", n)).st_size for n in names[:30])
    else:
        tree.read(["off/" * (case == "off") + n for n in names[:30]])
    tree.follow(control, lead=24)
    assert tree.gets().keys() == {*control, *names[:30 * (case != "stat")]}


def test_a_warm_epoch_lists_nothing(tree):
    names = tree.put(hashed())
    tree.start()
    tree.follow(names)
    before = tree.listings(), tree.guessed()
    tree.read(names)
    assert (tree.listings(), tree.guessed()) == before


@pytest.mark.parametrize("status, code", [
    (403, "InvalidObjectState"), (403, "AccessDenied"), (500, "InternalError")])
def test_a_failed_guess_troubles_nobody(tree, status, code):
    names = tree.put(hashed())
    tree.start()
    tree.proxy.inject({"fault": "status", "status": status, "key": names[30],
                       "code": code})
    tree.read(names[:15])
    tree.wait_fetched(names[30:31])
    tree.read(names[15:30])
    tree.follow(names[31:], lead=48)
    assert tree.gets()[names[30]] <= 2
    assert not [line for line in tree.cluster.log_text().splitlines()
                if "level=warn" in line and "retrying" not in line]


def test_files_that_cannot_be_fetched_are_skipped(tree):
    names = tree.put(hashed())
    archived = names[30:37] + names[40::6]
    tree.start()
    tree.proxy.inject(*({"fault": "status", "status": 403, "key": name,
                         "code": "InvalidObjectState"} for name in archived))
    tree.follow([n for n in names if n not in archived])
    assert tree.gets().keys() == set(names)
    assert max(tree.gets().values()) <= 2


def test_a_reader_outlasts_the_errors_of_its_guess(tree):
    names = tree.put(hashed()[:40])
    tree.start()
    tree.proxy.inject(*({"fault": "status", "status": 500, "key": name,
                         "code": "InternalError", "count": 3}
                        for name in names[3:8]))
    tree.read(names)
    assert tree.guessed() and tree.gets()[names[3]] == 4


def test_stalled_guesses_hold_up_no_other_read(tree):
    def limit():
        return tree.workers[0].metrics()["acached_ufs_requests_limit"]

    names = tree.put(hashed()[:40])
    flaky, other = tree.put(["flaky", "other"])
    tree.start("s3.timeout=600s", workers=1)
    tree.proxy.inject({"fault": "status", "status": 500, "key": flaky,
                       "count": 6},
                      *({"fault": "stall", "key": name} for name in names[8:]))
    tree.read([flaky])
    assert limit() == 1
    tree.read(names[:8])
    acached.wait_for("the guesses have all slots",
                     lambda: tree.proxy.held() >= limit())
    with concurrent.futures.ThreadPoolExecutor() as pool:
        try:
            pool.submit(tree.read, [other]).result(acached.PATIENCE_S)
        finally:
            tree.proxy.clear()
            tree.proxy.release()
