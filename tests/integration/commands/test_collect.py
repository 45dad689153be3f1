"""`admin collect`: what its archive has, what it must never have, and that it
works while the cluster does not."""

import base64
import json
import os
import signal
import subprocess
import tarfile
import time

import pytest
import quorum
from acached import wait_for
from fileio import get, put
from rgw import ACCESS_KEY, SECRET_KEY
from web_ui import Web

PATIENT = ("--timeout", "4m")


def collect(c, *more, status=(0,), **kw):
    """Returns the members by name, and the command's result."""
    archive = os.path.join(c.dir, "report.tar.gz")
    p = c.run("admin", "collect", "--force", archive, *more, check=False,
              seconds=280, **kw)
    assert p.returncode in status, p.stderr
    assert os.stat(archive).st_mode & 0o777 == 0o600
    with tarfile.open(archive) as tar:
        members = {m.name: tar.extractfile(m).read().decode(errors="replace")
                   for m in tar}
    assert subprocess.run(["tar", "-tzf", archive], capture_output=True,
                          text=True, check=True).stdout.split() == list(members)
    return {name.split("/", 1)[1]: text for name, text in members.items()}, p


def collect_all(c, *more, **kw):
    """Repeats until nothing is missing; a process may be slow under load."""
    def attempt():
        members, p = collect(c, *PATIENT, *more, status=(0, 3), **kw)
        missing = [line for line in members["missing.txt"].splitlines()
                   if not line.startswith(("host/df", "log/journal"))]
        return not missing and (members, p)
    return wait_for("the archive is complete", attempt, 90)


def processes(members):
    return {name.split("/")[1] for name in members
            if name.startswith("processes/") and name.endswith("/log.txt")}


def plant_secrets(c, bucket):
    """Starts a cluster.  Returns its secrets, and the options and environment
    for commands."""
    secrets = {name: "planted-%s-%s" % (name, os.urandom(6).hex())
               for name in ("environment", "session", "comment", "events",
                            "uri", "query", "option", "unknown", "wrong")}
    events, config = (os.path.join(c.dir, n) for n in ("events", "conf"))
    put(events, secrets["events"].encode())
    os.chmod(events, 0o600)
    put(config, ("# %s\nlog.level: debug\nmaster.events-key-file: %s\n" % (
        secrets["comment"], events)).encode())
    env = c.env(AWS_SECRET_ACCESS_KEY=secrets["environment"],
                AWS_SESSION_TOKEN=secrets["session"],
                DATABASE=secrets["unknown"])
    c.ready = c.spawn(
        "--role=master,worker,fuse", "--state", c.state, "--config", config,
        "--set", "api.web=0", "--set", "api.webhdfs=0", "--set",
        "master.http=127.0.0.1:0", c.mountpoint, env=env).wait_ready()
    secrets["cluster"] = get(os.path.join(c.state, "cluster.key")).decode(
        ).strip()

    bucket.put("o", b"content")
    c.mount_s3("/b", bucket.name, bucket.proxy.endpoint)
    assert get(c.at("b/o")) == b"content"
    c.fs("mount", "--no-check", "/refused", "s3://" + bucket.name, "--option",
         "s3.endpoint=" + bucket.proxy.endpoint, "--option",
         "aws.accessKeyId=" + ACCESS_KEY, "--option",
         "aws.secretKey=" + secrets["option"])
    assert c.fs("ls", "/refused", check=False).returncode
    uri = "http://u:%s@127.0.0.1:9/d?X-Amz-Signature=%s" % (secrets["uri"],
                                                            secrets["query"])
    assert c.fs("mount", "/uri", uri, check=False).returncode

    user = c.add_user("ada", "--uid", 0)
    c.secrets = {"ada": user["secret_key"]}
    hdfs = Web(c, c.ready["api.webhdfs"]).of("ada")
    token = json.loads(hdfs.send(
        "GET", "/webhdfs/v1/",
        op="GETDELEGATIONTOKEN").body)["Token"]["urlString"]
    assert Web(c, hdfs.address).send("GET", "/webhdfs/v1/b", op="LISTSTATUS",
                                     delegation=token).status == 200
    Web(c, c.ready["api.web"]).of("ada", secrets["wrong"]).get("files", 401)
    secrets.update(
        storage=SECRET_KEY, storage_id=ACCESS_KEY, token=token,
        user=user["secret_key"], user_id=user["access_key"],
        basic=base64.b64encode(b"ada:" + user["secret_key"].encode()).decode())

    # acached logs none of these, so a log file stands in for a bug that does.
    leaks = ["bare %s end" % secrets[name] for name in (
        "cluster", "storage", "option", "user", "user_id", "environment",
        "events")]
    leaks += ["uri=" + uri, "GET /?op=OPEN&delegation=%s&x=1" % token,
              "Authorization: Basic " + secrets["basic"]]
    os.makedirs(os.path.join(c.state, "log"), exist_ok=True)
    put(os.path.join(c.state, "log/old.log"), "\n".join(leaks).encode())
    return secrets, ("--state", c.state, "--config", config), env


def test_the_archive_has_everything_but_the_secrets(clusters, bucket):
    c = clusters()
    secrets, options, env = plant_secrets(c, bucket)
    members, p = collect_all(c, *options, env=env)
    everything = json.dumps(members) + p.stdout + p.stderr
    assert [name for name, s in secrets.items() if s in everything] == []
    assert members["log/old.log"].count("bare [redacted] end") == 7

    assert c.run("--version").stdout in members["versions.txt"]
    assert "MemTotal" in members["host/meminfo"]
    assert "debug" in members["config.txt"]
    assert len(json.loads(members["report.json"])["workers"]) == 1
    assert {m["path"] for m in json.loads(members["mounts.json"])} == {
        "/b", "/refused"}
    for name in ("report", "doctor", "quorum", "status", "upgrade"):
        assert members[name + ".txt"]
    assert sorted(p.split("-")[0] for p in processes(members)) == [
        "api", "fuse", "master", "worker"]
    assert "registered" in members["processes/worker-1/log.txt"]
    assert "acached_opens_total" in members["processes/worker-1/metrics.txt"]
    assert "log.level: debug" in members["processes/worker-1/config.txt"]


def test_hung_processes_and_a_stopped_cluster_are_listed(clusters):
    c = clusters()
    master = c.master_node()
    worker = c.worker_node("w")
    c.wait_workers(1)
    os.makedirs(os.path.join(c.state, "log"), exist_ok=True)
    os.symlink(c.key, os.path.join(c.state, "log/link.log"))
    put(os.path.join(c.state, "log/master.log"),
        b"old line\n" * 500000 + b"last words\n")
    for node in (worker, master):
        node.signal(signal.SIGSTOP)
    members, p = collect(c, "--state", c.state, "--timeout", "1s", "--json",
                         status=(3,))
    assert {"processes/master-local", "the list of workers",
            "log/link.log"} <= {m["what"] for m in json.loads(
                p.stdout)["missing"]}
    assert "processes/master-local: " in members["missing.txt"]

    c.kill_tree()
    members, p = collect(c, "--state", c.state, "--timeout", "1s", status=(3,))
    assert "could not get" in p.stderr
    log = members["log/master.log"]
    assert log.startswith("old line\n") and log.endswith("last words\n")
    assert len(log) <= 4 << 20


def test_a_bad_destination_is_refused(clusters):
    c = clusters()
    existing = os.path.join(c.dir, "existing")
    put(existing, b"mine")
    for words, status, message in (
            ([existing], 1, "--force"),
            ([c.dir + "/none/a.tar.gz"], 1, "No such file"),
            (["--timeout", "soon"], 2, "--timeout soon"),
            (["--json", "-"], 2, "--json")):
        p = c.admin("collect", *words, check=False)
        assert p.returncode == status and message in p.stderr
    assert get(existing) == b"mine"


@pytest.mark.long
@pytest.mark.timeout(400)
@pytest.mark.failover
def test_a_degraded_cluster_is_collected_in_bounded_time(clusters):
    c = clusters()
    masters = quorum.Masters(c).start_all()
    workers = [c.worker_node("w%d" % n) for n in range(6)]
    options = ("--master", c.master, "--state", workers[0].state)
    members, _ = collect_all(c, *options)
    assert len(processes(members)) == 9

    for worker in workers[1:5]:
        worker.signal(signal.SIGSTOP)
    began = time.monotonic()
    members, p = collect(c, *options, "--timeout", "15s", status=(3,))
    assert time.monotonic() - began < 25
    assert "processes done" in p.stderr
    assert len(processes(members)) == 5
    assert members["missing.txt"].count("processes/worker-") == 4

    masters["first"].kill()
    masters["second"].kill()
    members, _ = collect(c, *options, "--timeout", "15s", status=(3,))
    assert "master-" + masters["third"].address.replace(":", "-") in processes(
        members)
    assert len(processes(members)) >= 2


@pytest.mark.parametrize("line", [
    "aws.secretKey: %s", "master.addresses: http://u:%s@127.0.0.1:9",
    "master.addresses: u:%s@127.0.0.1:9", "cluster.key-file: %s" + "0" * 48])
def test_a_secret_in_a_wrong_configuration_is_left_out(clusters, line):
    c = clusters()
    secret = os.urandom(8).hex()
    config = os.path.join(c.dir, "conf")
    put(config, (line % secret + "\n").encode())
    members, _ = collect(c, "--state", c.state, "--config", config,
                         "--timeout", "2s", status=(3,))
    assert secret not in json.dumps(members)
