"""A throwaway certificate authority for the tests of HTTPS."""

import os
import ssl
import subprocess

KEY = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes")


def openssl(*arguments):
    return subprocess.run(["openssl", *map(str, arguments)], check=True,
                          capture_output=True, stdin=subprocess.DEVNULL).stdout


class Authority:
    """A CA whose files are in the new directory `top`."""

    def __init__(self, top):
        os.makedirs(top)
        self.top = top
        self.file = os.path.join(top, "ca.pem")
        self.key = os.path.join(top, "ca.key")
        openssl("req", "-x509", *KEY, "-subj", "/CN=test CA", "-days", 2,
                "-addext", "keyUsage=keyCertSign",  # Python requires it.
                "-keyout", self.key, "-out", self.file)

    def issue(self, name, hosts="IP:127.0.0.1,DNS:localhost", days=1):
        """Returns a new directory with tls.crt and tls.key.  `name` is the
        certificate's common name."""
        at = os.path.join(self.top, name)
        os.mkdir(at)
        openssl("req", *KEY, "-subj", "/CN=" + name, "-addext",
                "subjectAltName=" + hosts, "-keyout", at + "/tls.key",
                "-out", at + "/request")
        openssl("x509", "-req", "-in", at + "/request", "-CA", self.file,
                "-CAkey", self.key, "-days", days, "-copy_extensions", "copy",
                "-out", at + "/tls.crt")
        return at

    def context(self):
        return ssl.create_default_context(cafile=self.file)


def settings(directory):
    """The arguments that make acached use the pair in this directory."""
    return ("--set", "http.cert-file=%s/tls.crt" % directory,
            "--set", "http.key-file=%s/tls.key" % directory)
