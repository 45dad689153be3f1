"""`acached restart`: a new binary takes over while jobs keep running."""

import concurrent.futures
import fcntl
import json
import mmap
import os
import signal
import socket
import subprocess
import sys

import pytest

import acached
from handover import Installed, Jobs, binaries, is_locked, next_build


@pytest.fixture
def installed(cluster):
    Jobs.prepare(cluster.storage)
    return Installed(cluster)


def restart(cluster, *more, **kw):
    return cluster.run("restart", cluster.state, *more, **kw)


def refused(cluster, cause):
    p = restart(cluster, check=False)
    assert p.returncode == 1 and cause in p.stderr, p.stderr
    assert not p.stdout


def content(path):
    with open(path, "rb") as f:
        return f.read()


def write(path, data):
    with open(path, "wb") as f:
        f.write(data)


def test_the_next_version_takes_everything_over(cluster, installed):
    for i in range(300):
        write(os.path.join(cluster.storage, "name-%03d" % i), b"")
    cluster.start_writable("--set", "fuse.commit-interval=0")
    for name in ("half", "removed", "replaced", "locked"):
        write(cluster.at(name), b"old " + name.encode())
    half = os.open(cluster.at("half"), os.O_WRONLY | os.O_TRUNC)
    os.write(half, b"first ")
    large = os.open(cluster.at("large"), os.O_WRONLY | os.O_CREAT)
    for _ in range(6):  # more than the fuse process buffers
        os.write(large, Jobs.DATA)
    removed = os.open(cluster.at("removed"), os.O_RDWR)
    os.unlink(cluster.at("removed"))
    os.pwrite(removed, b"OLD", 0)
    replaced = os.open(cluster.at("replaced"), os.O_RDONLY)
    write(cluster.at("other"), b"new")
    os.replace(cluster.at("other"), cluster.at("replaced"))
    holder, waiter = (os.open(cluster.at("locked"), os.O_RDWR) for _ in "12")
    fcntl.flock(holder, fcntl.LOCK_EX)
    waiting = concurrent.futures.ThreadPoolExecutor().submit(
        fcntl.flock, waiter, fcntl.LOCK_EX)
    listing = os.scandir(cluster.mountpoint)
    names = [next(listing).name]
    pid = cluster.started[0].pid

    installed.install(next_build())
    with Jobs(cluster.mountpoint):
        (done,) = json.loads(restart(cluster, "--json").stdout)
    assert (done["pid"], done["binary"]) == (pid, installed.path)
    assert done["new_state_version"] == done["old_state_version"] + 1
    assert binaries(cluster) == {os.stat(installed.path).st_ino}

    assert cluster.fs("cat", "/half").stdout == "old half"
    os.write(half, b"second")
    os.close(half)
    assert cluster.fs("cat", "/half").stdout == "first second"
    os.write(large, b"end")
    os.close(large)
    assert cluster.fs("cat", "/large", text=False).stdout == \
        6 * Jobs.DATA + b"end"
    for fd, want in (removed, b"OLD removed"), (replaced, b"old replaced"):
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        assert os.pread(fd, 100, 0) == want
        os.close(fd)
    assert is_locked(cluster.at("locked")) and not waiting.done()
    os.close(holder)
    waiting.result(30)
    os.close(waiter)
    names += [e.name for e in listing]
    assert sorted(n for n in names if n.startswith("name-")) == [
        "name-%03d" % i for i in range(300)]

    installed.install(cluster.program)
    before = binaries(cluster)
    refused(cluster, "cannot take over handover state of version 2")
    cluster.wait_restarted("fuse", cluster.kill("fuse"))
    assert content(cluster.at("half")) == b"first second"
    assert binaries(cluster) == before
    cluster.stop()


def test_the_old_binary_goes_on_if_the_new_one_fails(cluster, installed):
    config = os.path.join(cluster.dir, "acached.conf")
    write(config, b"log.level: info\n")
    cluster.start_writable("--config", config)
    old = binaries(cluster)
    roles = {r: cluster.child(r) for r in ("master", "worker", "fuse")}
    with Jobs(cluster.mountpoint) as jobs, \
            socket.create_server(("127.0.0.1", 0)) as taken:
        os.unlink(installed.path)
        refused(cluster, "No such file")
        installed.install_script("", mode=0o644)
        refused(cluster, "Permission denied")
        installed.install_script("echo no libfuse3.so.4 >&2; exit 127")
        refused(cluster, "exited with status 127: no libfuse3.so.4")
        installed.install_script("exit 0")
        refused(cluster, "did not start")
        installed.install(next_build())
        write(config, b"no.such-key: 1\n")
        refused(cluster, "no.such-key")
        assert roles == {r: cluster.child(r) for r in roles}

        # Only the last role fails, and would with the old binary too.
        write(config, b"fuse.http: 127.0.0.1:%d\n" % taken.getsockname()[1])
        refused(cluster, "cannot listen on the fuse.http address")
        assert binaries(cluster) == old
        jobs.advance()
    cluster.stop()


def test_roles_without_a_supervisor_are_restarted(cluster, installed):
    cluster.start(separate=True, mountpoint=False)
    cluster.fs("mount", "--writable", "/", "file://" + cluster.storage)
    master, worker = (s.pid for s in cluster.started)
    assert (cluster.child("master"), cluster.child("worker")) == (
        master, worker)
    cluster.spawn("--role=fuse", "--state", cluster.state, "-o", "writable",
                  cluster.mountpoint).wait_ready()
    with Jobs(cluster.mountpoint):
        installed.install_script("exit 1")
        refused(cluster, "master: not restarted")
        assert cluster.child("master") == master
        installed.install_faulty("worker", "kill -SEGV $$")
        p = cluster.run("restart", "--pid", worker, check=False)
        assert p.returncode == 1
        assert "the new worker process was killed by signal 11" in p.stderr
        installed.install(next_build())
        lines = restart(cluster).stdout.splitlines()
    version = cluster.run("--version").stdout.split()[1]
    assert lines == ["Restarted %s: %s -> %s" % (what, version, version)
                     for what in ("master", "worker", cluster.mountpoint)]
    assert binaries(cluster) == {os.stat(installed.path).st_ino}
    cluster.stop()


def test_the_writer_of_a_prefetch_list_gets_no_error(cluster, installed):
    cluster.start("--ufs", "file://" + cluster.storage, mountpoint=False)
    cluster.spawn("--role=fuse", "--state", cluster.state, "-o", "dataset",
                  cluster.mountpoint).wait_ready()
    with Jobs(cluster.mountpoint, writes=False), \
            open(cluster.at(".acached/prefetch"), "wb", buffering=0) as pipe, \
            concurrent.futures.ThreadPoolExecutor() as pool:
        pipe.write(b"data\n")
        done = pool.submit(cluster.run, "restart", cluster.mountpoint)
        while not concurrent.futures.wait([done], 0.002).done:
            pipe.write(b"\n")
        assert done.result().stdout.count("Restarted") == 1


def test_a_process_without_a_handover_socket_is_left_running(cluster):
    """It holds the lock of its role, and any signal would end it."""
    os.makedirs(os.path.join(cluster.state, "worker"))
    with open(os.path.join(cluster.state, "worker", "lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        old = subprocess.Popen(["cat"], stdin=subprocess.PIPE,
                               pass_fds=[lock.fileno()])
        print(old.pid, file=lock)
    refused(cluster, "worker: not restarted: process %d has no" % old.pid)
    old.stdin.close()
    assert old.wait(10) == 0
    refused(cluster, "nothing is running")


def test_a_close_by_a_child_commits_nothing_after_a_crash(cluster):
    cluster.start_writable("--set", "fuse.commit-interval=0")
    write(cluster.at("f"), b"old")
    with open(cluster.at("f"), "wb", buffering=0) as f:
        f.write(b"first ")
        cluster.wait_restarted("fuse", cluster.kill("fuse"))
        # The command inherits the descriptor, and closes it.
        assert cluster.fs("cat", "/f").stdout == "old"
        f.write(b"second")
    assert cluster.fs("cat", "/f").stdout == "first second"


# ---- long ----

def long(test):
    return pytest.mark.long(pytest.mark.timeout(300)(test))


@long
@pytest.mark.parametrize("kernel", ["resends", "does not resend"])
@pytest.mark.failover
def test_jobs_pause_for_at_most_two_seconds(cluster, installed, kernel):
    env = cluster.env()
    if kernel != "resends":
        env["ACACHED_TEST_NO_RESEND"] = "1"
    cluster.spawn("--role=master,worker,fuse", "--state", cluster.state, "-o",
                  "writable", "--ufs", "file://" + cluster.storage,
                  cluster.mountpoint, env=env).wait_ready()
    second = os.path.join(cluster.dir, "second")
    os.mkdir(second)
    cluster.spawn("--role=fuse", "--state", cluster.state, "-o", "writable",
                  second, env=env).wait_ready()
    with Jobs(cluster.mountpoint) as one, Jobs(second, "other") as two, \
            open(cluster.at("lock"), "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for _ in range(5):
            installed.install(next_build())
            restart(cluster)
            assert is_locked(os.path.join(second, "lock"))
    print("longest pauses:", one.pause, two.pause)
    assert max(*one.pause.values(), *two.pause.values()) <= 2


@long
@pytest.mark.parametrize("role", ["master", "worker", "fuse", "dry run"])
@pytest.mark.failover
def test_a_new_binary_that_hangs_is_given_up(cluster, installed, role):
    cluster.start_writable()
    old = binaries(cluster)
    with Jobs(cluster.mountpoint), open(cluster.at("lock"), "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if role == "dry run":
            installed.install_script("sleep 1000")
            refused(cluster, "did not answer")
        else:
            installed.install_faulty(role, "sleep 1000")
            refused(cluster, "the new %s process did nothing" % role)
        assert binaries(cluster) == old
        os.write(lock.fileno(), b"fails if the lock was lost")
        os.fsync(lock.fileno())
    cluster.stop()


@long
@pytest.mark.failover
def test_a_restart_does_not_wait_for_a_storage(cluster, bucket):
    bucket.put("data", Jobs.DATA)
    bucket.put("slow", b"slow to come")
    cluster.start("-o", "writable")
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint, "--writable")
    assert content(cluster.at("s3/data")) == Jobs.DATA
    os.listdir(cluster.at("s3"))
    bucket.proxy.inject({"fault": "stall", "kind": "put"},
                        {"fault": "stall", "key": "slow"})
    write(cluster.at("s3/new"), b"unpersisted")
    reading = concurrent.futures.ThreadPoolExecutor().submit(
        content, cluster.at("s3/slow"))
    acached.wait_for("both requests are held",
                     lambda: bucket.proxy.held() >= 2, 60)
    with Jobs(cluster.at("s3")) as jobs:
        restart(cluster, seconds=20)
    print("longest pauses:", jobs.pause)
    assert max(jobs.pause.values()) <= 2
    bucket.proxy.clear()
    bucket.proxy.release()
    assert reading.result(60) == b"slow to come"
    cluster.fs("persist", "/s3/new", seconds=120)
    assert content(cluster.at("s3/new")) == b"unpersisted"


@long
@pytest.mark.failover
def test_a_cluster_is_restarted_node_by_node(cluster, installed):
    cluster.key = os.path.join(cluster.dir, "key")
    acached.write_key(cluster.key)
    addresses = ["127.0.0.%d:7000" % i for i in (11, 12, 13)]
    cluster.master = ",".join(addresses)
    masters = [acached.Node(cluster, "m%d" % i, None).start(
        "master", "--set", "master.listen=" + address,
        "--join=" + addresses[0] if i else "--bootstrap")
        for i, address in enumerate(addresses)]
    workers = [cluster.worker_node("w%d" % i) for i in range(2)]
    cluster.run("fs", "mount", "--master", cluster.master, "--writable", "/",
                "file://" + cluster.storage)
    mounts = [cluster.fuse_node("f%d" % i, "-o", "writable") for i in range(2)]
    installed.install(next_build())
    with Jobs(mounts[0].mountpoint) as one, \
            Jobs(mounts[1].mountpoint, "other") as two:
        for node in masters + workers + mounts:
            cluster.run("restart", node.state)
    print("longest pauses:", one.pause, two.pause)
    assert binaries(cluster) == {os.stat(installed.path).st_ino}
    assert max(*one.pause.values(), *two.pause.values()) <= 2


@long
def test_the_api_process_follows_the_configuration(cluster, installed):
    config = os.path.join(cluster.dir, "acached.conf")
    write(config, b"")
    cluster.spawn("--role=master", "--state", cluster.state, "--config",
                  config).wait_ready()
    write(config, b"api.web: 127.0.0.1:0\n")
    for _ in range(2):
        installed.install(next_build())
        restart(cluster)
        assert binaries(cluster) == {os.stat(installed.path).st_ino}
        address = content(os.path.join(cluster.state, "api", "address"))
        port = int(address.rpartition(b":")[2])
        socket.create_connection(("127.0.0.1", port), 30).close()
    write(config, b"")
    restart(cluster)
    assert [r["role"] for r in json.loads(cluster.run(
        "status", cluster.state, "--json", check=False).stdout)] == [
            "master"]
    cluster.stop()


@long
def test_a_daemon_with_piped_files_follows_a_symbolic_link(cluster, installed):
    link = os.path.join(cluster.dir, "acached")
    os.symlink(installed.path, link)
    subprocess.run(
        ["bash", "-c", "./acached --role=master,worker,fuse --background "
         "--state state --config <(echo 'log.level: debug') -o writable "
         "--set cluster.key-file=<(printf %064d 7) --ufs file://$PWD/storage "
         "mnt"], cwd=cluster.dir, env=cluster.env(), check=True, timeout=60)
    os.unlink(link)
    os.symlink(next_build(), link)
    with Jobs(cluster.mountpoint):
        for _ in range(2):
            restart(cluster)
        cluster.wait_restarted("worker", cluster.kill("worker"))
    pid = int(content(os.path.join(cluster.state, "acached.pid")))
    assert os.path.samefile("/proc/%d/exe" % pid, next_build())
    os.kill(pid, signal.SIGTERM)
    acached.wait_for("it has stopped", lambda: not cluster.pids(), 60)
    assert not acached.is_mounted(cluster.mountpoint)


@long
def test_a_passthrough_descriptor_and_its_mapping_stay_valid(cluster,
                                                             installed):
    cluster.start_writable("--set", "fuse.passthrough=4K")
    cluster.fs("load", "/data")
    with open(cluster.at("data"), "rb", buffering=0) as f, \
            mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as mapped:
        restart(cluster)
        assert f.read() == mapped[:] == Jobs.DATA
        assert content(cluster.at("data")) == Jobs.DATA


@long
@pytest.mark.parametrize("write_type", ["cache_through", "through"])
@pytest.mark.failover
def test_writers_that_wait_for_the_storage_get_no_error(cluster, installed,
                                                        write_type):
    cluster.start_writable("-o", "write_type=" + write_type)
    with Jobs(cluster.mountpoint) as jobs:
        for _ in range(3):
            restart(cluster)
    print("longest pauses:", jobs.pause)
    assert max(jobs.pause.values()) <= 2


@long
@pytest.mark.parametrize("role", ["master", "worker"])
@pytest.mark.failover
def test_short_uploads_finish_before_a_restart(cluster, bucket, role):
    bucket.put("data", Jobs.DATA)
    cluster.start(separate=True, mountpoint=False)
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint, "--writable")
    cluster.spawn("--role=fuse", "--state", cluster.state, "-o",
                  "writable,write_type=cache_through",
                  cluster.mountpoint).wait_ready()
    bucket.proxy.inject({"fault": "latency", "ms": 50})
    pid = cluster.child(role)
    with Jobs(cluster.at("s3")) as jobs:
        for _ in range(5):
            cluster.run("restart", "--pid", pid)
            jobs.advance()
    print("longest pauses:", jobs.pause)
    assert max(jobs.pause.values()) <= 2


@long
def test_restarts_leak_no_descriptors(cluster, installed):
    def descriptors():
        return len(os.listdir("/proc/%d/fd" % cluster.started[-1].pid))

    def cycle():
        installed.install_faulty("fuse", "exit 1")
        cluster.run("restart", cluster.mountpoint, check=False)
        installed.install(cluster.program)
        cluster.run("restart", cluster.mountpoint)

    cluster.start(mountpoint=False)
    cluster.spawn("--role=fuse", "--state", cluster.state, "-o", "writable",
                  cluster.mountpoint).wait_ready()
    cycle()
    before = descriptors()
    for _ in range(4):
        cycle()
    acached.wait_for("the request is closed", lambda: descriptors() <= before,
                     10)


def stop_during_a_restart(cluster, installed, state, pattern, *more):
    """Runs `acached stop` while the new binary is held up, in its first start
    after the dry run whose arguments match `pattern`."""
    dry, held, go = (os.path.join(cluster.dir, name)
                     for name in ("dry", "held", "go"))
    installed.install_script(f"""
        [ ! -e {dry} ] || case "$*" in {pattern})
            : > {held}
            until [ -e {go} ]; do sleep 0.05; done;;
        esac
        : > {dry}
        exec {cluster.program} "$@" """)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(cluster.run, "restart", state, check=False)
        acached.wait_for("it is held up", lambda: os.path.exists(held), 60)
        stop = pool.submit(cluster.run, "stop", state, *more, seconds=30)
        concurrent.futures.wait([stop], 2)
        write(go, b"")
        stop.result()


@long
def test_a_stop_reaches_a_supervisor_that_is_being_replaced(cluster,
                                                            installed):
    (worker,), _ = cluster.start_writable_nodes(1, 0)
    stop_during_a_restart(cluster, installed, worker.state, "--inherit=*")
    worker.started.process.wait(60)


@long
def test_a_stop_during_a_restart_persists_if_asked_to(cluster, installed):
    (worker,), _ = cluster.start_writable_nodes(1, 0)
    mount = cluster.fuse_node("f", "-o", "writable,write_type=must_cache")
    write(os.path.join(mount.mountpoint, "f"), b"only cached")
    stop_during_a_restart(cluster, installed, worker.state, "*--child=*",
                          "--persist")
    assert content(os.path.join(cluster.storage, "f")) == b"only cached"


@long
def test_a_stop_during_a_restart_is_clean(cluster, installed):
    cluster.start_writable()
    old = cluster.child("master")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        done = pool.submit(restart, cluster, check=False)
        cluster.wait_restarted("master", old, 60)
        cluster.stop(60)
        assert done.result().returncode in (0, 1)


@long
def test_another_user_cannot_request_a_restart(cluster):
    cluster.start(mountpoint=False)
    master = os.path.join(cluster.state, "master")
    os.chmod(master, 0o755)
    os.chmod(os.path.join(master, "handover"), 0o666)
    p = subprocess.run([sys.executable, "-c", """if True:
        import os, socket
        os.setuid(65534)
        s = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        s.connect("handover")
        print(s.recv(1000))"""], cwd=master, capture_output=True, text=True,
        timeout=60)
    assert "only root and user 0 may request a handover" in p.stdout, p.stderr
