"""`acached run --s3` (doc/guides/s3-programs.md)."""

import errno
import os
import random
import shutil
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import acached
import pytest
import s3_job
import s3_writes
from rgw import ACCESS_KEY, SECRET_KEY
from s3_gateway import refusal
from s3proxy import S3Proxy

full = pytest.mark.full
BIG = random.Random(1).randbytes(5 << 20)


class Site:
    def __init__(self, program: str, workdir: str, bucket) -> None:
        self.program, self.dir = program, Path(workdir)
        self.name, self.proxy, self.put = bucket.name, bucket.proxy, bucket.put
        self.s3 = bucket.server.client()
        self.env = s3_job.environment(self.dir, bucket.proxy.endpoint)

    def job(self, *options: str):
        return s3_job.running(
            s3_job.S3Job(self.program, self.dir, self.env, options))

    def run(self, *argv: str, before=()) -> subprocess.CompletedProcess:
        return subprocess.run(
            [*before, self.program, "run", "--cache-dir=cache", *argv],
            cwd=self.dir, env=self.env, capture_output=True, text=True,
            check=False)

    def at(self, key: str) -> dict[str, str]:
        return {"Bucket": self.name, "Key": key}

    def stored(self, key: str) -> bytes:
        return self.s3.get_object(**self.at(key))["Body"].read()


@pytest.fixture
def site(program, workdir, rgw, bucket):
    return Site(program, workdir, bucket)


def test_writes_reach_the_bucket_and_the_next_run_is_warm(site):
    site.put("d/changed", b"old")
    with site.job() as job:
        assert job.read(site.name, "d/changed") == b"old"
        assert refusal(job.s3.get_object, **site.at("a/b/c"))[1] == "NoSuchKey"
        for body in b"", b"first", BIG:
            job.s3.put_object(**site.at("a/b/c"), Body=body,
                              Metadata={"k": "v"})
            assert site.stored("a/b/c") == job.read(site.name, "a/b/c") == body
        assert job.s3.head_object(**site.at("a/b/c"))["Metadata"] == {"k": "v"}
    assert "4 through the cache" in job.log.read_text()
    assert "warning" not in job.log.read_text()
    site.put("d/changed", b"new")
    site.proxy.reset()
    with site.job() as job:
        assert job.read(site.name, "a/b/c") == BIG
        assert site.proxy.gets() == 0
        assert job.read(site.name, "d/changed") == b"new"
        job.s3.delete_objects(Bucket=site.name,
                              Delete={"Objects": [{"Key": "a/b/c"}]})
        assert refusal(job.s3.get_object, **site.at("a/b/c"))[0] == 404


def test_a_read_is_never_older_than_a_listing_or_a_head(site):
    site.put("a b", b"1")
    with site.job("--s3-max-age=1h") as job:
        assert job.read(site.name, "a b") == b"1"
        site.put("a b", b"22")
        assert job.read(site.name, "a b") == b"1"
        job.s3.list_objects_v2(Bucket=site.name)
        assert job.read(site.name, "a b") == b"22"
        site.put("a b", b"333")
        job.s3.head_object(**site.at("a b"))
        assert job.read(site.name, "a b") == b"333"


@full
def test_changes_by_others_appear_after_the_maximum_age(site):
    site.put("k", b"1")
    with site.job("--s3-max-age=1s") as job:
        assert job.read(site.name, "k") == b"1"
        site.put("k", b"2")
        acached.wait_for("the change", lambda: job.read(site.name, "k") == b"2")
    with site.job("--s3-max-age=0") as job:
        for body in b"3", b"4", b"5":
            site.put("k", body)
            assert job.read(site.name, "k") == body


def test_a_mountpoint_and_the_gateway_agree(site):
    site.put("p q/old", b"old")
    data = site.dir / "data"
    with site.job("--ufs", f"s3://{site.name}/p q", "data") as job:
        assert (data / "old").read_bytes() == job.read(site.name, "p q/old")
        assert site.proxy.gets() == 1
        assert os.listdir(data) == ["old"]
        for key in "p q/old", "p q/x/y/new", "outside":
            job.s3.put_object(**site.at(key), Body=b"s3")
        assert (data / "old").read_bytes() == site.stored("outside") == b"s3"
        assert (data / "x/y/new").read_bytes() == b"s3"
        (data / "old").write_bytes(b"file")
        assert job.read(site.name, "p q/old") == b"file"
        (data / "x").rename(data / "z")
        assert refusal(job.s3.get_object, **site.at("p q/x/y/new"))[0] == 404
        (data / "old").unlink()
        listed = job.s3.list_objects_v2(Bucket=site.name, Prefix="p")
        assert [o["Key"] for o in listed["Contents"]] == ["p q/z/y/new"]
        job.s3.delete_object(**site.at("p q/z/y/new"))
        assert not (data / "z/y/new").exists()


def test_a_private_file_stays_private_after_a_put(site):
    path = site.dir / "data/f"
    with site.job("--ufs", f"s3://{site.name}", "data") as job:
        path.touch(0o600)
        for body in b"first", b"first", b"second":
            assert job.read(site.name, "f") == path.read_bytes()
            job.s3.put_object(**site.at("f"), Body=body)
            assert os.listdir(path.parent) == ["f"]
            assert path.read_bytes() == body
            assert path.stat().st_mode & 0o777 == 0o600


@pytest.mark.root
def test_whom_the_gateway_admits(site):
    site.put("k", b"secret")
    path = f"/{site.name}/k"
    other = {"access_key": "OTHER", "secret_key": "other"}
    with site.job() as job:
        def presign(s3) -> str:
            return s3.generate_presigned_url("get_object", site.at("k"))

        assert job.send("GET", presign(job.s3)).body == b"secret"
        assert job.send("GET", path).status == 403
        assert job.send("PUT", path, body=b"x").status == 403
        assert job.ask("GET", path, user=other).status == 403
        site.proxy.reset()
        stranger = subprocess.run(
            [sys.executable, "-c", "import sys, urllib.request as r; "
             "r.urlopen(sys.argv[1])", presign(job.s3)], user=4711, env={},
            cwd="/", capture_output=True, text=True, check=False)
        assert "Error 403" in stranger.stderr
        for user in other, {**job.root, "secret_key": "wrong"}:
            assert job.send("GET", presign(job.client(user))).status == 403
        for header in {"Host": "b.localhost"}, {"Origin": job.url}:
            assert job.ask("PUT", path, header).status == 403
        for name in "a%40b", "a%23b", "a%3A1", "..", "":
            assert job.ask("PUT", f"/{name}/k").status == 400
        assert job.ask("POST", "/" + site.name).status == 501
        assert not site.proxy.log("put") + site.proxy.log("post")
    assert "named another access key" in job.log.read_text()


def test_bodies_in_chunks_and_broken_transfers(site):
    path = f"/{site.name}/k"
    with site.job() as job:
        head, body = s3_writes.chunked(job, "PUT", path, [BIG[:9000], BIG])
        assert job.send("PUT", path, head, body[:-90]).status == 400
        assert refusal(site.s3.head_object, **site.at("k"))[0] == 404
        assert job.send("PUT", path, head, body).status == 200
        with socket.create_connection(job.address.split(":")) as s:
            head = {**job.sign("PUT", path, body=BIG), "Host": job.address,
                    "Content-Length": len(BIG)}
            s.sendall(f"PUT {path} HTTP/1.1\r\n".encode() + "".join(
                "%s: %s\r\n" % h for h in head.items()).encode() + b"\r\n" +
                BIG[:-1])
        forwarded = {"IfNoneMatch": '"0"'}
        job.s3.get_object(**site.at("k"), **forwarded)["Body"].close()
        assert job.read(site.name, "k", **forwarded) == BIG[:9000] + BIG
        site.proxy.inject({"fault": "reset-body"},
                          {"fault": "reset", "kind": "put"})
        # The reset may overtake the first bytes, which gives status 503.
        with pytest.raises(Exception,
                           match="(?i)connection|incomplete|unavailable"):
            job.read(site.name, "k", **forwarded)
        assert refusal(job.s3.put_object, **site.at("k"), Body=BIG)[0] == 503
    assert "no S3 read went through the cache" in job.log.read_text()


@full
def test_a_region_is_learned_but_no_write_follows_a_redirect(site):
    with site.job() as job:
        site.proxy.inject({"fault": "status", "kind": "put", "status": 307,
                           "headers": {"Location": site.proxy.endpoint + "/x"}})
        assert job.ask("PUT", f"/{site.name}/k").status == 307
        assert len(site.proxy.log("put")) == 1
        site.proxy.clear()
        site.proxy.inject({"fault": "region", "kind": "any", "status": 301,
                           "region": "eu-west-1",
                           "keys": [ACCESS_KEY, SECRET_KEY]})
        assert job.ask("PUT", f"/{site.name}/k", body=b"x").status == 200
        assert job.read(site.name, "k") == b"x"


@full
def test_a_write_is_read_back_although_its_check_is_slow_or_refused(site):
    site.put("k", b"1")
    with site.job("--s3-max-age=1h") as job:
        assert job.read(site.name, "k") == b"1"
        site.proxy.inject({"fault": "latency", "kind": "head", "ms": 3000})
        job.s3.put_object(**site.at("k"), Body=b"2")
        assert job.read(site.name, "k") == b"2"
        site.proxy.clear()
        site.proxy.inject({"fault": "status", "kind": "head", "status": 403})
        assert job.ask("PUT", f"/{site.name}/k", body=b"3").status == 200
        assert job.read(site.name, "k") == b"3"


@full
def test_a_writer_reads_its_writes_among_other_readers(site):
    site.put("d/k", b"")
    with site.job("--s3-max-age=20ms") as job, ThreadPoolExecutor(6) as pool:
        def write() -> None:
            for body in (b"%d" % i for i in range(60)):
                job.s3.put_object(**site.at("d/k"), Body=body)
                assert job.read(site.name, "d/k") == body

        def read() -> None:
            while not writer.done():
                job.s3.head_object(**site.at("d/k"))
                job.read(site.name, "d/k")

        writer = pool.submit(write)
        for task in [pool.submit(read) for _ in range(5)] + [writer]:
            task.result()


@full
def test_a_later_job_does_not_inherit_access(site):
    site.put("k", b"x")
    with site.job() as job:
        job.read(site.name, "k")
    site.env["AWS_ACCESS_KEY_ID"] = "UNKNOWN"
    with site.job() as job:
        assert refusal(job.s3.get_object, **site.at("k"))[0] == 403


@full
@pytest.mark.root
def test_a_killed_gateway_keeps_its_port_and_its_counts(site):
    site.put("k", b"x")
    with site.job() as job:
        job.read(site.name, "k")
        pid, = (p for p in acached.marked(job.mark)
                if "--child=api" in Path(f"/proc/{p}/cmdline").read_text())
        stat = Path(f"/proc/{pid}/stat")
        supervisor = int(stat.read_text().rpartition(")")[2].split()[1])
        address = "127.0.0.1", int(job.address.split(":")[1])

        def is_down() -> bool:
            with socket.socket() as s:
                return s.connect_ex(address) == errno.ECONNREFUSED

        os.kill(supervisor, signal.SIGSTOP)
        try:
            os.kill(pid, signal.SIGKILL)
            acached.wait_for("the gateway's end", is_down)
            for reuse in False, True:
                stranger = subprocess.run(
                    [sys.executable, "-c", "import socket; "
                     f"socket.create_server({address}, reuse_port={reuse})"],
                    user=4711, env={}, cwd="/", capture_output=True, text=True,
                    check=False)
                assert "already in use" in stranger.stderr
        finally:
            os.kill(supervisor, signal.SIGCONT)
        job.s3 = job.client(retries={"max_attempts": 9})
        assert job.read(site.name, "k") == b"x"
    assert "2 through the cache" in job.log.read_text()


@full
def test_three_nodes_fetch_each_byte_once(site, bucket, make_hosts):
    hosts = make_hosts(3)
    files = {"d/%d" % i: BIG[i:] for i in range(6)}
    for key, body in files.items():
        site.put(key, body)
    proxy = S3Proxy(bucket.server.endpoint, host=hosts.gateway)
    env = s3_job.environment(site.dir, proxy.endpoint)
    jobs = [s3_job.S3Job(site.program, site.dir, env, [
        "--job=j", "--size=3", f"--rank={i}", f"--cache-dir=cache{i}"],
        hosts[i].argv([])) for i in range(3)]

    def call(i: int, operation: str, key: str, *more: str) -> subprocess.Popen:
        url = jobs[i].s3.generate_presigned_url(operation, site.at(key))
        return subprocess.Popen(hosts[i].argv(
            ["curl", "-sf", "--noproxy", "*", *more, url]),
            stdout=subprocess.PIPE)

    def read_everywhere(key: str) -> set[bytes]:
        readers = [call(i, "get_object", key) for i in range(3)]
        return {p.communicate()[0] for p in readers}

    try:
        with s3_job.running(*jobs):
            for key, body in files.items():
                assert read_everywhere(key) == {body}
            assert proxy.counts()["bytes"]["get"] == sum(
                map(len, files.values()))
            call(1, "put_object", "d/0", "-XPUT", "-dnew").communicate()
            assert read_everywhere("d/0") == {b"new"}
            site.put("d/1", b"other")
            call(2, "head_object", "d/1", "-I").communicate()
            assert read_everywhere("d/1") == {b"other"}
    finally:
        proxy.close()
    assert "24 through the cache" in "".join(j.log.read_text() for j in jobs)


@pytest.mark.parametrize("name", [
    "UNRELATED", "AWS_ENDPOINT_URL_S3", pytest.param("AWS_PROFILE", marks=full),
    pytest.param("AWS_ACCESS_KEY_ID", marks=full)])
def test_the_tasks_of_a_node_must_agree_on_the_storage(site, name):
    other = {**site.env, name: site.s3.meta.endpoint_url}
    jobs = [s3_job.S3Job(site.program, site.dir, env, [
        f"--job={site.name}", "--size=2", f"--rank={i}"])
        for i, env in enumerate([site.env, other])]
    with ThreadPoolExecutor(2) as pool:
        urls = list(pool.map(lambda j: j.process.communicate()[0], jobs))
    if name == "UNRELATED":
        assert urls[0] == urls[1] != ""
    else:
        assert urls.count("") == 1
        refused = jobs[urls.index("")]
        assert refused.process.returncode == 125
        assert "share one S3 gateway" in refused.log.read_text()


def test_a_request_persists_only_what_it_names(site):
    for key in "p/top", "p/good/old", "p/bad/old":
        site.put(key, b"old")
    data = site.dir / "data"
    with site.job("--ufs", f"s3://{site.name}/p", "data") as job:
        with open(data / "good/open", "wb"):
            assert job.ask("HEAD", f"/{site.name}/p/good/open").status == 404
        site.proxy.inject({"fault": "status", "kind": "put", "status": 403,
                           "key": "p/bad/"})
        try:
            (data / "bad/new").write_bytes(b"x")
            assert job.ask("HEAD", f"/{site.name}/p/bad/new").status == 503
            job.s3.head_bucket(Bucket=site.name)
            job.s3.head_object(**site.at("p/top"))
            job.s3.head_object(**site.at("p/bad/old"))
            for key in "p/none", "p/bad/none", "p/bad/no/such":
                assert job.ask("GET", f"/{site.name}/{key}").status == 404
            job.s3.list_objects_v2(Bucket=site.name, Prefix="p/none/")
            for key in "p/log", "p/good/x/y":
                job.s3.put_object(**site.at(key), Body=b"x")
            (data / "good/a +b").write_bytes(b"new")
            job.s3.copy_object(**site.at("copy"),
                               CopySource=site.at("p/good/a +b"))
            assert site.stored("copy") == b"new"
            # A replacement would wait for the job's denied upload.
            (data / "good/old2").write_bytes(b"new")
            job.s3.delete_objects(Bucket=site.name, Delete={"Objects": [
                {"Key": "p/good/old"}, {"Key": "p/good/old2"}]})
            (data / "good/older").write_bytes(b"new")
            listed = job.s3.list_objects_v2(Bucket=site.name,
                                            Prefix="p/good/old")
            assert [o["Key"] for o in listed["Contents"]] == ["p/good/older"]
        finally:
            site.proxy.clear()


def test_a_missing_key_waits_for_its_removal(site):
    changes = ["rm d/k", "rm -r d", "mv d/k k", "mv d e", "mv d e; mkdir d",
               "echo new >d/k; mv d/k k"]
    for i in range(len(changes)):
        site.put(f"p/{i}/d/k", b"old")
    with site.job("--ufs", f"s3://{site.name}/p", "data") as job:
        site.proxy.inject({"fault": "latency", "kind": "delete", "ms": 200})
        for i, change in enumerate(changes):
            subprocess.run(["sh", "-ec", change], cwd=site.dir / f"data/{i}",
                           check=True)
            answer = job.ask("GET", f"/{site.name}/p/{i}/d/k")
            assert answer.status == 404, change


def test_the_storage_applies_the_canned_acl(site):
    with site.job("--s3-option=s3.acl=public-read",
                  "--s3-option=s3.requester-pays=true",
                  "--ufs", f"s3://{site.name}/out", "out",
                  "--option=fs.s3a.acl.default=PublicRead") as job:
        job.s3.put_object(**site.at("k"), Body=b"x")
        (site.dir / "out/k").write_bytes(b"x")
    for key in "k", "out/k":
        assert "AllUsers" in str(site.s3.get_object_acl(**site.at(key)))


def test_usage_errors(site):
    for argv in ([], ["true"], ["--read-only", "--", "true"],
                 ["--set=api.s3=9000", "--", "true"]):
        p = site.run("--s3", *argv)
        assert p.returncode == 2 and "--s3" in p.stderr


@pytest.mark.root
def test_without_the_device_a_plain_run_suggests_s3(site):
    p = site.run("--ufs", "s3://" + site.name, "data", "--", "true",
                 before=s3_job.WITHOUT_FUSE)
    assert p.returncode == 125 and "acached run --s3" in p.stderr


@full
@pytest.mark.root
def test_root_without_the_capability_uses_fusermount3(site):
    """Root gains capabilities only from a file here, as the helper has them."""
    site.put("k", b"x")
    helper = shutil.copyfile(shutil.which("fusermount3"),
                             site.dir / "fusermount3")
    helper.chmod(0o700)
    sys_admin = (0x02000001 | 1 << 21 << 32).to_bytes(20, "little")
    os.setxattr(helper, "security.capability", sys_admin)
    site.env["PATH"] = f"{site.dir}:{site.env['PATH']}"
    p = site.run("--ufs", "s3://" + site.name, "data", "--", "sh", "-c",
                 "cat data/k; readlink /proc/self/ns/user",
                 before=["setpriv", "--securebits=+noroot", "--inh-caps=-all"])
    assert p.stdout == "x%s\n" % os.readlink("/proc/self/ns/user"), p.stderr
    assert not acached.is_mounted(str(site.dir / "data"))


@full
def test_the_doctor_says_when_it_cannot_find_unmounted_files(site):
    site.put("k", b"x")
    p = site.run("--ufs", "s3://" + site.name, "data", "--", "sh", "-c",
                 'mkfifo $(seq -f data/%g 1001); "$0" admin doctor; '
                 "rm data/[0-9]*", site.program)
    assert "cannot tell whether files are outside" in p.stdout, p.stderr
