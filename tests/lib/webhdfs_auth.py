"""Sends WebHDFS requests with credentials and reports the resulting user."""

import base64

import webhdfs
from webhdfs import WebHdfs, request


def basic(name, secret):
    return {"Authorization": "Basic " + base64.b64encode(
        ("%s:%s" % (name, secret)).encode()).decode()}


def ask(address, op, fields=None, path="/", **more):
    return request(webhdfs.METHODS.get(op, "GET"),
                   WebHdfs(address, None).url(op, path, **more), None, fields)


def user_of(address, fields=None, **more):
    """The user that the gateway authenticates, or (status, exception)."""
    answer = ask(address, "GETHOMEDIRECTORY", fields, **more)
    if answer.status != 200:
        return answer.status, answer.exception
    return answer.json["Path"].removeprefix("/user/")
