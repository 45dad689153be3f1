"""The state that all benchmarks of a run share: an S3 endpoint that counts and
delays requests (s3/main.c), data sets both there and in a local directory, and
the reader (reader.c)."""

import contextlib
import http.client
import json
import mmap
import os
import shutil
import struct
import subprocess
import time
import traceback
import types

import rgw
import s3_model
from certificates import Authority
from process import die_with_parent
from sigv4 import Presigner

KINDS = ("get", "head", "list", "put", "other")
DROP = "/proc/sys/vm/drop_caches"
READER_S = 300
MIB = 1 << 20
PART = 8 * MIB
WORKLOADS = ("training", "pictures", "WebDataset", "np.memmap", "pyarrow",
             "DuckDB", "Zarr", "sparse-Zarr", "HDF5", "zip", "os.walk")
TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__)))))


# How much data: full, quick for a look in minutes, tiny for tests.
SIZES = {name: {n: of[i] for n, of in {
    # A measurement is repeated until it has lasted this long.
    "least_ms": (2000, 2000, 0),
    # small files, random order
    "files": (3000, 1500, 40), "dirs": (30, 15, 4),
    "file_bytes": (100000, 100000, 100000),
    "written_files": (400, 400, 40),
    "persisted_files": (20000, 2000, 40),
    # with latency
    "latency_files": (2000, 1000, 40),
    # one big file
    "big_mb": (512, 256, 16), "random_reads": (2000, 2000, 100),
    # for the benchmarks that have CASES: which rows; none means all
    "rows": ((), (), ()),
    # for `datapath`: a host's memory, a data set
    "memory_mb": (512, 256, 256),
    "beyond_memory_mb": (768, 384, 12),
    "round_trips": (16, 16, 4), "samples": (150, 150, 10),
    # for `network`: factors for its data sets, the time for which its widest
    # rows run, and the highest factor of slow motion
    "network_scale": (1, 1, 1 / 64), "real_time_scale": (4, 1, 1),
    "wide_ms": (2000, 1000, 400), "slowest": (50, 50, 2),
    # for `shards`
    "shard_mb": (64, 64, 2), "job_memory_mb": (1024, 1024, 1024),
    # of 10 bytes, to be listed
    "tree_files": (10000, 3000, 200),
    # for each load of metadata
    "load_ms": (3000, 1000, 100),
    # for `workloads`: which of them (none means all), and records of 64 KiB
    "workloads": ((), (), ()), "records": (1024, 512, 32),
    "trained_pictures": (9600, 2400, 64), "full_cache_mb": (1280, 160, 32),
    # steps of emulated training, and the size of a sample of U-Net3D
    "retinanet_cold_steps": (48, 32, 1), "retinanet_warm_steps": (64, 64, 2),
    "unet_cold_steps": (2, 1, 1), "unet_warm_steps": (16, 12, 2),
    "unet_bytes": (146600000, 146600000, 8500000),
    # tiny ones, all cached
    "many": (1000000, 100000, 2000),
    # in the traces of the eviction simulator
    "trace_files": (10000000, 100000, 2000),
    "trace_seeds": (1000, 100, 5),
    # for fs load
    "loaded_files": (20000, 10000, 40),
    # turns of phases in a round, with and without what disturbs readers
    "turns": (4, 3, 1), "phase_ms": (1000, 1000, 50),
    # hosts that read one file at the same moment
    "broadcast_hosts": (16, 16, 3), "broadcast_mb": (32, 16, 1),
    # for `compare`: its jobs, a factor for their data, and the other binaries
    "seeds": (range(2001, 2151), range(2001, 2021), range(1, 4)),
    "drawn_scale": (1, 1, 1 / 16), "against": ((), (), ()),
    "heuristics": (False, False, False), "resume": (False, False, False),
    # for `gpu`: its data, and the time after which a pass is stopped
    "gpu_pictures": (40000, 8000, 64), "gpu_samples": (48, 16, 3),
    "gpu_shard_mb": (2048, 512, 16), "gpu_save_mb": (4096, 1024, 32),
    "gpu_results": (4000, 1000, 20), "gpu_limit_s": (20, 5, READER_S),
    # deaths of a master that leads
    "deaths": (50, 20, 2),
    # the clusters of `scale`, and the one of `scale_check`
    "nodes": ((100, 1000), (100,), (20,)), "masters": (3, 3, 3),
    "cached_files": (10000000, 100000, 5000),
    "real_nodes": (100, 20, 3), "real_files": (20000, 5000, 1000),
    # the workers and the files of `cold`
    "cold_workers": ((4, 200), (4, 50), (4,)),
    "cold_files": (60000, 20000, 2000),
    # the events of `scale`; none means all
    "events": ((), (), ()), "idle_s": (10, 3, 1), "event_s": (120, 60, 120),
    # whether they wait for the aftermath of earlier events to end
    "settles": (True, True, False),
    "restarted_workers": (20, 5, 2), "loaded_per_worker": (200, 200, 50),
    "listed_files": (20000, 5000, 2000)}.items()}
    for i, name in enumerate(("full", "quick", "tiny"))}


class Problem(Exception):
    """What must be said in one sentence."""


# What a bench may fail with.
FAILURES = (Problem, AssertionError, OSError, RuntimeError,
            subprocess.SubprocessError)


class Counted:
    """A server with a control file (control.h), which counts and delays the
    requests to its first port."""

    def __init__(self, argv, control):
        self.process = subprocess.Popen(
            argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            preexec_fn=die_with_parent)
        self.port = self.read_port()
        with open(control, "r+b") as f:
            self.page = mmap.mmap(f.fileno(), 4096)

    def read_port(self):
        line = self.process.stdout.readline()
        if not line:
            raise Problem("%s did not start" % self.process.args[0])
        return int(line)

    @property
    def endpoint(self):
        return "http://127.0.0.1:%d" % self.port

    def delay(self, ms):
        self.page[:8] = struct.pack("=Q", int(ms * 1000))

    def counts(self):
        """{kind: (requests, bytes of bodies of responses)} since the start."""
        words = struct.unpack_from("=%dQ" % (2 * len(KINDS)), self.page, 8)
        return {k: words[2 * i:2 * i + 2] for i, k in enumerate(KINDS)}

    def close(self):
        self.process.stdin.close()
        self.process.wait(10)
        self.process.stdout.close()
        self.page.close()


class Relay(Counted):
    """relay.c in front of another server."""

    def __init__(self, program, server, control, *rewritten):
        super().__init__([program, str(server), control, *rewritten], control)


class ModelPort(Counted):
    """The port of the S3 server that behaves as `model` (s3_model.py) says."""

    # These are offsets in `struct control`.
    MODEL = 8 + 16 * len(KINDS)
    IN_FLIGHT = MODEL + s3_model.LAYOUT.size
    UPLOADED, UPLOAD_TIMES = IN_FLIGHT + 8, IN_FLIGHT + 16

    model = s3_model.INSTANT

    def behave(self, model):
        self.model = model
        self.delay(model.least_latency_ms())
        self.page[self.MODEL:self.IN_FLIGHT] = model.packed()

    @contextlib.contextmanager
    def behaving(self, model):
        before = self.model
        self.behave(model)
        try:
            yield
        finally:
            self.behave(before)

    def in_flight(self):
        return struct.unpack_from("=Q", self.page, self.IN_FLIGHT)[0]

    def uploaded(self):
        """The bytes in the bodies of requests, since the start."""
        return struct.unpack_from("=Q", self.page, self.UPLOADED)[0]

    def forget_uploads(self):
        struct.pack_into("=2Q", self.page, self.UPLOAD_TIMES, 0, 0)

    def upload_seconds(self):
        """From the start of the first upload since forget_uploads() to the end
        of the last one, or 0 if none has ended."""
        first, last = struct.unpack_from("=2Q", self.page, self.UPLOAD_TIMES)
        return (last - first) / 1e9 if 0 < first < last else 0


class Endpoint:
    """The S3 server of s3/main.c.  Requests to `counted` are counted and
    delayed; requests to `port` are not.  Both also serve HTTPS, if openssl is
    installed."""

    def __init__(self, program, control):
        argv = [program, control]
        if shutil.which("openssl"):
            self.authority = Authority(control + ".ca")
            pair = self.authority.issue("s3")
            argv += [pair + "/tls.crt", pair + "/tls.key"]
        self.counted = ModelPort(argv, control)
        self.port = self.counted.read_port()
        self.endpoint = "http://127.0.0.1:%d" % self.port

    def pids(self):
        return [self.counted.process.pid]

    def send(self, requests):
        connection = http.client.HTTPConnection("127.0.0.1", self.port,
                                                timeout=READER_S)
        with contextlib.closing(connection):
            for method, path, body, headers in requests:
                connection.request(method, "/" + path, body, headers)
                reply = connection.getresponse()
                reply.read()
                if reply.status >= 300:
                    raise Problem("%s %s: status %d" % (method, path,
                                                        reply.status))

    def request(self, method, path, body=None):
        self.send([(method, path, body, {})])

    def copy(self, pairs):
        """A copy shares the memory of its source."""
        self.send(("PUT", to, None, {"x-amz-copy-source": "/" + source})
                  for source, to in pairs)


class DataSet:
    """Files in a local directory and the same in a bucket."""

    def __init__(self, world, bucket, names):
        self.world = world
        self.bucket = bucket
        self.names = names
        self.top = world.path("native", bucket)
        self.list = world.path(bucket + ".list")
        self.targets = world.path(bucket + ".targets")
        self.size = self.bytes = 0
        for d in {os.path.dirname(n) for n in names}:
            os.makedirs(os.path.join(self.top, d), exist_ok=True)
        self.write(self.list, names)

    @staticmethod
    def write(path, lines):
        with open(path, "w") as f:
            f.writelines(line + "\n" for line in lines)

    def make(self, size):
        """Files that the reader can check."""
        self.size = size
        self.bytes = size * len(self.names)
        self.world.read("make", self.top, self.list, size, json_out=False)
        return self.upload()

    def generate(self, size):
        """The same only in the bucket, where they take no memory."""
        self.empty()
        self.size = size
        self.bytes = size * len(self.names)
        for name in self.names:
            self.generate_one(name, size)
        return self

    def generate_one(self, name, size):
        self.world.server.request("PUT", "%s/%s?generate=%d" % (
            self.bucket, name, size))

    def empty(self):
        os.makedirs(self.top, exist_ok=True)
        self.world.server.request("PUT", self.bucket)
        return self

    def copy(self, source):
        for n in self.names:
            shutil.copyfile(os.path.join(source, n), os.path.join(self.top, n))
        return self.adopt()

    def adopt(self):
        """Uploads the files that the caller has written below `top`."""
        self.bytes = sum(os.path.getsize(os.path.join(self.top, n))
                         for n in self.names)
        return self.upload()

    def signed(self, method):
        # Only the host is signed, and this is what the reader says it is.
        sign = Presigner("127.0.0.1", rgw.ACCESS_KEY, rgw.SECRET_KEY)
        return ("%s\t%s" % (sign.target(method, self.bucket, n), n)
                for n in self.names)

    def upload(self):
        """Straight to the server: this is nobody's request."""
        server = self.world.server
        server.request("PUT", self.bucket)
        self.world.say("uploading %d files, %.0f MB" % (
            len(self.names), self.bytes / 1e6))
        self.write(self.targets, self.signed("PUT"))
        self.world.read("http", server.port, "PUT", self.top, self.targets,
                        min(8, len(self.names)), 1)
        self.write(self.targets, self.signed("GET"))
        return self


class World:
    """One run of the driver."""

    def __init__(self, scratch, program, tools):
        self.scratch = scratch
        self.program = program
        self.tools = tools
        self.storages = []  # The bench of storages takes only these, if any.
        self.brief = False  # whether to measure only the rows of the manual
        self.account = None  # an Account for acached, in a published run
        self.started = time.monotonic()
        self.skipped = {}  # system: why
        self.failures = []  # the names of the parts that have failed
        self.out = None  # the directory of the results
        self.profiles = None  # a directory, if there shall be some
        self.made = {}
        self.services = {}  # name: an object to close() at the end of the run
        self.model = s3_model.REAL  # how the S3 server behaves by default
        self.earlier_requests = 0
        self._server = None

    def configure(self, size, rounds, wanted):
        """Sets up the next benchmark."""
        self.size = size
        self.sizes = types.SimpleNamespace(**SIZES[size])
        self.rounds = rounds
        self.wanted = wanted  # names of systems; none means all
        self.skipped = {}
        self.note = None  # a sentence on the machine, from the benchmark

    def use_model(self, model):
        self.model = model
        self.earlier_requests += self.model_requests()
        if self._server:
            self.relay.behave(model)

    def model_requests(self):
        """The requests to `relay` since use_model()."""
        counts = self.relay.counts().values() if self._server else ()
        return sum(n for n, _ in counts) - self.earlier_requests

    def wants(self, name):
        return not self.wanted or name in self.wanted

    def path(self, *parts):
        where = os.path.join(self.scratch, *parts)
        os.makedirs(os.path.dirname(where), exist_ok=True)
        return where

    def failed(self, system, error):
        self.say("%s failed: %s" % (system.name, error))
        self.skipped[system.name] = "failed: " + str(error).partition("\n")[0]

    @contextlib.contextmanager
    def part(self, name):
        """If it fails, so does the run, but only after the other parts."""
        try:
            yield
        except Exception as e:
            if not isinstance(e, FAILURES):
                traceback.print_exc()
            self.failed(types.SimpleNamespace(name=name), e)
            self.failures.append(name)

    def say(self, text):
        s = int(time.monotonic() - self.started)
        print("bench: %2d:%02d %s" % (s // 60, s % 60, text), flush=True)

    @property
    def server(self):
        if not self._server:
            self._server = Endpoint(os.path.join(self.tools, "s3", "endpoint"),
                                    self.path("endpoint.control"))
            self.relay.behave(self.model)
        return self._server

    @property
    def relay(self):
        """The port of the S3 server that the measured systems use."""
        return self.server.counted

    def data(self, bucket, names, make):
        if bucket not in self.made:
            self.made[bucket] = make(DataSet(self, bucket, names))
        return self.made[bucket]

    def discard_data(self):
        """Frees the memory and the disk space of all data sets."""
        while self.made:
            bucket, data = self.made.popitem()
            self.server.request("DELETE", bucket)
            remove(data.top)

    # These data sets have 1/`divisor` of the usual size (System.divisor).

    def spread(self, bucket, files, dirs, size, divisor):
        names = ["d%02d/f%05d.bin" % (i % max(1, dirs // divisor), i)
                 for i in range(files // divisor)]
        return self.data("%s-%d" % (bucket, divisor), names,
                         lambda d: d.make(size))

    def small(self, divisor=1):
        return self.spread("small", self.sizes.files, self.sizes.dirs,
                           self.sizes.file_bytes, divisor)

    def few(self, divisor=1):
        return self.spread("few", self.sizes.latency_files, self.sizes.dirs,
                           self.sizes.file_bytes, divisor)

    def tree(self, divisor=1):
        return self.spread("tree", self.sizes.tree_files, 100, 10, divisor)

    def big(self, divisor=1):
        return self.data("big-%d" % divisor, ["big.bin"],
                         lambda d: d.make(self.sizes.big_mb // divisor * MIB))

    def big_parts(self):
        """The same as ranges of 8 MiB, for a list of requests."""
        data = self.big()
        with open(data.targets) as f:
            line = f.read().strip()
        path = data.targets + ".parts"
        data.write(path, ["%s\t%d\t%d" % (line, at, PART)
                          for at in range(0, data.bytes, PART)])
        return path

    def copied(self, bucket, source, names):
        return self.data(bucket, names, lambda d: d.copy(source))

    def drop_page_cache(self, directories):
        """All of the machine's; only that of the files below where this is
        refused, and in a tiny run, which has other tests beside it."""
        if self.size != "tiny":
            os.sync()
            with contextlib.suppress(OSError):
                with open(DROP, "w") as f:
                    f.write("1")
                return
        for top in directories:
            drop_pages_below(top)

    def ask(self, program, *argv, json_out=True, wrap=list):
        """What a program of tests/bench says of itself."""
        p = subprocess.run(wrap([os.path.join(self.tools, program),
                                 *map(str, argv)]), stdin=subprocess.DEVNULL,
                           capture_output=True, text=True, check=False,
                           timeout=READER_S, preexec_fn=die_with_parent)
        if p.returncode:
            raise Problem("%s %s: %s" % (program, argv[0],
                                         p.stderr.strip()[-300:]))
        return json.loads(p.stdout) if json_out else None

    def read(self, *argv, **how):
        """What the reader says of itself; every byte it got was checked."""
        got = self.ask("reader", *argv, **how)
        if got and got["wrong"]:
            raise Problem("reader %s: %d pages are wrong" % (
                argv[0], got["wrong"]))
        return got

    def close(self):
        for service in self.services.values():
            service.close()
        if self._server:
            self.relay.close()


def drop_pages_below(top):
    for where, _, names in os.walk(top):
        for name in names:
            try:
                fd = os.open(os.path.join(where, name), os.O_RDONLY)
            except OSError:
                continue
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
            os.close(fd)


def remove(path):
    shutil.rmtree(path, ignore_errors=True)
