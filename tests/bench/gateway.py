"""Benchmarks GETs of cached objects on the S3 gateway against nginx serving
the same files for the same requests.

wrk requests the files round-robin over 16 connections.  Each request has its
own signature, which nginx ignores.  nginx runs with one worker, sendfile, no
access log and no limit on requests per connection.  CPU time is the sum over
all of the server's processes.  The two servers alternate in short runs, so that
other load on the machine affects both alike."""

import json
import os
import random
import shutil
import socket
import statistics
import subprocess
import time
import types

import acached
import rgw
import s3_gateway
from measure import medians, ratio, target, words_of
from profile_of import profiled
from report import show
from process import die_with_parent
from sigv4 import Presigner
from systems import cpu_of
from world import MIB, DataSet, Problem, remove

TITLE = "S3 gateway, cached objects: GETs/s, server CPU time per GET"
KEYS = ("case", "system")
SIGNED, PRESIGNED, LARGE = "100 KB", "100 KB, presigned", "one large file"
CONNECTIONS = {SIGNED: 16, PRESIGNED: 16, LARGE: 1}
NGINX = shutil.which("nginx") or shutil.which("nginx", path="/usr/sbin")
YOUNG_S = 2.1  # acached does not cache a local file younger than this.

CONF = """daemon off; master_process off; pid nginx.pid; error_log stderr;
events { worker_connections 64; }
http {
    access_log off; sendfile on; tcp_nopush on; keepalive_requests 1000000000;
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .;
    uwsgi_temp_path .; scgi_temp_path .;
    server { listen %s; location /data/ { alias %s/; } }
}
"""

SCRIPT = """
local all, at = {}, 0
function init(args)
    for r in io.open(args[1]):read("*a"):gmatch(".-\\r\\n\\r\\n") do
        all[#all + 1] = r
    end
end
function request()
    at = at % #all + 1
    return all[at]
end
function done(s)
    local e = s.errors
    print(string.format(
        '{"operations": %d, "bytes": %d, "seconds": %f, "failed": %d}',
        s.requests, s.bytes, s.duration / 1e6,
        e.connect + e.read + e.write + e.status))
end
"""


class Servers:
    def __init__(self, world):
        self.world = world
        self.cluster = acached.Cluster(world.path("gateway"), world.program)
        self.names = ["d%02d/f%05d.bin" % (i % world.sizes.dirs, i)
                      for i in range(world.sizes.files)]
        random.Random(1).shuffle(self.names)
        self.gateway = self.nginx = None
        self.running = {}  # name: (address, pids)
        self.rows = []

    def start(self):
        world, sizes = self.world, self.world.sizes
        gateway = self.gateway = s3_gateway.Gateway(self.cluster)
        for names, size in ((self.names, sizes.file_bytes),
                            (["big/big.bin"], sizes.big_mb * MIB)):
            for name in {os.path.dirname(n) for n in names}:
                os.makedirs(os.path.join(gateway.storage, name))
            DataSet.write(world.path("gateway.list"), names)
            world.read("make", gateway.storage, world.path("gateway.list"),
                       size, json_out=False)
        time.sleep(YOUNG_S)
        self.cluster.fs("loadMetadata", "-R", "/data")
        self.cluster.fs("load", "/data")
        self.running["acached"] = (gateway.address, self.cluster.pids())
        if NGINX:
            self.start_nginx()
        else:
            world.skipped["nginx"] = "nginx is not installed"
        with open(world.path("gateway.lua"), "w") as f:
            f.write(SCRIPT)

    def start_nginx(self):
        port = rgw.free_ports(1)[0]
        conf = self.world.path("nginx", "nginx.conf")
        with open(conf, "w") as f:
            f.write(CONF % ("127.0.0.1:%d" % port, self.gateway.storage))
        self.nginx = subprocess.Popen(
            [NGINX, "-p", os.path.dirname(conf), "-c", conf, "-e", "stderr"],
            preexec_fn=die_with_parent)

        def listens():
            with socket.socket() as s:
                return s.connect_ex(("127.0.0.1", port)) == 0
        acached.wait_for("nginx listens", listens)
        self.running["nginx"] = ("127.0.0.1:%d" % port, [self.nginx.pid])

    def requests(self, case):
        """[(name, target, headers)].  The signatures last 15 minutes."""
        gateway = self.gateway
        sign = Presigner(gateway.address, gateway.root["access_key"],
                         gateway.root["secret_key"])
        if case == PRESIGNED:
            return [(n, sign.target("GET", "data", n), {}) for n in self.names]
        return [(n, "/data/" + n, gateway.sign("GET", "/data/" + n))
                for n in (self.names if case == SIGNED else ["big/big.bin"])]

    def prepare(self, case):
        """Warms the caches, verifies every byte, and returns the path of the
        file of requests for wrk."""
        path = self.world.path("gateway.requests")
        with open(path, "w", newline="") as out:
            for name, where, fields in self.requests(case):
                with open(os.path.join(self.gateway.storage, name), "rb") as f:
                    if self.gateway.send("GET", where, fields).body != f.read():
                        raise Problem("GET %s returned wrong bytes" % name)
                out.write("GET %s HTTP/1.1\r\nHost: %s\r\n%s\r\n" % (
                    where, self.gateway.address,
                    "".join("%s: %s\r\n" % i for i in fields.items())))
        return path

    def turn(self, case, system, requests):
        world = self.world
        address, pids = self.running[system]
        seen = types.SimpleNamespace(name=system, pids=lambda: pids)
        with profiled(world, seen, "gateway " + case):
            before = sum(map(cpu_of, pids))
            out = subprocess.run([
                "wrk", "-t1",
                "-c%d" % CONNECTIONS[case], "--timeout", "60s",
                "-d%ds" % max(1, world.sizes.phase_ms // 1000), "-s",
                world.path("gateway.lua"), "http://" + address, "--", requests],
                                 capture_output=True, text=True, check=True,
                                 timeout=60).stdout
            cpu = sum(map(cpu_of, pids)) - before
        got = json.loads(out.splitlines()[-1])
        if got["failed"] or not got["bytes"]:
            raise Problem("wrk failed against %s: %s" % (system, got))
        if case == LARGE:
            got["operations"] = got["bytes"] / MIB
        row = words_of({**got, "cpu": 0}, cpu)
        del row["reader CPU us"], row["CPU us"]
        row.update(case=case, system=system)
        self.rows.append(row)
        world.say("%s, %s: %s" % (system, case, shown(row)))

    def cpu_ratio(self, case):
        """The median ratio to nginx over all runs, or None without nginx."""
        ours, theirs = ([r for r in self.rows if r["case"] == case and
                         r["system"] == system]
                        for system in ("acached", "nginx"))
        return statistics.median(
            ratio(a, b, "system CPU us") for a, b in zip(ours, theirs)) \
            if theirs else None

    def close(self):
        if self.nginx:
            self.nginx.terminate()
            self.nginx.wait(10)
        self.cluster.remove()
        remove(self.world.path("nginx"))


def shown(r):
    if r["case"] == LARGE:
        return "%s MB/s, %s µs/MiB" % (show(r["MB/s"]),
                                         show(r["system CPU us"]))
    return "%s, %s µs" % (show(r["per s"]), show(r["system CPU us"]))


def bench(world):
    if not shutil.which("wrk"):
        world.skipped["acached"] = "wrk is not installed"
        return [], []
    servers = Servers(world)
    try:
        servers.start()
        for case in CONNECTIONS:
            requests = servers.prepare(case)
            for _ in range(world.rounds * world.sizes.turns):
                for system in servers.running:
                    servers.turn(case, system, requests)
    finally:
        servers.close()
    rows = medians(servers.rows, KEYS)
    for r in rows:
        r["shown"] = shown(r)
    return rows, [target("× CPU of nginx", servers.cpu_ratio(case), 1.3, True,
                         case=case) for case in (SIGNED, PRESIGNED)]
