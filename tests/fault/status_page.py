"""Reads a fault from the dashboard's page in Chromium, as a user would copy it."""
import atexit
import functools
import re
import sys
import tempfile

from rig import TESTS, wait_for

from fixtures import Process

sys.path.append(f"{TESTS}/system")
import browser  # noqa: E402

# A command within a sentence gets its backticks back.
FAULTS = """[...document.querySelectorAll('.fault')].map(fault => ({
    key: fault.dataset.key,
    title: fault.querySelector('h2').textContent,
    detail: fault.querySelector('.detail')?.textContent ?? '',
    fix: [...fault.querySelector('b').parentNode.childNodes].slice(1).map(
        part => part.nodeName === 'KBD' ? '`' + part.textContent + '`' : part.textContent).join(''),
    commands: [...fault.querySelectorAll('code')].map(code => code.textContent)}))"""


@functools.cache
def tab():
    started = browser.Browser()
    atexit.register(started.close)
    return started


def as_shown(fault, text, command, environment):
    """`fault` of `pintlectl status`, with the words and commands that the page has for it."""
    def find():
        return [shown for shown in tab().evaluate(FAULTS)
                if shown.pop("key") == f"{fault['kind']} {fault['member']}"
                and text in f"{shown['title']} {shown['detail']}"
                and len(shown["commands"]) == len(fault["commands"])]

    with tempfile.NamedTemporaryFile() as log:
        dashboard = Process([*command, "dashboard"], log.name, env=environment)
        try:
            tab().open(dashboard.wait_until(
                lambda: re.search(r"^http://\S+/$", dashboard.said(), re.M))[0])
            return fault | wait_for(find, f"{fault} on the page")[0]
        finally:
            dashboard.kill()
