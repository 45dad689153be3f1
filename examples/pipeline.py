"""Runs the Spark example, after examples/spark has built everything.

It reuses the S3 server and the pictures of mainjob.py, and also enables the
WebHDFS gateway of acached.  Spark's output goes to a second bucket.
"""

import argparse
import os
import subprocess
import sys
import time
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(HERE), "tests", "lib"))
sys.dont_write_bytecode = True

import acached  # noqa: E402
import mainjob  # noqa: E402
import old_java  # noqa: E402
import rgw  # noqa: E402
from mainjob import Problem, say  # noqa: E402
from process import die_with_parent  # noqa: E402
from readtree import files_of  # noqa: E402

mainjob.NAME = "spark"
PACKAGES = "/opt/acached-servers"  # filled by contrib/install-deps --spark
BUCKET = "features"
TABLE = "/features/table"
USER = "spark"

# This Spark runs in one process, and listens on the loopback address only.
SPARK_OPTIONS = """--master local[*] --conf spark.ui.enabled=false
--conf spark.driver.host=127.0.0.1 --conf spark.sql.files.openCostInBytes=65536
--driver-java-options -XX:-UsePerfData pyspark-shell"""


class Pipeline(mainjob.MainJob):
    s3: Any = None  # an S3 client that bypasses the counting proxy
    webhdfs = ""

    def check(self) -> None:
        super().check()
        if not old_java.home() or not all(
                os.path.exists("%s/%s/versions" % (PACKAGES, name))
                for name in ("pyspark", "pyarrow")):
            raise Problem("Spark is not installed (run contrib/install-deps "
                          "--spark as root)")

    def upload(self, server: rgw.Rgw) -> None:
        super().upload(server)
        self.s3 = server.client()
        self.s3.create_bucket(Bucket=BUCKET)

    def serve(self) -> None:
        self.run("--role=master,worker,fuse", "--state", self.state, "--set",
                 "api.webhdfs=0", "--background", self.mountpoint)
        with open(os.path.join(self.state, "api", "address")) as f:
            addresses = dict(word.split("=") for word in f.read().split())
        self.webhdfs = "webhdfs://" + addresses["api.webhdfs"]

    def start_acached(self) -> None:
        super().start_acached()
        self.command("fs", "mount", "--writable", "/" + BUCKET,
                     "s3://" + BUCKET,
                     *acached.s3_options(self.proxy.endpoint))
        self.command("admin", "user", "add", USER, "--uid", str(os.getuid()),
                     "--rights", "read,write")

    def command(self, *argv: str) -> str:
        return self.run(*argv, "--state", self.state)

    def script(self, name: str, *argv: str) -> None:
        """Runs one stage of the pipeline, and shows its log if it fails."""
        scratch = os.path.join(self.state, "scratch")
        os.makedirs(scratch, exist_ok=True)
        p = subprocess.run(
            [sys.executable, os.path.join(HERE, name), *argv],
            env={**os.environ, "HADOOP_USER_NAME": USER, "LC_ALL": "C.UTF-8",
                 "PYTHONPATH": "{0}/pyspark:{0}/pyarrow".format(PACKAGES),
                 "JAVA_HOME": old_java.home(),
                 "SPARK_HOME": PACKAGES + "/pyspark/pyspark",
                 "PYSPARK_PYTHON": sys.executable,
                 "PYSPARK_SUBMIT_ARGS": SPARK_OPTIONS,
                 "SPARK_LOCAL_IP": "127.0.0.1", "SPARK_LOCAL_DIRS": scratch},
            cwd=scratch, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE,
            errors="replace", check=False, preexec_fn=die_with_parent)
        if p.returncode:
            raise Problem("%s exited with status %d:\n%s" % (
                name, p.returncode, p.stderr[-3000:]))

    def written(self) -> list[str]:
        top = self.mountpoint + TABLE
        return [os.path.join("table", name) for name in files_of(top)]

    def stored(self) -> set[str]:
        pages = self.s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET)
        return {o["Key"] for page in pages for o in page.get("Contents", [])
                if not o["Key"].endswith("/")}

    def show_persisted(self, when: str) -> None:
        names = self.written()
        say("%s: S3 has %d of the table's %d files" % (
            when, len(self.stored().intersection(names)), len(names)))

    def gets(self) -> int:
        return int(self.proxy.counts()["requests"].get("get", 0))

    def verify(self) -> None:
        if self.stored() != set(self.written()):
            raise Problem("s3://%s does not list the table's files" % BUCKET)
        for name in self.written():
            with open(os.path.join(self.mountpoint, BUCKET, name), "rb") as f:
                if f.read() != self.s3.get_object(
                        Bucket=BUCKET, Key=name)["Body"].read():
                    raise Problem("s3://%s/%s has wrong data" % (BUCKET, name))


def run(job: Pipeline) -> None:
    job.start()
    say("Spark reads %s/s3 and writes %s%s" % (job.webhdfs, job.webhdfs, TABLE))
    began = time.monotonic()
    job.script("pipeline_spark.py", job.webhdfs + "/s3", job.webhdfs + TABLE)
    job.show_persisted("Spark has ended after %.0f s" %
                       (time.monotonic() - began))

    say("PyTorch trains from %s%s" % (job.mountpoint, TABLE))
    gets = job.gets()
    job.script("pipeline_train.py", job.mountpoint + TABLE)
    job.show_persisted("training has ended, with %d GETs" % (job.gets() - gets))

    job.command("fs", "persist", "/" + BUCKET)
    job.show_persisted("acached fs persist has returned")
    job.verify()
    say("every byte in S3 is what Spark wrote")


def main() -> int:
    p = argparse.ArgumentParser(prog="examples/spark")
    p.add_argument("--dir")
    job = Pipeline(p.parse_args().dir or mainjob.default_dir())
    return mainjob.conduct(job, lambda: run(job))


if __name__ == "__main__":
    sys.exit(main())
