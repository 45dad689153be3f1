"""A low-level WebHDFS client that exposes every reply, and a helper that starts
a cluster with the WebHDFS gateway."""

import collections
import http.client
import json
import urllib.parse

METHODS = {op: method for method, ops in {
    "PUT": """CREATE MKDIRS CREATESYMLINK RENAME SETREPLICATION SETOWNER
        SETPERMISSION SETTIMES RENEWDELEGATIONTOKEN CANCELDELEGATIONTOKEN
        MODIFYACLENTRIES REMOVEACLENTRIES REMOVEDEFAULTACL REMOVEACL SETACL
        SETXATTR REMOVEXATTR ALLOWSNAPSHOT DISALLOWSNAPSHOT CREATESNAPSHOT
        RENAMESNAPSHOT SETSTORAGEPOLICY SATISFYSTORAGEPOLICY ENABLEECPOLICY
        DISABLEECPOLICY SETECPOLICY SETQUOTA SETQUOTABYSTORAGETYPE""",
    "POST": "APPEND CONCAT TRUNCATE UNSETSTORAGEPOLICY UNSETECPOLICY",
    "DELETE": "DELETE DELETESNAPSHOT"}.items() for op in ops.split()}


class Answer(collections.namedtuple("Answer", "status fields body")):
    @property
    def json(self):
        return json.loads(self.body)

    @property
    def exception(self):
        return self.json["RemoteException"]["exception"]

    @property
    def message(self):
        return self.json["RemoteException"]["message"]


def request(method, url, body=None, fields=None):
    parts = urllib.parse.urlsplit(url)
    connection = http.client.HTTPConnection(parts.netloc, timeout=60)
    try:
        connection.request(method, parts.path + "?" + parts.query, body,
                           fields or {})
        answer = connection.getresponse()
        return Answer(answer.status, answer.headers, answer.read())
    finally:
        connection.close()


class WebHdfs:
    """A client for the server at HOST:PORT.  With `user` None, it sends no user
    name."""

    def __init__(self, address, user="hdfs"):
        self.address, self.user = address, user
        self.uri = "webhdfs://" + address

    def as_user(self, user):
        return WebHdfs(self.address, user)

    def url(self, op, path, **more):
        """The URL of an operation.  A list value repeats its parameter."""
        name = {"user.name": self.user} if self.user else {}
        return "http://%s/webhdfs/v1%s?%s" % (
            self.address, urllib.parse.quote(path),
            urllib.parse.urlencode({"op": op, **name, **more}, doseq=True))

    def ask(self, op, path, body=None, follow=True, **more):
        """Returns the Answer, even for an error.  Follows a redirect if
        `follow`, and sends the body only with that second request."""
        method = METHODS.get(op.upper(), "GET")
        answer = request(method, self.url(op, path, **more))
        if follow and answer.status == 307:
            answer = request(method, answer.fields["Location"], body)
        return answer

    def call(self, op, path, body=None, **more):
        """Asserts success; returns the JSON, or None if there is no body."""
        answer = self.ask(op, path, body, **more)
        assert answer.status < 300, answer
        return answer.json if answer.body else None

    def put(self, path, body, **more):
        self.call("CREATE", path, body, **more)

    def get(self, path, **more):
        answer = self.ask("OPEN", path, **more)
        assert answer.status == 200, answer
        return answer.body

    def status(self, path):
        return self.call("GETFILESTATUS", path)["FileStatus"]

    def names(self, path):
        return [s["pathSuffix"] for s in self.call(
            "LISTSTATUS", path)["FileStatuses"]["FileStatus"]]


def start(cluster, *more, **kw):
    """Starts a writable cluster over `cluster.storage` with the gateway.
    Returns a client for the user hdfs, which has all rights."""
    cluster.start_writable("--set", "api.webhdfs=0", *more, **kw)
    cluster.add_user("hdfs", "--uid", "0", "--rights", "read,write,admin")
    return WebHdfs(cluster.ready["api.webhdfs"])
