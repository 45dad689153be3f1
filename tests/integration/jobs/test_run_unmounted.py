"""The file system of a file:// storage is unmounted or replaced."""

import contextlib
import os
import subprocess
from pathlib import Path

import pytest
from test_run import Job

import acached
import released
import released_export

pytestmark = pytest.mark.root
GONE, REPLACED = "file system is not mounted", "another file system has"
SAVE = """echo 1 >data/a; echo 1 >data/b; "$0" fs persist data; echo ready
    read x; echo 2 >data/c; mv data/a data/moved; rm data/b; mkdir data/d
    echo saved"""
SAVED = ["c", "d", "moved"]


def sh(*argv):
    subprocess.run([str(a) for a in argv], check=True)


class Export:
    """Shows the directory `server` at `at`."""

    def __init__(self, top, how, at="source"):
        self.server, self.at = Path(top, "server"), Path(top, at)
        self.server.mkdir()
        self.at.mkdir(exist_ok=True)
        self.how = how
        self.uri = f"file://{self.at}"
        self.mount()

    def mount(self):
        sh(*self.how, self.server, self.at)

    def unmount(self):
        """Only a running operation may keep it busy."""
        acached.wait_for("umount", lambda: not subprocess.run(
            ["umount", self.at], check=False).returncode)

    def close(self):
        while acached.is_mounted(str(self.at)):
            sh("umount", "-l", self.at)

    def stored(self):
        return sorted(os.listdir(self.server))


@pytest.fixture
def job(cluster, export):
    made = Job(cluster)
    made.storage = ["--ufs", export.uri]
    return made


@pytest.fixture
def export(workdir, request):
    made = Export(workdir, getattr(request, "param", ("mount", "--bind")))
    yield made
    made.close()


@pytest.fixture
def kept_export(workdir):
    made = Export(workdir, ("mount", "--bind"), released_export.PATH)
    yield made
    made.close()


def await_refusal(cluster, text):
    """Waits until a worker has tried to persist, and was refused."""
    acached.wait_for(text, lambda: any(
        text in line and "persist" in line
        for line in cluster.log_text().splitlines()))


def assert_is_down(cluster, text, *paths):
    for path in paths:
        result = cluster.fs("ls", "-f", path, check=False)
        assert result.returncode and text in result.stderr, result


def stop_and_unmount(cluster, export):
    cluster.stop()
    export.unmount()


@pytest.mark.parametrize("other", [False, True], ids=["unmounted", "replaced"])
@pytest.mark.parametrize("export", [("mount", "--bind"), ("bindfs",)],
                         ids=["bind", "fuse"], indirect=True)
def test_saves_wait_for_the_file_system(cluster, export, other):
    (export.server / "a").write_text("1")
    (export.server / "b").write_text("1")
    cluster.start_writable(storage=export.uri)
    assert sorted(os.listdir(cluster.at())) == ["a", "b"]
    export.unmount()
    if other:  # Its root has the inode number of a FUSE root.
        sh("mount", "-t", "tmpfs", "other", export.at)
    cluster.shell("cd /mnt/acached; echo 2 >c; mv a moved; rm b; mkdir d")
    await_refusal(cluster, REPLACED if other else GONE)
    assert_is_down(cluster, REPLACED if other else GONE, "/")
    assert not os.listdir(export.at)
    if other:
        export.unmount()
    spare = Path(cluster.dir, "spare")  # It takes the device and mount ID.
    spare.mkdir()
    sh("mount", "-t", "tmpfs", "spare", spare)
    export.mount()
    sh("umount", spare)
    cluster.fs("persist", "/")
    assert export.stored() == SAVED
    assert (export.server / "c").read_text() == "2\n"


@pytest.mark.parametrize("below", ["", "project"])
def test_processes_that_start_meanwhile_know_it(cluster, export, below):
    (export.server / below).mkdir(exist_ok=True)
    (export.server / below / "old").write_text("old")
    cluster.start("-o", "writable")
    cluster.fs("mount", "--writable", "/m", f"{export.uri}/{below}")
    cluster.fs("load", "/m")
    assert "acached.root" not in cluster.fs("mount").stdout
    cluster.fs("updateMount", "/m", "--replace", "--writable")
    stop_and_unmount(cluster, export)
    (export.at / below).mkdir(exist_ok=True)
    cluster.start("-o", "writable")
    assert_is_down(cluster, GONE, "/m")
    assert Path(cluster.at("m/old")).read_text() == "old"
    Path(cluster.at("m/new")).write_text("new")
    await_refusal(cluster, GONE)
    assert not os.listdir(export.at / below)
    export.mount()
    cluster.fs("persist", "/m")
    assert (export.server / below / "new").read_text() == "new"
    cluster.fs("ls", "-f", "/m")
    assert cluster.fs_json("stat", "/m/old")["cached"] == "all"


def test_a_missing_root_is_no_missing_file(cluster, export):
    (export.server / "project").mkdir()
    cluster.start("--ufs", f"{export.uri}/project")
    export.unmount()
    assert_is_down(cluster, "directory is missing", "/", "/unknown")


def test_the_file_system_that_was_beneath_is_not_read(cluster, export):
    export.unmount()
    sh("mount", "-t", "tmpfs", "beneath", export.at)
    export.mount()
    cluster.start("--ufs", export.uri)
    export.unmount()
    assert_is_down(cluster, GONE, "/")


def test_a_host_with_another_table_of_mounts(cluster, export):
    """The worker has the plain directory, as a file server would."""
    class Server(acached.NamedHost):
        address = "127.0.0.1"

        def argv(self, argv):
            return ["unshare", "--mount", "sh", "-ec",
                    'umount "$0"; mount -t tmpfs top "$1"; ln -s "$2" "$1/root"'
                    '; shift 2; exec "$@"', str(export.at), str(top),
                    str(export.server), *super().argv(argv)]

    top = Path(cluster.dir, "top")
    top.mkdir()
    (top / "root").symlink_to(export.at)
    (export.server / "f").write_text("data")
    cluster.master_node()
    cluster.worker_node("w", host=Server("server"))
    cluster.wait_workers(1)
    cluster.fs("mount", "--writable", "/m", f"file://{top}/root")
    assert cluster.fs("cat", "/m/f").stdout == "data"
    cluster.fs("cp", "/m/f", "/m/copy")
    cluster.fs("persist", "/m")
    assert (export.server / "copy").read_text() == "data"


def test_an_administrator_accepts_the_change(cluster, export):
    cluster.start_writable(storage=export.uri)
    export.unmount()
    Path(cluster.at("f")).write_text("data")
    await_refusal(cluster, GONE)
    assert cluster.fs("updateMount", "/", "--writable", check=False).returncode
    cluster.fs("updateMount", "/", "--option", "acached.root=current")
    cluster.fs("persist", "/")
    assert (export.at / "f").read_text() == "data"


@pytest.mark.full
def test_a_mount_of_release_0_8_gets_its_record(cluster, kept_export):
    export = kept_export
    (export.server / "f").write_text("old")
    released.install_state(cluster,
                           released.RELEASE_0_8 + released_export.SUFFIX)
    cluster.start("-o", "writable")
    acached.wait_for("the record",
                     lambda: "root is recorded" in cluster.log_text())
    Path(cluster.at("m/f")).write_text("new")
    cluster.fs("persist", "/m")
    stop_and_unmount(cluster, export)
    cluster.start("-o", "writable")
    assert_is_down(cluster, GONE, "/m")
    cluster.stop()
    export.mount()
    cluster.start("-o", "writable")
    Path(cluster.at("m/g")).write_text("later")
    cluster.fs("persist", "/m")
    assert export.stored() == ["f", "g"]
    assert (export.server / "f").read_text() == "new"


def test_another_disk_with_the_same_root_inode(cluster, export):
    ours, other = export.server / "ours", export.server / "other"
    for disk in ours, other:
        sh("truncate", "-s", "8M", disk)
        sh("mkfs.ext4", "-q", disk)
    export.unmount()
    sh("mount", "-o", "loop", ours, export.at)
    cluster.start_writable(storage=export.uri)
    export.unmount()
    sh("mount", "-o", "loop", other, export.at)
    Path(cluster.at("f")).write_text("data")
    await_refusal(cluster, REPLACED)
    assert not (export.at / "f").exists()
    sh("mount", "-o", "loop", ours, export.at)  # It has another device now.
    cluster.fs("persist", "/")
    assert (export.at / "f").read_text() == "data"


def test_lazy_unmounts_race_with_saves(cluster, export):
    cluster.start_writable(storage=export.uri)
    names = [f"{i:03}" for i in range(100)]
    for name in names:
        Path(cluster.at(name)).write_text(name)
        sh("umount", "-l", export.at)
        assert not os.listdir(export.at)
        export.mount()
    cluster.fs("persist", "/", seconds=180)
    assert [(export.server / n).read_text() for n in export.stored()] == names
    export.unmount()
    assert not os.listdir(export.at)


def test_leftovers_wait_for_the_file_system(job, export):
    task = job.start(SAVE + "; read x")
    assert "ready\n" in iter(task.stdout.readline, "")
    export.unmount()
    print(file=task.stdin, flush=True)
    assert task.stdout.readline() == "saved\n"
    for pid in job.processes():
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, 9)
    task.communicate()
    acached.wait_for("the last process", lambda: not job.processes())
    acached.clear_mounts(str(job.dir / "data"))
    for text in GONE, REPLACED:
        task = job.start("echo >data/beneath")
        errors = task.communicate(timeout=120)[1]
        assert task.returncode and text in errors, errors
        assert not os.listdir(export.at)
        sh("mount", "-t", "tmpfs", "other", export.at)
    export.unmount()
    export.unmount()
    export.mount()
    job.run("true")
    assert export.stored() == SAVED


def test_a_warm_run_takes_another_file_system_but_not_none(job, export):
    def save(name, *options):
        task = job.start(f"echo >data/{name}", *options)
        errors = task.communicate(timeout=120)[1]
        return errors if task.returncode else os.listdir(export.at)

    assert save("first") == ["first"]
    export.unmount()
    assert GONE in save("beneath")
    sh("mount", "-t", "tmpfs", "other", export.at)
    assert save("second") == ["second"]
    export.unmount()
    assert save("third", "--option", "acached.root=current") == ["third"]


def test_a_renamed_host_saves_nothing_beneath(cluster, export):
    class Renamed(acached.NamedHost):
        address = "127.0.0.1"

        def argv(self, argv):
            return ["unshare", "--mount", "sh", "-ec",
                    'umount "$0"; mkdir "$0/project"; exec "$@"',
                    str(export.at), *super().argv(argv)]

    (export.server / "project").mkdir()
    cluster.master_node()
    cluster.fs("mount", "--writable", "/m", f"{export.uri}/project")
    cluster.worker_node("w", host=Renamed("renamed"))
    cluster.wait_workers(1)
    source = Path(cluster.dir, "f")
    source.write_text("data")
    cluster.fs("copyFromLocal", str(source), "/m/f")
    await_refusal(cluster, GONE)
    export.unmount()
    assert not os.listdir(export.at / "project")


def test_the_same_directory_by_another_mount_of_its_export(cluster, export):
    (export.server / "project").mkdir()
    root = export.at / "project"
    export.unmount()
    root.mkdir()
    sh("bindfs", export.server / "project", root)
    try:
        cluster.start_writable(storage=f"file://{root}")
    finally:
        sh("umount", "-l", root)
    sh("bindfs", "-o", "nonempty", export.server, export.at)
    for name in "below", "bound":
        cluster.fs("ls", "-f", "/")
        Path(cluster.at(name)).write_text(name)
        cluster.fs("persist", "/")
        assert (export.server / "project" / name).read_text() == name
        sh("mount", "--bind", root, root)


def test_a_link_moves_to_a_plain_directory(cluster, export):
    link, plain = Path(cluster.dir, "link"), Path(cluster.dir, "plain")
    plain.mkdir()
    (plain / "f").write_text("data")
    link.symlink_to(export.at)
    cluster.start("-o", "writable")
    cluster.fs("mount", "/r", f"file://{link}")
    cluster.fs("mount", "--writable", "/w", f"file://{link}")
    sh("ln", "-sfn", plain, link)
    cluster.fs("ls", "-f", "/r")
    assert cluster.fs("cat", "/r/f").stdout == "data"
    assert_is_down(cluster, "meant to be a plain directory", "/w")


@pytest.mark.parametrize("other", [False, True], ids=["unmounted", "replaced"])
def test_saves_wait_for_a_nested_file_system(cluster, workdir, other):
    """After the restart, only the journal knows the mount point."""
    top = Path(workdir, "top")
    top.mkdir()
    export = Export(top, ("mount", "--bind"))
    try:
        cluster.start("-o", "writable")
        cluster.fs("mount", "--writable", "/m", f"file://{top}")
        stop_and_unmount(cluster, export)
        if other:
            sh("mount", "-t", "tmpfs", "other", export.at)
        cluster.start("-o", "writable")
        Path(cluster.at("m/source/new")).write_text("new")
        await_refusal(cluster, REPLACED if other else "source is not mounted")
        assert not os.listdir(export.at)
        if other:
            export.unmount()
        export.mount()
        cluster.fs("persist", "/m")
        assert export.stored() == ["new"]
        export.unmount()
        cluster.fs("updateMount", "/m", "--option", "acached.root=current")
        Path(cluster.at("m/source/plain")).write_text("plain")
        cluster.fs("persist", "/m")
        assert os.listdir(export.at) == ["plain"]
    finally:
        while acached.is_mounted(str(export.at)):
            sh("umount", "-l", export.at)


def test_a_hidden_mount_point_holds_no_save(job, export):
    (export.server / "d").mkdir()
    export.unmount()
    (export.at / "d").mkdir()
    sh("mount", "-t", "tmpfs", "hidden", export.at / "d")
    export.mount()
    try:
        job.run("echo >data/d/f")
        assert os.listdir(export.server / "d") == ["f"]
    finally:
        export.unmount()
        sh("umount", export.at / "d")


@pytest.mark.parametrize("more", [(), ("--writable",)], ids=["ro", "rw"])
def test_a_plain_directory_is_missed_after_a_restart(cluster, workdir, more):
    source = Path(workdir, "plain")
    source.mkdir()
    (source / "a").write_text("1")
    cluster.start()
    cluster.fs("mount", *more, "/m", f"file://{source}")
    cluster.fs("ls", "/m")
    cluster.stop()
    source.rename(source.with_name("away"))
    cluster.start()
    acached.wait_for("the fault", lambda: "directory is missing" in
                     cluster.admin("report", check=False).stdout)
    assert_is_down(cluster, "directory is missing", "/m")
    assert os.listdir(cluster.at("m")) == ["a"]
    source.with_name("away").rename(source)
    cluster.fs("ls", "-f", "/m")
