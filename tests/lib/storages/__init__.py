"""A common interface to real test servers for each kind of storage.

Each module in this package lists its subclasses of `Storage` in STORAGES.
test_storages.py and the benchmark `storages` run against all of them; s3.py is
the simplest example.  A server has one bucket, container or root, in which each
test uses its own directory.
"""

import collections
import concurrent.futures
import contextlib
import importlib
import os
import pkgutil
import shutil
import socket
import subprocess
import tempfile
import time

from rgw import clean_env
from process import die_with_parent
from s3proxy import S3Proxy

# contrib/install-deps puts the servers that Debian does not package here.
SERVERS = "/opt/acached-servers"
HADOOP_JARS = SERVERS + "/hadoop"
NODE = SERVERS + "/emulators/node"
NODE_MODULES = SERVERS + "/emulators/node_modules"

START_S = 180


class Mount(collections.namedtuple("Mount", "uri options")):
    """The arguments of `fs mount`: a URI and a dict of options."""

    def words(self):
        return [self.uri] + [word for option in self.options.items()
                             for word in ("--option", "%s=%s" % option)]

    def but(self, options):
        """A copy with these options changed; None removes an option."""
        return Mount(self.uri, {name: value for name, value in {
            **self.options, **options}.items() if value is not None})


class Storage:
    """A server on 127.0.0.1, with all its files below `self.dir`."""

    name = None  # its name in tests and benchmarks
    prefix = None  # the prefix of its options, like "s3" in s3.attempts
    needs = ()  # programs or absolute paths that must be installed

    # Cases of fault_cases.py that do not apply: {label: reason}.
    # test_storages.py lists the cases that apply to S3 only.
    faults_left_out = {}
    # Cases with a different outcome: {label: (outcome, reason)}.
    faults_otherwise = {}
    # Unusual keys that the server cannot store: {key: reason}.
    names_left_out = {}
    # Text that `admin doctor` must print after an error: {S3 code: text}.  The
    # codes are ExpiredToken, AccessDenied and NoSuchBucket.
    diagnoses = {}
    # The most entries in one page of a listing; None if it is not paginated.
    page = 1000
    # Its page below doc/.  The quick start is the first code block of that
    # page, or the first one below `heading`.
    manual = heading = None
    # The most files that the benchmark uses, so that it ends within a minute.
    bench_files = 3000

    def __init__(self, path):
        self.dir = path
        self.port = None
        # The port to which reads are redirected, if any.  Proxies cover this
        # port too, and rewrite the redirects.
        self.data_port = None
        self.processes = []
        os.makedirs(path, exist_ok=True)

    @classmethod
    def missing(cls):
        return [n for n in cls.needs if not (
            os.path.exists(n) if os.path.isabs(n) else shutil.which(n))]

    # The server and its files

    def start(self):
        """Sets `port`, and returns when the server accepts files."""
        raise NotImplementedError

    def spawn(self, argv, port=None, env=None):
        """Starts a process that stop() ends, and waits until `port` listens."""
        log = os.path.join(self.dir, "server-%d.log" % len(self.processes))
        with open(log, "wb") as out:
            process = subprocess.Popen(
                argv, stdin=subprocess.DEVNULL, stdout=out, stderr=out,
                cwd=self.dir, env={**clean_env(), **(env or {})},
                preexec_fn=die_with_parent)
        self.processes.append(process)
        end = time.monotonic() + START_S
        while port and not is_listening(port):
            if process.poll() is not None or time.monotonic() > end:
                with open(log, errors="replace") as f:
                    raise RuntimeError("%s did not start: %s" % (
                        self.name, f.read()[-2000:]))
            time.sleep(0.05)
        return process

    def stop(self):
        """Stops the server.  Also called after a failed start()."""
        while self.processes:
            process = self.processes.pop()
            process.terminate()  # This lets a web server stop its children.
            try:
                process.wait(3)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()

    def proxy(self):
        """A new proxy in front of the server.  The caller closes it."""
        return S3Proxy("127.0.0.1:%d" % self.port, more=(
            "--storage", self.name, "--data-port", str(self.data_port or 0)))

    def put(self, key, body):
        """Creates or replaces a file, creating its directories.  Must be
        thread-safe.  Each call makes a new version that is cacheable at
        once."""
        raise NotImplementedError

    def remove(self, key):
        raise NotImplementedError

    def put_all(self, files):
        """Puts {key: body}."""
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(self.put, files, files.values()))

    def put_entries(self, directory, names):
        """Creates very many files or directories as quickly as possible."""
        self.put_all({directory + "/" + name: b"" for name in names})

    # If creating and listing 100,000 entries takes over 30 s, set this to a
    # method (directory, names, method, target).  It returns (status, headers,
    # body) like a server that holds only the sorted `names`.
    fake_listing = None

    # How it is mounted

    def mount(self, directory, port):
        """The Mount of `directory`, with the server reached at `port`."""
        raise NotImplementedError

    # If the storage supports writes, a method like mount() whose Mount has
    # write permission.
    writable = None

    def aliases(self, directory):
        """Working Mounts that use Hadoop's and Alluxio's option names."""
        return []

    def secrets(self, directory, port):
        """[(a working Mount, [its secrets, which must never be shown])]"""
        return []

    def mistakes(self, directory):
        """[(a Mount with a common mistake, text of the expected error)]"""
        return []

    def quick_start(self, directory):
        """{text in the quick start: replacement}, so that the quick start
        mounts `directory` of this server, which holds train/0001.jpg.  Its
        lines, five at most, run in bash with a mountpoint at /mnt/acached."""
        raise NotImplementedError

    # Its protocol

    @staticmethod
    def kind_of(method, target, head):
        """Classifies a request as "get" (file content), "head" (attributes),
        "list" or "other"; a request that is only redirected is "other".  All
        arguments are str, and `head` is the complete request head."""
        raise NotImplementedError

    def mark_of(self, key):
        """The text that identifies the file in a "get" that lacks its name."""
        return None

    def refusal(self, status, code):
        """(status, headers, body as str) of this storage's equivalent of an S3
        error.  `code` is InternalError, SlowDown, TooManyRequests,
        AccessDenied, ExpiredToken, InvalidObjectState, NoSuchKey, NoSuchBucket,
        PreconditionFailed or TemporaryRedirect."""
        raise NotImplementedError

    def raw_target(self, key):
        """The target of a GET for the file that needs no header other than
        `Host: 127.0.0.1`."""
        raise NotImplementedError


@contextlib.contextmanager
def running(cls):
    """Yields a started server in a temporary directory.  The directory is
    world-readable, because some servers drop root privileges."""
    with tempfile.TemporaryDirectory(prefix="ac-") as top:
        os.chmod(top, 0o755)
        server = cls(top)
        try:
            server.start()
            yield server
        finally:
            server.stop()


def is_listening(port):
    with socket.socket() as s:
        return s.connect_ex(("127.0.0.1", port)) == 0


def find_all():
    """{name: class} of all storages, S3 first."""
    modules = sorted((m.name for m in pkgutil.iter_modules(__path__)),
                     key=lambda name: (name != "s3", name))
    return {cls.name: cls for module in modules for cls in getattr(
        importlib.import_module(__name__ + "." + module), "STORAGES", ())}
