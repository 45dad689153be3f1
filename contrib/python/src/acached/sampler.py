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

Wrapping never changes the samples or their order.  Training frameworks see the
class and the attributes of the wrapped sampler, and it advances only when the
loader asks for an index.  Nothing is prefetched if its order cannot be known in
advance, or if the files are not on an acached mountpoint.

This file depends only on PyTorch.  So instead of installing the package, you
can copy it into your project; examples/acached_sampler.py is the same file.
"""

from __future__ import annotations

import contextlib
import copy
import functools
import itertools
import logging
import os
import stat
import sys
import types
import weakref
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import torch
from torch.utils.data import (BatchSampler, Dataset, RandomSampler, Sampler,
                              Subset, SubsetRandomSampler)

# How many paths are sent before the loader gets their indices.  This is more
# than the mountpoint prefetches.
AHEAD = 4096
CHUNK = 64  # indices yielded to the loader before more paths are sent
# Limit, in bytes, on paths that the mountpoint has not accepted yet.  Beyond
# it, the mountpoint is not keeping up, and prefetching stops for this epoch.
MAX_PENDING = 4 << 20

# These packages treat a sampler differently if it has `set_epoch` or `sampler`.
FRAMEWORKS = {"accelerate", "lightning", "lightning_fabric",
              "pytorch_lightning", "torchdata", "transformers"}
TORCHDATA = "torchdata.stateful_dataloader.sampler"


def path_in(dataset: Any) -> Callable[[int], str]:
    """Returns a function that maps an index of `dataset` to a file path.

    Supports data sets with a `samples` list of paths or of tuples that start
    with a path, such as torchvision's ImageFolder, and Subsets of them.  If
    `dataset` is itself such a function, it is returned unchanged.
    """
    if isinstance(dataset, Subset):
        return functools.partial(_subset_path, path_in(dataset.dataset),
                                 dataset.indices)
    samples: Any = getattr(dataset, "samples", None)
    if samples is None and callable(dataset):
        return dataset  # type: ignore[no-any-return]
    if samples is None:
        raise TypeError("%s has no list `samples` of paths; pass a function "
                        "from index to path" % type(dataset).__name__)
    return functools.partial(_sample_path, samples)


def _subset_path(path: Callable[[int], str], indices: Any, index: int) -> str:
    return path(indices[index])


def _sample_path(samples: Any, index: int) -> str:
    item = samples[index]
    return os.fspath(item[0] if isinstance(item, (tuple, list)) else item)


def _takes_batches(path: Callable[[Any], str]) -> bool:
    """A function for a batch sampler may expect a whole batch, not an index."""
    try:
        path(0)
    except Exception as e:
        return isinstance(e, TypeError)
    return False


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


def _twin(sampler: Any) -> Any:
    """Copies a sampler, with a private copy of its random number generator."""
    twin = copy.copy(sampler)
    generator = getattr(sampler, "generator", None) or torch.default_generator
    twin.generator = torch.Generator(generator.device)
    twin.generator.set_state(generator.get_state())
    return twin


def _replay(sampler: Any, source: Any) -> Any:
    """Returns an independent iterator with the indices that `source` is about
    to yield, or None.  Only library code runs twice, because a user's sampler
    may have side effects."""
    method = getattr(sampler.__class__, "__iter__", None)
    if method is RandomSampler.__iter__ and sampler.replacement:
        twin = _twin(sampler)
        if sampler.generator is None:  # It takes a seed from the global one.
            seed = torch.empty((), dtype=torch.int64)
            seed.random_(generator=twin.generator)
            twin.generator.manual_seed(int(seed))
        return iter(twin)
    torchdata = sys.modules.get(TORCHDATA)
    if type(sampler) is getattr(torchdata, "RandomSampler", None):
        source = copy.copy(source)  # It has the position of a resumed epoch.
        source.sampler = _twin(sampler)
        return source
    if type(sampler) in (SubsetRandomSampler, getattr(
            torchdata, "StatefulDistributedSampler", None)):
        return iter(_twin(sampler))
    return None


def _rest_of_list(source: Any) -> Any:
    """If `source` is going through a list, range or array, possibly with `yield
    from`, returns an independent iterator over the rest of that.  It has just
    yielded the first item."""
    while isinstance(source, types.GeneratorType):
        source = source.gi_yieldfrom
    if isinstance(source, (list, tuple)):  # Python 3.15 makes no iterator.
        return itertools.islice(source, 1, None)
    kind = type(source).__name__
    if kind in ("list_iterator", "tuple_iterator", "range_iterator") or (
            kind == "iterator" and
            hasattr(source.__reduce__()[1][0], "__array_interface__")):
        return copy.copy(source)
    raise TypeError("its order is not known in advance; make its __iter__() "
                    "return iter(indices) for a list of indices")


@functools.lru_cache(maxsize=16)
def _warn_once(message: str) -> None:
    logging.getLogger("acached").warning(message)


class _Epoch:
    """Stands in for a sampler's iterator, and announces the coming indices.

    Reading ahead in the iterator itself would change the state that checkpoints
    save, and the sequence of random numbers.  So the announced indices come
    from a second iterator, and no fault in that can change a sample.
    """

    _active = False  # whether announcements continue
    _source: Any = None

    def __init__(self, own: types.SimpleNamespace) -> None:
        self._own = own
        self._source = iter(own.sampler)
        self._order: Order | None = None
        self._coming: Any = None
        self._lead = 0  # items that were announced, but not yet yielded
        self._active = True

    @property  # type: ignore[misc]
    def __class__(self) -> Any:
        return self._source.__class__

    def __getattr__(self, name: str) -> Any:
        return getattr(self._source, name)

    def __reduce_ex__(self, protocol: Any) -> Any:
        return iter, (copy.copy(self._source),)

    def __iter__(self) -> _Epoch:
        return self

    def __next__(self) -> Any:
        if self._active and self._order is None:
            self._attempt(self._start_replay)
        try:
            item = next(self._source)
        except StopIteration:
            self._active = False  # The last batches still need the list.
            raise
        if self._active and self._lead % CHUNK == 0:
            self._attempt(self._announce, item)
        self._lead -= 1
        return item

    def __del__(self) -> None:
        if self._active and self._order:  # The loader stopped before the end.
            self._order.close()

    def _attempt(self, step: Callable[..., None], *arguments: Any) -> None:
        try:
            step(*arguments)
        except Exception as e:
            self._active = False
            _warn_once("acached does not prefetch for the sampler %s: %r" % (
                type(self._own.sampler).__name__, e))

    def _start_replay(self) -> None:
        self._coming = _replay(self._own.sampler, self._source)

    def _paths(self, item: Any) -> list[str]:
        if isinstance(item, list):
            with contextlib.suppress(TypeError):  # It may expect the batch.
                return [os.fspath(self._own.path(index)) for index in item]
        return [os.fspath(self._own.path(item))]

    def _announce(self, item: Any) -> None:
        """`item` is the index or batch that is about to be yielded."""
        if self._order is None:
            self._order = self._own.order = Order(self._paths(item)[0])
        elif self._lead == 0:  # The sampler has begun another list.
            self._coming = None
        if self._order.fd < 0:
            self._active = False
            return
        if self._coming is None:
            self._coming = itertools.chain([item], _rest_of_list(self._source))
        width = max(1, len(item)) if isinstance(item, list) else 1
        wanted = max(AHEAD // width, 2 * CHUNK) - self._lead
        for coming in itertools.islice(self._coming, max(0, wanted)):
            for path in self._paths(coming):
                self._order.tell(path)
            self._lead += 1
        self._order.flush()


def _framework_asks() -> bool:
    """Whether a framework is accessing an attribute.  It must not see those
    that only the wrapper has.  For example, Accelerate calls a data set's
    set_epoch() only if the sampler has none, while users may call set_epoch()
    on any PrefetchSampler."""
    module = sys._getframe(2).f_globals.get("__name__", "")
    return module.partition(".")[0] in FRAMEWORKS


def _is_subclassed(wrapper: Any) -> bool:
    return type(wrapper) is not _wrapper_class(wrapper.__class__)


def _is_own(wrapper: Any, name: str) -> bool:
    """Whether a program that uses `name` means the wrapper's attribute.
    Training loops expect `batch_sampler.sampler` to yield indices."""
    own = wrapper._acached
    return name in vars(own) and (
        not (hasattr(own.sampler, name) and hasattr(own.sampler, "batch_size"))
        or _is_subclassed(wrapper) or _takes_batches(own.path))


@functools.lru_cache(maxsize=None)
def _wrapper_class(kind: Any) -> Any:
    """Lightning rebuilds a sampler by calling type(sampler).  So each kind has
    its own wrapper class, and calling that constructs a plain sampler."""
    members: dict[str, Any] = {
        "__new__": lambda _, *args, **options: kind(*args, **options)}
    if hasattr(kind, "__getitem__"):
        members["__getitem__"] = lambda self, i: self._acached.sampler[i]
    return type(kind.__name__, (PrefetchSampler,), members)


def _allocate(cls: Any, kind: Any) -> Any:
    wrapper = object.__new__(cls or _wrapper_class(kind))
    PrefetchSampler.__setstate__(wrapper, {})
    return wrapper


class PrefetchSampler(Sampler[int]):
    """Stands in for `sampler`, while acached prefetches the files of its
    indices.  isinstance() and attributes refer to the wrapped sampler."""

    # The wrapper's `sampler`, `path` and `order`.  As plain attributes, they
    # would hide those of the wrapped sampler.
    _acached: Any = None

    def __new__(cls, sampler: Any = None, dataset: Any = None, *args: Any,
                **options: Any) -> Any:
        if cls is not PrefetchSampler:
            return _allocate(cls, None)
        if isinstance(sampler, BatchSampler) and \
                vars(sampler).get("sampler") is not None and \
                not _takes_batches(path_in(dataset)):
            # Lightning tests for this exact type, which no wrapper can have.
            # It would also repeat an assignment on the copy that it makes.
            vars(sampler)["sampler"] = PrefetchSampler(sampler.sampler, dataset)
            return sampler
        return _allocate(None, sampler.__class__)

    def __init__(self, sampler: Iterable[Any],
                 dataset: Dataset[Any] | Callable[[int], str]) -> None:
        """`dataset` is a data set that path_in() supports, or a function that
        maps an index to a file path."""
        if type(sampler) is _wrapper_class(sampler.__class__):
            sampler = vars(sampler)["_acached"].sampler  # Wrap it only once.
        PrefetchSampler.__setstate__(
            self, {"sampler": sampler, "path": path_in(dataset)})

    @property  # type: ignore[misc]
    def __class__(self) -> Any:
        sampler = getattr(self._acached, "sampler", None)
        return type(self) if sampler is None else sampler.__class__

    def __getattr__(self, name: str) -> Any:
        own = self._acached
        if own is None:
            raise AttributeError(name)
        if not _framework_asks() and _is_own(self, name):
            return getattr(own, name)
        return getattr(own.sampler, name)

    def __setattr__(self, name: str, value: Any) -> None:
        own, framework = self._acached, _framework_asks()
        if own and not framework and _is_own(self, name):
            setattr(own, name, value)
        elif own and name not in vars(self) and (
                framework or not _is_subclassed(self)) and (
                hasattr(own.sampler, name) or hasattr(own.sampler, "__dict__")):
            setattr(own.sampler, name, value)
        else:
            object.__setattr__(self, name, value)

    def __len__(self) -> int:
        return len(self._acached.sampler)

    def __bool__(self) -> bool:
        return bool(self._acached.sampler)

    def __iter__(self) -> Iterator[int]:
        self._acached.order = None  # Discards the previous epoch's list.
        return _Epoch(self._acached)

    @property
    def set_epoch(self) -> Any:
        """The sampler's set_epoch(), or else a function that does nothing."""
        if hasattr(self._acached.sampler, "set_epoch"):
            return self._acached.sampler.set_epoch
        if _framework_asks():
            raise AttributeError("set_epoch")
        return lambda epoch: None

    def __reduce_ex__(self, protocol: Any) -> Any:
        cls = type(self) if _is_subclassed(self) else None
        return _allocate, (cls, self.__class__), self.__getstate__()

    def __copy__(self) -> Any:
        twin, state = object.__new__(type(self)), self.__getstate__()
        twin.__setstate__({**state, "sampler": copy.copy(state["sampler"])})
        return twin

    def __getstate__(self) -> dict[str, Any]:
        """A pickled copy opens its own prefetch list."""
        return {**vars(self), **vars(self._acached), "_acached": None,
                "order": None}

    def __setstate__(self, state: dict[str, Any]) -> None:
        own = {name: state.pop(name, None)
               for name in ("sampler", "path", "order")}
        self.__dict__.update(state, _acached=types.SimpleNamespace(**own))
