"""Writes a safetensors file, and times loading its tensors in random order.

    tensors.py safe_open|mmap FILE SEED

The output has the same JSON fields as that of reader.c.  The file's metadata
holds the sum of each tensor, against which every loaded tensor is checked.
"""

import itertools
import json
import mmap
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
            "cpu": time.process_time() - cpu}


def main(how, path, seed):
    opener = Mapped
    if how == "safe_open":
        from safetensors import safe_open as opener
    print(json.dumps(load(opener, path, seed)))


if __name__ == "__main__":
    main(*sys.argv[1:])
