"""Real servers of the storages, behind one interface.

Each module here that has a list STORAGES of subclasses of `Storage` is run by
test_storages.py and by the bench `storages`; s3.py is the example.  A server
has one bucket, container or root, in which each test takes a directory.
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

# This is where contrib/install-deps puts what Debian does not have.
SERVERS = "/opt/acached-servers"
HADOOP_JARS = SERVERS + "/hadoop"
NODE = SERVERS + "/emulators/node"
NODE_MODULES = SERVERS + "/emulators/node_modules"

START_S = 180


class Mount(collections.namedtuple("Mount", "uri options")):
    """What `fs mount` is given: a URI and a dict of options."""

    def words(self):
        return [self.uri] + [word for option in self.options.items()
                             for word in ("--option", "%s=%s" % option)]

    def but(self, options):
        """The same with these options; one that is None is taken away."""
        return Mount(self.uri, {name: value for name, value in {
            **self.options, **options}.items() if value is not None})


class Storage:
    """A server on 127.0.0.1, with all its files below `self.dir`."""

    name = None  # Tests and benches call it so.
    prefix = None  # Its options begin so, as "s3" in s3.attempts.
    needs = ()  # These programs or absolute paths must be installed.

    # The rows of the fault table that do not apply: {first cell: the reason}.
    # Those that only S3 can have are named in test_storages.py.
    faults_left_out = {}
    # The rows that end otherwise: {first cell: (what is seen, the reason)}.
    faults_otherwise = {}
    # The odd names that the server cannot hold: {key: the reason}.
    names_left_out = {}
    # What `admin doctor` says after a refusal: {S3's code: words}.  The codes
    # are ExpiredToken, AccessDenied and NoSuchBucket.
    diagnoses = {}
    # A page of a listing has at most so many entries; None: there are no pages.
    page = 1000
    # The first block of code below this line of doc/under-storage.md is the
    # quick start.
    heading = None
    # The bench takes so many files at most, to be over within a minute.
    bench_files = 3000

    def __init__(self, path):
        self.dir = path
        self.port = None
        # Reads are redirected to this port, if any.  Proxies stand before it
        # too, and rewrite the redirects.
        self.data_port = None
        self.processes = []
        os.makedirs(path, exist_ok=True)

    @classmethod
    def missing(cls):
        return [n for n in cls.needs if not (
            os.path.exists(n) if os.path.isabs(n) else shutil.which(n))]

    # The server and what it holds

    def start(self):
        """Sets `port`, and returns when the server takes files."""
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
        """Is called after a start that failed, too."""
        while self.processes:
            process = self.processes.pop()
            process.terminate()  # A web server ends its children then.
            try:
                process.wait(3)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()

    def proxy(self):
        """A new proxy before the server, which the caller closes."""
        return S3Proxy("127.0.0.1:%d" % self.port, more=(
            "--storage", self.name, "--data-port", str(self.data_port or 0)))

    def put(self, key, body):
        """Makes or replaces a file, and its directories.  Several threads call
        this at once.  Each call makes a new version, fit to be cached."""
        raise NotImplementedError

    def remove(self, key):
        raise NotImplementedError

    def put_all(self, files):
        """Puts {key: body}."""
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(self.put, files, files.values()))

    def put_entries(self, directory, names):
        """Makes very many files or directories, in the quickest way."""
        self.put_all({directory + "/" + name: b"" for name in names})

    # Where put_entries() and a listing of 100,000 take over 30 s, this is a
    # method (directory, names, method, target) that gives (status, headers,
    # body), as a server would that has only those sorted names.
    fake_listing = None

    # How it is mounted

    def mount(self, directory, port):
        """The Mount of `directory`, with the server reached at `port`."""
        raise NotImplementedError

    # Where the storage takes writes, this is a method as mount() is, whose
    # Mount may write.
    writable = None

    def aliases(self, directory):
        """Mounts that work, in the words of Hadoop and of Alluxio."""
        return []

    def secrets(self, directory, port):
        """[(a Mount that works, [the texts in it that nobody may see])]"""
        return []

    def mistakes(self, directory):
        """[(a Mount with a usual mistake, words of the refusal)]"""
        return []

    def quick_start(self, directory):
        """{text of the quick start: what stands for it here}, so that it mounts
        `directory` of this server, which holds train/0001.jpg.  Its lines, five
        at most, run in bash beside a cluster mounted at /mnt/acached."""
        raise NotImplementedError

    # Its protocol

    @staticmethod
    def kind_of(method, target, head):
        """Whether a request is the "get" of a file's bytes, the "head" of its
        attributes, a "list" or "other", as one that is only redirected is.  The
        arguments are str, and `head` is the whole of it."""
        raise NotImplementedError

    def mark_of(self, key):
        """What stands for the file in a "get" that does not name it."""
        return None

    def refusal(self, status, code):
        """(status, headers, body as str) with which this storage says what S3
        says by `status` and `code`: InternalError, SlowDown, TooManyRequests,
        AccessDenied, ExpiredToken, InvalidObjectState, NoSuchKey, NoSuchBucket,
        PreconditionFailed or TemporaryRedirect."""
        raise NotImplementedError

    def raw_target(self, key):
        """What a GET with no field but `Host: 127.0.0.1` gets the file by."""
        raise NotImplementedError


@contextlib.contextmanager
def running(cls):
    """A started server in a temporary directory.  Anybody can enter that, since
    some servers give up being root."""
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
