"""The job of test_rolling_upgrade.py, which runs on a machine.

    python3 rolling_job.py SEED NAME PEER...

It reads the data set, saves checkpoints below out/NAME, and reads those of its
peers, until its input ends.  After each step it prints a JSON line [activity,
seconds].  It retries nothing: an error or a wrong byte ends it with status 1.
"""

import functools
import itertools
import json
import os
import random
import shutil
import sys
import threading
import time
import traceback

SIZES = (100, 5000, 70000, 200000, 1100000)
LARGE_SIZE = 20 << 20
WARM = ["data/warm/shard-%d" % i for i in range(12)]
COLD = ["data/cold/shard-%d" % i for i in range(24)] + ["data/cold/large"]
KEEP_EVERY = 5  # These checkpoints are never removed.
LARGE_EVERY = 64


def content(key):
    """The bytes of a file that is written only once."""
    rng = random.Random(key)
    size = LARGE_SIZE if key.endswith("/large") else rng.choice(SIZES)
    # The period is a prime, so that a misplaced range differs.
    return (rng.randbytes(65537) * (size // 65537 + 1))[:size]


def checkpoint(name, step):
    """The checkpoint's path and its files.  Every other one is a directory."""
    path = "out/%s/step-%d" % (name, step)
    if step % 2 == 0:
        return path, [path]
    parts = "model", "large" if step % LARGE_EVERY == 7 else "optimizer"
    return path, [path + "/" + part for part in parts]


def last_kept(name, step):
    """The files of the last checkpoint up to `step` that is never removed."""
    return checkpoint(name, step - step % KEEP_EVERY)[1]


def log_line(step):
    return b"saved step %d\n" % step


def results(name, saves):
    """The model: {key: bytes} of what a job leaves after so many saves."""
    found = {key: content(key) for step in range(saves)
             if step % KEEP_EVERY == 0 or step >= saves - 2
             for key in checkpoint(name, step)[1]}
    found["out/%s/config" % name] = content("out/%s/config" % name)
    found["out/%s/latest" % name] = b"%d" % (saves - 1)
    found["out/%s/log" % name] = b"".join(map(log_line, range(saves)))
    return found


def read(path):
    with open(path, "rb") as f:
        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        return f.read()


def write(path, data):
    with open(path, "wb") as f:
        f.write(data)
        f.flush()
        os.fsync(f.fileno())


# ---- activities, which yield after each step ----

def read_data_set(rng, _name, _peers):
    while True:
        for directory in WARM, COLD[:-1]:
            key = rng.choice(directory)
            assert read(key) == content(key), key
        assert sorted(os.listdir("data/cold")) == sorted(
            map(os.path.basename, COLD))
        yield


def read_open_files(rng, _name, _peers):
    """Three files stay open throughout.  The others are replaced at times, so
    that each release opens some of them."""
    def opened(key):
        return key, os.open(key, os.O_RDONLY)

    expected = functools.lru_cache(8)(content)
    files = [opened(key) for key in (COLD[-1], *rng.sample(COLD[:-1], 1),
                                     *rng.sample(WARM, 3))]
    while True:
        for key, fd in files:
            at = rng.randrange(len(expected(key)))
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
            assert os.pread(fd, 70000, at) == expected(key)[at:at + 70000], \
                (key, at)
        if rng.random() < 0.05:
            os.close(files.pop(3)[1])
            files.append(opened(rng.choice(WARM + COLD)))
        yield


def save(_rng, name, _peers):
    latest = "out/%s/latest" % name
    with open("out/%s/log" % name, "ab", 0) as log:
        for step in itertools.count():
            path, keys = checkpoint(name, step)
            if keys != [path]:
                os.mkdir(path + ".tmp")
            for key in keys:
                write(key.replace(path, path + ".tmp"), content(key))
            os.rename(path + ".tmp", path)
            write(latest + ".tmp", b"%d" % step)
            os.rename(latest + ".tmp", latest)
            if step >= 2 and (step - 2) % KEEP_EVERY:
                path, keys = checkpoint(name, step - 2)
                (os.unlink if keys == [path] else shutil.rmtree)(path)
            log.write(log_line(step))
            if step % 3 == 0:
                os.fsync(log.fileno())
            yield


def read_saves(rng, _name, peers):
    """A pointer never goes back, and all earlier saves are complete."""
    seen = {}
    while len(seen) < len(peers):
        time.sleep(0.1)
        seen = {peer: 0 for peer in peers
                if os.path.exists("out/%s/latest" % peer)}
    while True:
        peer = rng.choice(peers)
        step = int(read("out/%s/latest" % peer))
        assert step >= seen[peer], (peer, step, seen[peer])
        seen[peer] = step
        for key in last_kept(peer, rng.choice((step, rng.randint(0, step)))):
            assert read(key) == content(key), key
        yield


ACTIVITIES = (read_data_set, read_open_files, save, read_saves)


def run(activity, stopping, seed, name, peers):
    rng = random.Random("%s %s %s" % (seed, name, activity.__name__))
    try:
        steps = activity(rng, name, peers)
        while not stopping.wait(rng.uniform(0, 0.3)):
            began = time.monotonic()
            next(steps)
            line = json.dumps([activity.__name__, time.monotonic() - began])
            os.write(1, line.encode() + b"\n")
        steps.close()
    except Exception:
        os.write(1, traceback.format_exc().encode())
        os._exit(1)


def main(seed, name, *peers):
    os.chdir("/mnt/data")
    stopping = threading.Event()
    for activity in ACTIVITIES:
        threading.Thread(target=run,
                         args=(activity, stopping, seed, name, peers)).start()
    sys.stdin.read()
    stopping.set()


if __name__ == "__main__":
    main(*sys.argv[1:])
