"""Several hosts with one home directory, and default state directories."""

import shutil
import subprocess

import pytest

from user_hosts import UID, UserHosts, finish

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
            shutil.rmtree(link.resolve(), ignore_errors=True)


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


def test_a_new_container_continues_after_a_crash(remote):
    """Its /var/tmp is an overlay, and its home a volume."""
    remote.sh(f"""cd {remote.top}/dev; mkdir low up work; chmod 777 up
        mount -t overlay -o lowerdir=low,upperdir=up,workdir=work none low
        for d in /var/tmp /tmp /local /localscratch /scratch /raid; do
            [ -d $d ] || continue
            mkdir -p $d/acached-{UID} low/own
            chown {UID} $d/acached-{UID} low/own
            mount --bind low/own $d/acached-{UID}
        done""", root=True)
    remote.sh(f"""{START}; acached fs mkdir /kept; cp {STATE}/acached.pid .
                  acached stop; mv acached.pid {STATE}""")
    remote.sh(f"{START}; acached fs ls /kept", "node2")
