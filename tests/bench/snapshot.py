"""Creates the snapshot of a huge versioned bucket, and mounts it on a new
cluster.  The bucket is computed, and the manifest is on a local disk.

The added memory is the sum of the peaks of the command and of the cluster's
processes, minus what those processes used before."""

import contextlib
import hashlib
import os
import pathlib
import random
import re
import subprocess
import time
import urllib.parse

import acached
import pages
from measure import medians, target
from systems import cpu_of
from world import MIB, Problem, remove

TITLE = "Snapshots of many files: time and added memory"
KEYS = ("case", "layout", "files", "system")
ONCE = True
LAYOUTS = {"nested": lambda i: "%06d/image-%09d.png" % (i // 1000, i),
           "flat": lambda i: "image-%09d.png" % i}
FIRST_READ = "mount and read one file"
READS = 2000  # enough to show the names that the master lists ahead
VERSION = ("<Version><Key>%s</Key><VersionId>%s</VersionId><IsLatest>true"
           '</IsLatest><ETag>"%s"</ETag><Size>32</Size><LastModified>'
           "2026-11-23T05:00:00.000Z</LastModified></Version>")
MORE = ("<IsTruncated>true</IsTruncated><NextKeyMarker>%s</NextKeyMarker>"
        "<NextVersionIdMarker>%s</NextVersionIdMarker>")


def tag_of(key):
    """An object's contents, which are also its ETag and its version ID."""
    return hashlib.blake2s(key.encode(), digest_size=16).hexdigest()


class VersionedBucket(pages.Handler):
    def handle(self):
        with contextlib.suppress(ConnectionError):  # The cluster was killed.
            super().handle()

    def do_GET(self):
        path, _, query = self.path.partition("?")
        query = dict(urllib.parse.parse_qsl(query, keep_blank_values=True))
        if "versionId" in query:
            tag = tag_of(path.split("/", 2)[2])
            self.send(tag, 'ETag: "%s"\r\n' % tag)
            return
        self.server.requests += 1
        if "versioning" in query:
            self.send("<VersioningConfiguration><Status>Enabled</Status>"
                      "</VersioningConfiguration>")
        elif "versions" in query:
            self.send("<ListVersionsResult>%s</ListVersionsResult>" %
                      "".join(self.versions(query)))
        else:
            self.answer(200, "")

    def versions(self, query):
        marker = re.search(r"-(\d+)", query.get("key-marker", ""))
        first = int(marker[1]) + 1 if marker else 0
        end = min(first + 1000, self.server.n)
        for key in map(self.server.name_of, range(first, end)):
            tag = tag_of(key)
            yield VERSION % (key, tag, tag)
        if end < self.server.n:
            yield MORE % (key, tag)

    def send(self, body, headers=""):
        self.wfile.write(("HTTP/1.1 200 -\r\n%sContent-Length: %d\r\n\r\n%s" %
                          (headers, len(body), body)).encode())


def peak_of(pid):
    status = pathlib.Path("/proc/%d/status" % pid).read_text()
    found = re.search(r"VmHWM:\s*(\d+)", status)  # not after its exit
    return int(found[1]) << 10 if found else 0


class Run:
    """A new cluster, and what it has used since its start."""

    def __init__(self, world, bucket, manifests):
        self.bucket, self.manifests = bucket, manifests
        self.cluster = acached.Cluster(world.path("snapshot"), world.program)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.cluster.destroy()
        remove(self.cluster.dir)

    def start(self, *words):
        """Starts the cluster, and runs `fs snapshot` with these words."""
        c = self.cluster
        c.start()
        c.mount_s3("/images", "bucket", self.bucket.endpoint)
        c.fs("mount", "--writable", "/manifests", "file://" + self.manifests)
        self.pids = c.pids()
        self.memory = -sum(map(peak_of, self.pids))
        self.cpu = -sum(map(cpu_of, self.pids))
        self.bucket.requests = 0
        self.began = time.monotonic()
        with subprocess.Popen([c.program, "fs", "snapshot", *words, "--state",
                               c.state], env=c.env()) as p:
            # wait4() would include this process's memory before the exec.
            self.command_memory = 0
            while not os.waitid(os.P_PID, p.pid,
                                os.WEXITED | os.WNOHANG | os.WNOWAIT):
                self.command_memory = max(self.command_memory, peak_of(p.pid))
                time.sleep(0.01)
            self.cpu += cpu_of(p.pid)
        if p.returncode:
            raise Problem("fs snapshot %s failed" % words[0])

    def read(self, i):
        key = self.bucket.name_of(i)
        if pathlib.Path(self.cluster.at("v1", key)).read_text() != tag_of(key):
            raise Problem("%s has wrong contents" % key)

    def row(self, case):
        memory = self.memory + sum(map(peak_of, self.pids))
        return {"case": case, "seconds": time.monotonic() - self.began,
                "CPU s": self.cpu + sum(map(cpu_of, self.pids)),
                "added MiB": (memory + self.command_memory) / MIB,
                "command MiB": self.command_memory / MIB,
                "LIST and HEAD": self.bucket.requests}


def one_layout(world, bucket):
    manifests = world.path("manifests")
    os.makedirs(manifests)
    with Run(world, bucket, manifests) as run:
        run.start("create", "/images", "/manifests/v1")
        yield {**run.row("create"),
               "manifest MiB": os.path.getsize(manifests + "/v1") / MIB}
    with open(manifests + "/v1", "rb") as f:
        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    with Run(world, bucket, manifests) as run:
        run.start("mount", "/v1", "/manifests/v1")
        run.read(bucket.n * 2 // 3)
        yield run.row(FIRST_READ)
        for i in random.Random(1).choices(range(bucket.n), k=READS):
            run.read(i)
        yield run.row("mount and read %d random files" % READS)
    remove(manifests)


def bench(world):
    bucket = pages.Pages(world.sizes.cached_files)
    bucket.RequestHandlerClass = VersionedBucket
    rows, targets = [], []
    try:
        for layout, name_of in LAYOUTS.items():
            bucket.name_of = name_of
            for r in one_layout(world, bucket):
                key = {"case": r["case"], "layout": layout, "files": bucket.n}
                rows.append({**key, "system": "acached", **r})
                world.say("%s, %s: %.2f s, %.0f MiB" % (
                    r["case"], layout, r["seconds"], r["added MiB"]))
                targets.append(target("MiB", r["added MiB"], 256, True, **key))
                if r["case"] == FIRST_READ:
                    targets.append(target("s", r["seconds"], 2, True, **key))
    finally:
        bucket.close()
    return medians(rows, KEYS), targets
