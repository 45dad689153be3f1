"""Compares PrefetchSampler with the sampler that it wraps, in real training
frameworks on two ranks.

    sampler_ranks.py RESULT

Each rank writes {scenario: {kind of sampler: [plain, wrapped, announced]}} to
RESULT.RANK: what it saw without and with the wrapper, and the announced
indices.  Those are only recorded, because hundreds of epochs in a second would
exceed the number of lists that a mountpoint serves.
"""

import copy
import functools
import itertools
import json
import os
import pickle
import random
import sys
import types

import acached_sampler
import numpy
import pytorch_lightning
import torch
from accelerate import Accelerator, DataLoaderConfiguration
from lightning_fabric import Fabric
from torch.utils import data
from torchdata.stateful_dataloader import StatefulDataLoader
from torchdata.stateful_dataloader import sampler as stateful

SIZE, BATCH = 40, 4


class Samples(data.Dataset):
    """Uses the global generator, as augmentations do, and shows its epoch."""

    epoch = 0

    def __init__(self):
        self.samples = [str(i) for i in range(SIZE)]

    def __len__(self):
        return SIZE

    def __getitem__(self, index):
        torch.rand(1)
        return 100 * self.epoch + int(index)

    def set_epoch(self, epoch):
        self.epoch = epoch


class Listed(data.Sampler):
    def __len__(self):
        return SIZE

    def __iter__(self):
        return iter(random.sample(range(SIZE), SIZE))


class Lazy(Listed):
    def __iter__(self):
        for _ in range(SIZE):
            yield int(torch.randint(SIZE, ()))


class OwnBatches:
    """Lightning constructs this class again, around a sampler of its own."""

    generator = None

    def __init__(self, source, batch_size, drop_last):
        self.batches = data.BatchSampler(source, batch_size, drop_last)
        self.batch_size, self.drop_last = batch_size, drop_last

    def __len__(self):
        return len(self.batches)

    def __iter__(self):
        return iter(list(self.batches))


def seeded():
    return torch.Generator().manual_seed(3)


KINDS = {
    "sequential": data.SequentialSampler,
    "random": data.RandomSampler,
    "seeded": lambda d: data.RandomSampler(d, generator=seeded()),
    "repeated": lambda d: data.RandomSampler(d, False, 56, seeded()),
    "replacing": lambda d: data.RandomSampler(d, True),
    "seeded replacing": lambda d: data.RandomSampler(d, True, None, seeded()),
    "subset": lambda d: data.SubsetRandomSampler(range(5, 37)),
    "weighted": lambda d: data.WeightedRandomSampler(range(SIZE), SIZE),
    "distributed": data.DistributedSampler,
    "stateful random": stateful.RandomSampler,
    "stateful distributed": stateful.StatefulDistributedSampler,
    "list": lambda d: list(range(SIZE))[::-1],
    "array": lambda d: numpy.arange(SIZE),
    "listed": lambda d: Listed(),
    "lazy": lambda d: Lazy(),
    "batches": lambda d: data.BatchSampler(data.RandomSampler(d), BATCH, True),
    "stateful batches": lambda d: stateful.BatchSampler(
        stateful.RandomSampler(d), BATCH, False),
    "own batches": lambda d: OwnBatches(data.RandomSampler(d), BATCH, False),
}


def make_loader(kind, wrap, loader=data.DataLoader, **options):
    dataset = Samples()
    options["collate_fn"] = torch.as_tensor  # Lightning may drop the batching.
    sampler = wrap(KINDS[kind](dataset), dataset)
    if kind.endswith("batches"):
        return loader(dataset, batch_sampler=sampler, **options)
    return loader(dataset, BATCH, sampler=sampler, **options)


def take(batches, n=None):
    return [torch.as_tensor(b).tolist() for b in itertools.islice(batches, n)]


def epochs(loader):
    """The second epoch ends early."""
    return [take(loader, n) for n in (None, 2, None)]


def first_batch(make):
    return take(make(), 1)


def one_epoch(make):
    return sum(take(make()), [])


def pytorch(make):
    return epochs(make())


def copies(make):
    loader = make()
    return [take(copy.deepcopy(loader)), take(copy.copy(loader.sampler)),
            take(pickle.loads(pickle.dumps(loader))), take(loader)]


def torchdata(make, **options):
    first, second = (make(StatefulDataLoader, **options) for _ in range(2))
    seen = [take(first), take(first, 3)]
    second.load_state_dict(first.state_dict())
    return seen + [take(second), take(second)]


def torchdata_with_worker(make):
    if not make.args[0].startswith("stateful"):  # Forks are expensive.
        return []
    return torchdata(make, num_workers=1, persistent_workers=True)


def fabric(make):
    launched = Fabric(accelerator="cpu", devices=2, strategy="ddp")
    launched.launch()
    return epochs(launched.setup_dataloaders(make()))


def trainer(make):
    seen, checkpoint = [], sys.argv[1] + ".ckpt"

    class Model(pytorch_lightning.LightningModule):
        def __init__(self):
            super().__init__()
            self.weight = torch.nn.Parameter(torch.ones(()))

        def train_dataloader(self):
            return make()

        def training_step(self, batch):
            seen.extend(take([batch]))
            return self.weight * 2

        def configure_optimizers(self):
            return torch.optim.SGD(self.parameters())

    for last, resume in (2, None), (3, checkpoint):
        run = pytorch_lightning.Trainer(
            accelerator="cpu", devices=2, strategy="ddp", barebones=True,
            max_epochs=last, limit_train_batches=3)
        run.fit(Model(), ckpt_path=resume)
        run.save_checkpoint(checkpoint)
    return seen


def accelerate(make, **options):
    accelerator = Accelerator(
        cpu=True, dataloader_config=DataLoaderConfiguration(**options))
    assert accelerator.num_processes == 2
    loader = accelerator.prepare(make())
    return epochs(loader) + [take(accelerator.skip_first_batches(loader, 2))]


def accelerate_seedable(make):
    return accelerate(make, use_seedable_sampler=True)


def compare(scenario, kind, rank):
    seen, announced = [], []

    acached_sampler.Order = lambda _: types.SimpleNamespace(
        fd=0, tell=lambda path: announced.append(int(path)),
        flush=lambda: None, close=lambda: None)
    for wrap in lambda sampler, _: sampler, acached_sampler.PrefetchSampler:
        torch.manual_seed(rank)  # Ranks differ if the program sets no seed.
        random.seed(rank)
        seen.append(scenario(functools.partial(make_loader, kind, wrap)))
    return [*seen, announced]


def run_rank(rank):
    os.environ.update(RANK=str(rank), LOCAL_RANK=str(rank), WORLD_SIZE="2",
                      GLOO_SOCKET_IFNAME="lo", MASTER_ADDR="127.0.0.1",
                      MASTER_PORT="9")  # unused: the ranks meet in a file
    torch.distributed.init_process_group(
        "gloo", "file://%s.store" % sys.argv[1], rank=rank, world_size=2)
    result = {
        scenario.__name__: {k: compare(scenario, k, rank) for k in KINDS}
        for scenario in (first_batch, one_epoch, pytorch, copies, torchdata,
                         torchdata_with_worker, fabric, trainer, accelerate,
                         accelerate_seedable)}
    with open("%s.%d" % (sys.argv[1], rank), "w") as f:
        json.dump(result, f)
    torch.distributed.barrier()
    torch.distributed.destroy_process_group()


if __name__ == "__main__":
    torch.multiprocessing.start_processes(run_rank, nprocs=2,
                                          start_method="fork")
