"""Programs of release 0.9.0 or older are refused, and lose nothing by it."""

import contextlib
import os
import pathlib
import socket
import threading

import pytest

import acached
import released
from handover import Installed
from master_socket import MasterSocket
from rgw import free_ports

REFUSAL = ("the %s runs release 0.9.0 or older: upgrade it to 0.10.0 first, "
           "or stop it and start it again with release ")
FILES = {"small": b"small", "large": released.content("large", 5 << 20)}
# A skip for a missing binary would fail --strict.
KINDS = ["simulated"] + ["real"] * bool(released.PROGRAM_0_9)


class Relay:
    """A proxy for the master's unix socket, which gives the hellos of one side
    the protocol version of 0.9.0."""

    HELLO = b"\x9f\2\1"  # 15 fields, the version, and the oldest version

    def __init__(self, cluster, side):
        self.socket, self.side = MasterSocket(cluster), side
        self.address = self.socket.address
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                client = self.socket.listener.accept()[0]
            except OSError:
                return
            try:
                server = self.socket.connect()
            except OSError:  # The master is restarting.
                client.close()
                continue
            for args in (client, server, "client"), (server, client, "server"):
                threading.Thread(target=self.copy, args=args,
                                 daemon=True).start()

    def copy(self, source, target, side):
        with contextlib.suppress(OSError), source:
            data = source.recv(65536)
            if side == self.side:
                data = data.replace(self.HELLO, b"\x9f\1\1", 1)
            while data:
                target.sendall(data)
                data = source.recv(65536)
            target.shutdown(socket.SHUT_WR)


@contextlib.contextmanager
def changed(cluster, **values):
    before = {name: getattr(cluster, name) for name in values}
    vars(cluster).update(values)
    try:
        yield
    finally:
        vars(cluster).update(before)


@pytest.mark.parametrize("kind", KINDS)
def test_a_refused_worker_keeps_its_unpersisted_files(cluster, kind):
    old, why = released.program(released.PREVIOUS)
    if not old:
        pytest.skip(why)
    os.makedirs(cluster.storage)
    installed = Installed(cluster)
    installed.install(old)
    # Nothing listens there, so that the worker cannot bypass the relay.
    master = cluster.master_node(
        "--set", "master.advertise=127.0.0.1:%d" % free_ports(1)[0])
    cluster.master = "unix:%s/master/sock" % master.state
    at_once = "--set", "worker.stop-timeout=0"
    if kind == "real":
        installed.install(released.PROGRAM_0_9)
        worker = cluster.worker_node("worker", *at_once)
    else:
        with changed(cluster, master=Relay(cluster, "client").address):
            worker = cluster.worker_node("worker", *at_once)
    cluster.wait_workers(1)
    cluster.fs("mount", "--writable", "--write-type=must_cache", "/d",
               "file://" + cluster.storage)
    for name, data in FILES.items():
        source = pathlib.Path(cluster.dir, name)
        source.write_bytes(data)
        with changed(cluster, program=old):
            cluster.fs("copyFromLocal", source, "/d/" + name)

    installed.install(cluster.program)
    cluster.run("restart", master.state)
    for node in master, worker:
        acached.wait_for("the refusal is logged", lambda node=node:
                         REFUSAL % "worker" in
                         pathlib.Path(node.started.log).read_text())
    if kind == "real":
        p = cluster.run("restart", worker.state, check=False)
        assert p.returncode == 1 and "0.9.0 or older" in p.stderr
    assert not os.listdir(cluster.storage)

    cluster.run("stop", worker.state)
    cluster.started.remove(worker.started)
    worker.start("worker", "--set", "worker.listen=127.0.0.1:0")
    cluster.fs("persist", "/d")
    for name, data in FILES.items():
        same = pathlib.Path(cluster.storage, name).read_bytes() == data
        assert same, name


@pytest.mark.parametrize("kind", KINDS)
def test_a_command_names_the_release_of_an_older_master(cluster, kind):
    if kind == "real":
        with changed(cluster, program=released.PROGRAM_0_9):
            cluster.master_node()
        address = cluster.master
    else:
        cluster.master_node()
        address = Relay(cluster, "server").address
    p = cluster.fs("ls", "--master", address, "/", check=False)
    assert p.returncode == 1 and REFUSAL % "master" in p.stderr
