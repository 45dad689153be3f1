"""The settings of az, adlfs, blobfuse2 and Azure ML, and retries for tokens.

One mock is the storage, the token services, and the proxy behind which it has
Microsoft's host name.  MSI_ENDPOINT is always set, so that nothing asks this
machine's metadata service.
"""

import contextlib
import json
import os
import pathlib
import signal
import socket
import ssl
import subprocess
import time
from collections.abc import Iterator
from typing import Any

import acached
import pytest
from azure_fakes import DATE, Fake, Handler, blob_row, etag, listing, refusal
from ufs_read import Answers, ufs_tool

HOST = "lake.blob.core.windows.net"
URI, KEY = "abfs://c@lake", "aHVzaGh1c2ho"
STRING = "AZURE_STORAGE_CONNECTION_STRING="
AZURE_TAG = "7783-7084-3265-9085-8269-3286-77"
Reply = tuple[int, dict[str, str], str | bytes]


class Tunnel(Handler):
    def do_CONNECT(self) -> None:
        self.wfile.write(b"HTTP/1.0 200 -\r\n\r\n")
        with self.server.tls.wrap_socket(self.connection, True) as inner:
            Tunnel(inner, self.client_address, self.server)

    def do_PUT(self) -> None:
        self.body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        self.do_GET()


class Cloud(Fake):
    """A token is the name of its identity."""

    def __init__(self, top: pathlib.Path) -> None:
        super().__init__()
        self.top, self.RequestHandlerClass = top, Tunnel
        subprocess.run(
            ("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 "
             "-nodes -subj /CN=mock -out cert -keyout key -addext "
             "subjectAltName=DNS:" + HOST).split(),
            cwd=top, check=True, capture_output=True)
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(top / "cert", top / "key")
        self.blobs = {"f": b"bytes"}
        self.denied, self.users = {"nobody"}, []
        self.machine = 200  # the status for the machine's default identity
        self.faults: list[tuple[int, dict[str, str]]] = []
        self.asked: list[float] = []
        self.reads, self.takes_writes = 0, True
        self.wrapper: list[str] = []  # a command that runs the driver

    def issue(self, query: dict[str, str]) -> Reply:
        self.asked.append(time.monotonic())
        if self.faults:
            return *self.faults.pop(0), ""
        name = "".join(v for k, v in query.items() if k.endswith("id"))
        return 200 if name else self.machine, {}, json.dumps(
            {"access_token": name or "machine", "expires_in": 3600})

    def answer(self, request: Any, path: str, query: dict[str, str]) -> Reply:
        if path.endswith("/token"):
            return self.issue(query)
        user = (request.headers["Authorization"] or "nobody").split(":")[0]
        user = "sas" if "sig" in query else user.removeprefix("Bearer ")
        if user in self.denied:
            return refusal(401 if user == "nobody" else 403, "Denied")
        self.users.append(user)
        if query.get("comp") == "list":
            return listing(query, [] if "prefix" in query else [*self.blobs],
                           lambda key: blob_row(key, self.blobs[key]))
        return self.serve_blob(request, path.partition("/c/")[2])

    def serve_blob(self, request: Any, key: str) -> Reply:
        if source := request.headers["x-ms-copy-source"]:
            request.body = source.encode()
        if request.command == "PUT":
            if not self.takes_writes:
                return refusal(403, "Denied")
            self.blobs[key] = request.body
            return 201, {"ETag": etag(request.body),
                         "x-ms-copy-status": "success"}, ""
        if key not in self.blobs:
            return refusal(404, "BlobNotFound")
        body = self.blobs[key]
        fields = {"ETag": '"%s"' % etag(body), "Last-Modified": DATE}
        if request.command == "HEAD":
            return 200, fields, body
        self.reads += 1
        fields["Content-Range"] = "bytes 0-%d/%d" % (len(body) - 1, len(body))
        return 206, fields, body

    def settings(self, text: str) -> tuple[list[str], dict[str, str]]:
        """Words in upper case are variables, and the others options."""
        words = ("azure.proxy={url} azure.no-proxy=127.0.0.1 HOME={top} "
                 "azure.ca-file={top}/cert MSI_ENDPOINT={url}/token "
                 "MSI_SECRET=hush PATH={top} " + text).format(
                     url=self.url, top=self.top, key=KEY).split()
        return ([w for w in words if w[0].islower()],
                dict(w.split("=", 1) for w in words if w[0].isupper()))

    def outcome(self, settings: str = "", uri: str = URI,
                commands: str = "list\t\t0\n" * 3) -> str:
        """The identities that the storage has served, or else the error."""
        options, env = self.settings(settings)
        self.users.clear()
        done = subprocess.run([*self.wrapper, ufs_tool(), uri, *options],
                              env=env, text=True, input=commands,
                              capture_output=True, timeout=120, check=False)
        assert not any(s in done.stdout + done.stderr for s in ("hush", KEY))
        a = Answers(done.stdout)
        assert done.returncode == bool(a.refused)
        if a.refused or any(a.results.values()):
            return a.refused or a.error()
        return " ".join(sorted(set(self.users)))

    def install_az(self, script: str) -> pathlib.Path:
        """Returns the file that gets the arguments of each run."""
        (self.top / "az").write_text(
            '#!/bin/sh\necho "$@" >>%s/runs\n%s\n' % (self.top, script))
        (self.top / "az").chmod(0o755)
        return self.top / "runs"


@pytest.fixture
def cloud(workdir: str) -> Iterator[Cloud]:
    with Cloud(pathlib.Path(workdir)) as made:
        yield made


def variables(text: str) -> str:
    return "".join(" AZURE_STORAGE_" + word for word in text.split())


LOGGED_IN = """echo '{"accessToken": "person", "expires_on": 9999999999}'"""
SIGNED = "SharedKey lake"
TOOLS = [
    (STRING + "DefaultEndpointsProtocol=https;AccountName=lake;"
     "AccountKey={key};EndpointSuffix=core.windows.net", SIGNED),
    (STRING + "BlobEndpoint=https://%s/;SharedAccessSignature=sp=r&sig=hush"
     % HOST, "sas"),
    (variables("ACCOUNT_NAME=lake ACCOUNT_KEY={key}"), SIGNED),
    (variables("ACCOUNT_KEY={key}"), SIGNED),
    (variables("ACCOUNT_NAME=lake SAS_TOKEN=sig=hush"), "sas"),
    (variables("ACCOUNT=lake ACCESS_KEY={key}"), SIGNED),
    (variables("CLIENT_ID=app CLIENT_SECRET=hush TENANT_ID=t") +
     " AZURE_AUTHORITY_HOST={url}", "app"),
    (variables("SPN_CLIENT_ID=app SPN_CLIENT_SECRET=hush SPN_TENANT_ID=t "
               "AAD_ENDPOINT={url} ACCESS_KEY={key} AUTH_TYPE=SPN"), "app"),
    (variables("IDENTITY_CLIENT_ID=chosen"), "chosen"),
    (variables("IDENTITY_OBJECT_ID=chosen"), "chosen"),
    (variables("IDENTITY_RESOURCE_ID=/a/b"), "/a/b"),
    (variables("AUTH_TYPE=azcli ACCESS_KEY={key}"), "person"),
    (variables("ANON=True"), "nobody"),
    (variables("ANON=false ACCOUNT_NAME=other ACCOUNT_KEY={key}"), "person"),
    ("DEFAULT_IDENTITY_CLIENT_ID=cluster", "cluster"),
    ("", "person")]


@pytest.mark.parametrize("settings, user", TOOLS, ids=range(len(TOOLS)))
def test_other_tools_follow_what_works_without_them(
        cloud: Cloud, settings: str, user: str) -> None:
    cloud.install_az(LOGGED_IN)
    cloud.denied.clear()
    assert cloud.outcome(settings) == "machine"
    assert cloud.outcome(settings + " AZURE_CLIENT_ID=own") == "own"
    assert cloud.outcome(settings + " azure.endpoint={url}") == "nobody"
    assert cloud.outcome(
        settings + variables("ACCOUNT=lake SAS_TOKEN=sig=hush")) == "sas"
    cloud.machine = 400
    assert cloud.outcome(settings) == user


@pytest.mark.parametrize("settings, user", [TOOLS[i] for i in (0, 1, 2, 4)])
def test_variables_that_name_the_account_need_no_probe(
        cloud: Cloud, settings: str, user: str) -> None:
    assert cloud.outcome(settings, "az://c") == user
    assert cloud.outcome(settings + " azure.endpoint={url}") == user
    assert not cloud.asked


def test_an_unused_variable_is_named(cloud: Cloud) -> None:
    for settings, words in [
            (STRING + "hush", "STRING has a part"),
            (STRING + "DefaultEndpointsProtocol=https", "quote it"),
            (STRING + "AccountName=lake;AccountKey=hush!", "not valid base64"),
            (STRING + "AccountName=lake;AccountKey={key};BlobEndpoint={url}",
             "STRING names another endpoint")]:
        cloud.machine = 200
        assert cloud.outcome(settings) == "machine"
        cloud.machine = 400
        assert words in cloud.outcome(settings)


@pytest.mark.parametrize("settings", [
    STRING + "AccountName=lake;BlobEndpoint={url};SharedAccessSignature=sig=s",
    variables("BLOB_ENDPOINT={url}/pond SAS_TOKEN=sig=s"),
    variables("BLOB_ENDPOINT={url} SAS_TOKEN=sig=s"),
    variables("BLOB_ENDPOINT={url} ACCOUNT_NAME=lake SAS_TOKEN=sig=s"),
    variables("BLOB_ENDPOINT={url}/pond ACCESS_KEY={key}")], ids=range(5))
def test_a_secret_stays_with_its_server(cloud: Cloud, settings: str) -> None:
    cloud.machine = 400
    assert "cannot get a token" in cloud.outcome(settings, "az://c@" + HOST)
    assert not cloud.users


def test_a_foreign_server_gets_no_sas_or_token_unasked(cloud: Cloud) -> None:
    runs = cloud.install_az(LOGGED_IN)
    assert "STRING is for another server" in cloud.outcome(
        TOOLS[1][0] + " azure.account=lake azure.tls=false",
        cloud.url.replace("http://", "az://c@"))
    cloud.machine = 400
    assert "cannot get a token" in cloud.outcome(
        "azure.endpoint={url} azure.auth=OAuth" + variables("AUTH_TYPE=azcli"))
    assert not runs.exists()


@pytest.mark.parametrize("server", ["EC2ws", "Metadata Server for VM"])
def test_another_cloud_is_asked_once(cloud: Cloud, server: str) -> None:
    cloud.install_az(LOGGED_IN)
    cloud.faults = [(404, {"Server": server})] * 9
    assert cloud.outcome() == "person" and len(cloud.asked) == 1


def test_a_failing_metadata_service_can_be_skipped(cloud: Cloud) -> None:
    cloud.install_az(LOGGED_IN)
    cloud.faults = [(503, {})]
    assert "azure.auth=cli" in cloud.outcome("azure.attempts=1",
                                             commands="list\t\t0\n")


def test_a_denied_identity_is_not_replaced(cloud: Cloud) -> None:
    cloud.denied.add("machine")
    assert "set azure.auth=key" in cloud.outcome(TOOLS[0][0])
    assert cloud.outcome(TOOLS[0][0] + " azure.auth=key") == SIGNED


def test_a_first_copy_has_the_sas_in_its_source(cloud: Cloud) -> None:
    cloud.machine = 400
    copy = "copy\tf\tto=g\tversion=%s\n" % etag(cloud.blobs["f"])
    assert cloud.outcome(TOOLS[1][0], commands=copy) == "sas"
    assert cloud.blobs["g"].endswith(b"/c/f?sp=r&sig=hush")


def test_az_serves_a_machine_without_metadata_service(cloud: Cloud) -> None:
    runs = cloud.install_az(LOGGED_IN)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        assert cloud.outcome("MSI_ENDPOINT=http://%s:%d azure.tenant=t"
                             % closed.getsockname()) == "person"
    assert "not public" in cloud.outcome("azure.endpoint={url}")
    assert runs.read_text() == (
        "account get-access-token --output json --resource "
        "https://storage.azure.com/ --tenant t\n")


@pytest.mark.root
@pytest.mark.parametrize("tag, failures, user", [
    (AZURE_TAG, 1, "machine"), (AZURE_TAG, 4, SIGNED), ("other", 1, SIGNED)])
def test_a_machine_in_azure_connects_again(cloud: Cloud, tag: str,
                                           failures: int, user: str) -> None:
    cloud.wrapper = ["/usr/bin/unshare", "-m", "/bin/sh", "-ec", f"""
        PATH=/usr/bin:/bin; mount -t tmpfs none /sys/class
        mkdir -p /sys/class/dmi/id
        echo {tag} >/sys/class/dmi/id/chassis_asset_tag
        exec strace -fo/dev/null -etrace=connect \\
            -einject=connect:error=ECONNREFUSED:when=1..{failures} "$@"
        """, "sh"]
    assert cloud.outcome(TOOLS[0][0]) == user


def test_az_without_a_login_does_not_end_the_retries(cloud: Cloud) -> None:
    cloud.install_az("echo no >&2; exit 1")
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        error = cloud.outcome("MSI_ENDPOINT=http://%s:%d azure.attempts=2"
                              % closed.getsockname())
    assert "log in again" in error and "(2 attempts)" in error


@pytest.mark.parametrize("script, words", [
    ("", "into the PATH"), ("echo hush; echo no >&2; exit 1", "log in again"),
    ("echo hush", "no accessToken"),
    ("""echo '{"accessToken": "hush hush"}'""", "no token")])
def test_az_may_fail(cloud: Cloud, script: str, words: str) -> None:
    if script:
        cloud.install_az(script)
    assert words in cloud.outcome("azure.auth=cli")


@pytest.mark.parametrize("status", [404, 410, 429, 500])
def test_a_passing_fault_keeps_the_identity(cloud: Cloud, status: int) -> None:
    cloud.faults = [(status, {})]
    assert cloud.outcome(TOOLS[0][0]) == "machine"
    assert len(cloud.asked) == 2 and cloud.asked[1] - cloud.asked[0] > 0.5


def test_azure_ml_may_insist_on_a_client_id(cloud: Cloud) -> None:
    cloud.machine = 404
    assert cloud.outcome("DEFAULT_IDENTITY_CLIENT_ID=cluster") == "cluster"
    assert len(cloud.asked) == 3


def test_entra_is_given_the_time_that_it_asks_for(cloud: Cloud) -> None:
    settings = ("azure.authority={url} azure.tenant=t azure.client-id=app "
                "azure.client-secret=hush")
    cloud.faults = [(404, {}), (429, {"Retry-After": "3"})]
    assert "404" in cloud.outcome(settings, commands="list\t\t0\n")
    assert cloud.outcome(settings) == "app"
    assert cloud.asked[2] - cloud.asked[1] > 2


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize("status, server, count, words", [
    (410, "", 7, "machine"), (404, "IMDS/1", 5, "machine"),
    (404, "other", 4, SIGNED), (503, "", 99, "503")])
def test_long_faults(cloud: Cloud, status: int, server: str, count: int,
                     words: str) -> None:
    cloud.faults = [(status, {"Server": server})] * count
    assert words in cloud.outcome(TOOLS[0][0] + " azure.attempts=2")


@contextlib.contextmanager
def job(cloud: Cloud, uri: str, settings: str, script: str,
        status: int = 0) -> Iterator[subprocess.Popen]:
    options, env = cloud.settings(settings)
    program = os.path.abspath(acached.binary())
    env["PATH"] += ":%s:%s" % (os.path.dirname(program), os.environ["PATH"])
    with subprocess.Popen(
            [program, "run", "--cache-dir", "cache",
             "--cache-size", "500M", "--set", "cluster.timeout-scale=10",
             "--set", "log.level=debug", "--ufs", uri, "m",
             *["--persist-timeout=1s"] * bool(status),
             *("--option=" + o for o in options if "//" in uri),
             "--", "sh", "-ec", script],
            cwd=cloud.top, env=env) as process:
        try:
            yield process
            assert process.wait(acached.PATIENCE_S) == status
        finally:
            process.send_signal(signal.SIGKILL)
    for path in (cloud.top / "cache").rglob("*"):
        if path.is_file():
            content = path.read_bytes()
            assert b"hush" not in content and KEY.encode() not in content, path


def test_a_job_renews_the_tokens_of_az(cloud: Cloud) -> None:
    cloud.machine = 400
    cloud.install_az("""date -d '3 seconds' '+{"accessToken": "hush%s",
        "expiresOn": "%F %T.000000"}'""")
    with job(cloud, "az://c@lake", "", "until test -e end; do "
             "acached fs ls -f / >/dev/null; sleep .2; done; cp m/f m/g"):
        acached.wait_for("a new token", lambda: len(set(cloud.users)) > 1)
        (cloud.top / "end").touch()
    assert cloud.blobs["g"] == b"bytes"


def test_each_process_waits_for_one_probe(cloud: Cloud) -> None:
    cloud.install_az(LOGGED_IN)
    # With a used cache, the storage is opened once more.
    with job(cloud, URI, "", "cat m/f"):
        pass
    cloud.asked.clear()
    cloud.blobs["f"] = b"other bytes"
    cloud.faults = [(429, {"Retry-After": "2"}), (400, {})] * 9
    with job(cloud, URI, "", "cat m/f"):
        pass
    assert len(cloud.asked) == 2 * 2


def test_leftovers_and_bytes_follow_the_account(cloud: Cloud) -> None:
    def run(uri: str, settings: str, script: str = "cat m/f",
            status: int = 0) -> tuple[bool, int]:
        with job(cloud, uri, settings, script, status):
            pass
        return "left" in cloud.blobs, cloud.reads

    string = STRING + "AccountKey={key};AccountName="
    cloud.takes_writes = False
    assert run("az://c", string + "lake;BlobEndpoint={url}", "cp m/f m/left",
               125) == (False, 1)
    cloud.takes_writes = True
    assert run("az://c", string + "pond;BlobEndpoint={url}") == (False, 2)
    assert run("az://c", string + "lake;BlobEndpoint={url}/b") == (False, 3)
    assert run("abfs://c", "azure.account=lake azure.endpoint={url} "
               "azure.key={key}") == (True, 3)


def test_leftovers_of_an_added_mount_keep_their_endpoint(cloud: Cloud) -> None:
    def run(path: str, script: str, status: int) -> bool:
        with job(cloud, "./source", variables("ACCOUNT=pond") + " " + STRING +
                 "AccountKey={key};AccountName=lake;BlobEndpoint={url}" + path,
                 script, status):
            pass
        return "left" in cloud.blobs

    (cloud.top / "source").mkdir()
    cloud.takes_writes = False
    assert not run("", "acached fs mount --writable m/more az://c@lake; "
                   "echo >m/more/left", 125)
    cloud.takes_writes = True
    assert not run("/b", "true", 0)
    assert run("", "true", 0)
