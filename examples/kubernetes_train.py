"""The training job of examples/kubernetes.  It runs in a pod.

    kubernetes_train.py VOLUME LAST-EPOCH-FILE

Trains on VOLUME/pictures, and compares each picture that it reads with
VOLUME/checksums.json.  It keeps VOLUME/run/log open, and saves a checkpoint
there after each epoch.  Its last epoch is that in which LAST-EPOCH-FILE
appears.

It prints a line of JSON after each batch and after each epoch.
"""

import hashlib
import io
import itertools
import json
import multiprocessing
import os
import sys
import time
from typing import Any, TextIO

import torch
from PIL import Image
from torch.utils.data import DataLoader
from torchvision import transforms
from torchvision.datasets import ImageFolder

from train import net

SIZE = 32
BATCH = 32

# The epoch's slowest read in seconds, shared with the loader's processes.
slowest_read: Any = multiprocessing.Value("d", 0.0)


def open_pictures(volume: str) -> ImageFolder:
    top = os.path.join(volume, "pictures")
    with open(os.path.join(volume, "checksums.json")) as f:
        checksums = json.load(f)

    def load(path: str) -> Any:
        began = time.monotonic()
        with open(path, "rb") as f:
            data = f.read()
        seconds = time.monotonic() - began
        with slowest_read.get_lock():
            slowest_read.value = max(slowest_read.value, seconds)
        if hashlib.sha256(data).hexdigest() != \
                checksums[os.path.relpath(path, top)]:
            raise ValueError(path + " differs from its source")
        return Image.open(io.BytesIO(data)).convert("RGB")

    return ImageFolder(top, transforms.Compose([
        transforms.Resize((SIZE, SIZE)), transforms.ToTensor()]), loader=load)


def report(log: TextIO, **fields: Any) -> None:
    for out in (log, sys.stdout):
        print(json.dumps(fields), file=out, flush=True)


def save(model: torch.nn.Module, path: str) -> str:
    """Returns the checksum of the checkpoint."""
    buffer = io.BytesIO()
    torch.save(model.state_dict(), buffer)
    with open(path + ".tmp", "wb") as f:
        f.write(buffer.getvalue())
    os.replace(path + ".tmp", path)
    return hashlib.sha256(buffer.getvalue()).hexdigest()


def main(volume: str, last_epoch_file: str) -> None:
    torch.manual_seed(1)
    torch.set_num_threads(1)
    pictures = open_pictures(volume)
    loader = DataLoader(pictures, BATCH, shuffle=True, num_workers=2)
    model = net(len(pictures.classes))
    optimizer = torch.optim.Adam(model.parameters(), lr=2e-3)
    os.mkdir(volume + "/run")
    with open(volume + "/run/log", "w") as log:
        for epoch in itertools.count(1):
            samples, loss_sum, began = 0, 0.0, time.monotonic()
            slowest_read.value = 0.0
            for images, labels in loader:
                optimizer.zero_grad()
                loss = torch.nn.functional.cross_entropy(model(images), labels)
                loss.backward()
                optimizer.step()
                samples += len(labels)
                loss_sum += loss.item() * len(labels)
                report(log, epoch=epoch, samples=samples)
            report(log, epoch=epoch, samples=samples, loss=loss_sum / samples,
                   seconds=time.monotonic() - began, longest=slowest_read.value,
                   checkpoint=save(model, "%s/run/%d.pt" % (volume, epoch)))
            if os.path.exists(last_epoch_file):
                break


if __name__ == "__main__":
    main(*sys.argv[1:])
