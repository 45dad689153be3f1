"""A test server for HDFS: a real Hadoop NameNode and DataNode."""

import bisect
import concurrent.futures
import json
import urllib.parse

import hadoop
from storages import Mount, Storage

NO_SUM = "WebHDFS sends no checksum with the bytes"
NO_HEAD = "the length is in a JSON body, not in Content-Length"
EXCEPTIONS = {
    "AccessDenied": (403, "AccessControlException", "Permission denied"),
    "ExpiredToken": (403, "InvalidToken", "token has expired"),
    "NoSuchKey": (404, "FileNotFoundException", "File does not exist"),
    "PreconditionFailed": (403, "EOFException", "Cannot seek after EOF")}
DIRECTORY = {"type": "DIRECTORY", "length": 0, "modificationTime": 1}


class Hdfs(Storage):
    name = prefix = "hdfs"
    needs = hadoop.Hadoop.needs
    manual = "storage/hdfs.md"
    bench_files = 1000
    diagnoses = {"ExpiredToken": "hdfs.token", "AccessDenied": "hdfs.user",
                 "NoSuchBucket": "dfs.webhdfs.enabled"}
    faults_left_out = {
        "the object is archived": "HDFS serves what is archived",
        "Content-Length of a HEAD too large": NO_HEAD,
        "Content-Length of a HEAD too small": NO_HEAD,
        "corrupt bytes with an MD5, once": NO_SUM,
        "corrupt bytes with an MD5, always": NO_SUM,
        "corrupt bytes with a CRC32C, once": NO_SUM}
    names_left_out = {"a;b:c,d=e@f$g!h": "HDFS forbids the colon"}

    def __init__(self, path):
        super().__init__(path)
        self.server = hadoop.Hadoop(path)

    def start(self):
        self.server.start()
        self.port, self.data_port = self.server.port, self.server.data_port

    def stop(self):
        self.server.stop()

    def put(self, key, body):
        self.server.put(key, body)

    def remove(self, key):
        self.server.call("DELETE", key, "DELETE")

    def put_entries(self, directory, names):
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda name: self.server.call(
                "PUT", directory + "/" + name, "MKDIRS"), names))

    def fake_listing(self, directory, names, method, target):
        query = dict(urllib.parse.parse_qsl(target.partition("?")[2]))
        if query["op"] == "GETFILESTATUS":
            return 200, {}, json.dumps({"FileStatus": DIRECTORY})
        rest = names[bisect.bisect(names, query.get("startafter", "")):]
        page = [{**DIRECTORY, "type": "FILE", "pathSuffix": name}
                for name in rest[:self.page]]
        return 200, {}, json.dumps({"DirectoryListing": {
            "partialListing": {"FileStatuses": {"FileStatus": page}},
            "remainingEntries": len(rest) - len(page)}})

    def mount(self, directory, port):
        return Mount("webhdfs://127.0.0.1:%d/%s" % (port, directory),
                     {"hdfs.user": "reader"})

    def writable(self, directory, port):
        self.server.call("PUT", directory, "MKDIRS")
        self.server.call("PUT", directory, "SETOWNER", owner="writer")
        return self.mount(directory, port).but({"hdfs.user": "writer"})

    def rpc_uri(self, directory):
        return "hdfs://127.0.0.1:%d/%s" % (self.server.rpc_port, directory)

    def aliases(self, directory):
        address = self.server.address(self.port)
        conf = self.server.conf
        return [
            Mount(self.rpc_uri(directory), {
                "dfs.namenode.http-address": address,
                "hadoop.user.name": "reader"}),
            Mount("hdfs://lake/" + directory, {
                "dfs.nameservices": "lake", "dfs.ha.namenodes.lake": "a",
                "dfs.namenode.http-address.lake.a": address,
                "dfs.client.failover.proxy.provider.lake": "any"}),
            Mount("hdfs:///" + directory, {
                "alluxio.underfs.version": "3.3",
                "alluxio.underfs.hdfs.configuration":
                    "%s/core-site.xml:%s/hdfs-site.xml" % (conf, conf)})]

    def secrets(self, directory, port):
        token = "AAxzZWNyZXQtdG9rZW4AAA"  # It is not checked without Kerberos.
        return [(self.mount(directory, port).but({"hdfs.token": token}),
                 [token])]

    def mistakes(self, directory):
        good = self.mount(directory, self.port).but({"hdfs.attempts": 1})
        self.server.call("PUT", "private", "MKDIRS", permission="700")
        return [
            (self.mount("private", self.port), "check hdfs.user"),
            (self.mount("nowhere", self.port), "nowhere"),
            (self.mount(directory, self.server.rpc_port), "Hadoop's RPC"),
            (Mount("s" + good.uri, good.options), "uses TLS"),
            (good.but({"hdfs.conf-dir": self.dir}), "neither core-site.xml")]

    def quick_start(self, directory):
        return {"hdfs://namenode:8020/pictures": self.rpc_uri(directory),
                "/etc/hadoop/conf": str(self.server.conf)}

    @staticmethod
    def kind_of(method, target, head):
        if "op=OPEN" in target:
            return "get" if "namenoderpcaddress=" in target else "other"
        return "list" if "op=LISTSTATUS" in target else "head"

    def mark_of(self, key):
        return "/.inodes/%d?" % self.server.status(key)["fileId"]

    def refusal(self, status, code):
        if code == "NoSuchBucket":  # The nearest is a server without WebHDFS.
            return status, {}, "<html>Not Found</html>"
        status, exception, message = EXCEPTIONS.get(
            code, (status, "RuntimeException", code))
        return status, {"Content-Type": "application/json"}, json.dumps(
            {"RemoteException": {"exception": exception, "message": message}})

    def raw_target(self, key):
        return self.server.target(key, "OPEN")


STORAGES = [Hdfs]
