"""HTTPS at the gateways, the web UI, the metrics and the events endpoint."""

import base64
import collections
import http.client
import json
import os
import random
import shutil
import socket
import ssl
import tempfile
import urllib.parse

import boto3
import botocore.config
import pytest

import acached
import certificates
from acached import wait_for

EVENTS_KEY = "0123456789abcdefgh"
LISTENERS = ("api.s3", "api.webhdfs", "api.web", "api.http", "master.http",
             "worker.http", "fuse.http")
Reply = collections.namedtuple("Reply", "status headers body")


class Site:
    """A node on which every listener but api.http uses HTTPS.  The files are
    reached through the symbolic link `live`, as in a Kubernetes volume."""

    def __init__(self, cluster):
        self.c = cluster
        self.ca = certificates.Authority(os.path.join(cluster.dir, "ca"))
        self.live = os.path.join(cluster.dir, "live")
        self.relink(self.ca.issue("first"))
        events = os.path.join(cluster.dir, "events.key")
        with open(events, "w") as f:
            f.write(EVENTS_KEY)
        listen = [word for key in LISTENERS
                  for word in ("--set", key + "=127.0.0.1:0")]
        os.makedirs(cluster.storage)
        cluster.start(*listen, *certificates.settings(self.live),
                      "--set", "http.plain=api.http",
                      "--set", "master.events-key-file=" + events)
        cluster.fs("mount", "--writable", "/data", "file://" + cluster.storage)
        self.user = cluster.add_user("boss", "--uid", "0")

    def relink(self, directory):
        os.symlink(directory, self.live + ".new")
        os.rename(self.live + ".new", self.live)

    def url(self, listener, target=""):
        return "https://" + self.c.ready[listener] + target

    def connect(self, listener):
        return http.client.HTTPSConnection(self.c.ready[listener], timeout=60,
                                           context=self.ca.context())

    def request(self, method, url, body=None, headers=None):
        parts = urllib.parse.urlsplit(url)
        assert parts.scheme == "https"
        c = http.client.HTTPSConnection(parts.netloc, timeout=60,
                                        context=self.ca.context())
        try:
            c.request(method, url[len("https://" + parts.netloc):], body,
                      headers or {})
            reply = c.getresponse()
            return Reply(reply.status, reply.headers, reply.read())
        finally:
            c.close()

    def socket(self, listener):
        host, port = self.c.ready[listener].split(":")
        return socket.create_connection((host, int(port)), 60)

    def tls_socket(self, listener):
        return self.ca.context().wrap_socket(
            self.socket(listener), server_hostname="127.0.0.1",
            suppress_ragged_eofs=False)

    def served_name(self, listener):
        with self.tls_socket(listener) as s:
            return s.getpeercert()["subject"][0][0][1]

    def s3(self):
        return boto3.client(
            "s3", endpoint_url=self.url("api.s3"), verify=self.ca.file,
            region_name="us-east-1", aws_access_key_id=self.user["access_key"],
            aws_secret_access_key=self.user["secret_key"],
            config=botocore.config.Config(retries={"max_attempts": 0}))

    def webhdfs(self, path, op):
        return self.url("api.webhdfs",
                        "/webhdfs/v1%s?op=%s&user.name=boss" % (path, op))

    def api_log(self):
        return "\n".join(self.c.admin_json("logs", "-t", "api")["api"])


@pytest.fixture(scope="module")
def site(program):
    top = tempfile.mkdtemp(prefix="ac-")
    cluster = acached.Cluster(os.path.join(top, "c"), program)
    try:
        yield Site(cluster)
    finally:
        cluster.destroy()
        shutil.rmtree(top, ignore_errors=True)


def test_boto3_writes_and_reads_over_https(site):
    s3, body = site.s3(), random.Random(1).randbytes((6 << 20) + 17)
    s3.put_object(Bucket="data", Key="whole", Body=body)
    upload = dict(Bucket="data", Key="parts")
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    part = s3.upload_part(**upload, PartNumber=1, Body=body)
    done = s3.complete_multipart_upload(**upload, MultipartUpload={
        "Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]})
    assert done["Location"] == site.url("api.s3", "/data/parts")
    # The second read of a file is sent from the cache's own descriptor.
    with open(os.path.join(site.c.storage, "stored"), "wb") as f:
        f.write(body)
    site.c.fs("ls", "-f", "/data")
    for key in ("whole", "parts", "stored", "stored"):
        assert s3.get_object(Bucket="data", Key=key)["Body"].read() == body


def test_webhdfs_redirects_cookies_and_tokens_follow_the_scheme(site):
    first = site.request("PUT", site.webhdfs("/data/w", "CREATE"))
    assert first.status == 307
    assert first.headers["Set-Cookie"].endswith("; Secure")
    made = site.request("PUT", first.headers["Location"], b"hello")
    assert made.status == 201
    assert made.headers["Location"] == "swebhdfs://%s/data/w" % (
        site.c.ready["api.webhdfs"])
    first = site.request("GET", site.webhdfs("/data/w", "OPEN"))
    assert site.request("GET", first.headers["Location"]).body == b"hello"
    token = json.loads(site.request("GET", site.webhdfs(
        "/", "GETDELEGATIONTOKEN")).body)["Token"]["urlString"]
    assert b"\x13SWEBHDFS delegation" in base64.urlsafe_b64decode(token + "==")


def test_the_web_ui_metrics_and_events_use_https(site):
    pair = base64.b64encode(("boss:" + site.user["secret_key"]).encode())
    page = site.request("GET", site.url("api.web", "/files"),
                        headers={"Authorization": "Basic " + pair.decode()})
    assert page.status == 200 and b"/data" in page.body
    for listener in ("master.http", "worker.http", "fuse.http"):
        assert b"# TYPE acached_" in site.request(
            "GET", site.url(listener, "/metrics")).body
    event = {"Records": [{"eventName": "ObjectCreated:Put", "s3": {
        "bucket": {"name": "b"}, "object": {"key": "k"}}}]}
    assert site.request("POST", site.url(
        "master.http", "/events?key=" + EVENTS_KEY), json.dumps(event)
        ).status == 200


def test_plain_http_is_served_only_where_it_is_configured(site):
    def plain_get(listener):
        c = http.client.HTTPConnection(site.c.ready[listener], timeout=60)
        c.request("GET", "/metrics")
        reply = c.getresponse()
        return reply.status, reply.read()

    assert plain_get("api.http")[0] == 200
    assert plain_get("worker.http") == (
        400, b"this port uses TLS; connect with https:// or swebhdfs://\n")


def test_only_a_whole_response_ends_with_a_clean_close(site):
    with site.tls_socket("worker.http") as s:
        s.sendall(b"GET /healthz HTTP/1.0\r\n\r\n")
        assert s.makefile("rb").read().endswith(b"\r\n\r\nok\n")

    with open(os.path.join(site.c.storage, "shrinks"), "wb") as f:
        f.truncate(2 << 30)
    site.c.fs("ls", "-f", "/data")
    with site.tls_socket("api.webhdfs") as s:
        s.sendall(b"GET /webhdfs/v1/data/shrinks?op=OPEN&data=true&"
                  b"user.name=boss HTTP/1.0\r\n\r\n")
        assert b" 200 " in s.recv(100)
        os.truncate(f.name, 0)
        with pytest.raises((ConnectionResetError, ssl.SSLError)):
            while s.recv(1 << 20):
                pass


def test_stalled_handshakes_neither_block_clients_nor_leak(site):
    stalled = [site.socket("worker.http") for _ in range(300)]
    try:
        for s in stalled[-50:]:
            s.sendall(b"\x16\x03\x01\x02\x00\x01")
        assert site.request("GET", site.url("worker.http",
                                            "/healthz")).status == 200
    finally:
        for s in stalled:
            s.close()
    for _ in range(140):
        with site.tls_socket("worker.http") as s:
            s.sendall(b"GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n")
    assert site.request("GET", site.url("worker.http",
                                        "/healthz")).status == 200


def test_certificates_are_reloaded_and_a_broken_pair_is_not(site):
    kept = site.connect("api.web")
    kept.request("GET", "/")
    kept.getresponse().read()

    second = site.ca.issue("second")
    shutil.copy(second + "/tls.crt", site.live)
    wait_for("the mismatch is logged", lambda: "is not the key of the first "
             "certificate" in site.api_log(), 60, 0.1)
    assert "keeping the previous HTTPS certificate" in site.api_log()
    assert site.served_name("api.s3") == "first"

    site.relink(second)
    for listener in set(LISTENERS) - {"api.http"}:
        wait_for(listener + " has the new certificate",
                 lambda at=listener: site.served_name(at) == "second", 60, 0.1)
    kept.request("GET", "/")
    assert kept.getresponse().status == 401


@pytest.mark.long
@pytest.mark.timeout(300)
def test_no_kind_of_damage_replaces_a_certificate(site):
    def expect(message):
        wait_for(message, lambda: message in site.api_log(), 60, 0.1)
        assert site.served_name("api.s3") == "good"

    site.relink(site.ca.issue("good"))
    wait_for("it is served", lambda: site.served_name("api.s3") == "good", 60)
    site.relink(site.ca.issue("expired", days=-1))
    expect("has expired")

    cut = site.ca.issue("cut")
    with open(cut + "/tls.crt", "a") as f, open(site.ca.file) as issuer:
        f.write(issuer.read()[:200])
    site.relink(cut)
    expect("is incomplete or has no PEM certificate")

    locked = site.ca.issue("locked")
    key = certificates.openssl("pkey", "-in", locked + "/tls.key", "-aes128",
                               "-passout", "pass:word")
    with open(locked + "/tls.key", "wb") as f:
        f.write(key)
    site.relink(locked)
    expect("without a passphrase")

    site.relink(site.live + ".missing")
    expect("No such file")

    # A process that crashes meanwhile still comes back.
    site.c.kill("fuse")
    assert os.listdir(site.c.mountpoint) == ["data"]
    site.relink(site.ca.issue("fixed"))
    wait_for("it is served", lambda: site.served_name("api.s3") == "fixed", 60)


def test_a_node_does_not_start_with_unusable_settings(cluster):
    def refusal(*settings):
        done = cluster.run("--role=master", "--set", "state.dir=" +
                           cluster.state, "--set", "master.http=127.0.0.1:0",
                           *settings, check=False)
        assert done.returncode != 0
        return done.stderr

    assert "requires http.key-file" in refusal("--set", "http.cert-file=/c")
    assert "api.webhdfs, api.web" in refusal("--set", "http.plain=metrics")
    assert "http.cert-file: /nowhere/tls.crt" in refusal(
        *certificates.settings("/nowhere"))
