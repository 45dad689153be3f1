"""A job with open files and a lock sees no error, and a pause of at most 10 s,
whatever happens to the image, a pod of the chart, or the kubelet."""

import contextlib
import json
import signal

import acached
import kubernetes
import pytest
from kubernetes_load import INPUTS, READERS, WRITERS, Load

pytestmark = [pytest.mark.long, pytest.mark.failover, pytest.mark.timeout(1200)]

VALUES = {"master.replicas": 3}
MAX_PAUSE_S = 10
ROLLING = ("master", "worker", "csi")


@pytest.fixture
def job(node, release, shared_bucket):
    """`with job() as load` runs a job, and then judges it."""
    @contextlib.contextmanager
    def run(max_pause=MAX_PAUSE_S, **options):
        release.wait_ready()
        with Load(node, release.claim, shared_bucket, **options) as load:
            yield load
        assert load.pause <= max_pause
        load.verify_storage()
        node.delete_jobs()
        node.wait("no mountpoint is left", lambda: not [
            where for where, kind in node.mounts() if kind == "fuse.acached"])

    yield run
    node.delete_jobs()


def images(release):
    return {pod.image() for component in ROLLING
            for pod in release.pods(component)}


def serves(pod):
    """Whether a fuse process runs in the pod."""
    return any("--child=fuse" in acached.argv_of(pid) for pid in pod.pids())


def wait_until_serving(release, component):
    other = {"csi": "standby", "standby": "csi"}[component]
    release.node.wait("only the %s pod serves" % component, lambda: (
        any(map(serves, release.pods(component))) and
        not any(map(serves, release.pods(other)))), 400)
    # The standby is not ready without a driver.
    return release.pod("csi") if component == "csi" else None


def wait_for_leader(release):
    """Returns its pod, once the other two masters follow it."""
    def find():
        try:
            masters = json.loads(
                release.acached("admin", "quorum", "--json"))["masters"]
        except AssertionError:
            return None
        masters.sort(key=lambda master: master["role"])
        return [m["role"] for m in masters] == \
            ["follower", "follower", "leader"] and masters[2]["address"]

    release.wait_ready()
    name = release.node.wait("a leader has two followers", find).split(".")[0]
    return next(pod for pod in release.pods("master") if pod.name == name)


def check_new_pod(node, release, load):
    """A further pod can mount the volume, and leave without harm to the job."""
    pod = node.job(release.claim, ["ls", "/data/" + load.name])
    assert pod.wait_succeeded().split() == ["input", "output"]
    pod.delete()
    load.advance()


def test_masters_do_not_try_the_socket_of_their_nodes_worker(release, job):
    """Their pods do not have it, so each attempt would fail a persist call."""
    def attempts():
        return sum(pod.logs().count("worker/sock: No such file")
                   for pod in release.pods("master"))

    before = attempts()
    with job() as load:
        load.advance(steps=20)
    assert attempts() == before


def test_upgrade_and_rollback(node, release, job):
    standby = release.pod("standby")
    with job() as load:
        release.upgrade(node.add_tag("second"))
        release.wait_ready()
        assert images(release) == {kubernetes.REPOSITORY + ":second"}
        wait_until_serving(release, "csi")
        check_new_pod(node, release, load)

        release.rollback()
        release.wait_ready()
        assert images(release) == {kubernetes.IMAGE}
        wait_until_serving(release, "csi")
        check_new_pod(node, release, load)
    assert release.pod("standby").uid == standby.uid
    assert standby.restarts() == 0


@pytest.mark.parametrize("grace", [None, 0], ids=["orderly", "forced"])
def test_the_pod_of_the_driver_is_deleted(node, release, job, grace):
    with job() as load:
        for _ in range(2):
            wait_until_serving(release, "csi").delete(grace=grace)
            load.advance()
        wait_until_serving(release, "csi")
        check_new_pod(node, release, load)


def test_the_driver_is_killed_repeatedly(node, release, job):
    """The kubelet waits 10 s before the second restart, and 20 s before the
    third, so the driver's return cannot be what ends the pause."""
    with job() as load:
        for _ in range(3):
            driver = wait_until_serving(release, "csi")
            restarts = driver.restarts()
            assert driver.kill() >= 3  # the driver, a supervisor, its child
            load.advance()
            node.wait("the driver restarts",
                      lambda: driver.restarts() > restarts)
        wait_until_serving(release, "csi")
        check_new_pod(node, release, load)
    driver.delete()  # Its successor starts without a backoff.


def test_the_pod_of_the_worker_is_deleted(node, release, job, shared_bucket):
    """Its successor has another address, and the same cache."""
    with job() as load:
        load.advance(steps=INPUTS)
        shared_bucket.proxy.reset()
        for _ in range(4):
            old = release.pod("worker")
            address = old.ip()
            old.delete()
            release.wait_ready()
            assert release.pod("worker").ip() != address
            load.advance(steps=INPUTS)
        check_new_pod(node, release, load)
        fetched = [entry[1] for entry in shared_bucket.proxy.log("get")]
        # A file that was being written may have to be fetched again.
        assert not [key for key in fetched if "/input/" in key]


def test_the_pod_of_the_leader_is_deleted(node, release, job):
    with job() as load:
        for _ in range(2):
            wait_for_leader(release).delete()
            load.advance()
        wait_for_leader(release)
        check_new_pod(node, release, load)


def test_all_masters_return_with_new_addresses(node, release, job):
    """Nothing is served without a quorum, so the pause is as long as the pods
    take to return."""
    with job(max_pause=120, activities=READERS + WRITERS) as load:
        wait_for_leader(release)
        worker, old = release.pod("worker"), release.pods("master")
        addresses = {pod.ip() for pod in old}
        for pod in old:
            pod.delete(wait=False)
        node.wait("the masters are gone",
                  lambda: all(pod.is_gone() for pod in old))
        wait_for_leader(release)
        assert not addresses & {pod.ip() for pod in release.pods("master")}
        load.advance()
        check_new_pod(node, release, load)
        assert release.pod("worker").uid == worker.uid
        assert worker.restarts() == 0


@pytest.mark.parametrize("how", ["delete", "kill"])
def test_the_standby_and_then_the_driver_are_replaced(node, release, job, how):
    """Afterwards, no process that first held the mountpoint is left."""
    with job() as load:
        for component in ("standby", "csi"):
            wait_until_serving(release, "csi")
            old = release.pod(component)
            restarts = old.restarts()
            if how == "delete":
                old.delete()
            else:
                assert old.kill()
                node.wait("it restarts", lambda: old.restarts() > restarts)
            release.wait_ready()
            load.advance()
        check_new_pod(node, release, load)


@pytest.mark.parametrize("fault", ["crashes", "absent"])
def test_an_upgrade_to_a_broken_image_is_rolled_back(node, release, job, fault):
    values = {"image.tag": fault} if fault == "absent" else \
        node.add_tag(fault, b"#!/bin/sh\nexit 1\n")
    with job() as load:
        assert "pre-upgrade" in release.upgrade(values, "--timeout=20s",
                                                fails=True)
        assert images(release) == {kubernetes.IMAGE}
        node.delete("Job", "acached-image")
        release.rollback()

        release.upgrade({**values, "worker.maxSurge": 1}, "--no-hooks",
                        wait=False)
        driver = node.wait("the driver has the new image", lambda: next(
            (pod for pod in release.pods("csi")
             if pod.image().endswith(fault)), None))
        if fault == "absent":
            driver.wait_event("ErrImageNeverPull")
        else:
            node.wait("the driver crashes", lambda: driver.restarts() >= 2)
        wait_until_serving(release, "standby")
        load.advance()

        release.rollback(wait=False)
        release.wait_ready()
        assert images(release) == {kubernetes.IMAGE}
        wait_until_serving(release, "csi")
        check_new_pod(node, release, load)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_the_kubelet_restarts(node, release, job, number):
    with job() as load:
        node.stop_kubelet(number)
        load.advance()
        node.start_kubelet()
        check_new_pod(node, release, load)


def test_the_driver_is_killed_while_the_kubelet_is_down(node, release, job):
    with job() as load:
        driver = wait_until_serving(release, "csi")
        node.stop_kubelet()
        assert driver.kill() >= 3
        wait_until_serving(release, "standby")
        load.advance()
        node.start_kubelet()
        wait_until_serving(release, "csi")
        check_new_pod(node, release, load)
