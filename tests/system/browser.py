"""Debian's headless Chromium with one tab, driven through the DevTools protocol on two pipes.

It resolves no name and does nothing in the background, so it reaches only 127.0.0.1.
"""
import base64
import json
import os
import select
import shutil
import subprocess
import sys
import tempfile
import unittest

import harness
from fixtures import PATIENCE_S, Failure

PROGRAM = "chromium-headless-shell"
FLAGS = ["--remote-debugging-pipe", "--no-sandbox", "--no-zygote", "--disable-gpu",
         "--disable-background-networking", "--disable-component-update", "--disable-breakpad",
         "--disable-dev-shm-usage", "--no-proxy-server", "--hide-scrollbars",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]


def leave_the_network():
    """Starts this script again with only a loopback of its own, where that is allowed."""
    wrapper = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
    if "PINTLE_OWN_NETWORK" not in os.environ and subprocess.run(
            [*wrapper, "true"], capture_output=True).returncode == 0:
        os.environ["PINTLE_OWN_NETWORK"] = "1"
        os.execvp(wrapper[0], [*wrapper, sys.executable, *sys.argv])


class Browser:
    def __init__(self):
        if not shutil.which(PROGRAM):
            raise unittest.SkipTest("no Chromium: run tools/setup browser")
        self.home = tempfile.mkdtemp(prefix="pintle-browser-")
        environment = {"PATH": os.environ["PATH"], "HOME": self.home, "TMPDIR": self.home,
                       "DBUS_SYSTEM_BUS_ADDRESS": "disabled:",
                       "DBUS_SESSION_BUS_ADDRESS": "disabled:"}
        self.process = harness.Process(
            ["sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >&2', "sh", PROGRAM, *FLAGS,
             f"--user-data-dir={self.home}/profile"],
            f"{self.home}/log", stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment)
        self.unread, self.last_id, self.events, self.session = b"", 0, [], {}
        target = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", **target, flatten=True)
        for domain in "Runtime", "Log", "Network":
            self.call(f"{domain}.enable")

    def close(self):
        self.process.stdin.close()  # it ends when its pipe does
        self.process.wait_exit()
        self.process.stdout.close()
        shutil.rmtree(self.home, ignore_errors=True)

    def receive(self):
        while b"\0" not in self.unread:
            ready = select.select([self.process.stdout], [], [], PATIENCE_S)[0]
            piece = ready and os.read(self.process.stdout.fileno(), 1 << 20)
            if not piece:
                raise self.process.failure("does not answer")
            self.unread += piece
        message, _, self.unread = self.unread.partition(b"\0")
        return json.loads(message)

    def call(self, method, **params):
        self.last_id += 1
        request = {"id": self.last_id, "method": method, "params": params, **self.session}
        self.process.stdin.write(json.dumps(request).encode() + b"\0")
        self.process.stdin.flush()
        while (message := self.receive()).get("id") != self.last_id:
            self.events.append(message)
        if "error" in message:
            raise Failure(f"{method}: {message['error']}")
        return message["result"]

    def open(self, url):
        self.call("Page.navigate", url="about:blank")
        self.evaluate("0")
        self.events.clear()
        self.call("Page.navigate", url=url)

    def evaluate(self, expression):
        result = self.call("Runtime.evaluate", expression=expression, returnByValue=True,
                           awaitPromise=True)
        if "exceptionDetails" in result:
            raise Failure(f"{expression}: {result['exceptionDetails']}")
        return result["result"].get("value")

    def texts(self, selector):
        return self.evaluate(
            f"[...document.querySelectorAll({json.dumps(selector)})].map(e => e.textContent)")

    def text(self, selector):
        return " ".join(self.texts(selector))

    def seen(self, method):
        """The parameters of these events, since the page was opened."""
        self.evaluate("0")
        return [event["params"] for event in self.events if event.get("method") == method]

    def look(self, width, height=900, scheme="light", scale=1):
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height,
                  deviceScaleFactor=scale, mobile=False)
        self.call("Emulation.setEmulatedMedia",
                  features=[{"name": "prefers-color-scheme", "value": scheme}])

    def picture(self):
        """A PNG of the window."""
        return base64.b64decode(self.call("Page.captureScreenshot")["data"])
