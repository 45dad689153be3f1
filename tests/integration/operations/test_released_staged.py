"""The current build opens the state of released clusters with a stored link and
a staged step.  The bucket is new, so the staged upload has disappeared;
test_previous_release.py continues one that still exists.

tests/lib/released_staged.py creates the state."""

import contextlib

import pytest

import acached
import released
import released_staged as kept
import s3proxy


@pytest.mark.parametrize("release, how", [
    ("e00690f1", "stopped"), ("e00690f1", "killed"),
    pytest.param("5f0e67af", "stopped", marks=pytest.mark.full),
    ("5f0e67af", "killed"),
    pytest.param("465326dc", "stopped", marks=pytest.mark.full),
    ("465326dc", "killed"),
    pytest.param("d5188cf6", "stopped", marks=pytest.mark.full),
    ("d5188cf6", "killed"),
    pytest.param("a4345bb1", "stopped", marks=pytest.mark.full),
    ("a4345bb1", "killed"),
    ("fec39f79_11", "stopped"),
    pytest.param("fec39f79_11", "killed", marks=pytest.mark.full),
    pytest.param("fec39f79", "stopped", marks=pytest.mark.full),
    ("fec39f79", "killed")])
def test_a_released_step_is_published_in_order(cluster, rgw, release, how):
    released.install_state(cluster, release + kept.SUFFIX, how)
    cluster.start("-o", "writable")
    kept.assert_files(cluster)

    s3 = released.fill_bucket(rgw, kept.BUCKET, kept.OLD_SHARD)
    for name, target in kept.LINKS.items():
        s3.put_object(Bucket=kept.BUCKET, Key=name, Body=target)
    with contextlib.closing(s3proxy.S3Proxy(rgw.endpoint)) as proxy:
        kept.delay(proxy)
        cluster.fs("updateMount", "/s3", "--option",
                   "s3.endpoint=" + proxy.endpoint)
        acached.wait_for("retries of the delayed shard", lambda: sum(
            "delayed" in e[1] for e in proxy.log("put")) >= 3, 120, 0.2)
        released.assert_stored(s3, kept.BUCKET, kept.BEFORE)
        proxy.clear()
        cluster.fs("persist", "/s3", seconds=120)
        released.assert_stored(s3, kept.BUCKET, kept.AFTER)
        kept.assert_files(cluster)
        cluster.admin("fsck")
