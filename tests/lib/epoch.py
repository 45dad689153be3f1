#!/usr/bin/python3
"""Reads shuffled epochs of a directory of files with PyTorch's DataLoader.

    epoch.py DIRECTORY SOURCE [--prefetch] [--workers N] [--batch N]
             [--epochs N] [--ranks N] [--seed N]

With --prefetch, the sampler in examples/acached_sampler.py announces the read
order to acached.  Each file is compared with its counterpart in SOURCE.  Prints
one line of JSON per epoch: samples, seconds, the number of wrong files, and the
order.  With --ranks, the ranks of a DistributedSampler run one after another.
"""

import argparse
import json
import os
import sys
import time

import torch
from torch.utils.data import DataLoader, DistributedSampler, RandomSampler
from torchvision.datasets import DatasetFolder

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(
    os.path.dirname(os.path.abspath(__file__)))), "examples"))

from acached_sampler import PrefetchSampler  # noqa: E402


class Compared(DatasetFolder):
    """Items are (index, whether the bytes are those of the source)."""

    def __init__(self, top, source):
        super().__init__(top, loader=None, extensions=(".bin",))
        self.source = source

    def __getitem__(self, index):
        path = self.samples[index][0]
        try:
            with open(path, "rb") as f:
                got = f.read()
        except OSError:
            return index, False
        with open(os.path.join(self.source, os.path.relpath(path, self.root)),
                  "rb") as f:
            return index, got == f.read()


def sampler_of(dataset, args, rank):
    sampler = DistributedSampler(
        dataset, num_replicas=args.ranks, rank=rank, seed=args.seed) \
        if args.ranks else RandomSampler(
            dataset, generator=torch.Generator().manual_seed(args.seed))
    return PrefetchSampler(sampler, dataset) if args.prefetch else sampler


def main():
    p = argparse.ArgumentParser()
    p.add_argument("directory")
    p.add_argument("source")
    p.add_argument("--prefetch", action="store_true")
    p.add_argument("--workers", type=int, default=2)
    p.add_argument("--batch", type=int, default=16)
    p.add_argument("--epochs", type=int, default=1)
    p.add_argument("--ranks", type=int, default=0)
    p.add_argument("--seed", type=int, default=1)
    args = p.parse_args()

    dataset = Compared(args.directory, args.source)
    for rank in range(args.ranks or 1):
        sampler = sampler_of(dataset, args, rank)
        loader = DataLoader(dataset, batch_size=args.batch, sampler=sampler,
                            num_workers=args.workers)
        for epoch in range(args.epochs):
            if hasattr(sampler, "set_epoch"):
                sampler.set_epoch(epoch)
            order, right = [], 0
            start = time.monotonic()
            for indices, same in loader:
                order += indices.tolist()
                right += int(same.sum())
            print(json.dumps({
                "samples": len(order), "wrong": len(order) - right,
                "seconds": time.monotonic() - start, "order": order}),
                flush=True)


if __name__ == "__main__":
    main()
