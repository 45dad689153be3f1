"""Upgrades from the real binary of the last release, and rollbacks to it.
Every change must keep these tests passing."""

import json
import os
import pathlib
import subprocess

import pytest

import acached
import released
import released_quorum
import released_staged
from fuse_counters import settle
from handover import Installed, Jobs, hand_over
from open_files import committed, open_files, start_for_open_files

VERSION = released.PREVIOUS_VERSION


@pytest.fixture
def old():
    program, why = released.program(released.PREVIOUS)
    if not program:
        pytest.skip(why)
    return program


@pytest.fixture
def installed(cluster, old):
    Jobs.prepare(cluster.storage)
    made = Installed(cluster)
    made.install(old)
    return made


def admin(cluster, program, *args):
    return subprocess.run(
        [program, "admin", *args, "--state", cluster.state], timeout=60,
        env=cluster.env(), capture_output=True, text=True, check=False)


def test_open_files_survive_a_handover_and_back(cluster, installed, old):
    start_for_open_files(cluster)
    with open_files(cluster, "upgrade"):
        assert ": %s -> " % VERSION in hand_over(cluster, installed,
                                                 cluster.program)
    with open_files(cluster, "rollback"):
        assert " -> " + VERSION in hand_over(cluster, installed, old)
    cluster.admin("fsck")
    cluster.stop()


@pytest.mark.parametrize("direction", ["upgrade", "rollback", "finalize"])
def test_a_staged_step_survives_a_handover(cluster, installed, old, bucket,
                                           direction):
    def staging_requests():
        return [e for e in bucket.proxy.log("put")
                if released_staged.STAGED in e[1] and "partNumber" in e[1]]

    if direction == "finalize":
        released.install_format_11(cluster)
    cluster.start("-o", "writable")
    if direction == "rollback":
        hand_over(cluster, installed, cluster.program)
    released_staged.stage_a_step(cluster, bucket.s3, bucket.name, bucket.proxy)
    before = len(staging_requests())
    hand_over(cluster, installed,
              old if direction == "rollback" else cluster.program)
    if direction == "finalize":
        cluster.admin("upgrade finalize")
    released_staged.assert_files(cluster)
    released.assert_stored(bucket.s3, bucket.name, released_staged.BEFORE)
    bucket.proxy.clear()
    cluster.fs("persist", "/s3", seconds=120)
    released.assert_stored(bucket.s3, bucket.name, released_staged.AFTER)
    assert len(staging_requests()) == before > 0


def test_a_release_takes_over_a_mountpoint_of_this_one(cluster, installed, old):
    cluster.start_writable()
    cluster.stop()
    installed.install(cluster.program)
    cluster.start_writable()
    with open(cluster.at("log"), "wb", 0) as log:
        assert " -> " + VERSION in hand_over(cluster, installed, old)
        log.write(b"kept")
    assert committed(cluster, "log") == b"kept"


def test_a_cluster_that_was_never_finalized_keeps_its_format(cluster, installed,
                                                             old):
    """The last release has migrated it from the format of 0.5.0."""
    released.install_state(cluster, "e00690f1")
    cluster.start("-o", "writable")
    assert cluster.admin_json("upgrade")["format"] == 11
    with open(cluster.at("log"), "wb", 0) as log:
        for program in cluster.program, old:
            log.write(b"before ")
            hand_over(cluster, installed, program)
            assert cluster.admin_json("upgrade")["format"] == 11
        log.write(b"after")
    assert committed(cluster, "log") == b"before before after"
    cluster.admin("fsck")


def test_a_later_object_is_protected_once_finalized(
        cluster, installed, old, bucket):
    """After a rollback, the old master replays and persists the same change."""
    def save_before_another_writer(name):
        pathlib.Path(cluster.at("s3", name)).write_bytes(b"ours")
        bucket.put(name, b"theirs")

    def persisted():
        cluster.fs("persist", "/s3")
        return {key.partition("-")[0]: data for key, data in
                released.stored(bucket.s3, bucket.name).items()}

    released.install_format_11(cluster)
    cluster.start("-o", "writable,write_type=must_cache")
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint, "--writable")
    hand_over(cluster, installed, cluster.program)
    save_before_another_writer("a")
    hand_over(cluster, installed, old)
    assert persisted() == {"a": b"ours"}
    cluster.admin("fsck")
    hand_over(cluster, installed, cluster.program)
    cluster.admin("upgrade finalize")
    save_before_another_writer("b")
    assert persisted() == {"a": b"ours", "b": b"theirs", "b.conflict": b"ours"}
    save_before_another_writer("c")
    hand_over(cluster, installed, old)
    assert persisted().items() >= {("c", b"theirs"), ("c.conflict", b"ours")}
    cluster.admin("fsck")


def make_data_set(cluster):
    """Returns the size of a cache that holds half of /data/set."""
    for part in "set/a", "set/b":
        os.makedirs(os.path.join(cluster.storage, part))
        for i in range(24):
            pathlib.Path(cluster.storage, part, str(i)).write_bytes(
                os.urandom(1 << 20))
    settle(cluster.storage)
    return "worker.capacity=24M"


def test_pins_change_only_once_finalized(cluster, installed, old):
    def leave_an_exclusion():
        for command, path in (("pin", "hole"), ("unpin", "hole/file"),
                              ("unpin", "hole")):
            cluster.fs(command, "/data/" + path)

    def has_hole():
        cluster.fs("pin", "/data/hole")
        return "file" not in cluster.fs("ls", "-p", "/data/hole").stdout

    capacity = make_data_set(cluster)
    os.mkdir(os.path.join(cluster.storage, "hole"))
    pathlib.Path(cluster.storage, "hole/file").touch()
    released.install_format_11(cluster)
    cluster.start("--set", capacity)
    cluster.fs("mount", "/data", "file://" + cluster.storage)
    hand_over(cluster, installed, cluster.program)
    assert "upgrade finalize" in cluster.fs("pin", "/data/set",
                                            check=False).stderr
    leave_an_exclusion()
    assert "/data/hole/file stays excluded" in cluster.fs(
        "pin", "/data/hole").stderr
    hand_over(cluster, installed, old)
    assert has_hole() and not cluster.fs("ls", "-p", "/data/set").stdout
    cluster.admin("fsck")
    hand_over(cluster, installed, cluster.program)
    cluster.admin("upgrade finalize")
    leave_an_exclusion()
    assert not has_hole()
    assert cluster.fs_json("pin", "/data/set")["keeps"] == 16 << 20


@pytest.mark.parametrize("release", released.WORKERS)
def test_an_old_worker_keeps_no_more_than_its_part(cluster, installed, release):
    """A worker of 0.9.0 keeps no part until it is upgraded."""
    def kept_bytes():
        return worker.metrics()["acached_cache_pinned_bytes"]

    def restart_with(program):
        worker.stop()
        installed.install(program)
        worker.restart()
        cluster.wait_workers(1)

    def wait_for_the_part():
        acached.wait_for("a part is kept",
                         lambda: 14 << 20 < kept_bytes() <= 16 << 20)

    old, _ = released.program(release)
    capacity = make_data_set(cluster)
    installed.install(cluster.program)
    cluster.master_node()
    installed.install(old)
    worker = cluster.worker_node("worker", "--set", capacity)
    cluster.wait_workers(1)
    cluster.fs("mount", "/data", "file://" + cluster.storage)
    assert cluster.fs_json("pin", "/data/set")["rules"]["pin"]["partial"]
    cluster.fs("load", "/data/set", check=False)
    if release == released.RELEASE_0_9:
        acached.wait_for("the cache is full", lambda: worker.metrics()[
            "acached_cache_used_bytes"] > 17 << 20)
        assert kept_bytes() == 0
    else:
        wait_for_the_part()
    restart_with(cluster.program)
    wait_for_the_part()

    # The old worker may leave the marks of the kept files in its index.
    restart_with(old)
    cluster.fs("unpin", "/data/set")
    restart_with(cluster.program)
    acached.wait_for("the gauges are set",
                     lambda: worker.metrics()["acached_cache_used_bytes"])
    acached.wait_for("nothing is kept", lambda: kept_bytes() == 0)


@pytest.mark.auto_sync
def test_only_mounts_of_the_new_format_are_refreshed_by_default(
        cluster, installed, old):
    def synced():
        return cluster.admin_json("report")["numbers"]["sync_mounts"]

    def turn_on(**how):
        return cluster.fs("updateMount", "/early", "--option",
                          "acached.sync.interval=auto", **how)

    released.install_format_11(cluster)
    cluster.start(mountpoint=False)
    hand_over(cluster, installed, cluster.program)
    cluster.fs("mount", "/early", "file://" + cluster.storage)
    assert "upgrade finalize" in turn_on(check=False).stderr
    hand_over(cluster, installed, old)
    cluster.fs("updateMount", "/early", "--option", "acached.preload=false")
    hand_over(cluster, installed, cluster.program)
    cluster.admin("upgrade finalize")
    cluster.fs("updateMount", "/early", "--option", "acached.preload=true")
    assert synced() == 0
    cluster.fs("mount", "/late", "file://" + cluster.storage)
    assert synced() == 1
    turn_on()
    assert synced() == 2


def test_the_help_names_the_release_to_roll_back_to(cluster):
    """That is the last one that cannot read the newest format."""
    text = " ".join(cluster.run("admin", "upgrade", "--help").stdout.split())
    assert "roll back to 0.9.0." in text


def test_only_the_command_raises_the_format(cluster, installed, old):
    top = pathlib.Path(cluster.mountpoint)

    def crash_and_start(program):
        cluster.kill_tree()
        acached.clear_mounts(cluster.dir)
        installed.install(program)
        cluster.start_writable("-o", "write_type=must_cache")

    def assert_files():
        for name in ("data", "checkpointed", "link", "symlink", "journaled"):
            assert (top / name).read_bytes() == Jobs.DATA
        assert (top / "link").samefile(top / "checkpointed")

    released.install_format_11(cluster)
    crash_and_start(old)
    crash_and_start(cluster.program)
    (top / "checkpointed").write_bytes((top / "data").read_bytes())
    os.link(top / "checkpointed", top / "link")
    (top / "symlink").symlink_to("data")
    for command in ("tls require", "token create --role=gateway", "key add",
                    "key activate"):
        cluster.admin(command)
    cluster.admin("backup", os.path.join(cluster.dir, "backup"))  # a checkpoint
    (top / "journaled").write_bytes(Jobs.DATA)
    assert cluster.admin("upgrade").stdout == (
        "format 11: finalized; masters of 0.8.0 cannot read it\n"
        "a rollback to 0.9.0 is possible until `acached admin upgrade "
        "finalize` switches to the next format\n")

    crash_and_start(old)
    assert_files()
    assert len(cluster.admin_json("token list")) == 1
    cluster.admin("fsck")

    crash_and_start(cluster.program)
    assert cluster.admin("upgrade finalize").stdout == released.FINALIZED
    assert admin(cluster, old, "upgrade").stdout.startswith(
        "format %d: finalized" % released.NEWEST_FORMAT)

    # The last release has the newest format too.
    hand_over(cluster, installed, old)
    assert_files()
    for program in old, cluster.program:
        crash_and_start(program)
        assert_files()


@pytest.mark.parametrize("is_finalized", [False, True])
def test_scripts_see_the_same_status_after_the_upgrade(cluster, installed, old,
                                                       is_finalized):
    def status(program):
        return (admin(cluster, program, "upgrade").stdout,
                json.loads(admin(cluster, program, "upgrade", "--json").stdout),
                admin(cluster, program, "doctor").returncode)

    if not is_finalized:
        released.install_format_11(cluster)
    cluster.start_writable()
    before = status(old)
    assert status(cluster.program) == before
    hand_over(cluster, installed, cluster.program)
    assert status(old) == status(cluster.program) == before
    assert cluster.admin_json("upgrade finalize")["rollback_to"] is None


def test_the_command_of_a_release_finalizes_only_to_its_own_format(
        cluster, old):
    released.install_state(cluster, "8b01c33d")
    cluster.start(mountpoint=False)
    assert admin(cluster, old, "upgrade", "finalize").returncode == 0
    cluster.stop()
    cluster.program = old
    cluster.start(mountpoint=False)
    assert cluster.admin_json("upgrade")["format"] == 12


@pytest.mark.failover
def test_finalizing_waits_for_no_process_of_the_last_release(cluster,
                                                             installed):
    """It reads format 12.  tests/unit/master/test_quorum_upgrade.c has masters
    that do not."""
    def finalize():
        return masters.run("admin", "upgrade", "finalize", "--json",
                           check=False)

    def upgrade(name):
        masters[name].kill()
        masters.start(name)
        masters.wait_voters(3)

    def write(name):
        (top / "dir").mkdir()
        (top / "dir/new").write_bytes(Jobs.DATA)
        (top / "dir/new").rename(top / name)
        os.link(top / name, top / (name + ".link"))
        (top / (name + ".symlink")).symlink_to(name)
        (top / "dir").rmdir()
        masters.run("admin", "fsck")  # It compares the masters' namespaces.

    site = released_quorum.Site(cluster)
    masters, top = site.masters, pathlib.Path(site.fuse.at("d"))
    site.unpack(released.PREVIOUS_11, "stopped")
    site.start_again()
    installed.install(cluster.program)
    upgrade("second")
    upgrade("third")
    masters.transfer("second")
    masters.run("fs", "mount", "--writable", "/d", "file://" + cluster.storage)
    write("mixed")
    assert site.json("admin", "upgrade")["format"] == 11

    acached.wait_for("the masters have reported their releases",
                     lambda: finalize().returncode == 0, 30, 0.2)
    acached.wait_for("every master has logged it", lambda: all(
        released.FINALIZED_IN_LOG in pathlib.Path(node.started.log).read_text()
        for node in masters.nodes.values()))
    write("finalized")
    masters.transfer("first")
    masters.run("fs", "persist", "/d")
    for name in "mixed", "finalized":
        assert pathlib.Path(cluster.storage, name).read_bytes() == Jobs.DATA
