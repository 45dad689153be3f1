"""A provisioner's token sets quotas below its paths, and statfs shows them."""

import json
import os

import joined
from acached import wait_for

MIB = 1 << 20


def space(path):
    """The size, the used and the available bytes."""
    st = os.statvfs(path)
    return tuple(blocks * st.f_frsize for blocks in (
        st.f_blocks, st.f_blocks - st.f_bfree, st.f_bavail))


def test_a_provisioner_sets_quotas_that_mountpoints_show(cluster):
    for name in "volumes/a", "volumes-2/a":
        os.makedirs(os.path.join(cluster.storage, name))
    cluster.start_writable_nodes(1, 0)
    for more in [], ["--path", "/volumes", "--read-only"]:
        p = cluster.run("admin", "token", "create", "--role", "provisioner",
                        *more, check=False)
        assert p.returncode == 2 and "needs the path" in p.stderr
    provisioner = joined.token(cluster, "provisioner", "--path", "/volumes")
    client = joined.token(cluster, "client", "--path", "/volumes")
    listed = json.loads(cluster.admin("token", "list", "--json").stdout)
    assert sorted(t["role"] for t in listed) == ["client", "provisioner"]

    def fs(token, *argv):
        return joined.run(cluster, "fs", *argv, check=False,
                          ACACHED_TOKEN=token)

    refused = fs(client, "setQuota", "/volumes/a", "1M")
    assert "--role provisioner" in refused.stderr
    assert "only below" in fs(provisioner, "setQuota", "/volumes", "1M").stderr
    assert fs(provisioner, "setQuota", "/volumes-2/a", "1M").returncode == 1
    assert fs(provisioner, "setQuota", "/", "1M").returncode == 1
    assert fs(provisioner, "pin", "/volumes/a").returncode == 1
    assert fs(provisioner, "setTtl", "/volumes/a", "1h").returncode == 1
    assert fs(provisioner, "setQuota", "/volumes/a", "8M").returncode == 0

    writer, reader = (
        joined.mountpoint(cluster, name, client, "-o", options,
                          path="/volumes/a").mountpoint
        for name, options in (("w", "writable,write_type=must_cache"),
                              ("r", "dataset")))
    with open(writer + "/file", "wb") as f:
        f.write(bytes(3 * MIB))
    for point in writer, reader:
        wait_for("the quota is shown", lambda point=point: space(point) == (
            8 * MIB, 3 * MIB, 5 * MIB), 60)
    assert fs(provisioner, "setQuota", "/volumes/a", "none").returncode == 0
    wait_for("the quota is gone", lambda: space(reader)[0] > 8 * MIB, 60)
