"""Reads the files of an acached cluster without a mountpoint.

    cluster = acached.Cluster()
    pictures = cluster.read_many(["/images/1.png", "/images/2.png"])

`acached.mount()` shows a storage in a folder, for example in a notebook.

`acached.torch` provides data sets and a prefetching sampler for PyTorch, and
`acached.fsspec` provides the file system for acached:// URLs.  Only these two
need other packages.
"""

from ._cluster import Cluster
from ._file import File
from ._library import Stat
from ._mount import Mount, MountError, mount, unmount

__all__ = ["Cluster", "File", "Mount", "MountError", "Stat", "mount",
           "unmount"]
__version__ = "0.11.0"
