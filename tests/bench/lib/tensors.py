"""Writes a safetensors file, and times loading its tensors in random order.

    tensors.py safe_open|mmap|O_DIRECT FILE SEED

The output has the same JSON fields as that of reader.c.  The file's metadata
holds the sum of each tensor, against which every loaded tensor is checked.
"""

import itertools
import json
import mmap
import os
import random
import struct
import sys
import time

import numpy

sys.path.append("/opt/acached-servers/safetensors")  # from contrib/install-deps

# Tensor sizes in KiB of one transformer layer: norms, attention, feed-forward.
LAYER = (4, 4, 8192, 2048, 2048, 8192, 22528, 22528, 22528)


def write(path, size):
    header, sums, at = {}, {}, 0
    noise = numpy.random.default_rng(1).integers(1 << 62, size=max(LAYER) << 7)
    for i, kib in enumerate(itertools.cycle(LAYER)):
        n = min(kib << 10, size - at)
        if not n:
            break
        header["t%d" % i] = {"dtype": "I64", "shape": [n // 8],
                             "data_offsets": [at, at + n]}
        sums["t%d" % i] = str((noise[:n // 8] + i).sum())
        at += n
    text = json.dumps({"__metadata__": sums, **header}).encode()
    text += b" " * (-len(text) % 8)
    with open(path, "wb") as f:
        f.write(struct.pack("<Q", len(text)) + text)
        for i, tensor in enumerate(header.values()):
            f.write((noise[:tensor["shape"][0]] + i).data)


class Mapped:
    """Like safe_open, but a tensor is a view of the mapping, as with torch."""

    def __init__(self, path, _framework):
        with open(path, "rb") as f:
            self.map = mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ)
        self.start = 8 + struct.unpack_from("<Q", self.map)[0]
        self.header = json.loads(self.map[8:self.start])

    def metadata(self):
        return self.header["__metadata__"]

    def get_tensor(self, name):
        tensor = self.header[name]
        return numpy.frombuffer(self.map, "<i8", tensor["shape"][0],
                                self.start + tensor["data_offsets"][0])


class Direct:
    """Reads each tensor with O_DIRECT into one buffer, as loaders for GPUs do.
    `cpu` is the time of the reads alone; the sums would cost more."""

    def __init__(self, path, _framework):
        self.fd, self.cpu = os.open(path, os.O_RDONLY | os.O_DIRECT), 0
        self.buffer = memoryview(mmap.mmap(
            -1, (max(LAYER) << 10) + 2 * mmap.PAGESIZE,
            mmap.MAP_PRIVATE | mmap.MAP_POPULATE))
        self.start = 8 + struct.unpack("<Q", self.read(0, 8))[0]
        self.header = json.loads(bytes(self.read(8, self.start)))

    def read(self, begin, end):
        at, cpu = begin - begin % mmap.PAGESIZE, time.process_time()
        os.preadv(self.fd, [self.buffer[:end - at + -end % mmap.PAGESIZE]], at)
        self.cpu += time.process_time() - cpu
        return self.buffer[begin - at:end - at]

    def metadata(self):
        return self.header["__metadata__"]

    def get_tensor(self, name):
        begin, end = self.header[name]["data_offsets"]
        return numpy.frombuffer(
            self.read(self.start + begin, self.start + end), "<i8")


def load(opener, path, seed):
    began, cpu = time.monotonic(), time.process_time()
    f = opener(path, "numpy")
    sums = sorted(f.metadata().items())
    random.Random(seed).shuffle(sums)
    size = wrong = 0
    for name, want in sums:
        tensor = f.get_tensor(name)
        size += tensor.nbytes
        wrong += str(tensor.sum()) != want
    return {"operations": size >> 20, "bytes": size, "wrong": wrong,
            "seconds": time.monotonic() - began,
            "cpu": f.cpu if opener is Direct else time.process_time() - cpu}


def main(how, path, seed):
    opener = Direct if how == "O_DIRECT" else Mapped
    if how == "safe_open":
        from safetensors import safe_open as opener
    print(json.dumps(load(opener, path, seed)))


if __name__ == "__main__":
    main(*sys.argv[1:])
