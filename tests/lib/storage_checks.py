"""Helpers for tests that mount one of the real storages in storages/."""

import pathlib

WAIT_S = 60


def mounted(cluster, name, mount):
    cluster.fs("mount", "/" + name, *mount.words())
    return pathlib.Path(cluster.at(name))


def refusal(storage, status, code):
    """The fault by which the proxy says that in the storage's words."""
    status, headers, text = storage.refusal(status, code)
    return {"fault": "status", "status": status, "headers": headers,
            "body": text}


def outcome(action):
    """What it returns, or its errno."""
    try:
        return action()
    except OSError as e:
        return e.errno
