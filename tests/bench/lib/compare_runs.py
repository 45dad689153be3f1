"""Runs a drawn job or sequence with one binary, and measures its costs.

`acached run` has an ordinary account and a memory cgroup.  The memory is that
group's anonymous and shared memory, less that of the job's own program.  The
CPU time is that of acached's processes, plus the program's system time.
"""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import time
import types

import acached
import compare_sequences
import rgw
import s3_model
from account import UID, Account
from cgroup import MemoryGroup
from compare_jobs import MIB, STORAGES
from readers import drawn
from world import Problem, drop_pages_below, remove

LIMIT_S, SAMPLE_S = 120, 0.025
UIDS = UID, 1  # The second account is daemon.
OLD_KERNEL = {"ACACHED_TEST_NO_DIRECT_MMAP": "1", "ACACHED_TEST_NO_RESEND": "1"}


class Meter:
    """Samples the processes of a cgroup."""

    def __init__(self, group):
        self.group, self.cpu, self.peak = group, {}, 0

    def anonymous_bytes(self):
        words = self.group.words("memory.stat")
        return sum(int(value) for name, value in zip(words[::2], words[1::2])
                   if name in ("rss", "anon", "shmem"))

    def sample(self):
        before, own = self.anonymous_bytes(), 0
        for pid in self.group.pids():
            try:
                program = os.readlink("/proc/%d/exe" % pid)
                if "python" in os.path.basename(program):
                    with open("/proc/%d/statm" % pid) as f:
                        _, resident, shared, *_ = map(int, f.read().split())
                    own += (resident - shared) * os.sysconf("SC_PAGE_SIZE")
                else:
                    self.cpu[pid] = time.clock_gettime((~pid << 3) | 2)
            except OSError:
                before = 0  # An exiting process still holds its memory.
        self.peak = max(self.peak, min(before, self.anonymous_bytes()) - own)


@contextlib.contextmanager
def small_disk(path):
    """Mounts a new file system that all accounts may use.  Yields a function
    that returns the MiB which its files take."""
    def taken_mib():
        subprocess.run(["sync", "--file-system", path], check=True)
        return (empty - shutil.disk_usage(path).free) / MIB

    path.mkdir()
    image = path.with_suffix(".image")
    subprocess.run(["mkfs.ext4", "-q", "-m0", "-b4096", "-i16384", image,
                    "%dM" % compare_sequences.DISK_MIB], check=True,
                   stdout=subprocess.DEVNULL)
    subprocess.run(["mount", "-o", "loop", image, path], check=True)
    try:
        path.chmod(0o1777)
        empty = shutil.disk_usage(path).free
        yield taken_mib
    finally:
        subprocess.run(["umount", "--lazy", path], check=True)


class Runs:
    def __init__(self, world):
        self.world = world
        self.account = world.account or Account(world.path("account", ""))
        self.script = shutil.copy(drawn.__file__, world.path("drawn.py"))
        self.bucket = drawn.Bucket(world.server.endpoint)
        self.top = pathlib.Path(world.path("job"))

    @contextlib.contextmanager
    def data_of(self, *jobs):
        self.world.server.request("PUT", drawn.BUCKET)
        for job in {job.data: job for job in jobs}.values():
            for name, size in (job.reads | job.captions).items():
                self.bucket.save(name, drawn.contents(name, size), size)
            for name, size in job.others.items():
                self.bucket.request("PUT",
                                    "%s?generate=%d" % (name, size)).read()
        try:
            yield
        finally:
            self.world.server.request("DELETE", drawn.BUCKET)

    def command(self, program, job):
        if job.access == "--s3":
            options = ["--s3"]
        else:
            options = []
            if job.reads:
                options += ["--ufs", "s3://%s/%s" % (drawn.BUCKET, job.data),
                            job.data, "-o", "ro"]
            if job.saves:
                options += ["--ufs", "s3://%s/%s" % (drawn.BUCKET, job.out),
                            job.out]
        if job.cache_size:
            options += ["--cache-size", job.cache_size]
        return self.account.argv([
            program, "run", "-q", "--cache-dir", str(self.top / "cache"),
            *options, "--", sys.executable, "-S", self.script, "job.json"],
            UIDS[job.account])

    def clean_up(self, group):
        for pid in group.pids():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        for mountpoint, *_ in acached.mounts_below(str(self.top)):
            if mountpoint != str(self.top / "cache"):
                subprocess.run(["umount", "--lazy", mountpoint], check=False)
        group.remove()

    def run(self, job, program, variables, **changes):
        (self.top / "job.json").write_text(json.dumps({**vars(job), **changes}))
        env = {**rgw.clean_env(), **(OLD_KERNEL if job.kernel == "old" else {}),
               "HOME": str(self.top), "AWS_REGION": "us-east-1",
               "AWS_ENDPOINT_URL": self.world.relay.endpoint, **variables}
        out, log = self.top / "output", self.top / "errors"
        argv = self.command(program, job)
        meter = Meter(MemoryGroup(job.memory_mb * MIB))
        before, began = self.world.relay.counts(), time.monotonic()
        try:
            with out.open("w") as stdout, log.open("w") as stderr:
                process = subprocess.Popen(
                    meter.group.argv(argv), cwd=self.top, env=env,
                    stdin=subprocess.DEVNULL, stdout=stdout, stderr=stderr)
            while process.poll() is None and time.monotonic() < began + LIMIT_S:
                meter.sample()
                time.sleep(SAMPLE_S)
            seconds = time.monotonic() - began
        finally:
            self.clean_up(meter.group)
        if process.wait():
            raise Problem("status %d after %.0f s: %s" % (
                process.returncode, seconds,
                " ".join(log.read_text()[-400:].split())))
        own, after = json.loads(out.read_text()), self.world.relay.counts()
        return {"requests": sum(after[k][0] - before[k][0] for k in after),
                "MiB fetched": sum(after[k][1] - before[k][1]
                                   for k in after) / MIB,
                "CPU s": sum(meter.cpu.values()) + own.pop("system"),
                "peak MiB": meter.peak / MIB, **own,
                "seconds": seconds - job.pause}

    def check_saves(self, *jobs):
        wanted = {}
        for job in jobs:
            wanted |= {name: (name + job.salt, size)
                       for name, size in job.saves.items()}
            for name in job.removes:
                del wanted[name]
        stored = {n for n in self.bucket.names("out") if not n.endswith("/")}
        if wrong := sorted(stored ^ wanted.keys()):
            raise Problem("%d saves are missing or surplus in the bucket: %s" %
                          (len(wrong), " ".join(wrong[:10])))
        for name, saved in wanted.items():
            if self.bucket.request("GET", name).read() != b"".join(
                    drawn.contents(*saved)):
                raise Problem("the bucket has wrong bytes in " + name)

    @contextlib.contextmanager
    def fresh_node(self):
        self.top.mkdir()
        try:
            yield
        finally:
            remove(self.top)
            for name in list(self.bucket.names("out")):
                self.bucket.remove(name)

    def store_earlier(self, job, program):
        """Runs and returns the job that stores the files to be overwritten."""
        earlier = types.SimpleNamespace(**vars(job) | {
            "saves": job.stored, "stored": {}, "salt": drawn.EARLIER,
            "saving": "results", "pause": 0})
        with self.world.relay.behaving(s3_model.INSTANT):
            self.run(earlier, program, {})
        self.check_saves(earlier)
        if job.earlier == "other-cache":
            remove(self.top / "cache")
        return earlier

    def costs(self, job, program, variables):
        """Raises Problem if the job fails, or if a byte is wrong."""
        with self.fresh_node():
            self.account.give(self.top)
            earlier = [self.store_earlier(job, program)] if job.stored else []
            if job.cache in ("warm", "on-disk"):
                with self.world.relay.behaving(s3_model.INSTANT):
                    self.run(job, program, {}, reading="all", piece=MIB,
                             readers=4, epochs=1, saves={}, removes=[], pause=0)
            if job.cache == "on-disk":
                drop_pages_below(self.top / "cache")
            with self.world.relay.behaving(STORAGES[job.storage]):
                found = self.run(job, program, variables)
            self.check_saves(*earlier, job)
            return found

    def sequence_costs(self, sequence, program, variables):
        """Raises Problem if a job fails, or if a byte is wrong."""
        costs = []
        with self.fresh_node(), small_disk(self.top / "cache") as taken_mib:
            for done, job in enumerate(sequence.jobs, 1):
                folders = self.top / job.data, self.top / job.out
                for folder in folders:
                    folder.mkdir(parents=True, exist_ok=True)
                self.account.give(self.top, *folders, uid=UIDS[job.account])
                with self.world.relay.behaving(STORAGES[job.storage]):
                    found = self.run(job, program, variables)
                costs.append({**found, "MiB left": taken_mib()})
                self.check_saves(*sequence.jobs[:done])
        return compare_sequences.total(sequence, costs)

    def used_heuristics(self, job, program):
        """Takes acached_heuristics.  Returns the names of those that act."""
        used = self.world.path("used", "")
        self.account.give(used)
        try:
            self.costs(job, program, {"USED_HEURISTICS": used})
            return sorted(os.listdir(used))
        finally:
            remove(used)
