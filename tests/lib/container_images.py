#!/usr/bin/python3
"""Builds container images without a registry.

    container_images.py [--source]

fills the cache, which needs root and the Debian archive: a base image made by
mmdebstrap, and the stage `libraries` of the Containerfile.  With --source it
adds a base image that has all packages downloaded, for a build from source.
Everything else in this module works without a network.
"""

import contextlib
import fcntl
import hashlib
import io
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tarfile
import tempfile
import uuid

TOP = os.path.dirname(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__))))
RECIPES = os.path.join(TOP, "contrib", "container")
CONTAINERFILE = os.path.join(RECIPES, "Containerfile")
CACHE = os.path.join(os.environ.get("DEB_CACHE", "/var/cache/acached-build"),
                     "images")
BUILDAH_STATE = "/var/lib/containers"
PUBLIC_ARCHIVE = "http://deb.debian.org/debian"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
OCI = "application/vnd.oci.image."


def read(path):
    with open(path) as f:
        return f.read()


def run(*argv):
    p = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True,
                       text=True, check=False)
    if p.returncode:
        raise RuntimeError("%s failed:\n%s%s" % (
            shlex.join(argv), p.stdout[-3000:], p.stderr[-3000:]))
    return p.stdout.strip()


def buildah(*argv):
    """Runs buildah on our own image store.  Its mounts end with it."""
    return run("unshare", "--mount", "sh", "-c",
               'mount --mkdir -t tmpfs tmpfs "$0" && exec "$@"', BUILDAH_STATE,
               "buildah", "--root", CACHE + "/store", "--runroot",
               BUILDAH_STATE + "/run", "--storage-driver", "overlay", *argv)


@contextlib.contextmanager
def locked():
    os.makedirs(CACHE, exist_ok=True)
    with open(CACHE + "/lock", "w") as f:
        fcntl.flock(f, fcntl.LOCK_EX)
        yield


def suite():
    """This machine's release, whose libraries fit the binaries built here."""
    return re.search(r"^VERSION_CODENAME=(.*)", read("/etc/os-release"),
                     re.M)[1]


def apt_sources():
    """The sources at this machine's archives.  The main suite is the first."""
    return run(os.path.join(TOP, "contrib", "apt-sources"), suite())


def stage_text(name):
    return re.search(r"^FROM \S+ AS %s\n.*?(?=^FROM)" % name,
                     read(CONTAINERFILE), re.M | re.S)[0]


def dependencies_of(stage):
    return shlex.split(re.search(r"^RUN install-packages (.*?)(&&|$)",
                                 stage_text(stage).replace("\\\n", " "),
                                 re.M)[1])


def cached_name(kind, *inputs):
    return "localhost/%s:%s-%s" % (kind, suite(), hashlib.sha256(
        repr(inputs).encode()).hexdigest()[:12])


def base_name():
    return cached_name("base")


def libraries_name():
    return cached_name("libraries", stage_text("libraries"),
                       read(RECIPES + "/install-packages"))


def offline_base_name():
    return cached_name("offline-base", dependencies_of("build"),
                       dependencies_of("libraries"))


def marker(name):
    return os.path.join(CACHE, name.removeprefix("localhost/"))


def is_cached(name):
    return os.path.exists(marker(name))


def image_from(name, archive):
    """Makes an image that has only the files of a tar archive."""
    container = buildah("from", "scratch")
    try:
        buildah("add", container, archive, "/")
        buildah("config", "--env", "PATH=" + PATH, container)
        buildah("commit", container, name)
    finally:
        buildah("rm", container)


def bootstrap(name, sources, *options):
    with tempfile.TemporaryDirectory(dir=CACHE) as work:
        run("unshare", "--mount", "mmdebstrap", "--quiet", "--mode=root",
            "--variant=apt", "--dpkgopt=force-unsafe-io",
            *("--dpkgopt=path-exclude=/usr/share/%s/*" % d
              for d in ("doc", "info", "locale", "man")), *options,
            '--customize-hook=rm -f "$1/etc/resolv.conf" "$1/etc/hostname"',
            suite(), work + "/root.tar", sources)
        image_from(name, work + "/root.tar")


def create_base(name):
    bootstrap(name, apt_sources().splitlines()[0],
              "--customize-hook=echo deb %s %s main "
              '>"$1/etc/apt/sources.list"' % (PUBLIC_ARCHIVE, suite()))


def create_offline_base(name):
    """apt finds its lists and packages in this image.  The image names this
    machine's archive, so it is only good for a test."""
    backports = suite() == "bookworm"
    fetch = 'chroot "$1" apt-get -qq --download-only --no-install-recommends '
    bootstrap(
        name, apt_sources(),
        "--skip=cleanup/apt", '--aptopt=Acquire::Retries "0"',
        *("--customize-hook=" + fetch + "satisfy " +
          shlex.join(dependencies_of(stage))
          for stage in ("build", "libraries")),
        *["--customize-hook=" + fetch + "install libraft0/bookworm-backports "
          "libraft-dev/bookworm-backports"] * backports)


def bud(name, context, *options, **arguments):
    buildah("bud", "--isolation=chroot", "--pull-never", "--file",
            CONTAINERFILE, "--tag", name, *options,
            *("--build-arg=%s=%s" % item for item in arguments.items()),
            context)


def create_libraries(name):
    """This machine's archive is named only while the stage runs."""
    with tempfile.NamedTemporaryFile("w") as sources:
        print(apt_sources(), file=sources, flush=True)
        os.chmod(sources.name, 0o644)
        with small_context() as context:
            bud(name, context, "--target=libraries",
                "--volume=%s:/etc/apt/sources.list:ro" % sources.name,
                BASE=base_name())


def fill_cache(source=False):
    wanted = [(base_name(), create_base), (libraries_name(), create_libraries)]
    wanted += [(offline_base_name(), create_offline_base)] * source
    for name, create in wanted:
        if is_cached(name):
            continue
        with locked():
            if not is_cached(name):
                print("creating the image", name, "in", CACHE, flush=True)
                create(name)
                open(marker(name), "w").close()


@contextlib.contextmanager
def small_context():
    """A build context that has only contrib/container."""
    with tempfile.TemporaryDirectory() as context:
        shutil.copytree(RECIPES, context + "/contrib/container")
        yield context


class Archive:
    """An OCI archive of one image."""

    def __init__(self):
        self.members = {"oci-layout": b'{"imageLayoutVersion": "1.0.0"}'}

    def add(self, kind, content):
        """Stores bytes or JSON, and returns their descriptor."""
        if not isinstance(content, bytes):
            content = json.dumps(content).encode()
        digest = hashlib.sha256(content).hexdigest()
        self.members["blobs/sha256/" + digest] = content
        return {"mediaType": OCI + kind, "digest": "sha256:" + digest,
                "size": len(content)}

    def write(self, path, name, config, layers):
        manifest = self.add("manifest.v1+json", {
            "schemaVersion": 2, "config": config, "layers": layers})
        manifest["annotations"] = {"org.opencontainers.image.ref.name": name}
        self.members["index.json"] = json.dumps(
            {"schemaVersion": 2, "manifests": [manifest]}).encode()
        with open(path, "wb") as f:
            f.write(tar_of(self.members))


def export(stored, path, name):
    """buildah would compress its own OCI archive, which takes seconds."""
    with tempfile.TemporaryDirectory(dir=os.path.dirname(path)) as parts:
        buildah("push", "--disable-compression", stored, "dir:" + parts)
        archive = Archive()
        manifest = json.loads(read(parts + "/manifest.json"))
        for blob in [manifest["config"], *manifest["layers"]]:
            with open(parts + "/" + blob["digest"].split(":")[1], "rb") as f:
                archive.add("", f.read())
        archive.write(path, name, manifest["config"], manifest["layers"])


def build(path, name, program):
    """Writes the product's image, with a binary that is already built."""
    stored = "localhost/built:" + uuid.uuid4().hex
    with locked(), small_context() as context:
        os.mkdir(context + "/built")
        shutil.copy(program, context + "/built/acached")
        try:
            bud(stored, context, "--build-context=build=%s/built" % context,
                "--build-context=libraries=container-image://" +
                libraries_name(), BASE=base_name())
            export(stored, path, name)
        finally:
            with contextlib.suppress(RuntimeError):
                buildah("rmi", stored)


def build_from_source(path, name, **arguments):
    """Writes the product's image as a user builds it.  It takes minutes, so
    it relies on buildah's own locks and lets other builds go on."""
    stored = "localhost/built:" + uuid.uuid4().hex
    try:
        bud(stored, TOP, BASE=offline_base_name(), **arguments)
        export(stored, path, name)
    finally:
        with contextlib.suppress(RuntimeError):
            buildah("rmi", stored)


def tar_of(files):
    """`files` maps a name to its contents (bytes), to the target of a symbolic
    link (str), or to the mode of a directory (int)."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name.lstrip("/"))
            entry.mode = 0o755
            if isinstance(content, bytes):
                entry.size = len(content)
                tar.addfile(entry, io.BytesIO(content))
                continue
            if isinstance(content, str):
                entry.type, entry.linkname = tarfile.SYMTYPE, content
            else:
                entry.type, entry.mode = tarfile.DIRTYPE, content
            tar.addfile(entry)
    return out.getvalue()


def describe(path):
    """The layers and the configuration of the image in an OCI archive."""
    with tarfile.open(path) as tar:
        def load(reference):
            return json.load(tar.extractfile(
                "blobs/" + reference["digest"].replace(":", "/")))
        index = json.load(tar.extractfile("index.json"))
        manifest = load(index["manifests"][0])
        return manifest["layers"], load(manifest["config"])


def assemble(path, name, files, command=None, parent=None):
    """Writes an image that has `files` (see tar_of) as its last layer.  The
    layers of the archive `parent` are not copied, so import that one first."""
    archive = Archive()
    layers, config = describe(parent) if parent else ([], {
        "architecture": run("dpkg", "--print-architecture"), "os": "linux",
        "config": {"Cmd": command, "Env": ["PATH=" + PATH]},
        "rootfs": {"type": "layers", "diff_ids": []}})
    layers.append(archive.add("layer.v1.tar", tar_of(files)))
    config["rootfs"]["diff_ids"].append(layers[-1]["digest"])
    config.pop("history", None)
    archive.write(path, name, archive.add("config.v1+json", config), layers)


def with_libraries(program):
    """The files that `program` of this machine needs to run."""
    files = {}
    for path in [program, *re.findall(r"(/\S+) \(", run("ldd", program))]:
        with open(path, "rb") as f:
            files[path] = f.read()
    return files


if __name__ == "__main__":
    try:
        fill_cache("--source" in sys.argv[1:])
    except RuntimeError as e:
        sys.exit("container_images: %s" % e)
