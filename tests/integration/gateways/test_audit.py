"""The audit logs of the gateways and of the master, and the gateways' request
metrics."""

import base64
import json
import os
import stat
import subprocess
import urllib.parse

import pytest

import acached
import s3_gateway
import webhdfs

ODD = 'a"b\\c\n{"user":"x"}\x1b[0m\u2028ä'


def text_of(cluster, name):
    try:
        with open(os.path.join(cluster.state, "audit", name + ".jsonl")) as f:
            return f.read().rpartition("\n")[0]
    except FileNotFoundError:
        return ""


def lines_of(cluster, name):
    return [json.loads(x) for x in text_of(cluster, name).splitlines()]


def matching(cluster, name, **fields):
    return [x for x in lines_of(cluster, name) if fields.items() <= x.items()]


def line(cluster, name, **fields):
    """Waits for a line with these fields, and returns the last such line."""
    try:
        return acached.wait_for("a line with %r" % fields, lambda: matching(
            cluster, name, **fields), 30)[-1]
    finally:
        print(text_of(cluster, name))


@pytest.fixture(scope="module")
def gateway(program):
    yield from s3_gateway.serve(program, "--set", "api.webhdfs=0",
                                "--set", "api.web=0")


def test_changes_are_logged_and_reads_are_not(gateway):
    gateway.s3.put_object(Bucket="data", Key=ODD, Body=b"x" * 1234)
    gateway.s3.get_object(Bucket="data", Key=ODD)["Body"].read()
    gateway.s3.copy_object(Bucket="data", Key="copy",
                           CopySource={"Bucket": "data", "Key": ODD})
    copy = line(gateway.cluster, "api", operation="CopyObject")
    assert (copy["path"], copy["to"]) == ("/data/" + ODD, "/data/copy")
    put = line(gateway.cluster, "api", operation="PutObject",
               path="/data/" + ODD)
    assert put.pop("took_us") > 0 and put.pop("time").endswith("Z")
    assert put == {"via": "s3", "user": "boss", "from": "127.0.0.1",
                   "operation": "PutObject", "path": "/data/" + ODD,
                   "result": "ok", "status": 200, "bytes_in": 1234}
    assert not matching(gateway.cluster, "api", operation="GetObject",
                        result="ok")
    assert stat.S_IMODE(os.stat(os.path.join(
        gateway.cluster.state, "audit/api.jsonl")).st_mode) == 0o600


def test_refusals_are_logged_without_secrets_signatures_or_tokens(gateway):
    cluster, secret = gateway.cluster, gateway.root["secret_key"]
    url = gateway.client(dict(gateway.root, secret_key="w" * 40)) \
        .generate_presigned_url("get_object", {"Bucket": "data", "Key": "k"})
    assert webhdfs.request("GET", url).status == 403
    line(cluster, "api", via="s3", result="refused", status=403,
         claimed=gateway.root["access_key"])

    swapped = base64.b64encode((secret + ":boss").encode()).decode()
    assert webhdfs.request(
        "GET", "http://%s/" % cluster.ready["api.web"],
        fields={"Authorization": "Basic " + swapped}).status == 401
    line(cluster, "api", via="web", result="refused", status=401)

    token = "T" * 60
    assert webhdfs.request(
        "GET", "http://%s/webhdfs/v1/data?op=LISTSTATUS&delegation=%s" % (
            cluster.ready["api.webhdfs"], token)).status in (401, 403)
    line(cluster, "api", via="webhdfs", result="refused")

    signature = urllib.parse.parse_qs(url)["X-Amz-Signature"][0]
    for word in (secret, swapped, signature, token):
        assert word[:12] not in text_of(cluster, "api") + text_of(
            cluster, "master")


def test_requests_are_counted_by_gateway_and_status(gateway):
    def counted():
        return gateway.cluster.admin_json("metrics", "-t", "api",
                                          "acached_api_")["api"]

    before = counted()
    gateway.s3.put_object(Bucket="data", Key="counted", Body=b"x" * 5000)
    gateway.s3.get_object(Bucket="data", Key="counted")["Body"].read()
    refusal = gateway.send("GET", "/data/counted")
    assert refusal.status == 403
    want = {'requests_total{face="s3",status="2xx"}': 2,
            'requests_total{face="s3",status="4xx"}': 1,
            'refusals_total{face="s3"}': 1,
            'bytes_total{face="s3",direction="in"}': 5000,
            'bytes_total{face="s3",direction="out"}': 5000 + len(refusal.body),
            'request_seconds_count{face="s3"}': 3}

    def grown():
        now = {name[len("acached_api_"):]: n - before[name]
               for name, n in counted().items() if n != before[name] and
               "_bucket" not in name and "_sum" not in name}
        print(now)
        return now

    acached.wait_for("they are counted", lambda: grown() == want, 30, 0.1)


def test_the_master_logs_administrative_operations(gateway):
    cluster = gateway.cluster
    os.mkdir(gateway.at("data/plain"))
    cluster.fs("pin", "/data/plain")
    cluster.fs("load", "/data/plain")
    cluster.fs("unmount", "/data/plain", check=False)
    cluster.fs("mount", "/s3", "s3://none", "--option", "aws.secretKey=hush1",
               "--option", "s3.endpoint=http://127.0.0.1:1", "--option",
               "no.such=hush2", check=False)
    cluster.admin("backup", cluster.dir)
    backup = line(cluster, "master", operation="backup", result="ok")
    assert backup["user"] == "(uid %d)" % os.getuid()
    assert backup["via"] == "client" and backup["from"].startswith("local pid")
    for fields in (dict(operation="mount", path="/data",
                        to="file://" + gateway.storage),
                   dict(operation="mount", path="/s3", result="failed"),
                   dict(operation="add_user",
                        detail="name=boss uid=0 rights=rw- "
                        "new_keys"),
                   dict(operation="set_rule", path="/data/plain",
                        detail="pinned=1"),
                   dict(operation="submit_job", path="/data/plain",
                        detail="load"),
                   dict(operation="unmount", path="/data/plain",
                        result="failed")):
        line(cluster, "master", **fields)
    assert not matching(cluster, "master", operation="mkdir")
    assert "hush" not in text_of(cluster, "master")


def test_level_all_logs_everything_and_flushes_at_the_stop(cluster):
    gateway = s3_gateway.Gateway(cluster, "--set", "audit.level=all")
    odd = os.fsencode(gateway.at("data/d")) + b"/\xff\n"
    os.mkdir(gateway.at("data/d"))
    with open(odd, "wb") as f:
        f.write(b"12345")
    os.chmod(odd, 0o644)
    os.setxattr(odd, "user.note", b"hush")
    os.rename(odd, gateway.at("data/b"))
    assert gateway.s3.get_object(Bucket="data",
                                 Key="b")["Body"].read() == b"12345"
    os.unlink(gateway.at("data/b"))
    cluster.stop()
    shown = "/data/d/\ufffdff\n"
    for fields in (dict(operation="mkdir", path="/data/d"),
                   dict(operation="create", path=shown),
                   dict(operation="commit", path=shown, detail="length=5"),
                   dict(operation="set_attr", path=shown, detail="mode=0644"),
                   dict(operation="set_xattr", path=shown, detail="user.note"),
                   dict(operation="rename", path=shown, to="/data/b"),
                   dict(operation="remove", path="/data/b")):
        assert matching(cluster, "master", via="fuse", result="ok", **fields), \
            (fields, text_of(cluster, "master"))
    assert "hush" not in text_of(cluster, "master")
    assert matching(cluster, "api", operation="GetObject", path="/data/b",
                    user="boss", bytes_out=5)


def test_the_stop_of_a_gateway_waits_for_a_slow_disk(cluster):
    """The disk is a full pipe, which is drained only after a while."""
    path = os.path.join(cluster.state, "audit/api.jsonl")
    master = cluster.master_node("--set", "api.s3=0")
    os.makedirs(os.path.dirname(path), exist_ok=True)
    os.mkfifo(path, 0o600)
    with open(os.open(path, os.O_RDWR | os.O_NONBLOCK), "r+b", 0) as disk:
        filling = disk.write(bytes(4 << 20))
        assert webhdfs.request(
            "GET", "http://%s/" % master.ready["api.s3"]).status == 403
        master.started.process.terminate()
        with pytest.raises(subprocess.TimeoutExpired):
            master.started.process.wait(1.2)
        assert disk.read(filling) == bytes(filling)
        assert master.started.process.wait(30) == 0
        assert b'"result":"refused"' in (disk.read(4096) or b"")


def test_level_none_writes_no_log(cluster):
    gateway = s3_gateway.Gateway(cluster, "--set", "audit.level=none")
    gateway.s3.put_object(Bucket="data", Key="a", Body=b"a")
    cluster.stop()
    assert not os.path.exists(os.path.join(cluster.state, "audit"))


def test_an_unwritable_log_is_reported_and_stops_nothing(cluster):
    cluster.start("--set", "audit.dir=/dev/null/audit", mountpoint=False)
    assert "warning: /dev/null/audit/master.jsonl: Not a directory" in \
        cluster.log_text()
    cluster.add_user("ann")
    lost = 'acached_audit_lines_total{result="lost"}'
    acached.wait_for("the line is counted", lambda: cluster.admin_json(
        "metrics", "-t", "master", "acached_audit")["master"][lost] == 1, 30)
    assert any("the audit log cannot be written" in x for x in
               cluster.admin_json("logs", "-t", "master")["master"])
