"""torch.distributed.checkpoint on two hosts, one of which vanishes while the
upload of its shard is held."""

import os
import subprocess
import time

import acached
import clients
import pytest
from fileio import put
from process import tied
from spot import SpotCluster

FILES = (".metadata", "__0_0.distcp", "__1_0.distcp")


@pytest.fixture(scope="module")
def torch():
    """torch(WORD...) runs a command of torch_checkpoints.py."""
    clients.skip_without("frameworks")
    process = subprocess.Popen(
        tied([clients.home("frameworks/env/bin/python"), "-P", "-Wignore",
              acached.TOP + "/tests/lib/torch_checkpoints.py"]),
        env=dict(os.environ, OMP_NUM_THREADS="1", GLOO_SOCKET_IFNAME="lo"),
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def command(*words):
        print(*words, file=process.stdin, flush=True)
        answer = process.stdout.readline().strip()
        assert answer, "PyTorch has failed"
        return answer

    yield command
    process.kill()
    process.wait()


def keys_of(step):
    return {"run/%s/%s" % (step, name) for name in FILES}


def check_bucket(bucket):
    keys = set(bucket.keys("run/"))
    assert keys_of(bucket.get("run/latest").decode()) <= keys
    assert "run/step2/.metadata" not in keys or keys_of("step2") <= keys


def download(bucket, top):
    for key in bucket.keys("run/"):
        (top / key).parent.mkdir(parents=True, exist_ok=True)
        put(top / key, bucket.get(key))
    return top / "run"


def lose_rank_1_of_step_2(spot, torch):
    """Returns the job's directory on the remaining host."""
    bucket, views = spot.bucket, [host.at("run") for host in spot.hosts]
    torch("save", 1, *views)
    spot.cluster.fs("persist", "/")
    bucket.check = lambda: check_bucket(bucket)
    bucket.hold(lambda path, _: "step2/__1_0" in path)
    torch("save", 2, *views)
    # Once a later file is stored, the job's changes have been due too.
    os.mkdir(spot.hosts[0].at("other"))
    put(spot.hosts[0].at("other", "result"), b"unrelated")
    spot.wait("another job's file is stored",
              lambda: bucket.held and bucket.get("other/result"))
    spot.wait("the other shard is uploaded", lambda: any(
        "step2/__0_0.distcp?partNumber=1" in line for line in bucket.history))
    time.sleep(3)  # It could be published meanwhile.
    assert bucket.get("run/latest") == b"step1"
    spot.lose(spot.hosts[1])
    return views[0]


def test_the_new_checkpoint_survives_by_default(
        cluster, s3_server, torch, tmp_path):
    with SpotCluster(cluster, s3_server, "bucket", 2) as spot:
        run = lose_rank_1_of_step_2(spot, torch)
        assert torch("load", run) == "step2"
        spot.wait("step 2 has replaced step 1", lambda: set(
            spot.bucket.keys("run/")) == {"run/latest", *keys_of("step2")})
        assert torch("load", download(spot.bucket, tmp_path)) == "step2"


def test_the_old_checkpoint_survives_with_one_replica(
        cluster, s3_server, torch, tmp_path):
    with SpotCluster(cluster, s3_server, "bucket", 2,
                     master=["--set=replication.durable=1"]) as spot:
        run = lose_rank_1_of_step_2(spot, torch)
        spot.wait_members()
        assert torch("load", download(spot.bucket, tmp_path / "1")) == "step1"
        cluster.fs("recover", "--force", "/run")
        assert torch("load", run) == "step1"

        torch("save", 2, run, run)
        cluster.fs("persist", "/")
        assert not spot.bucket.keys("run/step1/")
        assert torch("load", download(spot.bucket, tmp_path / "2")) == "step2"


@pytest.mark.full
def test_a_job_without_a_pointer_resumes_from_the_newest_directory(
        cluster, s3_server, torch, tmp_path) -> None:
    with SpotCluster(cluster, s3_server, "bucket", 2,
                     master=["--set=replication.durable=1"],
                     mount=["--option", "acached.recover=auto"]) as spot:
        run = lose_rank_1_of_step_2(spot, torch)
        spot.wait_members()
        assert torch("newest", download(spot.bucket, tmp_path / "1")) == "step1"
        cluster.admin("removeWorker", "--all-lost")
        spot.wait("the recovery", lambda: os.path.exists(run + "/step1") and
                  "recovery has dropped" in cluster.fs(
                      "persist", "/", check=False).stderr)
        cluster.fs("recover", "--force", "/run")  # acknowledges the loss
        assert torch("newest", run) == "step1"

        torch("save", 2, run, run)
        cluster.fs("persist", "/")
        assert torch("newest", download(spot.bucket, tmp_path / "2")) == "step2"
