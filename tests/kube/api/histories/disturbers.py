"""What changes around the clients: schemas, rights, a webhook that is down, stopped processes.

A change has to hold at once on the server that has answered it, and on the others in the end.
"""
import json
import signal
import time

from histories import objects, wire
from histories.clients import Actor
from histories.query import Query
from rigs.definitions import DEFINITIONS
from rigs.harness import Client, wait_for

RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces/a"
ROLE = {"metadata": {"name": "r"},
        "rules": [{"apiGroups": [""], "resources": ["secrets"], "verbs": ["list"]}]}
BINDING = {"metadata": {"name": "r"}, "roleRef": {"kind": "Role", "name": "r"},
           "subjects": [{"kind": "User", "name": "alice"}]}
# Each pair takes alice's right away, and gives it back.
REVOCATIONS = (
    (("PATCH", f"{RBAC}/roles/r", {"rules": []}), ("PATCH", f"{RBAC}/roles/r", ROLE)),
    (("PATCH", f"{RBAC}/rolebindings/r", {"subjects": []}),
     ("PATCH", f"{RBAC}/rolebindings/r", BINDING)),
    (("DELETE", f"{RBAC}/rolebindings/r"), ("POST", f"{RBAC}/rolebindings", BINDING)))


class Changer(Actor):
    def change(self, *request):
        """Returns the port that has answered it; None if it had to be repeated."""
        connection = self.connection()
        status, data = connection.call(*request)
        if status < 300:
            return connection.port
        self.run.excuse(Query(request[1]), status, data)
        wait_for(lambda: connection.call(*request)[0] in (200, 201, 404, 409), request[1])
        return None


class Definer(Changer):
    def step(self):
        run = self.run
        if run.ending.wait(self.dice.uniform(0.3, 2)):
            return
        resource = self.dice.choice(list(objects.CUSTOM_KINDS))
        generation = run.generations[resource, run.apis[0].port] + 1
        port = self.change("PATCH", f"{DEFINITIONS}/{resource}.{objects.GROUP}",
                           objects.definition(resource, generation, run.webhook.conversion))
        run.generations[resource, port] = generation
        probe = objects.draw(self.dice, resource, "v1", "probe", "", generation, is_new=True)
        path = f"{objects.collection(resource, 'a')}?dryRun=All"
        for connection in self.connections:
            wait_for(lambda connection=connection: f"default{generation}" in json.loads(
                connection.call("POST", path, probe)[1]).get("spec", {}), "the new schema")
            run.generations[resource, connection.port] = generation
        run.counts["schemas"] += 1


class Revoker(Changer):
    def __init__(self, run, dice):
        super().__init__(run, dice)
        self.users = [wire.Connection(Client(api.port, "alice-token"))
                      for api in run.apis for _ in range(4)]

    def close(self):
        super().close()
        for user in self.users:
            user.close()

    def may_list(self, user):
        """None if the server cannot tell."""
        status, data = user.call("GET", f"{objects.collection('secrets', 'a')}?labelSelector=none")
        if status in (200, 403):
            return status == 200
        return self.run.excuse(Query("secrets"), status, data)

    def step(self):
        for request, allowed in zip(self.dice.choice(REVOCATIONS), (False, True)):
            port = self.change(*request)
            for user in self.users:
                if user.port == port:
                    assert self.may_list(user) in (allowed, None), f"{request} does not hold"
            for user in self.users[::4]:
                wait_for(lambda user=user, allowed=allowed: self.may_list(user) == allowed,
                         str(request))
            self.run.counts["rights"] += 1
        time.sleep(0.1)


class Stopper(Actor):
    def step(self):
        run, dice = self.run, self.dice
        if run.ending.wait(dice.uniform(1, 4)):
            return
        seconds = dice.choice((0.2, 0.6))
        if run.stoppable and dice.random() < 0.5:
            process = dice.choice(run.stoppable)
            process.send_signal(signal.SIGSTOP)
            time.sleep(seconds)
            process.send_signal(signal.SIGCONT)
        else:
            run.webhook.is_down = True
            time.sleep(seconds)
            run.webhook.is_down = False
        run.counts["outages"] += 1
