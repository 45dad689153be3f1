"""The cluster of the benchmarks `scale` and `scale_check`: real masters, a fake
bucket, emulated mountpoints, and workers that are emulated or real."""

import bisect
import os
import re
import select
import subprocess
import urllib.parse

import acached
import pages
import quorum
from process import die_with_parent
from world import Problem

FILE_BYTES = 4096  # must match emulator.h
DIR_FILES = 1000
NODES_PER_PROCESS = 250  # A process has a limited number of descriptors.
HANG_S = 3600


class BucketHandler(pages.Handler):
    def do_GET(self):
        path, _, query = self.path.partition("?")
        query = urllib.parse.parse_qs(query)
        if "max-keys" in query:
            self.answer(200, self.listing(query))
            return
        self.wfile.write(
            b"HTTP/1.1 206 -\r\nContent-Length: %d\r\nETag: \"%s\"\r\n"
            b"Content-Range: bytes 0-%d/%d\r\n\r\n%s" % (
                FILE_BYTES, b"%032x" % self.etag(int(path[-10:-4])),
                FILE_BYTES - 1, FILE_BYTES, bytes(FILE_BYTES)))

    def do_HEAD(self):
        if not self.path.endswith(".png"):
            self.answer(404, None)
            return
        self.wfile.write(
            b"HTTP/1.1 200 -\r\nContent-Length: %d\r\nETag: \"%032x\"\r\n"
            b"Last-Modified: Mon, 23 Nov 2026 05:00:00 GMT\r\n\r\n" % (
                FILE_BYTES, self.etag(int(self.path[-10:-4]))))

    @staticmethod
    def etag(i):
        return (i + 1) * 0x9e3779b97f4a7c15f39cc0605cedc835 % (1 << 128)

    def listing(self, query):
        trees = self.server.trees
        prefix = query.get("prefix", [""])[0]
        if not prefix and "delimiter" in query:
            return "".join(pages.PREFIX % (t + "/") for t in trees)
        dirs, firsts, n = [], [], 0
        for top, (n_dirs, files) in sorted(trees.items()):
            names = ("%s/%05d/" % (top, i) for i in range(n_dirs))
            for name in names if prefix.count("/") < 2 else [prefix]:
                if name.startswith(prefix) and re.fullmatch(top + r"/\d+/",
                                                            name):
                    dirs.append(name)
                    firsts.append(n)
                    n += files
        if "delimiter" in query and prefix.count("/") < 2:
            return self.page(query, len(dirs), lambda i: pages.PREFIX % dirs[i])

        def row(i):
            at = bisect.bisect(firsts, i) - 1
            i -= firsts[at]
            return pages.ROW % ("%simage-%06d.png" % (dirs[at], i), FILE_BYTES,
                                self.etag(i))

        return self.page(query, n, row)


class Bucket(pages.Pages):
    """Has TREE/00000/image-000000.png and so on, filled with zeros.  `trees`
    gives the number of directories in each tree, and of files in each."""

    request_queue_size = 1024

    def __init__(self, trees):
        super().__init__()
        self.RequestHandlerClass = BucketHandler
        self.trees = trees

    def handle_error(self, request, client_address):
        """Stopped workers reset their connections."""


def yield_to_masters():
    """A preexec_fn.  Real masters have cores of their own.  The process stays
    in our session, since Linux may divide the CPU equally among sessions."""
    die_with_parent()
    os.setpgid(0, 0)
    os.nice(10)


class Emulators:
    """Processes of tests/bench/emulator.  Each node belongs to one of them."""

    def __init__(self, tools, cluster, role, nodes):
        self.log = os.path.join(cluster.dir, role + ".log")
        argv = [os.path.join(tools, "emulator", "emulator"), cluster.dir,
                cluster.key, *cluster.master.split(",")]
        with open(self.log, "ab") as log:
            self.processes = [subprocess.Popen(
                argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log,
                bufsize=0, env=cluster.env(), preexec_fn=yield_to_masters)
                for _ in range(-(-nodes // NODES_PER_PROCESS))]
        self.run("slow-timeouts")  # Each process does the work of many hosts.

    def answer(self, p):
        ready = select.select([p.stdout], [], [], HANG_S)[0]
        line = ready and p.stdout.readline()
        if not line:
            with open(self.log, errors="replace") as f:
                raise Problem("an emulator has failed: " + f.read()[-600:])
        return int(line)

    def run(self, command, argument="-", combine=sum):
        """Runs a command in all processes, and combines their answers."""
        for i, p in enumerate(self.processes):
            p.stdin.write(("%s %s %d %d\n" % (
                command, argument, i, len(self.processes))).encode())
        return combine(self.answer(p) for p in self.processes)

    def close(self):
        for p in self.processes:
            p.kill()
            p.communicate()


class EmulatedWorkers(Emulators):
    def __init__(self, tools, cluster, nodes):
        super().__init__(tools, cluster, "workers", nodes)

    def start(self, nodes):
        self.run("start", "%d-%d" % (nodes[0], nodes[-1]))

    def stop(self, node):
        self.run("stop", node)

    def kill(self, node):
        self.run("kill", node)


class RealWorkers:
    def __init__(self, tools, cluster, nodes):
        self.cluster = cluster
        self.nodes = {}

    def start(self, nodes):
        for node in nodes:
            self.start_one(node)

    def start_one(self, node):
        """At the address and with the host name that an emulated one has."""
        if node in self.nodes:
            self.nodes[node].restart()
            return
        n = self.nodes[node] = acached.Node(self.cluster, "worker%d" % node,
                                            None)
        n.start("worker", "--set", "host.name=node%04d" % node,
                "--set", "worker.capacity=64M", "--set",
                "worker.listen=127.1.%d.%d:0" % (node // 250, node % 250 + 1))
        n.argv = ["worker.listen=" + n.ready["worker"]
                  if a.startswith("worker.listen=") else a for a in n.argv]

    def stop(self, node):
        process = self.nodes[node].started.process
        process.terminate()
        process.wait(acached.PATIENCE_S)

    def kill(self, node):
        self.nodes[node].kill()

    def close(self):
        """The cluster ends them."""


class ScaleCluster:
    """Has the bucket at /s3, and a writable local directory at /out."""

    def __init__(self, world, nodes, masters, trees, workers=EmulatedWorkers,
                 tools=None):
        self.tools = tools or world.tools
        self.nodes = nodes
        self.trees = trees
        self.cluster = acached.Cluster(world.path("scale"), world.program)
        self.masters = quorum.Masters(self.cluster, masters)
        self.bucket = Bucket(trees)
        self.workers = workers(self.tools, self.cluster, nodes)
        self.mountpoints = Emulators(self.tools, self.cluster, "mountpoints",
                                     nodes)

    def start_masters(self, *bucket_options):
        os.makedirs(self.cluster.storage)
        for name in ("removed", "replaced"):
            with open(os.path.join(self.cluster.storage, name), "wb") as f:
                f.write(bytes(FILE_BYTES))
        # The default limit is a third of the machine's memory.
        self.masters.start_all(*("--set", "master.memory-limit=1T")
                               if self.files("data") > 20000000 else ())
        self.fs("mount", "--writable", "/out", "file://" + self.cluster.storage)
        self.fs("mount", "/s3", "s3://scale", *bucket_options,
                *acached.s3_options(self.bucket.endpoint))

    def fs(self, *argv):
        return self.masters.run("fs", *argv, seconds=HANG_S)

    def files(self, tree):
        dirs, files = self.trees[tree]
        return dirs * files

    def close(self):
        self.workers.close()
        self.mountpoints.close()
        self.cluster.remove()
        self.bucket.close()
