"""The storage has changed between a backup and its restore."""

import os
import shutil
from pathlib import Path

import pytest

import acached

OLD = {"top": b"1", "gone": b"1", "same": b"1", "a/b/c/log": b"1",
       "a/b/c/gone": b"1", "a/dead/x": b"1", "a/file": b"1", "a/dir/x": b"1",
       "unlisted/known": b"1", "unlisted/gone": b"1", "unused/x": b"1"}
NEW = {"top": b"22", "new": b"22", "same": b"1", "a/b/c/log": b"22",
       "a/b/c/new": b"22", "a/born/x": b"22", "a/file/x": b"22", "a/dir": b"22",
       "unlisted/known": b"22", "unused/x": b"1"}


def tree(top):
    return {str(p.relative_to(top)): p.read_bytes()
            for p in top.rglob("*") if p.is_file()}


class Site:
    def __init__(self, cluster, bucket):
        self.cluster, self.bucket = cluster, bucket
        for key, body in OLD.items():
            bucket.put(key, body)
        self.master = cluster.master_node()
        cluster.worker_node("worker")
        cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint,
                         "--writable", "--option", "acached.preload=false")
        for path in "/s3/unlisted/known", "/s3/unlisted/gone":
            cluster.fs("stat", path)
        cluster.fs("ls", "/s3", "/s3/unused")
        cluster.fs("ls", "-R", "/s3/a")

    def mount(self, name="after"):
        return Path(self.cluster.fuse_node(name, "-o", "writable").at("s3"))

    def start_master(self, *more):
        self.master.start("master", "--set",
                          "master.listen=" + self.cluster.master, *more)
        self.cluster.wait_workers(1)

    def restore(self):
        backup = os.path.join(self.cluster.dir, "backup")
        self.cluster.admin("backup", backup)
        self.master.kill()
        shutil.rmtree(os.path.join(self.cluster.state, "master"))
        for key in OLD.keys() - NEW.keys():
            self.bucket.s3.delete_object(Bucket=self.bucket.name, Key=key)
        for key, body in NEW.items() - OLD.items():
            self.bucket.put(key, body)
        self.bucket.proxy.reset()
        self.start_master("--restore", backup)


@pytest.fixture
def site(cluster, bucket):
    return Site(cluster, bucket)


def test_names_are_checked_before_they_are_used(site):
    site.restore()
    site.master.kill()
    site.start_master()
    top = site.mount()
    # A new leader only probes the root.
    assert all("max-keys=1&" in r[1] for r in site.bucket.proxy.log("list"))
    with open(top / "a/b/c/log", "ab") as f:
        f.write(b"3")
    for key in OLD.keys() - NEW.keys():
        assert not (top / key).is_file(), key
    with open(top / "unlisted/gone", "xb") as f:
        f.write(b"3")
    assert "unused" not in str(site.bucket.proxy.log())
    assert tree(top) == {**NEW, "a/b/c/log": b"223", "unlisted/gone": b"3"}


@pytest.mark.full
def test_commands_see_the_storage(site):
    site.restore()
    fs = site.cluster.fs
    assert fs("cat", "/s3/a/file/x").stdout == "22"
    assert fs("stat", "/s3/unlisted/gone", check=False).returncode
    fs("mkdir", "/s3/gone")
    fs("mv", "/s3/a/b/c", "/s3/moved")
    assert fs("ls", "/s3/moved").stdout.count("new") == 1
    listed = fs("ls", "-R", "/s3/a").stdout
    assert "born" in listed and "dead" not in listed
    fs("persist", "/s3")
    assert tree(site.mount() / "moved") == {"log": b"22", "new": b"22"}


@pytest.mark.full
def test_a_renamed_tree_is_checked_before_the_storage_has_moved_it(site):
    site.restore()
    top = site.mount()
    os.listdir(top / "a")
    site.bucket.proxy.inject({"fault": "stall", "kind": "put"})
    os.rename(top / "a", top / "z")
    assert tree(top / "z/b") == {"c/log": b"22", "c/new": b"22"}


@pytest.mark.full
def test_a_removed_tree_includes_what_was_saved_since(site):
    site.restore()
    site.cluster.fs("rm", "-R", "/s3/a")
    site.cluster.fs("persist", "/s3")
    assert "Contents" not in site.bucket.s3.list_objects_v2(
        Bucket=site.bucket.name, Prefix="a/")


@pytest.mark.full
def test_a_directory_is_listed_once_many_of_its_names_are_used(site):
    names = [f"many/{i}" for i in range(200)]
    for name in names:
        site.bucket.put(name, b"1")
    site.cluster.fs("ls", "-f", "/s3", "/s3/many")
    site.restore()
    site.bucket.put(names[-1], b"22")
    top = site.mount()
    assert [(top / name).stat().st_size for name in names] == [1] * 199 + [2]
    assert len(site.bucket.proxy.log()) < 100


@pytest.mark.full
def test_a_load_sees_the_storage(site):
    site.restore()
    site.cluster.fs("load", "/s3")
    top = site.mount()
    site.bucket.proxy.reset()
    assert tree(top) == NEW
    assert not site.bucket.proxy.gets()


@pytest.mark.full
@pytest.mark.parametrize("options", ["ro", "dataset"])
def test_a_read_only_directory_is_checked(site, workdir, options):
    def fill(files):
        shutil.rmtree(source, ignore_errors=True)
        for name, body in files.items():
            (source / name).parent.mkdir(parents=True, exist_ok=True)
            (source / name).write_bytes(body)

    source = Path(workdir, "source")
    fill(OLD)
    site.cluster.fs("mount", "/local", f"file://{source}")
    site.cluster.fs("ls", "-R", "/local")
    fill(NEW)
    site.restore()
    top = Path(site.cluster.fuse_node("after", "-o", options).at("local"))
    assert (top / "a/file/x").read_bytes() == b"22"
    assert not (top / "a/b/c/gone").exists()
    assert tree(top) == NEW


@pytest.mark.full
def test_a_slow_storage_or_a_bad_name_is_no_outage(site):
    site.restore()
    top = site.mount()
    site.bucket.proxy.inject({"fault": "latency", "kind": "head", "ms": 3000})
    assert (top / "top").stat().st_size == 2
    site.bucket.proxy.clear()
    site.bucket.proxy.inject({"fault": "status", "kind": "head", "key": "same",
                              "status": 400, "code": "InvalidRequest"})
    assert (top / "same").stat().st_size == 1
    assert not (top / "gone").exists()


@pytest.mark.full
@pytest.mark.auto_sync
def test_the_backup_is_served_only_during_an_outage(site):
    site.restore()
    top = site.mount()
    site.bucket.proxy.inject({"fault": "status", "kind": "any", "status": 503})
    assert sorted(os.listdir(top / "a/b/c")) == ["gone", "log"]
    assert (top / "top").stat().st_size == 1
    assert "dead" in site.cluster.fs("ls", "-R", "/s3/a").stdout
    site.bucket.proxy.clear()
    acached.wait_for("the storage's names", lambda: (
        sorted(os.listdir(top / "a/b/c")) == ["log", "new"] and
        (top / "top").stat().st_size == 2))


@pytest.mark.full
@pytest.mark.root
def test_what_only_the_journal_has_stays(site):
    def facts(top):
        return [[(s.st_uid, s.st_gid, s.st_mode, s.st_nlink) for s in map(
                    os.lstat, (top / name for name in names))],
                os.getxattr(top / "same", "user.note"),
                os.readlink(top / "soft"), (top / "hard").read_bytes(),
                (top / "a/draft").read_bytes(),
                fs("getfacl", "/s3/top", "/s3/a/b").stdout,
                "pinned" in fs("stat", "/s3/a/b").stdout]

    names = "top", "same", "hard", "soft", "a/b", "a/b/c/log"
    fs, before = site.cluster.fs, site.mount("before")
    for name in "top", "same", "a/b", "a/b/c/log":
        os.chown(before / name, 4001, 4002)
        os.chmod(before / name, 0o750)
    os.setxattr(before / "same", "user.note", b"kept")
    os.link(before / "same", before / "hard")
    os.symlink("top", before / "soft")
    fs("setfacl", "-m", "user:4003:r-x", "/s3/top", "/s3/a/b")
    fs("pin", "/s3/a/b")
    fs("persist", "/s3")
    site.bucket.proxy.inject({"fault": "status", "kind": "put", "status": 503})
    (before / "a/draft").write_bytes(b"unpersisted")
    expected = facts(before)
    site.restore()
    top = site.mount()
    assert facts(top) == expected
    assert NEW.items() <= tree(top).items()
    assert facts(top) == expected
