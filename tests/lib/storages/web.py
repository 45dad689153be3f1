"""Test servers for HTTP and WebDAV storages: nginx, Apache and lighttpd.

Each serves one directory in several modes, selected by the first component of
the URL's path.  /plain has index pages and, except on lighttpd, WebDAV; /locked
also requires a password; /whole does not support range requests.
"""

import base64
import hashlib
import itertools
import os
import pathlib
import subprocess
import time
import urllib.parse

from rgw import free_ports
from storages import Mount, Storage

USER, PASSWORD, TOKEN = "reader", "open-sesame-4711", "bearer-of-news-0815"
LOGIN = {"http.user": USER, "http.password": PASSWORD}
DAV_EXT = "/usr/lib/nginx/modules/ngx_http_dav_ext_module.so"

NGINX = """
load_module %(dav_ext)s;
daemon off;
master_process off;
pid nginx.pid;
events { worker_connections 2048; }
http {
    log_format short "$request_method $uri $status $body_bytes_sent";
    access_log access.log short;
    client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp;
    uwsgi_temp_path tmp; scgi_temp_path tmp;
    sendfile on;
    gzip on;
    gzip_types *;
    server {
        listen 127.0.0.1:%(port)d;
        listen 127.0.0.1:%(tls_port)d ssl;
        ssl_certificate cert.pem;
        ssl_certificate_key key.pem;
        root www;
        autoindex on;
        autoindex_exact_size off;
        dav_ext_methods PROPFIND;
        location /locked/ { auth_basic x; auth_basic_user_file users; }
        location /token/ {
            if ($http_authorization != "Bearer %(token)s") { return 401; }
        }
        location /whole/ { max_ranges 0; }
        location /json/ { autoindex_format json; }
        location /closed/ { autoindex off; dav_ext_methods off; }
        location /bare/ { etag off; add_header Last-Modified ""; }
        location /signed/ {
            if ($request_method != GET) { return 403; }
            if ($args != "sig=a%%2Fb") { return 403; }
            if ($http_authorization) { return 400; }
        }
        location ~ ^/moved/(.*) {
            return 302 https://127.0.0.1:%(tls_port)d/signed/$1?sig=a%%2Fb;
        }
        location ~ ^/down/(.*) {
            return 302 http://127.0.0.1:%(port)d/plain/$1;
        }
    }
}
"""

APACHE = "".join(
    "LoadModule %s_module /usr/lib/apache2/modules/mod_%s.so\n" % (name, name)
    for name in ("mpm_event", "authn_core", "authn_file", "authz_core",
                 "authz_user", "auth_basic", "autoindex", "dir", "dav",
                 "dav_fs")) + """
ServerName 127.0.0.1
Listen 127.0.0.1:%(port)d
User nobody
Group nogroup
PidFile apache.pid
DefaultRuntimeDir .
ErrorLog error.log
StartServers 1
# A process whose threads are all busy would close kept connections.
ThreadLimit 512
ThreadsPerChild 512
MaxRequestWorkers 512
MaxKeepAliveRequests 0
DocumentRoot %(dir)s/www
<Directory %(dir)s/www>
    Options Indexes FollowSymLinks
    Dav On
</Directory>
<Location /plain>
    IndexOptions FancyIndexing HTMLTable IconsAreLinks
</Location>
<Location /whole>
    MaxRanges none
</Location>
<Location /locked>
    AuthType Basic
    AuthName x
    AuthUserFile users
    Require valid-user
</Location>
"""

LIGHTTPD = """
server.bind = "127.0.0.1"
server.port = %(port)d
server.document-root = "%(dir)s/www"
server.stat-cache-engine = "disable"
server.modules = ("mod_auth", "mod_authn_file")
mimetype.assign = ("" => "application/octet-stream")
dir-listing.activate = "enable"
auth.backend = "htpasswd"
auth.backend.htpasswd.userfile = "%(dir)s/users"
auth.require = ("/locked/" => (
    "method" => "basic", "realm" => "x", "require" => "valid-user"))
$HTTP["url"] =^ "/whole/" { server.range-requests = "disable" }
"""

NO_CHECKSUMS = "web servers send no checksums"


class Web(Storage):
    prefix = "http"
    scheme = "http"
    page = None  # The driver paginates by itself; see test_http_storage.py.
    diagnoses = {"ExpiredToken": "http.password", "AccessDenied": "may read",
                 "NoSuchBucket": "check its URL"}
    faults_left_out = {
        "corrupt bytes with an MD5, once": NO_CHECKSUMS,
        "corrupt bytes with an MD5, always": NO_CHECKSUMS,
        "corrupt bytes with a CRC32C, once": NO_CHECKSUMS,
        "the bucket was deleted":
            "its root is gone too; see test_http_storage.py"}

    program = None  # the command line, without the configuration file
    configuration = None
    server_header = None

    def __init__(self, path):
        super().__init__(path)
        self.top = pathlib.Path(path)
        self.files = self.top / "files"
        self.tls_port = None
        self.times = itertools.count(int(time.time()) - 1000000)

    def start(self):
        self.port, self.tls_port = free_ports(2)
        self.files.mkdir()
        (self.top / "www").mkdir()
        for way in ("plain", "locked", "token", "whole", "json", "closed",
                    "bare", "signed"):
            (self.top / "www" / way).symlink_to(self.files)
        (self.top / "users").write_text("%s:{SHA}%s\n" % (
            USER, base64.b64encode(
                hashlib.sha1(PASSWORD.encode()).digest()).decode()))
        (self.top / "conf").write_text(self.configuration % {
            "dir": self.dir, "port": self.port, "tls_port": self.tls_port,
            "token": TOKEN, "dav_ext": DAV_EXT})
        self.spawn([word.replace("DIR", self.dir) for word in self.program] +
                   [self.dir + "/conf"], self.port)

    def put(self, key, body):
        mtime = next(self.times)
        new = self.top / ("new-%d" % mtime)
        new.write_bytes(body)
        os.utime(new, (mtime, mtime))
        (self.files / key).parent.mkdir(parents=True, exist_ok=True)
        new.replace(self.files / key)

    def remove(self, key):
        (self.files / key).unlink()

    def put_entries(self, directory, names):
        """Each file in an index page costs a HEAD, which is slow through the
        proxy.  So for http://, entries after the first 2,000 are
        directories."""
        top = "%s/%s/" % (self.files, directory)
        (self.top / "empty").mkdir(exist_ok=True)
        for i, name in enumerate(names):
            if i % 2000:
                os.link(top + names[i - i % 2000], top + name,
                        follow_symlinks=False)
            elif i and self.scheme == "http":
                os.symlink(self.top / "empty", top + name)
            else:
                self.put(directory + "/" + name, b"")

    def uri(self, way, directory, scheme=None, port=None):
        scheme = scheme or self.scheme
        port = port or (self.tls_port if scheme[-1] == "s" else self.port)
        return "%s://127.0.0.1:%d/%s/%s" % (scheme, port, way, directory)

    def mount(self, directory, port):
        return Mount(self.uri("plain", directory, port=port), {})

    def secrets(self, directory, port):
        basic = base64.b64encode((USER + ":" + PASSWORD).encode()).decode()
        return [(Mount(self.uri("locked", directory, port=port), LOGIN),
                 [PASSWORD, basic])]

    def mistakes(self, directory):
        locked = Mount(self.uri("locked", directory), LOGIN)
        return [(locked.but({"http.password": "wrong"}), "http.password"),
                (self.mount("none", self.port), "check its URL")]

    @staticmethod
    def kind_of(method, target, head):
        if method == "HEAD" or "\r\nDepth: 0" in head:
            return "head"
        return "list" if target.endswith("/") else "get"

    def refusal(self, status, code):
        return (401 if code == "ExpiredToken" else status,
                {"Server": self.server_header, "Content-Type": "text/html"},
                "<html><title>Error</title></html>")

    def raw_target(self, key):
        return "/plain/" + urllib.parse.quote(key)


class Nginx(Web):
    name = "http"
    program = ("/usr/sbin/nginx", "-p", "DIR", "-e", "stderr", "-c")
    needs = (program[0], DAV_EXT, "openssl")
    configuration = NGINX
    server_header = "nginx"
    manual = "storage/http.md"
    names_left_out = dict.fromkeys((".hidden", "...", "..../..x/x.."),
                                   "nginx lists no name with a leading dot")
    faults_otherwise = {"403 for a HEAD": (
        "the bytes", "a GET is tried then, as signed URLs need it")}

    def start(self):
        subprocess.run(
            "openssl req -x509 -newkey ed25519 -nodes -subj /CN=web "
            "-addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out cert.pem"
            .split(), cwd=self.dir, check=True, capture_output=True)
        super().start()

    def aliases(self, directory):
        return [self.mount(directory, self.port).but({
            "alluxio.underfs.web.connnection.timeout": "60s",
            "alluxio.underfs.web.titles": "Directory listing for,Index of",
            "alluxio.underfs.web.parent.names": "Parent Directory,..,../",
            "fs.http.impl": "org.apache.hadoop.fs.http.HttpFileSystem"})]

    def secrets(self, directory, port):
        return [(Mount(self.uri("token", directory, port=port),
                       {"http.token": TOKEN}), [TOKEN])]

    def mistakes(self, directory):
        return super().mistakes(directory) + [
            (Mount(self.uri(way, directory, scheme, port),
                   {"http.attempts": 1}), words)
            for way, scheme, port, words in (
                ("closed", "http", None, "index pages"),
                ("closed", "webdav", None, "not support WebDAV"),
                ("plain", "https", None, "http.ca-file"),
                ("plain", "https", self.port, "does not use TLS"),
                ("plain", "http", self.tls_port, "uses TLS"))]

    def quick_start(self, directory):
        return {"https://example.com/pictures": self.uri("plain", directory)}


class Apache(Web):
    name = scheme = "webdav"
    program = ("/usr/sbin/apache2", "-DFOREGROUND", "-d", "DIR", "-f")
    needs = program[:1]
    configuration = APACHE
    server_header = "Apache"
    manual, heading = "storage/http.md", "## WebDAV"
    faults_left_out = {**Web.faults_left_out, **dict.fromkeys(
        ("Content-Length of a HEAD too large",
         "Content-Length of a HEAD too small"),
        "PROPFIND returns the size in its body")}

    def spawn(self, argv, port=None, env=None):
        """Uses a new session: on exit, Apache kills its process group."""
        return super().spawn(["setsid", *argv], port, env)

    def quick_start(self, directory):
        return {"webdavs://example.com/pictures": self.uri("locked", directory),
                "USER": USER, "PASSWORD": PASSWORD}


class Lighttpd(Web):
    name = server_header = "lighttpd"
    program = ("/usr/sbin/lighttpd", "-D", "-f")
    needs = program[:1]
    configuration = LIGHTTPD


STORAGES = [Nginx, Apache]
