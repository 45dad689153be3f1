"""Runs the bundle's archive and wheel on Debian systems without our libraries.

Run `contrib/install-deps --package-tests` first.  With BUNDLE_DIR set, the
tests use the archive and the wheel in that directory instead of building them.
"""

import glob
import hashlib
import http.server
import os
import pathlib
import random
import re
import shutil
import ssl
import subprocess
import threading
import zipfile

import pytest

import acached
import booted
import clients
import certificates
import hadoop
from rgw import free_ports

pytestmark = [pytest.mark.long, pytest.mark.timeout(3600)]

TOOLS = booted.CACHE + "/bundle-tools"
HOME = "/home/alice"
DATA = random.Random(28).randbytes(3 << 20)
SUM = hashlib.sha256(DATA).hexdigest()
START = "acached --role=master,worker,fuse --background " \
    "--set worker.dirs=$HOME/cache=100M --set worker.min-free=0 "
START_LOCAL = START + "-o writable --ufs file://$HOME/storage data\n"
UNPACK = """mkdir 'my tools'; tar -xf /*.tar.gz -C 'my tools'
    ln -s "$HOME/my tools"/*/bin/acached bin\n"""

# Reads a file in a process that has the system's OpenSSL in its global scope.
READ = """
import ctypes, hashlib, _ssl, ssl, acached
ctypes.CDLL(_ssl.__file__, ctypes.RTLD_GLOBAL)
print(hashlib.sha256(acached.Cluster().read("/file")).hexdigest())
ssl.create_default_context()
"""


def run(*argv, **more):
    return subprocess.check_output(argv, text=True, env={**os.environ, **more})


@pytest.fixture(scope="module")
def built(tmp_path_factory):
    """The paths of the archive and the wheel."""
    if not os.path.exists(TOOLS + "/contents"):
        pytest.skip("needs contrib/install-deps --package-tests")
    top = os.environ.get("BUNDLE_DIR")
    if not top:
        top = str(tmp_path_factory.mktemp("bundle"))
        run(acached.TOP + "/contrib/bundle/make-bundle", top,
            BUNDLE_TOOLS=TOOLS)
    archive, = glob.glob(top + "/acached-*-linux-*.tar.gz")
    wheel, = glob.glob(top + "/acached-*-manylinux_2_28_*.whl")
    return archive, wheel


@pytest.fixture(scope="module")
def unpacked(built, tmp_path_factory):
    top = tmp_path_factory.mktemp("unpacked")
    run("tar", "-xf", built[0], "-C", top, "--strip-components=1")
    return top


class Host(booted.Machine):
    def alice(self, script, **more):
        return self.sh("export HOME=%s; cd; PATH=~/bin:~/.local/bin:$PATH\n%s"
                       % (HOME, script), user="alice", **more)

    def check_mountpoint(self):
        """Reads and writes through START_LOCAL's mountpoint."""
        self.alice("""cmp data/file storage/file; cp data/file data/copy-$$
            acached fs persist /; cmp storage/copy-$$ storage/file""")

    def upgrade(self, script):
        """Runs `script` and restarts, while a file is open."""
        assert SUM in self.alice("exec 7<data/file\n%s\nacached restart\n"
                                 "sha256sum <&7" % script)
        self.check_mountpoint()

    def running_programs(self):
        return set(self.sh("find /proc/[0-9]*/exe -lname '*/acached*' "
                           "-printf '%l\\n' 2>/dev/null || :").splitlines())


@pytest.fixture(params=booted.BARE_SUITES)
def host(request, built, workdir):
    if os.geteuid() != 0 or \
            not os.path.isdir(booted.image(request.param, bare=True)):
        pytest.skip("needs root, and contrib/install-deps --package-tests")
    h = Host(request.param, workdir, bare=True)
    for file in built:
        shutil.copy(file, h.root)
    h.write(HOME + "/storage/file", DATA)
    h.write("/etc/hosts", "127.0.0.1 localhost booted files.test\n")
    try:
        h.boot()
        h.sh("""echo 'u alice 1000 - /home/alice' | systemd-sysusers -
            cd /home/alice; mkdir bin data; chown -R alice: .; chmod 700 .""")
        yield h
    finally:
        h.power_off()


def test_the_files_need_only_glibc_2_28(unpacked):
    carried = list((unpacked / "lib/acached").iterdir())
    needed, versions = set(), set()
    for file in [unpacked / "bin/acached", unpacked / "lib/libacached.so.0",
                 *carried]:
        said = run("readelf", "-WdSV", file)
        needed.update(re.findall(r"Shared library: \[(.*)\]", said))
        versions.update(re.findall(r"Name: GLIBC_(\S+)", said))
        assert re.search(r"rpath: \[\$ORIGIN[^:]*\]", said), file
        assert ".debug_info" not in said and ".symtab" not in said, file
    assert max(tuple(map(int, v.split("."))) for v in versions) <= (2, 28)
    assert [name for name in needed - {file.name for file in carried}
            if not re.match(r"ld-|lib(c|dl|m|pthread|resolv|rt)\.", name)] == []
    assert not any("cares" in name for name in needed)


def test_no_file_names_the_build_directory(unpacked):
    assert [file for file in unpacked.rglob("*") if file.is_file() and any(
        path in file.read_bytes()
        for path in (TOOLS.encode(), b"/opt/conda/var"))] == []


def test_each_library_has_its_version_and_licence(unpacked):
    doc = unpacked / "share/doc/acached"
    versions = dict(line.split("\t")[:2] for line in
                    (doc / "LIBRARIES").read_text().splitlines())
    assert {"raft", "openssl", "libcurl", "libfuse3", "krb5"} < set(versions)
    for name, version in versions.items():
        assert version[0].isdigit()
        assert any(f.is_file() for f in (doc / "licenses" / name).rglob("*"))


def test_each_lgpl_library_has_its_source(unpacked):
    doc = unpacked / "share/doc/acached"
    for line in (doc / "LIBRARIES").read_text().splitlines():
        name, _, licence, _ = line.split("\t")
        if "LGPL" in licence:
            assert "\n%s\n  source: " % name in (doc / "SOURCES").read_text()
            assert name == "raft" or any((doc / "recipes" / name).iterdir())


def test_the_wheel_names_each_licence(built, unpacked):
    with zipfile.ZipFile(built[1]) as wheel:
        name, = (n for n in wheel.namelist() if n.endswith("/METADATA"))
        named = re.search("(?m)^License: .*", wheel.read(name).decode())[0]
    rows = (unpacked / "share/doc/acached/LIBRARIES").read_text().splitlines()
    assert all(row.split("\t")[2] in named for row in rows)


def test_a_c_program_links_to_the_library(unpacked, tmp_path):
    flags = run("pkg-config", "--cflags", "--libs", "acached",
                PKG_CONFIG_PATH=unpacked / "lib/pkgconfig").split()
    run("cc", acached.TOP + "/examples/read_files.c", "-o", tmp_path / "reader",
        *flags)


def test_the_archive_runs_from_a_home_directory(host):
    # Environment modules and conda set this variable.
    host.write("/modules/libcurl.so.4", "not a library")
    host.alice(UNPACK + "LD_LIBRARY_PATH=/modules " + START_LOCAL)
    host.check_mountpoint()
    host.upgrade("""mkdir next; tar -xf /*.tar.gz -C next --strip-components=1
        ln -sf ../next/bin/acached bin""")
    assert host.running_programs() == {HOME + "/next/bin/acached"}
    host.alice("acached stop")
    check_run(host)


def check_run(host):
    """A job reads its data, and inherits nothing from the bundle."""
    job = "unset LC_ALL; %s sh -c 'env | sort; grep ^SigIgn /proc/$$/status; " \
        "sha256sum <%s/file'"
    inside = host.alice(job % (
        "acached run --quiet --ufs file://$HOME/storage data --", "data"))
    assert re.sub(r"(?m)^ACACHED_.*\n", "", inside) == \
        host.alice(job % ("", "storage"))


@pytest.mark.parametrize("host", ["bullseye"], indirect=True)
def test_it_runs_on_the_real_glibc_2_28(host):
    libraries, = glob.glob(TOOLS + "/environment/*/sysroot/lib64")
    host.alice(UNPACK)
    top, = glob.glob(host.root + HOME + "/my tools/*")
    run("sh", "-c", 'cp -P "$0"/*.so.* "$0"/*-2.28.so "$1"', libraries,
        top + "/lib/acached")
    run(TOOLS + "/environment/bin/patchelf", "--set-interpreter",
        top.removeprefix(host.root) + "/lib/acached/ld-2.28.so",
        top + "/bin/acached")
    host.alice(START_LOCAL)
    host.sh("cat /proc/[0-9]*/maps | grep -q libc-2.28.so")
    host.upgrade("")
    host.alice("acached stop")
    check_run(host)


@pytest.mark.parametrize("host, place", [
    ("bullseye", "user"), *((suite, "venv") for suite in booted.BARE_SUITES)],
    indirect=["host"])
def test_the_wheel_has_the_package_and_the_command(host, place):
    if place == "venv":
        host.alice("""python3 -m venv 'my env'
            ln -s '../my env/bin/acached' bin""")
        python, options = "'my env/bin/python'", ""
    else:
        python, options = "python3", "--user"
    install = "%s -m pip install --no-index --force-reinstall %s /*.whl\n" % (
        python, options)
    host.alice(install + START_LOCAL)
    said = host.alice("LD_DEBUG=bindings %s -c '%s' 2>log; cat log" % (
        python, READ))
    assert said.startswith(SUM)
    foreign = {path for path in re.findall(
        r"binding file .*/bundle/.* to (.*) \[", said)
        if "/bundle/" not in path}
    assert foreign and not any(re.search("ssl|crypto", p) for p in foreign)
    host.upgrade(install)
    program, = host.running_programs()
    assert program.endswith("/acached/bundle/bin/acached")
    host.alice(python + " -m acached stop")
    check_run(host)
    host.alice(python + " -m pip uninstall -qy acached")
    assert host.alice("find . -name 'libacached*' -o -name acached.1") == ""


@pytest.fixture
def web_server(host, tmp_path):
    """Serves alice's storage.  Yields its URL and the CA's certificate."""
    authority = certificates.Authority(str(tmp_path / "ca"))
    pair = authority.issue("files", "DNS:files.test")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pair + "/tls.crt", pair + "/tls.key")
    with http.server.ThreadingHTTPServer(
            ("127.0.0.1", 0), lambda *a: http.server.SimpleHTTPRequestHandler(
                *a, directory=host.root + HOME + "/storage")) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever).start()
        yield "https://files.test:%d/" % server.server_port, authority.file
        server.shutdown()


def test_https_uses_the_hosts_certificates_and_name_service(host, web_server):
    url, ca_file = web_server
    start = START + "--ufs %s --option http.attempts=1 data\n" % url
    host.alice(UNPACK)
    host.write("/etc/nsswitch.conf",
               "hosts: none\npasswd: files\ngroup: files\n")
    assert "resolve" in host.alice(start, fails=True)
    host.sh("sed -i s/none/files/ /etc/nsswitch.conf")
    assert "certificate" in host.alice(start, fails=True)
    shutil.copy(ca_file, host.root + "/usr/local/share/ca-certificates/own.crt")
    host.sh("update-ca-certificates")
    host.alice(start + "cmp data/file storage/file; acached stop")


@pytest.fixture
def realm(tmp_path):
    r = hadoop.SecureHadoop(str(tmp_path))
    try:
        r.start_kdc()
        r.run("kinit", "-kt", r.keytab("alice"), "alice")
        yield r
    finally:
        r.stop()


def test_kerberos_uses_the_hosts_configuration_and_tickets(host, realm):
    """One acached reads from the WebHDFS gateway of another."""
    port, = free_ports(1)
    for source, target in ((realm.krb5_conf, "/etc/krb5.conf"),
                           (realm.dir / "tickets", "/tmp/krb5cc_1000"),
                           (realm.keytab("HTTP"), HOME + "/keytab")):
        shutil.copy(source, host.root + "/new")
        host.sh("install -o alice -m 600 /new " + target)
    host.write("/session", f"""
        {START_LOCAL.strip()} --set api.webhdfs={port} \\
            --set api.webhdfs-auth=kerberos \\
            --set api.webhdfs-keytab=$HOME/keytab
        trap 'acached stop data' EXIT
        acached admin user add alice --uid 1000
        mkdir hdfs
        acached run --ufs webhdfs://localhost:{port}/ hdfs -- \\
            cmp hdfs/file storage/file""")
    host.alice(UNPACK)
    # Only root can trace the set-user-ID fusermount3.
    host.sh("""cd /home/alice; HOME=$PWD PATH=$PWD/bin:$PATH \\
        strace -f -u alice -o /trace -e trace=%file sh -e /session""")
    paths = set(re.findall(r'\((?:AT_FDCWD, )?"(/[^"]+)',
                           pathlib.Path(host.root, "trace").read_text()))
    print(*sorted(paths), sep="\n")
    assert {"/etc/krb5.conf", "/tmp/krb5cc_1000"} < paths
    assert [p for p in paths if re.search("conda|acached-build", p)] == []


def test_root_installs_upgrades_and_removes_the_services(host):
    units = "acached-master acached-worker acached-fuse@mnt"
    install = "/home/alice/'my tools'/*/install-services"
    host.alice("umask 077; " + UNPACK)
    assert "only root" in host.alice(install, fails=True)
    host.sh(install)
    assert host.sh("find /usr/local ! -user root") == ""
    host.write("/srv/file", DATA)
    host.write("/etc/acached/acached.conf", "worker.min-free: 0\n")
    host.sh("systemctl enable --now %s; acached fs mount /srv file:///srv"
            % units)
    assert SUM in host.sh("exec 7</mnt/srv/file; %s; sha256sum <&7" % install)
    assert host.running_programs() == {"/usr/local/bin/acached"}
    host.sh("""mount -t fuse.acached none:/srv /media
        cmp /media/file /srv/file; umount /media""")
    assert "keeping the journal" in host.sh(install + " --remove")
    acached.wait_for("the end", lambda: not host.running_programs())
    assert host.sh("find /usr /sbin/ /etc/systemd -name '*acached*'") == ""


@pytest.mark.parametrize("host", ["bullseye"], indirect=True)
def test_the_installer_leaves_other_files_alone(host):
    host.alice("""mkdir .local; tar -xf /*.tar.gz -C .local --strip-components=1
        echo private >.local/bin/tool""")
    others = ["/usr/local/bin/tool", "/usr/local/share/acached/notes"]
    for file in others:
        host.write(file, "kept\n")
    for option in "", " --remove":
        host.sh(HOME + "/.local/install-services" + option)
        assert host.sh("cat " + " ".join(others)) == "kept\nkept\n"


@pytest.fixture
def install_from_git(tmp_path):
    """Installs this tree, and returns the result of `acached --version`."""
    repository = tmp_path / "repository"
    run("git", "init", "-q", repository)
    git = ["git", "-C", acached.TOP, "--git-dir", repository / ".git",
           "--work-tree=.", "-c", "user.name=t", "-c", "user.email=t@test"]
    run(*git, "add", ".")
    run(*git, "commit", "-qm", "all")
    run(clients.DEBIAN_PYTHON, "-m", "venv", "--without-pip",
        "--system-site-packages", tmp_path / "env")

    def install(**variables):
        run(tmp_path / "env/bin/python", "-m", "pip", "install", "--no-index",
            "--no-build-isolation", "--no-cache-dir",
            "git+file://%s#subdirectory=contrib/python" % repository,
            PATH="/usr/bin:/bin", MAMBA_EXE="", **variables)
        return subprocess.run([tmp_path / "env/bin/acached", "--version"],
                              env={"PATH": str(tmp_path / "env/bin")},
                              text=True, capture_output=True, check=False)
    return install


def test_pip_builds_the_command_from_a_git_url(built, install_from_git):
    done = install_from_git(BUNDLE_TOOLS=TOOLS, CFLAGS="-O0")
    assert done.stdout.startswith("acached 0.")


def test_without_micromamba_the_command_says_so(install_from_git):
    done = install_from_git(CC="false")
    assert done.returncode == 1 and "micromamba" in done.stderr
