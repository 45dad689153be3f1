"""The memory use of the processes: under load, while a storage hangs, and when
idle."""

import os
import random
import re
import subprocess
import threading

import pytest

import acached
import cgroup
import data
import readtree

MIB = 1 << 20
BESIDES = 40 * MIB  # overhead per role: code, stacks, connections and tables


def proc_bytes(pid, file, field):
    with open("/proc/%d/%s" % (pid, file)) as f:
        return int(re.search(r"^%s:\s+(\d+)" % field, f.read(), re.M)[1]) << 10


def total(cluster, field):
    return sum(proc_bytes(p, "smaps_rollup", field) for p in cluster.pids())


def start(cluster, *more, group=None):
    node = acached.Node(cluster, "node", group)
    node.state = cluster.state
    return node.start("master,worker,fuse", "--set", "worker.http=127.0.0.1:0",
                      "--set", "fuse.http=127.0.0.1:0", *more)


def assert_within_64m(node):
    for role, part in (("worker", 56 * MIB), ("fuse", 8 * MIB)):
        peak = proc_bytes(node.cluster.child(role), "status", "VmHWM")
        print("%s: at most %.1f MiB resident" % (role, peak / MIB))
        assert node.metrics(role)["acached_buffer_limit_bytes"] == part
        assert peak <= part + BESIDES, role


def make_large(top, files, size):
    names = ["large/%d" % i for i in range(files)]
    for i, name in enumerate(names):
        data.fill(os.path.join(top, name), size + i, 1000 + i)
    return names


def epoch(tree, source, names, threads):
    result = readtree.compare_all(tree, source, names, threads)
    assert not result["failed"], result["wrong"]


@pytest.fixture
def group(cluster):
    try:
        made = cgroup.MemoryGroup(256 * MIB)
    except cgroup.Unavailable as e:
        pytest.skip("no memory control group can be made here: %s" % e)
    yield made
    cluster.destroy()
    made.remove()


def test_epochs_run_in_a_control_group_of_256_mib(cluster, group, workdir):
    if subprocess.check_output(["stat", "-fc%T", workdir]) == b"tmpfs\n":
        pytest.skip("the cache would lie in a tmpfs, which is memory")
    top = os.path.join(workdir, "source")
    large = make_large(top, 16, 24 * MIB)
    names = data.make_tree(top, files=400, sizes=(900, 30000, 110000, 323000))
    names = large + names
    node = start(cluster, "--ufs", "file://" + top,
                 "--set", "worker.capacity=300M", group=group)
    pids = set(cluster.pids())
    assert pids == group.pids()
    before = total(cluster, "Pss_Anon")
    for seed in range(2):
        epoch(node.mountpoint, top, names, 48)
        acached.forget_pages(node.mountpoint, names)
        random.Random(seed).shuffle(names)
    assert group.kills() == 0 and pids <= group.pids()
    assert_within_64m(node)
    assert node.metrics()['acached_buffer_waits_total{by="fetch"}'] > 0
    acached.wait_for("the buffers are given back", lambda: total(
        cluster, "Pss_Anon") <= before + 20 * MIB, 60, 0.2)
    print("idle again: %.1f MiB PSS, %.1f MiB more of its own than before" % (
        total(cluster, "Pss") / MIB,
        (total(cluster, "Pss_Anon") - before) / MIB))


def test_a_storage_that_hangs_leaves_memory_to_others(cluster, bucket, workdir):
    quick, slow = os.path.join(workdir, "quick"), os.path.join(workdir, "slow")
    names = make_large(quick, 3, 9 * MIB) + data.make_tree(quick, files=20)
    bucket.upload(slow, make_large(slow, 1, 32 * MIB))
    node = start(cluster, "--set", "memory.limit=64M")
    cluster.fs("mount", "/quick", "file://" + quick)
    cluster.mount_s3("/slow", bucket.name, bucket.proxy.endpoint)
    wanted = readtree.read_whole(os.path.join(slow, "large/0"))
    fd = os.open(node.at("slow/large/0"), os.O_RDONLY | os.O_DIRECT)
    right = []

    def read(at):
        right.append(os.pread(fd, MIB, at) == wanted[at:at + MIB])

    bucket.proxy.inject({"fault": "stall"})
    threads = [threading.Thread(target=read, args=(i % 32 * MIB,), daemon=True)
               for i in range(96)]
    for t in threads:
        t.start()
    acached.wait_for("all reads hang", lambda: node.metrics("fuse")[
        "acached_fuse_in_flight"] >= len(threads), 30)
    epoch(node.at("quick"), quick, names, 8)
    assert not right
    bucket.proxy.clear()
    for t in threads:
        t.join(60)
    os.close(fd)
    assert right == [True] * len(threads)
    assert_within_64m(node)


def test_idle_processes_take_30_mib(cluster):
    cluster.start()
    print("%.1f MiB PSS" % (total(cluster, "Pss") / MIB))
    acached.wait_for("at most 30 MiB", lambda:
                     total(cluster, "Pss") <= 30 * MIB, 20, 0.2)


def test_too_small_a_limit_is_refused_with_one_message(cluster):
    p = cluster.run("--role=master,worker", "--state", cluster.state,
                    "--set", "memory.limit=63M", check=False)
    print(p.stderr)
    assert p.returncode == 2
    assert re.fullmatch(r".*memory\.limit.*too small.*64M.*\n", p.stderr)
