"""A token file that other users can read works, but causes a warning."""

import os

import pytest

import joined
from doctor import Doctor

WARNING = "other users can read the token file"


def test_an_open_token_file_causes_a_warning(cluster):
    def check(*words, **settings):
        return Doctor(cluster, cluster.dir).ask(
            *words, settings=settings).get("token")

    cluster.master_node()
    text = joined.token(cluster, "worker")
    private, exposed = (joined.Node(cluster, name, text) for name in "ab")
    os.chmod(private.token_file, 0o440)  # as in the Helm chart
    os.chmod(exposed.token_file, 0o644)
    private.start("worker")
    exposed.start("worker")
    cluster.wait_workers(2)
    assert WARNING not in private.started.tail(10**6)
    log = exposed.started.tail(10**6)
    assert log.count(WARNING) == 1 and text not in log
    assert "file=%s mode=644" % exposed.token_file in log and "chmod 600" in log

    of_role = ("--state", exposed.state, "--master", cluster.master)
    for found in (check(*of_role),
                  check("--token-file", exposed.token_file),
                  check(ACACHED_CLUSTER_TOKEN_FILE=exposed.token_file)):
        assert found["level"] == "warning" and "chmod 600" in found["mend"]
        assert exposed.token_file in found["found"]
    os.chmod(exposed.token_file, 0o600)
    assert check(*of_role)["level"] == "ok"


@pytest.mark.root
def test_the_fix_for_a_read_only_volume_is_not_chmod(cluster):
    cluster.master_node()
    node = joined.Node(cluster, "pod", joined.token(cluster, "client"))
    os.chmod(node.token_file, 0o644)
    read_only = ["unshare", "-m", "sh", "-ec",
                 'mount --bind -o ro "$0" "$0"; exec "$@"', node.token_file]
    found = Doctor(cluster, cluster.dir).ask(
        "--token-file", node.token_file, before=read_only)["token"]
    assert found["level"] == "warning" and "defaultMode 0440" in found["mend"]
