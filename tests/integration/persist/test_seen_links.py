"""A job changes symbolic links while another program writes files or links of
the same names (doc/reference/write-path.md)."""

import os
import pathlib
import time

import pytest
import released
from amazon_s3 import AmazonS3
from rgw import free_ports
from test_lone_writer import Job

SUFFIX = ".rclonelink"
THEIRS = "a file of theirs"
ROTATION = """cd out; echo 1 >was-file; echo 1 >target; cd ..; sync_
for i in 1 2 3; do
    ln -sfn $i out/latest; ln -sfn 1$i out/latest; sync_
done
ln -sfn 4 out/was-file; ln -s 5 out/a; ln -s 6 out/b; ln -s 7 out/c
ln -s 8 out/d; sync_
move out/a out/target; rm out/b; echo 9 >out/tmp; move out/tmp out/c
move out/d out/latest; sync_
rm out/target; ln -s 10 out/target; ln -sfn 11 out/was-file"""


class Directory:
    keeps_links = True

    def __init__(self, program, workdir):
        self.top = pathlib.Path(workdir, "storage")
        self.top.mkdir()
        self.job = Job(program, workdir, {}, "--ufs", self.top.as_uri(), "out")

    def put(self, name):
        (self.top / name).unlink(missing_ok=True)
        (self.top / name).write_text(THEIRS)

    def link(self, name, target):
        (self.top / name).unlink(missing_ok=True)
        (self.top / name).symlink_to(target)

    def entries(self):
        return {p.name: "-> " + os.readlink(p) if p.is_symlink()
                else p.read_text() for p in self.top.iterdir()
                if not p.name.startswith(".")
                and (p.is_symlink() or p.is_file())}


class Bucket:
    def __init__(self, program, workdir, s3, keeps_links):
        self.s3, self.keeps_links = s3, keeps_links
        self.job = Job(program, workdir, s3.environment(),
                       "--ufs", "s3://bucket", "out", "--option",
                       "acached.links-and-dirs=" + str(keeps_links).lower())

    def put(self, name):
        self.s3.put(name, THEIRS.encode())

    def link(self, name, target):
        self.s3.put(name + SUFFIX, target.encode())
        self.s3.delete(name)

    def entries(self):
        """A file hides the link of its name."""
        found = {k: self.s3.get(k).decode() for k in self.s3.keys()}
        return {k.removesuffix(SUFFIX): "-> " + v for k, v in found.items()
                if k.endswith(SUFFIX)} | {
                    k: v for k, v in found.items() if not k.endswith(SUFFIX)}


@pytest.fixture(params=["file", "s3", "s3-links"])
def site(request, program, workdir):
    if request.param == "file":
        yield Directory(program, workdir)
        return
    with AmazonS3() as s3:
        yield Bucket(program, workdir, s3, request.param == "s3-links")


with_links = pytest.mark.parametrize("site", ["file", "s3-links"],
                                     indirect=True)


def assert_stored(site, expected):
    assert {k.partition(".conflict-")[0] + ".conflict" * (".conflict-" in k): v
            for k, v in site.entries().items()} == {
                k: v for k, v in expected.items()
                if site.keeps_links or not v.startswith("-> ")}


def test_a_lone_writer_rotates_links_without_a_conflict(site):
    status, messages = site.job.run(ROTATION)
    assert status == (0 if site.keeps_links else 125), messages
    assert "conflict" not in messages, messages
    assert "not removed" not in messages, messages
    assert_stored(site, {"latest": "-> 8", "was-file": "-> 11", "c": "9\n",
                         "target": "-> 10"})


def test_changes_of_links_leave_later_files(site):
    """The job lists the names first, and does not see them change."""
    names = ["new", "latest", "was-file", "target", "removed", "replaced"]
    status, messages = site.job.run(
        """ls out >&2; echo 1 >out/was-file
        for name in latest moved removed replaced; do ln -s 1 out/$name; done
        sync_; theirs
        ln -s 2 out/new; ln -s 3 out/tmp; move out/tmp out/latest
        ln -s 4 out/tmp; move out/tmp out/was-file; move out/moved out/target
        echo 5 >out/tmp; move out/tmp out/replaced; rm out/removed""",
        lambda: [site.put(name) for name in names])
    assert_stored(site, dict.fromkeys(names, THEIRS) | {
        "new.conflict": "-> 2", "latest.conflict": "-> 3",
        "was-file.conflict": "-> 4", "target.conflict": "-> 1",
        "replaced.conflict": "5\n"})
    assert status == 125 and "new.conflict-" in messages, messages


@with_links
def test_changes_leave_later_links(site):
    """Only our file gets a conflict name."""
    names = ["new", "latest", "was-file", "target", "removed", "removed-file",
             "replaced", "equal"]
    status, messages = site.job.run(
        """ls out >&2; echo 1 >out/was-file; echo 1 >out/removed-file
        for name in latest moved removed replaced; do ln -s 1 out/$name; done
        sync_; theirs
        ln -s theirs out/equal; ln -s 2 out/new; move out/moved out/target
        ln -s 3 out/tmp; move out/tmp out/latest
        ln -s 4 out/tmp; move out/tmp out/was-file
        echo 5 >out/tmp; move out/tmp out/replaced
        rm out/removed out/removed-file""",
        lambda: [site.link(name, "theirs") for name in names])
    assert status == 125 and "removed-file" in messages, messages
    assert "give each job its own names" in messages, messages
    assert "acached.last-upload-wins=true" in messages, messages
    assert_stored(site, dict.fromkeys(names, "-> theirs") | {
        "replaced.conflict": "5\n"})


@with_links
def test_a_link_gives_way_to_a_later_link(site):
    """mv asks for a free name first, and `move` does not."""
    targets = {"new": "kept", "moved-new": "/elsewhere/kept", "latest": "loop",
               "loop": "loop", "free": "../missing", "taken": "a/../kept/",
               "exclusive": "removed-not", "again": "kept"}
    status, messages = site.job.run(
        """ls out >&2; echo 1 >out/removed; echo 1 >out/kept
        for name in latest again taken stored-1 stored-2 stored-3; do
            ln -s 1 out/$name
        done; sync_; theirs
        echo 2 >out/saved; ln -s saved out/new; ln -sfn saved out/latest
        ln -s saved out/tmp; mv -T out/tmp out/moved-new
        move out/stored-1 out/free; move out/stored-2 out/taken
        mv -T out/stored-3 out/exclusive; rm out/removed
        rm out/again; ln -s saved out/again""",
        lambda: [site.link(*pair) for pair in targets.items()])
    assert status == 0 and messages.count("its link stays") == 1, messages
    assert "not removed" not in messages, messages
    assert_stored(site, {name: "-> " + to for name, to in targets.items()} | {
        "kept": "1\n", "saved": "2\n"})


@with_links
def test_a_changed_source_does_not_give_way(site):
    status, messages = site.job.run(
        """ls out >&2; ln -s 1 out/source; sync_; theirs
        move out/source out/latest""",
        lambda: [site.link("source", "other"), site.link("latest", "theirs")])
    assert status == 125, messages
    assert_stored(site, {"latest": "-> theirs", "latest.conflict": "-> other"})


@with_links
def test_a_link_that_gave_way_is_refreshed_and_replaced(site, program):
    status, messages = site.job.run(
        f"""ls out >&2; theirs; ln -s 1 out/latest; ln -s 1 out/best; sync_
        ln -sfn 2 out/latest; sync_; {program} fs ls -f out >&2
        test $(readlink out/best) = theirs""",
        lambda: [site.link(name, "theirs") for name in ("latest", "best")])
    assert status == 0, messages
    assert_stored(site, {"latest": "-> 2", "best": "-> theirs"})


@with_links
def test_a_link_to_what_we_take_away_is_a_conflict(site):
    """The renames are stored before our links, and the removals wait."""
    targets = {"a": "removed", "b": "./missing/../removed/below", "c": "hop",
               "d": "/any/mountpoint/removed", "e": "../out/hop", "f": "old",
               "g": "renamed", "h": "dir", "i": "renamed-dir/file", "j": "."}

    def theirs():
        for pair in [("hop", "removed"), *targets.items()]:
            site.link(*pair)

    status, messages = site.job.run(
        """ls out >&2; mkdir out/dir out/renamed-dir; ln -s kept out/old
        for name in removed renamed dir/file renamed-dir/file; do
            echo 1 >out/$name
        done
        for name in %(names)s; do ln -s 1 out/$name; done; sync_; theirs
        mv out/renamed out/file; mv out/renamed-dir out/new-dir
        for name in %(names)s; do ln -sfn 2 out/$name; done
        rm out/removed out/old out/dir/file""" % {"names": " ".join(targets)},
        theirs)
    assert status == 125 and "its link stays" not in messages, messages
    found = site.entries()
    assert {k[0] for k in found if ".conflict-" in k} == targets.keys()
    assert (found["removed"], found["old"]) == ("1\n", "-> kept")


def test_a_new_leader_does_not_give_way_to_a_dangling_link(cluster, workdir):
    """It does not know what the previous leader has removed."""
    targets = {"dangling": "removed", "indirect": "dangling", "valid": "kept",
               "absolute": "/any/mountpoint/kept"}
    master = cluster.master_node(listen="127.0.0.1:%d" % free_ports(1)[0])
    cluster.worker_node("w")
    site = Directory(cluster.program, workdir)
    site.put("removed")
    site.put("kept")
    cluster.fs("mount", "--writable", "/m", site.top.as_uri())
    cluster.fs("rm", "/m/removed")
    cluster.fs("persist", "/m")
    master.kill()
    master.start("master", "--set", "master.listen=" + cluster.master)
    cluster.wait_workers(1)
    at = pathlib.Path(cluster.fuse_node("f", "-o", "writable").at("m"))
    assert os.listdir(at) == ["kept"]
    for name, target in targets.items():
        site.link(name, target)
        (at / name).symlink_to("ours")
    cluster.fs("persist", "/m", check=False)
    assert_stored(site, {name: "-> " + to for name, to in targets.items()} | {
        "kept": THEIRS, "dangling.conflict": "-> ours",
        "indirect.conflict": "-> ours"})


@with_links
def test_a_change_long_before_is_no_conflict(site):
    def theirs():
        site.link("latest", "theirs")
        site.link("was-file", "theirs")
        site.put("was-link")
        time.sleep(5.5)  # the age at which a version is checked

    status, messages = site.job.run(
        """echo 1 >out/was-file; ln -s 1 out/latest; ln -s 1 out/was-link
        sync_; theirs
        for name in latest was-link; do
            ln -s 2 out/tmp; move out/tmp out/$name
        done
        echo 3 >out/tmp; move out/tmp out/was-file""", theirs)
    assert status == 0, messages
    assert_stored(site, {"latest": "-> 2", "was-link": "-> 2",
                         "was-file": "3\n"})


@pytest.fixture
def mixed(cluster, workdir):
    """A cluster whose only worker runs the last release."""
    old, why = released.program(released.PREVIOUS)
    if not old:
        pytest.skip(why)
    new, cluster.program = cluster.program, old
    master = cluster.master_node(listen="127.0.0.1:%d" % free_ports(1)[0])
    cluster.worker_node("old")
    cluster.program = new
    master.kill()
    master.start("master", "--set", "master.listen=" + cluster.master)
    site = Directory(new, workdir)
    cluster.fs("mount", "--writable", "/m", site.top.as_uri())
    cluster.wait_workers(1)
    return site


def test_an_old_worker_replaces_no_later_object(cluster, mixed):
    """It has the only copy of the file that replaces a link."""
    mixed.link("replaced", "first")
    at = pathlib.Path(cluster.fuse_node("f", "-o", "writable").at("m"))
    assert os.listdir(at) == ["replaced"]
    mixed.put("new")
    (at / "new").symlink_to("ours")
    (at / "tmp").write_text("file")
    (at / "tmp").rename(at / "replaced")
    cluster.fs("persist", "/m")
    assert_stored(mixed, {"new": THEIRS, "new.conflict": "-> ours",
                          "replaced": "file"})


def test_an_old_worker_removes_no_later_file(cluster, mixed):
    (mixed.top / "tree").mkdir()
    mixed.put("tree/seen")
    cluster.fs("ls", "/m/tree")
    mixed.put("tree/later")
    cluster.fs("rm", "-R", "/m/tree")
    cluster.fs("persist", "/m")
    assert os.listdir(mixed.top / "tree") == ["later"]
