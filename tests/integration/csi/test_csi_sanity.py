"""csi-sanity, the conformance suite of the Kubernetes CSI project, passes."""

import json
import os
import subprocess
import xml.etree.ElementTree as ET

import pytest

import acached
import csi
import joined

SANITY = "/opt/acached-servers/csi_sanity/csi-sanity"
# The other cases are for capabilities that the driver does not advertise.
CASES = 35
SECRETS = ("CreateVolume", "DeleteVolume", "ControllerExpandVolume",
           "ControllerValidateVolumeCapabilities", "NodePublishVolume")

pytestmark = [
    pytest.mark.long, pytest.mark.timeout(900),
    pytest.mark.skipif(os.geteuid() != 0, reason="the Node service needs root"),
    pytest.mark.skipif(not os.path.exists(SANITY),
                       reason="needs contrib/install-deps --csi-sanity")]


@pytest.mark.parametrize("delete_data", ["false", "true"])
def test_csi_sanity(cluster, workdir, delete_data):
    cluster.start_writable_nodes(1, 0)
    token = joined.token(cluster, "provisioner", "--path", "/volumes")
    driver = csi.Driver(cluster).start()
    options = {"endpoint": "unix://" + driver.socket,
               "mountdir": workdir + "/target",
               "stagingdir": workdir + "/staging",
               "junitfile": workdir + "/results.xml"}
    for name, content in (
            ("secrets", {s + "Secret": {"token": token} for s in SECRETS}),
            ("testvolumeparameters", {"path": "/volumes",
                                      "deleteData": delete_data})):
        options[name] = os.path.join(workdir, name)
        with open(options[name], "w") as f:
            json.dump(content, f)
    p = subprocess.run(
        [SANITY, "-ginkgo.no-color",
         *("-csi.%s=%s" % option for option in options.items())],
        capture_output=True, text=True, timeout=800, check=False)
    assert p.returncode == 0, p.stdout[-20000:] + p.stderr
    cases = ET.parse(options["junitfile"]).iter("testcase")
    passed = [case.get("name") for case in cases
              if case.get("status") == "passed" and "[It]" in case.get("name")]
    assert len(passed) == CASES, "\n".join(passed) + p.stdout[-300:]
    assert json.loads(cluster.fs("ls", "--json", "/volumes").stdout) == []
    acached.wait_for("no mount is left",
                     lambda: not acached.mounts_below(workdir), 60)
