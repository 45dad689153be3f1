"""The Node service of the CSI driver with a cluster that is unreachable, with
stalled mountpoints, at scale, and while the driver is killed."""

import errno
import os
import random
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import acached
import csi
from acached import wait_for
from csi_volumes import FILES, Volumes, mount, mount_flags, read, write

pytestmark = [pytest.mark.skipif(os.geteuid() != 0, reason="needs root"),
              pytest.mark.long, pytest.mark.timeout(900)]


@pytest.fixture
def volumes(cluster):
    return Volumes(cluster)


def timed(function, *arguments):
    started = time.monotonic()
    return function(*arguments), time.monotonic() - started


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP])
@pytest.mark.failover
def test_an_unreachable_cluster_is_named_and_delays_no_deletion(volumes, fault):
    running = volumes.publish()
    write(running + "/new", b"closed before the outage")
    volumes.master.signal(fault)

    message, seconds = timed(volumes.refuses, "UNAVAILABLE")
    print("refused after %.1f s: %s" % (seconds, message))
    assert "unreachable" in message and volumes.cluster.master in message
    assert seconds < 30
    volumes.publish(running)
    assert volumes.stats(running)["volume_condition"]["abnormal"]

    with pytest.raises(csi.CallFailed, match="DEADLINE_EXCEEDED"):
        volumes.driver.call("NodePublishVolume", seconds=1, **volumes.request())
    waiting = volumes.new_target()
    with ThreadPoolExecutor(1) as pool:
        publish = pool.submit(volumes.refuses, "ABORTED", waiting)
        wait_for("an unpublish ends the waiting publish",
                 lambda: volumes.unpublish(waiting) or publish.done())
        publish.result()
    assert timed(volumes.unpublish, running)[1] < 8
    volumes.wait_clean()


@pytest.mark.failover
def test_stat_fails_as_the_kubelet_expects_of_a_broken_mount(volumes):
    """Otherwise it does not unmount a subPath, and the pod stays."""
    def error_of(path):
        try:
            os.stat(path)
        except OSError as e:
            return e.errno
        return None

    volumes.driver.stop()
    volumes.driver.start("--set", "fuse.leader-wait=45s")
    target, removed = volumes.publish(), volumes.publish(path="/team-a/other")
    volumes.cluster.fs("rm", "-R", "/team-a/other")
    assert wait_for("stat fails", lambda: error_of(removed)) == errno.ESTALE
    volumes.master.signal(signal.SIGKILL)
    error, seconds = timed(wait_for, "stat fails", lambda: error_of(target),
                           120)
    assert error == errno.EHOSTDOWN
    assert seconds < 44  # The kubelet does not wait as long as a pod.
    in_pod = subprocess.run(["unshare", "--pid", "--fork", "stat", target],
                            capture_output=True, text=True, check=False)
    assert "timed out" in in_pod.stderr


@pytest.mark.failover
def test_a_cancelled_publish_mounts_nothing_later(volumes):
    volumes.master.signal(signal.SIGSTOP)
    with pytest.raises(csi.CallFailed, match="DEADLINE_EXCEEDED"):
        volumes.driver.call("NodePublishVolume", seconds=2, **volumes.request())
    wait_for("the driver has noticed", lambda:
             "NodePublishVolume" in volumes.driver.log())
    volumes.master.signal(signal.SIGCONT)
    volumes.unpublish(volumes.publish())
    volumes.wait_clean()


@pytest.mark.failover
def test_a_stalled_mountpoint_affects_no_other_volume(volumes):
    stalled = [volumes.publish() for _ in range(3)]
    for pid in (stopped := volumes.processes()):
        os.kill(pid, signal.SIGSTOP)
    with ThreadPoolExecutor(61) as pool:
        stats = [pool.submit(volumes.stats, t) for t in stalled * 20]
        publish = pool.submit(volumes.refuses, "UNAVAILABLE")
        healthy = volumes.publish(path="/team-a/other")
        assert not volumes.stats(healthy)["volume_condition"]["abnormal"]
        for result in stats:
            assert "did not answer" in \
                result.result(30)["volume_condition"]["message"]
        assert "does not answer" in publish.result()
    waiting = set(acached.descendants(volumes.driver.pid)) - \
        set(volumes.processes())
    assert len([pid for pid in waiting if acached.parent_of(pid) ==
                volumes.driver.pid]) == 1
    assert timed(volumes.unpublish, stalled[0])[1] < 8

    for pid in stopped:
        os.kill(pid, signal.SIGCONT)
    wait_for("the volume recovers", lambda:
             not volumes.stats(stalled[1])["volume_condition"]["abnormal"])
    volumes.unpublish_all()
    volumes.wait_clean()


def test_a_volume_whose_token_is_revoked_is_reported_and_removed(volumes):
    target = volumes.publish()
    volumes.cluster.admin("token", "revoke", "a")
    wait_for("the volume reports it", lambda: "refuses" in
             volumes.stats(target)["volume_condition"]["message"])
    with pytest.raises(PermissionError):
        read(target, "one")
    assert "revoked" in volumes.refuses("PERMISSION_DENIED")
    volumes.unpublish(target)
    volumes.wait_clean()


def test_one_namespace_cannot_use_up_the_mountpoints(volumes):
    """Of four, it gets three.  Each fsGroup needs another mountpoint."""
    def pod(namespace, group):
        return {"capability": csi.capability(group=str(group)),
                "csi.storage.k8s.io/pod.namespace": namespace}

    csi.Standby(volumes.driver).start()
    volumes.driver.stop()
    volumes.driver.start("--set", "csi.max-mountpoints=4",
                         "--set", "metadata.cache-disk=1G")
    first, *_ = [volumes.publish(**pod("greedy", i)) for i in range(3)]
    assert any("--set=metadata.cache-disk=1G" in acached.argv_of(pid)
               for pid in volumes.processes())
    volumes.driver.stop()
    volumes.driver.restart()
    assert "namespace has 3 mountpoints" in volumes.refuses(
        "RESOURCE_EXHAUSTED", **pod("greedy", 3))
    volumes.publish(**pod("greedy", 2))
    volumes.publish(**pod("modest", 4))
    assert "limit of 4" in volumes.refuses("RESOURCE_EXHAUSTED",
                                           **pod("late", 5))

    volumes.unpublish(first)
    wait_for("its mountpoint is gone", lambda: len(volumes.mountpoints()) == 3)
    volumes.publish(**pod("greedy", 3))


def test_a_path_does_not_follow_symbolic_links(volumes):
    """The token covers the links' targets, as that of a StorageClass does."""
    token = volumes.create_token("both", "--path", "/")
    target = volumes.publish(token=token)
    for name, to in (("up", "../../team-b"), ("top", "/"), ("etc", "/etc")):
        os.symlink(to, os.path.join(target, name))
    for path in ("up", "top", "top/team-b", "etc", "up/."):
        volumes.refuses("NOT_FOUND", token=token, path="/team-a/data/" + path)


def test_a_tenant_cannot_forge_a_log_line(volumes):
    volumes.refuses("INVALID_ARGUMENT", **{"x\nforged \x1b[2J": "1"})
    wait_for("the refusal is logged", lambda: "forged" in volumes.driver.log())
    assert "\nforged" not in volumes.driver.log()
    assert "\x1b" not in volumes.driver.log()


def test_a_new_pod_gets_the_directory_that_has_the_path_now(volumes):
    old = volumes.publish()
    volumes.cluster.fs("mv", "/team-a/data", "/team-a/old")
    volumes.refuses("NOT_FOUND")
    volumes.cluster.fs("mkdir", "/team-a/data")
    assert os.listdir(volumes.publish()) == []
    assert os.listdir(old) == ["one"]


def test_an_unused_mountpoint_is_stopped_by_the_next_driver(volumes):
    csi.Standby(volumes.driver).start()
    kept, gone = volumes.publish(), volumes.publish(path="/team-a/other")
    volumes.driver.kill()
    subprocess.run(["umount", gone], check=True)
    volumes.driver.restart()
    wait_for("one mountpoint is left", lambda: len(volumes.mountpoints()) == 1)
    assert read(kept, "one") == FILES["team-a/data/one"]


def test_many_nodes_start_one_preload(volumes):
    drivers = [csi.Driver(volumes.cluster, "node%d" % i).start()
               for i in range(12)]
    wait_for("a period of ten minutes has time left",
             lambda: time.time() % 600 < 540, 90)
    with ThreadPoolExecutor(len(drivers)) as pool:
        for _ in range(2):
            list(pool.map(lambda d: volumes.publish(driver=d, preload="true"),
                          drivers))
    wait_for("the file is cached", lambda: volumes.cluster.fs_json(
        "stat", "/team-a/data/one")["cached"] == "all")
    print("requests:", sum("preloading" in d.log() for d in drivers))
    assert volumes.master.started.tail(1 << 20).count("job started") == 1


def test_a_mount_table_with_thousands_of_lines(volumes):
    tree = os.path.join(volumes.cluster.dir, "tree")
    os.mkdir(tree)
    mount("-t", "tmpfs", "--make-private", "none", tree)
    try:
        for i in range(13):  # Each round doubles the number of mounts.
            os.mkdir("%s/%d" % (tree, i))
            mount("--rbind", tree, "%s/%d" % (tree, i))
        assert len(acached.mounts_below(tree)) == 8192

        def come_and_go(_):
            target = volumes.publish(volumes.publish())
            assert not volumes.stats(target)["volume_condition"]["abnormal"]
            volumes.unpublish(target)

        with ThreadPoolExecutor(10) as pool:
            _, seconds = timed(list, pool.map(come_and_go, range(100)))
        print("100 volumes among 8,192 mounts: %.1f s" % seconds)
        assert seconds < 120
        volumes.wait_clean()
    finally:
        subprocess.run(["umount", "--lazy", tree], check=True)


def until_answered(function, *arguments, **options):
    """Repeats a call as the kubelet does."""
    end = time.monotonic() + 240
    while True:
        try:
            return function(*arguments, **options)
        except csi.CallFailed as e:
            if e.code != "UNAVAILABLE" or time.monotonic() > end:
                raise
            time.sleep(0.05)


@pytest.mark.parametrize("has_standby", [True, False])
def test_nothing_is_left_of_100_volumes_with_the_driver_killed(volumes,
                                                               has_standby):
    """Without a standby each kill breaks the volumes, so none is used then."""
    seed = random.randrange(1 << 32)
    print("seed", seed)
    rng = random.Random(seed)
    if has_standby:
        standby = csi.Standby(volumes.driver).start()
        wait_for("the standby is ready", lambda: standby.probe()[0] == 200)

    def pod(number):
        target, read_only = volumes.new_target(), number % 3 == 0
        until_answered(volumes.publish, target, readonly=read_only,
                       capability=csi.capability(group=str(number % 7)))
        (flags,) = mount_flags(target)
        assert ("ro" in flags) == read_only
        if has_standby:
            assert read(target, "one") == FILES["team-a/data/one"]
        if has_standby and not read_only:
            write("%s/pod-%d" % (target, number), b"%d" % number)
        until_answered(volumes.unpublish, target)

    # The driver dies with the thread that has started it, so this one kills.
    # Kills by time alone would stop all progress on a busy machine.
    kills = due = 0
    with ThreadPoolExecutor(4) as kubelet:
        pods = [kubelet.submit(pod, number) for number in range(100)]
        while (gone := sum(p.done() for p in pods)) < len(pods):
            time.sleep(rng.uniform(0, 0.3))
            if gone >= due:
                volumes.driver.kill()
                volumes.driver.restart()
                kills, due = kills + 1, gone + rng.randrange(8)
    for one in pods:
        one.result()
    print("kills:", kills)
    assert kills >= 3
    volumes.wait_clean()
    if has_standby:
        target = volumes.publish()
        for number in (n for n in range(100) if n % 3):
            assert read(target, "pod-%d" % number) == b"%d" % number
