"""Hard links through real mountpoints: on two hosts, over S3, and under the
programs that depend on them."""

import concurrent.futures
import contextlib
import fcntl
import itertools
import os
import random
import shutil
import stat
import subprocess
import tempfile

import acached
import pytest
from acached import s3_options, wait_for
from clients import Client
from fileio import errno_of, get, put

MIB = 1 << 20
numbers = itertools.count()


def inodes(*paths):
    return {(st.st_ino, st.st_nlink) for st in map(os.lstat, paths)}


def sh(script, cwd):
    return subprocess.run(["sh", "-ec", script], cwd=cwd, check=True, text=True,
                          stdout=subprocess.PIPE, timeout=120).stdout


class Place:
    """A new directory, with its paths on two mountpoints and in the storage."""

    def __init__(self, cluster, nodes):
        self.cluster, self.nodes = cluster, nodes
        self.name = "d%d" % next(numbers)
        os.mkdir(self.a())

    def a(self, *parts):
        return self.nodes[0].at(self.name, *parts)

    def b(self, *parts):
        return self.nodes[1].at(self.name, *parts)

    def stored(self, *parts):
        return os.path.join(self.cluster.storage, self.name, *parts)

    def fs(self, *argv, name=""):
        return self.cluster.fs(*argv, os.path.join("/", self.name, name))


@pytest.fixture(scope="module")
def shared(program):
    top = tempfile.mkdtemp(prefix="ac-")
    os.chmod(top, 0o755)
    cluster = acached.Cluster(top, program)
    try:
        yield cluster, cluster.start_writable_nodes()[1]
        cluster.admin("fsck")
        cluster.stop()
    finally:
        cluster.remove()


@pytest.fixture
def d(shared):
    return Place(*shared)


def test_names_share_content_and_attributes_on_two_hosts(d):
    os.mkdir(d.a("sub"))
    put(d.a("f"), b"one")
    ino = os.stat(d.b("f")).st_ino
    os.link(d.a("f"), d.a("sub/g"))
    os.link(d.b("sub/g"), d.b("h"))
    everywhere = [at(n) for at in (d.a, d.b) for n in ("f", "sub/g", "h")]
    assert inodes(*everywhere) == {(ino, 3)}

    put(d.b("sub/g"), b" two", "ab")
    os.chmod(d.a("h"), 0o600)
    os.setxattr(d.b("h"), "user.k", b"v")
    for path in everywhere:
        assert get(path) == b"one two"
        assert stat.S_IMODE(os.stat(path).st_mode) == 0o600
        assert os.getxattr(path, "user.k") == b"v"
    d.fs("persist")
    assert [get(d.stored(n)) for n in ("f", "sub/g", "h")] == [b"one two"] * 3

    os.unlink(d.b("f"))
    assert not os.path.lexists(d.a("f"))
    assert inodes(d.a("h"), d.b("h"), d.a("sub/g")) == {(ino, 2)}
    shutil.rmtree(d.a("sub"))
    assert inodes(d.a("h"), d.b("h")) == {(ino, 1)}
    d.fs("free", "-f")
    assert get(d.a("h")) == b"one two"
    d.fs("persist")
    assert os.listdir(d.stored()) == ["h"]


@pytest.mark.parametrize("how", ["unlink", "rename", "unlink elsewhere"])
def test_an_open_file_outlives_its_first_name(d, how):
    with open(d.a("f"), "wb", buffering=0) as f:
        f.write(b"before")
        os.link(d.a("f"), d.a("g"))
        assert get(d.b("g")) == b"before"
        f.write(b" between")
        assert get(d.a("g")) == b"before between"
        if how == "rename":
            put(d.a("new"), b"new")
            os.rename(d.a("new"), d.a("f"))
        else:
            os.unlink(d.a("f") if how == "unlink" else d.b("f"))
        assert os.fstat(f.fileno()).st_nlink == 1
        f.write(b" after")
    assert get(d.b("g")) == b"before between after"
    d.fs("persist")
    assert get(d.stored("g")) == b"before between after"


def test_a_lock_holds_under_every_name(d):
    put(d.a("f"), b"")
    os.link(d.a("f"), d.a("g"))
    with open(d.a("f"), "r+b") as holder, open(d.b("g"), "r+b") as other:
        fcntl.flock(holder, fcntl.LOCK_EX)
        os.unlink(d.a("f"))
        with pytest.raises(BlockingIOError):
            fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)


def test_the_errors_of_link(d, workdir):
    put(d.a("f"), b"x")
    assert not os.path.exists(d.b("g"))
    put(d.a("g"), b"y")
    assert errno_of(os.link, d.b("f"), d.b("g")) == "EEXIST"
    assert errno_of(os.link, d.a(), d.a("dir")) == "EPERM"
    other = os.path.join(workdir, "other")
    os.mkdir(other)
    d.cluster.fs("mount", "--writable", "/%s/m" % d.name, "file://" + other)
    assert errno_of(os.link, d.a("f"), d.a("m/f")) == "EXDEV"
    d.fs("unmount", name="m")


def test_rename_between_names_of_one_file_does_nothing(d):
    put(d.a("f"), b"x")
    os.link(d.a("f"), d.a("g"))
    os.rename(d.a("f"), d.a("g"))
    assert sorted(os.listdir(d.b())) == ["f", "g"]


def test_symbolic_links_and_pipes_can_be_hard_linked(d):
    os.symlink("target", d.a("s"))
    os.mkfifo(d.a("p"))
    for name in "sp":
        os.link(d.a(name), d.a(name + "2"), follow_symlinks=False)
        (_, n), = inodes(d.b(name), d.b(name + "2"))
        assert n == 2
        os.unlink(d.a(name))
        assert os.lstat(d.a(name + "2")).st_nlink == 1
    d.fs("persist")
    assert os.readlink(d.b("s2")) == os.readlink(d.stored("s2")) == "target"


def test_a_directory_of_links_is_listed_while_it_is_emptied(d):
    names = ["%s%03d" % ("n" * 200, i) for i in range(200)]
    for i, name in enumerate(names[:4]):
        put(d.a(name), b"x")
        for other in names[4 + i::4]:
            os.link(d.a(name), d.a(other))
    assert sorted(os.listdir(d.b())) == names
    assert len(d.fs("ls").stdout.splitlines()) == len(names)
    with os.scandir(d.a()) as entries:
        for entry in entries:
            os.unlink(entry.path)
    assert os.listdir(d.b()) == []


@pytest.mark.parametrize("changed, kept", ["fg", "gf"])
def test_an_outside_change_splits_that_name(d, changed, kept):
    put(d.a("f"), b"ours")
    os.link(d.a("f"), d.a("g"))
    d.fs("persist")
    ino = os.stat(d.a("f")).st_ino
    put(d.stored(changed), b"theirs")
    wait_for("the change is seen", lambda: d.fs("ls", "-f") and
             os.stat(d.a(changed)).st_size == len("theirs"), 30)
    d.fs("free", "-f")
    assert (get(d.a(changed)), get(d.a(kept))) == (b"theirs", b"ours")
    assert inodes(d.a(kept), d.b(kept)) == {(ino, 1)}
    assert os.stat(d.a(changed)).st_ino != ino


def test_a_pin_of_any_name_keeps_the_file(d):
    put(d.a("f"), bytes(100000))
    os.link(d.a("f"), d.a("g"))
    d.fs("persist")
    d.fs("pin", name="g")
    assert len(d.fs("ls", "-p").stdout.splitlines()) == 2
    d.fs("unpin", name="g")
    assert not d.fs("ls", "-p").stdout


def test_cp_al_and_rsync_keep_links(d):
    sh("mkdir -p t/sub; seq 1000 > t/a; ln t/a t/sub/b; cp -al t u; "
       "rsync -aH t/ v", d.a())
    assert [n for _, n in inodes(d.b("t/a"), d.b("u/sub/b"))] == [4]
    assert [n for _, n in inodes(d.b("v/a"), d.b("v/sub/b"))] == [2]
    d.fs("rm", "-R", "--force", name="t")
    d.fs("persist")
    sh("seq 1000 | cmp - u/a; diff -r u v", d.stored())


@pytest.mark.parametrize("command", ["distributedCp", "distributedMv"])
def test_a_copy_to_another_mount_has_every_name(d, workdir, command):
    sh("mkdir -p t/sub; echo one > out; ln out t/in; echo two > t/a; "
       "ln t/a t/b; ln t/a t/sub/c; echo 3 > t/d; ln t/d kept", d.a())
    other = os.path.join(workdir, "other")
    os.mkdir(other)
    d.cluster.fs("mount", "--writable", "/%s/m" % d.name, "file://" + other)
    d.fs(command, "/%s/t" % d.name, name="m/t")
    d.fs("persist")
    assert sorted(sh("grep -r . t", other).split()) == [
        "t/a:two", "t/b:two", "t/d:3", "t/in:one", "t/sub/c:two"]
    assert os.path.exists(d.b("t")) == (command == "distributedCp")
    assert (get(d.b("out")), get(d.b("kept"))) == (b"one\n", b"3\n")
    d.fs("unmount", name="m")


def test_a_link_whose_source_is_lost_can_be_removed(d):
    d.fs("persist")
    put(d.stored("a"), b"old")
    d.cluster.fs("setWriteType", "/" + d.name, "must_cache")
    wait_for("the file is seen", lambda: d.fs("ls", "-f") and
             os.path.exists(d.a("a")), 30)
    os.link(d.a("a"), d.a("b"))
    put(d.stored("a"), b"theirs")

    def suggests_the_fix():
        reported = d.cluster.fs("persist", "--timeout", "2s", "/" + d.name,
                                check=False)
        assert reported.returncode != 0, reported.stderr
        return "remove or overwrite" in reported.stderr

    wait_for("fs persist tells the way out", suggests_the_fix, 30)
    os.unlink(d.a("b"))
    d.fs("persist")
    assert os.listdir(d.stored()) == ["a"]


def test_git_clone_local_links_its_objects(d):
    git = "git -c user.name=t -c user.email=t@example.org"
    sh("git init -q --template= origin; cd origin; seq 1000 > a; git add a; "
       "%s commit -qm one; cd ..; git clone -q --template= --local origin clone"
       % git, d.a())
    counts = sh("find clone/.git/objects -type f -printf '%n '", d.b()).split()
    assert counts == ["2"] * 3
    shutil.rmtree(d.a("origin"))
    d.fs("persist")
    for top in (d.b("clone"), d.stored("clone")):
        assert sh("git fsck; git show HEAD:a | tail -1", top) == "1000\n"


def test_tar_extracts_and_archives_links(d, workdir):
    sh("mkdir -p t/sub; seq 1000 > t/a; ln t/a t/sub/b; ln t/a t/c; "
       "ln -s a t/s; ln -P t/s t/sub/s; tar cf t.tar t", workdir)
    archive = os.path.join(workdir, "t.tar")
    sh("tar xf %s; tar xf %s" % (archive, archive), d.a())
    sh("tar df " + archive, d.b())
    (_, n), = inodes(d.b("t/a"), d.b("t/sub/b"), d.b("t/c"))
    assert n == 3
    assert sh("tar c t | tar tv", d.b()).count(" link to ") == 3


TABLES = {
    "deltalake": ("deltalake.write_deltalake(path, table, mode='append')",
                  "deltalake.DeltaTable(path).to_pyarrow_table()"),
    "lance": ("lance.write_dataset(table, path, mode='append')",
              "lance.dataset(path).to_table()"),
}


@pytest.mark.full
@pytest.mark.parametrize("library", TABLES)
def test_two_hosts_commit_to_one_table(d, library):
    append, read = TABLES[library]
    with Client(library, "pyarrow_current") as c:
        rows = c.run("""
            import concurrent.futures, pyarrow, %s

            def append(path, x):
                table = pyarrow.table({"x": [x]})
                %s

            def rows(path):
                return sorted(%s["x"].to_pylist())

            append(a, 0)
            with concurrent.futures.ThreadPoolExecutor(2) as pool:
                list(pool.map(append, [a, b] * 3, range(1, 7)))
            result = [rows(a), rows(b)]
            """ % (library, append, read), a=d.a("t"), b=d.b("t"))
        assert rows == [list(range(7))] * 2
        d.fs("persist")
        assert c.run("result = rows(p)", p=d.stored("t")) == list(range(7))


class OverS3:
    """A mountpoint over a bucket."""

    def __init__(self, cluster, bucket, *more):
        self.cluster, self.bucket, self.at = cluster, bucket, cluster.at
        cluster.start_writable(*s3_options(bucket.proxy.endpoint), *more,
                               storage=bucket.uri)

    def persist(self):
        self.cluster.fs("persist", "/")

    def objects(self):
        s3, name = self.bucket.s3, self.bucket.name
        keys = [o["Key"] for o in
                s3.list_objects_v2(Bucket=name).get("Contents", [])]
        return {k: s3.get_object(Bucket=name, Key=k)["Body"].read()
                for k in keys}

    @contextlib.contextmanager
    def costs(self, **expected):
        """Asserts that the block causes exactly these requests to the
        bucket."""
        self.bucket.proxy.reset()
        yield
        self.persist()
        counts = self.bucket.proxy.counts()
        copies = counts["copies"]
        n = counts["requests"]
        seen = {"puts": n.get("put", 0) - copies, "copies": copies,
                "deletes": n.get("delete", 0) + n.get("post", 0),
                "gets": n.get("get", 0)}
        assert {k: v for k, v in seen.items() if v} == expected


def test_s3_gets_one_object_per_name_through_copies(clusters, bucket):
    s3 = OverS3(clusters(), bucket)
    body = random.Random(1).randbytes(MIB)
    bucket.put("theirs", body)
    # The first overwrite finds out how this server wants an ETag quoted.
    for content in b"1", b"2":
        put(s3.at("first"), content)
        s3.persist()
    os.unlink(s3.at("first"))
    s3.persist()
    # must_cache defers all persisting, however slow this machine is.
    s3.cluster.fs("setWriteType", "/", "must_cache")
    with s3.costs(puts=1):
        put(s3.at("0.json#1"), body)
        os.link(s3.at("0.json#1"), s3.at("0.json"))
        os.unlink(s3.at("0.json#1"))
    with s3.costs(puts=1, copies=2):
        put(s3.at("a"), body)
        os.link(s3.at("a"), s3.at("b"))
        os.link(s3.at("a"), s3.at("c"))
    with s3.costs(puts=1, copies=2):
        put(s3.at("b"), b"new")
    with s3.costs(deletes=1):
        os.unlink(s3.at("a"))
    with s3.costs(copies=1):
        os.link(s3.at("theirs"), s3.at("linked"))
    assert s3.objects() == {"0.json": body, "b": b"new", "c": b"new",
                            "theirs": body, "linked": body}
    assert errno_of(os.link, s3.at("b"), s3.at("\udcff")) == "EILSEQ"


@pytest.mark.long
@pytest.mark.timeout(300)
def test_links_outlast_a_killed_master_and_a_storage_outage(clusters, bucket):
    body = random.Random(2).randbytes(MIB)
    bucket.put("old", body)
    s3 = OverS3(clusters(), bucket)
    assert os.listdir(s3.at()) == ["old"]
    bucket.proxy.inject({"fault": "status", "kind": "put"})
    for name in ("x", "y"):
        os.link(s3.at("old"), s3.at(name))
    wait_for("a copy fails", lambda: bucket.proxy.log("put"), 30)
    os.unlink(s3.at("old"))
    old = s3.cluster.kill("master")
    s3.cluster.wait_restarted("master", old)
    assert get(s3.at("y")) == body
    (_, n), = inodes(s3.at("x"), s3.at("y"))
    assert n == 2
    bucket.proxy.clear()
    s3.persist()
    assert s3.objects() == {"x": body, "y": body}


def test_a_link_is_uploaded_if_its_source_changes_first(clusters, bucket):
    bucket.put("a", b"ours")
    s3 = OverS3(clusters(), bucket)
    assert get(s3.at("a")) == b"ours"
    s3.cluster.fs("setWriteType", "/", "must_cache")
    os.link(s3.at("a"), s3.at("b"))
    bucket.put("a", b"them")
    s3.persist()
    assert s3.objects() == {"a": b"them", "b": b"ours"}


def test_an_unlink_during_the_copy_keeps_another_writers_file(clusters, bucket):
    bucket.put("tmp", b"ours")
    s3 = OverS3(clusters(), bucket)
    s3.cluster.fs("setWriteType", "/", "must_cache")
    os.link(s3.at("tmp"), s3.at("name"))
    bucket.proxy.inject({"fault": "stall", "kind": "head", "key": "name"})
    s3.cluster.fs("persist", "--timeout", "1s", "/", check=False)
    wait_for("the copy checks the name", bucket.proxy.held, 30)
    os.unlink(s3.at("tmp"))
    bucket.put("name", b"them")
    bucket.proxy.clear()
    wait_for("both files are stored", lambda: s3.cluster.fs(
        "persist", "/", check=False).returncode == 0, 60)
    assert [v for _, v in sorted(s3.objects().items())] == [b"them", b"ours"]


def test_cache_through_stores_every_name_before_it_returns(clusters, bucket):
    s3 = OverS3(clusters(), bucket, "-o", "write_type=cache_through")
    put(s3.at("a"), b"one")
    os.link(s3.at("a"), s3.at("b"))
    assert s3.objects() == {"a": b"one", "b": b"one"}
    put(s3.at("b"), b" two", "ab")
    assert s3.objects() == {"a": b"one two", "b": b"one two"}

    # Another writer takes the name while the link waits for the storage.
    bucket.proxy.inject({"fault": "stall", "kind": "head", "key": "taken"})
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        linking = pool.submit(errno_of, os.link, s3.at("a"), s3.at("taken"))
        wait_for("the name is checked", bucket.proxy.held, 30)
        bucket.put("taken", b"theirs")
        bucket.proxy.clear()
        bucket.proxy.release()
        assert linking.result(60) == "EEXIST"
    assert get(s3.at("taken")) == s3.objects()["taken"] == b"theirs"
    assert os.stat(s3.at("a")).st_nlink == 2


@pytest.mark.parametrize("stored_first", [False, True])
def test_a_commit_by_link_keeps_the_file_of_another_writer(d, stored_first):
    d.fs("persist")
    d.cluster.fs("setWriteType", "/" + d.name, "must_cache")
    put(d.a("tmp"), b"ours")
    if stored_first:
        d.fs("persist")
    os.link(d.a("tmp"), d.a("name"))
    put(d.stored("name"), b"them")
    os.unlink(d.a("tmp"))
    wait_for("both files are stored", lambda: d.cluster.fs(
        "persist", "/" + d.name, check=False).returncode == 0, 30)
    theirs, ours = sorted(os.listdir(d.stored()))
    assert (theirs, get(d.stored(theirs))) == ("name", b"them")
    assert ours.startswith("name.conflict-")
    assert get(d.stored(ours)) == get(d.b(ours)) == b"ours"
