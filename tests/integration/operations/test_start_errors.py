"""How a start behaves, and what it reports, when a storage, a key, a master or
disk space is missing, or when it inherits unusual descriptors."""

import fcntl
import os
import shutil
import signal
import subprocess
import time

import acached
import pytest
from acached import s3_options
from rgw import free_ports
from s3_keys import Key


@pytest.fixture
def up(cluster, bucket, tree):
    """A function that starts all roles in the background, with the bucket
    mounted."""
    top, names = tree
    bucket.upload(top, names)

    def start(endpoint=bucket.proxy.endpoint, keys=(), options=None, **kw):
        if options is None:
            options = s3_options(endpoint, *keys)
        return cluster.run(
            "--role=master,worker,fuse", "--state", cluster.state, "--ufs",
            bucket.uri, *options, "--background", cluster.mountpoint, **kw)
    return start


def end(cluster):
    """Sends SIGTERM like `kill $(cat acached.pid)`, and waits for the exit."""
    with open(os.path.join(cluster.state, "acached.pid")) as f:
        os.kill(int(f.read()), signal.SIGTERM)
    acached.wait_for("the end", lambda: not cluster.pids(), 60)


def end_somehow(cluster, how):
    if how == "killed":
        # Readers get their reply before the bytes are cached.
        acached.wait_for("all is cached", lambda: all(
            d["cached"] == d["bytes"]
            for d in cluster.fs_json("du", "-s", "/")), 30)
        cluster.kill_tree()
    else:
        end(cluster)


@pytest.mark.parametrize("how", ["stopped", "killed"])
def test_a_restart_serves_cached_files_while_s3_is_down(
        up, cluster, bucket, tree, how):
    here = bucket.server.endpoint
    p = up(here)
    assert p.stdout.startswith("ready ") and not p.stderr
    acached.read_all(cluster.mountpoint, tree[0], "--listing")
    end_somehow(cluster, how)
    bucket.server.kill_gateway()
    try:
        p = up(here)
        assert p.stdout.startswith("ready ")
        assert p.stderr.startswith("acached: warning: %s: " % bucket.uri)
        acached.read_all(cluster.mountpoint, tree[0], "--listing")
    finally:
        bucket.server.start_gateway()
    # A start waits only 5 s for the storage, and Ceph's first listing is slow.
    bucket.s3.list_objects_v2(Bucket=bucket.name)
    end(cluster)
    assert not up(here).stderr
    end(cluster)


def test_a_restart_succeeds_while_the_storage_hangs(up, cluster, bucket, tree):
    up()
    acached.read_all(cluster.mountpoint, tree[0], "--listing")
    end(cluster)
    bucket.proxy.inject({"fault": "stall", "kind": "any"})
    p = up(seconds=25)
    assert "warning: %s: " % bucket.uri in p.stderr
    assert "with the new, unchecked options" in p.stderr
    acached.read_all(cluster.mountpoint, tree[0], "--listing")
    bucket.proxy.clear()
    end(cluster)


def test_new_keys_are_kept_while_s3_is_down_and_wrong_ones_are_not(
        up, cluster, bucket, tree, rgw):
    here = bucket.server.endpoint
    old, new = Key(rgw, "old"), Key(rgw, "new")
    bucket.put("more", b"read with the keys of before")
    try:
        up(here, (old.id, old.secret))
        cluster.fs("updateMount", "--no-check", "--option",
                   "fs.s3a.session.token=of-the-old-key", "/")
        end(cluster)
        bucket.server.kill_gateway()
        try:
            p = up(here, (new.id, new.secret))
            assert "with the new, unchecked options" in p.stderr
        finally:
            bucket.server.start_gateway()
        assert "token" not in cluster.fs("mount").stdout
        old.remove()
        acached.read_all(cluster.mountpoint, tree[0])  # nothing was cached
        end(cluster)
        p = up(here, (new.id, "wrong"))
        assert "with the previous options" in p.stderr
        with open(cluster.at("more"), "rb") as f:
            assert f.read() == b"read with the keys of before"
        end(cluster)
    finally:
        new.remove()


@pytest.mark.parametrize("given,output", [
    ([], "with the previous options"),
    (["s3.timeout=20s"], "with the new, unchecked options")])
def test_omitted_options_are_kept_while_the_storage_is_down(
        up, cluster, bucket, tree, given, output):
    up()
    before = cluster.fs_json("mount")[0]["options"]
    end(cluster)
    bucket.proxy.inject({"fault": "status", "kind": "any"})
    # Whatever options remain, requests must go to the proxy only.
    env = cluster.env(AWS_ENDPOINT_URL=bucket.proxy.endpoint,
                      AWS_ACCESS_KEY_ID="nobody", AWS_SECRET_ACCESS_KEY="no")
    p = up(options=["--option=" + o for o in given], env=env)
    assert output in p.stderr
    assert cluster.fs_json("mount")[0]["options"] == dict(
        before, **dict(o.split("=") for o in given))
    bucket.proxy.clear()
    acached.read_all(cluster.mountpoint, tree[0])  # with the earlier keys
    end(cluster)


@pytest.mark.parametrize("status, code", [(404, "NoSuchBucket"),
                                          (400, "InvalidRequest")])
def test_options_that_lead_to_another_storage_are_dropped(
        up, cluster, bucket, tree, status, code):
    up()
    before = cluster.fs_json("mount")
    end(cluster)
    bucket.proxy.inject({"fault": "status", "status": status, "code": code,
                         "kind": "any"})
    p = up(bucket.proxy.endpoint + "/")
    assert "with the previous options" in p.stderr
    assert cluster.fs_json("mount") == before
    bucket.proxy.clear()
    acached.read_all(cluster.mountpoint, tree[0])
    end(cluster)


def test_an_endpoint_whose_certificate_is_refused_is_dropped(
        up, cluster, tree, tls):
    up()
    before = cluster.fs_json("mount")
    end(cluster)
    p = up(tls[0])
    assert "certificate" in p.stderr
    assert "with the previous options" in p.stderr
    assert cluster.fs_json("mount") == before
    acached.read_all(cluster.mountpoint, tree[0])
    end(cluster)


def test_a_first_start_without_the_storage_is_refused(up, cluster, bucket):
    bucket.proxy.inject({"fault": "status", "status": 403,
                         "kind": "any"})
    p = up(check=False)
    assert p.returncode == 1 and "403" in p.stderr
    acached.wait_for("nothing is left", lambda: not cluster.pids())
    assert not acached.is_mounted(cluster.mountpoint)


def test_a_lock_inherited_from_the_caller_is_not_held(cluster, workdir):
    with open(os.path.join(workdir, "lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        cluster.run("--role=master,worker,fuse", "--state", cluster.state,
                    "--background", cluster.mountpoint,
                    pass_fds=[lock.fileno()])
    with open(os.path.join(workdir, "lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    end(cluster)


def test_a_start_with_closed_descriptors(cluster, tree):
    script = 'exec "$@" <&- >&- 2>&-'
    argv = [cluster.program, "--role=master,worker,fuse", "--state",
            cluster.state, "--ufs", "file://" + tree[0], "--background",
            cluster.mountpoint]
    subprocess.run(["sh", "-c", script, "sh"] + argv, env=cluster.env(),
                   check=True, timeout=60)
    acached.read_all(cluster.mountpoint, tree[0])
    end(cluster)


def test_config_files_may_be_process_substitutions(cluster, tree):
    script = """p=$1; shift
        "$p" --config <(echo log.level: debug) \\
            --option-file <(echo uid=1234) "$@" &&
        pid=$(cat "$0/acached.pid") && kill $pid && while kill -0 $pid
            do sleep 0.1; done 2>/dev/null
        echo uid=2345 | "$p" --option-file - "$@"
    """
    subprocess.run(["bash", "-c", script, cluster.state, cluster.program,
                    "--role=master,worker,fuse", "--state", cluster.state,
                    "--ufs", "file://" + tree[0], "--background",
                    cluster.mountpoint], env=cluster.env(), check=True,
                   timeout=60)
    assert cluster.fs_json("mount")[0]["uid"] == 2345
    with open(os.path.join(cluster.state, "log/master.log")) as f:
        assert "level=debug" in f.read()
    end(cluster)


@pytest.mark.parametrize("role", ["master", "master,worker"])
def test_a_key_file_may_be_a_descriptor(cluster, workdir, role):
    key = os.path.join(workdir, "key")
    acached.write_key(key)
    script = """p=$1; key=$2; shift 2
        "$p" "$@" --set cluster.key-file=/dev/fd/3 3<"$key"
    """
    argv = [cluster.program, key, "--role=" + role, "--state", cluster.state,
            "--background"]
    subprocess.run(["bash", "-c", script, "bash"] + argv, env=cluster.env(),
                   check=True, timeout=60)
    assert not os.path.exists(os.path.join(cluster.state, "cluster.key"))
    cluster.fs("mount", env=cluster.env(ACACHED_CLUSTER_KEY_FILE=key))
    end(cluster)
    os.chmod(key, 0o644)
    p = subprocess.run(["bash", "-c", script, "bash"] + argv,
                       env=cluster.env(), capture_output=True, timeout=60,
                       check=False)
    assert p.returncode == 1 and b"chmod 600" in p.stderr


@pytest.fixture
def other_host(cluster, workdir):
    """start(role, key, master) starts a background node with its own state
    directory, and with the given key file or none."""
    def start(role, key, master, **kw):
        env = cluster.env()
        env.pop("ACACHED_CLUSTER_KEY_FILE", None)
        if key:
            env["ACACHED_CLUSTER_KEY_FILE"] = key
        where = [cluster.mountpoint] if "fuse" in role else []
        return cluster.run("--role=" + role, "--state",
                           os.path.join(workdir, "other"), "--master", master,
                           "--background", *where, env=env, **kw)
    return start


ROLES = ("worker", "fuse", "worker,fuse")


@pytest.mark.parametrize("role", ROLES)
@pytest.mark.parametrize("key", ["another", "none"])
def test_a_role_without_the_clusters_key_is_refused(
        cluster, other_host, workdir, role, key):
    node = cluster.master_node()
    file = None
    if key == "another":
        file = os.path.join(workdir, "another.key")
        acached.write_key(file)
    p = other_host(role, file, cluster.master, check=False)
    assert p.returncode == 1 and not p.stdout
    assert "cluster.key" in p.stderr
    assert (file or os.path.join(workdir, "other/cluster.key")) in p.stderr
    acached.wait_for("only the master is left",
                     lambda: cluster.pids() == [node.pid])
    assert not acached.is_mounted(cluster.mountpoint)


@pytest.mark.parametrize("role", ROLES)
def test_hosts_start_in_any_order(cluster, other_host, tree, role):
    port = free_ports(1)[0]
    address = "127.0.0.1:%d" % port
    key = os.path.join(cluster.dir, "key")  # master_node() writes its own
    acached.write_key(key)
    p = other_host(role, key, address)
    assert p.stdout.startswith("ready ")
    assert "warning: no master answers yet" in p.stderr
    assert address in p.stderr and "firewall" in p.stderr
    cluster.spawn("--role=master", "--state", cluster.state, "--set",
                  "master.listen=" + address,
                  env=cluster.env(ACACHED_CLUSTER_KEY_FILE=key)).wait_ready()
    cluster.fs("mount", "/d", "file://" + tree[0])
    if "worker" in role:
        cluster.wait_workers(1)
    if "fuse" in role:
        assert os.listdir(cluster.mountpoint) == ["d"]
    if role == "worker,fuse":
        acached.read_all(cluster.at("d"), tree[0])


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.failover
def test_a_worker_that_loads_slowly_still_waits_for_its_master(cluster):
    """A FIFO holds the worker up for longer than it waits for a master."""
    cluster.master_node()
    node = acached.Node(cluster, "w", None)
    uuid = os.path.join(node.state, "worker", "uuid")
    os.makedirs(os.path.dirname(uuid))
    os.mkfifo(uuid)
    node.start("worker", wait=False)
    with open(uuid, "wb") as f:
        assert not node.started.seen.wait(3.5)
        f.write(os.urandom(16))
    node.wait_ready()
    assert "no master answers" not in node.started.tail()


@pytest.fixture
def small_disk(cluster):
    """Puts the state directory on a small disk.  fill() fills it, and
    fill.end() frees the space."""
    os.mkdir(cluster.state)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=56m", "none",
                    cluster.state], check=True)
    file = os.path.join(cluster.state, "fill")

    def fill():
        with open(file, "wb") as f:
            vfs = os.statvfs(cluster.state)
            os.posix_fallocate(f.fileno(), 0,
                               vfs.f_bavail * vfs.f_bsize - (8 << 20))

    fill.end = lambda: os.unlink(file)
    return fill


def test_a_full_state_disk_is_reported_at_once(cluster, small_disk):
    def start(**kw):
        return cluster.run("--role=master,worker,fuse", "--state",
                           cluster.state, "--background", cluster.mountpoint,
                           **kw)
    small_disk()
    begin = time.monotonic()
    p = start(check=False)
    assert p.returncode == 1 and "No space left on device" in p.stderr
    assert cluster.state in p.stderr
    assert time.monotonic() - begin < 20  # This once took a minute.
    small_disk.end()
    start()
    end(cluster)


def test_a_master_with_a_journal_waits_for_free_space(cluster, small_disk):
    def start():
        return cluster.spawn("--role=master,worker", "--state", cluster.state)
    start().wait_ready()
    end(cluster)
    small_disk()

    def start_in_vain():
        s = start()
        acached.wait_for("the journal waits for space",
                         lambda: "waiting for free disk space" in s.tail(), 30)
        assert "No space left on device" in s.tail()
        return s

    s = start_in_vain()
    end(cluster)
    assert s.process.wait(10) == 0
    s = start_in_vain()
    # Otherwise its first attempt to allocate a segment may still succeed.
    time.sleep(0.2)
    small_disk.end()
    s.wait_ready()
    cluster.fs("mount", "/d", "file://" + cluster.mountpoint)
    end(cluster)


@pytest.mark.usefixtures("small_disk")
def test_a_node_survives_a_master_crash_on_a_full_disk(cluster):
    s = cluster.spawn("--role=master,worker", "--state", cluster.state)
    s.wait_ready()
    # Journal segments are preallocated in the background.
    acached.wait_for("too full for a segment", lambda: shutil.disk_usage(
        cluster.state).free < 16 << 20, 30)
    os.kill(cluster.child("master"), signal.SIGKILL)
    acached.wait_for("the master", lambda: "child ready again" in s.tail(), 30)
    assert cluster.fs("mount").returncode == 0
    end(cluster)


def test_a_first_start_names_a_storage_that_hangs(up, cluster, bucket):
    bucket.proxy.inject({"fault": "stall", "kind": "any"})
    p = up(check=False, seconds=120)
    assert p.returncode == 1
    assert "warning: mounting --ufs is not ready after" in p.stderr
    assert "%s: the storage does not respond" % bucket.uri in p.stderr
