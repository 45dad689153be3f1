"""Creates and removes access keys on the S3 test server."""


class Key:
    """An additional key pair for the user that owns all buckets."""

    def __init__(self, server, name):
        self.server = server
        self.id = "ROTATED" + name.upper() + "0" * 8
        self.secret = "secret-of-%s-0123456789" % name
        server.run("radosgw-admin", "-n", "client.rgw", "key", "create",
                   "--uid=test", "--key-type=s3", "--access-key=" + self.id,
                   "--secret-key=" + self.secret)

    def remove(self):
        self.server.run("radosgw-admin", "-n", "client.rgw", "key", "rm",
                        "--uid=test", "--key-type=s3",
                        "--access-key=" + self.id)
