"""The number of parts that an upload has in flight."""

import os

import data
import readtree

import acached

MIB = 1 << 20


def test_an_upload_widens_if_its_parts_do_not_queue(cluster, bucket, workdir):
    source = os.path.join(workdir, "checkpoint")
    data.fill(source, 160 * MIB + 1, 1)
    content = readtree.read_whole(source)
    cluster.start_writable(*acached.s3_options(bucket.proxy.endpoint),
                           "--set", "memory.limit=1G",
                           storage="s3://" + bucket.name)
    # The latency is far longer than any delay of a busy machine.
    bucket.proxy.inject(
        {"fault": "latency", "kind": "put", "ms": 5000, "count": 8},
        {"fault": "stall", "kind": "put"})
    with open(cluster.at("checkpoint"), "wb") as f:
        f.write(content)
    acached.wait_for("more than 8 parts in flight",
                     lambda: bucket.proxy.held() > 8, 60)
    bucket.proxy.clear()
    cluster.fs("persist", "/")
    stored = bucket.s3.get_object(Bucket=bucket.name, Key="checkpoint")
    assert stored["Body"].read() == content
