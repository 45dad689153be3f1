"""Helpers for tests that mount one of the real storages in storages/."""

import pathlib

WAIT_S = 60


def mounted(cluster, name, mount):
    cluster.fs("mount", "/" + name, *mount.words())
    return pathlib.Path(cluster.at(name))


def refusal(storage, status, code):
    """A proxy fault that returns this storage's equivalent of an S3 error."""
    status, headers, text = storage.refusal(status, code)
    return {"fault": "status", "status": status, "headers": headers,
            "body": text}


def outcome(action):
    """The result of `action()`, or the errno with which it fails."""
    try:
        return action()
    except OSError as e:
        return e.errno
