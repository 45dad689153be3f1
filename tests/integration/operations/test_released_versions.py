"""The current build reads the version log of a released `acached run`, and so
tells the objects that the job knew from another writer's.

tests/lib/released_versions.py creates the state."""

import pathlib

import pytest

import released
import released_run
import released_versions as kept

BUCKET = released_run.BUCKET


@pytest.mark.root
@pytest.mark.parametrize("release", ["5f0e67af", "465326dc", "d5188cf6",
                                     "a4345bb1", "fec39f79"])
@pytest.mark.parametrize("how, is_changed", [
    ("killed", False), ("killed", True),
    pytest.param("stopped", False, marks=pytest.mark.full)])
def test_released_leftovers_replace_only_the_versions_that_they_knew(
        cluster, rgw, release, how, is_changed):
    top = pathlib.Path(cluster.dir, "kept")
    released.unpack(release + kept.SUFFIX, top)
    s3 = kept.fill_bucket(rgw)
    want = kept.SAVED
    if is_changed:
        s3.put_object(Bucket=BUCKET, Key="last/state", Body=b"foreign")
        want = released.stored(s3, BUCKET)
    with released_run.proxy_for(rgw, kept.ADDRESS) as proxy:
        task = released_run.start(
            cluster, top / how, "cd mnt; cat " + " ".join(want),
            address=kept.ADDRESS)
        same = task.communicate(timeout=120)[0] == b"".join(want.values())
        assert task.returncode == 0 and same
        assert not [e for e in proxy.log("get") if "input" in e[1]]
    found = released.stored(s3, BUCKET)
    aside = [found.pop(key) for key in list(found) if ".recovered-" in key]
    assert found == want
    assert (b"new\n" in aside) if is_changed else not aside
