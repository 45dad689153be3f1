"""The `fs` commands that write: writable mounts, copying, moving, removing and
persisting."""

import hashlib
import json
import os
import pty
import shutil
import signal
import subprocess

import pytest

import acached
from cli_output import messages

MIB = 1 << 20
ODD = [b"a b", b"-dash", b"100%s", b"new\nline", b"\xff\xfe", b"n" * 255]


class Site:
    """A cluster with writable storages at /a and /b, plus a local directory."""

    def __init__(self, cluster, workdir):
        self.c = cluster
        self.fs = cluster.fs
        self.a, self.b, self.here = (os.path.join(workdir, n)
                                     for n in ("a", "b", "here"))
        for path in (self.a, self.b, self.here):
            os.mkdir(path)

    def mount(self):
        self.fs("mount", "--writable", "/a", "file://" + self.a)
        self.fs("mount", "--writable", "/b", "file://" + self.b)
        return self

    def file(self, name, content=b"content"):
        return put(os.path.join(self.here, name), content)

    def refused(self, message, *words, status=1):
        p = self.fs(*words, check=False)
        assert p.returncode == status, p
        assert message in p.stderr, p.stderr
        assert len(messages(p.stderr)) == 1, p.stderr

    def names(self, path):
        return sorted(e["path"] for e in self.c.fs_json("ls", "-R", path))

    def state(self, path):
        return self.c.fs_json("stat", path)["persistence"]

    def cat(self, path):
        return self.fs("cat", path, text=False).stdout

    def spawn(self, command, *words, **kw):
        return subprocess.Popen(
            [self.c.program, "fs", command, "--state", self.c.state, *words],
            env=self.c.env(), **kw)

    def answered(self, answer, *words):
        """Runs a command on a terminal and types `answer`.  Returns the exit
        status and the output."""
        near, far = pty.openpty()
        p = self.spawn(*words, stdin=far, stdout=far, stderr=far)
        os.close(far)
        os.write(near, answer)
        shown = b""
        try:
            while chunk := os.read(near, 4096):
                shown += chunk
        except OSError:  # EIO: the other end is closed
            pass
        os.close(near)
        return p.wait(30), shown.decode()


@pytest.fixture
def site(cluster, workdir):
    cluster.start(mountpoint=False)
    return Site(cluster, workdir).mount()


@pytest.fixture
def apart(cluster, workdir):
    """A Site whose master and worker run without a supervisor."""
    s = Site(cluster, workdir)
    s.master = cluster.master_node()
    s.worker = cluster.worker_node("w1")
    cluster.wait_workers(1)
    return s.mount()


def put(path, content):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as f:
        f.write(content)
    return path


def make_tree(top):
    """Creates files of assorted sizes and names, a hole, links and an empty
    directory."""
    top = os.fsencode(top)
    for i, size in enumerate((0, 1, MIB - 1, MIB, 9 * MIB + 7)):
        put(top + b"/d/e/%d" % i, os.urandom(size))
    for name in ODD:
        put(top + b"/odd/" + name, name)
    put(top + b"/holes", bytes(2 * MIB) + b"x" + bytes(3 * MIB))
    os.chmod(put(top + b"/run", b"#!/bin/sh\n"), 0o750)
    os.utime(top + b"/run", ns=(0, 1234567890123456789))
    os.mkdir(top + b"/empty")
    os.symlink(b"d/e", top + b"/link")
    os.symlink(b"/nowhere", top + b"/dangling")
    return os.fsdecode(top)


def digest(path):
    with open(path, "rb") as f:
        return hashlib.md5(f.read()).hexdigest()


def content(top):
    found = {}
    for where, dirs, files in os.walk(top):
        for path in (os.path.join(where, n) for n in dirs + files):
            name = os.path.relpath(path, top)
            if os.path.islink(path):
                found[name] = "-> " + os.readlink(path)
            elif os.path.isdir(path):
                found[name] = "directory"
            else:
                found[name] = digest(path)
    return found


def mode_and_time(path):
    st = os.stat(path)
    return st.st_mode & 0o7777, st.st_mtime_ns


def test_only_an_update_changes_whether_a_mount_is_writable(site):
    def writable():
        return {m["path"]: m["writable"] for m in site.c.fs_json("mount")}

    uri = "file://" + site.here
    site.fs("mount", "/r", uri)
    lines = site.fs("mount").stdout.splitlines()
    assert [", not read-only," in w for w in lines] == [True, True, False]
    assert ", read-only, not shared, properties={})" in lines[2]
    p = site.fs("mount", "--writable", "/r", uri)
    assert "warning: " in p.stderr and "stays read-only" in p.stderr
    site.fs("mount", "--option", "acached.writable=true", "/r", uri)
    site.fs("mount", "/a", "file://" + site.a)
    site.fs("updateMount", "--replace", "/b")
    assert writable() == {"/a": True, "/b": True, "/r": False}
    site.refused("updateMount --writable", "cp", "file://" + __file__, "/r")
    site.fs("updateMount", "--writable", "--write-type", "THROUGH", "/r")
    site.fs("updateMount", "--readonly", "/a")
    site.fs("mount", "/r", uri)
    assert writable() == {"/a": False, "/b": True, "/r": True}
    assert "acached.write-type=through" in site.fs("mount").stdout
    site.refused("not a write type", "updateMount", "--write-type", "x", "/r",
                 status=2)
    site.refused("only one of", "updateMount", "--writable", "-r", "/r",
                 status=2)


def test_a_tree_is_copied_in_between_mounts_and_out_again(site):
    tree = make_tree(site.here + "/t")
    want = content(tree)
    assert site.fs("copyFromLocal", "-Rp", tree, "/a").stdout == (
        "Copied %s to /a/t\n" % tree)
    reported = site.c.fs_json("cp", "-R", "-p", "/a/t", "/b/u")
    assert reported == [{"from": "/a/t", "to": "/b/u", "files": 13,
                         "bytes": reported[0]["bytes"], "complete": True}]
    site.fs("copyToLocal", "-p", "--thread", "2", "/b/u", site.here + "/out")
    site.fs("cp", "-R", "/a/t/.", "file://" + site.here + "/plain")
    assert site.fs("persist", "/a", "/b").stdout == (
        "/a is persisted\n/b is persisted\n")
    for copy in (site.a + "/t", site.b + "/u", site.here + "/out"):
        assert content(copy) == want
        assert mode_and_time(copy + "/run") == mode_and_time(tree + "/run")
    assert mode_and_time(site.here + "/out/d") == mode_and_time(tree + "/d")
    assert content(site.here + "/plain") == want
    assert os.stat(site.here + "/plain/holes").st_blocks * 512 < 2 * MIB


def make_model(top):
    """Makes a folder like Hugging Face's cache.  Returns its snapshot, and what
    a copy of that with -L has."""
    blob = put(top + "/blobs/0", b"weights")
    put(top + "/shared/vocabulary", b"weights")
    put(top + "/snapshots/1/own", b"weights")
    os.symlink("../blobs/0", top + "/shared/again")
    os.symlink("snapshots/1", top + "/main")
    for name, target in (("model", "../../blobs/0"), ("inner", "./own"),
                         ("words", "../../shared/"),
                         ("through", "words/../blobs/0")):
        os.symlink(target, top + "/snapshots/1/" + name)
    return top + "/snapshots/1", {"words": "directory"} | dict.fromkeys(
        ("own", "model", "inner", "through", "words/vocabulary", "words/again"),
        digest(blob))


def test_links_are_followed_on_request(site):
    snapshot, want = make_model(site.here + "/m")
    # These links stay within the copy.
    assert site.fs("copyFromLocal", site.here + "/m", "/a").stderr == ""
    for words in (("copyFromLocal", "-L", snapshot, "/b/1"),
                  ("cp", "-RL", "file://" + snapshot, "/b/2"),
                  ("cp", "-RL", "/a/m/snapshots/1", "/b/3"),
                  ("cp", "-R", "--dereference", "/a/m/main", "/b/4"),
                  ("cp", "-L", "/a/m/main/through", "/b/file"),
                  ("copyToLocal", "-L", "/a/m/main/.", site.here + "/5")):
        assert site.fs(*words).stderr == "", words
    site.fs("persist", "/b")
    for copy in [site.b + "/" + n for n in "1234"] + [site.here + "/5"]:
        assert content(copy) == want, copy
    assert site.cat("/b/file") == b"weights"
    site.refused("into itself", "cp", "-RL", "/a/m/main", "/a/m/snapshots/1/x")


def test_links_that_dangle_get_a_warning(site):
    snapshot, _ = make_model(site.here + "/m")
    site.fs("copyFromLocal", site.here + "/m", "/a")
    for words in (("copyFromLocal", snapshot, "/b/1"),
                  ("cp", "-R", "/a/m/snapshots/1", "/b/2"),
                  ("copyToLocal", "/a/m/snapshots/1", site.here + "/3")):
        p = site.fs(*words)
        assert len(messages(p.stderr)) == 1, p.stderr
        assert "warning: the symbolic link %s/" % words[-1] in p.stderr
        assert "one of 3 such links" in p.stderr and " -L" in p.stderr
    # Here the destination has the targets.
    assert site.fs("copyFromLocal", snapshot, "/a/m/snapshots/2").stderr == ""
    os.symlink(site.here + "/m/blobs/0", site.here + "/m/shared/absolute")
    assert "blobs/0 leaves the namespace" in site.fs(
        "copyFromLocal", site.here + "/m", "/b").stderr


def test_links_that_cannot_be_followed_fail_alone(site):
    site.file("t/d/f")
    bad = {"gone": "nowhere", "self": "self", "d/up": "..", "below": "d/f/x"}
    for name, target in bad.items():
        os.symlink(target, site.here + "/t/" + name)
    os.symlink(site.file("outside"), site.here + "/t/absolute")
    site.fs("copyFromLocal", site.here + "/t", "/a")
    for source, to, failing in (("file://" + site.here + "/t", "/b/1", [*bad]),
                                ("/a/t", "/b/2", [*bad, "absolute"])):
        p = site.fs("cp", "-RL", source, to, check=False)
        assert p.returncode == 3, p
        assert len(messages(p.stderr)) == len(failing), p.stderr
        assert all("/t/%s: " % name in p.stderr for name in failing), p.stderr
        assert site.names(to) == [to + "/" + name for name in (
            "absolute", "d", "d/f") if name not in failing]


def test_copy_errors_are_reported_in_one_message(site):
    f, g = site.file("d/f", b"old"), site.file("g", b"new")
    site.fs("copyFromLocal", site.here + "/d", "/a/d")
    for message, *words in (
            ("/a/d/f already exists; use --force", "copyFromLocal", g,
             "/a/d/f"),
            (f + " already exists", "copyToLocal", "/a/d/f", f),
            ("/a/d is a directory; use -R", "cp", "/a/d", "/b"),
            ("/a/d into itself", "cp", "-R", "/a/d", "/a/d/e"),
            ("/a/d into itself", "mv", "/a/d", "/a/d/e"),
            ("/a into itself", "distributedCp", "/a", "/a/d"),
            ("/a/d/f is both the source and", "cp", "-f", "/a/d/f", "/a/d"),
            ("/a/x/f: the parent directory does not", "cp", "/a/d/f", "/a/x/f"),
            ("/a/d/f: not a directory", "copyFromLocal", f, g, "/a/d/f"),
            ("is not a directory", "cp", "-R", "-f", "/a/d", "file://" + g),
            ("/a/none: No such file", "cp", "/a/none", "/b"),
            ("/none: No such file", "copyFromLocal", site.here + "/none", "/b"),
            ("name too long", "cp", "/a/d/f", "/b/" + "n" * 256)):
        site.refused(message, *words)
    site.refused("are both local paths", "copyToLocal", "file://" + f, g,
                 status=2)
    assert site.names("/a") == ["/a/d", "/a/d/f"] and site.names("/b") == []
    site.fs("copyFromLocal", "--force", g, "/a/d/f")
    site.fs("copyToLocal", "--force", "/a/d/f", f)
    assert open(f, "rb").read() == b"new"
    os.mkfifo(site.here + "/d/pipe")
    site.refused("pipe: not a regular file", "copyFromLocal", site.here + "/d",
                 "/b", status=3)
    assert site.names("/b") == ["/b/d", "/b/d/f"]
    assert "only in the cache" in site.fs("copyFromLocal", g, "/g").stderr
    site.refused("/g cannot be persisted because it is outside all mounts",
                 "persist", "/g")
    p = site.fs("persist", "/", check=False)
    assert p.returncode == 1 and "1 file of 3B only in the cache" in p.stderr


def test_the_write_type_decides_when_a_file_is_persisted(site):
    f = site.file("f")
    site.fs("mkdir", "/a/scratch")
    site.fs("setWriteType", "/a/scratch", "must_cache")
    site.fs("copyFromLocal", f, "/a/scratch")
    assert "write type: must_cache (from /a/scratch)" in site.fs(
        "stat", "/a/scratch/f").stdout
    assert "persistenceState=NOT_PERSISTED" in site.fs(
        "stat", "/a/scratch/f").stdout
    assert site.fs("ls", "/a/scratch").stdout.split()[4] == "NOT_PERSISTED"
    assert site.c.fs_json("ls", "/a/scratch")[0]["persistence"] == (
        "NOT_PERSISTED")
    assert site.c.fs_json("stat", "/a")["unpersisted_bytes"] == 7
    reported = site.fs("explain", "/a/scratch/f").stdout
    assert "NOT_PERSISTED: " in reported and "never cached" not in reported
    assert hashlib.md5(b"content").hexdigest() in site.fs(
        "checksum", "/a/scratch/f").stdout
    assert "1 file of 7B is not persisted" in site.fs(
        "checkConsistency", "/a").stderr
    for kind in ("cache_through", "through"):
        site.fs("copyFromLocal", "--write-type", kind, f, "/a/scratch/" + kind)
        assert open(site.a + "/scratch/" + kind).read() == "content"
    assert sorted(os.listdir(site.a + "/scratch")) == ["cache_through",
                                                       "through"]
    site.fs("persist", "/a/scratch/f")
    assert site.state("/a/scratch/f") == "PERSISTED"
    site.fs("unsetWriteType", "/a/scratch")
    assert site.c.fs_json("stat", "/a/scratch")["rules"] == {}


def test_entries_of_a_writable_mount_are_changed_in_its_storage(site):
    site.fs("mkdir", "-p", "/a/d/e")
    site.fs("touch", "/a/d/e/f", "/a/gone")
    site.fs("persist", "/a")
    site.fs("chmod", "-R", "750", "/a/d")
    site.fs("mv", "/a/d/e/f", "/a/d/g")
    site.fs("rm", "/a/gone")
    site.fs("persist", "/a")
    assert sorted(content(site.a)) == ["d", "d/e", "d/g"]
    assert mode_and_time(site.a + "/d/g")[0] == 0o750
    site.fs("rm", "-R", "--cache-only", "/a/d")
    site.fs("persist", "/a")
    assert site.names("/a") == ["/a/d", "/a/d/e", "/a/d/g"]


def test_a_path_that_was_just_persisted_is_listed_again_at_once(site):
    """For 0.1 s after a persist operation, its path is not looked up in the
    storage."""
    for i in range(8):
        site.fs("mkdir", "/a/d%d" % i)
        site.fs("persist", "/a")
        site.fs("rm", "-R", "--cache-only", "/a/d%d" % i)
        assert site.names("/a") == ["/a/d%d" % k for k in range(i + 1)]


def test_rm_and_mv_refuse_dot_names_and_empty_arguments(cluster):
    cluster.start_writable()
    here = cluster.at("d", "e")
    put(here + "/f", b"kept")
    for word in "", ".", "./", "..", "/d/e/..", "/d/.":
        for words in (("rm", "-R", "--force", word), ("mv", word, "/moved"),
                      ("distributedMv", word, "/moved")):
            p = cluster.fs(*words, cwd=here, check=False)
            assert p.returncode == 2 and "by its name" in p.stderr, p
    cluster.fs("mv", "f", "..", cwd=here)
    cluster.fs("rm", "--force", "../f", cwd=here)
    assert os.listdir(cluster.at("d")) == ["e"]


def test_a_file_that_hides_its_length_is_not_copied_as_empty(site):
    site.refused("/proc/version: the file has data but", "copyFromLocal",
                 "/proc/version", "/a")
    assert site.names("/a") == []


@pytest.mark.parametrize("command", ["mv", "distributedMv", "distributedCp"])
def test_a_trailing_slash_requires_a_directory(site, command):
    site.fs("touch", "/a/f")
    site.fs("mkdir", "/a/d")
    for to in "/a/none", "/b/none":
        site.refused(to + ": not a directory", command, "/a/f", to + "/")
    site.fs(command, "/a/f", "/a/d/")
    site.fs(command, "/a/d", "/b/new/")
    assert site.names("/b") == ["/b/new", "/b/new/f"]


def test_an_empty_storage_is_warned_of_only_if_read_only(site):
    uri = "file://" + site.here
    assert site.fs("mount", "--writable", "/c", uri).stderr == ""
    assert uri + " is empty" in site.fs("mount", "/d", uri).stderr
    site.refused("on a read-only mount", "rm", "-R", "--cache-only", "/d")


def test_commands_that_would_lose_data_ask_or_need_force(site):
    f = site.file("f")
    put(site.b + "/stored", b"1")
    site.fs("mkdir", "/a/d")
    for name in ("/a/d/f", "/a/g", "/a/h"):
        site.fs("copyFromLocal", "--write-type", "must_cache", f, name)
    for message, *words in (
            ("1 file of 7B that is not persisted", "rm", "-R", "/a/d"),
            ("not persisted would be lost; use --force", "rm", "/a/g"),
            ("not persisted", "rm", "--cache-only", "/a/g"),
            ("/b is the root of a mount", "rm", "-R", "/b"),
            ("/ is the root", "rm", "-R", "/"),
            ("has unpersisted changes", "unmount", "/a"),
            ("would exist only in the cache", "mv", "/b/stored", "/stored")):
        site.refused(message, *words)
    status, shown = site.answered(b"\n", "rm", "/a/g")
    assert status == 1 and "Continue? [y/N]" in shown
    assert site.names("/a") == ["/a/d", "/a/d/f", "/a/g", "/a/h"]
    assert site.answered(b"y\n", "rm", "/a/g")[0] == 0
    site.fs("rm", "-R", "--force", "/a/d", "/a/none")
    assert site.names("/a") == ["/a/h"]
    assert site.fs("rm", "-Rf", "/", check=False).returncode == 3
    assert site.names("/b") == ["/b/stored"]
    assert site.fs("rm", "-Rf", "/b").stdout == "/b has been emptied\n"
    site.fs("persist", "/b")
    assert os.listdir(site.b) == []
    site.fs("copyFromLocal", "--write-type", "must_cache", f, "/b")
    site.fs("unmount", "--force", "/a")
    p = site.c.run("stop", site.c.state)
    assert "1 file of 7B is not persisted" in p.stderr
    assert p.stdout.startswith("Stopped ")


@pytest.mark.parametrize("command", ["mv", "distributedMv"])
def test_a_tree_moves_to_another_mount(site, command):
    want = content(make_tree(site.a + "/t"))
    run = mode_and_time(site.a + "/t/run")
    site.fs("setWriteType", "/b", "must_cache")
    site.fs(command, "/a/t", "/b")
    # Links may still be on their way to the storage, under temporary names.
    files = {n: v for n, v in want.items() if len(v) == 32}
    assert {n: digest(site.b + "/t/" + n) for n in files} == files
    assert site.names("/a") == []
    site.fs("persist", "/a", "/b")
    assert (content(site.a), content(site.b + "/t")) == ({}, want)
    assert mode_and_time(site.b + "/t/run") == run
    site.fs("mkdir", "/a/t")
    site.refused("File exists", command, "/a/t", "/b")
    site.fs("updateMount", "--readonly", "/b")
    site.refused("--writable", command, "/b/t/run", "/a")
    assert site.names("/a") == ["/a/t"]


@pytest.mark.parametrize("command", ["mv", "distributedMv"])
def test_a_source_stays_until_the_storage_has_its_copy(site, command):
    put(site.a + "/t/same", b"same")
    put(site.a + "/t/changed", b"old")
    site.fs("mkdir", "/b/d")
    site.fs("persist", "/b")
    os.rmdir(site.b + "/d")
    put(site.b + "/d", b"in the way")
    p = site.spawn(command, "/a/t", "/b/d", stderr=subprocess.PIPE, text=True)
    acached.wait_for("the copies", lambda: site.names("/b/d") == [
        "/b/d/t", "/b/d/t/changed", "/b/d/t/same"], 30)
    waited = site.fs("persist", "--timeout", "2s", "/b", check=False)
    assert waited.returncode == 1 and "timed out with" in waited.stderr
    assert p.poll() is None and site.cat("/a/t/same") == b"same"
    site.fs("copyFromLocal", "-f", site.file("changed", b"new"), "/a/t")
    os.unlink(site.b + "/d")
    site.fs("persist", "/b")
    assert " was not removed: " in p.communicate(timeout=60)[1]
    assert p.returncode == 3
    assert site.names("/a") == ["/a/t", "/a/t/changed"]
    assert site.cat("/a/t/changed") == b"new"
    assert open(site.b + "/d/t/same").read() == "same"


def test_workers_copy_a_tree(site):
    want = content(make_tree(site.a + "/t"))
    site.fs("copyFromLocal", "--write-type", "must_cache", site.file("staged"),
            "/a/t")
    want.update(content(site.here))
    reported = site.c.fs_json("distributedCp", "--write-type", "cache_through",
                              "/a/t", "/b")
    assert (reported["state"], reported["files_done"]) == ("done", 14)
    assert site.state("/b/t/d/e/4") == "PERSISTED"
    site.fs("persist", "/b")
    assert content(site.b + "/t") == want
    assert "done: 14 of 14 files" in site.fs("getCmdStatus",
                                             reported["id"]).stdout
    site.refused("/b/t/run already exists", "distributedCp", "/a/t/staged",
                 "/b/t/run")
    site.fs("distributedCp", "--force", "/a/t/staged", "/b/t/run")
    assert site.cat("/b/t/run") == b"content"


@pytest.mark.parametrize("command", ["distributedCp", "distributedMv"])
def test_a_job_resumes_after_the_master_is_killed(apart, command):
    s = apart
    want = content(make_tree(s.a + "/t"))
    s.worker.signal(signal.SIGSTOP)
    job = json.loads(s.fs(command, "--async", "--json", "/a/t", "/b").stdout)

    def half_done():
        p = s.fs("ls", "-R", "/b", check=False)
        return ".copying-" in p.stdout and "/b/t/dangling" in p.stdout

    acached.wait_for("some are copied, and some begun", half_done)
    s.master.kill()
    s.worker.signal(signal.SIGCONT)
    s.master.start("master", "--set", "master.listen=" + s.c.master)
    acached.wait_for("the end", lambda: s.c.fs_json(
        "getCmdStatus", job["id"])["state"] != "running", 60, 0.1)
    reported = s.c.fs_json("getCmdStatus", job["id"])
    assert (reported["state"], reported["error"]) == ("done", "")
    s.fs("persist", "/a", "/b")
    assert content(s.b + "/t") == want
    assert (os.listdir(s.a) == []) == (command == "distributedMv")


def test_a_job_that_is_stopped_leaves_no_half_file(apart):
    s = apart
    put(s.a + "/f", b"content")
    s.worker.signal(signal.SIGSTOP)
    job = s.c.fs_json("distributedMv", "--async", "/a/f", "/b")["id"]
    acached.wait_for("it is begun", lambda: s.names("/b"))
    assert "cancelled" in s.fs("getCmdStatus", "--stop", job).stdout
    acached.wait_for("nothing is left", lambda: not s.names("/b"), 10)
    s.worker.signal(signal.SIGCONT)
    assert s.cat("/a/f") == b"content"


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_an_interrupted_copy_leaves_no_half_file(apart, number):
    s = apart
    big = s.file("big", os.urandom(MIB) * 24)
    shutil.copy(big, s.a)
    # A copy notices a signal within 0.1 s, and must not finish before that.
    os.truncate(big, 64 << 30)
    out = s.here + "/out"
    os.mkdir(out)
    s.worker.signal(signal.SIGSTOP)
    copies = [s.spawn("copyFromLocal", big, "/b"),
              s.spawn("copyToLocal", "/a/big", out)]
    acached.wait_for("both are begun",
                     lambda: s.names("/b") and os.listdir(out))
    for p in copies:
        p.send_signal(number)
    assert copies[1].wait(20) == -number
    s.worker.signal(signal.SIGCONT)
    assert copies[0].wait(20) == -number
    left = s.names("/b") + os.listdir(out)
    assert len(left) == (2 if number == signal.SIGKILL else 0)
    assert all(".copying-" in name for name in left)
    s.fs("persist", "/b")
    assert "big" not in os.listdir(s.b)


def test_a_source_that_changes_leaves_no_file(site):
    put(site.a + "/f", os.urandom(3 * MIB))
    site.fs("ls", "/a")
    put(site.a + "/f", b"another")
    site.refused("/a/f: the file changed", "copyToLocal", "/a/f", site.here)
    assert os.listdir(site.here) == []


def test_a_file_is_lost_while_its_worker_is_down(apart):
    s = apart
    s.fs("copyFromLocal", "--write-type", "must_cache", s.file("f"), "/a")
    p = s.c.run("stop", "--master", s.c.master, s.worker.state)
    assert "not persisted" in p.stderr
    s.c.wait_workers(0)
    assert s.fs("ls", "/a").stdout.split()[4] == "LOST"
    assert "LOST" in s.fs("explain", "/a/f").stdout
    s.worker.restart()
    acached.wait_for("it is back", lambda: s.state("/a/f") == "NOT_PERSISTED")
    assert s.cat("/a/f") == b"content"


def test_a_job_makes_durable_replicas_or_waits_for_the_storage(
        cluster, workdir):
    s = Site(cluster, workdir)
    cluster.master_node("--set", "replication.durable=2")
    first = cluster.worker_node("w1")
    cluster.wait_workers(1)
    s.mount()
    data = os.urandom(5 * MIB)
    put(s.a + "/f", data)
    s.fs("distributedCp", "/a/f", "/b/alone")
    assert s.state("/b/alone") == "PERSISTED"
    cluster.worker_node("w2")
    cluster.wait_workers(2)
    s.fs("distributedCp", "--write-type", "must_cache", "/a/f", "/b/twice")
    cluster.run("stop", first.state)
    cluster.wait_workers(1)
    assert s.cat("/b/twice") == data


@pytest.mark.parametrize("command", ["mv", "distributedMv"])
def test_a_tree_moves_to_a_bucket_and_back(site, bucket, command):
    want = content(make_tree(site.a + "/t"))
    os.unlink(os.fsencode(site.a) + b"/t/odd/\xff\xfe")  # S3 has no such key
    del want[os.fsdecode(b"odd/\xff\xfe")]
    site.c.mount_s3("/s3", bucket.name, bucket.proxy.endpoint, "--writable")
    site.fs(command, "/a/t", "/s3")
    site.fs("persist", "/s3")
    keys = [o["Key"] for o in bucket.s3.list_objects_v2(
        Bucket=bucket.name)["Contents"]]
    assert sorted(keys) == sorted("t/" + n for n in want if len(want[n]) == 32)
    site.fs(command, "/s3/t", "/b")
    site.fs("persist", "/")
    assert content(site.b + "/t") == want and site.names("/s3") == []
    assert bucket.s3.list_objects_v2(Bucket=bucket.name)["KeyCount"] == 0


def test_more_than_the_cache_holds_is_copied(cluster, workdir):
    s = Site(cluster, workdir)
    os.mkdir(workdir + "/disk")
    cluster.start("--set", "worker.dirs=%s/disk=40M" % workdir,
                  mountpoint=False)
    s.mount()
    for i in range(16):
        s.file("t/%d" % i, os.urandom(5 * MIB))
    s.fs("copyFromLocal", s.here + "/t", "/a")
    s.fs("distributedCp", "/a/t", "/b")
    s.fs("persist", "/")
    assert content(s.a) == content(s.b) == content(s.here)
