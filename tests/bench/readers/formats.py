"""Writes and reads data sets with real libraries, for `workloads`.

A job reads one whole epoch from `top`, which is a directory or an s3:// URL.
Its reply has a checksum of everything that the library returned.
lib/python_reader.py describes how this program receives its jobs.
"""

import functools
import io
import json
import os
import sys
import time
import zipfile
import zlib

import duckdb
import h5py
import numpy as np
import pyarrow as pa
import pyarrow.fs
import pyarrow.parquet as pq
import s3fs
import webdataset
import zarr
from PIL import Image
from torch.utils.data import DataLoader

WORKERS = 8
SHARDS = 8
RECORD = 64 << 10
COLUMNS = "abcdefgh"
RANDOM = np.random.default_rng(1)

# Zarr reads files with only 4 threads more than there are CPUs.  This gives
# files and S3 the same concurrency, as on a host with 6 CPUs or more.
zarr.config.set({"threading.max_workers": zarr.config.get("async.concurrency")})


class Directory:
    def __init__(self, top):
        self.top = top

    def path(self, name):
        return "%s/%s" % (self.top, name)

    url = file = path

    def walk(self):
        return os.walk(self.top)

    def names(self):
        return sorted(os.path.relpath(os.path.join(where, name), self.top)
                      for where, _, names in self.walk() for name in names)

    def read(self, name):
        with open(self.path(name), "rb") as f:
            return f.read()

    def ranges(self, name):
        mapped = np.memmap(self.path(name), mode="r")
        return lambda start, end: mapped[start:end].tobytes()

    def arrow(self):
        return pyarrow.fs.LocalFileSystem()

    def duckdb(self):
        return duckdb.connect(), self.top

    def zarr(self):
        return zarr.open_array(self.top, mode="r")


class Bucket(Directory):
    """Each library's own way to read S3, or else fsspec's."""

    def __init__(self, top, endpoint):
        super().__init__(top.removeprefix("s3://"))
        self.endpoint = endpoint
        # With a higher max_concurrency, s3fs sends a HEAD before each GET.
        self.options = {"endpoint_url": endpoint, "anon": True,
                        "skip_instance_cache": True, "max_concurrency": 1}
        self.clients = {}

    @property
    def fs(self):
        """A client does not survive fork()."""
        if os.getpid() not in self.clients:
            self.clients[os.getpid()] = s3fs.S3FileSystem(**self.options)
        return self.clients[os.getpid()]

    def url(self, name):
        return "%s/%s" % (self.endpoint, self.path(name))

    def file(self, name):
        # The default would read 50 MB for each record.
        return self.fs.open(self.path(name), block_size=2 * RECORD)

    def walk(self):
        """One recursive listing.  fs.walk() would list each directory."""
        return [("", [], self.fs.find(self.top))]

    def read(self, name):
        return self.fs.cat_file(self.path(name))

    def ranges(self, name):
        return lambda start, end: self.fs.cat_file(self.path(name), start=start,
                                                   end=end)

    def arrow(self):
        return pyarrow.fs.S3FileSystem(endpoint_override=self.endpoint,
                                       anonymous=True, region="us-east-1")

    def duckdb(self):
        db = duckdb.connect(config={
            "autoinstall_known_extensions": False,
            "allow_unsigned_extensions": True,  # conda-forge's build
            "extension_directory": sys.prefix + "/duckdb/extensions"})
        db.sql("LOAD httpfs; CREATE SECRET (TYPE s3, ENDPOINT '%s', "
               "URL_STYLE 'path', USE_SSL false)" %
               self.endpoint.removeprefix("http://"))
        return db, "s3://" + self.top

    def zarr(self):
        return zarr.open_array("s3://" + self.top, mode="r",
                               storage_options=self.options)


class Checksums:
    """A data set for a DataLoader.  Each loader worker calls open_source()
    once, and read(source, index) for the bytes of each sample."""

    def __init__(self, open_source, read):
        self.source, self.read = functools.cache(open_source), read

    def __getitem__(self, index):
        return zlib.crc32(self.read(self.source(), index), index)


def shuffled_epoch(n, open_source, read):
    order = np.random.default_rng(2).permutation(n).tolist()
    return sum(DataLoader(Checksums(open_source, read), batch_size=16,
                          sampler=order, num_workers=WORKERS, collate_fn=sum))


def save(path, data):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as f:
        f.write(data)


def random_array(*shape):
    return RANDOM.integers(1, 256, shape, np.uint8)


def write_pictures(top, n):
    for i in range(n):
        png = io.BytesIO()
        Image.fromarray(random_array(148, 148, 3)).save(png, "PNG",
                                                        compress_level=0)
        save("%s/class%d/%d.png" % (top, i % 20, i), png.getvalue())


def read_pictures(at, n):
    names = at.names()
    return shuffled_epoch(n, lambda: at, lambda _, i: Image.open(
        io.BytesIO(at.read(names[i]))).tobytes())


def write_webdataset(top, n):
    for shard in range(SHARDS):
        with webdataset.TarWriter("%s/%d.tar" % (top, shard)) as tar:
            for i in range(shard, 3 * n, SHARDS):
                tar.write({"__key__": str(i), "cls": i,
                           "bin": RANDOM.bytes(RECORD)})


def read_webdataset(at, n):
    shards = webdataset.WebDataset(
        [at.url("%d.tar" % i) for i in range(SHARDS)], shardshuffle=False)
    return sum(DataLoader(
        shards.map(lambda s: zlib.crc32(s["bin"], int(s["cls"]))),
        batch_size=16, num_workers=2, collate_fn=sum))


def write_memmap(top, n):
    save(top + "/tokens.bin", RANDOM.bytes(n * RECORD))


def read_memmap(at, n):
    return shuffled_epoch(n, lambda: at.ranges("tokens.bin"),
                          lambda read, i: read(i * RECORD, (i + 1) * RECORD))


def write_parquet(top, n):
    rows = n * 512
    for i in range(4):
        pq.write_table(
            pa.table({c: RANDOM.integers(1 << 62, size=rows) for c in COLUMNS}),
            "%s/%d.parquet" % (top, i), row_group_size=rows // 4,
            use_dictionary=False)


def read_pyarrow(at, n):
    """All columns, one row group at a time."""
    fs, checksum = at.arrow(), 0
    for info in fs.get_file_info(pyarrow.fs.FileSelector(at.top)):
        with pq.ParquetFile(info.path, filesystem=fs, pre_buffer=True) as file:
            for group in range(file.num_row_groups):
                checksum += sum(zlib.crc32(column.to_numpy()) for column in
                                file.read_row_group(group).columns)
    return checksum


def read_duckdb(at, n):
    """Two of the eight columns."""
    db, top = at.duckdb()
    with db:
        return db.execute("SELECT sum(hash(b, f)) FROM read_parquet(?)",
                          [top + "/*.parquet"]).fetchone()[0]


def write_zarr(top, n, step=1):
    """With a `step`, only every such chunk exists."""
    array = zarr.create_array(top, shape=(n // 32, 16, 2 * RECORD), dtype="u1",
                              chunks=(1, 1, RECORD))
    array[:, ::step] = random_array(n // 32, 16 // step, 2 * RECORD)


def read_zarr(at, n):
    return zlib.crc32(at.zarr()[:])


def write_hdf5(top, n):
    with h5py.File(top + "/data.h5", "w") as f:
        f.create_dataset("x", data=random_array(n, RECORD), chunks=(1, RECORD))


def read_hdf5(at, n):
    return shuffled_epoch(n, lambda: h5py.File(at.file("data.h5"))["x"],
                          lambda x, i: x[i])


def write_zip(top, n):
    with zipfile.ZipFile(top + "/data.zip", "w") as archive:
        for i in range(n):
            archive.writestr(str(i), RANDOM.bytes(RECORD))


def read_zip(at, n):
    return shuffled_epoch(n, lambda: zipfile.ZipFile(at.file("data.zip")),
                          lambda archive, i: archive.read(str(i)))


def write_tree(top, n):
    for i in range(4 * n):
        save("%s/%d/%d/%d" % (top, i // 128, i // 4, i), b"x")


def read_tree(at, n):
    return zlib.crc32("\n".join(at.names()).encode())


FORMATS = {
    "pictures": (write_pictures, read_pictures),
    "WebDataset": (write_webdataset, read_webdataset),
    "np.memmap": (write_memmap, read_memmap),
    "pyarrow": (write_parquet, read_pyarrow),
    "DuckDB": (write_parquet, read_duckdb),
    "Zarr": (write_zarr, read_zarr),
    "sparse-Zarr": (functools.partial(write_zarr, step=4), read_zarr),
    "HDF5": (write_hdf5, read_hdf5),
    "zip": (write_zip, read_zip),
    "os.walk": (write_tree, read_tree),
}


def run(source, workload, top, records, endpoint=None, create=False):
    write, read = FORMATS[workload]
    if create:
        os.makedirs(top)
        write(top, records)
    at = Bucket(top, endpoint) if top.startswith("s3://") else Directory(top)
    cpu, began = sum(os.times()[:4]), time.monotonic()
    checksum = read(at, records)
    return {"operations": 1, "seconds": time.monotonic() - began,
            "cpu": sum(os.times()[:4]) - cpu, "checksum": checksum}


if __name__ == "__main__":
    for line in sys.stdin:
        print(json.dumps(run(**json.loads(line))), flush=True)
