"""Masters and workers under a service account, without systemd.  The units
themselves run in test_packages.py."""

import os
import re
import shlex
import shutil
import subprocess

import pytest

import acached

UID = 987
UNITS = os.path.join(acached.TOP, "contrib/systemd")
pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")

PRELUDE = """
mount --bind passwd /etc/passwd
mount --bind fuse.conf /etc/fuse.conf
mount --bind fuse /dev/fuse
mount --bind lib /var/lib
as_account() { setpriv --reuid acached --regid %d --clear-groups "$@"; }
prepare() { USER=acached acached __account prepare "$1"; }
""" % UID


@pytest.fixture
def sh(cluster, workdir):
    """Runs a script in workdir as root of a host that has the account, and
    returns its output.  Its processes and mountpoints end with it."""
    os.chmod(workdir, 0o755)
    shutil.copy(cluster.program, workdir + "/acached")
    subprocess.run(
        "mkdir lib; touch fuse.conf; mknod -m 666 fuse c 10 229; "
        "(grep -v ^acached: /etc/passwd; echo acached:x:%d:%d::/:) >passwd" %
        (UID, UID), shell=True, cwd=workdir, check=True)

    def run(script):
        p = subprocess.run(
            ["unshare", "--mount", "--pid", "--fork", "--kill-child",
             "--mount-proc", "sh", "-ec", PRELUDE + script], cwd=workdir,
            env=cluster.env(HOME="/var/lib/acached", XDG_STATE_HOME="",
                            PATH=workdir + ":" + os.environ["PATH"]),
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            timeout=120, check=False)
        assert p.returncode == 0, p.stdout
        return p.stdout

    return run


@pytest.mark.parametrize("role", ["master", "worker"])
def test_the_units_are_hardened(workdir, role):
    if not shutil.which("systemd-analyze"):
        pytest.skip("no systemd-analyze")
    unit = "%s/acached-%s.service" % (workdir, role)
    with open("%s/acached-%s.service.in" % (UNITS, role)) as f:
        text = f.read()
    with open(unit, "w") as f:
        f.write(text.replace("@bindir@/acached", "/bin/true"))
    said = subprocess.check_output(
        ["systemd-analyze", "security", "--offline=true", unit], text=True)
    assert float(re.search(r"exposure level .*: ([\d.]+)", said)[1]) <= 4
    assert "\nUser=acached\n" in text


def test_the_account_takes_over_what_root_has_written(sh, workdir):
    said = sh("""
        mkdir storage disk; echo unpersisted >file
        export ACACHED_WORKER_DIRS=$PWD/disk=40M
        acached --role=master,worker --background
        acached fs mount /s file://$PWD/storage --writable
        acached fs setWriteType /s must_cache
        acached fs copyFromLocal file /s/file
        if prepare master; then exit 1; fi
        acached stop
        prepare master; prepare worker
        echo "others: $(find disk lib/acached ! -user acached \\
            ! -path '*/log*')."
        chown -R acached lib/acached/log
        as_account acached --role=master --background
        as_account acached --role=worker --background
        mkdir point; acached --role=fuse --background point
        as_account acached fs cat /s/file
        cat point/s/file
        as_account acached status
        acached stop
        ls storage""")
    assert "a master already runs there as root" in said
    assert "others: .\n" in said
    assert "unpersisted\nunpersisted\n/var/lib/acached\n" in said


@pytest.mark.parametrize("name", ["recency", "recency.new", "probe"])
def test_the_small_files_of_a_cache_change_owner(sh, name):
    assert "owners: acached acached" in sh(f"""
        mkdir disk; touch disk/lock disk/index disk/{name}
        export ACACHED_WORKER_DIRS=$PWD/disk=1M
        USER=acached acached __account prepare worker
        echo owners: $(stat -c %U disk disk/{name})""")


def test_only_acacheds_own_directories_change_owner(sh, workdir):
    sh("""
        mkdir -p empty/lost+found shared home target open; chmod 1777 open
        touch shared/data private; mkdir linked; ln private linked/index
        chown 4001 home; ln -s ../target home/link; chown -h 4001 home/link
        ln -s empty alias
        for d in new alias shared home/link linked open missing/disk; do
            dirs=${dirs:+$dirs,}$PWD/$d=1M
        done
        export ACACHED_WORKER_DIRS=$dirs ACACHED_CLUSTER_KEY_FILE=$PWD/key
        touch key; chown :4100 key; chmod 640 key
        USER=root acached __account prepare worker
        test ! -e new
        prepare worker""")
    owners = {n: os.stat(os.path.join(workdir, n)).st_uid for n in (
        "new", "empty", "key", "lib/acached", "empty/lost+found", "shared",
        "shared/data", "target", "private", "open")}
    assert [n for n in owners if owners[n] == UID] == [
        "new", "empty", "key", "lib/acached"]
    assert os.stat(workdir + "/key").st_gid == 4100
    assert not os.path.exists(workdir + "/missing")


def test_links_and_files_of_others_beside_acacheds_keep_their_owner(sh):
    said = sh("""
        mkdir -p cache/00 cache/storage own real/disk; chown acached own
        touch cache/00/block cache/storage/file other; chmod 600 other
        chown acached cache/storage
        ln -s ../other own/key; chown -h acached own/key; ln -s own/key key
        ln -s $PWD/real first; ln -s first/disk second; ln -s loop loop
        export ACACHED_CLUSTER_KEY_FILE=$PWD/key
        export ACACHED_WORKER_DIRS=$PWD/cache=1M,$PWD/second=1M,$PWD/loop=1M
        prepare worker
        stat -c %U cache/00/block real/disk cache/storage/file other""")
    assert said.split() == ["acached", "acached", "root", "root"]


def test_the_keytab_of_the_host_keeps_its_owner(sh):
    said = sh("""
        for name in http.keytab krb5.keytab; do
            touch $name; chmod 600 $name
            ACACHED_API_WEBHDFS_KEYTAB=$PWD/$name prepare worker
            stat -c %U $name
        done""")
    assert said.split() == ["acached", "root"]


def test_an_upgrade_does_not_turn_the_accounts_services_into_roots(sh):
    said = sh("""
        sed -e "s|@bindir@|$PWD|" -e '/^case /,$d' %s/services.in >functions
        . ./functions
        mkdir -p lib/acached/master
        ran_as_root && echo root
        chown acached lib/acached/master
        ran_as_root || echo account""" % UNITS)
    assert said.split() == ["root", "account"]


def test_the_advice_quotes_a_path_for_the_shell(sh, workdir):
    said = sh("""
        mkdir -m 700 "it's"
        as_account acached --role=master --state "$PWD/it's/state" || :""")
    assert shlex.split(said.splitlines()[-1].partition("run: ")[2]) == [
        "setfacl", "-m", "u:acached:x", workdir + "/it's"], said


def test_a_permission_problem_names_its_fix(sh, workdir):
    said = sh("""
        mkdir -p home/cache shared storage/private; chmod 700 home
        touch storage/private/f; chmod 700 storage/private
        prepare master
        as_account acached --role=master --background
        for d in home/cache shared shared/new; do
            as_account acached --role=worker --set worker.dirs=$PWD/$d=1M || :
        done
        acached fs mount /h file://$PWD/home/cache || :
        acached fs mount /s file://$PWD/storage --writable
        acached fs ls /s/private || :
        as_account acached --role=worker --set cluster.key-file=$PWD/home/k || :
        as_account acached --role=worker --background
        acached fs copyFromLocal passwd /s/new
        until grep -h rwX lib/acached/log/*.log; do sleep 0.1; done
        """).replace(workdir, "")
    enter = "may not enter /home; as root, run: setfacl -m u:acached:x /home"
    assert said.count(enter) == 3, said
    assert "run: setfacl -m u:acached:rwx /shared" in said
    assert "run: install -d -o acached /shared/new" in said
    assert "run: setfacl -R -m u:acached:rX /storage/private" in said
    assert "run: setfacl -R -m u:acached:rwX /storage" in said, said


@pytest.mark.parametrize("conf, shared", [
    ("#user_allow_other", False), ("  user_allow_other # for acached", True)])
def test_a_private_mountpoint_is_explained(sh, conf, shared):
    said = sh("""
        echo '%s' >fuse.conf
        mkdir point; chown acached point; prepare master
        as_account acached --role=master,fuse --background -o allow_other point
        ls point && echo entered
        acached stop""" % conf)
    assert ("entered" in said) == shared
    assert ("/etc/fuse.conf lacks the line user_allow_other" in said) != shared


def test_the_rpm_spec_has_the_version_of_the_program(program):
    version = subprocess.check_output([program, "--version"], text=True)
    with open(os.path.join(acached.TOP, "contrib/rpm/acached.spec")) as f:
        assert re.search(r"^Version: +(.*)", f.read(), re.M)[1] == \
            version.split()[1]


@pytest.mark.long
@pytest.mark.timeout(900)
def test_make_install_keeps_an_installation_of_root(sh, program):
    said = sh("""
        for d in etc usr; do
            mkdir $d $d.work
            mount -t overlay -o lowerdir=/$d,upperdir=$d,workdir=$d.work t /$d
        done
        mount -t tmpfs run /run
        sed -i /^acached:/d /etc/passwd /etc/group /etc/shadow /etc/gshadow
        mkdir -p lib/acached/master
        make -s -j2 -C %s install prefix=/usr/local mounthelperdir=/usr/sbin
        id -un acached
        grep -x User= /etc/systemd/system/acached-*.service.d/00-root.conf
        """ % os.path.dirname(program))
    assert "\nacached\n" in said and said.count("keeps running as root") == 2
