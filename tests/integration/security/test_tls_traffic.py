"""What an observer of the network sees of a read from another host, and how
released versions work with this one until TLS is required."""

import contextlib
import os
import socket
import subprocess
import threading
import time

import pytest

import acached
import hosts
import released
from quorum import Masters
from rgw import free_ports

NAME = "name-of-a-private-file"
SIZE = 1 << 20
RELEASES = {"0.1.0": "a02107b", "0.2.0": "080668f"}


class Tap:
    """Relays TCP connections to a port on loopback, and records their bytes."""

    def __init__(self, port):
        self.port = port
        self.seen = []
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = "127.0.0.1:%d" % self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                client, _ = self.listener.accept()
            except OSError:
                return
            threading.Thread(target=self.relay, args=(client,),
                             daemon=True).start()

    def relay(self, client):
        with client, contextlib.suppress(OSError), socket.create_connection(
                ("127.0.0.1", self.port)) as server:
            back = threading.Thread(target=self.copy, args=(server, client),
                                    daemon=True)
            back.start()
            self.copy(client, server)
            back.join()

    def copy(self, source, to):
        seen = bytearray()
        self.seen.append(seen)
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                seen += data
                to.sendall(data)
        with contextlib.suppress(OSError):
            to.shutdown(socket.SHUT_RDWR)

    def saw(self, data):
        return any(data in bytes(seen) for seen in list(self.seen))

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


def bench_tool(name):
    path = os.path.join(os.path.dirname(acached.binary()), "tests/bench", name)
    if not os.path.exists(path):
        pytest.skip(path + ": not built")
    return path


@pytest.mark.parametrize("encrypt", (None, "off"))
def test_only_the_option_shows_contents_and_nothing_shows_names(
        cluster, tmp_path, encrypt):
    top, names = tmp_path / "top", tmp_path / "names"
    top.mkdir()
    names.write_text(NAME + "\n")
    subprocess.run([bench_tool("reader"), "make", top, names, str(SIZE)],
                   check=True, timeout=60)
    os.utime(top / NAME, (0, time.time() - 60))
    ports = free_ports(2)
    with contextlib.closing(Tap(ports[0])) as master, \
            contextlib.closing(Tap(ports[1])) as worker:
        cluster.master_node("--ufs", "file://%s" % top, "--set",
                            "master.advertise=" + master.address,
                            listen="127.0.0.1:%d" % master.port)
        cluster.master = master.address
        acached.Node(cluster, "worker", None).start(
            "worker", "--set", "worker.listen=127.0.0.1:%d" % worker.port,
            "--set", "worker.advertise=" + worker.address,
            *(["--set", "worker.encrypt-contents=" + encrypt]
              if encrypt else []))
        cluster.wait_workers(1)
        subprocess.run([bench_tool("remote"), master.address, cluster.key,
                        names, str(SIZE), "1", "1", "0", "check"],
                       check=True, timeout=60)
        assert sum(map(len, worker.seen)) > SIZE and master.seen
        content = (top / NAME).read_bytes()[5000:5100]
        assert worker.saw(content) == (encrypt == "off")
        assert not master.saw(NAME.encode()) and not worker.saw(NAME.encode())


@pytest.fixture(params=RELEASES)
def old(request):
    if hosts.missing():
        pytest.skip(hosts.missing())
    program, why = released.program(RELEASES[request.param])
    if not program:
        pytest.skip(why)
    return program


@contextlib.contextmanager
def running(cluster, program):
    new, cluster.program = cluster.program, program
    try:
        yield
    finally:
        cluster.program = new


class Elsewhere:
    """A host with another name, whose clients therefore read over TCP."""

    address = "127.0.0.1"

    @staticmethod
    def argv(argv):
        return ["unshare", "--uts", "sh", "-c",
                'hostname elsewhere && exec "$@"', "sh", *argv]


def mount_remotely(cluster, name):
    return cluster.fuse_node(name, host=Elsewhere)


@pytest.mark.long
@pytest.mark.timeout(900)
def test_new_roles_work_with_a_released_master_and_worker(cluster, old, tree):
    top, _ = tree
    with running(cluster, old):
        cluster.master_node("--ufs", "file://" + top)
        cluster.worker_node("old-worker")
    cluster.worker_node("new-worker")
    acached.read_all(mount_remotely(cluster, "new").at(), top)
    with running(cluster, old):
        acached.read_all(mount_remotely(cluster, "old").at(), top)
    assert cluster.run("fs", "ls", "--master", cluster.master, "/").stdout
    assert "connection refused" not in cluster.log_text()


@pytest.mark.long
@pytest.mark.timeout(900)
def test_released_roles_are_admitted_until_tls_is_required(cluster, old, tree):
    top, _ = tree
    masters = Masters(cluster).start_all()
    masters.run("fs", "mount", "/data", "file://" + top)
    cluster.worker_node("new-worker")
    ls = ("fs", "ls", "--master", cluster.master, "/data")
    with running(cluster, old):
        worker = cluster.worker_node("old-worker")
        acached.read_all(mount_remotely(cluster, "old").at("data"), top)
        assert cluster.run(*ls).stdout
    new = mount_remotely(cluster, "new")
    acached.read_all(new.at("data"), top)
    assert "connection refused" not in cluster.log_text()

    cluster.run("admin", "tls", "require", "--force", "--master",
                cluster.master)

    def is_refused():
        with running(cluster, old):
            return "requires TLS" in cluster.run(*ls, check=False).stderr

    acached.wait_for("an old command is refused", is_refused, 60)
    acached.wait_for("the old worker is refused",
                     lambda: "requires TLS" in worker.started.tail(), 60)
    acached.read_all(mount_remotely(cluster, "newer").at("data"), top)

    cluster.run("admin", "tls", "allow-old", "--master", cluster.master)
    acached.wait_for("an old command is admitted", lambda: not is_refused(), 60)
