"""The benchmarks' S3 server (tests/bench/s3), for tests that are not about S3.

It needs no package, starts at once, and costs little CPU time.  It checks no
signature, lists no multipart uploads, and has no DeleteObjects or
UploadPartCopy.  A test that depends on one of these uses the fixture `rgw`.
"""

import os
import subprocess
import tempfile

import rgw


def refuse_listing_uploads(**_):
    raise AssertionError("the light S3 server lists no multipart uploads: use "
                         "the fixture rgw")


class LightS3:
    def __init__(self, build_dir):
        with tempfile.NamedTemporaryFile() as control:
            # It exits when its input ends.
            self.process = subprocess.Popen(
                [os.path.join(build_dir, "tests/bench/s3/endpoint"),
                 control.name], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            self.port = int(self.process.stdout.readline())
        self.endpoint = "http://127.0.0.1:%d" % self.port

    def client(self, endpoint=None, **options):
        s3 = rgw.boto_client(endpoint or self.endpoint, **options)
        s3.meta.events.register("before-call.s3.ListMultipartUploads",
                                refuse_listing_uploads)
        return s3

    def stop(self):
        self.process.kill()
        self.process.communicate()
