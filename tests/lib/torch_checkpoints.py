"""Saves and loads with torch.distributed.checkpoint.  Importing PyTorch is
slow, so one process executes all commands on its input, and answers each:

    save STEP DIRECTORY...   one rank for each view of the job's directory
    load DIRECTORY           verifies the step that `latest` names; prints it
    newest DIRECTORY         the same for the highest step, ignoring `latest`
"""

import multiprocessing
import os
import pathlib
import shutil
import sys
import tempfile

import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp


def model_at(step):
    generator = torch.Generator().manual_seed(step)
    # Each of two shards is a multipart upload.
    return {"layer%d" % i: torch.rand(1050, 1050, generator=generator)
            for i in range(4)}


def save_rank(step, views, rank, store):
    os.dup2(2, 1)  # Gloo prints messages.
    top = pathlib.Path(views[rank])
    dist.init_process_group("gloo", "file://" + store, rank=rank,
                            world_size=len(views))
    dcp.save(model_at(step), checkpoint_id=top / ("step%d" % step))
    if rank == 0:
        (top / "latest").write_text("step%d" % step)
        if step > 1:
            shutil.rmtree(top / ("step%d" % (step - 1)))
    dist.barrier()
    dist.destroy_process_group()


def save(step, *views):
    with tempfile.TemporaryDirectory() as scratch:
        ranks = [multiprocessing.get_context("fork").Process(
            target=save_rank, args=(int(step), views, rank, scratch + "/store"),
            daemon=True) for rank in range(len(views))]
        for rank in ranks:
            rank.start()
        for rank in ranks:
            rank.join()
            assert rank.exitcode == 0
    return "saved"


def load(top, name=None):
    name = name or pathlib.Path(top, "latest").read_text()
    model = model_at(0)
    dcp.load(model, checkpoint_id=pathlib.Path(top, name), no_dist=True)
    for key, tensor in model_at(int(name.removeprefix("step"))).items():
        assert torch.equal(model[key], tensor), key
    return name


def newest(top: str) -> str:
    return load(top, max(p.name for p in pathlib.Path(top).glob("step?")))


if __name__ == "__main__":
    for command, *words in map(str.split, sys.stdin):
        run = {"save": save, "load": load, "newest": newest}[command]
        print(run(*words), flush=True)
