"""The current build opens the state of released clusters with a lost file, held
changes, a snapshot and an hf:// mount, and the cache of their `acached run`.

tests/lib/released_held.py and released_run.py create the state."""

import contextlib
import errno
import json
import os
import pathlib

import pytest

import acached
import hub
import released
import released_held as kept
import released_run
from released import stored

RELEASES = ["b4a727e6", "e00690f1", "5f0e67af", "465326dc", "d5188cf6",
            "a4345bb1", "fec39f79"]

pytestmark = pytest.mark.parametrize("how", ["stopped", "killed"])


def contents(sizes, prefix=""):
    return {name: released.content(name, size) for name, size in sizes.items()
            if name.startswith(prefix)}


def assert_as_released(site):
    # A new leader first expects every worker back.
    acached.wait_for("the loss is known", lambda: site.cluster.fs_json(
        "recover", "--dry-run", "/s3")["lost"], 120, 0.5)
    old = json.loads((site.kept / "described.json").read_text())
    new = site.described()
    for described in old, new:
        described["recovery"].sort(key=lambda change: change["path"])
    released.assert_same(old, new)
    with pytest.raises(OSError) as e:
        (site.top / "s3" / kept.LOST).read_bytes()
    assert e.value.errno == errno.EIO


def assert_the_hub_keeps_its_commit(site):
    with contextlib.closing(hub.Hub()) as mock:
        kept.fill_hub(mock)
        mock.push(kept.REPOSITORY, {"unread/tokens": b"a later commit"})
        site.cluster.fs("updateMount", "/hub", "--option",
                        "hf.endpoint=" + mock.url)
        for name, content in contents(kept.MODEL).items():
            assert (site.top / "hub" / name).read_bytes() == content, name


def assert_the_manifest_is_read(site):
    site.cluster.fs("snapshot", "verify", "/s3/" + kept.MANIFEST)
    site.cluster.fs("snapshot", "mount", "/again", "/s3/" + kept.MANIFEST)
    for name, content in contents(kept.STORED, "set/").items():
        for mount in "v1", "again":
            path = site.top / mount / name.removeprefix("set/")
            assert path.read_bytes() == content, path


@pytest.mark.parametrize("release", [*RELEASES, "fec39f79_11"])
def test_a_cluster_with_held_changes_opens_without_loss(
        cluster, rgw, release, how):
    top = pathlib.Path(cluster.dir, "kept")
    released.unpack(release + kept.SUFFIX, top)
    site = kept.Site(cluster, top / how)
    site.start()
    site.assert_cached()
    assert_the_hub_keeps_its_commit(site)

    s3 = kept.fill_bucket(rgw)
    s3.put_object(Bucket=kept.BUCKET, Key=kept.MANIFEST,
                  Body=(site.kept / "manifest").read_bytes())
    cluster.fs("updateMount", "/s3", "--option", "s3.endpoint=" + rgw.endpoint)
    assert_as_released(site)
    assert_the_manifest_is_read(site)
    cluster.fs("persist", "/s3/" + kept.UNPERSISTED, seconds=120)
    assert stored(s3, kept.BUCKET, kept.UNPERSISTED) == {
        kept.UNPERSISTED: kept.CACHED["s3/" + kept.UNPERSISTED]}

    assert cluster.admin("upgrade").stdout == released.FINALIZED
    run, before = site.top / "s3/run", contents(kept.STORED, "run/")
    assert sorted(os.listdir(run)) == ["latest", "new name", "step-2"]
    assert stored(s3, kept.BUCKET, "run/") == before

    assert cluster.fs_json("recover", "--force", "/s3")["lost"] == 1
    for name, content in before.items():
        assert (site.top / "s3" / name).read_bytes() == content, name
    (latest,) = run.glob(".recovered-*/latest.kept")
    assert latest.read_bytes() == kept.LATEST
    cluster.admin("fsck")


@pytest.mark.root
@pytest.mark.parametrize("release", RELEASES)
def test_a_run_persists_what_a_released_run_has_left(
        cluster, rgw, release, how):
    top = pathlib.Path(cluster.dir, "kept")
    released.unpack(release + released_run.SUFFIX, top)
    s3 = released_run.fill_bucket(rgw)
    want = contents(released_run.STORED | released_run.WRITTEN)
    with released_run.proxy_for(rgw) as proxy:
        task = released_run.start(cluster, top / how, "cd mnt; cat " + " ".join(
            "'%s'" % name for name in want))
        same = task.communicate(timeout=120)[0] == b"".join(want.values())
        assert task.returncode == 0 and same
        assert not [e for e in proxy.log("get") if "input" in e[1]]
    same = stored(s3, released_run.BUCKET) == want
    assert same
