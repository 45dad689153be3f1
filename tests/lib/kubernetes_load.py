"""A pod that reads and writes its volume, and verifies every byte.

    with Load(node, release.claim, bucket) as load:
        ...                      # do something that the pod must survive
        load.advance()           # raises the pod's first error
    assert load.pause < 10
    load.verify_storage()

The pod runs this file as a program.  It reports through a directory of the
node, so that a test can watch it while the kubelet or the volume is away.
"""

import contextlib
import fcntl
import itertools
import json
import os
import random
import sys
import threading
import time
import traceback

INPUTS = 8
INPUT_SIZE = 512 << 10
READERS = ("read_open_file", "read_new_files", "list_open_directory")
WRITERS = ("append", "replace_checkpoint", "create_files")
LOCKERS = ("hold_lock",)


def content(name, size):
    return random.Random(name).randbytes(size)


def input_files():
    return {"input/%d" % i: content("input%d" % i, INPUT_SIZE)
            for i in range(INPUTS)}


def log_record(i):
    return b"%07d\n" % i + content(i, 120)


def checkpoint(i):
    return content("checkpoint%d" % i, 100000)


def output_file(i):
    return content("output%d" % i, 1000 + i % 50 * 1000)


def output_files(steps):
    """What the writers have written after so many steps."""
    files = {}
    if "append" in steps:
        files["log"] = b"".join(map(log_record, range(steps["append"])))
    if "replace_checkpoint" in steps:
        # An odd step has written the temporary file, and not yet renamed it.
        done, begun = divmod(steps["replace_checkpoint"], 2)
        files["checkpoint"] = checkpoint(done - 1)
        if begun:
            files["checkpoint.tmp"] = checkpoint(done)
    for i in range(steps.get("create_files", 0)):
        files["file%d" % i] = output_file(i)
    return files


# ---- In the pod.  Each activity yields after a step: a few system calls. ----

def read_uncached(f, size, offset):
    os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return os.pread(f.fileno(), size, offset)


def check(what, found, expected):
    if found != expected:
        raise AssertionError("%s is wrong: length %d, expected %d" %
                             (what, len(found), len(expected)))


def check_file(path, expected):
    with open(path, "rb", buffering=0) as f:
        check(path, read_uncached(f, len(expected) + 1, 0), expected)


def write_file(path, data):
    with open(path, "wb") as f:
        f.write(data)


def read_open_file():
    expected = input_files()["input/0"]
    with open("../input/0", "rb", buffering=0) as f:
        for i in itertools.count():
            at = i * 12345 % INPUT_SIZE
            check("input/0", read_uncached(f, 20000, at),
                  expected[at:at + 20000])
            yield


def read_new_files():
    for name, expected in itertools.cycle(input_files().items()):
        check_file("../" + name, expected)
        yield


def list_open_directory():
    fd = os.open("../input", os.O_RDONLY)
    while True:
        check("the listing", sorted(os.listdir(fd)),
              [str(i) for i in range(INPUTS)])
        yield


def append():
    """Most of the time, this file has uncommitted bytes."""
    written = b""
    with open("log", "ab+", buffering=0) as f:
        for i in itertools.count():
            record = log_record(i)
            assert f.write(record) == len(record)
            written += record
            if i % 8 == 0:
                os.fsync(f.fileno())
            check("log", read_uncached(f, len(written) + 1, 0), written)
            yield


def replace_checkpoint():
    for i in itertools.count():
        write_file("checkpoint.tmp", checkpoint(i))
        yield
        os.replace("checkpoint.tmp", "checkpoint")
        check_file("checkpoint", checkpoint(i))
        yield


def create_files():
    for i in itertools.count():
        write_file("file%d" % i, output_file(i))
        check_file("file%d" % (i // 2), output_file(i // 2))
        yield


def hold_lock():
    with open("lock", "wb") as holder:
        fcntl.flock(holder, fcntl.LOCK_EX)
        while True:
            with open("lock", "rb") as rival, \
                    contextlib.suppress(BlockingIOError):
                fcntl.flock(rival, fcntl.LOCK_EX | fcntl.LOCK_NB)
                raise AssertionError("the file lock was lost")
            yield


def repeat(name, report, stopping):
    steps = globals()[name]()
    try:
        while not stopping.is_set():
            began = time.monotonic()
            next(steps)
            seconds = time.monotonic() - began
            if report["steps"][name]:  # The first step prepares its data.
                report["pauses"][name] = max(report["pauses"][name], seconds)
            if seconds > 1:
                print("%s waited for %.1f s" % (name, seconds), flush=True)
            report["steps"][name] += 1
            stopping.wait(0.5 if name == "create_files" else 0.1)
        steps.close()
    except Exception:
        traceback.print_exc()
        report["errors"].append(traceback.format_exc())


def main(directory, *names):
    if set(names) - set(READERS):
        os.mkdir(directory)
        os.chdir(directory)
    else:
        os.chdir(os.path.dirname(directory) + "/input")
    report = {"steps": dict.fromkeys(names, 0), "errors": [], "ended": False,
              "pauses": dict.fromkeys(names, 0)}
    stopping = threading.Event()
    threads = [threading.Thread(target=repeat, args=(name, report, stopping))
               for name in names]
    for thread in threads:
        thread.start()
    while not report["ended"]:
        time.sleep(0.2)
        if os.path.exists("/control/stop"):
            stopping.set()
        report["ended"] = not any(thread.is_alive() for thread in threads)
        write_file("/control/report.new", json.dumps(report).encode())
        os.replace("/control/report.new", "/control/report")
    return 1 if report["errors"] else 0


# ---- In the test ----

class Load:
    """`prefix` is the key prefix in `bucket` that the volume shows.  Other
    keywords go to TestNode.job()."""

    def __init__(self, node, volume, bucket, prefix="",
                 activities=READERS + WRITERS + LOCKERS, **job):
        self.node, self.bucket, self.prefix = node, bucket, prefix
        self.name = node.unique("load")
        self.control = "/var/lib/loads/" + self.name
        self.volume, self.activities, self.job = volume, activities, job
        self.pod = None

    def start(self):
        for name, data in input_files().items():
            self.bucket.put("%s%s/%s" % (self.prefix, self.name, name), data)
        os.makedirs(self.node.path(self.control))
        os.chmod(self.node.path(self.control), 0o777)
        self.pod = self.node.job(
            self.volume, ["python3", "-B", "/source/tests/lib/" +
                          os.path.basename(__file__),
                          "/data/%s/output" % self.name, *self.activities],
            self.name, host_paths={"/control": self.control}, **{
                "container": {"resources": {"requests": {"cpu": "100m"}}},
                **self.job})
        self.pod.wait_ready()
        self.advance()
        return self

    def report(self):
        """Raises the pod's first error."""
        try:
            with open(self.node.path(self.control + "/report")) as f:
                report = json.load(f)
        except FileNotFoundError:
            assert not self.pod.has_ended(), self.pod.logs()
            return {"steps": dict.fromkeys(self.activities, 0)}
        assert not report["errors"], "\n".join(report["errors"])
        return report

    def advance(self, steps=3):
        """Waits until each activity has begun and completed further steps."""
        before = self.report()["steps"]
        self.node.wait("%s advances" % self.name, lambda: all(
            count > before[name] + steps
            for name, count in self.report()["steps"].items()))

    @property
    def pause(self):
        """The longest step that has been completed, in seconds."""
        return max(self.report()["pauses"].values())

    def stop(self):
        self.advance()
        open(self.node.path(self.control + "/stop"), "w").close()
        self.node.wait("%s ends" % self.name, lambda: self.report()["ended"])
        report = self.report()
        print("%s: %d steps without an error, longest pause %.1f s (%s)" % (
            self.name, sum(report["steps"].values()), self.pause,
            max(report["pauses"], key=report["pauses"].get)))

    def __enter__(self):
        return self.start()

    def __exit__(self, kind, *_):
        if not kind:
            self.stop()

    def verify_storage(self):
        """After stop(), waits until the bucket has exactly what was written."""
        s3, name = self.bucket.s3, self.bucket.name
        prefix = "%s%s/output/" % (self.prefix, self.name)
        pending = output_files(self.report()["steps"])
        names = set(pending) | {"", "lock"}

        def is_complete():
            pages = s3.get_paginator("list_objects_v2").paginate(
                Bucket=name, Prefix=prefix)
            found = {o["Key"].removeprefix(prefix)
                     for page in pages for o in page.get("Contents", [])}
            for key in found & set(pending):
                with contextlib.suppress(s3.exceptions.NoSuchKey):
                    if s3.get_object(Bucket=name, Key=prefix + key)[
                            "Body"].read() == pending[key]:
                        del pending[key]
            return not pending and found <= names

        try:
            self.node.wait("the bucket has what was written", is_complete)
        except AssertionError as e:
            raise AssertionError("%s; missing or different: %s" %
                                 (e, sorted(pending))) from None


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
