"""The Python package in contrib/python as users get it: installed by pip, and
used to read files."""

import concurrent.futures
import ctypes
import errno
import gc
import glob
import importlib.util
import io
import os
import pickle
import random
import re
import select
import shlex
import shutil
import signal
import subprocess
import sys
import zipfile

import pytest

import acached
import clients
import doctable
import library
from acached import wait_for
from readtree import read_whole
from process import die_with_parent

needs_torch = clients.needs_debian("torchvision")


@pytest.fixture(scope="module")
def site(program, tmp_path_factory):
    """The directory into which `pip install .` has installed the package."""
    top = tmp_path_factory.mktemp("python")
    shutil.copytree(os.path.join(acached.TOP, "contrib", "python"),
                    top / "source")
    subprocess.run(
        [sys.executable, "-m", "pip", "--isolated", "install", "--no-index",
         "--no-build-isolation", "--no-cache-dir", "--target", top / "site",
         "."], cwd=top / "source", check=True, timeout=200)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LIBACACHED", library.beside(program))
        yield top / "site"


@pytest.fixture(scope="module")
def package(site):
    """Imported as `package`, because tests/lib has a module named acached."""
    spec = importlib.util.spec_from_file_location(
        "package", site / "acached" / "__init__.py")
    module = sys.modules["package"] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


@pytest.fixture
def client(package, served):
    with package.Cluster(state_dir=served.cluster.state) as made:
        yield made
    gc.collect()


@pytest.fixture
def files(tree):
    """{path in the namespace: bytes}, the largest first."""
    top, names = tree
    return dict(sorted((("/s3/" + n, read_whole(os.path.join(top, n)))
                        for n in names), key=lambda pair: -len(pair[1])))


@pytest.fixture
def start_script(site, cluster, workdir):
    """start_script(text, argument...) runs a user's program."""
    started = []

    def start(text, *argv, python=sys.executable, **env):
        path = os.path.join(workdir, "script%d.py" % len(started))
        with open(path, "w") as f:
            f.write(text)
        started.append(subprocess.Popen(
            [python, path, *argv], stdout=subprocess.PIPE, text=True,
            env=dict(os.environ, PYTHONPATH=str(site), **env,
                     ACACHED_MASTER="unix:%s/master/sock" % cluster.state),
            preexec_fn=die_with_parent))
        return started[-1]

    yield start
    for process in started:
        with process:
            process.kill()


def output_of(process):
    lines = process.stdout.read().splitlines()
    assert process.wait() == 0
    return lines


def errno_of(call, *args):
    with pytest.raises(OSError) as e:
        call(*args)
    return e.value.errno


def wait_held(served, n):
    wait_for("%d GETs are held" % n, lambda: served.proxy.held() >= n, 120)


def test_the_package_has_the_version_of_the_program_and_type_hints(
        site, package, cluster):
    version = cluster.run("--version").stdout.split()[1]
    assert package.__version__ == version
    assert (site / ("acached-%s.dist-info" % version)).is_dir()
    assert (site / "acached" / "py.typed").exists()


def test_a_slow_exit_does_not_crash_after_the_cleanup_of_openssl(
        cluster, tmp_path, start_script):
    """exit() cleans OpenSSL up, and may then spend seconds in destructors.  The
    library's thread runs its timers meanwhile."""
    (tmp_path / "f").write_text("text")
    cluster.start("--ufs", "file://%s" % tmp_path, "--set",
                  "master.listen=127.0.0.1:0", mountpoint=False)
    assert output_of(start_script("""
import acached, ctypes, errno, os, sys, time
cluster = acached.Cluster(sys.argv[1])
file = cluster.open("/f")
print(cluster.stat("/f").size)
ctypes.CDLL("libcrypto.so.3").OPENSSL_cleanup()
time.sleep(3.5)
for call in (cluster.read, cluster.stat):
    try:
        call("/other")
    except OSError as e:
        print(errno.errorcode[e.errno])
file.close()
cluster.close()
print("closed", flush=True)
os._exit(0)
""", cluster.ready["master"], ACACHED_CLUSTER_KEY_FILE=os.path.join(
        cluster.state, "cluster.key"))) == [
            "4", "ESHUTDOWN", "ESHUTDOWN", "closed"]


def test_a_missing_library_is_explained(start_script):
    output, = output_of(start_script(
        "import acached\ntry: acached.Cluster()\n"
        "except ImportError as e: print(e)", LIBACACHED="/none.so"))
    assert "/none.so" in output and "ldconfig" in output


def test_unused_options_are_null_for_an_older_library(package, monkeypatch):
    seen = []
    real = package._cluster.COptions

    def record(*fields):
        seen.append(real(*fields))
        return seen[-1]
    monkeypatch.setattr(package._cluster, "COptions", record)
    package.Cluster("localhost:1")
    assert not any(bytes(seen[0])[real.token.offset:])


def test_a_batch_has_each_file_or_error_in_its_place(client, files):
    assert client.read_many(files) == list(files.values())
    assert client.read_many([*files] * 5) == [*files.values()] * 5
    assert client.read_many([]) == []
    path = next(iter(files))
    assert pickle.loads(pickle.dumps(client)).read(path) == files[path]
    missing, good, directory = client.read_many(["/s3/none", path, "/s3"],
                                                return_errors=True)
    assert (missing.errno, missing.filename) == (errno.ENOENT, "/s3/none")
    assert good == files[path] and isinstance(directory, IsADirectoryError)
    assert errno_of(client.read_many, [path, "/s3/none"]) == errno.ENOENT
    with pytest.raises(ValueError):
        client.read(path + "\0more")
    with pytest.raises(TypeError):
        client.read_many(path)


def test_a_buffer_is_reused_only_after_its_last_view_is_gone(client, files):
    def address_of(view):
        return ctypes.addressof(ctypes.c_char.from_buffer(view))

    first, second = list(files)[:2]
    kept = client.view_many([first])[0][:100]
    assert client.view_many(files) == list(files.values())
    assert client.view_many([second]) == [files[second]]
    assert kept == files[first][:100]
    address = address_of(kept)
    del kept
    assert address_of(client.view_many([second])[0]) == address


def test_a_file_behaves_like_bytesio(client, files):
    def read_into(file, n):
        buffer = bytearray(n)
        return file.readinto(buffer), buffer

    path, data = next(iter(files.items()))
    rng, model = random.Random(1), io.BytesIO(data)
    steps = (lambda f, n: f.read(n), lambda f, n: f.read(), read_into,
             lambda f, n: f.readline(), lambda f, n: f.seek(n),
             lambda f, n: f.seek(n, os.SEEK_CUR),
             lambda f, n: f.seek(-n, os.SEEK_END))
    with client.open(path) as file:
        assert file.stat() == client.stat(path) and file.size == len(data)
        for _ in range(1000):
            step, n = rng.choice(steps), rng.randrange(1 << rng.randrange(19))
            assert step(file, n) == step(model, n)
            assert file.pread(n, n) == data[n:2 * n]
            assert file.tell() == model.tell()
        assert file.pread(10, 1 << 64) == b""
        assert errno_of(file.seek, -1) == errno.EINVAL
        with pytest.raises(TypeError):
            file.raw.readinto(b"not writable")
    with pytest.raises(ValueError):
        file.pread(1, 0)
    assert errno_of(client.open, "/s3") == errno.EISDIR


def test_a_closed_cluster_lasts_as_long_as_its_calls_and_files(served, client):
    def engines():
        return subprocess.run(
            ["ps", "-L", "-o", "comm=", "-p", str(os.getpid())], check=True,
            capture_output=True, text=True).stdout.count("acached/")

    data, before = os.urandom(1 << 20), engines()
    served.bucket.put("slow", data)
    served.cluster.fs("ls", "-f", "/s3")
    served.proxy.inject({"fault": "stall"})
    with concurrent.futures.ThreadPoolExecutor() as pool:
        opening = pool.submit(client.open, "/s3/slow")
        wait_held(served, 1)
        client.close()
        served.proxy.clear()
        served.proxy.release()
    with pytest.raises(ValueError):
        client.stat("/s3")
    with opening.result() as file:
        assert file.read() == data and engines() > before
    wait_for("the library's thread ends", lambda: engines() <= before, 10)


def test_the_descriptor_table_is_grown_in_advance(cluster, start_script):
    cluster.start()
    status = output_of(start_script(
        "import acached, resource\n"
        "resource.setrlimit(resource.RLIMIT_NOFILE, (1000, 1000))\n"
        "acached.Cluster().stat('/')\n"
        "print(open('/proc/self/status').read())"))
    assert int(re.search(r"FDSize:\t(\d+)", " ".join(status))[1]) >= 250


SIGNALLED = """
import acached, signal, sys
signal.signal(signal.SIGUSR1, lambda *_: print("handled", flush=True))
print(acached.Cluster().read_many(sys.argv[1:])[0].hex())
"""


def test_a_batch_continues_after_a_signal(served, files, start_script):
    path = next(iter(files))
    served.proxy.inject({"fault": "stall"})
    script = start_script(SIGNALLED, path)
    wait_held(served, 1)

    def handled():
        script.send_signal(signal.SIGUSR1)
        return select.select([script.stdout], [], [], 0.2)[0]

    wait_for("the handler has run", handled, 60)
    served.proxy.clear()
    served.proxy.release()
    assert files[path].hex() in output_of(script)


def file_system(**options):
    return importlib.import_module("package.fsspec").AcachedFileSystem(
        skip_instance_cache=True, **options)


def test_fsspec_finds_reads_and_refuses_to_write(package, served, files):
    fs = file_system(state_dir=served.cluster.state)
    path, data = next(iter(files.items()))
    with fs.cluster:
        assert fs.find("acached://s3") == sorted(files)
        assert fs.du("acached:///s3/") == sum(map(len, files.values()))
        assert fs.ls("/", detail=False) == ["/s3"]
        assert fs.ls(path) == [fs.info(path)]
        assert fs.isfile(path) and fs.isdir("s3") and not fs.exists("s3/none")
        assert fs.cat("/s3/*/*") == fs.cat("/s3", recursive=True) == files
        assert fs.cat([path]) == {path: data} and fs.cat(path) == data
        assert fs.cat([path, "/s3/none"], on_error="omit") == {path: data}
        assert errno_of(fs.cat, [path, "/s3/none"]) == errno.ENOENT
        for start, end in ((5, 9), (-7, None), (9, 5), (3, -3), (1, 1 << 40)):
            assert fs.cat(path, start=start, end=end) == data[start:end]
        for call, *args in ((fs.open, "wb"), (fs.rm,), (fs.mkdir,)):
            assert errno_of(call, path, *args) == errno.EROFS


def test_fsspec_reads_an_archive_by_a_link(package, cluster, tmp_path):
    with zipfile.ZipFile(tmp_path / "a.zip", "w") as archive:
        archive.writestr("member", b"content")
    os.symlink("a.zip", tmp_path / "link")
    os.symlink(".", tmp_path / "loop")
    cluster.start("--ufs", "file://%s" % tmp_path)
    fs = file_system(state_dir=cluster.state)
    with fs.cluster, fs.open("link") as file:
        assert [e["type"] for e in fs.ls("/")] == ["file", "file", "other"]
        assert zipfile.ZipFile(file).read("member") == b"content"


def test_fsspec_does_not_mistake_an_outage_for_a_missing_file(package, workdir):
    fs = file_system(masters="unix:%s/none" % workdir, wait=0.05)
    with fs.cluster:
        assert errno_of(fs.exists, "/a") == errno.ETIMEDOUT


LOADERS = """
import sys
from torch.utils.data import DataLoader
from acached.torch import FileDataset, FolderDataset, Subset

class Lengths(FileDataset):
    def __getitem__(self, index):
        return len(super().__getitem__(index))

def load(dataset, **how):
    return sum(DataLoader(dataset, batch_size=8, collate_fn=list, **how), [])

if __name__ == "__main__":
    dataset = FolderDataset("/s3", extensions=".BIN")
    wanted = [(open(sys.argv[1] + p[3:], "rb").read(), int(p[9]))
              for p in dataset.paths]
    some = [i for i, (data, _) in enumerate(wanted) if len(data) > 1][::-5]
    assert load(Subset(dataset, some)) == [wanted[i] for i in some]
    for method, workers in (("fork", 2), ("spawn", 1), ("forkserver", 1)):
        assert load(dataset, num_workers=workers,
                    multiprocessing_context=method) == wanted
    assert list(dataset) == wanted
    assert load(Lengths(dataset.paths)) == [len(d) for d, _ in wanted]
    print(len(dataset))
"""


@pytest.mark.parametrize("python", [
    pytest.param(clients.DEBIAN_PYTHON, id="debian", marks=needs_torch),
    pytest.param(clients.python("frameworks"), id="current")])
def test_loaders_read_batches_at_once_forked_and_spawned(served, start_script,
                                                         python):
    if python != clients.DEBIAN_PYTHON:
        clients.skip_without("frameworks")
    served.proxy.inject({"fault": "stall"})
    script = start_script(LOADERS, served.top, python=python)
    wait_for("a batch is asked for at once", lambda: served.proxy.held() >= 8
             or script.poll() is not None, 120)
    served.proxy.clear()
    served.proxy.release()
    assert output_of(script) == [str(len(served.names))]


@pytest.mark.parametrize("section", [
    "Files and batches", "fsspec",
    pytest.param("PyTorch", marks=needs_torch)])
def test_the_examples_print_what_the_manual_shows(
        cluster, tmp_path, start_script, section):
    picture = min(glob.glob("/usr/share/openclipart/png/animals/*.png"))
    for name in ("cats", "dogs"):
        (tmp_path / "images" / name).mkdir(parents=True)
        for n in "123":
            shutil.copy(picture, tmp_path / "images" / name / (n + ".png"))
    (tmp_path / "images" / "labels.csv").write_text("path,label\n")
    cluster.start("--ufs", "file://%s" % tmp_path)
    with open(os.path.join(acached.TOP, "doc", "guides/python.md")) as f:
        example = re.search("## %s\n\n```python\n(.*?)```" % section, f.read(),
                            re.S).group(1)
    python = clients.DEBIAN_PYTHON if section == "PyTorch" else sys.executable
    assert output_of(start_script(example, python=python)) == \
        re.findall("  # (.*)", example)


@pytest.mark.full
def test_the_first_command_of_the_guide(cluster, site):
    os.makedirs(cluster.dir + "/source/cats")
    script = "\n".join(doctable.block("guides/python.md"))
    argv = shlex.split(script.replace("\\\n", "").replace(
        "s3://BUCKET/data", "./source --cache-dir cache"))
    argv[0] = os.path.abspath(cluster.program)
    argv[argv.index("python")] = sys.executable
    assert "'cats'" in subprocess.check_output(
        argv, cwd=cluster.dir, text=True, timeout=120,
        env=cluster.env(HOME=cluster.dir, PYTHONPATH=str(site)))
