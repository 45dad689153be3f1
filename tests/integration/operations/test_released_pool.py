"""The current build uses the pool of a released `acached run`, and persists the
leftovers beside it.

tests/lib/released_pool.py creates the state."""

import pathlib

import pytest

import released
import released_pool as kept
import released_run

pytestmark = pytest.mark.parametrize("release", ["d5188cf6", "a4345bb1",
                                                 "fec39f79"])


def contents(sizes):
    return {name: released.content(name, size) for name, size in sizes.items()}


def unpack(cluster, release, how):
    top = pathlib.Path(cluster.dir, "kept")
    released.unpack(release + kept.SUFFIX, top)
    for path in top.rglob("*"):
        path.touch()  # Idle files expire.
    return top / how


@pytest.mark.root
@pytest.mark.parametrize("how", ["stopped", "killed"])
def test_a_released_pool_serves_a_new_job(cluster, rgw, release, how):
    """No job of the release had this prefix, so its own cache is empty."""
    cache = unpack(cluster, release, how)
    kept.fill_bucket(rgw, kept.SAVED)
    want = contents(kept.DATA_SET | kept.SAVED)
    del want["run/step-1"]  # Its removal took it out of the pool.
    partly = released.content(kept.PARTLY, released.PARTLY_SIZE)[
        released.PARTLY_AT:][:released.PARTLY_READ]
    script = "cat %s; %s" % (" ".join("'mnt/%s'" % name for name in want),
                             kept.READ_PARTLY % kept.PARTLY)
    with released_run.proxy_for(rgw, kept.ADDRESS) as proxy:
        task = kept.start(cluster, cache, "", script, "--read-only",
                          "--option", "acached.preload=false")
        same = task.communicate(timeout=120)[0] == b"".join(
            (*want.values(), partly))
        assert task.returncode == 0 and same
        # The open checks the partly cached file by fetching its first page.
        assert [e[1:3] for e in proxy.log("get")] == [
            ["/%s/%s" % (released_run.BUCKET, kept.PARTLY), "bytes=0-131071"]]


@pytest.mark.root
@pytest.mark.parametrize("how", ["stopped", "killed"])
def test_the_leftovers_beside_a_released_pool_are_persisted(
        cluster, rgw, release, how):
    cache = unpack(cluster, release, how)
    s3 = kept.fill_bucket(rgw, kept.SAVED)
    want = contents(kept.SAVED | kept.LEFT_OVER)
    del want["run/step-1"]
    with released_run.proxy_for(rgw, kept.ADDRESS) as proxy:
        task = kept.start(cluster, cache, "/run", "cat mnt/*")
        same = task.communicate(timeout=120)[0] == b"".join(want.values())
        assert task.returncode == 0 and same
        assert not [e for e in proxy.log("get") if "best" in e[1]]
    same = released.stored(s3, released_run.BUCKET, "run/") == want
    assert same
