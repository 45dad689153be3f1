"""Feeds an emulated accelerator from a DataLoader, for the bench `mlperf`.

The loader's workers read and check each file, and hand on only its length.  The
accelerator sleeps for the time of a step.  lib/python_reader.py says how it is
asked.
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

# A larger file is fetched in ranges of this size, and is no part of a batch.
PART = 8 << 20


class Files(Dataset):
    """Reads one file after the other, into memory that is used again."""

    def __init__(self, source, top, opener):
        self.source, self.paths, self.opener = source, source.paths(top), opener

    def prepare(self):
        self.buffer = memoryview(bytearray(self.source.size))

    def __getitem__(self, index):
        with self.opener(self.paths[index]) as f:
            n = f.readinto(self.buffer)
        return self.source.check(index, self.buffer[:n])


class Batches(FileDataset):
    """Is the package's data set, with a check in place of a decoder."""

    def __init__(self, source, top):
        super().__init__(source.paths(top))
        self.source = source

    def prepare(self):
        pass

    def make_item(self, index, data):
        return self.source.check(index, data)


class Gets(Dataset):
    """Sends signed GETs over connections that it keeps.  The ranges of a file
    are asked for at once, and with `together` all files of a batch."""

    def __init__(self, source, port, targets, together):
        self.source, self.port, self.together = source, port, together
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
        return self.source.check(index, self.buffer[:n])

    def __getitems__(self, indices):
        if self.together:
            return list(map(self.receive, indices,
                            [self.ask(i) for i in indices]))
        return [self.receive(i, self.ask(i)) for i in indices]


def make_dataset(source, package, top=None, gets=None):
    together = package and source.size <= PART
    if gets:
        return Gets(source, *gets, together)
    if together:
        return Batches(source, top)
    return Files(source, top, acached.Cluster().open if package
                 else lambda path: open(path, "rb"))


def collate(lengths):
    """Runs in a worker, which says with each batch what CPU it has used."""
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
