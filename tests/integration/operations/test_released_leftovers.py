"""The leftovers of every release are judged by what that release has logged
(doc/guides/leftover-writes.md), and its cached files give hits.

tests/lib/released_leftovers.py creates the state."""

import re
import shutil
import subprocess
import threading

import pytest

import acached
import released_leftovers as kept
from amazon_s3 import AmazonS3
from user_hosts import UID, UserHosts

pytestmark = pytest.mark.root
full = pytest.mark.full

COMMITS = {"0.4.0": "b4a727e6", "0.5.0": "e00690f1", "0.6.0": "5f0e67af",
           "0.7.0": "465326dc", "0.8.0": "d5188cf6", "0.9.0": "a4345bb1",
           "0.10.0": "fec39f79"}
WARNING = "another writer has added, changed or removed"
SAVED = {"added/model": "added", "first/model": "best/model",
         "last/exclusive": "exclusive", "last/extra": "extra",
         "last/model": "new", "last/state": "next/state"}


@pytest.fixture
def node(cluster):
    with kept.HeldS3() as s3:
        yield kept.Node(cluster, s3)


@pytest.fixture
def other():
    with AmazonS3() as s3:
        yield s3


def cases(names, *rows, ci):
    """Each row begins with releases.  CI runs only the cases in `ci`."""
    def case(*values):
        return pytest.param(*values, marks=() if values[:2] in ci else full)

    return pytest.mark.parametrize(names, [
        case(release, *more) for releases, *more in rows
        for release in releases.split()])


def files(node):
    return {re.sub(r"(recovered|conflict)-[0-9a-f]+", r"\1-ID", key):
            node.s3.get(key).decode()
            for key in node.s3.keys() if not key.endswith("/")}


def restore(node, release, job, change=""):
    """Another writer makes the change: +KEY writes an object after the kill,
    <KEY one before it, and -KEY removes one.  Returns the bucket's files."""
    node.restore(COMMITS[release], job)
    if change:
        date = node.ended + (30 if change[0] == "+" else -30)
        node.s3.change(change[1:], None if change[0] == "-" else
                       node.s3.new_object(b"other")._replace(modified=date))
    return files(node)


def assert_applied(node, want):
    assert node.run("cd data; cat " + " ".join(
        name.replace("-ID", "-*") for name in want)) == "".join(want.values())
    assert files(node) == want
    assert WARNING not in node.errors
    assert not list(node.cache.glob("*/*/unpersisted"))


def assert_set_aside(node, before, contents):
    node.run("true")
    after = files(node)
    aside = [after.pop(key) for key in list(after) if ".recovered-ID" in key]
    assert (after, sorted(aside)) == (before, contents)
    assert WARNING in node.errors


@cases(
    "release, change, more",
    (" ".join(COMMITS), "", {}),
    # These logged no versions, so only an object's date can tell.
    ("0.4.0 0.5.0", "<last/model", {}),
    ("0.4.0 0.5.0", "<last/extra", {}),
    # A conflict drops the removals that wait for its file.
    ("0.4.0 0.5.0", "<last/exclusive", {
        "last/exclusive": "other", "last/exclusive.conflict-ID": "exclusive",
        "old/model": "old/model", "stale": "stale"}),
    ("0.4.0 0.5.0", "-stale", {}),
    # These did not log what else a directory had.
    ("0.4.0 0.5.0 0.6.0", "+last/other", {"last/other": "other"}),
    ci=[("0.4.0", ""), ("0.5.0", "<last/exclusive"), ("0.9.0", ""),
        ("0.10.0", "")])
def test_a_released_save_is_stored(node, release, change, more):
    restore(node, release, kept.save, change)
    assert_applied(node, SAVED | more)


@cases("release", ("0.4.0 0.5.0",), ci=[("0.5.0",)])
def test_the_old_format_outlasts_a_kill_after_the_migration(node, release):
    """Judged as a job of format 12, the whole save would be set aside."""
    restore(node, release, kept.save, "<last/model")
    asked, killed = threading.Event(), threading.Event()

    def hold(_):
        asked.set()
        killed.wait()

    node.s3.before = hold
    task = node.start("true")
    try:
        acached.wait_for("the migrated master serves", asked.is_set, 60)
        assert list(node.cache.glob("*/*/old-format"))
    finally:
        node.cluster.kill_tree()
        killed.set()
        task.communicate()
    assert_applied(node, SAVED)


@cases(
    "release, change",
    (" ".join(COMMITS), "+last/model"),
    ("0.4.0 0.5.0", "+old/model"),
    ("0.6.0 0.9.0 0.10.0", "<last/model"),
    ("0.6.0 0.9.0 0.10.0", "<last/exclusive"),
    ("0.6.0 0.9.0 0.10.0", "-stale"),
    ("0.7.0 0.8.0 0.9.0 0.10.0", "+last/other"),
    ci=[("0.5.0", "+last/model"), ("0.6.0", "<last/model"),
        ("0.10.0", "<last/model")])
def test_a_released_save_is_set_aside(node, release, change):
    assert_set_aside(node, restore(node, release, kept.save, change),
                     ["added", "exclusive", "extra", "new"])


@cases("release", ("0.4.0 0.5.0 0.6.0 0.9.0 0.10.0",), ci=[("0.5.0",)])
def test_an_unrecorded_copy_of_a_release_is_not_another_writers(node, release):
    """Releases before 0.6.0 did not tag the copies of a directory's move."""
    assert restore(node, release, kept.swap)["last/model"] == "next/model"
    assert_applied(node, {"last/model": "next/model",
                          "last/state": "next/state"})


@cases(
    "release, change, is_applied",
    ("0.4.0 0.5.0", "-2/model", True),
    ("0.6.0 0.8.0 0.9.0 0.10.0", "-2/model", False),
    ("0.5.0 0.6.0", "+4/model", True),
    ("0.8.0 0.9.0 0.10.0", "+4/model", False),
    ci=[("0.6.0", "+4/model")])
def test_a_released_job_has_continued_elsewhere(node, release, change,
                                                is_applied):
    before = restore(node, release, kept.rotate, change)
    if is_applied:
        before.pop("2/model", None)
        assert_applied(node, before | {"3/model": "new"})
    else:
        assert_set_aside(node, before, ["new"])


@full
def test_released_leftovers_of_an_unknown_server_wait(node, other):
    restore(node, "0.4.0", kept.lab_profile)
    node.use_profiles(default=other.endpoint, lab=node.s3.endpoint)
    assert node.run("ls data") == ""
    assert "--adopt-writes" in node.errors
    node.env["AWS_PROFILE"] = "lab"
    node.run("true", kept.BUCKET + " --adopt-writes")
    assert (files(node), other.keys()) == ({"x": "new"}, [])


@full
def test_released_leftovers_of_the_only_server_are_persisted(node):
    restore(node, "0.4.0", kept.default_profile)
    node.use_profiles(default=node.s3.endpoint, same=node.s3.endpoint)
    (node.dir / "source").mkdir()
    assert node.run("cat data/x",
                    "--ufs source in -o ro " + kept.BUCKET) == "new"
    assert files(node) == {"x": "new"}


def gets(node):
    return sum(q.operation == "get" for q in node.s3.requests)


@full
def test_a_released_cache_gives_hits(node, other):
    restore(node, "0.4.0", kept.read_with_profile)
    node.renew()
    node.use_profiles(default=node.s3.endpoint, other=other.endpoint)
    for _ in range(2):
        assert node.run("cd data; cat d/f; ls; stat -c %a d/f") == "d/fd\n644\n"
    assert not gets(node)


@full
@pytest.mark.parametrize("prefix, name", [("d", "f"), ("", "d/f")],
                         ids=["slot", "pool"])
def test_the_cache_of_release_0_8_gets_times(node, prefix, name):
    """Some servers keep an ETag when the content changes."""
    options = "--ufs s3://bucket/%s data --read-only" % prefix
    restore(node, "0.8.0", kept.read)
    node.renew()
    if not prefix:
        assert node.run("cat data/" + name, options) == "d/f" and not gets(node)
    old = node.s3.objects["d/f"]
    node.s3.change("d/f", old._replace(data=b"new", modified=old.modified + 2))
    node.run("ls -lR data", options)
    assert node.run("cat data/" + name, options) == "new"


@full
def test_an_older_release_may_give_any_id_to_a_draft(node):
    """Only the journal knows of its writes, so the job starts in their slot."""
    restore(node, "0.8.0", kept.many_drafts)
    marker, = node.cache.glob("*/*/unpersisted")
    assert any(marker.parent.glob("worker/cache/drafts-*/5c*"))
    marker.unlink()
    node.renew()
    node.run("true", kept.RESULTS + " --scratch")
    found = files(node)
    count = int(found.pop("results/count"))
    assert found == {"set/f": "set/f"} | {
        "results/%d" % (n + 1): "saved" for n in range(count)}


@cases("release", ("0.6.0 0.8.0",), ci=[("0.6.0",)])
def test_leftovers_in_acached_0_are_persisted_first(cluster, node, release):
    """These releases took the root of a user namespace for the real one."""
    site = UserHosts(cluster)
    site.env |= node.s3.environment()
    restore(node, release, kept.save)
    cache = shutil.move(node.cache, site.home)
    subprocess.run(["chown", "-R", f"{UID}:{UID}", cache], check=True)
    run = f"acached run --quiet --cache-dir cache {kept.BUCKET} -- "
    assert site.sh(f"unshare -Urm {run} cat data/last/model") == "new"
    assert files(node) == SAVED
    assert not list(site.home.glob("cache/acached-0/*-*"))
    site.sh(run + "sh -c 'printf er >>data/last/model'")
    assert files(node)["last/model"] == "newer"
