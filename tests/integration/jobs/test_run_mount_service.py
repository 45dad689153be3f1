"""`acached mount` in a service or container: SIGTERM, and --foreground."""

import contextlib
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import textwrap
import time
import uuid

import pytest

import acached
import booted
from test_run_mount import HELD, Desk, stored
from user_hosts import finish

full = pytest.mark.full
MOUNT = "acached mount -q --cache-dir cache"


@pytest.fixture
def desk(cluster):
    return Desk(cluster)


class Service:
    """A cgroup, which is stopped as systemd does it."""

    def __init__(self, desk):
        self.desk = desk
        self.groups = booted.create_cgroups(f"service-{uuid.uuid4().hex}")

    def start(self, script, before=()):
        """Returns when the script has printed an empty line."""
        enter = "".join(f"echo $$ >{g}/cgroup.procs; " for g in self.groups)
        p = self.desk.start(*before, "sh", "-ec", enter + script)
        assert p.stdout.readline() == "\n"
        return p

    def processes(self):
        procs = pathlib.Path(self.groups[0], "cgroup.procs")
        return [int(pid) for pid in procs.read_text().split()]

    def send(self, number):
        subprocess.run(["kill", f"-{number:d}", *map(str, self.processes())],
                       check=False, capture_output=True)

    def await_end(self):
        acached.wait_for("an empty cgroup", lambda: not self.processes())


@pytest.fixture
def service(desk):
    if os.geteuid() != 0:
        pytest.skip("needs root")
    s = Service(desk)
    yield s
    s.send(signal.SIGKILL)
    for group in s.groups:
        acached.wait_for("its removal", lambda g=group: booted.remove_cgroup(g))


@pytest.mark.parametrize("delay", [2, pytest.param(15, marks=full)])
def test_mounts_serve_their_cgroup_until_it_is_empty(desk, service, delay):
    job = service.start(f"""{MOUNT} source data {" ".join(HELD)}
        {MOUNT} bin second --read-only
        trap '' TERM; echo early >data/early; echo
        read go; sleep {delay}; echo late >data/late""")
    service.send(signal.SIGTERM)
    acached.wait_for("the early file", (desk.source / "early").exists)
    job.stdin.write("\n")
    finish(job)
    service.await_end()
    assert (desk.source / "late").read_text() == "late\n"
    with pytest.raises(OSError, match="not connected"):
        (desk.data / "later").write_text("lost")
    for folder in "data", "second":
        assert desk.unmount(folder=folder) == ""
    desk.await_end()


@full
def test_a_job_may_be_the_child_of_another_mount(desk, service):
    other = service.start(f"""{MOUNT} source data; exec 3<&0
        (trap '' TERM; read go <&3; sleep 3; echo late >data/late) &
        echo; exec {MOUNT} --foreground bin second --read-only""")
    acached.wait_for("the other mount",
                     (desk.dir / "second/acached").is_symlink)
    holder, = set(desk.processes("acached-holder")) - {other.pid}
    os.kill(holder, signal.SIGTERM)
    other.stdin.write("\n")
    other.stdin.flush()
    acached.wait_for("its end", lambda: not acached.alive(holder))
    assert (desk.source / "late").read_text() == "late\n"
    other.terminate()
    finish(other)
    desk.unmount()


def test_a_file_that_is_open_elsewhere_keeps_the_mount(desk, service):
    job = service.start(f"{MOUNT} source data; echo; exec cat")
    with open(desk.data / "log", "w") as log:
        service.send(signal.SIGTERM)
        finish(job, -signal.SIGTERM)
        finish(desk.start("sleep", "2"))
        log.write("saved")
    service.await_end()
    assert (desk.source / "log").read_text() == "saved"
    assert "already" not in desk.mount()
    desk.unmount()


def test_the_last_save_of_a_container_is_stored(desk, service, bucket):
    """The end of its first process kills the mount."""
    desk.use(bucket)
    bucket.proxy.inject({"fault": "latency", "kind": "put", "ms": 1000})
    first = service.start(
        f"""{MOUNT} {" ".join(desk.storage)} data; echo
        read go; sleep 2; echo saved >data/out""",
        before=("unshare", "-pf", "--mount-proc"))
    service.send(signal.SIGTERM)
    first.stdin.write("\n")
    finish(first)
    assert stored(bucket, "out") == b"saved\n"


def test_a_failing_storage_does_not_stall_the_end(desk, service, bucket):
    desk.use(bucket)
    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 403,
                         "code": "AccessDenied"})
    job = service.start(
        f"""{MOUNT} --persist-timeout=1s {" ".join(desk.storage)} data
        trap '' TERM; echo; read go; sleep 1; echo saved >data/out""")
    service.send(signal.SIGTERM)
    job.stdin.write("\n")
    job.stdin.flush()
    job.wait(20)  # Without the option, the save may wait for 30 s.
    finish(job)
    service.await_end()
    desk.unmount(status=125)
    bucket.proxy.clear()
    desk.mount()
    assert stored(bucket, "out") == b"saved\n"
    desk.unmount()


@full
@pytest.mark.parametrize("fault", ["status", "stall"])
def test_an_attempt_without_progress_does_not_hold_a_save(desk, bucket, fault):
    """The worker reports no error while it retries a 503, or gets no answer."""
    desk.use(bucket)
    desk.mount("--persist-timeout=1s")
    bucket.proxy.inject({"fault": fault, "kind": "put"})
    os.kill(*desk.processes("acached-holder"), signal.SIGUSR1)
    start = time.monotonic()
    (desk.data / "out").write_text("saved")
    assert 1 < time.monotonic() - start < 12
    desk.unmount(status=125)


# ---- --foreground ----

@contextlib.contextmanager
def managed(desk, *options):
    """Yields the mount, and a socket that stands in for systemd."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind("")
        manager.settimeout(120)
        desk.env["NOTIFY_SOCKET"] = "@" + manager.getsockname()[1:].decode()
        mount = desk.start_mount("--foreground", *options)
        while manager.recv(100) != b"READY=1":
            pass
        assert (desk.data / "in").read_text() == "input"
        yield mount, manager


def start_in_foreground(desk, *options):
    with managed(desk, *options) as (mount, _):
        return mount


@pytest.mark.parametrize("ends", [True, pytest.param(False, marks=full)])
def test_a_service_in_use_asks_for_time_only_for_uploads(desk, bucket, ends):
    """Neither a shell in the folder nor a dead storage may block a stop."""
    desk.use(bucket)
    limit = "5m" if ends else "1s"
    with managed(desk, *HELD, "--persist-timeout", limit) as (mount, manager):
        bucket.proxy.inject({"fault": "stall" if ends else "status",
                             "kind": "put"})
        (desk.data / "out").write_text("saved")
        shell = desk.start("cat", cwd=desk.data)
        mount.terminate()
        assert manager.recv(100).startswith(b"EXTEND_TIMEOUT_USEC=")
        if ends:
            bucket.proxy.clear()
            bucket.proxy.release()
        manager.settimeout(4)
        with pytest.raises(TimeoutError):
            for _ in range(30):
                manager.recv(100)
        assert mount.poll() is None
    finish(shell)
    finish(mount, 0 if ends else 125)
    assert not ends or stored(bucket, "out") == b"saved"
    desk.await_end()


@pytest.mark.parametrize("name", ["SIGTERM", "SIGINT"])
def test_in_the_foreground_a_signal_unmounts(desk, name):
    mount = start_in_foreground(desk, *HELD)
    assert "only `acached unmount`" in mount.stdout.readline()
    assert "already mounted" in desk.mount("--foreground", *HELD, status=125)
    with open(desk.data / "out", "w") as f:
        mount.send_signal(signal.Signals[name])
        assert "is in use" in mount.stdout.readline()
        f.write("saved")
    assert "wrote 5B" in finish(mount)
    assert (desk.source / "out").read_text() == "saved"
    desk.await_end()


def test_the_foreground_has_the_status_of_an_unmount(desk, bucket):
    desk.use(bucket)
    mount = start_in_foreground(desk, "--persist-timeout=1s")
    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 403,
                         "code": "AccessDenied"})
    (desk.data / "out").write_text("saved")
    desk.unmount(status=125)
    assert "may lack some writes" in finish(mount, 125)
    desk.await_end()


def test_the_foreground_ends_with_its_mount(desk):
    mount = start_in_foreground(desk)
    finish(desk.start("fusermount3", "-u", "data"))
    finish(mount)
    mount = start_in_foreground(desk)
    desk.kill("--role=fuse")
    finish(mount, 125)
    desk.unmount(status=125)
    desk.storage = ["missing"]
    assert "missing" in desk.start_mount("--foreground").communicate()[0]
    desk.await_end()


# ---- the units of the manual ----

TRAIN = """import os, signal, time
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
assert open("out/in").read() == "input"
open("started", "w").close()
signal.sigwait([signal.SIGTERM])
time.sleep(15)
with open("out/last", "w") as f:
    f.write("saved")
"""


@pytest.fixture
def machine(cluster, workdir):
    """It has the binary under test, with this host's libraries."""
    if os.geteuid() != 0 or \
            not os.path.isdir(booted.image("bookworm", bare=True)):
        pytest.skip("needs root, and contrib/install-deps --package-tests")
    m = booted.Machine("bookworm", workdir, bare=True)
    shutil.copy(cluster.program, m.root + "/usr/local/bin/acached")
    for library in re.findall(r"=> (/\S+)", subprocess.check_output(
            ["ldd", cluster.program], text=True)):
        if not os.path.exists(m.root + library):
            shutil.copy(library, m.root + "/usr/lib")
    yield m
    m.power_off()


@pytest.mark.long
@pytest.mark.timeout(900)
def test_the_units_of_the_manual(machine, bucket):
    def alice(script):
        return machine.sh("export XDG_RUNTIME_DIR=/run/user/1000; "
                          "cd /home/alice\n" + script, user="alice")

    manual = pathlib.Path(acached.TOP, "doc/guides/mount.md").read_text()
    storage = " ".join([bucket.uri, *HELD,
                        *acached.s3_options(bucket.proxy.endpoint)])
    for name, unit in re.findall(r"# (\w+\.service)\n((?:    .*\n)+)", manual):
        machine.write(
            "/home/alice/.config/systemd/user/" + name,
            textwrap.dedent(unit).replace("s3://BUCKET/run7", storage))
    machine.write("/home/alice/train.py", TRAIN)
    # The image lacks pam_systemd, which would set the first variable.
    machine.write("/etc/systemd/system/user@.service.d/tests.conf",
                  "[Service]\nEnvironment=XDG_RUNTIME_DIR=/run/user/%i\n")
    bucket.put("in", b"input")
    bucket.proxy.inject({"fault": "latency", "kind": "put", "ms": 3000})
    machine.boot()
    machine.sh("""echo 'u alice 1000 - /home/alice' | systemd-sysusers -
        chown -R alice: /home/alice; systemctl start user@1000""")
    for stops_unit in True, False:
        alice("rm -f started; systemctl --user start train")
        acached.wait_for("the job", pathlib.Path(
            machine.root, "home/alice/started").exists)
        if stops_unit:
            assert alice("""systemctl --user stop out; ls -A out
                systemctl --user show -P Result out train""").split() == [
                    "success", "success"]
        else:
            machine.power_off()
        assert stored(bucket, "last") == b"saved"
        bucket.put("last", b"old")
