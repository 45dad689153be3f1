"""The programs of the benchmarks `network`, `https` and `overview`.

    transfers.py FUNCTION ARGUMENTS-AS-JSON

It calls a function of this file, and prints the seconds and the CPU time that
this took, without the start of Python and its imports.  It also prints the CPU
time of the busiest thread that is still alive.
Wrong bytes end it with an error.
"""

import collections
import concurrent.futures
import contextlib
import glob
import json
import mmap
import os
import sys
import time

MIB = 1 << 20
PAGE = 4096
MASK = (1 << 64) - 1
COLUMNS = "abcdefgh"
ROW_GROUP = 1 << 17  # A column chunk has 1 MiB.


def mix(x):
    x = (x + 0x9e3779b97f4a7c15) & MASK
    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9 & MASK
    x = (x ^ x >> 27) * 0x94d049bb133111eb & MASK
    return x ^ x >> 31


def check(name, offset, data):
    """Verifies the word at the start of a page, as bench.h defines it."""
    seed = 0xcbf29ce484222325
    for byte in name.encode():
        seed = (seed ^ byte) * 0x100000001b3 & MASK
    word = int.from_bytes(data[:8], sys.byteorder)
    if word != mix(seed ^ mix(offset // PAGE)):
        raise ValueError("%s has wrong bytes at %d" % (name, offset))


def in_threads(threads, function, items):
    if threads == 1:
        list(map(function, items))
        return
    with concurrent.futures.ThreadPoolExecutor(threads) as pool:
        list(pool.map(function, items))


def stream(tops, names, size, threads=1):
    """Reads the first `size` bytes of each file below each of `tops`."""
    def read(file):
        buffer = mmap.mmap(-1, min(size, MIB))
        with open(os.path.join(*file), "rb", buffering=0) as f:
            for at in range(0, size, len(buffer)):
                if f.readinto(buffer) != len(buffer):
                    raise ValueError("%s ends at %d" % (f.name, at))
                check(file[1], at, buffer)

    yield
    in_threads(threads, read, [(top, name) for top in tops for name in names])


def read_in_order(top, folder, limit_s):
    """Lists a folder, and reads its files by name.  After `limit_s` it stops,
    and reports the time that the other files would take at the same rate."""
    yield
    names = sorted(os.listdir(os.path.join(top, folder)))
    began = time.monotonic()
    for done, name in enumerate(names, 1):
        with open(os.path.join(top, folder, name), "rb") as f:
            check(os.path.join(folder, name), 0, f.read())
        if (seconds := time.monotonic() - began) >= limit_s:
            break
    yield {"files": len(names),
           "extrapolated s": seconds / done * (len(names) - done)}


def load_model(top, names, tensor, every=1):
    """Maps each shard, and touches the pages of its tensors.  A file has them
    in the order of their names, and a program asks for them by number."""
    yield
    for name in names:
        with open(os.path.join(top, name), "rb") as f, mmap.mmap(
                f.fileno(), 0, mmap.MAP_PRIVATE, mmap.PROT_READ) as mapped:
            check(name, 0, mapped[:PAGE])
            layers = sorted(range(len(mapped) // tensor), key=str)
            for layer in range(0, len(layers), every):
                at = layers.index(layer) * tensor
                check(name, at, mapped[at:at + 8])
                len(mapped[at:at + tensor:PAGE])


def save(top, names, size, syncs=True):
    """Writes the files at the same time."""
    chunk = os.urandom(MIB)

    def write(name):
        with open(os.path.join(top, name), "wb") as f:
            for _ in range(size // MIB):
                f.write(chunk)
            f.flush()
            if syncs:
                os.fsync(f.fileno())

    yield
    in_threads(len(names), write, names)


def write_files(top, count, size, threads):
    data = os.urandom(size)

    def write(directory):
        os.mkdir(directory)
        for i in range(count // threads):
            with open("%s/%d.bin" % (directory, i), "wb") as f:
                f.write(data)

    yield
    in_threads(threads, write, ["%s/%d" % (top, i) for i in range(threads)])


def connect_duckdb():
    """The number of threads decides how many reads are in flight, so it must
    not depend on the machine."""
    import duckdb
    return duckdb.connect(config={"threads": 2})


def write_parquet(top, names, groups):
    db = connect_duckdb()
    columns = ", ".join("hash(range, '%s') AS %s" % (c, c) for c in COLUMNS)
    yield
    for name in names:
        db.sql("COPY (SELECT %s FROM range(%d)) TO '%s' (ROW_GROUP_SIZE %d)" % (
            columns, groups * ROW_GROUP, os.path.join(top, name), ROW_GROUP))


def query(top, files, groups):
    db = connect_duckdb()
    expected, = db.sql(
        "SELECT sum(hash(hash(range, 'b'), hash(range, 'f'))) FROM range(%d)" %
        (groups * ROW_GROUP)).fetchone()
    yield
    got, = db.execute("SELECT sum(hash(b, f)) FROM read_parquet(?)",
                      [top + "/*.parquet"]).fetchone()
    if got != files * expected:
        raise ValueError("the sum over %s is wrong" % top)


def crt(port, gbits, bucket, listing, at_once, source=None, top=None,
        ca_file=None):
    """Downloads the objects with Amazon's CRT client, or uploads the file
    `source` as each of them.  The bytes are not verified, since handing them to
    Python would slow it down.  It signs nothing, like the plain client.
    Downloads are kept only if there is a directory `top`."""
    from awscrt import http, io, s3
    with open(listing) as f:
        names = f.read().splitlines()
    tls = {"tls_mode": s3.S3RequestTlsMode.DISABLED}
    if ca_file:
        options = io.TlsContextOptions()
        options.override_default_trust_store_from_path(ca_filepath=ca_file)
        tls = {"tls_connection_options":
               io.ClientTlsContext(options).new_connection_options()}
    client = s3.S3Client(region="us-east-1", throughput_target_gbps=gbits,
                         **tls)

    # A client may remove its file after a failure, which this name prevents.
    sink = "/proc/self/fd/%d" % os.open(os.devnull, os.O_WRONLY)

    def transfer(name):
        request = http.HttpRequest(
            "PUT" if source else "GET", "/%s/%s" % (bucket, name),
            http.HttpHeaders([("Host", "127.0.0.1:%d" % port)]))
        if source:
            request.headers.add("Content-Length", str(os.path.getsize(source)))
            return client.make_request(type=s3.S3RequestType.PUT_OBJECT,
                                       request=request, send_filepath=source)
        return client.make_request(
            type=s3.S3RequestType.GET_OBJECT, request=request,
            recv_filepath=os.path.join(top, name) if top else sink)

    yield
    for at in range(0, len(names), at_once):
        for request in [transfer(name) for name in names[at:at + at_once]]:
            request.finished_future.result()
    yield


def thread_seconds():
    found = collections.Counter()
    for path in glob.glob("/proc/self/task/*/schedstat"):
        with contextlib.suppress(OSError), open(path) as f:
            found[path] = int(f.read().split()[0]) / 1e9
    return found


def main(function, arguments):
    """A function prepares itself up to its first `yield`, and is timed up to
    its second one or its end.  The second may have further fields to print."""
    steps = globals()[function](**json.loads(arguments))
    next(steps)
    threads = thread_seconds()
    began, cpu = time.monotonic(), time.process_time()
    more = next(steps, None) or {}
    print(json.dumps({
        "seconds": time.monotonic() - began, "cpu": time.process_time() - cpu,
        "busiest": max((thread_seconds() - threads).values(), default=0),
        **more}), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
