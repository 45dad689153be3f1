"""`acached run --s3` streams first reads, within its memory budget."""

import contextlib
import http.client
import http.server
import os
import random
import re
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import acached
import pytest
import s3_job
from test_run_s3_answers import crc32

MIB = 1 << 20
DATA = memoryview(random.Random(1).randbytes(20 * MIB))
# With the least budget, a body of over 13 MiB without a checksum passes through
# a window.
SMALL, LARGE = 256 * MIB, 64 << 30
any_memory = pytest.mark.parametrize("memory", [SMALL, LARGE])


class Handler(http.server.BaseHTTPRequestHandler):
    """A key ends with the length of its object, which is the start of DATA."""

    protocol_version = "HTTP/1.1"

    def log_message(self, *args):
        pass

    def handle(self):
        with contextlib.suppress(ConnectionError):
            super().handle()

    def begin(self, status, length, headers=()):
        self.send_response(status)
        for header in {"Content-Length": length, "ETag": self.server.etag,
                       "Last-Modified": self.date_time_string(1e9),
                       **dict(headers)}.items():
            self.send_header(*header)
        self.end_headers()

    def do_GET(self):
        s = self.server
        rest = s.rest  # The test may replace it once it has the head.
        if "?" in self.path:
            return self.begin(403, 0)
        if self.headers.get("If-Match", s.etag) != s.etag:
            return self.begin(412, 0)
        s.requests.append(self.command)
        s.before()
        size = int(self.path.rpartition("/")[2])
        first, end = select(self.headers["Range"], size)
        if self.headers["Range"]:
            self.begin(206, end - first,
                       {"Content-Range": f"bytes {first}-{end - 1}/{size}"})
        else:
            self.begin(200, size, s.checksum)
        if self.command == "GET":
            middle = min(first + 300000, end)
            self.wfile.write(DATA[first:middle])
            self.wfile.write(rest(DATA[middle:end]))

    do_HEAD = do_GET


class Storage(http.server.ThreadingHTTPServer):
    request_queue_size = 256

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.requests, self.checksum, self.etag = [], {}, '"1"'
        self.before, self.rest = lambda: None, lambda rest: rest

    @contextlib.contextmanager
    def holding(self, then=lambda rest: rest):
        """Stops each body after its first bytes.  `then` gets the remainder."""
        usual, release = self.rest, threading.Event()
        self.rest = lambda rest: release.wait() and then(rest)
        try:
            yield
        finally:
            self.rest = usual
            release.set()


def select(wanted, size):
    first, last = (wanted or "0-").removeprefix("bytes=").split("-")
    if not first:
        return max(size - int(last), 0), size
    return int(first), min(int(last or size) + 1, size)


@pytest.fixture
def storage():
    with Storage() as server:
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        yield server
        server.shutdown()


@pytest.fixture
def start(storage, program, workdir):
    def running(memory, *options, scale=10, before=()):
        """The `scale` keeps a busy machine from making a body seem slow."""
        home = Path(workdir)
        env = s3_job.environment(home, "http://%s:%d" % storage.server_address)
        return s3_job.running(s3_job.S3Job(
            program, home, {**env, "ACACHED_TEST_MEMORY": str(memory)},
            ["--s3-immutable", f"--set=cluster.timeout-scale={scale}",
             *options], before))
    return running


def get(job, key, headers=None):
    """Returns when the head of the response has arrived."""
    url = job.s3.generate_presigned_url(
        "get_object", {"Bucket": "bucket", "Key": str(key)})
    with job.send_head("GET", url.partition(job.address)[2],
                       headers or {}) as s:
        s.settimeout(20)
        response = http.client.HTTPResponse(s)
    response.begin()
    return response


def pid_of(job, role):
    pid, = (p for p in acached.marked(job.mark)
            if f"--child={role}" in Path(f"/proc/{p}/cmdline").read_text())
    return int(pid)


def has(response, first, end):
    return all(response.read(min(MIB, end - at)) ==
               bytes(DATA[at:min(at + MIB, end)])
               for at in range(first, end, MIB))


@any_memory
def test_the_first_bytes_do_not_wait_for_the_last(storage, start, memory):
    reads = [(MIB + 1, None), (9 * MIB, None), (16 * MIB - 1, None),
             (17 * MIB, None), (18 * MIB, "bytes=5-"),
             (19 * MIB, "bytes=200000-9999999"),
             (19 * MIB + 1, "bytes=-9000001")]
    with start(memory) as job:
        for size, wanted in reads:
            first, end = select(wanted, size)
            headers = wanted and {"Range": wanted}
            storage.checksum = crc32(DATA[:size]) if size > 4 * MIB else {}
            storage.requests.clear()
            with storage.holding():
                response = get(job, size, headers)
                assert has(response, first, first + 100)
            assert has(response, first + 100, end)
            assert has(get(job, size, headers), first, end)
            if not wanted and size <= 16 * MIB:
                assert storage.requests == ["GET"]
            if memory == LARGE and not wanted:  # Workers fetch long ranges.
                assert len(storage.requests) <= 8


def disconnect(rest):
    raise ConnectionError


@any_memory
def test_a_broken_body_continues_only_in_its_version(storage, start, memory):
    with start(memory) as job:
        with storage.holding(disconnect):
            response = get(job, 9 * MIB)
        assert has(response, 0, 9 * MIB)
        with storage.holding(disconnect):
            response = get(job, 10 * MIB)
            storage.etag = '"2"'
        with pytest.raises((ConnectionError, http.client.IncompleteRead)):
            response.read()


@any_memory
@pytest.mark.parametrize("leaves", [False, True])
def test_a_damaged_body_is_neither_completed_nor_cached(storage, start, memory,
                                                        leaves):
    with start(memory) as job:
        for size in 4 * MIB + 1, 9 * MIB, 16 * MIB:
            storage.checksum = crc32(DATA[:size])
            with storage.holding(lambda rest: bytes(len(rest))):
                response = get(job, size)
                if leaves:
                    response.close()
            if not leaves:
                with pytest.raises((ConnectionError,
                                    http.client.IncompleteRead)):
                    response.read()
            assert has(get(job, size), 0, size)


def test_a_wait_for_memory_does_not_count_against_the_storage(storage, start):
    """Clients that do not read hold all buffers until another one gives up."""
    size = 16 * MIB
    barrier = threading.Barrier(3, timeout=acached.PATIENCE_S)
    storage.checksum = crc32(DATA[:size])
    storage.before = lambda: len(storage.requests) > 3 or barrier.wait()
    with start(SMALL, scale=1) as job, ThreadPoolExecutor(3) as pool:
        for response in [*pool.map(lambda i: get(job, f"{i}/{size}"), "abc")]:
            assert has(response, 0, size)
        storage.checksum = {}
        storage.requests[:] = [None] * 3
        assert has(get(job, 1), 0, 1)
        assert "HEAD" not in storage.requests


@any_memory
def test_an_object_that_cannot_be_a_file_is_relayed(storage, start, memory):
    """Its name becomes a directory during the response."""
    size = 17 * MIB
    with start(memory) as job:
        def make_directory():
            storage.before = lambda: None
            for _ in range(2):
                assert has(get(job, f"{size}/1"), 0, 1)

        storage.before = make_directory
        assert has(get(job, size), 0, size)
        assert storage.requests == ["GET"] * 2


def test_a_client_that_pauses_or_leaves_blocks_no_other(start):
    with start(SMALL) as job:
        paused = get(job, 16 * MIB)
        get(job, 15 * MIB).close()
        for size in 15 * MIB, 16 * MIB:
            assert has(get(job, size), 0, size)
        assert has(paused, 0, 16 * MIB)


def test_a_short_pause_costs_no_request(storage, start):
    with start(SMALL) as job:
        paused = get(job, 16 * MIB)
        time.sleep(1.5)  # The claim ends after a second.
        assert has(paused, 0, 16 * MIB)
        assert has(get(job, 16 * MIB), 0, 15 * MIB)
        assert storage.requests == ["GET"]


def test_a_first_read_passes_a_silent_worker(storage, start):
    with start(SMALL, scale=2) as job:
        assert has(get(job, 1), 0, 1)
        worker = pid_of(job, "worker")
        os.kill(worker, signal.SIGSTOP)
        try:
            assert has(get(job, 16 * MIB), 0, 16 * MIB)
            assert storage.requests == ["GET"] * 2
        finally:
            os.kill(worker, signal.SIGCONT)
        assert has(get(job, 16 * MIB), 0, 16 * MIB)


@pytest.mark.root
def test_reads_are_counted_without_system_v_memory(start):
    refusing = ["unshare", "--ipc", "sh", "-ec",
                'echo 0 >/proc/sys/kernel/shmmni; exec "$@"', "sh"]
    for _ in range(2):
        with start(SMALL, before=refusing) as job:
            assert has(get(job, 1), 0, 1)
        assert "S3 requests: 1 through the cache" in job.log.read_text()


@pytest.mark.full
@any_memory
def test_random_reads_of_breaking_bodies_are_right(storage, start, memory):
    def read(seed):
        dice = random.Random(seed)
        size = int(len(DATA) ** random.Random(seed // 2).uniform(0.65, 1))
        a, b = sorted(dice.sample(range(1, size), 2))
        wanted = dice.choice([None, f"bytes={a}-{b}", f"bytes={a % 300000}-",
                              f"bytes=-{b}"])
        first, end = select(wanted, size)
        with get(job, size, wanted and {"Range": wanted}) as response:
            return has(response, first,
                       dice.choice([end, end, dice.randrange(first, end)]))

    faults = random.Random(1)
    storage.rest = lambda rest: (rest if faults.randrange(10) or not rest
                                 else disconnect(rest))
    with start(memory) as job, ThreadPoolExecutor(24) as pool:
        assert all(pool.map(read, [*range(200)] * 2))


@pytest.mark.parametrize("kind, mib", [("plain", 2), ("checksum", 2),
                                       ("checksum", 5), ("forwarded", 6)])
def test_parallel_reads_stay_within_the_budget(storage, start, kind, mib):
    def peak():
        return int(re.search(r"VmHWM:\s*(\d+)", status.read_text())[1]) << 10

    def read(i):
        if kind != "forwarded":
            return has(get(job, f"{i}/{size}"), 0, size)
        response = get(job, size, {"If-None-Match": '"0"'})
        barrier.wait()
        return has(response, 0, size)

    readers, size = 96, mib * MIB
    barrier = threading.Barrier(readers, timeout=acached.PATIENCE_S)
    with start(SMALL) as job, ThreadPoolExecutor(readers) as pool:
        status = Path(f"/proc/{pid_of(job, 'api')}/status")
        assert has(get(job, 1), 0, 1)
        if kind == "checksum":
            storage.checksum = crc32(DATA[:size])
        storage.before = lambda: (len(storage.requests) > 1 + readers or
                                  barrier.wait())
        before = peak()
        assert all(pool.map(read, range(readers)))
        if "san.so" not in status.with_name("maps").read_text():
            assert peak() - before < 48 * MIB
        assert storage.requests == ["GET"] * (1 + readers)


@pytest.mark.root
@any_memory
def test_reads_continue_while_the_disk_stalls(start, workdir, memory):
    """The roles log and count meanwhile, and their use of memory changes."""
    def sh(script):
        subprocess.run(["sh", "-ec", script], cwd=workdir, check=True)

    sh("mkdir cache; truncate -s 900M image; mkfs.ext4 -q image;"
       "mount -o loop image cache")
    with contextlib.ExitStack() as stack:
        stack.callback(sh, "umount -l cache")
        job = stack.enter_context(
            start(memory, "--set=log.level=debug", scale=3))
        for size in [len(DATA), 2 * MIB] * 2:  # A new name needs the journal.
            assert has(get(job, size, {"Range": "bytes=0-0"}), 0, 1)
        sh("fsfreeze -f cache")
        stack.callback(sh, "fsfreeze -u cache")
        for at in range(MIB, len(DATA), MIB):
            wanted = {"Range": f"bytes={at}-{at + MIB - 1}"}
            assert has(get(job, len(DATA), wanted), at, at + MIB)
        assert has(get(job, 2 * MIB, {"Range": "bytes=0-"}), 0, 2 * MIB)
        assert has(get(job, 16 * MIB), 0, 16 * MIB)  # It is only relayed.
