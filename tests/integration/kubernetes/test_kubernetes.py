"""The short form of what a job on Kubernetes must survive.  It measures no
time; test_kubernetes_upgrades.py does."""

import pytest
from kubernetes_host import has_cgroup_v2
from kubernetes_load import READERS, WRITERS, Load


def fill_node(node):
    """Returns a job that has requested all the CPU that was left."""
    taken = sum(int(c["resources"]["requests"]["cpu"].rstrip("m"))
                for pod in node.list("Pod") for c in pod["spec"]["containers"])
    cpus = int(node.get("Node", node.name)["status"]["allocatable"]["cpu"])
    return node.job(container={"resources": {"requests": {
        "cpu": "%dm" % (1000 * cpus - taken)}}}).wait_ready()


@pytest.mark.skipif(has_cgroup_v2(), reason="the Kubernetes test node is "
                    "experimental with cgroup v2; only --long runs it there")
@pytest.mark.timeout(900)
def test_a_job_survives_an_upgrade_and_a_killed_driver(own_node, bucket):
    node = own_node
    release = node.install(bucket)
    old_driver, standby = release.pod("csi"), release.pod("standby")
    # A mountpoint that is not served for 4 s loses its locks, so none is held.
    with Load(node, release.claim, bucket,
              activities=READERS + WRITERS) as load:
        filler = fill_node(node)
        release.upgrade(node.add_tag("second"))
        release.wait_ready()
        assert filler.is_ready()
        driver = release.pod("csi")
        assert driver.uid != old_driver.uid
        assert driver.image().endswith(":second")
        assert release.pod("standby").uid == standby.uid
        load.advance()

        assert driver.kill() >= 1
        load.advance()
        node.wait("the driver is back",
                  lambda: driver.restarts() and driver.is_ready())
    load.verify_storage()
