"""A PyTorch sampler that makes acached prefetch the files of an epoch.

PyTorch knows the order of an epoch before it reads the first file.
PrefetchSampler wraps your sampler and sends that order to the acached
mountpoint.  acached then fetches each file from the storage shortly before a
DataLoader worker opens it:

    from torch.utils.data import DataLoader, RandomSampler
    from torchvision import transforms
    from torchvision.datasets import ImageFolder

    from acached.torch import PrefetchSampler

    dataset = ImageFolder("/mnt/data/train", transforms.Compose([
        transforms.Resize((224, 224)), transforms.ToTensor()]))
    sampler = PrefetchSampler(RandomSampler(dataset), dataset)
    loader = DataLoader(dataset, batch_size=64, sampler=sampler, num_workers=8)
    for epoch in range(90):
        sampler.set_epoch(epoch)  # for a DistributedSampler
        for images, labels in loader:
            ...

The wrapped sampler can be of any kind, and its order is unchanged.  If the
files are not on an acached mountpoint, the wrapper has no effect.

This file depends only on PyTorch.  So instead of installing the package, you
can copy it into your project; examples/acached_sampler.py is the same file.
"""

from __future__ import annotations

import collections
import itertools
import os
import stat
import weakref
from collections.abc import Callable, Iterator
from typing import Any

from torch.utils.data import Dataset, Sampler, Subset

# How many paths are sent before the loader gets their indices.  This is more
# than the mountpoint prefetches.
AHEAD = 4096
CHUNK = 64  # indices yielded to the loader before more paths are sent
# Limit, in bytes, on paths that the mountpoint has not accepted yet.  Beyond
# it, the mountpoint is not keeping up, and prefetching stops for this epoch.
MAX_PENDING = 4 << 20


def path_in(dataset: Any) -> Callable[[int], str]:
    """Returns a function that maps an index of `dataset` to a file path.

    Supports data sets with a `samples` list of paths or of tuples that start
    with a path, such as torchvision's ImageFolder, and Subsets of them.  If
    `dataset` is itself such a function, it is returned unchanged.
    """
    if isinstance(dataset, Subset):
        inner, indices = path_in(dataset.dataset), dataset.indices
        return lambda index: inner(indices[index])
    samples: Any = getattr(dataset, "samples", None)
    if samples is None and callable(dataset):
        return dataset  # type: ignore[no-any-return]
    if samples is None:
        raise TypeError("%s has no list `samples` of paths; pass a function "
                        "from index to path" % type(dataset).__name__)

    def path(index: int) -> str:
        item = samples[index]
        return os.fspath(item[0] if isinstance(item, (tuple, list)) else item)

    return path


class Order:
    """A prefetch list that is being sent to a mountpoint.  The mountpoint
    discards the list when this object is closed or the process exits."""

    open_ones: weakref.WeakSet[Order] = weakref.WeakSet()

    def __init__(self, path: str) -> None:
        """`path` is any file on the mountpoint."""
        self.top = os.path.dirname(os.path.realpath(path))
        while not os.path.ismount(self.top):
            self.top = os.path.dirname(self.top)
        self.prefix = os.path.join(self.top, "")
        self.pending = bytearray()
        self.fd = -1
        try:
            # Opening a FIFO write-only would wait for a reader.
            fd = os.open(self.prefix + ".acached/prefetch",
                         os.O_RDWR | os.O_NONBLOCK | os.O_CLOEXEC)
        except OSError:
            return
        if stat.S_ISFIFO(os.fstat(fd).st_mode):
            self.fd = fd
            self.open_ones.add(self)
        else:
            os.close(fd)

    def tell(self, path: str) -> None:
        """Appends a file to the list.  Never blocks."""
        if not path.startswith(self.prefix):
            path = os.path.realpath(path)
        if path.startswith(self.prefix) and "\n" not in path:
            self.pending += os.fsencode(path[len(self.prefix):]) + b"\n"

    def flush(self) -> None:
        """Writes as much of the list as possible without blocking."""
        try:
            while self.fd >= 0 and self.pending:
                del self.pending[:os.write(self.fd, self.pending[:65536])]
        except BlockingIOError:
            if len(self.pending) > MAX_PENDING:
                self.close()
        except OSError:
            self.close()

    def close(self) -> None:
        if self.fd >= 0:
            os.close(self.fd)
        self.fd = -1

    def __del__(self) -> None:
        self.close()

    @classmethod
    def close_all(cls) -> None:
        for order in list(cls.open_ones):
            order.close()


# Otherwise forked DataLoader workers would keep their parent's lists open.
os.register_at_fork(after_in_child=Order.close_all)


class PrefetchSampler(Sampler[int]):
    """Yields the indices of `sampler`, while acached prefetches their files."""

    def __init__(self, sampler: Sampler[int],
                 dataset: Dataset[Any] | Callable[[int], str]) -> None:
        """`dataset` is a data set that path_in() supports, or a function that
        maps an index to a file path."""
        self.sampler = sampler
        self.path = path_in(dataset)
        self.order: Order | None = None

    def __len__(self) -> int:
        return len(self.sampler)

    def __iter__(self) -> Iterator[int]:
        self.order = None  # Discards the previous epoch's list.
        source = iter(self.sampler)
        for first in source:
            self.order = Order(self.path(first))
            source = itertools.chain([first], source)
            break
        if self.order is None or self.order.fd < 0:
            yield from source
            return
        queued: collections.deque[int] = collections.deque()
        while True:
            for index in itertools.islice(source, AHEAD - len(queued)):
                self.order.tell(self.path(index))
                queued.append(index)
            if not queued:
                return
            self.order.flush()
            for _ in range(min(CHUNK, len(queued))):
                try:
                    yield queued.popleft()
                except GeneratorExit:  # the loader stops before the end
                    self.order.close()
                    raise

    def set_epoch(self, epoch: int) -> None:
        """Forwards the epoch to a sampler that uses it (DistributedSampler)."""
        if hasattr(self.sampler, "set_epoch"):
            self.sampler.set_epoch(epoch)

    def __getstate__(self) -> dict[str, Any]:
        """A pickled copy opens its own prefetch list."""
        return {**self.__dict__, "order": None}
