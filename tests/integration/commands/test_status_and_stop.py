"""`acached status`, `acached stop` and acached.pid, which find and stop the
processes of a state directory."""

import json
import os
import subprocess
import time

import pytest

import acached


class Node:
    """Runs all roles in the background with one command; more can be added."""

    def __init__(self, cluster, tree):
        self.cluster = cluster
        self.top, self.names = tree
        self.state = cluster.state
        self.mountpoint = cluster.mountpoint
        self.second = os.path.join(cluster.dir, "a second one")
        os.mkdir(self.second)
        self.start("master,worker,fuse", "--ufs", "file://" + self.top,
                   self.mountpoint)

    def start(self, roles, *more, **kw):
        return self.cluster.run("--role=" + roles, "--state", self.state,
                                "--background", *more, **kw)

    def add(self, **kw):
        return self.start("fuse", self.second, **kw)

    def pid(self):
        with open(os.path.join(self.state, "acached.pid")) as f:
            return int(f.read())

    def status(self, *argv, status=0):
        p = self.cluster.run("status", "--json", *argv, check=False)
        assert p.returncode == status, p.stdout + p.stderr
        return {r.get("mountpoint", r["role"]): r for r in
                json.loads(p.stdout)}

    def nothing_is_left(self):
        assert not self.cluster.pids()
        assert not acached.mounts_below(self.cluster.dir)
        assert not os.path.exists(os.path.join(self.state, "acached.pid"))


@pytest.fixture
def node(cluster, tree):
    return Node(cluster, tree)


def test_killing_the_pid_in_the_pid_file_stops_the_whole_node(node):
    first = node.pid()
    node.add()
    assert node.pid() == first
    acached.read_all(node.second, node.top)
    subprocess.run("kill $(cat %s/acached.pid)\n"
                   "while test -e %s/acached.pid; do sleep 0.1; done" %
                   (node.state, node.state), shell=True, check=True,
                   timeout=40)
    acached.wait_for("the end", lambda: not node.cluster.pids())
    node.nothing_is_left()


def test_an_unmounted_mountpoint_can_be_served_again_at_once(node):
    first = node.pid()
    subprocess.run(["umount", node.mountpoint], check=True, timeout=20)
    node.start("fuse", node.mountpoint)
    acached.read_all(node.mountpoint, node.top)
    assert node.pid() == first
    p = node.start("fuse", node.mountpoint, check=False)
    assert p.returncode == 1
    assert "acached stop " + node.mountpoint in p.stderr
    p = node.start("master,worker,fuse", node.second, check=False)
    assert p.returncode == 1
    assert "acached stop " + node.state in p.stderr
    assert "--role=fuse" in p.stderr


def test_status_shows_the_processes_and_their_statistics(node):
    begin = time.time()
    node.add()
    acached.read_all(node.mountpoint, node.top)
    acached.read_all(node.mountpoint, node.top)
    found = node.status(node.state)
    assert set(found) == {"master", "worker", node.mountpoint, node.second}
    assert all(r["runs"] and r["answers"] and r["state"] == node.state
               for r in found.values())
    assert found["master"]["pid"] == node.pid()
    assert found[node.second]["pid"] != node.pid()
    assert begin - 60 < found[node.second]["since_ms"] / 1000 < begin + 60
    assert found[node.mountpoint]["opens"] >= 2 * len(node.names)
    assert 0 < found[node.mountpoint]["hit_ratio"] < 1
    assert found[node.second]["hit_ratio"] is None
    assert set(node.status(node.second)) == {node.second}
    text = node.cluster.run("status", node.state).stdout
    assert "% hits of" in text and node.second in text
    # Without an argument, it uses the configured or the only state directory.
    env = node.cluster.env(ACACHED_STATE_DIR=node.state)
    shown = node.cluster.run("status", env=env).stdout
    assert shown.count("runs since") == 4


def test_status_of_hung_and_dead_processes(node):
    child = node.cluster.child("worker")
    os.kill(child, 19)  # SIGSTOP: alive but unresponsive
    found = node.status(node.state, status=3)
    assert not found["worker"]["answers"] and found["master"]["answers"]
    os.kill(child, 18)
    node.cluster.kill_tree()
    # A child that was just being started exits a moment later.
    acached.wait_for("nothing runs", lambda: node.cluster.run(
        "status", node.state, check=False).returncode == 1)
    found = node.status(node.state, status=1)
    assert set(found) == {node.mountpoint}
    assert not found[node.mountpoint]["runs"]
    assert node.status(node.mountpoint, status=1) == found
    assert "Stopped" in node.cluster.run("stop", node.mountpoint).stdout
    assert not acached.is_mounted(node.mountpoint)
    p = node.cluster.run("status", node.state, check=False)
    assert p.returncode == 1
    assert "nothing is running in " + node.state in p.stderr


def test_stop_ends_a_mountpoint_or_all(node):
    node.add()
    assert node.second in node.cluster.run("stop", node.second).stdout
    assert not acached.is_mounted(node.second)
    acached.read_all(node.mountpoint, node.top)
    assert set(node.status(node.state)) == {"master", "worker",
                                            node.mountpoint}
    node.add()
    # This mountpoint's command also runs the master, so the other one stops
    # too.
    node.cluster.run("stop", node.mountpoint)
    node.nothing_is_left()
    p = node.cluster.run("stop", node.state)
    assert "Nothing runs" in p.stdout


def test_stop_finds_separate_roles_and_refuses_other_directories(
        cluster, workdir):
    for role in "master", "worker":
        cluster.run("--role=" + role, "--state", cluster.state, "--background")
    cluster.run("--role=fuse", "--state", cluster.state, "--background",
                cluster.mountpoint)
    cluster.run("stop", "--state", cluster.state)
    assert not cluster.pids() and not acached.mounts_below(cluster.dir)
    for wrong in workdir, os.path.join(workdir, "none", "such"):
        p = cluster.run("stop", wrong, check=False)
        assert p.returncode == 1 and wrong in p.stderr


def test_stop_where_nothing_ever_ran_is_no_failure(cluster):
    never = os.path.join(cluster.dir, "never")
    for p in (cluster.run("stop", "--state", never),
              cluster.run("stop", env=cluster.env(ACACHED_STATE_DIR=never))):
        assert p.stdout == "Nothing runs in %s\n" % never and not p.stderr
