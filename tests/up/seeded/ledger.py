"""A client for each host, and the record of what the hosts have acknowledged and admitted."""
import collections
import contextlib
import itertools
import threading
import time

from . import client

PAUSE_S = 0.2
PREFIX, PREFIX_END = b"/w/", b"/w0"

Write = collections.namedtuple("Write", "cluster revision key sent_s")
# The client with the identity `tls` may read `key`, until pintlectl runs with the words `ending`.
Right = collections.namedtuple("Right", "name tls key ending")


class Ledger:
    """Each key is written once. `writes` has a list for each host, in the order of the answers.

    Before each connection, a client tries the rights that have ended. So it tries them at the first
    moment at which a starting member answers.
    """

    def __init__(self):
        self.writes, self.threads, self.errors = {}, [], []
        self.application = None  # the writers' identity; until there is one, each host's root
        self.ended = ()  # rights
        self.breaches = []  # the hosts that have admitted one of those, each with its name
        self.ends = threading.Event()
        self.writing = {}  # a lock for each host, which its client holds during a write

    def add_writer(self, machine):
        self.writes[machine], self.writing[machine] = [], threading.Lock()
        self.threads.append(threading.Thread(target=self.write, args=(machine,), daemon=True))
        self.threads[-1].start()

    def write(self, machine):
        keys = (PREFIX + f"{machine.url}/{n}".encode() for n in itertools.count())
        while not self.ends.wait(PAUSE_S):
            try:
                if machine.is_running():
                    self.try_ended_rights(machine)
                    self.write_while_connected(machine, keys)
            except OSError:
                pass  # the outcome of this write is unknown, so either is right
            except Exception as error:
                self.errors.append(error)

    def write_while_connected(self, machine, keys):
        application = self.application
        with client.connect(machine, application or client.root_of(machine)) as connection:
            while application is self.application and not connection.closed:
                with self.writing[machine]:
                    key, sent_s = next(keys), time.monotonic()
                    answer = client.call(connection, "KV/Put", client.strings(key, key))
                if answer.code == client.OK:
                    header = client.read_fields(answer.fields[1][0])
                    self.writes[machine].append(Write(*header[1], *header[3], key, sent_s))
                if self.ends.wait(PAUSE_S):
                    return

    def try_ended_rights(self, machine):
        ended = self.ended
        for right in ended:
            # The operator may have given the right back while the request was under way.
            if client.read(machine, right.tls, right.key).code == client.OK and ended is self.ended:
                self.breaches.append((machine, right.name))

    @contextlib.contextmanager
    def pause(self):
        """No write is under way meanwhile."""
        with contextlib.ExitStack() as stack:
            for lock in self.writing.values():
                stack.enter_context(lock)
            yield

    def all(self):
        return [write for writes in list(self.writes.values()) for write in list(writes)]

    def forget_since(self, moment_s):
        """All members must be stopped."""
        for writes in self.writes.values():
            writes[:] = [write for write in writes if write.sent_s < moment_s]

    def close(self):
        self.ends.set()
        for thread in self.threads:
            thread.join()
        assert not self.errors, self.errors
