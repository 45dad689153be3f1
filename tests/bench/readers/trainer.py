"""Feeds an emulated accelerator from a DataLoader, for the benchmark `mlperf`.

The loader's workers read and verify each file and pass on only its length.  The
accelerator sleeps for the duration of a step.  lib/python_reader.py describes
how this program receives its jobs.
"""

import http.client
import json
import os
import random
import sys
import time

from torch.utils.data import DataLoader, Dataset

import acached
from acached.torch import FileDataset
from source import Source

# Larger files are fetched in ranges of this size, and never in batches.
PART = 8 << 20


class Files(Dataset):
    """Reads files one at a time into a reused buffer."""

    def __init__(self, source, top, opener):
        self.source, self.paths, self.opener = source, source.paths(top), opener

    def prepare(self):
        self.buffer = memoryview(bytearray(self.source.size))

    def __getitem__(self, index):
        with self.opener(self.paths[index]) as f:
            n = f.readinto(self.buffer)
        return self.source.check(index, self.buffer[:n])


class Batches(FileDataset):
    """The Python package's FileDataset, verifying files instead of decoding."""

    def __init__(self, source, top):
        super().__init__(source.paths(top))
        self.source = source

    def prepare(self):
        pass

    def make_item(self, index, data):
        return self.source.check(index, data)


class Gets(Dataset):
    """Sends signed GETs over persistent connections.  All ranges of a file are
    requested at once, and if `batched` is set so are all files of a batch.
    Given the directory `save`, it writes each file there and reads it back."""

    def __init__(self, source, port, targets, save, batched):
        self.source, self.port, self.batched = source, port, batched
        self.save = save
        with open(targets) as f:
            self.targets = [line.split("\t")[0] for line in f]
        self.idle = []

    def prepare(self):
        self.buffer = memoryview(bytearray(self.source.size))

    def ask(self, index):
        asked = {}
        for at in range(0, self.source.size, PART):
            asked[at] = self.idle.pop() if self.idle else \
                http.client.HTTPConnection("127.0.0.1", self.port)
            asked[at].request("GET", self.targets[index], headers={
                "Host": "127.0.0.1",
                "Range": "bytes=%d-%d" % (at, at + PART - 1)})
        return asked

    def receive(self, index, asked):
        n = sum(connection.getresponse().readinto(self.buffer[at:at + PART])
                for at, connection in asked.items())
        self.idle += asked.values()
        if self.save:
            with open(os.path.join(self.save, str(index)), "w+b") as f:
                f.write(self.buffer[:n])
                f.seek(0)
                n = f.readinto(self.buffer)
        return self.source.check(index, self.buffer[:n])

    def __getitems__(self, indices):
        if self.batched:
            return list(map(self.receive, indices,
                            [self.ask(i) for i in indices]))
        return [self.receive(i, self.ask(i)) for i in indices]


def make_dataset(source, package, top=None, gets=None):
    batched = package and source.size <= PART
    if gets:
        return Gets(source, *gets, batched)
    if batched:
        return Batches(source, top)
    return Files(source, top, acached.Cluster().open if package
                 else lambda path: open(path, "rb"))


def collate(lengths):
    """Runs in a loader worker, and adds that worker's CPU time to the batch."""
    return sum(lengths), os.getpid(), time.process_time()


def run(source, batch, step_s, workers, steps, seed, **where):
    source = Source(*source)
    dataset = make_dataset(source, **where)

    # An epoch of empty batches starts the workers before the clock does.
    batches = [[]] * workers
    loader = DataLoader(dataset, batch_sampler=batches, num_workers=workers,
                        collate_fn=collate, persistent_workers=True,
                        worker_init_fn=lambda _: dataset.prepare())
    cpu = {pid: seconds for _, pid, seconds in loader}
    cpu_before = sum(cpu.values())

    order, rng, n = [], random.Random(seed), len(source.names)
    while len(order) < steps * batch:
        order += rng.sample(range(n), n)
    batches[:] = [order[i * batch:(i + 1) * batch] for i in range(steps)]

    total, began = 0, time.monotonic()
    for length, pid, seconds in loader:
        total += length
        cpu[pid] = seconds
        time.sleep(step_s)
    return {"operations": steps * batch, "bytes": total,
            "seconds": time.monotonic() - began,
            "cpu": sum(cpu.values()) - cpu_before}


if __name__ == "__main__":
    for line in sys.stdin:
        print(json.dumps(run(**json.loads(line))), flush=True)
