"""A host with only a gateway's token runs a worker, both gateways and the web
UI.  The master's node runs them too, with the cluster key."""

import glob
import json
import os
import shutil
import tempfile

import pytest

import acached
import joined
import s3_gateway
from acached import wait_for
from fileio import MIB, get, noise
from web_ui import Web, token_of
from webhdfs import WebHdfs
from webhdfs_auth import ask, basic, user_of

SERVICES = ("--set", "api.s3=0", "--set", "api.web=0", "--set", "api.webhdfs=0")
PARTS = noise(5 * MIB), b"end"


class Site:
    def __init__(self, cluster, *more):
        self.cluster = cluster
        self.master = cluster.master_node(*SERVICES)
        self.token = joined.token(cluster, "gateway", "--name", "edge")
        self.host = joined.worker(cluster, "edge", self.token, *SERVICES, *more)
        cluster.wait_workers(1)
        os.makedirs(cluster.storage)
        cluster.fs("mount", "--writable", "/data", "file://" + cluster.storage)
        self.boss = cluster.add_user("boss", "--uid", "0",
                                     "--rights", "read,write,admin")
        self.login = basic("boss", self.boss["secret_key"])

    def s3(self, user=None):
        gateway = s3_gateway.Gateway.__new__(s3_gateway.Gateway)
        gateway.cluster = self.host
        return gateway.client(user or self.boss)

    def web(self, node=None):
        return Web(self.cluster, (node or self.host).ready["api.web"],
                   self.login["Authorization"])

    def hdfs(self, node=None):
        return WebHdfs((node or self.host).ready["api.webhdfs"], "boss")

    def read(self, key, user=None):
        return self.s3(user).get_object(Bucket="data", Key=key)["Body"].read()

    def upload_parts(self, key):
        s3, where = self.s3(), {"Bucket": "data", "Key": key}
        where["UploadId"] = s3.create_multipart_upload(**where)["UploadId"]
        parts = [{"PartNumber": n, "ETag": s3.upload_part(
            **where, PartNumber=n, Body=body)["ETag"]}
            for n, body in enumerate(PARTS, 1)]
        s3.complete_multipart_upload(**where, MultipartUpload={"Parts": parts})

    def delegation_token(self, node):
        return ask(node.ready["api.webhdfs"], "GETDELEGATIONTOKEN",
                   self.login).json["Token"]["urlString"]


@pytest.fixture(scope="module")
def site(program):
    cluster = acached.Cluster(tempfile.mkdtemp(prefix="ac-"), program)
    try:
        yield Site(cluster)
    finally:
        cluster.destroy()
        shutil.rmtree(cluster.dir, ignore_errors=True)


def test_s3_serves_users_with_their_permissions(site):
    site.web().post("log-level", process="api", module="client", level="debug")
    site.upload_parts("joined")
    assert "cannot join" not in site.host.started.tail(10**6)
    ann = site.cluster.add_user("ann", "--uid", "1234")
    same = site.read("joined", ann) == b"".join(PARTS)
    assert same

    site.cluster.fs("chmod", "600", "/data/joined")
    assert s3_gateway.refusal(site.read, key="joined", user=ann)[0] == 403
    wrong = {**site.boss, "secret_key": 40 * "x"}
    assert s3_gateway.refusal(
        site.read, key="joined", user=wrong)[1] == "SignatureDoesNotMatch"
    site.cluster.admin("user remove", "ann")
    wait_for("the user is unknown", lambda: s3_gateway.refusal(
        site.read, key="joined", user=ann)[1] == "InvalidAccessKeyId")


def test_webhdfs_shares_redirects_tokens_and_cookies_with_the_master(site):
    ours, theirs = site.hdfs(), site.hdfs(site.master)
    ours.put("/data/hdfs", b"content")
    wait_for("the redirect to the worker's host", lambda: ours.address in
             theirs.ask("OPEN", "/data/hdfs", follow=False).fields["Location"])
    assert theirs.get("/data/hdfs") == b"content"
    assert ours.call("GETFILEBLOCKLOCATIONS", "/data/hdfs")[
        "BlockLocations"]["BlockLocation"][0]["hosts"]

    for issuer, other in ((site.host, theirs), (site.master, ours)):
        token = site.delegation_token(issuer)
        assert user_of(other.address, delegation=token) == "boss"
        other.call("CANCELDELEGATIONTOKEN", "/", token=token)
        assert user_of(other.address, delegation=token)[0] == 403
        cookie = ask(issuer.ready["api.webhdfs"], "GETHOMEDIRECTORY",
                     site.login).fields["Set-Cookie"].split(";")[0]
        assert user_of(other.address, {"Cookie": cookie}) == "boss"


def test_the_web_ui_has_all_its_routes(site):
    web = site.web()
    site.hdfs().put("/data/web", b"content")
    doc = web.cluster_when("all answer", lambda d: not d["missing"])
    assert len(doc["workers"]) == 1
    web.when("files", "the count", lambda d: "usage" in d["entry"],
             path="/data")
    assert web.page("/download", path="/data/web") == "content"
    for name in ("master", "worker:1", "api"):
        assert web.process(name)["log"]
    for action in ("load", "pin", "unpin", "persist"):
        web.post(action, path="/data/web")
    assert web.get("jobs")["jobs"]
    assert token_of(web) == token_of(site.web(site.master))


def test_the_host_is_no_administrator(site):
    cluster, key = site.cluster, get(site.cluster.key).strip()
    for command in ("token create --role client", "token revoke edge",
                    "user set boss --uid 1", "tls require", "journal dump",
                    "backup " + cluster.dir + "/backup"):
        p = joined.run(cluster, "admin", *command.split(), check=False,
                       ACACHED_TOKEN=site.token)
        assert p.returncode and "cluster key" in p.stderr, command
    for path in glob.glob(site.host.dir + "/**", recursive=True):
        stored = get(path) if os.path.isfile(path) else b""
        for secret in (key, bytes.fromhex(key.decode()),
                       site.boss["secret_key"].encode()):
            assert secret not in stored, path

    bearer = "Bearer " + key.decode()
    Web(cluster, site.master.ready["api.web"], bearer).get("jobs")
    assert "log in as a user" in Web(cluster, site.host.ready["api.web"],
                                     bearer).get("jobs", 403)["error"]


def test_other_tokens_are_refused(site):
    cluster = site.cluster
    for limit in (("--path", "/data"), ("--read-only",)):
        p = cluster.admin("token create", "--role", "gateway", *limit,
                          check=False)
        assert p.returncode and "serves all users and paths" in p.stderr
    node = joined.worker(cluster, "plain", joined.token(cluster, "worker"),
                         *SERVICES, wait=False)
    assert "--role gateway" in joined.failed_start(node)
    assert {t["role"] for t in cluster.admin_json("token list")} == {
        "gateway", "worker"}


def test_a_revocation_ends_every_request(cluster):
    site = Site(cluster)
    site.hdfs().put("/data/f", b"cached")
    token = site.delegation_token(site.host)
    assert site.read("f") == b"cached"
    site.web().get("cluster")

    cluster.admin("token revoke", "edge")
    wait_for("the refusal", lambda: "refusing all users" in
             site.host.started.tail(10**6))
    assert s3_gateway.refusal(site.read, key="f")[0] == 403
    assert site.hdfs().ask("OPEN", "/data/f").status == 403
    assert user_of(site.hdfs().address, delegation=token)[0] == 403
    for route in ("cluster", "processes"):
        assert "masters refuse" in site.web().get(route, 403)["error"]


def test_a_masters_gateway_ignores_the_token_of_the_configuration(cluster):
    config = os.path.join(cluster.dir, "shared.yaml")
    acached.write_key(config, "cluster.token-file: %s/none\n" % cluster.dir)
    master = cluster.master_node("--config", config, "--set", "api.web=0")
    Web(cluster, master.ready["api.web"],
        "Bearer " + get(cluster.key).decode().strip()).get("jobs")


@pytest.mark.long
@pytest.mark.timeout(280)
def test_restarts_and_a_rotation_of_the_cluster_key(cluster):
    site = Site(cluster, "--set", "api.loops=4")
    site.hdfs().put("/data/f", b"content")
    old_token = site.delegation_token(site.host)
    # Each of them is served by another loop.
    clients = [site.s3() for _ in range(4)]

    def assert_each_loop_serves(key):
        for s3 in clients:
            s3.put_object(Bucket="data", Key=key, Body=key.encode())
            assert s3.get_object(
                Bucket="data", Key=key)["Body"].read() == key.encode()

    assert_each_loop_serves("before")
    cluster.admin("key add")
    cluster.admin("key activate")
    assert user_of(site.hdfs().address, delegation=old_token) == "boss"
    cluster.admin("key retire", "--force")
    for node in (site.host, site.master):
        wait_for("the old token is refused", lambda n=node: user_of(
            n.ready["api.webhdfs"], delegation=old_token) != "boss")
    assert user_of(site.hdfs().address,
                   delegation=site.delegation_token(site.master)) == "boss"
    assert token_of(site.web()) == token_of(site.web(site.master))
    assert_each_loop_serves("after")

    identities = cluster.admin_json("identity list")
    os.unlink(site.host.token_file)
    joined.run(cluster, "restart", site.host.state)
    assert site.read("f") == b"content"
    site.host.kill()
    site.host.restart()
    assert site.read("f") == b"content"
    assert len(cluster.admin_json("identity list")) == len(identities) == 2
    assert json.loads(joined.run(cluster, "status", "--json", "--state",
                                 site.host.state).stdout)
