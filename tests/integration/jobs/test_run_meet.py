"""`acached run` on hosts that share no directory (doc/guides/launchers.md)."""

import contextlib
import os
import re
import select
import shutil
import socket
import subprocess
from collections.abc import Sequence
from pathlib import Path

import pytest

import acached
import test_run_nodes
from rgw import clean_env
from test_run_nodes import PAUSE, READ, REFUSE_WRITES, Site, kill

site = test_run_nodes.site
SECRET = "0123456789abcdef" * 2
PORT, NONCE, FRAME = 29300, 32, 4124
SAVE = "echo saved >data/$(hostname)"


def storage(site: Site) -> list[str]:
    return ["--cache-dir=cache", "--cache-size=500M", "--ufs",
            "s3://" + site.bucket.name,
            *acached.s3_options(site.proxy.endpoint), "data"]


class Process(test_run_nodes.Task):
    """Runs on a host that has its own home directory."""

    def __init__(self, site: Site, host: int, argv: Sequence[str],
                 **variables: str) -> None:
        self.dir = site.dir / site.hosts[host].name
        self.dir.mkdir(exist_ok=True)
        self.log = self.dir / ("out%d" % len(site.tasks))
        self.mark = "%s/%d/" % (site.dir, host)
        env = {**clean_env(), "HOME": str(self.dir), acached.MARK: self.mark,
               "AWS_ENDPOINT_URL": "http://127.0.0.1:9",
               "ACACHED_MEET_SECRET": SECRET, **variables}
        with open(self.log, "w") as out:
            self.process = subprocess.Popen(
                site.hosts[host].argv(list(argv)), cwd=self.dir, env=env,
                stdin=subprocess.PIPE, stdout=out, stderr=out)
        site.tasks.append(self)

    def wait_text(self, text: str) -> None:
        acached.wait_for(text, lambda: self.process.poll() is not None or
                         text in self.log.read_text())
        assert text in self.log.read_text()


def start(site: Site, host: int, options: str, script: str = SAVE,
          **variables: str) -> Process:
    return Process(site, host, [site.program, "run", *options.split(),
                                *storage(site), "--", "sh", "-ec", script],
                   **variables)


def rank(site: Site, n: int, size: int, options: str = "", script: str = SAVE,
         **variables: str) -> Process:
    return start(site, n, f"--meet node1 --rank {n} --size {size} {options}",
                 script, **variables)


def finish(tasks: Sequence[Process], nodes: int) -> str:
    out = "".join(task.finish() for task in tasks)
    assert out.count("started a cluster") == 1, out
    assert "a cluster of %d node" % nodes in out, out
    return out


def sockets(site: Site, host: int, *words: str) -> str:
    return subprocess.check_output(
        site.hosts[host].argv(["ss", "-Htni", *words]), text=True)


def wait_listening(site: Site) -> None:
    acached.wait_for("the port", lambda: ":%d" % PORT in sockets(site, 0, "-l"))


def wait_admitted(site: Site, host: int) -> None:
    acached.wait_for("the hello", lambda: "bytes_received:%d" % (NONCE + FRAME)
                     in sockets(site, 0, "dst", site.hosts[host].address))


# ---- the meeting ----

def test_leftovers_are_persisted_with_the_journal_on_another_rank(
        site: Site) -> None:
    site.proxy.inject(*REFUSE_WRITES)
    tasks = [rank(site, n, 2, script=f"env; {SAVE}; {PAUSE}") for n in (1, 0)]
    for task in tasks:
        task.wait_paused()
        for pid in acached.marked(task.mark):
            assert SECRET not in " ".join(acached.argv_of(pid))
    kill(tasks)
    site.proxy.clear()
    secret = site.dir / "secret"
    secret.write_bytes((SECRET + "\r\n").encode("utf-16"))
    finish([start(site, host, f"--meet node2:7 --rank {n} --size 3 " +
                  f"--meet-secret-file {secret}" * (n == 1),
                  "cat data/node[12]")
            for n, host in enumerate([1, 0, 1])], 2)
    assert site.stored()["node1"] == site.stored()["node2"] == b"saved\n"
    for task in tasks:
        assert not (task.dir / ".acached").exists()
        for log in (task.log, *task.dir.glob("cache/**/*.log")):
            assert SECRET not in log.read_text()


def test_a_name_resolves_late_and_nobody_has_a_rank(site: Site) -> None:
    site.hosts.publish_names(without=[site.hosts[1]])
    tasks = [start(site, host, "--meet node2 --size 4")
             for host in (0, 1, 1, 2)]
    tasks[0].wait_text("node2 does not resolve")
    site.hosts.publish_names()
    finish(tasks, 3)


def test_a_secret_is_saved_in_several_ways(site: Site) -> None:
    texts = [SECRET, f"{SECRET[:20]}\r\n{SECRET[20:]}\r\n",
             f"ACACHED_MEET_SECRET=old\nexport ACACHED_MEET_SECRET='{SECRET}'\n"
             "OLD_ACACHED_MEET_SECRET=old\n",
             f"# Ann's job\n{SECRET}  # don't share\n; the end\n",
             f"#ACACHED_MEET_SECRET=old\nACACHED_MEET_SECRET='{SECRET}'# x"]
    for n, text in enumerate(texts):
        (site.dir / f"secret{n}").write_text(text)
    finish([start(site, 0, "--meet [::1] --size 5 --timeout 30s "
                  f"--meet-secret-file ../secret{n}") for n in range(5)], 1)


@pytest.mark.parametrize("secret, text", [
    (f"#a#;{SECRET}", "{}"), (f"{SECRET} #a ;b", "'{}' # quoted")])
def test_a_secret_may_have_the_signs_of_comments(site: Site, secret: str,
                                                 text: str) -> None:
    """The variable has no comments."""
    (site.dir / "secret").write_text(text.format(secret))
    out = finish([start(site, 0, f"--meet [::1] --size 2 --timeout 30s {file}",
                        ACACHED_MEET_SECRET=secret)
                  for file in ("", "--meet-secret-file ../secret")], 1)
    assert "comment" not in out


@pytest.mark.parametrize("text, warns", [
    (f"{SECRET} # key", False), (f"# key\nmy {SECRET}", False),
    (f"my {SECRET} #1 phrase", True), (f"{SECRET}!? ;x", True),
    ("short #" + SECRET, True)])
def test_a_comment_that_may_be_part_of_the_secret_causes_a_warning(
        site: Site, text: str, warns: bool) -> None:
    (site.dir / "secret").write_text(text)
    out = start(site, 0, "--meet [::1] --size 2 --timeout 1s "
                "--meet-secret-file ../secret").finish(
                    2 if "short" in text else 125)
    assert ("in quotes" in out) == warns and SECRET not in out


def close_ports(site: Site, ports: str) -> None:
    """Each host admits only these."""
    if not shutil.which("nft"):
        pytest.skip("needs nft (contrib/install-deps --ci-test)")
    for n in range(3):
        subprocess.run(site.hosts[n].argv(["nft", """add table inet f
            add chain inet f i { type filter hook input priority 0; }
            add rule inet f i iif lo accept
            add rule inet f i ct state established accept
            add rule inet f i tcp dport { %s } accept
            add rule inet f i meta l4proto tcp drop""" % ports]), check=True)


LISTEN = "--set master.listen=0.0.0.0:7100 --set worker.listen=0.0.0.0"


@pytest.mark.parametrize("meet", ["--meet node{}",
                                  "--job j --meeting-dir ../shared"])
def test_a_job_with_listen_keys_passes_a_firewall(site: Site,
                                                  meet: str) -> None:
    """The second job has a pass for leftovers, and moves to their journal."""
    def launch(hosts: list[int], script: str) -> list[Process]:
        return [start(site, host, f"{meet.format(hosts[0] + 1)} --rank {n} "
                      f"--size 2 --timeout 60s {LISTEN}", script)
                for n, host in enumerate(hosts)]

    close_ports(site, f"7100, 7001, {PORT}")
    site.proxy.inject(*REFUSE_WRITES)
    tasks = launch([0, 1], f"{SAVE}; {PAUSE}")
    for task in tasks:
        task.wait_paused()
    kill(tasks)
    site.proxy.clear()
    finish(launch([1, 0], "cat data/node[12]"), 2)
    assert site.stored()["node1"] == site.stored()["node2"] == b"saved\n"


def test_a_timeout_names_the_ports_for_a_firewall(site: Site) -> None:
    close_ports(site, str(PORT))
    for task in [rank(site, n, 2, "--timeout 4s") for n in (0, 1)]:
        out = task.finish(125)
        assert "firewall" in out and "--set worker.listen=" in out


@pytest.mark.parametrize("own, remote", [("127.0.1.1", "node1"),
                                         ("fd00::1", "[fd00::1]:29300")])
def test_the_first_node_has_another_address(site: Site, own: str,
                                            remote: str) -> None:
    for n in (0, 1):
        subprocess.run(site.hosts[n].argv(
            f"ip addr add fd00::{n + 1}/64 dev eth0 nodad".split()), check=True)
    finish([start(site, host, f"--meet {remote if host else own} --size 3",
                  READ) for host in (0, 0, 1)], 2)


def test_strangers_neither_join_nor_end_a_meeting(site: Site) -> None:
    first = rank(site, 0, 2)
    wait_listening(site)
    with contextlib.ExitStack() as stack:
        for n in range(200):
            s = stack.enter_context(socket.create_connection(("node1", PORT)))
            s.recv(NONCE)
            s.sendall(os.urandom([0, 1, NONCE, NONCE + FRAME][n % 4]))
        for task in (rank(site, 1, 2, "--timeout 3s --job other"),
                     rank(site, 1, 3, "--timeout 3s"),
                     rank(site, 1, 2, "--timeout 3s",
                          ACACHED_MEET_SECRET="f" * 32)):
            assert "has another secret, --job or --size" in task.finish(125)
        finish([first, rank(site, 1, 2)], 2)


def relay(member: socket.socket) -> tuple[bytes, bytes]:
    """Returns what the member and the hub have sent."""
    with member, socket.create_connection(("node1", PORT)) as hub:
        sent = {member: b"", hub: b""}
        with contextlib.suppress(ConnectionError):
            while data := (s := select.select(sent, [], [])[0][0]).recv(65536):
                sent[s] += data
                (hub if s is member else member).sendall(data)
        return sent[member], sent[hub]


def replay(s: socket.socket, recorded: bytes) -> int:
    """Returns the number of bytes that the peer sends before it hangs up."""
    count = 0
    with s, contextlib.suppress(ConnectionError):
        s.settimeout(acached.PATIENCE_S)
        s.sendall(recorded)
        while data := s.recv(65536):
            count += len(data)
    return count


def test_a_recorded_meeting_cannot_be_replayed(site: Site) -> None:
    with socket.create_server((site.hosts.gateway, 0)) as server:
        server.settimeout(acached.PATIENCE_S)
        detour = "--meet %s:%d" % server.getsockname()
        tasks = [rank(site, 0, 2)]
        wait_listening(site)
        tasks.append(rank(site, 1, 2, detour))
        of_member = of_hub = b""
        while len(of_member) <= NONCE:  # A member leaves a slow connection.
            of_member, of_hub = relay(server.accept()[0])
        finish(tasks, 2)
        assert b"node1" not in of_hub and b"node2" not in of_member

        member = rank(site, 1, 2, detour)
        assert replay(server.accept()[0], of_hub) <= NONCE
        kill([member])
    first = rank(site, 0, 2)
    wait_listening(site)
    assert replay(socket.create_connection(("node1", PORT)),
                  of_member) <= NONCE + FRAME
    finish([first, rank(site, 1, 2)], 2)


def test_two_jobs_have_one_secret_and_port(site: Site) -> None:
    a = [rank(site, 0, 2, "--job a -o ro", PAUSE)]
    wait_listening(site)
    b = [rank(site, n, 2, "--job b -o ro", PAUSE) for n in (0, 1)]
    b[0].wait_text("cannot listen on port")
    a.append(start(site, 2, "--meet node1 --rank 1 --size 2 --job a -o ro",
                   PAUSE))
    for task in a + b:
        task.wait_paused()
    for job in (a, b):  # One can end while the other runs.
        for task in job:
            task.resume()
        finish(job, 2)


@pytest.mark.parametrize("victim, is_silent",
                         [(0, False), (1, False), (1, True)])
@pytest.mark.parametrize("site", [4], indirect=True)
def test_a_task_restarts_during_the_meeting(site: Site, victim: int,
                                            is_silent: bool) -> None:
    tasks = [rank(site, n, 3) for n in (0, 1)]
    wait_admitted(site, 1)
    if is_silent:
        site.hosts[victim].unplug()
    kill([tasks[victim]])
    tasks[victim] = start(site, 3 * victim,
                          f"--meet node1 --rank {victim} --size 3")
    wait_admitted(site, 3 if victim else 1)
    finish([*tasks, rank(site, 2, 3)], 3)


def test_without_the_flags_a_dead_rank_0_ends_the_meeting(site: Site) -> None:
    first, second = [
        start(site, n, f"--meeting-dir ../shared --job j --rank {n} --size 3 "
              "--timeout 30s") for n in (0, 1)]
    acached.wait_for("the hello",
                     lambda: "bytes_received:%d" % FRAME in sockets(site, 0))
    kill([first])
    assert "its acached process has exited" in second.finish(125)


def test_two_live_tasks_have_one_rank(site: Site) -> None:
    for task in [rank(site, n, 3) for n in (0, 1, 1)]:
        assert "two tasks have this rank" in task.finish(125)


# ---- launchers ----

LAUNCHERS = {
    "open-mpi": "OMPI_COMM_WORLD_RANK=@ OMPI_COMM_WORLD_SIZE=2 "
                "PMIX_NAMESPACE=7",
    "kubeflow": "RANK=@ WORLD_SIZE=16 PET_NODE_RANK=@ PET_NNODES=2 "
                "MASTER_ADDR=node1",
    "jax": "JAX_PROCESS_ID=@ JAX_NUM_PROCESSES=2 "
           "JAX_COORDINATOR_ADDRESS=node1:29500",
    "tpu": "TPU_WORKER_ID=@ TPU_WORKER_HOSTNAMES=node1,node2",
    "sagemaker": 'SM_CURRENT_HOST=algo-@ SM_HOSTS=["algo-0","algo-1"]',
    "lightning": "NODE_RANK=@ WORLD_SIZE=2 MASTER_ADDR=node1",
    "workers": "RANK=@ LOCAL_RANK=@ WORLD_SIZE=2",
    "slurm": "SLURM_STEP_ID=0 SLURM_NODEID=@ SLURM_STEP_NUM_NODES=2 "
             "SLURM_STEP_TASKS_PER_NODE=1(x2) SLURM_STEP_NODELIST=node[1-2]",
}


def launch(site: Site, name: str, options: str,
           **variables: str) -> list[Process]:
    return [start(site, n, options, "true", **variables, **dict(
        word.replace("@", str(n)).split("=")
        for word in LAUNCHERS[name].split()))
        for n in (1, 0)]


@pytest.mark.parametrize("name, options", [
    ("open-mpi", "--meet node1"), ("kubeflow", "--meet auto:99"),
    ("lightning", "--meet auto"), ("lightning", "--meet node2 --size 2"),
    ("slurm", "--meet auto"), ("jax", "--meet auto"),
    pytest.param("jax", "--meet node2 --size 2", marks=pytest.mark.full),
    pytest.param("tpu", "--meet auto", marks=pytest.mark.full),
    pytest.param("sagemaker", "--meet node1", marks=pytest.mark.full),
    ("open-mpi", "--launcher auto --meeting-dir ../shared")])
def test_the_launcher_gives_the_place(site: Site, name: str,
                                      options: str) -> None:
    assert "further ranks" not in finish(launch(site, name, options), 2)


ACCELERATE = "accelerate launch --num_machines 2 --main_process_ip node1"


def stand_in(site: Site, host: int, options: str, command: str) -> Process:
    """Runs a launcher's command, whose program does nothing."""
    name, *words = command.split()
    if not (site.dir / name).exists():
        (site.dir / name).symlink_to("/bin/true")
    (site.dir / "hosts").write_text("node1 slots=8\nnode2 slots=8\n")
    return Process(site, host, [site.program, "run", *options.split(),
                                *storage(site), "--", "../" + name, *words])


@pytest.mark.parametrize("options, command", [
    ("--meet node1", ACCELERATE + " --rdzv_backend c10d --machine_rank 0"),
    ("--meet node2 --size 2",
     "torchrun --nnodes 2 --rdzv_backend c10d --node_rank 0"),
    ("--meet auto",
     "deepspeed -H ../hosts --no_ssh --node_rank @ --master_addr node1")])
def test_a_rank_counts_only_if_the_launcher_uses_it(site: Site, options: str,
                                                    command: str) -> None:
    out = finish([stand_in(site, n, options, command.replace("@", str(n)))
                  for n in (1, 0)], 2)
    assert "ssh" not in out


@pytest.mark.parametrize("options, command, status", [
    ("", "deepspeed --hostfile ../hosts", 2),
    ("--read-only", "deepspeed --hostfile ../hosts", 0),
    ("--meet node1 --timeout 1s", ACCELERATE + " --use_deepspeed", 125)])
def test_the_ssh_mode_of_deepspeed_causes_a_warning(
        site: Site, options: str, command: str, status: int) -> None:
    out = stand_in(site, 0, options, command).finish(status)
    assert out.count("--no_ssh") == 1 and "FIRST_HOST" not in out


@pytest.mark.parametrize("name", ["open-mpi", "workers", "kubeflow", "jax",
                                  "tpu", "sagemaker"])
def test_each_rank_refuses_a_cluster_of_its_own(site: Site, name: str) -> None:
    host = "FIRST_HOST" if name in ("open-mpi", "workers") else "auto"
    for task in launch(site, name, ""):
        out = task.finish(2)
        assert "give --meet " + host in out and "give --size 1" in out
        assert "a cluster of 1 node" not in out


@pytest.mark.parametrize("options", [
    "--size 1", "--read-only", "--scratch", "--meet auto --size 1"])
def test_independent_ranks_get_their_own_clusters(site: Site,
                                                  options: str) -> None:
    out = "".join(task.finish() for task in launch(site, "kubeflow", options))
    assert out.count("a cluster of 1 node") == 2 and "further ranks" not in out


def test_a_worker_of_ray_causes_a_warning(site: Site) -> None:
    out = stand_in(site, 0, "", "ray start --block --address node2:1").finish()
    assert "`ray start --address` suggests further ranks" in out


def test_a_guess_of_further_ranks_only_warns(site: Site) -> None:
    """The WORLD_SIZE of node 0 may count its own processes."""
    second, first = launch(site, "lightning", "")
    assert "shows further ranks" in second.finish(2)
    out = first.finish()
    assert "suggests further ranks" in out and "a cluster of 1 node" in out


@pytest.mark.parametrize("options, variables, message", [
    ("--meet localhost --size 2", {}, "openssl rand -hex 32"),
    ("--meet localhost --size 2", {"ACACHED_MEET_SECRET": SECRET[1:]},
     "128 bits"),
    ("--meet localhost --size 2 --meet-secret-file none", {}, "openssl rand"),
    ("--meet localhost --size 2 --meet-secret " + SECRET, {}, "name of a file"),
    ("--meet localhost --size 2 --timeout 1s",
     {"ACACHED_MEET_SECRET": "/home/Ann/.acached/secret"}, "128 bits"),
    ("--meet auto --size 2", {}, "--meet HOST"),
    ("--meet tcp://localhost:1 --size 2", {}, "--meet: "),
    ("--meet localhost", {}, "give --size"),
    ("--meet localhost", {"PET_NNODES": "1:4"}, "standing cluster"),
    ("--launcher auto", {"PMI_RANK": "0", "PMI_SIZE": "2"}, "--job or --meet"),
    ("--launcher auto", {"RANK": "2", "WORLD_SIZE": "2"}, 'rank "2"'),
    ("--meeting-dir s3://bucket/meet", {}, "not a URL")])
def test_wrong_options(program: str, workdir: str, options: str,
                       variables: dict[str, str], message: str) -> None:
    Path(workdir, "source").mkdir()
    done = subprocess.run(
        [program, "run", *options.split(), "--cache-dir=cache", "--ufs",
         "./source", "data", "--", "true"], cwd=workdir,
        env={**clean_env(), **variables}, stderr=subprocess.PIPE, text=True)
    assert done.returncode == 2 and message in done.stderr, done.stderr
    assert SECRET[1:] not in done.stderr


# ---- dead nodes ----

def paused(site: Site, options: str, *scripts: str) -> list[Process]:
    tasks = [rank(site, n, len(scripts), options,
                  f"{READ}; {PAUSE}; {script}")
             for n, script in enumerate(scripts)]
    for task in tasks:
        task.wait_paused()
    return tasks


def end_and_kill(site: Site, task: Process, host: int) -> None:
    """Waits until the keeper, a child of the task, has sent its report."""
    def sent() -> int:
        pids = Path("/proc/{0}/task/{0}/children".format(task.process.pid))
        keeper = pids.read_text().split()[0]
        found = re.findall(rf"pid={keeper},fd=(\d+).*\n.*bytes_acked:(\d+)",
                           sockets(site, host, "-p"))
        # It connects to the meeting before it connects to the master.
        return int(min(found, key=lambda socket: int(socket[0]))[1])

    before = sent()
    task.resume()
    acached.wait_for("the report", lambda: sent() >= before + FRAME)
    kill([task])


@pytest.mark.parametrize("victim", [0, 2])
def test_readers_succeed_without_a_dead_node(site: Site, victim: int) -> None:
    tasks = paused(site, "--read-only", "true", "true", "true")
    kill([tasks.pop(victim)])
    for task in tasks:
        task.resume()
    outs = [task.finish() for task in tasks]
    assert outs[0].count("node %d (node%d)" % (victim, victim + 1)) == 1


@pytest.mark.parametrize("last, status", [("true", 0), ("false", 125)])
def test_a_node_dies_after_its_end(site: Site, last: str, status: int) -> None:
    *others, dead = paused(site, "", "true", "true",
                           f"{SAVE}; {site.program} fs persist /; {last}")
    end_and_kill(site, dead, 2)
    for task in others:
        task.resume()
    for task in others:
        task.finish(status)
    assert site.stored()["node3"] == b"saved\n"


@pytest.mark.full
@pytest.mark.failover
def test_a_clean_end_does_not_excuse_a_missing_file(site: Site) -> None:
    site.proxy.inject(*REFUSE_WRITES)
    first, dead = paused(
        site, "--set=replication.durable=1 --persist-timeout=3s", "true", SAVE)
    end_and_kill(site, dead, 1)
    site.proxy.clear()
    first.resume()
    first.finish(125)
    finish([rank(site, n, 2, script="cat data/node2") for n in (0, 1)], 2)


@pytest.mark.parametrize("victim", [pytest.param(0, marks=pytest.mark.full), 1])
def test_a_restarted_node_waits_for_the_next_meeting(site: Site,
                                                     victim: int) -> None:
    tasks = paused(site, "", "true", "true")
    kill([tasks.pop(victim)])
    restarted = rank(site, victim, 2)
    restarted.wait_text("does not rejoin a running job")
    tasks[0].resume()
    tasks[0].finish(125)
    finish([restarted, rank(site, 1 - victim, 2)], 2)
