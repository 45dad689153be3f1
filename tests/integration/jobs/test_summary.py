"""The closing lines of `acached run`, compared with a counting proxy."""

import os
import re

import acached
import data

MB = 1 << 20


def run(cluster, storage, script):
    """Returns the sizes read, fetched and written, and the three waits."""
    lines = cluster.run("run", "--cache-dir", cluster.dir, "--ufs", *storage,
                        cluster.mountpoint, "--", "sh", "-ec",
                        'cd "$0"; ' + script, cluster.mountpoint).stderr
    found = re.search(
        r"acached: read (\S+), fetched (\S+) from the storage, and wrote (\S+) "
        r"to it\n(?:acached: \S+ was fetched ahead.*\n)?"
        r"acached: the job ran for \S+ s\n"
        r"acached: waited (\S+) s to start, (\S+) s for files, and "
        r"(\S+) s to finish\n(?:acached: the job waited mostly .*\n)?\Z", lines)
    assert found, lines
    return found.groups()[:3], [float(s) for s in found.groups()[3:]]


def test_a_cold_and_a_warm_run(cluster, bucket):
    """The warm run has short-circuit reads, and as root also passthrough."""
    bucket.put("large", os.urandom(20 * MB))
    for i in range(16):
        bucket.put("small%d" % i, os.urandom(MB // 16))
    storage = [bucket.uri, *acached.s3_options(bucket.proxy.endpoint)]
    bucket.proxy.inject({"fault": "latency", "key": "large", "ms": 300})
    sizes, waits = run(cluster, storage, "cat * >/dev/null; echo 1234 >new")
    assert bucket.proxy.reset()["bytes"]["get"] == 21 * MB
    assert sizes == ("21.00MB", "21.00MB", "5B")
    assert waits[1] >= 0.3

    sizes, _ = run(cluster, storage, "cat large small* >/dev/null")
    assert bucket.proxy.gets() == 0
    assert sizes == ("21.00MB", "0B", "0B")


def test_a_directory_as_the_storage(cluster):
    data.fill(cluster.storage + "/file", 700, seed=1)
    sizes, _ = run(cluster, [cluster.storage], "cat file file | cat >twice")
    assert sizes[1:] == ("700B", "1.37KB")
