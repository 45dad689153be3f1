"""Workers and clients on hosts whose addresses change, on two networks, behind
NAT, with IPv6, and with name resolution that misleads or hangs."""

import concurrent.futures
import glob
import json
import os
import shutil
import socket
import subprocess
import sys
import time
import urllib.request

import pytest

import acached
import fstab
import hosts as net
import library
import networks
from acached import wait_for
from rgw import free_ports

WAIT_S = 90


class Site:
    """A cluster on named hosts, over a directory with 24 files."""

    def __init__(self, cluster, hosts):
        self.cluster = cluster
        self.hosts = hosts
        cluster.key = os.path.join(cluster.dir, "key")
        acached.write_key(cluster.key)
        cluster.master = "node1"
        os.makedirs(cluster.storage)
        self.files = {"f%d" % i: os.urandom(50000) for i in range(24)}
        for name, data in self.files.items():
            write(os.path.join(cluster.storage, name), data)
        self.written = time.time()

    def start(self, role, host, *more, wait=True, **keys):
        """`keys` are configuration keys of the role."""
        node = acached.Node(self.cluster, "%s%d" % (
            role, len(os.listdir(self.cluster.dir))), host)
        for key, value in keys.items():
            more += ("--set", "%s.%s=%s" % (role, key, value))
        return node.start(role, *more, wait=wait)

    def run(self, host, *argv, master=None):
        argv = [self.cluster.program, *argv, "--master",
                master or self.cluster.master]
        return subprocess.run(host.argv(argv), env=self.cluster.env(),
                              capture_output=True, timeout=WAIT_S)

    def must(self, host, *argv, **kw):
        p = self.run(host, *argv, **kw)
        assert p.returncode == 0, p.stderr
        return p.stdout

    def mount(self, host):
        self.must(host, "fs", "mount", "--writable", "/",
                  "file://" + self.cluster.storage)

    def add_gateway_user(self, host):
        self.must(host, "admin", "user", "add", "ann", "--uid", "0")

    def workers(self, host):
        """The TCP addresses of the live workers, by id."""
        p = self.run(host, "admin", "report", "--json")
        return {w["id"]: w["addresses"][1:]
                for w in json.loads(p.stdout or "{}").get("workers", [])
                if w["live"]}

    def wait_workers(self, host, n):
        wait_for("%d workers" % n, lambda: len(self.workers(host)) == n, WAIT_S)

    def check_files(self, host, **kw):
        """Reads all files with one command, through all workers."""
        assert self.must(host, "fs", "cat", *("/" + n for n in self.files),
                         **kw) == b"".join(self.files.values())

    def check_mountpoint(self, node):
        acached.forget_pages(node.mountpoint, self.files)
        for name, data in self.files.items():
            assert read(node.at(name)) == data


def read(path):
    with open(path, "rb") as f:
        return f.read()


def write(path, data):
    with open(path, "wb") as f:
        f.write(data)


def swap(a, b):
    first, second = a.address, b.address
    a.readdress()
    b.readdress(first)
    a.readdress(second)


@pytest.fixture
def make_site(cluster, make_hosts):
    if net.names_missing():
        pytest.skip("no named hosts: " + net.names_missing())
    return lambda n: Site(cluster, make_hosts(n))


class Moving:
    """A master, a worker that listens on its name, one that listens on all
    addresses, and a mountpoint.  The workers have all files: some are cached,
    and the others are drafts, which exist nowhere else."""

    def __init__(self, site):
        self.site = site
        h = self.hosts = site.hosts
        # A second replica would hide a worker that cannot be reached.
        self.master = site.start("master", h[0], "--set=replication.durable=1",
                                 listen="node1")
        self.workers = []
        for host, listen in (h[1], "node2"), (h[2], "0.0.0.0"):
            self.workers.append(site.start("worker", host, listen=listen))
            site.wait_workers(h[3], len(self.workers))
        site.mount(h[3])
        self.fuse = site.start("fuse", h[3], "-o",
                               "writable,write_type=must_cache")
        self.add_drafts("before")
        wait_for("the files are old enough to be cached",
                 lambda: time.time() > site.written + 2.2)
        wait_for("all files are cached", lambda: site.check_mountpoint(
            self.fuse) or self.is_cached(), WAIT_S, 0.3)

    def is_cached(self):
        p = self.site.run(self.hosts[3], "fs", "ls", "--json", "/")
        return not p.returncode and all(
            e["cached"] == "all" for e in json.loads(p.stdout))

    def wait_cached(self):
        """Nothing reads meanwhile, so the workers must have kept the files."""
        wait_for("all files are still cached", self.is_cached, WAIT_S)

    def add_drafts(self, prefix):
        for i in range(4):
            name = "%s%d" % (prefix, i)
            self.site.files[name] = os.urandom(50000)
            write(self.fuse.at(name), self.site.files[name])

    def wait_registered(self):
        """The workers have their old ids, and their new addresses."""
        h = self.hosts
        wanted = {1: [h[1].address + ":7001", "node2:7001"],
                  2: ["node3:7001", h[2].address + ":7001"]}
        wait_for("the new addresses",
                 lambda: self.site.workers(h[3]) == wanted, WAIT_S)

    def check(self):
        self.wait_registered()
        self.wait_cached()
        self.site.check_files(self.hosts[3])
        self.add_drafts("after%d-" % len(self.site.files))
        self.site.check_mountpoint(self.fuse)


def test_all_hosts_change_their_addresses_while_running(make_site):
    m = Moving(make_site(4))
    m.hosts[0].readdress()
    swap(m.hosts[1], m.hosts[2])
    m.hosts[3].readdress()
    m.check()


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize("master_first", [True, False])
def test_servers_return_with_new_addresses_in_any_order(make_site,
                                                        master_first):
    m = Moving(make_site(4))
    site, h = m.site, m.hosts
    with open(site.cluster.key) as f:
        acached.write_key(os.path.join(site.cluster.dir, "cluster.key"),
                          f.read())
    client = library.Library(library.beside(site.cluster.program),
                             masters="node1", state_dir=site.cluster.dir)
    gateway = site.start("worker", h[3], "--set", "api.webhdfs=0.0.0.0:9870",
                         "--set", "http.plain=api.webhdfs",
                         "--set", "api.webhdfs-auth=simple",
                         "--set", "api.webhdfs-redirect=off", "--set",
                         "worker.capacity=1M", listen="node4")
    site.wait_workers(h[3], 3)
    site.must(h[3], "admin", "decommission", "3")
    site.add_gateway_user(h[3])

    def check_clients():
        names = ["/" + name for name in site.files]
        assert client.read_many(names) == list(site.files.values())
        for name, data in site.files.items():
            url = "http://%s:9870/webhdfs/v1/%s?op=OPEN&user.name=ann" % (
                gateway.host.address, name)
            with urllib.request.urlopen(url, timeout=WAIT_S) as reply:
                assert reply.read() == data

    check_clients()
    servers = [m.master, *m.workers]
    for node in servers:
        node.kill()
    swap(h[0], h[1])
    swap(h[1], h[2])
    for node in servers if master_first else reversed(servers):
        node.restart()
    site.wait_workers(h[3], 3)
    assert site.workers(h[3])[1][0] == h[1].address + ":7001"
    m.wait_cached()
    m.add_drafts("after")
    site.check_mountpoint(m.fuse)
    check_clients()
    client.disconnect()


@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_write_does_not_go_to_another_worker_at_the_same_address(make_site):
    """The workers swap addresses while files are open, and their names lag
    behind, so the mountpoint's writes are addressed to the wrong worker."""
    site = make_site(4)
    h = site.hosts
    site.start("master", h[0], listen="node1")
    for host in h[1], h[2]:
        site.start("worker", host, listen="0.0.0.0", advertise=host.name)
    site.mount(h[3])
    fuse = site.start("fuse", h[3], "-o", "writable,write_type=must_cache")
    files = {"new%d" % i: os.urandom(3 << 20) for i in range(6)}
    opened = {name: open(fuse.at(name), "wb", buffering=0) for name in files}
    for name, f in opened.items():
        f.write(files[name][:1 << 20])
        os.fsync(f.fileno())
    old_names = {host.name: host.address for host in h.all}
    swap(h[1], h[2])
    h.names.set(old_names)

    def finish(name):
        opened[name].write(files[name][1 << 20:])
        opened[name].close()

    def unreachable():
        logs = glob.glob(os.path.join(fuse.state, "log", "*"))
        return any(b"worker is unreachable" in read(log)
                   for log in [fuse.started.log, *logs])

    with concurrent.futures.ThreadPoolExecutor(len(files)) as pool:
        writes = [pool.submit(finish, name) for name in files]
        wait_for("the writes end, or wait for their worker", lambda: all(
            w.done() for w in writes) or unreachable(), WAIT_S)
        h.publish_names()
        for w in writes:
            w.result()
    site.files.update(files)
    site.check_files(h[3])


REDIRECTS = """
import http.client, sys, urllib.parse
for name in sys.argv[2:]:
    gateway = http.client.HTTPConnection(sys.argv[1], 9870)
    gateway.request("GET", "/webhdfs/v1/%s?op=OPEN&user.name=ann" % name)
    location = gateway.getresponse().headers["Location"]
    print(urllib.parse.urlsplit(location).hostname)
"""


@pytest.mark.parametrize("wildcard", [
    False, pytest.param(True, marks=[pytest.mark.long,
                                     pytest.mark.timeout(600)])])
def test_a_client_on_the_second_network_reaches_leader_and_workers(make_site,
                                                                   wildcard):
    site = make_site(4)
    *servers, client = site.hosts.all
    networks.second_network(site.hosts.all)
    networks.leave_first_network(client)

    def both(host):
        return "0.0.0.0" if wildcard else host.name + "," + host.second

    site.start("master", servers[0], listen=both(servers[0]))
    for host in servers[1:]:
        site.start("master", host, "--join", "node1", listen=both(host))
    for host in servers[:2]:
        site.start("worker", host, "--set", "api.webhdfs=0.0.0.0:9870",
                   "--set", "http.plain=api.webhdfs",
                   "--set", "api.webhdfs-auth=simple", listen=both(host))
    site.mount(servers[0])
    site.wait_workers(servers[0], 2)
    for seed in servers:  # two of them are followers
        site.check_files(client, master=seed.second)
    site.must(client, "admin", "metrics", "--target", "worker:2",
              master=servers[2].second)
    site.add_gateway_user(servers[0])

    def redirects():
        p = subprocess.run(client.argv(
            [sys.executable, "-c", REDIRECTS, servers[0].second, *site.files]),
            capture_output=True, text=True, timeout=WAIT_S)
        return set(p.stdout.split()) == {h.second for h in servers[:2]}

    wait_for("WebHDFS redirects to both workers", redirects, WAIT_S, 0.5)


def test_a_master_and_a_worker_behind_nat(make_site):
    if not shutil.which("nft"):
        pytest.skip("needs nft, of the package nftables")
    site = make_site(5)
    outside, router1, inside1, router2, inside2 = site.hosts.all
    networks.put_behind_nat(inside1, router1, {17000: 7000})
    networks.put_behind_nat(inside2, router2, {7001: 7001})
    site.start("master", inside1, listen="0.0.0.0", advertise="node2:17000")
    site.start("master", outside, "--join", "node2:17000", listen="node1")
    site.start("worker", inside2, listen="0.0.0.0", advertise=router2.address)
    site.mount(outside)  # node1 redirects to the leader behind NAT
    site.wait_workers(outside, 1)
    assert site.workers(outside) == {1: [router2.address + ":7001"]}
    site.check_files(outside)
    site.must(outside, "fs", "free", "/")  # the master calls the worker
    quorum = json.loads(site.must(outside, "admin", "quorum", "--json"))
    assert {m["address"] for m in quorum["masters"]} == {"node2:17000",
                                                         "node1:7000"}


def test_names_that_mislead(make_site, workdir):
    """The master's name is 127.0.1.1 on its own host, as on Debian.  For the
    client it has a dead address first.  The worker's name does not resolve,
    and its host has many long addresses."""
    site = make_site(3)
    h = site.hosts
    h.names.set({"node1": h[0].address})
    debian = networks.WithFiles(h[0], workdir, {"hosts": "127.0.1.1 node1\n"})
    dead = h.address(5)  # the C library sorts the nearest address first
    client = networks.WithFiles(h[2], workdir, {
        "host.conf": "multi on\n",
        "hosts": "%s node1\n%s node1\n" % (dead, h[0].address)})
    assert subprocess.check_output(client.argv(
        ["getent", "ahosts", "node1"]), text=True).split()[0] == dead
    for i in range(16):
        net.ip("-n", h[1].netns, "addr", "add", "dev", "eth0", "nodad",
               "fd00:1111:2222:3333:4444:5555:6666:%x/64" % (0x7000 + i))
    master = site.start("master", debian, listen="node1", http="node1:7100")
    assert "other hosts cannot reach this HTTP" in master.started.tail(10000)
    site.start("worker", h[1], listen="[::]:7001,0.0.0.0:7001")
    site.mount(client)
    site.check_files(client)
    # The list of 1,000 such workers must fit in one message of 1 MiB.
    assert 200 < len(",".join(site.workers(client)[1])) < 500


@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_worker_starts_before_its_name_has_moved(make_site):
    site = make_site(2)
    h = site.hosts
    site.start("master", h[0], listen="node1")
    h.names.set({"node1": h[0].address, "node2": h.unused_address()})
    site.start("worker", h[1], listen="node2")
    h.publish_names()
    site.mount(h[0])
    wait_for("the worker's address", lambda: site.workers(h[0]) == {
        1: [h[1].address + ":7001", "node2:7001"]}, WAIT_S)
    site.check_files(h[0])


SILENT_DNS = """
import socket, sys
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind(("127.0.0.1", 53))
print("listening", flush=True)
s.recv(512)
print("asked", flush=True)
sys.stdin.read()
"""


def test_a_hanging_dns_server_delays_nothing_else(make_site, workdir):
    """Each lookup of an unknown name takes 150 s, longer than the test waits
    for the worker to start, for the reads, and for the processes to end."""
    site = make_site(2)
    h = site.hosts
    host = networks.WithFiles(h[1], workdir, {
        "resolv.conf": "nameserver 127.0.0.1\noptions timeout:30 attempts:5\n"})
    with subprocess.Popen(h[1].argv([sys.executable, "-c", SILENT_DNS]),
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as dns:
        assert dns.stdout.readline() == b"listening\n"
        site.start("master", h[0], listen="node1")
        site.cluster.master = ",".join(
            ["gone%d.test" % i for i in range(8)] + ["node1"])
        site.start("worker", host, listen="node2")
        assert dns.stdout.readline() == b"asked\n"
        site.wait_workers(host, 1)
        site.mount(host)
        site.check_files(host)
        site.cluster.stop(WAIT_S)


def test_a_worker_on_loopback_says_so_if_its_master_is_remote(make_site):
    site = make_site(2)
    site.start("master", site.hosts[0], listen="node1")
    warning = "listens only on loopback, so the master at node1:7000"
    alone = site.start("worker", site.hosts[1])
    assert warning in alone.started.tail(10000)
    assert "set worker.listen" in alone.started.tail(10000)
    reachable = site.start("worker", site.hosts[1], listen="node2")
    assert warning not in reachable.started.tail(10000)


def test_ipv6_literals_as_people_type_them(cluster, tree, workdir):
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("no IPv6 on the loopback interface")
    port, = free_ports(1)
    config = os.path.join(workdir, "acached.conf")
    write(config, b"master.listen: [::1]:%d\n"
          b"master.addresses: [[0:0:0:0:0:0:0:1]:%d]\n"
          b"master.http: [::1]:0\n"
          b"worker:\n  listen: [::1]:0\n  advertise: ::1\n" % (port, port))
    cluster.start("--config", config, "--ufs", "file://" + tree[0])
    acached.read_all(cluster.mountpoint, tree[0])
    with urllib.request.urlopen(
            "http://%s/healthz" % cluster.ready["master.http"]) as reply:
        assert reply.status == 200
    assert cluster.workers()[1]["addresses"][1] == cluster.ready["worker"]
    cluster.fs("ls", "--master", " [::1]:%d, ::1" % port, "/")
    p = cluster.fs("ls", "--master", "::1:7000", "/", check=False)
    assert p.returncode and p.stderr.count("\n") == 1
    assert "ambiguous: write [::1]:7000" in p.stderr

    where, table = os.path.join(workdir, "mnt6"), os.path.join(workdir, "fstab")
    os.mkdir(where)
    write(table, b"[::1]:%d:/class1 %s fuse.acached defaults 0 0\n" % (
        port, where.encode()))
    with fstab.helper_installed(cluster.program):
        for _ in range(2):
            subprocess.run(["mount", "-a", "-T", table], check=True, timeout=60,
                           env=cluster.env(ACACHED_STATE_DIR=cluster.state))
        acached.read_all(where, os.path.join(tree[0], "class1"))
        subprocess.run(["umount", where], timeout=20, check=True)
