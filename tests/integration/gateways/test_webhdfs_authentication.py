"""WebHDFS authentication by user name, secret, delegation token and Kerberos,
with a real KDC and Hadoop's own client."""

import base64
import json
import os
import shutil
import tempfile
import types

import acached
import clients
import hadoop
import pytest
import quorum
import webhdfs
from acached import wait_for
from rgw import free_ports
from storages import HADOOP_JARS
from webhdfs import WebHdfs, request
from webhdfs_auth import ask, basic, user_of


def token_of(address, fields=None, **more):
    return ask(address, "GETDELEGATIONTOKEN", fields,
               **more).json["Token"]["urlString"]


def cookie_of(answer):
    return {"Cookie": answer.fields["Set-Cookie"].split(";")[0]}


def named(name):
    return {"user.name": name}


UNKNOWN = (401, "SecurityException")
DENIED = (403, "AccessControlException")
INVALID = (403, "InvalidToken")


@pytest.fixture(scope="module")
def two(program):
    """Two api processes of one cluster: `simple` trusts bare user names and
    `secret` does not.  `keys` holds each user's authentication headers."""
    c = acached.Cluster(tempfile.mkdtemp(prefix="ac-"), program)
    try:
        os.makedirs(c.storage)
        os.chmod(c.storage, 0o777)
        master = c.master_node("--set", "api.webhdfs=0",
                               "--set", "api.webhdfs-auth=simple")
        worker = c.worker_node("w", "--set", "api.webhdfs=0",
                               "--set", "api.webhdfs-auth=secret")
        c.wait_workers(1)
        c.fs("mount", "--writable", "/", "file://" + c.storage)
        keys = {name: basic(name, c.add_user(name, *more)["secret_key"])
                for name, *more in (
                    ["alice"], ["bob"], ["yarn"],
                    ["hue", "--uid", "0", "--rights", "read,write,admin"])}
        simple = master.ready["api.webhdfs"]
        WebHdfs(simple, "hue").call("MKDIRS", "/all", permission="777")
        yield types.SimpleNamespace(cluster=c, keys=keys, simple=simple,
                                    secret=worker.ready["api.webhdfs"],
                                    audit=worker.state + "/audit/api.jsonl")
    finally:
        c.remove()


def test_a_bare_name_counts_in_simple_mode_only(two):
    assert user_of(two.simple, **named("alice")) == "alice"
    assert user_of(two.secret, **named("alice")) == UNKNOWN
    for address in (two.simple, two.secret):
        answer = ask(address, "LISTSTATUS")
        assert answer.status == 401
        assert answer.fields["WWW-Authenticate"].startswith("Basic ")


def user_seen_by(uid, address, name):
    """Like user_of(), but with a socket of the account `uid`."""
    os.seteuid(uid)
    try:
        return user_of(address, **named(name))
    finally:
        os.seteuid(0)


@pytest.mark.parametrize("listen, host", [
    ("127.0.0.1", "127.0.0.1"), ("[::1]", "[::1]"),
    ("0.0.0.0", "[::ffff:127.0.0.1]")])
def test_by_default_a_name_counts_from_its_own_account(clusters, listen, host):
    if os.geteuid():
        pytest.skip("needs root")
    c = clusters()
    master = c.master_node("--set", f"api.webhdfs={listen}:0",
                           "--set", "http.plain=api.webhdfs")
    c.add_user("ada", "--uid", "4401")
    c.add_user("boss", "--uid", "0")
    address = host + ":" + master.ready["api.webhdfs"].rpartition(":")[2]
    assert user_seen_by(0, address, "ada") == "ada"
    assert user_seen_by(4401, address, "ada") == "ada"
    assert user_seen_by(4402, address, "ada") == DENIED
    assert user_seen_by(4401, address, "boss") == DENIED
    assert user_of(address, {"Host": "a.example"}, **named("ada")) == DENIED


def test_by_default_a_login_without_proof_does_not_count(two):
    worker = two.cluster.worker_node("local", "--set", "api.webhdfs=0")
    local = worker.ready["api.webhdfs"]
    cookie = cookie_of(ask(two.simple, "LISTSTATUS", **named("bob")))
    assert user_of(local, cookie) == UNKNOWN
    token = token_of(two.simple, None, **named("bob"))
    assert user_of(local, delegation=token) == INVALID
    cookie = cookie_of(ask(local, "LISTSTATUS", **named("bob")))
    assert user_of(local, cookie) == user_of(two.secret, cookie) == "bob"
    worker.kill()


def test_an_unknown_user_gets_the_fix_and_works_once_added(two):
    answer = ask(two.simple, "LISTSTATUS", **named("carol"))
    assert (answer.status, answer.exception) == DENIED
    assert "acached admin user add carol" in answer.message
    two.cluster.add_user("carol")
    assert user_of(two.simple, **named("carol")) == "carol"


def test_a_secret_goes_with_the_name_or_the_access_key(two):
    dave = two.cluster.add_user("dave")
    for word in ("dave", dave["access_key"]):
        assert user_of(two.secret, basic(word, dave["secret_key"])) == "dave"
    for fields in (basic("dave", dave["secret_key"][:-1]), basic("dave", ""),
                   basic("alice", dave["secret_key"]), basic("", ""),
                   {"Authorization": "Basic !"}):
        # A trusted bare name does not override a wrong secret.
        assert user_of(two.simple, fields, **named("dave")) == UNKNOWN


def test_only_an_admin_may_impersonate_users(two):
    assert user_of(two.secret, two.keys["hue"], doas="bob") == "bob"
    assert user_of(two.simple, doAs="bob", **named("hue")) == "bob"
    assert user_of(two.secret, two.keys["hue"], doas="nobody-at-all") == DENIED
    assert user_of(two.secret, two.keys["alice"], doas="alice") == "alice"
    answer = ask(two.secret, "LISTSTATUS", two.keys["alice"], doas="hue")
    assert (answer.status, answer.exception) == DENIED
    assert answer.message.startswith(
        "User: alice is not allowed to impersonate hue")
    token = token_of(two.secret, two.keys["hue"])
    assert user_of(two.secret, delegation=token, doas="bob") == DENIED
    token = token_of(two.secret, two.keys["hue"], doas="bob")
    assert user_of(two.secret, delegation=token) == "bob"


def test_a_cookie_is_only_as_strong_as_its_login(two):
    by_name = cookie_of(request("OPTIONS", WebHdfs(two.simple, "bob").url(
        "GETFILESTATUS", "/")))
    assert user_of(two.simple, by_name) == "bob"
    assert user_of(two.secret, by_name) == UNKNOWN
    by_secret = cookie_of(ask(two.secret, "LISTSTATUS", two.keys["bob"]))
    assert user_of(two.simple, by_secret) == user_of(two.secret,
                                                     by_secret) == "bob"
    assert user_of(two.secret,
                   {"Cookie": "a=b; " + by_secret["Cookie"]}) == "bob"
    for old, new in (("bob", "hue"), ("&e=", "&e=9"), ("&s=", "&s=A"),
                     ("&s=", "&"), ("u=bob", "u=")):
        assert user_of(two.secret, {"Cookie": by_secret["Cookie"].replace(
            old, new)}) == UNKNOWN


def test_a_redirect_is_valid_everywhere_and_is_not_journaled(two):
    WebHdfs(two.simple, "alice").put("/all/f", b"hers", permission="600")

    def tokens():
        return two.cluster.admin("journal", "dump").stdout.count('"token"')
    before = tokens()
    url = ask(two.secret, "OPEN", two.keys["alice"], "/all/f").fields[
        "Location"]
    query = url.partition("/webhdfs/")[2]
    for address in (two.simple, two.secret, two.secret):
        assert request("GET", "http://%s/webhdfs/%s" % (
            address, query)).body == b"hers"
    assert tokens() == before


@pytest.mark.parametrize("by_token", [False, True])
def test_a_redirect_is_valid_only_for_its_operation_and_path(two, by_token):
    keys = two.keys["alice"]
    if by_token:
        keys = {"X-Hadoop-Delegation-Token": token_of(two.secret, keys)}
    for path in ("/all/one", "/all/one2"):
        WebHdfs(two.simple, "alice").put(path, b"hers", overwrite="true")

    def second(first, op, path="/all/one"):
        url = ask(two.secret, first, keys, "/all/one",
                  overwrite="true").fields["Location"]
        return ask(two.secret, op, path=path, data="true", offset=1,
                   delegation=url.partition("delegation=")[2])
    assert second("OPEN", "OPEN").body == b"ers"
    assert second("CREATE", "APPEND").status == 200
    for wrong in (("OPEN", "OPEN", "/all/one2"), ("OPEN", "APPEND"),
                  ("OPEN", "DELETE"), ("CREATE", "OPEN"),
                  ("CREATE", "CREATE", "/all/three"),
                  ("OPEN", "GETDELEGATIONTOKEN")):
        assert second(*wrong).status == 403, wrong


def test_a_token_from_a_bare_name_is_valid_in_simple_mode_only(two):
    cookie = cookie_of(ask(two.simple, "LISTSTATUS", **named("bob")))
    for token in (token_of(two.simple, **named("bob")),
                  token_of(two.simple, cookie),
                  token_of(two.simple, doas="bob", **named("hue"))):
        assert user_of(two.secret, delegation=token) == INVALID
        assert user_of(two.simple, delegation=token) == "bob"
    cookie = cookie_of(ask(two.simple, "LISTSTATUS", two.keys["bob"]))
    for fields in (two.keys["bob"], cookie):
        assert user_of(two.secret, delegation=token_of(two.simple,
                                                       fields)) == "bob"


def test_a_redirect_from_simple_mode_is_valid_in_simple_mode_only(two):
    WebHdfs(two.simple, "bob").put("/all/his", b"his", permission="600")
    token = token_of(two.simple, **named("bob"))
    for login in (named("bob"), {"delegation": token},
                  named("hue") | {"doas": "bob"}):
        for op in ("OPEN", "APPEND"):
            url = ask(two.simple, op, path="/all/his", **login).fields[
                "Location"]
            for data in ("true", "false"):
                answer = ask(two.secret, op, path="/all/his", data=data,
                             delegation=url.partition("delegation=")[2])
                assert answer.status == 403
                assert "does not verify user names" in answer.message
            assert url.startswith("http://%s/" % two.simple)


def test_a_page_of_another_site_needs_a_token(two):
    token = token_of(two.secret, two.keys["bob"])
    for page in ({"Origin": "http://elsewhere.invalid"}, {"Origin": "null"},
                 {"Sec-Fetch-Site": "cross-site"},
                 {"Sec-Fetch-Site": "same-site"}):
        assert user_of(two.simple, page, **named("bob")) == DENIED
        assert user_of(two.secret, page | two.keys["bob"]) == DENIED
        assert user_of(two.secret, page, delegation=token) == "bob"
    assert user_of(two.simple, {"Sec-Fetch-Site": "none"},
                   **named("bob")) == "bob"


def test_on_loopback_no_bare_name_counts_under_a_foreign_domain(two):
    for host in ("other.invalid:1", "127.0.0.1.invalid", "localhost.invalid"):
        assert user_of(two.simple, {"Host": host}, **named("bob")) == DENIED
        assert user_of(two.simple, {"Host": host} | two.keys["bob"]) == "bob"
    for host in ("localhost:1", "a.localhost", "[::1]:1", "127.0.0.2:1",
                 "node1:1", os.uname().nodename):
        assert user_of(two.simple, {"Host": host}, **named("bob")) == "bob"


def test_the_audit_log_names_the_impersonating_user(two):
    url = ask(two.secret, "CREATE", two.keys["hue"], "/all/for",
              doas="bob").fields["Location"]
    assert request("PUT", url, b"his").status == 201
    ask(two.secret, "DELETE", two.keys["alice"], "/all/for", doas="bob")

    def reported():
        with open(two.audit) as f:
            lines = map(json.loads, f.read().split("\n")[:-1])
        return {(x.get("user"), x.get("claimed"), x.get("agent"), x["status"])
                for x in lines}

    wait_for(
        "three lines", lambda: os.path.exists(two.audit) and reported() >= {
            ("bob", None, "hue", 307), ("bob", None, "hue", 201),
            (None, "bob", "alice", 403)})


def test_a_token_is_renewed_by_its_renewer_and_ends_everywhere(two):
    token = token_of(two.secret, two.keys["alice"], renewer="yarn/rm@REALM")
    other = token_of(two.secret, two.keys["alice"])
    assert user_of(two.simple, delegation=token) == "alice"
    assert user_of(two.secret, {"X-Hadoop-Delegation-Token": token}) == "alice"
    url = ask(two.secret, "CREATE", path="/all/t", delegation=token).fields[
        "Location"]

    def change(op, name):
        return ask(two.secret, op + "DELEGATIONTOKEN", two.keys[name],
                   token=token)
    assert change("RENEW", "alice").exception == DENIED[1]
    assert change("RENEW", "yarn").json["long"] > 0
    assert change("CANCEL", "bob").exception == DENIED[1]
    assert change("CANCEL", "alice").status == 200
    assert user_of(two.secret, delegation=token) == INVALID
    wait_for("the other process refuses it",
             lambda: user_of(two.simple, delegation=token) == INVALID, 10)
    assert request("PUT", url, b"late").exception == INVALID[1]
    assert change("RENEW", "yarn").exception == INVALID[1]
    assert user_of(two.simple, delegation=other) == "alice"


def test_a_token_that_was_changed_or_cut_is_refused(two):
    token = token_of(two.secret, two.keys["bob"])
    raw = base64.urlsafe_b64decode(token + "==")
    for wrong in (raw.replace(b"bob", b"hue"), raw[:20], b"\xff", b"\0\0\0\0"):
        assert user_of(two.simple, delegation=base64.urlsafe_b64encode(wrong),
                       **named("bob")) == INVALID
    assert ask(two.secret, "GETDELEGATIONTOKEN", delegation=token).status == 403
    assert ask(two.secret, "RENEWDELEGATIONTOKEN", delegation=token,
               token=token).status == 403
    assert ask(two.secret, "RENEWDELEGATIONTOKEN",
               two.keys["bob"]).status == 400
    assert ask(two.secret, "GETDELEGATIONTOKEN", two.keys["bob"],
               renewer="x" * 65).status == 400


@pytest.mark.parametrize("verb", ["rotate", "remove"])
def test_key_rotation_or_removal_revokes_all_tokens_and_cookies(two, verb):
    keys = basic(verb, two.cluster.add_user(verb)["secret_key"])
    token = token_of(two.secret, keys)
    answer = ask(two.secret, "CREATE", keys, "/all/" + verb)
    cookie = cookie_of(answer)
    passed = answer.fields["Location"].partition("delegation=")[2]
    WebHdfs(two.simple, verb).put("/all/" + verb, b"")

    def seen():
        return [user_of(two.secret, keys), user_of(two.secret, cookie),
                user_of(two.simple, delegation=token),
                ask(two.simple, "APPEND", path="/all/" + verb,
                    delegation=passed).status]
    assert seen() == [verb, verb, verb, 307]
    two.cluster.admin("user", verb, verb)
    if verb == "remove":
        two.cluster.add_user(verb, "--uid", "0")
    # A token requested right afterwards is based on the new keys.
    fresh = token_of(two.simple, **named(verb))
    wait_for("all are refused",
             lambda: seen() == [UNKNOWN, UNKNOWN, INVALID, 403], 10)
    assert user_of(two.simple, delegation=fresh) == verb


def test_changed_rights_and_groups_take_effect(two):
    two.cluster.add_user("erin")
    erin, hue = WebHdfs(two.simple, "erin"), WebHdfs(two.simple, "hue")
    hue.put("/all/team", b"ours", permission="640")
    hue.call("SETOWNER", "/all/team", owner="bob", group="4242")
    status = erin.status("/all/team")
    assert (status["owner"], status["group"]) == ("bob", "4242")
    assert erin.ask("OPEN", "/all/team").status == 403
    two.cluster.admin("user", "set", "erin", "--groups", "4242",
                      "--rights", "read")
    wait_for("she reads", lambda: erin.ask("OPEN", "/all/team").body == b"ours",
             10)
    assert erin.ask("MKDIRS", "/all/hers").status == 403
    hue.call("SETOWNER", "/all/team", owner="daemon", group="daemon")
    status = erin.status("/all/team")
    assert (status["owner"], status["group"]) == ("daemon", "daemon")


def test_tokens_outlive_the_leader_and_expire_by_its_clock(clusters):
    c = clusters()
    masters = quorum.Masters(c).start_all()
    masters.run("admin", "user", "add", "alice")
    masters.run("admin", "fsck")
    lasting, brief = (c.worker_node(
        "w" + life, "--set", "api.webhdfs=0", "--set",
        "api.webhdfs-token-life=" + life).ready["api.webhdfs"]
        for life in ("1h", "1s"))
    kept, cancelled = (token_of(lasting, **named("alice")) for _ in range(2))
    short = token_of(brief, **named("alice"))
    assert ask(brief, "CANCELDELEGATIONTOKEN", token=cancelled,
               **named("alice")).status == 200
    masters[masters.leader()].kill()
    assert user_of(brief, delegation=kept) == "alice"
    assert user_of(lasting, delegation=cancelled) == INVALID
    wait_for("it expires",
             lambda: user_of(lasting, delegation=short) == INVALID, 10)
    assert token_of(lasting, **named("alice")) != kept
    for node in masters.nodes.values():
        if node.started in c.started:
            node.kill()
    assert user_of(lasting, **named("alice")) == "alice"


@pytest.mark.parametrize("settings, reported", [
    (["api.webhdfs-auth=kerberos"], "needs api.webhdfs-keytab"),
    (["api.webhdfs-keytab=/dev/null"], "api.webhdfs-auth=kerberos"),
    (["api.webhdfs-token-life=0"], "api.webhdfs-token-life")])
def test_invalid_settings_fail_the_start(clusters, settings, reported):
    c = clusters()
    p = c.run("--role=master", "--state", c.state, "--set", "api.webhdfs=0",
              *(w for s in settings for w in ("--set", s)), check=False)
    assert p.returncode != 0
    assert reported in p.stderr.splitlines()[-1]


@pytest.mark.parametrize("address, mode, warns", [
    ("0", "simple", False), ("0.0.0.0:0", "simple", True),
    ("0.0.0.0:0", "secret", False)])
def test_trusting_names_beyond_loopback_logs_a_warning(
        clusters, address, mode, warns):
    c = clusters()
    c.master_node("--set", "api.webhdfs=" + address,
                  "--set", "http.plain=api.webhdfs",
                  "--set", "api.webhdfs-auth=" + mode)
    c.stop()
    assert ("does not verify user names" in c.log_text()) == warns


# Kerberos, and Hadoop's client

class Realm(hadoop.SecureHadoop):
    """Runs only the KDC, and Hadoop's programs as clients."""

    def configure(self, authentication):
        os.makedirs(self.conf)
        (self.conf / "log4j.properties").write_text(hadoop.LOG4J)
        hadoop.write_site(self.conf / "core-site.xml", {
            "hadoop.security.authentication": authentication})

    def start(self):
        self.configure("kerberos")
        self.start_kdc()

    def log_in(self, name):
        self.run("kinit", "-kt", self.keytab(name.split("/")[0]), name)

    def client(self, main, *args):
        argv = self.java("", *args)
        argv[argv.index(hadoop.PACKAGE)] = "org.apache.hadoop." + main
        argv[argv.index("-cp") + 1] += ":%s/*" % clients.home("hadoop_tools")
        return self.run(*argv)

    def curl(self, url, *more):
        """Returns the status, and the headers and body of the last reply."""
        out = self.run("curl", "-sS", "--noproxy", "*", "--negotiate", "-u",
                       ":", "-D", "fields", "-w", "%{http_code}", *more, url)
        return (int(out[-3:]),
                (self.dir / "fields").read_text().split("\n\n")[-2], out[:-3])


@pytest.fixture(scope="module")
def realm(program):
    for need in ("krb5kdc", "kadmin.local", "kinit", "curl"):
        if not shutil.which(need):
            pytest.skip("no %s (contrib/install-deps --test)" % need)
    c = acached.Cluster(tempfile.mkdtemp(prefix="ac-"), program)
    r = Realm(os.path.join(c.dir, "realm"))
    try:
        r.start()
        plain_env = c.env
        c.env = lambda **more: plain_env(
            KRB5_CONFIG=r.krb5_conf, KRB5RCACHEDIR=str(r.dir), **more)
        fs = webhdfs.start(c, "--set", "api.webhdfs-auth=kerberos", "--set",
                           "api.webhdfs-keytab=%s" % r.keytab("HTTP"))
        r.cluster = c
        r.gateway = fs.address.replace("127.0.0.1", "localhost")
        r.alice = basic("alice", c.add_user("alice")["secret_key"])
        r.log_in("hdfs/localhost")
        assert r.curl(WebHdfs(r.gateway, None).url(
            "MKDIRS", "/all", permission="777"), "-X", "PUT")[0] == 200
        yield r
    finally:
        r.stop()
        c.remove()


@pytest.fixture
def java():
    if not shutil.which("java") or not os.path.exists(HADOOP_JARS):
        pytest.skip("no Hadoop (contrib/install-deps --test)")


def test_acached_answers_the_gateways_kerberos_challenge(realm):
    realm.log_in("alice")
    realm.cluster.fs("mount", "/again", "webhdfs://%s/all" % realm.gateway,
                     "--option", "hdfs.ticket-cache=%s/tickets" % realm.dir)
    realm.cluster.fs("unmount", "/again")


def test_a_principal_maps_to_the_user_of_its_first_component(realm):
    url = WebHdfs(realm.gateway, "hdfs").url("GETHOMEDIRECTORY", "/")
    answer = request("GET", url)
    assert answer.status == 401
    assert answer.fields["WWW-Authenticate"] == "Negotiate"
    realm.log_in("alice")
    status, fields, body = realm.curl(url)
    assert (status, json.loads(body)) == (200, {"Path": "/user/alice"})
    assert "WWW-Authenticate: Negotiate " in fields
    cookie = fields.partition("Set-Cookie: ")[2].partition(";")[0]
    assert "t=kerberos" in cookie
    assert user_of(realm.gateway, {"Cookie": cookie}) == "alice"
    assert user_of(realm.gateway, realm.alice) == "alice"
    realm.log_in("bob")
    status, _, body = realm.curl(url)
    assert status == 403 and "acached admin user add bob" in body


def test_invalid_and_replayed_tickets_are_refused(realm):
    for wrong in ("!", "AAAA", "YIIC" * 500):
        assert user_of(realm.gateway,
                       {"Authorization": "Negotiate " + wrong}) == UNKNOWN
    realm.log_in("alice")
    realm.curl(WebHdfs(realm.gateway, None).url("GETHOMEDIRECTORY", "/"),
               "-v", "--stderr", "told")
    used = (realm.dir / "told").read_text().partition(
        "> Authorization: ")[2].splitlines()[0]
    assert user_of(realm.gateway, {"Authorization": used}) == UNKNOWN


def test_the_same_name_in_a_trusted_realm_is_refused(realm):
    conf, (port,) = realm.dir / "krb5.conf", free_ports(1)
    os.mkdir(realm.dir / "other")
    conf.write_text(conf.read_text() + "[realms]" + hadoop.KRB5.format(
        realm="OTHER", port=port, dir=realm.dir / "other").partition(
            "[realms]")[2] + "[domain_realm]\nlocalhost = %s\n" % hadoop.REALM)
    password = os.urandom(8).hex()
    trust = "addprinc -pw %s krbtgt/%s@OTHER\n" % (password, hadoop.REALM)
    realm.run("kdb5_util", "-r", "OTHER", "create", "-s", "-P", password)
    realm.run("kadmin.local", text=trust)
    realm.run("kadmin.local", "-r", "OTHER", text=trust + (
        "addprinc -randkey alice@OTHER\nktadd -k other.keytab alice@OTHER\n"))
    realm.spawn("other", ["krb5kdc", "-n", "-r", "OTHER"])
    realm.insist("the other KDC", lambda: realm.run(
        "kinit", "-kt", "other.keytab", "alice@OTHER"))
    status, _, body = realm.curl(
        WebHdfs(realm.gateway, None).url("GETHOMEDIRECTORY", "/"))
    assert status == 401 and "alice@OTHER is not in the realm" in body


def test_a_keytab_without_the_service_fails_the_start(realm, clusters):
    c = clusters()
    p = c.run("--role=master", "--state", c.state, "--set", "api.webhdfs=0",
              "--set", "api.webhdfs-auth=kerberos", "--set",
              "api.webhdfs-keytab=%s" % realm.keytab("alice"), check=False,
              env=c.env(KRB5_CONFIG=realm.krb5_conf))
    assert ("must contain keys for the principal HTTP/HOST" in
            p.stderr.splitlines()[-1])


def test_hadoop_logs_in_by_kerberos_and_works_by_tokens(realm, java):
    uri = "webhdfs://" + realm.gateway
    (realm.dir / "f").write_text("by a ticket")
    realm.log_in("alice")
    realm.client("fs.FsShell", "-put", "f", uri + "/all/f")
    assert ask(realm.gateway, "GETFILESTATUS", realm.alice, "/all/f").json[
        "FileStatus"]["owner"] == "alice"

    fetch = "hdfs.tools.DelegationTokenFetcher"
    realm.client(fetch, "--webservice", "http://" + realm.gateway, "--renewer",
                 "alice", "token")
    realm.run("kdestroy")
    realm.env["HADOOP_TOKEN_FILE_LOCATION"] = str(realm.dir / "token")
    try:
        assert realm.client("fs.FsShell", "-cat", uri + "/all/f").endswith(
            "by a ticket")
    finally:
        del realm.env["HADOOP_TOKEN_FILE_LOCATION"]
    realm.log_in("alice")
    realm.client(fetch, "--renew", "token")
    realm.client(fetch, "--cancel", "token")
    with pytest.raises(hadoop.Refused, match="InvalidToken"):
        realm.client(fetch, "--renew", "token")


def test_the_client_of_httpfs_logs_in_by_kerberos(realm, java):
    clients.skip_without("hadoop_tools")
    (realm.dir / "g").write_text("by a cookie")
    realm.log_in("alice")
    realm.client("fs.FsShell", "-Dfs.webhdfs.impl=org.apache.hadoop.fs.http."
                 "client.HttpFSFileSystem", "-put", "-d", "g",
                 "webhdfs://%s/all/g" % realm.gateway)
    assert ask(realm.gateway, "GETFILESTATUS", realm.alice, "/all/g").json[
        "FileStatus"]["owner"] == "alice"


def test_hadoop_without_kerberos_authenticates_with_a_token(
        two, tmp_path, java):
    WebHdfs(two.simple, "bob").put("/all/delegated", b"by a token",
                                   permission="600")
    client = Realm(tmp_path)
    client.configure("simple")
    client.env["HADOOP_TOKEN"] = token_of(two.secret, two.keys["bob"])
    assert client.client("fs.FsShell", "-cat", "webhdfs://%s/all/delegated" %
                         two.secret).endswith("by a token")
