"""The indexed Job of doc/guides/launchers.md, whose pods share no volume."""

import json
import re
from pathlib import Path

import acached
import kubernetes
import pytest
import rgw
from kubernetes_node import has_condition
from served import Bucket

pytestmark = [pytest.mark.full, pytest.mark.timeout(900)]

SAVE = """
mkdir -p /out/tmp; echo saved >/out/tmp/shard$JOB_COMPLETION_INDEX
[ $JOB_COMPLETION_INDEX = 0 ] || exit 0
until [ -s /out/tmp/shard1 ]; do sleep 0.1; done; mv /out/tmp /out/final
"""


def test_the_pods_store_one_checkpoint(node: kubernetes.TestNode,
                                       bucket: Bucket) -> None:
    guide = Path(acached.TOP, "doc/guides/launchers.md").read_text()
    manifest, = re.findall(r"```yaml\n(.*?)```", guide, re.S)
    for old, new in (("IMAGE", kubernetes.IMAGE), ("BUCKET", bucket.name),
                     ("python, train.py", "sh, -ec, " + json.dumps(SAVE))):
        manifest = manifest.replace(old, new)
    node.secret("train", {
        "ACACHED_MEET_SECRET": "5e" * 32 + "\n",
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_ENDPOINT_URL": node.url_for_pods(bucket.proxy.endpoint),
        "AWS_ACCESS_KEY_ID": rgw.ACCESS_KEY,
        "AWS_SECRET_ACCESS_KEY": rgw.SECRET_KEY})
    node.kubectl("create", "-f", "-", stdin=manifest)

    def is_complete() -> bool:
        job = node.get("Job", "train", "default")
        assert not job["status"].get("failed")
        return has_condition(job, "Complete")

    node.wait("the Job is complete", is_complete)
    listed = bucket.server.client().list_objects_v2(Bucket=bucket.name)
    assert [o["Key"] for o in listed["Contents"] if o["Size"]] == [
        "run7/final/shard0", "run7/final/shard1"]
