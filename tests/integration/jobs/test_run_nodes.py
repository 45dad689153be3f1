"""`acached run` on several hosts, with --rank and --size
(doc/guides/slurm.md)."""

import contextlib
import hashlib
import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

import acached
from hosts import ip
from rgw import clean_env
from s3proxy import S3Proxy

FILES = {"f%02d" % i: b"%8d" % i * 4096 for i in range(30)}
READ = "cat data/f* | md5sum"
PAUSE = "echo paused; read line"
# A mountpoint learns of the others when it renews its lease.
AWAIT_NODES = """
renewals() {{ {program} admin metrics acached_rpc_calls_served_total |
    awk '/call="renew"/ {{ n += $NF }} END {{ print n }}'; }}
until {program} admin report --json | grep -q '"lease_sessions": *{nodes}'
do sleep 1; done
enough=$(($(renewals) + 5 * {nodes}))
until [ $(renewals) -ge $enough ]; do sleep 1; done
"""
REFUSE_WRITES = [{"fault": "status", "kind": kind}
                 for kind in ("put", "post", "delete")]


class Task:
    """Runs `script` in the host's own directory."""

    def __init__(self, site, host, rank, size, script, options):
        self.dir = site.dir / site.hosts[host].name
        self.dir.mkdir(exist_ok=True)
        self.log = self.dir / ("out%d" % rank)
        self.mark = "%s/%d/" % (site.dir, host)
        argv = [site.program, "run", "--ufs", site.uri,
                *acached.s3_options(site.proxy.endpoint), "--job=a job",
                "--rank=%d" % rank, "--size=%d" % size,
                "--cache-dir", site.cache(host),
                "--set=worker.capacity=500M", *options,
                "data", "--", "sh", "-ec", script]
        env = {**clean_env(), "HOME": str(site.dir), "RANK": str(rank),
               "AWS_ENDPOINT_URL": "http://127.0.0.1:9",
               acached.MARK: self.mark}
        with open(self.log, "w") as out:
            self.process = subprocess.Popen(
                site.hosts[host].argv(argv), cwd=self.dir, env=env,
                stdin=subprocess.PIPE, stdout=out, stderr=out)

    def wait_paused(self, seconds=acached.PATIENCE_S):
        acached.wait_for("the pause", lambda: self.process.poll() is not None
                         or "paused" in self.log.read_text(), seconds)
        assert self.process.poll() is None, self.log.read_text()

    def resume(self):
        os.write(self.process.stdin.fileno(), b"\n")

    def finish(self, status=0):
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.communicate(timeout=2 * acached.PATIENCE_S)
        assert self.process.returncode == status, self.log.read_text()
        return self.log.read_text()


def kill(tasks):
    """Kills all processes of these tasks' hosts, before any can react."""
    def send(number):
        pids = [pid for mark in {t.mark for t in tasks}
                for pid in acached.marked(mark)]
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
        return not pids

    send(signal.SIGSTOP)
    acached.wait_for("the end", lambda: send(signal.SIGKILL))
    for task in tasks:
        task.process.wait()
        task.process.stdin.close()


class Site:
    def __init__(self, workdir, program, hosts, bucket):
        self.dir, self.program = Path(workdir), program
        self.hosts, self.bucket = hosts, bucket
        self.uri = "s3://" + bucket.name
        self.proxy = S3Proxy(bucket.server.endpoint, host=hosts.gateway)
        self.s3 = bucket.server.client()
        self.tasks = []
        for name, content in FILES.items():
            self.put(name, content)

    def cache(self, host):
        """Longer than the address of a Unix socket may be."""
        return self.dir / ("cache%d" % host) / ("long" * 30)

    def slots(self, host):
        return list(self.cache(host).glob("*/*-??????"))

    def put(self, name, content):
        self.s3.put_object(Bucket=self.bucket.name, Key=name, Body=content)

    def stored(self):
        where = {"Bucket": self.bucket.name}
        return {o["Key"]:
                self.s3.get_object(**where, Key=o["Key"])["Body"].read()
                for o in self.s3.list_objects_v2(**where)["Contents"]}

    def start(self, hosts, script, *options):
        """`hosts` has the host of each rank, or None if it does not start."""
        tasks = [Task(self, host, rank, len(hosts), script, options)
                 for rank, host in enumerate(hosts) if host is not None]
        self.tasks += tasks
        return tasks

    def pause(self, hosts, script, *options):
        tasks = self.start(hosts, script, *options)
        for task in tasks:
            task.wait_paused()
        return tasks

    def run(self, hosts, script, *options, status=0):
        return [t.finish(status) for t in self.start(hosts, script, *options)]

    def lacking(self, hosts: list[int]) -> int:
        """Counts the objects that none of these hosts has in its pool."""
        return len(set(self.stored().values()) - {
            path.read_bytes() for host in hosts
            for path in self.cache(host).glob("*/objects-1/??/*")})

    def read(self, hosts):
        """Checks all files on all ranks, and returns the number of GETs."""
        want = hashlib.md5(b"".join(self.stored().values())).hexdigest()
        self.proxy.reset()
        for out in self.run(hosts, READ):
            assert want in out and "unpersisted" not in out, out
        return self.proxy.gets()


@pytest.fixture
def site(request, workdir, program, make_hosts, bucket):
    made = Site(workdir, program, make_hosts(getattr(request, "param", 3)),
                bucket)
    yield made
    kill(made.tasks)
    for log in sorted(made.dir.glob("node*/out*")):
        print(log, log.read_text(), sep="\n")
    made.proxy.close()


def test_the_cache_is_warm_on_other_sets_of_nodes(site):
    assert site.read([0, 1, 0]) == len(FILES)
    assert len(site.slots(0)) == 1
    site.put("f07", b"changed")
    site.hosts[0].readdress()
    assert site.read([1, 0]) == 1
    for hosts in [2, 0], [0], [1, 2]:  # The journal is on host 0.
        assert site.lacking(hosts) == site.read(hosts) < len(FILES)
    assert site.read([2, 1, 0]) == 0
    assert not list((site.dir / ".acached/meet").iterdir())


def test_a_warning_comes_once_for_all_nodes(site):
    site.put("d//hidden", b"x")
    out = "".join(site.run(
        [0, 1, 2], "ls data/d; test $RANK = 0 || chmod +x data/f0$RANK", "-q"))
    assert out.count("not shown") == out.count("s3.metadata") == 1, out
    assert "warning" not in site.run([0], "true")[0]


@pytest.mark.full
@pytest.mark.parametrize("site", [8], indirect=True)
def test_workers_serve_the_names_of_a_read_only_job(site):
    """Each node opens a file in every directory, and lists the whole tree."""
    nodes, dirs = range(8), 100
    for i in range(dirs):
        site.put("d%d/f" % i, b"x")
    tasks = site.pause(
        nodes, AWAIT_NODES.format(program=site.program, nodes=len(nodes)) +
        "cat $(seq -f data/d%%g/f 0 %d); find data -name f | wc -l; %s; "
        "%s admin metrics acached_rpc_calls_served_total" % (
            dirs - 1, PAUSE, site.program), "-o", "ro")
    for task in tasks:
        task.resume()
    outs = [task.finish() for task in tasks]
    assert all("x" * dirs + str(dirs) in out for out in outs)
    served = re.findall(r'call="(?:lookup|list|getattr|share_page)".*?(\d+)$',
                        outs[0], re.M)
    assert dirs <= sum(map(int, served)) < len(nodes) * dirs


def test_a_cleaner_has_removed_files(site):
    site.read([0, 1])
    slot, = site.slots(1)
    blocks = sorted(p for p in slot.glob("worker/cache/*/**/*") if p.is_file())
    for path in (*blocks[::2], slot / "cluster.key", slot / "worker/uuid"):
        path.unlink()
    assert site.read([0, 1]) < len(FILES)
    shutil.rmtree(site.cache(1))
    assert site.read([1, 0]) < len(FILES)
    slot, = site.slots(0)
    max(slot.glob("master/raft/0*")).unlink()
    assert site.lacking([0, 1]) == site.read([0, 1]) < len(FILES)


def test_a_journal_returns_from_a_snapshot(site):
    """It gives the IDs of the files in host 1's cache to other files."""
    saved = site.dir / "snapshot"
    site.run([0, 1], "true")
    subprocess.run(["cp", "-a", site.cache(0), saved], check=True)
    for name, content in FILES.items():
        site.put(name, content.replace(b" ", b"o"))
    site.read([0, 1])
    shutil.rmtree(site.cache(0))
    saved.rename(site.cache(0))
    for name, content in FILES.items():
        site.put(name, content.replace(b" ", b"x"))

    # Further runs would take its number past that of host 1.
    record = site.slots(0)[0] / "slot"
    version, cluster, _, rest = record.read_text().split(" ", 3)
    record.write_text(" ".join([version, cluster, str(1 << 40), rest]))
    site.read([0, 1])


def test_the_limit_of_open_files_is_too_low(program, workdir):
    Path(workdir, "source").mkdir()
    done = subprocess.run(
        ["prlimit", "--nofile=1024", program, "run", "--ufs", "./source",
         "--meeting-dir=.", "--job=j", "--rank=0", "--size=1000",
         "--timeout=1s", "data", "--", "true"],
        cwd=workdir, stderr=subprocess.PIPE, text=True)
    assert done.returncode == 125 and "ulimit -Hn" in done.stderr


def test_useless_names_and_addresses(site):
    """The first address of each host is one that all hosts have."""
    site.hosts.names.set({h.name: "127.0.1.1" for h in site.hosts.all})
    for host in site.hosts.all:
        ip("-n", host.netns, "addr", "flush", "dev", "eth0")
        for address in ("192.0.2.1/32", host.address + "/24"):
            ip("-n", host.netns, "addr", "add", address, "dev", "eth0")
    assert site.read([0, 1]) == len(FILES)


def test_an_absent_rank_and_the_file_of_a_killed_job(site):
    first = site.start([0, None], "true")
    meeting = site.dir / ".acached/meet"
    left, = acached.wait_for("the file", lambda: list(meeting.glob("*.rank0")))
    kill(first)
    assert meeting.stat().st_mode & 0o77 == left.stat().st_mode & 0o77 == 0
    for hosts in ([None, 1], [0, None]):
        out, = site.run(hosts, "true", "--timeout=1s", status=125)
        assert "rank %d did not arrive" % hosts.index(None) in out


def test_all_nodes_report_the_failure_of_one(site):
    site.cache(1).parent.touch()
    for out in site.run([0, 1, 2], "true", status=125):
        assert "node 1 (node2)" in out and "Not a directory" in out


def test_all_nodes_report_a_conflict(site):
    tasks = site.pause([0, 1], "echo ours >data/out$RANK; " + PAUSE,
                       "-o", "write_type=must_cache")
    site.put("out1", b"theirs")
    for task in tasks:
        task.resume()
    for task in tasks:
        assert "but as /out1.conflict-" in task.finish(125)
    assert site.stored()["out1"] == b"theirs"


def test_the_master_crashes(site):
    tasks = site.pause([0, 1], PAUSE + "; cp data/f00 data/copy$RANK")
    master, = [pid for pid in acached.marked(tasks[0].mark)
               if "--child=master" in acached.argv_of(pid)]
    os.kill(master, signal.SIGKILL)
    for task in tasks:
        task.resume()
    for task in tasks:
        task.finish()
    assert site.stored()["copy1"] == FILES["f00"]


@pytest.mark.parametrize("how", [
    "killed", pytest.param("unplugged", marks=pytest.mark.long)])
@pytest.mark.timeout(300)
def test_the_others_finish_without_a_dead_node(site, how):
    *others, dead = site.pause(
        [0, 1, 2], PAUSE + "; echo saved >data/f0$RANK",
        "--timeout=" + ("30s" if how == "unplugged" else "5m"))
    if how == "unplugged":
        site.hosts[2].unplug()
    kill([dead])
    for task in others:
        task.resume()
    for task in others:
        assert "node 2 (node3)" in task.finish(125)
    assert site.stored()["f01"] == b"saved\n"
    site.read([1, 0])


def test_leftovers_of_a_killed_job_spare_newer_objects(site):
    names = ("put/last", "move/last", "remove/last", "tree/step/last")
    for name in names:
        site.put(name, b"first")
    site.proxy.inject(*REFUSE_WRITES)
    kill(site.pause([0, 1], """cd data; [ $RANK = 0 ] || {
        echo only >only
        mkfifo ../fifo; tee open <../fifo >/dev/null & exec 3>../fifo
        until [ -e open ]; do :; done
        echo put >put/last
        echo moved >move/tmp; mv move/tmp move/last
        rm -r remove/last tree/step; }; """ + PAUSE))
    site.proxy.clear()
    names += ("open",)
    for name in (*names, "again1"):
        site.put(name, b"newer")

    before = site.stored()
    out, _ = site.run([1, 2], "true")
    assert "may have unpersisted writes" in out
    assert site.stored() == before

    # Old slots lose their cached blocks, but not their writes.
    for slot in site.slots(0) + site.slots(1):
        os.utime(slot, (1, 1))
    site.run([0, 1], "true", "-o", "ro")

    outs = site.run([1, 0], "cd data; cat " + " ".join(names) +
                    "; echo again >again$RANK")
    assert all("newer" * len(names) in out for out in outs), outs
    assert "/last in s3://" in outs[1]
    after = site.stored()
    assert [after[name] for name in names] == [b"newer"] * len(names)
    assert "only" not in after and after["again1"] == b"again\n"
    assert {b"only\n", b"put\n", b"moved\n"} <= set(after.values())


@pytest.mark.full
def test_no_leftover_removal_is_applied_beside_a_newer_object(site):
    for name in ("tree/old", "tree/new"):
        site.put(name, b"first")
    site.proxy.inject(*REFUSE_WRITES)
    kill(site.pause([0], "rm -r data/f0? data/tree; " + PAUSE))
    site.proxy.clear()
    for name in ("f05", "tree/new"):
        site.put(name, b"newer")
    before = site.stored()
    out, = site.run([0], "cat data/f05 data/tree/*")
    assert "\nnewernewerfirst" in out
    assert site.stored() == before


@pytest.mark.full
def test_large_files_that_a_killed_job_left_open(site):
    """Rank 1 waits for their background commits.  The storage has f00."""
    site.proxy.inject(*REFUSE_WRITES)
    kill(site.pause([0, 1], """for name in a b f00; do
        if [ $RANK = 0 ]; then
            python3 -c "if True:
                import os, signal
                fd = os.open('data/$name', os.O_WRONLY | os.O_CREAT, 0o644)
                os.write(fd, bytes(17000000 - os.lseek(fd, 0, os.SEEK_END)))
                signal.pause()" &
        else
            until [ "$(stat -c %s data/$name 2>&1)" = 17000000 ]; do
                sleep 0.1; done
        fi; done; """ + PAUSE, "--set=fuse.commit-interval=1s"))
    site.proxy.clear()
    site.put("b", b"newer")
    before = site.stored()
    out, _ = site.run([0, 1], "test ! -e data/a; cat data/b; wc -c data/f00")
    assert "/a, which is kept as /.recovered-" in out
    assert "newer%d " % len(FILES["f00"]) in out
    after = site.stored()
    kept = [after.pop(name) for name in sorted(after, key=os.path.basename)
            if name[0] == "."]
    assert after == before
    assert [(len(data), data.rstrip(b"\0")) for data in kept] == [
        (17000000, b""), (17000000, b""), (17000000, FILES["f00"])]
