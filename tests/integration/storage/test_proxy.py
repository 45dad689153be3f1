"""Storages behind a forward proxy.  test_storages.py tries each kind."""

import base64
import contextlib
import http.server
import os
import pathlib
import socket
import subprocess
import tarfile
import threading

import pytest
import rgw as ceph
from acached import wait_for
from exposure import exposed_texts
from iam import Iam
from tinyproxy import tinyproxy
from ufs_read import EIO, KEYS, S3Driver, list_error, names, ufs_tool

PASSWORD = "hush-hush-9"
LOGIN = "BasicAuth ann " + PASSWORD
HTML = {"Content-Type": "text/html"}


def options(*pairs):
    return [word for pair in pairs for word in ("--option", pair)]


@pytest.fixture
def nowhere():
    """HOST:PORT that refuses connections."""
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        yield "127.0.0.1:%d" % s.getsockname()[1]


class Page(http.server.BaseHTTPRequestHandler):
    def log_message(self, *args):
        pass

    def do_GET(self):
        self.rfile.read(int(self.headers["Content-Length"] or 0))
        self.server.seen.append(self.headers)
        self.send_response(self.server.page[0])
        for header in self.server.page[1].items():
            self.send_header(*header)
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_HEAD = do_POST = do_PUT = do_CONNECT = do_GET


@pytest.fixture
def fake():
    """A proxy that answers everything with `page`, and keeps the headers."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Page) as server:
        server.page, server.seen = (407, {}), []
        server.url = "http://127.0.0.1:%d" % server.server_port
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        yield server
        server.shutdown()


@pytest.mark.parametrize("source", ["option", "key", "environment"])
def test_https_with_a_password_that_stays_secret(cluster, bucket, tls, source,
                                                 tmp_path):
    body = os.urandom(300000)
    bucket.put("k", body)
    (tmp_path / "password").write_text(PASSWORD + "\r\n")
    (tmp_path / "new").write_bytes(body[::-1])
    with tinyproxy(LOGIN) as proxy:
        env = cluster.env(
            https_proxy=proxy.url.replace("//", "//ann:%s@" % PASSWORD),
            no_proxy="" if source == "environment" else "*")
        how = {
            "option": options("s3.proxy=" + proxy.url, "s3.proxy-user=ann",
                              "s3.proxy-password=" + PASSWORD),
            "key": ["--set=storage.proxy=127.0.0.1:%d" % proxy.port,
                    "--set=storage.proxy-user=ann",
                    "--set=storage.proxy-password-file=%s/password" % tmp_path],
            "environment": ["--set=storage.proxy=environment"]}[source]
        cluster.spawn(
            "--role=master,worker,fuse", "--state", cluster.state, "-owritable",
            "--set=log.level=debug", "--ufs", bucket.uri, *how,
            *options(*KEYS, "s3.endpoint=" + tls[0], "s3.ca-file=" + tls[1]),
            cluster.mountpoint, env=env).wait_ready()
        assert cluster.fs("cat", "/k", text=False).stdout == body
        cluster.fs("copyFromLocal", tmp_path / "new", "/new")
        cluster.fs("persist", "/")
        assert bucket.s3.get_object(
            Bucket=bucket.name, Key="new")["Body"].read() == body[::-1]
        assert len(proxy.requests()) >= 2  # the master's and the worker's
        assert set(proxy.requests()) == {"CONNECT " + tls[0][len("https://"):]}
        cluster.admin("collect", env=env, cwd=tmp_path)
        with tarfile.open(*tmp_path.glob("*.tar*")) as archive:
            seen = [(m.name, archive.extractfile(m).read())
                    for m in archive if m.isfile()]
        assert not [where for where, text in [*seen, *exposed_texts(cluster)]
                    if PASSWORD.encode() in text]


def test_a_password_in_a_shown_setting_is_refused(cluster, nowhere):
    cluster.start(mountpoint=False)
    for scheme in ("", "http://"):
        url = "%sann:%s@%s" % (scheme, PASSWORD, nowhere)
        for p in (cluster.fs("mount", "/m", "http://" + nowhere,
                             *options("http.proxy=" + url), check=False),
                  cluster.run("--role=master", "--state", cluster.state,
                              "--set", "storage.proxy=" + url, check=False)):
            assert p.returncode and "proxy-password" in p.stderr
            assert PASSWORD not in p.stderr


def test_a_mount_overrides_the_keys_and_never_gets_their_password(
        cluster, fake, nowhere, tmp_path):
    def logins(*more, scheme="http", prefix="http"):
        fake.seen.clear()
        cluster.fs("mount", "/m", scheme + "://" + nowhere,
                   *options(prefix + ".attempts=1", *more), check=False)
        return {base64.b64decode(h.get("Proxy-Authorization", "")[6:]).decode()
                for h in fake.seen}

    odd = "p%41 @:/#\\\"é"
    (tmp_path / "password").write_text(odd)
    cluster.start("--set=storage.proxy=" + fake.url,
                  "--set=storage.proxy-user=ann",
                  "--set=storage.proxy-password-file=%s/password" % tmp_path,
                  mountpoint=False)
    assert logins() == {"ann:" + odd}
    assert logins("http.proxy=" + fake.url) == {""}
    assert logins("http.proxy-user=bo",
                  "http.proxy-password=" + odd) == {"bo:" + odd}
    assert logins("http.proxy=none") == set()
    assert logins("http.no-proxy=a.test, 127.0.0.0/8") == set()
    hdfs = {"scheme": "webhdfs", "prefix": "hdfs"}
    assert logins("hdfs.proxy-user=impersonated", **hdfs) == {"ann:" + odd}
    assert logins("hdfs.http-proxy-user=bo", "hdfs.proxy-password=p",
                  **hdfs) == {"bo:p"}


def test_a_changed_password_file_needs_no_restart(cluster, bucket, tmp_path):
    def lists():
        return cluster.fs("ls", "-f", "/m", check=False).returncode == 0

    file = tmp_path / "password"
    file.write_text(PASSWORD)
    with tinyproxy(LOGIN) as proxy:
        cluster.start("--set=storage.proxy=" + proxy.url,
                      "--set=storage.proxy-user=ann",
                      "--set=storage.proxy-password-file=%s" % file,
                      mountpoint=False)
        cluster.mount_s3("/m", bucket.name, bucket.proxy.endpoint)
        assert lists()
        file.write_text("another")
        wait_for("the new password", lambda: not lists())


@pytest.mark.parametrize("scheme", ["http://", "https://"])
def test_errors_name_the_proxy(workdir, nowhere, scheme):
    def error(*more, **env):
        return list_error(S3Driver(
            None, workdir, *KEYS, "s3.attempts=1", *more, uri="s3://bucket",
            endpoint=scheme + nowhere, env=env))

    assert "through the proxy http://" + nowhere in error("s3.proxy=" + nowhere)
    with tinyproxy(LOGIN, "ConnectPort 1") as proxy:
        for more, words in (
                ([], "(407); check s3.proxy-user"),
                (["s3.proxy-user=bo"], "requires valid credentials"),
                (["s3.proxy-user=ann", "s3.proxy-password=" + PASSWORD],
                 "allows and can reach")):
            text = error("s3.proxy=" + proxy.url, *more)
            assert proxy.url in text and words in text and nowhere in text
    text = error(HTTPS_PROXY="ann:%s@%s" % (PASSWORD, nowhere))
    assert "s3.proxy=environment" in text and PASSWORD not in text
    assert "s3.proxy" not in error()


@pytest.mark.parametrize("scheme, page", [
    ("https://", (404, {})), ("http://", (404, HTML)), ("http://", (200, HTML)),
    ("http://", (404, {"X-Squid-Error": "ERR_ACCESS_DENIED 0"})),
    ("http://", (412, {"Proxy-Status": "p; error=http_request_denied"}))])
def test_a_proxys_page_is_not_the_storages_answer(workdir, fake, nowhere,
                                                  scheme, page):
    fake.page = page
    d = S3Driver(None, workdir, *KEYS, "s3.attempts=1", "s3.proxy=" + fake.url,
                 uri="s3://bucket", endpoint=scheme + nowhere)
    a = d.run("stat\tk", "list\td\t0", d.command("k", "v", 0, 9, "out"))
    for n in range(3):
        assert a.results[n] == EIO and "its own status" in a.error(n)
    if scheme == "http://":
        assert all("no-cache" in h["Cache-Control"] for h in fake.seen)


def test_a_page_with_status_200_does_not_persist_a_write(cluster, bucket):
    with tinyproxy() as proxy:
        cluster.start_writable(*options(
            *KEYS, "s3.endpoint=" + bucket.proxy.endpoint,
            "alluxio.underfs.s3.proxy.host=127.0.0.1",
            "alluxio.underfs.s3.proxy.port=%d" % proxy.port),
            storage=bucket.uri)
        bucket.proxy.inject({
            "fault": "status", "status": 200, "kind": "put", "count": 1,
            "headers": {**HTML, "ETag": '"page"'}, "body": "Log in"})
        pathlib.Path(cluster.at("k")).write_text("data")
        cluster.fs("persist", "/")
        stored = bucket.s3.get_object(Bucket=bucket.name, Key="k")
        assert stored["Body"].read() == b"data" and "CacheControl" not in stored
        assert "its own status 200" in cluster.log_text()


@pytest.mark.parametrize("service", ["sts", "instance", "container"])
def test_of_aws_services_only_sts_uses_the_proxy(bucket, workdir, service):
    bucket.put("k", b"x")
    with tinyproxy() as proxy, contextlib.closing(
            Iam(ceph.ACCESS_KEY, ceph.SECRET_KEY)) as iam:
        pathlib.Path(workdir, "token").write_text(iam.token)
        more, env = {
            "sts": (["aws.stsEndpoint=" + iam.url,
                     "aws.roleArn=arn:aws:iam::1:role/r",
                     "aws.identityTokenFile=%s/token" % workdir], {}),
            "instance": (["aws.metadataEndpoint=" + iam.url],
                         {"AWS_EC2_METADATA_DISABLED": "false"}),
            "container": ([], {
                "AWS_CONTAINER_CREDENTIALS_FULL_URI": iam.url + "/container",
                "AWS_CONTAINER_AUTHORIZATION_TOKEN": iam.token})}[service]
        d = S3Driver(bucket, workdir, "s3.proxy=environment", *more,
                     env={"http_proxy": proxy.url, **env})
        assert names(d.list()) == ["k"] and iam.asked == 1 and proxy.requests()
        assert (iam.url in str(proxy.requests())) == (service == "sts")


GCS = "gs://bucket gs.attempts=1 gs.proxy=PROXY gs.endpoint=URL "
AZURE = ("wasb://box@account.blob.core.windows.net azure.attempts=1 "
         "azure.proxy=PROXY azure.endpoint=URL/account ")


@pytest.mark.parametrize("words, proxied", [
    (GCS + "gs.metadata-endpoint=URL", False),
    (GCS + 'gs.oauth-endpoint=URL gs.credentials={"type":"authorized_user",'
     '"client_id":"a","client_secret":"b","refresh_token":"c"}', True),
    (GCS + "gs.access-key=a gs.secret-key=b", True),
    (AZURE + "azure.metadata-endpoint=URL", False),
    (AZURE + "azure.oauth-endpoint=URL azure.client-id=a "
     "azure.client-secret=b", True)],
    ids=["gce", "oauth", "hmac", "managed", "entra"])
def test_token_services_use_the_proxy_but_metadata_does_not(fake, nowhere,
                                                            words, proxied):
    words = words.replace("PROXY", fake.url).replace("URL", "http://" + nowhere)
    out = subprocess.run([ufs_tool(), *words.split()], input="list\t\t0\n",
                         env=ceph.clean_env(), capture_output=True, text=True,
                         timeout=60, check=True).stdout
    assert nowhere in out
    assert bool(fake.seen) == (fake.url in out) == proxied
