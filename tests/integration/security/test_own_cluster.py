"""A standing cluster of a login account admits other accounts only on request,
also on a host whose /etc/fuse.conf has user_allow_other."""

import shutil

import pytest

import acached
import released
from user_hosts import PROJECT, UserHosts

COLLEAGUE, STRANGER = 4401, 4402  # Only COLLEAGUE is in the group PROJECT.
ROLES = "--role=master,worker,fuse --background --state state"
START = f"acached {ROLES} --ufs ~/stored"


@pytest.fixture
def site(cluster):
    hosts = UserHosts(cluster)
    hosts.sh("""echo user_allow_other >../fuse.conf
        mount --bind ../fuse.conf /etc/fuse.conf""", root=True)
    hosts.sh("""umask 022; chmod 755 .; mkdir -p m stored/sub
        echo top-secret >stored/f; echo top-secret >stored/sub/f""")
    return hosts


def as_account(site, uid, command):
    group = PROJECT if uid == COLLEAGUE else uid
    return site.sh(f"setpriv --reuid={uid} --regid={group} --clear-groups "
                   f"{command} 2>/dev/null || :", root=True)


def readers(site):
    """The user reads first, so that the kernel has the names and the data."""
    assert site.sh("cat m/f") == "top-secret\n"
    return [uid for uid in (0, COLLEAGUE, STRANGER)
            if as_account(site, uid, "cat m/f")]


@pytest.mark.parametrize("options, others", [
    ("-o writable,acl m", []), ("-o dataset m /sub", []),
    ("-o allow_other m", [COLLEAGUE, STRANGER]),
    (f"-o mount_group={PROJECT} m", [COLLEAGUE])])
def test_a_users_standing_cluster_is_private(site, options, others):
    site.sh(f"{START} {options}")
    assert readers(site) == [0, *others]


def test_no_other_path_leads_to_the_data(site, bucket):
    bucket.put("data/f", b"top-secret\n")
    given = " ".join(acached.s3_options(bucket.proxy.endpoint))
    site.sh(f"""umask 022
        acached {ROLES} --ufs {bucket.uri}/data {given} -o writable m
        echo top-secret >m/top-secret; mkdir snapshot
        acached --role=fuse --background --state state -o dataset snapshot
        cat snapshot/f snapshot/top-secret""")
    assert readers(site) == [0]
    assert not as_account(site, STRANGER, "cat snapshot/f")
    for how in ("m/f", "--state state /f",
                f"--master unix:{site.home}/state/master/sock /f"):
        assert site.sh(f"acached fs cat {how}") == "top-secret\n"
        assert not as_account(site, STRANGER, f"acached fs cat {how}")
    assert not as_account(site, STRANGER, "grep -rl top-secret state")


def test_a_root_of_another_owner_admits_only_the_user(site):
    site.sh(f"""{START} -o writable m; mkdir team
        acached fs chown --state state {STRANGER}:{PROJECT} /sub
        acached fs chmod --state state 770 /sub
        acached --role=fuse --background --state state -o writable team /sub
        cat team/f; mkdir team/new; touch team""")
    for uid in (COLLEAGUE, STRANGER):
        assert not as_account(site, uid, "cat team/f")
    for command in ("chmod 700", "touch -d @1"):
        assert "not permitted" in site.sh(f"{command} team", status=1)
    assert site.sh("stat -c %a:%u m/sub") == f"770:{STRANGER}\n"


@pytest.mark.parametrize("options", ["writable", "dataset"])
def test_an_upgrade_closes_the_mountpoint(site, options):
    old, why = released.program(released.PREVIOUS)
    if not old:
        pytest.skip(why)
    shutil.copy(old, site.top / "bin/old")
    site.sh(f"old {ROLES} --ufs ~/stored -o {options} m /sub")
    assert readers(site)

    # The kernel's mount still has allow_other.
    (site.top / "fuse.conf").write_text("")
    site.sh(f"acached restart --binary {site.top}/bin/acached state")
    acached.wait_for("others are denied", lambda: readers(site) == [0])
    site.sh(f"acached {ROLES} --takeover -o {options},allow_other m /sub")
    acached.wait_for("others are admitted",
                     lambda: readers(site) == [0, COLLEAGUE, STRANGER])
