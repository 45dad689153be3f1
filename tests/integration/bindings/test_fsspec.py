"""The acached:// file system with Debian's fsspec and with a current one."""

import os
import subprocess
import textwrap

import acached
import clients
import library
import pytest

PRELUDE = """
import errno, os, pickle, fsspec
from pathlib import Path
from acached.fsspec import AcachedFileSystem

fsspec.register_implementation("acached", AcachedFileSystem, clobber=True)
fs = fsspec.filesystem("acached")

def errno_of(call, *args, **options):
    try:
        return "no error", call(*args, **options)
    except OSError as e:
        return e.errno

def store(name, data):
    Path("storage", name).parent.mkdir(parents=True, exist_ok=True)
    Path("new").write_bytes(data)
    os.replace("new", "storage/" + name)
    return data

def cached(kind, path, **options):
    return fsspec.open(kind + "::acached://" + path,
                       **{kind: {"cache_storage": kind, **options}})
"""


@pytest.fixture(params=["debian", "current"])
def run(request, program, cluster, tmp_path):
    """Runs a script beside `storage`, which is the root of the namespace."""
    python = clients.DEBIAN_PYTHON
    if request.param == "current":
        clients.skip_without("frameworks")
        python = clients.home("frameworks/env/bin/python")
    (tmp_path / "storage").mkdir()
    cluster.start("--ufs", "file://%s/storage" % tmp_path, mountpoint=False)
    env = dict(os.environ, LIBACACHED=library.beside(program),
               PYTHONPATH=os.path.join(acached.TOP, "contrib/python/src"),
               ACACHED_MASTER="unix:%s/master/sock" % cluster.state)
    return lambda script: subprocess.run(
        [python, "-Bc", PRELUDE + textwrap.dedent(script)], env=env,
        cwd=tmp_path, check=True, timeout=120)


def deny(bucket, kind):
    """The storage refuses requests, as it does when its keys have expired."""
    bucket.proxy.inject({"fault": "status", "kind": kind, "status": 403,
                         "code": "AccessDenied"})


def test_a_directory_that_cannot_be_listed_is_an_error(run, cluster, bucket):
    for key in "a/1", "b/2":
        bucket.put(key, b"x")
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    run("fs.ls('/s3'), fs.cat('/s3/a/*')")
    deny(bucket, "any")
    run("""
        calls = '''fs.find("/s3"); fs.glob("/s3/*/*"); fs.glob("/s3/**")
                fs.glob("/s3/[ab]/?"); fs.du("/s3"); list(fs.walk("/s3"))
                list(fs.walk("/s3", topdown=False)); fs.cat("/s3/*/*")
                fs.cat("/s3", recursive=True); fs.expand_path("/s3", True)
                fs.get("/s3", "copy", True); list(fs.get_mapper("/s3"))
                fsspec.open_files("acached://s3/*/*"); fs.exists("/s3/b/2")
                fs.lexists("/s3/b/2"); fs.isdir("/s3/b/2"); fs.isfile("/s3/b/2")
                cached("blockcache", "s3/a/1").fs.find("/s3")
                fs.ls("/s3/a", refresh=True)'''
        for call in calls.replace(";", "\\n").split("\\n"):
            assert errno_of(eval, call, globals()) == errno.EACCES, call
    """)


def test_a_walk_skips_only_what_is_absent_or_unwanted(run, cluster, bucket):
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    deny(bucket, "any")
    run("""
        for name in "set/a/1", "set/b/2", "set/c/3":
            store(name, b"x")
        assert len(fs.find("/", on_error="omit", refresh=True)) == 3
        errors = []
        assert len(list(fs.walk("/", on_error=errors.append))) == 5
        assert [e.errno for e in errors] == [errno.EACCES]
        assert fs.glob("/se*/a/*") == fs.find("/set/a/1") == ["/set/a/1"]
        assert fs.find("/none") == fs.glob("/set/a/1/x/*") == []
        assert list(fs.walk("/set", 1)) == [("/set", ["a", "b", "c"], [])]
        assert list(fs.walk("/set", topdown=False))[-1][0] == "/set"

        walk = fs.walk("/set", refresh=True)
        next(walk)[1].remove("b")
        os.rename("storage/set/c", "removed")
        assert list(walk) == [("/set/a", [], ["1"])]
        walk = fs.walk("/set", refresh=True)
        next(walk)
        os.rename("storage/set/b", "storage/set/renamed")
        assert errno_of(list, walk) == errno.ESTALE
    """)


def test_refresh_shows_changes_in_the_storage(run):
    run("""
        assert fs.ls("/") == []
        store("d/1", b"x")
        assert fs.ls("/d", False, refresh=True) == ["/d/1"]
        store("d/2", b"x")
        os.remove("storage/d/1")
        assert fs.ls("/d", False) == ["/d/1"]
        assert fs.ls("/d", False, refresh=True) == ["/d/2"]
        store("d/2", b"longer")
        assert fs.ls("/d/2", refresh=True)[0]["size"] == 6
    """)


def test_a_pickled_file_keeps_its_position_and_version(run):
    run("""
        store("f", b"0123456789")
        for opened in fs.open("/f"), cached("blockcache", "f"):
            with opened as file:
                file.read(3)
                saved = pickle.dumps(file)
                assert pickle.loads(saved).read() == file.read() == b"3456789"
        store("f", b"other")
        fs.ls("/", refresh=True)
        assert errno_of(pickle.loads, saved) == errno.ESTALE
    """)


def test_blockcache_returns_only_the_current_version(run):
    run("""
        def read(name, offset):
            with cached("blockcache", name, check_files=check) as file:
                file.seek(offset)
                return file.read(5) + file.read()

        whole = fs.blocksize + 9
        for check in True, False:
            for offset in fs.blocksize, 0:  # a partial and a complete copy
                name = "%s-%d" % (check, offset)
                for size in whole, whole, 0, whole, 7:
                    data = store(name, os.urandom(size))
                    fs.ls("/", refresh=True)
                    for _ in range(2):
                        assert read(name, offset) == data[offset:], size
                store(name, bytes(whole))
                fs.ls("/", refresh=True)
                try:
                    assert read(name, 0) == bytes(whole)
                except ValueError as e:  # fsspec maps the shorter copy.
                    assert "mmap length" in str(e)
    """)


def test_blockcache_uses_its_copy_until_that_is_lost(run):
    run("""
        store("f", b"data")
        for lose in os.remove, lambda copy: Path(copy).write_bytes(bytes(4)):
            with cached("blockcache", "f") as file:
                assert file.read() == b"data"
            copy = file.cache.location
            with open(copy, "r+b") as local:
                local.write(b"copy")
            with cached("blockcache", "f") as file:
                assert file.read() == b"copy"
            lose(copy)
            with cached("blockcache", "f"):
                pass
        with cached("blockcache", "f") as file:
            assert file.pread(4, 0) == b"data"
            lose(copy)
            assert file.read() == b"data"
        assert file.closed
    """)


def test_a_failed_read_leaves_nothing_in_a_local_cache(run, cluster, bucket):
    bucket.put("f", b"x" * (9 << 20))
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    script = """
        def read(kind):
            with cached(kind, "s3/f") as file:
                return file.read() == b"x" * (9 << 20)

        for kind in "blockcache", "simplecache", "filecache":
            assert errno_of(read, kind) == %s, kind
    """
    run("fs.open('/s3/f').close()")
    deny(bucket, "get")
    run(script % "errno.EACCES")
    bucket.proxy.clear()
    run(script % "('no error', True)")


def test_ranges_are_exact(run, cluster, bucket, tmp_path):
    data = os.urandom(12 << 20)
    (tmp_path / "data").write_bytes(data)
    for name in ("seek", "batch"):
        bucket.put(name, data)
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    run("""
        data, starts = Path("data").read_bytes(), [9000001, 3000001, 6000001]
        wanted = [data[at:at + 200000] for at in starts]
        with fs.open("/s3/seek") as f:
            assert [f.seek(at) and f.read(200000) for at in starts] == wanted
        assert fs.cat_ranges(["/s3/batch"] * 3, starts,
                             [at + 200000 for at in starts]) == wanted
        assert fs.cat_file("/s3/batch", -8) == data[-8:]

        small = store("small", data[:300000])
        with fs.open("/small") as f:
            assert f.read(3) + f.read(200000) + f.read(200000) == small
        bounds = [None, 0, 5, -5, 300000, 2**70, -2**70]
        for end in bounds:
            wanted = [small[start:end] for start in bounds]
            assert fs.cat_ranges(["/small"] * 7, bounds, end) == wanted
            assert [fs.cat_file("/small", at, end) for at in bounds] == wanted

        def outcome(fs, top, **options):
            try:
                return [getattr(x, "errno", x) for x in fs.cat_ranges(
                    [top + "/none", top + "/small"], [1, 1], [2, 2], **options)]
            except OSError as e:
                return e.errno
        for options in {}, {"on_error": "return"}, {"on_error": "raise"}:
            assert outcome(fs, "", **options) == \\
                outcome(fsspec.filesystem("file"), "storage", **options)
        assert errno_of(fs.cat_file, "/none", 1, 2) == errno.ENOENT
        """)
    assert bucket.proxy.counts()["requests"]["get"] <= 1 + 3 + 3 + 1


def test_threads_that_share_a_file_get_whole_records(run):
    run("""
        import sys
        from concurrent.futures import ThreadPoolExecutor
        records = [b"%05d" % i * 2000 for i in range(1000)]
        store("records", b"".join(records))
        sys.setswitchinterval(1e-6)
        with fs.open("/records") as f, ThreadPoolExecutor(8) as pool:
            for _ in range(5):
                f.seek(0)
                assert sorted(pool.map(f.read, [10000] * 1000)) == records
        """)
