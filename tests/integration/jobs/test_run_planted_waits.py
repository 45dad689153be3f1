"""Generated jobs, each with one planted cause of waiting.  The summary must
name that cause, and its figures must agree with those of the proxy.

A seed chooses the files, their order, and the size of the fault.  Each planted
wait is far longer than the job's other waits."""

import contextlib
import hashlib
import json
import random
import re
import socket
import socketserver
import threading
import time

import pytest

import acached
import test_run

job = test_run.job
full = pytest.mark.full
MB = 1 << 20
NO_GUESSES = "--option=acached.preload=false"


class Link(socketserver.ThreadingTCPServer):
    """Forwards to a port.  All responses share `rate` bytes per second."""

    daemon_threads = True
    request_queue_size = 256

    def __init__(self, port, rate):
        super().__init__(("127.0.0.1", 0), None)
        self.port, self.rate = port, rate
        self.lock, self.free_at = threading.Lock(), 0.0

    def pace(self, size):
        with self.lock:
            self.free_at = due = \
                max(self.free_at, time.monotonic()) + size / self.rate
        time.sleep(max(due - time.monotonic(), 0))

    def finish_request(self, client, _):
        def copy(source, target, pace):
            with contextlib.suppress(OSError):
                while data := source.recv(32 << 10):
                    pace(len(data))
                    target.sendall(data)
                target.shutdown(socket.SHUT_WR)

        with socket.create_connection(("127.0.0.1", self.port)) as server:
            threading.Thread(target=copy, args=(client, server, int),
                             daemon=True).start()
            copy(server, client, self.pace)


class Planted:
    """Generates a job's data and commands, and checks its summary."""

    def __init__(self, job, bucket, seed):
        job.use(bucket)
        self.job, self.bucket, self.proxy = job, bucket, bucket.proxy
        self.random = random.Random(seed)
        self.sums, self.size = {}, 0

    def files(self, count, size):
        """Stores files of up to twice `size`, and returns them shuffled."""
        names = [f"d{len(self.sums) + i:03}/f" for i in range(count)]
        for name in names:
            data = self.random.randbytes(self.random.randrange(size, 2 * size))
            self.bucket.put(name, data)
            self.sums[name] = hashlib.md5(data).hexdigest()
            self.size += len(data)
        return self.random.sample(names, count)

    def read(self, names):
        lines = "".join(f"{self.sums[name]}  {name}\n" for name in names)
        return f"printf '{lines}' | md5sum -c --quiet; "

    def start(self, script, *options):
        self.proxy.reset()
        self.began = time.monotonic()
        self.task = self.job.start("cd data; " + script, *options,
                                   "--summary-json=s.json")

    def outage(self, fault):
        """Runs the script's next part, after PAUSE, with a failing storage."""
        assert self.task.stdout.readline() == "paused\n"
        self.proxy.inject({"kind": "any", **fault})
        self.task.stdin.write("\n")
        self.task.stdin.flush()
        acached.wait_for("the fault", lambda: self.proxy.counts()["injected"])
        time.sleep(seconds := self.random.uniform(8, 10))
        self.proxy.clear()
        return seconds

    def finish(self):
        """Returns the cause."""
        self.job.finish(self.task)
        print(self.job.errors)
        ms = 1000 * (time.monotonic() - self.began)
        s = self.summary = json.loads((self.job.dir / "s.json").read_text())
        self.seen = self.proxy.counts()
        self.advice = s["advice"]
        assert re.findall("acached: (.*waited mostly.*)", self.job.errors) == \
            [self.advice] * bool(s["wait_cause"])
        assert s["fetched_ahead_bytes"] <= s["fetched_bytes"] == self.size
        assert self.size <= self.seen["bytes"].get("get", 0)
        assert ("was fetched ahead" in self.job.errors) == \
            bool(s["fetched_ahead_bytes"])
        assert s["start_wait_ms"] + s["duration_ms"] + s["finish_wait_ms"] <= ms
        assert f"ran for {s['duration_ms'] / 1000:.1f} s" in self.job.errors
        return s["wait_cause"]

    def run(self, script, *options):
        self.start(script, *options)
        return self.finish()

    def figure(self, pattern):
        return float(re.search(pattern, self.advice)[1])


PAUSE = "echo paused; read go; "
FAULTS = {"reset": {"fault": "reset"}, "stall": {"fault": "stall"},
          "500": {"fault": "status", "status": 500},
          "503": {"fault": "status", "status": 503},
          "body": {"fault": "stall-body", "kind": "get"}}


@pytest.fixture(params=[1, pytest.param(2, marks=full)])
def planted(request, job, bucket):
    return Planted(job, bucket, request.node.name)


def cases(usual, *more):
    return [*usual, *(pytest.param(*c, marks=full) for c in more)]


@pytest.mark.parametrize("victim, fault", cases(
    [("read", "reset"), ("read", "stall"), ("lookup", "500"),
     ("upload", "reset")],
    ("read", "503"), ("read", "body"), ("first", "reset"),
    ("lookup", "stall"), ("upload", "stall")))
def test_an_outage(planted, victim, fault):
    p = planted
    names = p.files(p.random.randrange(25, 35), 2000)
    at = p.random.randrange(1, len(names)) if victim == "read" else 0
    script = {
        "lookup": PAUSE + p.read(names),
        "upload": p.read(names) + "ls >/dev/null; " + PAUSE + "echo x >new",
    }.get(victim, "ls -lR >/dev/null; " + p.read(names[:at]) * bool(at) +
          PAUSE + p.read(names[at:]))
    p.start(script, NO_GUESSES, "-o", "write_type=cache_through")
    seconds = p.outage(FAULTS[fault])
    assert p.finish() == "outage"
    assert seconds - 3 <= p.figure(r"about (\d+) s") <= \
        p.summary["file_wait_ms"] / 1000 + 1
    assert p.summary["duration_ms"] >= 1000 * seconds


def test_an_outage_that_the_job_does_not_wait_for(planted):
    p = planted
    names = p.files(p.random.randrange(25, 35), 2000)
    p.start("ls -lR >/dev/null; " + PAUSE + "echo x >new; " + PAUSE +
            p.read(names), NO_GUESSES)
    p.outage({"fault": "reset", "kind": "put"})
    p.proxy.inject({"fault": "latency", "ms": p.random.randrange(200, 250)})
    p.task.stdin.write("\n")
    assert p.finish() == "unforeseen_reads"
    assert p.figure(r"(\d+) reads") <= p.seen["objects"] == len(names)
    assert p.summary["fetched_ahead_bytes"] == 0


@pytest.mark.parametrize("count, size", cases(
    [(1, 12 * MB), (24, MB // 4)], (6, 2 * MB)))
def test_a_slow_link(planted, count, size):
    p = planted
    names = p.files(count, size)
    rate = p.size / p.random.uniform(6, 8)
    with Link(p.proxy.port, rate) as link:
        threading.Thread(target=link.serve_forever, daemon=True).start()
        p.job.storage = ["--ufs", p.bucket.uri, *acached.s3_options(
            "http://127.0.0.1:%d" % link.server_address[1])]
        try:
            assert p.run(p.read(names), NO_GUESSES) == "slow_link"
        finally:
            link.shutdown()
    slowest = p.size / p.summary["duration_ms"] / 1000
    assert slowest - 0.1 <= p.figure(r"([\d.]+) MB/s") <= rate / 1e6 + 0.1
    if count == 1:
        first = p.proxy.log("get")[0]
        assert 0 < p.summary["fetched_ahead_bytes"] <= p.size - first[4]


def test_latency_is_no_slow_link(planted):
    p = planted
    script = p.read(p.files(1, 4 * MB))
    p.proxy.inject({"fault": "latency", "kind": "any",
                    "ms": p.random.randrange(1000, 1500)})
    assert p.run(script) is None


def test_a_load_fetches_ahead(planted):
    p = planted
    names = p.files(p.random.randrange(5, 10), 50000)
    p.run("$0 fs load . >&2; " + p.read(names))
    assert p.summary["fetched_ahead_bytes"] == p.seen["bytes"]["get"]


def test_small_writes(planted):
    p = planted
    loop = "i=0; while :; do echo %d >$((i+=1)).json; done" % \
        p.random.getrandbits(200)
    cause = p.run(f"timeout 6 sh -c '{loop}' || :")
    # Other programs may saturate the disk.
    assert cause == "slow_disk" or \
        cause == "writes" and "-o async_close" in p.advice


def test_writes_that_wait_for_their_uploads(planted):
    p = planted
    count = p.random.randrange(4, 8)
    p.proxy.inject({"fault": "latency", "kind": "put", "ms": 1000})
    assert p.run(f"for i in $(seq {count}); do echo x >$i; done", "-o",
                 "write_type=cache_through") == "writes"
    assert "async_through" in p.advice
    assert p.summary["file_wait_ms"] >= 1000 * count
    assert p.summary["requests"]["put"] == p.seen["requests"]["put"] >= count


def test_writes_that_wait_for_space(planted):
    p = planted
    count = p.random.randrange(20, 24)
    p.proxy.inject({"fault": "latency", "kind": "put", "ms": 3000})
    assert p.run(f"for i in $(seq {count}); do head -c 4M /dev/zero >$i; done",
                 "--cache-size=32M") == "writes"
    assert "--cache-size" in p.advice
    assert p.summary["written_bytes"] == count * 4 * MB
