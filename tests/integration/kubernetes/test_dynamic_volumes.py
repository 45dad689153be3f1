"""The chart's StorageClass and controller on the real node.

The provisioner sidecar's image is not available, so the test makes the calls
and the PersistentVolume that the sidecar would.
"""

import base64
import os

import csi
import kubernetes
import pytest

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

PREFIX = "csi.storage.k8s.io/"
MIB = 1 << 20


class Sidecar:
    def __init__(self, node, release, directory):
        self.node = node
        self.storage_class = node.get("StorageClass", release.driver)
        self.parameters = self.storage_class["parameters"]
        pod = node.wait("the controller is ready", lambda: next((
            pod for pod in release.pods("controller")
            for c in pod.status().get("containerStatuses", [])
            if c["name"] == "controller" and c["ready"]), None))
        spec = pod.get()["spec"]
        self.account = "system:serviceaccount:%s:%s" % (
            pod.namespace, spec["serviceAccountName"])
        sidecar = spec["containers"][pod.containers.index("provisioner")]
        address = dict(a.split("=") for a in sidecar["args"])["--csi-address"]
        mount, = (m for m in sidecar["volumeMounts"]
                  if m["mountPath"] == os.path.dirname(address))
        # The real path is too long for a socket's address.
        self.socket = directory + "/csi.sock"
        os.symlink(node.path(
            "/var/lib/kubelet/pods/%s/volumes/kubernetes.io~empty-dir/%s/%s" % (
                pod.uid, mount["name"], os.path.basename(address))),
            self.socket)

    def reference(self, use):
        return {field: self.parameters["%s%s-secret-%s" % (PREFIX, use, field)]
                for field in ("name", "namespace")}

    def token(self, use):
        """Reads the Secret with the rights of the controller's pod."""
        secret = self.reference(use)
        return base64.b64decode(self.node.kubectl(
            "--as", self.account, "get", "secret", "-n", secret["namespace"],
            secret["name"], "-o", "jsonpath={.data.token}")).decode()

    def call(self, method, use="provisioner", **request):
        token = self.node.wait("the Secret has a token",
                               lambda: self.token(use))
        return csi.call(self.socket, method, secrets={"token": token},
                        **request)

    def provision(self, name, size):
        """Creates the volume and the claim `name`.  Returns the volume's ID."""
        volume = self.call(
            "CreateVolume", name=name, volume_capabilities=[csi.capability()],
            capacity_range={"required_bytes": size},
            parameters={key: value for key, value in self.parameters.items()
                        if not key.startswith(PREFIX)})["volume"]
        driver = csi.call(self.socket, "GetPluginInfo")["name"]
        assert driver == self.storage_class["provisioner"]
        both = {"accessModes": ["ReadWriteMany"],
                "storageClassName": self.storage_class["metadata"]["name"]}
        self.node.create("PersistentVolume", name, spec={
            **both, "capacity": {"storage": volume["capacity_bytes"]},
            "csi": {"driver": driver, "volumeHandle": volume["volume_id"],
                    "nodePublishSecretRef": self.reference("node-publish"),
                    "volumeAttributes": {
                        **volume["volume_context"],
                        "storage.kubernetes.io/csiProvisionerIdentity": "1"}}})
        self.node.create("PersistentVolumeClaim", name, spec={
            **both, "volumeName": name,
            "resources": {"requests": {"storage": size}}})
        return volume["volume_id"]


def test_a_claim_of_the_class_is_used_and_deleted(own_node, bucket, workdir):
    node = own_node
    release = node.release(bucket, {"storageClass": {
        "enabled": True, "writeType": "must_cache"}})
    release.install(wait=False)  # The sidecar never starts.
    release.wait_ready()
    sidecar = Sidecar(node, release, workdir)
    with pytest.raises(AssertionError, match="forbidden"):
        sidecar.token("node-publish")
    volume_id = sidecar.provision("pvc-1", 8 * MIB)
    release.acached("fs", "mkdir", "/volumes/of-another-team")

    job = node.job("pvc-1", image=kubernetes.IMAGE, spec={
        "securityContext": {"runAsUser": 1000}}).wait_ready()

    def size():
        return int(job.sh("df -B1 --output=size /data").split()[-1])

    assert size() == 8 * MIB
    job.sh("echo hello >/data/file; ln -s ../of-another-team /data/link")
    assert job.sh("acached fs ls /data/file")
    for path in "/data/link/", "acached:/volumes/of-another-team":
        job.sh("! acached fs touch %s/x" % path)
    assert "quota" in job.sh("! dd if=/dev/zero of=/data/big bs=1M count=12 "
                             "conv=fsync 2>&1; rm /data/big /data/link")
    sidecar.call("ControllerExpandVolume", "controller-expand",
                 volume_id=volume_id,
                 capacity_range={"required_bytes": 16 * MIB})
    node.wait("the pod sees the new size", lambda: size() == 16 * MIB)
    job.sh("dd if=/dev/zero of=/data/big bs=1M count=12 conv=fsync")
    job.delete()

    sidecar.call("DeleteVolume", volume_id=volume_id)
    stored = bucket.s3.list_objects_v2(Bucket=bucket.name)["Contents"]
    assert {o["Key"]: o["Size"] for o in stored} == {
        "volumes/pvc-1/file": 6, "volumes/pvc-1/big": 12 * MIB}
