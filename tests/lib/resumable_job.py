"""A job that saves in a loop, and resumes after a kill on a local disk.

    resumable_job.py DIRECTORY CONTROL LAYOUT RANK RANKS LAST PAUSE SIZE

The ranks meet in CONTROL, which is empty at the start.  They also report
there: `found-N` or `torn` for the start, `journal-RANK` on the master's node,
and `saving-N`, `saved-N` and `cleaned-N` for each save.  If LAST is 0, the job
only looks for its save.
"""

import os
import shutil
import sys
import time
import zlib

FINAL = 14  # the last step of the last start


def write(path, data=b""):
    with open(path, "wb") as f:
        f.write(data)


def read(path):
    with open(path, "rb") as f:
        return f.read()


def numbered():
    return sorted(name for name in os.listdir() if name.startswith("step-"))


class Pointer:
    """Each save has a directory, and `latest` names the newest."""

    def __init__(self, control):
        self.control = control

    def needed(self, save):
        """The saves that must be whole if this one is the newest."""
        return [save]

    def work(self, step):
        return "step-%03d" % step

    def publish(self, step):
        write("latest.tmp", self.work(step).encode())
        os.rename("latest.tmp", "latest")

    def find(self):
        return os.path.exists("latest") and read("latest").decode()

    def kept(self):
        return {"latest", self.find()}


class Slots(Pointer):
    """Two directories are overwritten in turn."""

    def work(self, step):
        return "ab"[step % 2]

    def kept(self):
        return {"latest", "a", "b"}


class Link(Pointer):
    def publish(self, step):
        os.symlink(self.work(step), "latest.tmp")
        os.rename("latest.tmp", "latest")

    def find(self):
        return os.path.islink("latest") and os.readlink("latest")


class Marker(Pointer):
    def publish(self, step):
        write(self.work(step) + "/.done")

    def find(self):
        return max((d for d in numbered() if os.path.exists(d + "/.done")),
                   default=None)


class Renamed(Pointer):
    def work(self, step):
        return "tmp-%03d" % step

    def publish(self, step):
        os.rename(self.work(step), "step-%03d" % step)

    def find(self):
        return max(numbered(), default=None)


class Swap(Pointer):
    def work(self, step):
        return "last.tmp"

    def publish(self, step):
        if os.path.exists("last"):
            os.rename("last", "last.old")
        os.rename("last.tmp", "last")

    def find(self):
        return next(filter(os.path.exists, ("last", "last.old")), None)


class Best(Marker):
    """Keeps the best save and the last, whose marker names the best.  The
    scores differ from start to start."""

    def publish(self, step):
        last, work = self.find(), self.work(step)
        score = zlib.crc32(b"%d %s" % (
            step, os.path.basename(self.control).encode()))
        is_best = not last or step == FINAL or score % 3 == 0
        write(work + "/.tmp",
              work.encode() if is_best else read(last + "/.done"))
        os.rename(work + "/.tmp", work + "/.done")

    def needed(self, save):
        return [save, read(save + "/.done").decode()]

    def kept(self):
        return set(self.needed(self.find()) if self.find() else ())


class Highest(Renamed):
    """Each save is one file, which the ranks write in turn."""


class Newest(Highest):
    def find(self):
        return max(numbered(), default=None,
                   key=lambda name: (int(os.path.getmtime(name)), name))


LAYOUTS = {c.__name__.lower(): c for c in (
    Pointer, Best, Newest, Renamed, Slots, Link, Marker, Highest, Swap)}


class Job:
    def __init__(self, control, layout, rank, ranks, last, pause, size):
        self.control, self.layout = control, LAYOUTS[layout](control)
        self.has_files = isinstance(self.layout, Highest)
        self.rank, self.ranks, self.last = int(rank), int(ranks), int(last)
        self.pause, self.size = float(pause), int(size)
        self.barriers = 0

    def report(self, name, text=""):
        write(os.path.join(self.control, name), text.encode())

    def barrier(self):
        self.barriers += 1
        self.report("at-%d-%d" % (self.barriers, self.rank))
        for rank in range(self.ranks):
            while not os.path.exists(
                    "%s/at-%d-%d" % (self.control, self.barriers, rank)):
                time.sleep(0.05)

    def shard(self, step, rank):
        return b"%4d%4d" % (step, rank) * (1000 if rank else self.size // 8)

    def load(self, save):
        if self.has_files:
            step, shards = int(save[-3:]), [save]
        else:
            step = int(read(save + "/state"))
            shards = ["%s/shard-%d" % (save, i) for i in range(self.ranks)]
        for rank, path in enumerate(shards):
            if read(path) != self.shard(step, rank):
                raise ValueError("%s is not of step %d" % (path, step))
        return step

    def resume(self):
        save = self.layout.find()
        return max(map(self.load, self.layout.needed(save))) if save else 0

    def clean(self, step):
        kept = {"step-%03d" % step} if self.has_files else self.layout.kept()
        for name in sorted(set(os.listdir()) - kept):
            if not name.startswith("."):
                is_file = self.has_files or name == "latest.tmp"
                (os.remove if is_file else shutil.rmtree)(name)

    def publish(self, step):
        self.report("saving-%d" % step)
        self.layout.publish(step)
        self.report("saved-%d" % step)
        self.clean(step)
        self.report("cleaned-%d" % step)

    def save_file(self, step):
        self.barrier()
        if self.rank == step % self.ranks:
            write(self.layout.work(step), self.shard(step, 0))
            self.publish(step)

    def save_directory(self, step):
        work = self.layout.work(step)
        if self.rank == 0:
            os.makedirs(work, exist_ok=True)
        self.barrier()
        write("%s/shard-%d" % (work, self.rank), self.shard(step, self.rank))
        self.barrier()
        if self.rank == 0:
            write(work + "/state", b"%d" % step)
            self.publish(step)

    def run(self):
        if os.environ.get("ACACHED_MASTER", "").startswith("unix:"):
            self.report("journal-%d" % self.rank)
        try:
            first = self.resume()
        except (FileNotFoundError, ValueError) as e:
            self.report("torn", repr(e))
            raise
        self.report("found-%d" % first)
        if not self.last:
            return
        self.barrier()
        if self.rank == 0:
            self.clean(first)
        for step in range(first + 1, self.last + 1):
            (self.save_file if self.has_files else self.save_directory)(step)
            time.sleep(self.pause)


if __name__ == "__main__":
    os.chdir(sys.argv[1])
    Job(*sys.argv[2:]).run()
