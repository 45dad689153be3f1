"""Headless Chromium, driven by chromedriver over the WebDriver protocol.

The browser can reach only the loopback address: no host name resolves, there is
no proxy, and background networking is disabled.  It is controlled through a
pipe, so it exits with chromedriver, which in turn exits with the tests.
"""

import base64
import contextlib
import http.client
import json
import os
import shutil
import signal
import subprocess

from acached import wait_for
from rgw import free_ports
from process import die_with_parent

FLAGS = ("--headless=new", "--no-sandbox", "--disable-gpu", "--no-first-run",
         "--disable-dev-shm-usage", "--disable-background-networking",
         "--disable-component-update", "--disable-sync", "--no-pings",
         "--disable-default-apps", "--disable-domain-reliability",
         "--disable-crash-reporter", "--no-proxy-server", "--hide-scrollbars",
         "--remote-debugging-pipe",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
ELEMENT = "element-6066-11e4-a52e-4f735466cecf"


def missing():
    """The name of a required program that is not installed, or None."""
    return next((p for p in ("chromium", "chromedriver")
                 if not shutil.which(p)), None)


class Browser:
    """A browser that writes only below `home`; see `self.downloads`."""

    def __init__(self, home):
        self.downloads = os.path.join(home, "downloads")
        os.makedirs(self.downloads)
        self.session = ""
        log = os.path.join(home, "driver.out")
        # Left to itself, chromedriver picks a port that is free for IPv6 but
        # may be in use for IPv4.
        (self.port,) = free_ports(1)
        with open(log, "w") as out:
            self.driver = subprocess.Popen(
                ["chromedriver", "--port=%d" % self.port], stdout=out,
                stderr=out, stdin=subprocess.DEVNULL, start_new_session=True,
                preexec_fn=die_with_parent,
                env={"PATH": os.environ["PATH"], "HOME": home, "TMPDIR": home})

        def listens():
            with open(log) as f:
                return "started successfully" in f.read()
        try:
            wait_for("chromedriver listens", listens, 60)
            self.begin(home)
        except BaseException:
            self.close()
            raise

    def begin(self, home):
        options = {"args": [*FLAGS, "--user-data-dir=%s/profile" % home],
                   "prefs": {"download.default_directory": self.downloads}}
        made = self.call("session", capabilities={"alwaysMatch": {
            "goog:chromeOptions": options,
            "goog:loggingPrefs": {"browser": "ALL", "performance": "ALL"}}})
        self.session = "session/%s/" % made["sessionId"]
        self.open("about:blank")
        self.requests()
        self.complaints()

    def close(self):
        os.killpg(self.driver.pid, signal.SIGKILL)
        self.driver.wait(10)

    def call(self, command, **arguments):
        c = http.client.HTTPConnection("127.0.0.1", self.port, timeout=120)
        try:
            c.request("POST", "/" + self.session + command,
                      json.dumps(arguments))
            answer = c.getresponse()
            value = json.load(answer)["value"]
        finally:
            c.close()
        assert answer.status == 200, "%s: %s" % (command, value["message"])
        return value

    def devtools(self, command, **params):
        return self.call("goog/cdp/execute", cmd=command, params=params)

    def open(self, url):
        self.call("url", url=url)

    def value(self, expression):
        """Evaluates JavaScript, regardless of the page's security policy.  If a
        navigation interrupts it, it is retried on the new page."""
        script = {"script": "return " + expression, "args": []}
        for _ in range(3):
            with contextlib.suppress(AssertionError):
                return self.call("execute/sync", **script)
        return self.call("execute/sync", **script)

    def texts(self, selector):
        return self.value("[...document.querySelectorAll(%s)].map("
                          "e => e.textContent)" % json.dumps(selector))

    def click(self, selector):
        found = self.call("element", using="css selector", value=selector)
        self.call("element/%s/click" % found[ELEMENT])

    def complaints(self):
        """The console messages since the last call."""
        return [e["message"] for e in self.call("se/log", type="browser")]

    def requests(self):
        """The URLs that pages have requested since the last call."""
        events = [json.loads(e["message"])["message"]
                  for e in self.call("se/log", type="performance")]
        return [e["params"]["request"]["url"] for e in events
                if e["method"] == "Network.requestWillBeSent"]

    def screen(self, width, dark=False):
        self.devtools("Emulation.setDeviceMetricsOverride", width=width,
                      height=700, deviceScaleFactor=1, mobile=False)
        self.devtools("Emulation.setEmulatedMedia", features=[{
            "name": "prefers-color-scheme",
            "value": "dark" if dark else "light"}])
        wait_for("the page has that width",
                 lambda: self.value("innerWidth") == width, 30)

    def screenshot(self, path):
        """Saves the whole page as a PNG file."""
        size = self.devtools("Page.getLayoutMetrics")["cssContentSize"]
        shot = self.devtools("Page.captureScreenshot",
                             clip={**size, "scale": 1},
                             captureBeyondViewport=True)
        with open(path, "wb") as f:
            f.write(base64.b64decode(shot["data"]))
