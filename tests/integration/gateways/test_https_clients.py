"""HTTPS with Hadoop's client and with Chromium, and redirects between hosts."""

import base64
import hashlib
import json
import os
import random
import shutil
import subprocess
import urllib.parse
import urllib.request

import pytest

import browser
import certificates
import hadoop
import hosts as net
import webhdfs
from acached import wait_for
from storages import HADOOP_JARS

pytestmark = [pytest.mark.long, pytest.mark.timeout(500)]


@pytest.fixture
def ca(cluster):
    return certificates.Authority(os.path.join(cluster.dir, "ca"))


def basic(name, user):
    pair = "%s:%s" % (name, user["secret_key"])
    encoded = base64.b64encode(pair.encode()).decode()
    return {"Authorization": "Basic " + encoded}


def test_hadoop_uses_swebhdfs_with_a_delegation_token(cluster, ca):
    if not shutil.which("java") or not os.path.isdir(HADOOP_JARS):
        pytest.skip("no Hadoop (contrib/install-deps --test)")
    cluster.start_writable("--set", "api.webhdfs=0",
                           "--set", "api.webhdfs-auth=secret",
                           *certificates.settings(ca.issue("gateway")))
    address = cluster.ready["api.webhdfs"]
    user = cluster.add_user("hdfs", "--uid", "0")
    with urllib.request.urlopen(urllib.request.Request(
            "https://%s/webhdfs/v1/?op=GETDELEGATIONTOKEN" % address,
            headers=basic("hdfs", user)), context=ca.context()) as reply:
        token = json.load(reply)["Token"]["urlString"]

    conf = os.path.join(cluster.dir, "conf")
    os.mkdir(conf)
    subprocess.run(["keytool", "-importcert", "-noprompt", "-file", ca.file,
                    "-keystore", conf + "/trust.jks", "-storepass", "changeit"],
                   check=True, timeout=120)
    with open(conf + "/log4j.properties", "w") as f:
        f.write(hadoop.LOG4J.replace("WARN", "OFF"))
    with open(conf + "/core-site.xml", "w") as f:
        f.write("<configuration/>")
    with open(conf + "/ssl-client.xml", "w") as f:
        f.write("<configuration>%s</configuration>" % "".join(
            "<property><name>ssl.client.truststore.%s</name><value>%s</value>"
            "</property>" % pair for pair in (("location", conf + "/trust.jks"),
                                              ("password", "changeit"))))

    def shell(*words):
        return subprocess.run(
            ["java", "-XX:TieredStopAtLevel=1", "-cp",
             "%s:%s/*" % (conf, HADOOP_JARS), "org.apache.hadoop.fs.FsShell",
             *words], env=dict(os.environ, HADOOP_TOKEN=token), check=True,
            stdout=subprocess.PIPE, timeout=200).stdout

    body = random.Random(2).randbytes((9 << 20) + 3)
    with open(conf + "/local", "wb") as f:
        f.write(body)
    shell("-put", conf + "/local", "swebhdfs://%s/f" % address)
    assert shell("-cat", "swebhdfs://%s/f" % address) == body


def test_chromium_signs_in_submits_a_form_and_downloads(cluster, ca,
                                                        monkeypatch):
    if browser.missing():
        pytest.skip("no %s (contrib/install-deps --test)" % browser.missing())
    pair = ca.issue("web")
    cluster.start_writable("--set", "api.web=0", *certificates.settings(pair))
    user = cluster.add_user("ada", "--uid", "0", "--rights", "read,admin")
    body = random.Random(3).randbytes(3 << 20)
    with open(cluster.at("f"), "wb") as f:
        f.write(body)
    # Chromium then trusts this one public key.
    key = certificates.openssl("pkey", "-in", pair + "/tls.key", "-pubout",
                               "-outform", "DER")
    monkeypatch.setattr(browser, "FLAGS", (
        *browser.FLAGS, "--ignore-certificate-errors-spki-list=" +
        base64.b64encode(hashlib.sha256(key).digest()).decode()))
    home = "https://" + cluster.ready["api.web"]
    b = browser.Browser(os.path.join(cluster.dir, "browser"))
    try:
        b.open(home.replace("//", "//ada:%s@" % urllib.parse.quote(
            user["secret_key"], safe="")))
        b.open(home + "/files?path=/f")
        b.requests()
        b.click("input[value='Pin']")
        wait_for("it is pinned", lambda: "Pinned." in b.texts("body")[0], 60)
        b.click("a[href^='/download']")
        wait_for("it is saved", lambda: os.listdir(b.downloads) == ["f"], 60)
        assert all(url.startswith(home) for url in b.requests())
    finally:
        b.close()
    with open(os.path.join(b.downloads, "f"), "rb") as f:
        assert f.read() == body


def test_redirects_keep_the_scheme_and_match_the_certificate(cluster, ca):
    if net.missing():
        pytest.skip(net.missing())
    hosts = net.Hosts(4)
    try:
        own = ca.issue("master", "IP:" + hosts.gateway)
        master = cluster.master_node(
            "--set", "api.webhdfs=%s:0" % hosts.gateway,
            "--set", "api.webhdfs-auth=simple",
            *certificates.settings(own), listen=hosts.gateway + ":0")
        names = ("IP:" + hosts.all[0].address,
                 "DNS:%s.example.com" % hosts.all[1].name,
                 "DNS:balancer.example.com", None)
        gateways = [cluster.worker_node(
            h.name, "--set", "api.webhdfs=%s:0" % h.address,
            "--set", "api.webhdfs-auth=simple",
            *(certificates.settings(ca.issue(h.name, name)) if name else ()),
            host=h).ready["api.webhdfs"]
            for h, name in zip(hosts.all, names, strict=True)]
        cluster.wait_workers(4)
        cluster.add_user("hdfs", "--uid", "0")
        target = "/webhdfs/v1/f?op=CREATE&noredirect=true&user.name=hdfs"

        def sent_to(url, context):
            with urllib.request.urlopen(urllib.request.Request(
                    url + target, method="PUT"), context=context) as reply:
                return json.load(reply)["Location"].split("/webhdfs")[0]

        expected = {"https://" + gateways[0], "https://%s.example.com:%s" % (
            hosts.all[1].name, gateways[1].split(":")[1])}
        wait_for("only verifiable gateways are chosen", lambda: expected == {
            sent_to("https://" + master.ready["api.webhdfs"], ca.context())
            for _ in range(8)}, 60, 0.1)
        plain = webhdfs.WebHdfs(gateways[3])
        for _ in range(8):
            assert plain.ask("CREATE", "/f", follow=False).fields[
                "Location"].startswith("http://%s/" % gateways[3])
    finally:
        cluster.destroy()
        hosts.close()
