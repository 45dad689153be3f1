"""The eviction simulator predicts the bytes that a real cluster fetches."""

import http.client
import json
import os
import subprocess

import pytest

PAGE, PAGES = 128 << 10, 128
# With each file's inode, and with the directories and the index.
CAPACITY = PAGES * (PAGE + 512) + (2 << 20)
KEPT_PAGES = 320  # refused, and in memory for 10 s, at memory.limit=64M


def content(name: str, size: int) -> bytes:
    return name.encode().ljust(size, b".")


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize("seed", range(2000, 2010))
def test_a_generated_trace(cluster, bucket, capsys, seed: int) -> None:
    simulate = os.path.join(os.path.dirname(cluster.program),
                            "tests/bench/traces/simulate")
    trace = json.loads(subprocess.check_output(
        [simulate, "reads", str(PAGES), str(KEPT_PAGES), str(seed)]))
    s3 = http.client.HTTPConnection(bucket.server.endpoint[7:])
    for name, size in dict(read[:2] for read in trace["reads"]).items():
        s3.request("PUT", "/%s/%s" % (bucket.name, name), content(name, size))
        assert s3.getresponse().read() == b""
    s3.close()
    cluster.start("--set", "worker.capacity=%d" % CAPACITY,
                  "--set", "memory.limit=64M")
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint,
                     "--option", "acached.preload=false")
    cluster.fs("du", "/s3")
    for name, size, at, length in trace["reads"]:
        fd = os.open(cluster.at("s3", name), os.O_RDONLY | os.O_DIRECT)
        got = os.pread(fd, length, at)
        os.close(fd)
        assert got == content(name, size)[at:at + length]
    uncached = len(trace["reads"]) * PAGE
    hits = 100 - 100 * sum(e[4] for e in bucket.proxy.log("get")) / uncached
    least, most = trace["hits"], trace["hits with memory"]
    with capsys.disabled():
        print("\n   %s: %.1f %% hits, simulated %.1f to %.1f %%"
              % (trace["trace"], hits, least, most))
    # The slower the machine, the less the memory helps.
    assert least - 8 <= hits <= most + 8
