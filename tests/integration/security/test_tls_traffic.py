"""What an observer of the network sees of a read from another host, and TLS
between this release and the previous one."""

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
from rgw import free_ports

NAME = "name-of-a-private-file"
SIZE = 1 << 20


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


@pytest.fixture
def previous():
    program, why = released.program(released.PREVIOUS)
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


@pytest.mark.parametrize("leader", ["previous", "this"])
def test_two_releases_connect_in_both_directions(cluster, previous, tree,
                                                 leader):
    if hosts.missing():
        pytest.skip(hosts.missing())
    top, _ = tree
    programs = {"previous": previous, "this": cluster.program}
    with running(cluster, programs[leader]):
        cluster.master_node("--ufs", "file://" + top)
    for name, program in programs.items():
        with running(cluster, program):
            cluster.worker_node("worker-" + name)
    cluster.wait_workers(2)
    for name, program in programs.items():
        with running(cluster, program):
            acached.read_all(cluster.fuse_node(name, host=Elsewhere).at(), top)
            assert cluster.run("fs", "ls", "--master", cluster.master,
                               "/").stdout
    assert "connection refused" not in cluster.log_text()


def test_tls_stays_required_after_a_rollback(cluster, previous):
    with running(cluster, previous):
        master = cluster.master_node()
    assert cluster.admin_json("tls")["required"]

    master.kill()
    cluster.master = master.restart().ready["master"]
    assert cluster.admin_json("tls")["required"]
    with running(cluster, previous):
        assert "upgrade" in cluster.admin("tls allow-old", check=False).stderr
    token = cluster.admin_json("token create", "--role=client", "--path=/a")

    master.kill()
    with running(cluster, previous):
        cluster.master = master.restart().ready["master"]
        assert cluster.admin_json("tls")["required"]
        assert [t["id"] for t in cluster.admin_json("token list")] == \
            [token["id"]]
