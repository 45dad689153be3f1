"""The driver registers with a real kubelet by itself, and stays registered."""

import os
import shutil

import pytest

from acached import Started

REGISTRY = "/var/lib/kubelet/plugins_registry"

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]


def test_the_driver_registers_again_after_each_disturbance(own_node, program):
    node = own_node
    argv = node.host.command([
        shutil.copy(program, node.dir), "--role=csi", "--master=127.0.0.1:9",
        "--state=/var/lib/driver", "--set=csi.socket=/run/plugin/csi.sock",
        "--set=host.name=node-id", "--set=csi.registration-dir=" + REGISTRY])
    driver = Started(argv, node.environment, os.path.join(node.dir, "csi.log"))
    driver.wait_ready()

    def logged(text):
        return driver.tail(1 << 20).count(text)

    def drivers():
        return [(d["name"], d["nodeID"]) for one in node.list("CSINode")
                for d in one["spec"].get("drivers") or []]

    def registers(after):
        before = logged("registered with the kubelet")
        after()
        node.wait("a registration",
                  lambda: logged("registered with the kubelet") > before)
        node.wait("the driver is listed",
                  lambda: drivers() == [("acached", "node-id")])

    node.wait("the first registration",
              lambda: logged("registered with the kubelet"))
    registers(node.restart_kubelet)
    registers(lambda: node.sh("rm %s/acached-reg.sock" % REGISTRY))

    # The kubelet refuses a driver whose own socket it cannot reach.
    node.sh("mv /run/plugin /run/away; rm %s/acached-reg.sock" % REGISTRY)
    node.wait("a refusal", lambda: logged("refused the registration"), 300)
    assert "/run/plugin/csi.sock" in driver.tail().rpartition("refused")[2]
    registers(lambda: node.sh("mv /run/away /run/plugin"))
