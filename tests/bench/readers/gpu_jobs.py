"""The PyTorch jobs of the benchmark `gpu`.

One process runs them all, so that the GPU and its model stay warm.  It reads
[JOB, {ARGUMENTS}] from each line of its input, and answers with a line of JSON.
A measured job answers with its `seconds`, the `amount` that it has done, and
the share of its time for which it has `waited` for files.  It begins no further
piece of work after `limit_s`.

Without a GPU the jobs run on the CPU, with one layer and small crops.
"""

import concurrent.futures
import http.client
import io
import itertools
import json
import os
import queue
import sys
import threading
import time
import traceback

sys.path.append(os.path.join(os.path.dirname(__file__), "..", "lib"))

import numpy
import tensors  # It also finds safetensors.
import torch
import torchvision
from PIL import Image
from safetensors import safe_open
from safetensors.torch import load_file
from torch.utils.data import DataLoader, default_collate
from torchvision import transforms

GPU = torch.cuda.is_available()
DEVICE, BATCH, SIDE = ("cuda", 128, 224) if GPU else ("cpu", 8, 32)
WORKERS = max(2, len(os.sched_getaffinity(0)) * 3 // 4)
PIECE = 8 << 20
SAMPLE_READERS, CONNECTIONS = 8, 64
TENSOR_MIB = 32
RESULT_FLOATS = 8192

now = time.monotonic
torch.backends.cudnn.benchmark = True
torch.set_num_threads(2 if GPU else 1)
NET = torchvision.models.resnet50() if GPU else torch.nn.Sequential(
    torch.nn.Conv2d(3, 100, SIDE), torch.nn.Flatten())
NET.to(DEVICE, memory_format=torch.channels_last)
OPTIMIZER = torch.optim.SGD(NET.parameters(), 1e-3, momentum=0.9)
BUFFERS = queue.SimpleQueue()
for _ in range(CONNECTIONS):
    BUFFERS.put(torch.empty(PIECE, dtype=torch.uint8, pin_memory=GPU))


def sum_of(tensor):
    return int(tensor.view(torch.int64).sum())


# Making the data.  Each function answers with what a job needs to verify it.

def make_pictures(paths):
    """They have the average size of ImageNet's, about 110 KB."""
    for seed, path in enumerate(paths):
        draw = numpy.random.default_rng(seed)
        coarse = Image.fromarray(draw.integers(0, 255, (24, 32, 3), "uint8"))
        smooth = numpy.asarray(coarse.resize((500, 375), Image.BICUBIC))
        noisy = (smooth + draw.normal(0, 14, smooth.shape)).clip(0, 255)
        Image.fromarray(noisy.astype("uint8")).save(path, "JPEG", quality=92)
    return {"sizes": list(map(os.path.getsize, paths))}


def make_sample(paths, size):
    words = numpy.random.default_rng(1).integers(1 << 62, size=size // 8)
    words.tofile(paths[0])
    return {"checksum": int(words.sum())}


def make_shard(paths, size):
    tensors.write(paths[0], size)
    with safe_open(paths[0], "numpy") as f:
        return {"sums": f.metadata()}


# Pictures

def step(pictures, labels, learns):
    """It returns when the GPU is done, as a loop does that logs its loss."""
    pictures = pictures.to(DEVICE, non_blocking=True).float().div(255)
    pictures = pictures.contiguous(memory_format=torch.channels_last)
    NET.train(learns)
    with torch.autocast(DEVICE, torch.bfloat16, enabled=GPU), \
            torch.set_grad_enabled(learns):
        loss = torch.nn.functional.cross_entropy(
            NET(pictures), labels.to(DEVICE, non_blocking=True))
    if learns:
        OPTIMIZER.zero_grad(set_to_none=True)
        loss.backward()
        OPTIMIZER.step()
    loss.item()


def warm_up():
    """Also measures the training steps without any loader."""
    batch = (torch.randint(255, (BATCH, 3, SIDE, SIDE), dtype=torch.uint8),
             torch.randint(100, (BATCH,)))
    batch = [tensor.pin_memory() if GPU else tensor for tensor in batch]
    for learns in (False, False, True, True):
        step(*batch, learns)
    began, steps = now(), 20 if GPU else 1
    for _ in range(steps):
        step(*batch, True)
    return {"gpu": GPU and torch.cuda.get_device_name(), "workers": WORKERS,
            "torch": torch.__version__,
            "alone": steps * BATCH / (now() - began)}


class Pictures(torchvision.datasets.ImageFolder):
    """After `deadline` the workers skip their files, so that an epoch ends at
    once, and each file that was read counts."""

    deadline = None

    def __getitem__(self, index):
        return super().__getitem__(index) if now() < self.deadline else None


def collate(samples):
    samples = [sample for sample in samples if sample]
    return default_collate(samples) if samples else ((), ())


def epoch(top, limit_s, shuffle, use, **how):
    began, files, busy = now(), 0, 0
    data = Pictures(top, **how)
    data.deadline = now() + limit_s
    batches = iter(DataLoader(data, BATCH, shuffle, collate_fn=collate,
                              num_workers=WORKERS, pin_memory=GPU))
    started = now()
    for pictures, labels in batches:
        arrived = now()
        if len(labels) == BATCH:  # cuDNN would tune itself for another size.
            use(pictures, labels)
        if len(labels):
            files += len(labels)
            ended = now()
            busy += ended - arrived
    if not files:
        raise TimeoutError("no file was read within %g s" % limit_s)
    return {"seconds": ended - began, "amount": files,
            "start s": started - began,  # to list the files, and to fork
            "waited": 1 - busy / (ended - began)}


def train(top, limit_s):
    crop = transforms.Compose([
        transforms.RandomResizedCrop(SIDE), transforms.RandomHorizontalFlip(),
        transforms.PILToTensor()])
    return epoch(top, limit_s, True, lambda *batch: step(*batch, True),
                 transform=crop)


def infer(top, limit_s):
    crop = transforms.Compose([transforms.CenterCrop(SIDE),
                               transforms.PILToTensor()])
    return epoch(top, limit_s, False, lambda *batch: step(*batch, False),
                 transform=crop)


def feed(top, limit_s, sizes):
    """The loaders read whole files, and decode nothing."""
    def read(path):
        with open(path, "rb") as f:
            data = f.read()
        assert len(data) in sizes and data.endswith(b"\xff\xd9"), path
        return torch.frombuffer(bytearray(data[:256]), dtype=torch.uint8)

    return epoch(top, limit_s, True, lambda heads, _: heads.to(DEVICE),
                 loader=read)


# Large files

def in_threads(threads, one, items, limit_s):
    """one(item) returns its amount, and the seconds for which it has waited."""
    def timed(item):
        start = now()
        return (*one(item), now() - start) if start < began + limit_s else None

    began = now()
    with concurrent.futures.ThreadPoolExecutor(threads) as pool:
        amount, waited, active = map(sum, zip(*filter(None, pool.map(
            timed, items))))
    return {"seconds": now() - began, "amount": amount,
            "waited": waited / active}


def to_device(read_into, checksum=None):
    """Copies a stream to the GPU, in pieces, through a pinned buffer."""
    buffer, size, total, waited = BUFFERS.get(), 0, 0, 0
    try:
        while True:
            began = now()
            n = read_into(buffer.numpy())
            waited += now() - began
            if not n:
                break
            piece = buffer[:n].to(DEVICE)
            size += n
            if checksum is not None:
                total += sum_of(piece)
    finally:
        BUFFERS.put(buffer)
    assert checksum is None or (total - checksum) % 2**64 == 0, "wrong bytes"
    return size, waited


def samples(top, limit_s, checksum):
    """As in MLPerf's U-Net3D, each reader takes whole files in random order."""
    def one(name):
        with open(os.path.join(top, name), "rb") as f:
            return to_device(f.readinto, checksum)

    names = numpy.random.default_rng(1).permutation(sorted(os.listdir(top)))
    return in_threads(SAMPLE_READERS, one, names, limit_s)


def model(top, limit_s, sums):
    began, size, busy = now(), 0, 0
    for name in sorted(os.listdir(top)):
        if now() < began + limit_s:
            state = load_file(os.path.join(top, name), device=DEVICE)
            loaded = now()
            assert {k: str(sum_of(t)) for k, t in state.items()} == sums, name
            size += sum(8 * tensor.numel() for tensor in state.values())
            busy += now() - loaded
    seconds = now() - began
    return {"seconds": seconds, "amount": size, "waited": 1 - busy / seconds}


def plain(port, keys, size, limit_s):
    """A client that knows which bytes it needs, and keeps no cache."""
    own = threading.local()

    def one(item):
        key, at = item
        if not hasattr(own, "connection"):
            own.connection = http.client.HTTPConnection("127.0.0.1", port)
        began = now()
        own.connection.request("GET", "/" + key, headers={
            "Range": "bytes=%d-%d" % (at, min(size, at + PIECE) - 1)})
        reply = own.connection.getresponse()
        latency = now() - began
        assert reply.status == 206, reply.status
        n, waited = to_device(lambda array: reply.readinto(array.data))
        return n, latency + waited

    return in_threads(CONNECTIONS, one, itertools.product(
        keys, range(0, size, PIECE)), limit_s)


# Writing

def save(path, mib):
    state = {"layers.%d.weight" % i: torch.randn(
        TENSOR_MIB << 18, device=DEVICE) for i in range(mib // TENSOR_MIB)}
    if GPU:
        torch.cuda.synchronize()
    began = now()
    torch.save(state, path)
    return {"seconds": now() - began, "amount": mib << 20, "waited": 1}


def results(top, limit_s, files, threads):
    """Writes one embedding for each sample.  Given a path, numpy.save() would
    let only one thread wait for its file at a time."""
    def one(i):
        content = io.BytesIO()
        numpy.save(content, rows[i].cpu().numpy())
        began = now()
        with open("%s/%06d.npy" % (top, i), "wb") as f:
            f.write(content.getbuffer())
        return 1, now() - began

    rows = torch.randn(files, RESULT_FLOATS, device=DEVICE)
    os.mkdir(top)
    return in_threads(threads, one, range(files), limit_s)


def main():
    for line in sys.stdin:
        name, arguments = json.loads(line)
        try:
            answer = globals()[name](**arguments)
        except Exception as e:
            traceback.print_exc()
            answer = {"error": repr(e)[:300]}
        print(json.dumps(answer), flush=True)


if __name__ == "__main__":
    main()
