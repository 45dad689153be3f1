#!/usr/bin/python3
"""Trains a small image classifier on pictures, with one folder per class.

    train.py DIRECTORY [--epochs 3] [--compare DIRECTORY]

An ordinary PyTorch job: ImageFolder, a shuffling DataLoader with two workers, a
small convolutional net.  DIRECTORY can be local or on an acached mountpoint.
With --compare, one more epoch is read from another copy of the data.

Progress goes to stderr, and one line of JSON per epoch goes to stdout.  With
--counts, that line includes the S3 requests that a counting proxy saw.
"""

import argparse
import json
import sys
import time
import urllib.request
import warnings
from typing import Any

import torch
from torch import nn
from torch.utils.data import DataLoader
from torchvision import transforms
from torchvision.datasets import ImageFolder

warnings.filterwarnings("ignore", message="Palette images with Transparency")


def net(classes: int) -> nn.Module:
    def block(n_in: int, n_out: int) -> list[nn.Module]:
        return [nn.Conv2d(n_in, n_out, 3, padding=1), nn.BatchNorm2d(n_out),
                nn.ReLU(), nn.MaxPool2d(2)]

    return nn.Sequential(*block(3, 16), *block(16, 32), *block(32, 64),
                         nn.AdaptiveAvgPool2d(1), nn.Flatten(),
                         nn.Linear(64, classes))


def open_set(directory: str, size: int) -> ImageFolder:
    return ImageFolder(directory, transforms.Compose([
        transforms.Resize((size, size)), transforms.ToTensor()]))


def one_epoch(model: nn.Module, optimizer: torch.optim.Optimizer,
              dataset: ImageFolder, args: argparse.Namespace, seed: int,
              label: str) -> dict[str, Any]:
    """{"samples", "seconds", "waiting", "loss", "accuracy"}"""
    loader = DataLoader(dataset, batch_size=args.batch, shuffle=True,
                        num_workers=args.workers,
                        generator=torch.Generator().manual_seed(seed))
    progress = Progress(label, len(dataset))
    waiting = loss_sum = 0.0
    samples = right = 0
    batches = iter(loader)
    while True:
        before = time.monotonic()
        batch = next(batches, None)
        waiting += time.monotonic() - before
        if batch is None:
            break
        images, labels = batch
        optimizer.zero_grad()
        out = model(images)
        loss = nn.functional.cross_entropy(out, labels)
        loss.backward()
        optimizer.step()
        samples += len(labels)
        loss_sum += loss.item() * len(labels)
        right += (out.argmax(1) == labels).sum().item()
        progress.show(samples)
    return {"epoch": label, "samples": samples,
            "seconds": time.monotonic() - progress.started,
            "waiting": waiting,
            "loss": loss_sum / samples, "accuracy": right / samples}


class Progress:
    """Shows progress: in place on a terminal, otherwise as periodic lines."""

    def __init__(self, label: str, total: int) -> None:
        self.label = label
        self.total = total
        self.started = time.monotonic()
        self.shown = self.started

    def show(self, samples: int) -> None:
        now = time.monotonic()
        terminal = sys.stderr.isatty()
        last = samples == self.total
        if now - self.shown < (0.2 if terminal else 5) and not last:
            return
        self.shown = now
        sys.stderr.write("%s  %s: %d of %d pictures, %.0f/s %s" % (
            "\r" if terminal else "", self.label, samples, self.total,
            samples / max(now - self.started, 1e-9),
            "" if terminal and not last else "\n"))
        sys.stderr.flush()


def proxy_counts(url: str | None, reset: bool = False) -> Any:
    if not url:
        return None
    request = urllib.request.Request(
        url + ("/reset" if reset else "/counts"),
        method="POST" if reset else "GET")
    with urllib.request.urlopen(request, timeout=30) as answer:
        return json.load(answer)


def main() -> None:
    p = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    p.add_argument("directory")
    p.add_argument("--epochs", type=int, default=3)
    p.add_argument("--compare", metavar="DIRECTORY")
    p.add_argument("--batch", type=int, default=64)
    p.add_argument("--workers", type=int, default=2)
    p.add_argument("--size", type=int, default=64,
                   help="width and height to scale pictures to")
    p.add_argument("--counts", metavar="URL",
                   help="control URL of a proxy that counts S3 requests")
    args = p.parse_args()

    torch.manual_seed(1)
    dataset = open_set(args.directory, args.size)
    model = net(len(dataset.classes))
    optimizer = torch.optim.Adam(model.parameters(), lr=2e-3)
    turns = [("epoch %d" % (n + 1), dataset) for n in range(args.epochs)]
    if args.compare:
        turns.append(("local copy", open_set(args.compare, args.size)))
    for n, (label, files) in enumerate(turns):
        proxy_counts(args.counts, reset=True)
        result = one_epoch(model, optimizer, files, args, n, label)
        result["s3"] = proxy_counts(args.counts)
        print(json.dumps(result), flush=True)


if __name__ == "__main__":
    main()
