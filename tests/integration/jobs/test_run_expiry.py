"""A job's credentials expire while it runs.  It can still save.
test_run_unknown_names.py has the answers for each kind of directory."""

import contextlib
import json
import os
import pathlib
import subprocess
import sys
import time

import botocore.exceptions
import pytest

import acached
import iam
import s3_gateway
import untraceable
from amazon_s3 import AmazonS3, Reply, S3Error
from rgw import clean_env

program = untraceable.program

# Runs each line of its input, and prints "ok" or the errno.
JOB = """
import errno, os, pathlib, shutil, subprocess, sys, tempfile
os.chdir("out")
def save(path, mode="w"):
    with open(path, mode) as f:
        f.write("new")
        f.flush()
        os.fsync(f.fileno())
def sh(command):
    subprocess.run(command, shell=True, check=True)
for line in sys.stdin:
    try:
        exec(line)
        print("ok", flush=True)
    except OSError as e:
        print(errno.errorcode[e.errno], flush=True)
    except (AssertionError, subprocess.CalledProcessError):
        print("failed", flush=True)
"""

# By the key that each leaves.
SAVES = {
    "plain": "save('plain')",
    "exclusive": "save('exclusive', 'x')",
    "log": "save('log', 'a')",
    "listed/next": "save('listed/next')",
    "d/f": "os.mkdir('d'); save('d/f')",
    "a/b/c/f": "os.makedirs('a/b/c', exist_ok=True); save('a/b/c/f')",
    "p/q/f": "pathlib.Path('p/q').mkdir(parents=True); save('p/q/f')",
    "renamed": "fd, t = tempfile.mkstemp(dir='.'); save(fd); "
               "os.replace(t, 'renamed')",
    "step/f": "os.mkdir('t'); save('t/f'); os.rename('t', 'step/')",
    "step/done": "save('step/done')",
    "copy": "shutil.copyfile('plain', 'copy')",
    "s/h/f": "sh('mkdir -p s/h && printf new >s/t && mv s/t s/h/f')",
    "listed/d/f": "os.mkdir('listed/d'); save('listed/d/f')",
}
UNSEEN = ("run/last", "run/deep/last")
PROBES = ("os.stat(%r)", "open(%r)", "open(%r, 'r+')", "os.listdir(%r)",
          "os.link(%r, 'backup')", "os.unlink(%r)", "os.execv(%r, ['x'])")


class Job:
    def __init__(self, process, errors):
        self.process, self.errors = process, errors
        self.status = 0  # that is expected

    def do(self, line):
        print(line, file=self.process.stdin, flush=True)
        return self.process.stdout.readline().strip()

    def await_warning(self, text):
        acached.wait_for(text, lambda: text in self.errors.read_text())

    def finish(self):
        self.process.stdin.close()
        assert self.process.wait(acached.PATIENCE_S) == self.status


@pytest.fixture
def top(workdir):
    return pathlib.Path(workdir)


@pytest.fixture
def s3():
    with AmazonS3() as server:
        yield server


@contextlib.contextmanager
def running(program, top, s3, env, uri="s3://bucket", options=(),
            settings=("--set", "master.negative-ttl=0s")):
    without_keys = {name: value for name, value in s3.environment().items()
                    if "KEY" not in name}
    with (top / "errors").open("w") as errors, subprocess.Popen(
            [os.path.abspath(program), "run", "-q", "--cache-dir", "cache",
             "--cache-size", "500M", "--set", "cluster.timeout-scale=10",
             *settings, "--ufs", uri, "out",
             *(word for option in options for word in ("--option", option)),
             "--", sys.executable, "-Bc", JOB],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors,
            text=True, cwd=top, env=clean_env() | without_keys | env |
            {"HOME": str(top)}) as process:
        try:
            job = Job(process, top / "errors")
            assert job.do("pass") == "ok"
            yield job
            job.finish()
        finally:
            process.kill()
            print((top / "errors").read_text())


def refuse(s3, key, status=400, code="ExpiredToken"):
    def before(request):
        if "=%s/" % key in request.headers["Authorization"]:
            raise S3Error(status, code)
    s3.before = before


def log_in(top, key):
    (top / "keys.new").write_text(
        "[default]\naws_access_key_id=%s\naws_secret_access_key=s\n"
        "aws_session_token=t\n" % key)
    (top / "keys.new").rename(top / "keys")
    return {"AWS_SHARED_CREDENTIALS_FILE": str(top / "keys")}


@pytest.mark.parametrize("status, kernel, settings", [
    (400, {}, ()), (403, {"ACACHED_TEST_NO_PROC_SYSCALL": "1"},
                    ("--set", "master.negative-ttl=0s"))])
def test_a_job_saves_with_expired_credentials(program, top, s3, status, kernel,
                                              settings):
    for i in range(30):
        s3.put("run/%d" % i, b"old")
    s3.put("listed/0", b"old")
    with running(program, top, s3, log_in(top, "OLD") | kernel,
                 settings=settings) as job:
        assert job.do("os.listdir('listed')") == "ok"
        refuse(s3, "OLD", status)
        for key in UNSEEN:
            s3.put(key, b"old")
        assert job.do("os.stat('run/last')") == "EACCES"
        job.await_warning("the credentials have expired")
        job.await_warning(str(top / "keys"))
        for line in SAVES.values():
            assert job.do(line) == "ok", line
        for line in (probe % key for key in UNSEEN for probe in PROBES):
            assert job.do(line) == "EACCES", line
        if kernel or untraceable.is_wrapper(program):
            assert job.do("save('run/7', 'x')") == "EACCES"
        else:
            assert job.do("os.mkdir('run/deep')") == "ok"
            assert job.do("os.listdir('run/deep')") == "EACCES"
            assert job.do("os.stat('run/deep/last')") == "EACCES"
            assert job.do("save('run/7', 'x')") == "ok"
            job.status = 125  # That name exists, so the file is a conflict.
        log_in(top, "NEW")
        for key in UNSEEN:
            assert job.do("os.stat(%r)" % key) == "ok"
        assert job.do("os.stat('run/missing')") == "ENOENT"
    assert {key: s3.get(key) for key in SAVES} == dict.fromkeys(SAVES, b"new")
    assert {s3.get(key) for key in (*UNSEEN, "run/7")} == {b"old"}


def test_a_save_replaces_nothing_that_came_after_the_listing(program, top, s3):
    with running(program, top, s3, log_in(top, "OLD")) as job:
        assert job.do("os.listdir()") == "ok"
        refuse(s3, "OLD")
        job.do("os.stat('ckpt')")
        s3.put("ckpt/f", b"old")
        assert job.do(
            "os.mkdir('t'); save('t/f'); os.rename('t', 'ckpt')") == "ok"
        log_in(top, "NEW")
    assert sorted(s3.get(key) for key in s3.keys("ckpt/f")) == [b"new", b"old"]


@pytest.mark.parametrize("program", ["traceable"], indirect=True,
                         scope="function")
def test_the_gateway_saves_with_expired_credentials(cluster, s3):
    gateway = s3_gateway.Gateway(cluster)
    cluster.fs("mount", "--writable", "/models", "s3://bucket",
               *acached.s3_options(s3.endpoint, "OLD", "s"))
    refuse(s3, "OLD")
    s3.put("run/last", b"old")
    for key in "next", "run/next":
        gateway.s3.put_object(Bucket="models", Key=key, Body=b"new")
    for call in gateway.s3.head_object, gateway.s3.get_object:
        with pytest.raises(botocore.exceptions.ClientError) as e:
            call(Bucket="models", Key="run/last")
        assert e.value.response["ResponseMetadata"]["HTTPStatusCode"] == 403
    refuse(s3, "nobody")
    cluster.fs("persist", "--timeout", "50s", "/models")
    assert [s3.get(key) for key in ("next", "run/next", "run/last")] == [
        b"new", b"new", b"old"]


def test_a_warm_job_saves_with_expired_credentials(program, top, s3):
    for name in "cold", "warm":
        refuse(s3, "nobody")
        with running(program, top, s3, log_in(top, "OLD")) as job:
            refuse(s3, "OLD")
            assert job.do("save('t'); os.rename('t', 'last')") == "ok"
            assert job.do("save(%r)" % name) == "ok"
            log_in(top, "NEW")
    assert s3.keys() == ["cold", "last", "warm"]


def test_other_denials_fail_a_save(program, top, s3):
    with running(program, top, s3, log_in(top, "OLD")) as job:
        for code in "AccessDenied", "InvalidAccessKeyId", "InvalidToken":
            refuse(s3, "OLD")
            assert job.do("os.stat('f')") == "ENOENT"
            refuse(s3, "OLD", 403, code)
            assert job.do("save('f')") == job.do("os.mkdir('d')") == "EACCES"


def test_an_upload_warns_of_expired_credentials(program, top, s3):
    with running(program, top, s3, log_in(top, "OLD")) as job:
        assert job.do("f = os.open('f', os.O_CREAT | os.O_WRONLY)") == "ok"
        refuse(s3, "OLD")
        assert job.do("save(f)") == "ok"
        job.await_warning(str(top / "keys"))
        log_in(top, "NEW")
    assert s3.get("f") == b"new"


@pytest.mark.parametrize("source", [
    "AWS_SESSION_TOKEN", "aws.sessionToken", "web identity token",
    "container's role", "credential_process"])
def test_each_source_may_expire(program, top, s3, source):
    """The prefix is empty, and only the mount's check has used the source."""
    issuer = iam.Iam("OLD", "s")
    token, login = top / "token", top / "login"
    token.write_text(issuer.token)
    login.write_text('{"Version":1,"AccessKeyId":"OLD","SecretAccessKey":"s",'
                     '"Expiration":"%s"}' % iam.when(3600))
    (top / "config").write_text("[default]\ncredential_process=cat %s" % login)
    env = {
        "AWS_SESSION_TOKEN": {"AWS_ACCESS_KEY_ID": "OLD", source: "t",
                              "AWS_SECRET_ACCESS_KEY": "s"},
        "web identity token": {"AWS_ENDPOINT_URL_STS": issuer.url,
                               "AWS_ROLE_ARN": "arn:aws:iam::1:role/r",
                               "AWS_WEB_IDENTITY_TOKEN_FILE": str(token)},
        "container's role": {
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": issuer.url + "/container",
            "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": str(token)},
        "credential_process": {"AWS_CONFIG_FILE": str(top / "config")},
    }.get(source, {})
    options = () if env else ("aws.accessKeyId=OLD", "aws.secretKey=s",
                              "aws.sessionToken=t")
    with contextlib.closing(issuer), running(program, top, s3, env,
                                             options=options) as job:
        refuse(s3, "OLD")
        token.write_text("expired")
        login.rename(top / "away")
        assert job.do("save('f')") == "ok"
        job.await_warning(source)
        refuse(s3, "nobody")
        token.write_text(issuer.token)
        (top / "away").rename(login)
    assert s3.get("f") == b"new"


def test_a_slow_command_that_fails_is_no_outage(program, top, s3):
    """Its keys end at once, so the storage never sees expired ones."""
    s3.put("run/first", b"old")
    script = top / "login"
    working = "echo '%s'" % json.dumps({
        "Version": 1, "AccessKeyId": "K", "SecretAccessKey": "s",
        "Expiration": "'$(date -ud 2sec +%FT%TZ)'"})
    script.write_text(working)
    (top / "config").write_text("[default]\ncredential_process=sh %s" % script)
    with running(program, top, s3,
                 {"AWS_CONFIG_FILE": str(top / "config")}) as job:
        script.write_text("sleep 4; exit 1")
        end = iam.when(2)
        acached.wait_for("the end of the keys", lambda: iam.when(0) > end)
        assert job.do("os.stat('run/first')") == "EACCES"
        assert job.do("save('f')") == "ok"
        script.write_text(working)
    assert s3.get("f") == b"new"


GOOGLE = ("gs://bucket", "gs.endpoint={}", "gs.oauth-endpoint={}/token",
          "gs.client-id=i", "gs.client-secret=s", "gs.refresh-token=r")
AZURE = ("wasb://box@account.blob.core.windows.net",
         "azure.endpoint={}/account")
SAS = (*AZURE, "azure.sas=si=policy&sig=x")
OAUTH = (*AZURE, "azure.oauth-endpoint={}/token", "azure.tenant=t",
         "azure.client-id=i", "azure.client-secret=s")
TOKEN = Reply(200, b'{"access_token": "t"}')
NO_TOKEN = Reply(400, b'{"error": "invalid_grant"}')


def azure_error(status, code, detail=""):
    return Reply(status, detail.encode(), {"x-ms-error-code": code})


@pytest.mark.parametrize("mount, token, expiry, origin", [
    (GOOGLE, NO_TOKEN, Reply(401), "the mount's options"),
    (GOOGLE, TOKEN, Reply(401, b'{"error": {"message": "Token expired"}}'),
     "the mount's options"),
    (OAUTH, TOKEN, azure_error(401, "InvalidAuthenticationInfo",
                               "The token is expired."), "azure.client-secret"),
    (SAS, TOKEN, azure_error(403, "AuthenticationFailed",
                             "not valid in the specified time frame"),
     "the SAS in azure.sas"),
], ids=["google-login", "google-token", "azure-token", "azure-sas"])
def test_other_clouds_may_expire(program, top, s3, mount, token, expiry,
                                 origin):
    """The server is an empty bucket that stores nothing."""
    def serve(q):
        if q.bucket == "token":
            return token if refusal is expiry else TOKEN
        if refusal:
            return refusal
        if q.key.endswith("/o"):
            return Reply(200, b'{"kind": "storage#objects"}')
        if q.query.get("comp") == "list":
            return Reply(200, b"<EnumerationResults><Blobs/><NextMarker/>"
                         b"</EnumerationResults>")
        return azure_error(404, "BlobNotFound", json.dumps({"error": {
            "code": 404, "message": "No such object: bucket/f"}}))

    s3.serve, refusal = serve, None
    with running(program, top, s3, {}, mount[0],
                 [option.format(s3.endpoint) for option in mount[1:]]) as job:
        refusal = expiry
        assert job.do("f = open('f', 'x'); os.unlink('f'); f.close()") == "ok"
        job.await_warning(origin)
        refusal = azure_error(403, "AuthorizationPermissionMismatch")
        assert job.do("save('g')") == "EACCES"
        refusal = None


@pytest.mark.parametrize("fault", ["down", "slow"])
@pytest.mark.parametrize("kind", ["keys", "refused-keys", "token"])
def test_a_faulty_issuer_is_no_outage(program, top, s3, kind, fault):
    """A slow issuer takes longer than a writer waits for a storage."""
    def issue():
        if state == "down":
            return Reply(503)
        if state == "slow":
            time.sleep(4)
        life = 3600 if state or kind == "refused-keys" else 2
        return Reply(200, json.dumps({
            "AccessKeyId": "NEW" if state else "OLD", "SecretAccessKey": "s",
            "Expiration": iam.when(life), "access_token": "t",
            "expires_in": life}).encode())

    def serve(q):
        if q.bucket == "token":
            return issue()
        if state and "=OLD/" in q.headers["Authorization"]:
            if q.method != "HEAD" and fault == "slow":
                time.sleep(4)  # Only this response names the cause.
            raise S3Error(400, "ExpiredToken")
        if kind != "token":
            return serve_s3(q)
        last = {"name": "d/last.pt", "size": "3", "generation": "1",
                "updated": "2020-01-01T00:00:00Z"}
        if not q.key.endswith("/o"):
            return Reply(200, json.dumps(last).encode())
        page = {"items": [last]} if "pageToken" in q.query else {
            "": {"prefixes": ["d/"]},
            "d/": {"items": [last | {"name": n} for n in names[1:]],
                   "nextPageToken": "more"}}.get(q.query.get("prefix", ""), {})
        return Reply(200, json.dumps(
            page | {"kind": "storage#objects"}).encode())

    names = ["d/%04d" % i for i in range(1001)]  # too many to be known
    for name in names:
        s3.put(name, b"old")
    serve_s3, s3.serve, state = s3.serve, serve, None
    uri, *options = GOOGLE if kind == "token" else ("s3://bucket",)
    env = {"AWS_CONTAINER_CREDENTIALS_FULL_URI": s3.endpoint + "/token"}
    with running(program, top, s3, env, uri,
                 [option.format(s3.endpoint) for option in options]) as job:
        end = iam.when(2)
        acached.wait_for("the end of the keys", lambda: iam.when(0) > end)
        s3.put("d/last.pt", b"old")
        state = fault
        result = job.do("os.stat('d/last.pt')")
        if fault == "down":
            assert result == "EACCES"
            assert job.do("with open('d/f', 'x'): os.unlink('d/f')") == (
                "EACCES" if untraceable.is_wrapper(program) else "ok")
        elif kind == "refused-keys":
            assert result in ("ok", "EACCES")
        else:
            assert result == "ok"
        state = "up"
    if fault == "slow" and kind != "refused-keys":
        assert job.errors.read_text() == ""
