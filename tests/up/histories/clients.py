"""The client of a history. It writes from its own thread, and records each request."""
import concurrent.futures
import itertools
import json
import random
import threading
import time

from fixtures import PATIENCE_S, Refused, b64

from .model import Request, User, Write

TIMEOUT_S = 2
SHARED_KEYS = 6
FENCE = "fence"  # once this key exists, no write succeeds, however long it was under way


def ask(member, path, timeout=TIMEOUT_S, **body):
    """The answer, or None if the request's outcome is unknown."""
    try:
        return json.loads(member.fetch(f"/v3/{path}", json.dumps(body), timeout=timeout))
    except Refused:
        return None


def operation(key, value):
    return ({"request_delete_range": {"key": b64(key)}} if value is None else
            {"request_put": {"key": b64(key), "value": b64(value)}})


class Client:
    def __init__(self, seed, model, members):
        self.random, self.model, self.members = random.Random(seed), model, members
        self.numbers = itertools.count()
        self.is_idle, self.ends = False, threading.Event()
        self.outcome = concurrent.futures.Future()
        self.thread = threading.Thread(target=self.run_and_report, daemon=True)

    def write(self, member, changes=None, timeout=TIMEOUT_S):
        receipt = f"receipt/{next(self.numbers)}"
        changes = {receipt: "1"} | (changes or {})
        self.model.writes.append(write := Write(time.time(), receipt=receipt, changes=changes))
        answer = ask(member, "kv/txn", timeout, success=[operation(*c) for c in changes.items()],
                     compare=[{"key": b64(FENCE), "target": "VERSION", "version": 0}])
        if answer and answer.get("succeeded"):
            write.acknowledged, write.revision = time.time(), int(answer["header"]["revision"])
        return write

    def change_users(self, member):
        present = [name for name, user in self.model.users.items()
                   if user.added.acknowledged < time.time() < user.deleted.sent]
        request = Request(time.time())
        if present and self.random.random() < 0.3:
            self.model.users[present[0]].deleted = request
            answer = ask(member, "auth/user/delete", name=present[0])
        else:
            self.model.users[name := f"user{next(self.numbers)}"] = User(request)
            answer = ask(member, "auth/user/add", name=name, options={"no_password": True})
        if answer:
            request.acknowledged = time.time()

    def run(self):
        """Some pauses are so short that several entries share a point in the archive."""
        while not self.ends.wait(self.random.choice([0.01, 0.1, 0.3, 0.6])):
            present = [member for member in self.members if member.absent_since is None]
            if self.is_idle or not present:
                continue
            member, chance = self.random.choice(present), self.random.random()
            if chance < 0.1:
                self.change_users(member)
            else:
                value = None if chance < 0.3 else self.random.randbytes(40).hex() * 4
                self.write(member, {f"shared/{self.random.randrange(SHARED_KEYS)}": value})

    def run_and_report(self):
        try:
            self.outcome.set_result(self.run())
        except Exception as error:
            self.outcome.set_exception(error)

    def stop(self):
        """Raises what has ended the thread early."""
        self.ends.set()
        self.outcome.result(PATIENCE_S)
