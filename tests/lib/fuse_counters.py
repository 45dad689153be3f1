"""Reads the counters of a mountpoint: FUSE requests and lease sessions."""

import os
import re
import time
import urllib.request

import acached


def settle(top):
    """Waits until all files have a ctime 2 s old, and can thus be cached."""
    newest = max(os.stat(os.path.join(w, n)).st_ctime
                 for w, _, names in os.walk(top) for n in names)
    time.sleep(max(0, newest + 2.1 - time.time()))


def metrics(cluster, role="fuse"):
    """{"name{labels}": value} of a role."""
    with open(glob_one(cluster.state, role, "address")) as f:
        at = dict(line.strip().split("=", 1) for line in f if "=" in line)
    with urllib.request.urlopen("http://%s/metrics" % at[role + ".http"],
                                timeout=30) as r:
        lines = r.read().decode().splitlines()
    return {k: float(v) for k, v in
            (line.rsplit(" ", 1) for line in lines
             if not line.startswith("#"))}


def glob_one(state, role, name):
    found = [os.path.join(w, name) for w, _, names in
             os.walk(os.path.join(state, role)) if name in names]
    assert len(found) == 1, found
    return found[0]


def requests(cluster):
    now = metrics(cluster)
    return {m.group(1): int(v) for k, v in now.items() for m in
            [re.match(r'acached_fuse_upcalls_total{kind="(\w+)"}', k)] if m}


def cost_of(cluster, what):
    """The FUSE requests that `what()` caused, by kind, omitting zero counts.
    RELEASEDIR is left out: the kernel sends it after closedir() has returned,
    so it may stem from an earlier listing."""
    before = requests(cluster)
    what()
    after = requests(cluster)
    return {k: v - before[k] for k, v in after.items()
            if v != before[k] and k != "releasedir"}


def wait_sessions(cluster, n, seconds=acached.PATIENCE_S):
    acached.wait_for("%d sessions" % n, lambda: cluster.report()["numbers"][
        "lease_sessions"] == n, seconds)
