"""A test server for Azure Blob Storage: Microsoft's emulator Azurite."""

import base64
import email.utils
import hashlib
import hmac
import http.client
import ssl
import urllib.parse

from azure_fakes import blob_row, listing, refusal
from rgw import free_ports
from storages import NODE, NODE_MODULES, Mount, Storage

ACCOUNT, CONTAINER = "lake", "storage"
KEY = base64.b64encode(hashlib.sha512(b"for tests").digest()).decode()
VERSION = "2021-08-06"
MAIN = NODE_MODULES + "/azurite/dist/src/blob/main.js"

REFUSALS = {"SlowDown": (503, "ServerBusy"),
            "AccessDenied": (403, "AuthorizationFailure"),
            "ExpiredToken": (403, "AuthenticationFailed"),
            "InvalidObjectState": (409, "BlobArchived"),
            "NoSuchKey": (404, "BlobNotFound"),
            "NoSuchBucket": (404, "ContainerNotFound"),
            "PreconditionFailed": (412, "ConditionNotMet")}


def signature(lines):
    return base64.b64encode(hmac.digest(
        base64.b64decode(KEY), "\n".join(lines).encode(), "sha256")).decode()


def sas(may="rl", until="2099-01-01T00:00:00Z"):
    """A shared access signature for the container."""
    signed = [may, "", until, "/blob/%s/%s" % (ACCOUNT, CONTAINER), "", "", "",
              VERSION, "c"] + [""] * 7
    return urllib.parse.urlencode({"sv": VERSION, "sr": "c", "sp": may,
                                   "se": until, "sig": signature(signed)})


class Azure(Storage):
    name = prefix = "azure"
    needs = (NODE, MAIN)
    manual = "storage/azure.md"
    page = 5000
    bench_files = 1500
    diagnoses = {"ExpiredToken": "check azure.key", "AccessDenied": "firewall",
                 "NoSuchBucket": "check the container's name"}
    faults_left_out = {
        "corrupt bytes with a CRC32C, once": "Azure has no CRC32C"}
    names_left_out = {
        "back\\slash": "it is stored with a slash",
        **dict.fromkeys(["\x01", "c\x02d/\x1f/f", "\ufffe", "\u2028/\uffff/x"],
                        "Azurite fails to list what XML cannot hold")}

    def __init__(self, path, tls=None):
        """With `tls`, a certificate and its key, it also accepts OAuth."""
        super().__init__(path)
        self.tls = tls

    def start(self):
        self.port = free_ports(1)[0]
        more = ["--oauth", "basic", "--cert", self.tls[0], "--key",
                self.tls[1]] if self.tls else []
        self.spawn([NODE, MAIN, "--blobHost", "127.0.0.1", "--blobPort",
                    str(self.port), "--silent", "--disableTelemetry",
                    "--inMemoryPersistence", *more], self.port,
                   {"AZURITE_ACCOUNTS": ACCOUNT + ":" + KEY})
        self.call("PUT", CONTAINER, "restype=container")

    def call(self, method, path, param="", body=b"", fields=None):
        """Sends a request with these x-ms- fields and sorted parameters, and
        returns the headers of the answer."""
        path = urllib.parse.quote("/%s/%s" % (ACCOUNT, path))
        fields = {"x-ms-" + name: value for name, value in {
            "date": email.utils.formatdate(usegmt=True), "version": VERSION,
            **(fields or {})}.items()}
        fields["Authorization"] = "SharedKey %s:%s" % (ACCOUNT, signature(
            [method, "", "", str(len(body) or ""), *[""] * 8,
             *("%s:%s" % field for field in sorted(fields.items())),
             "/" + ACCOUNT + path,
             *map(":".join, urllib.parse.parse_qsl(param))]))
        if self.tls:
            connection = http.client.HTTPSConnection(
                "127.0.0.1", self.port, timeout=120,
                context=ssl.create_default_context(cafile=self.tls[0]))
        else:
            connection = http.client.HTTPConnection("127.0.0.1", self.port, 120)
        try:
            connection.request(method, path + "?" + param, body, fields)
            answer = connection.getresponse()
            assert answer.status < 300, (path, answer.status, answer.read())
            return answer.headers
        finally:
            connection.close()

    def put(self, key, body, fields=None, container=CONTAINER):
        self.call("PUT", container + "/" + key, "", body,
                  {"blob-type": "BlockBlob", **(fields or {})})

    def remove(self, key):
        self.call("DELETE", CONTAINER + "/" + key)

    def fake_listing(self, directory, names, method, target):
        if method == "HEAD":
            return refusal(404, "BlobNotFound")
        query = dict(urllib.parse.parse_qsl(target.partition("?")[2]))
        return listing(query, names,
                       lambda name: blob_row(directory + "/" + name, b""))

    def mount(self, directory, port):
        """Puts the account in the URL's path, as only emulators do."""
        return Mount("abfs://%s@%s.dfs.localhost/%s" % (
            CONTAINER, ACCOUNT, directory), {
                "azure.endpoint": "%s://127.0.0.1:%d/%s" % (
                    "https" if self.tls else "http", port, ACCOUNT),
                "azure.key": KEY})

    writable = mount

    def uri(self, scheme, directory, container=CONTAINER):
        """Puts the account in the host name, as Azure does.  curl resolves all
        names below localhost to loopback."""
        return "%s://%s@%s.%s.localhost:%d/%s" % (
            scheme, container, ACCOUNT, "dfs" if "abfs" in scheme else "blob",
            self.port, directory)

    def aliases(self, directory):
        dfs, blob = (".%s.%s.core.windows.net" % (ACCOUNT, service)
                     for service in ("dfs", "blob"))
        return [Mount(self.uri(scheme, directory),
                      {"fs.azure.always.use.https": "false", **options})
                for scheme, options in [
            ("abfs", {"fs.azure.account.key.other.dfs.core.windows.net": "AAAA",
                      "fs.azure.account.key" + dfs: KEY,
                      "fs.azure.account.auth.type" + dfs: "SharedKey",
                      "fs.azure.readaheadqueue.depth": "0"}),
            ("abfs", {"fs.azure.account.auth.type": "SAS",
                      "fs.azure.sas.fixed.token" + dfs: sas()}),
            ("wasb", {"fs.azure.account.key" + blob: KEY}),
            ("wasb", {"fs.azure.sas.other" + blob: sas("w"),
                      "fs.azure.sas." + CONTAINER + blob: "?" + sas()})]]

    def secrets(self, directory, port):
        good, sig = self.mount(directory, port), sas().partition("sig=")[2]
        return [(good, [KEY]),
                (good.but({"azure.key": None, "azure.sas": sas()}),
                 [sig, urllib.parse.unquote(sig)])]

    def mistakes(self, directory):
        good = self.mount(directory, self.port)
        bare = good.but({"azure.key": None})
        return [
            (good.but({"azure.key": KEY.swapcase()}), "check azure.key"),
            (good.but({"azure.key": KEY[:-1]}), "not valid base64"),
            (bare, "not public"),
            (bare.but({"azure.sas": sas("r")}), "sp=rl"),
            (bare.but({"azure.sas": sas(until="2020-01-01T00:00:00Z")}),
             "expired"),
            (bare.but({"azure.sas": sas().split("&")[0]}), "quote it"),
            (good.but({"azure.endpoint": "http://127.0.0.1:%d" % self.port}),
             "must end in /ACCOUNT"),
            (Mount(good.uri + "/f", good.options), "is a blob, not a"),
            (Mount(good.uri.replace(CONTAINER, "missing"), good.options),
             "check the container's name")]

    def quick_start(self, directory):
        return {"abfss://pictures@myaccount.dfs.core.windows.net":
                self.uri("abfs", directory) + " --option azure.tls=false",
                "ACCOUNT_KEY": KEY}

    @staticmethod
    def kind_of(method, target, head):
        if "comp=list" in target.partition("?")[2]:
            return "list"
        return {"GET": "get", "HEAD": "head"}.get(method, "other")

    def refusal(self, status, code):
        return refusal(*REFUSALS.get(code, (status, code)))

    def raw_target(self, key):
        return "/%s/%s/%s?%s" % (ACCOUNT, CONTAINER, urllib.parse.quote(key),
                                 sas())


STORAGES = [Azure]
