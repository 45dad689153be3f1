"""The Node service of the CSI driver: publishing, unpublishing, statistics and
preloading.  After each test, nothing may be left of its volumes."""

import errno
import os
import shutil
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor

import pytest

import acached
import csi
from acached import wait_for
from csi_volumes import (FILES, Volumes, mount, mount_flags, mount_namespace,
                         read, write)

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


@pytest.fixture(scope="module")
def shared(program):
    """Its directory is a shared mount, as the kubelet's is."""
    top = tempfile.mkdtemp(prefix="ac-")
    mount("--bind", "--make-private", top, top)
    mount("--make-shared", top)
    cluster = acached.Cluster(top + "/c", program)
    try:
        yield Volumes(cluster)
    finally:
        cluster.destroy()
        acached.clear_mounts(top)
        shutil.rmtree(top)


@pytest.fixture
def volumes(shared):
    yield shared
    shared.unpublish_all()
    shared.wait_clean()


def assert_read_only(target):
    with pytest.raises(OSError) as failure:
        write(target + "/refused", b"x")
    assert failure.value.errno == errno.EROFS


def test_pods_share_a_mountpoint_and_keep_their_own_flags(volumes):
    with mount_namespace("slave") as kubelet:
        writer = volumes.publish()
        reader = volumes.publish(readonly=True, path="team-a//data/",
                                 token=volumes.token.strip())
        (flags,) = mount_flags(reader, kubelet)
        assert flags >= {"ro", "nosuid", "nodev"}
        (flags,) = mount_flags(writer, kubelet)
        assert flags >= {"rw", "nosuid", "nodev"}
        assert len(volumes.mountpoints()) == 1
        write(writer + "/new", b"written")
        assert read(reader, "new") == b"written"
        assert_read_only(reader)

        volumes.unpublish(writer)
        assert not os.path.exists(writer) and not mount_flags(writer, kubelet)
        assert read(reader, "one") == FILES["team-a/data/one"]


def test_attributes_and_capabilities_reach_the_mountpoint(volumes):
    target = volumes.publish(writeType="CACHE_THROUGH", path="/team-a/-a, b\\é")
    assert read(target, "three") == b"third file"
    write(target + "/through", b"stored")
    assert read(volumes.cluster.storage, "team-a/-a, b\\é/through") == b"stored"

    target = volumes.publish(profile="dataset", capability=csi.capability(
        "MULTI_NODE_READER_ONLY", ["noexec"], "2000"))
    assert os.stat(target + "/one").st_gid == 2000
    assert "noexec" in mount_flags(target)[0]
    assert_read_only(target)


def test_a_volume_on_a_snapshot(volumes):
    cluster = volumes.cluster
    cluster.fs("snapshot", "create", "/team-a/other", "/manifest")
    cluster.fs("snapshot", "mount", "/v1", "/manifest")
    target = volumes.publish(path="/v1", profile="dataset", readonly=True,
                             token=volumes.create_token("v1", "--path", "/v1"))
    assert read(target, "two") == FILES["team-a/other/two"]
    assert_read_only(target)


def test_repeated_and_overlapping_calls_make_one_mount(volumes):
    target = volumes.new_target()
    with ThreadPoolExecutor(6) as pool:
        list(pool.map(volumes.publish, [target, target + "/"] * 3))
        assert len(mount_flags(target)) == 1

        # The kubelet repeats the call with the Secret as it is now.
        volumes.publish(target, volumes.create_token("rotated"))
        for other in ({"readonly": True}, {"path": "/team-a/other"},
                      {"writeType": "through"}):
            assert "already has the path /team-a/data" in volumes.refuses(
                "ALREADY_EXISTS", target, **other)
        assert len(mount_flags(target)) == 1

        list(pool.map(volumes.unpublish, [target] * 6))
    assert not os.path.exists(target)


def test_a_token_reaches_only_its_own_paths(volumes):
    token = volumes.create_token("b", "--path", "/team-b")
    target = volumes.publish(token=token, path="/")
    assert os.listdir(target) == ["team-b"]
    assert read(target, "team-b/secret") == b"of team b"
    for path in ("/team-b", "/team-a/missing"):
        assert "token does not cover it" in volumes.refuses(
            "NOT_FOUND", path=path)
    assert '".."' in volumes.refuses("INVALID_ARGUMENT",
                                     path="/team-a/../team-b")
    assert "not a directory" in volumes.refuses("NOT_FOUND",
                                                path="/team-a/data/one")

    volumes.cluster.admin("token", "revoke", "b")
    assert "revoked" in volumes.refuses("PERMISSION_DENIED", token=token,
                                        path="/")
    assert os.listdir(volumes.pods) == [os.path.basename(target)]
    assert token.strip() not in volumes.driver.log()


def test_malformed_requests_are_refused(volumes):
    block = {"block": {}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}}
    for change, text in (
            ({"volume_id": ""}, "no volume ID"),
            ({"target_path": ""}, "no path"),
            ({"target_path": "pods/a"}, "absolute path"),
            ({"volume_capability": None}, "no volume capability"),
            ({"volume_capability": block}, "no block volumes"),
            ({"secrets": {}}, "nodePublishSecretRef"),
            ({"volume_context": {"pth": "/"}}, "unknown volume attribute")):
        assert text in volumes.driver.refuses(
            "INVALID_ARGUMENT", "NodePublishVolume",
            **{**volumes.request(), **change})
    for method in ("NodeUnpublishVolume", "NodeGetVolumeStats"):
        volumes.driver.refuses("INVALID_ARGUMENT", method, volume_id="v")
    for path in ("some/path", volumes.pods, volumes.new_target(), "/proc"):
        volumes.driver.refuses("NOT_FOUND", "NodeGetVolumeStats",
                               volume_id="v", volume_path=path)
    volumes.unpublish(volumes.new_target() + "/never/published")


def test_a_target_must_be_a_directory_of_its_own(volumes):
    keeper, target = volumes.publish(), volumes.new_target()
    volumes.refuses("FAILED_PRECONDITION", target + "/without parent")
    os.symlink(keeper, target)
    volumes.refuses("FAILED_PRECONDITION", target)
    volumes.unpublish(target)
    assert len(mount_flags(keeper)) == 1
    os.unlink(target)

    os.mkdir(target)
    mount("-t", "tmpfs", "none", target)
    write(target + "/foreign", b"kept")
    volumes.refuses("ALREADY_EXISTS", target)
    volumes.unpublish(target)
    assert read(target, "foreign") == b"kept"
    subprocess.run(["umount", target], check=True)


def test_unpublishing_removes_stacked_and_busy_mounts(volumes):
    target, neighbour = volumes.publish(), volumes.publish()
    with open(target + "/one", "rb"):
        mount("--bind", target, target)
        mount("-t", "tmpfs", "none", target)
        assert len(mount_flags(target)) >= 3
        assert len(mount_flags(neighbour)) == 1
        volumes.unpublish(target)
    assert not os.path.exists(target)
    assert read(neighbour, "one") == FILES["team-a/data/one"]


def test_a_mountpoint_stays_while_a_subpath_or_a_container_uses_it(volumes):
    target = volumes.publish(path="/team-a")
    subpath, inside = volumes.new_target(), volumes.new_target()
    os.mkdir(subpath)
    os.mkdir(inside)
    mount("--bind", target + "/data", subpath)
    volumes.unpublish(target)
    assert read(subpath, "one") == FILES["team-a/data/one"]

    with mount_namespace("private", "mount --bind '%s' '%s'" % (
            subpath, inside)) as container:
        volumes.unpublish(subpath)
        write("/proc/%d/root%s/late" % (container, inside), b"still served")
        assert len(volumes.mountpoints()) == 1


def test_statistics_are_those_of_statfs(volumes):
    target = volumes.publish(readonly=True)
    stats, expected = volumes.stats(target), os.statvfs(target)
    size, inodes = stats["usage"]
    assert (size["unit"], inodes["unit"]) == ("BYTES", "INODES")
    assert size["total"] == expected.f_blocks * expected.f_frsize > 0
    assert 0 < size["available"] <= size["total"]
    assert inodes["total"] == expected.f_files
    assert not stats["volume_condition"]["abnormal"]


def test_a_preload_loads_the_paths_of_the_token_once(volumes):
    def cached(path):
        return volumes.cluster.fs_json("stat", path)["cached"] == "all"

    def job_count():
        return volumes.cluster.log_text().count("job started")

    token = volumes.create_token("loader", "--path", "/team-a/other",
                                 "--read-only")
    assert not cached("/team-a/other/two")
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda _: volumes.publish(
            token=token, path="/", readOnly="True", preload="yes"), range(4)))
    wait_for("the file is cached", lambda: cached("/team-a/other/two"))
    # Two, if the calls straddle the end of a period of ten minutes.
    assert job_count() in (1, 2)


def test_volumes_whose_connection_is_lost_are_reported_and_replaced(volumes,
                                                                    tmp_path):
    program, told = tmp_path / "program", tmp_path / "told"
    program.write_text('#!/bin/sh\necho "$@" >%s\n' % told)
    program.chmod(0o755)
    volumes.driver.env["VOLUME_FAULT_PROGRAM"] = str(program)
    replaced, removed = volumes.publish(), volumes.publish()
    volumes.driver.kill()
    wait_for("the mountpoint's processes end", lambda: not volumes.processes())
    volumes.driver.restart()
    stats = volumes.stats(replaced)
    assert stats["usage"] == [] and stats["volume_condition"]["abnormal"]
    assert "recreate the pod" in stats["volume_condition"]["message"]
    assert wait_for("a report", lambda: told.exists() and told.read_text()) == \
        "report %s %s\n" % (replaced, stats["volume_condition"]["message"])

    volumes.publish(replaced)
    assert len(mount_flags(replaced)) == 1
    assert read(replaced, "one") == FILES["team-a/data/one"]
    volumes.unpublish(removed)
    assert not os.path.exists(removed)
