"""Data sets for PyTorch that read all files of a batch at once.

A DataLoader passes all indices of a batch to __getitems__().  So an uncached
batch waits for the storage once, instead of once per file.
"""

from __future__ import annotations

import os
import posixpath
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

import torch.utils.data

from ._cluster import Cluster
from ._library import Path, Stat
from .sampler import PrefetchSampler

__all__ = ["FileDataset", "FolderDataset", "PrefetchSampler", "Subset"]


class FileDataset(torch.utils.data.Dataset[Any]):
    """A data set with one sample per path.

    A sample is the file's bytes, or the result of `transform` on them.  With
    `targets`, each item is a (sample, target) pair.

    A DataLoader may use any start method.  All but fork pickle `transform`.
    """

    def __init__(self, paths: Iterable[Path],
                 transform: Callable[[bytes], Any] | None = None, *,
                 targets: Sequence[Any] | None = None,
                 cluster: Cluster | None = None) -> None:
        if isinstance(paths, (str, bytes)):
            raise TypeError("FileDataset takes a list of paths; "
                            "FolderDataset takes a directory")
        self.paths = list(paths)
        if targets is not None and len(targets) != len(self.paths):
            raise ValueError(f"{len(self.paths)} paths, "
                             f"but {len(targets)} targets")
        self.transform = transform
        self.targets = targets
        self.cluster = cluster or Cluster()

    def __len__(self) -> int:
        return len(self.paths)

    def __getitem__(self, index: int) -> Any:
        return self.make_item(index, self.cluster.read(self.paths[index]))

    def __getitems__(self, indices: Sequence[int]) -> list[Any]:
        # If a subclass overrides __getitem__(), a batch must not bypass it.
        if type(self).__getitem__ is not FileDataset.__getitem__:
            return [self[i] for i in indices]
        views = self.cluster.view_many([self.paths[i] for i in indices])
        # Copy one file at a time, so each copy can reuse the last one's memory.
        return [self.make_item(i, bytes(v)) for i, v in zip(indices, views)]

    def make_item(self, index: int, data: bytes) -> Any:
        """Builds an item from its file's bytes.  Subclasses may override it."""
        sample = data if self.transform is None else self.transform(data)
        return sample if self.targets is None else (sample, self.targets[index])


class Subset(torch.utils.data.Subset[Any]):
    """A Subset that forwards batched reads, unlike that of PyTorch 1.13."""

    def __getitems__(self, indices: Sequence[int]) -> list[Any]:
        whole: Any = self.dataset
        return list(whole.__getitems__([self.indices[i] for i in indices]))


def _entries(cluster: Cluster, directory: str) -> Iterator[tuple[str, Stat]]:
    """Yields each entry's path and attributes, following symbolic links."""
    for name, stat in cluster.listdir(directory).items():
        path = posixpath.join(directory, name)
        yield path, cluster.stat(path) if stat.is_symlink() else stat


def _files_below(cluster: Cluster, directory: str) -> Iterator[str]:
    for path, stat in _entries(cluster, directory):
        if stat.is_dir():
            yield from _files_below(cluster, path)
        elif stat.is_file():
            yield path


class FolderDataset(FileDataset):
    """A data set of the files below ROOT/CLASS/, like torchvision ImageFolder.

    A target is an index into `classes`, the sorted names of the directories.
    `extensions` selects files by the end of their names, ignoring case.
    """

    def __init__(self, root: Path,
                 transform: Callable[[bytes], Any] | None = None, *,
                 extensions: str | Iterable[str] = "",
                 cluster: Cluster | None = None) -> None:
        cluster, root = cluster or Cluster(), os.fsdecode(root)
        if isinstance(extensions, str):
            extensions = [extensions]
        endings = tuple(ending.lower() for ending in extensions)
        self.classes = [posixpath.basename(path) for path, stat
                        in _entries(cluster, root) if stat.is_dir()]
        targets = {path: target for target, name in enumerate(self.classes)
                   for path in _files_below(cluster, posixpath.join(root, name))
                   if path.lower().endswith(endings)}
        if not targets:
            raise FileNotFoundError(f"no directory in {root} has samples")
        super().__init__(targets.keys(), transform,
                         targets=list(targets.values()), cluster=cluster)
