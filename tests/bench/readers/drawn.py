"""The program of a job that lib/compare_jobs.py has drawn.

    drawn.py JOB.json

It reads from one folder and saves to another, or uses the same prefixes of the
bucket through $AWS_ENDPOINT_URL_S3.  It verifies every byte that it reads and
the answer to every probe.  It prints JSON: its longest call of each kind, its
system time, and the time until the end of its listing and of its first epoch.
"""

import concurrent.futures
import contextlib
import http.client
import json
import mmap
import os
import random
import re
import sys
import threading
import time
import types
import urllib.parse
import zlib

BUCKET = "drawn"
KIB, MIB = 1 << 10, 1 << 20
# Each file repeats these random bytes, from a place that its name decides.  The
# period is a prime, so that a block at a wrong offset differs.
PERIOD = 1048583
PATTERN = random.Random(0).randbytes(PERIOD) * 2
EARLIER = " earlier"  # The salt of the files that a job finds and overwrites.
# One figure for all kinds would hide a slow open behind a slower save.
waits = {kind: [0.0] for kind in ("lookup", "open", "read", "save")}


def pattern_at(name, offset):
    return (zlib.crc32(name.encode()) + offset) % PERIOD


def contents(name, size, piece=MIB):
    for offset in range(0, size, piece):
        at = pattern_at(name, offset)
        yield memoryview(PATTERN)[at:at + min(piece, size - offset)]


def check(name, offset, length, got):
    if len(got) != length or \
            not PATTERN.startswith(got, pattern_at(name, offset)):
        raise ValueError("wrong bytes in %s at %d" % (name, offset))


def timed(kind, call, *arguments):
    began = time.monotonic()
    try:
        return call(*arguments)
    finally:  # A probe for a missing name counts too.
        if (seconds := time.monotonic() - began) > waits[kind][-1]:
            waits[kind].append(seconds)


def in_parallel(threads, call, items):
    with concurrent.futures.ThreadPoolExecutor(threads) as pool:
        list(pool.map(call, items))


def consume(read, name, offset, length, piece):
    for at in range(offset, offset + length, piece):
        n = min(piece, offset + length - at)
        check(name, at, n, timed("read", read, n))


def ranges(job, name, size, epoch):
    """The offsets and lengths that the job reads of a file."""
    rng = random.Random("%s %d" % (name, epoch))
    step = max(size // 16, 64 * KIB)
    starts = range(0, size, step)
    if job.reading == "all":
        found = [(0, size)]
    elif job.reading == "header":
        found = [(0, 4 * KIB)]
    elif job.reading == "columns":
        found = [(max(size - 64 * KIB, 0), size),
                 *((at, step // 4) for at in starts)]
    elif job.reading == "tensors":
        found = [(0, 4 * KIB),
                 *((at, step) for at in rng.sample(starts, len(starts)))]
    else:
        found = [(rng.randrange(size), 2 * KIB) for _ in range(job.records)]
    return [(at, min(length, size - at)) for at, length in found]


class Folder:
    stat = staticmethod(os.path.getsize)
    rename = staticmethod(os.rename)
    remove = staticmethod(os.remove)

    @staticmethod
    def names(prefix):
        walk = os.walk(prefix)
        while step := timed("lookup", next, walk, None):
            yield from (step[0] + "/" + name for name in step[2])

    @staticmethod
    def read(job, name, wanted, salt=""):
        with contextlib.ExitStack() as stack:
            f = stack.enter_context(timed("open", open, name, "rb"))
            if job.access == "mmap":
                f = stack.enter_context(
                    mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ))
            for offset, length in wanted:
                f.seek(offset)
                consume(f.read, name + salt, offset, length, job.piece)

    @staticmethod
    def save(name, pieces, _size, mode="wb"):
        timed("save", os.makedirs, os.path.dirname(name), 0o777, True)
        with timed("save", open, name, mode) as f:
            for piece in pieces:
                timed("save", f.write, piece)
            if mode == "xb":  # as tar does
                timed("save", f.flush)
                timed("save", os.utime, f.fileno(), (1e9, 1e9))
                timed("save", os.chmod, f.fileno(), 0o640)
            timed("save", f.close)


class Bucket(threading.local):
    """A client with a connection for each thread."""

    def __init__(self, endpoint):
        self.connection = http.client.HTTPConnection(
            urllib.parse.urlsplit(endpoint).netloc)

    def request(self, method, target, body=None, headers=()):
        """Retries after throttling, as the usual clients do."""
        for attempt in range(20):
            self.connection.request(method, "/%s/%s" % (BUCKET, target), body,
                                    dict(headers))
            response = self.connection.getresponse()
            if response.status < 300:
                return response
            text = response.read()
            if response.status != 503:
                break
            time.sleep(random.uniform(0, 0.05 * (attempt + 1)))
        error = FileNotFoundError if response.status == 404 else OSError
        raise error("%s %s: %d %s" % (method, target, response.status, text))

    def stat(self, name):
        with self.request("HEAD", name) as response:
            return int(response.headers["Content-Length"])

    def remove(self, name):
        self.request("DELETE", name).read()

    def names(self, prefix):
        query = {"list-type": 2, "prefix": prefix + "/"}
        while True:
            page = timed("lookup", self.request, "GET",
                         "?" + urllib.parse.urlencode(query)).read().decode()
            yield from re.findall("<Key>(.*?)<", page)
            if not (token := re.search("<NextContinuationToken>(.+?)<", page)):
                return
            query["continuation-token"] = token[1]

    def read(self, job, name, wanted, salt=""):
        for offset, length in wanted:
            headers = {} if job.reading in ("all", "header") else {
                "Range": "bytes=%d-%d" % (offset, offset + length - 1)}
            response = timed("open", self.request, "GET", name, None, headers)
            consume(response.read, name + salt, offset, length, job.piece)
            if not response.isclosed():
                self.connection.close()

    def save(self, name, pieces, size):
        timed("save", self.request, "PUT", name, list(pieces),
              {"Content-Length": size}).read()


def save_all(job, files):
    def save(name):
        size = job.saves[name]
        pieces = contents(name + job.salt, size, job.piece)
        if job.saving == "log":
            for line in contents(name, size, 100):
                files.save(name, [line], len(line), "ab")
        elif job.saving == "renamed":
            files.save(name + ".tmp", pieces, size)
            timed("save", files.rename, name + ".tmp", name)
        elif job.saving == "extracted":
            files.save(name, pieces, size, "xb")
        else:
            files.save(name, pieces, size)

    in_parallel(job.writers, save, job.saves)
    for name in job.removes:
        timed("save", files.remove, name)


def leave_memory(names):
    """Drops the pages of the cache, as a data set beyond the memory would."""
    cached = [os.path.join(where, name) for where, _, found in os.walk("cache")
              for name in found]
    for path in [*names, *cached]:
        with contextlib.suppress(OSError):
            fd = os.open(path, os.O_RDONLY | os.O_NONBLOCK)
            with open(fd, "rb", buffering=0):
                if os.fstat(fd).st_size > MIB:
                    os.fdatasync(fd)
                os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)


def check_size(files, name, size):
    if timed("lookup", files.stat, name) != size:
        raise ValueError("wrong size of " + name)


def check_listing(files, prefix, names):
    if sorted(files.names(prefix)) != sorted(names):
        raise ValueError("wrong names in the listing")


def read_caption(job, files, name):
    size, exists = job.captions.get(name, 0), False
    with contextlib.suppress(FileNotFoundError):
        if job.probe == "stat":
            timed("lookup", files.stat, name)
        else:
            files.read(job, name, [(0, size)])
        exists = True
    if exists != (name in job.captions):
        raise ValueError("wrong answer for %s: exists=%s" % (name, exists))
    if exists and job.probe == "stat":
        files.read(job, name, [(0, size)])


def look_at_stored(job, files):
    def look(name):
        if job.look == "stat":
            check_size(files, name, job.stored[name])
        else:
            files.read(job, name, [(0, job.stored[name])], EARLIER)

    if job.look == "listing":
        check_listing(files, job.out, job.stored)
    else:
        in_parallel(16, look, job.stored)


def read_epoch(job, files, epoch):
    def read(name):
        size = job.reads[name]
        if job.finding == "stat":
            check_size(files, name, size)
        files.read(job, name, ranges(job, name, size, epoch))
        if job.probe:
            read_caption(job, files, name + ".caption")

    def read_batch(first):
        for name in names[first:first + job.batch]:
            read(name)

    names = list(job.reads) if job.order == "numbered" else sorted(job.reads)
    if job.order == "shuffled":
        random.Random(epoch).shuffle(names)
    in_parallel(job.readers, read_batch, range(0, len(names), job.batch))


def main(path):
    with open(path) as f:
        job = types.SimpleNamespace(**json.load(f))
    files = Bucket(os.environ["AWS_ENDPOINT_URL_S3"]) \
        if job.access == "--s3" else Folder
    began = time.monotonic()
    if job.finding == "listing":
        check_listing(files, job.data, job.reads | job.others | job.captions)
    if job.stored:
        look_at_stored(job, files)
    ends = [time.monotonic() - began]
    time.sleep(job.pause)
    began += job.pause
    if job.reading == "indexed":  # It finds the records by reading everything.
        job.reading = "all"
        read_epoch(job, files, -1)
        ends.append(time.monotonic() - began)
        leave_memory(job.reads)
        job.reading = "records"
    for epoch in range(job.epochs):
        read_epoch(job, files, epoch)
        ends.append(time.monotonic() - began)
    save_all(job, files)
    print(json.dumps({"system": os.times().system,
                      "listing s": ends[0], "first epoch s": ends[1],
                      **{"longest %s s" % k: max(waits[k]) for k in waits}}))


if __name__ == "__main__":
    main(sys.argv[1])
