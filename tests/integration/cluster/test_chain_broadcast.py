"""Chain broadcast: hosts that start together read the same uncached file and
relay it to each other.  `make bench BENCH=broadcast` measures the time."""

import hashlib
import random

import broadcast_readers
from s3proxy import S3Proxy

SIZE = 32 << 20
HOSTS = 16
RATE = "20mbit"


def test_hosts_relay_a_cold_file_that_all_of_them_read(
        cluster, make_hosts, bucket, capsys):
    hosts = make_hosts(HOSTS)
    for h in hosts.all:
        h.limit(RATE)
    content = random.Random(1).randbytes(SIZE)
    bucket.put("weights", content)
    proxy = S3Proxy(bucket.server.endpoint, host=hosts.gateway)
    try:
        readers = broadcast_readers.start(cluster, hosts, bucket.name,
                                          proxy.endpoint)
        seconds = broadcast_readers.read(readers, "/s3/weights", SIZE,
                                         hashlib.sha256(content).hexdigest())
        fetched = proxy.counts()["bytes"]["get"] / SIZE
    finally:
        proxy.close()
    sent = sorted(h.bytes_sent() / SIZE for h in hosts.all)
    with capsys.disabled():
        print("\n    %d hosts have a file after %.1f s; S3 sent it %.2f times, "
              "the hosts %s times" % (HOSTS, seconds, fetched,
                                      " ".join("%.1f" % n for n in sent)))
    assert fetched < 1.1
    # A home worker that served every host would send the file 15 times.
    assert sent[-1] < 4
    assert HOSTS - 2 < sum(sent) < 2 * HOSTS
