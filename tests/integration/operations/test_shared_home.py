"""Several hosts with one home directory, and default state directories."""

import shutil
import subprocess

import pytest

from user_hosts import UserHosts, finish

START = "acached --role=master,worker --background"
STATE = ".local/state/acached"


@pytest.fixture
def site(cluster):
    return UserHosts(cluster)


@pytest.fixture
def remote(site, cluster):
    """The home directory is not on a local disk."""
    if not shutil.which("bindfs"):
        pytest.skip("bindfs is not installed (contrib/install-deps --test)")
    subprocess.run(["bindfs", site.home, site.home], env=site.env, check=True)
    yield site
    cluster.destroy()
    for link in site.home.glob(STATE + "*/worker/cache"):
        if link.is_symlink():
            shutil.rmtree(link.resolve().parent, ignore_errors=True)


def test_hosts_that_start_at_once_get_their_own_state(site):
    hosts = ["node1", "node2", "node3"]
    for host in hosts:
        site.init_of(host)
    for p in [site.spawn(f"{START}; acached fs mkdir /{h}", h) for h in hosts]:
        finish(p)
    for host in hosts:
        site.sh("acached stop", host)
    for host in hosts:
        site.sh(f"{START}; acached fs ls /{host}; acached stop", host)


def test_a_renamed_host_keeps_its_state(site):
    site.sh(f"{START}; acached fs mkdir /kept")
    site.sh("hostname renamed", root=True)
    assert "acached stop" in site.sh(START, status=1)
    site.sh(f"acached stop; {START}; acached fs ls /kept")


def test_the_cache_of_a_remote_home_is_local(remote):
    cache = remote.home / STATE / "worker/cache"
    assert "so the cache is in" in remote.sh(START)
    assert not cache.resolve().is_relative_to(remote.home)
    assert "node1" in remote.sh(f"acached stop {STATE}", "node2", status=1)
    remote.sh("acached stop")

    # Unpersisted data may be on node1's disk, so the state stays its own.
    assert "belongs to node1" in remote.sh(START, "node2")

    shutil.rmtree(cache.resolve())
    remote.sh(START)
    assert (cache / "lock").exists()


def test_earlier_state_in_a_remote_home_stays_there(remote):
    remote.sh(f"""{START} --state {STATE}; acached fs mkdir /kept; acached stop
                  rm {STATE}/*/host""")
    said = remote.sh(f"{START}; acached fs ls /kept", "node2")
    assert "worker/cache is not on a local disk (FUSE)" in said
