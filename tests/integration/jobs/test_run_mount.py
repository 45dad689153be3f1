"""`acached mount`, `acached unmount` and acached.mount()."""

import contextlib
import json
import mmap
import os
import pathlib
import pty
import signal
import socket
import subprocess
import sys
import threading

import pytest

import acached
import clients
import released
from user_hosts import UserHosts, finish

full = pytest.mark.full
PACKAGE = pathlib.Path(__file__).resolve().parents[3] / "contrib/python/src"
# Only the end of a mount, or the next start, persists such writes.
HELD = "-o", "write_type=must_cache"


class Desk:
    """A directory in which ./data is to show ./source."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.dir = pathlib.Path(cluster.dir)
        self.source, self.data = self.dir / "source", self.dir / "data"
        self.source.mkdir()
        (self.source / "in").write_text("input")
        self.storage = ["source"]
        (self.dir / "bin").mkdir()
        (self.dir / "bin/acached").symlink_to(os.path.abspath(cluster.program))
        self.env = cluster.env(
            HOME=cluster.dir, PATH=f"{self.dir}/bin:{os.environ['PATH']}",
            PYTHONPATH=str(PACKAGE), PYTHONDONTWRITEBYTECODE="1", no_proxy="*")

    def use(self, bucket):
        bucket.put("in", b"input")
        self.storage = [bucket.uri, *acached.s3_options(bucket.proxy.endpoint)]

    def start(self, *words, cwd=None):
        return subprocess.Popen(
            words, cwd=cwd or self.dir, env=self.env, text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT)

    def start_mount(self, *options, folder="data", cwd=None):
        return self.start("acached", "mount", "--cache-dir", self.dir / "cache",
                          *self.storage, folder, *options, cwd=cwd)

    def mount(self, *options, status=0, **more):
        return finish(self.start_mount(*options, **more), status)

    def unmount(self, *options, status=0, folder="data"):
        return finish(self.start("acached", "unmount", *options, folder),
                      status)

    def python(self, script):
        return finish(self.start(sys.executable, "-c", script))

    def processes(self, word=""):
        """Those with `word` in their name or arguments."""
        def has(pid):
            try:
                return any(word in pathlib.Path(f"/proc/{pid}/{f}").read_text()
                           for f in ("comm", "cmdline"))
            except OSError:
                return False
        return [pid for pid in acached.marked(self.cluster.mark) if has(pid)]

    def kill(self, word):
        victims = self.processes(word)
        assert victims
        for number in signal.SIGSTOP, signal.SIGKILL:
            subprocess.run(["kill", f"-{number:d}", *map(str, victims)],
                           check=False)
        acached.wait_for("their end",
                         lambda: not any(map(acached.alive, victims)))

    def await_end(self):
        acached.wait_for("the last process", lambda: not self.processes())
        assert not acached.mounts_below(self.cluster.dir)
        assert not list(self.data.glob("*"))


@pytest.fixture
def desk(cluster):
    return Desk(cluster)


def stored(bucket, key):
    return bucket.s3.get_object(Bucket=bucket.name, Key=key)["Body"].read()


@full
def test_unmount_fails_after_a_conflict(desk):
    desk.mount(*HELD)
    (desk.data / "out").write_text("ours")
    (desk.source / "out").write_text("theirs")
    assert "but as /out.conflict-" in desk.unmount(status=125)
    assert (desk.source / "out").read_text() == "theirs"
    desk.await_end()


def test_a_mount_persists_and_shares_the_cache_of_runs(desk, bucket):
    desk.use(bucket)
    said = desk.mount(*HELD)
    assert f"{desk.data} shows s3://" in said
    assert "is writable; only `acached unmount` waits for uploads" in said
    (desk.data / "out").write_text((desk.data / "in").read_text() * 2)
    said = desk.unmount()
    assert stored(bucket, "out") == b"inputinput"
    assert "read 5B, fetched 5B from the storage, and wrote 10B" in said
    assert len(said.splitlines()) == 4
    desk.await_end()
    assert "is not mounted" in desk.unmount(status=125)

    bucket.proxy.reset()
    job = desk.start("acached", "run", "-q", "--cache-dir=cache", "--ufs",
                     *desk.storage, "data", "--", "cat", "data/in")
    assert finish(job) == "input"
    assert desk.mount("-q", "-o", "dataset") == ""
    assert (desk.data / "in").read_text() == "input"
    assert desk.unmount("-q") == ""
    assert bucket.proxy.gets() == 0


def test_a_mount_survives_a_hang_up_and_signals(desk):
    # One task of a larger step must not wait for the others.
    desk.env.update(SLURM_JOB_ID="1", SLURM_STEP_ID="0", SLURM_NODEID="0",
                    SLURM_STEP_NUM_NODES="2", SLURM_STEP_TASKS_PER_NODE="1(x2)")
    terminal, inner = pty.openpty()
    shell = subprocess.Popen(
        # Under nohup, the shell would inherit an ignored SIGHUP.
        ["env", "--default-signal", "setsid", "-c", "sh", "-ec",
         "acached mount --cache-dir cache source data; "
         "touch done; exec sleep 600"],
        cwd=desk.dir, env=desk.env, stdin=inner, stdout=inner, stderr=inner)
    os.close(inner)
    acached.wait_for("the mount",
                     lambda: (desk.dir / "done").exists() or shell.poll())
    os.close(terminal)
    assert shell.wait() == -signal.SIGHUP
    for pid in desk.processes("acached"):
        for name in "HUP", "INT", "QUIT", "TERM", "TSTP", "USR1":
            os.kill(pid, signal.Signals["SIG" + name])
    (desk.data / "out").write_text("saved")
    assert "already shows" in desk.mount()
    desk.unmount()
    assert (desk.source / "out").read_text() == "saved"


def test_close_waits_for_the_storage_after_a_warning_signal(desk, bucket):
    desk.use(bucket)
    desk.mount()
    os.kill(*desk.processes("acached-holder"), signal.SIGUSR1)
    bucket.proxy.inject({"fault": "stall", "kind": "put"})
    save = desk.start("cp", "source/in", "data/out")
    acached.wait_for("the upload", bucket.proxy.held)
    assert "a warning signal" in desk.mount()
    assert save.poll() is None
    bucket.proxy.clear()
    bucket.proxy.release()
    finish(save)
    assert stored(bucket, "out") == b"input"
    desk.unmount()


def test_no_command_line_keeps_an_option(desk, bucket):
    desk.use(bucket)
    desk.mount()
    secret, = (word for word in desk.storage if "secret" in word)
    assert not desk.processes(secret)
    desk.unmount()


def test_a_read_only_mount_is_refreshed_within_a_budget(desk):
    desk.mount("--read-only")
    assert "already shows" in desk.mount("--read-only", "--refresh=auto")
    assert "other options" in desk.mount("--read-only", "--refresh=1m",
                                         status=125)
    desk.unmount()


@pytest.mark.parametrize("options", [(), ("-o", "dataset")], ids=str)
def test_a_repeat_matches_a_mount_of_the_previous_release(desk, options):
    def install(program):
        (desk.dir / "bin/acached").unlink()
        (desk.dir / "bin/acached").symlink_to(os.path.abspath(program))

    old, why = released.program(released.PREVIOUS)
    if not old:
        pytest.skip(why)
    programs = old, desk.cluster.program
    for first, second in programs, programs[::-1]:
        install(first)
        desk.mount("--read-only", *options)
        install(second)
        assert "already shows" in desk.mount("--read-only", *options)
        desk.unmount()
        desk.await_end()


def test_a_repeat_must_ask_for_the_same(desk):
    first = "-o", "noatime,noexec"
    desk.mount(*first, folder="new//./data")
    (desk.dir / "data").symlink_to("new/data")
    before = desk.processes()
    desk.storage = ["--ufs", f"file://{desk.source}/"]
    assert "already shows" in desk.mount(
        "-onoexec", "-onoatime", "--refresh=1m", "--cache-dir=./cache/")
    (desk.dir / "options").write_text("acached.preload=false\n")
    for other in ("--read-only", "--refresh=never", "--cache-size=77MB",
                  "--cache-dir=other", "--option-file=options"):
        assert "other options" in desk.mount(*first, other, status=125)
    desk.env["AWS_SESSION_TOKEN"] = "renewed"
    assert "other credentials" in desk.mount(*first)
    desk.storage = ["bin"]
    assert "another storage" in desk.mount(*first, status=125)
    assert desk.processes() == before
    assert (desk.data / "in").read_text() == "input"
    desk.unmount()
    desk.await_end()


def test_concurrent_repeats_start_one_mount(desk):
    said = [finish(p) for p in [desk.start_mount() for _ in range(80)]]
    assert sum("already" not in text for text in said) == 1
    assert len(desk.processes("acached-keeper")) == 1
    desk.unmount()
    desk.await_end()


def test_a_folder_in_use_stays_mounted(desk):
    desk.mount()
    with open(desk.data / "out", "w+b", buffering=0) as f:
        assert f"{desk.data}/out open" in desk.unmount(status=125)
        f.write(b"first")
        mapping = mmap.mmap(f.fileno(), 0)
    inside = desk.start("cat", cwd=desk.data)
    mapping[:] = b"later"
    mapping.close()
    assert f"process {inside.pid} (cat)" in desk.unmount(status=125)
    finish(inside)
    # A mount that was started from within this one does not use it.
    desk.storage = [desk.dir / "bin"]
    desk.mount(folder="../second", cwd=desk.data)
    desk.unmount()
    assert (desk.source / "out").read_text() == "later"
    desk.unmount(folder="second")


@pytest.mark.parametrize("use, options", [
    ("os.open('volume/log', os.O_CREAT | os.O_WRONLY)", []),
    ("os.chdir('volume')", []),
    ("os.open('volume/in', os.O_RDONLY)", ["-o", "dataset"]),
    ("m = libc.mmap(0, 5, 1, 1, f := os.open('volume/in', 0), 0); os.close(f)",
     [])], ids=["file", "directory", "dataset", "mapping"])
def test_a_folder_that_a_container_uses_stays_mounted(desk, use, options):
    desk.mount(*options)
    (desk.dir / "volume").mkdir()
    container = desk.start(
        "unshare", "-Urm", "sh", "-ec", 'mount -R data volume; exec "$@"', "sh",
        sys.executable, "-uc", "import ctypes, os; libc = ctypes.CDLL(None)\n"
        f"{use}; print(); os.read(0, 1); print(open('{desk.dir}/volume/in')"
        ".read())")
    assert container.stdout.readline() == "\n"
    assert "is in use" in desk.unmount(status=125)
    assert finish(container) == "input\n"
    desk.unmount()
    desk.await_end()


@contextlib.contextmanager
def unanswered(path):
    """Replaces a socket with one that hangs up.  To the caller, that is the
    timeout of a frozen process, without the wait."""
    def hang_up():
        with contextlib.suppress(OSError):
            while True:
                listener.accept()[0].close()

    folder = os.open(path.parent, os.O_PATH)
    path.rename(f"{path}.real")
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener:
        listener.bind(f"/proc/self/fd/{folder}/{path.name}")
        os.close(folder)
        listener.listen()
        threading.Thread(target=hang_up, daemon=True).start()
        yield
        os.rename(f"{path}.real", path)
        listener.shutdown(socket.SHUT_RDWR)


def test_an_open_file_is_found_without_the_fuse_process(desk):
    """The kernel would allow the unmount, since the file is in a bind mount."""
    desk.mount()
    (desk.dir / "volume").mkdir()
    container = desk.start(
        "unshare", "-Urm", "sh", "-ec",
        "mount -R data volume; exec 3>volume/log; echo; read go; echo late >&3")
    assert container.stdout.readline() == "\n"
    with unanswered(*desk.dir.glob("cache/**/fuse/*/writes")):
        assert f"process {container.pid} (sh)" in desk.unmount(status=125)
    container.stdin.write("\n")
    finish(container)
    desk.unmount()
    assert (desk.source / "log").read_text() == "late\n"


def test_commands_find_and_describe_the_mounts(desk, bucket):
    def ask(*words, status=0, **more):
        return finish(desk.start("acached", *words, **more), status)

    desk.env["ACACHED_CACHE_DIR"] = str(desk.dir / "bin")
    desk.use(bucket)
    desk.mount("--persist-timeout=1s")
    assert f"{desk.data} shows {bucket.uri}: all closed" in ask("cache")
    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 403,
                         "code": "AccessDenied"})
    (desk.data / "out").write_text("saved")
    assert "AccessDenied" in ask("fs", "persist", "data", status=1)
    assert "pending writes: 1 file of 5B" in ask("cache")
    assert f"{desk.data}: runs since" in ask("status", "data")
    assert "unpersisted_files" in ask("admin", "report", "--json")
    assert "cannot reach" not in desk.start(
        "acached", "admin", "doctor").communicate()[0]

    desk.storage = ["source"]
    desk.mount("--read-only", folder="second")
    rows = json.loads(ask("cache", "--json", "--cache-dir=cache"))["mounts"]
    assert [(row["folder"], row["pending"]) for row in rows] == [
        (str(desk.data), True), (str(desk.dir / "second"), False)]
    assert f"{desk.data}, " in ask("admin", "report", status=1)
    said = desk.start("acached", "admin", "doctor").communicate()[0]
    assert "several mounts" in said and "kernel" in said
    assert "no `acached mount`" in ask("admin", "doctor", "bin", status=1)
    assert "healthy" in ask("admin", "report", "second")
    assert "healthy" in ask("admin", "report", cwd=desk.dir / "second")
    bucket.proxy.clear()
    desk.unmount(folder="second")
    acached.wait_for("the upload", lambda: "all closed" in ask("cache"))
    desk.unmount()


def test_a_failed_start_leaves_nothing(desk):
    desk.data.mkdir()
    desk.storage = [desk.source]
    assert "working directory" in desk.mount(
        folder=".", cwd=desk.data, status=125)
    (desk.data / "mine").touch()
    for p in [desk.start_mount() for _ in range(2)]:
        assert finish(p, 125).count("directory is not empty") == 1
    (desk.data / "mine").unlink()
    desk.await_end()


def test_an_interrupt_cancels_the_start(desk, bucket):
    desk.use(bucket)
    bucket.proxy.inject({"fault": "stall", "kind": "any"})
    command = desk.start_mount()
    acached.wait_for("a request", lambda: bucket.proxy.held() or command.poll())
    command.terminate()
    finish(command, -signal.SIGTERM)
    bucket.proxy.clear()
    bucket.proxy.release()
    desk.await_end()


def test_commands_wait_for_an_interrupted_unmount(desk, bucket):
    desk.use(bucket)
    desk.mount(*HELD)
    (desk.data / "out").write_text("saved")
    bucket.proxy.inject({"fault": "stall", "kind": "put"})
    first = desk.start("acached", "unmount", "data")
    acached.wait_for("the upload", bucket.proxy.held)
    first.terminate()
    second, again = desk.start("acached", "unmount", "data"), desk.start_mount()
    for p in second, again:
        assert "waiting until" in p.stdout.readline()
    bucket.proxy.clear()
    bucket.proxy.release()
    assert "wrote 5B" in finish(second)
    finish(again)
    assert stored(bucket, "out") == (desk.data / "out").read_bytes() == b"saved"
    desk.unmount()


@pytest.mark.parametrize("by_hand", [False, pytest.param(True, marks=full)])
def test_unmount_reports_warnings_and_unpersisted_writes(desk, bucket, by_hand):
    desk.use(bucket)
    desk.mount("--persist-timeout=1s")
    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 403,
                         "code": "AccessDenied"})
    (desk.data / "out").write_text("saved")
    (desk.data / "out").chmod(0o700)
    acached.wait_for("the warning",
                     lambda: "a mode" in desk.mount("--persist-timeout=1s"))
    if by_hand:
        finish(desk.start("fusermount3", "-u", "data"))
        acached.wait_for("the stop",
                         lambda: not desk.processes("acached-keeper"))
    said = desk.unmount("-q", status=125)
    assert "acached unmount: warning: the job has set a mode" in said
    assert "AccessDenied" in said and "repeat the `acached mount`" in said
    desk.await_end()
    bucket.proxy.clear()
    desk.mount()
    assert stored(bucket, "out") == b"saved"
    desk.unmount()


@pytest.mark.parametrize("unmounts", [False, True], ids=["mount", "unmount"])
@pytest.mark.parametrize("victim", [
    "acached-holder", "acached-keeper",
    *(pytest.param(word, marks=full) for word in (
        "acached", "--role=fuse", "--role=worker", "--role=master"))])
def test_a_killed_mount_loses_no_write(desk, victim, unmounts):
    desk.mount(*HELD)
    (desk.data / "out").write_text("saved")
    desk.kill(victim)
    if unmounts:
        assert "ended unexpectedly" in desk.unmount(status=125)
        desk.await_end()
    assert "already" not in desk.mount(*HELD)
    assert (desk.source / "out").read_text() == "saved"
    assert (desk.data / "out").read_text() == "saved"
    desk.unmount()
    desk.await_end()


@pytest.mark.parametrize("role", ["master", "worker"])
def test_unmount_does_not_wait_for_a_dead_role(desk, role):
    desk.mount(*HELD, "--persist-timeout=0")
    (desk.data / "out").write_text("saved")
    keeper, = desk.processes("acached-keeper")
    supervisor, = (
        pid for pid in desk.processes(f"--role={role}") if f"PPid:\t{keeper}\n"
        in pathlib.Path(f"/proc/{pid}/status").read_text())
    os.kill(supervisor, signal.SIGKILL)
    acached.wait_for("its end", lambda: not acached.alive(supervisor))
    assert f"without the {role}" in desk.unmount(status=125)
    desk.mount()
    assert (desk.source / "out").read_text() == "saved"
    desk.unmount()


def test_no_program_writes_below_a_killed_mount(desk):
    desk.mount()
    inside = desk.start("cat", cwd=desk.data)
    desk.kill("acached-holder")
    acached.wait_for("the stop", lambda: desk.processes() == [inside.pid])
    with pytest.raises(OSError, match="not connected"):
        (desk.data / "out").write_text("lost")
    desk.unmount(status=125)
    finish(inside)
    desk.await_end()


def test_the_mountpoint_of_a_run_is_left_alone(desk):
    job = desk.start("acached", "run", "-q", "--cache-dir=cache", "--ufs",
                     "source", "data", "--", "sh", "-c",
                     "echo; cat; cat data/in")
    while job.stdout.readline().strip():
        pass
    assert "ends with its command" in desk.unmount(status=125)
    assert "another acached" in desk.mount(status=125)
    assert finish(job) == "input"


@pytest.mark.parametrize("options", [
    ["--refresh=1s"], pytest.param([], marks=full)], ids=["given", "default"])
def test_a_mount_sees_the_files_of_others(desk, bucket, options):
    desk.use(bucket)
    desk.mount(*options)
    assert os.listdir(desk.data) == ["in"]
    bucket.put("new", b"")
    acached.wait_for("the file",
                     lambda: "new" in os.listdir(desk.data), 150, 0.2)
    desk.unmount()


@full
def test_a_model_of_the_hub(hub, desk):
    commit = hub.push("models/o/n", {"weights": b"123"})
    desk.storage = ["hf://o/n"]
    assert commit in desk.mount()
    assert "already shows" in desk.mount()
    assert (desk.data / "weights").read_text() == "123"
    desk.unmount()


# ---- without root ----

USER_MOUNT = "acached mount --cache-dir cache source 'my data'"


@pytest.fixture
def site(cluster):
    site = UserHosts(cluster)
    site.sh("mkdir source")
    return site


def test_a_mount_without_root(site):
    site.sh(f"{USER_MOUNT}; {USER_MOUNT}; echo saved >'my data/out'")
    assert "(bash) has" in site.sh(
        "cd 'my data'; acached unmount .; :", status=125)
    # PR_SET_DUMPABLE hides this use in /proc, so only fusermount3 reports it.
    hidden = site.spawn("""cd 'my data'; exec python3 -uc 'import ctypes, sys
ctypes.CDLL(None).prctl(4, 0); print(); sys.stdin.read()'""")
    hidden.stdout.readline()
    assert "is in use;" in site.sh("acached unmount 'my data'", status=125)
    finish(hidden)
    site.sh("acached unmount 'my data'")
    assert site.sh("cat source/out; ls 'my data'") == "saved\n"


def test_a_killed_mount_without_root(site):
    site.sh(f"{USER_MOUNT} -o write_type=must_cache; echo saved >'my data/out'")
    for pid in acached.descendants(site.init_of("node1")):
        if pathlib.Path(f"/proc/{pid}/comm").read_text() == "acached-holder\n":
            os.kill(pid, signal.SIGKILL)
            break
    assert "already" not in site.sh(USER_MOUNT)
    assert site.sh("cat source/out; acached unmount -q 'my data'") == "saved\n"


@pytest.mark.parametrize("fault", [
    "mount --bind /dev/null /usr/bin/fusermount3",
    "install -m 755 /usr/bin/fusermount3 ../bin"],
    ids=["missing", "not_setuid"])
def test_without_fusermount3_the_error_points_to_run(site, fault):
    site.sh(fault, root=True)
    assert "use `acached run --ufs" in site.sh(USER_MOUNT, status=125)


def test_writes_are_persisted_if_fusermount3_cannot_unmount(site):
    helper = site.top / "bin/fusermount3"
    helper.write_text("""#!/bin/sh
        [ "$1" = -u ] || exec /usr/bin/fusermount3 "$@"
        echo not today >&2; exit 1""")
    helper.chmod(0o755)
    site.sh(f"{USER_MOUNT} -o write_type=must_cache; echo saved >'my data/out'")
    assert "is in use" in site.sh("acached unmount 'my data' <'my data/out'",
                                  status=125)
    assert "warning: cannot unmount" in site.sh("acached unmount 'my data'")
    assert site.sh("cat source/out") == "saved\n"


# ---- Python ----

def test_the_context_manager(desk):
    said = desk.python(f"""if True:
        import os, pathlib, pytest, acached
        def mount(**more):
            return acached.mount("~/source", pathlib.Path("data"), refresh=1.5,
                                 cache_dir="cache", cache_size=10**8,
                                 flags={HELD},
                                 options={{"acached.preload": False}}, **more)
        with pytest.raises(KeyError), mount() as data:
            with mount():
                (data / "inner").write_text("1")
            assert os.path.exists("source/inner") and os.path.ismount(data)
            with pytest.raises(acached.MountError, match="overlap") as error:
                acached.mount("source", "source/data")
            assert error.value.status == 2
            with open(f"{{data}}/outer", "w") as f:
                with pytest.raises(OSError, match="is in use"):
                    acached.unmount("data")
                f.write("2")
            os.chdir("/")
            raise KeyError
        data.unmount()
        """)
    assert "wrote 2B" in said
    assert (desk.source / "outer").read_text() == "2"
    desk.await_end()


def test_a_block_persists_even_if_the_folder_is_in_use(desk):
    desk.python(f"""if True:
        import pytest, acached
        with pytest.raises(acached.MountError, match="is in use"):
            with acached.mount("source", "data", cache_dir="cache",
                               flags={HELD}) as data:
                reader = open(data / "in")
                (data / "out").write_text("saved")
        """)
    assert (desk.source / "out").read_text() == "saved"
    desk.unmount()


def test_a_block_on_an_earlier_mount_fails_for_an_unpersisted_file(desk):
    desk.mount()
    desk.python("""if True:
        import pytest, acached
        with pytest.raises(acached.MountError, match="persist"):
            with acached.mount("source", "data", cache_dir="cache") as data:
                (data / "out").write_text("old")  # A new file is a log.
                writer = open(data / "out", "wb", buffering=0)
                writer.write(b"saved")
        """)
    desk.unmount()


@pytest.mark.parametrize("fault", [
    {"fault": "status", "status": 403, "code": "AccessDenied"},
    pytest.param({"fault": "stall"}, marks=full)], ids=["errors", "silence"])
def test_no_wait_for_uploads_is_endless(desk, bucket, fault):
    desk.use(bucket)
    desk.mount("--persist-timeout=1s")
    bucket.proxy.inject({"kind": "put", **fault})
    desk.python(f"""if True:
        import pytest, acached
        flags = ["--persist-timeout=1s", *{desk.storage[1:]}]
        with pytest.raises(acached.MountError, match="timed out"):
            with acached.mount({bucket.uri!r}, "data", cache_dir="cache",
                               flags=flags) as data:
                (data / "out").write_text("saved")
        with pytest.raises(acached.MountError, match="timed out"):
            acached.unmount("data")
        """)
    desk.await_end()
    bucket.proxy.clear()
    desk.mount()
    assert stored(bucket, "out") == b"saved"
    desk.unmount()


def test_an_option_of_none_is_left_out(desk):
    desk.python("""if True:
        import acached
        acached.mount("source", "data", cache_dir="cache",
                      options={"acached.preload": None}).unmount()
        """)


@full
@clients.needs_debian("ipykernel")
def test_a_jupyter_kernel(desk, bucket):
    manager = pytest.importorskip("jupyter_client").KernelManager(
        connection_file=str(desk.dir / "kernel.json"), ip="127.0.0.1")
    desk.use(bucket)
    options = dict(word.split("=") for word in desk.storage[2::2])
    mount = (f"import acached; data = acached.mount({bucket.uri!r}, 'data', "
             f"cache_dir='cache', options={options})")

    def cell(code, error=None):
        shown = []

        def show(message):
            shown.append(message["content"].get("text", ""))
            if "training" in shown[-1]:
                manager.interrupt_kernel()

        client = manager.client()
        client.start_channels()
        try:
            client.wait_for_ready(120)
            reply = client.execute_interactive(
                code, output_hook=show, timeout=120, stop_on_error=False)
        finally:
            client.stop_channels()
        assert reply["content"].get("ename") == error, reply
        return "".join(shown)

    manager.start_kernel(cwd=desk.dir, env=desk.env)
    try:
        assert "data shows s3://" in cell(mount)
        assert "shell shows" in cell(
            "!acached mount --cache-dir cache source shell")
        cell("import time; log = open(data / 'log', 'w'); log.write('step 1')\n"
             "print('training', flush=True)\n"
             "while True: time.sleep(0.1)", "KeyboardInterrupt")
        cell("data.unmount()", "MountError")
        cell("log.close()")
        for now in False, True:
            manager.restart_kernel(now=now)
            assert "already shows" in cell(mount)
        assert cell("!cat data/in shell/in") == "inputinput"
        assert "wrote 6B" in cell("data.unmount()")
        assert stored(bucket, "log") == b"step 1"
    finally:
        manager.shutdown_kernel()
    desk.unmount(folder="shell")
    desk.await_end()
