"""Injects every fault of fault_cases.py into S3 at the same time, each on its
own object, and checks that reads succeed again when the fault has ended.
"""

import concurrent.futures
import os

import acached
import s3proxy
from fault_cases import CASES
from fault_table import FaultRow


class Stage:
    """A cluster with a mount for each set of options."""

    def __init__(self, cluster, bucket, rows):
        self.cluster = cluster
        self.bucket = bucket
        self.proxies = {}
        self.tops = {}
        for i in range(30):  # or its time would list the rows
            bucket.put("list/file-%d" % i, b"")
        for r in rows:
            if r.kind != "head":
                bucket.put(r.key, r.body)
            if r.alone:
                self.proxies[r] = s3proxy.S3Proxy(bucket.server.endpoint)
        faults = [r.fault() for r in rows if not r.alone]
        cluster.start()
        for r in rows:
            self.mount(r)
            if r.kind == "head":
                bucket.put(r.key, r.body)
            if r.kind == "get":
                os.listdir(os.path.join(self.tops[r], r.dir))
        bucket.proxy.inject(*faults)

    def proxy(self, row):
        return self.proxies.get(row, self.bucket.proxy)

    def mount(self, row):
        # Each connection that another row has kept would cost one more reset,
        # and names that other rows look up have directories listed.  If the
        # mount serves another row's request meanwhile, a 429 or 503 does not
        # count as an attempt, and the backoff starts over.  If rows happen to
        # run in order, read-ahead would fetch the objects of later ones.
        own = row.kind != "get" or row.injected["fault"] == "reset" or \
            row.injected.get("status") in (429, 503)
        name = row.dir.replace("/", "-") if own else \
            "with-" + "-".join(row.options)
        top = self.cluster.at(name)
        known = top in self.tops.values()
        self.tops[row] = top
        if known:
            return
        more = [w for o in (*row.options, "acached.preload=false")
                for w in ("--option", o)]
        if row.alone and row.kind == "any":
            self.proxy(row).inject(row.fault())
        self.cluster.mount_s3("/" + name, self.bucket.name,
                              self.proxy(row).endpoint, *more)
        if row.kind == "list":
            # A lookup or a stat would list it.
            os.listdir(os.path.join(top, "list"))
            os.close(os.open(os.path.join(top, row.dir), os.O_PATH))
            self.proxy(row).reset()
            self.proxy(row).inject(row.fault())

    def close(self):
        for p in self.proxies.values():
            p.close()


def test_each_row_of_the_table_is_true(cluster, bucket):
    rows = [FaultRow(i, case) for i, case in enumerate(CASES)]
    stage = Stage(cluster, bucket, rows)
    wrong, twice = [], []
    try:
        with concurrent.futures.ThreadPoolExecutor(len(rows)) as pool:
            seen = list(pool.map(lambda r: r.run(stage.tops[r]), rows))
        for r, (sees, took) in zip(rows, seen):
            n = r.count(stage.proxy(r))
            print("%-50s %-10s %6.2f s %3d" % (r.what, sees, took, n))
            if not r.is_true(sees, took, n):
                found = twice if r.is_true_twice(sees, took, n) else wrong
                found.append("%s: %s after %.2f s, %d requests" %
                             (r.what, sees, took, n))
        for r in rows:
            stage.proxy(r).clear()
        for r in rows:
            acached.wait_for("the end of: " + r.what, lambda r=r: r.run(
                stage.tops[r])[0] in ("the bytes", "the names"), 10, 0.1)
    finally:
        stage.close()
    assert not wrong, "\n".join(wrong)
    # One pause lets the kept EIO expire for all rows that fail at that time,
    # but the slowest rows fail seconds later.
    failing = sum((r.kind, r.sees) == ("get", "EIO") for r in rows)
    assert len(twice) < failing, "EIO is not kept:\n" + "\n".join(twice)
