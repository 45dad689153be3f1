"""libacached as users get it: installed, linked into programs, and used to read
files."""

import ctypes
import errno
import glob
import os
import pathlib
import re
import signal
import subprocess
import sys
import threading
import time

import pytest

import acached
import data
import compilers
import library
from acached import wait_for
from exposure import content
from process import die_with_parent

READER = os.path.join(acached.TOP, "tests", "lib", "library.py")
EXAMPLE = os.path.join(acached.TOP, "examples", "read_files.c")
THREADS = os.path.join(acached.TOP, "tests", "lib", "library_threads.c")
WARNINGS = ["-Wall", "-Wextra", "-Werror"]


class Installed:
    """Runs `make install` into a temporary directory."""

    def __init__(self, build, top):
        subprocess.run(["make", "-C", build, "install", "DESTDIR=" + top],
                       check=True, capture_output=True, timeout=200)
        self.top = top
        self.so = self.find("libacached.so")
        self.archive = self.find("libacached.a")
        self.env = dict(
            os.environ, PKG_CONFIG_SYSROOT_DIR=top,
            PKG_CONFIG_PATH=os.path.dirname(self.find("acached.pc")),
            LD_LIBRARY_PATH=os.path.dirname(self.so))

    def find(self, name):
        for where, _, names in os.walk(self.top):
            if name in names:
                return os.path.join(where, name)
        raise AssertionError(name + " was not installed")

    def flags(self, *more):
        return subprocess.run(["pkg-config", *more, "acached"], env=self.env,
                              check=True, capture_output=True,
                              text=True).stdout.split()

    def run(self, *argv, **kw):
        return subprocess.run(argv, env=dict(self.env, **kw), check=True,
                              capture_output=True, text=True,
                              timeout=100).stdout


@pytest.fixture(scope="module")
def installed(program, tmp_path_factory):
    build = os.path.dirname(program)
    if not os.path.exists(os.path.join(build, "Makefile")):
        pytest.skip("no build directory beside the program")
    return Installed(build, str(tmp_path_factory.mktemp("installed")))


def masters(cluster):
    return "unix:%s/master/sock" % cluster.state


def test_the_example_reads_a_bucket(served, installed, workdir):
    """Linked against the shared and the static library, with pkg-config's
    flags."""
    sizes = {}
    for name in served.names:
        size = os.path.getsize(os.path.join(served.top, name))
        sizes.setdefault("/s3/" + os.path.dirname(name), []).append(size)
    flags = installed.flags("--cflags", "--libs")
    static = [installed.archive if f == "-lacached" else f
              for f in installed.flags("--static", "--cflags", "--libs")]
    for number, how in enumerate((flags, static)):
        made = os.path.join(workdir, "read%d" % number)
        installed.run("cc", *WARNINGS, "-o", made, EXAMPLE, *how)
        needed = installed.run("readelf", "-d", made)
        assert ("libacached.so.0" in needed) == (how is flags)
        for path, of in sizes.items():
            out = installed.run(made, path,
                                ACACHED_MASTER=masters(served.cluster))
            assert out == "%d files, %d bytes\n" % (len(of), sum(of))


def test_the_example_in_the_manual_works(served, installed, workdir):
    with open(os.path.join(acached.TOP, "doc", "reference/library.md")) as f:
        program = re.search("```c\n(.*?)```", f.read(), re.S).group(1)
    source = os.path.join(workdir, "page.c")
    with open(source, "w") as f:
        f.write(program.replace("/images/1.png", "/s3/" + served.names[2]))
    made = os.path.join(workdir, "page")
    installed.run("cc", *WARNINGS, "-o", made, source,
                  *installed.flags("--cflags", "--libs"))
    out = installed.run(made, ACACHED_MASTER=masters(served.cluster))
    assert out == "/s3/%s: 100 bytes\n" % served.names[2]


def test_the_header_compiles_as_cplusplus(installed, workdir):
    source = os.path.join(workdir, "a.cc")
    with open(source, "w") as f:
        f.write("#include <acached/acached.h>\n"
                "int main() { return !*acached_error() - 1; }\n")
    made = os.path.join(workdir, "a")
    installed.run("c++", *WARNINGS, "-pedantic", "-o", made, source,
                  *installed.flags("--cflags", "--libs"))
    installed.run(made)


def test_only_public_symbols_are_exported(installed):
    with open(os.path.join(acached.TOP, "include/acached/acached.h")) as f:
        declared = set(re.findall(r"\b(acached_\w+)\(", re.sub(
            r"/\*.*?\*/", "", f.read(), flags=re.S)))
    shared = installed.run("nm", "-D", "--defined-only", installed.so)
    names = re.findall(r" [A-Z] (\S+)@@ACACHED_0(?:\.4)?$", shared, re.M)
    assert set(names) == declared
    assert len(shared.splitlines()) == len(declared) + 2  # the symbol versions
    static = installed.run("nm", "-g", "--defined-only", installed.archive)
    assert set(re.findall(r" [A-Z] (\S+)$", static, re.M)) == declared


def test_forked_children_use_the_connection_of_their_parent(served, installed):
    installed.run(sys.executable, READER, installed.so, "/s3", served.top,
                  "--masters", masters(served.cluster), "--times", "3",
                  "--children", "3")


def test_a_path_below_a_mountpoint_needs_no_configuration(served, installed):
    installed.run(sys.executable, READER, installed.so, served.data,
                  served.top)


@pytest.fixture(scope="module")
def threads(installed, tmp_path_factory):
    made = str(tmp_path_factory.mktemp("threads") / "threads")
    installed.run(*compilers.c23(), *WARNINGS, "-o", made, THREADS, "-pthread",
                  "-ldl", *installed.flags("--cflags", "--libs"))
    return made


def test_a_thread_is_cancelled_after_its_call(installed, threads):
    installed.run(threads, "cancel")


def test_a_batch_returns_only_after_the_library_has_released_it(
        served, installed, threads):
    path = "/s3/" + max(served.names, key=lambda n: os.path.getsize(
        os.path.join(served.top, n)))
    installed.run(threads, "batch", path, path + "/x",
                  ACACHED_MASTER=masters(served.cluster))


def test_a_worker_that_is_killed_costs_no_error(served, opened):
    lib, over, epochs = opened(), threading.Event(), []

    def read():
        while not over.is_set():
            epochs.append(library.compare(lib, "/s3", served.top, len(epochs)))

    reader = threading.Thread(target=read)
    reader.start()
    try:
        for _ in range(3):
            old = served.cluster.kill("worker")
            served.cluster.wait_restarted("worker", old)
            enough = len(epochs) + 20
            wait_for("reads go on", lambda n=enough: len(epochs) > n, 60)
    finally:
        over.set()
        reader.join()
    assert not any(epochs)


@pytest.fixture
def opened(served, installed):
    """opened(option=...) connects this process to the cluster through the
    library."""
    made = []

    def connect(**options):
        options.setdefault("masters", masters(served.cluster))
        made.append(library.Library(installed.so, **options))
        return made[-1]

    yield connect
    for one in made:
        one.disconnect()


def error_of(call, *args):
    with pytest.raises(library.Error) as e:
        call(*args)
    assert e.value.strerror
    return e.value.errno


def test_names_and_attributes_are_those_of_the_mountpoint(served, opened):
    lib = opened()
    for where in "", os.path.dirname(served.names[0]):
        below = os.path.join(served.data, where)
        # Only a mountpoint's stat lists a directory to learn its time.
        wanted = {e.name: e.stat() for e in os.scandir(below)}
        found = lib.list("/s3/" + where)
        assert sorted(found) == sorted(wanted)
        for name, st in found.items():
            want = wanted[name]
            again = lib.stat(os.path.join("/s3", where, name))
            assert (st.length, st.mode, st.mtime_ns, st.version) == \
                (want.st_size, want.st_mode, want.st_mtime_ns, want.st_ino)
            assert bytes(again) == bytes(st)
    assert error_of(lib.stat, "/s3/none") == errno.ENOENT
    assert error_of(lib.list, "/s3/" + served.names[0]) == errno.ENOTDIR
    assert error_of(lib.open, "/s3") == errno.EISDIR
    assert error_of(lib.stat, "relative") == errno.EINVAL
    for long in "/s3/" + 256 * "a", 2048 * "/a":
        assert error_of(lib.stat, long) == errno.ENAMETOOLONG
    assert lib.read_many(["/s3/none", "/s3", "/s3/" + served.names[1]]) == [
        -errno.ENOENT, -errno.EISDIR,
        library.read_whole(os.path.join(served.top, served.names[1]))]


def test_bytes_are_read_into_the_buffer_of_the_caller(served, opened):
    lib = opened()
    name = served.names[5]
    want = library.read_whole(os.path.join(served.top, name))
    for _ in range(2):  # first via the worker, then from its cache file
        buf, item = lib.read_into("/s3/" + name, len(want) + 5)
        assert (buf, item.length, item.error) == (want + bytes(5), len(want),
                                                  0)
    buf, item = lib.read_into("/s3/" + name, len(want) - 1)
    assert (buf, item.length, item.error) == (bytes(len(want) - 1), len(want),
                                              -errno.ENOBUFS)


def test_ranges_are_clipped_like_slices(served, opened):
    lib = opened()
    want = os.urandom(300000)
    served.bucket.put("ranges", want)
    bounds = (-1 << 63, -300001, -7, 0, 1, 131073, 300000, (1 << 63) - 1)
    ranges = [(start, end) for start in bounds for end in bounds]
    for _ in range(2):  # uncached, then cached
        assert lib.read_many(["/s3/ranges"] * len(ranges), ranges) == [
            want[start:end] for start, end in ranges]
    assert lib.read_many(["/s3/none", "/s3", "relative", "/s3/ranges"],
                         [(0, 0), (0, 1), (1, 2), (2, 5)]) == [
        -errno.ENOENT, -errno.EISDIR, -errno.EINVAL, want[2:5]]


def test_unknown_fields_set_by_a_newer_program_are_refused(installed, workdir):
    """Ignoring them could return other bytes than the program requested."""
    class Newer(ctypes.Structure):
        _fields_ = [("known", library.Item), ("later", ctypes.c_uint64)]

    lib = library.Library(installed.so, state_dir=workdir)

    def read(item):
        return lib.so.acached_read_many(
            lib.handle, ctypes.byref(item),
            ctypes.c_size_t(ctypes.sizeof(item)), ctypes.c_size_t(1))

    assert read(Newer(library.Item(path=b"/a"))) == 1  # no cluster
    assert read(Newer(library.Item(path=b"/a"), 1)) == -errno.EINVAL
    assert read(library.Item(path=b"/a", reserved=1)) == -errno.EINVAL
    lib.disconnect()


def test_over_tcp_the_key_is_needed(served, opened):
    address = served.cluster.ready["master"]
    path = "/s3/" + served.names[5]
    want = library.read_whole(os.path.join(served.top, served.names[5]))
    assert opened(masters=address, state_dir=served.cluster.state
                  ).read_many([path]) == [want]
    assert error_of(opened(masters=address).stat, path) == errno.ENOKEY
    nobody = opened(masters=None, state_dir=served.cluster.dir)
    assert error_of(nobody.stat, path) == errno.ENOTCONN


def test_a_file_that_is_replaced_is_read_in_one_version(served, opened):
    """Reading an uncached file detects that it was replaced.  A file that is
    already open keeps its version."""
    lib = opened()
    name = max(served.names, key=lambda n: os.path.getsize(
        os.path.join(served.top, n)))
    path, size = "/s3/" + name, 400000
    length = lib.stat(path).length
    first, second = os.urandom(size), os.urandom(size + 1)
    served.bucket.put(name, first)
    assert lib.stat(path).length == length != size
    assert lib.read_many([path]) == [first]
    file = lib.open(path)
    assert file.read(1000, 0) == first[:1000]
    served.bucket.put(name, second)
    served.cluster.fs("ls", "-f", os.path.dirname(path))
    assert lib.read_many([path]) == [second]
    try:
        assert file.read(size, 0) == first
    except library.Error as e:
        assert e.errno == errno.ESTALE
    file.close()


def test_a_large_file_is_read_in_order_and_at_random(served, opened, workdir):
    lib = opened()
    path = os.path.join(workdir, "large")
    data.fill(path, 20 << 20, 7)
    whole = library.read_whole(path)
    served.bucket.put("large", whole)
    file, at = lib.open("/s3/large"), 0
    while at < len(whole):
        part = file.read(70001, at)
        assert part == whole[at:at + 70001]
        at += len(part)
    for at in range(0, len(whole), 3333333):
        assert file.read(5 << 20, at) == whole[at:at + (5 << 20)]
    assert file.read(10, len(whole)) == b""
    file.close()
    assert lib.read_many(["/s3/large"] * 3) == [whole] * 3


def test_links_are_followed_inside_of_the_namespace(served, opened):
    lib = opened()
    top = os.path.join(served.cluster.dir, "links")
    os.makedirs(os.path.join(top, "a", "b"))
    data.fill(os.path.join(top, "a", "b", "file"), 1000, 1)
    for link, to in (("file", "a/b/file"), ("dir", "./a/b"), ("self", "self"),
                     ("a/up", "../dir/file"), ("out", "/etc/passwd"),
                     ("above", "../../../x"), ("back", "a/../a/b/file"),
                     ("via", "dir/../b/file"), ("not-dir", "file/../file"),
                     ("missing", "none/../file"), ("away", "a/../../../x"),
                     ("slash", "file/"), ("dot", "a/b/file/.")):
        os.symlink(to, os.path.join(top, link))
    served.cluster.fs("mount", "/links", "file://" + top)
    time.sleep(2)  # Younger files are not cached.
    want = library.read_whole(os.path.join(top, "a", "b", "file"))
    assert lib.read_many(["/links/" + n for n in (
        "file", "dir/file", "a/up", "self", "out", "above", "file/x",
        "dir/none")]) == [want] * 3 + [
            -errno.ELOOP, -errno.EXDEV, -errno.EXDEV, -errno.ENOTDIR,
            -errno.ENOENT]
    # ".." is resolved after the preceding component, even if that is a link.
    assert lib.read_many(["/links/" + n for n in (
        "back", "via", "not-dir", "missing", "away")]) == [want] * 2 + [
            -errno.ENOTDIR, -errno.ENOENT, -errno.EXDEV]
    # A target that ends in "/" or "/." must be a directory.
    assert lib.read_many(["/links/slash", "/links/dot"]) == [
        -errno.ENOTDIR] * 2
    assert list(lib.list("/links/dir")) == ["file"]


def test_an_unreachable_cluster_is_waited_for_up_to_wait_ms(served, opened):
    lib, patient = opened(wait_ms=300), opened(wait_ms=2 ** 64 - 1)
    paths = ["/s3/" + n for n in served.names]
    want = [library.read_whole(os.path.join(served.top, n))
            for n in served.names]
    assert patient.read_many(paths) == want

    def is_connected():
        """A handshake that takes over 300 ms also counts as a timeout."""
        found = lib.read_many(paths)
        assert all(f in (w, -errno.ETIMEDOUT) for f, w in zip(found, want))
        return found == want
    wait_for("all is read", is_connected)
    served.cluster.kill_tree()
    lib.so.acached_release_leases()  # or names stay cached for 5 s
    begun = time.monotonic()
    assert error_of(lib.stat, paths[0]) == errno.ETIMEDOUT
    assert lib.read_many(paths) == [-errno.ETIMEDOUT] * len(paths)
    # A separate wait per file would take 18 s, and the default wait 30 s.
    assert time.monotonic() - begun < 12
    found = []
    reader = threading.Thread(target=lambda: found.append(
        patient.read_many(paths)))
    reader.start()
    served.cluster.start()
    reader.join(60)
    assert found == [want]


# Forks before the library is used, so each child initializes it from scratch.
AT_THE_LIMIT = """
import os, resource, sys
import library
resource.setrlimit(resource.RLIMIT_NOFILE, (64, 64))
library.Library(sys.argv[1])
for left in range(12):
    pid = os.fork()
    if pid:
        assert os.waitpid(pid, 0)[1] == 0, left
        continue
    lib, taken = library.Library(
        sys.argv[1], masters="unix:/none", wait_ms=50), []
    try:
        while True:
            taken.append(os.dup(0))
    except OSError:
        for fd in taken[:left]:
            os.close(fd)
    found = lib.read_many(["/a", "/b"])
    os._exit(not all(isinstance(f, int) for f in found))
"""


def test_running_out_of_descriptors_is_an_error(installed):
    installed.run(sys.executable, "-c", AT_THE_LIMIT, installed.so,
                  PYTHONPATH=os.path.dirname(READER))


def test_without_a_cluster_each_file_has_its_error(installed, workdir):
    lib = library.Library(installed.so, state_dir=workdir)
    assert lib.read_many(["/a", "/b"]) == [-errno.ENOTCONN] * 2
    lib.disconnect()


def test_a_signal_ends_a_wait(served, installed):
    served.cluster.kill_tree()
    reader = subprocess.Popen(
        [sys.executable, READER, installed.so, "/s3", served.top,
         "--masters", masters(served.cluster)], env=installed.env,
        stderr=subprocess.PIPE, text=True,
        preexec_fn=die_with_parent)
    proc = pathlib.Path("/proc/%d" % reader.pid)

    def waits():
        """Whether its main thread is blocked in futex(2) (on x86-64 or arm64)
        for something other than a mutex."""
        if b"acached/0\n" not in map(content, glob.glob(f"{proc}/task/*/comm")):
            return False
        call = (proc / "syscall").read_text().split()
        return call[0] in ("202", "98") and call[2] != "0x80"
    wait_for("it waits", waits, 25)
    reader.send_signal(signal.SIGINT)
    assert "KeyboardInterrupt" in reader.communicate(timeout=10)[1]
