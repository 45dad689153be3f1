"""Workers list the directories of a large tree for the leader."""

import acached

DIRS = 120
LISTS = 'acached_ufs_calls_total{kind="list"}'


def test_workers_list_a_tree_for_the_leader(cluster, bucket):
    keys = {"d%03d/f" % i for i in range(DIRS)}
    for key in keys:
        bucket.put(key, key.encode())
    master = cluster.master_node("--set", "master.http=127.0.0.1:0")
    workers = [cluster.worker_node(name) for name in ("w1", "w2")]
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    cluster.wait_workers(2)

    def walk():
        """Returns the listings of the leader, and those of each worker."""
        def counts():
            return [master.metrics("master")[LISTS],
                    *(w.metrics()[LISTS] for w in workers)]
        before = counts()
        cluster.fs("loadMetadata", "-R", "-F", "/s3")
        return [b - a for a, b in zip(before, counts())]

    acached.wait_for("a walk that the workers make alone",
                     lambda: walk()[0] <= 1)
    bucket.put("d007/new", b"new")
    bucket.s3.delete_object(Bucket=bucket.name, Key="d008/f")
    bucket.put("d008/other", b"other")
    by_leader, *by_workers = walk()
    assert 1 <= by_leader < DIRS // 4  # It confirms that d008/f is gone.
    assert min(by_workers) > DIRS // 4
    shown = cluster.fs("ls", "-R", "/s3").stdout.split()
    assert {w[len("/s3/"):] for w in shown if w.count("/") == 3} == (
        keys - {"d008/f"} | {"d007/new", "d008/other"})
