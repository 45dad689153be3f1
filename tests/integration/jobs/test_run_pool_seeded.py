"""Overlapping jobs share a disk that is too small for their data.  They are
killed and frozen, objects are replaced, and cached files are damaged.

POOL_SEEDS=7,8 chooses the seeds; the timing is not repeatable.
"""

import json
import os
import random
import shlex
import shutil
import signal
import subprocess
import sys
import time

import pool_job
import pytest
import test_run_pool
from pool_job import content
from test_run_pool import KIB, MIB

import acached
from process import send

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]
node = test_run_pool.node
SIZES = [100, 40 * KIB, 128 * KIB, 700 * KIB, MIB + 1, 3 * MIB, 7 * MIB + 9,
         13 * MIB]
# The journals of three running jobs take more than half of this disk.
SETS, DISK, WAVES, JOBS = 3, "256M", 2, 3


def seeds():
    chosen = os.environ.get("POOL_SEEDS")
    return list(map(int, chosen.split(","))) if chosen else [1, 2] + [
        pytest.param(n, marks=pytest.mark.long) for n in range(3, 101)]


class Run:
    def __init__(self, node, seed):
        self.node, self.rng = node, random.Random(seed)
        self.files = {}  # key: (size, version)
        self.replaced, self.saves = [], 0
        for n in range(SETS):
            for size in SIZES:
                self.put("sets/%d/%d" % (n, size), size, 0)
        node.s3.before = lambda q: time.sleep(0.02 * (q.operation == "get"))

    def put(self, key, size, version):
        self.files[key] = size, version
        self.node.s3.put(key, content(key, version, size))

    def start(self):
        rng = self.rng
        prefix = rng.choice(["", "sets/", "sets/0/", "sets/0/", "sets/1/"])
        keys = [key for key in self.files if key.startswith(prefix)]
        self.saves += 1
        plan = {"seed": rng.random(), "save": "saves/%d/save" % self.saves,
                "size": rng.choice([KIB, 2 * MIB, 6 * MIB]), "files": []}
        for key in rng.sample(keys, min(len(keys), 18)):
            size, version = self.files[key]
            plan["files"].append((
                key[len(prefix):], key, size,
                [version] + [version + 1] * (key in self.replaced)))
        options = "%s %s --ufs s3://bucket/saves/%d out" % (
            rng.choice(["", "", "--cache-size 16M"]),
            test_run_pool.storage(prefix), self.saves)
        task = self.node.launch(options, shlex.join(
            [sys.executable, "-SB", pool_job.__file__, json.dumps(plan)]))
        task.plan, task.options = plan, options
        return task

    def check_save(self, task):
        key, size = task.plan["save"], task.plan["size"]
        is_stored = self.node.s3.get(key) == content(key, 0, size)
        assert is_stored, key
        self.files[key] = size, 0

    def wave(self):
        """The other jobs have to finish while the victim is frozen."""
        node, rng = self.node, self.rng
        self.replaced = rng.sample(sorted(self.files), 3)
        victim, *others = [self.start() for _ in range(JOBS)]
        fate = rng.choice(["killed", "frozen", "spared"])
        os.read(victim.stdout.fileno(), 1)
        time.sleep(rng.random() * 0.8)
        if fate == "killed":
            has_saved = "saved" in node.kill(victim)
        elif fate == "frozen":
            send(acached.marked(victim.mark), signal.SIGSTOP)
        for key in self.replaced:
            self.put(key, self.files[key][0], self.files[key][1] + 1)
        for task in others:
            node.finish(task, last=False)
            self.check_save(task)
        if fate == "killed":
            node.sh(victim.options, "true")
        else:
            send(acached.marked(victim.mark), signal.SIGCONT)
            has_saved = "saved" in node.finish(victim, last=False)
        if has_saved:
            self.check_save(victim)

    def damage(self):
        """A running job trusts the files that it has verified, so this happens
        between the waves."""
        rng, files = self.rng, self.node.pool_files()
        assert files
        for path in rng.sample(files, (len(files) + 1) // 2):
            how = rng.choice(["bytes", "bytes", "zeros", "cut", "swap", "sums"])
            if how == "sums" and path.with_suffix(".sums").exists():
                path = path.with_suffix(".sums")
            at = rng.randrange(path.stat().st_size or 1)
            if how == "cut":
                os.truncate(path, at)
            elif how == "swap":
                os.link(rng.choice(files), self.node.cache / "swapped")
                path.unlink()
                os.rename(self.node.cache / "swapped", path)
            else:
                with open(path, "r+b") as f:
                    f.seek(at // 4096 * 4096 if how == "zeros" else at)
                    f.write(bytes(4096) if how == "zeros" else rng.randbytes(4))

    def check_disk(self):
        node = self.node
        assert node.cached_bytes() <= shutil.disk_usage(node.cache).total / 2


@pytest.mark.parametrize("seed", seeds())
def test_overlapping_jobs_read_right_bytes(node, seed):
    node.env = {k: v for k, v in node.env.items() if "ACACHED_WORKER" not in k}
    subprocess.run("mkdir cache; truncate -s %s image; mkfs.ext4 -qm0 -b4096 "
                   "image; mount -o loop image cache" % DISK, shell=True,
                   cwd=node.dir, check=True)
    try:
        run = Run(node, seed)
        for wave in range(WAVES):
            if wave:
                run.damage()
            run.wave()
            run.check_disk()
    finally:
        content.cache_clear()
        node.s3.objects.clear()
        subprocess.run(["umount", "-l", node.cache], check=True)
