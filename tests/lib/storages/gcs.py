"""A test server for Google Cloud Storage: Firebase's emulator, with the token
services faked by google_auth.py."""

import contextlib
import http.client
import json
import os
import time
import urllib.parse

import google_auth
import rgw
from storages import NODE, NODE_MODULES, SERVERS, Mount, Storage

BUCKET = "storage"
OBJECTS = "/storage/v1/b/%s/o" % BUCKET
# Google's status and message for each S3 error code.
REFUSALS = {
    "ExpiredToken": (401, "Invalid Credentials"),
    "AccessDenied": (403, "It does not have storage.objects.get access."),
    "NoSuchKey": (404, "No such object: storage/it"),
    "NoSuchBucket": (404, "The specified bucket does not exist.")}
DOCUMENT = "attributes arrive as JSON, which is requested again if truncated"


def target_of(key):
    return OBJECTS + "/" + urllib.parse.quote(key, safe="")


class Gcs(Storage):
    name = "gcs"
    prefix = "gs"
    needs = (NODE, NODE_MODULES + "/firebase-tools", "openssl")
    manual = "storage/gcs.md"
    bench_files = 1500
    diagnoses = {"ExpiredToken": "check the credentials",
                 "AccessDenied": "roles/storage.objectViewer",
                 "NoSuchBucket": "check the bucket's name"}
    faults_otherwise = {
        "Content-Length of a HEAD too large": ("the bytes", DOCUMENT),
        "Content-Length of a HEAD too small": ("the bytes", DOCUMENT)}

    def __init__(self, path):
        super().__init__(path)
        self.auth = self.key_file = None

    def start(self):
        self.port = rgw.free_ports(1)[0]
        self.auth = google_auth.GoogleAuth(self.port)
        self.key_file = self.save("key.json", self.auth.account())
        script = os.path.join(os.path.dirname(__file__), "gcs.js")
        self.spawn([NODE, os.path.abspath(script), str(self.port)], self.port, {
            "NODE_PATH": NODE_MODULES, "HOME": self.dir, "TMPDIR": self.dir,
            "XDG_CONFIG_HOME": self.dir, "METADATA_SERVER_DETECTION": "none"})

    def stop(self):
        super().stop()
        if self.auth:
            self.auth.close()

    def save(self, name, content):
        """Writes text or JSON to a temporary file, and returns its path."""
        path = os.path.join(self.dir, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w") as f:
            f.write(content if isinstance(content, str)
                    else json.dumps(content))
        return path

    def ask(self, method, target, body=None, kind="application/octet-stream"):
        with contextlib.closing(http.client.HTTPConnection(
                "127.0.0.1", self.port, timeout=120)) as server:
            server.request(method, target, body, {"Content-Type": kind})
            answer = server.getresponse()
            data = answer.read()
        assert answer.status < 300, (answer.status, target, data)
        return data

    def put(self, key, body):
        self.ask("POST", "/upload%s?uploadType=media&name=%s" % (
            OBJECTS, urllib.parse.quote(key, safe="")), body)
        time.sleep(0.001)  # The emulator's generations are milliseconds.

    def set_metadata(self, key, **members):
        self.ask("PATCH", target_of(key).removeprefix("/storage/v1"),
                 json.dumps(members), "application/json")

    def remove(self, key):
        self.ask("DELETE", target_of(key))

    def fake_listing(self, directory, names, method, target):
        if self.kind_of(method, target, "") != "list":
            return self.refusal(404, "NoSuchKey")
        query = dict(urllib.parse.parse_qsl(target.partition("?")[2]))
        first = int(query.get("pageToken", "0").removesuffix("+/="))
        end = first + min(int(query["maxResults"]), self.page)
        page = {"kind": "storage#objects", "items": [
            {"name": directory + "/" + name, "size": "0", "generation": "1"}
            for name in names[first:end]]}
        if end < len(names):
            page["nextPageToken"] = "%d+/=" % end
        return 200, {}, json.dumps(page)

    def mount(self, directory, port):
        return Mount("gs://%s/%s" % (BUCKET, directory), {
            "gs.endpoint": "http://127.0.0.1:%d" % port,
            "gs.credentials-file": self.key_file})

    def guarded(self, directory, options):
        """A Mount through the proxy that requires a valid token.  It has no
        credentials other than those in `options`."""
        return self.mount(directory, self.auth.server_port).but(
            {"gs.credentials-file": None, **options})

    def hadoop_account(self):
        account = "fs.gs.auth.service.account."
        return {"fs.gs.token.server.url": self.auth.url + "/token",
                account + "email": google_auth.EMAIL,
                account + "private.key.id": self.auth.key_id,
                account + "private.key": self.auth.key.replace("\n", "\\n")}

    def hadoop_user(self):
        return {"fs.gs.token.server.url": self.auth.url + "/token",
                "fs.gs.auth.type": "USER_CREDENTIALS",
                **{"fs.gs.auth." + name.replace("_", "."): value
                   for name, value in google_auth.USER.items()}}

    writable = mount

    def aliases(self, directory):
        return [self.guarded(directory, options) for options in (
            {"gs.endpoint": None, "fs.gs.storage.root.url": self.auth.url + "/",
             "fs.gs.project.id": "ours",
             "fs.gs.auth.type": "SERVICE_ACCOUNT_JSON_KEYFILE",
             "fs.gs.auth.service.account.json.keyfile": self.key_file},
            {"google.cloud.auth.service.account.enable": "true",
             "google.cloud.auth.service.account.json.keyfile": self.key_file},
            {"fs.gcs.credential.path": self.key_file,
             "alluxio.underfs.gcs.version": "2"},
            self.hadoop_account(), self.hadoop_user())]

    def secrets(self, directory, port):
        bare = self.mount(directory, port).but({"gs.credentials-file": None})
        texts = ["hush", self.auth.key.splitlines()[9]]
        return [(bare.but(options), texts) for options in (
            {"gs.credentials": json.dumps(self.auth.account())},
            self.hadoop_user())]

    def mistakes(self, directory):
        def key(**members):
            return {"gs.credentials": json.dumps({**self.auth.account(),
                                                  **members})}

        return [(self.guarded(directory, options), words)
                for options, words in (
            ({}, "no credentials were sent"),
            ({"gs.credentials-file": self.dir + "/none"}, "every master"),
            (key(private_key_id="deleted"), "invalid_grant; check that the"),
            (key(private_key="cut"), "not an RSA key"),
            ({"gs.metadata-endpoint": self.auth.url + "/none"},
             "attach a service account to this machine or pod"),
            ({"gs.access-key": "alone"}, "gs.secret-key"))] + [
                (self.mount(directory + "/f", self.port),
                 "is an object, not a directory")]

    def quick_start(self, directory):
        return {"gs://pictures": " ".join(self.guarded(directory, {}).words()),
                "/etc/acached/reader.json": self.key_file}

    @staticmethod
    def kind_of(method, target, head):
        path, _, query = target.partition("?")
        return ("list" if path == OBJECTS else
                "get" if "alt=media" in query else "head")

    def refusal(self, status, code):
        status, message = REFUSALS.get(code, (status, code))
        return status, {"Content-Type": "application/json"}, json.dumps(
            {"error": {"code": status, "message": message}})

    def raw_target(self, key):
        return target_of(key) + "?alt=media"


class FakeGcsServer(Gcs):
    """The emulator that most users try their jobs on."""

    needs = (SERVERS + "/fake_gcs_server/fake-gcs-server",)

    def start(self):
        self.port = rgw.free_ports(1)[0]
        self.spawn([*self.needs, "-scheme=http", "-backend=memory",
                    "-host=127.0.0.1", "-port=%d" % self.port,
                    "-external-url=http://127.0.0.1:%d" % self.port], self.port)
        self.ask("POST", "/storage/v1/b", json.dumps({"name": BUCKET}),
                 "application/json")

    def mount(self, directory, port):
        return super().mount(directory, port).but({"gs.anonymous": "true"})

    writable = mount


STORAGES = [Gcs]
