"""Workers that cannot use a storage, dead writers, and credentials that end."""

import contextlib
import errno
import os
import pathlib
import shutil
import signal
import time

import pytest

import acached
import certificates
from fault_fs import FaultFs
from rgw import ACCESS_KEY, SECRET_KEY
from s3proxy import S3Proxy

DENIED = {"fault": "status", "status": 403, "code": "AccessDenied"}
FILES = {"f%d" % i: os.urandom(1000 + i) for i in range(30)}
FILES["large"] = os.urandom(9 << 20)


def slow(*values):
    return pytest.param(*values,
                        marks=[pytest.mark.long, pytest.mark.timeout(300)])


def reasons(cluster):
    return {r["fault"]: r["text"]
            for r in cluster.report()["health"]["reasons"]}


def await_fault(cluster, fault):
    return acached.wait_for(fault, lambda: reasons(cluster).get(fault), 60, 0.2)


def await_health(cluster):
    acached.wait_for("health", lambda: not reasons(cluster), 60, 0.2)


def await_warning(cluster, words):
    acached.wait_for(words, lambda: words in str(cluster.report()["warnings"]),
                     60, 0.2)


class Prefixed:
    """This host, with a command in front of each process."""

    address = "127.0.0.1"

    def __init__(self, *words):
        self.words = words

    def argv(self, argv):
        return [*self.words, *argv]


def through(proxy):
    return Prefixed("env", "AWS_ENDPOINT_URL=" + proxy.endpoint,
                    "AWS_ACCESS_KEY_ID=" + ACCESS_KEY,
                    "AWS_SECRET_ACCESS_KEY=" + SECRET_KEY)


def start(cluster, uri, well, sick):
    """Returns a directory whose new files go only to the sick worker."""
    cluster.key = cluster.dir + "/key"
    acached.write_key(cluster.key)
    master = acached.Node(cluster, "m", well).start(
        "master", "--set", "master.listen=127.0.0.1:0",
        "--set", "replication.durable=1")
    cluster.state, cluster.master = master.state, master.ready["master"]
    cluster.worker_node("well", "--set", "host.name=well", host=well)
    cluster.worker_node("sick", "--set", "host.name=sick", host=sick)
    cluster.wait_workers(2)
    cluster.fs("mount", "--writable", "/d", uri)
    return pathlib.Path(cluster.fuse_node(
        "f", "-o", "writable", "--set", "host.name=sick").at("d"))


def use(cluster, top, steps):
    for step in steps.split():
        if step == "load":
            cluster.fs("load", "/d")
        elif step == "read":
            assert {name: (top / name).read_bytes() for name in FILES} == FILES
        else:
            (top / "new").write_bytes(FILES["large"])
            cluster.fs("persist", "/d")
    assert "(sick, " in await_fault(cluster, "worker_cut_off")


@pytest.mark.parametrize("fault, steps", [
    (DENIED, "load write read"),
    slow(DENIED, "write read"),
    slow({"fault": "reset"}, "read write"),
    slow({"fault": "reset"}, "write read"),
    slow({"fault": "stall"}, "load read write"),
    slow({"fault": "stall"}, "write read")])
def test_a_peer_stands_in_for_a_worker_without_storage(
        cluster, bucket, request, fault, steps):
    route = S3Proxy(bucket.server.endpoint)
    request.addfinalizer(route.close)
    for name, data in FILES.items():
        bucket.put(name, data)
    route.inject({**fault, "kind": "any"})
    top = start(cluster, bucket.uri, through(bucket.proxy), through(route))
    use(cluster, top, steps)
    assert bucket.s3.get_object(
        Bucket=bucket.name, Key="new")["Body"].read() == FILES["large"]
    route.clear()
    await_health(cluster)
    route.reset()
    (top / "later").write_bytes(b"x")
    cluster.fs("persist", "/d")
    assert route.log("put")


@pytest.mark.root
@pytest.mark.parametrize("hangs, steps", [
    (False, "write read"), (False, "read write"),
    slow(True, "write read"), slow(True, "read write")])
def test_a_missing_file_system_is_not_used(cluster, workdir, request, hangs,
                                           steps):
    share, empty = pathlib.Path(workdir, "share"), workdir + "/empty"
    share.mkdir()
    for name, data in FILES.items():
        (share / name).write_bytes(data)
    if hangs:
        server = FaultFs(workdir + "/server", empty)
        request.addfinalizer(server.close)
    os.makedirs(empty, exist_ok=True)
    top = start(cluster, "file://%s" % share, None, Prefixed(
        "unshare", "-m", "sh", "-c",
        'mount --bind %s %s && exec "$@"' % (empty, share), "sh"))
    with contextlib.ExitStack() as afterwards:
        if hangs:
            server.process.send_signal(signal.SIGSTOP)
            afterwards.callback(server.process.send_signal, signal.SIGCONT)
        use(cluster, top, steps)
    acached.wait_for("the cause", lambda: "mount the same file system" in
                     await_fault(cluster, "worker_cut_off"), 60, 0.2)
    assert (share / "new").read_bytes() == FILES["large"]
    assert not os.listdir(empty)


@pytest.mark.parametrize("command", [("cat", "/d/f"), slow(("ls", "-f", "/d"))])
def test_a_storage_that_refuses_all_degrades_the_cluster(cluster, bucket,
                                                         command):
    bucket.put("f", b"x")
    cluster.start()
    cluster.mount_s3("/d", bucket.name, bucket.proxy.endpoint)
    cluster.fs("ls", "/d")
    bucket.proxy.inject({**DENIED, "kind": "any", "code": "ExpiredToken"})
    cluster.fs(*command, check=False)
    assert "renew aws.sessionToken" in await_fault(cluster, "storage_failing")
    bucket.proxy.clear()
    await_health(cluster)


@pytest.mark.parametrize("dies", [slow(True), slow(False)])
@pytest.mark.failover
def test_a_silent_writer_yields_its_space(cluster, dies):
    cluster.master_node()
    cluster.worker_node("w", "--set", "worker.capacity=100M")
    cluster.wait_workers(1)
    os.makedirs(cluster.storage, exist_ok=True)
    cluster.fs("mount", "--writable", "/", "file://" + cluster.storage)
    first, second = (cluster.fuse_node(n, "-o", "writable") for n in "ab")
    data = os.urandom(1 << 20) * 65
    fd = os.open(first.at("old"), os.O_RDWR | os.O_CREAT)
    os.write(fd, data)
    if dies:
        first.kill()
    else:
        os.unlink(first.at("old"))
        first.signal(signal.SIGSTOP)
    try:
        pathlib.Path(second.at("new")).write_bytes(data)
    finally:
        if not dies:
            first.signal(signal.SIGCONT)
    with pytest.raises(OSError) as failure:
        with open(fd, "rb") as f:
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
            os.pread(f.fileno(), 1, 0)
    assert dies or failure.value.errno == errno.EIO


def test_certificates_warn_and_then_degrade(cluster, workdir):
    ca = certificates.Authority(workdir + "/ca")
    pair = ca.issue("expired", days=-1)
    os.chmod(ca.key, 0o600)
    env = cluster.env
    cluster.env = lambda **more: env(ACACHED_CLUSTER_CA_CERT_FILE=ca.file,
                                     ACACHED_CLUSTER_CA_KEY_FILE=ca.key, **more)
    cluster.master_node()
    acached.Node(cluster, "w", None).start(
        "worker", "--set", "api.s3=127.0.0.1:0",
        *certificates.settings(pair))
    assert pair + "/tls.crt" in await_fault(cluster, "credential_expired")
    shutil.copytree(ca.issue("renewed", days=5), pair, dirs_exist_ok=True)
    await_health(cluster)
    await_warning(cluster, pair + "/tls.crt")
    assert "the CA certificate CN=test CA" in cluster.admin(
        "doctor", check=False).stdout


def test_session_keys_warn_until_they_are_unmounted(cluster, bucket, workdir):
    keys = pathlib.Path(workdir, "credentials")
    keys.write_text(
        "[default]\naws_access_key_id=%s\naws_secret_access_key=%s\n"
        "aws_session_token=t\naws_expiration=%s\n" % (
            ACCESS_KEY, SECRET_KEY,
            time.strftime("%FT%TZ", time.gmtime(time.time() + 1800))))
    bucket.put("f", b"x")
    cluster.start()
    cluster.fs("mount", "/d", bucket.uri,
               "--option", "s3.endpoint=" + bucket.proxy.endpoint,
               "--option", "aws.credentialsFile=%s" % keys)
    cluster.fs("cat", "/d/f")
    await_warning(cluster, "the AWS session token in %s" % keys)
    cluster.fs("unmount", "/d")
    acached.wait_for("no warning", lambda: not cluster.report()["warnings"],
                     60, 0.2)


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_used_join_token_warns(cluster, workdir):
    cluster.master_node()
    text = cluster.admin("token", "create", "--role", "worker",
                         "--ttl", "30s").stdout
    acached.write_key(workdir + "/token", text)
    cluster.worker_node("w", "--token-file", workdir + "/token", host=Prefixed(
        "env", "-u", "ACACHED_CLUSTER_KEY_FILE"))
    await_warning(cluster, "(for new hosts) expires")
