"""The commands that set policies on paths: pin, setTtl, setReplication and
setQuota."""

import json
import os
import time

import pytest

import acached


@pytest.fixture
def c(cluster, tree):
    """A cluster with 64 MB of cache and a fully cached storage at /s."""
    cluster.start("--set", "worker.capacity=64M", mountpoint=False)
    cluster.fs("mount", "/s", "file://" + tree[0])
    cluster.source = tree[0]
    cluster.fs("load", "/s")
    acached.wait_for("all is reported", lambda: all(
        e["cached"] == "all" for e in entries(cluster, "/s/class0")
        if e["length"]))
    return cluster


def entries(c, path):
    return json.loads(c.fs("ls", "-R", "--json", path).stdout)


def rules(c, path):
    return json.loads(c.fs("stat", "--json", path).stdout)["rules"]


def refused(c, message, *words, status=1):
    p = c.fs(*words, check=False)
    assert p.returncode == status, p
    assert message in p.stderr, p.stderr
    assert len(p.stderr.splitlines()) <= 2, p.stderr


def first(c):
    return next(e["path"] for e in entries(c, "/s/class0")
                if e.get("cached") == "all" and e["length"])


def test_the_output_matches_alluxio(c):
    for words, text in (
            (("pin", "/s/class0"),
             "File '/s/class0' was successfully pinned.\n"),
            (("unpin", "/s/class0"),
             "File '/s/class0' was successfully unpinned.\n"),
            (("setTtl", "/s/class0", "60000"),
             "TTL of path '/s/class0' was successfully set to 60000 "
             "milliseconds, with expiry action set to FREE\n"),
            (("setTtl", "--action", "delete", "/s/class0", "1d"),
             "TTL of path '/s/class0' was successfully set to 86400000 "
             "milliseconds, with expiry action set to DELETE\n"),
            (("unsetTtl", "/s/class0"),
             "TTL of file '/s/class0' was successfully removed.\n"),
            (("setReplication", "-R", "--max", "2", "--min", "1", "/s/class0"),
             "Changed the replication level of /s/class0\n"
             "replicationMax was set to 2\nreplicationMin was set to 1\n")):
        assert c.fs(*words).stdout == text


def test_policies_are_inherited_shown_and_kept_over_a_restart(c):
    file = first(c)
    c.fs("pin", "/s/class0", "SSD", "hdd")
    c.fs("setQuota", "/s", "50M")
    c.fs("setReplication", "--max", "3", file)
    wanted = {"pin": {"tiers": ["ssd", "hdd"], "by": "/s/class0"},
              "copies": {"min": 0, "max": 3, "by": file},
              "quota": {"bytes": 50 << 20, "by": "/s"}}
    assert rules(c, file) == wanted
    text = c.fs("stat", file).stdout
    assert "pinned:     in ssd or hdd (from /s/class0)\n" in text
    assert "copies:     at most 3\n" in text
    assert "quota:      50.00MB of the cache (from /s)\n" in text
    pinned = c.fs("ls", "-R", "-p", "/s").stdout.splitlines()
    assert any(line.endswith(" " + file) for line in pinned)
    assert all("/s/class0" in line for line in pinned)
    c.kill_tree()
    c.start("--set", "worker.capacity=64M", mountpoint=False)
    assert rules(c, file) == wanted
    c.fs("unpin", file)
    assert "pin" not in rules(c, file)
    assert "pin" in rules(c, "/s/class0")


def test_a_pinned_file_is_freed_only_with_force(c):
    file = first(c)
    c.fs("pin", file)
    refused(c, file + " is pinned: unpin it first, or free it with -f",
            "free", "/s")
    assert c.fs("stat", "--json", file).stdout.count('"all"') == 1
    c.fs("free", "-f", file)
    acached.wait_for("it is freed", lambda: json.loads(
        c.fs("stat", "--json", file).stdout)["cached"] == "none", 10)


def test_a_ttl_frees_the_cache_and_leaves_the_storage_alone(c):
    file = first(c)
    c.fs("mkdir", "-p", "/own/dir")
    c.fs("setTtl", "/s/class0", "1s")
    c.fs("setTtl", "--action", "delete", "/own", "1000ms")
    began = time.monotonic()
    acached.wait_for("it is freed", lambda: json.loads(
        c.fs("stat", "--json", file).stdout)["cached"] == "none", 60)
    acached.wait_for("it is deleted", lambda: c.fs(
        "stat", "/own", check=False).returncode == 1, 60)
    assert time.monotonic() - began < 60
    acached.wait_for("the rule is gone", lambda: rules(c, file) == {})
    with open(file.replace("/s", c.source, 1), "rb") as f:
        assert f.read(1)


def test_invalid_policies_are_refused_with_one_message(c):
    for words, message in (
            (("pin", "/s", "tape"), "tape is not a tier"),
            (("setTtl", "/s", "-5"), "-5"),
            (("setTtl", "/s", "0"), "0 is not a duration"),
            (("setTtl", "/s", "9" * 30), "is more than 100 years"),
            (("setTtl", "/s", "5 parsecs"), "is not a duration such as"),
            (("setTtl", "--action", "burn", "/s", "5"), "burn"),
            (("setReplication", "/s"), "expected --min, --max or both"),
            (("setReplication", "--min", "-1", "/s"), "-1 is not a number"),
            (("setReplication", "--max", "9" * 30, "/s"), "is not a number"),
            (("setReplication", "--min", "3", "--max", "2", "/s"),
             "the minimum, 3, is above the maximum, 2"),
            (("setQuota", "/s", "much"), "much is not a size")):
        refused(c, message, *words, status=2)
    refused(c, "/s/none", "pin", "/s/none")
    refused(c, "a quota can be set only on a directory",
            "setQuota", first(c), "1G")
    c.fs("setReplication", "--max", "2", "/s")
    refused(c, "the minimum number of replicas, 3, exceeds the maximum, 2",
            "setReplication", "--min", "3", "/s/class0")
    assert rules(c, "/s/class0") == {"copies": {"min": 0, "max": 2, "by": "/s"}}


def test_wrong_paths_and_numbers_change_nothing(c):
    wrong = [("fs", command, *before, path, *after)
             for path in ("/s/none", "/none", first(c) + "/below")
             for command, before, after in (
                 ("pin", (), ()), ("unpin", (), ()), ("setTtl", (), ("1h",)),
                 ("unsetTtl", (), ()), ("setQuota", (), ("1M",)),
                 ("setReplication", ("--min", "1"), ()), ("free", (), ()),
                 ("load", (), ()), ("syncMetadata", (), ()))]
    for n in ("-2", str(2 ** 64 + 1), "99999999999T", "1e3", ""):
        wrong += [("fs", "setQuota", "/s", n), ("fs", "setTtl", "/s", n),
                  ("fs", "setReplication", "--min=" + n, "/s"),
                  ("fs", "setReplication", "--min=1", "--max=" + n, "/s"),
                  ("fs", "load", "--replication=" + n, "/s"),
                  ("fs", "load", "--bandwidth=" + n, "/s"),
                  ("admin", "rebalance", "--rate=" + n),
                  ("admin", "decommission", n), ("admin", "recommission", n)]
    wrong += [("fs", "setReplication", "--min=%d" % (2 ** 32 + 1), "/s"),
              ("fs", "setReplication", "--min=1", "--max=0", "/s"),
              ("fs", "pin", "/s", "ssd", "tape"), ("fs", "pin", "/s", "mem"),
              ("admin", "recommission", "7")]
    done = [c.run(*words, "--state", c.state, check=False) for words in wrong]
    # A usage error is followed by a line that points to the help.
    assert not [p for p in done if p.returncode not in (1, 2) or
                not 1 <= len(p.stderr.splitlines()) <= p.returncode]
    assert rules(c, first(c)) == {}


def test_overlapping_loads_are_reported_and_stop_together(c):
    def submit(path):
        return c.fs("load", "--submit", "--bandwidth", "1K", path).stderr

    c.fs("free", "/s")
    assert not submit("/s/class0")
    assert "is already loading /s/class0" in submit("/s/class0")
    assert not submit("/s/class1")
    assert len(submit("/s").splitlines()) == 1
    assert c.fs_json("load", "--stop", "/s/class0") == {"stopped": 2}


def test_a_pin_of_more_than_fits_keeps_a_part(c, workdir):
    os.mkdir(workdir + "/more")
    with open(workdir + "/more/large", "wb") as f:
        f.truncate(100 << 20)
    c.fs("mount", "/l", "file://" + workdir + "/more")
    assert "up to 42.67MB of its 100.01MB" in c.fs("pin", "/l/large").stdout
    assert rules(c, "/l/large")["pin"]["partial"]
    assert "pinned:     in part" in c.fs("stat", "/l/large").stdout
    assert "large" in c.fs("ls", "-p", "/l").stdout
    assert "/l/large stays pinned" in c.fs("unpin", "/l").stderr
    c.fs("pin", "/l")
    c.fs("unpin", "/l/large")
    again = c.fs("pin", "/l")
    assert "/l/large stays excluded" in again.stderr
    assert "does not fit" not in again.stdout
    assert c.fs_json("pin", "/l")["exceptions"] == ["/l/large"]
