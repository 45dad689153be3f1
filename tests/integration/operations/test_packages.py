"""Builds the packages, and installs them under a real systemd.

Run `contrib/install-deps --package-tests` first.  With DEB_DIR set, the tests
use the packages in DEB_DIR/SUITE instead of building them.
"""

import glob
import hashlib
import os
import random
import re
import shutil
import subprocess

import pytest

import acached
import booted
import released

pytestmark = [pytest.mark.long, pytest.mark.timeout(3600)]

SERVERS = "acached-master acached-worker"
UNITS = SERVERS + " acached-fuse@mnt-data"
DATA = random.Random(26).randbytes(3 << 20)
SUM = hashlib.sha256(DATA).hexdigest()
INSTALL = "apt-get install -qq -o Dpkg::Use-Pty=0 "


@pytest.fixture(scope="module")
def tarball(program, tmp_path_factory):
    top = str(tmp_path_factory.mktemp("dist"))
    subprocess.run(["make", "-s", "-C", os.path.dirname(program), "dist",
                    "distdir=acached-source", "XZ_OPT=-0"], check=True)
    return shutil.move(
        os.path.dirname(program) + "/acached-source.tar.xz", top)


@pytest.fixture(scope="module", params=booted.SUITES)
def packages(request, tmp_path_factory):
    """A suite, and the directory with its packages."""
    suite = request.param
    if os.geteuid() != 0 or not os.path.isdir(booted.image(suite)):
        pytest.skip("needs root, and contrib/install-deps --package-tests")
    top = os.environ.get("DEB_DIR")
    if not top:
        top = str(tmp_path_factory.mktemp("deb"))
        subprocess.run([acached.TOP + "/contrib/build-deb",
                        request.getfixturevalue("tarball"), top, suite],
                       check=True)
    return suite, os.path.join(top, suite)


@pytest.fixture
def machine(packages, workdir):
    m = booted.Machine(packages[0], workdir)
    m.add_packages(packages[1])
    try:
        m.boot()
        m.sh("""echo 'u alice 1000 - /home/alice' | systemd-sysusers -
            install -d -m 700 -o alice /home/alice; mkdir /mnt/data /disk1""")
        yield m
    finally:
        m.power_off()


def main_pids(m):
    return m.sh("systemctl show --value -p MainPID " + UNITS).split()


def users(m):
    return [m.sh("stat -c %U /proc/" + pid).strip() for pid in main_pids(m)]


def upgrade(m):
    """Installs the same package again under a higher version."""
    return m.sh("""
        dpkg-deb -R /packages/acached_*.deb /next
        sed -i 's/^Version: .*/&+1/' /next/DEBIAN/control
        dpkg-deb -Znone -b /next /next.deb
        dpkg -i /next.deb""")


class OpenFiles:
    """A job that reads one file and writes another, half before and half after
    the body of a `with` statement."""

    def __init__(self, m, read, write):
        self.job = subprocess.Popen(m.command("""exec python3 -c '
import hashlib, sys
r, w = open("%s", "rb", 0), open("%s", "wb", 0)
first = r.read(1 << 20)
w.write(first)
print("open", flush=True)
sys.stdin.read()
rest = r.read()
w.write(rest)
w.close()
print(hashlib.sha256(first + rest).hexdigest())'""" % (read, write)),
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def __enter__(self):
        assert self.job.stdout.readline() == "open\n"

    def __exit__(self, *error):
        said = self.job.communicate(timeout=120)[0]
        assert error[0] or said.strip() == SUM


def test_the_packages_are_clean_and_hardened(machine):
    m = machine
    said = m.sh("lintian -I --fail-on error /packages/*.deb", user="alice")
    print(said)
    assert not re.search("hardening-no-(pie|relro|bindnow)", said)
    m.sh(INSTALL + "/packages/*.deb")
    assert "active\n" not in m.sh(
        "systemctl is-active " + SERVERS, fails=True).replace("inactive", "")
    m.sh("ls -L /usr/include/acached/acached.h /usr/lib/*/libacached.so")
    assert m.sh("find /usr/lib/python3/*/acached -name '*.so*'") == ""
    m.sh("systemd-analyze verify --man=no /lib/systemd/system/acached-*")
    for score in re.findall(r"exposure level .*: ([\d.]+)", m.sh(
            "systemd-analyze security " + SERVERS)) or [10]:
        print("exposure:", score)
        assert float(score) <= 4
    said = m.sh("dpkg -P acached libacached0 libacached-dev python3-acached")
    assert "keeping" not in said
    assert m.sh("find /etc /usr /var/lib -name '*acached*'") == ""


def test_install_reboot_upgrade_remove_and_purge(machine, bucket):
    m = machine
    bucket.put("file", DATA)
    m.sh(INSTALL + "/packages/*.deb")
    m.sh("""
        mkdir /mnt/nvme /home/alice/cache
        (umask 077; od -An -v -tx1 -N32 /dev/urandom | tr -d ' \\n' \\
            >/etc/acached/cluster.key)""")
    m.write("/etc/acached/acached.conf", """
cluster.key-file: /etc/acached/cluster.key
master.listen: 127.0.0.1:7000
worker.dirs: /disk1=40M, /mnt/nvme/new=40M, /home/alice/cache=40M
worker.stop-timeout: 0s
api.web: 7080
""")
    m.write("/etc/acached/environment", 'FUSE_OPTIONS="-o writable"\n')

    # The one directory that the account cannot reach is named, with the fix.
    m.sh("systemctl enable --now " + SERVERS, fails=True)
    m.sh(acached.wait_for("the fix", lambda: re.search(
        r"run: (setfacl -m u:acached:x /home/alice)", m.journal()), 60)[1])
    m.sh("systemctl reset-failed; systemctl enable --now " + UNITS)
    assert users(m) == ["acached", "acached", "root"]

    m.sh("acached fs mount /s3 %s --writable %s" % (
        bucket.uri, " ".join(acached.s3_options(bucket.proxy.endpoint))))
    assert SUM in m.sh("sha256sum /mnt/data/s3/file", user="alice")
    m.sh("acached fs load /s3/file")
    m.sh("acached fs du /mnt/data/s3", user="alice")
    m.sh("acached status; acached fs ls /s3", user="acached")
    m.sh("chgrp alice /etc/acached/cluster.key; chmod 640 /etc/acached/*.key")
    m.sh("acached fs ls --master 127.0.0.1:7000 /s3", user="alice")
    for top in "/home/alice/data", "/tmp/data", "/srv/data":
        name = "/" + top.split("/")[1]
        m.sh("""install -d -o acached {0}; echo old >{0}/old
            acached fs mount {1} file://{0} --writable
            cp /mnt/data{1}/old /mnt/data{1}/new
            acached fs persist {1}; cmp {0}/old {0}/new""".format(top, name))

    bucket.proxy.reset()
    m.reboot()
    assert SUM in m.sh("sha256sum /mnt/data/s3/file", user="alice")
    acached.wait_for("a grant from the account's worker", lambda: re.search(
        r'passthrough_total\S*"(used|no_kernel|file_system)"\S* [1-9]', m.sh(
            "cat /mnt/data/s3/file >/dev/null; acached admin metrics -t fuse")
    ), 60, 1)
    assert SUM in m.sh("""cd /; python3 -c 'import acached, hashlib
print(hashlib.sha256(acached.Cluster().read("/s3/file")).hexdigest())'""")
    assert bucket.proxy.gets() == 0

    m.sh("mkdir /mnt/more; mount -t fuse.acached none:/s3 /mnt/more")
    pids = main_pids(m)
    with OpenFiles(m, "/mnt/more/file", "/mnt/data/s3/copy"):
        said = upgrade(m)
        assert "previous version" not in said, said
        assert m.sh("find /proc/*/exe -lname '*acached (deleted)' "
                    "2>/dev/null || :") == ""
        m.sh("systemctl reload " + UNITS)
    assert main_pids(m) == pids
    assert SUM in m.sh("sha256sum /mnt/more/copy; umount /mnt/more")

    m.sh("""mkdir /mnt/data/s3/local
        acached fs setWriteType /s3/local must_cache
        cp /mnt/data/s3/file /mnt/data/s3/local/only""")
    said = m.sh("dpkg --remove acached")
    assert "UNPERSISTED DATA" in said and "journal in /var/lib/acached" in said
    assert main_pids(m) == ["0"] * 3
    assert "keeping /var/lib/acached" in m.sh("dpkg --purge acached")
    assert m.sh("find /etc/systemd -type l -name 'acached*'") == ""
    m.sh(INSTALL + "/packages/acached_*.deb; systemctl start " + UNITS)
    assert users(m) == ["acached", "acached", "root"]
    assert SUM in m.sh("sha256sum /mnt/data/s3/local/only")


def install_release(m, prefix):
    """Installs the last release's binary with the units of 0.2.0, which have no
    service account."""
    program, why = released.program(released.PREVIOUS)
    units = subprocess.run(
        ["git", "-C", acached.TOP, "archive", "080668f", "contrib/systemd"],
        capture_output=True, check=False)
    if units.returncode or not program:
        pytest.skip(why or "it needs the commit of 0.2.0")
    subprocess.run(["tar", "-xC", m.root + "/root"], input=units.stdout,
                   check=True)
    source = m.root + "/root/contrib/systemd/"
    shutil.copy(program, m.root + prefix + "/bin/acached")
    for path in glob.glob(source + "*.service.in"):
        with open(path) as f:
            unit = os.path.basename(path).removesuffix(".in")
            m.write(prefix + "/lib/systemd/system/" + unit,
                    f.read().replace("@bindir@", prefix + "/bin"))
    with open(source + "acached-tmpfiles.conf") as f:
        m.write(prefix + "/lib/tmpfiles.d/acached-tmpfiles.conf", f.read())
    m.sh(INSTALL + """$(dpkg-deb -f /packages/acached_*.deb Depends |
        tr , '\\n' | awk '{ print $1 }')""")


@pytest.mark.parametrize("prefix", ["/usr/local", "/usr"])
def test_an_installation_of_0_2_0_keeps_running_as_root(
        packages, request, prefix):
    if packages[0] != "bookworm":
        pytest.skip("the release is built with this host's libraries")
    m = request.getfixturevalue("machine")
    install_release(m, prefix)
    m.write("/home/alice/data/file", DATA)
    m.write("/etc/acached/acached.conf", "worker.dirs: /disk1=40M\n")
    m.write("/etc/systemd/system/acached-fuse@mnt-data.service.d/options.conf",
            "[Service]\nExecStart=\n"
            "ExecStart=acached --role=fuse -o writable %f\n")
    m.sh("""mkdir /home/alice/data/dir; chown -R alice: /home/alice
        systemctl daemon-reload; systemctl enable --now %s
        acached fs mount /home file:///home/alice/data --writable""" % UNITS)
    pids = main_pids(m)
    with OpenFiles(m, "/mnt/data/home/file", "/mnt/data/home/copy"):
        said = m.sh(INSTALL + "/packages/acached_*.deb")
    assert main_pids(m) == pids
    assert "keeps running as root" in said
    if prefix == "/usr/local":
        m.sh(re.search(r"    rm .*\n.*", said)[0])

    m.reboot()
    assert users(m) == ["root"] * 3
    m.sh("test /proc/%s/exe -ef /usr/bin/acached" % main_pids(m)[0])
    m.sh("cp /mnt/data/home/copy /mnt/data/home/dir/own", user="alice")
    assert m.sh("acached fs persist /home >/dev/null; cd /home/alice/data;"
                "cmp file dir/own; stat -c %U dir/own") == "alice\n"
    print(m.sh("systemd-analyze security %s | grep Overall" % SERVERS))
    m.sh("systemctl reload " + UNITS)

    # The manual's way to the service account keeps unpersisted data.
    m.sh("""acached fs setWriteType /home must_cache
        cp /mnt/data/home/file /mnt/data/home/only
        systemctl stop {0}
        rm /etc/systemd/system/acached-*.service.d/00-root.conf
        setfacl -m u:acached:x /home/alice
        systemctl daemon-reload; systemctl start {0}""".format(UNITS))
    assert users(m) == ["acached", "acached", "root"]
    assert SUM in m.sh("sha256sum /mnt/data/home/only")
    assert "as root" not in upgrade(m)


def test_the_rpm_spec_builds_and_passes_rpmlint(request, workdir):
    if not shutil.which("rpmlint"):
        pytest.skip("needs contrib/install-deps --package-tests")
    spec = acached.TOP + "/contrib/rpm/acached.spec"
    name = subprocess.check_output(
        ["rpmspec", "-q", "--srpm", "--qf", "%{name}-%{version}", spec],
        text=True)
    subprocess.run(["tar", "-xf", request.getfixturevalue("tarball")],
                   cwd=workdir, check=True)
    os.rename(workdir + "/acached-source", os.path.join(workdir, name))
    subprocess.run(["tar", "-cf", name + ".tar.xz", "-I", "xz -0", name],
                   cwd=workdir, check=True)
    # Debian's packages are unknown to rpm, hence --nodeps.
    subprocess.run(["rpmbuild", "--quiet", "--nodeps", "-tb", name + ".tar.xz",
                    "--define", "_topdir " + workdir + "/rpm",
                    "--define", "optflags -O0"], cwd=workdir, check=True)
    built = glob.glob(workdir + "/rpm/RPMS/*/*.rpm")
    assert len(built) == 4
    subprocess.run(["rpmlint", spec], check=True)
    subprocess.run(["rpmlint", "-c", os.path.dirname(spec) + "/rpmlint.toml",
                    *built], check=True)
