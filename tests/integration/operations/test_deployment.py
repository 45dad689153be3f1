"""The steps of doc/operators/deployment.md are executed in order, on six
machines."""

import runbooks
from acached import wait_for

STEPS = runbooks.load("operators/deployment.md")
TRAINERS = "node4", "node5", "node6"


def test_the_page_deploys_a_cluster_that_survives_the_loss_of_hosts(
        named_hosts, bucket, workdir, program):
    site = runbooks.Site(STEPS, named_hosts, bucket, workdir, program)
    try:
        for title in STEPS:
            site.run(title)
        assert bucket.s3.get_object(
            Bucket=bucket.name, Key="greeting")["Body"].read() == b"hello\n"
        for name in TRAINERS:
            site.read(on=name)

        # The file has two durable copies, and none in the storage.
        site.proxy.inject({"fault": "status", "kind": "put", "status": 403})
        site.on("node4").sh("echo kept >/mnt/data/pictures/late")
        wait_for("all masters vote", lambda: "joins" not in
                 site.node1.admin("quorum").stdout, 30)
        for name in "node1", "node4":
            site.on(name).kill_tree()
        assert site.on("node5").sh(
            "cat /mnt/data/pictures/late").stdout == "kept\n"
        site.read(on="node6")
    finally:
        site.close()
