"""Messages about secrets say what is wrong, and never repeat the secret.
test_storages.py checks the logs for the secrets of each storage."""

import base64
import json
import os
import urllib.error
import urllib.request

import acached
import pytest
from exposure import content, exposed_texts
from rgw import ACCESS_KEY, SECRET_KEY

SECRET = "correct-horse-battery"
COMMENT = "looks like a comment"


def write(cluster, name, text):
    path = os.path.join(cluster.dir, name)
    acached.write_key(path, text)
    return path


@pytest.fixture
def c(clusters):
    return clusters("c")


def test_a_comment_after_a_secret_is_reported(c):
    options = write(c, "options", "# a\naws.secretKey=%s  # prod\n" % SECRET)
    events = write(c, "events", SECRET + " # prod\n")
    os.makedirs(c.storage)
    c.start("--set", "master.events-key-file=" + events,
            "--set", "master.http=127.0.0.1:0", mountpoint=False)
    keys = write(c, "keys", "access_key=ANN\nsecret_key='%s' ; a\n" % SECRET)
    site = write(c, "alluxio-site.properties",
                 "alluxio.master.mount.table.root.ufs=s3://b\n"
                 "s3a.secretKey=%s # prod\n" % SECRET)
    imported = c.run("admin", "import-alluxio", site, check=False)
    mounted = c.fs("mount", "/m", "file://" + c.storage, "--option-file",
                   options, check=False)
    for place, said in (
            (options + ":2", mounted.stderr),
            (keys + ":2", c.admin("user add", "ann", "--keys", keys).stderr),
            (site + ":2", imported.stdout + imported.stderr),
            (events, c.started[0].tail(100000))):
        assert [line for line in said.splitlines() if place in line and
                COMMENT in line and "own line" in line], said
        assert SECRET not in said


def test_a_comment_after_the_cluster_key_is_refused(c):
    key = write(c, "key", "5" * 64 + " # prod\n")
    p = c.run("--role=master", "--state", c.state, "--set",
              "cluster.key-file=" + key, check=False)
    assert p.returncode and key in p.stderr and COMMENT in p.stderr
    assert "5" * 64 not in p.stderr


def test_a_secret_with_a_hash_sign_keeps_its_value(c):
    c.start("--set", "api.web=127.0.0.1:0", mountpoint=False)
    for name, value, secret, warns in (
            ("bare", SECRET + " #1", SECRET + " #1", True),
            ("quoted", '"%s #1"' % SECRET, SECRET + " #1", False),
            ("joined", SECRET + "#1", SECRET + "#1", False)):
        keys = write(c, name, "access_key=%s\nsecret_key=%s\n" % (
            name.upper(), value))
        said = c.admin("user add", name, "--keys", keys).stderr
        assert (COMMENT in said) == warns
        assert get(c.ready["api.web"], "/api/v1/jobs",
                   basic(name, secret)).status == 200


def test_a_comment_after_the_secret_of_a_profile_is_reported(c, bucket):
    profile = write(c, "credentials", "[other]\naws_secret_access_key = a # b\n"
                    "[default]\naws_access_key_id = %s\n"
                    "aws_secret_access_key = %s  # prod\n" % (
                        ACCESS_KEY, SECRET_KEY))
    c.spawn("--role=master,worker", "--state", c.state,
            env=c.env(AWS_SHARED_CREDENTIALS_FILE=profile)).wait_ready()
    p = c.fs("mount", "/m", bucket.uri, "--option",
             "s3.endpoint=" + bucket.server.endpoint,
             "--option", "s3.path-style=true",
             check=False)
    assert p.returncode and "comment" in p.stderr, p.stderr
    log = c.started[0].tail(100000)
    assert "file=%s line=5" % profile in log and COMMENT in log
    assert "line=2" not in log and SECRET_KEY not in log + p.stderr


def basic(name, secret):
    return {"Authorization": "Basic " + base64.b64encode(
        ("%s:%s" % (name, secret)).encode()).decode()}


def get(address, target, headers=None):
    try:
        return urllib.request.urlopen(urllib.request.Request(
            "http://" + address + target, headers=headers or {}), timeout=60)
    except urllib.error.HTTPError as e:
        return e


def test_the_gateways_log_no_credentials_at_debug_level(c):
    c.start("--set", "log.level=debug", "--set", "api.web=127.0.0.1:0",
            "--set", "api.webhdfs=127.0.0.1:0", "--set",
            "api.webhdfs-auth=secret", mountpoint=False)
    secret = c.add_user("ann")["secret_key"]
    key_file = os.path.join(c.state, "cluster.key")
    key = content(key_file).decode().strip()
    hdfs, web = c.ready["api.webhdfs"], c.ready["api.web"]
    login = basic("ann", secret)
    reply = get(hdfs, "/webhdfs/v1/?op=GETDELEGATIONTOKEN", login)
    token = json.load(reply)["Token"]["urlString"]
    cookie = reply.headers["Set-Cookie"].partition(";")[0]
    status = "/webhdfs/v1/?op=GETFILESTATUS"
    assert [r.status for r in (
        get(hdfs, status + "&delegation=" + token),
        get(hdfs, "/webhdfs/v1/none?op=OPEN&delegation=" + token),
        get(hdfs, status, {"Cookie": cookie}),
        get(hdfs, status, basic("ann", secret + "x")),
        get(web, "/api/v1/jobs", {"Authorization": "Bearer " + key}),
        get(web, "/api/v1/jobs", {"Authorization": "Bearer " + key + "0"}),
    )] == [200, 404, 200, 401, 200, 401]
    c.stop()
    secrets = (secret, key, token, cookie.rpartition("&s=")[2].strip('"'),
               login["Authorization"].split()[1][:40])
    assert not [(where, s) for where, text in exposed_texts(c)
                for s in secrets if where != key_file and s.encode() in text]
