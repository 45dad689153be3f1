"""A fake of Google's token services, on one port of 127.0.0.1.

It acts as the OAuth endpoint, the security token service, the service account
impersonation API, the metadata server and an external identity provider.
Because the storage emulator accepts any token, the fake is also a proxy in
front of the emulator that admits only the tokens it issued.
"""

import base64
import hashlib
import http.client
import http.server
import json
import secrets
import subprocess
import threading
import time
import urllib.parse

EMAIL = "reader@example.invalid"
URN = "urn:ietf:params:oauth:"
READ = "https://www.googleapis.com/auth/devstorage.read_only"
WRITE = "https://www.googleapis.com/auth/devstorage.read_write"
PLATFORM = "https://www.googleapis.com/auth/cloud-platform"
METADATA = "/computeMetadata/v1/instance/service-accounts/default/token"
USER = {"client_id": "our-client", "client_secret": "hush+client&secret",
        "refresh_token": "1//hush-refresh"}
CLIENT = "Basic " + base64.b64encode(
    "{client_id}:{client_secret}".format(**USER).encode()).decode()
WORKFORCE = "//iam.invalid/locations/global/workforcePools/p/providers/p"
TOKEN_PREFIX = "hush-token-"
# RFC 8017 puts this before a SHA-256 digest that is signed.
DIGEST_INFO = bytes.fromhex("003031300d060960864801650304020105000420")


def openssl(*words, text=""):
    return subprocess.run(["openssl", *words], input=text, text=True,
                          capture_output=True, check=True).stdout


def unpack(part):
    assert not set(part) & set("+/=")
    return base64.urlsafe_b64decode(part + "==")


class Handler(http.server.BaseHTTPRequestHandler):
    """A request that fails an assertion is rejected with status 400."""

    def do_GET(self):
        body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        if self.path.startswith("/storage/"):
            self.pass_on()
            return
        try:
            self.answer(200, self.issue(body.decode()))
        except (AssertionError, KeyError):
            self.answer(400, {"error": "invalid_grant",
                              "error_description": body.decode()})

    do_POST = do_GET

    def answer(self, status, body, fields=()):
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response_only(status)
        for field in fields or [("Content-Length", len(data))]:
            self.send_header(*field)
        self.end_headers()
        self.wfile.write(data)

    def bearer(self):
        """(identity, scope) of the request's token, or None."""
        kind, _, token = (self.headers["Authorization"] or "").partition(" ")
        return self.server.tokens.get(token) if kind == "Bearer" else None

    def pass_on(self):
        bearer = self.bearer()
        if not bearer:
            self.answer(401, {"error": {"message": "Invalid Credentials"}})
            return
        self.server.passed.append((bearer[0], self.path))
        storage = http.client.HTTPConnection("127.0.0.1", self.server.behind)
        storage.request("GET", self.path,
                        headers={**self.headers, "Connection": "close"})
        with storage.getresponse() as got:
            self.answer(got.status, got.read(), got.getheaders())

    def issue(self, body):
        fake = self.server
        if self.path == METADATA:
            assert self.headers["Metadata-Flavor"] == "Google"
            return fake.token("machine", READ)
        if self.path.startswith("/subject"):
            assert self.headers["Metadata"] == "True"
            return ({"value": fake.subject} if self.path.endswith(".json")
                    else fake.subject.encode())
        if self.path == "/impersonate":
            assert self.headers["Content-Type"] == "application/json"
            who, scope = self.bearer()
            assert (scope, json.loads(body)["scope"]) == (PLATFORM, [READ])
            token = fake.token(who + " impersonating", READ)
            return {"accessToken": token["access_token"]}
        assert self.headers["Content-Type"].endswith("form-urlencoded")
        return fake.grant(self.path, dict(urllib.parse.parse_qsl(body)),
                          self.headers["Authorization"])

    def log_message(self, *args):
        pass


class GoogleAuth(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, behind):
        super().__init__(("127.0.0.1", 0), Handler)
        self.behind = behind  # the emulator's port
        self.url = "http://127.0.0.1:%d" % self.server_port
        self.tokens = {}
        self.passed = []  # (identity, target) of each proxied request
        self.subject = "hush-subject"  # the external provider's token
        self.key_id = "first"  # Assertions with another key ID are rejected.
        self.key = openssl("genrsa", "2048")
        self.modulus = int(openssl("rsa", "-noout", "-modulus",
                                   text=self.key).partition("=")[2], 16)
        threading.Thread(target=self.serve_forever, args=[0.05],
                         daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()

    def token(self, who, scope):
        token = TOKEN_PREFIX + secrets.token_hex(500)
        self.tokens[token] = who, scope
        return {"access_token": token, "expires_in": 3599}

    def grant(self, path, form, client=None):
        if path == "/oauthtoken":
            assert client == CLIENT
            assert form == {"grant_type": "refresh_token",
                            "refresh_token": USER["refresh_token"]}
            return self.token("employee", PLATFORM)
        if path == "/sts":
            assert form["grant_type"] == URN + "grant-type:token-exchange"
            assert form["requested_token_type"] == \
                URN + "token-type:access_token"
            assert form["subject_token_type"] == URN + "token-type:jwt"
            assert form["subject_token"] == self.subject
            if form["audience"] == WORKFORCE:
                assert (client, json.loads(form.get("options", "{}"))) in (
                    (CLIENT, {}), (None, {"userProject": "ours"}))
                return self.token("employee", form["scope"])
            assert form["audience"] == "//our/pool"
            return self.token("workload", form["scope"])
        assert path == "/token"
        if form == {"grant_type": "refresh_token", **USER}:
            return self.token("user", PLATFORM)
        assert form["grant_type"] == URN + "grant-type:jwt-bearer"
        return self.token("account", self.claims(form["assertion"])["scope"])

    def claims(self, assertion):
        signed, _, signature = assertion.rpartition(".")
        digest = DIGEST_INFO + hashlib.sha256(signed.encode()).digest()
        number = int.from_bytes(unpack(signature), "big")
        assert pow(number, 65537, self.modulus).to_bytes(256, "big") == \
            b"\0\1" + digest.rjust(254, b"\xff")
        head, claims = (json.loads(unpack(p)) for p in signed.split("."))
        assert head == {"alg": "RS256", "typ": "JWT", "kid": self.key_id}
        assert claims["iss"] == EMAIL
        assert claims["scope"] in (READ, WRITE, PLATFORM)
        assert claims["aud"] == "https://oauth2.googleapis.com/token"
        assert claims["iat"] - 5 <= time.time() < claims["exp"] <= \
            claims["iat"] + 3600
        return claims

    # Credential files that point at this fake

    def account(self):
        return {"type": "service_account", "client_email": EMAIL,
                "private_key": self.key, "private_key_id": self.key_id,
                "token_uri": self.url + "/token"}

    def user(self):
        return {"type": "authorized_user", "token_uri": self.url + "/token",
                **USER}

    def workforce_user(self) -> dict[str, str]:
        return {"type": "external_account_authorized_user", **USER,
                "audience": WORKFORCE, "token_url": self.url + "/oauthtoken"}

    def workload(self, **source):
        return {"type": "external_account", "audience": "//our/pool",
                "subject_token_type": URN + "token-type:jwt",
                "token_url": self.url + "/sts", "credential_source": source}
