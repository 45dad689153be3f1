"""acached under systemd: its readiness notifications, and the descriptors that
systemd stores so that a mountpoint survives a restart."""

import array
import os
import re
import signal
import socket
import threading

import pytest

import acached

UNITS = os.path.join(acached.TOP, "contrib/systemd")


class Manager:
    """A fake of the parts of systemd that acached uses: NOTIFY_SOCKET and the
    file descriptor store."""

    def __init__(self, path):
        self.path = path
        self.notified = []
        self.kept = {}  # descriptor by name
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(path)
        self.thread = threading.Thread(target=self.listen, daemon=True)
        self.thread.start()

    def listen(self):
        while True:
            text, control, _, _ = self.socket.recvmsg(4096, 256)
            if text == b"END":
                return
            fds = array.array("i")
            for _, _, data in control:
                fds.frombytes(data)
            self.take(text.decode(), fds)

    def take(self, text, fds):
        output = dict(line.split("=", 1) for line in text.split("\n"))
        if "FDSTORE" in output:
            self.kept[output["FDNAME"]] = fds[0]
        elif "FDSTOREREMOVE" in output:
            os.close(self.kept.pop(output["FDNAME"]))
        else:
            self.notified.append(text)

    def start(self, cluster, *argv):
        """Starts the service and passes it the stored descriptors."""
        s = cluster.spawn(*argv, env=cluster.env(NOTIFY_SOCKET=self.path),
                          fds=list(self.kept.items()))
        s.wait_ready()
        return s

    def close(self):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as s:
            s.sendto(b"END", self.path)
        self.thread.join(10)
        self.socket.close()
        for fd in self.kept.values():
            os.close(fd)


@pytest.fixture
def manager(workdir):
    made = Manager(os.path.join(workdir, "notify"))
    yield made
    made.close()


def notified(manager, what):
    acached.wait_for(what, lambda: what in manager.notified)


def kill_supervisor(cluster, started):
    """Also waits until its roles have ended.  A helper of the fuse process may
    remain, since it can be waiting for a reply from the next one."""
    roles = [pid for pid in acached.descendants(started.pid)
             if acached.parent_of(pid) == started.pid]
    assert roles
    os.kill(started.pid, signal.SIGKILL)
    started.process.wait(10)
    cluster.started.remove(started)
    acached.wait_for("the roles have ended",
                     lambda: not any(map(acached.alive, roles)))


def test_systemd_is_notified(cluster, manager):
    s = manager.start(cluster, "--role=master,worker", "--state",
                      cluster.state)
    notified(manager, "READY=1")
    s.process.terminate()
    notified(manager, "STOPPING=1")
    assert not manager.kept


class Holder:
    """Stands for a program that has files and a directory open, and later
    continues to read them."""

    def __init__(self, cluster, top, names):
        self.cluster, self.top = cluster, top
        self.files = [(open(cluster.at(n), "rb", buffering=0),
                       open(os.path.join(top, n), "rb", buffering=0))
                      for n in names]
        self.scan = os.scandir(cluster.mountpoint)
        self.first = next(self.scan).name
        for ours, source in self.files:
            assert ours.read(100) == source.read(100)

    def finish(self):
        for ours, source in self.files:
            while True:
                want = source.read(1 << 16)
                assert ours.read(1 << 16) == want
                if not want:
                    break
            ours.close()
        names = [self.first] + [e.name for e in self.scan]
        assert sorted(names) == sorted(os.listdir(self.top))


@pytest.mark.parametrize("roles", ["one command", "fuse alone"])
def test_a_mountpoint_survives_a_killed_supervisor(
        cluster, tree, manager, roles):
    top, names = tree
    if roles == "fuse alone":
        cluster.start("--ufs", "file://" + top, mountpoint=False)
        argv = ["--role=fuse", "--state", cluster.state, cluster.mountpoint]
    else:
        argv = ["--role=master,worker,fuse", "--state", cluster.state, "--ufs",
                "file://" + top, cluster.mountpoint]
    for _ in range(3):
        s = manager.start(cluster, *argv)
        acached.wait_for("the mountpoint is kept",
                         lambda: len(manager.kept) == 2)
        holder = Holder(cluster, top, names)
        mount = acached.mounts_below(cluster.mountpoint)
        reader = acached.Reader(cluster.mountpoint, top, "--times", 10)
        kill_supervisor(cluster, s)
        manager.start(cluster, *argv)
        holder.finish()
        assert not reader.result()["failed"]
        assert acached.mounts_below(cluster.mountpoint) == mount
        kill_supervisor(cluster, cluster.started[-1])
    manager.start(cluster, *argv)
    cluster.stop()
    acached.wait_for("nothing is kept", lambda: not manager.kept)


def test_stored_descriptors_of_another_mountpoint_are_released(
        cluster, tree, manager, workdir):
    top, _ = tree
    argv = ["--role=master,worker,fuse", "--state", cluster.state, "--ufs",
            "file://" + top, cluster.mountpoint]
    s = manager.start(cluster, *argv)
    acached.wait_for("it is kept", lambda: len(manager.kept) == 2)
    kill_supervisor(cluster, s)
    # Mount another path of the namespace at the same mountpoint.
    sub = next(n for n in sorted(os.listdir(top))
               if os.path.isdir(os.path.join(top, n)))
    manager.start(cluster, *argv, "/" + sub)
    acached.read_all(cluster.mountpoint, os.path.join(top, sub))
    cluster.stop()
    acached.wait_for("nothing is kept", lambda: not manager.kept)


def test_only_the_same_profile_is_taken_over(cluster, tree, manager):
    top, _ = tree
    cluster.start("--ufs", "file://" + top, mountpoint=False)

    def memory_after_serving(profile):
        manager.notified.clear()
        s = manager.start(cluster, "--role=fuse", "--state", cluster.state,
                          "-o", profile, cluster.mountpoint)
        notified(manager, "READY=1")
        acached.read_all(cluster.mountpoint, top)
        kill_supervisor(cluster, s)
        (name,) = [n for n in manager.kept if "-fuse-" not in n]
        return name, os.fstat(manager.kept[name]).st_ino

    general = memory_after_serving("general")
    assert general[0].startswith("acached-memory-")  # as in earlier versions
    dataset = memory_after_serving("dataset")
    assert memory_after_serving("dataset") == dataset != general
    assert memory_after_serving("general") not in (general, dataset)
    writable = memory_after_serving("writable")
    assert writable[0].startswith("acached-writable-")
    assert memory_after_serving("writable") == writable
    assert memory_after_serving("rw")[0].startswith("acached-memory-")
    manager.start(cluster, "--role=fuse", "--state", cluster.state,
                  cluster.mountpoint)
    cluster.stop()


@pytest.mark.parametrize("unit", [
    name for name in sorted(os.listdir(UNITS)) if ".service" in name])
def test_units_survive_an_oom_kill(unit):
    with open(os.path.join(UNITS, unit)) as f:
        lines = f.read().split("\n")
    assert "OOMPolicy=continue" in lines
    assert "KillMode=mixed" in lines  # The supervisor stops its children.
    if "--role=fuse" in "".join(lines):
        kept = [re.match(r"FileDescriptorStoreMax=(\d+)$", x) for x in lines]
        assert max(int(m.group(1)) for m in kept if m) >= 2


def test_a_reload_keeps_the_main_process_and_the_stored_descriptors(
        cluster, manager):
    cluster.start(mountpoint=False)
    s = manager.start(cluster, "--role=fuse", "--state", cluster.state,
                      cluster.mountpoint)
    notified(manager, "READY=1")
    kept, old = dict(manager.kept), cluster.child("fuse")
    cluster.run("restart", "--pid", s.pid)
    assert cluster.child("fuse") != old and s.process.poll() is None
    assert manager.kept == kept and len(kept) == 2
    assert manager.notified == ["READY=1"]
    cluster.stop()
    acached.wait_for("the store is empty", lambda: not manager.kept)
