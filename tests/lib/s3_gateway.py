"""Starts a cluster with the S3 gateway, and creates users and clients for it.

    @pytest.fixture(scope="module")
    def gateway(program):
        yield from s3_gateway.serve(program)

The bucket `data` is the writable mount /data, whose storage is the directory
`gateway.storage`.  `gateway.at(...)` is a path below the writable mountpoint.
"""

import collections
import http.client
import os
import shutil
import tempfile

import acached
import boto3
import botocore.auth
import botocore.awsrequest
import botocore.config
import botocore.credentials
import botocore.exceptions
from rgw import clean_env

BUCKET = "data"
Answer = collections.namedtuple("Answer", "status headers body")


class Gateway:
    def __init__(self, cluster, *more):
        self.cluster = cluster
        self.storage = cluster.storage
        self.argv = ["-o", "writable", "--set", "api.s3=0", *more]
        os.makedirs(self.storage)
        cluster.start(*self.argv)
        cluster.fs("mount", "--writable", "/" + BUCKET,
                   "file://" + self.storage)
        self.root = cluster.add_user("boss", "--uid", "0",
                                     "--rights", "read,write")
        self.s3 = self.client()

    def restart(self):
        self.cluster.stop()
        self.cluster.start(*self.argv)
        self.s3 = self.client()

    @property
    def address(self):
        return self.cluster.ready["api.s3"]

    @property
    def url(self):
        return "http://" + self.address

    def at(self, *parts):
        return os.path.join(self.cluster.mountpoint, *parts)

    def client(self, user=None, region="us-east-1", **config):
        """A boto3 client without retries.  `user`: from Cluster.add_user()."""
        user = user or self.root
        config = {"signature_version": "s3v4", "retries": {"max_attempts": 0},
                  "s3": {"addressing_style": "path"}, **config}
        return boto3.client("s3", endpoint_url=self.url, region_name=region,
                            aws_access_key_id=user["access_key"],
                            aws_secret_access_key=user["secret_key"],
                            config=botocore.config.Config(**config))

    def env(self, user=None):
        """The environment for aws, an SDK, or rclone (remote `gateway:`)."""
        user = user or self.root
        return dict(
            clean_env(), HOME=self.cluster.dir, AWS_ENDPOINT_URL=self.url,
            AWS_REGION="us-east-1",
            AWS_DEFAULT_REGION="us-east-1",
            AWS_ACCESS_KEY_ID=user["access_key"],
            AWS_SECRET_ACCESS_KEY=user["secret_key"],
            RCLONE_CONFIG_GATEWAY_TYPE="s3",
            RCLONE_CONFIG_GATEWAY_PROVIDER="Other",
            RCLONE_CONFIG_GATEWAY_ENV_AUTH="true",
            RCLONE_CONFIG_GATEWAY_ENDPOINT=self.url)

    def sign(self, method, target, headers=None, body=b"", user=None):
        """The header fields of a signed request."""
        user = user or self.root
        request = botocore.awsrequest.AWSRequest(
            method, self.url + target, headers or {}, body)
        botocore.auth.S3SigV4Auth(
            botocore.credentials.Credentials(user["access_key"],
                                             user["secret_key"]),
            "s3", "us-east-1").add_auth(request)
        return dict(request.headers)

    def send(self, method, target, headers=None, body=b""):
        """Sends a request exactly as given, and returns an Answer."""
        connection = http.client.HTTPConnection(self.address, timeout=60)
        try:
            connection.request(method, target, body or None, headers or {})
            answer = connection.getresponse()
            return Answer(answer.status, answer.headers, answer.read())
        finally:
            connection.close()

    def ask(self, method, target, headers=None, body=b"", user=None):
        """Like send(), but signs the request."""
        return self.send(method, target,
                         self.sign(method, target, headers, body, user), body)


def refusal(call, **arguments):
    """(status, code, message) of a boto3 call that must fail."""
    try:
        call(**arguments)
    except botocore.exceptions.ClientError as e:
        return (e.response["ResponseMetadata"]["HTTPStatusCode"],
                e.response["Error"]["Code"], e.response["Error"]["Message"])
    raise AssertionError("it was not refused: %r" % arguments)


def serve(program, *more):
    """Yields a Gateway and cleans up.  `more` are arguments for acached."""
    top = tempfile.mkdtemp(prefix="ac-")
    cluster = acached.Cluster(os.path.join(top, "c"), program)
    try:
        yield Gateway(cluster, *more)
    finally:
        cluster.destroy()
        shutil.rmtree(top, ignore_errors=True)
