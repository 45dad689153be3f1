"""Changes in a storage are detected automatically, through
acached.sync.interval and through S3 event notifications."""

import json
import os
import threading
import time
import urllib.error
import urllib.request

import acached
import manifest
import pytest
from quorum import Masters
from rgw import ACCESS_KEY, SECRET_KEY, free_ports

KEY = "a-word-that-only-we-know"


class Asking(threading.Thread):
    """Calls stat on one path repeatedly."""

    def __init__(self, path):
        super().__init__(daemon=True)
        self.path = path
        self.over = threading.Event()
        self.start()

    def run(self):
        while not self.over.wait(0.05):
            os.stat(self.path)

    def stop(self):
        self.over.set()
        self.join(30)


def names(cluster, path):
    return sorted(os.listdir(cluster.at(path)))


def read(cluster, path):
    with open(cluster.at(path), "rb") as f:
        return f.read()


@pytest.mark.parametrize("interval", ["0", "2s"])
def test_a_mountpoint_follows_changes_in_the_storage(cluster, bucket, interval):
    for name in ("changed", "gone", "same"):
        bucket.put("d/" + name, b"first")
    cluster.start()
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint, "--option",
                     "acached.sync.interval=" + interval)
    assert names(cluster, "s3/d") == ["changed", "gone", "same"]
    assert read(cluster, "s3/d/changed") == b"first"
    bucket.put("d/changed", b"another content")
    bucket.put("d/new", b"new")
    bucket.put("e/below", b"deep")
    bucket.s3.delete_object(Bucket=bucket.name, Key="d/gone")
    acached.wait_for("the changes", lambda: names(cluster, "s3/d") == [
        "changed", "new", "same"] and names(cluster, "s3") == ["d", "e"], 10)
    acached.wait_for("the new content", lambda: read(
        cluster, "s3/d/changed") == b"another content", 10)
    assert read(cluster, "s3/e/below") == b"deep"
    acached.wait_for("the kernel forgets the name",
                     lambda: not os.path.exists(cluster.at("s3/d/gone")), 10)
    numbers = cluster.admin_json("report")["numbers"]
    assert numbers["sync_mounts"] == (interval != "0")


def test_lookups_of_other_names_do_not_keep_a_stale_entry_alive(
        cluster, bucket):
    """Other threads look up unchanged names on the same mountpoint
    meanwhile."""
    for i in range(50):
        bucket.put("d/%d" % i, b"first")
    cluster.start()
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint, "--option",
                     "acached.sync.interval=0")
    assert len(names(cluster, "s3/d")) == 50
    others = [Asking(cluster.at("s3/d/%d" % i)) for i in range(1, 50)]
    time.sleep(0.5)
    bucket.put("d/0", b"another content")
    start = time.monotonic()
    # If their replies renewed this entry, it would stay stale while they run.
    try:
        acached.wait_for("the new content", lambda: os.stat(
            cluster.at("s3/d/0")).st_size == 15, 10)
        print("the new content was seen after %.1f s" %
              (time.monotonic() - start))
        assert all(o.is_alive() for o in others)
    finally:
        for o in others:
            o.stop()


def test_an_interval_is_an_option_like_others(cluster, bucket):
    cluster.start(mountpoint=False)
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    p = cluster.fs("updateMount", "/s3", "--option",
                   "acached.sync.interval=soon", check=False)
    assert p.returncode == 1
    assert p.stderr.strip().endswith(
        "acached.sync.interval=soon: expected auto, never, 0 or a duration "
        "such as 5m"), p.stderr
    cluster.fs("updateMount", "/s3", "--option", "acached.sync.interval=5m")
    assert "acached.sync.interval=5m" in cluster.fs("mount").stdout
    cluster.fs("updateMount", "/s3", "--unset", "acached.sync.interval")
    assert "acached.sync" not in cluster.fs("mount").stdout


def test_sync_metadata_reports_what_it_found(cluster, bucket):
    for name in ("a/changed", "a/gone", "b/c/same"):
        bucket.put(name, b"first")
    cluster.start(mountpoint=False)
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    assert cluster.fs_json("syncMetadata", "/s3")["new"] == 6
    bucket.put("a/changed", b"second")
    bucket.put("b/new", b"")
    bucket.s3.delete_object(Bucket=bucket.name, Key="a/gone")
    found = cluster.fs_json("syncMetadata", "/s3")
    assert {k: found[k] for k in ("files", "requests", "new", "changed",
                                  "gone")} == {
        "files": 3, "requests": 2, "new": 1, "changed": 1, "gone": 1}
    p = cluster.fs("syncMetadata", "--progress", "/s3")
    assert p.stdout.startswith("/s3: 3 files in "), p.stdout
    assert p.stdout.endswith(
        " s by 2 requests: 0 new, 0 changed, 0 gone\n"), p.stdout
    bucket.put("a/changed", b"the third")
    found = cluster.fs_json("syncMetadata", "/s3/a/changed")
    assert (found["files"], found["requests"], found["changed"]) == (1, 1, 1)
    p = cluster.fs("syncMetadata", "/s3/none", check=False)
    assert p.returncode == 1 and "No such file" in p.stderr


@pytest.fixture
def with_key(workdir):
    """The arguments that make a master accept events."""
    file = os.path.join(workdir, "events.key")
    with open(file, "w") as f:
        f.write(KEY + "\n")
    return "--set", "master.events-key-file=" + file


@pytest.fixture
def events(cluster, with_key):
    """Starts a cluster that accepts events; returns the URL to post them to."""
    address = "127.0.0.1:%d" % free_ports(1)[0]
    cluster.start("--set", "master.http=" + address, *with_key)
    return "http://%s/events" % address


def post(url, body, **fields):
    """Returns the status and the body of the reply."""
    request = urllib.request.Request(url, body, fields, method="POST")
    try:
        with urllib.request.urlopen(request, timeout=20) as reply:
            return reply.status, reply.read().decode()
    except urllib.error.HTTPError as e:
        return e.code, e.read().decode()


def event(bucket, *keys):
    return json.dumps({"Records": [
        {"s3": {"bucket": {"name": bucket}, "object": {"key": key}}}
        for key in keys]}).encode()


def test_events_without_the_key_are_refused(cluster, bucket, events):
    bucket.put("d/x", b"first")
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    assert names(cluster, "s3/d") == ["x"]
    bucket.proxy.reset()
    body = event(bucket.name, "d/x")
    for url in (events, events + "?key=", events + "?key=" + KEY[1:]):
        assert post(url, body)[0] == 403
    assert post(events, body, Authorization="Basic " + KEY)[0] == 403
    there = events + "?key=" + KEY
    assert post(there, b"{}") == (400, "the event has no Records\n")
    assert post(there, b"x" * (300 << 10))[0] == 413
    with pytest.raises(urllib.error.HTTPError) as e:
        urllib.request.urlopen(there, timeout=20)
    assert e.value.code == 405
    assert not bucket.proxy.log()
    assert post(there, body) == (200, "ok\n")
    assert post(events, body, Authorization="Bearer " + KEY)[0] == 200
    assert len(bucket.proxy.log()) == 2


def test_an_sns_subscription_is_confirmed_from_the_log(cluster, bucket, events):
    def send(**message):
        return post(events + "?key=" + KEY, json.dumps(message).encode())[0]

    bucket.put("d/x", b"")
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    assert names(cluster, "s3/d") == ["x"]
    topic, token = "arn:aws:sns:eu-west-1:123456789012:a_b", "0f" * 200
    confirmation = {"Type": "SubscriptionConfirmation", "TopicArn": topic,
                    "SubscribeURL": bucket.proxy.endpoint + "/confirm"}
    assert send(**confirmation, Token="$(id)") == 400
    assert send(**confirmation, Token=token) == 200
    command = '"aws sns confirm-subscription --topic-arn %s --token %s"'
    acached.wait_for("the command is logged",
                     lambda: command % (topic, token) in cluster.log_text())
    assert send(Event="s3:TestEvent") == 200
    assert send(Type="Notification", Message="hello") == 400
    assert "/confirm" not in str(bucket.proxy.log())
    bucket.put("d/y", b"")
    assert send(Type="Notification",
                Message=event(bucket.name, "d/y").decode()) == 200
    assert "/s3/d/y" in cluster.fs("ls", "/s3/d").stdout


def test_events_leave_a_snapshot_alone(cluster, bucket, events):
    bucket.put("m", manifest.write(bucket.uri, [manifest.Entry("d/x")]))
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    cluster.fs("snapshot", "mount", "/v1", "/s3/m")
    assert names(cluster, "v1/d") == ["x"]
    bucket.put("d/y", b"")
    assert post(events + "?key=" + KEY,
                event(bucket.name, "d/x", "d/y"))[0] == 200
    assert names(cluster, "v1/d") == ["x"]


def test_each_master_accepts_events(cluster, bucket, with_key):
    masters = Masters(cluster)
    masters.start("first", *with_key)
    for name in ("second", "third"):
        masters.start(name, "--join", masters["first"].address, *with_key)
    masters.wait_voters(3)
    bucket.put("d/x", b"")
    masters.run("fs", "mount", "/s3", bucket.uri,
                *acached.s3_options(bucket.proxy.endpoint))
    for name in masters.nodes:
        assert name not in masters.run("fs", "ls", "/s3/d").stdout
        bucket.put("d/" + name, b"")
        address = masters[name].ready["master.http"]
        assert post("http://%s/events?key=%s" % (address, KEY), event(
            bucket.name, "d/" + name)) == (200, "ok\n")
        assert name in masters.run("fs", "ls", "/s3/d").stdout


def test_notifications_from_ceph_update_the_namespace(
        cluster, bucket, rgw, events):
    import boto3

    odd = "d/a b+c%20d.txt"
    bucket.put("d/x", b"first")
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    assert names(cluster, "s3/d") == ["x"]
    sns = boto3.client(
        "sns", endpoint_url=rgw.endpoint, region_name="default",
        aws_access_key_id=ACCESS_KEY, aws_secret_access_key=SECRET_KEY)
    topic = sns.create_topic(Name="acached", Attributes={
        "push-endpoint": events + "?key=" + KEY})["TopicArn"]
    bucket.s3.put_bucket_notification_configuration(
        Bucket=bucket.name, NotificationConfiguration={
            "TopicConfigurations": [{
                "Id": "acached", "TopicArn": topic,
                "Events": ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"]}]})
    bucket.put("d/x", b"another content")
    bucket.put(odd, b"odd")
    # Ceph acknowledges an upload only after the masters have got its event.
    assert os.path.basename(odd) in cluster.fs("ls", "/s3/d").stdout
    bucket.put("e/f/g", b"deep")
    acached.wait_for("new names", lambda: names(cluster, "s3/d") == [
        os.path.basename(odd), "x"] and names(cluster, "s3") == ["d", "e"], 10)
    acached.wait_for("the new content", lambda: read(
        cluster, "s3/d/x") == b"another content", 10)
    bucket.s3.delete_object(Bucket=bucket.name, Key="d/x")
    bucket.s3.delete_object(Bucket=bucket.name, Key="e/f/g")
    acached.wait_for("the end of both", lambda: names(cluster, "s3/d") == [
        os.path.basename(odd)] and names(cluster, "s3") == ["d"], 10)
