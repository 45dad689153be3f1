"""Test servers for S3: Ceph's RADOS gateway, MinIO, SeaweedFS, rclone and
Garage."""

import base64
import json
import os
import subprocess
import urllib.parse

import pages
import rgw
import s3proxy_relay
from sigv4 import Presigner
from storages import SERVERS, Mount, Storage

BUCKET = "storage"
ENCRYPTION_KEY = base64.b64encode(bytes(range(32))).decode()


class S3(Storage):
    name = prefix = "s3"
    needs = rgw.PROGRAMS
    manual = "storage/s3.md"
    diagnoses = {code: code for code in ("ExpiredToken", "AccessDenied",
                                         "NoSuchBucket")}

    def __init__(self, path):
        super().__init__(path)
        self.server = rgw.Rgw(os.path.join(path, "ceph"))
        self.signer = Presigner("127.0.0.1", rgw.ACCESS_KEY, rgw.SECRET_KEY)
        self.client = None

    def start(self):
        self.port = self.server.start().port
        self.client = self.server.client()
        self.client.create_bucket(Bucket=BUCKET)

    def stop(self):
        self.server.stop()

    def put(self, key, body):
        self.client.put_object(Bucket=BUCKET, Key=key, Body=body)

    def remove(self, key):
        self.client.delete_object(Bucket=BUCKET, Key=key)

    def fake_listing(self, directory, names, method, target):
        if method == "HEAD":
            return 404, {}, ""
        query = urllib.parse.parse_qs(target.partition("?")[2])
        rows = pages.Handler.page(query, len(names), lambda i: pages.ROW % (
            directory + "/" + names[i], 0, i))
        return 200, {}, "<ListBucketResult>%s</ListBucketResult>" % rows

    def mount(self, directory, port):
        return Mount("s3://%s/%s" % (BUCKET, directory), {
            "s3.endpoint": "http://127.0.0.1:%d" % port,
            "aws.accessKeyId": rgw.ACCESS_KEY,
            "aws.secretKey": rgw.SECRET_KEY})

    writable = mount

    def as_hadoop(self, directory, port):
        return Mount("s3a://%s/%s" % (BUCKET, directory), {
            "fs.s3a.endpoint": "http://127.0.0.1:%d" % port,
            "fs.s3a.path.style.access": "true",
            "fs.s3a.access.key": rgw.ACCESS_KEY,
            "fs.s3a.secret.key": rgw.SECRET_KEY})

    def aliases(self, directory):
        return [Mount("s3://%s/%s" % (BUCKET, directory), {
            "alluxio.underfs.s3.endpoint": self.server.endpoint,
            "alluxio.underfs.s3.disable.dns.buckets": "true",
            "s3a.accessKeyId": rgw.ACCESS_KEY,
            "s3a.secretKey": rgw.SECRET_KEY}),
            self.as_hadoop(directory, self.port)]

    def secrets(self, directory, port):
        return [(mount(directory, port), [rgw.ACCESS_KEY, rgw.SECRET_KEY])
                for mount in (self.mount, self.as_hadoop)]

    def mistakes(self, directory):
        good = self.mount(directory, self.port)
        return [(good.but({"aws.secretKey": "wrong"}), "check aws.secretKey"),
                (Mount("s3://no-such-bucket", good.options), "NoSuchBucket")]

    def quick_start(self, directory):
        return {"s3://pictures": "s3://%s/%s" % (BUCKET, directory),
                "https://s3.example.com": self.server.endpoint,
                "ACCESS_KEY": rgw.ACCESS_KEY, "SECRET_KEY": rgw.SECRET_KEY}

    @staticmethod
    def kind_of(method, target, head):
        return s3proxy_relay.kind_of(method.encode(), target.encode())[0]

    def refusal(self, status, code):
        return (status, {"Content-Type": "application/xml"},
                "<Error><Code>%s</Code></Error>" % code)

    def raw_target(self, key):
        return self.signer.target("GET", BUCKET, key)


class OtherS3(Storage):
    """Only the server, without a bucket; the common tests run on `S3`."""

    keys = (rgw.ACCESS_KEY, rgw.SECRET_KEY)
    has_tags = True

    @property
    def endpoint(self):
        return "http://127.0.0.1:%d" % self.port

    def client(self):
        """A server may return 500 or 503 while it starts."""
        return rgw.boto_client(self.endpoint, attempts=9, keys=self.keys)

    def run(self, *argv, **env):
        done = subprocess.run(argv, cwd=self.dir, env=rgw.clean_env() | env,
                              capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def encrypt(self, bucket):
        self.client().put_bucket_encryption(
            Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [{
                "ApplyServerSideEncryptionByDefault": {
                    "SSEAlgorithm": "AES256"}}]})


class Ceph(OtherS3):
    name = "ceph"
    needs = rgw.PROGRAMS
    absent = "no Ceph (contrib/install-deps --test)"
    options = {}  # of rgw.Rgw

    def start(self):
        self.server = rgw.Rgw(self.dir + "/ceph", **self.options)
        self.port = self.server.start().port

    def stop(self):
        self.server.stop()


class EncryptingCeph(Ceph):
    options = {"settings":
               'rgw_crypt_default_encryption_key = "%s"\n' % ENCRYPTION_KEY}

    def encrypt(self, bucket):
        """Ceph 16 can only encrypt all buckets."""


class TieredCeph(Ceph):
    options = {"storage_class": "COLD"}


class Minio(OtherS3):
    name = "minio"
    needs = (SERVERS + "/minio/env/bin/minio",)
    absent = "no MinIO: contrib/install-deps --test gets it by micromamba"

    def start(self):
        self.port, = rgw.free_ports(1)
        self.spawn([self.needs[0], "server", "--quiet", "--address",
                    "127.0.0.1:%d" % self.port, self.dir + "/data"], self.port,
                   {"MINIO_ROOT_USER": rgw.ACCESS_KEY, "MINIO_UPDATE": "off",
                    "MINIO_ROOT_PASSWORD": rgw.SECRET_KEY,
                    "MINIO_KMS_SECRET_KEY": "key:" + ENCRYPTION_KEY,
                    "MINIO_BROWSER": "off", "HOME": self.dir})


class TieredMinio(Minio):
    """It has the remote tier COLD, which is a second MinIO."""

    needs = (*Minio.needs, SERVERS + "/minio_client/env/bin/mc")

    def start(self):
        self.tier = Minio(self.dir + "/tier")
        self.tier.start()
        self.tier.client().create_bucket(Bucket="tier")
        super().start()
        self.client().list_buckets()
        self.run(self.needs[1], "--config-dir=mc", "ilm", "tier", "add",
                 "minio", "test", "COLD", "--endpoint=" + self.tier.endpoint,
                 "--bucket=tier", "--access-key=" + rgw.ACCESS_KEY,
                 "--secret-key=" + rgw.SECRET_KEY, MC_UPDATE="off",
                 MC_HOST_test="http://%s:%s@127.0.0.1:%d" % (*self.keys,
                                                             self.port))

    def stop(self):
        super().stop()
        self.tier.stop()


class Seaweed(OtherS3):
    name = "seaweedfs"
    needs = (SERVERS + "/seaweedfs/env/bin/weed",)
    absent = "no SeaweedFS: contrib/install-deps --test gets it by micromamba"

    def start(self):
        options = [part + ".port" + protocol for protocol in ("", ".grpc")
                   for part in ("s3", "master", "volume", "filer")]
        ports = dict(zip(options, rgw.free_ports(len(options)), strict=True))
        self.port = ports["s3.port"]
        with open(self.dir + "/s3.json", "w") as f:
            json.dump({"identities": [{
                "name": "test", "actions": ["Admin"],
                "credentials": [{"accessKey": rgw.ACCESS_KEY,
                                 "secretKey": rgw.SECRET_KEY}]}]}, f)
        self.spawn(
            [self.needs[0], "-logdir=.", "server", "-dir=.", "-ip=127.0.0.1",
             "-master.telemetry=false", "-master.electionTimeout=1s",
             "-master.volumeSizeLimitMB=500", "-volume.max=60", "-s3",
             "-s3.config=s3.json", "-s3.port.iceberg=0",
             "-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock",
             *("-%s=%d" % option for option in ports.items())], self.port,
            {"WEED_S3_SSE_KEY": ENCRYPTION_KEY, "HOME": self.dir})


class Rclone(OtherS3):
    name = "rclone"
    needs = (SERVERS + "/rclone/env/bin/rclone",)
    absent = "no rclone 1.73: contrib/install-deps --test gets it by micromamba"
    has_tags = False

    def start(self):
        self.port, = rgw.free_ports(1)
        os.mkdir(self.dir + "/data")
        self.spawn([self.needs[0], "serve", "s3",
                    "--addr=127.0.0.1:%d" % self.port,
                    "--auth-key=%s,%s" % (rgw.ACCESS_KEY, rgw.SECRET_KEY),
                    "data"], self.port, {"HOME": self.dir})


class Garage(OtherS3):
    name = "garage"
    needs = (SERVERS + "/garage/env/bin/garage",)
    absent = "no Garage: contrib/install-deps --test gets it by micromamba"
    keys = ("GK" + "0" * 24, "0" * 64)  # It accepts no other form.
    has_tags = False
    CONFIG = """
        metadata_dir = "meta"
        data_dir = "data"
        db_engine = "sqlite"
        replication_factor = 1
        rpc_bind_addr = "127.0.0.1:{rpc}"
        rpc_public_addr = "127.0.0.1:{rpc}"
        rpc_secret = "{secret}"
        [s3_api]
        s3_region = "us-east-1"
        api_bind_addr = "127.0.0.1:{port}"
        """

    def start(self):
        self.port, rpc = rgw.free_ports(2)
        with open(self.dir + "/garage.toml", "w") as f:
            f.write(self.CONFIG.format(port=self.port, rpc=rpc,
                                       secret=os.urandom(32).hex()))
        garage = (self.needs[0], "--config=garage.toml")
        self.spawn([*garage, "server"], self.port)
        node = self.run(*garage, "node", "id", "--quiet").partition("@")[0]
        self.run(*garage, "layout", "assign", "--zone=a", "--capacity=1G", node)
        self.run(*garage, "layout", "apply", "--version=1")
        self.run(*garage, "key", "import", "--yes", "-n", "test", *self.keys)
        self.run(*garage, "key", "allow", "--create-bucket", "test")


STORAGES = [S3]
