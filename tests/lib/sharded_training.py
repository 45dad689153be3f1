"""Trains on all ranks, saves a shard of each in ./data, and resumes from there.

With an argument, it hangs in the middle of the save of that step.
"""

import os
import signal
import sys
from pathlib import Path

import torch
import torch.distributed as dist

STEPS = 4


def number(*names: str) -> int:
    return next(int(os.environ[name]) for name in names if name in os.environ)


def main() -> None:
    rank = number("RANK", "OMPI_COMM_WORLD_RANK", "PMI_RANK")
    size = number("WORLD_SIZE", "OMPI_COMM_WORLD_SIZE", "PMI_SIZE")
    dist.init_process_group("gloo", rank=rank, world_size=size)
    done = max((int(p.name[4:]) for p in Path("data").glob("step*")), default=0)
    weights = torch.zeros(size * 1000)
    if done:
        weights = torch.cat([torch.load(f"data/step{done}/shard{n}")
                             for n in range(size)])
    print(f"resumed from {done}", flush=True)
    optimizer = torch.optim.SGD([weights.requires_grad_()], lr=0.25 / size)
    for step in range(done + 1, STEPS + 1):
        optimizer.zero_grad()
        ((weights - 1) ** 2).sum().backward()
        dist.all_reduce(weights.grad)
        optimizer.step()
        os.makedirs("data/tmp", exist_ok=True)
        torch.save(weights.detach().chunk(size)[rank].clone(),
                   f"data/tmp/shard{rank}")
        dist.barrier()
        if sys.argv[1:] == [str(step)]:
            print("paused", flush=True)
            signal.pause()
        if rank == 0:
            os.rename("data/tmp", f"data/step{step}")
        dist.barrier()
    assert torch.allclose(weights, torch.tensor(1 - 0.5 ** STEPS))


if __name__ == "__main__":
    main()
