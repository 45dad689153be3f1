"""The mtime and ctime of directories and files, on which programs such as tar
and Python's importer depend."""

import os
import subprocess
import sys
import time
import zipfile

import acached
from process import die_with_parent

MODULE = """
import importlib, sys
sys.path.insert(0, %r)
sys.dont_write_bytecode = True
import first
print("ready", flush=True)
sys.stdin.readline()
import second
print(second.value, flush=True)
"""


def start(cluster, bucket):
    cluster.start()
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)


def modified(cluster, path):
    return os.stat(cluster.at("s3", path)).st_mtime_ns


def test_the_mtime_of_an_s3_directory_is_that_of_its_newest_change(
        cluster, bucket):
    bucket.put("d/e/one", b"1")
    start(cluster, bucket)
    unlisted = os.stat(cluster.at("s3", "d/e"))
    file = modified(cluster, "d/e/one")
    assert unlisted.st_mtime_ns == unlisted.st_ctime_ns == file
    cluster.stop()
    start(cluster, bucket)
    assert os.listdir(cluster.at("s3/d/e")) == ["one"]
    assert modified(cluster, "d/e") == file
    # Otherwise tar would report "file changed as we read it".
    assert os.stat(cluster.at("s3", "d/e")).st_ctime_ns == file
    bucket.put("d/e/two", b"2")
    cluster.fs("loadMetadata", "/s3/d/e")
    acached.wait_for("a later time", lambda: modified(cluster, "d/e") > file,
                     10)
    later = modified(cluster, "d/e")
    assert os.stat(cluster.at("s3", "d/e")).st_ctime_ns == later
    bucket.s3.delete_object(Bucket=bucket.name, Key="d/e/one")
    cluster.fs("loadMetadata", "/s3/d/e")
    acached.wait_for("a later one", lambda: modified(cluster, "d/e") > later,
                     10)
    later = modified(cluster, "d/e")
    cluster.kill_tree()
    acached.clear_mounts(cluster.mountpoint)
    start(cluster, bucket)
    assert modified(cluster, "d/e") == later


def test_a_directory_has_a_ctime(cluster, workdir):
    def ctime(name):
        return os.stat(cluster.at("m", name)).st_ctime_ns

    top = os.path.join(workdir, "source")
    before = time.time_ns() - 10**9
    os.makedirs(top + "/theirs")
    cluster.start("-o", "writable")
    cluster.fs("mount", "--writable", "/m", "file://" + top)
    os.mkdir(cluster.at("m/ours"))
    for name in "..", ".", "theirs", "ours":
        assert before <= ctime(name) <= time.time_ns(), name
    for name in "theirs", "ours":
        was = ctime(name)
        os.mkdir(cluster.at("m", name, "sub"))
        assert ctime(name) > was
        was = ctime(name)
        os.utime(cluster.at("m", name), (1, 1))
        assert ctime(name) > was


def test_a_mountpoint_can_be_zipped(cluster, bucket, workdir):
    bucket.put("d/e/one", b"1")
    start(cluster, bucket)
    top = cluster.mountpoint
    with zipfile.ZipFile(os.path.join(workdir, "all.zip"), "w") as z:
        for where, dirs, names in os.walk(top):
            for name in dirs + names:
                path = os.path.join(where, name)
                z.write(path, os.path.relpath(path, top))
        assert z.read("s3/d/e/one") == b"1"


def test_a_module_that_is_uploaded_later_can_be_imported(cluster, bucket):
    bucket.put("lib/first.py", b"")
    start(cluster, bucket)
    p = subprocess.Popen(
        [sys.executable, "-c", MODULE % cluster.at("s3/lib")],
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
        preexec_fn=die_with_parent)
    assert p.stdout.readline() == "ready\n"
    was = modified(cluster, "lib")
    bucket.put("lib/second.py", b"value = 42")
    cluster.fs("loadMetadata", "/s3/lib")
    acached.wait_for("the kernel's view",
                     lambda: modified(cluster, "lib") != was, 10)
    assert p.communicate("\n", timeout=30)[0] == "42\n"


def test_times_before_1970_are_shown(cluster, workdir):
    top = os.path.join(workdir, "source")
    os.makedirs(top)
    path = os.path.join(top, "moon")
    with open(path, "w"):
        pass
    landing = -14182940 * 10**9 + 123456789
    os.utime(path, ns=(landing, landing))
    cluster.start("--ufs", "file://" + top)
    assert os.stat(cluster.at("moon")).st_mtime_ns == landing
    assert cluster.fs_json("stat", "/moon")["mtime_ms"] == landing // 10**6
    assert "1969-07-20" in cluster.fs("stat", "-f", "%y", "/moon").stdout
