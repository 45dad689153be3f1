"""One token with read-only and writable paths, nested both ways."""

import os
import pathlib
import subprocess

import joined

RIGHTS = ("--read-only-path=/data --path=/data/out --path=/team "
          "--read-only-path=/team/a/final --read-only-path=/team/b/later "
          "--path=/data/no/parent").split()

REFUSED = """
    echo x >data/f
    echo x >>data/f
    touch data/new
    touch data/f
    mkdir data/outer
    truncate -s 0 team/a/final/f
    chmod 777 team/a/final
    rm data/f
    ln data/f team/link
    ln team/f data/link
    ln -s f team/b
    mv data/f team/stolen
    mv team/f data/f
    mv team/a team/c
    mv team/a/final team/a/open
    mv -T team/d team/b
    acached fs mkdir -p /team/b/later/x
    acached fs mkdir -p /data/no/parent
    acached fs rm -R /team/a
    acached fs mv /team/f /data
    acached fs mv /team/d/later /team/a/final
    acached fs cp --force /team/f /data/f
    acached fs distributedCp /team/d /team/b
    acached fs distributedMv /team/a /team/c
    acached fs free /data
    acached fs free /team
    acached fs setWriteType /team must_cache
""".strip().splitlines()


def test_only_the_writable_paths_can_be_changed(cluster):
    storage = pathlib.Path(cluster.storage)
    files = dict.fromkeys(["data/f", "data/shared", "team/f", "team/a/final/f",
                           "team/d/later/f", "other/f"], "old\n")
    for name, text in files.items():
        (storage / name).parent.mkdir(parents=True, exist_ok=True)
        (storage / name).write_text(text)
    _, (admin,) = cluster.start_writable_nodes(1, 1)
    os.link(admin.mountpoint + "/data/shared", admin.mountpoint + "/team/mine")
    token = joined.token(cluster, "client", *RIGHTS)
    host = joined.mountpoint(cluster, "host", token, "-o", "writable")
    env = joined.env(
        cluster, ACACHED_TOKEN=token,
        PATH=os.path.dirname(cluster.program) + ":" + os.environ["PATH"])

    def shell(command):
        return subprocess.run(["bash", "-ec", command], cwd=host.mountpoint,
                              env=env, text=True, capture_output=True,
                              timeout=60, check=False)

    for command in REFUSED:
        p = shell(command)
        assert p.returncode and "read-only" in p.stderr.lower(), p
    p = shell("""ls; mkdir data/out team/b; cp data/f data/out/x
        mv data/out/x team/a/x; echo new >>team/a/x; rm team/f
        acached fs cp /team/a/final/f /data/out/y; echo new >team/mine""")
    assert (p.stdout.split()[:2], p.stderr) == (["data", "team"], "")
    assert "Read-only" in shell("mv data/out team/out").stderr
    cluster.fs("persist", "/")
    del files["team/f"]
    assert {str(f.relative_to(storage)): f.read_text()
            for f in storage.rglob("*") if f.is_file()} == {
        **files, "team/a/x": "old\nnew\n", "data/out/y": "old\n",
        "team/mine": "new\n", "data/shared": "new\n"}

    assert cluster.admin("identity list").stdout.endswith(
        "read-write /data/out /team /data/no/parent, "
        "read-only /data /team/a/final /team/b/later\n")
    assert "given with both" in cluster.admin(
        "token create --role=client --path=/a --read-only-path=/a/",
        check=False).stderr
    cluster.admin("fsck")
