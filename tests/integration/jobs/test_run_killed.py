"""Kills a resumable job at random moments, and starts it again until it is
done: on the same nodes, on others, on some of each, or on earlier ones.
The elements of an array do that at the same time, on the same few nodes.
KILL_SEEDS=7,8 chooses the seeds; the timing is not repeatable.

The pauses here are part of the input.  No result depends on them.
"""

import contextlib
import os
import pty
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import acached
import clients
import resumable_job
from amazon_s3 import AmazonS3
from process import send
from rgw import clean_env

KILLS = ("process", "all", "all", "node", "Ctrl-C", "Ctrl-C twice")
LAYOUTS = list(resumable_job.LAYOUTS)
# These need several requests to publish a save.
NOT_ATOMIC = ("slots", "renamed", "swap")
MOVES = ("stay", "replace", "replace", "leave", "mix", "return", "return")
LAST = resumable_job.FINAL

# The Trainer writes its state last, but does not look for it.
TRAINER = """
import contextlib, json, pathlib, shutil, sys, time
import transformers
out, control = map(pathlib.Path, sys.argv[1:3])

class Report(transformers.TrainerCallback):
    def on_train_begin(self, args, state, *_, **more):
        (control / ("found-%d" % state.global_step)).touch()

    def on_save(self, args, state, *_, **more):
        (control / ("saved-%d" % state.global_step)).touch()
        time.sleep(float(sys.argv[7]))

saves = {0: None}
for d in out.glob("checkpoint-*"):
    with contextlib.suppress(FileNotFoundError, ValueError):
        state = json.loads((d / "trainer_state.json").read_text())
        saves[state["global_step"]] = str(d)
for d in list(out.glob("checkpoint-*")):
    if str(d) != saves[max(saves)]:
        shutil.rmtree(d)
transformers.set_seed(1)
model = transformers.BertForSequenceClassification(transformers.BertConfig(
    vocab_size=270000, hidden_size=8, num_hidden_layers=1,
    num_attention_heads=1, intermediate_size=8, max_position_embeddings=4,
    hidden_dropout_prob=0.0, attention_probs_dropout_prob=0.0))
arguments = transformers.TrainingArguments(
    str(out), max_steps=int(sys.argv[6]), save_steps=1, save_total_limit=1,
    lr_scheduler_type="constant",
    use_cpu=True, report_to=[], disable_tqdm=True, dataloader_pin_memory=False)
transformers.Trainer(
    model, arguments, train_dataset=[{"input_ids": [3, 4], "labels": 1}] * 800,
    callbacks=[Report()]).train(saves[max(saves)])
"""


def seeds(in_ci):
    chosen = os.environ.get("KILL_SEEDS", "").split(",")
    return [int(s) for s in chosen if s] or [
        pytest.param(s, marks=pytest.mark.long if s > in_ci else ())
        for s in range(1, 101)]


def has_exited(pid):
    try:
        return not acached.alive(pid) and len(
            os.listdir("/proc/%d/task" % pid)) == 1
    except OSError:
        return True


def kill_marked(mark):
    """A dying process loses its mark before it releases its locks."""
    pids = acached.marked(mark)
    send(pids, signal.SIGSTOP)
    acached.wait_for("the end",
                     lambda: send(acached.marked(mark), signal.SIGKILL))
    acached.wait_for("the last thread", lambda: all(map(has_exited, pids)))


class Start:
    """One start of the job, with a task on each of its nodes."""

    def __init__(self, site, nodes, last):
        self.site, self.nodes, self.last, self.how = site, nodes, last, None
        self.stored, self.victim = site.stored_step(), None
        self.control = site.dir / ("start%d" % len(site.starts))
        self.control.mkdir()
        self.mark = "%s/" % self.control
        self.terminals = []
        self.tasks = [self.start_task(rank) for rank in range(site.ranks)]

    def start_task(self, rank):
        site = self.site
        host = site.hosts[self.nodes[rank]]
        (site.dir / host.name).mkdir(exist_ok=True)
        self.terminals.append(pty.openpty())
        argv = ["setsid", "--ctty", "env", "--default-signal=INT", site.program,
                "run", "--job", self.control.name, "--rank=%d" % rank,
                "--size=%d" % site.ranks, "--linger=1s",
                "--cache-dir=%s/%s/cache" % (site.disks, host.name),
                "--persist-timeout=5m", "--cache-size=500M", *site.storages,
                "--", *site.wrapper,
                *site.command("data", self.control, rank, self.last)]
        with open(self.control / ("log%d" % rank), "w") as log:
            return subprocess.Popen(
                host.argv(argv), cwd=site.dir / host.name, stdout=log,
                stderr=log, stdin=self.terminals[-1][1],
                env=site.env | {acached.MARK: "%s%d" % (self.mark, rank)})

    def reported(self, what):
        return [int(p.name.split("-")[1])
                for p in self.control.glob(what + "-*")]

    def can_persist(self, earlier):
        """Whether it surely has that start's journal, and a replica of each
        file.  After the failure of one node or process, a file may have only
        one."""
        absent = set(earlier.nodes) - set(self.nodes)
        return not absent or (
            len(absent) == 1 and earlier.how not in ("node", "process") and
            any(earlier.nodes[rank] in self.nodes
                for rank in earlier.reported("journal")))

    def may_only_add(self, step):
        """Whether its leftovers may have that save and remove no stored one."""
        has_stored = self.reported("found") != [0] or any(
            s is self and key.startswith("step-") and int(key[5:]) < step
            for s, key, _ in self.site.changes)
        return step in self.reported("saving") and (
            step not in self.reported("cleaned") or not has_stored)

    def has_ended(self):
        return all(task.poll() is not None for task in self.tasks)

    def wait_at_most(self, seconds):
        with contextlib.suppress(AssertionError):
            acached.wait_for("the end", self.has_ended, seconds, 0.1)

    def press_ctrl_c(self):
        for terminal, _ in self.terminals:
            os.write(terminal, b"\3")

    def kill(self, how, rng):
        self.how = how
        victim = rng.random()
        self.victim = self.nodes[int(victim * len(self.nodes))]
        if how == "all":
            kill_marked(self.mark)
        elif how == "node":
            kill_marked("%s%d" % (self.mark, victim * len(self.tasks)))
        elif how == "process":
            pids = acached.marked(self.mark)
            send(pids[int(victim * len(pids)):][:1], signal.SIGKILL)
            self.wait_at_most(2)
        else:  # The first press ends the command.
            for _ in range(1 if how == "Ctrl-C" else 3):
                self.press_ctrl_c()
                self.wait_at_most(30 if how == "Ctrl-C" else 0.5)
        for task in self.tasks:  # as a scheduler does
            task.terminate()
        self.wait_at_most(3)
        if not self.has_ended():
            kill_marked(self.mark)
        for task in self.tasks:
            task.wait()


class Site:
    """Some nodes, and a slow bucket whose clock is wrong."""

    def __init__(self, workdir, program, make_hosts, seed, ranks):
        self.dir, self.program = Path(workdir), os.path.abspath(program)
        self.rng, self.ranks = random.Random(seed), ranks
        self.hosts = make_hosts(2 * ranks + 2)
        self.alive = list(range(2 * ranks + 2))
        # An ordinary account may not be able to read the checkout.
        self.script = [sys.executable, "-S",
                       shutil.copy(resumable_job.__file__, workdir)]
        self.layout = LAYOUTS[seed % len(LAYOUTS)]
        self.pause = self.rng.choice((0.5, 2.2, 2.2, 3))
        self.size = self.rng.choice((8000, 2 << 20, 9 << 20))
        self.delay = self.rng.choice((0.1, 0.4, 1))
        self.s3 = AmazonS3(host=self.hosts.gateway)
        self.s3.clock_error = self.rng.uniform(-60, 60)
        self.s3.before, self.s3.changed = self.slow_down, self.note_change
        self.env = clean_env() | self.s3.environment() | {"HOME": workdir}
        self.starts, self.changes, self.delayed = [], [], set()
        self.found = 0
        self.disks, self.wrapper = self.dir, []
        self.storages = ["--ufs", "s3://bucket", "data"]

    def slow_down(self, request):
        if request.operation in ("put", "part", "copy"):
            self.delayed.add(request)
            time.sleep(self.delay * random.uniform(0.5, 1.5))
            self.delayed.remove(request)

    def note_change(self, key):
        self.changes.append((self.starts[-1], key, key in self.s3.objects))

    def command(self, directory, control, rank, last):
        return [*self.script, *map(str, (
            directory, control, self.layout, rank, self.ranks, last,
            0 if last == LAST else self.pause, self.size))]

    def visible(self):
        return {key: self.s3.get(key) for key in self.s3.keys()
                if ".recovered-" not in key and ".incomplete-" not in key and
                not key.endswith("/")}

    def stored_step(self):
        """The save that the job finds in a copy of the bucket, or 0 if that is
        torn or still changing."""
        if (self.layout not in LAYOUTS or acached.marked("%s/" % self.dir) or
                self.delayed):
            return 0
        order = {key: i for i, (_, key, _) in enumerate(self.changes)}
        with tempfile.TemporaryDirectory(dir=self.dir) as top:
            for key, data in self.visible().items():
                path = Path(top, key)
                path.parent.mkdir(exist_ok=True)
                if path.suffix == ".rclonelink":
                    path.with_suffix("").symlink_to(data.decode())
                else:
                    path.write_bytes(data)
                    os.utime(path, (0, order.get(key, len(self.changes))))
            subprocess.run(self.command(top, top, 0, 0), capture_output=True)
            return sum(int(p.name[6:]) for p in Path(top).glob("found-*"))

    def start(self, nodes, last):
        """A scheduler ends all processes of a job before it moves the job."""
        if self.starts and self.starts[-1].nodes != nodes:
            kill_marked("%s/" % self.dir)
            acached.wait_for("the last request", lambda: not self.delayed)
        self.starts.append(Start(self, nodes, last))
        return self.starts[-1]

    def last_writer(self):
        return [s for s, key, _ in self.changes if ".recovered-" not in key][-1]

    def check(self, start):
        """Returns False if the start is excused for a torn save."""
        if (start.control / "torn").exists():
            assert self.layout in NOT_ATOMIC and not start.stored, \
                (start.control / "torn").read_text()
            assert not start.can_persist(self.last_writer())
            return False
        *earlier, _ = self.starts
        closed = [step for i, s in enumerate(earlier)
                  if all(later.can_persist(s) for later in self.starts[i:])
                  for step in s.reported("saved")]
        for found in start.reported("found"):
            # An old save that comes back is the newest file (risks.md).
            if self.layout != "newest" or not any(
                    s.may_only_add(found) for s in earlier[:-1]):
                assert found >= max(self.found, start.stored, *closed)
            self.found = found
        return True

    def move(self):
        """Chooses the next nodes.  A replaced node may never return."""
        last, rng = self.starts[-1], self.rng
        others = [n for n in self.alive if n not in last.nodes]
        former = [s.nodes for s in self.starts if s.nodes != last.nodes and
                  set(s.nodes) <= set(self.alive)]
        how = rng.choice(MOVES)
        if how == "stay":
            return last.nodes
        if how == "return" and former:
            return rng.choice(former)
        if how != "replace":
            return rng.sample(self.alive if how == "mix" else others,
                              self.ranks)
        if len(self.alive) > 2 * self.ranks and rng.random() < 0.6:
            self.alive = [n for n in self.alive if n != last.victim]
        return rng.sample([n for n in last.nodes if n != last.victim] +
                          [rng.choice(others)], self.ranks)

    def disturb(self, nodes):
        """Some kills hit the start, while it persists leftover writes."""
        start = self.start(nodes, LAST - 2)
        is_early = self.rng.random() < 0.2
        if not is_early:
            acached.wait_for("the job", lambda: start.reported("found") or
                             start.has_ended(), 400, 0.1)
            assert start.reported("found") or (start.control / "torn").exists()
        start.wait_at_most(self.rng.uniform(0.3, 3 if is_early else 7))
        start.kill(self.rng.choice(KILLS), self.rng)
        return self.check(start)

    def finish(self, nodes):
        start = self.start(nodes, LAST)
        statuses = [task.wait(400) for task in start.tasks]
        if not self.check(start):
            return False
        assert not any(statuses)
        return True

    def run(self, kills):
        """Only the nodes that have torn a save can complete it."""
        nodes = self.alive[:self.ranks]
        for _ in range(kills):
            nodes = (self.move() if self.disturb(nodes)
                     else self.last_writer().nodes)
            time.sleep(10 * self.rng.random() ** 5)
        assert self.finish(nodes) or self.finish(self.last_writer().nodes)
        return self.visible()

    def run_undisturbed(self):
        top, control = self.dir / "local", self.dir / "control"
        top.mkdir()
        control.mkdir()
        tasks = [subprocess.Popen(self.command(top, control, rank, LAST),
                                  env=self.env) for rank in range(self.ranks)]
        assert not any(task.wait() for task in tasks)
        return {str(p.relative_to(top)): p.read_bytes()
                for p in top.rglob("*") if p.is_file()} | {
            p.name + ".rclonelink": os.readlink(p).encode()
            for p in top.iterdir() if p.is_symlink()}

    def check_result(self, kills):
        stored, wanted = self.run(kills), self.run_undisturbed()
        assert stored.keys() == wanted.keys()
        assert not [key for key in wanted if stored[key] != wanted[key]]

    def close(self):
        kill_marked("%s/" % self.dir)
        self.s3.stop()
        print("layout", self.layout, "ranks", self.ranks, "size", self.size)
        for start in self.starts:
            print(start.control.name, "nodes", start.nodes, "journal",
                  start.reported("journal"), "stored", start.stored, "found",
                  start.reported("found"), "saved",
                  sorted(start.reported("saved")), "killed:", start.how)
            print(*("-+"[exists] + key for s, key, exists in self.changes
                    if s is start))
            for rank, terminal in enumerate(start.terminals):
                print((start.control / ("log%d" % rank)).read_text())
                os.close(terminal[0])
                os.close(terminal[1])


@pytest.mark.timeout(900)
@pytest.mark.parametrize("seed", seeds(3))
def test_a_job_is_killed_and_resumed(workdir, program, make_hosts, seed):
    with contextlib.closing(Site(workdir, program, make_hosts, seed,
                                 (2, 2, 3, 1)[seed % 4])) as site:
        site.check_result(3 if seed <= 3 else 5)


class Element(Site):
    """Its saves have their own server, where the access key shows which job
    has sent a request.  The data set and the logs are in `shared`."""

    def __init__(self, workdir, program, hosts, seed, ranks, shared, has_logs):
        self.name = "element%d" % seed
        top = os.path.join(workdir, self.name)
        os.mkdir(top)
        super().__init__(top, program, lambda _: hosts, seed, ranks)
        self.disks, self.alive = workdir, self.alive[:2 * ranks]
        self.env.update(AWS_ENDPOINT_URL=shared.endpoint,
                        AWS_ACCESS_KEY_ID=self.name)
        self.storages += ["--option=s3.endpoint=" + self.s3.endpoint,
                          "--ufs", "s3://bucket/set", "in", "--read-only"]
        if has_logs:
            self.storages += ["--ufs", "s3://bucket/logs", "logs"]
            self.wrapper = ["sh", "-ec", 'echo >logs/$$; exec "$@"', "sh"]

    def requests_of_others(self):
        return [q for q in self.s3.requests if "Credential=%s/" % self.name
                not in q.headers["Authorization"]]


@pytest.mark.timeout(1200)
@pytest.mark.parametrize("seed", seeds(1))
def test_an_array_is_killed_and_resumed(workdir, program, make_hosts, seed):
    ranks = (2, 1, 1)[seed % 3]
    hosts = make_hosts(2 * ranks)
    with contextlib.ExitStack() as stack:
        shared = stack.enter_context(AmazonS3(host=hosts.gateway))
        shared.put("set/f", b"input")
        array = [stack.enter_context(contextlib.closing(Element(
            workdir, program, hosts, 3 * seed + n, ranks, shared, seed % 2)))
            for n in range(3)]
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda element: element.check_result(3), array))
        for element in array:
            assert not element.requests_of_others()


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_the_trainer_is_killed_and_resumed(workdir, program, make_hosts):
    clients.skip_without("frameworks")
    with contextlib.closing(Site(workdir, program, make_hosts, 5, 1)) as site:
        site.script = [clients.home("frameworks/env/bin/python"), "-c", TRAINER]
        site.layout, site.pause = "trainer", 3
        site.env.update(HF_HUB_OFFLINE="1", OMP_NUM_THREADS="1")
        stored, wanted = site.run(3), site.run_undisturbed()
        assert stored.keys() == wanted.keys()
        weights = "checkpoint-%d/model.safetensors" % LAST
        assert stored[weights] == wanted[weights]
