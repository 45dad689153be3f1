"""Runs a real HDFS cluster on 127.0.0.1, one Java process per server.

`Hadoop` has one NameNode and trusts any user name.  `SecureHadoop` has two
NameNodes, a Kerberos KDC, and both HTTPS and plain HTTP.  Both have one
DataNode.
"""

import base64
import http.client
import json
import os
import pathlib
import shutil
import subprocess
import urllib.parse

from acached import wait_for
from rgw import clean_env, free_ports
from process import die_with_parent
from storages import HADOOP_JARS, START_S

PACKAGE = "org.apache.hadoop.hdfs."
NAME_NODE = "server.namenode.NameNode"
SUPERUSER = "hdfs"
REALM = "ACACHED.TEST"

LOG4J = """log4j.rootLogger=WARN,out
log4j.appender.out=org.apache.log4j.ConsoleAppender
log4j.appender.out.layout=org.apache.log4j.SimpleLayout
"""

KRB5 = """[libdefaults]
default_realm = {realm}
dns_lookup_kdc = false
dns_uri_lookup = false
dns_canonicalize_hostname = false
qualify_shortname = ""
udp_preference_limit = 1
[realms]
{realm} = {{
    kdc = 127.0.0.1:{port}
    kdc_listen = 127.0.0.1:{port}
    kdc_tcp_listen = 127.0.0.1:{port}
    database_name = {dir}/principals
    key_stash_file = {dir}/stash
}}
"""


def write_site(path, properties):
    pathlib.Path(path).write_text("<configuration>%s</configuration>" % "".join(
        "<property><name>%s</name><value>%s</value></property>\n" % p
        for p in properties.items()))


def request(method, url, body=None):
    """(status, Location, body)"""
    parts = urllib.parse.urlsplit(url)
    connection = http.client.HTTPConnection(parts.netloc, timeout=START_S)
    try:
        connection.request(method, parts.path + "?" + parts.query, body)
        answer = connection.getresponse()
        return answer.status, answer.getheader("Location"), answer.read()
    finally:
        connection.close()


class Refused(OSError):
    pass


class Hadoop:
    needs = ("java", HADOOP_JARS + "/versions")
    host = "127.0.0.1"

    def __init__(self, path):
        self.dir = pathlib.Path(path)
        self.conf = self.dir / "conf"
        self.spare_ports = list(free_ports(16))
        self.port, self.rpc_port, self.data_port = (
            self.spare_ports.pop() for _ in range(3))
        self.processes = {}
        self.env = {**clean_env(), "HADOOP_USER_NAME": SUPERUSER,
                    "LC_ALL": "C.UTF-8"}
        self.identity = {"user.name": SUPERUSER}
        self.java_options = []
        self.core = {"fs.defaultFS": "hdfs://" + self.address(self.rpc_port),
                     "hadoop.tmp.dir": self.dir / "state"}
        self.site = {
            "dfs.namenode.http-address": self.address(self.port),
            "dfs.datanode.hostname": self.host,
            "dfs.datanode.address": self.address(),
            "dfs.datanode.ipc.address": self.address(),
            "dfs.datanode.http.address": self.address(self.data_port),
            "dfs.namenode.datanode.registration.ip-hostname-check": "false",
            "dfs.replication": 1,
            "dfs.blocksize": 4 << 20,
            # The remaining settings only speed up the tests.
            "dfs.heartbeat.interval": 1,
            "dfs.namenode.safemode.extension": 0,
            "dfs.namenode.edits.noeditlogchannelflush": "true",
            "dfs.client.block.write.locateFollowingBlock.initial.delay.ms": 5,
            "dfs.client.block.write.locateFollowingBlock.retries": 14}

    def address(self, port=None):
        return "%s:%d" % (self.host, port or self.spare_ports.pop())

    # Processes

    def java(self, main, *args):
        return ["java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:-UsePerfData",
                "-XX:TieredStopAtLevel=1", "-XX:+UnlockDiagnosticVMOptions",
                "-XX:-BytecodeVerificationRemote",
                "-Djava.net.preferIPv4Stack=true",
                "-Djava.io.tmpdir=%s" % self.dir, *self.java_options,
                *("--add-opens=java.base/java.%s=ALL-UNNAMED" % package
                  for package in ("lang", "net", "nio", "util")),
                "-cp", "%s:%s/*" % (self.conf, HADOOP_JARS), PACKAGE + main,
                *args]

    def run(self, *argv, text=""):
        p = subprocess.run(argv, input=text, text=True, capture_output=True,
                           cwd=self.dir, env=self.env, timeout=START_S,
                           check=False)
        if p.returncode:
            raise Refused(p.stdout[-2000:] + p.stderr[-2000:])
        return p.stdout

    def spawn(self, name, argv):
        with open(self.dir / (name + ".log"), "ab") as log:
            self.processes[name] = subprocess.Popen(
                argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                cwd=self.dir, env=self.env, preexec_fn=die_with_parent)

    def kill(self, name):
        process = self.processes.pop(name)
        process.kill()
        process.wait()

    def insist(self, what, action):
        """Retries `action` until the servers are ready and it succeeds."""
        def works():
            for name, process in self.processes.items():
                assert process.poll() is None, (
                    self.dir / (name + ".log")).read_text()[-3000:]
            try:
                action()
            except OSError:
                return False
            return True
        wait_for(what, works, START_S, 0.3)

    def start(self):
        # The jars contain no web pages, but the servers need these directories.
        for name in ("hdfs", "datanode", "static"):
            os.makedirs(self.conf / "webapps" / name)
        (self.conf / "log4j.properties").write_text(LOG4J)
        write_site(self.conf / "core-site.xml", self.core)
        write_site(self.conf / "hdfs-site.xml", self.site)
        self.spawn("dn", self.java("server.datanode.DataNode"))
        self.start_name_nodes()
        self.insist("a data node", lambda: self.put("ready", b"x"))

    def start_name_nodes(self):
        self.run(*self.java(NAME_NODE, "-format", "-force"))
        self.spawn("nn", self.java(NAME_NODE))

    def stop(self):
        for name in list(self.processes):
            self.kill(name)

    # Files

    def target(self, path, op, **more):
        return "/webhdfs/v1/%s?%s" % (
            urllib.parse.quote(path),
            urllib.parse.urlencode({"op": op, **self.identity, **more}))

    def call(self, method, path, op, body=None, **more):
        status, location, text = request(method, "http://" + self.address(
            self.port) + self.target(path, op, **more))
        if status == 307:
            # The NameNode normalizes Unicode in the redirect; undo that.
            location = urllib.parse.urlsplit(location)._replace(
                path="/webhdfs/v1/" + urllib.parse.quote(path)).geturl()
            status, _, text = request(method, location, body)
        if status >= 300:
            raise Refused("%s %r: %d %r" % (op, path, status, text[:500]))
        return json.loads(text) if text else None

    def put(self, path, body, **more):
        self.call("PUT", path, "CREATE", body, overwrite="true", **more)

    def status(self, path):
        return self.call("GET", path, "GETFILESTATUS")["FileStatus"]


class SecureHadoop(Hadoop):
    """A highly available name service `lake` with Kerberos.  alice and bob have
    keytabs, and alice may impersonate other users."""

    needs = (*Hadoop.needs, "krb5kdc", "kadmin.local", "kinit", "curl")
    host = "localhost"

    def __init__(self, path):
        super().__init__(path)
        self.ports, self.tls_ports = (
            {node: self.spare_ports.pop() for node in ("nn1", "nn2")}
            for _ in range(2))
        self.active = None
        self.kdc_port = self.spare_ports.pop()
        self.krb5_conf = str(self.dir / "krb5.conf")
        self.ca_file = self.dir / "cert.pem"
        self.env.pop("HADOOP_USER_NAME")
        self.env.update(KRB5_CONFIG=self.krb5_conf,
                        KRB5_KDC_PROFILE=self.krb5_conf,
                        KRB5CCNAME=str(self.dir / "tickets"))
        self.java_options = [
            "-Djava.security.krb5.conf=" + self.krb5_conf,
            "--add-exports=java.security.jgss/sun.security.krb5=ALL-UNNAMED"]
        self.configure_service()
        self.configure_security()

    def configure_service(self):
        self.core["fs.defaultFS"] = "hdfs://lake"
        del self.site["dfs.namenode.http-address"]
        self.site.update({
            "dfs.nameservices": "lake",
            "dfs.ha.namenodes.lake": "nn1,nn2",
            "dfs.namenode.shared.edits.dir": (self.dir / "edits").as_uri(),
            "dfs.client.failover.sleep.max.millis": 1000,
            "dfs.client.failover.proxy.provider.lake":
                PACKAGE + "server.namenode.ha.ConfiguredFailoverProxyProvider"})
        for node, port in self.ports.items():
            for name, value in (
                    ("rpc-address", self.address()),
                    ("http-address", self.address(port)),
                    ("https-address", self.address(self.tls_ports[node])),
                    ("name.dir", (self.dir / node).as_uri())):
                self.site["dfs.namenode.%s.lake.%s" % (name, node)] = value

    def configure_security(self):
        web = "hadoop.http.authentication."
        self.core.update({
            "hadoop.security.authentication": "kerberos",
            "hadoop.proxyuser.alice.hosts": "*",
            "hadoop.proxyuser.alice.users": "*",
            web + "type": "kerberos",
            web + "kerberos.principal": "HTTP/localhost@" + REALM,
            web + "kerberos.keytab": self.keytab("HTTP"),
            web + "signature.secret.file": self.dir / "cookie-secret"})
        self.site.update({
            "dfs.http.policy": "HTTP_AND_HTTPS",
            "dfs.datanode.https.address": self.address(),
            "dfs.block.access.token.enable": "true",
            "ignore.secure.ports.for.testing": "true"})
        for role in ("dfs.namenode", "dfs.datanode"):
            self.site[role + ".kerberos.principal"] = "hdfs/localhost@" + REALM
            self.site[role + ".keytab.file"] = self.keytab("hdfs")

    def keytab(self, user):
        return self.dir / (user + ".keytab")

    def start_kdc(self):
        pathlib.Path(self.krb5_conf).write_text(KRB5.format(
            realm=REALM, port=self.kdc_port, dir=self.dir))
        self.run("kdb5_util", "create", "-s", "-P", os.urandom(8).hex())
        self.run("kadmin.local", text="".join(
            "addprinc -randkey %s\nktadd -k %s %s\n" % (
                name, self.keytab(name.split("/")[0]), name)
            for name in ("hdfs/localhost", "HTTP/localhost", "alice", "bob")))
        self.spawn("kdc", ["krb5kdc", "-n"])
        self.insist("the KDC", lambda: self.run(
            "kinit", "-kt", self.keytab("hdfs"), "hdfs/localhost"))

    def make_certificate(self):
        password = os.urandom(8).hex()
        self.run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes",
                 "-subj", "/CN=localhost", "-addext",
                 "subjectAltName=DNS:localhost", "-keyout", "key.pem", "-out",
                 self.ca_file)
        self.run("openssl", "pkcs12", "-export", "-in", self.ca_file, "-inkey",
                 "key.pem", "-out", "keys.p12", "-passout", "pass:" + password)
        write_site(self.conf / "ssl-server.xml", {
            "ssl.server.keystore.type": "pkcs12",
            "ssl.server.keystore.location": self.dir / "keys.p12",
            "ssl.server.keystore.password": password})

    def start(self):
        os.makedirs(self.conf)
        (self.dir / "cookie-secret").write_text(os.urandom(16).hex())
        self.start_kdc()
        self.make_certificate()
        super().start()

    def start_name_nodes(self):
        self.run(*self.java(NAME_NODE, "-Ddfs.ha.namenode.id=nn1", "-format",
                            "-force"))
        shutil.copytree(self.dir / "nn1", self.dir / "nn2")
        for node in self.ports:
            self.spawn(node,
                       self.java(NAME_NODE, "-Ddfs.ha.namenode.id=" + node))
        for port in self.ports.values():
            self.insist("a name node", lambda port=port: request(
                "GET", "http://%s/" % self.address(port)))
        # Clients try nn1 first, so they will encounter a standby.
        self.activate("nn2")
        self.identity = {"delegation": self.token()}

    def activate(self, node):
        self.insist("an active name node", lambda: self.run(*self.java(
            "tools.DFSHAAdmin", "-Dipc.client.connect.max.retries=0",
            "-transitionToActive", "--forceactive", node)))
        self.active, self.port = node, self.ports[node]

    def negotiate(self, method, target):
        """Sends a request to the active NameNode as the Kerberos superuser."""
        return json.loads(self.run(
            "curl", "-sSf", "--noproxy", "*", "--negotiate", "-u", ":", "-X",
            method, "http://" + self.address(self.port) + target) or "null")

    def token(self):
        return self.negotiate(
            "GET", "/webhdfs/v1/?op=GETDELEGATIONTOKEN")["Token"]["urlString"]

    def cancel(self, token):
        self.negotiate(
            "PUT", "/webhdfs/v1/?op=CANCELDELEGATIONTOKEN&token=" + token)

    def count_tokens(self):
        """Requests a token and returns its sequence number.  A token's
        identifier ends with that number and the number of its key."""
        token = base64.urlsafe_b64decode(self.token() + "==")
        return token[token[0] - 1]


class CodedHadoop(Hadoop):
    """Has three DataNodes, the encryption zone /zone, and the erasure-coded
    directories /ec and /zone/ec."""

    def __init__(self, path):
        super().__init__(path)
        self.core["hadoop.security.key.provider.path"] = (
            "jceks://file%s/keys.jceks" % self.dir)
        self.site["dfs.namenode.redundancy.considerLoad"] = "false"

    def start_name_nodes(self):
        self.run(*self.java("")[:-1], "org.apache.hadoop.crypto.key.KeyShell",
                 "create", "k")
        super().start_name_nodes()
        for name in "dn2", "dn3":
            self.spawn(name, self.java(
                "server.datanode.DataNode",
                "-Ddfs.datanode.data.dir=%s" % (self.dir / name),
                *("-Ddfs.datanode.%saddress=%s" % (kind, self.address())
                  for kind in ("", "ipc.", "http."))))

    def start(self):
        super().start()
        self.call("PUT", "zone", "MKDIRS")
        self.run(*self.java("tools.CryptoAdmin", "-createZone", "-keyName", "k",
                            "-path", "/zone"))
        self.call("PUT", "", "ENABLEECPOLICY", ecpolicy="XOR-2-1-1024k")
        for path in "ec", "zone/ec":
            self.call("PUT", path, "MKDIRS")
            self.call("PUT", path, "SETECPOLICY", ecpolicy="XOR-2-1-1024k")
        self.insist("all data nodes", lambda: self.put("ec/ready", b"x"))
