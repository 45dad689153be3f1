"""Trains a small classifier from the table that pipeline_spark.py writes.

    pipeline_train.py DIRECTORY

It reads the table as ordinary files, and reads it again in each epoch.
"""

import sys
import time

import numpy
import pyarrow.parquet
import torch

SIDE = 32
EPOCHS = 3
BATCH = 64


def read(directory: str) -> tuple[torch.Tensor, torch.Tensor, int]:
    """Returns the pictures, their label indices, and the number of labels."""
    table = pyarrow.parquet.read_table(directory)
    names, labels = numpy.unique(table["label"].to_pylist(),
                                 return_inverse=True)
    pixels = numpy.frombuffer(b"".join(table["pixels"].to_pylist()), "uint8")
    pictures = torch.from_numpy(pixels.reshape(-1, SIDE, SIDE, 3) / 255)
    return (pictures.float().permute(0, 3, 1, 2), torch.from_numpy(labels),
            len(names))


def train(directory: str) -> None:
    model = torch.nn.Sequential(
        torch.nn.Conv2d(3, 16, 3, 2), torch.nn.ReLU(),
        torch.nn.Conv2d(16, 32, 3, 2), torch.nn.ReLU(), torch.nn.Flatten(),
        torch.nn.Linear(32 * 7 * 7, read(directory)[2]))
    optimizer = torch.optim.Adam(model.parameters())
    for epoch in range(1, EPOCHS + 1):
        began = time.monotonic()
        pictures, labels, _ = read(directory)
        total = 0.0
        for batch in torch.randperm(len(labels)).split(BATCH):
            loss = torch.nn.functional.cross_entropy(model(pictures[batch]),
                                                     labels[batch])
            optimizer.zero_grad()
            loss.backward()
            optimizer.step()
            total += loss.item() * len(batch)
        print("  epoch %d: %d pictures in %.1f s, loss %.3f" % (
            epoch, len(labels), time.monotonic() - began, total / len(labels)),
            flush=True)


if __name__ == "__main__":
    train(sys.argv[1])
