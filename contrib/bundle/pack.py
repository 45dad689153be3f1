"""Makes an installed tree relocatable, and writes it as an archive and a wheel.

    pack.py TOOLS TREE GLIBC-VERSION OUTPUT-DIR

make-bundle runs this with the tools in PATH.  The tree is changed in place.
"""

import base64
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tomllib
import zipfile
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
PYTHON = TOP / "contrib/python"
PROJECT = tomllib.loads((PYTHON / "pyproject.toml").read_text())["project"]
NAME = "acached-" + PROJECT["version"]
GLIBC = re.compile(r"ld-linux|lib(c|dl|m|pthread|resolv|rt|util)\.so")
LINKER_SYMBOLS = {"__bss_start", "_edata", "_end", "_fini", "_init"}
SOURCES_HEAD = """\
These libraries in lib/acached are under the LGPL; see also LIBRARIES.
contrib/bundle/pack.py in acached's source has changed the compiled files: it
strips them, replaces their search paths, and may rename them and their symbols.
"""


def run(*argv: str | Path) -> str:
    return subprocess.check_output(argv, text=True)


def needed_libraries(file: Path, prefix: Path) -> set[str]:
    """The sonames that `file` needs, directly or not, except glibc's."""
    found: set[str] = set()
    queue = [file]
    while queue:
        for name in run("patchelf", "--print-needed", queue.pop()).split():
            if name not in found and not GLIBC.match(name):
                found.add(name)
                queue.append(prefix / "lib" / name)
    return found


def replace_in_strings(data: bytes, old: bytes, new: bytes) -> bytes:
    """Replaces `old` in C strings, without moving anything after them."""
    assert len(new) <= len(old)
    return re.sub(re.escape(old) + rb"[^\0]*",
                  lambda m: m[0].replace(old, new).ljust(len(m[0]), b"\0"),
                  data)


def remove_build_paths(file: Path, prefix: Path) -> None:
    """The libraries look for configuration and plugins below their prefix.  On
    another host any user might create that, so we name a directory of root."""
    data = replace_in_strings(file.read_bytes(), bytes(prefix), b"/etc/acached")
    # Kerberos's default client keytab.
    file.write_bytes(replace_in_strings(data, b"/opt/conda/var/", b"/etc/"))


def make_private(libraries: list[Path], files: list[Path], table: Path) -> None:
    """Renames `libraries` and their symbols in all `files`.  A program that
    loads libacached may have its own OpenSSL or libuv, and the dynamic linker
    would otherwise mix the two copies."""
    listed = run(os.environ["NM"], "--dynamic", "--defined-only", *libraries)
    symbols = set(re.findall(r"^\w+ [^A] (\w+)", listed, re.M)) - LINKER_SYMBOLS
    table.write_text("".join(f"{s} acached.{s}\n" for s in symbols))
    names = {f.name: "libacached-" + f.name.removeprefix("lib")
             for f in libraries}
    for file in files:
        needed = run("patchelf", "--print-needed", file).split()
        options = [word for old in needed if old in names
                   for word in ("--replace-needed", old, names[old])]
        if file in libraries:
            options += ["--set-soname", names[file.name]]
        if options:
            run("patchelf", *options, file)
            run("patchelf", "--rename-dynamic-symbols", table, file)
    for file in libraries:
        file.rename(file.with_name(names[file.name]))


def check_glibc(file: Path, glibc: str) -> None:
    used = run(os.environ["NM"], "--dynamic", "--undefined-only", file)
    for symbol, minor in re.findall(r"(\S+@GLIBC_2\.(\d+))", used):
        if int(minor) > int(glibc.removeprefix("2.")):
            sys.exit(f"bundle: {file.name} needs {symbol}, which glibc {glibc} "
                     "lacks: choose an older version in make-bundle")


def add_libraries(tree: Path, prefix: Path, glibc: str) -> set[str]:
    """Returns the original sonames of the libraries that it has added."""
    program, library = tree / "bin/acached", tree / "lib/libacached.so.0"
    # A wheel has no symbolic links, so the soname must be the file.
    library.resolve().replace(library)
    (tree / "lib/libacached.so").unlink()
    (tree / "lib/libacached.so").symlink_to(library.name)
    private = needed_libraries(library, prefix)
    names = private | needed_libraries(program, prefix)
    carried = tree / "lib/acached"
    carried.mkdir()
    for name in names:
        shutil.copyfile(prefix / "lib" / name, carried / name)
    files = [program, library, *carried.iterdir()]
    for file in files:
        run(os.environ["STRIP"], "--strip-unneeded", file)
        check_glibc(file, glibc)
        # Unlike a RUNPATH, an RPATH takes precedence over LD_LIBRARY_PATH.
        run("patchelf", "--force-rpath", "--set-rpath",
            Path("$ORIGIN", os.path.relpath(carried, file.parent)), file)
        remove_build_paths(file, prefix)
    make_private([carried / name for name in private], files,
                 tree.parent / "symbols")
    return names


def add_recipe(doc: Path, name: str, recipe: Path) -> str:
    """Copies conda-forge's patches and scripts.  Returns a part of SOURCES."""
    shutil.copytree(recipe, doc / "recipes" / name)
    rendered = recipe / "rendered_recipe.yaml"
    if not rendered.exists():
        rendered = recipe / "meta.yaml"
    url = re.search(r"^ *source:.*?\b(?:url|git_url|git):[\s-]*(\w+://\S+)",
                    rendered.read_text(), re.M | re.S)
    if not url:
        sys.exit(f"bundle: {rendered} names no source: adapt add_recipe()")
    return (f"{name}\n  source: {url[1]}\n"
            f"  patches and build scripts: recipes/{name}\n")


def add_licences(tree: Path, tools: Path, sonames: set[str]) -> str:
    """Returns the licences of the whole bundle, as one expression."""
    licences = tree / "share/doc/acached/licenses"
    (licences / "raft").mkdir(parents=True)
    shutil.copy(TOP / "COPYING", licences.parent)
    shutil.copy(tools / "raft/LICENSE", licences / "raft")
    raft = run("pkg-config", "--modversion", "raft").strip()
    sources = [f"raft\n  source: raft_{raft}.orig.tar.gz of Debian's source "
               "package raft\n  patches: none\n"]
    rows = [("raft", raft, "LGPL-3.0-only WITH LGPL-3.0-linking-exception",
             "Debian's source package")]
    missing = {"lib/" + name for name in sonames - {"libraft.so.0"}}
    for record in tools.glob("environment/conda-meta/*.json"):
        package = json.loads(record.read_text())
        if not missing.isdisjoint(package["files"]):
            missing.difference_update(package["files"])
            texts = Path(package["link"]["source"], "info/licenses")
            if not texts.exists():  # GCC's libraries
                texts = texts.parent.parent / "share/licenses"
            shutil.copytree(texts, licences / package["name"])
            rows.append((package["name"], package["version"],
                         package["license"], "conda-forge " + package["build"]))
            if "LGPL" in package["license"]:
                sources.append(add_recipe(
                    licences.parent, package["name"],
                    Path(package["link"]["source"], "info/recipe")))
    assert not missing, missing
    # GCC's exception and the LGPL only add to this text.
    shutil.copy(licences / "nettle/COPYINGv3", licences / "GPL-3.0")
    (licences.parent / "LIBRARIES").write_text(
        "".join("\t".join(row) + "\n" for row in sorted(rows)))
    (licences.parent / "SOURCES").write_text(
        "\n".join([SOURCES_HEAD, *sorted(sources)]))
    return " AND ".join(f"({name})" if " " in name else name for name in
                        sorted({"Apache-2.0", *(row[2] for row in rows)}))


def adapt_development_files(tree: Path) -> None:
    """The static library would need the host's copies of our libraries."""
    (tree / "lib/libacached.a").unlink()
    file = tree / "lib/pkgconfig/acached.pc"
    text = re.sub(r"Libs.private:.*\n", "", file.read_text())
    file.write_text(text.replace("/usr/local", "${pcfiledir}/../.."))


def add_installer(tree: Path) -> None:
    """It gets a list, because the bundle may be unpacked among other files.
    The libraries come before the program that needs them."""
    files = sorted((f for f in tree.glob("*/**/*") if f.is_file()),
                   key=lambda f: (f.parent != tree / "lib/acached", f))
    (tree / "share/acached/bundle-files").write_text(
        "".join(f"{f.relative_to(tree)}\n" for f in files))
    shutil.copy(TOP / "contrib/bundle/install-services", tree)


def write_archive(tree: Path, path: Path) -> None:
    def owned_by_root(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.uid = entry.gid = 0
        entry.uname = entry.gname = "root"
        entry.mode &= 0o755
        return entry

    with tarfile.open(path, "w:gz", compresslevel=6) as archive:
        archive.add(tree, NAME, filter=owned_by_root)


def wheel_metadata(tag: str, licence: str) -> dict[str, list[str]]:
    """The lines of the files in .dist-info, except RECORD."""
    metadata = ["Metadata-Version: 2.1", "Name: acached",
                "Version: " + PROJECT["version"],
                "Summary: " + PROJECT["description"],
                "License: " + licence,
                "Requires-Python: " + PROJECT["requires-python"]]
    for extra, needs in PROJECT["optional-dependencies"].items():
        metadata.append("Provides-Extra: " + extra)
        metadata += [f'Requires-Dist: {n}; extra == "{extra}"' for n in needs]
    points = ["[console_scripts]", "acached = acached.__main__:main"]
    for group, entries in PROJECT["entry-points"].items():
        points += [f"[{group}]", *map(" = ".join, entries.items())]
    return {"METADATA": metadata, "entry_points.txt": points,
            "WHEEL": ["Wheel-Version: 1.0", "Generator: acached",
                      "Root-Is-Purelib: false", "Tag: " + tag]}


def write_wheel(tree: Path, tag: str, licence: str, path: Path) -> None:
    places = {"acached": PYTHON / "src/acached", "acached/bundle": tree,
              NAME + ".data/data/share/man": tree / "share/man"}
    record = [NAME + ".dist-info/RECORD,,\n"]

    def add(name: str, data: bytes, mode: int = 0o100644) -> None:
        entry = zipfile.ZipInfo(name)
        entry.external_attr = mode << 16
        wheel.writestr(entry, data, zipfile.ZIP_DEFLATED)
        digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest())
        record.append(f"{name},sha256={digest.decode()[:-1]},{len(data)}\n")

    with zipfile.ZipFile(path, "w") as wheel:
        for place, top in places.items():
            for file in sorted(top.rglob("*")):
                if file.is_file() and not file.is_symlink() and \
                        file.suffix != ".pyc":
                    add(f"{place}/{file.relative_to(top)}", file.read_bytes(),
                        file.stat().st_mode)
        for name, lines in wheel_metadata(tag, licence).items():
            add(f"{NAME}.dist-info/{name}", "\n".join([*lines, ""]).encode())
        add(NAME + ".dist-info/RECORD", "".join(record).encode())


def main(tools: Path, tree: Path, glibc: str, out: Path) -> None:
    machine = os.uname().machine
    tag = f"py3-none-manylinux_{glibc.replace('.', '_')}_{machine}"
    archive = out / f"{NAME}-linux-{machine}.tar.gz"
    wheel = out / f"{NAME}-{tag}.whl"
    licence = add_licences(tree, tools,
                           add_libraries(tree, tools / "environment", glibc))
    adapt_development_files(tree)
    add_installer(tree)
    write_archive(tree, archive)
    write_wheel(tree, tag, licence, wheel)
    print(archive, wheel, sep="\n")


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3], Path(sys.argv[4]))
