"""Upgrades from the real binary of the last release, and rollbacks to it.
Every change must keep these tests passing."""

import json
import os
import pathlib
import subprocess

import pytest

import acached
import released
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


@pytest.mark.parametrize("direction", ["upgrade", "rollback", "migration"])
def test_a_staged_step_survives_a_handover(cluster, installed, old, bucket,
                                           direction):
    def staging_requests():
        return [e for e in bucket.proxy.log("put")
                if released_staged.STAGED in e[1] and "partNumber" in e[1]]

    if direction == "migration":
        released.install_format_11(cluster)
    cluster.start("-o", "writable")
    if direction == "rollback":
        hand_over(cluster, installed, cluster.program)
    released_staged.stage_a_step(cluster, bucket.s3, bucket.name, bucket.proxy)
    before = len(staging_requests())
    hand_over(cluster, installed,
              old if direction == "rollback" else cluster.program)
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


def test_a_later_object_is_protected_once_migrated(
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
    save_before_another_writer("a")
    hand_over(cluster, installed, cluster.program)
    save_before_another_writer("b")
    assert persisted() == {"a": b"theirs", "a.conflict": b"ours",
                           "b": b"theirs", "b.conflict": b"ours"}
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


def test_pins_change_with_the_migration(cluster, installed, old):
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
    leave_an_exclusion()
    hand_over(cluster, installed, cluster.program)
    assert has_hole()
    leave_an_exclusion()
    assert not has_hole()
    assert cluster.fs_json("pin", "/data/set")["keeps"] == 16 << 20


def test_an_old_worker_keeps_no_more_than_its_part(cluster, installed, old):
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

    capacity = make_data_set(cluster)
    installed.install(cluster.program)
    cluster.master_node()
    installed.install(old)
    worker = cluster.worker_node("worker", "--set", capacity)
    cluster.wait_workers(1)
    cluster.fs("mount", "/data", "file://" + cluster.storage)
    assert cluster.fs_json("pin", "/data/set")["rules"]["pin"]["partial"]
    cluster.fs("load", "/data/set", check=False)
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
        cluster, installed):
    def synced():
        return cluster.admin_json("report")["numbers"]["sync_mounts"]

    released.install_format_11(cluster)
    cluster.start(mountpoint=False)
    cluster.fs("mount", "/early", "file://" + cluster.storage)
    hand_over(cluster, installed, cluster.program)
    cluster.fs("updateMount", "/early", "--option", "acached.preload=true")
    assert synced() == 0
    cluster.fs("mount", "/late", "file://" + cluster.storage)
    assert synced() == 1
    cluster.fs("updateMount", "/early", "--option",
               "acached.sync.interval=auto")
    assert synced() == 2


def test_the_help_names_the_release_to_roll_back_to(cluster):
    text = " ".join(cluster.run("admin", "upgrade", "--help").stdout.split())
    assert "roll back to %s." % VERSION in text


def test_the_last_release_replays_a_migrated_journal(cluster, installed, old):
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

    crash_and_start(old)
    assert_files()
    assert len(cluster.admin_json("token list")) == 1
    cluster.admin("fsck")

    crash_and_start(cluster.program)
    assert admin(cluster, old, "upgrade").stdout.startswith(
        "format %d: finalized" % released.NEWEST_FORMAT)

    # The last release has the newest format too.
    hand_over(cluster, installed, old)
    assert_files()
    for program in old, cluster.program:
        crash_and_start(program)
        assert_files()


def test_scripts_see_the_same_status_after_the_upgrade(cluster, installed, old):
    def status(program):
        return (admin(cluster, program, "upgrade").stdout,
                json.loads(admin(cluster, program, "upgrade", "--json").stdout),
                admin(cluster, program, "doctor").returncode)

    cluster.start_writable()
    before = status(old)
    assert status(cluster.program) == before
    hand_over(cluster, installed, cluster.program)
    assert status(old) == status(cluster.program) == before
    assert cluster.admin_json("upgrade finalize")["rollback_to"] is None


def test_the_status_says_whether_the_cluster_is_finalized(cluster, installed):
    released.install_format_11(cluster)
    cluster.start(mountpoint=False)
    first, second = cluster.admin("upgrade").stdout.splitlines()
    assert first == "format 11: not finalized"
    assert second.startswith("a rollback to 0.9.0 is possible until ")
    assert second.endswith(" leads")
    status = cluster.admin_json("upgrade")
    assert (status["finalized"], status["rollback_to"]) == (False, "0.9.0")
    assert "format 12 is not finalized" in cluster.admin(
        "doctor", check=False).stdout

    hand_over(cluster, installed, cluster.program)
    assert cluster.admin("upgrade").stdout == released.FINALIZED
    status = cluster.admin_json("upgrade")
    assert (status["finalized"], status["rollback_to"]) == (True, None)


def test_a_leader_of_the_last_release_can_be_finalized(cluster, installed):
    released.install_format_11(cluster)
    cluster.start(mountpoint=False)
    assert cluster.admin("upgrade finalize").stdout == released.FINALIZED
