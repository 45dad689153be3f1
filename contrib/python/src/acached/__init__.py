"""Reads the files of an acached cluster without a mountpoint.

    cluster = acached.Cluster()
    pictures = cluster.read_many(["/images/1.png", "/images/2.png"])

`acached.torch` provides PyTorch data sets, and `acached.fsspec` provides the
file system for acached:// URLs.  Only these two modules need other packages.
"""

from ._cluster import Cluster
from ._file import File
from ._library import Stat

__all__ = ["Cluster", "File", "Stat"]
