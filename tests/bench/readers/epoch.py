"""Runs one epoch of examples/train.py per job, for `epochs` and `workloads`.

Decoding a picture verifies its checksums.  As in train.py, listing the data set
is not part of the epoch.  lib/python_reader.py describes how this program
receives its jobs.
"""

import argparse
import json
import os
import sys

import torch
import train


def cpu_seconds():
    """Of this process and of the loader's workers, which end with an epoch."""
    return sum(os.times()[:4])


def run(source, top, seed, batch=32, workers=4):
    options = argparse.Namespace(batch=batch, workers=workers, size=64)
    with open(source[1]) as f:
        expected = len(f.readlines())
    torch.manual_seed(1)
    dataset = train.open_set(top, options.size)
    model = train.net(len(dataset.classes))
    optimizer = torch.optim.Adam(model.parameters(), lr=2e-3)
    cpu = cpu_seconds()
    got = train.one_epoch(model, optimizer, dataset, options, seed, "epoch")
    if got["samples"] != expected:
        raise ValueError("%s shows %d pictures, not %d" % (
            top, got["samples"], expected))
    return {"operations": expected, "seconds": got["seconds"],
            "cpu": cpu_seconds() - cpu}


if __name__ == "__main__":
    for line in sys.stdin:
        print(json.dumps(run(**json.loads(line))), flush=True)
