"""hf:// with a real model.  It needs a network, which tests/run has not."""

import hashlib
import os
import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "..", "lib"))

import acached  # noqa: E402
import clients  # noqa: E402

MODEL = "sentence-transformers/all-MiniLM-L6-v2"


def check_hashes(top, commit):
    with clients.Client("frameworks") as c:
        hashes = c.run("""
            from huggingface_hub import list_repo_tree
            result = {f.path: f.lfs.sha256 if f.lfs else f.blob_id for f in
                      list_repo_tree(model, revision=commit, recursive=True)
                      if hasattr(f, "blob_id")}
            """, model=MODEL, commit=commit)
        files = {str(p.relative_to(top)): p for p in top.rglob("*")
                 if p.is_file()}
        assert set(files) == set(hashes)
        for name, path in files.items():
            data = path.read_bytes()
            assert hashes[name] in (
                hashlib.sha256(data).hexdigest(),
                hashlib.sha1(b"blob %d\0" % len(data) + data).hexdigest()), name
        print(len(files), "files have the Hub's hash")
        assert c.run("""
            from transformers import AutoModel, AutoTokenizer
            ids = AutoTokenizer.from_pretrained(top)("hi", return_tensors="pt")
            result = AutoModel.from_pretrained(top)(**ids)[0].shape
            """, 600, top=top) == [1, 3, 384]


def test_every_file_has_the_hash_of_the_hub():
    cluster = acached.Cluster(tempfile.mkdtemp())
    try:
        mounted = cluster.start().fs_json("mount", "/m", "hf://" + MODEL)
        check_hashes(pathlib.Path(cluster.at("m")), mounted["commit"])
    finally:
        cluster.remove()


def test_example():
    clients.skip_without("frameworks")
    out = subprocess.check_output(
        [os.path.join(acached.TOP, "examples/hub"), MODEL], text=True,
        timeout=900, env=os.environ | {
            "PATH": os.path.dirname(acached.binary()) + ":" +
            os.environ["PATH"],
            "PYTHON": clients.home("frameworks/env/bin/python")})
    print(out)
    assert out.count("loaded 90,") == 3
    assert 90e6 < int(out.split()[-1].replace(",", "")) < 92e6
