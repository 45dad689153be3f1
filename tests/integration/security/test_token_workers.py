"""Workers that have only a token do everything that workers with the cluster
key do."""

import errno
import json
import os

import pytest

import joined
from acached import wait_for
from fileio import MIB, get, noise, paths_below, put


def mount_dir(cluster, name, write_type):
    storage = os.path.join(cluster.dir, "storage-" + name)
    os.makedirs(storage)
    cluster.fs("mount", "--writable", "--write-type", write_type, "/" + name,
               "file://" + storage)
    return storage


def test_a_mount_gets_only_its_share_of_the_cache(cluster):
    cluster.master_node()
    node = joined.Node(cluster, "n", joined.token(cluster, "worker"))
    node.start("worker,fuse", "-o", "writable", "--set", "worker.capacity=32M")
    for name in "ab":
        mount_dir(cluster, name, "must_cache")
    with pytest.raises(OSError) as e:
        put(node.at("a/large"), bytes(27 * MIB))
    assert e.value.errno == errno.ENOSPC


@pytest.mark.long
@pytest.mark.timeout(280)
def test_spilling_decommissioning_and_a_clean_stop(cluster):
    cluster.master_node("--set", "block.size=4M")
    token = joined.token(cluster, "worker")
    first = joined.worker(cluster, "w1", token, "--set", "worker.capacity=16M")
    host = joined.mountpoint(cluster, "f", joined.token(cluster, "client"),
                             "-o", "writable")
    through = mount_dir(cluster, "through", "through")
    cached = mount_dir(cluster, "cached", "must_cache")
    large, small = noise(40 * MIB + 12345), noise(MIB)

    put(host.at("through/large"), large)
    same = get(through + "/large") == get(host.at("through/large")) == large
    assert same
    notes = first.state + "/worker/spills"
    wait_for("no notes", lambda: not paths_below(notes))

    put(host.at("cached/f"), small)
    second = joined.worker(cluster, "w2", token)
    cluster.wait_workers(2)
    assert "may be stopped" in cluster.admin("decommission", "1").stdout
    joined.run(cluster, "stop", "--state", first.state)
    cluster.wait_workers(1)
    assert not os.listdir(cached)
    joined.run(cluster, "stop", "--persist", "--state", second.state)
    assert get(cached + "/f") == small


@pytest.mark.long
@pytest.mark.timeout(280)
def test_doctor_checks_the_token(cluster):
    def doctor(token):
        p = joined.run(cluster, "admin", "doctor", "--json", "--state",
                       cluster.dir + "/x", check=False, ACACHED_TOKEN=token)
        return {f["check"]: f for f in json.loads(p.stdout)}

    cluster.master_node()
    tokens = [joined.token(cluster, role, "--name", role)
              for role in ("worker", "client")]
    joined.worker(cluster, "w", tokens[0])
    cluster.wait_workers(1)
    mount_dir(cluster, "a", "through")
    for token in tokens:
        found = doctor(token)
        assert found["cluster"]["level"] == found["storage"]["level"] == "ok"
    cluster.admin("token revoke", "client")
    assert "revoked" in doctor(tokens[1])["cluster"]["found"]
