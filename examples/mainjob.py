"""Runs the quickstart example, after examples/quickstart has built everything.

It starts an S3 server (Ceph's gateway), a proxy that counts requests, and
acached with all roles.  They keep their files in one directory.  Each process
has a marker in its environment, by which the cleanup finds and stops it.
"""

import argparse
import contextlib
import fcntl
import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any, NoReturn, TextIO

HERE = os.path.dirname(os.path.abspath(__file__))
TOP = os.path.dirname(HERE)
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
sys.dont_write_bytecode = True

import acached  # noqa: E402
import rgw  # noqa: E402
import s3proxy  # noqa: E402
from process import die_with_parent  # noqa: E402
from readtree import compare_all, files_of  # noqa: E402

NAME = "quickstart"  # An example that reuses this module sets its own name.
PICTURES = "/usr/share/openclipart/png"  # of the package openclipart-png
BUCKET = "pictures"
SPACE = 1 << 30
LATENCY_MS = 20  # added to each S3 response, to imitate a remote server
LARGEST = 4000000  # pixels; a few pictures would take gigabytes to decode

Epoch = dict[str, Any]  # a line of JSON that train.py prints


class Problem(Exception):
    """An error with a one-sentence message for the user."""


def say(text: str) -> None:
    print(NAME + ": " + text, flush=True)


def default_dir() -> str:
    state = os.environ.get("XDG_STATE_HOME") or os.path.join(
        os.path.expanduser("~"), ".local", "state")
    return os.path.join(state, "acached-" + NAME)


def progress(what: str, total: int) -> Callable[[int, int], None]:
    """Returns a function that prints the progress of `what`.  On a terminal it
    overwrites its previous line."""
    terminal = sys.stdout.isatty()
    shown = [time.monotonic()]

    def show(done: int, size: int) -> None:
        now = time.monotonic()
        last = done == total
        if now - shown[0] < (0.2 if terminal else 5) and not last:
            return
        shown[0] = now
        sys.stdout.write("%s  %s: %d of %d files, %.0f MB%s" % (
            "\r" if terminal else "", what, done, total, size / 1e6,
            "" if terminal and not last else "\n"))
        sys.stdout.flush()
    return show


def is_usable(path: str) -> bool:
    """Rejects symbolic links, and pictures that are too large to decode.  The
    dimensions of a PNG are in its header."""
    if os.path.islink(path):
        return False
    with open(path, "rb") as f:
        head = f.read(24)
    return head[:4] != b"\x89PNG" or int.from_bytes(head[16:20], "big") * \
        int.from_bytes(head[20:24], "big") <= LARGEST


def try_lock(file: TextIO) -> bool:
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


class MainJob:
    """The S3 server, the proxy, acached, and the copies of the data set."""

    def __init__(self, path: str, keep: bool = False,
                 program: str | None = None) -> None:
        self.dir = os.path.abspath(path)
        self.keep = keep  # Leave the servers running after this program exits.
        self.program = program or \
            os.environ.get("ACACHED") or os.path.join(TOP, "acached")
        self.state = os.path.join(self.dir, "state")
        self.mountpoint = os.path.join(self.dir, "mnt")
        self.data = os.path.join(self.mountpoint, "s3")
        self.copy = os.path.join(self.dir, "copy")
        self.mark = NAME + ":" + self.dir
        self.names: list[str] = []
        self.proxy: Any = None  # an S3Proxy, once started
        self.lock: TextIO | None = None

    # locking

    def take_lock(self) -> None:
        os.makedirs(self.dir, exist_ok=True)
        lock = open(os.path.join(self.dir, "lock"), "a+")
        if not try_lock(lock):
            lock.seek(0)
            pid = lock.read().strip()
            lock.close()
            raise Problem("already running in %s (pid %s)" % (self.dir, pid))
        lock.truncate(0)
        lock.write(str(os.getpid()))
        lock.flush()
        self.lock = lock

    def interrupt_other(self) -> None:
        """Interrupts another run in this directory, if there is one, waits for
        it to clean up, and takes the lock."""
        end = time.monotonic() + 60
        asked = ""
        # The other run removes the file and the directory before it unlocks.
        with contextlib.suppress(FileNotFoundError), \
                open(os.path.join(self.dir, "lock")) as lock:
            while not try_lock(lock) and time.monotonic() < end:
                lock.seek(0)
                pid = lock.read().strip()
                if pid and pid != asked:
                    with contextlib.suppress(ProcessLookupError):
                        os.kill(int(pid), signal.SIGINT)
                    asked = pid
                time.sleep(0.1)
        self.take_lock()

    # starting

    def start(self) -> None:
        os.environ[acached.MARK] = self.mark
        self.check()
        self.make_copy()
        say("starting an S3 server (Ceph's gateway)")
        server = rgw.Rgw(os.path.join(self.dir, "ceph"), self.keep).start()
        self.upload(server)
        self.proxy = s3proxy.S3Proxy(server.endpoint, self.keep,
                                     os.path.join(self.dir, "proxy.log"))
        self.proxy.inject({"fault": "latency", "ms": LATENCY_MS,
                           "kind": "any"})
        self.start_acached()

    def check(self) -> None:
        missing = rgw.missing_programs()
        if missing or not os.path.isdir(PICTURES):
            raise Problem("%s: not installed (run contrib/install-deps "
                          "--example as root)" %
                          ", ".join(missing or [PICTURES]))
        if not os.path.exists(self.program):
            raise Problem("%s: not built (run make)" % self.program)
        os.makedirs(self.mountpoint, exist_ok=True)
        free = shutil.disk_usage(self.dir).free
        if free < SPACE:
            raise Problem("%s has %d MB free, and %d MB are needed (--dir DIR "
                          "puts everything elsewhere)" %
                          (self.dir, free >> 20, SPACE >> 20))

    def make_copy(self) -> None:
        """Selects the files of the data set, and makes a plain local copy."""
        self.names = [n for n in files_of(PICTURES)
                      if is_usable(os.path.join(PICTURES, n))]
        for name in self.names:
            to = os.path.join(self.copy, name)
            os.makedirs(os.path.dirname(to), exist_ok=True)
            shutil.copyfile(os.path.join(PICTURES, name), to)

    def upload(self, server: rgw.Rgw) -> None:
        s3 = server.client()
        s3.create_bucket(Bucket=BUCKET)
        rgw.upload(s3, BUCKET, [(n, os.path.join(self.copy, n))
                                for n in self.names], 8,
                   progress("upload to s3://%s" % BUCKET, len(self.names)))

    def start_acached(self) -> None:
        say("starting acached --role=master,worker,fuse")
        self.serve()
        self.mount()

    def mount(self, *options: str) -> None:
        self.run("fs", "mount", "/s3", "s3://" + BUCKET, *options,
                 *acached.s3_options(self.proxy.endpoint),
                 "--state", self.state)

    def serve(self) -> None:
        self.run("--role=master,worker,fuse", "--state", self.state,
                 "--background", self.mountpoint)

    def remount(self) -> None:
        """Restarts acached, which empties the kernel's caches."""
        if not self.stop_acached():
            raise Problem("acached did not exit within 20 s of SIGTERM")
        self.serve()

    def run(self, *argv: str) -> str:
        env = {k: v for k, v in rgw.clean_env().items()
               if not k.startswith("ACACHED_")}
        env[acached.MARK] = self.mark
        p = subprocess.run([self.program] + list(argv), env=env, check=False,
                           stdin=subprocess.DEVNULL, capture_output=True,
                           text=True, timeout=120)
        if p.returncode:
            raise Problem("acached %s failed: %s" % (
                " ".join(argv[:2]), (p.stderr or p.stdout).strip()))
        return p.stdout

    # stopping

    def stop_acached(self) -> bool:
        """Sends SIGTERM, and returns whether acached exited within 20 s."""
        try:
            with open(os.path.join(self.state, "acached.pid")) as f:
                pid = int(f.read())
            if pid not in acached.marked(self.mark):
                return True
            os.kill(pid, signal.SIGTERM)
        except (OSError, ValueError):
            return True
        end = time.monotonic() + 20
        while time.monotonic() < end:
            if not acached.alive(pid):
                return True
            time.sleep(0.02)
        return False

    def clean(self) -> None:
        """Stops all processes, unmounts, and removes the example's files.
        Other files in the directory are left alone."""
        ended = self.stop_acached()
        for again in range(3):
            acached.clear_mounts(self.dir)
            left = acached.marked(self.mark)
            for pid in left:
                try:
                    os.kill(pid, signal.SIGKILL)
                except ProcessLookupError:
                    pass
            if not left and again:
                break
            time.sleep(0.1)
        if not ended:
            say("acached did not exit within 20 s of SIGTERM and was killed")
        if acached.mounts_below(self.dir):
            raise Problem("%s cannot be unmounted" % self.mountpoint)
        for name in ("mnt", "state", "ceph", "copy"):
            shutil.rmtree(os.path.join(self.dir, name), ignore_errors=True)
        for name in ("proxy.log", "training.log"):
            if os.path.exists(os.path.join(self.dir, name)):
                os.unlink(os.path.join(self.dir, name))

    def close(self) -> None:
        """Releases the lock, and removes the directory if it is empty.  Call it
        after clean()."""
        assert self.lock
        os.unlink(os.path.join(self.dir, "lock"))
        with contextlib.suppress(OSError):
            os.rmdir(self.dir)
        self.lock.close()

    # the job itself

    def train(self, epochs: int, compare: bool = True) -> list[Epoch]:
        """Runs train.py, and returns its lines of JSON as dicts."""
        argv = [sys.executable, os.path.join(HERE, "train.py"), self.data,
                "--epochs", str(epochs), "--counts",
                "http://127.0.0.1:%d" % self.proxy.control_port,
                *(["--compare", self.copy] if compare else [])]
        results = []
        with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True,
                              preexec_fn=die_with_parent) as p:
            assert p.stdout
            try:
                for line in p.stdout:
                    results.append(json.loads(line))
                status = p.wait()
            except BaseException:
                p.kill()
                raise
        if status:
            raise Problem("the training failed (exit code %d)" % status)
        return results

    def train_without_preloading(self) -> Epoch:
        """Unmounting the bucket removes its files from the cache."""
        self.run("fs", "unmount", "/s3", "--state", self.state)
        self.mount("--option", "acached.preload=false")
        self.remount()
        return {**self.train(1, compare=False)[0], "epoch": "no preload"}

    def verify(self) -> None:
        """Compares every byte of every file with its source."""
        show = progress("compare with the source", len(self.names))
        result = compare_all(self.data, PICTURES, self.names, 4,
                             progress=show)
        if result["failed"]:
            raise Problem("%d files read through the mountpoint differ from "
                          "their source, first %s" % (result["failed"],
                                                      result["wrong"][0]))


def from_s3(result: Epoch) -> tuple[int, int, float]:
    """Returns an epoch's (GETs, bytes, hit ratio), as counted by the proxy."""
    counts = result["s3"]
    return (counts["requests"].get("get", 0), counts["bytes"].get("get", 0),
            1 - counts["objects"] / result["samples"])


def show_table(results: list[Epoch]) -> None:
    print()
    print("%-11s %9s %12s %12s %11s %7s %10s" % (
        "", "pictures", "samples/s", "waiting s", "MB from S3", "GETs",
        "hit ratio"))
    for r in results:
        gets, size, hits = from_s3(r)
        print("%-11s %9d %12.1f %12.1f %11.1f %7d %10s" % (
            r["epoch"], r["samples"], r["samples"] / r["seconds"],
            r["waiting"], size / 1e6, gets,
            "" if r["epoch"] == "local copy" else "%.1f %%" % (100 * hits)))
    print("\nMB and GETs are counted by a proxy in front of S3; hit ratio: "
          "files read without a GET.\n", flush=True)


def judge(results: list[Epoch]) -> None:
    for r in results[1:]:
        gets, size, _ = from_s3(r)
        if gets:
            raise Problem("%s asked S3 for data: %d GETs, %d bytes" %
                          (r["epoch"], gets, size))


def show_commands(job: MainJob, path: str | None) -> None:
    """Prints commands that the user can try on the mountpoint."""
    program, data, state = map(shlex.quote, (job.program, job.data, job.state))
    say("S3 is mounted; to try:\n"
        "  ls %s\n"
        "  %s fs load --state %s /s3\n"
        "  %s admin report --state %s\n"
        "To stop it, run examples/quickstart --stop%s" % (
            data, program, state, program, state,
            " --dir " + shlex.quote(path) if path else ""))


def run(job: MainJob, args: argparse.Namespace) -> None:
    job.start()
    if args.no_train:
        show_commands(job, args.dir)
        return
    say("training through %s" % job.data)
    results = job.train(2)
    judge(results)
    job.verify()
    judge([results[0], {"epoch": "the comparison", "samples": len(job.names),
                        "s3": job.proxy.counts()}])
    if args.compare:
        say("epoch 1 again, with an empty cache and no preloading")
        plain = job.train_without_preloading()
        show_table([plain, *results])
        say("preloading made epoch 1 %.1f times as fast" %
            (plain["seconds"] / results[0]["seconds"]))
    else:
        show_table(results)
    say("epoch 2 read nothing from S3, and every byte was right")


def interrupted(*_: object) -> NoReturn:
    raise KeyboardInterrupt


def conduct(job: MainJob, work: Callable[[], None] | None) -> int:
    """Runs `work` with the job's directory locked; without `work`, stops the
    run in that directory.  Cleans up unless job.keep is set, and returns the
    exit status."""
    signal.signal(signal.SIGTERM, interrupted)
    # A shell ignores SIGINT in the programs that it starts in the background.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    leave = False
    status = 0
    try:
        if not work:
            job.interrupt_other()
        else:
            job.take_lock()
            job.clean()  # leftovers of an earlier run
            work()
            leave = job.keep
    except (Problem, RuntimeError, AssertionError, OSError,
            subprocess.SubprocessError) as e:
        print("%s: failed: %s" % (NAME, e), file=sys.stderr)
        status = 1
    except KeyboardInterrupt:
        say("interrupted")
        status = 130
    if job.lock and not leave:
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        job.clean()
        job.close()
    return status


def main() -> int:
    p = argparse.ArgumentParser(prog="examples/quickstart")
    p.add_argument("--no-train", action="store_true")
    p.add_argument("--compare", action="store_true")
    p.add_argument("--stop", action="store_true")
    p.add_argument("--dir")
    args = p.parse_args()
    job = MainJob(args.dir or default_dir(), keep=args.no_train)
    return conduct(job, None if args.stop else lambda: run(job, args))


if __name__ == "__main__":
    sys.exit(main())
