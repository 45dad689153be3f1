"""The chart's setup on the real node: keys, tokens, storages, the number of
masters, and uninstalling."""

import base64
import contextlib
import json
import os
import shutil
import ssl

import iam
import kubernetes
import pytest
import rgw

pytestmark = [pytest.mark.long, pytest.mark.failover, pytest.mark.timeout(1200)]

KEYS = {"AWS_ACCESS_KEY_ID": rgw.ACCESS_KEY + "\n",
        "AWS_SECRET_ACCESS_KEY": rgw.SECRET_KEY + "\n"}


@pytest.fixture
def node(own_node):
    return own_node


def secret(node, name, key, namespace="default"):
    data = (node.get("Secret", name, namespace) or {}).get("data", {})
    return base64.b64decode(data.get(key, "")).decode()


def ask(release, *argv):
    """The JSON of a command, or None while the cluster does not answer."""
    with contextlib.suppress(AssertionError):
        return json.loads(release.acached(*argv, "--json"))


def wait_for_masters(release, count):
    """Returns the IDs of the masters, by pod."""
    def members():
        masters = (ask(release, "admin", "quorum") or {}).get("masters", [])
        roles = sorted(m["role"] for m in masters)
        return roles == ["follower"] * (count - 1) + ["leader"] and \
            {m["address"].split(".")[0]: m["id"] for m in masters}
    release.wait_ready()
    return release.node.wait("%d masters" % count, members)


def cluster_id(release):
    return release.node.wait(
        "a report", lambda: ask(release, "admin", "report"))["cluster"]


def run_job(node, volume, script, **options):
    job = node.job(volume, ["sh", "-ec", script], **options)
    output = job.wait_succeeded()
    job.delete()
    return output


def stored(bucket, key):
    return bucket.s3.get_object(Bucket=bucket.name, Key=key)["Body"].read()


def lose_disk(node, ordinal):
    directory = journal_of(node, ordinal)
    os.rename(directory + "/state", directory + "/lost")
    node.delete("Pod", "acached-master-%d" % ordinal)
    shutil.rmtree(directory + "/lost")


def journal_of(node, ordinal):
    claim = node.get("PersistentVolumeClaim",
                     "journal-acached-master-%d" % ordinal)
    volume = node.get("PersistentVolume", claim["spec"]["volumeName"])["spec"]
    return node.path((volume.get("local") or volume["hostPath"])["path"])


def wait_until_uninstalled(node):
    node.wait("no pod is left", lambda: not [
        pod for pod in node.list("Pod")
        if "job-name" not in pod["metadata"]["labels"]])


PLAIN_HTTP = {"web": {"plainHttp": True}, "webhdfs": {"plainHttp": True}}
CLIENT = """
import sys, boto3, requests
WEBHDFS = "http://acached-webhdfs:9870/webhdfs/v1/dir/b?op=OPEN&user.name=ada"
WEB = "http://acached-web:19999/api/v1/cluster"
login = "ada", sys.argv[2]
for n in range(6):
    s3 = boto3.client("s3", "us-east-1", endpoint_url="http://acached-s3:9000",
                      aws_access_key_id=sys.argv[1],
                      aws_secret_access_key=sys.argv[2])
    print(s3.get_object(Bucket="dir", Key="b")["Body"].read().decode())
    print(requests.get(WEBHDFS, auth=login).text)
    assert "acached-master-2" in requests.get(WEB, auth=login).text
    for url in (WEBHDFS, WEB):
        assert requests.get(url).status_code in (401, 403)
"""


def check_gateways(node, release):
    """Each connection to a service leads to a random master."""
    ada = ask(release, "admin", "user", "add", "ada", "--uid", "1000")
    job = node.job(command=["python3", "-c", CLIENT, ada["access_key"],
                            ada["secret_key"]])
    assert job.wait_succeeded().split() == ["world"] * 12
    job.delete()


def test_three_masters_their_secrets_and_a_lost_disk(node, bucket):
    bucket.put("a", b"hello")
    bucket.put("dir/b", b"world")
    node.secret("keys", {
        **KEYS, "AWS_ENDPOINT_URL": node.url_for_pods(bucket.proxy.endpoint)})
    release = kubernetes.Release(node, "acached", "default", {
        "image": {"repository": kubernetes.REPOSITORY,
                  "tag": kubernetes.FIRST_TAG},
        "storage": {"uri": bucket.uri, "secret": "keys"},
        "gateways": PLAIN_HTTP, "extraEnv": kubernetes.NO_CLOUD})
    release.install(wait=False)
    before = wait_for_masters(release, 3)
    cluster = cluster_id(release)
    assert ask(release, "admin", "tls")["required"]
    assert run_job(node, release.claim, "cat /data/a") == "hello"

    key = secret(node, "acached-key", "cluster.key")
    assert len(key) == 64
    assert key not in node.helm("get", "all", "acached")
    search = ("grep -rlsF -D skip -e %s /etc/acached* /run/acached "
              "/run/secrets /proc/self/environ /var/lib/acached || true" % key)
    for pod in release.pods():
        assert bool(pod.sh(search)) == ("master" in pod.name), pod
        assert "csi" in pod.name or not pod.sh(
            "ls /run/secrets/kubernetes.io 2>/dev/null || true")
    for account in ("master", "worker", "hook", "csi", "guard"):
        user = "system:serviceaccount:default:acached-" + account
        for name in ("acached-key", "keys", "other"):
            node.kubectl("auth", "can-i", "get", "secret/" + name, "--as", user,
                         fails=account != "master" or name == "other")
    for text in (key, rgw.SECRET_KEY, secret(node, "acached-volume", "token"),
                 secret(node, "acached-worker", "token")):
        assert text not in node.report(lines=10000)
    check_gateways(node, release)

    lose_disk(node, 0)
    after = wait_for_masters(release, 3)
    assert [pod for pod in before if before[pod] != after[pod]] == \
        ["acached-master-0"]
    assert cluster_id(release) == cluster
    master = release.pods("master")[0]
    assert "ada" in master.run("acached", "admin", "user", "list")


def test_a_first_master_that_knows_nothing_creates_no_cluster(node, bucket):
    release = node.install(bucket, {"master.replicas": 3,
                                    "storage.writeType": "must_cache",
                                    "worker.stopTimeoutSeconds": 1})
    wait_for_masters(release, 3)
    run_job(node, release.claim, "echo x >/data/x")
    release.uninstall("--no-hooks")
    wait_until_uninstalled(node)
    node.delete("Secret", "acached-state")
    shutil.rmtree(journal_of(node, 0) + "/state")
    late = [journal_of(node, 1), journal_of(node, 2)]
    for volume in late:
        os.rename(volume, volume + ".away")

    release.install("--no-hooks", wait=False)
    node.wait("all pods exist", lambda: len(release.pods("master")) == 3)
    first = release.pods("master")[0]
    first.wait_event("once all 3 masters have started")
    for volume in late:
        os.rename(volume + ".away", volume)
    wait_for_masters(release, 3)
    assert "created the cluster" not in first.logs("init")
    assert run_job(node, release.claim, "cat /data/x") == "x\n"


def test_an_upgrade_changes_the_number_of_masters(node, bucket):
    """Without a StorageClass, so the chart keeps the journals on the node."""
    node.delete("StorageClass", "local")
    release = node.install(bucket)
    assert node.get("PersistentVolume", "acached.journal.0")
    cluster = cluster_id(release)
    for count in (5, 3, 1):
        release.upgrade({"master.replicas": count})
        wait_for_masters(release, count)
        assert cluster_id(release) == cluster
    release.rollback()
    wait_for_masters(release, 3)
    run_job(node, release.claim, "echo x >/data/x")


def test_the_key_and_the_journal_of_one_master(node, bucket):
    release = node.install(bucket)
    cluster = cluster_id(release)
    old = secret(node, "acached-key", "cluster.key")
    node.delete("Secret", "acached-key")
    node.wait("the key is restored",
              lambda: secret(node, "acached-key", "cluster.key") == old)

    assert "Read-only" in release.acached("admin", "key", "add", fails=True)
    new = os.urandom(32).hex()
    node.patch("Secret", "acached-key",
               stringData={"cluster.key": old + "\n" + new})
    node.wait("the new key is active", lambda: "are active" in release.acached(
        "admin", "key", "activate", fails=None))
    release.acached("admin", "key", "retire", "--timeout", "2m")
    node.patch("Secret", "acached-key", stringData={"cluster.key": new})
    release.pod("master").delete()
    assert cluster_id(release) == cluster
    run_job(node, release.claim, "echo x >/data/x")
    release.acached("fs", "persist", "/x")
    assert stored(bucket, "x") == b"x\n"

    lose_disk(node, 0)
    master, = node.wait("the master is back", lambda: release.pods("master"))
    master.wait_event("the only master has lost its journal")


def test_mistakes_are_reported_and_corrected(node, bucket):
    bucket.put("a", b"hello")
    release = node.release(bucket, {"storage.secret": "keys"},
                           "r" * 53, "n" * 63)
    output = release.install(wait=False, fails=True)
    assert "the Secret keys does not exist" in output
    master = release.pods("master")[0]
    master.wait_event("storage.secret: the Secret keys does not exist")
    claim = node.list("PersistentVolumeClaim", release.namespace,
                      release.labels("volume"))[0]["metadata"]["name"]
    job = node.job(claim, ["cat", "/data/a"], namespace=release.namespace)
    job.wait_event("the Secret keys does not exist")

    node.secret("keys", {**KEYS, "AWS_SECRET_ACCESS_KEY": "x"},
                release.namespace)
    master.wait_event("SignatureDoesNotMatch")
    node.secret("keys", KEYS, release.namespace)
    assert job.wait_succeeded() == "hello"

    output = release.upgrade({"storages.b": {
        **release.values["storage"], "uri": "s3://missing"}}, fails=True)
    assert "storages.b: cannot mount s3://missing" in output
    assert output.count("NoSuchBucket") == 1
    assert "NoSuchBucket" in release.upgrade({}, fails=True)
    release.upgrade({"storages.b.uri": bucket.uri})
    assert "/b/a" in release.acached("fs", "ls", "/b")
    release.upgrade({"storages.b": None})
    assert [m["path"] for m in ask(release, "fs", "mount")] == ["/"]


def test_volumes_of_teams_and_a_second_release(node, bucket):
    bucket.put("teams/a/x", b"ours")
    node.create_namespace("team")
    release = node.install(bucket, {"volumes": {
        "a": {"namespace": "team", "path": "/teams/a", "tokenSecret": "token"},
        "new": {"namespace": "team", "path": "/teams/a \"new\" one"}}})
    assert run_job(node, "a", "cat /data/x", namespace="team") == "ours"
    run_job(node, "new", "echo y >/data/y", namespace="team")
    token = secret(node, "token", "token", "team")

    def list_with_token(path, **options):
        return release.pod("worker").run("env", "ACACHED_TOKEN=" + token,
                                         "acached", "fs", "ls", path, **options)

    assert "/teams/a/x" in list_with_token("/teams/a")
    list_with_token('/teams/a "new" one', fails=True)
    assert "volumes.a: Kubernetes cannot change" in release.upgrade(
        {"volumes.a.path": "/teams"}, fails=True)
    release.upgrade({"volumes.a": None})
    node.wait("the token is revoked",
              lambda: "revoked" in list_with_token("/teams/a", fails=None))

    standby = release.pod("standby").uid
    assert "standby.upgrade=true" in release.upgrade(
        {**node.add_tag("next"), "csi.resources.limits.memory": "1Gi"})
    assert release.pod("csi").image().endswith(":next")
    release.upgrade({"standby.upgrade": True}, wait=False)
    assert release.pod("standby").uid == standby
    release.pod("standby").delete()
    assert release.pod("standby").image().endswith(":next")

    second = node.install(bucket, {"storage.uri": bucket.uri + "/teams/a"},
                          namespace="team")
    assert cluster_id(second) != cluster_id(release)
    assert run_job(node, "acached", "cat /data/x", namespace="team") == "ours"


class AnyToken(dict):
    """For Iam.earlier: accepts every web identity token, and records it."""

    def __contains__(self, token):
        self[token] = None
        return True


def test_credentials_come_from_the_service_account(node, bucket):
    bucket.put("a", b"hello")
    with contextlib.closing(iam.Iam(rgw.ACCESS_KEY, rgw.SECRET_KEY)) as sts:
        sts.earlier = AnyToken()
        release = node.install(bucket, {
            "storage.secret": "",
            "storage.options": {"aws.stsEndpoint": node.url_for_pods(sts.url)},
            "serviceAccount.roleArn": "arn:aws:iam::1:role/cache"})
        assert run_job(node, release.claim, "cat /data/a") == "hello"
    claims = [json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
              for token in sts.earlier]
    assert {(c["sub"], *c["aud"]) for c in claims} == {
        ("system:serviceaccount:default:acached-" + role, "sts.amazonaws.com")
        for role in ("master", "worker")}


def test_uninstalling_loses_nothing(node, bucket):
    bucket.put("cached", b"c" * 100000)
    release = node.install(bucket, {"storage.writeType": "must_cache",
                                    "hooks.uninstall.timeoutSeconds": 20})
    cluster = cluster_id(release)
    key = secret(node, "acached-key", "cluster.key")
    job = node.job(release.claim).wait_ready()
    job.sh("cd /data; cat cached >/dev/null; mkdir -m 700 empty private; "
           "ln -s cached link; echo one >private/one; chmod 600 private/one")
    assert "still use its volumes: default/" + job.name in \
        release.uninstall(fails=True)
    job.delete()

    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 403,
                         "code": "AccessDenied"})
    output = release.uninstall(fails=True)
    assert "cannot persist all files" in output and "AccessDenied" in output
    release.rollback("1")
    release.uninstall("--no-hooks")
    wait_until_uninstalled(node)

    bucket.proxy.clear()
    bucket.proxy.reset()
    release.install()
    assert cluster_id(release) == cluster
    assert secret(node, "acached-key", "cluster.key") == key
    output = run_job(node, release.claim, "cd /data; echo two >two; "
                     "cat private/one; cat link | wc -c")
    assert output.split() == ["one", "100000"]
    assert not bucket.proxy.gets()
    release.uninstall()
    assert stored(bucket, "private/one") == b"one\n"
    assert stored(bucket, "two") == b"two\n"
    wait_until_uninstalled(node)
    assert not [path for path, kind in node.mounts() if "acached" in kind]


def test_a_failed_installation_and_a_deleted_namespace(node, bucket):
    node.delete("StorageClass", "local")
    values = {"storage.writeType": "must_cache"}
    release = node.release(bucket, values, namespace="cache")
    output = release.install("--set=storage.uri=s3://missing", wait=False,
                             fails=True)
    assert "storage: cannot mount s3://missing" in output
    assert output.count("NoSuchBucket") == 1
    release.uninstall()
    release.install()
    run_job(node, release.claim, "echo x >/data/x", namespace="cache")
    key = secret(node, "acached-key", "cluster.key", "cache")

    release.uninstall("--no-hooks")
    node.delete("Namespace", "cache")
    release = node.release(bucket, values, namespace="cache")
    node.wait("the journal's volume is released", lambda: node.get(
        "PersistentVolume",
        "acached.cache.journal.0")["status"]["phase"] == "Released")
    node.sh(release.install(fails=True).split("`")[1])
    release.install("--no-hooks", wait=False)
    master, = node.wait("a master", lambda: release.pods("master"))
    master.wait_event("restore it from your backup")
    node.secret("acached-key", {"cluster.key": key}, "cache")
    assert run_job(node, release.claim, "cat /data/x", namespace="cache") == \
        "x\n"


def test_own_key_disks_https_and_a_changed_secret(node, bucket):
    with open(node.certificate) as certificate, open(node.key) as key:
        node.secret("https", {"tls.crt": certificate.read(),
                              "tls.key": key.read()})
    node.secret("own", {"cluster.key": os.urandom(32).hex()})
    os.makedirs(node.path("/var/lib/disk"))
    release = node.install(bucket, {
        "clusterKey.existingSecret": "own", "gateways.tlsSecret": "https",
        "worker.disks": [{"path": "/var/lib/disk", "capacity": "200Mi"}],
        "worker.resources.limits.memory": "256Mi",
        "networkPolicy.enabled": True, "storage.writeType": "must_cache"})
    assert not node.get("Secret", "acached-key")
    assert os.listdir(node.path("/var/lib/disk/acached"))
    tls = ssl.create_default_context(cafile=node.certificate)
    tls.check_hostname = False
    for name, port, path in (("s3", 9000, "/"), ("web", 19999, "/"),
                             ("webhdfs", 9870, "/webhdfs/v1/?op=LISTSTATUS")):
        address = node.get("Service", "acached-" + name)["spec"]["clusterIP"]
        assert node.http(address, port, path, tls=tls)[0] in (401, 403)

    run_job(node, release.claim, "echo x >/data/x")
    node.patch("Secret", "acached-s3-keys", stringData={"s3.attempts": "7"})
    node.wait("the mount has the new option",
              lambda: "s3.attempts" in release.acached("fs", "mount", "--json"))
    release.uninstall()
    assert stored(bucket, "x") == b"x\n"


def test_a_pod_reads_through_the_gateway_of_its_node(node, bucket):
    bucket.put("dir/b", b"world")
    release = node.install(bucket, {"gateways": PLAIN_HTTP})
    release.upgrade({"gateways.s3.onWorkers": True})
    ada = ask(release, "admin", "user", "add", "ada", "--uid", "1000")
    job = node.job(command=[
        "python3", "-c", CLIENT.replace("acached-s3:", "acached-s3-local:")
        .replace("master-2", "master-0"), ada["access_key"], ada["secret_key"]])
    assert job.wait_succeeded().split() == ["world"] * 12


PORT_FORWARD = """
kubectl port-forward service/acached-web 19999:19999 >/dev/null &
trap "kill $!" EXIT
curl -fsS --retry 30 --retry-connrefused --retry-delay 1 -u ada:%s \\
    http://127.0.0.1:19999/api/v1/cluster
"""


def test_without_https_only_port_forward_reaches_the_web_ui(node, bucket):
    def open_ports():
        found = set()
        for port in (9000, 9870, 19999):
            with contextlib.suppress(ConnectionRefusedError):
                release.pod("master").http(port, "/")
                found.add(port)
        return found

    release = node.install(bucket)
    assert open_ports() == {9000}
    ada = ask(release, "admin", "user", "add", "ada", "--uid", "1000")
    assert "acached-master-0" in node.sh(PORT_FORWARD % ada["secret_key"])

    release.upgrade({"gateways.webhdfs.plainHttp": True})
    assert open_ports() == {9000, 9870}
    del release.values["gateways"]
    said = release.upgrade({}, fails=True)
    assert "gateways.webhdfs.plainHttp" in said and "gateways.web." not in said
    assert open_ports() == {9000, 9870}
    release.upgrade({"gateways.webhdfs.plainHttp": False})
    assert open_ports() == {9000}
