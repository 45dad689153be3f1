"""Drafts, the written bytes that workers store until they are persisted,
when a worker dies or its disk is full."""

import os
import random
import subprocess


MIB = 1 << 20


def mount(cluster):
    os.makedirs(cluster.storage)
    cluster.fs("mount", "--writable", "--write-type", "must_cache", "/data",
               "file://" + cluster.storage)


def write(cluster, workdir, name, size, **kw):
    content = random.Random(name).randbytes(size)
    local = os.path.join(workdir, "local")
    with open(local, "wb") as f:
        f.write(content)
    return content, cluster.fs("copyFromLocal", local, "/data/" + name, **kw)


def read(cluster, name, **kw):
    return cluster.fs("cat", "/data/" + name, text=False, **kw)


def test_a_reader_waits_for_the_worker_that_has_the_bytes(cluster, workdir):
    cluster.master_node()
    holder = cluster.worker_node("holder")
    cluster.wait_workers(1)
    mount(cluster)
    content, _ = write(cluster, workdir, "a", 5 * MIB)
    cluster.worker_node("other")
    cluster.wait_workers(2)
    holder.kill()
    refused = read(cluster, "a", check=False)
    assert refused.returncode and not refused.stdout
    assert b"waited" in refused.stderr and b"not persisted" in refused.stderr
    holder.restart(wait=False)
    assert read(cluster, "a").stdout == content


def test_a_full_disk_refuses_writes_and_keeps_its_drafts(cluster, workdir):
    disk = os.path.join(workdir, "disk")
    os.makedirs(disk)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=12m", "none", disk],
                   check=True)
    cluster.master_node()
    worker = cluster.worker_node("w", "--set", "worker.dirs=%s=1G" % disk)
    cluster.wait_workers(1)
    mount(cluster)
    content, _ = write(cluster, workdir, "a", 5 * MIB)
    assert read(cluster, "a").stdout == content
    assert "on disk: a power cut loses written data" in cluster.log_text()
    _, refused = write(cluster, workdir, "b", 10 * MIB, check=False)
    assert refused.returncode
    assert disk + ": the cache directory or its disk is full" in refused.stderr
    assert "worker is unreachable" not in refused.stderr
    worker.kill()
    worker.restart()
    assert read(cluster, "a").stdout == content
