"""Seeded random system calls on three real mountpoints, checked against a model
of the consistency guarantees (tests/lib/contract.py).

CONTRACT_SEEDS=FIRST-LAST selects the seeds of the long test.
"""

import os
import signal
import subprocess
import threading

import contract
import pytest
from acached import argv_of
from fileio import get, put
from fuse_counters import wait_sessions
from races import OwnPidNamespace

STEPS = 250
WRITE_TYPES = ["async_through", "cache_through", "through"]
# A host loses its locks if it cannot reach a master for 5 s.
FREEZE_S = {"master": 2, "fuse": 2, "worker": 9.5}
# A change waits until the other hosts have dropped the name, so the TTL is
# short.  The kernel's caches still last for dozens of calls.
OPTIONS = ("-o", "writable", "--set", "fuse.attr-ttl=150ms")


def start_nodes(cluster, workers=1, **where):
    cluster.start_writable_nodes(workers, 0)
    return [cluster.fuse_node("f%d" % i, *OPTIONS, **where) for i in range(3)]


def freeze(pid, seconds):
    """Returns the thread that lets the process continue."""
    thaw = threading.Timer(seconds, os.kill, (pid, signal.SIGCONT))
    os.kill(pid, signal.SIGSTOP)
    thaw.start()
    return thaw


def run_seed(nodes, seed, disturbed=False):
    cluster, name = nodes[0].cluster, "seed%d" % seed
    thaws = []

    def disturb(random):
        for thaw in thaws:
            thaw.join()
        choice = random.random()
        if choice < 0.35:
            cluster.fs("persist", "/" + name)
            return "persist"
        if choice < 0.7:
            role = random.choice(["master", "worker", "fuse"])
            seconds = random.uniform(0.2, FREEZE_S[role])
            thaws.append(freeze(random.choice(
                [pid for pid in sorted(cluster.pids())
                 if cluster.role_of(pid, argv_of(pid)) == role]), seconds))
            return "freeze a %s process for %.1f s" % (role, seconds)
        host = random.randrange(len(nodes))
        # waits for a fuse process that is starting
        os.stat(nodes[host].at(name))
        os.kill(nodes[host].child("fuse"), signal.SIGKILL)
        return "kill the fuse process of %d" % host

    os.mkdir(nodes[0].at(name))
    if disturbed:
        cluster.fs("setWriteType", "/" + name, WRITE_TYPES[seed % 3])
    run = contract.Run([node.at(name) for node in nodes], seed)
    try:
        run.run(STEPS, disturb if disturbed else None)
    finally:
        for thaw in thaws:
            thaw.join()
    return {os.path.join(name, n): c for n, c in run.contents().items()}


def check_seeds(cluster, nodes, seeds, disturbed=False):
    """Runs the seeds; afterwards the storage must have the model's files."""
    wanted = {}
    for seed in seeds:
        wanted.update(run_seed(nodes, seed, disturbed))
    cluster.fs("persist", "/")
    stored = [os.path.relpath(os.path.join(top, name), cluster.storage)
              for top, _, names in os.walk(cluster.storage) for name in names]
    assert sorted(stored) == sorted(wanted)
    for name, allowed in wanted.items():
        with open(os.path.join(cluster.storage, name), "rb") as f:
            assert f.read() in allowed, name


def test_three_mountpoints_keep_the_contract(cluster):
    check_seeds(cluster, start_nodes(cluster), range(1, 4))


def test_the_contract_holds_while_threads_send_replies(cluster, monkeypatch):
    monkeypatch.setenv("FUSE_LOOPS", "3")
    check_seeds(cluster, start_nodes(cluster), [5])


@pytest.mark.root
def test_the_contract_holds_for_callers_in_another_pid_namespace(cluster):
    check_seeds(cluster, start_nodes(cluster, host=OwnPidNamespace), [4])


@pytest.mark.long
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("disturbed,seeds", [(False, "4-150"), (True, "1-30")],
                         ids=["plain", "persists-and-kills"])
def test_the_contract_holds_for_many_seeds(cluster, disturbed, seeds):
    first, last = os.environ.get("CONTRACT_SEEDS", seeds).split("-")
    check_seeds(cluster, start_nodes(cluster, workers=2),
                range(int(first), int(last) + 1), disturbed)


def test_the_contract_holds_beyond_two_billion_entries(cluster):
    cluster.plant("high-slots")
    nodes = start_nodes(cluster)
    check_seeds(cluster, nodes, [1])
    put(nodes[0].at("last"), b"high")
    cluster.fs("persist", "/")
    assert cluster.fs_json("stat", "/last")["id"] & 0xffffffff > 1 << 31
    cluster.admin("fsck")
    assert get(nodes[1].at("last")) == b"high"


@pytest.mark.parametrize("bug", [
    "removed-file-keeps-its-link", "leases-never-end",
    "exclusive-lock-is-shared", "o-trunc-keeps-old-bytes",
    "append-overwrites-other-hosts"])
def test_the_model_finds_a_planted_bug(cluster, bug):
    cluster.plant(bug)
    nodes = start_nodes(cluster)
    with pytest.raises(contract.Violation) as violation:
        for seed in range(1, 40):
            run_seed(nodes, seed)
    print(str(violation.value).splitlines()[0])


@pytest.mark.parametrize("where", [
    pytest.param({}, id="visible"),
    pytest.param({"host": OwnPidNamespace}, id="hidden",
                 marks=pytest.mark.root)])
def test_a_name_that_the_kernel_keeps_too_long_shows_no_old_file(cluster,
                                                                 where):
    """Each file has its own directory, because the kernel gets no TTL in one
    that another host has just changed."""
    cluster.plant("names-expire-late")
    a, b, _ = start_nodes(cluster, **where)
    wait_sessions(cluster, 3)

    def looked_up(directory):
        os.mkdir(a.at(directory))
        put(a.at(directory, "f"), b"old")
        assert os.stat(b.at(directory, "f")).st_size == 3
        return a.at(directory, "f"), b.at(directory, "f")

    here, there = looked_up("overwritten")
    put(here, b"newer")
    assert os.stat(there).st_size == 5 and get(there) == b"newer"
    here, there = looked_up("removed")
    os.unlink(here)
    assert not os.path.exists(there)


def test_a_slow_look_at_a_shell_does_not_commit_its_redirect(cluster):
    cluster.plant("descriptor-scan-is-slow")
    a, b, _ = start_nodes(cluster)
    put(a.at("f"), b"old\n")
    subprocess.run(["sh", "-c", 'cat "$1" "$1" > "$0"', a.at("f"), b.at("f")],
                   check=True, timeout=30)
    assert get(b.at("f")) == b"old\nold\n"
