"""Ordinary programs work on a writable mountpoint, and what they have written
is the same on another host and, after `fs persist`, in the storage."""

import importlib.util
import os
import shutil
import sqlite3
import subprocess
import sys
import threading

import acached
import clients
import pytest

SOURCE = os.path.join(acached.TOP, "src", "core", "namespace", "tree")
GIT = "git -c user.name=t -c user.email=t@example.org -c safe.directory='*' "


def needs(*programs):
    lacking = [p for p in programs if not shutil.which(p)]
    return pytest.mark.skipif(lacking, reason="no " + ", ".join(lacking))


def needs_module(*names):
    lacking = [n for n in names if not importlib.util.find_spec(n)]
    return pytest.mark.skipif(lacking, reason="no " + ", ".join(lacking))


def sh(script, cwd, seconds=150, **env):
    """Runs a script that must succeed, and returns its standard output."""
    p = subprocess.run(["bash", "-euo", "pipefail", "-c", script], cwd=cwd,
                       env={**os.environ, **env}, stdin=subprocess.DEVNULL,
                       capture_output=True, text=True, timeout=seconds)
    assert p.returncode == 0, p.stdout[-2000:] + p.stderr[-2000:]
    return p.stdout


def python(script, cwd):
    return sh('"$PYTHON" -c "$SCRIPT"', cwd, PYTHON=clients.DEBIAN_PYTHON,
              SCRIPT=script)


class Hosts:
    """Two or more writable mountpoints of one cluster."""

    def __init__(self, cluster, n):
        self.cluster = cluster
        _, nodes = cluster.start_writable_nodes(1, n)
        self.all = [node.mountpoint for node in nodes]
        self.here, self.there = self.all[:2]

    def assert_same_everywhere(self):
        self.cluster.fs("persist", "/", seconds=120)
        for other in (self.there, self.cluster.storage):
            sh("diff -r --no-dereference . '%s'" % other, self.here)


@pytest.fixture
def hosts(cluster):
    return Hosts(cluster, 2)


@needs("git")
def test_git_clones_commits_and_finds_nothing_changed(hosts, workdir):
    origin = shutil.copytree(SOURCE, os.path.join(workdir, "origin"))
    sh("ln -s tree.h link; chmod +x inode.c; {0}init -q; {0}add .; "
       "{0}commit -qm one".format(GIT), origin)
    sh(GIT + "clone -q '%s' clone" % origin, hosts.here)
    clone = os.path.join(hosts.here, "clone")
    assert sh(GIT + "status --porcelain", clone) == ""
    sh("{0}checkout -qb b; echo more >>tree.h; {0}mv inode.c x.c; "
       "{0}commit -qam two; {0}gc -q; {0}checkout -q -".format(GIT), clone)
    hosts.assert_same_everywhere()
    assert sh(GIT + "status --porcelain", clone) == ""
    assert sh("{0}fsck --no-progress; {0}log --format=%s b".format(GIT),
              os.path.join(hosts.there, "clone")) == "two\none\n"


def test_tar_extracts_owners_modes_times_and_links(hosts, workdir):
    top = shutil.copytree(SOURCE, os.path.join(workdir, "t", "core"))
    sh("mkdir -p empty a/b; ln -s ../tree.h a/link; chmod 750 a; "
       "chown 1234:4321 inode.c; chmod 400 index.h; touch -d 2001-02-03 tree.h;"
       "truncate -s 30M sparse; tar -cSf ../../t.tar -C .. core", top)
    archive = os.path.join(workdir, "t.tar")
    sh("tar -xf '%s'" % archive, hosts.here)
    hosts.assert_same_everywhere()
    for where in (hosts.here, hosts.there, hosts.cluster.storage):
        assert sh("tar -df '%s'" % archive, where) == ""


@needs("rsync")
def test_rsync_copies_nothing_the_second_time(hosts):
    rsync = "rsync -a --itemize-changes '%s' ." % SOURCE
    assert "tree.h" in sh(rsync, hosts.here)
    assert sh(rsync, hosts.here) == ""
    hosts.assert_same_everywhere()
    hosts.cluster.fs("ls", "-f", "/tree")
    assert sh(rsync, hosts.there) == ""
    sh("diff -r '%s' tree" % SOURCE, hosts.there)


def count_up(path, times, errors):
    try:
        db = sqlite3.connect(path, timeout=100, isolation_level=None)
        for _ in range(times):
            db.execute("begin immediate")
            db.execute("insert into t select max(n) + 1, randomblob(3000) "
                       "from t")
            db.execute("commit")
        db.close()
    except sqlite3.Error as e:
        errors.append(e)


@needs("sqlite3")
@pytest.mark.parametrize("journal", ["delete", "wal"])
def test_sqlite_loses_no_transaction(hosts, journal):
    """A write-ahead log needs shared memory, and so one host."""
    assert sh("sqlite3 db 'pragma journal_mode=%s; create table t(n unique, b);"
              "insert into t values(0, 0)'" % journal, hosts.here) == \
        journal + "\n"
    errors = []
    second = hosts.there if journal == "delete" else hosts.here
    threads = [threading.Thread(target=count_up,
                                args=(os.path.join(where, "db"), 8, errors))
               for where in (hosts.here, second)]
    for t in threads:
        t.start()
    sh("for i in 1 2 3 4; do sqlite3 -cmd '.timeout 100000' db "
       "'insert into t select max(n) + 1, 0 from t'; done", hosts.here)
    for t in threads:
        t.join()
    assert errors == []
    assert sh("sqlite3 db 'vacuum; pragma integrity_check; "
              "select count(*), max(n) from t'", hosts.there) == "ok\n21|20\n"
    hosts.assert_same_everywhere()


@needs_module("pip", "setuptools", "wheel")
def test_pip_installs_into_a_target(hosts):
    shutil.copytree(os.path.join(acached.TOP, "contrib", "python"),
                    os.path.join(hosts.here, "project"))
    sh('mkdir tmp; TMPDIR=$PWD/tmp "$PYTHON" -m pip install -q --no-index '
       "--no-build-isolation --no-cache-dir --target site ./project",
       hosts.here, PYTHON=sys.executable)
    hosts.assert_same_everywhere()
    assert python(
        "import importlib.metadata as m, sys; sys.path[:0] = ['site']"
        "\nprint(m.distribution('acached').locate_file('').resolve())",
        hosts.there) == os.path.join(hosts.there, "site") + "\n"


def make_project(top, n=4):
    os.mkdir(top)
    for i in range(n):
        with open(os.path.join(top, "f%d.c" % i), "w") as f:
            f.write("int f%d(void) { return %d; }\n" % (i, i))
    with open(os.path.join(top, "main.c"), "w") as f:
        f.write('#include <stdio.h>\nint f1(void);\n'
                'int main(void) { printf("%d", f1()); }\n')
    with open(os.path.join(top, "Makefile"), "w") as f:
        f.write("main: main.o lib.a\nlib.a: %s\n\tar rcs $@ $^\n" %
                " ".join("f%d.o" % i for i in range(n)))
    return top


@needs("make", "cc")
def test_make_builds_what_has_changed_and_no_more(hosts):
    top = make_project(os.path.join(hosts.here, "p"))
    assert sh("make -sj3; ./main", top) == "1"
    hosts.assert_same_everywhere()
    there = os.path.join(hosts.there, "p")
    sh("make -q", top)
    output = sh("make -q; sed -i 's/return 1/return 7/' f1.c; make", there)
    assert "f1.c" in output and "f2.c" not in output
    assert sh("make -q; ./main", top) == "7"


@needs("ccache", "make", "cc")
def test_four_mountpoints_share_a_ccache(cluster, workdir):
    hosts = Hosts(cluster, 4)
    tops = [make_project(os.path.join(workdir, "p%d" % i), 6) for i in range(4)]

    def build_all():
        jobs = [subprocess.Popen(
            "rm -f *.o main && make -s CC='ccache cc' && ./main", shell=True,
            cwd=top, stdout=subprocess.PIPE,
            env={**os.environ, "CCACHE_DIR": os.path.join(where, "ccache")})
            for top, where in zip(tops, hosts.all)]
        assert [j.communicate(timeout=200)[0] for j in jobs] == [b"1"] * 4

    def counted(name):
        return int(dict(line.split("\t") for line in sh(
            "CCACHE_DIR=ccache ccache --print-stats",
            hosts.there).splitlines())[name])

    build_all()
    misses = counted("cache_miss")
    assert misses >= 7
    build_all()
    assert counted("cache_miss") == misses
    assert counted("direct_cache_hit") + counted("preprocessed_cache_hit") + \
        misses == 2 * 4 * 7
    hosts.assert_same_everywhere()


@clients.needs_debian("torch")
def test_checkpoints_are_saved_by_temporary_file_and_rename(hosts):
    clients.skip_without("safetensors")
    prelude = ("import sys; sys.path.append(%r)\n"
               "import os, torch, safetensors.torch as st\n"
               "state = lambda n: {'w': torch.arange(3e6) + n}\n" %
               clients.home("safetensors"))
    python(prelude + """
for step in range(3):
    torch.save(state(step), "tmp.pt")
    os.replace("tmp.pt", "model.pt")
    st.save_file(state(step), "tmp.safetensors")
    os.replace("tmp.safetensors", "model.safetensors")
""", hosts.here)
    python(prelude + """
assert sorted(os.listdir()) == ["model.pt", "model.safetensors"]
assert torch.equal(torch.load("model.pt")["w"], state(2)["w"])
assert torch.equal(st.load_file("model.safetensors")["w"], state(2)["w"])
""", hosts.there)
    hosts.assert_same_everywhere()


@clients.needs_debian("h5py")
def test_h5py_makes_and_changes_a_file(hosts):
    prelude = "import h5py, numpy as np\nall = np.arange(500000)\n"
    python(prelude + """
with h5py.File("a.h5", "w") as f:
    f.create_dataset("d", data=all, chunks=(4096,), maxshape=(None,))
""", hosts.here)
    python(prelude + """
with h5py.File("a.h5", "r+") as f:
    f["d"].resize((600000,))
    f["d"][500000:] = 7
    f.attrs["note"] = "changed"
""", hosts.there)
    python(prelude + """
with h5py.File("a.h5") as f:
    assert (f["d"][:500000] == all).all() and (f["d"][500000:] == 7).all()
    assert f.attrs["note"] == "changed"
""", hosts.here)
    hosts.assert_same_everywhere()


@clients.needs_debian("numpy")
def test_numpy_maps_a_file_for_writing(hosts):
    prelude = "import numpy as np\nwant = np.arange(1000000)\n"
    python(prelude + """
m = np.memmap("m", "int64", "w+", shape=want.shape)
m[:] = want
m.flush()
""", hosts.here)
    python(prelude + """
m = np.memmap("m", "int64", "r+")
assert (m == want).all()
m[::100000] = -1
m.flush()
""", hosts.there)
    python(prelude + """
want[::100000] = -1
assert (np.memmap("m", "int64", "r") == want).all()
""", hosts.here)
    hosts.assert_same_everywhere()


def test_sed_edits_in_place(hosts):
    assert sh("echo one >f; chmod 640 f; sed -i s/one/two/ f; "
              "sed -i.bak s/two/three/ f", hosts.here) == ""
    assert sh("cat f f.bak; stat -c %a f; ls", hosts.there) == \
        "three\ntwo\n640\nf\nf.bak\n"
    hosts.assert_same_everywhere()


@needs("vim.tiny")
@pytest.mark.parametrize("backupcopy", ["yes", "no"])
def test_an_editor_saves(hosts, backupcopy):
    """By overwriting the file or by renaming it, with a swap file next to
    it."""
    sh("printf 'a\\nb\\n' >f; vim.tiny -u NONE -i NONE -Nes -c "
       "'set writebackup backupskip= updatecount=1 backupcopy=%s' "
       "-c '1s/a/A/' -c w -c '2s/b/B/' -c wq f" % backupcopy, hosts.here)
    assert sh("cat f; ls -A", hosts.there) == "A\nB\nf\n"
    hosts.assert_same_everywhere()


@needs("fio")
def test_fio_verifies_random_writes(hosts):
    fio = ("fio --name=j --size=24M --numjobs=2 --rw=randwrite "
           "--bsrange=4k-128k --verify=crc32c --verify_fatal=1 "
           "--verify_state_save=0 --fsync=200 ")
    assert "err= 0" in sh(fio, hosts.here)
    assert "err= 0" in sh(fio + "--verify_only", hosts.there)
    hosts.assert_same_everywhere()


@needs("dbench")
def test_dbench_meets_no_error(hosts):
    output = sh("dbench -t 8 -D . 3 2>&1", hosts.here)
    assert "Throughput" in output
    assert not [line for line in output.splitlines()
                if "fail" in line.lower().replace("failed to create barrier",
                                                  "")], output[-2000:]
    hosts.assert_same_everywhere()


STRESSORS = ("access chmod chown copy-file dentry dir fallocate fcntl filename "
             "flock fpunch fsize hdd iomix lockf lockofd rename seek symlink "
             "sync-file touch utime xattr").split()


@needs("stress-ng")
def test_stress_ng_finds_no_fault(hosts):
    for at in range(0, len(STRESSORS), 6):
        sh("stress-ng --temp-path . --timeout 3 --verify --hdd-bytes 8M "
           "--iomix-bytes 8M --fallocate-bytes 8M --seek-size 8M "
           "--sync-file-bytes 8M --copy-file-bytes 128M --dir-dirs 256 "
           "--dentries 256 2>&1 " +
           " ".join("--%s 1" % s for s in STRESSORS[at:at + 6]), hosts.here)
    hosts.assert_same_everywhere()
    assert hosts.cluster.admin("fsck").returncode == 0
