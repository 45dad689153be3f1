"""Profiles with credential_process, on an S3 server that checks the keys."""

import hashlib
import json
import os
import pathlib
import re
import types

import acached
import iam
import pytest
import rgw as ceph
from ufs_read import S3Driver, list_error, names


def answer(key=ceph.ACCESS_KEY, secret=ceph.SECRET_KEY, **more):
    return {"Version": 1, "AccessKeyId": key, "SecretAccessKey": secret, **more}


@pytest.fixture
def aws(rgw, bucket, workdir):
    """The files of ~/.aws.  `line` runs `script`, which counts its runs."""
    top = pathlib.Path(workdir, ".aws")
    top.mkdir()
    a = types.SimpleNamespace(
        top=top, config=top / "config", credentials=top / "credentials",
        script=top / "get keys", answer=top / "answer #1", runs=top / "runs",
        driver=lambda option="s3.tls=false", **env: S3Driver(
            bucket, workdir, option, env=env))
    a.script.write_text('#!/bin/sh\necho $PPID >>%s\ncat "$1"\n' % a.runs)
    a.script.chmod(0o700)
    a.answer.write_text(json.dumps(answer()))
    a.line = 'credential_process = "%s" "%s"\n' % (a.script, a.answer)
    a.config.write_text("[default]\n" + a.line)
    bucket.put("k", b"x")
    return a


def test_keys_and_the_credentials_file_take_precedence(aws):
    keys = "aws_access_key_id=%s\naws_secret_access_key=%s\n"
    failing = "credential_process = false\n"
    for credentials, config in [
            ("", aws.line.replace('" "', '"\n  "')),
            (failing, keys % (ceph.ACCESS_KEY, ceph.SECRET_KEY) + failing),
            (aws.line, failing),
            (failing + keys % (ceph.ACCESS_KEY, ceph.SECRET_KEY), "")]:
        aws.credentials.write_text("[default]\n" + credentials)
        aws.config.write_text("[default]\n" + config)
        assert names(aws.driver().list()) == ["k"], (credentials, config)


def test_a_role_is_assumed_with_the_keys_of_a_command(aws):
    sts = iam.Iam(ceph.ACCESS_KEY, ceph.SECRET_KEY)
    aws.answer.write_text(json.dumps(answer(*sts.user)))
    aws.config.write_text("[default]\nrole_arn=arn:aws:iam::1:role/r\n"
                          "source_profile=a\n[profile a]\n" + aws.line)
    try:
        assert names(aws.driver("aws.stsEndpoint=" + sts.url).list()) == ["k"]
    finally:
        sts.close()


@pytest.mark.parametrize("option", ["aws.configFile", "aws.credentialsFile"])
def test_no_mount_option_names_a_command(aws, option):
    other = aws.config.rename(aws.top / "other")
    role = "[default]\nrole_arn=r\nsource_profile=a\n[a]\n%s[profile a]\n%s"
    for text in (other.read_text(), role % (aws.line, aws.line)):
        other.write_text(text)
        assert "is not run from a file that a mount option names" in \
            aws.driver("%s=%s" % (option, other)).list().refused
    assert not aws.runs.exists()


def test_a_missing_program_is_named(aws):
    aws.script.unlink()
    assert "get keys: cannot run it: No such file" in list_error(aws.driver())


def test_only_the_log_has_the_message_of_a_command(cluster, bucket, aws):
    aws.script.write_text("#!/bin/sh\necho enter the code WXYZ >&2; exit 3")
    cluster.spawn("--role=master", "--state", cluster.state,
                  env=cluster.env(AWS_CONFIG_FILE=str(aws.config))).wait_ready()
    p = cluster.fs("mount", "/a", bucket.uri, "--option",
                   "s3.endpoint=" + bucket.proxy.endpoint, check=False)
    assert "status 3" in p.stderr and "WXYZ" not in p.stderr
    acached.wait_for("the message", lambda: "WXYZ" in cluster.log_text())


def test_the_advice_for_single_sign_on_works_with_the_aws_cli(aws):
    """The CLI's cache stands in for a login, so it asks no server."""
    role = {"accountId": "1", "roleName": "r", "startUrl": "http://127.0.0.1:9"}
    profile = ("[default]\nsso_account_id={accountId}\nsso_role_name={roleName}"
               "\nsso_start_url={startUrl}\nsso_region=r\n").format(**role)
    aws.config.write_text(profile)
    driver = aws.driver(PATH="/usr/bin:/bin")
    line = re.search("credential_process = .*", driver.list().refused)[0]
    aws.config.write_text(profile + line)
    key = hashlib.sha1(json.dumps(role, separators=",:").encode()).hexdigest()
    (aws.top / "cli/cache").mkdir(parents=True)
    (aws.top / "cli/cache" / (key + ".json")).write_text(json.dumps({
        "Credentials": answer(SessionToken="", Expiration=iam.when(7200))}))
    assert names(driver.list()) == ["k"]


def test_a_profile_of_aws_login_gets_the_same_advice(aws):
    aws.config.write_text("[default]\nlogin_session = arn:aws:iam::1:user/u\n")
    refused = aws.driver().list().refused
    assert "`aws login`" in refused and "export-credentials" in refused


def test_mounts_share_a_command_and_go_on_while_it_hangs(cluster, bucket, aws):
    cluster.spawn("--role=master,worker", "--state", cluster.state,
                  env=cluster.env(AWS_CONFIG_FILE=str(aws.config))).wait_ready()
    for path in ("/a", "/b"):
        aws.runs.write_text("")
        bucket.put(path[1:] + "/k", b"x")
        cluster.fs("mount", path, bucket.uri + path,
                   "--option", "s3.endpoint=" + bucket.proxy.endpoint)
        assert cluster.fs("cat", path + "/k").stdout == "x"
        cluster.fs("ls", "-f", path)
        assert bool(aws.runs.read_text()) == (path == "/a")

    aws.config.write_text("[default]\ncredential_process = sh -c "
                          "'sleep 100 & echo $! >>%s; wait'\n" % aws.runs)
    acached.wait_for("the new command runs", lambda: cluster.fs(
        "ls", "-f", "/a") and aws.runs.read_text(), every=0.5)
    bucket.put("a/later", b"y")
    assert "later" in cluster.fs("ls", "-f", "/a").stdout
    assert ceph.SECRET_KEY not in cluster.log_text()
    cluster.run("stop", cluster.state)
    acached.wait_for("its children have ended", lambda: not any(
        os.path.exists("/proc/%s/exe" % pid)
        for pid in aws.runs.read_text().split()))
