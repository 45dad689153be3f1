"""Runs the Kubernetes example, after examples/kubernetes has built acached.

The S3 server and the proxy that counts its requests run on this host.  acached
and the training (kubernetes_train.py) run in pods of the test node.
"""

import argparse
import concurrent.futures
import hashlib
import json
import os
import shutil
import sys
import time
from collections.abc import Callable
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__))), "tests", "lib"))
sys.dont_write_bytecode = True

import acached
import container_images
import kubernetes
import mainjob
import rgw
from mainjob import Problem, say
from readtree import files_of
from served import Bucket

PICTURES = 2000  # at most
SPACE = 2 << 30
LAST_EPOCH_FILE = "/tmp/last-epoch"

Line = dict[str, Any]  # a line of JSON that kubernetes_train.py prints


def checksum(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


class KubernetesJob(mainjob.MainJob):
    """The S3 server, the node, the Helm release and the training pod."""

    def __init__(self, path: str) -> None:
        super().__init__(path)
        self.node: Any = None
        self.bucket: Any = None
        self.release: Any = None
        self.pod: Any = None
        self.shown = 0.0

    def check(self) -> None:
        why = kubernetes.missing()
        if why:
            raise Problem("this machine cannot run the Kubernetes node: " + why)
        super().check()
        if "libprotobuf-c" not in container_images.run("ldd", self.program):
            raise Problem("%s was built without the CSI driver (run "
                          "./configure --enable-csi)" % self.program)

    def start(self) -> None:
        os.environ[acached.MARK] = self.mark
        self.check()
        say("starting an S3 server (Ceph's gateway)")
        server = rgw.Rgw(os.path.join(self.dir, "ceph")).start()
        self.bucket = Bucket(server, mainjob.BUCKET)
        self.upload_pictures()
        self.bucket.proxy.inject({"fault": "latency", "kind": "any",
                                  "ms": mainjob.LATENCY_MS})
        say("building the image %s, and starting a Kubernetes node" %
            kubernetes.IMAGE)
        self.node = kubernetes.TestNode(os.path.join(self.dir, "node"),
                                        self.program)
        self.node.start()

    def upload_pictures(self) -> None:
        top = mainjob.PICTURES
        names = [name for name in files_of(top) if "/" in name and
                 mainjob.is_usable(os.path.join(top, name))]
        self.names = names[::-(-len(names) // PICTURES)]
        checksums = {}
        for name in self.names:
            with open(os.path.join(top, name), "rb") as f:
                checksums[name] = checksum(f.read())
        self.bucket.put("checksums.json", json.dumps(checksums).encode())
        rgw.upload(self.bucket.s3, self.bucket.name,
                   [("pictures/" + name, os.path.join(top, name))
                    for name in self.names], 8,
                   mainjob.progress("upload to " + self.bucket.uri,
                                    len(self.names)))

    def meanwhile(self, work: Callable[[], object],
                  watch: Callable[[], object]) -> None:
        """Calls `watch` repeatedly until `work` has ended."""
        pool = concurrent.futures.ThreadPoolExecutor(1)
        future = pool.submit(work)
        pool.shutdown(wait=False)
        while not concurrent.futures.wait([future], 0.5).done:
            watch()
        future.result()

    def show(self, text: str) -> None:
        """Prints progress, at most every five seconds."""
        if time.monotonic() - self.shown >= 5:
            self.shown = time.monotonic()
            print("  " + text, flush=True)

    def install(self) -> None:
        self.release = self.node.release(self.bucket, {"master.replicas": 3})
        storage = self.release.values["storage"]
        say("helm install acached contrib/helm/acached, with storage.uri=%s "
            "and storage.secret=%s" % (storage["uri"], storage["secret"]))

        def watch() -> None:
            ready = [pod.is_ready() for pod in self.release.pods()]
            self.show("%d of %d pods are ready" % (sum(ready), len(ready)))

        self.meanwhile(self.release.install, watch)
        print(self.node.kubectl("get", "pods"), flush=True)

    def output(self) -> list[str]:
        return [line for line in self.pod.logs().splitlines(True)
                if line.startswith("{") and line.endswith("\n")]

    def position(self) -> Line:
        """Shows how far the training is.  It fails if the training has."""
        if self.pod.status()["phase"] == "Failed":
            raise Problem("the training failed:\n" + self.pod.logs()[-2000:])
        output = self.output()
        line: Line = json.loads(output[-1]) if output else \
            {"epoch": 1, "samples": 0}
        self.show(self.describe(line))
        return line

    def describe(self, line: Line) -> str:
        return "epoch %d, picture %d of %d" % (line["epoch"], line["samples"],
                                               len(self.names))

    def start_training(self) -> None:
        say("training with PyTorch in a pod that mounts the claim " +
            self.release.claim)
        self.pod = self.node.job(self.release.claim, [
            "python3", "-B", "/source/examples/kubernetes_train.py", "/data",
            LAST_EPOCH_FILE], "training",
            container={"resources": {"requests": {"cpu": "500m"}}})
        self.pod.wait_ready()
        self.node.wait("the training has begun", lambda:
                       self.position()["samples"] >= len(self.names) // 4)

    def upgrade(self) -> None:
        values = self.node.add_tag("second")
        waiting = {pod.uid: pod for component in ("master", "worker", "csi")
                   for pod in self.release.pods(component)}
        say("helm upgrade to another image, at " +
            self.describe(self.position()))

        def work() -> None:
            self.release.upgrade(values)
            self.release.wait_ready()

        def watch() -> None:
            at = self.describe(self.position())
            present = {pod["metadata"]["uid"] for pod in self.node.list("Pod")}
            for uid in set(waiting) - present:
                print("  the old %s is gone, at %s" %
                      (waiting.pop(uid).name, at), flush=True)

        self.meanwhile(work, watch)
        watch()
        if waiting:
            raise Problem("the upgrade did not replace %s" %
                          ", ".join(pod.name for pod in waiting.values()))

    def finish_training(self) -> list[Line]:
        """Returns the summaries of the epochs."""
        say("the upgrade is complete; the training finishes its epoch")
        self.pod.run("touch", LAST_EPOCH_FILE)
        self.node.wait("the training ends",
                       lambda: self.position() and self.pod.has_ended(), 900)
        self.pod.wait_succeeded()
        return [line for line in map(json.loads, self.output())
                if "checkpoint" in line]

    def verify_output(self, epochs: list[Line]) -> None:
        expected = {"run/%d.pt" % e["epoch"]: e["checkpoint"] for e in epochs}
        expected["run/log"] = checksum("".join(self.output()).encode())
        say("helm uninstall, which first persists all that the pod wrote")
        self.pod.delete()
        self.meanwhile(self.release.uninstall, lambda: self.show(
            "%d pods are left" % len(self.node.list("Pod"))))
        s3, bucket = self.bucket.s3, self.bucket.name
        for key, wanted in expected.items():
            try:
                found = s3.get_object(Bucket=bucket, Key=key)["Body"].read()
            except s3.exceptions.NoSuchKey:
                raise Problem("s3://%s/%s is missing" % (bucket, key)) from None
            if checksum(found) != wanted:
                raise Problem("s3://%s/%s differs from what the pod wrote" %
                              (bucket, key))

    def clean(self) -> None:
        if self.node:
            self.node.stop()
        super().clean()
        shutil.rmtree(os.path.join(self.dir, "node"), ignore_errors=True)


def show_table(epochs: list[Line]) -> None:
    print("\n%5s %9s %10s %8s %17s" % ("epoch", "pictures", "samples/s", "loss",
                                       "slowest read, s"))
    for e in epochs:
        print("%5d %9d %10.1f %8.3f %17.1f" % (
            e["epoch"], e["samples"], e["samples"] / e["seconds"], e["loss"],
            e["longest"]))
    print(flush=True)


def run(job: KubernetesJob) -> None:
    job.start()
    try:
        job.install()
        job.start_training()
        job.upgrade()
        epochs = job.finish_training()
        show_table(epochs)
        if any(e["samples"] != len(job.names) for e in epochs):
            raise Problem("an epoch did not have all %d pictures" %
                          len(job.names))
        gets = job.bucket.proxy.gets()
        job.verify_output(epochs)
    except (AssertionError, Problem):
        print(job.node.report(15), file=sys.stderr)
        raise
    say("the pod read %d pictures, with %d GETs to S3, and saw no error; every "
        "byte that it read or wrote was right" %
        (sum(e["samples"] for e in epochs), gets))


def main() -> int:
    mainjob.NAME = "kubernetes"
    mainjob.SPACE = SPACE
    p = argparse.ArgumentParser(prog="examples/kubernetes")
    p.add_argument("--dir")
    job = KubernetesJob(p.parse_args().dir or mainjob.default_dir())
    return mainjob.conduct(job, lambda: run(job))


if __name__ == "__main__":
    sys.exit(main())
