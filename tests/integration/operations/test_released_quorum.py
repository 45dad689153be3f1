"""The current build opens the state and the backup of a cluster that ran a
released version and had files written to it.  Nothing is lost, and the
first leader migrates the format.

tests/lib/released_quorum.py creates the state."""

import json
import os

import pytest

import acached
import released_quorum as kept
from released import NEWEST_FORMAT, assert_same

RELEASES = ["080668f", "8b01c33d", "b4a727e6", "e00690f1", "5f0e67af",
            "465326dc", "d5188cf6", "a4345bb1", "fec39f79_11", "fec39f79"]

pytestmark = pytest.mark.parametrize("release", RELEASES)


def assert_files(site):
    for name, content in kept.files().items():
        assert (site.top / name).read_bytes() == content, name
    assert sorted(os.listdir(site.top)) == [
        "cached only", "log", "new", "new name", "pinned"]
    assert os.readlink(site.top / "new/link") == "small"
    assert os.getxattr(site.top / "new/small", "user.label") == b"cat"


@pytest.mark.parametrize("how", ["stopped", "killed"])
def test_a_released_quorum_opens_without_loss_and_persists(cluster, rgw, how,
                                                           release):
    site = kept.Site(cluster)
    archive = site.unpack(release, how)
    site.start_again()
    assert_same(json.loads((archive / "described.json").read_text()),
                site.described())
    assert_files(site)

    s3 = kept.fill_bucket(rgw)
    site.run("fs", "updateMount", "/s3", "--option",
             "s3.endpoint=" + rgw.endpoint)
    for path in ("new name", "log", "cached only", *kept.WRITTEN):
        site.run("fs", "persist", "/s3/" + path)

    def stored():
        listed = s3.list_objects_v2(Bucket=kept.BUCKET)["Contents"]
        try:
            return {o["Key"]: s3.get_object(Bucket=kept.BUCKET,
                                            Key=o["Key"])["Body"].read()
                    for o in listed}
        except s3.exceptions.NoSuchKey:  # A removal was just persisted.
            return None

    acached.wait_for("the storage has all changes",
                     lambda: stored() == kept.files(), 90, 0.5)

    with open(site.top / "exclusive", "xb") as f:
        f.write(b"new")
    site.run("fs", "persist", "/s3/exclusive")
    assert site.json("admin", "upgrade")["format"] == NEWEST_FORMAT
    (site.top / "exclusive").unlink()
    site.run("admin", "fsck")
    cluster.stop()
    site.start_again()
    assert site.json("admin", "upgrade")["finalized"]
    assert_files(site)


def test_a_released_backup_is_restored(cluster, release):
    site = kept.Site(cluster)
    archive = site.unpack(release, "stopped")
    node = acached.Node(cluster, "restored", None)
    node.start("master", "--set", "master.listen=" + kept.ADDRESSES[0],
               "--restore", str(archive / "backup"))
    described = json.loads((archive / "described.json").read_text())
    # A directory is not complete until it is compared with the storage.
    for entry in described["stat"].values():
        entry.pop("complete_ms", None)
    assert_same(described, site.described())
